"""Checks whether a server would accept the commands of a failover, without changing anything there.

After MULTI a server checks the name and the permissions of each command, and executes none before EXEC. That never
comes: the connection is closed. It is a separate connection, because a user without permission for EXEC would stay in
the transaction."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.interfaces import Model
from trio_sentinel.model.inputs import OrdersTried
from trio_sentinel.model.observations import is_about, is_login_error
from trio_sentinel.model.values import ServerLink
from trio_sentinel.runtime.links.conversation import Conversation, ConversationError, deadline_s
from trio_sentinel.wire import readings
from trio_sentinel.wire.replies import ErrorReply
from trio_sentinel.wire.server_commands import TRIED

CHECK_S: Final = 2.0
"""The shortest time between two checks of a server that has not passed."""
BEGIN: Final = (("MULTI",), ("PING",), ("EXEC",), ("MULTI",), ("PING",))
"""A whole transaction, which does nothing, and the beginning of the one that never ends."""


async def check_permissions(model: Model, link: ServerLink, server: Conversation) -> None:
    """Report OrdersTried to the model, or nothing if the server neither accepts nor denies the commands."""
    again_at = trio.current_time() + CHECK_S
    with trio.move_on_after(deadline_s(model, link)), suppress(ConversationError):
        denied = await _find_denials(model, link, server)
        if denied is not None:
            model.hear(OrdersTried(link, denied))
        if denied == ():
            return
    await trio.sleep_until(again_at)  # the model asks again with each INFO; no second check starts while this one runs


async def _find_denials(model: Model, link: ServerLink, server: Conversation) -> tuple[str, ...] | None:
    """The errors with which the server denies commands; None if the check was inconclusive."""
    async with server:
        await server.send(*BEGIN)
        replies = await server.replies(len(BEGIN))
        in_transaction = replies[-1] == b"QUEUED"
        if in_transaction:
            await server.send(*TRIED)
            replies += await server.replies(len(TRIED))
    settings = model.state.masters[link.master].settings
    denials = [readings.denial(reply) for reply in replies if isinstance(reply, ErrorReply)]
    denied = tuple(dict.fromkeys(settings.with_usual_names(text) for text in denials if text is not None))
    if any(map(is_login_error, denied)) or not (denied or in_transaction):
        return None
    if any(is_about(error, "multi") for error in denied):
        return ()  # it executes each command by itself, so none can be checked
    return denied
