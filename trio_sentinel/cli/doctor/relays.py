"""Tries the relays that ``serve`` runs next to the servers."""

from __future__ import annotations

from collections.abc import Sequence

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, at_once, open_connection
from trio_sentinel.model.diagnosis.preflight import Finding, Server, finding
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.servers import relay_note
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.model.values import Address
from trio_sentinel.serve.machine import is_taken
from trio_sentinel.wire import barrier
from trio_sentinel.wire.replies import ErrorText


async def about_relays(master: str, servers: Sequence[Server], extras: ExtraSettings, access: Access) -> list[Finding]:
    """Whether clients of the relay could use each server as their master, and would keep their writes."""
    ports = {one.address: relay_note.port_in(one.config) for one in servers if one.config is not None}
    if not extras.confirmations(master):
        return [finding("problem", master, because(Code.RELAY_NOT_DURABLE))] if any(ports.values()) else []
    if not any(ports.values()):
        is_exposed = bool(ports) and not extras.detect.wait_for_fence
        return [finding("ok", master, because(Code.NO_FENCE_WAIT))] if is_exposed else []

    async def check(server: Server) -> Finding | None:
        if (port := ports[server.address]) is None:
            return finding("warning", server.address, because(Code.NO_RELAY))
        relay = Address(server.address.host, port)
        if not await is_taken(relay):
            return finding("warning", relay, because(Code.RELAY_UNREACHABLE))
        return await _try_master(server.address, relay, access) if server.is_master else None

    return [one for one in await at_once(check, [one for one in servers if one.address in ports]) if one is not None]


async def _try_master(server: Address, relay: Address, access: Access) -> Finding:
    """The permission is checked in a transaction that never runs, because the command would stall the clients."""
    try:
        async with open_connection(relay, access, resp3=False, longest=FOUND_SERVER) as connection:
            *_, queued = await connection.ask_all([("MULTI",), ("SPUBLISH", barrier.DRAIN_CHANNEL, "")])
    except NoAnswer:
        return finding("problem", relay, because(Code.RELAY_REFUSES, server=server, rules=barrier.RELAY_NEEDS))
    if isinstance(queued, ErrorText) and queued.text.startswith("NOPERM"):
        user = access.user or "default"
        return finding("warning", server, because(Code.RELAY_NOT_DRAINED, user=user, rules=barrier.SENTINEL_NEEDS))
    return finding("ok", relay, because(Code.RELAY_READY))
