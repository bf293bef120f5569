"""Ground truth: which writes a server has. INFO shows none of this, except whether there are any keys.

A server that becomes a master, by a promotion or a restart, begins a new branch of the data. A dataset has the first
writes of each branch. So a few numbers show whether it has an acknowledged write.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import NamedTuple

from attrs import frozen

from trio_sentinel.model.values import Position


@frozen
class Write:
    """One acknowledged write."""

    at_ms: int
    branch: int
    offset: int
    """Its number, counted through all earlier branches. This is not the replication offset."""


class Dataset(NamedTuple):
    """The content of a server's memory, or of its file."""

    branch: int
    offset: int
    """The number of its last write."""
    lineage: Mapping[int, int]
    """For each earlier branch: the number of the last write that it has."""
    keys: int
    marker: Position | None = None
    """Durable mode's position marker ..."""
    marked_at: int = 0
    """... and the number of the last write before it."""
    markers: int = 0
    """How often the marker was written."""
    expiring: int = 0
    """Further keys, with a time to live. They are a cache, so no `Write` stands for them ..."""
    expires_at_ms: int = 0
    """... and the last one expires then."""
    expiry_commands: int = 0
    """How many commands have set or deleted such keys."""
    expiry_gap_ms: float = 0
    """The time from the expiry of one key to that of the next."""

    @classmethod
    def empty(cls, branch: int) -> Dataset:
        """That of a server that starts without a file."""
        return cls(branch, 0, {}, 0)

    @property
    def all_keys(self) -> int:
        """As INFO counts them."""
        return self.keys + self.expiring

    @property
    def commands(self) -> int:
        """How many commands have made it, apart from markers."""
        return self.offset + self.expiry_commands

    @property
    def changes(self) -> int:
        """How many changes a server counts when it applies all commands. A marker is deleted and set."""
        return self.commands + 2 * self.markers

    def has(self, write: Write) -> bool:
        """Whether `write` is part of it."""
        known = self.offset if write.branch == self.branch else self.lineage.get(write.branch, -1)
        return known >= write.offset

    def contains(self, other: Dataset) -> bool:
        """Whether it has the last write of `other`. A higher number is not enough: it may be of another branch."""
        ends = {**other.lineage, other.branch: other.offset}
        return any(self.has(Write(0, branch, end)) for branch, end in ends.items() if end == other.offset)

    def forked(self, branch: int) -> Dataset:
        """The same data, as the beginning of a new branch."""
        return self._replace(branch=branch, lineage={**self.lineage, self.branch: self.offset})

    def written(self, key_range: tuple[int, int]) -> Dataset:
        """After one more write. Writes add, change and delete keys, so the new count is any number in `key_range`."""
        low, high = key_range
        scattered = (self.offset * 2654435761 + self.branch * 40503) >> 7
        keys = low + scattered % (high - low + 1)
        return self._replace(offset=self.offset + 1, keys=keys)

    def with_expiring(self, count: int) -> Dataset:
        """After the commands that leave `count` keys with a time to live."""
        return self._replace(expiring=count, expiry_commands=self.expiry_commands + abs(count - self.expiring))

    def expired(self, now_ms: int) -> int:
        """How many keys a master would delete now."""
        left_ms = self.expires_at_ms - now_ms
        if left_ms <= 0:
            return self.expiring
        return max(0, self.expiring - math.ceil(left_ms / self.expiry_gap_ms)) if self.expiry_gap_ms else 0
