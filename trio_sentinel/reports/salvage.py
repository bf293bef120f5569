"""The description of one salvage: ``salvage.json`` in its directory. As in `status.py`, the class is the document."""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from trio_sentinel.reports.history import Moment

FILE_NAMES: Final = {"stream": "stream.resp", "snapshot": "dump.rdb", "tail": "tail.aof"}
"""The file with the data, by the kind of salvage."""


class SalvageRecord(Struct, frozen=True, kw_only=True):
    """What was saved of one server before it was overwritten."""

    master: str
    server: str
    at: Moment
    kind: Literal["stream", "snapshot", "files", "tail"]
    """``stream``: the replication stream after the fork. ``snapshot``: the whole dataset. ``files``: the data files
    that ``serve`` found. ``tail``: the end of the append-only file among them."""
    replid: str = ""
    """The server's replication ID; empty if it is not known."""
    fork_offset: int | None = None
    """The last offset that it had in common with the master."""
    offset: int | None = None
    """Its own last offset."""
    databases: tuple[int, ...] = ()
    """Those in which it had keys, other than the position marker. Of a tail: the one in which it begins, if known."""
    removed_keys: int | None = None
    """How many keys and hash fields its process had expired or evicted; None if that is not known."""
    is_precaution: bool = False
    """Whether the master may have all of it. Such a salvage never displaces another one."""
    is_partial: bool = False
    """Whether lost writes from before its beginning may be missing."""
    overlap_bytes: int | None = None
    """Of a tail: the master has at most this many bytes of its first writes; None if it may have all."""
    is_fork_estimated: bool = False
    """Whether `fork_offset` is an estimate, so that the master may have any number of the first writes."""
    crc32: int | None = None
    """Of the file with the commands. Releases up to 0.3.0 wrote none."""
