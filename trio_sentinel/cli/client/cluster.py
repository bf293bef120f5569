"""The status of all sentinels: the first one says what it knows, and the others are asked whether they agree."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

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
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers.problems import from_info
from trio_sentinel.model.values import Address
from trio_sentinel.reports.certificates import CertificateReport
from trio_sentinel.reports.cluster import Answer, AskedSentinel, ClusterReport, compared
from trio_sentinel.reports.status import MasterReport, StatusReport
from trio_sentinel.reports.stock import Told, status_of_stock
from trio_sentinel.wire import documents
from trio_sentinel.wire.fields import address_of, info_fields, instances_of, master_address
from trio_sentinel.wire.replies import ErrorText

MAX_ASKED: Final = 64
"""Other sentinels that are asked; few deployments have more than seven."""
MAX_VIEWS: Final = 10
"""A sentinel that watches more masters than this is asked for all that it knows only if one is named."""
MAX_PROBLEMS: Final = 5
"""At most this many problems of each of them are shown."""

UNPROVEN: Final = because(Code.NOT_ASKED)


async def look(
    wheres: Sequence[Where], access: Access, *, master: str | None = None, others: bool = True
) -> ClusterReport:
    """Ask the first of `wheres` that answers for everything, and all others for the addresses of the masters. Raises
    NoAnswer when no sentinel answers."""
    errors: list[NoAnswer] = []
    for place, where in enumerate(wheres):
        try:
            report = await _ask_status(where, access, master=master)
        except NoAnswer as error:
            if place + 1 == len(wheres):
                raise NoAnswer(where, error.reason, earlier=errors) from None
            errors.append(error)
            continue
        refused = (
            Answer(asked=AskedSentinel(address=str(one.where), answers=False, reason=one.reason)) for one in errors
        )
        more = wheres[place + 1 :]
        found = _others(report, wheres) if others else {}
        asked = await _ask_others(more, found, access, _unproven(report), master)
        return replace(compared(report, (*refused, *asked)), where=str(where), client_certificates=access.certificates)
    raise Unusable("No sentinel was specified")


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


async def ask_address(connection: Connection, name: str) -> Address | None:
    """Where a sentinel has this master, even if it withholds that from clients. Raises NoAnswer."""
    questions = [("SENTINEL", word, name) for word in ("GET-MASTER-ADDR-BY-NAME", "MASTER")]
    return master_address(*await connection.ask_all(questions))


async def require_master(connection: Connection, name: str) -> None:
    """Raises NoAnswer with the names that the sentinel knows, if this is none of them."""
    names = [one.get("name", "") for one in await ask_masters(connection)]
    if name not in names:
        raise NoAnswer(connection.where, unknown_master(name, names))


def unknown_master(name: str, known: Iterable[str] | None) -> Reason:
    """The sentinel watches others, `known` if we asked for them."""
    reason = because(Code.UNKNOWN_MASTER, master=name)
    if known is None:
        return reason
    names = sorted(known)
    return noted(reason, Note.WATCHES if names else Note.WATCHES_NONE, masters=listed(names))


def _located(report: StatusReport, where: Where) -> StatusReport:
    """A sentinel that has not said hello yet does not know its own address; we do. One that has only a tls-port, and
    no tls-replication, announces port 0."""
    own = report.sentinel.address
    if own and not own.endswith(":0"):
        return report
    masters = tuple(
        replace(
            master,
            sentinels=tuple(
                one if one.address and one.id != report.sentinel.id else replace(one, address=str(where))
                for one in master.sentinels
            ),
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
    own = replace(report.sentinel, version=await _ask_version(connection))
    return _located(replace(report, sentinel=own), connection.where)


async def _ask_version(connection: Connection) -> str:
    """Ours is a bare number, as in its own report. Empty if this user may not run INFO."""
    facts = info_fields(await connection.ask("INFO", "server"))
    if "trio_sentinel_version" in facts:
        return facts["trio_sentinel_version"]
    name = "valkey" if "valkey_version" in facts else "redis"
    return f"{name}-sentinel {facts[f'{name}_version']}" if f"{name}_version" in facts else ""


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
    """The ids of those that have not authenticated to the first one, perhaps because they are down. Other processes
    may have their addresses."""
    known = (sentinel for master in report.masters for sentinel in master.sentinels)
    return frozenset(one.id for one in known if one.proven is False and one.state != "ok")


async def why_not_asked(where: Where, access: Access) -> Reason:
    """The reason to report for a peer that must not get the password. A peer that is down cannot authenticate, so a
    plain TCP connection checks for that first. Nothing is sent on it."""

    async def hang_up(connection: Connection) -> None:
        raise NoAnswer(where, UNPROVEN)

    try:
        async with open_connection(where, Access(timeout_s=access.timeout_s), check=hang_up):
            return UNPROVEN
    except NoAnswer as error:
        return error.reason


async def _ask_others(
    named: Sequence[Where], found: Mapping[str, Where], access: Access, unproven: Collection[str], master: str | None
) -> list[Answer]:
    """All at the same time, except `unproven` ones that would get a password."""

    async def ask(sentinel: tuple[str | None, Where]) -> Answer:
        run_id, where = sentinel
        if run_id in unproven and access.password is not None:
            reason = await why_not_asked(where, access)
            return Answer(asked=AskedSentinel(address=str(where), id=run_id, answers=False, reason=reason))
        return await _ask_briefly(where, access, run_id, master)

    return await at_once(ask, [*((None, where) for where in named), *found.items()])


async def _ask_briefly(where: Where, access: Access, run_id: str | None, master: str | None) -> Answer:
    """Its identity, which address it names for each master, and what else it knows of `master`, or of few ones."""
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
            wanted = [one for one in masters if one.get("name") == master] or masters
            reports, certificates = await _ask_reports(connection, wanted)
            problems = tuple(_problems(where, info_fields(await connection.ask("INFO", "sentinel"))))
            version = await _ask_version(connection)
    except NoAnswer as error:
        return Answer(asked=AskedSentinel(address=str(where), id=run_id, answers=False, reason=error.reason))
    run_id = my_id if isinstance(my_id, str) else run_id
    asked = AskedSentinel(
        address=str(where), id=run_id, answers=True, problems=problems, certificates=certificates, version=version
    )
    return Answer(asked=asked, masters=named, quorums=quorums, reports=reports)


async def _ask_reports(
    connection: Connection, masters: Sequence[Mapping[str, str]]
) -> tuple[dict[str, MasterReport], tuple[CertificateReport, ...]]:
    """All that a sentinel knows of its masters, unless they are too many for a quick look, and its certificates."""
    names = [one.get("name", "") for one in masters]
    if len(masters) > MAX_VIEWS:
        report = await explained(connection, names[:1])
        return {}, () if report is None else report.sentinel.certificates
    report = await explained(connection, names) or await _told_by_stock(connection, masters)
    return {master.name: master for master in report.masters}, report.sentinel.certificates


def _problems(where: Where, facts: Mapping[str, str]) -> Iterator[Reason]:
    """The lines ``problem0:code=...,text=...`` of INFO."""
    for number in range(MAX_PROBLEMS):
        code, _, text = facts.get(f"problem{number}", "").partition(",text=")
        if text:
            yield from_info(code.removeprefix("code="), text.replace(";", ","), str(where))  # INFO has no commas
