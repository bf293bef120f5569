"""``trio-sentinel pause`` and ``resume``: suspend automatic failover for maintenance."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import overrides
from trio_sentinel.cli.client.access import GOOD, WARNING
from trio_sentinel.cli.client.cluster import require_master
from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import Connection, open_connection
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.wire.operator.commands import LENGTH


class _Pause(overrides.Wording):
    of_stock = "The others will not vote for them, so they cannot fail over either"
    binds = True

    def planned(self, override: str) -> str:
        end = datetime.now(UTC) + timedelta(milliseconds=self.given.length_ms)
        if (earlier := self._earlier()) is not None and earlier.until > end:
            return self._stays(earlier)
        (length,) = LENGTH.type.to_resp(self.given.length_ms)
        text = f"{_masters(self.given)} automatic failover would be paused for {length}"
        return text if earlier is None else f"{text}. This would extend {_described(earlier)}"

    async def done(self, known: OrderReport, connection: Connection) -> str:
        if (earlier := self._earlier()) is not None and earlier.given_at == known.given_at:
            return self._stays(earlier)
        until = datetime.now(UTC) + (known.until - known.given_at)  # the clock there may be wrong
        text = f"{_masters(self.given)} automatic failover is paused until {_moment(until)}"
        return text if earlier is None else f"{text}. This replaces {_described(earlier)}"

    def _earlier(self) -> OrderReport | None:
        return next((one for one in self.before if one.kind == "pause" and one.master == self.given.name), None)

    def _stays(self, earlier: OrderReport) -> str:
        return (
            f"{_masters(self.given)} already paused for longer, so nothing changes. Keeping "
            f"{_described(earlier)}. To shorten it, first run: {NAME} resume {self.given.name or '--all'}"
        )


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
            await overrides.require_majority(connection, given)
            text = f"{_masters(given)} {'automatic failover would resume' if found else 'not paused'}"
            left = [one for one in pauses if one.master is None and one not in found]
        else:
            for one in found:
                await overrides.send(connection, given, name=one.master)
            if given.name is None:  # masters can have different sentinels
                await overrides.require_majority(connection, given)
            text = f"{_masters(given)} no longer paused, automatic failover has resumed"
            left = [one for one in await overrides.ask_orders(connection) if one.kind == "pause"]
            left = [one for one in left if given.name is None or one.master in (None, given.name)]
    if left:
        text = f"{_masters(given)} still paused, because all masters are. To end that: {NAME} resume --all"
    elif found:
        text += f". This {'would end' if given.plan else 'ends'} {'; and '.join(map(_described, found))}"
    done = overrides.Ordered(plan=given.plan, text=text, orders=tuple(left or (found if given.plan else ())))
    return max(overrides.show(given, done), WARNING if left else GOOD)


def _masters(given: argparse.Namespace) -> str:
    return "All masters:" if given.name is None else f"{given.name}:"


def _described(pause: OrderReport) -> str:
    return f"the pause until {_moment(pause.until)}, set {pause.origin}"


def _moment(at: datetime) -> str:
    """With the date, unless that is today."""
    return f"{at:%H:%M:%S} UTC" if at.date() == datetime.now(UTC).date() else f"{at:%Y-%m-%d %H:%M:%S} UTC"
