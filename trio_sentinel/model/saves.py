"""Save before send: tracks pending saves, the effects that wait for them, and the rollback if they fail.

An outcome with a durable event requests a save first, and its audible effects wait for that save in ``held``. Audible
effects of later inputs wait too, which preserves their order.

When the save succeeds, the effects are released, this sentinel's own vote counts, and a promotion may be announced.
When it fails, the changes are rolled back: a vote request is answered with ``*``, and a command gets an error (defect
Q3). Announcements of votes and epochs wait for a successful save.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from trio_sentinel.model import events as e
from trio_sentinel.model.effects import (
    Announce,
    Answer,
    AnswerOpinion,
    AskPeer,
    Effect,
    HandOver,
    PauseWriters,
    Promote,
    Repoint,
    SaveConfig,
    SayHello,
    SendOverrides,
    UnpauseWriters,
    WriteMarker,
)
from trio_sentinel.model.observe import links, own
from trio_sentinel.model.reasons.refusals import Refusal
from trio_sentinel.model.records.override_kinds import StandingOrder
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Failover, ReconfiguringReplicas, WaitingForVotes
from trio_sentinel.model.values import Epoch, Millis, ServerLink

RETRY_MS: Final = 1000
MAX_UNPUBLISHED: Final = 10_000
"""At most this many announcements are kept while saves fail."""
MAX_HELD: Final = 8192
"""The effects of at most this many inputs wait for the disk; see `Saves.is_full`."""
JOIN_MS: Final = 200
JOIN_SHARE: Final = 20
MAX_JOIN_MS: Final = 10_000
ABOUT_HOLDERS: Final = (e.ReplicaFound, e.HoldersChanged, e.ProcessesChanged, e.HistoryFound)
"""In durable mode these say which servers must be compared after a power failure, so their save is never delayed."""


def join_ms(last_save_ms: Millis) -> Millis:
    """How long a save that is not urgent is delayed, so that one save serves several requests: a start with a thousand
    masters changes a large file a thousand times."""
    return min(max(JOIN_MS, JOIN_SHARE * last_save_ms), MAX_JOIN_MS)


class _Promise(Struct, frozen=True):
    """A fact of one failover that may be used once `version` is on disk."""

    version: int
    master: str
    epoch: Epoch


class Saves:
    """The saves of one engine. It returns effects and events; the engine applies the events."""

    def __init__(self, s: Situation) -> None:
        self._s = s
        self.version = 0
        """Number of the newest save asked for."""
        self.saved_version = 0
        self.held: list[tuple[int, list[Effect]]] = []
        """By the save that releases them, in order."""
        self._unpublished: list[Effect] = []
        """Announcements of votes and epochs that could not be saved yet."""
        self._promises: list[_Promise] = []
        self._raised: tuple[Epoch, int] = 0, 0
        """The epoch of this sentinel's last attempt, and the first save that contained it."""
        self._orders: list[tuple[int, StandingOrder]] = []
        """The overrides that a client set here, with the first save that contains each, until that is over."""
        self._retry_at_ms: Millis | None = None

    # ------------------------------------------------------------ before a save

    @property
    def is_full(self) -> bool:
        """Whether too much waits for a slow disk to promise anything more: neither votes nor changes. Anybody
        can ask for them again and again."""
        return len(self.held) >= MAX_HELD

    def sort_out(
        self, events: list[e.Event], effects: list[Effect], released: list[Effect], *, save_soon: bool
    ) -> tuple[Effect, ...]:
        """The effects of one input that may be carried out now, with the save that the others need. Those are held."""
        silent = [effect for effect in effects if not effect.audible]
        for effect in silent:
            if isinstance(effect, UnpauseWriters):
                self._drop_waiting_pause(effect.link, released)
        audible = [effect for effect in effects if effect.audible]
        durable = any(event.durable for event in events)
        if durable or (save_soon and any(type(event) in e.SAVED_SOON for event in events)):
            self.version += 1
            silent.insert(0, SaveConfig(self.version, urgent=durable or any(map(self._is_about_holders, events))))
            self._make_promises(events)
        waits = self.held and audible and not (self.is_full and all(isinstance(x, _ANSWERS) for x in audible))
        if durable or waits:
            self.held.append((self.version if durable else self.held[-1][0], audible))
            audible = []
        return (*silent, *_vote_requests_first(released, audible))

    def _is_about_holders(self, event: e.Event) -> bool:
        return isinstance(event, ABOUT_HOLDERS) and self._s.state.extras.confirmations(event.subject.master) > 0

    def _make_promises(self, events: list[e.Event]) -> None:
        for event in events:
            if isinstance(event, e.FailoverStarted) and event.epoch != self._raised[0]:
                self._raised = event.epoch, self.version
            if isinstance(event, e.FailoverStarted | e.PromotionSeen):
                self._promises.append(_Promise(self.version, event.subject.master, event.epoch))

    def note_order(self, order: StandingOrder) -> None:
        """A client has set an override. Its event is about to ask for a save."""
        self._orders.append((self.version + 1, order))

    def lost_orders(self, version: int) -> Iterator[StandingOrder]:
        """The overrides that the save `version`, which failed, should have contained. Their clients get an error,
        so they must not hold later."""
        lost = [order for since, order in self._orders if since <= version]
        self._orders = [(since, order) for since, order in self._orders if since > version]
        yield from (
            order for order in lost if (known := self._s.state.standing.get(order.what)) and known.order == order
        )

    def _drop_waiting_pause(self, link: ServerLink, released: list[Effect]) -> None:
        """UnpauseWriters does not wait for the disk. A command to pause the writers that waits there, or did until now,
        would be sent after it, and nothing would end that pause. So it is dropped."""
        for effects in (released, *(effects for _, effects in self.held)):
            dropped = [x for x in effects if isinstance(x, PauseWriters | HandOver | Repoint) and x.link == link]
            if dropped:
                effects[:] = [x for x in effects if x not in dropped]
            observed = self._s.observations.servers.get((link.master, link.address))  # None: the master was removed
            if observed is not None and any(
                isinstance(x, Repoint) or (isinstance(x, PauseWriters) and not x.everybody) for x in dropped
            ):
                links.note_not_sent(self._s, link, None, observed.polling)

    def drop_commands(self, link: ServerLink) -> None:
        """A server has a new connection. In durable mode the commands that were decided over the last one must not be
        sent: another sentinel may have closed it to change the server (``servers/durable/detach_address.py``)."""
        for _, effects in self.held:
            effects[:] = [
                x for x in effects if not (isinstance(x, Promote | WriteMarker | Repoint | HandOver) and x.link == link)
            ]

    def hold_all(self, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
        """Of the first outcome of a new sentinel: only its save. All other effects wait for that, audible or not."""
        self.held[0][1][:0] = [effect for effect in effects if not isinstance(effect, SaveConfig)]
        return tuple(effect for effect in effects if isinstance(effect, SaveConfig))

    def forget(self, name: str) -> None:
        """A master was removed. Hellos and questions about it that still wait are dropped. The save that will release
        them may be one in which the same name is monitored anew, and then they would tell what was never on disk."""
        for _, effects in self.held:
            for dropped in [effect for effect in effects if _is_message_about(name, effect)]:
                effects.remove(dropped)
                _take_back(self._s, dropped)

    # ------------------------------------------------------------ after a save

    def succeeded(self, version: int) -> list[Effect]:
        """A save is on disk; returns the effects that waited for it."""
        self.saved_version = max(self.saved_version, version)
        self._orders = [(since, order) for since, order in self._orders if since > self.saved_version]
        if self.saved_version >= self._raised[1]:
            own.forget_unsaved_epoch(self._s)
        if version == self.version:
            self._retry_at_ms = None
        released, self._unpublished = self._unpublished, []
        for effects in self._take_held(version):
            released += effects
        return released

    def _take_held(self, version: int) -> list[list[Effect]]:
        """What waited for the save `version` or an earlier one."""
        taken = [effects for until, effects in self.held if until <= version]
        del self.held[: len(taken)]
        return taken

    def facts(self) -> Iterator[e.Event]:
        """The events that the saves so far made true. Each must be applied before the next one is asked for."""
        made, self._promises = self._promises, []
        for promise in made:
            if promise.version > self.saved_version or self._is_stopped_by_tilt(promise):
                self._promises.append(promise)
            else:
                yield from self._facts(promise)

    def _running(self, promise: _Promise) -> Failover | None:
        """The failover that a promise is about, if it still runs."""
        master = self._s.state.masters.get(promise.master)
        running = None if master is None else master.failover
        return running if running is not None and running.epoch == promise.epoch else None

    def _is_stopped_by_tilt(self, promise: _Promise) -> bool:
        """Whether this is a promotion that must wait for the end of TILT. Clients are told of it when the orders that
        belong to it may be sent, too (property 25)."""
        running = self._running(promise)
        unpublished = (
            running is not None and isinstance(running.phase, ReconfiguringReplicas) and not running.phase.published
        )
        return self._s.state.tilt_since_ms is not None and unpublished

    def _facts(self, promise: _Promise) -> Iterator[e.Event]:
        running = self._running(promise)
        if running is None:
            return
        master = self._s.state.masters[promise.master]
        subject = self._s.state.subject_of_master(master)
        match running.phase:
            case WaitingForVotes(False):
                yield e.VoteSaved(subject=subject)
            case ReconfiguringReplicas(promoted, False):
                replica = self._s.state.subject_of_replica(master, promoted)
                yield e.PromotionPublished(subject=subject, replica=replica, at_ms=self._s.now_ms)
                yield e.ReconfigurationBegun(subject=subject)
            case _:
                pass

    def failed(self, version: int) -> list[Effect]:
        """A save failed; returns the effects that are carried out anyway, because they announce no promise."""
        own.forget_unsaved_epoch(self._s)
        self._retry_at_ms = self._s.now_ms + RETRY_MS
        released: list[Effect] = []
        for effect in itertools.chain.from_iterable(self._take_held(version)):
            if _tells_a_promise(effect):
                self._unpublished.append(effect)
            elif (rest := _take_back(self._s, effect)) is not None:
                released.append(rest)
        del self._unpublished[:-MAX_UNPUBLISHED]
        return released

    def retry(self) -> tuple[Effect, ...]:
        """Another attempt to save, when its time has come."""
        if self._retry_at_ms is None or self._s.now_ms < self._retry_at_ms:
            return ()
        self._retry_at_ms = self._s.now_ms + RETRY_MS
        self.version += 1
        return (SaveConfig(self.version, urgent=True),)


_ANSWERS: Final = (Answer, AnswerOpinion)


def _vote_requests_first(released: list[Effect], audible: list[Effect]) -> list[Effect]:
    """The effects in order, except that vote requests overtake the hellos that waited for the candidate's save. A hello
    would make a voter save the new epoch alone, and its vote would wait for a second save. Hellos with an older epoch
    stay ahead, because the epochs that a sentinel sends never decrease (property 1)."""
    if not released:
        return audible
    requests = [effect for effect in audible if isinstance(effect, AskPeer) and effect.candidate is not None]
    epoch = max((one.epoch for one in requests), default=0)
    hellos = (at for at, one in enumerate(released) if isinstance(one, SayHello) and one.hello.current_epoch >= epoch)
    at = next(hellos, len(released))
    if not requests or at == len(released):
        return released + audible
    return [*released[:at], *requests, *released[at:], *(effect for effect in audible if effect not in requests)]


def _take_back(s: Situation, effect: Effect) -> Effect | None:
    """What is left of `effect` when the promise in it is taken back."""
    match effect:
        case AnswerOpinion():
            return AnswerOpinion(effect.request, effect.down, None, 0)
        case Answer(error=None, moved=None):  # a move that has happened is told in any case
            return Answer(effect.request, Refusal.NOT_SAVED.value)
        case AskPeer():
            opinion = s.observations.opinions.get((effect.master, effect.peer.run_id))
            links.note_not_sent(s, effect.peer, opinion, None if opinion is None else opinion.asking)
            return None
        case SayHello():
            told = s.observations.told(effect.link, effect.hello.master)
            links.note_not_sent(s, effect.link, told, None if told is None else told.greeting)
            return None
        case SendOverrides():  # told again if it still holds
            return None
        case _:
            return effect


def _is_message_about(name: str, effect: Effect) -> bool:
    match effect:
        case SayHello():
            return effect.hello.master == name
        case AskPeer():
            return effect.master == name
        case _:
            return False


def _tells_a_promise(effect: Effect) -> bool:
    """Whether an effect tells subscribers of a vote or epoch that did not reach the disk."""
    return isinstance(effect, Announce) and isinstance(effect.event, e.VoteCast | e.EpochRaised | e.PromotionSeen)
