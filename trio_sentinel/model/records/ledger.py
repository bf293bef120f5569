"""The ledger of a master, and the one order that says which server has the most of its data (docs/data.md).

A replication ID has one writer, so an ID and an offset identify a dataset. A promotion or restart starts a new ID,
which forks from an older one. The ledger lists the IDs that the master has written, like the timeline history of
PostgreSQL. The writes that count lie on the path from the newest entry back through its forks, and every server has a
prefix of that path: the longer the prefix, the higher its position.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.values import Address, Epoch, Millis

MAX_ENTRIES: Final = 10
"""Older entries are dropped."""
NO_END: Final = 2**63
NOTHING: Final = -1
NO_REPLID: Final = ""
"""Stands for the replication ID of servers that report none, so that their offsets are compared."""

Position: TypeAlias = tuple[int, ...]
"""How much a server has of each segment of the timeline, the newest segment first. Higher is better."""


class Point(NamedTuple):
    """A dataset: everything up to `offset` under one replication ID."""

    replid: str
    offset: int


class Fork(NamedTuple):
    """Where a replication ID starts: its offset `base` is offset `at` of `parent`. The two differ after a start from an
    append-only file, which resets the offset."""

    parent: str
    at: int
    base: int


class Entry(NamedTuple):
    """A replication ID that the master has written, the last configuration epoch in which it did, and its fork."""

    replid: str
    epoch: Epoch
    fork: Fork | None = None


class Process(NamedTuple):
    """The process of a server, and whether it has had every write that earlier ones may have confirmed."""

    address: Address
    run_id: str
    has_caught_up: bool


class Ledger(Struct, frozen=True):
    """What is saved about the data of one master. A healthy deployment does not change it."""

    entries: tuple[Entry, ...] = ()
    """The newest is last."""
    out_of_sync: tuple[tuple[Address, Point | None], ...] = ()
    """The replicas that the master went on without, and what each had then. All others are in sync."""
    head: int = 0
    """The offset in the newest entry that the in-sync replicas had reached when this was recorded."""
    superseded: tuple[Address, ...] = ()
    """Durable mode: the out-of-sync replicas whose writes are all on W others."""
    readers: tuple[Address, ...] = ()
    """Durable mode: the tools with port 0 that may have confirmed a write which W replicas do not have yet."""
    processes: tuple[Process, ...] = ()
    """The last known process of the master, and in durable mode that of each server."""
    memory_only: tuple[Address, ...] = ()
    """The servers that have nothing on disk."""
    returning: tuple[Address, ...] = ()
    """Durable mode: the superseded replicas that were waiting for a snapshot at the master's last INFO. A partition may
    hide the end of that wait. So their data is compared, and one that is missing is a holder."""
    is_empty: bool = False
    """Whether the master's timeline has no keys of an application, so that a copy of another server erases nothing."""
    missed: tuple[tuple[Address, Millis], ...] = ()
    """For how long the master has at least written without each of these out-of-sync replicas."""
    failed: tuple[tuple[Address, str], ...] = ()
    """The masters that have failed, were replaced, and have not been in sync since, each with the replication ID that
    it wrote. They are saved with the new master's address, so a restart cannot erase the need for a loss report."""

    @property
    def replids(self) -> tuple[str, ...]:
        return tuple([entry.replid for entry in self.entries])

    @property
    def newest(self) -> str | None:
        return self.entries[-1].replid if self.entries else None

    def has_reached(self, epoch: Epoch) -> bool:
        """Whether the master of `epoch`, or a later one, is recorded. Otherwise the ledger is about a replaced one."""
        return bool(self.entries) and self.entries[-1].epoch >= epoch

    def with_entry(self, point: Point, epoch: Epoch, forks: Mapping[str, Fork]) -> Ledger:
        """The ledger after the master has written up to `point`. Ancestors that it lacks are entered too."""
        known = self.replids
        new = [one for one in reversed(ancestry(forks, point)) if one == point.replid or one not in known]
        kept = [entry for entry in self.entries if entry.replid != point.replid]
        entries = (*kept, *(Entry(one, epoch, forks.get(one)) for one in new))
        return replace(self, entries=entries[-MAX_ENTRIES:], head=point.offset)


def note_fork(forks: dict[str, Fork], replid: str, replid2: str, second_repl_offset: int) -> None:
    """Note a fork as INFO reports it. A replica may have taken the new ID before it reached the fork, so the highest
    offset counts."""
    known, at = forks.get(replid), second_repl_offset - 1
    if known is None or known.parent != replid2 or known.at < at:
        forks[replid] = Fork(replid2, at, at)


def ancestry(forks: Mapping[str, Fork], point: Point) -> dict[str, int]:
    """Up to which offset a dataset contains each replication ID, the newest first."""
    (replid, offset), found = point, dict[str, int]()
    while replid not in found:
        found[replid] = offset
        if (fork := forks.get(replid)) is not None:  # a replica takes the new ID before it has reached the fork
            replid, offset = fork.parent, fork.at - max(0, fork.base - offset)
    return found


class Timeline:
    """Orders datasets. `replids` are those of the ledger, and `forks` all that are known.

    The path of the newest entry comes first. Writes that a failover or restart discarded come after it, so they only
    decide between servers that have the same part of that path."""

    def __init__(self, replids: Iterable[str], forks: Mapping[str, Fork]) -> None:
        self._forks = forks
        paths = [ancestry(forks, Point(replid, NO_END)) for replid in replids]
        self._newest_path = paths[-1] if paths else {}
        self._segments = dict.fromkeys(segment for path in reversed(paths) for segment in path.items())
        self._replids = {replid for replid, _ in self._segments}

    def position(self, point: Point | None) -> Position:
        """The position of a dataset. One that cannot be placed has the lowest."""
        has = {} if point is None else ancestry(self._forks, point)
        shared = ((replid, min(has.get(replid, NOTHING), end)) for replid, end in self._segments)
        return tuple([offset if offset > self._start(replid) else NOTHING for replid, offset in shared])

    def reached(self, point: Point) -> int:
        """The highest offset of a dataset on the path of the newest entry. Discarded writes do not count."""
        has = ancestry(self._forks, point)
        return max((min(has.get(replid, 0), end) for replid, end in self._newest_path.items()), default=0)

    def places(self, point: Point | None) -> bool:
        """Whether a dataset is known to have anything in common with the timeline."""
        return point is not None and not self._replids.isdisjoint(ancestry(self._forks, point))

    def beyond(self, point: Point) -> int:
        """How many bytes a dataset has under replication IDs that are not on the timeline."""
        has = ancestry(self._forks, point).items()
        return sum(
            max(0, offset - max(0, self._start(replid))) for replid, offset in has if replid not in self._replids
        )

    def missing(self, point: Point, other: Point) -> int | None:
        """How many bytes of `other` a dataset lacks; None if the two have nothing in common."""
        has, wanted = ancestry(self._forks, point), ancestry(self._forks, other)
        if has.keys().isdisjoint(wanted):
            return None
        return sum(max(0, end - max(has.get(replid, 0), self._start(replid))) for replid, end in wanted.items())

    def _start(self, replid: str) -> int:
        fork = self._forks.get(replid)
        return NOTHING if fork is None else fork.base
