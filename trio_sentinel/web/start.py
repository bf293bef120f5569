"""Starts the HTTP server in a thread with an event loop of its own, and stops it.

The libraries that speak HTTP are imported in that thread: it takes them a third of a second, in which the sentinel
already works. Connections wait until then.
"""

from __future__ import annotations

import re
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from importlib.metadata import version
from importlib.util import find_spec
from typing import Final

import trio
from attrs import frozen

from trio_sentinel.errors import StartupError
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.running import Running
from trio_sentinel.runtime.as_raised import as_raised
from trio_sentinel.runtime.clients.registry import SessionContext
from trio_sentinel.web.access import Access
from trio_sentinel.web.sockets import listen
from trio_sentinel.web.threads import Loop, ServerThread
from trio_sentinel.wire.conf.extras import Http

HTTP: Final = "HTTP"
"""The name of this optional service."""
PACKAGES: Final = ("anycorn", "prometheus_client", "starlette")
"""Each is imported under the name by which it is installed."""
LEAST_ANYIO: Final = (4, 10)
"""With an older one no request is ever answered, and nothing says why."""


@frozen
class Listening:
    """Where a started server listens."""

    host: str
    port: int


def missing_packages() -> str | None:
    """What to install, if something is missing."""
    missing = [name for name in PACKAGES if find_spec(name) is None]
    if not missing:
        found = version("anyio")
        if tuple(map(int, re.findall("[0-9]+", found)[:2])) >= LEAST_ANYIO:
            return None
        install = f"{sys.executable} -m pip install --upgrade anyio"
        return f"[http] in sentinel.toml needs a newer version of anyio than {found}. Install it with: {install}"
    install = f"{sys.executable} -m pip install {' '.join(missing)}"
    return f"[http] in sentinel.toml needs the extra trio-sentinel[web]. Install its missing packages with: {install}"


def _note_failed_login(port: SessionContext, name: bytes, client: str) -> None:
    """Record it for ACL LOG and INFO, like one at the port of the sentinel."""
    port.clients.denied_auth += 1
    port.acl_log.note("auth", b"HTTP", name, f"addr={client}".encode(), port.model.wall_ms())


@asynccontextmanager
async def serving(sentinel: Running, http: Http, log: Log = lambda level, text: None) -> AsyncIterator[Listening]:
    """Serve HTTP inside the block.

    Raises:
        StartupError: packages are missing, or it cannot listen.
    """
    if (problem := missing_packages()) is not None:
        raise StartupError(problem)
    if http.tls and sentinel.server_tls is None:
        raise StartupError("http.tls in sentinel.toml needs tls-port and tls-cert-file in sentinel.conf")
    host, _, port = http.listen.rpartition(":")
    try:
        listener = await trio.to_thread.run_sync(listen, host.strip("[]"), int(port))
    except OSError as error:
        where = f"{http.listen} (http.listen in sentinel.toml)"
        raise StartupError(f"Cannot listen on {where}: {error.strerror}") from error
    listening = Listening(host, listener.getsockname()[1])
    port_of_clients, loop = sentinel.port, Loop(guard=partial(sentinel.optional_services.guarded, HTTP))
    access = Access(
        port_of_clients.acl,
        {command.name.encode(): command for command in port_of_clients.commands.values()},
        certificate_field=port_of_clients.directives.tls_auth_clients_user,
        hosts=frozenset(name.lower() for name in http.hosts),
        note_failed_login=lambda name, client: loop.call(_note_failed_login, port_of_clients, name, client),
    )
    tls = (lambda: sentinel.server_tls) if http.tls else None

    async def serve() -> None:
        """The thread closes only its own copy of `listener`, so the port stays ours until the restart."""
        await ServerThread(sentinel, loop, listener.dup(), access, tls, log).run()

    with listener, as_raised() as callers_block:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(sentinel.optional_services.run, HTTP, serve, name=HTTP)
            log(Level.NOTICE, f"{'HTTPS' if http.tls else 'HTTP'}: listening on {host}:{listening.port}")
            with callers_block:
                yield listening
            nursery.cancel_scope.cancel()
