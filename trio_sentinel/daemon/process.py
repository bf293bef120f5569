"""The daemon's process, from startup to exit status.

1. Startup order: parse, load, checks, supervision, daemonize, banner, descriptors, pid file, title, service.
2. Exit status: 0 clean, 1 failed start or second SIGINT, 99 simulated crash, 130 interrupted during startup.
3. Slow imports are deferred, so that the port opens early.
"""

from __future__ import annotations

import gc
import os
import posixpath
import sys
import threading
import traceback
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from msgspec import Struct, field

from trio_sentinel.adapters import system
from trio_sentinel.adapters.system import NAME, VERSION
from trio_sentinel.daemon.command_line import load, load_extras, log_options, parse
from trio_sentinel.errors import ConfigError, SimulatedCrash, StartupError
from trio_sentinel.model.values import Level

if TYPE_CHECKING:
    import trio

    from trio_sentinel.adapters.logs import Log
    from trio_sentinel.adapters.network import Listeners
    from trio_sentinel.adapters.system import Supervision
    from trio_sentinel.wire.conf import Configuration, Directives
    from trio_sentinel.wire.conf.extras import Extras
    from trio_sentinel.wire.conf.peers import PeerProofs

REFUSED: Final = 1
CRASHED: Final = 99
INTERRUPTED: Final = 130
END_LIMIT_S: Final = 8.0
"""How long the end may take. It saves what is unsaved, which takes milliseconds, or forever where a disk hangs."""
LAST_WORDS_S: Final = 1.0
SWITCH_S: Final = 0.0005
"""How long one thread may go on when another one wants to run. With Python's default, which is ten times as long, the
loop that monitors would wait for the thread of the HTTP port, and a thread that saves a vote for that loop."""
DEFAULT_PID_FILE: Final = f"/var/run/{NAME}.pid"


class Job(Struct, frozen=True, kw_only=True, eq=False):
    """What the running daemon needs."""

    configuration: Configuration
    extras: Extras
    log: Log
    supervision: Supervision
    listeners: Listeners
    proofs: PeerProofs | None
    pid_file: str
    """Empty without one."""


def run_sentinel(words: Sequence[str]) -> int:
    """Start a sentinel and run it to its end."""
    gc.disable()  # importing creates almost no garbage; `serve_daemon` turns it on again
    from trio_sentinel.adapters.extras_file import load_proofs
    from trio_sentinel.adapters.logs import Log, LogOptions
    from trio_sentinel.wire.conf import full_report

    log = Log(LogOptions())
    try:
        command = parse(words, str(Path.cwd()))
        configuration = load(command, log)
        extras = load_extras(command)
        log = Log(log_options(configuration.directives, extras))
        proofs = load_proofs(extras.peers)
        if command.path is None:
            raise StartupError("Sentinel needs config file on disk to save state. Exiting...")
        return _start(configuration, extras, proofs, command.path, log)
    except ConfigError as error:
        sys.stderr.write(full_report(error, VERSION))
    except StartupError as error:
        for line in error.lines:
            log(Level.WARNING, line)
    if not words:
        print(f"Try: {NAME} --help", file=sys.stderr)
    return REFUSED


def _links_of(configuration: Configuration) -> int:
    """How many connections to servers and peers there will be, as far as the file knows them."""
    return sum(2 * (1 + len(master.replicas)) + len(master.peers) for master in configuration.snapshot.masters)


def _start(configuration: Configuration, extras: Extras, proofs: PeerProofs | None, path: str, log: Log) -> int:
    """Prepare the process in the order of redis-sentinel, then serve. Raises StartupError."""
    from trio_sentinel.adapters import disk
    from trio_sentinel.adapters.network import open_listeners

    directives = configuration.directives
    system.refuse_unwritable(configuration.path or path)
    supervision = system.supervision_of(directives.supervised, log)
    background = not supervision.begin() and directives.daemonize
    if background:
        system.daemonize()
    log(Level.NOTICE, f"oO0OoO0OoO0Oo {NAME} is starting oO0OoO0OoO0Oo")
    about = f"bits={sys.maxsize.bit_length() + 1}, commit=00000000, modified=0, pid={os.getpid()}"
    log(Level.NOTICE, f"{NAME} version={VERSION}, {about}, just started")
    log(Level.NOTICE, "Configuration loaded")
    for line in system.fit_descriptors(directives.maxclients, _links_of(configuration)):
        log(*line)
    log(Level.NOTICE, "monotonic clock: POSIX clock_gettime")
    pid_file = directives.pidfile or (DEFAULT_PID_FILE if background else "")
    complaint = system.write_pid_file(pid_file) if pid_file else None
    if complaint is not None:
        log(Level.WARNING, complaint)
    status = REFUSED
    try:
        _prepare_process(directives, path, log)
        disk.refuse_unsaved_votes(configuration.path)
        sys.setswitchinterval(SWITCH_S)
        listeners = open_listeners(directives)
        job = Job(
            configuration=configuration,
            extras=extras,
            log=log,
            supervision=supervision,
            listeners=listeners,
            proofs=proofs,
            pid_file=pid_file,
        )
        status = _serve(job)
    finally:
        if pid_file and status != CRASHED:  # a simulated crash removes nothing
            if status == 0:
                log(Level.NOTICE, "Removing the pid file.")
            system.remove_pid_file(pid_file)
    if status == 0:
        log(Level.WARNING, "Sentinel is now ready to exit, bye bye...")
    if extras.http is not None:
        os._exit(status)  # the thread of the HTTP port may still be closing connections, which would take seconds
    return status


def _prepare_process(directives: Directives, path: str, log: Log) -> None:
    """The last steps before the service. Raises StartupError."""
    from trio_sentinel.adapters.network import backlog_warning

    if directives.set_proc_title:
        program = sys.argv[0]
        if posixpath.basename(program) in ("__main__.py", "-c", ""):
            program = NAME
        system.set_title(system.title_of(directives, program, path))
    log(Level.NOTICE, f"Running mode=sentinel, port={system.main_port(directives)}.")
    warning = backlog_warning(directives.tcp_backlog)
    if warning is not None:
        log(Level.WARNING, warning)
    system.refuse_two_user_lists(directives)
    system.refuse_no_listener(directives)
    system.ignore_signals()
    system.report_crashes(directives.logfile)


def _serve(job: Job) -> int:
    """Run the service; its end as an exit status. Raises StartupError when it could not begin."""
    import trio

    status = 0
    refusals: list[StartupError] = []
    try:
        trio.run(run_daemon, job)
    except* SimulatedCrash:
        job.log(Level.WARNING, "Sentinel CRASH because of SENTINEL simulate-failure")
        status = CRASHED
    except* StartupError as group:
        refusals = [error for error in _leaves(group) if isinstance(error, StartupError)]
    except* KeyboardInterrupt:
        status = INTERRUPTED
    except* Exception as group:  # a bug in this program; nothing else catches every exception
        status = REFUSED
        job.log(Level.WARNING, f"{NAME} is exiting because of a bug: {'; '.join(map(repr, _leaves(group)))}")
        for line in "".join(traceback.format_exception(group)).splitlines():
            job.log(Level.WARNING, line)
    if refusals:
        raise refusals[0]
    return status


def _leaves(group: BaseExceptionGroup[BaseException]) -> list[BaseException]:
    """The exceptions in `group` and in the groups inside it."""
    found: list[BaseException] = []
    for error in group.exceptions:
        found += _leaves(error) if isinstance(error, BaseExceptionGroup) else [error]
    return found


class _Shutdown(Struct, frozen=True, eq=False):
    """What signals do to the service."""

    job: Job
    service: trio.CancelScope
    _begun: threading.Event = field(default_factory=threading.Event)
    _over: threading.Event = field(default_factory=threading.Event)

    def begin(self) -> None:
        """The service stops now, whatever the reason is."""
        if not self._begun.is_set():
            self._begun.set()
            threading.Thread(target=self._limit, name="end", daemon=True).start()

    def end(self) -> None:
        """It has stopped."""
        self._over.set()

    def _limit(self) -> None:
        """End the process if it does not end by itself. In a thread: the log may be on the disk that hangs, too.

        No promise is lost: no vote is announced before it is saved."""
        if self._over.wait(END_LIMIT_S):
            return
        last_words = threading.Thread(target=self._say_why, daemon=True)
        last_words.start()
        last_words.join(LAST_WORDS_S)
        os._exit(REFUSED)

    def _say_why(self) -> None:
        if self.job.pid_file:
            system.remove_pid_file(self.job.pid_file)
        text = (
            f"Shutdown timed out after {END_LIMIT_S:g} s, possibly on a stalled disk: exiting without the final save."
        )
        self.job.log(Level.WARNING, f"{text} All announced state is already on disk")

    async def handle_signals(self, task_status: trio.TaskStatus[None]) -> None:
        """SIGTERM and SIGINT stop the service; SIGINT while it stops ends the process immediately
        (protocol/process.md 4)."""
        import signal

        import trio

        log = self.job.log
        stopping = False
        with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
            task_status.started()
            async for number in signals:
                if stopping:
                    if number == signal.SIGINT:
                        log.from_signal("You insist... exiting now.")
                        os._exit(REFUSED)
                    continue
                stopping = True
                self.begin()
                log.from_signal(f"Received {signal.Signals(number).name} scheduling shutdown...")
                log(Level.NOTICE, "User requested shutdown...")
                self.service.cancel()


async def run_daemon(job: Job) -> None:
    """The service with a signal task around it; returns when either has ended it."""
    import trio

    from trio_sentinel.daemon.service import serve_daemon

    async with trio.open_nursery() as nursery:
        with trio.CancelScope() as service:
            shutdown = _Shutdown(job, service)
            await nursery.start(shutdown.handle_signals)
            await serve_daemon(
                configuration=job.configuration,
                extras=job.extras,
                log=job.log,
                listeners=job.listeners,
                on_listening=job.supervision.ready,
                on_stopping=shutdown.begin,
                proofs=job.proofs,
            )
        shutdown.end()
        job.supervision.stopping()
        nursery.cancel_scope.cancel()
