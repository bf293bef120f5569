"""``trio-sentinel drain`` and ``return``: move masters off a host before it stops."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access, names, overrides
from trio_sentinel.cli.client.cluster import look
from trio_sentinel.cli.client.run import LOST, under_way
from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import Connection, NoAnswer, open_connection
from trio_sentinel.model.reasons.reason import Reason
from trio_sentinel.model.reasons.refusals import NO_SUCH_OVERRIDE
from trio_sentinel.reports.standing import DrainPlan, OrderReport
from trio_sentinel.wire import documents
from trio_sentinel.wire.operator.value_types import drain_of

OF_STOCK: Final = "They can still promote a server on this host"


async def drain(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Drain the machine, and wait until it may stop; the exit status."""
    where = await overrides.reach(wheres, login)
    async with open_connection(where, login) as connection:
        given.machine = await names.machine(connection, given.machine)
    if given.plan:
        return await _foresee(given, where, login)
    back = f"To cancel the drain: {NAME} return {given.machine}"
    try:
        async with open_connection(where, login, endless=True) as connection:
            with under_way(where, f"{given.machine} stays drained, so its masters will still move. {back}"):
                known = await _order(connection, given)
    except NoAnswer as error:
        others = wheres[wheres.index(where) + 1 :]
        if error.reason.code != LOST or not others:
            raise
        return await drain(given, others, login)
    if known is None:
        text = f"{given.machine} is no longer drained: the drain was cancelled, or a server on it restarted"
        return max(overrides.show(given, overrides.Ordered(text=text)), access.WARNING)
    if known.awaits:
        text = f"{given.machine} must not stop yet. {back}"
        done = overrides.Ordered(text=text, orders=(known,), problems=known.awaits)
        return max(overrides.show(given, done), access.WARNING)
    problems = (*await _warnings(given, where, login), *await overrides.problems_of(known, login, OF_STOCK))
    text = f"{given.machine} may stop: it has no master, and gets none until it has restarted"
    return overrides.show(given, overrides.Ordered(text=text, orders=(known,), problems=problems))


async def _order(connection: Connection, given: argparse.Namespace) -> OrderReport | None:
    """Request the drain, and wait until the machine may stop or time runs out. Returns the override, unless it has
    ended. Raises NoAnswer."""
    try:
        await overrides.send(connection, given, wait_s=given.timeout_ms / 1000)
    except NoAnswer as error:
        if not overrides.error_reply(error.reason).startswith("GIVENUP"):
            raise
    text = str(drain_of(given.machine))
    return next((one for one in await overrides.ask_orders(connection) if one.order == text), None)


async def _plan(given: argparse.Namespace, where: Where, login: Access) -> DrainPlan:
    async with open_connection(where, login) as connection:
        return documents.read(DrainPlan, await overrides.send(connection, given, plan=True))


async def _warnings(given: argparse.Namespace, where: Where, login: Access) -> tuple[Reason, ...]:
    """What does not work while the host is stopped. The drain has succeeded, even if the sentinel is gone by now."""
    try:
        return (await _plan(given, where, login)).warnings
    except NoAnswer:
        return ()


async def _foresee(given: argparse.Namespace, where: Where, login: Access) -> int:
    """Tell what a sentinel would do; the exit status is that of the order itself."""
    plan = await _plan(given, where, login)
    others = await overrides.foresee(await look([where], login, others=False), login, OF_STOCK)
    text = f"{given.machine}: masters that would move: {', '.join(plan.moving) or 'none'}"
    done = overrides.Ordered(plan=True, text=text, problems=(*plan.staying, *plan.warnings, *others))
    return max(overrides.show(given, done), access.WARNING if plan.staying else access.GOOD)


async def return_(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """End the drain; the exit status."""
    async with open_connection(await overrides.reach(wheres, login), login) as connection:
        machine = await names.machine(connection, given.machine)
        try:
            order = await overrides.send(connection, given, machine=machine)
        except NoAnswer as error:
            if error.error_code != NO_SUCH_OVERRIDE:
                raise
            orders = await overrides.ask_orders(connection)
            drained = ", ".join(one.order.partition(" ")[2] for one in orders if one.kind == "drain")
            text = f"{machine} is not drained" + (f". Active drains: {drained}" if drained else "")
            return overrides.show(given, overrides.Ordered(plan=given.plan, text=text))
    text = f"{order.partition(' ')[2]} {'would be' if given.plan else 'is'} back: its servers can be promoted again"
    return overrides.show(given, overrides.Ordered(plan=given.plan, text=text))
