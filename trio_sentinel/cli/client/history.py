"""What sentinels remember: SENTINEL HISTORY, from one of them or from all that can be reached."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Any

import msgspec
import trio
from attrs import evolve, frozen

from trio_sentinel.cli.client.cluster import (
    MAX_ASKED,
    ask_masters,
    explained,
    unknown_master,
    why_not_asked,
)
from trio_sentinel.client.access import Access, Unusable, Where, parse_where
from trio_sentinel.client.connection import FOUND_SENTINEL, Connection, NoAnswer, denial, open_connection
from trio_sentinel.model.reasons.reason import Code, Reason, because
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.reports.merged import SentinelHistory
from trio_sentinel.wire import documents
from trio_sentinel.wire.fields import address_of, flags_of, instances_of
from trio_sentinel.wire.replies import ErrorText

KEEPS_NONE = because(Code.NO_HISTORY)


async def ask_history(where: Where, access: Access, *, limit: int) -> HistoryReport | None:
    """What one sentinel remembers; None for one that remembers nothing. Raises NoAnswer."""
    async with open_connection(where, access) as connection:
        return await _history(connection, None, limit)


async def _history(connection: Connection, master: str | None, limit: int) -> HistoryReport | None:
    name = [] if master is None else [master]
    reply: Any = await connection.ask("SENTINEL", "HISTORY", *name, "LIMIT", str(limit))
    if isinstance(reply, ErrorText):
        if (reason := denial(reply)) is not None:
            raise NoAnswer(connection.where, reason)
        if "No such master" in reply.text and master is not None:
            raise NoAnswer(connection.where, unknown_master(master, None))
        return None
    try:
        return documents.read(HistoryReport, reply)
    except msgspec.ValidationError:
        return None


@frozen(kw_only=True)
class NoHistory:
    """A sentinel that adds nothing to the history."""

    address: str
    reason: Reason


async def ask_everybody(
    wheres: Sequence[Where], access: Access, master: str | None, *, others: bool, limit: int
) -> tuple[tuple[SentinelHistory, ...], tuple[NoHistory, ...]]:
    """What all sentinels remember, and which ones remember nothing or do not answer. The others are found through the
    first one. Raises NoAnswer when none answers."""
    places = dict.fromkeys(map(str, wheres))
    refused: list[NoAnswer] = []
    silent: dict[str, NoHistory] = {}
    unproven: set[str] = set()
    for where in wheres if others else ():
        try:
            for place, proven in (await _find_others(where, access, master)).items():
                if place not in places and not proven and access.password is not None:
                    unproven.add(place)
                places.setdefault(place)
            break
        except NoAnswer as error:
            refused.append(error)
            if len(refused) == len(wheres):
                raise NoAnswer(where, error.reason, earlier=refused[:-1]) from None
    histories: dict[str, SentinelHistory] = {}
    known: dict[str, str] = {}  # how each sentinel is called, by its id

    async def ask(place: str) -> None:
        try:
            async with open_connection(parse_where(place), access, longest=FOUND_SENTINEL) as connection:
                my_id = str(await connection.ask("SENTINEL", "MYID"))
                report = await _history(connection, master, limit)
                known.update(await _addresses(connection, master))
        except NoAnswer as error:
            silent[place] = NoHistory(address=place, reason=error.reason)
            return
        if report is None:
            silent[place] = NoHistory(address=place, reason=KEEPS_NONE)
        elif all(history.id != my_id for history in histories.values()):  # one process may have two addresses
            histories[place] = SentinelHistory(address=place, id=my_id, report=report)

    async def probe(place: str) -> None:
        try:
            reason = await why_not_asked(parse_where(place), access)
        except Unusable as error:  # it announces port 0
            reason = because(Code.NETWORK, error=str(error))
        silent[place] = NoHistory(address=place, reason=reason)

    async with trio.open_nursery() as nursery:
        for place in places:
            nursery.start_soon(probe if place in unproven else ask, place)
    found = tuple(_named(histories[place], known) for place in places if place in histories)
    return found, tuple(silent[place] for place in places if place in silent)


def _named(history: SentinelHistory, known: Mapping[str, str]) -> SentinelHistory:
    """127.0.0.1 is another machine for a reader elsewhere."""
    is_here = history.address.startswith(("127.", "[::1]", "localhost:"))
    return evolve(history, address=known.get(history.id, history.address)) if is_here else history


async def _addresses(connection: Connection, master: str | None) -> dict[str, str]:
    """The addresses of the sentinels of one master, this one included, by their ids."""
    names = [master] if master is not None else [one.get("name", "") for one in await ask_masters(connection)][:1]
    report = await explained(connection, names)
    sentinels = (one for known in report.masters for one in known.sentinels) if report is not None else ()
    return {one.id: one.address for one in sentinels if one.address}


async def _find_others(where: Where, access: Access, master: str | None) -> dict[str, bool]:
    """The addresses of the other sentinels that this one knows, and whether it speaks with them. One that does not
    authenticate may be another process by now, which would get the password."""
    async with open_connection(where, access) as connection:
        names = [one.get("name", "") for one in await ask_masters(connection)]
        wanted = [name for name in names if master in (None, name)]
        replies = await connection.ask_all([("SENTINEL", "SENTINELS", name) for name in wanted])
    peers = (peer for reply in replies for peer in instances_of(reply))
    found = {str(address_of(peer)): not {"unproven", "disconnected"} <= flags_of(peer) for peer in peers}
    return dict(islice(found.items(), MAX_ASKED))
