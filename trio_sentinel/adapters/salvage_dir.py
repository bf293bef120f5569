"""The salvage directory: one private subdirectory for each salvage, with its data and ``salvage.json``.

1. A salvage is written under a hidden name, and renamed when it is complete and on disk.
2. Salvages are displaced only by a complete one with lost writes: first precautions, then the oldest. Nothing else in
   the directory is ever removed.
3. Some of the disk stays free, because the sentinel's votes may be on it.

Everything here blocks, and raises OSError.
"""

from __future__ import annotations

import errno
import os
import re
import shutil
import tempfile
import time
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import BinaryIO, Final

import msgspec
from attrs import define, frozen
from msgspec.structs import replace

from trio_sentinel.files import read_small, sync
from trio_sentinel.model.settings import Salvage
from trio_sentinel.reports.salvage import FILE_NAMES, SalvageRecord
from trio_sentinel.wire.replication_stream import (
    Count,
    Write,
    count,
    leading_fragment,
    running_counts,
    writes_in,
    writes_in_log,
)

RECORD: Final = "salvage.json"
DRAFT: Final = ".unfinished-salvage-"
MB: Final = 1024 * 1024
KEEP_FREE_BYTES: Final = 64 * MB
"""More than the journal leaves free, so that it goes on too."""
CHUNK: Final = MB
DAY_S: Final = 24 * 3600
ABANDONED_S: Final = 3600
"""A draft that has not been written to for this long belongs to a process that died."""


@frozen
class Salvaged:
    """One complete salvage."""

    path: Path
    record: SalvageRecord

    @classmethod
    def read(cls, path: Path) -> Salvaged | None:
        """None if `path` is something else."""
        try:
            return cls(path, msgspec.json.decode(read_small(path / RECORD), type=SalvageRecord))
        except FileNotFoundError, NotADirectoryError, msgspec.DecodeError:
            return None

    @property
    def size(self) -> int:
        """Of its data, in bytes."""
        return _size(self.path)

    @property
    def has_commands(self) -> bool:
        """Otherwise it is a whole dataset."""
        return self.record.kind in ("stream", "tail")

    def stream(self) -> BinaryIO:
        """Open its commands."""
        return (self.path / FILE_NAMES[self.record.kind]).open("rb")

    def fragment_bytes(self) -> int:
        """How many of its first bytes cannot be read. The releases without a checksum began a stream exactly at an
        estimated fork, even inside a command."""
        if self.record.kind != "stream" or self.record.crc32 is not None:
            return 0
        with self.stream() as stream:
            return leading_fragment(stream.read(CHUNK))

    def is_modified(self) -> bool:
        """Whether its commands are known to differ from those that were saved."""
        if self.record.crc32 is None:
            return False
        crc32 = 0
        with self.stream() as stream:
            while data := stream.read(CHUNK):
                crc32 = zlib.crc32(data, crc32)
        return crc32 != self.record.crc32

    def writes(self) -> Iterator[Write]:
        """The writes among them. Raises ProtocolError too."""
        with self.stream() as stream:
            yield from writes_in_log(stream) if self.record.kind == "tail" else writes_in(stream, self.fragment_bytes())

    def count(self) -> Count:
        """How many those are. Raises ProtocolError too."""
        if self.record.kind == "tail":
            is_deletion = Counter(write.is_deletion for write in self.writes())
            return Count(is_deletion.total(), is_deletion[True])
        with self.stream() as stream:
            return count(stream, self.fragment_bytes())


def salvages_in(directory: Path) -> list[Salvaged]:
    """Oldest first. Those of other users cannot be read, and are left out."""
    found = []
    for path in directory.iterdir():
        if not (path.name.startswith(DRAFT) or path.is_symlink()):
            with suppress(PermissionError):
                found.append(Salvaged.read(path))
    return sorted(filter(None, found), key=lambda one: one.record.at)


@define(eq=False)
class SalvageDirectory:
    """Implements ``runtime.links.salvage.SalvageStore``."""

    settings: Salvage
    keep_free_bytes: int = KEEP_FREE_BYTES
    wall_s: Callable[[], float] = time.time

    @property
    def path(self) -> Path:
        """The directory; created if it is missing."""
        path = Path(self.settings.dir).absolute()
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        return path

    def begin(self, record: SalvageRecord, size: int) -> Draft:
        """Begin a salvage of `size` bytes, if the limits allow it."""
        if size > self.room(record):
            others = " together with the other salvages" if size <= self.settings.max_mb * MB else ""
            text = f"its {size:,} bytes would exceed the limit of {self.settings.max_mb} MB{others}"
            raise OSError(errno.EFBIG, text)
        self.require_space(size)
        return Draft(self, record, Path(tempfile.mkdtemp(prefix=DRAFT, dir=self.path)))

    def room(self, record: SalvageRecord) -> int:
        """How large this salvage may be by ``max_mb``."""
        others = salvages_in(self.path) if record.is_precaution else []
        staying = [*self.path.glob(f"{DRAFT}*"), *(one.path for one in others if not self._is_expired(one))]
        return max(0, self.settings.max_mb * MB - sum(map(_size, staying)))

    def free_bytes(self) -> int:
        """How much of the disk salvages may still take."""
        return shutil.disk_usage(self.path).free - self.keep_free_bytes

    def find(self, record: SalvageRecord, changed_at: datetime) -> Salvaged | None:
        """An earlier salvage of the same files (see `Draft.commit`)."""
        names = (_name(one, changed_at) for one in (replace(record, kind="files"), replace(record, kind="tail")))
        return next(filter(None, (Salvaged.read(self.path / name) for name in names)), None)

    def _is_expired(self, one: Salvaged) -> bool:
        return self.wall_s() - one.record.at.timestamp() > self.settings.max_days * DAY_S

    def require_space(self, size: int) -> None:
        """Raise unless `size` more bytes leave enough of the disk free."""
        if size > self.free_bytes():
            raise OSError(errno.ENOSPC, f"the disk of {self.path} is nearly full")

    def check(self) -> None:
        """Raise if no salvage could be written now."""
        self.require_space(0)
        Path(tempfile.mkdtemp(prefix=DRAFT, dir=self.path)).rmdir()

    def prune(self, keep: Path | None = None, *, displaces: bool = True) -> None:
        """Remove abandoned drafts, salvages that are too old, and with `displaces` more while all are too large."""
        now_s = self.wall_s()
        for draft in self.path.glob(f"{DRAFT}*"):
            with suppress(FileNotFoundError):
                if now_s - max(one.lstat().st_mtime for one in (draft, *draft.rglob("*"))) > ABANDONED_S:
                    shutil.rmtree(draft, ignore_errors=True)
        found = sorted(
            salvages_in(self.path), key=lambda one: (not self._is_expired(one), not one.record.is_precaution)
        )
        sizes = {one: one.size for one in found}
        excess = sum(sizes.values()) - self.settings.max_mb * MB if displaces else 0
        for one, size in sizes.items():
            if one.path != keep and (excess > 0 or self._is_expired(one)):
                shutil.rmtree(one.path, ignore_errors=True)
                excess -= size

    def running_counts(self, path: str) -> Iterator[Count]:
        """Count the writes of a salvaged stream in short steps. One without any is removed, and displaces none."""
        if (salvaged := Salvaged.read(Path(path))) is None:  # a sentinel that shares the directory has removed it
            return
        so_far = Count()
        with salvaged.stream() as stream:
            for so_far in running_counts(stream, salvaged.fragment_bytes()):
                yield so_far
        if not so_far.writes:
            shutil.rmtree(path, ignore_errors=True)
            return
        with suppress(OSError):
            self.prune(keep=Path(path))


@define(eq=False)
class Draft:
    """A salvage that is being written. It holds no file open, so a thread that uses it can be abandoned."""

    _directory: SalvageDirectory
    _record: SalvageRecord
    _path: Path

    def write(self, name: str, data: bytes) -> None:
        """Append to one of its files."""
        self._directory.require_space(len(data))
        with open(self._path / name, "ab", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(data)
        if name in (FILE_NAMES["stream"], FILE_NAMES["tail"]):
            self._record = replace(self._record, crc32=zlib.crc32(data, self._record.crc32 or 0))

    def add(self, name: str, source: Path, *, is_immutable: bool) -> None:
        """Keep an existing file. A hard link is enough for one that is replaced and never modified."""
        (self._path / name).parent.mkdir(mode=0o700, exist_ok=True)
        if is_immutable:
            with suppress(OSError):  # another file system
                os.link(source, self._path / name)
                return
        with source.open("rb") as file:
            self.write(name, b"")
            while data := file.read(CHUNK):
                self.write(name, data)

    def commit(self, changed_at: datetime | None = None) -> str:
        """Complete it; returns its path. The same data of the same server get the same name, and are kept once. Data
        without a replication ID are known by the time of their last change."""
        record = self._record
        self.write(RECORD, msgspec.json.format(msgspec.json.encode(record)) + b"\n")
        for path in (*self._path.rglob("*"), self._path):
            sync(path)
        final = self._path.with_name(_name(record, changed_at or record.at))
        try:
            self._path.rename(final)
        except OSError:
            if Salvaged.read(final) is None:
                raise
            self.discard()
        sync(final.parent)
        with suppress(OSError):  # whether a stream has writes is known after `running_counts`
            self._directory.prune(keep=final, displaces=not record.is_precaution and record.kind != "stream")
        return str(final)

    def discard(self) -> None:
        """Remove it, unless it was committed."""
        shutil.rmtree(self._path, ignore_errors=True)


def _name(record: SalvageRecord, at: datetime) -> str:
    which = f"{record.replid[:8]}-{record.offset}" if record.replid else f"{at:%Y%m%dT%H%M%S.%f}"
    name = re.sub(r"[^\w.-]|^[.-]", "_", f"{record.master[:64]}-{record.server[:96]}-{which}", flags=re.ASCII)
    return f"{name}{'-precaution' if record.is_precaution else ''}-{record.kind}"


def has_salvage_name(path: Path) -> bool:
    """Whether it is named like a salvage. That can be seen even if it cannot be read."""
    server = r".+_[0-9]+|.{96}"  # `_name` may truncate it, and lose the port
    which = r"[0-9a-f]{8}-[0-9]+|[0-9]{8}T[0-9]{6}\.[0-9]{6}"
    name = rf".*[-_]({server})-({which})(-precaution)?-(stream|snapshot|files|tail)"
    return re.fullmatch(name, path.name) is not None


def _size(directory: Path) -> int:
    total = 0
    for parent, _, names in os.walk(directory):
        for name in set(names) - {RECORD}:
            with suppress(FileNotFoundError):
                total += Path(parent, name).lstat().st_size
    return total
