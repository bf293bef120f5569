"""The oracle on histories that are written down here."""

from __future__ import annotations

import itertools

import pytest

from tests.lab.harness.writer import Write
from tests.lab.history import faults
from tests.lab.history.oracle import discarded, duration, held_by_survivors, lost_writes, split_brains
from tests.lab.history.outcome import Round, findings, judge_rounds
from tests.lab.history.reports import Agreement, compare, stream_bytes
from tests.lab.history.setups import SETUPS, Side
from tests.lab.hosts.records import Records
from tests.lab.hosts.site import Change
from tests.lab.hosts.test_verdict import ALL, HOSTS, look

CUT = frozenset({("a", "b"), ("b", "a")})


def write(number: int, at: float, server: str = "a", *, replicas: int = 0, replid: str = "", took: float = 0) -> Write:
    return Write(number, at, server, server, replicas, at - took, replid)


def steady(server: str, since: int, until: int, replid: str = "") -> list[Write]:
    """Ten writes a second, between two times in tenths of a second."""
    return [write(0, tenth / 10, server, replid=replid) for tenth in range(since, until + 1)]


def test_a_write_is_lost_at_the_first_later_master_that_lacks_it() -> None:
    one, two, three, late = write(1, 1.0), write(2, 2.0), write(3, 11.0), write(4, 21.0)
    masters = [look(10.0, "b", "master", 1), look(20.0, "c", "master", 3)]
    assert lost_writes([one, two, three, late], masters) == [[two], [one]]


def test_two_servers_that_accept_writes_at_once_are_a_split_brain() -> None:
    (found,) = split_brains(steady("a", 0, 50) + steady("b", 30, 90))
    assert (found.servers, found.at, found.seconds) == (("a", "b"), 3.0, 2.0)


def test_three_masters_count_once() -> None:
    assert duration(split_brains(steady("a", 0, 50) + steady("b", 30, 90) + steady("c", 40, 60))) == 3.0


def test_a_single_write_on_the_old_master_is_a_split_brain() -> None:
    (found,) = split_brains([*steady("a", 0, 10), *steady("b", 30, 90), write(0, 6.05)])
    assert (found.servers, found.seconds) == (("b", "a"), 0)


def test_a_late_answer_to_an_earlier_write_is_no_split_brain() -> None:
    assert not split_brains([*steady("a", 0, 10), *steady("b", 12, 90), write(0, 1.5, took=0.4)])


def test_two_quick_switchovers_are_no_split_brain() -> None:
    assert not split_brains(steady("a", 0, 10, "1") + steady("b", 11, 14, "2") + steady("a", 15, 30, "3"))


def test_a_survivor_is_a_process_that_still_runs() -> None:
    seen, unseen, died = write(1, 1.0), write(2, 1.5, "c"), write(3, 1.5)
    looks = [look(1.2, "a", "master", 1, 3), look(1.2, "b", "slave", 1), look(1.2, "c", "master")]
    looks += [look(9.0, "a", "slave", run="2"), look(9.0, "b", "slave"), look(9.0, "c", "slave")]
    assert held_by_survivors([seen, unseen, died], looks) == [seen, unseen]


def test_a_write_that_only_a_server_saw_is_discarded_too() -> None:
    looks = [look(1.0, "a", "master", 1, 2), look(1.0, "c", "slave", 9), look(31.0, "b", "master", 3)]
    assert discarded(looks, look(30.0, "b", "master", 1, 20)) == {2, 9}


ONE = stream_bytes(1)


@pytest.mark.parametrize(
    ("report", "lost", "expected"),
    [
        ({"bytes": 2 * ONE + 50, "commands": 4}, [1, 2], Agreement.EXACT),
        ({"bytes": 2 * ONE, "commands": 2}, [1, 2], Agreement.DIFFERS),
        ({"bytes": ONE}, [1, 2], Agreement.DIFFERS),
        ({"bytes": 4 * ONE, "exact": False}, [1, 2], Agreement.DIFFERS),
        ({"bytes": ONE, "exact": False}, [1, 2], Agreement.UNKNOWN),
        ({"verdict": "none"}, [1], Agreement.SILENT),
        ({"bytes": ONE}, [], Agreement.FALSE),
        ({"verdict": "unknown"}, [], None),
    ],
)
def test_a_report_is_compared_with_the_lost_writes(report: dict, lost: list[int], expected: Agreement | None) -> None:
    usual = {"verdict": "lost", "replid": "1", "bytes": None, "exact": True, "commands": None}
    assert compare([usual | report], lost, [], hello_bytes=100) is expected


def wrong(writes: list[Write], *changes: Change, side: Side = Side.DURABLE, recovered: bool = True) -> list[str]:
    """What is wrong with one round, after which the master has only write 0."""
    records = Records(HOSTS, HOSTS, changes=[Change(0.0, ALL, frozenset()), *changes], writes=writes)
    only = Round(("fault",), 0.0, 20.0, 30.0, look(30.0, "b", "master", 0) if recovered else None)
    return [text for bad, text in findings(judge_rounds([only], records, writes), side, timed=True) if bad]


def test_only_durable_mode_must_keep_writes_and_only_confirmed_ones() -> None:
    assert wrong([write(1, 1.0, replicas=1)]) == ["round 1 at 0 s (fault): 1 confirmed writes lost"]
    assert not wrong([write(1, 1.0)])
    assert not wrong([write(1, 1.0, replicas=1)], side=Side.DEFAULT)


def test_all_our_modes_must_recover() -> None:
    assert [side for side in Side if not wrong([], side=side, recovered=False)] == [Side.STOCK]


def test_only_a_master_that_wakes_up_partitioned_is_excused_and_only_for_four_seconds() -> None:
    def woken(
        until: int, cut: frozenset, frozen: frozenset, promoted: int = 70, replid: str = "", since: int = 101
    ) -> list[str]:
        changes = Change(1.0, ALL - {"server a"}, cut, frozen), Change(10.0, ALL, cut)
        return wrong(steady("a", 0, 9) + steady("b", promoted, 200) + steady("a", since, until, replid), *changes)

    assert not woken(135, CUT, frozenset({"server a"}))
    assert not woken(135, CUT, frozenset({"server a"}), promoted=120)
    assert not woken(135, CUT, frozenset({"server a"}), since=112)
    assert woken(150, CUT, frozenset({"server a"}))
    assert woken(150, CUT, frozenset({"server a"}), promoted=140)
    assert woken(135, CUT, frozenset({"server a"}), replid="new")  # it was promoted when it woke up
    assert woken(135, frozenset(), frozenset({"server a"}))
    assert woken(135, CUT, frozenset())  # it was killed, and has restarted


@pytest.mark.parametrize("name", SETUPS)
def test_at_most_w_servers_lose_data_in_a_round(name: str) -> None:
    setup = SETUPS[name]
    for planned in itertools.islice(faults.rounds("seed", setup), 200):
        assert sum(faults.KINDS[one.kind].losses(setup) for one in planned) <= setup.confirmations
