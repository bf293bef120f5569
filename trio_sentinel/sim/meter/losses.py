"""Sorts each lost write into one class, from the record of a run.

A write is discarded when another master's data wins over it. That master is the one whose data overwrote the last
reachable copy, or the final master. If its data goes back to a promotion of a server that lacked the write, the
promotion is the moment that counts. Otherwise the moment is the overwrite itself, or the end of the run.
"""

from __future__ import annotations

import enum
import itertools
from collections.abc import Callable, Iterator, Sequence

from attrs import frozen

from trio_sentinel.deprecated import OldFields
from trio_sentinel.model.values import Address
from trio_sentinel.sim.meter.exposure import Exposure, exposure
from trio_sentinel.sim.meter.records import Accepted, Moment, Origin, Overwrite, Record, ServerState, Tenure

CAME_BACK = "came back later"
"""The remark on a loss that waiting longer would have prevented."""
DIVERGED = "lacked other writes, so either choice loses some"


class LossClass(enum.Enum):
    """Why an acknowledged write is lost."""

    DEAD_MASTER = "only a dead or restarted master had it"
    UNREACHABLE = "only unreachable servers had it"
    REPLACED_MASTER = "accepted by a replaced master"
    AVOIDABLE = "avoidable: a reachable server had it"


@frozen(kw_only=True)
class Verdict:
    """The class of a lost write, and when and how it was discarded."""

    kind: LossClass
    at_ms: int
    cause: str
    winner: Address
    """The master whose data won."""
    holders: tuple[Address, ...] = ()
    """The servers that had the write at that moment. For an avoidable loss, the reachable ones."""
    remarks: tuple[str, ...] = ()
    """What was true of all these servers, and may explain the loss. It never changes the class."""

    @property
    def explanation(self) -> str:
        """The cause and the remarks, without times and addresses."""
        return self.cause + (f"; the server with the data {', '.join(self.remarks)}" if self.remarks else "")


@frozen(kw_only=True)
class Loss(OldFields):
    """Acknowledged writes of one master's term that were lost for the same reason."""

    name: str
    count: int
    first_ms: int
    last_ms: int
    others: int
    """How many writes another server accepted in the same time. Then sentinels reported more than one master."""
    accepted_by: Address | None
    missed_by: Address
    """The final master."""
    verdict: Verdict | None = None
    """The class of the loss and its cause. The simulator always sets it."""
    confirmed: int = 0
    """How many of them WAIT had confirmed."""
    exposures: tuple[Exposure, ...] = ()
    """For each of those, what had happened to its copies."""
    only_in_files: int = 0
    """How many of those were lost in a choice between servers that had all restarted from append-only files."""
    salvaged: int = 0
    """How many of the lost writes a resynchronisation overwrote, and a salvage has ..."""
    not_salvaged: int = 0
    """... and how many it overwrote that no salvage has."""

    def text(self, short: Callable[[Address], str] = str) -> str:
        """One line, with `short` names of servers."""
        first, last = _seconds(self.first_ms), _seconds(self.last_ms)
        span = f"at {first} s" if self.count == 1 else f"between {first} and {last} s"
        others = f" ({self.others} more were accepted by another server meanwhile)" if self.others else ""
        writes = "1 write" if self.count == 1 else f"{self.count} writes"
        by = "" if self.accepted_by is None else f", accepted by {short(self.accepted_by)}"
        end = f", missing from {short(self.missed_by)} at the end"
        if self.accepted_by == self.missed_by:
            end = ", which lost them itself"
        return f"lost: {writes} to {self.name} {span}{others}{by}{end}"

    def details(self, short: Callable[[Address], str] = str) -> Iterator[str]:
        """Lines with the class, the moment and the servers."""
        if (verdict := self.verdict) is not None:
            held = f" (held by {', '.join(map(short, verdict.holders))})" if verdict.holders else ""
            yield f"{verdict.kind.value}{held}"
            yield f"lost at {_seconds(verdict.at_ms)} s in favour of {short(verdict.winner)}: {verdict.explanation}"


def _seconds(at_ms: int) -> str:
    return f"{(at_ms - 1_000_000) / 1000:.3f}"


def lost_writes(record: Record, final_master: Address) -> list[Accepted]:
    """The acknowledged writes that the final master lacks. If it is dead, the data that it last had counts."""
    states = (moment.servers[final_master] for moment in reversed(record.moments))
    kept = next((state for state in states if state.up), record.moments[-1].servers[final_master])
    return [write for write in record.writes if write.acknowledged and not kept.has(write)]


def losses(record: Record, final_master: Address, final: Tenure) -> Iterator[Loss]:
    """The `lost_writes`, grouped by their master's term and their verdict."""
    acknowledged = [write for write in record.writes if write.acknowledged]
    groups: dict[tuple[Tenure, Verdict], list[Accepted]] = {}
    for write in lost_writes(record, final_master):
        groups.setdefault((write.tenure, classify(record, write, final)), []).append(write)
    for (tenure, verdict), lost in groups.items():
        first_ms, last_ms = lost[0].at_ms, lost[-1].at_ms
        confirmed = {one: _keepers(record, one) for one in lost if one.confirmed}
        kept = filter(None, confirmed.values())
        winner = _winner(record, verdict)
        overwritten = [one for one in lost if _was_overwritten(record, one)]
        yield Loss(
            name=record.name,
            count=len(lost),
            first_ms=first_ms,
            last_ms=last_ms,
            others=sum(first_ms <= one.at_ms <= last_ms and one.tenure is not tenure for one in acknowledged),
            accepted_by=tenure.address,
            missed_by=final_master,
            verdict=verdict,
            confirmed=len(confirmed),
            exposures=tuple(
                exposure(record, one, verdict.at_ms, by_operator=_is_accepted(one, final), is_kept=bool(keepers))
                for one, keepers in confirmed.items()
            ),
            only_in_files=sum(not any(one.has_position for one in (*servers, *winner)) for servers in kept),
            salvaged=sum(one.salvaged for one in overwritten),
            not_salvaged=sum(not one.salvaged for one in overwritten),
        )


def _is_accepted(write: Accepted, final: Tenure) -> bool:
    """Whether an operator chose the first master that went on without a write. A REPLICAOF NO ONE that no client or
    replica has used decides nothing: a salvage sends one too."""
    later = (one for one in _lacking(write, final) if one.rank > write.tenure.rank or one.began.at_ms >= write.at_ms)
    first = next((one for one in later if one.origin is not Origin.REPLICAOF or one.used or one is final), None)
    return first is not None and first.origin in (Origin.RESCUE, Origin.REPLICAOF, Origin.RESTORE)


def _was_overwritten(record: Record, write: Accepted) -> bool:
    """Whether a resynchronisation removed it from any server."""
    return any(
        record.moments[one.position - 1].servers[one.address].has(write)
        and not record.moments[one.position].servers[one.address].has(write)
        for one in record.overwrites
    )


def _winner(record: Record, verdict: Verdict) -> list[ServerState]:
    """The server whose data won, as it was then."""
    then = [moment.servers for moment in record.moments if moment.at_ms <= verdict.at_ms][-1:]
    return [servers[verdict.winner] for servers in then if verdict.winner in servers]


def _keepers(record: Record, write: Accepted) -> list[ServerState]:
    """The servers that had a write, and did not lose it by a restart of their own."""
    overwritten = (record.moments[one.position - 1].servers[one.address] for one in record.overwrites)
    return [server for server in (*overwritten, *record.moments[-1].servers.values()) if server.keeps(write)]


def classify(record: Record, write: Accepted, final: Tenure) -> Verdict:
    """The verdict on one lost write. Where it was discarded more than once, an avoidable occasion counts."""
    verdicts = [
        _by_promotion(record, write, overwrite.source) or _by_overwrite(record, write, overwrite)
        for overwrite in _fatal_overwrites(record, write)
    ]
    verdicts.append(_by_promotion(record, write, final) or _by_end(record, write, final))
    for kind in (LossClass.REPLACED_MASTER, LossClass.AVOIDABLE):
        for verdict in verdicts:
            if verdict.kind is kind:
                return verdict
    return verdicts[0]


def _fatal_overwrites(record: Record, write: Accepted) -> Iterator[Overwrite]:
    """The overwrites of the last reachable copy of a write, unless another server got the write afterwards."""
    for overwrite in record.overwrites:
        before, after = record.moments[overwrite.position - 1 : overwrite.position + 1]
        victim = before.servers[overwrite.address]
        if victim.reachable and victim.has(write) and not after.reachable_holders(write):
            if not _spreads(write, record.moments[overwrite.position :]):
                yield overwrite


def _spreads(write: Accepted, moments: Sequence[Moment]) -> bool:
    return any(
        not before.servers[holder.address].has(write)
        for before, after in itertools.pairwise(moments)
        for holder in after.holders(write)
    )


def _lacking(write: Accepted, winner: Tenure) -> list[Tenure]:
    """The ancestry of `winner` since it last had the write, oldest first."""

    def lacks(tenure: Tenure) -> bool:
        server = tenure.began.servers.get(tenure.address)
        return tenure is not write.tenure and (server is None or not server.has(write))

    return list(itertools.takewhile(lacks, winner.ancestry()))[::-1]


def _by_promotion(record: Record, write: Accepted, winner: Tenure) -> Verdict | None:
    """The verdict if the data of `winner` goes back to the promotion of a server that lacked the write."""
    later = (one for one in _lacking(write, winner) if one.origin.is_promotion and one.rank > write.tenure.rank)
    promoted = next(later, None)
    if promoted is None:
        return None
    moment = promoted.began
    if promoted.rank <= write.newest_rank:
        cause = f"replaced by {promoted.origin.value}"
        return Verdict(kind=LossClass.REPLACED_MASTER, at_ms=moment.at_ms, cause=cause, winner=promoted.address)
    cause = f"{promoted.origin.value} promoted a server that lacked it"
    if holders := moment.reachable_holders(write):
        more = (DIVERGED,) if _either_choice_loses(record, moment, promoted.address, holders) else ()
        return _avoidable(moment, cause, promoted.address, holders, more)
    return _unavoidable(record, write, moment, cause, promoted.address)


def _either_choice_loses(record: Record, moment: Moment, promoted: Address, holders: Sequence[ServerState]) -> bool:
    """Whether each of `holders` lacks an acknowledged write that the promoted server has."""
    winner = moment.servers.get(promoted)
    kept = [write for write in record.writes if write.acknowledged and winner is not None and winner.has(write)]
    return all(not all(map(holder.has, kept)) for holder in holders)


def _by_overwrite(record: Record, write: Accepted, overwrite: Overwrite) -> Verdict:
    before, source = record.moments[overwrite.position - 1], overwrite.source
    victim, since = before.servers[overwrite.address], _diverged(write, source)
    cause = f"overwritten by a resync from {_described(write, since)}"
    if overwrite.by_operator:
        cause += ", after an operator's REPLICAOF"
    was_away = since.began.at_ms >= write.at_ms and not since.began.servers[victim.address].reachable
    more = ("was unreachable when that master started",) if was_away else ()
    return _avoidable(before, cause, source.address, [victim], more)


def _by_end(record: Record, write: Accepted, final: Tenure) -> Verdict:
    """No promotion and no overwrite of a reachable copy decided: the write is still there, or vanished otherwise."""
    end, since = record.moments[-1], _diverged(write, final)
    if holders := end.reachable_holders(write):
        return _avoidable(end, f"the run ends with {_described(write, since)}", final.address, holders)
    cause = f"the deployment continued with {_described(write, since)}"
    last = next((moment for moment in reversed(record.moments) if moment.holders(write)), end)
    if last is end or any(holder.up for holder in last.holders(write) if not holder.reachable):
        return _unavoidable(record, write, last, cause, final.address)
    return Verdict(kind=LossClass.DEAD_MASTER, at_ms=last.at_ms, cause=cause, winner=final.address)


def _diverged(write: Accepted, winner: Tenure) -> Tenure:
    """The tenure with which the data of `winner` first went on without the write."""
    return next((one for one in _lacking(write, winner) if one.began.at_ms >= write.at_ms), winner)


def _described(write: Accepted, tenure: Tenure) -> str:
    restarted = tenure.origin in (Origin.RESTART, Origin.RESTORE) and tenure.rank >= write.tenure.rank
    return tenure.origin.value if restarted or tenure.origin is Origin.FOREIGN else "an older master"


def _avoidable(
    moment: Moment, cause: str, winner: Address, holders: Sequence[ServerState], more: tuple[str, ...] = ()
) -> Verdict:
    shared = [remark for remark in holders[0].remarks if all(remark in holder.remarks for holder in holders)]
    return Verdict(
        kind=LossClass.AVOIDABLE,
        at_ms=moment.at_ms,
        cause=cause,
        winner=winner,
        holders=tuple(holder.address for holder in holders),
        remarks=(*shared, *more),
    )


def _unavoidable(record: Record, write: Accepted, moment: Moment, cause: str, winner: Address) -> Verdict:
    """No reachable server has the write at `moment`."""
    holders = moment.holders(write)
    only_dead = all(holder.is_master and not holder.up for holder in holders)
    returned = any(later.at_ms > moment.at_ms and later.reachable_holders(write) for later in record.moments)
    return Verdict(
        kind=LossClass.DEAD_MASTER if only_dead else LossClass.UNREACHABLE,
        at_ms=moment.at_ms,
        cause=cause,
        winner=winner,
        holders=tuple(holder.address for holder in holders),
        remarks=(CAME_BACK,) if returned else (),
    )
