"""The file of a server: what it contains, and when it is written."""

from __future__ import annotations

import enum
from typing import Final, NamedTuple

from attrs import define

from trio_sentinel.model.values import Marker
from trio_sentinel.sim.fast.data import Dataset

FSYNC_MS: Final = 1000
"""``appendfsync everysec``"""


class Persistence(enum.Enum):
    """How a server is configured to keep its data."""

    NONE = "none"
    """``save ""``. SAVE and a full resync still write a dump, and the next start loads it."""
    RDB = "rdb"
    AOF = "aof"


class Rewrite(NamedTuple):
    """The last rewrite of an append-only file."""

    data: Dataset = Dataset.empty(0)
    start_offset: int = 0
    """The replication offset at that moment, which Redis 8 keeps in the manifest."""
    carried: Marker | None = None
    """The end of the file before, if its marker was not in the base (``serve/rewrites.py``)."""
    sequence: int = 1
    """The number in the names of its files."""


class Dump(NamedTuple):
    """The content of a file."""

    data: Dataset
    position: tuple[str, int] | None = None
    """The replication ID and offset, if the server had them when it saved."""
    rewrite: Rewrite = Rewrite()
    end_offset: int | None = None
    """Of an append-only file: the replication offset at a clean shutdown, until the next start."""


@define(eq=False)
class Disk:
    """One server's dump or append-only file. By default it is a dump that is always up to date."""

    mode: Persistence = Persistence.RDB
    period_ms: int = 0
    """The time between two dumps. With an append-only file, any period means one fsync a second. 0: no crash loses a
    write."""
    file: Dump | None = None
    saved_at_ms: int = 0
    writes: int = 0
    """How often the file was replaced, apart from saves in the background."""

    def put(self, dump: Dump) -> None:
        """Replace the file."""
        self.writes += 1
        self._store(dump)

    def put_if_newer(self, dump: Dump, writes: int) -> bool:
        """End a save in the background, unless the file was replaced since it began, at `writes`."""
        if writes == self.writes:
            self._store(dump)
        return writes == self.writes

    def _store(self, dump: Dump) -> None:
        """An append-only file has no replication position."""
        self.file = dump._replace(position=None) if self.mode is Persistence.AOF else dump

    @property
    def flushes(self) -> bool:
        """``appendfsync always``. Its cost is not simulated."""
        return self.mode is Persistence.AOF and not self.period_ms

    def is_due(self, now_ms: int) -> bool:
        """Whether it is time for the next dump or fsync."""
        if not self.period_ms or self.mode is Persistence.NONE:
            return False
        return now_ms - self.saved_at_ms >= (FSYNC_MS if self.mode is Persistence.AOF else self.period_ms)

    def survives(self, *, power_failure: bool) -> bool:
        """Whether the file has all writes after a crash."""
        if self.mode is Persistence.NONE:
            return False
        return not self.period_ms or (self.mode is Persistence.AOF and not power_failure)
