"""Tries every combination of a few fates in one situation, and says what goes wrong."""

from __future__ import annotations

import itertools
import pickle
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final

from attrs import Factory, define, frozen

from tests.sim.scopes import steps
from tests.sim.scopes.steps import Fate, Fates, NoHash, SteppedCluster, Steps
from trio_sentinel.model import inputs as i
from trio_sentinel.model.settings import ExtraSettings, MasterSettings
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.properties import durable
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search.durability import judge_writes

NAME: Final = "mymaster"
SENTINEL: Final = "10.0.1."
DOWN_AFTER_MS: Final = 1000
FAILOVER_TIMEOUT_MS: Final = 180_000
LIMIT_MS: Final = 10_000
"""So soon all living sentinels must name the same master, and it must take writes. A lost message, a process that ends
or a save that fails may cost one more election, or one more time until somebody is found down."""
DURABLE_LIMIT_MS: Final = 30_000
"""In durable mode each leader may wait for the fence, and a step may be seven seconds late."""
WRITE_MS: Final = 100
LOOK_MS: Final = 50
AFTER_MS: Final = 200
"""So much longer a trial goes on, for what is still under way."""


def deployment(sentinels: int, *, durable: bool = False) -> Cluster:
    """A healthy one: a master, two replicas, and sentinels that know each other."""
    cluster = SteppedCluster(World(7), steps.MESSAGE_MS)
    cluster.network.steps = Steps()
    cluster.checker.hash = NoHash()  # type: ignore[assignment]
    if durable:
        cluster.extras, cluster.network.durable = ExtraSettings(durable={NAME: 1}), True
    master = cluster.add_server("10.0.0.1")
    for number in (2, 3):
        cluster.add_server(f"10.0.0.{number}", master.address)
    settings = MasterSettings(
        quorum=2,
        down_after_ms=DOWN_AFTER_MS,
        failover_timeout_ms=5000 if durable else FAILOVER_TIMEOUT_MS,
        parallel_syncs=1,
    )
    for number in range(sentinels):
        cluster.add_sentinel(f"{SENTINEL}{number + 1}", {NAME: master.address}, settings)
    cluster.world.run_for(12_000)
    return cluster


def the_master_dies() -> Cluster:
    """Three sentinels."""
    cluster = deployment(3)
    steps.servers(cluster)[0].kill()
    cluster.world.run_for(DOWN_AFTER_MS - 20)
    return cluster


def a_machine_is_lost() -> Cluster:
    """The master and one of three sentinels: the votes of both others are needed."""
    return _without_a_machine(3)


def one_of_five_is_lost() -> Cluster:
    """The master and one of five sentinels: the votes may be split two and two."""
    return _without_a_machine(5)


def _without_a_machine(sentinels: int) -> Cluster:
    cluster = deployment(sentinels)
    steps.servers(cluster)[0].kill(with_host=True)
    cluster.sentinels[f"{SENTINEL}1"].crash(with_host=True)
    cluster.world.run_for(DOWN_AFTER_MS - 100)
    return cluster


def two_operators() -> Cluster:
    """Two of three sentinels get SENTINEL FAILOVER at the same moment."""
    cluster = deployment(3)
    for number in (1, 2):
        cluster.world.after(1, _order, cluster, f"{SENTINEL}{number}")
    return cluster


def durable_master_dies() -> Cluster:
    """Durable mode. One replica lacks confirmed writes, and has the better priority."""
    cluster = deployment(3, durable=True)
    master, _, lagging = steps.servers(cluster)
    lagging.priority = 1
    cluster.cut.add((master.address.host, lagging.address.host))
    _write_everywhere(cluster)
    cluster.world.run_for(500)
    master.kill()
    cluster.world.run_for(DOWN_AFTER_MS - 20)
    return cluster


def durable_master_returns() -> Cluster:
    """Durable mode. The master works all the time, and the sentinels reach it again just after they have begun."""
    cluster = deployment(3, durable=True)
    master = steps.servers(cluster)[0]
    _write_everywhere(cluster)
    cluster.cut.update((master.address.host, sentinel) for sentinel in cluster.sentinels)
    while not any(one.engine.state.masters[NAME].failover for one in cluster.each_up()):
        cluster.world.run_for(1)
    cluster.world.after(100, cluster.cut.clear)
    return cluster


def _write_everywhere(cluster: Cluster) -> None:
    """Clients try all servers, so that whichever accepts writes gets some."""
    cluster.add_meter()
    cluster.world.after(WRITE_MS, _write, cluster)


def _write(cluster: Cluster) -> None:
    cluster.world.after(WRITE_MS, _write, cluster)
    durable.one_writable_master(cluster)
    for server in steps.servers(cluster):
        if (write := server.write()) is not None:
            cluster.network.meter.acknowledged(write)


def _order(cluster: Cluster, name: str) -> None:
    cluster.sentinels[name].ask(lambda number: i.FailoverAsked(number, NAME, False))


SITUATIONS: Final[dict[str, Callable[[], Cluster]]] = {
    "master": the_master_dies,
    "machine": a_machine_is_lost,
    "one-of-five": one_of_five_is_lost,
    "two-operators": two_operators,
    "durable": durable_master_dies,
    "durable-return": durable_master_returns,
}


@frozen
class Trial:
    """What was done, and what went wrong, if anything."""

    fates: Fates
    names: list[str]
    """The steps that were taken."""
    wrong: str | None
    took_ms: int

    @property
    def text(self) -> str:
        """What was done, in words."""
        known = [(self.names[number], fate) for number, fate in self.fates.items() if number < len(self.names)]
        return "; ".join(f"{name}: {fate.value}" for name, fate in known) or "nothing"


def attempt(start: bytes, fates: Fates) -> Trial:
    """One trial from `start`."""
    cluster: SteppedCluster = pickle.loads(start)
    taken, began_ms, wrong = cluster.network.steps, cluster.world.now_ms, None
    taken.fates = fates
    try:
        took_ms = _await_master(cluster)
        if took_ms is not None and cluster.extras.durable:
            cluster.world.run_for(max((steps.DELAYS_MS.get(fate, 0) for fate in fates.values()), default=0))
            took_ms = None if _await_master(cluster) is None else took_ms
            judge_writes(cluster, recovered=True)
        if took_ms is None and not _is_possible(cluster):
            took_ms = 0
        elif took_ms is None:
            wrong = f"no master for all after {_limit_ms(cluster) // 1000} s"
    except Broken as error:
        took_ms, wrong = None, str(error)
    return Trial(fates, taken.names, wrong, cluster.world.now_ms - began_ms if took_ms is None else took_ms)


def _await_master(cluster: Cluster) -> int | None:
    """How long it takes until there is a master for all that stays, if it does not take too long."""
    began_ms = cluster.world.now_ms
    cluster.world.run_for(LOOK_MS)
    while (took_ms := cluster.world.now_ms - began_ms) < _limit_ms(cluster):
        if _has_master(cluster):
            cluster.world.run_for(AFTER_MS)
            if _has_master(cluster):
                return took_ms
        cluster.world.run_for(LOOK_MS)
    return None


def _limit_ms(cluster: Cluster) -> int:
    return DURABLE_LIMIT_MS if cluster.extras.durable else LIMIT_MS


def _has_master(cluster: Cluster) -> bool:
    """After an order that came to nothing, it may be the old one."""
    named = {one.engine.state.masters[NAME].current_address for one in cluster.each_up()}
    server = cluster.servers[named.pop()]
    detached = any(one.up and one.master is not None and one.master.port == 0 for one in steps.servers(cluster))
    return not named and server.accepts_writes and not detached


def _is_possible(cluster: Cluster) -> bool:
    """Whether a majority and a replica are left."""
    voters = [one.engine.state.masters[NAME].votes_needed for one in cluster.each_up()]
    if cluster.extras.durable and sum(server.up for server in steps.servers(cluster)) < 2:
        return False
    return len(voters) >= max(voters, default=1) and any(server.up for server in steps.servers(cluster)[1:])


def combinations(count: int, most: int, kinds: tuple[Fate, ...] = tuple(Fate)) -> Iterator[Fates]:
    """One to `most` fates of these kinds among the first `count` steps. At most one process ends."""
    for size in range(1, most + 1):
        for places in itertools.combinations(range(count), size):
            for chosen in itertools.product(kinds, repeat=size):
                if chosen.count(Fate.LAST) <= 1:
                    yield dict(zip(places, chosen, strict=True))


@define
class Findings:
    """What a search found."""

    trials: int = 0
    wrong: Counter[str] = Factory(Counter)
    examples: dict[str, Trial] = Factory(dict)
    """The first trial of each kind."""
    longest_ms: int = 0

    def join(self, other: Findings) -> None:
        """Add those of another part of the search."""
        self.trials += other.trials
        self.wrong += other.wrong
        self.examples = {**other.examples, **self.examples}
        self.longest_ms = max(self.longest_ms, other.longest_ms)

    def add(self, trial: Trial) -> None:
        """Count one trial."""
        self.trials += 1
        if trial.wrong is None:
            self.longest_ms = max(self.longest_ms, trial.took_ms)
            return
        self.wrong[trial.wrong] += 1
        self.examples.setdefault(trial.wrong, trial)


def search(
    situation: str,
    most: int,
    *,
    count: int | None = None,
    kinds: tuple[Fate, ...] = tuple(Fate),
    part: int = 0,
    parts: int = 1,
) -> Findings:
    """Try everything with up to `most` fates of these kinds among the first `count` steps, or among as many as there
    are without any. Of several `parts`, which together try everything, this is number `part`."""
    start = steps.frozen(SITUATIONS[situation]())
    kinds = tuple(kind for kind in kinds if kind is not Fate.OVERTAKEN or situation.startswith("durable"))
    findings, plain = Findings(), attempt(start, {})
    findings.add(plain)
    for fates in itertools.islice(combinations(count or len(plain.names), most, kinds), part, None, parts):
        findings.add(attempt(start, fates))
    return findings
