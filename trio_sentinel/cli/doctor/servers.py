"""Asks the servers of a master whether a sentinel could do its work there. Nothing is changed on them.

Orders are only queued: after MULTI a server checks names and rights of commands, and carries out none until EXEC. That
never comes: the connection ends.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import product
from typing import Any, Final

import trio
from msgspec.structs import replace

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import (
    FOUND_SERVER,
    WRONG_LOGIN,
    Connection,
    NoAnswer,
    at_once,
    denial,
    open_connection,
)
from trio_sentinel.model.diagnosis.preflight import NO_INFO, Login, Server
from trio_sentinel.model.diagnosis.reasons import Code
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Address, Hello
from trio_sentinel.wire import readings, resp
from trio_sentinel.wire.fields import fields_of
from trio_sentinel.wire.orders import HELLO_CHANNEL, TRIED
from trio_sentinel.wire.replies import ErrorText

ORDERS: Final = (*TRIED, ("PUBLISH", HELLO_CHANNEL, ""), ("SCRIPT", "KILL"), ("CONFIG", "SET", "nothing", "0"))
"""What a sentinel must be allowed to do in a failover, and to keep the fence of durable mode."""
ASKED: Final = (
    "requirepass",
    "masteruser",
    "masterauth",
    "min-replicas-to-write",
    "min-slaves-to-write",
    "save",
    "appendonly",
    "repl-diskless-sync",
    "repl-diskless-sync-delay",
)
HELLOS_S: Final = 2.5
"""Each sentinel says hello every two seconds."""
MAX_HELLOS: Final = 10_000


async def ask_server(address: Address, settings: MasterSettings, access: Access) -> Server:
    """Log in as the sentinel does, and try what it will need."""
    try:
        async with open_connection(address, access, resp3=False, longest=FOUND_SERVER) as connection:
            renamed = settings.renamed
            ping = await connection.ask(renamed("PING"))
            reason = denial(ping) if isinstance(ping, ErrorText) else None
            if reason is not None and reason.code != Code.NOT_PERMITTED.value:
                return Server(address=address, unreachable=reason, refused={}, config=None)
            refused = {"PING": ping.text} if isinstance(ping, ErrorText) else {}
            info = await connection.ask(renamed("INFO"))
            if isinstance(info, ErrorText):
                refused["INFO"] = info.text
            config = await _ask_config(connection, settings)
            refused |= await _try_subscribe(connection, settings)  # after this it may ask nothing else
        async with open_connection(address, access, resp3=False, longest=FOUND_SERVER) as connection:
            refused |= await _try_orders(connection, settings)  # nor after this
    except NoAnswer as error:
        return Server(address=address, unreachable=error.reason, refused={}, config=None)
    reading = readings.info(resp.encode(info)) if isinstance(info, str) else NO_INFO
    no_set = refused.pop("CONFIG SET", None) is not None
    return Server(address=address, refused=refused, reading=reading, config=config, refuses_config_set=no_set)


async def _try_orders(connection: Connection, settings: MasterSettings) -> dict[str, str]:
    renamed = settings.renamed
    begun = await connection.ask(renamed("MULTI"))
    if begun != "OK":
        return {"MULTI": _text(begun)}
    if await connection.ask(renamed("PING")) != "QUEUED":
        return {}  # whatever this is, it gets no orders from us
    refused = {}
    for name, *words in ORDERS:
        reply = await connection.ask(renamed(name), *words)
        if reply != "QUEUED":
            refused[f"{name} {words[0]}" if name in ("CONFIG", "CLIENT", "SCRIPT") else name] = _text(reply)
    return refused


async def _ask_config(connection: Connection, settings: MasterSettings) -> dict[str, str] | None:
    """The settings that matter for a failover; older servers do not know all names."""
    found: dict[str, str] = {}
    for name in ASKED:
        reply = await connection.ask(settings.renamed("CONFIG"), "GET", name)
        if isinstance(reply, ErrorText):
            return None
        found |= fields_of(reply)
    return found


async def _try_subscribe(connection: Connection, settings: MasterSettings) -> dict[str, str]:
    reply = await connection.ask(settings.renamed("SUBSCRIBE"), HELLO_CHANNEL)
    return {"SUBSCRIBE": reply.text} if isinstance(reply, ErrorText) else {}


def _text(reply: Any) -> str:
    return reply.text if isinstance(reply, ErrorText) else f"it answers {str(reply)[:100]!r}"


async def refused_logins(
    addresses: Iterable[Address], logins: Iterable[Login], access: Access
) -> dict[tuple[Address, Login], str]:
    """Which server refuses which login, and how: a replica logs in at its master with its `masterauth`."""

    async def refusal(attempt: tuple[Address, Login]) -> str | None:
        address, (user, password) = attempt
        login = replace(access, user=user, password=password)
        try:
            async with open_connection(address, login, resp3=False, longest=FOUND_SERVER) as connection:
                reply = await connection.ask("PING")
        except NoAnswer as error:
            return error.reason.text if error.reason.code in (*WRONG_LOGIN, "refused-login") else None
        return "A password is needed" if isinstance(reply, ErrorText) and reply.text.startswith("NOAUTH") else None

    attempts = list(product(addresses, logins))
    refusals = zip(attempts, await at_once(refusal, attempts), strict=True)
    return {attempt: text for attempt, text in refusals if text is not None}


async def hear_hellos(
    address: Address, settings: MasterSettings, access: Access, read: Callable[[bytes], Hello | None]
) -> Sequence[Hello]:
    """What the sentinels of a master say of themselves while we listen on one of its servers."""
    heard: dict[Hello, None] = {}
    try:
        async with open_connection(address, access, resp3=False, longest=FOUND_SERVER) as connection:
            await connection.ask(settings.renamed("SUBSCRIBE"), HELLO_CHANNEL)
            with trio.move_on_after(HELLOS_S):
                for _ in range(MAX_HELLOS):
                    message = await connection.hear()
                    if isinstance(message, list) and len(message) == 3 and isinstance(message[2], str):
                        hello = read(resp.encode(message[2]))
                        if hello is not None:
                            heard[hello] = None
    except NoAnswer:
        pass  # a server that does not answer is reported elsewhere
    return tuple(heard)
