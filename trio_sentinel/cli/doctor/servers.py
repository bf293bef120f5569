"""Asks the servers of a master whether a sentinel could do its work there. Nothing is changed on them.

Commands are only queued: after MULTI a server checks names and permissions of commands, and executes none until EXEC.
That never comes: the connection ends.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from itertools import product
from typing import Any, Final

import trio
from attrs import evolve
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
from trio_sentinel.model.diagnosis.preflight import KEEP_REPLICAS_PASSIVE, NO_INFO, OUTPUT_BUFFER_LIMIT, Login, Server
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.records.profile import Profile, read_profile
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Address, Hello, InfoReading
from trio_sentinel.wire import marker, readings, resp
from trio_sentinel.wire.fields import fields_of, info_fields, number
from trio_sentinel.wire.replies import ErrorText
from trio_sentinel.wire.server_commands import HELLO_CHANNEL, TRIED
from trio_sentinel.wire.server_users import read_users

ORDERS: Final = (*TRIED, ("PUBLISH", HELLO_CHANNEL, ""), ("SCRIPT", "KILL"))
"""What a sentinel must be allowed to do in a failover."""
FEATURES: Final = (
    ("FAILOVER", "ABORT"),
    ("CLIENT", "PAUSE", "0"),
    ("CLIENT", "UNPAUSE"),
    ("CONFIG", "GET", "nothing"),
    ("CONFIG", "SET", "nothing", "0"),
)
"""What only a switchover, salvage or durable mode needs."""
MARKER: Final = (
    ("EVAL", "return", "1", marker.KEY),
    ("SELECT", "0"),
    ("GET", marker.KEY),
    ("SET", marker.KEY, ""),
    ("DEL", marker.KEY),
)
"""What the position marker of durable mode needs."""
PSYNC: Final = ("PSYNC", "?", "no-offset")
ASKED: Final = (
    "requirepass",
    "masteruser",
    "masterauth",
    "min-replicas-to-write",
    "min-slaves-to-write",
    "save",
    "appendonly",
    "appendfsync",
    "repl-diskless-sync",
    "repl-diskless-sync-delay",
    *KEEP_REPLICAS_PASSIVE,
    OUTPUT_BUFFER_LIMIT,
    TITLE_SETTING,
)
SNAPSHOT_TIMES: Final = ("rdb_last_bgsave_time_sec", "rdb_current_bgsave_time_sec", "aof_last_rewrite_time_sec")
_EXPIRING_FIELDS: Final = re.compile(rb"\ndb[0-9]+:[^\r]*,subexpiry=[1-9]")
HELLOS_S: Final = 2.5
"""Each sentinel says hello every two seconds."""
MAX_HELLOS: Final = 10_000


async def ask_server(
    address: Address, settings: MasterSettings, access: Access, *, reader: Access | None = None, salvage: bool = False
) -> Server:
    """Log in as the sentinel does, and try what it will need. Settings and users are read as `reader`, if given."""
    tried = (*ORDERS, *FEATURES, *MARKER, *([PSYNC] if salvage else []))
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
            text = resp.encode(info) if isinstance(info, str) else b""
            profile = read_profile(text)
            denied = await _try_psync(connection, settings, profile) if salvage else {}
            server = await _with_settings(Server(address=address, refused={}, config=None), connection, settings)
            refused |= await _try_subscribe(connection, settings)  # after this it may ask nothing else
        async with open_connection(address, access, resp3=False, longest=FOUND_SERVER) as connection:
            errors = await _try_orders(connection, settings, tried)  # nor after this
    except NoAnswer as error:
        return Server(address=address, unreachable=error.reason, refused={}, config=None)
    facts = info_fields(info)
    optional = {_name(words) for words in (*FEATURES, *MARKER, PSYNC)}
    server = evolve(
        server,
        refused=refused | {name: error for name, error in errors.items() if name not in optional},
        denied=denied | {name: error for name, error in errors.items() if name in optional},
        reading=readings.info(text) if text else NO_INFO,
        profile=profile,
        config_file=facts.get("config_file", ""),
        executable=facts.get("executable", ""),
        process_id=number(facts, "process_id"),
        snapshot_s=max(0, *(number(facts, name) for name in SNAPSHOT_TIMES)),
        delayed_fsyncs=number(facts, "aof_delayed_fsync"),
        has_expiring_fields=_EXPIRING_FIELDS.search(text) is not None,
    )
    return server if reader is None else await _read_as(reader, server, settings)


async def _read_as(reader: Access, server: Server, settings: MasterSettings) -> Server:
    try:
        async with open_connection(server.address, reader, resp3=False, longest=FOUND_SERVER) as connection:
            return await _with_settings(server, connection, settings)
    except NoAnswer as error:
        return evolve(server, reader_refused=error.reason)


async def _with_settings(server: Server, connection: Connection, settings: MasterSettings) -> Server:
    """`server` with the settings and users that this connection may read."""
    if server.config is None:
        server = evolve(server, config=await _ask_config(connection, settings))
    if server.users is not None:
        return server
    reply = await connection.ask(settings.renamed("ACL"), "LIST")
    if not isinstance(reply, list):
        return evolve(server, hides_users=isinstance(reply, ErrorText) and reply.text.startswith("NOPERM"))
    return evolve(
        server, hides_users=False, users=read_users(resp.encode(one) for one in reply if isinstance(one, str))
    )


async def _try_psync(connection: Connection, settings: MasterSettings, profile: Profile) -> dict[str, str]:
    """Since Redis 7.0, PSYNC cannot be queued, and one with an invalid offset is rejected. Older servers would start a
    full resynchronisation, so there it is only queued."""
    version = profile.version
    if version is None or not version.is_redis_family or version.release < (7, 0):
        return {}
    reply = await connection.ask(settings.renamed(PSYNC[0]), *PSYNC[1:])
    return {PSYNC[0]: reply.text} if _is_refusal(reply) else {}


def _is_refusal(reply: Any) -> bool:
    """The arguments that are tried are invalid on purpose, and some servers check them before EXEC."""
    if not isinstance(reply, ErrorText):
        return bool(reply != "QUEUED")
    is_permitted = reply.text.startswith(("ERR", "READONLY", "NOREPLICAS", "OOM"))
    return not is_permitted or reply.text.startswith("ERR unknown command")


def _name(words: tuple[str, ...]) -> str:
    return " ".join(words[:2]) if words[0] in ("CONFIG", "CLIENT", "SCRIPT") else words[0]


async def _try_orders(
    connection: Connection, settings: MasterSettings, orders: Iterable[tuple[str, ...]]
) -> dict[str, str]:
    renamed = settings.renamed
    begun = await connection.ask(renamed("MULTI"))
    if begun != "OK":
        return {"MULTI": _text(begun)}
    if await connection.ask(renamed("PING")) != "QUEUED":
        return {}  # whatever this is, it is sent no commands
    refused = {}
    for words in orders:
        reply = await connection.ask(renamed(words[0]), *words[1:])
        if _is_refusal(reply):
            refused[_name(words)] = _text(reply)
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
        return (
            "Authentication is required" if isinstance(reply, ErrorText) and reply.text.startswith("NOAUTH") else None
        )

    attempts = list(product(addresses, logins))
    refusals = zip(attempts, await at_once(refusal, attempts), strict=True)
    return {attempt: text for attempt, text in refusals if text is not None}


async def stream_rate(address: Address, settings: MasterSettings, access: Access) -> float:
    """By how many bytes a second a master's replication stream grows; 0 if it does not report that."""
    samples: list[tuple[InfoReading, float]] = []
    try:
        async with open_connection(address, access, resp3=False, longest=FOUND_SERVER) as connection:
            for wait_s in (0, HELLOS_S):
                await trio.sleep(wait_s)
                info = await connection.ask(settings.renamed("INFO"))
                reading = readings.info(resp.encode(info)) if isinstance(info, str) else NO_INFO
                samples.append((reading, trio.current_time()))
    except NoAnswer:
        return 0  # reported elsewhere
    (first, began), (last, ended) = samples
    grown = (last.written_offset or 0) - (first.written_offset or 0)
    return max(0, grown) / (ended - began) if first.replid == last.replid else 0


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
