"""Whose data a server has: its replication history, and how they compare with those of its master.

A master numbers what it writes, and its replicas follow these offsets. The numbers belong to one *history*
(`master_replid`). A replica that is promoted begins a new one, and remembers which one it goes on from, and up to where
both are the same (`master_replid2`, `second_repl_offset`). Offsets of different histories say nothing about each other.
"""

from __future__ import annotations

import enum
from collections.abc import Collection
from typing import Final

from trio_sentinel.model.observations import Kin, ServerObservation
from trio_sentinel.model.values import InfoReading, Millis, Role

MAX_HISTORIES: Final = 10
"""This many replication ids of a master are saved."""
ROLLBACK_MS: Final = 15_000
"""For how long after its restart a master counts as one that has lost more than it has taken since."""


class Data(enum.Enum):
    """What the data of a server are, beside those of a master."""

    SAME = "same"
    """The same history, so the offset shows which one has more."""
    EARLIER = "earlier"
    """A part of the master's history, from before the master was promoted or started again: nothing that the master
    does not have."""
    LATER = "later"
    """A history that goes on from the master's: somebody promoted this server."""
    BEFORE_RESTART = "before restart"
    """The history that the master had before it was started again, with all that it lost then."""
    OTHER = "other"
    """Another history: writes that the master never had, or that it lost."""
    UNKNOWN = "unknown"
    """One of them does not tell."""


NO_END: Final = 2**63
"""The offset of a master that may have written more than it has told."""
MAX_ORIGINS: Final = 4096
"""At most this many histories of one master are remembered."""


def has_just_restarted(master: ServerObservation, now_ms: Millis) -> bool:
    """Whether a master has begun another history by a restart, so lately that its replicas may have more."""
    return master.former is not None and now_ms - master.former.at_ms <= ROLLBACK_MS


def note_origin(kin: Kin, observed: ServerObservation, reading: InfoReading) -> None:
    """Note from which history the one in an INFO goes on. `observed` is what the server said before.

    A master that was started again twice names one that nobody has heard of. It has what it had before, up to the
    offset that it tells.
    """
    history, origin, until = reading.replid, reading.replid2, reading.replid2_until - 1
    if history is None or (history, origin, until + 1) == (observed.replid, observed.replid2, observed.replid2_until):
        return  # nearly always
    known = kin.origins.get(history)
    if origin is None:
        kin.origins.setdefault(history, None)
    elif known is None or known[0] != origin or known[1] < until:  # a replica may have gone over to it earlier
        kin.origins[history] = origin, until
    restarted = observed.told_by not in (None, reading.run_id) and reading.role is Role.MASTER
    if restarted and origin is not None and observed.replid not in (None, origin) and origin not in kin.origins:
        kin.origins[origin] = observed.replid or "", until
    while len(kin.origins) > MAX_ORIGINS:
        del kin.origins[next(iter(kin.origins))]


def _parts(kin: Kin, history: str, offset: int) -> dict[str, int]:
    """Up to which offset a server has each history, the newest first."""
    parts = dict[str, int]()
    while history not in parts:
        parts[history] = offset
        history, until = kin.origins.get(history) or (history, 0)
        offset = min(offset, until)
    return parts


def lineage(kin: Kin, history: str) -> Collection[str]:
    """A history, and all from which it is known to go on."""
    return _parts(kin, history, 0)


def shared(kin: Kin, one: tuple[str, int], other: tuple[str, int]) -> int:
    """Up to which offset two servers have the same data, each with a history and an offset in it; -1: nothing that is
    known. Offsets go on when a history does."""
    parts = _parts(kin, *other)
    return next((min(offset, parts[history]) for history, offset in _parts(kin, *one).items() if history in parts), -1)


def goes_on_from(kin: Kin, history: str, other: str) -> bool:
    """Whether a history is a later one that goes on from the other."""
    return history != other and other in lineage(kin, history)


def compare(kin: Kin, master: ServerObservation, history: str | None, server: ServerObservation, offset: int) -> Data:
    """What a server has that has read or written up to `offset`, where `history` is the last one of the master."""
    if history is None or server.replid is None:
        return Data.UNKNOWN
    if server.replid == history:
        return Data.SAME
    if goes_on_from(kin, server.replid, history):
        return Data.LATER
    if shared(kin, (history, NO_END), (server.replid, offset)) >= offset:
        return Data.EARLIER
    former = master.former
    if former is not None and server.replid == former.replid and master.last_ok_at_ms - former.at_ms <= ROLLBACK_MS:
        fewer = server.keys is not None and master.keys is not None and server.keys < master.keys
        return Data.EARLIER if fewer else Data.BEFORE_RESTART
    return Data.OTHER


def was_known_first(kin: Kin, history: str, other: str) -> bool:
    """Whether a history was known to belong to a master before the other one, and all from which that goes on."""
    others = lineage(kin, other)
    return next((one for one in kin.histories if one == history or one in others), None) == history


def is_older(kin: Kin, mine: str | None, its: str | None) -> bool:
    """Whether a history was known before the current one of a master. A server that had followed the master since that
    began, or had been promoted, would have another one."""
    if mine is None or its is None or its == mine or goes_on_from(kin, its, mine):
        return False
    known = kin.origins
    told_before = its in known and mine in known and [*known].index(its) < [*known].index(mine)
    return told_before or goes_on_from(kin, mine, its)
