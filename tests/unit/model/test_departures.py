"""Who is gone for good is forgotten by itself, and nobody else."""

from __future__ import annotations

import pytest

from tests.unit.model import given as kits
from tests.unit.model.given import (
    MASTER,
    P1,
    P2,
    P3,
    P4,
    R1,
    R2,
    R3,
    UNKNOWN_ID,
    Given,
    master_info,
    peer_address,
    replica_info,
)
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import member_expiry
from trio_sentinel.model.diagnosis.explain import outlook
from trio_sentinel.model.settings import Timing
from trio_sentinel.model.values import Address, Channel, PeerLink, RunId

HOUR_MS = 3_600_000
MINUTE_MS = 60_000
RARELY = Timing(ping_period_ms=MINUTE_MS, info_period_ms=10 * MINUTE_MS, publish_period_ms=MINUTE_MS)
"""Days pass in these tests, and each PING takes time."""


def given(**how_many: int) -> Given:
    return kits.given(timing=RARELY, down_after_ms=MINUTE_MS, **how_many)


def replica_comes(kit: Given, address: Address) -> None:
    """A new replica, which the master lists from now on."""
    run_id = f"{len(kit.servers):040x}"
    kit.servers[address] = type(kit.servers[MASTER])(info=replica_info(kit.master.address, run_id=run_id))
    known = kit.servers[kit.master.address].info
    assert known is not None
    kit.info(kit.master.address, master_info(replicas=(*known.replicas, address)))
    kit.wait(1000)


def replica_goes(kit: Given, address: Address) -> None:
    kit.lose(address)
    known = kit.servers[kit.master.address].info
    assert known is not None
    kit.info(kit.master.address, master_info(replicas=tuple(one for one in known.replicas if one != address)))


def sentinel_goes(kit: Given, run_id: RunId) -> None:
    kit.peers[run_id].reachable = False
    kit.hear(i.LinkLost(PeerLink(run_id), Channel.COMMAND, "reset"))


def sentinel_comes(kit: Given, run_id: RunId) -> None:
    kit.hello(run_id)
    kit.peers[run_id].reachable = True
    kit.wait(1000)


def wait(kit: Given, length_ms: int) -> list[e.Event]:
    """What is forgotten meanwhile."""
    kit.wait(length_ms, look=False)
    return [one for one in kit.log if isinstance(one, e.ReplicaForgotten | e.PeerForgotten)]


def test_a_replaced_replica_is_forgotten_after_an_hour() -> None:
    kit = given(peers=2, replicas=2)
    replica_goes(kit, R2)
    wait(kit, MINUTE_MS)
    replica_comes(kit, R3)
    assert not wait(kit, HOUR_MS - 2 * MINUTE_MS)
    forgotten = wait(kit, 4 * MINUTE_MS)
    assert [(one.address, one.successor) for one in forgotten] == [(R2, R3)]  # type: ignore[union-attr]
    assert set(kit.master.replicas) == {R1, R3}


def test_a_replica_that_nobody_replaced_stays() -> None:
    kit = given(peers=2, replicas=2)
    replica_goes(kit, R2)
    assert not wait(kit, 3 * HOUR_MS)


def test_one_newcomer_takes_one_place() -> None:
    kit = given(peers=2, replicas=2)
    replica_goes(kit, R2)
    wait(kit, MINUTE_MS)
    replica_goes(kit, R1)
    replica_comes(kit, R3)
    assert [one.address for one in wait(kit, 3 * HOUR_MS)] == [R2]  # type: ignore[union-attr]


def test_a_newcomer_may_come_before_the_old_one_goes() -> None:
    kit = given(peers=2, replicas=2)
    wait(kit, 2 * MINUTE_MS)
    replica_comes(kit, R3)
    wait(kit, HOUR_MS)
    replica_goes(kit, R1)
    assert [one.address for one in wait(kit, HOUR_MS + 4 * MINUTE_MS)] == [R1]  # type: ignore[union-attr]


@pytest.mark.long
def test_a_replica_that_came_long_ago_takes_no_place() -> None:
    kit = given(peers=2, replicas=2)
    replica_comes(kit, R3)
    wait(kit, 25 * HOUR_MS)
    replica_goes(kit, R1)
    assert not wait(kit, 3 * HOUR_MS)


def test_those_found_at_the_start_take_no_place() -> None:
    kit = given(peers=2, replicas=0)
    for address in (R1, R2, R3):
        replica_comes(kit, address)
    replica_goes(kit, R1)
    assert not wait(kit, 3 * HOUR_MS)


def test_a_replica_that_only_this_sentinel_cannot_reach_stays() -> None:
    kit = given(peers=2, replicas=1)
    replica_comes(kit, R2)
    kit.lose(R2)
    wait(kit, MINUTE_MS)
    replica_comes(kit, R3)
    assert not wait(kit, 3 * HOUR_MS)


def test_who_is_lost_for_a_week_is_forgotten_without_a_successor(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a sentinel that was restarted after the replacement would keep the old ones for ever."""
    monkeypatch.setattr(member_expiry, "LOST_MS", 2 * HOUR_MS)  # a week takes half a minute
    kit = given(peers=2, replicas=2)
    replica_goes(kit, R2)
    sentinel_goes(kit, P1)
    assert not keep_talking(kit, 2 * HOUR_MS - MINUTE_MS, P2)
    assert [one.successor for one in keep_talking(kit, 5 * MINUTE_MS, P2)] == [None, None]
    assert (set(kit.master.replicas), set(kit.master.peers)) == ({R1}, {P2})


@pytest.mark.long
def test_a_crashed_master_is_kept_for_a_day() -> None:
    """If it came back it would be a master beside the new one."""
    kit = given(peers=2, replicas=2)
    kit.promoted(R1)
    kit.info(R2, replica_info(R1))
    kit.wait(1000)
    assert kit.master.address == R1
    wait(kit, MINUTE_MS)
    replica_comes(kit, R3)
    assert not wait(kit, 23 * HOUR_MS)
    assert [one.address for one in wait(kit, 2 * HOUR_MS)] == [MASTER]  # type: ignore[union-attr]


def replace_sentinels(kit: Given) -> None:
    """P1 and P2 go, and P3 and P4 come."""
    for old, new in ((P1, P3), (P2, P4)):
        sentinel_goes(kit, old)
        wait(kit, 10_000)
        sentinel_comes(kit, new)
        wait(kit, 10_000)


def keep_talking(kit: Given, length_ms: int, *run_ids: RunId) -> list[e.Event]:
    """Time passes, and these sentinels say hello."""
    forgotten: list[e.Event] = []
    for _ in range(length_ms // MINUTE_MS):
        for run_id in run_ids:
            kit.hello(run_id)
        forgotten = wait(kit, MINUTE_MS)
    return forgotten


def test_replaced_sentinels_are_forgotten_one_after_the_other() -> None:
    kit = given(peers=2)
    replace_sentinels(kit)
    assert kit.master.voters == 5
    assert not keep_talking(kit, HOUR_MS - 2 * MINUTE_MS, P3, P4)
    forgotten = keep_talking(kit, 5 * MINUTE_MS, P3, P4)
    assert [(one.run_id, one.successor) for one in forgotten] == [(P1, P3), (P2, P4)]  # type: ignore[union-attr]
    assert set(kit.master.peers) == {P3, P4}


def test_two_sentinels_are_not_forgotten_at_once() -> None:
    """Majorities of groups that differ by two members may have no member in common."""
    kit = given(peers=2)
    replace_sentinels(kit)
    while P1 in kit.master.peers:
        keep_talking(kit, MINUTE_MS, P3, P4)
    assert P2 in kit.master.peers


def test_a_sentinel_that_nobody_replaced_still_counts() -> None:
    kit = given(peers=4)
    sentinel_goes(kit, P1)
    assert not wait(kit, 3 * HOUR_MS)
    assert kit.master.voters == 5


@pytest.mark.parametrize("pause_ms", [0, 2 * MINUTE_MS], ids=["at once", "one after the other"])
def test_no_sentinel_is_forgotten_if_half_of_them_disappeared_at_once(pause_ms: int) -> None:
    """They may be on the other side of a cut, and have a majority. Those that go one by one have none together."""
    kit = given(peers=3)
    sentinel_comes(kit, P4)
    for run_id in (P1, P2, P3):
        sentinel_goes(kit, run_id)
        wait(kit, pause_ms)
    sentinel_comes(kit, UNKNOWN_ID)
    keep_talking(kit, 2 * HOUR_MS, P4, UNKNOWN_ID)
    assert kit.master.voters == (6 if pause_ms == 0 else 4)  # two came in the place of two


def test_a_sentinel_that_says_hello_still_counts() -> None:
    """There is no connection from here to there, but others have one."""
    kit = given(peers=2)
    sentinel_goes(kit, P1)
    wait(kit, MINUTE_MS)
    sentinel_comes(kit, P3)
    assert not keep_talking(kit, 3 * HOUR_MS, P1, P3)


def test_a_forgotten_sentinel_that_comes_back_counts_again() -> None:
    kit = given(peers=2)
    replace_sentinels(kit)
    keep_talking(kit, HOUR_MS + 5 * MINUTE_MS, P3, P4)
    assert P1 not in kit.master.peers
    kit.hello(P1, at=peer_address(P1))
    assert P1 in kit.master.peers


@pytest.mark.long
@pytest.mark.parametrize("restarted", [False, True])
def test_a_restart_forgets_nobody_who_may_come_back(restarted: bool) -> None:
    """Who is in the file was there before, so it takes no place."""
    kit = given(peers=2, replicas=2)
    replica_goes(kit, R2)
    wait(kit, MINUTE_MS)
    replica_comes(kit, R3)
    if restarted:
        kit.restart()
    assert bool(wait(kit, HOUR_MS + 5 * MINUTE_MS)) is not restarted


def test_people_are_told_who_will_be_forgotten() -> None:
    kit = given(peers=2, replicas=2)
    replica_goes(kit, R2)
    wait(kit, 2 * MINUTE_MS)
    replica_comes(kit, R3)
    replace_sentinels(kit)
    keep_talking(kit, 10 * MINUTE_MS, P3, P4)
    found = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    assert "10.0.0.4:6379 seems to have replaced it, so it is forgotten in 4" in found.replicas[R2].refused[0].text
    assert f"{peer_address(P3)} seems to have replaced it, so it is forgotten in " in found.sentinels[P1][0].text
    assert found.replicas[R2].refused[0].hint and found.sentinels[P1][0].hint, "they may only be broken"


@pytest.mark.parametrize(("hosts", "quorum", "is_replaced"), [(3, 2, False), (4, 3, False), (4, 2, True)])
def test_a_host_that_completes_the_deployment_replaces_none(hosts: int, quorum: int, is_replaced: bool) -> None:
    kit = given(peers=hosts - 2, replicas=hosts - 2, quorum=quorum)
    wait(kit, 5 * MINUTE_MS)
    replica_comes(kit, R3)
    sentinel_comes(kit, P3)
    wait(kit, 5 * MINUTE_MS)
    replica_goes(kit, R1)
    sentinel_goes(kit, P1)
    assert len(keep_talking(kit, HOUR_MS + 5 * MINUTE_MS, P3)) == (2 if is_replaced else 0)


def test_a_replica_that_was_there_from_the_start_does_not_replace_the_first_master() -> None:
    kit = given(replicas=0)
    replica_comes(kit, R1)
    kit.wait(2 * MINUTE_MS)
    kit.hello(P1)
    kit.lose(MASTER)
    kit.servers[R1].info = master_info()
    kit.hello(P1, epoch=1, config_epoch=1, master=R1)
    keep_talking(kit, 5 * MINUTE_MS, P1, P2)
    assert kit.master.replicas[MASTER].s_down
    assert member_expiry.replicas(kit.engine._s, kit.master)[0].successor is None
