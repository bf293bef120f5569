"""Runs the daemon's sentinel, and handles the process-wide concerns: SIGHUP and garbage collection."""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Callable
from typing import Final

import trio

from trio_sentinel.adapters import network
from trio_sentinel.adapters.certificates import CertificateReloader
from trio_sentinel.adapters.processes import reap_orphans
from trio_sentinel.interfaces import Log
from trio_sentinel.library.services import serving
from trio_sentinel.model.values import Level
from trio_sentinel.running import Running, run_sentinel
from trio_sentinel.wire.conf import Configuration
from trio_sentinel.wire.conf.extras import Extras
from trio_sentinel.wire.conf.peers import PeerProofs

FREEZE_S: Final = 10.0
FREEZE_MIN: Final = 100


async def serve_daemon(
    *,
    configuration: Configuration,
    extras: Extras,
    log: Log,
    listeners: network.Listeners,
    on_listening: Callable[[], None],
    on_stopping: Callable[[], None],
    proofs: PeerProofs | None = None,
) -> None:
    """Run a sentinel on `listeners` until a client sends SHUTDOWN.

    Raises:
        StartupError: it cannot listen, or HTTP needs packages; each line goes to the log.
        SimulatedCrash: ``SENTINEL SIMULATE-FAILURE`` (within an exception group).
    """
    async with (
        run_sentinel(
            configuration,
            log=log,
            extras=extras,
            listeners=listeners,
            proofs=proofs,
            owns_process=True,
        ) as sentinel,
        trio.open_nursery() as nursery,
    ):
        if sentinel.certificates is not None:
            await nursery.start(_reload_on_sighup, sentinel.certificates, log)
        nursery.start_soon(_keep_collections_short, sentinel, name="collections")
        if os.getpid() == 1:
            nursery.start_soon(reap_orphans)
        async with serving(sentinel, log, extras):
            on_listening()
            try:
                await sentinel.wait_shutdown()
            finally:
                on_stopping()
        nursery.cancel_scope.cancel()


async def _keep_collections_short(sentinel: Running) -> None:
    """Freeze long-lived objects whenever there are many more of them, so that the garbage collector skips them: with a
    thousand masters a full collection takes 50 ms, in which no client gets an answer."""
    gc.freeze()
    gc.enable()
    known = 0
    while True:
        await trio.sleep(FREEZE_S)
        now_known = sentinel.size
        if now_known > known + known // 8 + FREEZE_MIN:
            known = now_known
            gc.collect()
            gc.freeze()


async def _reload_on_sighup(certificates: CertificateReloader, log: Log, *, task_status: trio.TaskStatus[None]) -> None:
    """SIGHUP: read the certificates again. Without TLS the signal stays ignored, as by redis-sentinel."""
    with trio.open_signal_receiver(signal.SIGHUP) as hangups:
        task_status.started()
        async for _ in hangups:
            log(Level.NOTICE, "Received SIGHUP: reloading the TLS certificates")
            await certificates.reload()
