"""Holds back the reply to an operator until enough other sentinels have answered a new PING.

So a command that arrives just after a partition does not report success either. A PING needs no cooperation: Redis
Sentinel answers it too.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import Struct

from trio_sentinel.model.effects import Answer
from trio_sentinel.model.inputs import StandingOrderAsked, StandingOrderEndAsked
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.observe.probes import ping
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.reason import Reason, noted
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.records.override_kinds import What
from trio_sentinel.model.requests.drains import LOOK_MS, Drains
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis, RunId

LONGEST_MS: Final = 8000
"""A majority check fails after `silence.UNREACHABLE_MS`. It takes longer only while it waits for the hello of a
sentinel that has just come back."""


class _MajorityCheck(Struct, eq=False):
    answer: Answer
    unconfirmed: list[str]
    """Those for which too few sentinels have answered yet."""
    since_ms: Millis
    applied: StandingOrderAsked | StandingOrderEndAsked | None


class MajorityChecks:
    """The majority checks of one engine."""

    def __init__(self, s: Situation, drains: Drains) -> None:
        self._s, self._drains = s, drains
        self._calls: list[_MajorityCheck] = []

    def begin(
        self,
        answer: Answer,
        masters: Iterable[Master],
        applied: StandingOrderAsked | StandingOrderEndAsked | None = None,
    ) -> Iterator[Answer]:
        """Give `answer` unless this sentinel is in a minority for one of `masters`. `applied`: the request, if it has
        changed an override here."""
        s, masters = self._s, list(masters)
        call = _MajorityCheck(answer, [master.name for master in masters], s.now_ms, applied)
        self._calls.append(call)
        yield from self._check(call)
        asked = masters if call.unconfirmed else []
        for run_id in dict.fromkeys(run_id for master in asked for run_id in master.peers):
            ping.begin_majority_check(s, s.peer(run_id))

    def check(self) -> Iterator[Answer]:
        """Answer the majority checks that are decided."""
        for call in tuple(self._calls):
            yield from self._check(call)

    def give_up(self, what: What) -> Iterator[Answer]:
        """An override could not be saved."""
        for call in [one for one in self._calls if one.applied is not None and one.applied.what == what]:
            self._calls.remove(call)
            yield Answer(call.answer.request, Refusal.NOT_SAVED.value)
        yield from self._drains.give_up(what)

    def due_ms(self) -> Millis:
        """When to check again."""
        return self._s.now_ms + LOOK_MS if self._calls else NEVER_MS

    def _check(self, call: _MajorityCheck) -> Iterator[Answer]:
        s = self._s
        masters = [s.state.masters[name] for name in call.unconfirmed if name in s.state.masters]
        lacking = {one.name: why for one in masters if (why := reach.minority(one, self._answered(one, call)))}
        call.unconfirmed = list(lacking)
        failed = reach.in_minority(s, (s.state.masters[name] for name in lacking))
        if failed is None and lacking and s.now_ms - call.since_ms < LONGEST_MS:
            return
        self._calls.remove(call)
        if lacking:
            yield _refusal(call, failed or next(iter(lacking.values())))
        elif isinstance(call.applied, StandingOrderAsked) and call.applied.wait_ms:
            self._drains.begin(call.applied, call.since_ms)
        else:
            yield call.answer

    def _answered(self, master: Master, call: _MajorityCheck) -> list[RunId]:
        """After a long silence, a sentinel must also have said again where the master is."""
        s = self._s
        return [
            run_id
            for run_id in reach.reachable(s, master)
            if s.peer(run_id).last_ok_at_ms >= call.since_ms
            and s.peer(run_id).command.open
            and (said := s.opinion(master, run_id)).hello_at_ms > said.outdated_until_ms
        ]


def _refusal(call: _MajorityCheck, reason: Reason) -> Answer:
    return Answer(call.answer.request, Refused(reason if call.applied is None else noted(reason, Note.RECORDED)).value)
