"""Reports a data disk that is full, read-only or slow (docs/serve.md, "Disk faults").

A server whose disk takes no writes may not even start, so `serve` drains it, with the fault as the reason. That keeps
it from being promoted, and moves a master away. A slow disk only matters while the server runs, so it is a note in the
process title, and the sentinels compare all servers before they act.
"""

from __future__ import annotations

import errno
import os
import shutil
import tempfile
import time
from collections import deque
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from typing import Final

import trio
from msgspec.structs import replace

from trio_sentinel.interfaces import Log
from trio_sentinel.model.records.override_kinds import DiskFault
from trio_sentinel.model.records.title import SlowDisk
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.data_files import data_dir
from trio_sentinel.serve.machine import is_here
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.sentinels import STOPPING, Sentinels, wait_named
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import number

PERIOD_S: Final = 2.0
SLOW_MS: Final = 100
"""A confirmed write waits for two fsyncs in a row, so one client then gets five writes a second at most."""
SAMPLES: Final = 5
"""So many fsyncs in a row must be slow, or fast again. A rewrite alone delays a few."""
FAILED_SNAPSHOTS: Final = 3
RETRY_S: Final = 300.0
"""How much room a snapshot needs is only an estimate, so a server that seems to lack it is retried."""
_FAULTS: Final = {errno.ENOSPC: DiskFault.FULL, errno.EDQUOT: DiskFault.FULL, errno.EROFS: DiskFault.READ_ONLY}


def _write(conf: ServerConf, *, flush: bool) -> float:
    """Write a block to a file without a name, and return the seconds that flushing it took. Raises OSError."""
    with tempfile.TemporaryFile(dir=data_dir(conf), buffering=0) as file:
        file.write(os.urandom(4096))  # a compressing file system stores zeros in no space
        began_s = time.monotonic()
        if flush:
            os.fsync(file.fileno())
        return time.monotonic() - began_s


def fault_of(conf: ServerConf, needed_bytes: int = 0) -> DiskFault | None:
    """Why the data directory takes no writes, or has no room for `needed_bytes`."""
    try:
        _write(conf, flush=False)
        return DiskFault.FULL if shutil.disk_usage(data_dir(conf)).free < needed_bytes else None
    except OSError as error:
        return _FAULTS.get(error.errno or 0)


class DiskWatch:
    """The faults of one server's disk. It connects to the sentinels only while there is one."""

    def __init__(
        self, connect: Callable[[], AbstractAsyncContextManager[Sentinels]], conf: ServerConf, log: Log
    ) -> None:
        self._connect, self._conf, self._log = connect, conf, log
        self._reported: DiskFault | None = None
        self.needed_bytes = 0
        """How much room the master's snapshot may need, once the server has repeatedly failed to store it."""

    async def wait_usable(self) -> None:
        """Without a running server, wait while the disk has a fault and another server is a working master. This one
        would only ask it for one snapshot after another. Without such a master, its data may be needed."""
        if await self._look() is None:
            return
        end_s = trio.current_time() + RETRY_S
        async with self._connect() as sentinels:
            while (fault := await self._look()) is not None:
                master = await self._report(sentinels, fault)
                if master is None or await is_here(master, self._conf):
                    return
                if (await sentinels.info(master) or {}).get("role") != "master":
                    return
                await trio.sleep(PERIOD_S / 2)
                if trio.current_time() >= end_s:
                    self.needed_bytes = 0
            await self._report(sentinels, None)

    async def watch(self, server: OwnServer) -> None:
        """Report faults while the server runs. Returns once it has `needed_bytes`."""

        async def talk(session: Session) -> None:
            before, failures, snapshots = None, 0, -1
            while not self.needed_bytes:
                await trio.sleep(PERIOD_S)
                fault, own = await self._look(), await session.info("replication", "persistence") or {}
                if fault is before and (fault or self._reported):  # a failed rewrite frees its space again
                    async with self._connect() as sentinels:
                        await self._report(sentinels, fault)
                before, source = fault, Address(str(own.get("master_host")), number(own, "master_port"))
                if own.get("master_link_status") != "down" or own.get("loading") != "0" or not source.port:
                    failures, snapshots = 0, -1
                elif own.get("master_sync_in_progress") == "0":
                    its = await server.info_of(source)
                    if 0 <= snapshots < number(its, "sync_full"):  # the master has begun one more, in vain
                        failures += 1
                    snapshots, size = number(its, "sync_full", -1), number(its, "used_memory")
                    if failures >= FAILED_SNAPSHOTS and await self._look(size) is not None:
                        self.needed_bytes = size

        await server.keep_connected(talk, pause_s=PERIOD_S)

    async def _look(self, needed_bytes: int = 0) -> DiskFault | None:
        look = partial(fault_of, self._conf, needed_bytes or self.needed_bytes)
        return await trio.to_thread.run_sync(look, abandon_on_cancel=True)

    async def _report(self, sentinels: Sentinels, fault: DiskFault | None) -> Address | None:
        """Set or end the drain, and return the master. The sentinels end a drain when they see a restart, so theirs is
        compared each time. An operator's drain stays, because it must outlast the fault."""
        if fault is not self._reported:
            text = "The data disk works again" if fault is None else f"This server cannot serve, because {fault}"
            self._log(Level.WARNING, f"{text}: {data_dir(self._conf)}")
            self._reported = fault
        with trio.move_on_after(PERIOD_S):
            await wait_named(sentinels)
        if (standing := await sentinels.standing(ask_replicas=False)) is None:
            return None
        drains = await sentinels.drains()
        for address in (standing.address, *(one.address for one in standing.replicas)):
            if not await is_here(address, self._conf):
                continue
            if fault is None and drains.get(address) in DiskFault:
                await sentinels.order("RETURN", str(address), "REASON", "its data disk works again")
            elif fault is not None and drains.get(address, STOPPING) in {STOPPING, *DiskFault} - {fault}:
                await sentinels.drain(address, fault)
        return standing.address


async def watch_latency(server: OwnServer) -> None:
    """Keep the note about a slow disk up to date, until cancelled."""
    times_ms: deque[int] = deque(maxlen=SAMPLES)
    noted: SlowDisk | None = None

    async def write_note(note: SlowDisk | None, session: Session) -> None:
        await session.change_title(lambda title: replace(title, slow_disk=note))

    while True:
        await trio.sleep(PERIOD_S / 4 if times_ms and times_ms[-1] >= SLOW_MS else PERIOD_S)
        with suppress(OSError):
            took_s = await trio.to_thread.run_sync(partial(_write, server.conf, flush=True), abandon_on_cancel=True)
            times_ms.append(round(1000 * took_s))
        if len(times_ms) == SAMPLES and (ms := latency_ms(times_ms, noted.fsync_ms if noted else 0)) is not None:
            noted = SlowDisk(server.started_at_s, ms) if ms else None
            server.log(
                Level.WARNING, f"An fsync takes {ms} ms on the data disk" if ms else "The data disk is fast again"
            )
            await server.keep_connected(partial(write_note, noted), pause_s=PERIOD_S)


def latency_ms(times_ms: deque[int], noted_ms: int) -> int | None:
    """The latency to note, or 0 for none; None if `noted_ms` is close enough."""
    if min(times_ms) >= max(SLOW_MS, 2 * noted_ms):
        return min(times_ms)
    if max(times_ms) < noted_ms / 2 or (noted_ms and max(times_ms) < SLOW_MS * 3 / 4):
        return min(times_ms) if min(times_ms) >= SLOW_MS else 0
    return None
