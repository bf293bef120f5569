"""Makes the target of a switchover acknowledge its offset immediately, instead of once a second.

The master hands over only to a replica that has acknowledged everything. It cannot ask for that while writes are
paused, so the leader does. REPLCONF GETACK gets a reply only if it is refused, and therefore has its own connection.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.runtime.links.conversation import Conversation, ConversationError
from trio_sentinel.wire.replies import ErrorReply

AGAIN_S: Final = 0.002
"""The request is repeated, because the master's PINGs raise its offset even during the pause."""
SLOWDOWN: Final = 20
"""The interval grows to this fraction of the time that has passed."""


async def request_acknowledgements(replica: Conversation, for_s: float) -> None:
    """Return when the promotion has closed the connection. If the command is refused, the switchover takes longer."""
    began = trio.current_time()
    with trio.move_on_after(for_s), suppress(ConversationError):
        async with replica:
            while True:
                await replica.send(("REPLCONF", "GETACK", "*"), ("PING",))
                if isinstance(await replica.reply(), ErrorReply):
                    return
                await trio.sleep(max(AGAIN_S, (trio.current_time() - began) / SLOWDOWN))
