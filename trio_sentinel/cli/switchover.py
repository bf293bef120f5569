"""``trio-sentinel switchover`` and ``rescue``: promote a replica, and show the result."""

from __future__ import annotations

import argparse
import re
from collections.abc import Sequence
from typing import Any, Final

import trio
from msgspec.structs import replace

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client.cluster import require_master
from trio_sentinel.cli.client.names import other_names
from trio_sentinel.cli.client.overrides import error_reply, who
from trio_sentinel.cli.client.run import tell, under_way
from trio_sentinel.cli.screens.switchover import rescue_page, switchover_page
from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import SERVER, Connection, NoAnswer, denial, open_connection
from trio_sentinel.model.diagnosis.reasons import Code, because, noted
from trio_sentinel.model.diagnosis.wording import Note
from trio_sentinel.reports.switchover import SwitchoverReport
from trio_sentinel.wire import documents
from trio_sentinel.wire.replies import ErrorText

DONE, REFUSED = 0, 1
WITHIN_MS: Final = 30_000
"""How long to wait for a command without ``--timeout``."""
MORE_S: Final = 10.0
"""The answer may come this much later than the new master: it waits for the other replicas."""
LOOK_AGAIN_S: Final = 2.0
WHAT_HOLDS: Final = f"The order may still be carried out. See who is the master: {NAME} status"


async def promote(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Send the command, and show the result; the exit status. Raises NoAnswer."""
    report = await _send(given, wheres, login)
    page_of = rescue_page if given.command.action.rescue else switchover_page
    tell(given, report, lambda: page_of(report))
    return REFUSED if report.result in ("refused", "given-up") else DONE


async def _send(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> SwitchoverReport:
    """Send it to the first sentinel that answers. Raises NoAnswer."""
    values = vars(given).copy()
    within_s = values.get("timeout_ms", WITHIN_MS) / 1000
    for where in wheres:
        sent = False
        try:
            async with open_connection(where, login, endless=True) as connection:
                await connection.ask("CLIENT", "SETNAME", who())
                sent = True
                end = trio.current_time() + within_s
                while True:
                    words = ("SENTINEL", *given.command.words(values))
                    with under_way(where, "" if given.plan else WHAT_HOLDS):
                        reply = await connection.ask_and_wait(words, within_s + MORE_S)
                    report = _read(given.name, reply, connection)
                    unknown = values.get("to") is not None and _is_not_found_yet(report)
                    if unknown and (addresses := await other_names(values["to"])):
                        values["to"] = addresses[0]
                        continue
                    if not unknown or trio.current_time() >= end:
                        return await _with_names(report, connection)
                    await trio.sleep(LOOK_AGAIN_S)
        except NoAnswer:
            if sent or where == wheres[-1]:
                raise
    raise AssertionError("there is always a sentinel to ask")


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
