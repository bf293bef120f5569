"""Lets a master's relay deliver its held replies before a switchover pauses writes (``serve/relay/term.py``)."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.runtime.links.conversation import Conversation, ConversationError
from trio_sentinel.wire.barrier import DRAIN_CHANNEL, DRAIN_S

AGAIN_S: Final = 0.002


async def drain_relay(server: Conversation) -> None:
    """Return once the relay has unsubscribed. The switchover goes ahead in any case: a dropped reply loses no write."""
    with trio.move_on_after(DRAIN_S), suppress(ConversationError):
        async with server:
            while True:
                await server.send(("SPUBLISH", DRAIN_CHANNEL, ""))
                subscribers = await server.reply()
                if not isinstance(subscribers, int) or not subscribers:
                    return
                await trio.sleep(AGAIN_S)
