"""The disk of one virtual host. It keeps only what a real disk promises to keep.

A save writes a temporary file, syncs it, renames it, and syncs the directory. When the process dies in between, the
steps before stay done. After a power failure, a file that was not synced may have only its first part, and a rename
that was not synced may be undone. A full disk fails before the rename or after it. After it, the caller gets an error
although the new file is there.

In some runs no rename is possible, and the file is written in place. Then a power failure leaves any of the sectors
that were written and not synced.
"""

from __future__ import annotations

import errno
import random
from typing import TYPE_CHECKING, Final, Protocol

import trio
from attrs import Factory, define, field, frozen

from trio_sentinel.model.engine import Engine
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.values import HostProblemKind
from trio_sentinel.sim.fast.crash_points import SAVE_BEGINS, SAVE_DONE, SAVE_HALF
from trio_sentinel.sim.fast.saver import LATE_SHARE
from trio_sentinel.wire import conf
from trio_sentinel.wire.conf.in_place import SECTOR, Step, applied, content_of, steps_to_write

if TYPE_CHECKING:
    from trio_sentinel.sim.full.sentinel import DaemonSentinel

CONF: Final = "/etc/sentinel.conf"
TEMPORARY: Final = "/etc/sentinel.conf.half"
"""The temporary file. A crash may leave it behind, and nothing reads it. (The daemon uses random names.)"""
FULL: Final = "No space left on device"


@define(eq=False)
class VirtualDisk:
    """Files by path."""

    files: dict[str, bytes] = Factory(dict)
    """The current content of each file, by path."""
    unsynced: dict[str, bytes] = Factory(dict)
    """The old content of files whose rename is not durable yet."""
    dirty: set[str] = Factory(set)
    """Files whose content is not durable yet."""
    overwritten: dict[str, bytes] = Factory(dict)
    """What was durable of a file before a change in place that is not."""

    def read(self, path: str) -> bytes:
        """The content of a file. Raises OSError."""
        if path not in self.files:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", path)
        return content_of(self.files[path])

    def write(self, path: str, content: bytes) -> None:
        self.files[path] = content
        self.dirty.add(path)

    def sync(self, path: str) -> None:
        """fsync of a file."""
        self.dirty.discard(path)
        self.overwritten.pop(path, None)

    def change(self, path: str, step: Step) -> None:
        """Change a file in place. Its last change must be synced, or be written again by this one."""
        self.overwritten.setdefault(path, self.files[path])
        self.files[path] = applied(self.files[path], step)

    def rename(self, old: str, new: str) -> None:
        """Replace one file by another."""
        self.unsynced.setdefault(new, self.files.get(new, b""))
        self.files[new] = self.files.pop(old)
        if old in self.dirty:
            self.dirty.remove(old)
            self.dirty.add(new)

    def sync_directory(self) -> None:
        """fsync of the directory: earlier renames are durable now."""
        self.unsynced.clear()

    def kept(self, path: str) -> bytes:
        """The content after the worst power failure."""
        return content_of(self.overwritten.get(path, self.unsynced.get(path, self.files[path])))

    def lose_power(self, rng: random.Random) -> None:
        """A power failure: what was not durable stays, or is lost, or is there in part."""
        if rng.random() < 0.5:
            self.files |= self.unsynced
            self.dirty -= self.unsynced.keys()
        for path in sorted(self.dirty):
            content = self.files[path]
            self.files[path] = content[: rng.randint(0, len(content))]
        for path, durable in sorted(self.overwritten.items()):
            self.files[path] = _some_sectors(durable, self.files[path], rng)
        self.unsynced.clear()
        self.dirty.clear()
        self.overwritten.clear()


def _some_sectors(durable: bytes, written: bytes, rng: random.Random) -> bytes:
    """`durable` with some of the sectors of `written`. What a longer file has in the others is zeros."""
    if len(written) < len(durable):
        return rng.choice((durable, written))
    size = rng.choice((len(durable), len(written), rng.randint(len(durable), len(written))))
    share = rng.choice((0, 0.5, 1))
    sectors = [
        (written if rng.random() < share else durable)[at : at + SECTOR].ljust(SECTOR, b"\0")
        for at in range(0, size, SECTOR)
    ]
    return b"".join(sectors)[:size]


class VirtualSave(Protocol):
    """How one save changes the disk."""

    def begin(self) -> None:
        """The old content still counts, and a failure here changes nothing."""

    def give_up(self) -> None:
        """The disk was full."""

    def replace(self) -> None:
        """From here on the new content is found, unless the power fails."""

    def finish(self) -> None:
        """From here on it is found in any case."""


@frozen
class ByRename:
    """A `VirtualSave`: a new file replaces the old one."""

    disk: VirtualDisk
    content: bytes

    def begin(self) -> None:
        self.disk.write(TEMPORARY, self.content[: len(self.content) // 2])

    def give_up(self) -> None:
        """See `VirtualSave`."""

    def replace(self) -> None:
        self.disk.write(TEMPORARY, self.content)
        self.disk.sync(TEMPORARY)
        self.disk.rename(TEMPORARY, CONF)

    def finish(self) -> None:
        self.disk.sync_directory()


@frozen
class InPlace:
    """A `VirtualSave`: the steps of `wire/conf/in_place.py`."""

    disk: VirtualDisk
    content: bytes
    steps: tuple[Step, ...] = field(init=False)

    @steps.default
    def _steps(self) -> tuple[Step, ...]:
        return steps_to_write(self.disk.files[CONF], self.content)

    def begin(self) -> None:
        *again, journal, _, _ = self.steps
        for step in again:
            self.disk.change(CONF, step)
            self.disk.sync(CONF)
        self.disk.change(CONF, journal)

    def give_up(self) -> None:
        self.disk.files[CONF] = self.disk.overwritten[CONF]
        self.disk.sync(CONF)

    def replace(self) -> None:
        self.disk.sync(CONF)
        self.disk.change(CONF, self.steps[-2])

    def finish(self) -> None:
        self.disk.sync(CONF)
        self.disk.change(CONF, self.steps[-1])
        self.disk.sync(CONF)


class VirtualStore:
    """`runtime.config_writer.Store` for one process."""

    def __init__(self, sentinel: DaemonSentinel, configuration: conf.Configuration, engine: Engine) -> None:
        self._sentinel = sentinel
        self._life = sentinel.life
        self._configuration = configuration
        self._rewriter = conf.Rewriter()
        self._engine = engine

    async def save(self, snapshot: Snapshot) -> None:
        """See `Store`. Never returns when the process dies in the meantime."""
        sentinel = self._sentinel
        disk, rng = sentinel.files, sentinel.world.random
        await self._alive(SAVE_BEGINS)
        before = disk.read(CONF) if CONF in disk.files else b""
        content = self._rewriter.rewrite(before, self._configuration, snapshot, resolved=self._engine.state.names.get)
        length_ms = rng.randint(*sentinel.save_ms) + sentinel.fsyncs_ms
        renamed_ms = rng.randint(0, length_ms)
        save: VirtualSave = (InPlace if sentinel.cluster.extra.in_place else ByRename)(disk, content)
        save.begin()
        await trio.sleep(renamed_ms / 1000)
        await self._alive(SAVE_HALF)
        late = rng.random() < LATE_SHARE
        if sentinel.disk_fails and not late:
            save.give_up()
            raise OSError(errno.ENOSPC, FULL)
        save.replace()
        await trio.sleep((length_ms - renamed_ms) / 1000)
        await self._alive(None)
        if sentinel.disk_fails and late:
            sentinel.cluster.coverage["a save that failed after its rename"] += 1
            raise OSError(errno.EIO, "Input/output error")
        save.finish()
        await self._alive(SAVE_DONE)

    async def check(self) -> HostProblemKind | None:
        await self._alive(None)
        if self._sentinel.disk_fails:
            raise OSError(errno.ENOSPC, FULL)
        return None

    async def _alive(self, point: str | None) -> None:
        """Wait while the process is frozen. It may crash at `point`."""
        await self._sentinel.running(self._life)
        if point is not None:
            self._sentinel.reach(point, self._life)
