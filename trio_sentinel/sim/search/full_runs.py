"""Runs of the full simulation: whole daemons on virtual hosts, all in one Trio run.

Faults, repair, properties and reports are those of the fast simulation. Everything between the sockets and the model is
the code of the real daemon, and each sentinel has its sentinel.conf.

The same seed gives the same run, because Trio's scheduler takes its random numbers from the seed, the clock jumps when
all tasks wait, and nothing depends on the real system.
"""

from __future__ import annotations

import random

import attrs
import trio
import trio.testing

from trio_sentinel.arguments import checked
from trio_sentinel.model.conversion import Seed
from trio_sentinel.model.observe.pace import PINGS_A_SECOND
from trio_sentinel.sim.full.cluster import DaemonCluster, ExtraOptions
from trio_sentinel.sim.full.hostile_clients import ATTACKS, Attacker
from trio_sentinel.sim.full.world import EPOCH_MS, TrioWorld, repeatable
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search.options import Options, Profile, draw, draw_without_serve
from trio_sentinel.sim.search.report import Report, checking, fill, found
from trio_sentinel.sim.search.runs import WARM_UP_MS, play, populate

SETTLE_MS = 2000
"""How long an operator needs to connect and to send a command."""
STABLE_MS = 8000
QUICK_PINGS_SHARE = 0.2
"""The share of runs in which sentinels send PING as often as the daemon does. They take longer."""
CRASH_POINT_SHARE = 0.4
"""The share of runs in which sentinels crash at chosen points. That tests how they save their file."""
COVERAGE_GOALS: tuple[str, ...] = (
    "TILT",
    "two candidates in one epoch",
    "abort in WaitingForVotes",
    "crash before a save",
    "crash during a save",
    "crash after a save, before its completion is reported",
    "crash before AnswerOpinion",
    "crash after AnswerOpinion",
    "crash before Promote",
    "crash after Promote",
    "crash after the event LeaderElected",
    "crash after the event PromotionSeen",
    "SIMULATE-FAILURE",
    "a save that failed after its rename",
    "a clean shutdown",
    "a subscriber receives a switch",
    *(f"attacker {attack}" for attack in ATTACKS),
)
"""Interesting states that a long search should reach."""


def draw_full(seed: int, profile: Profile | None = None) -> Options:
    """The options of a seed: those of the fast simulation with fewer processes, because each of them takes more
    time."""
    rng = random.Random(f"full stage {seed}")
    sentinels = rng.choice((1, 2, 3, 3, 3, 3, 3, 4, 5))
    majority = sentinels // 2 + 1
    options = draw_without_serve(seed) if profile is None else draw(seed, profile)
    quick = random.Random(f"pings {seed}").random() < QUICK_PINGS_SHARE
    crashes = rng.random() < CRASH_POINT_SHARE and options.profile == "mixed"
    planned_crashes = (("crash sentinel at a point", 20),) if crashes else ()
    return attrs.evolve(
        options,
        sentinels=sentinels,
        weights=(*options.weights, *planned_crashes),
        pause_ms=min(options.pause_ms, 2000 if planned_crashes else 4000),
        quorum=rng.choice((majority, majority, majority, 1, sentinels)),
        masters=rng.choice((1, 1, 1, 1, 2)),
        replicas=rng.choice((1, 2, 2, 2, 3)),
        clock_ppm=tuple(rng.choice((0, 0, 200, -200, 20_000, -20_000)) for _ in range(sentinels)),
        faults_ms=rng.choice((10_000, 15_000, 25_000)),
        write_ms=500,
        stable_ms=STABLE_MS,
        members=(),
        pings_a_second=PINGS_A_SECOND if quick else 0,
    )


@checked
def run_full(seed: Seed) -> Report:
    """Run a seed in the full simulation."""
    return run_full_options(draw_full(seed))


@checked
def run_full_options(options: Options, extra: ExtraOptions | None = None) -> Report:
    """Run one deployment in the full simulation; `extra` defaults to that of the seed. Cannot be called inside Trio."""
    if options.serve:
        raise ValueError("the full simulation cannot run servers under serve")
    clock = trio.testing.MockClock(autojump_threshold=0)
    clock.jump(EPOCH_MS / 1000)
    with repeatable(options.seed):
        extra = ExtraOptions.drawn(options.seed) if extra is None else extra
        return trio.run(_perform, options, extra, clock, clock=clock)


async def _perform(options: Options, extra: ExtraOptions, clock: trio.abc.Clock) -> Report:
    report = Report(options=options)
    async with trio.open_nursery() as nursery:
        cluster = DaemonCluster(TrioWorld(options.seed, clock), nursery, options.latency_ms, extra)
        cluster.note(f"{extra}")
        with checking(report, cluster):
            nursery.start_soon(_keep_time, cluster, name="world")
            try:
                await _play(cluster, options, report)
            except Exception as error:
                cluster.broke(error)
        nursery.cancel_scope.cancel(reason="the run is over")
    if cluster.error is not None:
        found(cluster.error, report, cluster)
    fill(report, cluster)
    return report


async def _keep_time(cluster: DaemonCluster) -> None:
    try:
        await cluster.world.run()
    except Exception as error:
        cluster.broke(error)


async def _play(cluster: DaemonCluster, options: Options, report: Report) -> None:
    populate(cluster, options)
    if cluster.extra.attacker:
        Attacker(cluster, cluster.world.now_ms + WARM_UP_MS + options.faults_ms).begin()
    for length_ms in play(cluster, options, report, settle_ms=SETTLE_MS):
        await trio.sleep_until((cluster.world.now_ms + length_ms) / 1000)
        if cluster.error is not None:
            raise Broken("simulation", "a daemon failed")
