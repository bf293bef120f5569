"""Compares servers by the lengths of their append-only files, where a restart has lost the replication offset.

All servers append the same bytes for the same writes. Hellos and PINGs move the offset too, but are not in the file. So
what a file has grown by since a known offset is exactly the writes that followed it.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import Dataset, ServerObservation

SAMPLES: Final = 4
"""This many datasets of a server are remembered. One of them is likely to have the same offset as one of another."""


def note(observed: ServerObservation, data: Dataset, *, has_offset: bool) -> None:
    """Remember a new dataset, unless a restart has lost its offset. A rewrite of the file voids them all."""
    known = observed.durability
    if (
        data.aof_bytes is None
        or data.aof_rewriting
        or any(data.aof_bytes < (one.aof_bytes or 0) for one in known.samples)
    ):
        known.samples = ()
    elif has_offset and all(one.point != data.point for one in known.samples):
        kept = (one for one in known.samples[1 - SAMPLES :] if one.process == data.process)
        known.samples = (*kept, data)


def has_all_of(server: ServerObservation, other: ServerObservation) -> bool:
    """Whether the file of `server` provably has every write in the file of `other`."""
    return any(
        _grown(other, theirs) + max(0, theirs.point.offset - mine.point.offset) <= _grown(server, mine)
        for mine in server.durability.samples
        for theirs in other.durability.samples
        if mine.point.replid == theirs.point.replid and _has_only_appended(server) and _has_only_appended(other)
    )


def _grown(observed: ServerObservation, since: Dataset) -> int:
    return (0 if observed.data is None else observed.data.aof_bytes or 0) - (since.aof_bytes or 0)


def _has_only_appended(observed: ServerObservation) -> bool:
    """Whether all that a file has grown by was written under the replication ID of its samples."""
    last, data = observed.durability.samples[-1], observed.data
    one_id = all(one.point.replid == last.point.replid for one in observed.durability.samples)
    return one_id and data is not None and (data.point.replid == last.point.replid or not data.as_master)
