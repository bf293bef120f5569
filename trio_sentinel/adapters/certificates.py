"""Certificates that change while the sentinel runs: new TLS contexts replace those in use.

1. New contexts are used only if all files can be read, those of the authorities included: half-written files change
   nothing.
2. Existing connections keep their certificates; new connections use the new contexts.
3. Reading and checking files takes milliseconds, so it is done in a thread.

A Redis server reads its files again after CONFIG SET; sentinels do not have that command.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Final

import trio
from attrs import define, field

from trio_sentinel.adapters.tls import TlsContexts, fingerprint, renew_contexts
from trio_sentinel.errors import StartupError
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.wire.conf.directives import Directives

RELOADED: Final = "TLS certificates reloaded"


@define(eq=False, repr=False)
class CertificateReloader:
    """Reads the files in the directives; `use` puts new contexts to use."""

    _directives: Directives
    _use: Callable[[TlsContexts], None]
    _log: Log
    _seen: Hashable = field(init=False)

    def __attrs_post_init__(self) -> None:
        self._seen = fingerprint(self._directives)

    async def reload(self) -> bool:
        """Read all files again. False when they cannot be used: the old contexts stay, and the log says why."""
        self._seen = fingerprint(self._directives)
        try:
            contexts = await trio.to_thread.run_sync(renew_contexts, self._directives)
        except StartupError as refusal:
            for line in refusal.lines[:-1] or refusal.lines:  # the last line says that a start failed
                self._log(Level.WARNING, f"TLS certificates were not reloaded: {line}")
            return False
        self._use(contexts)
        self._log(Level.NOTICE, RELOADED)
        return True

    async def watch(self, interval_s: float) -> None:
        """Look every `interval_s` seconds whether a file has changed (``tls-auto-reload-interval``)."""
        while True:
            await trio.sleep(interval_s)
            if fingerprint(self._directives) != self._seen:
                await self.reload()
