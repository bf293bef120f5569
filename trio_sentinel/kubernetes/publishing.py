"""Leads the Services of Kubernetes to their masters: each one has a task, which waits for a change and then writes.

An API server that is down holds up nobody else: the requests are made in threads of their own, and tried again.
"""

from __future__ import annotations

import math
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

import trio
from attrs import define

from trio_sentinel.adapters.kubernetes_api import CORE, DISCOVERY, Answer, ApiError, Session, connected
from trio_sentinel.interfaces import Log
from trio_sentinel.kubernetes import slices
from trio_sentinel.kubernetes.slices import Document, Verdict, judge, slice_of
from trio_sentinel.model.location import Location
from trio_sentinel.model.values import HostProblemKind, Level
from trio_sentinel.running import Running
from trio_sentinel.wire.conf.extras import Kubernetes

SLICES: Final = "endpointslices"
ATTEMPT_S: Final = 10.0
"""How long all requests of one attempt may take together."""
FIRST_DELAY_S: Final = 0.25
MAX_DELAY_S: Final = 15.0
LOOK_S: Final = 60.0
"""How often an unchanged Service is checked: somebody may have deleted its slice."""
WATCH_S: Final = 2.0
WATCH_EACH_S: Final = 0.05
"""How often a Service is checked while a peer is missing: every two seconds, but at most 20 Services a second."""
CHALLENGE_LOOKS: Final = 3
"""The majority has the time of this many checks to answer a challenge."""
CLOSED: Final = "closed"
DOUBTED_S: Final = (0.02, 1.0)
"""How soon it looks again whether the master has been found, at first and in the end: an INFO that says so may be no
news for anybody else."""
GATHER_S: Final = 0.0002
"""How long after a decision it looks at what was decided, for each Service: with many, changes are read together."""
MAX_THREADS: Final = 4
MAX_CONFLICTS: Final = 10
OUTVOTED_S: Final = 10.0
"""Just after a failover, this sentinel may be the last one to hear of it. After this time that is a problem."""


class Outvoted(ApiError):
    """Another sentinel knows better, or at least something else."""


@contextmanager
def _session(settings: Kubernetes, service: str) -> Iterator[Session]:
    try:
        with connected(settings) as session:
            yield session
    except (AttributeError, LookupError, TypeError, ValueError) as error:  # others can write these objects, too
        told = f"{type(error).__name__}: {error}"
        raise ApiError(f"The Service {service} or its EndpointSlice has not the usual form: {told}") from error


def publish(settings: Kubernetes, service: str, location: Location, by: str) -> str | None:
    """Lead `service` to `location`, unless a sentinel that knows better has led it elsewhere. Returns what was changed.
    Blocks. Raises ApiError."""
    with _session(settings, service) as session:
        for _ in range(MAX_CONFLICTS):
            about, before = _service(session, service), _slice(session, service)
            wanted = slice_of(about.document, location, by=by, known=before)
            verdict = Verdict.WRITE if before is None else judge(before, wanted, agreed=location.agreed)
            if verdict is Verdict.SETTLED:
                return None
            if verdict in (Verdict.OLDER, Verdict.DISPUTED):
                raise Outvoted(_dispute(service, verdict, location))
            if _is_written(service, _write(session, service, before, wanted)):
                where = f"{location.address} ({location.ip}), config-epoch {location.config_epoch}"
                return where if verdict is Verdict.WRITE else None
    raise ApiError(f"The EndpointSlice {service} is changed all the time by others")


def challenge(settings: Kubernetes, service: str, config_epoch: int, unanswered: str | None) -> str | None:
    """One step of an isolated sentinel: leave a challenge in the slice, or close the Service if the challenge
    `unanswered` is still there. Returns the challenge that is open now, or `CLOSED`. Blocks. Raises ApiError."""
    with _session(settings, service) as session:
        before = _slice(session, service)
        if before is None or not slices.may_challenge(before, config_epoch):
            return None
        found = slices.challenge_of(before)
        if found is None:
            result = uuid.uuid4().hex
            wanted = slices.challenged(before, result)
        elif found == unanswered:
            result, wanted = CLOSED, slices.closed(before)
        else:
            return found  # of another isolated sentinel
        return result if _is_written(service, _write(session, service, before, wanted)) else None


def _slice(session: Session, service: str) -> Document | None:
    known = session.ask("GET", DISCOVERY, SLICES, service)
    if known.status not in (200, 404):
        raise ApiError(f"The EndpointSlice {service} cannot be read: {known.reason}")
    return known.document if known.status == 200 else None


def _is_written(service: str, answer: Answer) -> bool:
    """False if somebody else was faster."""
    if answer.status not in (200, 201, 404, 409):
        raise ApiError(f"The EndpointSlice {service} cannot be written: {answer.reason}")
    return answer.status in (200, 201)


def _service(session: Session, service: str) -> Answer:
    answer = session.ask("GET", CORE, "services", service)
    if answer.status != 200:
        raise ApiError(f"The Service {service} cannot be read: {answer.reason}")
    if answer.document["spec"].get("selector"):
        raise ApiError(f"The Service {service} has a selector, so Kubernetes leads clients to replicas, too")
    return answer


def _write(session: Session, name: str, before: Document | None, wanted: dict[str, Any]) -> Answer:
    if before is None:
        return session.ask("POST", DISCOVERY, SLICES, document=wanted)
    if before["addressType"] == wanted["addressType"]:
        return session.ask("PUT", DISCOVERY, SLICES, name, wanted)
    # The kind of address can never be changed.
    condition = {"resourceVersion": before["metadata"]["resourceVersion"]}
    removed = session.ask("DELETE", DISCOVERY, SLICES, name, {"preconditions": condition})
    if removed.status != 200:
        return removed
    wanted["metadata"].pop("resourceVersion")
    return session.ask("POST", DISCOVERY, SLICES, document=wanted)


def _dispute(service: str, verdict: Verdict, location: Location) -> str:
    where = f"{location.address}, config-epoch {location.config_epoch}"
    if verdict is Verdict.OLDER:
        why = "was written under a higher epoch than this Sentinel knows"
    else:
        why = "names another master under the same epoch"
    return (
        f"The EndpointSlice {service} {why}, and was not changed to {where}. If all sentinels have lost their state: "
        f"kubectl delete endpointslice {service}"
    )


@define(eq=False)
class _Problems:
    """What is wrong with any of the Services, told as one problem."""

    tell: Callable[[HostProblemKind, str | None], None]
    found: dict[str, str]

    def note(self, service: str, problem: str | None) -> None:
        if problem is None:
            self.found.pop(service, None)
        else:
            self.found[service] = problem
        self.tell(HostProblemKind.SERVICE, "; ".join(dict.fromkeys(self.found.values())) or None)


async def lead_clients(sentinel: Running, settings: Kubernetes, log: Log) -> None:
    """Keep all Services of `settings` at their masters, until cancelled."""
    threads = trio.CapacityLimiter(MAX_THREADS)
    problems = _Problems(sentinel.report_problem, {})
    async with trio.open_nursery() as nursery:
        for master, service in settings.services.items():
            if master not in sentinel.masters:  # it may be added later
                log(Level.WARNING, f"The Service {service} leads nowhere: no master {master} is monitored")
            leader = _Leader(sentinel, settings, log, master, service, problems, threads)
            nursery.start_soon(leader.run, name=f"Service {service}")


@define(eq=False)
class _Leader:
    """Leads one Service to one master."""

    _sentinel: Running
    _settings: Kubernetes
    _log: Log
    _master: str
    _service: str
    _problems: _Problems
    _threads: trio.CapacityLimiter
    _is_missed: bool = False
    """Whether the majority would check the slice often if this sentinel were isolated. It does not if it has forgotten
    this sentinel, which is possible after a restart or a long isolation."""

    @property
    def _watch_s(self) -> float:
        return max(WATCH_S, WATCH_EACH_S * len(self._settings.services))

    async def run(self) -> None:
        failed_since_s: float | None = None
        delay_s = FIRST_DELAY_S
        while True:
            location = await self._wait_other(None)
            try:
                await (self._challenge() if location is None else self._publish(location))
            except ApiError as error:
                now_s = trio.current_time()
                failed_since_s = now_s if failed_since_s is None else failed_since_s
                if not isinstance(error, Outvoted) or now_s - failed_since_s >= OUTVOTED_S:
                    self._problems.note(self._service, str(error))
                wait_s, delay_s = delay_s, min(2 * delay_s, MAX_DELAY_S)
            else:
                self._problems.note(self._service, None)
                failed_since_s, wait_s, delay_s = None, LOOK_S, FIRST_DELAY_S
            if location is not None:
                await self._rest(location, wait_s)
            elif failed_since_s is not None:
                await self._while_isolated(wait_s)

    async def _publish(self, location: Location) -> None:
        self._is_missed = True
        done = await self._request(partial(publish, self._settings, self._service, location, self._sentinel.id))
        if done is not None:
            self._log(Level.NOTICE, f"The Service {self._service} leads to {done}")

    async def _challenge(self) -> None:
        """While this sentinel is isolated, close the Service unless the majority looks after it."""
        unanswered = None
        while (support := self._sentinel.support(self._master)) is not None and support.isolated:
            step = partial(challenge, self._settings, self._service, support.config_epoch, unanswered)
            unanswered = await self._request(step)
            self._problems.note(self._service, None)
            if unanswered == CLOSED:
                why = f"{support.missing} of {support.voters} sentinels reach neither this one nor the API server"
                self._log(Level.WARNING, f"The Service {self._service} is closed: {why}")
            look_s = self._watch_s if self._is_missed else max(self._watch_s, LOOK_S)
            self._is_missed = False
            await self._while_isolated(CHALLENGE_LOOKS * look_s)

    async def _request(self, request: Callable[[], str | None]) -> str | None:
        with trio.move_on_after(ATTEMPT_S):
            return await trio.to_thread.run_sync(request, abandon_on_cancel=True, limiter=self._threads)
        raise ApiError(f"The API server has not answered within {ATTEMPT_S:g} s")

    def _is_isolated(self) -> bool:
        support = self._sentinel.support(self._master)
        return support is not None and support.isolated

    async def _while_isolated(self, seconds: float) -> None:
        """Sleep, but no longer than this sentinel is isolated."""
        with trio.move_on_after(seconds):
            while self._is_isolated():  # noqa: ASYNC110
                await trio.sleep(DOUBTED_S[1])

    async def _rest(self, location: Location, seconds: float) -> None:
        """Wait until the master is elsewhere, for at most `seconds`. The wait is short while a peer is missing, because
        that one may be isolated and challenge the slice."""
        with trio.move_on_after(seconds):
            while True:
                with trio.move_on_after(self._watch_s):
                    await self._wait_other(location)
                    return
                if (support := self._sentinel.support(self._master)) is not None and support.missing:
                    return

    async def _wait_other(self, known: Location | None) -> Location | None:
        """Wait until the master is found; with `known`, until it is elsewhere, or has another epoch. Returns None as
        soon as this sentinel is isolated."""
        first_s, last_s = DOUBTED_S
        pause_s = first_s
        while True:
            found = self._sentinel.locate(self._master)
            if found is None and self._is_isolated():
                return None
            if found is not None and (known is None or found.place != known.place):
                return found
            with trio.move_on_after(pause_s if found is None else math.inf) as waited:
                await self._sentinel.wait_change()
            pause_s = min(2 * pause_s, last_s) if waited.cancelled_caught else first_s
            await trio.sleep(GATHER_S * len(self._settings.services))
