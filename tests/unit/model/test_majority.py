"""A sentinel speaks for the majority unless those that it does not hear could elect a leader."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.unit.model.given import DOWN_AFTER_MS, MASTER, NAME, P1, P2, R1, Given, PeerScript, given, master_info
from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.observe.support import Support, support_of
from trio_sentinel.model.values import Address, Channel, PeerLink


def support(kit: Given) -> Support:
    return support_of(situation_at(kit.engine.state, kit.engine.observations, kit.now_ms), kit.master)


def acquainted(**how: object) -> Given:
    kit = given(**how)
    for run_id in kit.master.peers:
        kit.hello(run_id)
    return kit


def ms_until(kit: Given, is_so: Callable[[Support], bool], limit_ms: int = 60_000) -> int | None:
    for waited_ms in range(0, limit_ms, 50):
        if is_so(support(kit)):
            return waited_ms
        kit.wait(50)
    return None


def partition(kit: Given) -> None:
    for peer in kit.peers.values():
        peer.silent()


def heal(kit: Given) -> None:
    for run_id in kit.peers:
        kit.peers[run_id] = PeerScript()
        kit.hear(i.LinkLost(PeerLink(run_id), Channel.COMMAND, "closed"))
    peers = kit.engine.observations.peers.values()
    assert ms_until(kit, lambda _: all(one.ping_since_ms is None for one in peers)) is not None


@pytest.mark.parametrize("phase_ms", range(0, 2000, 450))
@pytest.mark.parametrize(("down_after_ms", "bound_ms"), [(1000, 2000), (2000, 2000), (5000, 4500), (30_000, 17_000)])
def test_the_minority_knows_it_within_the_documented_time(down_after_ms: int, bound_ms: int, phase_ms: int) -> None:
    kit = acquainted(down_after_ms=down_after_ms)
    kit.wait(2000 + phase_ms)
    partition(kit)
    assert max(1000, down_after_ms // 2) <= ms_until(kit, lambda found: found.in_minority) <= bound_ms + 50


@pytest.mark.parametrize(
    ("sentinels", "silent", "in_minority"),
    [
        (1, 0, False),
        (2, 1, False),
        (3, 1, False),
        (3, 2, True),
        (4, 2, False),
        (4, 3, True),
        (5, 2, False),
        (5, 3, True),
    ],
)
def test_it_is_a_minority_only_if_the_others_could_elect_a_leader(
    sentinels: int, silent: int, in_minority: bool
) -> None:
    kit = acquainted(peers=sentinels - 1)
    for peer in list(kit.peers.values())[:silent]:
        peer.silent()
    kit.wait(2 * DOWN_AFTER_MS)
    assert (support(kit).missing, support(kit).in_minority) == (silent, in_minority)


@pytest.mark.parametrize("down_after_ms", [200, 1000, 4000, 30_000])
@pytest.mark.parametrize("masters", [1, 8])
def test_peers_that_answer_are_never_missing_however_rare_their_hellos(masters: int, down_after_ms: int) -> None:
    names = (NAME, *(f"other{n}" for n in range(1, masters)))
    kit = acquainted(names=names, many_masters=8, down_after_ms=down_after_ms)
    assert ms_until(kit, lambda found: found.missing > 0, 20_000) is None


def test_with_many_masters_a_peer_is_missing_only_when_it_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("trio_sentinel.model.observe.support.MANY_MASTERS", 2)
    kit = acquainted(names=(NAME, "other"))
    partition(kit)
    assert DOWN_AFTER_MS <= ms_until(kit, lambda found: found.in_minority) <= DOWN_AFTER_MS + 2050
    kit.wait(2000)
    heal(kit)
    assert support(kit).in_minority  # until the next hello


def test_with_many_masters_unread_replies_close_nothing_but_a_freeze_does(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("trio_sentinel.model.observe.support.MANY_MASTERS", 2)
    kit = acquainted(names=(NAME, "other"))
    for _ in range(20):  # overloaded: inputs are processed, but the timer does not run
        kit.now_ms += 1000
        kit.hello(P1)
    assert not support(kit).in_minority
    kit.stall(2 * DOWN_AFTER_MS)
    assert support(kit).in_minority


def test_after_a_partition_a_pong_or_a_delayed_hello_is_not_enough() -> None:
    kit = acquainted()
    partition(kit)
    kit.wait(2 * DOWN_AFTER_MS)
    heal(kit)
    kit.hello(P1)
    assert support(kit).in_minority
    kit.wait(2000)
    assert support(kit).in_minority
    kit.hello(P1)
    assert not support(kit).in_minority


def test_after_a_restart_or_a_long_freeze_it_must_hear_the_others_first() -> None:
    kit = given()
    assert support(kit).in_minority
    kit.hello(P2)
    assert not support(kit).in_minority
    kit.stall(2100)
    kit.wait(100)
    assert not support(kit).in_minority  # too short for a failover
    kit.now_ms += 2 * DOWN_AFTER_MS
    assert support(kit).in_minority
    kit.wait(2000)
    assert support(kit).in_minority
    kit.hello(P2)
    assert not support(kit).in_minority


def test_the_leader_and_its_followers_keep_the_majority_through_a_failover() -> None:
    leader = acquainted()
    leader.elected()
    assert support(leader).missing == 0
    leader.promoted(R1)
    assert (leader.master.current_address, support(leader).missing) == (R1, 0)
    follower = acquainted()
    follower.hello(P1, epoch=1, config_epoch=1, master=R1)
    follower.hello(P2)
    assert (follower.master.address, support(follower).missing) == (R1, 0)


def test_peers_that_name_another_server_under_the_same_epoch_are_missing() -> None:
    kit = given()
    kit.info(R1, master_info())
    kit.hello(P1, master=R1)
    kit.hello(P2, master=Address("192.0.2.1", MASTER.port))  # perhaps another address of the master
    assert support(kit).missing == 1


def test_it_is_isolated_only_if_no_hellos_come_either() -> None:
    kit = acquainted()
    partition(kit)
    for _ in range(3):
        kit.wait(10_000)
        assert (support(kit).in_minority, support(kit).isolated) == (True, False)
        kit.hello(P1)
    assert ms_until(kit, lambda found: found.isolated) == 12_050
