"""When a demotion saves the server's diverged writes first, and which ones (docs/loss-reports.md)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import Observations
from trio_sentinel.model.records.ledger import NO_END, Point, ancestry
from trio_sentinel.model.records.loss import SalvagePlan
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.data.divergence import diverged_bytes, estimated_forks
from trio_sentinel.model.servers.durable import membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Epoch, InfoReading

MAX_FAILURES: Final = 2
"""After this many salvages that did not demote a server, it is demoted without one. The first may have met a frozen
server; the second follows a new INFO."""


def plan(s: Situation, master: Master, address: Address, to: Address) -> SalvagePlan | None:
    """What to salvage before the server at `address` replicates from `to`; None if it is demoted immediately.

    A master may have accepted a write since its last INFO. A replica is salvaged only if it is known to be ahead,
    or is a former master whose data cannot be placed."""
    if s.state.extras.salvage is None or (epoch := _epoch_of(master, to)) is None:
        return None
    observed, target = s.server(master, address), s.server(master, to)
    if observed.data is None or observed.replid is None or target.data is None or not target.data.as_master:
        return None
    if observed.handing_over or observed.salvage_failures >= MAX_FAILURES:
        return None
    if not (observed.data.as_master or observed.master_link_up) and _could_get_replicas(s, master, address, to):
        return None
    kept = ancestry(s.lineage(master).forks, Point(target.data.point.replid, NO_END))
    ahead = diverged_bytes(s, master, kept, [observed.data.point])
    unplaced = ahead is None and any(one.wrote for one in observed.holdings.values())
    if not (observed.data.as_master or ahead or unplaced):
        return None
    return SalvagePlan(
        process=observed.run_id,
        replid=observed.replid,
        follows=None if observed.data.as_master else observed.replicates_from,
        kept=tuple(Point(*one) for one in kept.items()),
        to=to,
        to_process=target.run_id,
        epochs=(epoch, master.leader_epoch),
        is_fork_estimated=bool(estimated_forks(s, master, kept, [observed.data.point])),
    )


def _could_get_replicas(s: Situation, master: Master, address: Address, to: Address) -> bool:
    """A replica without a link is made a master for its salvage. In durable mode, W servers that still follow it would
    then open its fence, and it would pass for a master that has every confirmed write."""
    others = (s.server(master, one) for one in membership.members(master) if one not in (address, to))
    was_master = address == master.address or master.replicas[address].was_master
    may_follow = (s.follows(one, address) or (was_master and not identity.is_ours(one)) for one in others)
    return 0 < s.confirmations(master) <= sum(may_follow)


def _epoch_of(master: Master, address: Address) -> Epoch | None:
    """The epoch in which the server at `address` is the master, or is becoming it; None if it is neither."""
    if master.failover is not None and master.failover.promoted is not None:
        return master.failover.epoch if master.failover.promoted == address else None
    return master.config_epoch if master.address == address else None


def is_current(state: SentinelState, observations: Observations, name: str, plan: SalvagePlan) -> bool:
    """Whether the decision to demote still stands. REPLICAOF carries no epoch, and a salvage takes time: if the master
    fails meanwhile, the next failover may choose the very server that is being salvaged."""
    master = state.masters.get(name)
    if master is None or (_epoch_of(master, plan.to), master.leader_epoch) != plan.epochs:
        return False
    target = master if master.address == plan.to else master.replicas[plan.to]
    return not target.s_down and observations.servers[name, plan.to].run_id == plan.to_process


def fork_of(plan: SalvagePlan, reading: InfoReading) -> Point | None:
    """The last point that a server has in common with the master; None if its INFO shows none."""
    kept = dict(plan.kept)
    if reading.replid in kept:
        return Point(reading.replid, kept[reading.replid])
    if reading.replid2 in kept:
        return Point(reading.replid2, min(kept[reading.replid2], reading.replid2_until - 1))
    return None
