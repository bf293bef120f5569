"""Leads the Services of Kubernetes to their masters: each one has a task, which waits for a change and then writes.

An API server that is down holds up nobody else: the requests are made in threads of their own, and tried again.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from typing import Any, Final

import trio
from attrs import define

from trio_sentinel.adapters.kubernetes_api import CORE, DISCOVERY, Answer, ApiError, Session, connected
from trio_sentinel.interfaces import Log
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


def publish(settings: Kubernetes, service: str, location: Location, by: str) -> str | None:
    """Lead `service` to `location`, unless a sentinel that knows better has led it elsewhere. Returns what was changed.
    Blocks. Raises ApiError."""
    try:
        return _publish(settings, service, location, by)
    except (AttributeError, LookupError, TypeError, ValueError) as error:  # others can write these objects, too
        told = f"{type(error).__name__}: {error}"
        raise ApiError(f"The Service {service} or its EndpointSlice has not the usual form: {told}") from error


def _publish(settings: Kubernetes, service: str, location: Location, by: str) -> str | None:
    with connected(settings) as session:
        for _ in range(MAX_CONFLICTS):
            about = _service(session, service)
            known = session.ask("GET", DISCOVERY, SLICES, service)
            if known.status not in (200, 404):
                raise ApiError(f"The EndpointSlice {service} cannot be read: {known.reason}")
            before = known.document if known.status == 200 else None
            wanted = slice_of(about.document, location, by=by, known=before)
            if before is not None:
                verdict = judge(before, wanted, agreed=location.agreed)
                if verdict is Verdict.SETTLED:
                    return None
                if verdict is not Verdict.WRITE:
                    raise Outvoted(_dispute(service, verdict, location))
            written = _write(session, service, before, wanted)
            if written.status in (200, 201):
                return f"{location.address} ({location.ip}), config-epoch {location.config_epoch}"
            if written.status not in (404, 409):  # else somebody else was faster
                raise ApiError(f"The EndpointSlice {service} cannot be written: {written.reason}")
    raise ApiError(f"The EndpointSlice {service} is changed all the time by others")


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

    async def run(self) -> None:
        failed_since_s: float | None = None
        delay_s = FIRST_DELAY_S
        while True:
            location = await self._wait_other(None)
            try:
                await self._publish(location)
            except ApiError as error:
                now_s = trio.current_time()
                failed_since_s = now_s if failed_since_s is None else failed_since_s
                if not isinstance(error, Outvoted) or now_s - failed_since_s >= OUTVOTED_S:
                    self._problems.note(self._service, str(error))
                wait_s, delay_s = delay_s, min(2 * delay_s, MAX_DELAY_S)
            else:
                self._problems.note(self._service, None)
                failed_since_s, wait_s, delay_s = None, LOOK_S, FIRST_DELAY_S
            with trio.move_on_after(wait_s):
                await self._wait_other(location)

    async def _publish(self, location: Location) -> None:
        order = partial(publish, self._settings, self._service, location, self._sentinel.id)
        with trio.move_on_after(ATTEMPT_S):
            done = await trio.to_thread.run_sync(order, abandon_on_cancel=True, limiter=self._threads)
            if done is not None:
                self._log(Level.NOTICE, f"The Service {self._service} leads to {done}")
            return
        raise ApiError(f"The API server has not answered within {ATTEMPT_S:g} s")

    async def _wait_other(self, known: Location | None) -> Location:
        """Wait until the master is found; with `known`, until it is elsewhere, or has another epoch."""
        first_s, last_s = DOUBTED_S
        pause_s = first_s
        while True:
            found = self._sentinel.locate(self._master)
            if found is not None and (known is None or found.place != known.place):
                return found
            with trio.move_on_after(pause_s if found is None else math.inf) as waited:
                await self._sentinel.wait_change()
            pause_s = min(2 * pause_s, last_s) if waited.cancelled_caught else first_s
            await trio.sleep(GATHER_S * len(self._settings.services))
