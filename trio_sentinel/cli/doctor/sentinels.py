"""Whether the sentinels of a master reach each other: asked from here, and asked from them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from trio_sentinel.adapters import system
from trio_sentinel.cli.client.cluster import ask_address, explained
from trio_sentinel.cli.doctor.trust import Trust
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import (
    FOUND_SERVER,
    WRONG_LOGIN,
    NoAnswer,
    denial,
    open_connection,
)
from trio_sentinel.model.diagnosis.preflight import Finding, finding
from trio_sentinel.model.reasons.reason import Code, Reason, because, can_vote, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.reports.status import MasterReport, StatusReport
from trio_sentinel.reports.viewpoints import Identity, adds_to, identity
from trio_sentinel.wire.conf import Directives
from trio_sentinel.wire.fields import Fields, flags_of, instances_of
from trio_sentinel.wire.replies import ErrorText

SILENT: Final = Code.TIMEOUT.value
EVERY: Final = ("*", "::*", "::", "0.0.0.0")
"""How `bind` names all addresses of the machine."""


def own_address(directives: Directives) -> Address:
    """Where a sentinel with these directives is reached on this machine."""
    hosts = [host.lstrip("-") for host in directives.bind if host.lstrip("-") not in EVERY]
    return Address((*hosts, "127.0.0.1")[0], system.main_port(directives))


async def is_running(directives: Directives, my_id: RunId | None, access: Access) -> bool | Reason:
    """Whether a sentinel runs on this machine with the port and the id of the file; or why the one that listens there
    does not say it."""
    try:
        async with open_connection(own_address(directives), access) as connection:
            reply = await connection.ask("SENTINEL", "MYID")
    except NoAnswer as error:
        return error.reason if error.reason.code in (*WRONG_LOGIN, Code.NOT_PERMITTED.value, SILENT) else False
    refusal = denial(reply) if isinstance(reply, ErrorText) else None
    return refusal or (my_id is not None and reply == my_id)


async def ask_own(
    directives: Directives, master: MasterSnapshot, access: Access
) -> tuple[MasterSnapshot, StatusReport | None]:
    """The master as the running sentinel knows it, which may have failed to save a failover. And its report, if it is
    one of ours."""
    try:
        async with open_connection(own_address(directives), access) as connection:
            address = await ask_address(connection, master.name)
            report = await explained(connection, [master.name])
    except NoAnswer:
        return master, None
    if address is None or address == master.address:
        return master, report
    others = tuple(one for one in (master.address, *master.replicas) if one != address)
    return replace(master, address=address, replicas=others), report


def own_problems(directives: Directives, report: StatusReport | None) -> Iterator[Finding]:
    """What the running sentinel has found on its host. ``doctor`` may be able to write where it cannot: a full disk
    keeps a reserve for root."""
    for reason in () if report is None else report.sentinel.problems:
        yield finding("warning" if can_vote([reason]) else "problem", own_address(directives), reason)


def fence_problems(reports: Iterable[MasterReport]) -> list[Reason]:
    """Where the sentinels have failed to set or save a fence. Trying that from here would change the server."""
    found: dict[Identity, Reason] = {}
    for reason in (one for report in reports for one in report.problems if one.code == Code.NO_FENCE.value):
        if adds_to(found.get(identity(reason)), reason):
            found[identity(reason)] = reason
    return list(found.values())


def foreign_servers(reports: Iterable[MasterReport]) -> dict[Address, Reason]:
    """The known servers of a master whose addresses others have got, and why."""
    replicas = [one for known in reports for one in known.replicas]
    found = ((Address.read(one.address), reason) for one in replicas for reason in one.reasons)
    return {at: reason for at, reason in found if at is not None and reason.code == Code.FOREIGN_SERVER.value}


def about_itself(directives: Directives, my_id: RunId | None, answer: bool | Reason) -> Iterator[Finding]:
    """What `is_running` found, if that is worth telling. Before its first start a sentinel has no id."""
    about = own_address(directives)
    if answer is False and my_id is not None:
        yield finding("ok", about, because(Code.NOT_RUNNING))
    elif isinstance(answer, Reason):
        hangs = answer.code == SILENT
        yield finding(
            "problem" if hangs else "warning", about, noted(answer, Note.OWN_HANGS if hangs else Note.OWN_REFUSES)
        )


async def ask_peer(
    name: str,
    peer: tuple[RunId, Address],
    my_id: RunId | None,
    access: Access,
    trust: Trust,
    *,
    running: bool,
    durable: int = 0,
) -> tuple[Finding, tuple[MasterReport, ...]]:
    """What is found at one other sentinel of the master `name`, and in durable mode its report."""
    run_id, address = peer
    check = partial(trust.check, run_id=run_id, address=address)
    try:
        async with open_connection(address, access, check=check, longest=FOUND_SERVER) as connection:
            reply = await connection.ask("SENTINEL", "SENTINELS", name)
            report = await explained(connection, [name]) if durable and not isinstance(reply, ErrorText) else None
    except NoAnswer as error:
        reason = noted(error.reason, Note.PEER_NOT_REACHED)
        if reason.code == Code.TLS.value:
            reason = noted(reason, Note.PEER_TLS)
        elif reason.code in WRONG_LOGIN:
            reason = noted(reason, Note.PEER_PASSWORD)
        elif reason.code == Code.REFUSED.value:
            reason = noted(reason, Note.PEER_REFUSES)
        return finding("problem", address, reason), ()
    if isinstance(reply, ErrorText):
        return finding("warning", address, because(Code.NO_ANSWER, master=name, error=reply.text)), ()
    reports = () if report is None else report.masters
    if durable and (report is None or any(one.durable != durable for one in reports)):
        return finding("problem", address, because(Code.OTHER_DURABILITY, needed=durable)), reports
    if not running:
        return finding("ok", address, because(Code.REACHED_FROM_HERE)), reports
    return _reaches_us(address, next((one for one in instances_of(reply) if one.get("runid") == my_id), None)), reports


def _reaches_us(address: Address, mine: Fields | None) -> Finding:
    """`mine` is what the sentinel at `address` reports on this one."""
    if mine is None:
        return finding("problem", address, because(Code.NOT_KNOWN))
    if {"s_down", "disconnected"} & flags_of(mine):
        return finding("problem", address, because(Code.NOT_REACHED, host=mine.get("ip"), port=mine.get("port")))
    return finding("ok", address, because(Code.PEER_REACHED))
