"""Measures the disks of the servers on this host, and predicts what ``appendfsync always`` costs on them."""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from collections.abc import Sequence
from typing import Final

import trio

from trio_sentinel.cli.doctor.files import is_visible
from trio_sentinel.model.diagnosis.preflight import Finding, Server, finding
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.serve.machine import is_local

SAMPLES, SAMPLING_S, LIMIT_S = 25, 0.5, 5
SLOW_MS: Final = 20
"""Up to this, the lab ``flushing`` requires that flushing causes no failover and drops no reply."""
BASE_MS: Final = 0.5
"""What a write through the relay takes with TLS, apart from the disks and the network."""
FSYNCS: Final = 2
"""The master flushes a write before it replicates it, and a replica before it acknowledges it."""


async def about_disks(master: str, servers: Sequence[Server]) -> list[Finding]:
    """For the servers of a durable master. Those on other hosts report only the fsyncs that took seconds."""
    appending = [one for one in servers if (one.config or {}).get("appendonly") == "yes"]
    found = [measured for one in appending if (measured := await _about_disk(one)) is not None]
    if appending and not found:
        found.append(finding("ok", master, because(Code.NO_LOCAL_DISK)))
    stalled = (one for one in appending if one.delayed_fsyncs > 0)
    return found + [
        finding("warning", one.address, because(Code.FSYNC_STALLS, count=one.delayed_fsyncs)) for one in stalled
    ]


async def _about_disk(server: Server) -> Finding | None:
    if not (
        is_visible(server) and await trio.to_thread.run_sync(is_local, server.address.host, abandon_on_cancel=True)
    ):
        return None
    directory = f"/proc/{server.process_id}/cwd"  # its `dir`, also if it has mounts of its own
    try:
        with trio.move_on_after(LIMIT_S):
            return predict(server, await trio.to_thread.run_sync(measure_ms, directory, abandon_on_cancel=True))
    except OSError as error:
        return finding("ok", server.address, because(Code.DISK_NOT_MEASURED, error=error.strerror))
    return finding("warning", server.address, because(Code.FSYNC_HANGS, seconds=LIMIT_S))


def measure_ms(directory: str) -> float:
    """The median time of a small append and its flush. The file has no name, so nothing is left behind. Blocks."""
    times_s: list[float] = []
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        while len(times_s) < SAMPLES and sum(times_s) < SAMPLING_S:
            began_s = time.monotonic()
            file.write(os.urandom(100))
            os.fdatasync(file)
            times_s.append(time.monotonic() - began_s)
    return 1000 * statistics.median(times_s)


def predict(server: Server, fsync_ms: float) -> Finding:
    """It assumes that the other servers have similar disks. A slow one is no fault while the server does not flush."""
    write_ms, is_slow = BASE_MS + FSYNCS * fsync_ms, fsync_ms > SLOW_MS
    if (server.config or {}).get("appendfsync") == "always":
        row = Code.SLOW_FSYNC if is_slow else Code.FSYNC
    else:
        row = Code.FSYNC_UNSUITED if is_slow else Code.FSYNC_UNUSED
    reason = because(row, ms=_rounded(fsync_ms), write_ms=_rounded(write_ms), rate=_rounded(1000 / write_ms))
    return finding("warning" if row is Code.SLOW_FSYNC else "ok", server.address, reason)


def _rounded(value: float) -> str:
    """To two significant digits, without an exponent."""
    return f"{float(f'{value:.2g}'):,g}"
