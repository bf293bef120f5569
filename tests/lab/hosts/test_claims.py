"""The check of "no acknowledged write was lost" finds a false claim, and blames a switchover for nothing else."""

from __future__ import annotations

import pytest

from tests.lab.harness.writer import Write
from tests.lab.hosts.claims import findings, lost_despite
from tests.lab.hosts.records import Claim, Records, ServerLook
from tests.lab.hosts.site import Change


def history(new_has: int, *, old_has: int = 0b1000_0000, run_id: str = "b1") -> Records:
    """Write 0 is acknowledged before the last look at the old master, and write 1 after it."""
    return Records(
        ("a", "b"),
        ("a", "b"),
        changes=[Change(0.0, frozenset(), frozenset())],
        servers=[
            ServerLook(2.0, 2.0, "a", "master", "a1", written=bytes([old_has])),
            ServerLook(2.0, 2.0, "b", "slave", "b1"),
            ServerLook(4.0, 4.0, "b", "master", run_id, written=bytes([new_has])),
        ],
        writes=[Write(0, 1.1, "a", "a", None, 1.0), Write(1, 2.6, "a", "a", None, 2.5)],
        claims=[Claim(3.5, "a", "b")],
    )


@pytest.mark.parametrize(("new_has", "lost"), [(0b1100_0000, []), (0b1000_0000, [1]), (0b0100_0000, [0])])
def test_a_claim_is_wrong_if_the_new_master_lacks_a_write(new_has: int, lost: list[int]) -> None:
    records = history(new_has)
    assert lost_despite(records.claims[0], records) == lost
    assert any(wrong for wrong, _ in findings(records)) == bool(lost)


def test_what_other_faults_lose_is_not_counted() -> None:
    earlier, later = history(0b0100_0000, old_has=0), history(0, run_id="b2")
    assert lost_despite(earlier.claims[0], earlier) == []
    assert lost_despite(later.claims[0], later) is None
