"""One run with the settings of ``init``, in which only the operator ends the faults that last."""

from __future__ import annotations

import itertools
import random
from collections import Counter

from attrs import Factory, define, evolve

from tests.tools.on_call.operator import Operator
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.properties import durable
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search import runs
from trio_sentinel.sim.search.durability import BY_OPERATOR, excuse, overwritten
from trio_sentinel.sim.search.faults.injector import FaultInjector
from trio_sentinel.sim.search.options import Options, draw
from trio_sentinel.sim.search.recovery import accepts_writes, what_is_wrong
from trio_sentinel.sim.search.repair import repair_everything
from trio_sentinel.sim.search.report import Report, checking
from trio_sentinel.sim.search.soaks import without_collector

MORE_FAULTS = ("kill server", "cut", "failing disk", "operator pause", "operator drain")
"""A fifth of the runs has each of these, on top of the faults of the profile ``init``."""
SETTLED_MS = 45_000
"""After this time the faults that end by themselves have ended, except for the longest."""
LIMIT_MS = 180_000
"""How long after the last fault the operator may take."""
RISK_MS = 30_000
"""A rescue is attempted for this long."""


@define
class Shift:
    """What came of one seed."""

    seed: int
    findings: list[str] = Factory(list)
    was_possible: bool = True
    took_ms: int | None = None
    """From the last fault until writes were accepted again; None if they never were."""
    announced: int = 0
    """Confirmed writes that were lost by a step which said so."""
    followed: Counter[str] = Factory(Counter)


def options_of(seed: int) -> Options:
    options, rng = draw(seed, "init"), random.Random(f"on call {seed}")
    more = tuple((name, 1) for name in MORE_FAULTS if rng.random() < 0.2)
    return evolve(options, weights=(*options.weights, *more), lasting=rng.choice((0.1, 0.5, 0.9)))


def of_seed(seed: int) -> Shift:
    with without_collector():
        return work(options_of(seed))


def work(options: Options, cluster: Cluster | None = None, lost: list[str] | None = None) -> Shift:
    """The properties of the simulator are checked throughout. Property 47 is the split brain. `lost`: the hosts that
    are beyond repair; by default they are drawn."""
    shift, cluster = Shift(options.seed), cluster or Cluster(World(options.seed), options.latency_ms)
    rng = random.Random(f"operator {options.seed}")
    try:
        with checking(Report(options=options), cluster):
            runs.populate(cluster, options)
            lost = lost or rng.sample(sorted(cluster.sentinels), rng.choice((0, 0, 1, 1, 1, 2)))
            operator = Operator(cluster, rng, frozenset(lost), shift.followed)
            cluster.note(f"beyond repair: {lost}")
            _play(cluster, options, operator, shift)
    except Broken as error:
        shift.findings.append(str(error))
    return shift


def _play(cluster: Cluster, options: Options, operator: Operator, shift: Shift) -> None:
    world = cluster.world
    world.run_for(2 * runs.WARM_UP_MS)
    durable.begin(cluster)
    FaultInjector(cluster, options).begin()
    operator.begin()
    world.run_for(options.faults_ms)
    began_ms = without_ms = world.now_ms
    while world.now_ms < began_ms + LIMIT_MS and world.now_ms < without_ms + 10_000:
        world.run_for(250)
        if not accepts_writes(cluster):
            without_ms = world.now_ms
            if world.now_ms > began_ms + SETTLED_MS and not _is_possible(cluster, operator):
                break
    if accepts_writes(cluster):
        shift.took_ms = without_ms - began_ms
    elif _is_possible(cluster, operator):
        steps = {host: found and found.step for host, found in sorted(operator.last.items())}
        shift.findings.append(f"no master: {steps}")
    else:
        shift.was_possible = False
    _judge_writes(cluster, options, operator, shift)


def _is_possible(cluster: Cluster, operator: Operator) -> bool:
    """Durable mode needs two hosts that work and reach each other."""

    def works(host: str) -> bool:
        sentinel, server = cluster.sentinels[host], next(one for at, one in cluster.servers.items() if at.host == host)
        return host not in operator.beyond_repair or (sentinel.runs and not sentinel.disk_fails and server.runs)

    return any(
        works(one) and works(other)
        for one, other in itertools.combinations(cluster.sentinels, 2)
        if cluster.network.connects(one, other) or operator.beyond_repair.isdisjoint((one, other))
    )


def _judge_writes(cluster: Cluster, options: Options, operator: Operator, shift: Shift) -> None:
    """All hosts come back, so that their data can be compared. The excuses of property 46 apply, but a rescue
    must have announced its loss."""
    repair_everything(cluster, options)
    for _ in range(LIMIT_MS // 1000):
        cluster.world.run_for(1000)
        if what_is_wrong(cluster) is None:
            break
    assert cluster.network.meter is not None
    for loss in overwritten(cluster.network.meter.losses(), None if accepts_writes(cluster) else cluster.world.now_ms):
        assert loss.verdict is not None
        rescues = [announced for at_ms, announced in operator.rescues if 0 <= loss.verdict.at_ms - at_ms <= RISK_MS]
        if rescues and all(rescues):
            shift.announced += loss.confirmed
        elif rescues or any(excuse(cluster, loss.name, one) in (None, BY_OPERATOR) for one in loss.exposures):
            shift.findings.append(f"unannounced loss: {loss.confirmed} confirmed, {loss.text()}")
