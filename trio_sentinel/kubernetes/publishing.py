"""Points Kubernetes Services to their masters: each has a task, which waits for a change and then writes.

An API server that is down delays nothing else: requests run in threads, and are retried.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from typing import Final

import trio
from attrs import define

from trio_sentinel.adapters.kubernetes_api import ApiError
from trio_sentinel.interfaces import Log
from trio_sentinel.kubernetes.requests import CLOSED, Outvoted, challenge, publish, withdraw
from trio_sentinel.model.diagnosis.location import Location, Outage
from trio_sentinel.model.values import Address, HostProblemKind, Level
from trio_sentinel.running import Running
from trio_sentinel.wire.conf.extras import Kubernetes

ATTEMPT_S: Final = 10.0
"""How long all requests of one attempt may take together."""
FIRST_DELAY_S: Final = 0.25
MAX_DELAY_S: Final = 15.0
LOOK_S: Final = 60.0
"""How often an unchanged Service is checked: its slice may have been deleted."""
WATCH_S: Final = 2.0
WATCH_EACH_S: Final = 0.05
"""How often a Service is checked while a peer is missing: every two seconds, but at most 20 Services a second."""
CHALLENGE_LOOKS: Final = 3
"""The majority has the time of this many checks to answer a challenge."""
GONE_S: Final = 2.0
"""How long a master is down before its endpoint is withdrawn. kube-proxy applies one change a second, so withdrawing it
sooner would delay an ordinary failover."""
DOUBTED_S: Final = (0.02, 1.0)
"""How soon it looks again whether the master has been found, at first and in the end: an INFO that says so may be no
news for anybody else."""
GATHER_S: Final = 0.0002
"""How long after a decision it looks at what was decided, for each Service: with many, changes are read together."""
MAX_THREADS: Final = 4
OUTVOTED_S: Final = 10.0
"""Just after a failover, this sentinel may be the last one to hear of it. After this time that is a problem."""


@define(eq=False)
class _Api:
    """Runs the requests of all Services in a few threads."""

    _threads: trio.CapacityLimiter
    _not_before_s: float = -math.inf

    async def wait_allowed(self) -> None:
        """Wait as long as the last ``Retry-After`` says, whichever Service got it."""
        while trio.current_time() < self._not_before_s:  # noqa: ASYNC110 - another Service may extend it
            await trio.sleep_until(self._not_before_s)

    async def run(self, request: Callable[[], str | None]) -> str | None:
        with trio.move_on_after(ATTEMPT_S):
            try:
                return await trio.to_thread.run_sync(request, abandon_on_cancel=True, limiter=self._threads)
            except ApiError as error:
                self._not_before_s = max(self._not_before_s, trio.current_time() + error.retry_after_s)
                raise
        raise ApiError(f"The API server did not respond within {ATTEMPT_S:g} s")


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
    api = _Api(trio.CapacityLimiter(MAX_THREADS))
    problems = _Problems(sentinel.report_problem, {})
    async with trio.open_nursery() as nursery:
        for master, service in settings.services.items():
            if master not in sentinel.masters:  # it may be added later
                log(Level.WARNING, f"The Service {service} is not updated: the master {master} is not monitored")
            leader = _Leader(sentinel, settings, log, master, service, problems, api)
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
    _api: _Api
    _outvoted: tuple[tuple[Address, int], float] | None = None
    """The master and the epoch of a slice that contradicts this sentinel, and when it was first seen."""
    _down_since_s: float | None = None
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
            await self._api.wait_allowed()
            found = await self._wait_other(None)
            try:
                await self._apply(found)
            except ApiError as error:
                now_s = trio.current_time()
                failed_since_s = now_s if failed_since_s is None else failed_since_s
                wait_s, delay_s = delay_s, min(2 * delay_s, MAX_DELAY_S)
                if isinstance(error, Outvoted) and now_s - failed_since_s < OUTVOTED_S:
                    wait_s = min(wait_s, self._watch_s)
                else:
                    self._problems.note(self._service, str(error))
            else:
                self._problems.note(self._service, None)
                failed_since_s, wait_s, delay_s = None, LOOK_S, FIRST_DELAY_S
            if found is not None:
                await self._rest(found, wait_s)
            elif failed_since_s is not None:
                await self._while_isolated(wait_s)

    async def _apply(self, found: Location | Outage | None) -> None:
        if found is None:
            await self._challenge()
        elif isinstance(found, Location):
            await self._publish(found)
        elif await self._api.run(partial(withdraw, self._settings, self._service, found)):
            self._log(Level.WARNING, f"Closed the Service {self._service}: the master {found.address} is down")

    async def _publish(self, location: Location) -> None:
        self._is_missed = True
        try:
            done = await self._api.run(partial(publish, self._settings, self._service, location, self._sentinel.id))
        except Outvoted as error:
            if error.record is not None:
                await self._catch_up(error.record)
            raise
        self._outvoted = None
        if done is not None:
            self._log(Level.NOTICE, f"The Service {self._service} points to {done}")

    async def _catch_up(self, record: tuple[Address, int]) -> None:
        """Sentinels that have lost their state continue from the epoch of the slice. The model decides when."""
        now_s = trio.current_time()
        if self._outvoted is None or self._outvoted[0] != record:
            self._outvoted = record, now_s
        if self._sentinel.locate(self._master) is not None:
            await self._sentinel.catch_up(self._master, *record, round(1000 * (now_s - self._outvoted[1])))

    async def _challenge(self) -> None:
        """While this sentinel is isolated, close the Service unless the majority looks after it."""
        unanswered = None
        while (support := self._sentinel.support(self._master)) is not None and support.isolated:
            step = partial(challenge, self._settings, self._service, support.config_epoch, unanswered)
            unanswered = await self._api.run(step)
            self._problems.note(self._service, None)
            if unanswered == CLOSED:
                why = f"{support.missing} of {support.voters} sentinels can reach neither this one nor the API server"
                self._log(Level.WARNING, f"Closed the Service {self._service}: {why}")
            look_s = self._watch_s if self._is_missed else max(self._watch_s, LOOK_S)
            self._is_missed = False
            await self._while_isolated(CHALLENGE_LOOKS * look_s)

    def _is_isolated(self) -> bool:
        support = self._sentinel.support(self._master)
        return support is not None and support.isolated

    async def _while_isolated(self, seconds: float) -> None:
        """Sleep, but no longer than this sentinel is isolated."""
        with trio.move_on_after(seconds):
            while self._is_isolated():  # noqa: ASYNC110
                await trio.sleep(DOUBTED_S[1])

    async def _rest(self, known: Location | Outage, seconds: float) -> None:
        """Wait until the master is elsewhere, for at most `seconds`. The wait is short while a peer is missing, because
        that one may be isolated and challenge the slice."""
        with trio.move_on_after(seconds):
            while True:
                with trio.move_on_after(self._watch_s):
                    await self._wait_other(known)
                    return
                if (support := self._sentinel.support(self._master)) is not None and support.missing:
                    return

    def _lasting_outage(self) -> Outage | None:
        outage, now_s = self._sentinel.outage(self._master), trio.current_time()
        if outage is None:
            self._down_since_s = None
            return None
        self._down_since_s = now_s if self._down_since_s is None else self._down_since_s
        return outage if now_s - self._down_since_s >= GONE_S else None

    async def _wait_other(self, known: Location | Outage | None) -> Location | Outage | None:
        """Wait until the master is found or has been down for a while, and that differs from `known`. Returns None as
        soon as this sentinel is isolated."""
        first_s, last_s = DOUBTED_S
        pause_s = first_s
        while True:
            found, outage = self._sentinel.locate(self._master), self._lasting_outage()
            if found is None and self._is_isolated():
                return None
            if found is not None and not (isinstance(known, Location) and found.place == known.place):
                return found
            if found is None and outage not in (None, known):
                return outage
            with trio.move_on_after(pause_s if found is None else math.inf) as waited:
                await self._sentinel.wait_change()
            pause_s = min(2 * pause_s, last_s) if waited.cancelled_caught else first_s
            await trio.sleep(GATHER_S * len(self._settings.services))
