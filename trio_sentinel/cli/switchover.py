"""``trio-sentinel switchover`` and ``rescue``: promote a replica, and show the result."""

from __future__ import annotations

import argparse
import itertools
import re
import shlex
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

import trio
from msgspec.structs import replace

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client.cluster import ask_address, look, require_master
from trio_sentinel.cli.client.names import other_names
from trio_sentinel.cli.client.overrides import NO_MAJORITY, error_reply, who
from trio_sentinel.cli.client.repeats import promote_once
from trio_sentinel.cli.client.run import tell, under_way
from trio_sentinel.cli.screens.page import safe
from trio_sentinel.cli.screens.switchover import rescue_page, switchover_page
from trio_sentinel.client.access import Access, Where, parse_where
from trio_sentinel.client.connection import SERVER, Connection, NoAnswer, denial, open_connection
from trio_sentinel.model.reasons.reason import Code, because, listed, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.values import Address
from trio_sentinel.reports.switchover import SwitchoverReport
from trio_sentinel.terminal import print_error
from trio_sentinel.wire import documents
from trio_sentinel.wire.fields import instances_of
from trio_sentinel.wire.operator.value_types import address_of
from trio_sentinel.wire.replies import ErrorText

DONE, REFUSED = 0, 1
WITHIN_MS: Final = 30_000
"""How long to wait for a command without ``--timeout``."""
MORE_S: Final = 10.0
"""The answer may come this much later than the new master: it waits for the other replicas."""
LOOK_AGAIN_S: Final = 2.0
WHAT_HOLDS: Final = f"The command may still be executed. To see where the master is: {NAME} status"
WAITING: Final = "{to} is not a known replica of {master}. Waiting up to {seconds:g} s in case it is new..."


async def promote(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Send the command, and show the result; the exit status. Raises NoAnswer."""
    if given.command.action.rescue:
        report = await _rescue(given, wheres, login)
        tell(given, report, lambda: rescue_page(report, command=_confirmation(given)))
    else:
        report = await _send(given, wheres, login)
        tell(given, report, lambda: switchover_page(report))
    return REFUSED if report.result in ("refused", "given-up") else DONE


async def _rescue(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> SwitchoverReport:
    """Send it to the sentinel that knows most: a rebuilt one may not know the server with the data. Raises NoAnswer."""
    if len(wheres) == 1 and not given.fenced:
        return await _send(given, wheres, login)
    seen = await look(wheres, login, master=given.name)
    best = parse_where(seen.diagnosed_at.get(given.name, seen.where))
    if not given.fenced:
        return await _send(given, [best, *(one for one in wheres if one != best)], login)
    (master,) = (await look([best], login, master=given.name, others=False)).masters
    answering = {seen.sentinel.id, *(one.id for one in seen.asked if one.answers)}
    if alive := [one.address for one in master.sentinels if one.state == "down" and one.id in answering]:
        reason = because(Code.NOT_FENCED, hosts=listed(alive))  # this host reaches both sides of a partition
        return SwitchoverReport(master=given.name, result="refused", reasons=(reason,))
    return await _send(given, [best], login)


def _confirmation(given: argparse.Namespace) -> str:
    """The command that executes a plan with ``--fenced``; empty for any other."""
    return shlex.join([NAME, "rescue", given.name, "--fenced", *given.where]) if given.fenced else ""


async def _send(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> SwitchoverReport:
    """Send it to the first sentinel that answers and is not in a minority. Raises NoAnswer."""
    in_minority = None
    for where in wheres:
        sent = False
        try:
            async with open_connection(where, login, endless=True) as connection:
                await _note_possible_target(given, connection)
                await connection.ask("CLIENT", "SETNAME", who())
                sent = True
                with under_way(where, "" if given.plan else WHAT_HOLDS):
                    report = await promote_once(partial(_ask, given, connection), given, connection, _within_s(given))
                report = await _with_names(report, connection)
        except NoAnswer as error:
            if sent or (where == wheres[-1] and in_minority is None):
                raise (error if sent else _with_hint(given, error)) from None
            continue
        if report.result != "refused" or all(one.code not in (NO_MAJORITY, "noquorum") for one in report.reasons):
            return report
        in_minority = report
    assert in_minority is not None, "there is always a sentinel to ask"
    return in_minority


def _within_s(given: argparse.Namespace) -> float:
    return getattr(given, "timeout_ms", WITHIN_MS) / 1000


async def _ask(given: argparse.Namespace, connection: Connection) -> SwitchoverReport:
    """Send the command. If the sentinel does not know the replica, try its IP addresses, then wait until it does."""
    within_s = _within_s(given)
    end = trio.current_time() + within_s

    async def ask(to: Address | None) -> SwitchoverReport:
        words = ("SENTINEL", *given.command.words(vars(given) | {"to": to}))
        return _read(given.name, await connection.ask_and_wait(words, within_s + MORE_S), connection)

    to = getattr(given, "to", None)
    report = await ask(to)
    if to is None or not _is_not_found_yet(report):
        return report
    addresses = await other_names(to, connection.where)
    for attempt in itertools.count():
        for address in (to, *addresses) if attempt else addresses:
            if not _is_not_found_yet(other := await ask(address)):
                return other
        if trio.current_time() >= end:
            break
        if not attempt:
            print_error(safe(WAITING.format(to=to if to.port else to.host, master=given.name, seconds=within_s)))
        await trio.sleep(LOOK_AGAIN_S)
    return report


def _bare_host(given: argparse.Namespace) -> str | None:
    """The only sentinel of a switchover without ``--to``, if it was typed without a port. It may be meant as the
    target."""
    if getattr(given, "to", "") is not None or given.zone is not None or len(given.where) != 1:
        return None
    address = None if "/" in given.where[0] or given.where[0].isdecimal() else address_of(given.where[0])
    return None if address is None or address.port else address.host


async def _note_possible_target(given: argparse.Namespace, connection: Connection) -> None:
    """``switchover mymaster db3`` asks the sentinel on db3, but may mean the replica there. Raises NoAnswer."""
    if (host := _bare_host(given)) is None:
        return
    hosts = {host, *(one.host for one in await other_names(Address(host, 0), connection.where))}
    master = await ask_address(connection, given.name)
    replicas = instances_of(await connection.ask("SENTINEL", "REPLICAS", given.name))
    if master is not None and master.host not in hosts and any(one.get("ip") in hosts for one in replicas):
        note = noted(because(Code.MAYBE_TARGET, address=host), Note.USE_TO, master=given.name, address=host)
        print_error(safe(f"{note.text}. {note.hint}"))


def _with_hint(given: argparse.Namespace, error: NoAnswer) -> NoAnswer:
    """A host without a sentinel was probably meant as the target."""
    if (host := _bare_host(given)) is None or error.reason.code != Code.REFUSED.value:
        return error
    return NoAnswer(error.where, noted(error.reason, Note.USE_TO, master=given.name, address=host))


def _is_not_found_yet(report: SwitchoverReport) -> bool:
    """Whether the replica that was named is unknown to this sentinel. Others may have found a new one already, and
    `status` shows what they know. A dry run reports the reason; otherwise NOGOODSLAVE has no other cause."""
    return any(reason.code in (Code.UNKNOWN_REPLICA.value, "nogoodslave") for reason in report.reasons)


async def _with_names(report: SwitchoverReport, connection: Connection) -> SwitchoverReport:
    """The names that the sentinel knows, if the order was about another one."""
    if any("No such master" in error_reply(reason) for reason in report.reasons):
        try:
            await require_master(connection, report.master)
        except NoAnswer as error:
            return replace(report, reasons=(error.reason,))
    return report


def _read(name: str, reply: Any, connection: Connection) -> SwitchoverReport:
    """The document in a reply, or what an error means. Raises NoAnswer."""
    if not isinstance(reply, ErrorText):
        return documents.read(SwitchoverReport, reply)
    if (denied := denial(reply)) is not None:
        if denied is SERVER:  # people forget --to
            denied = noted(SERVER, Note.USE_TO, master=name, address=connection.where)
        raise NoAnswer(connection.where, denied)
    code, _, text = reply.text.partition(" ")
    if re.search("unknown.*sub-?command", reply.text, re.IGNORECASE):
        raise NoAnswer(connection.where, because(Code.STOCK))
    reason = replace(because(Code.ERROR_REPLY, error=text), code=code.lower())
    return SwitchoverReport(master=name, result="given-up" if code == "GIVENUP" else "refused", reasons=(reason,))
