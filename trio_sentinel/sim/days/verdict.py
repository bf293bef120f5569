"""Plays a day on both sides, and judges ours against stock from ground truth."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from attrs import evolve, frozen

from trio_sentinel.sim.days.client import WRITE_MS
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import Day, Kind, SetUp
from trio_sentinel.sim.days.side import MORNING_WRITE_MS, SHARED_CAUSES, STEP_MS, Outcome, Side, Wait
from trio_sentinel.sim.search.report import past_findings
from trio_sentinel.sim.search.soaks import without_collector
from trio_sentinel.sim.search.triage import OUTAGE, STOPPING, WORSE_DATA, group_of

MARGIN_MS: Final = 3000
"""Smaller differences in the time without writes are noise."""
LOSS_MS: Final = 5000
"""A day is worse if our side loses the writes of more than this time, and stock keeps them."""
VARIANTS: Final = 3
"""A worse day counts if it is worse with this many sets of random numbers. Stock differs from itself too."""
FAR_OLDER_MS: Final = 10_000
"""A dataset that lacks the writes of this long is stale. A power failure loses those of about a second."""
REPLACED_MS: Final = 30_000
"""If no finding is possible, our side gets this long to recover, besides `down-after-milliseconds`."""
SPLIT_BRAIN: Final = "the client stays on a master in a minority partition"
"""The group of a finding in which the majority has a master. Only a fence would end that (docs/durability.md)."""


class Protection(enum.Enum):
    """What justifies a wait."""

    DATASET = "a dataset"
    CONFIRMED = "a confirmed write"
    FENCE = "the fence"
    SILENT_HOST = "a silent host's memory"


class Harm(enum.Enum):
    """How a day can be worse than with stock."""

    NO_MASTER = "no master, and nothing protected"
    EARLY_LOSS = "lost by replacing a dead master sooner"
    PARTITION_LOSS = "lost by replacing a partitioned master sooner"
    LOSS = "lost in another way"
    DELAY = "slower without saving a write"


LOSSES: Final = frozenset({Harm.EARLY_LOSS, Harm.PARTITION_LOSS, Harm.LOSS})
"""A loss repeats even if its cause differs."""


@frozen(kw_only=True)
class Verdict:
    """One day in one set-up."""

    seed: int
    set_up: SetUp
    ours_ms: int
    stock_ms: int
    """The time without writes."""
    is_writable: bool
    is_stock_writable: bool
    """At the end of the day. For stock, that counts only if it has met all faults that our side has."""
    has_split_brain: bool = False
    """On our side, as in `Outcome`."""
    protection: Protection | None
    faults: str
    cause: str
    """What had hit last, and what our sentinels waited for, during most of the time by which they were slower."""
    broken: str | None
    """A safety property that our side broke, or an error on either side."""
    broken_group: str | None = None
    """Its group, if our side broke it (``search/triage.py``)."""
    lost_ms: int = 0
    """The time whose writes only our side has lost ..."""
    lost_early_ms: int = 0
    """... and the part of it that a dead master had, which returned before stock would have replaced it."""
    lost_in_partition_ms: int = 0
    """Likewise for a partitioned master that the client could still reach."""
    saved_ms: int = 0
    """The time whose writes only stock has lost."""
    repeated: frozenset[Harm] = frozenset()
    """The `harms` that all variants of the day have."""

    @property
    def harms(self) -> frozenset[Harm]:
        """Each way in which this day is worse than with stock."""
        unexplained_ms = self.lost_ms - self.lost_early_ms - self.lost_in_partition_ms
        found = {
            Harm.NO_MASTER: self.is_finding,
            Harm.LOSS: unexplained_ms > LOSS_MS,
            Harm.EARLY_LOSS: self.lost_ms > LOSS_MS >= self.lost_ms - self.lost_early_ms,
            Harm.PARTITION_LOSS: self.lost_ms - self.lost_early_ms > LOSS_MS >= unexplained_ms,
            Harm.DELAY: self.is_slower and not self.saved_ms and self.protection is None,
        }
        return frozenset(harm for harm, holds in found.items() if holds)

    @property
    def is_finding(self) -> bool:
        """Whether only stock is writable again, and our wait protects nothing."""
        return self.is_stock_writable and not self.is_writable and self.protection is None

    @property
    def group(self) -> str | None:
        """The worst that was found on this day, if anything."""
        if self.broken_group in STOPPING:
            return self.broken_group
        if Harm.LOSS in self.repeated:
            return WORSE_DATA
        if self.is_finding:
            return SPLIT_BRAIN if self.has_split_brain else OUTAGE
        return self.broken_group or (self.broken and "an error with Redis Sentinel")

    @property
    def is_slower(self) -> bool:
        return self.ours_ms - self.stock_ms > MARGIN_MS

    @property
    def is_faster(self) -> bool:
        return self.stock_ms - self.ours_ms > MARGIN_MS


def judge_seed(set_ups: Sequence[SetUp], seed: int, appendfsync: str | None = None) -> list[Verdict]:
    """The verdict for each set-up."""
    with without_collector():
        return [judge_day(day_of(seed, set_up, appendfsync), set_up) for set_up in set_ups]


def judge_day(day: Day, set_up: SetUp) -> Verdict:
    """Play a day, and repeat it with other random numbers for as long as it is worse than with stock."""

    def play(variant: int) -> Verdict:
        varied = evolve(day, variant=variant)
        stock = play_stock(varied, set_up)
        its = judge(set_up, play_ours(varied, set_up, stock), stock)
        if its.is_finding and _twin_keeps_dataset(varied, set_up, stock):
            return evolve(its, protection=Protection.SILENT_HOST)
        return its

    verdict = play(0)
    harms, broken, group = verdict.harms, verdict.broken, verdict.broken_group
    for variant in range(1, VARIANTS):
        if harms:
            again = play(variant)
            harms = repeated(harms, again.harms)
            broken = broken or (again.broken and f"in variant {variant}: {again.broken}")
            group = group if group in STOPPING else again.broken_group or group
    return evolve(verdict, repeated=harms, broken=broken, broken_group=group)


def _twin_keeps_dataset(day: Day, set_up: SetUp, stock: Outcome) -> bool:
    """No sentinel can tell a dead host from a partitioned one. So play our side again, with each dead host partitioned
    for as long as a day waits. Returns whether its master then has a dataset that stock has lost."""
    faults = tuple(
        evolve(one, kind=Kind.PARTITION, length_ms=day.patience_ms) if one.kind is Kind.DEATH else one
        for one in day.faults
    )
    if faults == day.faults:
        return False
    with past_findings():
        twin = Side(evolve(day, faults=faults), set_up).play(lambda side: side.is_settled)
    return twin.is_writable and _saved_ms(twin.kept_at_ms, stock.lost_at_ms) >= FAR_OLDER_MS


def repeated(harms: frozenset[Harm], again: frozenset[Harm]) -> frozenset[Harm]:
    """Those of `harms` that another variant has too."""
    return harms & (again | (LOSSES if again & LOSSES else frozenset()))


def play_stock(day: Day, set_up: SetUp) -> Outcome:
    """Against durable mode, it goes on until it shows whether a replica can follow the master."""
    needed = day.options_of(set_up).durable
    with past_findings():
        return Side(day, None).play(lambda side: side.is_idle or (side.is_settled and side.replicas >= needed))


def play_ours(day: Day, set_up: SetUp, stock: Outcome) -> Outcome:
    """It gets the whole day if a finding is possible, and otherwise at least as long as stock had."""
    can_be_found = stock.is_writable and stock.replicas >= day.options_of(set_up).durable

    def is_over(side: Side) -> bool:
        is_late = side.world.now_ms >= stock.ended_at_ms and side.quiet_ms >= day.options.down_after_ms + REPLACED_MS
        return side.is_settled or (is_late and ((side.is_writable and side.is_idle) or not can_be_found))

    with past_findings():
        return Side(day, set_up).play(is_over)


def judge(set_up: SetUp, ours: Outcome, stock: Outcome) -> Verdict:
    """Compare both sides until the later one has ended."""
    until_ms = max(ours.ended_at_ms, stock.ended_at_ms)
    our_outages, stock_outages = ours.outages(until_ms), stock.outages(until_ms)
    excess = _excess(_within(ours.waits, our_outages), _within(stock.waits, stock_outages))
    faults, cause = max(excess, key=excess.__getitem__, default=("", ""))
    is_sooner = ours.promoted_at_ms < stock.promoted_at_ms and not stock.has_refused_replicas
    return Verdict(
        seed=ours.report.options.seed,
        set_up=set_up,
        ours_ms=length_ms(our_outages),
        stock_ms=length_ms(stock_outages),
        is_writable=ours.is_writable,
        is_stock_writable=stock.is_writable and stock.faults_left <= ours.faults_left,
        has_split_brain=ours.has_split_brain,
        protection=_protection(ours, stock, until_ms),
        faults=faults,
        cause=cause,
        broken=ours.report.broken or (stock.report.broken and f"with Redis Sentinel: {stock.report.broken}"),
        broken_group=ours.report.broken and group_of(ours.report, is_default=True),
        lost_ms=lost_more_ms(ours, stock),
        lost_early_ms=_saved_ms(stock.kept_at_ms, ours.abandoned_at_ms) if is_sooner else 0,
        lost_in_partition_ms=_saved_ms(stock.kept_at_ms, ours.partitioned_at_ms) if is_sooner else 0,
        saved_ms=lost_more_ms(stock, ours),
    )


def lost_more_ms(side: Outcome, other: Outcome) -> int:
    """The time whose writes only `side` has lost. A fault can hit the two at different times, so only its net loss
    counts. A single write may have been in flight by chance."""
    if len(side.gone_at_ms) <= len(other.gone_at_ms) + 1:
        return 0
    net_ms = _writing_ms(side.gone_at_ms) - _writing_ms(other.gone_at_ms)
    return max(0, min(net_ms, _saved_ms(other.kept_at_ms, side.gone_at_ms)))


def _writing_ms(times_ms: Sequence[int]) -> int:
    """How long the client needed for these writes."""
    gaps = (later - earlier for earlier, later in pairwise((0, *times_ms)))
    return sum(gap if gap <= MORNING_WRITE_MS else WRITE_MS for gap in gaps)


def length_ms(outages: Sequence[tuple[int, int]]) -> int:
    """Of all outages together."""
    return sum(end - begin for begin, end in outages)


def _within(waits: Sequence[Wait], outages: Sequence[tuple[int, int]]) -> list[Wait]:
    return [one for one in waits if any(begin <= one.at_ms <= end for begin, end in outages)]


def _excess(ours: Sequence[Wait], stock: Sequence[Wait]) -> Counter[tuple[str, str]]:
    """The seconds for which our side waited longer after the same faults, by those and the cause. Clock times cannot be
    compared, because a fault may have waited for a master."""

    def kind(wait: Wait) -> tuple[str, str]:
        return wait.faults, wait.cause if wait.cause in SHARED_CAUSES else ""

    spare, excess = Counter(map(kind, stock)), Counter[tuple[str, str]]()
    for wait in ours:
        spare[kind(wait)] -= 1
        excess[wait.faults, wait.cause] += spare[kind(wait)] < 0
    return excess


def _protection(ours: Outcome, stock: Outcome, until_ms: int) -> Protection | None:
    if _saved_ms(ours.kept_at_ms, stock.lost_at_ms) >= FAR_OLDER_MS:
        return Protection.DATASET
    needed = ours.report.options.durable
    if needed and not ours.is_writable:
        if ours.awaits_confirmed:
            return Protection.CONFIRMED
        if stock.replicas < needed:
            return Protection.FENCE
    elif needed:  # the wait has ended, so one of the two must explain all of its excess
        ours_ms = length_ms(ours.outages(until_ms))
        if ours_ms - length_ms(stock.unconfirmed(until_ms)) <= MARGIN_MS:
            return Protection.FENCE
        awaited_ms = max(0, _awaited_ms(ours, until_ms) - _awaited_ms(stock, until_ms))
        if ours_ms - length_ms(stock.outages(until_ms)) - awaited_ms <= MARGIN_MS:
            return Protection.CONFIRMED
    return None


def _awaited_ms(side: Outcome, until_ms: int) -> int:
    """The time without writes in which no reachable server had every confirmed write."""
    return STEP_MS * sum(one.awaits_confirmed for one in _within(side.waits, side.outages(until_ms)))


def _saved_ms(kept_at_ms: Sequence[int], lost_at_ms: Sequence[int]) -> int:
    """The length of the time whose writes our side has kept, and stock has lost. The sides' writes differ, so they are
    compared in periods of two seconds, each of which has a write while the client is served."""
    kept, lost = ({at_ms // MORNING_WRITE_MS for at_ms in times} for times in (kept_at_ms, lost_at_ms))
    return MORNING_WRITE_MS * len(kept & lost)
