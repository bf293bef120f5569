"""Checks that a replica accepts a new connection, before a switchover depends on that."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import trio

from trio_sentinel.interfaces import Model
from trio_sentinel.model.inputs import ConnectionTried
from trio_sentinel.model.servers.connectivity import TRIAL_GAP_MS, TRIAL_MS
from trio_sentinel.model.values import ServerLink
from trio_sentinel.runtime.links.conversation import Conversation, ConversationError


async def try_connections(model: Model, link: ServerLink, connect: Callable[[], Conversation]) -> None:
    """Report ConnectionTried for each attempt, until one succeeds. A slow handshake gets more time in the next one."""
    limit_s = TRIAL_MS / 1000
    while True:
        server = connect()
        with trio.move_on_after(limit_s) as attempt, suppress(ConversationError):
            async with server:
                await server.send(("PING",))
                await server.reply()
        model.hear(ConnectionTried(link, server.has_connected))
        if server.has_connected:
            return
        limit_s *= 2 if attempt.cancelled_caught else 1
        await trio.sleep(TRIAL_GAP_MS / 1000)
