"""Days of the commonest deployments: pairs with a third sentinel, caches, default settings, and maintenance."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from attrs import evolve

from trio_sentinel.sim.days.day import Day, Fault, Kind, Role, SetUp, between, draw_day
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.search.options import APPENDFSYNC

SHARE: Final = 1 / 3
"""How many seeds have such a day."""
OVERLAPPING_SHARE: Final = 0.25
"""How many of those have two servers whose outages overlap."""
PERSISTENCE: Final = (*[("rdb", 60_000)] * 2, *[("none", 0)] * 2, ("aof", 1000))
DATA_BYTES, FSYNC_MS = (1e6, 2e9), (1, 30)
UNNOTICED_MS, REBOOT_MS = (30_000, 400_000), (15_000, 120_000)


def day_of(seed: int, set_up: SetUp, appendfsync: str | None = None) -> Day:
    """The day of a seed. Durable mode has no common days, because it needs three servers and append-only files."""
    day, rng = draw_day(seed), random.Random(f"common day {seed}")
    day = (_made_common(day, rng) if rng.random() < SHARE and set_up != "durable" else day).under(set_up)
    if set_up == "durable" and appendfsync is not None:
        return evolve(day, options=evolve(day.options, dump_ms=APPENDFSYNC[appendfsync]))
    return day


def _made_common(day: Day, rng: random.Random) -> Day:
    persistence, dump_ms = rng.choice(PERSISTENCE)
    options = evolve(
        day.options,
        sentinels=3,
        quorum=2,
        replicas=rng.choice((1, 1, 2)),
        down_after_ms=rng.choice((5000, 30_000)),
        failover_timeout_ms=180_000,
        persistence=(persistence,),
        dump_ms=dump_ms,
    )
    story = rng.choice((None, None, None, _unnoticed_fault, _unnoticed_fault, _full_stop, _patch_day, _manual_failover))
    common = Day(
        options=options,
        hardware=Hardware(data_bytes=between(rng, DATA_BYTES), fsync_ms=between(rng, FSYNC_MS)),
        faults=day.faults if story is None else tuple(story(rng, rng.randint(1, 10_000))),
        has_volumes=persistence != "none" or rng.random() < 0.3,
        follows_only_events=rng.random() < 0.5,
    )
    if rng.random() < OVERLAPPING_SHARE:
        faults = tuple(_overlapping_outages(rng, options.down_after_ms))
        return evolve(common, options=evolve(options, replicas=1), faults=faults, has_volumes=True)
    return common


def _overlapping_outages(rng: random.Random, down_after_ms: int) -> Iterator[Fault]:
    """One site is away when the master goes too, and is back before the master. It may have had the master before."""
    after_ms, head_start_ms = rng.randint(1, 10_000), rng.choice((0, between(rng, (down_after_ms, 150_000))))
    early_ms = between(rng, (down_after_ms / 2, 6 * down_after_ms))
    late_ms = early_ms + rng.randint(*REBOOT_MS)
    kind = rng.choice((Kind.STOP, Kind.REBOOT, Kind.POWER_FAILURE))
    away = Fault(kind=kind, role=Role.REPLICAS, after_ms=after_ms, length_ms=head_start_ms + early_ms)
    yield evolve(
        away,
        role=rng.choice((Role.REPLICAS, Role.MASTER)) if head_start_ms else Role.REPLICAS,
        loading_ms=rng.choice((0, between(rng, (3000, 40_000)))),
        loses_files=rng.random() < 0.2,
    )
    if not head_start_ms and rng.random() < 0.7:
        yield evolve(away, role=Role.SENTINEL, after_ms=0)
    kind = rng.choice((Kind.STOP, Kind.REBOOT, Kind.PARTITION))
    yield Fault(kind=kind, role=Role.MASTER, after_ms=head_start_ms, length_ms=late_ms, saves=kind is Kind.STOP)


def _unnoticed_fault(rng: random.Random, after_ms: int) -> Iterator[Fault]:
    """Replication has long been broken when the master's host reboots, or dies. A stopped replica returns."""
    unnoticed_ms, reboot_ms = between(rng, UNNOTICED_MS), between(rng, REBOOT_MS)
    if rng.random() < 0.5:
        yield Fault(kind=Kind.BROKEN_LINK, role=Role.REPLICA, after_ms=after_ms)
    else:
        length_ms = unnoticed_ms + rng.randrange(reboot_ms)
        yield Fault(kind=Kind.STOP, role=Role.REPLICA, after_ms=after_ms, length_ms=length_ms)
    if rng.random() < 0.8:
        yield Fault(kind=Kind.REBOOT, role=Role.MASTER, after_ms=unnoticed_ms, length_ms=reboot_ms)
    else:
        yield Fault(kind=Kind.DEATH, role=Role.MASTER, after_ms=unnoticed_ms)


def _full_stop(rng: random.Random, after_ms: int) -> Iterator[Fault]:
    """All servers are stopped, and not all of them may return."""
    stays_off, length_ms = rng.choice((None, Role.MASTER, Role.MASTER, Role.REPLICA)), between(rng, (2000, 30_000))
    yield Fault(kind=Kind.STOP, role=Role.ALL, after_ms=after_ms, length_ms=length_ms, stays_off=stays_off)


def _patch_day(rng: random.Random, after_ms: int) -> Iterator[Fault]:
    """Hosts reboot one after the other."""
    length_ms = between(rng, (2000, 40_000))
    for role in rng.sample((Role.MASTER, Role.REPLICA), 2):
        yield Fault(kind=Kind.REBOOT, role=role, after_ms=after_ms, length_ms=length_ms)
        after_ms = length_ms + 40_000


def _manual_failover(rng: random.Random, after_ms: int) -> Iterator[Fault]:
    yield Fault(kind=Kind.FAILOVER, role=Role.MASTER, after_ms=after_ms)
