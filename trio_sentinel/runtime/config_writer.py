"""Saves sentinel.conf, one save at a time, in a thread, so that a slow disk does not block the probes.

Requests that arrive during a save are coalesced into one save of the latest state. The model holds back the effects
that must wait for it (`model/saves.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

import trio
from trio_util import AsyncBool

from trio_sentinel.model.engine import Engine
from trio_sentinel.model.inputs import ConfigSaved, ConfigSaveFailed, Input
from trio_sentinel.model.saves import join_ms
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.values import HostProblemKind

FIRST_SAVE_S: Final = 3.0
"""When the file is saved after the start, if nothing has asked for it before: the first save builds every line,
which takes a tenth of a second with a thousand masters, and a vote should not wait for that."""
HANGS_S: Final = 5.0
"""A disk counts as hung if a save takes longer than this, and than twice the last one. A file server that is gone gives
no error, and every vote waits for it."""
BUSY_FACTOR: Final = 12
"""While this process gets too little time, a save may take this many times as long: its thread gets no more, either."""
LAST_SAVE_S: Final = 3.0
"""How long the last save may take when the sentinel is stopped."""


class Store(Protocol):
    """Where the configuration is kept."""

    async def save(self, snapshot: Snapshot) -> None:
        """Write it durably, without blocking the event loop.

        Raises:
            OSError: with a text that says which step failed.
        """

    async def check(self) -> HostProblemKind | None:
        """See whether a save could succeed, without writing the configuration. It may fail where a save succeeds.

        Returns what is wrong although it could.

        Raises:
            OSError: it seems not, or the disk does not answer in time.
        """


class ConfigWriter:
    """Turns SaveConfig into ConfigSaved or ConfigSaveFailed."""

    def __init__(self, engine: Engine, store: Store, hear: Callable[[Input], None]) -> None:
        self._engine = engine
        self._store = store
        self._hear = hear
        self._wanted = 0
        self._saved = 0
        self.took_s = 0.0
        """How long the last save took."""
        self.saves = 0
        self.failed_saves = 0
        self._saving_since_s: float | None = None
        self._asked = AsyncBool()
        self._urgent = AsyncBool()

    def request_save(self, version: int, *, urgent: bool) -> None:
        """Save the newest state soon, or now."""
        self._wanted = version
        self._asked.value = True
        self._urgent.value |= urgent

    async def check(self) -> HostProblemKind | None:
        """See whether a save could succeed. If not, save: only that tells, and the model hears the reason.

        Returns what the model does not hear: the disk does not answer, or saves are of no use.
        """
        if self._saving_since_s is not None:
            patience_s = max(HANGS_S * (BUSY_FACTOR if self._engine.is_overloaded else 1), 2 * self.took_s)
            return HostProblemKind.DISK if trio.current_time() - self._saving_since_s >= patience_s else None
        if self._wanted > self._saved:
            return None  # a save is on its way, or fails and is retried every second
        try:
            return await self._store.check()
        except OSError, RuntimeError:
            self.request_save(self._wanted, urgent=True)
        return None

    async def serve(self) -> None:
        """Run until cancelled; what is unsaved then is saved on the way out."""
        try:
            with trio.move_on_after(FIRST_SAVE_S) as nothing_new:
                await self._asked.wait_value(True)
            if nothing_new.cancelled_caught:
                await self._save()
            while True:
                await self._asked.wait_value(True)
                with trio.move_on_after(join_ms(round(1000 * self.took_s)) / 1000):
                    await self._urgent.wait_value(True)
                self._asked.value = self._urgent.value = False
                await self._save()
        finally:
            if self._wanted > self._saved:
                with trio.move_on_after(LAST_SAVE_S, shield=True):
                    await self._save()

    async def _save(self) -> None:
        version, snapshot = self._wanted, self._engine.snapshot()
        self._saving_since_s = began = trio.current_time()
        try:
            await self._store.save(snapshot)
        except (OSError, RuntimeError) as error:  # as when no thread can start
            self.failed_saves += 1
            self._hear(ConfigSaveFailed(version, str(error)))
        else:
            self._saved = version
            self.saves += 1
            self.took_s = trio.current_time() - began
            self._hear(ConfigSaved(version, round(1000 * self.took_s)))
        finally:
            self._saving_since_s = None
