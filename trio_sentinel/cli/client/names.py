"""Host names that people type where the sentinels know addresses."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import trio

from trio_sentinel.adapters.lookup import ask_system_for_all
from trio_sentinel.cli.client import overrides
from trio_sentinel.client.access import Where
from trio_sentinel.client.connection import Connection, NoAnswer
from trio_sentinel.model.reasons.refusals import NO_SUCH_HOST, NO_SUCH_MEMBER
from trio_sentinel.model.values import Address, is_ip, is_loopback
from trio_sentinel.wire.operator.commands import DRAIN, FORGET
from trio_sentinel.wire.operator.value_types import address_of


async def other_names(address: Address, sentinel: Where) -> list[Address]:
    """The IP addresses of a host name; none for an IP address. A loopback address counts only if `sentinel` is on this
    host, because it means another host elsewhere."""
    if is_ip(address.host):
        return []
    is_local = isinstance(sentinel, str) or sentinel.host == "localhost" or is_loopback(sentinel.host)
    found = await trio.to_thread.run_sync(ask_system_for_all, address.host, abandon_on_cancel=True)
    return [Address(ip, address.port) for ip in found if is_local or not is_loopback(ip)]


async def machine(connection: Connection, word: str) -> str:
    """How the sentinel knows a host, or a server there. Raises NoAnswer if it does not."""
    return await _known_as(connection, word, lambda name: DRAIN.words({"machine": name, "plan": True}))


async def member(connection: Connection, master: str, word: str) -> str:
    """The same for a replica or sentinel of `master`."""
    return await _known_as(connection, word, lambda name: FORGET.words({"name": master, "member": name, "plan": True}))


async def _known_as(connection: Connection, word: str, plan: Callable[[str], Sequence[str]]) -> str:
    """`word`, or else the first of its IP addresses that the sentinel knows."""
    error = await _unknown(connection, plan(word))
    if error is None:
        return word
    given = address_of(word)
    for other in [] if given is None else await other_names(given, connection.where):
        name = str(other) if other.port else other.host
        if await _unknown(connection, plan(name)) is None:
            return name
    raise error


async def _unknown(connection: Connection, plan: Sequence[str]) -> NoAnswer | None:
    """The error, if the sentinel does not know the host in a dry run. The command itself reports other refusals."""
    try:
        await overrides.ask(connection, *plan)
    except NoAnswer as error:
        if error.error_code in (NO_SUCH_HOST, NO_SUCH_MEMBER):
            return error
        if not overrides.error_reply(error.reason):
            raise
    return None
