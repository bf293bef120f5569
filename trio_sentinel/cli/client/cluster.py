"""The status of all sentinels: the first one says what it knows, and the others are asked whether they agree."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

import attrs
import msgspec
from attrs import Factory, frozen
from msgspec.structs import replace

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client.reach import best_informed, cuts, seen
from trio_sentinel.client.access import Access, Unusable, Where, parse_where
from trio_sentinel.client.connection import (
    FOUND_SENTINEL,
    SERVER,
    Connection,
    NoAnswer,
    at_once,
    denial,
    open_connection,
)
from trio_sentinel.model.diagnosis.reasons import LOGIN, Code, Reason, can_vote
from trio_sentinel.model.state import votes_needed
from trio_sentinel.reports.history import FailoverRecord
from trio_sentinel.reports.status import MasterReport, SentinelReport, StatusReport
from trio_sentinel.reports.stock import Told, status_of_stock
from trio_sentinel.wire import documents
from trio_sentinel.wire.fields import address_of, info_fields, instances_of, master_address
from trio_sentinel.wire.replies import ErrorText

MAX_ASKED: Final = 64
"""Other sentinels that are asked; few deployments have more than seven."""
MAX_VIEWS: Final = 10
"""A sentinel that watches more masters than this is not asked for all that it knows."""
MAX_PROBLEMS: Final = 5
"""At most this many problems of each of them are shown."""


COPIED: Final = Code.COPIED_ID.value
UNPROVEN: Final = Reason(
    code="unproven",
    text="It has not proven that it is one of your sentinels, so it was told no password",
    hint="If it is one of yours, name its address in the command, too",
)


@frozen(kw_only=True)
class NamedMaster:
    """A master that a sentinel names differently from the first one."""

    name: str
    address: str | None
    """None: this sentinel does not watch it."""


@frozen(kw_only=True)
class AskedSentinel:
    """What one of the other sentinels answered."""

    address: str
    id: str | None = None
    answers: bool
    reason: Reason | None = None
    """Why there is no answer."""
    differs: tuple[NamedMaster, ...] = ()
    """The masters for which it names another address."""
    problems: tuple[Reason, ...] = ()
    """What keeps it from doing its part, as it reports itself. Other sentinels do not see that."""


@frozen(kw_only=True)
class _Answer:
    """What one of the other sentinels says, with its address for each master."""

    asked: AskedSentinel
    masters: Mapping[str, str] = Factory(dict)
    quorums: Mapping[str, str] = Factory(dict)
    """Its quorum for each master."""
    reports: Mapping[str, MasterReport] = Factory(dict)
    """All that it knows of each master."""


class ClusterReport(StatusReport, frozen=True, kw_only=True):
    """The status of the sentinel that was asked first, and what the others say."""

    asked: tuple[AskedSentinel, ...] = ()
    where: str = ""
    """How the first one was reached."""


async def look(
    wheres: Sequence[Where], access: Access, *, master: str | None = None, others: bool = True
) -> ClusterReport:
    """Ask the first of `wheres` that answers for everything, and all others for the addresses of the masters. Raises
    NoAnswer when nobody answers."""
    refused: list[_Answer] = []
    for place, where in enumerate(wheres):
        try:
            report = await _ask_status(where, access, master=master)
        except NoAnswer as error:
            refused.append(_Answer(asked=AskedSentinel(address=str(where), answers=False, reason=error.reason)))
            if place + 1 == len(wheres):
                raise
            continue
        more = wheres[place + 1 :]
        found = _others(report, [where, *more]) if others else {}
        asked = await _ask_others(more, found, access, _unproven(report))
        return replace(_compared(report, (*refused, *asked)), where=str(where))
    raise Unusable("No sentinel is named")


# ---------------------------------------------------------------- the first one


async def _ask_status(where: Where, access: Access, *, master: str | None = None) -> StatusReport:
    """All that one sentinel knows, of one master or all. Raises NoAnswer."""
    async with open_connection(where, access) as connection:
        told = await ask_masters(connection)
        names = [one.get("name", "") for one in told]
        if master is not None:
            if master not in names:
                raise NoAnswer(where, unknown_master(master, names))
            told, names = tuple(one for one in told if one.get("name") == master), [master]
        report = await explained(connection, names)
        if report is not None:
            return _located(report, where)
        return await _told_by_stock(connection, told)


async def require_master(connection: Connection, name: str) -> None:
    """Raises NoAnswer with the names that the sentinel knows, if this is none of them."""
    names = [one.get("name", "") for one in await ask_masters(connection)]
    if name not in names:
        raise NoAnswer(connection.where, unknown_master(name, names))


def unknown_master(name: str, known: Iterable[str] | None) -> Reason:
    """The sentinel watches others, `known` if we asked for them."""
    hint = "trio-sentinel status shows which it watches"
    if known is not None:
        known = sorted(known)
        shown = ", ".join(known[:5]) + (f" and {len(known) - 5} more" if len(known) > 5 else "")
        hint = f"It watches {shown}" if known else "It watches none. SENTINEL MONITOR adds one"
    return Reason(code="unknown-master", text=f"This sentinel does not watch a master named {name}", hint=hint)


def _located(report: StatusReport, where: Where) -> StatusReport:
    """A sentinel that has not said hello yet does not know its own address; we do."""
    if report.sentinel.address:
        return report
    masters = tuple(
        replace(
            master,
            sentinels=tuple(one if one.address else replace(one, address=str(where)) for one in master.sentinels),
        )
        for master in report.masters
    )
    return replace(report, sentinel=replace(report.sentinel, address=str(where)), masters=masters)


async def explained(connection: Connection, names: Sequence[str]) -> StatusReport | None:
    """The report of a sentinel of ours; None for a stock one."""
    if not names or isinstance(first := await connection.ask("SENTINEL", "EXPLAIN", names[0]), ErrorText):
        return None
    rest = await connection.ask_all([("SENTINEL", "EXPLAIN", name) for name in names[1:]])
    try:
        reports = [documents.read(StatusReport, one) for one in (first, *rest) if not isinstance(one, ErrorText)]
    except msgspec.ValidationError:
        return None  # an older or newer one, whose other answers are still understood
    return replace(
        reports[0],
        masters=tuple(master for report in reports for master in report.masters),
        strangers=tuple(dict.fromkeys(stranger for report in reports for stranger in report.strangers)),
        standing_orders=tuple(dict.fromkeys(order for report in reports for order in report.standing_orders)),
    )


async def _told_by_stock(connection: Connection, masters: Sequence[Mapping[str, str]]) -> StatusReport:
    my_id = await connection.ask("SENTINEL", "MYID")
    my_id = my_id if isinstance(my_id, str) else ""
    names = [one.get("name", "") for one in masters]
    replicas = await connection.ask_all([("SENTINEL", "REPLICAS", name) for name in names])
    peers = await connection.ask_all([("SENTINEL", "SENTINELS", name) for name in names])
    facts = info_fields(await connection.ask("INFO", "sentinel"))
    told = [
        Told(master=master, replicas=instances_of(mine), peers=instances_of(others))
        for master, mine, others in zip(masters, replicas, peers, strict=True)
    ]
    report = status_of_stock(my_id, told, tilt=facts.get("sentinel_tilt") == "1")
    version = info_fields(await connection.ask("INFO", "server"))
    name = "valkey-sentinel" if "valkey_version" in version else "redis-sentinel"
    number = version.get("valkey_version", version.get("redis_version", ""))
    own = replace(report.sentinel, version=f"{name} {number}".strip())
    return _located(replace(report, sentinel=own), connection.where)


async def ask_masters(connection: Connection) -> tuple[dict[str, str], ...]:
    """SENTINEL MASTERS. Raises NoAnswer, also for a server that is no sentinel."""
    reply = await connection.ask("SENTINEL", "MASTERS")
    if isinstance(reply, list):
        return instances_of(reply)
    reason = denial(reply) if isinstance(reply, ErrorText) else None
    raise NoAnswer(connection.where, reason or SERVER)


# ---------------------------------------------------------------- the others


def _others(report: StatusReport, known: Sequence[Where]) -> dict[str, Where]:
    """Their addresses by id, without those that are asked anyway."""
    texts = {str(where) for where in known}
    found: dict[str, Where] = {}
    for master in report.masters:
        for sentinel in master.sentinels:
            if sentinel.id != report.sentinel.id and sentinel.address not in texts and len(found) < MAX_ASKED:
                try:
                    found.setdefault(sentinel.id, parse_where(sentinel.address))
                except Unusable:
                    continue
    return found


def _unproven(report: StatusReport) -> frozenset[str]:
    """The ids of those with which the first one does not speak, because they do not prove themselves: somebody else may
    have their addresses."""
    known = (sentinel for master in report.masters for sentinel in master.sentinels)
    return frozenset(one.id for one in known if one.proven is False and one.state != "ok")


async def _ask_others(
    named: Sequence[Where], found: Mapping[str, Where], access: Access, unproven: Collection[str]
) -> list[_Answer]:
    """All at the same time, except `unproven` ones that would get a password."""

    async def ask(sentinel: tuple[str | None, Where]) -> _Answer:
        run_id, where = sentinel
        if run_id in unproven and access.password is not None:
            return _Answer(asked=AskedSentinel(address=str(where), id=run_id, answers=False, reason=UNPROVEN))
        return await _ask_briefly(where, access, run_id)

    return await at_once(ask, [*((None, where) for where in named), *found.items()])


async def _ask_briefly(where: Where, access: Access, run_id: str | None) -> _Answer:
    """Its identity, which address it names for each master, and what else it knows of few ones."""
    try:
        async with open_connection(where, access, longest=FOUND_SENTINEL) as connection:
            my_id = await connection.ask("SENTINEL", "MYID")
            masters = await ask_masters(connection)
            named = {one.get("name", ""): str(address_of(one)) for one in masters}
            quorums = {one.get("name", ""): one.get("quorum", "") for one in masters}
            changing = [one.get("name", "") for one in masters if "failover_in_progress" in one.get("flags", "")]
            for name in changing:  # clients get the new address before the description changes
                reply = await connection.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
                if (address := master_address(reply)) is not None:
                    named[name] = str(address)
            reports = await _ask_reports(connection, masters)
            problems = tuple(_problems(where, info_fields(await connection.ask("INFO", "sentinel"))))
    except NoAnswer as error:
        return _Answer(asked=AskedSentinel(address=str(where), id=run_id, answers=False, reason=error.reason))
    run_id = my_id if isinstance(my_id, str) else run_id
    asked = AskedSentinel(address=str(where), id=run_id, answers=True, problems=problems)
    return _Answer(asked=asked, masters=named, quorums=quorums, reports=reports)


async def _ask_reports(connection: Connection, masters: Sequence[Mapping[str, str]]) -> dict[str, MasterReport]:
    """All that a sentinel knows; nothing where it watches too many masters to look in a short time."""
    if len(masters) > MAX_VIEWS:
        return {}
    report = await explained(connection, [one.get("name", "") for one in masters])
    report = report or await _told_by_stock(connection, masters)
    return {master.name: master for master in report.masters}


def _problems(where: Where, facts: Mapping[str, str]) -> Iterator[Reason]:
    """The lines ``problem0:code=...,text=...`` of INFO."""
    for number in range(MAX_PROBLEMS):
        code, _, text = facts.get(f"problem{number}", "").partition(",text=")
        if text:
            code = code.removeprefix("code=")
            hint = next(
                (row.hint for row in Code if row.value == code and row.code not in LOGIN and "{" not in row.hint), ""
            )
            text = text.replace(";", ",")  # INFO has no commas within a value
            yield Reason(code=code, text=text, hint=hint or f"What to do: {NAME} explain MASTER {where}")


def _compared(report: StatusReport, answers: Sequence[_Answer]) -> ClusterReport:
    """What all of them know together. So the answer does not depend on the sentinel that is asked."""
    own = {master.name: str(master.quorum) for master in report.masters}
    quorums = {report.sentinel.address: own, **{one.asked.address: one.quorums for one in answers}}
    masters = tuple(_with_quorums(_with_reports(report, master, answers), quorums) for master in report.masters)
    asked = tuple(attrs.evolve(one.asked, differs=tuple(_differs(report, one))) for one in answers)
    by_id = {one.asked.id: one.masters for one in answers if one.asked.answers and one.asked.id is not None}
    by_id[report.sentinel.id] = {master.name: master.address for master in report.masters}
    said = [(report.sentinel.id, report.sentinel.problems), *((one.asked.id, one.asked.problems) for one in answers)]
    unable = {run_id for run_id, problems in said if not can_vote(problems)}
    return ClusterReport(
        sentinel=report.sentinel,
        masters=tuple(_with_votes(_with_opinions(report, master, by_id), unable) for master in masters),
        strangers=report.strangers,
        standing_orders=report.standing_orders,
        asked=asked,
    )


def _with_reports(report: StatusReport, master: MasterReport, answers: Sequence[_Answer]) -> MasterReport:
    """What the best informed sentinel says, and what only some of them reach."""
    reports = {one.asked.address: one.reports[master.name] for one in answers if master.name in one.reports}
    if not reports:
        return master
    known = (one for told in reports.values() for one in told.sentinels if one.id == report.sentinel.id)
    here = next((one.address for one in known), report.sentinel.address)  # one without connections has no address
    reports = {here: master, **reports}
    best = best_informed(reports)
    failovers = [one.last_failover for one in reports.values() if one.last_failover is not None]
    best = replace(
        best,
        sentinels=tuple(sorted(best.sentinels, key=lambda one: (one.id != report.sentinel.id, one.address))),
        last_failover=max(failovers, key=_knowledge, default=None),
    )
    copies = {reason.code: reason for one in reports.values() for reason in one.problems if reason.code == COPIED}
    if COPIED not in {reason.code for reason in best.problems}:  # only the two of them hear each other
        best = replace(best, problems=(*copies.values(), *best.problems))
    found = tuple(cuts(reports))
    if not found:
        return best
    alive = reports.keys() | {place for one in reports.values() for place, answers in seen(one).items() if answers}
    sentinels = tuple(_reached_elsewhere(one) if one.address in alive else one for one in best.sentinels)
    return replace(best, problems=(*best.problems, *found), degraded=True, sentinels=sentinels)


def _knowledge(failover: FailoverRecord) -> tuple[int, int, float]:
    """The leader knows most about the last failover. Next comes the sentinel that saw it first."""
    return failover.epoch, len(failover.phases), -failover.started_at.timestamp()


def _reached_elsewhere(sentinel: SentinelReport) -> SentinelReport:
    """Nobody needs to start it, and nobody may forget it."""
    hint = "Others reach it: look at the network between"
    reasons = (
        replace(reason, hint=hint) if reason.code == Code.SENTINEL_DOWN.value else reason for reason in sentinel.reasons
    )
    return replace(sentinel, reasons=tuple(reasons))


def _differs(report: StatusReport, answer: _Answer) -> Iterator[NamedMaster]:
    for master in report.masters if answer.asked.answers else ():
        named = answer.masters.get(master.name)
        expected = any(answer.asked.id == sentinel.id for sentinel in master.sentinels)
        if named != master.address and (named is not None or expected):
            yield NamedMaster(name=master.name, address=named)


def _with_quorums(master: MasterReport, quorums: Mapping[str, Mapping[str, str]]) -> MasterReport:
    """Each sentinel goes by its own quorum. After a change on one of them the others have the old one."""
    found: dict[str, list[str]] = {}
    for address, named in sorted(quorums.items()):
        if quorum := named.get(master.name, ""):
            found.setdefault(quorum, []).append(address)
    if len(found) < 2:
        return master
    told = [f"{quorum} for {', '.join(where[:MAX_PROBLEMS])}" for quorum, where in sorted(found.items())]
    text = f"The sentinels have different quorums: {'; '.join(told)}"
    hint = f"Set the same one on all: SENTINEL SET {master.name} quorum NUMBER"
    reason = Reason(code="quorums-differ", text=text, hint=hint)
    return replace(master, problems=(*master.problems, reason), degraded=True)


def _with_votes(master: MasterReport, unable: Collection[str | None]) -> MasterReport:
    """No failover is possible if too many give no votes, which the first sentinel does not see."""
    voters = len(master.sentinels)
    needed = votes_needed(voters, master.quorum)
    silent = [one.address for one in master.sentinels if one.id in unable and one.state == "ok"]
    able = sum(one.state == "ok" for one in master.sentinels) - len(silent)
    if not silent or able >= needed or master.state == "failover":
        return master
    text = f"{able} of {voters} sentinels can vote, and {needed} must. These have problems: {', '.join(silent)}"
    reason = Reason(code=Code.NO_MAJORITY.value, text=text, hint="Look below at what they say of themselves")
    others = (one for one in master.failover.reasons if one.code != reason.code)
    failover = replace(master.failover, possible=False, led_elsewhere=False, reasons=(reason, *others))
    problems = tuple(one for one in master.problems if one.code != Code.NO_SPARE_SENTINEL.value)
    return replace(master, failover=failover, problems=problems)


def _with_opinions(report: StatusReport, master: MasterReport, by_id: Mapping[str, Mapping[str, str]]) -> MasterReport:
    """What each sentinel names by its own word, instead of what another one has heard; and a first one that is stock,
    which does not tell of itself."""
    own = report.sentinel
    sentinels = []
    if all(one.id != own.id for one in master.sentinels):
        sentinels.append(
            SentinelReport(id=own.id, address=own.address, state="ok", agrees=True, master_address=master.address)
        )
    for one in master.sentinels:
        told = by_id.get(one.id)
        if told is not None:
            named = told.get(master.name)
            one = replace(one, agrees=named == master.address, master_address=named)  # noqa: PLW2901
        sentinels.append(one)
    return replace(master, sentinels=tuple(sentinels))
