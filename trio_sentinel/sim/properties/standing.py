"""All sentinels obey the overrides of operators: properties 39 to 41.

It is read from the orders that a sentinel has taken, and not from the rules that obey them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.records.override_kinds import Drain, Forget, Pause, StandingOrder, What
from trio_sentinel.model.state import FailoverMode, SentinelState
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.sim.properties.broken import require

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster
    from trio_sentinel.sim.fast.sentinel import SimSentinel


COUNTED_MS: Final = 3000
"""By then the sentinels have read the position of a restarted server."""


class Orders:
    """The overrides of one cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.told: dict[RunId, set[StandingOrder]] = {}
        """What each sentinel has said that it knows."""
        self.dead: dict[What, int] = {}
        """The processes that were dead when they were to be forgotten, with the number of the life that had ended."""

    def check(self, sentinel: SimSentinel, state: SentinelState, heard: Any, event: e.Event) -> None:
        """Check one event with the state before it."""
        if isinstance(event, e.StandingOrderTaken) and isinstance(event.known.order.what, Forget):
            self._note_death(event.known.order.what)
        if not state.standing:
            return
        now_ms = sentinel.clock_ms()
        match event:
            case e.FailoverStarted(mode=FailoverMode.AUTOMATIC):
                paused = _pause_of(state, event.subject.master, now_ms)
                require(
                    paused is None, 39, f"{sentinel.name} starts an election despite a pause: {paused and paused.what}"
                )
            case e.LeaderElected():
                running = state.masters[event.subject.master].failover
                automatic = running is not None and running.mode is FailoverMode.AUTOMATIC
                paused = _pause_of(state, event.subject.master, now_ms) if automatic else None
                require(paused is None, 39, f"{sentinel.name} is elected despite a pause: {paused and paused.what}")
            case e.VoteCast() if event.candidate != state.my_id and isinstance(heard, i.OpinionAsked):
                pauses = _pauses_of(state, event.subject.master, now_ms)
                knows = not pauses or not self.told.get(event.candidate, set()).isdisjoint(pauses)
                require(knows, 39, f"{sentinel.name} votes for {event.candidate}, which is unaware of the pause")
            case e.ReplicaSelected():
                drained = is_drained(state, event.address, now_ms) and not self._is_needed(sentinel, event)
                require(not drained, 41, f"{sentinel.name} selects {event.address}, which is being drained")
            case e.ReplicaFound():
                for what in _forgotten(state, event.subject.master, now_ms):
                    require(what.replica != event.address, 40, f"{sentinel.name} rediscovers {event.address}: {what}")
            case e.PeerFound():
                for what in _forgotten(state, event.subject.master, now_ms):
                    require(what.sentinel != event.run_id, 40, f"{sentinel.name} rediscovers {event.run_id}: {what}")
            case e.StandingOrderEnded() if not _is_told(heard, event.known.order):
                ended = event.known.order.what
                life = self._life(ended) if isinstance(ended, Forget) else None
                alive = life is None or self.dead.get(ended) != life
                require(alive, 40, f"{sentinel.name} treats a dead member as alive: {ended}")
            case _:
                pass

    def _is_needed(self, leader: SimSentinel, event: e.ReplicaSelected) -> bool:
        """Whether durable mode has no other replica with the whole stream that it could promote. No sentinel can know
        whether the missing end of a stream has writes, or only markers and PINGs. Nor can it know yet that a
        server which has only just restarted has all that a running one has."""
        cluster, name = self.cluster, event.subject.master
        chosen, state = cluster.servers.get(event.address), leader.engine.state
        if chosen is None or not cluster.extras.confirmations(name):
            return False
        others = (cluster.servers.get(one) for one in state.masters[name].replicas)
        return not any(
            one is not None
            and (one.runs and one.obeys and one.priority != 0 and one.data.contains(chosen.data))
            and one.data.markers >= chosen.data.markers
            and (one.replid != chosen.replid or one.stream.offset >= chosen.stream.offset)
            and (one.life == 1 or cluster.world.now_ms - one.started_at_ms > COUNTED_MS)
            and cluster.network.is_clear(leader.address.host, one.address.host)
            and not is_drained(state, one.address, leader.clock_ms())
            for one in others
        )

    def _note_death(self, what: Forget) -> None:
        life = self._life(what)
        if life is None:
            self.dead.pop(what, None)
        else:
            self.dead.setdefault(what, life)

    def _life(self, what: Forget) -> int | None:
        """The number of the life that has ended; None for a process that lives or cannot be found."""
        process: Any = None
        if what.replica is not None:
            process = self.cluster.network.processes.get(what.replica)
        elif what.sentinel is not None:
            found = (one for one in self.cluster.sentinels.values() if one.own_id == what.sentinel)
            process = next(found, None)
        return None if process is None or process.up else process.life


def _is_told(heard: Any, ended: StandingOrder) -> bool:
    """Whether an operator or another sentinel reports that an override has ended. A sentinel may also detect that by
    itself, even at the moment when it hears of the override."""
    if isinstance(heard, i.StandingOrdersHeard):
        return ended in heard.orders
    return isinstance(heard, i.StandingOrderEndAsked)


def _active_overrides(state: SentinelState, now_ms: int) -> dict[What, StandingOrder]:
    return {what: one.order for what, one in state.standing.items() if not one.order.over and one.ends_at_ms > now_ms}


def _pause_of(state: SentinelState, master: str, now_ms: int) -> StandingOrder | None:
    return next(iter(_pauses_of(state, master, now_ms)), None)


def _pauses_of(state: SentinelState, master: str, now_ms: int) -> list[StandingOrder]:
    """Those for this master, and those for all."""
    orders = _active_overrides(state, now_ms)
    return [order for what, order in orders.items() if isinstance(what, Pause) and what.master in (None, master)]


def is_drained(state: SentinelState, address: Address, now_ms: int) -> bool:
    """Whether a sentinel knows that a server is about to stop."""
    drains = (what for what in _active_overrides(state, now_ms) if isinstance(what, Drain))
    return any(what.port in (0, address.port) and what.host == address.host for what in drains)


def _forgotten(state: SentinelState, master: str, now_ms: int) -> list[Forget]:
    return [what for what in _active_overrides(state, now_ms) if isinstance(what, Forget) and what.master == master]


def is_paused(sentinel: SimSentinel, master: str) -> bool:
    """Whether a sentinel knows that nothing may replace a master."""
    return _pause_of(sentinel.engine.state, master, sentinel.clock_ms()) is not None
