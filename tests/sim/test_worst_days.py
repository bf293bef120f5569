"""What a deployment lives from on its worst day: there is a master again soon, and it has the data.

Each story names what fails, and returns how long nobody took writes, or what was lost. `failover-timeout` is that of a
plain configuration, three minutes, so a story in which anybody waits for it fails.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.sim.properties.defects import waits
from trio_sentinel.model import inputs as i
from trio_sentinel.model.events import LeaderElected, PromotionSent, ReplicaConverted
from trio_sentinel.model.values import Address
from trio_sentinel.sim.deployment import Deployment
from trio_sentinel.sim.fast.cluster import SimSentinel
from trio_sentinel.sim.properties.broken import Broken

DOWN_AFTER_S = 5
LIMIT_S = DOWN_AFTER_S + 30
SEEDS = range(2)


def deployed(seed: int, **more: Any) -> Deployment:
    """A healthy one. Another seed also means another moment."""
    deployment = Deployment(seed=seed, down_after_s=DOWN_AFTER_S, failover_timeout_s=180, **more)
    deployment.cluster.checker.availability.begin()
    deployment.advance(seed)
    return deployment


def until_replaced(deployment: Deployment, *gone: Address) -> float:
    """Seconds until all sentinels name the same server, which takes writes and is none of `gone`."""

    def replaced() -> bool:
        if any(one.frozen for one in deployment._sentinels.values()):
            return False  # a stock sentinel saves its file
        running = [name for name, one in deployment._sentinels.items() if one.up]
        named = {deployment.master_address(name) for name in running}
        return len(named) == 1 and not named & {*gone} and deployment.cluster.servers[named.pop()].writable

    return deployment.advance_until(replaced, 600)


def at_first(deployment: Deployment, kind: type, action: Callable[[SimSentinel, Any], object]) -> None:
    """Do something right after the first event of a kind."""
    done = list[object]()

    def hear(sentinel: SimSentinel, event: Any) -> None:
        if type(event) is kind and not done:
            done.append(event)
            deployment.cluster.world.after(0, action, sentinel, event)

    deployment.cluster.subscribers.append(hear)


def the_leader_dies(seed: int) -> float:
    """Right after its election."""
    deployment = deployed(seed)
    at_first(deployment, LeaderElected, lambda sentinel, _: sentinel.crash(with_host=True))
    master = deployment.servers[0]
    deployment.kill(master)
    return until_replaced(deployment, master)


def the_chosen_replica_dies(seed: int) -> float:
    """In the moment in which it is told to become the master."""
    deployment = deployed(seed)
    servers = deployment.cluster.servers
    at_first(deployment, PromotionSent, lambda _, event: servers[event.address].kill(with_host=True))
    master = deployment.servers[0]
    deployment.kill(master)
    return until_replaced(deployment, master)


def the_preferred_replica_hangs(seed: int) -> float:
    """Since just before the master counts as down."""
    deployment = deployed(seed)
    master, preferred, _ = deployment.servers
    deployment.cluster.servers[preferred].priority = 10
    deployment.advance(11)
    deployment.kill(master)
    deployment.advance(DOWN_AFTER_S - 0.5)
    deployment.partition([preferred])
    return DOWN_AFTER_S - 0.5 + until_replaced(deployment, master, preferred)


def one_sentinel_sees_no_server(seed: int) -> float:
    """Disks are slow, so it may win the election."""
    deployment = deployed(seed)
    for sentinel in deployment._sentinels.values():
        sentinel.save_ms = (300, 900)
    blind = deployment._sentinels[f"s{seed % 3 + 1}"].address.host
    for server in deployment.servers:
        deployment.cluster.network.cut |= {(blind, server.host), (server.host, blind)}
    deployment.advance(2)
    master = deployment.servers[0]
    deployment.kill(master, power=True)
    return until_replaced(deployment, master)


def the_machine_of_the_master_is_lost(seed: int) -> float:
    """With the sentinel on it. Disks are slow, so that the two others may split their votes."""
    deployment = deployed(seed)
    for sentinel in deployment._sentinels.values():
        sentinel.save_ms = (50, 400)
    master = deployment.servers[0]
    deployment.kill("s1", power=True)
    deployment.kill(master, power=True)
    return until_replaced(deployment, master)


def with_long_copies(seed: int, **more: Any) -> Deployment:
    """A client writes, and a replica needs a minute to follow another master."""
    deployment = deployed(seed, **more)
    for server in deployment.cluster.servers.values():
        server.resync_ms, server.backlog_writes = (60_000, 60_000), 0
    deployment.start_writing(0.05)
    return deployment


def the_new_master_dies_too(seed: int) -> float:
    """While the last replica copies its data, and one of three sentinels is dead."""
    deployment = with_long_copies(seed)
    deployment.advance(10)
    first = deployment.servers[0]
    deployment.kill("s3")
    deployment.kill(first, power=True)
    until_replaced(deployment, first)
    second = deployment.master_address()
    deployment.advance(10)
    deployment.kill(second, power=True)
    return until_replaced(deployment, first, second)


def two_operators_order_a_failover(seed: int) -> float:
    """At two sentinels, in the same moment."""
    deployment = deployed(seed)
    deployment.start_writing(0.01)
    deployment.advance(20)
    for name in ("s1", "s2"):
        deployment._sentinels[name].ask(lambda number: i.FailoverAsked(number, deployment.name, False))
    deployment.advance(3)
    return 3 + until_replaced(deployment)


@pytest.mark.long
@pytest.mark.parametrize(
    "story",
    [
        the_leader_dies,
        the_chosen_replica_dies,
        the_preferred_replica_hangs,
        one_sentinel_sees_no_server,
        the_machine_of_the_master_is_lost,
        the_new_master_dies_too,
        two_operators_order_a_failover,
    ],
)
def test_there_is_a_master_again_soon_although(story: Callable[[int], float]) -> None:
    took_s = [story(seed) for seed in SEEDS]
    assert max(took_s) <= LIMIT_S, took_s


@pytest.mark.parametrize("stock", ["redis 7", "valkey 9"])
def test_the_new_master_of_a_stock_leader_dies_too(stock: str) -> None:
    """Left alone, that leader would never end its failover (defect Q14), and one of three sentinels is dead."""
    deployment = with_long_copies(0, stock=(stock, None, None))
    deployment.advance(11)
    deployment.kill("s3")
    first = deployment.servers[0]
    deployment.kill(first, power=True)
    deployment.failover("s1")
    until_replaced(deployment, first)
    second = deployment.master_address()
    deployment.kill(second, power=True)
    assert 170 < until_replaced(deployment, first, second) < 180 + LIMIT_S


def writes_lost_when_the_master_restarts_empty(seed: int) -> int:
    """Its replicas wait five seconds for their copy, as by default."""
    deployment = deployed(seed)
    for server in deployment.cluster.servers.values():
        server.sync_delay_ms = 5000
    master = deployment.servers[0]
    acknowledged = [deployment.write(master) for _ in range(100)]
    deployment.advance(12)
    deployment.kill(master)
    deployment.advance(0.5)
    deployment.restart(master, empty=True)
    deployment.advance(30)
    return sum(map(deployment.is_lost, acknowledged))


def seconds_of_writes_on_a_master_that_wakes(seed: int) -> float:
    """It was frozen, and has been replaced. All of these writes are lost."""
    deployment = deployed(seed)
    master = deployment.servers[0]
    deployment.freeze(master)
    until_replaced(deployment, master)
    deployment.advance(10)
    deployment.thaw(master)
    return deployment.advance_until(lambda: not deployment.cluster.servers[master].writable)


LOSSES = {writes_lost_when_the_master_restarts_empty: 0, seconds_of_writes_on_a_master_that_wakes: 2}
"""The most that is right."""


@pytest.mark.parametrize("story", LOSSES)
def test_little_or_nothing_is_lost(story: Callable[[int], float]) -> None:
    assert max(map(story, SEEDS)) <= LOSSES[story]


@pytest.mark.parametrize(
    ("story", "put_back"),
    [
        (the_new_master_dies_too, waits.leader_waits_for_a_dead_master),
        (one_sentinel_sees_no_server, waits.blind_sentinel_stands_first),
    ],
)
def test_with_a_rule_of_stock_the_master_is_missed(story, put_back, monkeypatch) -> None:
    """These rules show only when something fails in a certain moment, which random faults seldom hit."""
    put_back(monkeypatch)
    with pytest.raises(Broken, match="property 35"):
        list(map(story, range(20)))


@pytest.mark.parametrize(
    ("story", "put_back"),
    [
        (writes_lost_when_the_master_restarts_empty, waits.restart_goes_unnoticed),
        (seconds_of_writes_on_a_master_that_wakes, waits.old_master_is_left_alone),
    ],
)
def test_with_a_rule_of_stock_more_is_lost(story, put_back, monkeypatch) -> None:
    put_back(monkeypatch)
    assert story(0) > LOSSES[story]


@pytest.mark.parametrize("seed", SEEDS)
def test_of_two_masters_that_operators_made_on_both_sides_of_a_cut_one_is_left_after_some_hellos(seed: int) -> None:
    """Both have the same epoch, and as many sentinels go by them."""
    deployment = deployed(seed, replicas=3, sentinels=4)
    deployment.partition(["s1", "s2", deployment.servers[1]])
    deployment.advance(DOWN_AFTER_S + 1)
    for name in ("s1", "s3"):
        deployment.failover(name)
    deployment.advance(2)
    views = [sentinel.engine.state.masters[deployment.name] for sentinel in deployment._sentinels.values()]
    assert len({view.current_address for view in views}) == 2
    assert {view.config_epoch for view in views} == {1}
    deployment.heal()
    assert until_replaced(deployment, deployment.servers[0]) < 7, "each side orders the other master after eight"


@pytest.mark.parametrize("stock", [(), ("redis 7", None, "redis 7", "redis 7", "redis 7")])
def test_after_a_cut_the_master_of_most_sentinels_is_left(stock: tuple[str | None, ...]) -> None:
    """On the small side an operator forced a failover, under the same epoch. The other side has the writes."""
    deployment = deployed(0, sentinels=5, replicas=3, stock=stock)
    deployment.partition([*deployment.sentinels[:2], *deployment.servers[:2]])
    deployment.advance(20)
    chosen = deployment.master_address("s5")
    deployment.failover("s1")
    deployment.advance(10)
    deployment.heal()
    until_replaced(deployment, *deployment.servers[:2])
    deployment.advance(20)
    assert {deployment.master_address(name) for name in deployment.sentinels} == {chosen}


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
def test_a_replica_with_more_data_of_an_older_history_is_not_promoted(seed: int) -> None:
    """It was cut off with the old master, which went on taking writes. Then both are back, and the new master dies."""
    deployment = deployed(seed, replicas=3)
    deployment.start_writing(0.05)
    deployment.advance(10)
    old = deployment.servers[0]
    deployment.partition([old, deployment.servers[3]])
    for _ in range(2000):
        deployment.cluster.servers[old].write()
    until_replaced_outside = deployment.advance_until(lambda: deployment.master_address() != old)
    assert until_replaced_outside < LIMIT_S
    new = deployment.master_address()
    deployment.advance(60)
    acknowledged = list(deployment._writer.writes)
    deployment.heal()
    deployment.advance(5)
    deployment.kill(new, power=True)
    until_replaced(deployment, new)
    promoted = deployment.cluster.servers[deployment.master_address()]
    lost = [write for write in acknowledged if not promoted.has(write)]
    assert len(lost) <= 1, "only what was written in the moment of the partition"


def test_who_forces_the_old_master_back_in_a_part_without_a_majority_may_lose_its_writes() -> None:
    """When the network is whole again, the others know it as a master that was replaced. Nothing in its INFO shows that
    it was chosen again, so some correct it before they hear of that. Then there is one master all the same."""
    corrected = []
    for tenths in range(0, 20, 3):
        deployment = deployed(0, replicas=1)
        old = deployment.servers[0]
        deployment.freeze(old)
        until_replaced(deployment, old)
        deployment.partition([old, "s3"])
        deployment.advance(10)
        deployment.thaw(old)
        deployment.advance(5)
        deployment.failover("s3")
        deployment.advance(tenths / 10)
        deployment.heal()
        deployment.advance(1)
        assert until_replaced(deployment) < LIMIT_S
        corrected += [one.event.address for one in deployment.events if isinstance(one.event, ReplicaConverted)]
    assert old in corrected
