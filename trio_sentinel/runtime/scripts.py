"""Runs the operator's scripts, with the queue, limits, timeouts and retries of redis-sentinel (protocol/process.md 1).

1. All masters and both kinds of script share one FIFO queue of MAX_QUEUED jobs; MAX_RUNNING run concurrently.
2. When the queue is full, the oldest waiting job is dropped: the sentinel never waits for a script.
3. A script that exits with 1 or is killed by a signal is retried, with a doubling delay. Any other failure is final.
4. On shutdown, running scripts continue and queued ones are dropped, as in redis-sentinel: a script that moves a
   virtual IP must not be killed halfway.
"""

from __future__ import annotations

import errno
import math
from collections.abc import Callable
from typing import Final, Protocol, TypeAlias

import trio
from attrs import Factory, define
from msgspec import Struct
from trio_util import AsyncBool

from trio_sentinel.model.settings import Timing
from trio_sentinel.model.values import Level
from trio_sentinel.wire.answers import PendingScript
from trio_sentinel.wire.notifications import Notification, notification

SCRIPTS: Final = "scripts"
"""The name of this optional service."""
MAX_QUEUED: Final = 256
MAX_RUNNING: Final = 16
MAX_RUNS: Final = 10

_NO_CHILD: Final = frozenset({errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE})
"""Errors that mean that no process can be created now; any other means that the file cannot be executed."""

Tell: TypeAlias = Callable[[Notification], None]


class Script(Protocol):
    """A script that runs."""

    @property
    def pid(self) -> int:
        """Its process id."""

    async def wait(self) -> int:
        """Its exit code once it has ended; minus the signal when a signal ended it."""

    def kill(self) -> None:
        """SIGKILL."""

    def abandon(self) -> None:
        """Let it run on, without waiting for its end."""


class StartScript(Protocol):
    """How to run a file: ``adapters/processes.py``."""

    async def __call__(self, path: str, arguments: tuple[str, ...]) -> Script:
        """Start `path`, without a shell. Raises OSError when it cannot be executed or no process can be made."""


class _Job(Struct, eq=False):
    """One queued call. Times are Trio's, in seconds."""

    path: str
    arguments: tuple[str, ...]
    runs: int = 0
    running: bool = False
    due_at: float = -math.inf
    started_at: float = 0.0
    pid: int = 0


@define(eq=False, repr=False)
class ScriptRunner:
    """The queue of scripts, and the task that runs them."""

    timing: Callable[[], Timing]
    start_script: StartScript
    _jobs: list[_Job] = Factory(list)

    _changed: AsyncBool = Factory(AsyncBool)
    """Whether the queue has changed since the last look at it."""

    def enqueue(self, path: str, arguments: tuple[str, ...]) -> None:
        """Queue one run of `path`. Never blocks; may be called before `serve`."""
        self._jobs.append(_Job(path, arguments))
        if len(self._jobs) > MAX_QUEUED:
            self._jobs.remove(next(job for job in self._jobs if not job.running))
        self._changed.value = True

    @property
    def running(self) -> int:
        """How many scripts run now."""
        return sum(job.running for job in self._jobs)

    @property
    def queued(self) -> int:
        """All jobs, running ones included (INFO `sentinel_scripts_queue_length`)."""
        return len(self._jobs)

    def pending(self) -> tuple[PendingScript, ...]:
        """The queue as it is now, in its order. Needs a running Trio."""
        now = trio.current_time()
        return tuple([self._row(job, now) for job in self._jobs])

    def _row(self, job: _Job, now: float) -> PendingScript:
        age = now - job.started_at if job.running else max(0.0, job.due_at - now)
        return PendingScript(
            argv=(job.path, *job.arguments),
            running=job.running,
            pid=job.pid,
            age_ms=int(age * 1000),
            runs=job.runs,
        )

    async def serve(self, tell: Tell, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the scripts in the queue until cancelled. `tell` gets the notifications about them."""
        self._jobs = [job for job in self._jobs if not job.running]  # abandoned when an exception ended the last call
        async with trio.open_nursery() as nursery:
            task_status.started()
            while True:
                self._changed.value = False
                while (job := self._next_due()) is not None:
                    await self._start(job, nursery, tell)  # one after the other, because tasks start in any order
                with trio.move_on_at(self._look_again_at()):
                    await self._changed.wait_value(True)

    def _next_due(self) -> _Job | None:
        """The oldest job that may start now."""
        if self.running >= MAX_RUNNING:
            return None
        now = trio.current_time()
        return next((job for job in self._jobs if not job.running and job.due_at <= now), None)

    def _look_again_at(self) -> float:
        """When the next job is due. Never while MAX_RUNNING scripts run: the end of one changes the queue."""
        if self.running >= MAX_RUNNING:
            return math.inf
        return min((job.due_at for job in self._jobs if not job.running), default=math.inf)

    async def _start(self, job: _Job, nursery: trio.Nursery, tell: Tell) -> None:
        """Begin one run of `job`."""
        job.running, job.started_at = True, trio.current_time()
        job.runs += 1
        try:
            script = await self.start_script(job.path, job.arguments)
        except OSError as error:
            if error.errno in _NO_CHILD:
                tell(notification(Level.WARNING, "-script-error", f"{job.path} 99 0", scripted=False))
                self._repeat_or_remove(job, tell, code=0, signal=99, published=True)
            else:  # redis-sentinel learns it in the child process, which exits with 2
                self._repeat_or_remove(job, tell, code=2, signal=0)
            return
        job.pid = script.pid
        nursery.start_soon(self._run_to_its_end, script, job, tell, name=f"script {job.path}")
        tell(notification(Level.DEBUG, "+script-child", str(script.pid)))

    async def _run_to_its_end(self, script: Script, job: _Job, tell: Tell) -> None:
        status = await self._wait_or_kill(script, job, tell)
        code, signal = max(status, 0), max(-status, 0)
        tell(notification(Level.DEBUG, "-script-child", f"{script.pid} {code} {signal}"))
        self._repeat_or_remove(job, tell, code=code, signal=signal)

    async def _wait_or_kill(self, script: Script, job: _Job, tell: Tell) -> int:
        """Wait for the end of `script`; kill it when it runs for too long."""
        try:
            with trio.move_on_after(self.timing().script_max_runtime_ms / 1000):
                return await script.wait()
            tell(notification(Level.WARNING, "-script-timeout", f"{job.path} {script.pid}", scripted=False))
            script.kill()
            return await script.wait()
        except BaseException:  # the service stops
            script.abandon()
            raise

    def _repeat_or_remove(self, job: _Job, tell: Tell, *, code: int, signal: int, published: bool = False) -> None:
        """Repeat the job later, or remove it; `published` when its failure has been published already."""
        job.running, job.pid = False, 0
        self._changed.value = True
        if (code == 1 or signal) and job.runs < MAX_RUNS:
            delay_ms = self.timing().script_retry_delay_ms * 2 ** (job.runs - 1)
            job.due_at = trio.current_time() + delay_ms / 1000
            return
        self._jobs.remove(job)
        if (code or signal) and not published:
            tell(notification(Level.WARNING, "-script-error", f"{job.path} {signal} {code}", scripted=False))
