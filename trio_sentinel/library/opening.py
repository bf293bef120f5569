"""`open_sentinel`: from a configuration in code, or a file, to a running sentinel."""

from __future__ import annotations

import logging
import os
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

import trio
from attrs import frozen
from msgspec.structs import replace

from trio_sentinel.adapters import disk, extras_file, network
from trio_sentinel.adapters import state_dir as state_directory
from trio_sentinel.errors import ConfigError
from trio_sentinel.interfaces import Log
from trio_sentinel.library import text
from trio_sentinel.library.config import ANY_PORT, SentinelConfig, StrPath, long_times
from trio_sentinel.library.logs import LoggerLog, guarded, to_logger
from trio_sentinel.library.sentinel import Sentinel
from trio_sentinel.library.services import serving
from trio_sentinel.model.conversion import convert
from trio_sentinel.model.values import Level
from trio_sentinel.running import run_sentinel
from trio_sentinel.runtime.as_raised import as_raised
from trio_sentinel.wire.conf import Configuration
from trio_sentinel.wire.conf.extras import Extras
from trio_sentinel.wire.conf.peers import PeerProofs

LOGGER: Final = "trio_sentinel"


@asynccontextmanager
async def open_sentinel(
    configuration: SentinelConfig | StrPath,
    *,
    logger: logging.Logger | str | None = None,
    options: Sequence[str] = (),
    state_dir: StrPath | None = None,
    log: Callable[[Level, str], None] | None = None,
    listeners: network.Listeners | None = None,
) -> AsyncIterator[Sentinel]:
    """Run a sentinel until the block ends::

        config = SentinelConfig(masters=[Monitor("orders", "10.0.0.5", quorum=2)], state=path)
        async with open_sentinel(config) as sentinel:
            ...

    Exceptions from the block propagate unchanged. Clients cannot stop the application: SHUTDOWN is refused unless a
    task is in `Sentinel.wait_shutdown`, and ``SENTINEL SIMULATE-FAILURE`` is always refused.

    Args:
        configuration: a `SentinelConfig`, or the path of a ``sentinel.conf``. That file is rewritten, and an
            adjacent ``sentinel.toml`` is read too.
        logger: a logger or its name; by default ``trio_sentinel``.
        options: with a path, extra directives such as ``("--port", "26380")``.
        state_dir: with a path, save the state here instead of rewriting the file.
        log, listeners: deprecated.

    Raises:
        ConfigError: a field or line is invalid.
        StartupError: it cannot listen or save its state, or another sentinel uses that state.
        RuntimeError: called outside Trio.
    """
    if not trio.lowlevel.in_trio_task():
        raise RuntimeError(
            "open_sentinel needs Trio. From asyncio or synchronous code, run it in a separate thread with trio.run; "
            "docs/library.md has an example"
        )
    configuration = convert("configuration", configuration, SentinelConfig | StrPath)
    options = convert("options", options or (), Sequence[str])
    state_dir = convert("state_dir", state_dir, StrPath | None)
    write: Log = LoggerLog(to_logger(LOGGER if logger is None else logger))
    if log is not None or listeners is not None:
        from trio_sentinel import deprecated

        write = write if log is None else guarded(deprecated.log(convert("log", log, Callable)))
        listeners = None if listeners is None else deprecated.listeners(listeners)
    if not isinstance(configuration, SentinelConfig):
        load = partial(_load_file, disk.absolute(configuration), tuple(options), state_dir)
    elif options or state_dir is not None:
        raise TypeError("options and state_dir apply only to a file path, not to a SentinelConfig")
    else:
        configuration = text.with_declared_types(configuration)
        load = partial(_load_code, configuration)
        for warning in long_times(configuration):
            write(Level.WARNING, warning)
    with as_raised() as callers_block, await trio.to_thread.run_sync(load) as loaded:
        async with (
            run_sentinel(
                loaded.configuration,
                log=write,
                extras=loaded.extras,
                listeners=listeners or loaded.listeners,
                proofs=loaded.proofs,
            ) as running,
            serving(running, write, loaded.extras),
        ):
            with callers_block:
                yield Sentinel(running)


@frozen(kw_only=True)
class _Loaded:
    """All that a start needs. As a block: no other sentinel can use the state directory until its end."""

    configuration: Configuration
    extras: Extras
    proofs: PeerProofs | None
    listeners: network.Listeners | None = None
    claim: int | None = None
    """The descriptor that keeps the state directory."""

    def __enter__(self) -> _Loaded:
        return self

    def __exit__(self, *failure: object) -> None:
        if self.listeners is not None:
            self.listeners.close()
        if self.claim is not None:
            os.close(self.claim)


def _load_file(path: str, options: tuple[str, ...], state_dir: StrPath | None) -> _Loaded:
    """What the file at `path` says, and the ``sentinel.toml`` next to it. Blocks."""
    extras = extras_file.load_extras(path)
    proofs = extras_file.load_proofs(extras.peers)
    state = extras.state_dir if state_dir is None else disk.absolute(state_dir)
    if state is None:
        loaded = disk.load_file(path, options=options, open_log=False)
        return _Loaded(configuration=loaded, extras=extras, proofs=proofs)
    with ExitStack() as undo:
        claim = state_directory.claim(state)
        undo.callback(os.close, claim)
        merged = state_directory.load(path, state, options=options, open_log=False)
        state_directory.save(merged)
        undo.pop_all()
    return _Loaded(configuration=merged.configuration, extras=extras, proofs=proofs, claim=claim)


def _load_code(config: SentinelConfig) -> _Loaded:
    """What `config` says, with the state of the last run. Blocks."""
    content, places = text.text_of(config)
    try:
        now = disk.load_text(content, path=None, open_log=False, absorb_includes=True)
    except ConfigError as error:
        raise text.named(error, places) from None
    proofs = config.peers if isinstance(config.peers, PeerProofs) else extras_file.load_proofs(config.peers)
    extras = Extras(
        http=config.http,
        journal=config.journal,
        notify=config.notify,
        kubernetes=config.kubernetes,
        detect=config.detect,
        balancers=config.balancers,
        relay=config.relay,
        durable={"*": config.durable} if isinstance(config.durable, int) else dict(config.durable),
        salvage=config.salvage,
        zones=config.zones,
        expected=config.expected,
    )
    state = disk.absolute(config.state)
    with suppress(OSError):  # `claim` says what is wrong
        Path(state).mkdir(mode=0o700)
    with ExitStack() as undo:
        claim = state_directory.claim(state)
        undo.callback(os.close, claim)
        merged = state_directory.merged_with_state(now, content, state)
        state_directory.save(merged)
        directives = merged.configuration.directives  # the state has the number that a free port had last time
        tls_port = None if config.tls is None else config.tls.port
        directives, listeners = network.open_anywhere(
            replace(
                directives,
                port=0 if config.port is None else directives.port,
                tls_port=0 if tls_port is None else directives.tls_port,
            ),
            port=config.port == ANY_PORT,
            tls_port=tls_port == ANY_PORT,
        )
        undo.pop_all()
    loaded = replace(merged.configuration, directives=directives)
    return _Loaded(configuration=loaded, extras=extras, proofs=proofs, listeners=listeners, claim=claim)
