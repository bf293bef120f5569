"""Which replica is promoted: never one with priority 0, then the lowest priority, then the best offset."""

from __future__ import annotations

from functools import partial

import pytest

from tests.lab.harness.lab import LOOPBACK, DataServer, Kind, Lab, Monitor
from tests.lab.harness.sentinels import Sentinel
from tests.lab.harness.stories import leader_of, replica_text

pytestmark = [pytest.mark.real, pytest.mark.any_server]

OURS = [Kind.OURS, Kind.OURS, Kind.OURS]


@pytest.mark.long
def test_priority_decides_and_zero_forbids(lab: Lab) -> None:
    master = lab.server()
    never, first, second = lab.replicas_of(master, 0, 20, 70)
    # The stream can begin a second after the link is up, and a replica that is behind loses despite its priority.
    assert master.client.pipeline(transaction=False).set("key", 1).wait(3, 10_000).execute() == [True, 3]
    sentinels = lab.quorum(OURS, Monitor(master.port), replicas=3)
    lab.forget_events()
    servers = [master, never, first, second]
    for expected in (first, second):
        old, _ = lab.wait_agreement(sentinels, servers)
        old.kill()
        new, _ = lab.wait_agreement(sentinels, servers)
        assert new is expected
        lab.wait_until(partial(never.follows, new), "the replica with priority 0 follows the new master")

    def finds_no_replica(one: Sentinel) -> bool:
        """Right after a change of master the answer is still INPROG."""
        refusal = one.ask_error("SENTINEL", "FAILOVER", "mymaster")
        assert refusal.startswith(("INPROG", "NOGOODSLAVE"))
        return refusal == "NOGOODSLAVE No suitable replica to promote"

    for one in sentinels:
        lab.wait_until(partial(finds_no_replica, one), "FAILOVER is refused because of the priority")
    lab.forget_events()
    second.kill()
    leader = lab.wait_until(
        lambda: next((one for one in sentinels if "-failover-abort-no-good-slave" in one.events.channels()), None),
        "a leader finds no good replica",
    )
    assert leader is not None
    assert never.role == "slave"
    assert {one.address() for one in sentinels} == {second.address}


def fall_behind(lab: Lab, master: DataServer, lagging: DataServer, current: DataServer) -> None:
    """Kill `master` when `current` has everything and `lagging`, which goes on running, has not."""
    megabyte = "x" * 1_000_000
    master.ask("SET", "first", "1")
    lab.wait_until(lambda: lagging.client.exists("first"), "the stream has begun")
    lagging.stop()
    for number in range(48):  # more than the kernel buffers on the way to a process that does not read
        master.ask("SET", f"bulk:{number}", megabyte)
    lab.wait_until(lambda: current.offset == master.offset, "one replica has everything")
    master.kill()
    lagging.cont()
    lab.wait_until(lambda: lagging.offset < current.offset, "the other replica answers and is behind")


@pytest.mark.long
def test_replica_with_the_better_offset_wins(lab: Lab) -> None:
    master, one_replica, other_replica = lab.trio_of_servers()
    # Without offsets the smaller run id would win: that one falls behind.
    lagging, current = sorted((one_replica, other_replica), key=lambda server: server.run_id)
    sentinels = lab.quorum(OURS, Monitor(master.port))
    for one in sentinels:
        assert one.ask("SENTINEL", "SET", "mymaster", "quorum", "9") == "OK"
    fall_behind(lab, master, lagging, current)

    def both_good() -> bool:
        for one in sentinels:
            seen = one.replicas()
            if {seen[server.address]["flags"] for server in (lagging, current)} != {"slave"}:
                return False
            offsets = [int(seen[server.address]["slave-repl-offset"]) for server in (lagging, current)]
            if not 0 < offsets[0] < offsets[1]:
                return False
        return True

    lab.wait_until(both_good, "all sentinels see two good replicas with different offsets")
    lab.forget_events()
    for one in sentinels:
        one.ask("SENTINEL", "SET", "mymaster", "quorum", "2")
    new, _ = lab.wait_agreement(sentinels, [lagging, current])
    assert new is current
    assert leader_of(sentinels).events.named("+selected-slave") == [replica_text(current, master)]
    assert current.client.exists("bulk:47") == 1
    assert all(one.address() == (LOOPBACK, current.port) for one in sentinels)
