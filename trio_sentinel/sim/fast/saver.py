"""Saves the file of a simulated process, as the config writer of the daemon does."""

from __future__ import annotations

from typing import TYPE_CHECKING

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.saves import join_ms
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.sim.fast.crash_points import SAVE_BEGINS, SAVE_DONE, SAVE_HALF

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.sentinel import SimSentinel


class ConfigFile:
    """A file that is replaced as a whole. Until its directory is synced, a power failure may bring the old one back."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.content = snapshot
        """What a reader finds now."""
        self.durable = snapshot
        """What a reader finds after the worst power failure."""

    @property
    def is_durable(self) -> bool:
        """Whether a power failure leaves the file as it is."""
        return self.content is self.durable

    def write(self, snapshot: Snapshot) -> None:
        """Replace the file, and sync it."""
        self.content = self.durable = snapshot

    def write_unsynced(self, snapshot: Snapshot) -> None:
        """Replace the file without syncing it."""
        self.content = snapshot

    def sync(self) -> None:
        """Make the current content durable."""
        self.durable = self.content

    def lose_power(self, *, keep: bool) -> None:
        """The power fails. `keep` decides whether an unsynced file is still there or the old one returns."""
        if keep:
            self.durable = self.content
        else:
            self.content = self.durable


LATE_SHARE = 0.3
"""How often a failing disk fails after the rename. The file is the new one then, and the save is reported as failed."""


class Saver:
    """The saves of one process. After a restart there is a new one, which ignores earlier saves."""

    def __init__(self, process: SimSentinel) -> None:
        self.process = process
        self.writing: Snapshot | None = None
        """The new content while a save is in progress."""
        self._life = process.life
        self._to_save: tuple[int, Snapshot, bool] | None = None
        self._lazy_until_ms: int | None = None
        self._took_ms = 0

    def save(self, effect: fx.SaveConfig) -> None:
        """Save the current state. There is one save at a time, and all requests during it lead to one more."""
        urgent = effect.urgent or (self._to_save is not None and self._to_save[2])
        self._to_save = (effect.version, self.process.engine.snapshot(), urgent)
        self._next()

    def _next(self) -> None:
        if self.writing is not None or self._to_save is None:
            return
        process, world = self.process, self.process.world
        version, snapshot, urgent = self._to_save
        if not urgent:
            if self._lazy_until_ms is None:
                self._lazy_until_ms = world.now_ms + join_ms(self._took_ms)
                world.after(join_ms(self._took_ms), self._waited)
            if world.now_ms < self._lazy_until_ms:
                return
        self._lazy_until_ms = None
        self._to_save = None
        if process.dies_at(SAVE_BEGINS):
            return
        self.writing = snapshot
        takes_ms = world.random.randint(*process.save_ms) + process.fsyncs_ms
        world.after(takes_ms, self._written, version, snapshot, takes_ms)

    def _waited(self) -> None:
        if self._life == self.process.life and self._lazy_until_ms is not None:
            if self.process.world.now_ms >= self._lazy_until_ms:
                self._next()

    def _written(self, version: int, snapshot: Snapshot, took_ms: int) -> None:
        process = self.process
        if self._life != process.life:
            return
        if process.frozen:
            process.stalled.append((self._written, (version, snapshot, took_ms)))
            return
        if process.dies_at(SAVE_HALF):
            return
        self.writing = None
        if process.disk_fails:
            if process.world.random.random() < LATE_SHARE:
                process.file.write_unsynced(snapshot)
                process.cluster.coverage["a save that failed after its rename"] += 1
            process.feed(i.ConfigSaveFailed(version, "No space left on device"))
        else:
            process.disk, self._took_ms = snapshot, took_ms
            if process.dies_at(SAVE_DONE):
                return
            process.feed(i.ConfigSaved(version, took_ms))
        if self._life == process.life:
            self._next()
