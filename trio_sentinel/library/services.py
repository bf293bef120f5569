"""What runs beside a sentinel when its settings say so: the HTTP port, messages to people, and
Services of Kubernetes."""

from __future__ import annotations

import importlib
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

import trio

from trio_sentinel.interfaces import Log
from trio_sentinel.running import Running
from trio_sentinel.runtime.as_raised import as_raised
from trio_sentinel.wire.conf.extras import Extras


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
            if tasks:
                nursery = await stack.enter_async_context(trio.open_nursery())
                for name, task in tasks.items():
                    nursery.start_soon(running.optional_services.run, name, task, name=name)
                stack.callback(nursery.cancel_scope.cancel)
            with callers_block:
                yield
