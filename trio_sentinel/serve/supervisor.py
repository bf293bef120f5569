"""Runs one server, from the choice of its role to its exit."""

from __future__ import annotations

import signal
import time
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from typing import Final

import trio
from attrs import evolve, frozen
from msgspec.structs import replace
from trio_util import move_on_when, wait_any

from trio_sentinel.adapters.processes import reap_orphans
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.errors import StartupError
from trio_sentinel.follow.settings import Settings
from trio_sentinel.interfaces import Log
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers.data.restores import NotRestored
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve import control, control_files
from trio_sentinel.serve.aof_tail import read_tail_in_time
from trio_sentinel.serve.checkpoints import record_checkpoints
from trio_sentinel.serve.control import Exit
from trio_sentinel.serve.data_files import is_dump_stale, note_run_without_aof
from trio_sentinel.serve.disk import DiskWatch, watch_latency
from trio_sentinel.serve.flushing import watch_flushing, will_acknowledge_early
from trio_sentinel.serve.leftovers import remove_leftovers
from trio_sentinel.serve.machine import (
    CANNOT_START,
    ended_with,
    is_first_process,
    is_here,
    is_taken,
    read_stdin,
    start_server,
    status_of,
)
from trio_sentinel.serve.overwrite_guard import OverwriteGuard
from trio_sentinel.serve.own_server import Duty, OwnServer
from trio_sentinel.serve.position import report_positions
from trio_sentinel.serve.prepare import (
    disable_aof,
    prepare_files,
    remove_duplicates,
)
from trio_sentinel.serve.promotion import become_master
from trio_sentinel.serve.restore.files import is_installed, staged
from trio_sentinel.serve.restore.progress import Progress
from trio_sentinel.serve.restore.steps import Restore, withdraw_restore_note
from trio_sentinel.serve.restore.trial import why_unloadable
from trio_sentinel.serve.rewrites import carried_count, follow_rewrites
from trio_sentinel.serve.salvage import keep_files
from trio_sentinel.serve.sentinels import OWN_SERVER_S, Sentinels, open_sentinels
from trio_sentinel.serve.server_conf import ServerConf, arguments, with_master, with_options
from trio_sentinel.serve.start import find_master, wait_standing
from trio_sentinel.serve.stop import Shutdown, end_drain, is_named, step_down
from trio_sentinel.serve.timing import REPLACED_S
from trio_sentinel.serve.torn_tail import cut_torn_tail
from trio_sentinel.serve.vector_sets import options_for_loading
from trio_sentinel.wire.replies import ErrorText

STOPS: Final = (signal.SIGTERM, signal.SIGINT)
PASSED_ON: Final = (signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
CORRECT_S: Final = 10.0
"""A master is compared with what the sentinels say for this long after its start. Then they correct it themselves."""
REFUSED: Final = 1
"""The status of a server that cannot start."""
AGAIN_S: Final = 0.2
ROOMLESS_EXIT_S: Final = 5.0


@frozen(kw_only=True)
class Plan:
    """What to run, and how."""

    words: Sequence[str]
    """The command line of the server."""
    conf: ServerConf
    settings: Settings
    """The master, and where its sentinels are."""
    sentinels: Access
    servers: Access
    failover_timeout_s: float
    handover_timeout_s: float
    salvage: Salvage | None = None
    relay_port: int | None = None
    sentinel_count: int = 0


class Supervisor:
    """One run of one server."""

    def __init__(self, plan: Plan, log: Log) -> None:
        self._plan = plan
        self._log = log
        self._server: trio.Process | None = None
        self._stop = trio.Event()
        self._hurry = trio.Event()
        """Set by the second stop signal."""
        self._stop_signal = signal.SIGTERM
        self._preparing = trio.CancelScope()
        self._not_restored: NotRestored | None = None
        self._guard = OverwriteGuard(plan.conf, plan.servers, log, self._is_rescued)
        self._disk = DiskWatch(self._open_sentinels, plan.conf, log)
        self._stdin: bytes | None = None
        """The server's configuration from standard input, if a trial load has consumed that."""

    async def run(self) -> int:
        """Run the server to its end; the exit status."""
        async with trio.open_nursery() as nursery:
            if is_first_process():
                await nursery.start(reap_orphans)
            await nursery.start(self._listen)
            status = await self._run(nursery)
            nursery.cancel_scope.cancel()
        return status

    async def _run(self, nursery: trio.Nursery) -> int:
        configured, master, notes = self._plan, None, Title()
        if is_dump_stale(configured.conf):
            text = "appendonly is off, but the dump lacks the last writes. Loading the append-only file once more"
            self._log(Level.NOTICE, text)
            self._plan = _with_aof(configured)
        plan = self._plan
        if plan.conf.here.port and await is_taken(plan.conf.here):
            # Without this, a live master would be replaced as if it had crashed.
            self._log(Level.WARNING, f"A server is already listening on {plan.conf.here}. Stop it first")
            return REFUSED
        opening = open_sentinels(plan.settings, plan.sentinels, plan.servers, plan.conf.here, plan.sentinel_count)
        async with opening as sentinels:
            try:
                with self._preparing:
                    await remove_leftovers(plan.conf, self._log)
                    if plan.conf.appendonly:
                        await self._disk.wait_usable()
                    self._not_restored = await self._restore(sentinels)
                    master = await self._prepare(sentinels)
                    options = await options_for_loading(plan.words, plan.conf, self._log)
                    notes = await self._note_start(is_master=master is None)
            except StartupError as error:
                self._log(Level.WARNING, str(error))
                return REFUSED
            if plan is not configured:
                note_run_without_aof(configured.conf)  # if this start fails, the next one must load that file too
            if self._stop.is_set():
                return 0
            self._log(Level.NOTICE, f"Starting the server as {_role(master)}")
            try:
                words = with_master(with_options(plan.words, options), master, plan.conf, notes)
                self._server = server = await start_server(words, self._stdin)
            except StartupError as error:
                self._log(Level.WARNING, str(error))
                return CANNOT_START
            if notes.restored_start_s is not None:
                nursery.start_soon(self._follow_restored_load)
            if plan is not configured:
                nursery.start_soon(self._disable_aof, sentinels, configured)
            own = OwnServer(plan.conf, replace(plan.servers, timeout_s=OWN_SERVER_S), self._log, int(time.time()))
            for duty in self._duties(configured.conf):
                nursery.start_soon(duty, own)
            if configured.conf.appendonly and plan.conf.here.port:
                nursery.start_soon(self._watch_disk, own, server)
            async with move_on_when(wait_any, server.wait, self._stop.wait):
                await self._after_start(sentinels, master, nursery)
        await wait_any(server.wait, self._stop.wait)
        if server.poll() is None:
            return status_of(await self._shut_down(server))
        code = await server.wait()
        control_files.note_exit(self._plan.conf, Exit(is_clean=code == 0))
        where = f". See its log, {plan.conf.logfile}" if plan.conf.logfile else ""
        self._log(Level.WARNING, f"The server exited with {ended_with(code)}{where}")
        async with move_on_when(self._stop.wait):
            await (self._disk.wait_usable() if self._disk.needed_bytes else self._see_to_replacement())
        return status_of(code)

    def _duties(self, conf: ServerConf) -> list[Duty]:
        """What runs in the background for as long as the server does."""
        duties: dict[Duty, bool] = {
            withdraw_restore_note: self._not_restored is not None,
            report_positions: conf.appendonly,
            watch_flushing: conf.appendonly,
            watch_latency: conf.flushes,
            self._guard.run: self._guard.is_needed,
            record_checkpoints: conf.appendonly and self._plan.salvage is not None,
        }
        return [duty for duty, is_needed in duties.items() if is_needed and conf.here.port]

    async def _watch_disk(self, own: OwnServer, server: trio.Process) -> None:
        """Stop a replica that has no room for a snapshot, because each attempt makes the master fork."""
        await self._disk.watch(own)
        self._log(Level.WARNING, "The data disk has no room for the master's snapshot. Stopping the server")
        server.terminate()
        await trio.sleep(ROOMLESS_EXIT_S)
        server.kill()  # it refuses to exit if it cannot save

    def _open_sentinels(self) -> AbstractAsyncContextManager[Sentinels]:
        plan = self._plan
        return open_sentinels(plan.settings, plan.sentinels, plan.servers, plan.conf.here)

    async def _restore(self, sentinels: Sentinels) -> NotRestored | None:
        conf, log = self._plan.conf, self._log
        standing = partial(wait_standing, sentinels, conf, log)
        restore = Restore(
            name=sentinels.name, conf=conf, log=log, wait_standing=standing, why_unloadable=self._try_load
        )
        return await restore.run()

    async def _try_load(self, progress: Progress) -> str:
        plan = self._plan
        remove_duplicates(plan.words, self._log)
        if "-" in arguments(plan.words):
            self._stdin = await read_stdin()
        return await why_unloadable(plan.words, self._stdin, staged(plan.conf), plan.servers, progress)

    async def _follow_restored_load(self) -> None:
        await Progress("Loading the backup", self._log).follow_load(self._plan.conf.here, self._plan.servers)
        self._log(Level.NOTICE, "Loaded the backup. 'trio-sentinel status' shows when the replicas have copied it")

    async def _prepare(self, sentinels: Sentinels) -> Address | None:
        """Get the server's files ready. Returns its master, like `find_master`. Raises StartupError."""
        plan, conf = self._plan, self._plan.conf
        master = await find_master(
            sentinels,
            conf,
            plan.failover_timeout_s,
            self._log,
            starting=True,
            not_restored=self._not_restored is not None,
        )
        if self._guard.is_needed:
            master = await self._guard.before_start(master)
        control_files.inspect(conf)
        if master is not None and plan.salvage is not None:
            await keep_files(sentinels, master, conf, plan.salvage, self._log)
        await prepare_files(conf, self._log, is_master=master is None)
        await cut_torn_tail(conf, self._log, copies_master=master is not None and not detach_address.is_mark(master))
        remove_duplicates(plan.words, self._log)
        return master

    async def _note_start(self, *, is_master: bool) -> Title:
        """Save the records of a start, and return its notes. A master's file is compared with no other, and so is not
        counted."""
        conf = self._plan.conf
        acknowledges_early = await will_acknowledge_early(self._plan.words, conf, self._log)
        tail = None if is_master else await read_tail_in_time(conf)
        carried, before = await carried_count(conf), control_files.read(conf)
        after, notes = control.starting(
            before,
            control_files.look(conf),
            None if tail is None else tail.end,
            carried=carried,
            flushes=conf.flushes,
            acknowledges_early=acknowledges_early,
            is_restored=is_installed(conf),
            now_s=int(time.time()),
        )
        with suppress(OSError):
            control_files.save(conf, before, after)
        unrestored = self._not_restored.note if self._not_restored else None
        return replace(
            notes,
            unrestored=unrestored,
            relay_port=self._plan.relay_port or None,
            provenance=self._guard.note(int(time.time())),
        )

    async def _is_rescued(self) -> bool:
        plan = self._plan
        async with open_sentinels(plan.settings, plan.sentinels, plan.servers, count=plan.sentinel_count) as sentinels:
            return any([await is_here(one, plan.conf) for one in await sentinels.rescued()])

    async def _disable_aof(self, sentinels: Sentinels, configured: Plan) -> None:
        """`sentinels` may be closed by now, which does not affect commands to servers."""
        if await disable_aof(sentinels, configured.conf, self._log):
            self._plan = configured
            note_run_without_aof(configured.conf)

    async def _carry_counts(self, sentinels: Sentinels, lasting: trio.Nursery) -> None:
        """Only durable mode has markers to count from."""
        if (standing := await sentinels.standing(ask_replicas=False)) is None or standing.durable:
            lasting.start_soon(follow_rewrites, self._plan.conf)

    async def _after_start(self, sentinels: Sentinels, master: Address | None, lasting: trio.Nursery) -> None:
        async with trio.open_nursery() as nursery:
            if self._plan.conf.appendonly:
                nursery.start_soon(self._carry_counts, sentinels, lasting)
            nursery.start_soon(end_drain, sentinels, self._plan.conf)
            if master is None:
                await become_master(sentinels, self._plan.conf, self._log)
                await self._correct(sentinels)
            elif not detach_address.is_mark(master) and await sentinels.rejects_login(master):
                text = f"The master {master} rejects this server's masterauth (WRONGPASS), so it cannot replicate"
                self._log(Level.WARNING, f"{text}. Restore the old password, or add the new one to the master")

    async def _listen(self, *, task_status: trio.TaskStatus[None]) -> None:
        """Forward signals to the server, except for stop signals that arrive before its shutdown has begun."""
        with trio.open_signal_receiver(*STOPS, *PASSED_ON) as signals:
            task_status.started()
            async for number in signals:
                if number in STOPS and not self._stop.is_set():
                    self._stop_signal = signal.Signals(number)
                    self._stop.set()
                    self._preparing.cancel()
                elif number in STOPS and not self._hurry.is_set():
                    self._hurry.set()
                elif self._server is not None:
                    self._server.send_signal(number)

    async def _correct(self, sentinels: Sentinels) -> None:
        """The sentinels may have replaced this master while it started. Then no client may write to it."""
        here = self._plan.conf.here
        with trio.move_on_after(CORRECT_S):
            while True:
                told = sentinels.told
                if told.named is None or await is_here(told.named, self._plan.conf):
                    await sentinels.changed(told)
                    continue
                master = await self._guard.checked(told.named) if self._guard.is_needed else told.named
                try:
                    reply = await sentinels.tell(here, "REPLICAOF", master.host, str(master.port))
                except NoAnswer:
                    reply = ErrorText("")
                if not isinstance(reply, ErrorText):
                    self._log(Level.NOTICE, f"A failover happened during startup: the server is now {_role(master)}")
                    return
                await trio.sleep(AGAIN_S)

    async def _shut_down(self, server: trio.Process) -> int:
        """Stop the server without losing a write. Returns its exit code."""
        plan = self._plan
        async with self._open_sentinels() as sentinels:
            shutdown = Shutdown(sentinels, plan.conf, self._log)
            async with move_on_when(wait_any, server.wait, self._hurry.wait):
                with trio.move_on_after(plan.handover_timeout_s) as scope:
                    await step_down(sentinels, plan.conf, self._log)
                if scope.cancelled_caught:
                    missing = "No switchover" if await is_named(sentinels, plan.conf) else "The wait has not ended"
                    self._log(Level.WARNING, f"{missing} within {plan.handover_timeout_s:g} s. Stopping the server")
                await shutdown.prepare()
            self._hurry.set()  # from now on the server gets every signal
            server.send_signal(self._stop_signal)
            async with move_on_when(server.wait):
                await shutdown.insist(server.terminate)  # a second SIGINT would skip the last save
            code = await server.wait()
            is_clean = code == 0 and shutdown.is_appending
            control_files.note_exit(self._plan.conf, Exit(is_clean, shutdown.is_in_sync, shutdown.is_master))
            await end_drain(sentinels, plan.conf)
        return code

    async def _see_to_replacement(self) -> None:
        """Tell the sentinels that the server is dead, if it was the master."""
        plan = self._plan
        with trio.move_on_after(REPLACED_S):
            async with self._open_sentinels() as sentinels:
                await find_master(sentinels, plan.conf, plan.failover_timeout_s, self._log)


def _with_aof(plan: Plan) -> Plan:
    words = with_options(plan.words, ["--appendonly", "yes"])
    return evolve(plan, words=words, conf=evolve(plan.conf, appendonly=True))


def _role(master: Address | None) -> str:
    if master is not None and detach_address.is_mark(master):
        return "a detached replica: the sentinels choose its role"
    return "master" if master is None else f"replica of {master}"
