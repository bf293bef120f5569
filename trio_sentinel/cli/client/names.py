"""Host names that people type where the sentinels know addresses."""

from __future__ import annotations

import trio

from trio_sentinel.adapters.lookup import ask_system_for_all
from trio_sentinel.cli.client import overrides
from trio_sentinel.client.connection import Connection, NoAnswer
from trio_sentinel.model.values import Address, is_ip, is_loopback
from trio_sentinel.wire.operator.commands import DRAIN


async def other_names(address: Address) -> list[Address]:
    """The addresses that a name leads to here; none for an address. A loopback address means another machine there."""
    if is_ip(address.host):
        return []
    found = await trio.to_thread.run_sync(ask_system_for_all, address.host, abandon_on_cancel=True)
    return [Address(ip, address.port) for ip in found if not is_loopback(ip)]


async def machine(connection: Connection, word: str) -> str:
    """How the sentinels know a machine, or a server there. Raises NoAnswer if they do not."""
    try:
        await overrides.ask(connection, *DRAIN.words({"machine": word, "plan": True}))
    except NoAnswer:
        given = Address.read(word, 0)
        for other in [] if given is None else await other_names(given):
            name = str(other) if other.port else other.host
            try:
                await overrides.ask(connection, *DRAIN.words({"machine": name, "plan": True}))
            except NoAnswer:
                continue
            return name
        raise
    return word
