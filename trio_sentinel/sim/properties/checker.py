"""Checks the safety properties of protocol/safety-properties.md at every event and effect of a run.

Rules for this file and for the others in this folder:

1. A check uses what it observed itself: replies that were sent, files as the worst power failure would leave them, and
   the state that results from the events. It never calls the rules of the model that it checks.
2. Each violation names its property. A condition of a property is written where the property is checked.
"""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Final

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.evolve import evolve
from trio_sentinel.model.replay import NOT_YET
from trio_sentinel.model.values import RunId
from trio_sentinel.sim.properties import coverage, detection, failovers, messages, single_events, strangers, votes
from trio_sentinel.sim.properties.availability import Availability
from trio_sentinel.sim.properties.broken import SHARED_ID, abstain, has_continued, require
from trio_sentinel.sim.properties.deadlines import ENDS, Deadlines
from trio_sentinel.sim.properties.operator_requests import OPERATOR_REQUESTS
from trio_sentinel.sim.properties.records import History, ReplayedSentinel
from trio_sentinel.sim.properties.server_commands import DECISIONS
from trio_sentinel.sim.properties.standing import Orders

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster
    from trio_sentinel.sim.fast.sentinel import SimSentinel

COMPARE_EVERY = 100
"""After this many events, and when a process ends, the state that results from them is compared with that of the
engine."""

RULES: Final = votes.RULES | detection.RULES | failovers.RULES | messages.RULES
ADDRESS_CHANGES: Final = frozenset({e.MasterMonitored, e.MasterSwitched})
"""Events that may change the configured address of a master."""
VOTERS_LEAVE: Final = frozenset({e.MasterReset, e.MasterRemoved, e.PeerEvicted, e.PeerForgotten})
"""Property 27: only these events may remove voters, because with fewer voters a majority is smaller."""


class Checker:
    """The safety properties of one cluster: every event and effect of its sentinels is checked here."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.history = History(cluster)
        self.hash = hashlib.blake2b(digest_size=16)
        """Of all events, the kinds of all effects and, in the full simulation, all bytes on the network."""
        self.replays: dict[SimSentinel, ReplayedSentinel] = {}
        self.deadlines = Deadlines(cluster)
        self.availability = Availability(cluster)
        self.orders = Orders(cluster)

    # ------------------------------------------------------------ start and end of a process

    def started(self, sentinel: SimSentinel) -> None:
        """A process starts with its file."""
        my_id = sentinel.disk.my_id or NOT_YET
        self.replays[sentinel] = ReplayedSentinel(my_id)
        if my_id not in self.history.duplicate_ids:
            messages.restarted(self.history, sentinel, my_id)
        else:
            for number in (1, 4, 15, "durable"):
                abstain(number, SHARED_ID)

    def ended(self, sentinel: SimSentinel) -> None:
        """A process ends, or the run is over."""
        self._compare(sentinel, self.replays[sentinel])
        coverage.count_end(self.cluster.coverage, self.replays[sentinel].state)

    def _compare(self, sentinel: SimSentinel, replayed: ReplayedSentinel) -> None:
        replayed.compared = replayed.events
        same = replayed.state == sentinel.engine.state
        require(same, "replay", f"{sentinel.name}: replaying its events does not reproduce the engine's state")

    # ------------------------------------------------------------ events

    def add_to_hash(self, sentinel: SimSentinel, event: e.Event) -> None:
        self.hash.update(f"{self.cluster.world.now_ms} {sentinel.name} {event}\n".encode())

    def add_effect_to_hash(self, sentinel: SimSentinel, effect: fx.Effect) -> None:
        self.hash.update(f"{self.cluster.world.now_ms} {sentinel.name} {type(effect).__name__}\n".encode())

    def events(self, sentinel: SimSentinel, events: tuple[e.Event, ...]) -> None:
        """Check the events of one turn."""
        try:
            self._check_turn(sentinel, events)
        except Exception:
            if not has_continued():
                raise

    def _check_turn(self, sentinel: SimSentinel, events: tuple[e.Event, ...]) -> None:
        replayed, heard = self.replays[sentinel], sentinel.current_input
        if type(heard) in OPERATOR_REQUESTS:
            replayed.requests.decided(self.history.identities[replayed.my_id].acknowledged, heard)
        single_events.unknown_changes_nothing(sentinel.name, replayed.state, heard, events)
        if self.cluster.network.proven:
            strangers.changes_nothing(sentinel.name, heard, events)
            for event in events:
                strangers.is_not_made_up(sentinel.name, event)
        for event in events:
            self.add_to_hash(sentinel, event)
            self._check(sentinel, replayed, event)
            self.orders.check(sentinel, replayed.state, heard, event)
            age_ms = self.cluster.world.now_ms - sentinel.started_at_ms
            self.cluster.coverage.update(coverage.interesting(replayed.state, event, age_ms))
            before, known = len(replayed.state.masters), _peers_of(replayed, event)
            evolve(replayed.state, event)
            self._check_after(sentinel, replayed, event)
            lost = known - _peers_of(replayed, event)
            fewer = not lost or type(event) in VOTERS_LEAVE
            require(fewer, 27, f"{sentinel.name} removes the voters {lost} at {type(event).__name__}")
            if before == 0 or type(event) is e.SentinelRestored:
                replayed.my_id = replayed.state.my_id
        replayed.events += len(events)
        if not single_events.TOLD_ANEW.isdisjoint(map(type, events)):
            single_events.told_to_clients(sentinel.name, replayed.state, sentinel.engine.state)
        if replayed.events - replayed.compared >= COMPARE_EVERY:
            self._compare(sentinel, replayed)

    def _check(self, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.Event) -> None:
        """Check one event with the state before it."""
        kind = type(event)
        if (rule := RULES.get(kind)) is not None:
            rule(self.history, sentinel, replayed, event)
        single_events.check_before(sentinel.name, replayed.state, event)
        if kind in DECISIONS:
            replayed.explained.decided(replayed.state, event)
        if kind in ENDS:
            self.deadlines.ended(sentinel, replayed, event)

    def _check_after(self, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.Event) -> None:
        """Check one event with the state after it."""
        single_events.check_after(sentinel.name, replayed.state, event)
        if type(event) in ADDRESS_CHANGES:
            master = replayed.master(event)
            replayed.addresses.setdefault(master.name, set()).add(master.address)
        replayed.requests.note(event)

    # ------------------------------------------------------------ effects

    def effect(self, sentinel: SimSentinel, effect: fx.Effect) -> None:
        """Check one effect before it is carried out."""
        self.add_effect_to_hash(sentinel, effect)
        if isinstance(effect, fx.SendOverrides):
            self.orders.told.setdefault(effect.sender, set()).update(effect.orders)
        if (rule := RULES.get(type(effect))) is not None:
            try:
                rule(self.history, sentinel, self.replays[sentinel], effect)
            except Exception:
                if not has_continued():
                    raise

    def opinion_sent(
        self, sentinel: SimSentinel, asked: fx.AskPeer, answer: fx.AnswerOpinion, *, in_tilt: bool
    ) -> None:
        """Check the answer to a peer's question. `in_tilt`: the sentinel was in TILT when the question arrived."""
        messages.opinion_sent(self.history, sentinel, self.replays[sentinel], asked, answer, in_tilt=in_tilt)


def _peers_of(replayed: ReplayedSentinel, event: e.Event) -> set[RunId]:
    """The present peers of the master that an event is about."""
    subject = getattr(event, "subject", None)
    master = None if subject is None else replayed.state.masters.get(subject.master)
    return set() if master is None else set(master.peers)
