"""Reads the ACL users of a server. The reply may be long, so it does not use the connection that monitors."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import trio
from msgspec.structs import replace

from trio_sentinel.interfaces import Model
from trio_sentinel.model.inputs import ConnectionTried, UsersHeard
from trio_sentinel.model.values import ServerLink
from trio_sentinel.runtime.links.conversation import Conversation, ConversationError, deadline_s
from trio_sentinel.wire.replies import LINK, ErrorReply
from trio_sentinel.wire.server_users import MAX_USERS, read_users

LIMITS: Final = replace(LINK, elements=MAX_USERS)


async def list_users(model: Model, link: ServerLink, server: Conversation) -> None:
    """Report ConnectionTried to the model. UsersHeard follows if the server lists its users, or denies that."""
    reply = None
    with trio.move_on_after(deadline_s(model, link)), suppress(ConversationError):
        async with server:
            server.accept(LIMITS)
            await server.send(("ACL", "LIST"))
            reply = await server.reply()
    model.hear(ConnectionTried(link, server.has_connected))
    if isinstance(reply, list):
        model.hear(UsersHeard(link, read_users(line for line in reply if isinstance(line, bytes))))
    elif isinstance(reply, ErrorReply) and reply.text.startswith(b"NOPERM"):
        model.hear(UsersHeard(link, None))
