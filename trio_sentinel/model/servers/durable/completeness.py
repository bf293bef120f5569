"""Which of the servers that answer have every confirmed write that any of them has, and whether that is proven.

Running servers are compared by their replication offsets (``streams.py``). A server that has only its append-only file
has no offset. Where such a file counts, all servers are first placed by their markers (``markers.py``).
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

from trio_sentinel.model.servers.durable import rule
from trio_sentinel.model.servers.durable.markers import UNKNOWN, Range
from trio_sentinel.model.values import Address, Epoch


class Evidence(enum.IntEnum):
    """What a server can lack, whatever its position is. The highest lacks least."""

    NONE = enum.auto()
    UNMARKED_MASTER = enum.auto()  # its last second, while the other files may be of any age
    RECONNECTED = enum.auto()  # its replication lag after a snapshot
    KEPT_RUNNING = enum.auto()  # its replication lag
    CRASHED_MASTER = enum.auto()  # what a slow fsync has delayed
    INTACT_MASTER = enum.auto()  # nothing: each confirmed write has gone through its memory or its flushed file


class Copy(NamedTuple):
    """The data of one detached server (``copies.py``)."""

    address: Address
    is_master: bool
    is_file: bool
    is_empty: bool
    is_intact: bool  # in its memory
    holder: rule.Holder | None
    range: Range | None  # None until its marker is read
    evidence: Evidence


class Comparison(NamedTuple):
    """The complete servers; none if they have diverged or cannot be compared."""

    complete: Sequence[Address] = ()
    rivals: Sequence[Copy] = ()
    """Empty if the result is proven. Otherwise it is a guess among these, whose ranges overlap ..."""
    at_most_bytes: int | None = None
    """... and wrong by at most this much; with None, by the writes since the last marker."""


def compare(
    copies: Sequence[Copy],
    holders: Collection[rule.Holder],
    everyone: int,
    replicas: int,
    epoch: Epoch,
    by_offsets: Callable[[list[Address], int], list[Address]],
) -> Comparison:
    """A confirmed write is on `replicas` + 1 of `everyone`, so all but `replicas` intact servers are witnesses of it.
    ``rule.has_a_witness`` asks less: it leaves out superseded servers, and accepts flushed files."""
    running = [one for one in copies if not one.is_file]
    unknown = everyone - sum(one.is_intact for one in running)
    doubted = sum(one.holder not in (None, rule.Holder.INTACT) for one in copies)
    assert unknown >= doubted, "a server that the rule doubts is no witness here either"
    if len(running) == len(copies) or unknown <= replicas:  # then no file has a confirmed write alone
        # Offsets cannot be followed through a master's restart from its file. Its promotion has a later epoch, though.
        epochs = {one.address: one.range or UNKNOWN for one in running}
        newest = [one for one, its in epochs.items() if all(its.high[0] >= other.low[0] for other in epochs.values())]
        newest = [one for one in newest if epochs[one].low[0] <= epoch]  # a higher one has come with a backup
        return Comparison(by_offsets(list(epochs), unknown) or by_offsets(newest, unknown))
    ranges = {one: one.range for one in copies if one.range is not None}
    if not all(one in ranges or one.is_empty for one in copies):
        return Comparison()

    reached = max(its.low for its in ranges.values())
    contenders = {one: its for one, its in ranges.items() if its.high >= reached}  # the others certainly have less

    def may_have_more(than: Copy) -> list[Copy]:
        """A server that is behind one contender can still be ahead of another. Between two running servers, the offsets
        will show that."""
        others = (one for one in ranges if one is not than and (one.is_file or than.is_file))
        return [one for one in others if ranges[one].high > ranges[than].low]

    def covers_a_witness(copy: Copy) -> bool:
        ignored = sum(one.holder in (None, rule.Holder.INTACT) for one in may_have_more(copy))
        return rule.has_a_witness(holders, replicas - ignored)

    def settled(highest: list[Copy]) -> list[Address]:
        """Only a running server can exclude another from the comparison of offsets, because a file takes no part."""
        files = [one.address for one in highest if one.is_file]
        if len(files) == len(highest):
            return files
        low = max(ranges[one].low for one in highest if not one.is_file)
        rivals = [one.address for one in ranges if not one.is_file and ranges[one].high >= low]
        return [*by_offsets(rivals, unknown), *files]

    proven = (
        [one for one in contenders if not may_have_more(one)]
        or [one for one in contenders if one.evidence is Evidence.INTACT_MASTER]
        or [one for one in contenders if covers_a_witness(one)]
    )
    if proven:
        return Comparison(settled(proven))

    # Without a marker, some server must be known to have followed to the end.
    has_recent = any(one.is_master or one.evidence is Evidence.KEPT_RUNNING for one in ranges)
    if UNKNOWN in contenders.values() and not (has_recent or rule.risks_only_last_second(holders, replicas)):
        return Comparison()
    likeliest = _likeliest(contenders, trusts_snapshots=False)
    # A snapshot may be of any age, and so may a marker while no sentinel runs. But a contender has at least as many
    # bytes of the stream after that marker as a counted file has of writes, so it is a better guess than that file.
    if all(its.is_bounded for one, its in contenders.items() if one in likeliest or not one.is_file):
        likeliest = _likeliest(contenders, trusts_snapshots=True)
    doubt = Range(ranges[likeliest[0]].low, max(its.high for its in contenders.values()))
    return Comparison(settled(likeliest), list(contenders), doubt.bytes)


def _likeliest(contenders: Mapping[Copy, Range], *, trusts_snapshots: bool) -> list[Copy]:
    """Those that can lack least. The master wins a tie."""

    def odds(one: Copy) -> tuple[Evidence, tuple[int, ...], bool]:
        counts = trusts_snapshots or one.evidence is not Evidence.RECONNECTED
        return one.evidence if counts else Evidence.NONE, contenders[one].low, one.is_master

    best = max(map(odds, contenders))
    return [one for one in contenders if odds(one) == best]
