"""``trio-sentinel pause`` and ``resume``: no master is replaced while people work on it."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from datetime import UTC, datetime

from trio_sentinel.cli.client import overrides
from trio_sentinel.cli.client.access import GOOD, WARNING
from trio_sentinel.cli.client.cluster import require_master
from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import open_connection
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.wire.operator.commands import LENGTH


class _Pause(overrides.Wording):
    of_stock = "They get no votes from the others, so they cannot act against it"
    binds = True

    def planned(self, override: str) -> str:
        (length,) = LENGTH.type.to_resp(self.given.length_ms)
        return f"{_masters(self.given)} would be paused for {length}: no sentinel would replace a master by itself"

    def done(self, known: OrderReport) -> str:
        now = datetime.now(UTC)
        until = now + (known.until - known.given_at)  # the clock there may be wrong
        day = "" if until.date() == now.date() else f"{until:%Y-%m-%d} "
        return f"{_masters(self.given)} paused until {day}{until:%H:%M:%S} UTC: no sentinel replaces a master by itself"


async def pause(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Set the pause; the exit status."""
    return await overrides.set_override(given, wheres, login, _Pause)


async def resume(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """End the pause of one master, or all pauses; the exit status."""
    async with open_connection(await overrides.reach(wheres, login), login) as connection:
        if given.name is not None:
            await require_master(connection, given.name)
        pauses = [one for one in await overrides.ask_orders(connection) if one.kind == "pause"]
        found = [one for one in pauses if given.name in (None, one.master)]
        if given.plan or not found:
            text = f"{_masters(given)} {'a dead master would be replaced again' if found else 'not paused'}"
            left = [one for one in pauses if one.master is None and one not in found]
        else:
            for one in found:
                await overrides.send(connection, given, name=one.master)
            text = f"{_masters(given)} no longer paused: a dead master is replaced again"
            left = [one for one in await overrides.ask_orders(connection) if one.kind == "pause"]
            left = [one for one in left if given.name is None or one.master in (None, given.name)]
    if left:
        text = f"{_masters(given)} still paused by an order for all masters. To end that: trio-sentinel resume --all"
    done = overrides.Ordered(plan=given.plan, text=text, orders=tuple(left or (found if given.plan else ())))
    return max(overrides.show(given, done), WARNING if left else GOOD)


def _masters(given: argparse.Namespace) -> str:
    return "All masters:" if given.name is None else f"{given.name}:"
