"""Which of the servers that answer have every confirmed write that any of them has.

Running servers are compared by their replication offsets (``streams.py``). A server that has only its append-only file
has no offset. Where such a file counts, all servers are first placed by their markers (``markers.py``).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.servers.durable import holders, markers, membership, rule, streams
from trio_sentinel.model.servers.durable.markers import Range
from trio_sentinel.model.servers.durable.rule import Holder
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis


class Comparison(NamedTuple):
    """The complete servers; none if they have diverged or cannot be compared."""

    complete: Sequence[Address]
    measured: Sequence[Address] = ()
    """The running servers whose exact position would decide, and may be known ..."""
    measured_until_ms: Millis = 0
    """... by this time."""


def compare(s: Situation, master: Master, detached: Collection[Address], known: Mapping[Address, Holder]) -> Comparison:
    """Compare the `detached` servers. `known` are the holders."""
    servers, replicas = [s.server(master, one) for one in detached], s.confirmations(master)
    running = [one for one in servers if not markers.is_from_file(master, one)]
    may_count = {*known, *membership.returning(s, master)}  # an older file can have a higher marker, as after a restore
    files = [one for one in servers if one not in running and one.address in may_count]
    if not files or _unknown(s, master, running) <= replicas:  # then no file has a confirmed write alone
        return Comparison(_by_offsets(s, master, running, running))
    compared, counted = [*files, *(one for one in running if one.keys != 0)], holders.counted(known, replicas)
    if not all(map(markers.is_read, compared)):
        return Comparison([])

    ranges = markers.ranges_of(master, compared)
    reached = max(one.low for one in ranges.values())
    contenders = {one: its for one, its in ranges.items() if its.high >= reached}  # the others certainly have less
    assert contenders, "the server with the highest lower bound is one"
    if proven := [one for one in contenders if _covers(one, contenders, files)]:
        return Comparison(_settled(s, master, running, proven, ranges))

    # The ranges overlap, so the choice can lose the writes between them (docs/durability.md). Markers are two seconds
    # apart while a sentinel runs. Without a marker, some server must be known to have followed to the end.
    has_recent = rule.risks_only_last_second(counted, replicas) or any(_is_recent(master, one) for one in compared)
    if markers.UNKNOWN in contenders.values() and not has_recent:
        return Comparison([])
    has_witness = rule.has_a_witness(counted, replicas)
    likelihood = {one: _likelihood(s, master, one, contenders, has_witness=has_witness) for one in contenders}
    likeliest = [one for one in contenders if likelihood[one] == max(likelihood.values())]
    return Comparison(_settled(s, master, running, likeliest, ranges), *_measured(s, master, contenders))


def _covers(
    server: ServerObservation, ranges: Mapping[ServerObservation, Range], files: list[ServerObservation]
) -> bool:
    """Whether a server has all the data of the others. Between two running servers, the offsets will show that."""
    others = (one for one in ranges if one is not server and (one in files or server in files))
    return all(ranges[server].low >= ranges[one].high for one in others)


def _settled(
    s: Situation,
    master: Master,
    running: list[ServerObservation],
    highest: list[ServerObservation],
    ranges: Mapping[ServerObservation, Range],
) -> list[Address]:
    """The complete ones among servers that the markers cannot tell apart."""
    files = [one.address for one in highest if one not in running]
    if len(files) == len(highest):
        return files
    reached = max(ranges[one].low for one in highest)
    rivals = [one for one in running if one in ranges and ranges[one].high >= reached]
    return [*_by_offsets(s, master, rivals, running), *files]


def _by_offsets(
    s: Situation, master: Master, candidates: list[ServerObservation], running: list[ServerObservation]
) -> list[Address]:
    """The candidates that lack no confirmed write of another candidate."""
    if (unknown := _unknown(s, master, running)) <= s.confirmations(master):
        sources = [one for one in candidates if one.durability.intact and not membership.is_blank(s, master, one)]
    else:
        sources = [one for one in candidates if one.keys != 0]
    return streams.covering(s, master, candidates, sources, unknown)


def _unknown(s: Situation, master: Master, running: list[ServerObservation]) -> int:
    """How many confirmations can have come from others than the intact servers. A confirmed write is on W + 1."""
    everyone = sum(membership.weight(one, s.confirmations(master)) for one in membership.everyone(s, master))
    return everyone - sum(one.durability.intact for one in running)


def _is_recent(master: Master, observed: ServerObservation) -> bool:
    """Whether a server has had the newest data, whatever its marker is."""
    return observed.is_configured_master or _is_intact_holder(master, observed)


def _is_intact_holder(master: Master, observed: ServerObservation) -> bool:
    return observed.durability.intact and observed.address not in master.ledger.superseded


def _has_kept_up(
    s: Situation, master: Master, observed: ServerObservation, contenders: Mapping[ServerObservation, Range]
) -> bool:
    """Whether a replica was following the master at the end. One that has restarted or is returning may have joined a
    snapshot of any age, and the master may have died before it was seen to catch up. Its marker alone does not show
    that it has: none is written while no sentinel runs. But if every file is counted, a contender has at least as many
    bytes of the stream after that marker as any file has of writes."""
    is_close = markers.has_replicated(observed) and all(its.is_bounded for its in contenders.values())
    return _is_intact_holder(master, observed) or (
        is_close and membership.may_have_followed(s, master, observed.address)
    )


def _likelihood(
    s: Situation,
    master: Master,
    observed: ServerObservation,
    contenders: Mapping[ServerObservation, Range],
    *,
    has_witness: bool,
) -> tuple[object, ...]:
    """Orders servers whose ranges overlap by how little each can lack. The highest is best."""
    marker, is_master = markers.marker_of(master, observed), observed.is_configured_master
    is_masters_file = is_master and markers.is_from_file(master, observed)
    return (
        has_witness and _is_intact_holder(master, observed),  # nothing
        is_masters_file and marker is not None and marker.is_whole,  # only what a slow fsync has delayed
        _has_kept_up(s, master, observed, contenders),  # its replication lag, which is longer after a snapshot
        is_masters_file and not markers.is_current(s, master, observed),  # the other files may be of any age
        contenders[observed].low,
        is_master,
    )


def _measured(s: Situation, master: Master, contenders: Collection[ServerObservation]) -> tuple[list[Address], Millis]:
    """A count can show only that a running server has less than a file, or as much. That takes a file with a count."""
    ends = (one.durability.marker.at_start for one in contenders if markers.is_from_file(master, one))
    if not any(end is not None and end.tail_bytes for end in ends):
        return [], 0
    until_ms = {one.address: markers.measured_until_ms(s, master, one) for one in contenders}
    return [one for one, at_ms in until_ms.items() if at_ms > s.now_ms], max(until_ms.values())
