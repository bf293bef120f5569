"""One plain record for each detached server, with all that ``completeness.py`` may know of it."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import partial

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.servers.data import flushing
from trio_sentinel.model.servers.durable import completeness, holders, markers, membership, streams
from trio_sentinel.model.servers.durable.completeness import Comparison, Copy, Evidence
from trio_sentinel.model.servers.durable.rule import Holder
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address


def compare(s: Situation, master: Master, detached: Collection[Address], known: Mapping[Address, Holder]) -> Comparison:
    """`known` are the holders. Other files are left out: after a restore, an older one can have a higher marker."""
    may_count = {*known, *membership.returning(s, master)}
    servers = [s.server(master, one) for one in detached]
    servers = [one for one in servers if one.address in may_count or not markers.is_from_file(master, one)]
    files = [one for one in servers if markers.is_from_file(master, one)]
    placed = (one for one in servers if one.keys != 0 or one in files or one.durability.intact)
    ranges = markers.ranges_of(master, filter(markers.is_read, placed))
    ranges = {one: its for one, its in ranges.items() if one.keys != 0 or its != markers.UNKNOWN}
    copies = [
        Copy(
            address=one.address,
            is_master=one.is_configured_master,
            is_file=one in files,
            is_empty=one.keys == 0 and markers.is_read(one),
            is_intact=one.durability.intact,
            holder=known.get(one.address),
            range=ranges.get(one),
            evidence=_evidence(s, master, one, known.get(one.address)),
        )
        for one in servers
    ]
    replicas, by_offsets = s.confirmations(master), partial(streams.covering, s, master)
    everyone = sum(membership.weight(one, replicas) for one in membership.everyone(s, master))
    counted = holders.counted(known, replicas)
    return completeness.compare(copies, counted, everyone, replicas, s.state.current_epoch, by_offsets)


def _evidence(s: Situation, master: Master, observed: ServerObservation, holder: Holder | None) -> Evidence:
    if observed.is_configured_master and holder is Holder.INTACT:
        return Evidence.INTACT_MASTER
    if observed.is_configured_master and markers.is_from_file(master, observed) and not flushing.is_on(observed):
        if (marker := markers.marker_of(master, observed)) is not None and marker.is_whole:
            return Evidence.CRASHED_MASTER
        return Evidence.NONE if markers.is_current(s, master, observed) else Evidence.UNMARKED_MASTER
    if observed.durability.intact and observed.address not in master.ledger.superseded:
        return Evidence.KEPT_RUNNING
    has_followed = markers.has_replicated(observed) and membership.may_have_followed(s, master, observed.address)
    return Evidence.RECONNECTED if has_followed else Evidence.NONE
