"""Probes a server's relay over a new connection, because a firewall may still pass an old one."""

from __future__ import annotations

import trio

from trio_sentinel.interfaces import Model
from trio_sentinel.model.inputs import RelayProbed
from trio_sentinel.model.servers.relays import FAILING_MS
from trio_sentinel.model.values import RelayAnswer, ServerLink
from trio_sentinel.runtime.links.conversation import Conversation, ConversationError
from trio_sentinel.wire.relay_probe import IN_USE, REQUEST, answer_in


async def probe_relay(model: Model, link: ServerLink, relay: Conversation) -> None:
    """Report RelayProbed to the model."""
    answer, reply = None, b""
    try:
        with trio.move_on_after(FAILING_MS / 1000):
            async with relay:
                await relay.send_bytes(REQUEST)
                answer = answer_in(reply := await relay.receive_bytes())
    except ConversationError:
        answer = RelayAnswer.OTHER
    answer = (answer or RelayAnswer.SILENT) if relay.has_connected else RelayAnswer.UNREACHABLE
    model.hear(RelayProbed(link, answer, is_in_use=reply == IN_USE))
