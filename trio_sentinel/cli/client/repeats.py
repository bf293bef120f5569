"""Finds out whether a refused ``switchover`` or ``rescue`` only repeats one that is running or has finished."""

from __future__ import annotations

import argparse
from collections.abc import Awaitable, Callable
from typing import Final

import trio

from trio_sentinel.cli.screens.page import safe
from trio_sentinel.client.connection import Connection
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.reports.switchover import SwitchoverReport
from trio_sentinel.terminal import print_error
from trio_sentinel.wire import documents
from trio_sentinel.wire.fields import Fields, address_of, fields_of, flags_of, number
from trio_sentinel.wire.operator.commands import SWITCHOVER
from trio_sentinel.wire.replies import ErrorText

LOOK_AGAIN_S: Final = 0.05
RUNNING: Final = "failover_in_progress"
WAITING: Final = "A switchover or failover of {master} is already running. Waiting up to {seconds:g} s for it..."


async def promote_once(
    send: Callable[[], Awaitable[SwitchoverReport]], given: argparse.Namespace, connection: Connection, within_s: float
) -> SwitchoverReport:
    """The result of `send`, or ``unchanged`` if an earlier command has done its work. Raises NoAnswer."""
    before = await _describe(connection, given.name)
    report = await send()
    if before and any(one.code == "inprog" for one in report.reasons):
        now = await _describe(connection, given.name)
        if RUNNING in flags_of(now):
            print_error(safe(WAITING.format(master=given.name, seconds=within_s)))
        after = await _wait(connection, given.name, lambda one: RUNNING not in flags_of(one), within_s)
        if not after:
            return report
        has_target = getattr(given, "to", None) or getattr(given, "zone", None)
        if not has_target and address_of(after) != address_of(before):  # sent again, it would move the master back
            return await _working_master(connection, given.name, within_s) or report
        report = await send()
    if given.command.action.rescue and report.result == "refused" and not _is_contradicted(report):
        return await _working_master(connection, given.name, within_s) or report
    return report


def _is_contradicted(report: SwitchoverReport) -> bool:
    """Whether the hosts that the operator has declared lost still answer. A working master does not settle that."""
    return any(one.code == Code.NOT_FENCED.code for one in report.reasons)


async def _working_master(connection: Connection, name: str, within_s: float) -> SwitchoverReport | None:
    """The report ``unchanged``, if the master answers the next PING and the sentinel is not in a minority. A master
    that has only just died is not marked as down yet."""
    began = trio.current_time()

    def is_unfit(master: Fields) -> bool:
        return "s_down" in flags_of(master) or master.get("role-reported") != "master"

    def has_answered(master: Fields) -> bool:
        is_recent = number(master, "last-ok-ping-reply") / 1000 < trio.current_time() - began
        return is_recent and not number(master, "last-ping-sent") and flags_of(master) == {"master"}

    master = await _wait(connection, name, lambda one: is_unfit(one) or has_answered(one), within_s)
    if is_unfit(master):
        return None
    words = SWITCHOVER.words({"name": name, "to": address_of(master), "plan": True})  # it makes a majority check
    reply = await connection.ask_and_wait(("SENTINEL", *words), within_s)
    plan = None if isinstance(reply, ErrorText) else documents.read(SwitchoverReport, reply)
    return plan if plan is not None and plan.result == "unchanged" else None


async def _wait(connection: Connection, name: str, is_over: Callable[[Fields], bool], within_s: float) -> Fields:
    """The first description of the master that ends the wait; empty if time runs out."""
    end = trio.current_time() + within_s
    while not is_over(master := await _describe(connection, name)):
        if trio.current_time() >= end:
            return {}
        await trio.sleep(LOOK_AGAIN_S)
    return master


async def _describe(connection: Connection, name: str) -> Fields:
    """Empty if the master is unknown, or the user may not ask."""
    return fields_of(await connection.ask("SENTINEL", "MASTER", name))
