"""Commands to a data server, old or new."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import Any

from trio_sentinel.client.access import Access, Unusable
from trio_sentinel.client.connection import Connection, NoAnswer, open_connection
from trio_sentinel.model.values import Address
from trio_sentinel.wire.fields import Fields, fields_of, info_fields, number
from trio_sentinel.wire.replies import ErrorText


class Refused(Unusable):
    """A server has answered a command with an error."""


def cause(error: NoAnswer | Refused) -> str:
    """Without the hints of NoAnswer, which are about the options for sentinels."""
    return error.reason.text if isinstance(error, NoAnswer) else str(error)


async def require(connection: Connection, *words: str) -> Any:
    """The reply to a command. Raises Refused and NoAnswer."""
    return _accepted(connection, words, await connection.ask(*words))


def _accepted(connection: Connection, words: Sequence[str], reply: Any) -> Any:
    if isinstance(reply, ErrorText):
        error = reply.text.partition(", with args beginning with")[0]  # they may include a password
        raise Refused(f"{connection.where} refuses {' '.join(words[:2])}: {error}")
    return reply


async def require_permitted(connection: Connection, *words: str) -> None:
    """Send a command with arguments that make it fail. Raises Refused if it is denied or disabled altogether."""
    try:
        await require(connection, *words)
    except Refused as error:
        if "NOPERM" in str(error) or "unknown command" in str(error):
            raise


async def read_info(connection: Connection) -> Fields:
    """The fields of INFO."""
    return info_fields(await require(connection, "INFO"))


async def fetch_info(address: Address, login: Access) -> Fields:
    """The same over a new connection."""
    async with open_connection(address, login) as connection:
        return await read_info(connection)


async def read_settings(connection: Connection, names: Iterable[str]) -> dict[str, str]:
    """Those of these settings that the server has."""
    found: dict[str, str] = {}
    for name in names:
        found |= fields_of(await require(connection, "CONFIG", "GET", name))
    return found


async def change_settings(connection: Connection, *changes: Mapping[str, str]) -> None:
    """Set all or none of each change; for more than one value, that takes Redis 7. The changes are sent in one packet,
    so that SIGKILL cannot come between them."""
    commands = [("CONFIG", "SET", *chain.from_iterable(values.items())) for values in changes if values]
    for words, reply in zip(commands, await connection.ask_all(commands), strict=True):
        _accepted(connection, words, reply)


def save_error(reply: object) -> str:
    """Why CONFIG REWRITE has left a file outdated; empty if it has succeeded, or the server has no file."""
    return reply.text if isinstance(reply, ErrorText) and "without a config file" not in reply.text else ""


def keys_by_database(info: Fields) -> dict[int, int]:
    """The number of keys in each database that has any."""
    return {int(name[2:]): number(_parts(info[name]), "keys") for name in _numbered(info, "db")}


def listed_replicas(info: Fields) -> list[Address]:
    """The addresses that a server's replicas announce."""
    replicas = (_parts(info[name]) for name in _numbered(info, "slave"))
    return [Address(one.get("ip", ""), number(one, "port")) for one in replicas]


def master_of(info: Fields) -> Address | None:
    """The server that a replica is set to follow; None for a master."""
    return None if info.get("role") == "master" else Address(info.get("master_host", ""), number(info, "master_port"))


def follows(replica: Fields, master: Fields) -> bool:
    """Whether the server with the first INFO receives the stream of the one with the second."""
    return replica.get("master_link_status") == "up" and replica.get("master_replid") == master.get("master_replid")


def _numbered(info: Fields, prefix: str) -> list[str]:
    return [name for name in info if name.startswith(prefix) and name.removeprefix(prefix).isdecimal()]


def _parts(value: str) -> Fields:
    return dict(part.split("=", 1) for part in value.split(",") if "=" in part)
