"""Compares servers by their replication IDs and offsets, which are exact for as long as a process runs."""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model.records.ledger import NO_END, NOTHING, Point, ancestry
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.durable import membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address


def covering(s: Situation, master: Master, addresses: list[Address], unknown: int) -> list[Address]:
    """The servers that lack no confirmed write of the others. `unknown` confirmations can have come from elsewhere."""
    candidates = [s.server(master, one) for one in addresses]
    intact = [one for one in candidates if one.durability.intact and not membership.is_blank(s, master, one)]
    holders = (
        intact if unknown <= s.confirmations(master) else [one for one in candidates if one.keys != 0 or one in intact]
    )
    forks = s.lineage(master).forks
    has = {one: ancestry(forks, one.point) for one in candidates if one.point is not None}
    # What no replica has received was never confirmed, whoever is missing.
    held = [{key: end for key, end in has[one].items() if key not in one.durability.unreplicated} for one in holders]
    return [one.address for one in candidates if not any(_lacks(s, master, has[one], held, unknown))]


def _lacks(
    s: Situation, master: Master, has: dict[str, int], held: list[dict[str, int]], unknown: int
) -> Iterator[Point]:
    """Where the writes begin that a dataset lacks, that a witness holds, and that may have been confirmed."""
    forks = s.lineage(master).forks
    for replid in dict.fromkeys(replid for other in held for replid in other):
        start = forks[replid].base if replid in forks else NOTHING
        first = Point(replid, max(has.get(replid, NOTHING), start) + 1)
        holders = sum(other.get(replid, NOTHING) >= first.offset for other in held)
        confirmable = holders > 0 and holders + unknown > s.confirmations(master)
        if confirmable and not (_was_left_behind(s, master, first) or _was_superseded(s, master, has, replid)):
            yield first


def _was_left_behind(s: Situation, master: Master, point: Point) -> bool:
    """Whether data branches off before the newest ledger entry. That master has had W replicas, so it had all confirmed
    writes, and every later master descends from it."""
    newest, forks = master.ledger.newest, s.lineage(master).forks
    if newest is None or newest in ancestry(forks, point) or not positions.timeline_of(s, master).places(point):
        return False
    return ancestry(forks, Point(newest, NO_END)).get(point.replid, NOTHING) < point.offset


def _was_superseded(s: Situation, master: Master, has: dict[str, int], replid: str) -> bool:
    """Whether a dataset is past a promotion that ended `replid`. The promoted server had all its confirmed writes."""
    lineage = s.lineage(master)
    children = ((lineage.forks.get(child), offset) for child, offset in has.items() if child in lineage.promotions)
    return any(fork is not None and fork.parent == replid and offset >= fork.base for fork, offset in children)
