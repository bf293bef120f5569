"""The switchovers that a client waits for. Each is answered once, when it is over: the state needs nothing of this."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model import events as e
from trio_sentinel.model.effects import Answer, Moved
from trio_sentinel.model.inputs import SwitchoverAsked
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.reasons.reason import Reason, length
from trio_sentinel.model.servers import relays
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Switchover
from trio_sentinel.model.values import Address, Millis

GIVEN_UP: dict[e.Abort, str] = {
    e.Abort.NOT_ELECTED: "too few sentinels voted for it",
    e.Abort.NO_GOOD_REPLICA: "the replica can no longer take over",
    e.Abort.REPLICA_TIMEOUT: "the replica did not become the master in time",
    e.Abort.MASTER_TIMEOUT: "the master did not hand over in time",
    e.Abort.BY_OPERATOR: "it was cancelled by SENTINEL RESET or REMOVE",
}
"""Why a switchover was aborted."""
FOLLOWING_MS = 5000
"""The other replicas usually follow within a second. The answer waits for them no longer than this."""

AGAIN_MS = 500
"""A switchover is retried after this time: the replicas must connect to the old master again."""
LEAST_MS = 2000
"""With less time left it is not."""


class _Move(Struct, eq=False):
    """One switchover in flight."""

    asked: SwitchoverAsked
    old: Address
    began_ms: Millis
    paused_at_ms: Millis | None = None
    paused_ms: Millis = 0
    held_ms: Millis = 0
    """How long writers were paused in attempts that were aborted."""
    risks: tuple[Reason, ...] = ()
    new: Address | None = None
    """From when clients are sent there."""
    released_at_ms: Millis = 0
    order: Switchover | None = None
    again_at_ms: Millis | None = None
    """When it is retried, because something was late."""


class Switchovers:
    """The moves of one engine, by the name of the master."""

    def __init__(self, s: Situation) -> None:
        self._s = s
        self._moves: dict[str, _Move] = {}

    def begin(self, asked: SwitchoverAsked, *, deferred: Switchover | None = None) -> Iterator[Answer]:
        """The order was accepted. It replaces one that waits for its retry. One that is `deferred` has no attempt yet,
        because another sentinel leads one that may fulfil it."""
        if (earlier := self._moves.get(asked.name)) is not None:
            yield self._fail(asked.name, earlier, "a later request has replaced it. For details: trio-sentinel status")
        old = self._s.state.masters[asked.name].address
        order, again_at_ms = (self._order(asked.name), None) if deferred is None else (deferred, self._s.now_ms)
        self._moves[asked.name] = _Move(asked, self._shown(old), self._s.now_ms, order=order, again_at_ms=again_at_ms)

    def _order(self, name: str) -> Switchover | None:
        running = self._s.state.masters[name].failover
        return None if running is None else running.order

    def take_late(self) -> Iterator[tuple[SwitchoverAsked, Switchover]]:
        """What must be ordered again now, with the last order."""
        for name, move in tuple(self._moves.items()):
            if move.again_at_ms is not None and self._s.now_ms >= self._again_at_ms(name, move):
                move.again_at_ms = None
                assert move.order is not None
                yield move.asked, move.order
                move.order = self._order(name) if name in self._s.state.masters else None

    def _again_at_ms(self, name: str, move: _Move) -> Millis:
        """When a switchover is retried. One that another sentinel leads is left time to succeed, and to be heard of."""
        assert move.again_at_ms is not None and move.order is not None
        master = self._s.state.masters[name]
        at_ms = max(move.again_at_ms, candidacy.next_attempt_at_ms(self._s, master))
        return min(at_ms, move.order.until_ms - LEAST_MS)

    def due_ms(self) -> Millis:
        """When to look again."""
        if not self._moves:
            return NEVER_MS  # nearly always, and this is asked after each input
        waiting = ((name, move) for name, move in self._moves.items() if move.again_at_ms is not None)
        return min((self._again_at_ms(name, move) for name, move in waiting), default=NEVER_MS)

    def refused(self, name: str, why: str) -> Iterator[Answer]:
        """It cannot be retried."""
        yield self._fail(name, self._moves[name], f"{why}. {self._what_holds(name)}")

    def hear(self, name: str | None, event: Any) -> Iterator[Answer]:
        """What an event means for the client that waits."""
        move = self._moves.get(name) if name is not None else None
        if name is None or move is None:
            return
        if isinstance(event, e.FailoverAborted) and move.paused_at_ms is not None:
            move.held_ms, move.paused_at_ms = move.held_ms + event.at_ms - move.paused_at_ms, None
        match event:
            case e.FailoverStarted() if move.again_at_ms is not None and not move.asked.rescue:
                # It is not the retry, so its result must not be reported as a switchover without loss.
                yield self._fail(name, move, "another failover or a later request has replaced it")
            case e.PromotionSent():
                move.risks = self._risks(name, event)
            case e.WritersPaused():
                move.paused_at_ms = move.paused_at_ms or event.at_ms
            case e.PromotionPublished():
                move.new = Address(event.replica.host, event.replica.port)
                move.released_at_ms = event.at_ms
                move.paused_ms = move.held_ms + event.at_ms - (move.paused_at_ms or event.at_ms)
            case e.MasterReinstated():
                yield self._fulfilled(name, move, move.old)
            case e.MasterSwitched() if event.by is None:
                move.new = move.new or self._shown(event.new)
                yield self._end(name, move, follow=True)
            case e.MasterSwitched():
                at = Address(event.announced_new_host, event.new.port)
                if move.asked.to is None or self._s.state.same_address(move.asked.to, event.new):
                    yield self._fulfilled(name, move, at)
                else:
                    yield self._fail(name, move, f"another sentinel promoted {at} in the meantime")
            case e.FailoverAborted(unpause=e.Unpause.RESTORE) if self._has_time(move):
                assert move.order is not None
                move.order = replace(move.order, attempt=move.order.attempt + 1)
                move.again_at_ms = event.at_ms + AGAIN_MS
            case e.FailoverAborted(reason=e.Abort.NOT_ELECTED, retry_at_ms=int()) if self._has_time(move):
                move.again_at_ms = event.retry_at_ms
            case e.FailoverAborted():
                why = GIVEN_UP[event.reason] + (f" ({event.why})" if event.why else "")
                yield self._fail(name, move, f"{why}. {self._writers(move, event)}{self._what_holds(name)}")
            case e.MasterReset() | e.MasterRemoved():
                yield self._fail(name, move, GIVEN_UP[e.Abort.BY_OPERATOR])
            case _:
                pass

    def check(self) -> Iterator[Answer]:
        """Answer for the moves whose replicas take long to follow the new master."""
        for name, move in tuple(self._moves.items()):
            if move.new is not None and self._s.now_ms - move.released_at_ms > FOLLOWING_MS:
                yield self._end(name, move, follow=False)

    def _risks(self, name: str, sent: e.PromotionSent) -> tuple[Reason, ...]:
        """Why the server that is being promoted may lose data, although it has the whole replication stream."""
        s, master = self._s, self._s.state.masters[name]
        missing = comparison.missing_keys(s, master, sent.address) if sent.caught_up and sent.handover_ms else None
        return (*comparison.risks(s, master, sent.address), *filter(None, [missing]))

    def _writers(self, move: _Move, aborted: e.FailoverAborted) -> str:
        if move.held_ms:
            return f"Writes were paused for {length(move.held_ms)}. "
        return "Writes were not paused. " if aborted.reason is e.Abort.MASTER_TIMEOUT else ""

    def _has_time(self, move: _Move) -> bool:
        return move.order is not None and self._s.now_ms + LEAST_MS < move.order.until_ms

    def _shown(self, address: Address) -> Address:
        return Address(self._s.state.announced_host(address.host), address.port)

    def _end(self, name: str, move: _Move, *, follow: bool) -> Answer:
        del self._moves[name]
        assert move.new is not None
        took_ms = (move.released_at_ms or self._s.now_ms) - move.began_ms
        master = self._s.state.masters.get(name)
        relay = None if master is None else relays.problem(self._s, master, master.current_address)
        moved = Moved(
            old=move.old,
            new=move.new,
            paused_ms=move.paused_ms,
            took_ms=took_ms,
            follow=follow,
            risks=move.risks,
            warnings=() if relay is None else (relay,),
        )
        return Answer(move.asked.request, None, moved=moved)

    def _fulfilled(self, name: str, move: _Move, at: Address) -> Answer:
        """The same switchover was requested elsewhere and is done, or a rescue has kept the master."""
        del self._moves[name]
        return Answer(move.asked.request, None, moved=Moved(old=at, new=at, paused_ms=0, took_ms=0, follow=True))

    def _what_holds(self, name: str) -> str:
        old, master = self._moves[name].old, self._s.state.masters.get(name)
        if master is not None and master.s_down:
            return f"{old} is down. For details: trio-sentinel status"
        return f"{old} is still the master"

    def _fail(self, name: str, move: _Move, why: str) -> Answer:
        del self._moves[name]
        what = "rescue" if move.asked.rescue else "switchover"
        return Answer(move.asked.request, f"GIVENUP The {what} was aborted: {why}")
