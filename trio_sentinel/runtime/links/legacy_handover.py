"""Stops the writers of a master that does not know FAILOVER, and makes it a replica before anybody can write again.

Redis before 6.2 can only pause all clients. What they send meanwhile is carried out when the pause ends, in an order
that cannot be controlled: a write could come before the command to become a replica, and would be lost. So two
connections are needed:

1. The *waiter* waits in WAIT, with the order behind it.
2. The *pauser* monitors the server. Servers take such a client for a replica and never pause it. It pauses all others,
   asks how far the master has written, and ends the waiting when the candidate has all of that.

Nothing can end such a pause before its time, but it can be made longer. So it is short, and the pauser repeats it. With
the end of the waiting it pauses once more: what clients have written if it was late still reaches the candidate.

Clients that were waiting in a command come first when the pause ends. Should that fail, the model sees it: the master
says how far it had written when it became a replica.

Cancellation needs no cleanup at the server: the pause is no longer repeated, and runs out within its few milliseconds.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeGuard

import trio
from attrs import define, field

from trio_sentinel.interfaces import Model
from trio_sentinel.model.inputs import MasterStopped, PauseAnswered
from trio_sentinel.model.values import Millis, Role, ServerLink
from trio_sentinel.runtime.links.conversation import Conversation, ConversationError
from trio_sentinel.wire import readings
from trio_sentinel.wire.replies import ErrorReply, Reply

REPEAT_S: Final = 0.005
"""How often a pause is repeated."""
LAST_PAUSE: Final = ("CLIENT", "PAUSE", "4")
NUDGE_S: Final = 0.002
"""Redis 6.0 looks at the clock when it gets a command: the pause ends as soon as its time is over."""
BUSY: Final = (
    "local t = redis.call('TIME') local e = t[1] * 1000000 + t[2] + 110000 "
    "repeat t = redis.call('TIME') until t[1] * 1000000 + t[2] > e"
)
"""Redis 5 looks at the clock ten times a second, and forgets who came first if it has time before that. This script
takes the time away: everybody is waiting anyway."""
MOST_S: Final = 3.0
"""Everything is closed after this time, whatever the model says: far more than it needs."""


@define(eq=False, repr=False)
class LegacyHandover:
    """One handover of a master that does not know FAILOVER. Reports PauseAnswered and MasterStopped to the model."""

    _model: Model
    _link: ServerLink
    _pause_ms: Millis
    _new_master: tuple[str, str] | None = field(init=False, default=None)
    _until_repeat: trio.CancelScope = field(init=False, factory=trio.CancelScope)

    def demote(self, host: str, port: int) -> None:
        """The candidate has caught up: make the master its replica."""
        self._new_master = host, str(port)
        self._until_repeat.cancel()

    async def run(self, connect: Callable[[], Conversation]) -> None:
        """Pause all clients until `demote` is called, then make the master a replica before they continue."""
        with trio.move_on_after(MOST_S):
            try:
                async with connect() as waiter, connect() as pauser:
                    await waiter.send(("CLIENT", "ID"), ("WAIT", "1000000", "0"))
                    waiter_id = await waiter.reply()
                    if not isinstance(waiter_id, int):
                        raise ConversationError("CLIENT ID was refused")
                    new_master, is_redis5 = await self._pause_until_demoted(waiter, pauser)
                    # No CONFIG REWRITE here: all replies would wait for the disk.
                    await waiter.send(("SLAVEOF", *new_master), ("INFO",))
                    busy = (("EVAL", BUSY, "0"),) if is_redis5 else ()
                    await pauser.send(LAST_PAUSE, *busy, ("CLIENT", "UNBLOCK", str(waiter_id)))
                    offset = await _await_demotion(waiter, pauser)
            except ConversationError:
                demoting = self._new_master is not None
                self._model.hear(MasterStopped(self._link, None) if demoting else PauseAnswered(self._link, False))
            else:
                self._model.hear(MasterStopped(self._link, offset))

    async def _pause_until_demoted(self, waiter: Conversation, pauser: Conversation) -> tuple[tuple[str, str], bool]:
        """Repeat the pause, and report how far the master has written. Returns the address of the new master, and
        whether the old one is Redis 5."""
        offset: int | None = None
        is_redis5 = info_in_flight = False
        await pauser.send(("MONITOR",))
        while self._new_master is None:
            waiter.raise_if_lost()
            await pauser.send(("CLIENT", "PAUSE", str(self._pause_ms)), *(() if info_in_flight else (("INFO",),)))
            info_in_flight = True
            with trio.move_on_after(REPEAT_S) as self._until_repeat:
                while True:
                    reply = await pauser.reply()  # or a command that MONITOR shows
                    if isinstance(reply, ErrorReply):
                        raise ConversationError("the pause was refused")
                    if _is_info(reply):
                        is_redis5, info_in_flight = b"\nredis_version:5." in reply, False
                        written = readings.info(reply).written_offset
                        if written != offset:  # at first, and when a pause was repeated too late
                            offset = written
                            self._model.hear(PauseAnswered(self._link, True, offset))
        return self._new_master, is_redis5


async def _await_demotion(waiter: Conversation, pauser: Conversation) -> int | None:
    """How far the master had written when it became a replica; None if it is still a master."""
    while True:
        await pauser.send(("PING",))
        with trio.move_on_after(NUDGE_S):
            while not _is_info(reply := await waiter.reply()):
                pass
            reading = readings.info(reply)
            return reading.repl_offset if reading.role is Role.REPLICA else None


def _is_info(reply: Reply) -> TypeGuard[bytes]:
    return isinstance(reply, bytes) and reply.startswith(b"#")
