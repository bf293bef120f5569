"""The replication IDs, the offset and the backlog of one server process: what PSYNC uses and INFO reports."""

from __future__ import annotations

import hashlib
from typing import Final

from attrs import define

WRITE_BYTES, HELLO_BYTES, PING_BYTES, MARKER_BYTES = 61, 154, 14, 180
NO_OFFSET: Final = 1
"""The ``slave_repl_offset`` of a replica that cannot ask for a partial resync."""


@define(eq=False)
class Stream:
    """A position in a replication stream, in bytes. A new process has a random ID, offset 0 and no backlog."""

    process: str
    """A text that no other process has. The IDs are derived from it."""
    replid: str = ""
    former: tuple[str, int] | None = None
    """``master_replid2``, and the last offset that the two IDs have in common."""
    offset: int = 0
    backlog_from: int | None = None
    """The offset at which the backlog was created. None: there is none, and writes do not move the offset."""
    resumable: bool = False
    """Of a replica: whether it can ask for a partial resync (in Redis, it has a master or a "cached master")."""
    _ids: int = 0

    def __attrs_post_init__(self) -> None:
        if not self.replid:
            self._change_id()

    @property
    def has_backlog(self) -> bool:
        """``repl_backlog_active``"""
        return self.backlog_from is not None

    def _change_id(self) -> None:
        self._ids += 1
        self.replid = hashlib.sha1(f"{self.process} {self._ids}".encode(), usedforsecurity=False).hexdigest()

    def promote(self) -> None:
        """REPLICAOF NO ONE. A replica that has had no link since its start still has no backlog afterwards."""
        self.former = self.replid, self.offset
        self._change_id()

    def ensure_backlog(self) -> None:
        """Create a backlog for the first replica. The offset has not counted writes so far, so both IDs are dropped."""
        if self.backlog_from is None:
            self._change_id()
            self.former, self.backlog_from = None, self.offset

    def free_backlog(self) -> None:
        """After ``repl-backlog-ttl`` without replicas. Both IDs are dropped, and the offset stays."""
        self._change_id()
        self.former, self.backlog_from = None, None

    def load(self, replid: str, offset: int, *, as_master: bool) -> None:
        """Start from a dump with this position."""
        self.offset = offset
        if as_master:
            self.former, self.backlog_from = (replid, offset), offset
        else:
            self.replid, self.resumable = replid, True

    def continues(self, replica: Stream) -> bool:
        """Whether `replica` has a beginning of this stream, and the backlog began no later than its end."""
        if not replica.resumable or self.backlog_from is None or replica.offset < self.backlog_from:
            return False
        if replica.replid == self.replid:
            return replica.offset <= self.offset
        return self.former is not None and replica.replid == self.former[0] and replica.offset <= self.former[1]

    def resync(self, replid: str, offset: int, *, full: bool) -> None:
        """Follow the stream of a master, which is at `offset` now."""
        if full:
            self.former, self.backlog_from = None, offset
        elif replid != self.replid:
            self.former = self.replid, self.offset
        if self.backlog_from is None:
            self.backlog_from = self.offset
        self.replid, self.offset, self.resumable = replid, offset, True
