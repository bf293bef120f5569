"""What each sentinel sees of one master, and the problems that only some of them see."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, TypeAlias

from msgspec.structs import replace

from trio_sentinel.model.diagnosis import partitions
from trio_sentinel.model.diagnosis.causes import ON_PURPOSE, codes
from trio_sentinel.model.reasons.reason import Code, Reason, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.reports.old_reasons import with_fields
from trio_sentinel.reports.status import MasterReport

ANSWERS: Final = codes(
    Code.MASTER_IS_REPLICA, Code.MASTER_LOST_DATA, Code.FOREIGN_MASTER, Code.MAXCLIENTS, Code.UNSETTLED
)
"""Why a master counts as down although it is reached."""
OF_REACH: Final = frozenset(
    one.value for one in (Code.MASTER_SILENT, Code.MASTER_GONE, Code.HOST_SILENT, Code.NO_SPARE_SENTINEL)
)
"""Problems of a master that a sentinel also reports when only its own connections have failed."""
Identity: TypeAlias = tuple[str, str, frozenset[str]]


def viewpoint(report: MasterReport) -> partitions.Viewpoint:
    """What the author of this report sees; it is the first sentinel there. It does not speak with unproven sentinels,
    even if it could reach them."""
    answers = any(problem.code in ANSWERS for problem in report.problems)
    is_replaced = report.down_ms is not None and report.address != report.failover.successor  # by this sentinel, now
    reaches = {report.address: answers or not (report.state in ("sdown", "odown") or is_replaced)}
    reaches |= {one.address: one.state == "ok" for one in report.replicas}
    reaches |= {one.address: one.state == "ok" for one in report.sentinels[1:] if one.proven is not False}
    return partitions.Viewpoint(
        name=report.name,
        master=report.address,
        reaches=reaches,
        reasons=(*report.problems, *report.failover.reasons),
        replicas={one.address: tuple(map(with_fields, one.reasons)) for one in report.replicas},
        peers={one.address: tuple(map(with_fields, one.reasons)) for one in report.sentinels[1:]},
    )


def with_all_problems(best: MasterReport, reports: Mapping[str, MasterReport]) -> MasterReport:
    """`best` with the problems that only other sentinels report, such as an error that a server returned to one of
    them. A sentinel is out of date if it has another master, and so are all but the leader during a failover."""
    known = {identity(reason, place): reason for place, reason in _problems(best)}
    added: dict[Identity, Reason] = {}
    alive = partitions.alive({sentinel: viewpoint(report) for sentinel, report in reports.items()})
    for sentinel, report in sorted(reports.items()) if best.state != "failover" else ():
        for place, reason in _first_hand(report, best, alive) if report.address == best.address else ():
            if adds_to(known.get(key := identity(reason, place)), reason):
                known[key], placed = reason, noted(reason, Note.AT, address=place) if place else reason
                added[key] = noted(placed, Note.SEEN_BY, sentinel=sentinel)
    kept = (reason for reason in best.problems if identity(reason) not in added)
    return replace(best, problems=(*kept, *added.values()), degraded=best.degraded or bool(added))


def identity(reason: Reason, place: str = "") -> Identity:
    """What is wrong, and where. Two sentinels describe one problem with different durations and counts."""
    return place, reason.code, frozenset(reason.fields[name] for name in ("address", "here") if name in reason.fields)


def adds_to(known: Reason | None, reason: Reason) -> bool:
    """Whether `reason` is a new problem, or has the server's error for a `known` one."""
    return known is None or ("error" in reason.fields and "error" not in known.fields)


def _problems(report: MasterReport) -> Iterator[tuple[str, Reason]]:
    """Every problem in a report, with the address of its replica or sentinel if it has one."""
    yield from (("", reason) for reason in (*report.failover.reasons, *report.problems))
    yield from ((one.address, reason) for one in report.replicas for reason in (*one.reasons, *one.problems))
    yield from ((one.address, reason) for one in report.sentinels for reason in one.reasons)


def _first_hand(report: MasterReport, best: MasterReport, alive: set[str]) -> Iterator[tuple[str, Reason]]:
    """The problems in a report, except for those that ``status`` shows in another way: what the sentinel does not
    reach (`partitions.cuts`), what is wrong with itself, and what it waits for in an outage."""
    missed = {place for place, answers in viewpoint(report).reaches.items() if not answers}
    left_out = {reason for own in report.sentinels[:1] for reason in own.reasons}
    if best.state != "ok" or missed & alive or not report.reaches_majority:
        left_out |= {*report.failover.reasons, *(one for one in report.problems if one.code in OF_REACH)}
    if best.reaches_majority and not report.reaches_majority:  # the fault is on its side
        left_out |= {reason for one in report.sentinels for reason in one.reasons}
    for place, reason in _problems(report):
        if place not in missed and reason not in left_out and reason.code not in ON_PURPOSE:
            yield place, reason
