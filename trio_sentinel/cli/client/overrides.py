"""Sets or ends an override at one sentinel, and waits until the others know it."""

from __future__ import annotations

import argparse
import getpass
import os
import re
import socket
from collections.abc import Collection, Sequence
from typing import Any, Final

import trio
from msgspec import Struct, ValidationError
from msgspec.structs import replace
from rich.console import RenderableType

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client.access import GOOD, WARNING, Command
from trio_sentinel.cli.client.cluster import look, require_master
from trio_sentinel.cli.client.run import tell, under_way
from trio_sentinel.cli.screens import page
from trio_sentinel.client.access import Access, Unusable, Where, parse_where
from trio_sentinel.client.connection import Connection, NoAnswer, at_once, denial, open_connection
from trio_sentinel.model.majorities import votes_needed
from trio_sentinel.model.reasons.reason import Code, Reason, because, noted
from trio_sentinel.model.reasons.refusals import NO_SUCH_HOST, NO_SUCH_MEMBER, NO_SUCH_OVERRIDE
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.requests import majority_checks
from trio_sentinel.reports import old_reasons
from trio_sentinel.reports.standing import OrderReport, OrdersReport
from trio_sentinel.reports.status import StatusReport
from trio_sentinel.wire import documents
from trio_sentinel.wire.operator.commands import WITH_ACTION
from trio_sentinel.wire.replies import ErrorText

STOCK: Final = Code.STOCK_SENTINEL.value
NOT_BINDING: Final = Code.NOT_BINDING.value
NO_MAJORITY: Final = Code.NO_MAJORITY.value
"""The codes of problems."""
SPREAD_S = 3.0
"""The other sentinels usually learn of an override after some milliseconds. One that does not after this time may be a
stock one."""
LOOK_AGAIN_S = 0.05


class Ordered(Struct, frozen=True, kw_only=True):
    """The result of a request, or the result that it would have."""

    plan: bool = False
    """Whether nothing was done."""
    text: str
    """The result, for people."""
    orders: tuple[OrderReport, ...] = ()
    """The overrides concerned."""
    problems: tuple[Reason, ...] = ()
    """What keeps it from having its full effect."""


class Wording:
    """What a command that sets an override tells the operator. Subclass it for better words than these."""

    of_stock = "They ignore it"
    """What it means that stock sentinels do not know the override."""
    binds = False
    """Whether to warn when these could elect a leader."""

    def __init__(self, given: argparse.Namespace, where: Where, before: Sequence[OrderReport]) -> None:
        """`before`: the overrides that were active before the command."""
        self.given, self.where, self.before = given, where, before

    def check_plan(self, report: StatusReport) -> None:
        """For an older sentinel, which cannot plan. Raises NoAnswer if the status shows that it would refuse."""

    def planned(self, override: str) -> str:
        """The result of ``--plan``."""
        return f"This override would be set: {override}"

    async def done(self, known: OrderReport, connection: Connection) -> str:
        """The result of the command."""
        return f"Active until {known.until:%Y-%m-%d %H:%M:%S} UTC: {known.order}"

    def ended(self) -> str:
        """The result if the override ended before the other sentinels confirmed it. May raise NoAnswer."""
        return f"The {self.given.command.name} has already been cancelled"


async def set_override(
    given: argparse.Namespace, wheres: Sequence[Where], login: Access, wording: type[Wording] = Wording
) -> int:
    """Run a command that sets an override, and show which sentinels do not know it; the exit status."""
    where = await reach(wheres, login)
    async with open_connection(where, login) as connection:
        says = wording(given, where, await ask_orders(connection))
    if given.plan:
        report = await look([where], login, master=getattr(given, "name", None), others=False)
        if not (override := await _plan(where, login, given)):
            says.check_plan(report)
        text = says.planned(override)
        problems = await foresee(report, login, says.of_stock, binds=says.binds)
        return show(given, Ordered(plan=True, text=text, problems=problems))
    async with open_connection(where, login) as connection:
        with under_way(where, f"To check whether it is active: {NAME} status"):
            known = await wait_until_known(connection, await send(connection, given))
        if known is None:
            return show(given, Ordered(text=says.ended()))
        text = await says.done(known, connection)
    problems = await problems_of(known, login, says.of_stock)
    return show(given, Ordered(text=text, orders=(known,), problems=problems))


async def end_override(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Run a command that ends an override; the exit status."""
    async with open_connection(await reach(wheres, login), login) as connection:
        override = await send(connection, given)
    return show(given, Ordered(plan=given.plan, text=f"{'This would end' if given.plan else 'Ended'}: {override}"))


async def from_majority(run: Command, given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Run a command at the first of `wheres` that is not in a minority; the exit status, which is WARNING if there is
    none."""
    try:
        return await run(given, wheres, login)
    except NoAnswer as error:
        if error.reason.code != NO_MAJORITY:
            raise
        refusal = error
    others = wheres[wheres.index(refusal.where) + 1 :]
    if others and None in await at_once(lambda where: _no_orders_of(str(where), login), others):
        return await from_majority(run, given, others, login)
    text = f"The sentinel {refusal.where} cannot confirm the {given.command.name} command"
    text += f". Do not stop {given.machine} yet" if given.command.name == "drain" else ""
    show(given, Ordered(plan=given.plan, text=text, problems=(refusal.reason,)))
    return WARNING


async def require_majority(connection: Connection, given: argparse.Namespace) -> None:
    """Raises NoAnswer if a dry run of the command shows that the sentinel is in a minority."""
    try:
        await send(connection, given, plan=True)
    except NoAnswer as error:
        if error.reason.code == NO_MAJORITY or not error_reply(error.reason):
            raise


async def reach(wheres: Sequence[Where], login: Access) -> Where:
    """The first sentinel that answers and supports overrides. Raises NoAnswer for the last one."""
    for where in wheres[:-1]:
        try:
            async with open_connection(where, login) as connection:
                await ask_orders(connection)
        except NoAnswer:
            continue
        return where
    async with open_connection(wheres[-1], login) as connection:
        await ask_orders(connection)
    return wheres[-1]


async def send(connection: Connection, given: argparse.Namespace, *, wait_s: float = 0, **changes: Any) -> Any:
    """Send the command that was typed, with `changes` to its values; the reply. `wait_s`: how long that may take at
    least. Raises NoAnswer with the error of the sentinel."""
    await connection.ask("CLIENT", "SETNAME", who())
    return await ask(connection, *given.command.words(vars(given) | changes), wait_s=wait_s)


async def _plan(where: Where, login: Access, given: argparse.Namespace) -> str:
    """The override that the command would set. Raises NoAnswer if the sentinel would refuse it."""
    try:
        async with open_connection(where, login) as connection:
            return str(await send(connection, given))
    except NoAnswer as error:
        if not error_reply(error.reason).startswith("Unknown or incomplete option"):
            raise
        return ""  # an older sentinel, which has no PLAN for PAUSE and FORGET


def who() -> str:
    """The person and the machine, as the name of a client: without spaces."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:  # a container has users without a name
        user = str(os.getuid())
    return re.sub(r"[^!-~]", "_", f"{user}@{socket.gethostname()}")


async def ask(connection: Connection, *words: str, wait_s: float = 0) -> Any:
    """What a sentinel answers. Raises NoAnswer with its error."""
    # An action is answered after a majority check and a save. Giving up on a slow disk would not undo it.
    action_s = majority_checks.LONGEST_MS / 1000 + 5 * connection.timeout_s if words[0].lower() in WITH_ACTION else 0
    connection.wait_longer()
    reply = await connection.ask_and_wait(("SENTINEL", *words), wait_s + connection.timeout_s + action_s)
    if isinstance(reply, ErrorText):
        if "No such master" in reply.text:
            await require_master(connection, words[1])
        raise NoAnswer(connection.where, refusal_of(reply))
    return reply


def refusal_of(error: ErrorText) -> Reason:
    """Why a sentinel rejects a request."""
    known = denial(error)
    if known is not None:
        return known
    if error.text.startswith("NOQUORUM "):
        return replace(because(Code.ERROR_REPLY, error=error.text.removeprefix("NOQUORUM ")), code=NO_MAJORITY)
    text = error.text.removeprefix("ERR ")
    if (code := old_reasons.error_code(error.text)) in (NO_SUCH_HOST, NO_SUCH_MEMBER, NO_SUCH_OVERRIDE):
        reason = because(Code.ERROR_REPLY, error=text.removeprefix(f"{code} ")[:300])
        return replace(reason, fields=reason.fields | {"error_code": code})
    if "unknown subcommand" in text.lower():
        return because(Code.STOCK_SENTINEL)
    return because(Code.NOT_SAVED if "Failed to save" in text else Code.ERROR_REPLY, error=text[:300])


def error_reply(reason: Reason) -> str:
    """What the sentinel replied, without ``ERR``, if it refused a command."""
    return reason.fields.get("error", "")


async def ask_orders(connection: Connection) -> tuple[OrderReport, ...]:
    """What holds now. Raises NoAnswer."""
    reply = await ask(connection, "ORDERS")
    try:
        return documents.read(OrdersReport, reply).orders
    except ValidationError:
        raise NoAnswer(connection.where, because(Code.OTHER_VERSION)) from None


async def wait_until_known(connection: Connection, text: str) -> OrderReport | None:
    """The order named `text`, once all sentinels that are up know it, or have had enough time; None if it is over
    already."""
    found = None
    with trio.move_on_after(SPREAD_S):
        while True:
            connection.wait_longer()
            found = next((one for one in await ask_orders(connection) if one.order == text), None)
            if found is None or found.is_known:
                return found
            await trio.sleep(LOOK_AGAIN_S)
    return found


async def problems_of(known: OrderReport, login: Access, stock: str) -> tuple[Reason, ...]:
    """The sentinels that do not know an override. `stock` says what that means of a stock sentinel."""
    ignorant = [other.address for other in known.others if not (other.knows or other.down)]
    away = [other.address for other in known.others if other.down and not other.knows]
    ours = {place for place in ignorant if (why := await _no_orders_of(place, login)) is None or why.code != STOCK}
    return _problems([place for place in ignorant if place not in ours], away, stock, late=ours, binding=known.binding)


async def _no_orders_of(place: str, login: Access) -> Reason | None:
    """Why a sentinel reports no overrides; None: it does."""
    try:
        async with open_connection(parse_where(place), login) as connection:
            await ask_orders(connection)
    except NoAnswer as error:
        return error.reason
    except Unusable as error:  # it announces port 0
        return because(Code.NETWORK, error=str(error))
    return None


def _problems(
    ignorant: Sequence[str], away: Sequence[str], stock: str, *, late: Collection[str] = (), binding: bool
) -> tuple[Reason, ...]:
    found = []
    if ignorant:
        found.append(replace(because(Code.STOCK_PEERS, sentinels=", ".join(ignorant)), hint=stock if binding else ""))
    if late:
        found.append(because(Code.NOT_CONFIRMED, sentinels=", ".join(sorted(late))))
    if away:
        found.append(because(Code.PEERS_DOWN, sentinels=", ".join(away)))
    if not binding:
        reason = because(Code.NOT_BINDING)
        found.append(noted(reason, Note.STOP_STOCK) if ignorant else reason)
    return tuple(found)


async def foresee(report: StatusReport, login: Access, hint: str, *, binds: bool = False) -> tuple[Reason, ...]:
    """The same for an order that is not given yet. `binds`: whether too many stock sentinels could act against it.
    Raises NoAnswer if the sentinel would not take it."""
    for problem in report.sentinel.problems:
        if problem.code == Code.DISK.value:
            raise NoAnswer(report.sentinel.address, problem)
    places = dict.fromkeys(one.address for master in report.masters for one in master.sentinels)
    found = zip(places, await at_once(lambda place: _no_orders_of(place, login), places), strict=True)
    codes = {place: why.code for place, why in found if why is not None}
    binding = True
    for master in report.masters:
        unaware = {one.address for one in master.sentinels} & codes.keys()
        binding = binding and not (binds and len(unaware) >= votes_needed(len(master.sentinels), master.quorum))
    stock = {place for place, code in codes.items() if code == STOCK}
    return _problems(sorted(stock), sorted(codes.keys() - stock), hint, binding=binding)


def show(given: argparse.Namespace, done: Ordered) -> int:
    """Tell what came of it; the exit status."""
    parts: list[RenderableType] = [page.say(page.sentence(done.text))]
    if done.problems:
        parts.append(page.reasons(done.problems))
    tell(given, done, lambda: page.pages(parts))
    return WARNING if any(one.code == NOT_BINDING for one in done.problems) else GOOD
