"""Whether a sentinel may promote a server is tried before that is needed, and changes nothing there."""

from __future__ import annotations

import pytest

from tests.lab.harness.lab import MASTER, Kind, Lab, Monitor
from tests.lab.harness.servers import ALL_FLAVOURS, Flavour

pytestmark = [pytest.mark.real, pytest.mark.any_server]


@pytest.mark.long
@pytest.mark.parametrize("flavour", ALL_FLAVOURS)
def test_a_missing_right_is_noticed_and_the_server_stays_as_it_was(lab: Lab, flavour: Flavour) -> None:
    if Kind.OURS.runs_as is not Kind.OURS:
        pytest.skip("stock notices it when the master is dead")
    master = lab.server(flavour)
    replica = lab.server(flavour, replica_of=master)
    replica.ask("ACL", "SETUSER", "default", "-slaveof")
    file, errors = replica.conf_path.read_text(), {"errorstat_NOPERM", "errorstat_ERR"}
    sentinel = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1))

    def is_refused() -> bool:
        return "may not run SLAVEOF" in str(sentinel.ask("SENTINEL", "EXPLAIN", MASTER))

    lab.wait_until(is_refused, "the missing right is named")
    assert replica.follows(master)
    assert replica.conf_path.read_text() == file
    assert set(replica.info("errorstats")) <= errors
    replica.ask("ACL", "SETUSER", "default", "+slaveof")
    lab.wait_until(lambda: not is_refused(), "the new right counts")
    lab.start_failover(sentinel)
    lab.wait_until(lambda: replica.role == "master", "the replica is promoted")


@pytest.mark.parametrize("flavour", ALL_FLAVOURS)
def test_a_server_that_forbids_transactions_is_promoted_all_the_same(lab: Lab, flavour: Flavour) -> None:
    """It carries out each order by itself."""
    master = lab.server(flavour)
    replica = lab.server(flavour, replica_of=master)
    replica.ask("ACL", "SETUSER", "default", "-multi")
    sentinel = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1))
    lab.wait_until(lambda: "multi" in str(replica.ask("ACL", "LOG")), "the orders are tried")
    lab.start_failover(sentinel)
    lab.wait_until(lambda: replica.role == "master", "the replica is promoted")
    lab.wait_until(lambda: master.follows(replica), "the old master follows")
