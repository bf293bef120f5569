"""Starts the optional services: the HTTP port, notifications, Kubernetes Services and the cleanup of old salvages."""

from __future__ import annotations

import importlib
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import Final

import trio

from trio_sentinel.adapters.salvage_dir import SalvageDirectory
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.running import Running
from trio_sentinel.runtime.as_raised import as_raised
from trio_sentinel.wire.conf.extras import Extras

PRUNE_S: Final = 3600.0


@asynccontextmanager
async def serving(running: Running, log: Log, extras: Extras) -> AsyncIterator[None]:
    """They run while the block runs. They are imported only now, in a thread, because that takes long.

    Raises:
        StartupError: HTTP needs packages that are not there, or it cannot listen.
    """
    with as_raised() as callers_block:
        async with AsyncExitStack() as stack:
            if extras.http is not None:
                web = await trio.to_thread.run_sync(importlib.import_module, "trio_sentinel.web")
                running.http_port = (await stack.enter_async_context(web.serving(running, extras.http, log))).port
            tasks = {}
            if extras.notify is not None:
                delivery = await trio.to_thread.run_sync(importlib.import_module, "trio_sentinel.notify.delivery")
                tasks["notifications"] = delivery.Notifier(running, extras.notify, log).run
            if extras.kubernetes is not None and extras.kubernetes.services:
                publishing = await trio.to_thread.run_sync(
                    importlib.import_module, "trio_sentinel.kubernetes.publishing"
                )
                tasks["Kubernetes"] = partial(publishing.lead_clients, running, extras.kubernetes, log)
            if extras.salvage is not None:
                tasks["salvage"] = partial(_prune_salvages, SalvageDirectory(extras.salvage), log)
            if tasks:
                nursery = await stack.enter_async_context(trio.open_nursery())
                for name, task in tasks.items():
                    nursery.start_soon(running.optional_services.run, name, task, name=name)
                stack.callback(nursery.cancel_scope.cancel)
            with callers_block:
                yield


async def _prune_salvages(directory: SalvageDirectory, log: Log) -> None:
    """Remove old salvages. This also finds an unusable directory before it is needed."""
    while True:
        try:
            await trio.to_thread.run_sync(directory.prune, abandon_on_cancel=True)
            await trio.to_thread.run_sync(directory.check, abandon_on_cancel=True)
        except OSError as error:
            log(Level.WARNING, f"Salvage to {directory.settings.dir} would fail: {error.strerror}")
        await trio.sleep(PRUNE_S)
