"""Runs one server: from the question what it should be, to its last signal."""

from __future__ import annotations

import signal
from collections.abc import Sequence
from typing import Final

import trio
from attrs import frozen
from trio_util import move_on_when, wait_any

from trio_sentinel.adapters.processes import reap_orphans
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.errors import StartupError
from trio_sentinel.follow.settings import Settings
from trio_sentinel.interfaces import Log
from trio_sentinel.model.durable import marks
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.handover import hand_over
from trio_sentinel.serve.machine import (
    CANNOT_START,
    ended_with,
    is_first_process,
    is_forced,
    is_here,
    is_taken,
    signal_file,
    start_server,
    status_of,
)
from trio_sentinel.serve.salvage import keep_files
from trio_sentinel.serve.sentinels import Sentinels, open_sentinels
from trio_sentinel.serve.server_conf import ServerConf, with_master
from trio_sentinel.serve.start import find_master
from trio_sentinel.wire.replies import ErrorText

STOPS: Final = (signal.SIGTERM, signal.SIGINT)
PASSED_ON: Final = (signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
CORRECT_S: Final = 10.0
"""A master is compared with what the sentinels say for this long after its start. Then they correct it themselves."""
REPLACED_S: Final = 3.0
"""After the end of its server, this process asks the sentinels to replace it for this long. The next start
continues that."""
REFUSED: Final = 1
"""The status of a server that cannot start."""
AGAIN_S: Final = 0.2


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


class Supervisor:
    """One run of one server."""

    def __init__(self, plan: Plan, log: Log) -> None:
        self._plan = plan
        self._log = log
        self._server: trio.Process | None = None
        self._stop = trio.Event()
        self._hurry = trio.Event()
        """Set by the second signal that asks to stop."""

    async def run(self) -> int:
        """Run the server to its end; the exit status."""
        async with trio.open_nursery() as nursery:
            if is_first_process():
                await nursery.start(reap_orphans)
            await nursery.start(self._listen)
            status = await self._run()
            nursery.cancel_scope.cancel()
        return status

    async def _run(self) -> int:
        plan, master = self._plan, None
        if plan.conf.here.port and await is_taken(plan.conf.here):
            # Without this, a living master would be replaced as one that has crashed.
            self._log(Level.WARNING, f"A server listens on {plan.conf.here} already: stop it first")
            return REFUSED
        async with open_sentinels(plan.settings, plan.sentinels, plan.servers) as sentinels:
            async with move_on_when(self._stop.wait):
                master = await find_master(sentinels, plan.conf, plan.failover_timeout_s, self._log, starting=True)
                if master is not None and plan.salvage is not None:
                    await keep_files(sentinels, master, plan.conf, plan.salvage, self._log)
            if self._stop.is_set():
                return 0
            self._use_up_signal_file(is_master=master is None)
            self._log(Level.NOTICE, f"Starting the server as {_role(master)}")
            try:
                self._server = server = await start_server(with_master(plan.words, master, plan.conf))
            except StartupError as error:
                self._log(Level.WARNING, str(error))
                return CANNOT_START
            if master is None:
                async with move_on_when(wait_any, server.wait, self._stop.wait):
                    await self._correct(sentinels)
        await wait_any(server.wait, self._stop.wait)
        if server.poll() is None:
            async with move_on_when(wait_any, server.wait, self._hurry.wait):
                await self._hand_over()
            server.terminate()
            return status_of(await server.wait())
        code = await server.wait()
        where = f". Its log is {plan.conf.logfile}" if plan.conf.logfile else ""
        self._log(Level.WARNING, f"The server has ended with {ended_with(code)}{where}")
        async with move_on_when(self._stop.wait):
            await self._see_to_replacement()
        return status_of(code)

    def _use_up_signal_file(self, *, is_master: bool) -> None:
        """The signal file counts for one start only."""
        if not is_forced(self._plan.conf):
            return
        path = signal_file(self._plan.conf)
        meaning = (
            "the replicas will copy this server's data" if is_master else "ignored, as another server is the master"
        )
        self._log(Level.WARNING, f"Found {path}: {meaning}")
        try:
            path.unlink()
        except OSError as error:
            self._log(Level.WARNING, f"Remove {path}, or it counts for the next start too: {error.strerror}")

    async def _listen(self, *, task_status: trio.TaskStatus[None]) -> None:
        """Take signals: the server gets them, but it must hand over before it stops."""
        with trio.open_signal_receiver(*STOPS, *PASSED_ON) as signals:
            task_status.started()
            async for number in signals:
                if number in STOPS and not self._stop.is_set():
                    self._stop.set()
                elif number in STOPS and not self._hurry.is_set():
                    self._hurry.set()
                elif self._server is not None:
                    self._server.send_signal(number)

    async def _correct(self, sentinels: Sentinels) -> None:
        """The sentinels may have replaced this master while it started. Then nobody may write to it."""
        here = self._plan.conf.here
        with trio.move_on_after(CORRECT_S):
            while True:
                told = sentinels.told
                if told.named is None or await is_here(told.named, self._plan.conf):
                    await sentinels.changed(told)
                    continue
                try:
                    reply = await sentinels.tell(here, "REPLICAOF", told.named.host, str(told.named.port))
                except NoAnswer:
                    reply = ErrorText("")
                if not isinstance(reply, ErrorText):
                    self._log(Level.NOTICE, f"The server was replaced while it started: it follows {told.named}")
                    return
                await trio.sleep(AGAIN_S)

    async def _hand_over(self) -> None:
        plan = self._plan
        with trio.move_on_after(plan.handover_timeout_s) as scope:
            async with open_sentinels(plan.settings, plan.sentinels, plan.servers) as sentinels:
                await hand_over(sentinels, plan.conf, self._log)
        if scope.cancelled_caught:
            text = f"Nobody has taken over for {plan.handover_timeout_s:g} s: the server stops now"
            self._log(Level.WARNING, text)

    async def _see_to_replacement(self) -> None:
        """Tell the sentinels that the server is dead, if it was the master."""
        plan = self._plan
        with trio.move_on_after(REPLACED_S):
            async with open_sentinels(plan.settings, plan.sentinels, plan.servers) as sentinels:
                await find_master(sentinels, plan.conf, plan.failover_timeout_s, self._log)


def _role(master: Address | None) -> str:
    if master is not None and marks.is_mark(master):
        return "a detached replica: in durable mode the sentinels choose the master"
    return "master" if master is None else f"replica of {master}"
