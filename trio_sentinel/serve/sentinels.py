"""The sentinels of one master: whom they name, what they know of its replicas, and orders for a failover."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final

import trio
from msgspec import ValidationError

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, at_once, open_connection
from trio_sentinel.follow import hub
from trio_sentinel.follow.known import Known, Told
from trio_sentinel.follow.settings import Settings
from trio_sentinel.model.values import Address
from trio_sentinel.reports.standing import OrdersReport
from trio_sentinel.reports.status import StatusReport
from trio_sentinel.serve.rules import Replica, Standing, replica_of_info, replica_of_sentinel, standing_of
from trio_sentinel.wire import documents
from trio_sentinel.wire.fields import Fields, address_of, fields_of, flags_of, info_fields, instances_of, master_address
from trio_sentinel.wire.replies import ErrorText

MAX_REPLICAS: Final = 16
"""At most this many are asked what they have."""


class Sentinels:
    """Made by `open_sentinels`."""

    def __init__(self, known: Known, sentinels: Access, servers: Access) -> None:
        self.name = known.settings.name
        self._known = known
        self._sentinels = sentinels
        self._servers = servers
        self._places = list(known.settings.sentinels)
        """Those that do not answer are at the end."""

    @property
    def told(self) -> Told:
        """What they say together."""
        return self._known.told

    async def changed(self, told: Told) -> None:
        """Wait until they say something else than `told`."""
        news, token = trio.Event(), trio.lowlevel.current_trio_token()
        with self._known.ringing(lambda: token.run_sync_soon(news.set)):
            if self.told is told:
                await news.wait()

    async def standing(self) -> Standing | None:
        """What a sentinel that names the same master as most knows of it, and its replicas say. None without answer."""
        questions = (["MASTER", self.name], ["REPLICAS", self.name], ["ORDERS"], ["EXPLAIN", self.name])
        for sentinel in tuple(self._places):
            answers = await self._ask(sentinel, *(["SENTINEL", *words] for words in questions))
            if answers is None or isinstance(answers[0], ErrorText):
                continue
            master = fields_of(answers[0])
            if address_of(master) == self.told.named:
                found = await at_once(self._look_at, instances_of(answers[1])[:MAX_REPLICAS])
                is_stock = isinstance(answers[2], ErrorText)
                paused = not is_stock and _is_paused(self.name, answers[2])
                return standing_of(master, found, paused=paused, is_stock=is_stock, durable=_is_durable(answers[3]))
        return None

    async def _look_at(self, fields: Fields) -> Replica:
        """Ask a replica itself: a sentinel knows only what it was some seconds ago. One that the sentinel marks as down
        may be a foreign server, and is not asked."""
        known = replica_of_sentinel(fields)
        info = None if "s_down" in flags_of(fields) else await self.info(known.address)
        return known if info is None else replica_of_info(known.address, info)

    async def info(self, server: Address) -> dict[str, str] | None:
        """INFO of a server; None if it cannot be had."""
        try:
            reply = await self.tell(server, "INFO")
        except NoAnswer:
            return None
        return info_fields(reply) if isinstance(reply, str) else None

    async def tell(self, server: Address, *words: str) -> Any:
        """Send a command to a server; its reply, which may be an ErrorText. Raises NoAnswer."""
        async with open_connection(server, self._servers, resp3=False, longest=FOUND_SERVER) as connection:
            return await connection.ask(*words)

    async def order(self, *words: str, within_s: float = 5.0) -> str:
        """Send ``SENTINEL words...`` to the sentinels, one after the other, until one obeys. It may answer when all is
        done. Returns what the last one had against it, and nothing if it obeyed."""
        problem = "no sentinel answers"
        for sentinel in tuple(self._places):
            try:
                async with open_connection(sentinel, self._sentinels, endless=True) as connection:
                    reply = await connection.ask_and_wait(["SENTINEL", *words], within_s)
            except NoAnswer:
                continue
            if not isinstance(reply, ErrorText):
                return ""
            problem = reply.text
        return problem

    async def named_by_all(self) -> set[Address]:
        """Whom each sentinel names that answers."""
        question = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.name]
        answers = await at_once(lambda sentinel: self._ask(sentinel, question), self._places)
        named = [master_address(answer[0]) for answer in answers if answer is not None]
        return {address for address in named if address is not None}

    async def _ask(self, sentinel: Address, *questions: Sequence[str]) -> list[Any] | None:
        try:
            async with open_connection(sentinel, self._sentinels) as connection:
                return await connection.ask_all(questions)
        except NoAnswer:
            self._places.remove(sentinel)
            self._places.append(sentinel)
            return None


async def wait_named(sentinels: Sentinels, *, other_than: Address | None = None) -> Address:
    """Wait until the sentinels name a master, or another one than `other_than`."""
    while (told := sentinels.told).named is None or told.named == other_than:
        await sentinels.changed(told)
    return told.named


def _is_durable(reply: Any) -> bool:
    """Whether the reply to SENTINEL EXPLAIN shows durable mode."""
    try:
        return not isinstance(reply, ErrorText) and any(
            one.durable for one in documents.read(StatusReport, reply).masters
        )
    except ValidationError:
        return False


def _is_paused(name: str, reply: Any) -> bool:
    """Whether one of the standing orders keeps this master where it is."""
    try:
        orders = documents.read(OrdersReport, reply).orders
    except ValidationError:
        return False
    return any(order.kind == "pause" and order.master in (None, name) for order in orders)


@asynccontextmanager
async def open_sentinels(settings: Settings, sentinels: Access, servers: Access) -> AsyncIterator[Sentinels]:
    """Follow what the sentinels say while the block runs."""
    known = Known(settings)
    hub.join(known)
    try:
        yield Sentinels(known, sentinels, servers)
    finally:
        hub.leave(known)
