"""The orders to drain a machine whose sender waits until it may stop. Each is answered once: the state needs nothing of
this."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from trio_sentinel.model.decide.switchover import switchover_blockers
from trio_sentinel.model.effects import Answer
from trio_sentinel.model.inputs import StandingOrderAsked
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.reasons.refusals import Refusal
from trio_sentinel.model.records.override_kinds import Drain, What
from trio_sentinel.model.servers.overrides import active, is_moving_to, is_on
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis

LOOK_MS: Final = 50
QUIET_MS: Final = 1000
"""When several machines are about to stop, a leader that does not know of all orders yet may just be moving a master to
one of them. So the machine may stop when all other sentinels know the order. One that is down, or a stock one, never
says so: then no master must have been there for this long."""


OVER: Final = "GIVENUP The drain has ended: it was cancelled with RETURN, or a server on the host restarted"


class _Waiting(Struct):
    asked: StandingOrderAsked
    until_ms: Millis
    empty_since_ms: Millis


class Drains:
    """Those who wait at one engine."""

    def __init__(self, s: Situation) -> None:
        self._s = s
        self._waiting: list[_Waiting] = []

    def begin(self, asked: StandingOrderAsked, asked_at_ms: Millis) -> None:
        """The drain was accepted, and this sentinel is not in a minority."""
        self._waiting.append(_Waiting(asked, asked_at_ms + asked.wait_ms, self._s.now_ms))

    def check(self) -> Iterator[Answer]:
        """Answer those whose machine may stop, or whose time is over."""
        for one in tuple(self._waiting):
            if active(self._s, one.asked.what) is None:
                self._waiting.remove(one)
                yield Answer(one.asked.request, OVER)
                continue
            there = next(self._still_there(one), None)
            if there is not None:
                one.empty_since_ms = self._s.now_ms
            is_safe = there is None and self._s.now_ms >= one.empty_since_ms + self._quiet_ms(one)
            if is_safe or self._s.now_ms >= one.until_ms:
                self._waiting.remove(one)
                yield Answer(one.asked.request, None if there is None else self._why(there))

    def give_up(self, what: What) -> Iterator[Answer]:
        """The order could not be saved."""
        for one in tuple(self._waiting):
            if one.asked.what == what:
                self._waiting.remove(one)
                yield Answer(one.asked.request, Refusal.NOT_SAVED.value)

    def due_ms(self) -> Millis:
        """When to look again."""
        return self._s.now_ms + LOOK_MS if self._waiting else NEVER_MS

    def _still_there(self, one: _Waiting) -> Iterator[Master]:
        s, what = self._s, one.asked.what
        assert isinstance(what, Drain)
        masters = s.state.masters.values()
        return (one for one in masters if is_on(s, one.current_address, what) or is_moving_to(s, one, what))

    def _quiet_ms(self, one: _Waiting) -> Millis:
        """For how long no master must have been there."""
        order, peers = self._s.state.standing[one.asked.what].order, self._s.observations.peers.values()
        late = [peer for peer in peers if order not in (peer.knows or ())]
        if any(peer.command.open and peer.knows is not None for peer in late):
            return NEVER_MS  # it is about to say so
        return QUIET_MS if late else 0

    def _why(self, master: Master) -> str:
        reason = next(switchover_blockers(self._s, master, None), None)
        return f"GIVENUP The master {master.name} is still on the host" + ("" if reason is None else f". {reason.text}")
