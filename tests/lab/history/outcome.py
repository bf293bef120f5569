"""The oracle's findings for each round, and the table of all deployments."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise, product
from math import inf

from attrs import define, field

from tests.lab.harness.jobs import Tally
from tests.lab.harness.writer import Write
from tests.lab.history import oracle
from tests.lab.history.oracle import SplitBrain
from tests.lab.history.reports import HELLO_BYTES_PER_S, Agreement, Report, compare
from tests.lab.history.setups import Side
from tests.lab.hosts.records import Records, ServerLook
from tests.lab.hosts.site import Change

FROZEN_BOUND_S = 4.0
"""A master that wakes up reads old acknowledgements, and may accept writes until they are too old again:
``min-replicas-max-lag`` and two seconds. It counts its replicas once a second, so the writes may begin late."""


@define
class Round:
    """One or two faults, and the recovery from them."""

    kinds: tuple[str, ...]
    begun_at: float
    repaired_at: float = 0.0
    ended_at: float = 0.0
    master: ServerLook | None = None
    """After the recovery; None if there was none."""
    rescue: bool = False
    """Whether the sentinels left the failover to an operator."""
    lost: list[Write] = field(factory=list)
    held: list[Write] = field(factory=list)
    """Those of `lost` that a surviving server process had."""
    unacknowledged: set[int] = field(factory=set)
    """Writes that no client saw succeed, and that may have been discarded: they timed out, or a server had them."""
    salvaged: set[int] = field(factory=set)
    """Those of `lost` that are in a salvage file."""
    reported: Agreement | None = None
    split: list[SplitBrain] = field(factory=list)
    split_after_freeze: list[SplitBrain] = field(factory=list)
    """With a master that woke up while it was partitioned."""
    woken_s: float = 0.0
    """How long after that the last of these ended."""
    jobs: Tally = field(factory=Tally)
    keeps_master: bool = False
    """Whether one replication ID lasted through the round: there was no promotion, and no restart of the master."""
    silence_s: float = 0.0
    """The longest time in which no client that asks a sentinel had a write acknowledged that was kept."""

    def __str__(self) -> str:
        return " + ".join(self.kinds)

    @property
    def summary(self) -> str:
        lost = f"{len(self.lost)} lost, {len(self.held)} on a survivor, {len(self.salvaged)} salvaged"
        notes = ["rescue"] * self.rescue + ([self.reported.value] if self.reported else [])
        notes += ["same master"] * self.keeps_master + [str(self.jobs)] * any(self.jobs)
        return "; ".join([f"{self}: {self.silence_s:.1f} s without writes", lost, *notes])

    @property
    def not_salvaged(self) -> int:
        return sum(write.number not in self.salvaged for write in self.held)

    @property
    def lost_confirmed(self) -> int:
        return sum(bool(write.replicas) for write in self.lost)


@define
class Outcome:
    """What became of one deployment."""

    begun_at: float
    rounds: list[Round]
    acknowledged: int
    confirmed: int
    tracebacks: list[str] = field(factory=list)
    """The hosts on which a process of ours wrote one."""
    claims: list[tuple[bool, str]] = field(factory=list)
    """The findings about what switchovers have claimed."""
    by_client: Mapping[str, int] = field(factory=dict)
    reads: int = 0
    stale_reads: list[str] = field(factory=list)
    """Only clients behind the relay read."""


def judge_rounds(rounds: list[Round], records: Records, followers: Sequence[Write]) -> Outcome:
    """Fill in the findings of `rounds`. Only the last one may be without a master."""
    masters = [one.master for one in rounds if one.master is not None]
    acknowledged = {write.number for write in records.writes}
    for this, lost in zip(rounds, oracle.lost_writes(records.writes, masters), strict=False):
        looks = [look for look in records.servers if this.begun_at - 1.0 < look.at < this.ended_at]
        this.lost, this.held = lost, oracle.held_by_survivors(lost, looks)
        this.unacknowledged |= oracle.discarded(looks, this.master) - acknowledged
    for split in oracle.split_brains(records.writes):
        this = _round_at(rounds, split.at)
        if (woken_at := _woke_up_partitioned(split, records.changes)) is None:
            this.split.append(split)
        else:
            this.split_after_freeze.append(split)
            this.woken_s = max(this.woken_s, split.at + split.seconds - woken_at)
    gone = {write.number for one in rounds for write in one.lost}
    kept = [write for write in followers if write.number not in gone]
    for this in rounds:
        ids = {one.replid for one in records.writes if this.begun_at - 1.0 < one.at < this.ended_at}
        this.keeps_master = len(ids) == 1
        this.silence_s = oracle.longest_silence(kept, this.begun_at, this.ended_at)
    judged = [write for write in records.writes if masters and write.at < masters[-1].asked_at]
    return Outcome(records.changes[0].at, rounds, len(judged), sum(bool(write.replicas) for write in judged))


def judge_reports(rounds: list[Round], records: Records, reports: Sequence[Report], salvaged: set[int]) -> None:
    """Compare the losses of judged `rounds` with the product's account. A report belongs to the round in which its
    replication ID had its last write, or else to the one in which it was made."""
    ended_at = {write.replid: write.at for write in records.writes}
    for this in (one for one in rounds if one.master is not None):
        # The last write may precede the fault by the period of the clients.
        own = [
            one for one in reports if _round_at(rounds, min(one["at"], ended_at.get(one["replid"], inf) + 0.3)) is this
        ]
        hello_bytes = HELLO_BYTES_PER_S * len(records.voters) * (this.ended_at - this.begun_at)
        lost = {write.number for write in this.lost}
        this.reported, this.salvaged = compare(own, lost, this.unacknowledged, hello_bytes), lost & salvaged


def _round_at(rounds: list[Round], at: float) -> Round:
    return next((one for one in reversed(rounds) if one.begun_at <= at), rounds[0])


def _woke_up_partitioned(split: SplitBrain, changes: Sequence[Change]) -> float | None:
    """When one of the two masters woke up while it was partitioned, if it resumed its term soon after."""
    for (before, after), term in product(pairwise(changes), (split.first, split.second)):
        woke_up = term.resumed and f"server {term.server}" in before.frozen & after.running
        soon = -0.5 < term.since - after.at < FROZEN_BOUND_S  # a change is noted after it was made
        if woke_up and soon and any(term.server in pair for pair in after.cut):
            return after.at
    return None


def findings(outcome: Outcome, side: Side, *, timed: bool) -> Iterator[tuple[bool, str]]:
    """What happened that is of interest, and whether it is wrong on this side."""
    durable = side.is_durable
    if outcome.stale_reads:
        yield True, f"{len(outcome.stale_reads)} stale reads; the first: {outcome.stale_reads[0]}"
    yield from outcome.claims
    for host in outcome.tracebacks:
        yield True, f"a traceback on host {host}"
    for number, this in enumerate(outcome.rounds, 1):
        where = f"round {number} at {this.begun_at - outcome.begun_at:.0f} s ({this})"
        if this.master is None:
            yield side is not Side.STOCK, f"{where}: no recovery in {this.ended_at - this.repaired_at:.0f} s"
        if this.keeps_master and (this.jobs.lost or this.jobs.repeated):
            yield True, f"{where}: {this.jobs.lost} jobs lost and {this.jobs.repeated} repeated under the same master"
        if this.lost_confirmed:
            yield durable, f"{where}: {this.lost_confirmed} confirmed writes lost"
        if this.reported in (Agreement.DIFFERS, Agreement.SILENT, Agreement.FALSE):
            yield False, f"{where}: {len(this.lost)} writes lost; `history` has {this.reported.value}"
        if side is not Side.STOCK and this.not_salvaged:
            yield False, f"{where}: {this.not_salvaged} of {len(this.held)} writes that a survivor had are not salvaged"
        for split in (*this.split, *this.split_after_freeze):
            excused = split in this.split_after_freeze and not (timed and this.woken_s > FROZEN_BOUND_S)
            excused = excused and not side.is_relayed
            text = f"{' and '.join(split.servers)} were both writable for {split.seconds:.2f} s"
            yield durable and not excused, f"{where}: {text}, from {split.at - outcome.begun_at:.2f} s"


def table(outcomes: Mapping[Side, Sequence[Outcome]]) -> str:
    """In Markdown, with a column for each side."""
    columns = [dict(_column(side, found)) for side, found in outcomes.items()]
    lines = [["", *(side.value for side in outcomes)]]
    lines += [[name, *(column.get(name, "") for column in columns)] for name in max(columns, key=len)]
    head, *rows = (f"| {' | '.join(line)} |" for line in lines)
    return "\n".join([head, "|---" * (1 + len(columns)) + "|", *rows])


def _column(side: Side, outcomes: Sequence[Outcome]) -> Iterator[tuple[str, str]]:
    rounds = [one for outcome in outcomes for one in outcome.rounds]

    def total(count: Callable[[Round], int]) -> str:
        return f"{sum(map(count, rounds)):,}"

    def splits(of: Callable[[Round], list[SplitBrain]]) -> str:
        seconds = [oracle.duration(of(one)) for one in rounds if of(one)]
        return f"{len(seconds)}, up to {max(seconds):.1f} s" if seconds else "0"

    silences, seconds = [one.silence_s for one in rounds], sum(one.ended_at - one.begun_at for one in rounds)
    yield "rounds; faults", f"{len(rounds)}; {total(lambda one: len(one.kinds))}"
    yield "acknowledged writes", f"{sum(one.acknowledged for one in outcomes):,}"
    yield "acknowledged writes lost", total(lambda one: len(one.lost))
    yield "confirmed writes", f"{sum(one.confirmed for one in outcomes):,}"
    yield "confirmed writes lost", total(lambda one: one.lost_confirmed)
    if side.is_relayed:
        yield (
            "reads; stale ones",
            f"{sum(one.reads for one in outcomes):,}; {sum(len(one.stale_reads) for one in outcomes)}",
        )
        by_client = (sum(one.by_client.get(name, 0) for one in outcomes) for name in ("RedisPySentinel", "Follower"))
        yield "writes by redis-py's Sentinel class; by `follow_master`", "; ".join(f"{one:,}" for one in by_client)
        for word, keeps in (("without", True), ("with", False)):
            tallies = [one.jobs for one in rounds if one.keeps_master is keeps]
            counts = (len(tallies), *map(sum, zip(Tally(), *tallies, strict=True)))
            yield f"rounds {word} a change of master; jobs; lost; repeated", "; ".join(f"{one:,}" for one in counts)
    yield "rounds that lost confirmed writes", total(lambda one: one.lost_confirmed > 0)
    yield "rounds with two writable masters", splits(lambda one: one.split)
    yield "the same after a master woke up partitioned", splits(lambda one: one.split_after_freeze)
    yield "of these, the latest end after waking up", f"{max(one.woken_s for one in rounds):.1f} s"
    yield (
        "time without writes in a round: median, mean, worst",
        ", ".join(f"{of(silences):.1f} s" for of in (statistics.median, statistics.mean, max)),
    )
    yield "mean length of a round", f"{seconds / len(rounds):.1f} s"
    yield "rounds without recovery after the repair", total(lambda one: one.master is None)
    if side is not Side.STOCK:
        yield "rounds in which only `rescue` could have failed over", total(lambda one: one.rescue)
        yield "lost writes that a surviving server process had", total(lambda one: len(one.held))
        yield "of these, in a salvage file", total(lambda one: len(one.held) - one.not_salvaged)
        yield (
            "other lost writes in a salvage file",
            total(lambda one: len(one.salvaged) - len(one.held) + one.not_salvaged),
        )
        for kind in Agreement:
            yield f"rounds for which `history` has: {kind.value}", total(lambda one, kind=kind: one.reported is kind)
