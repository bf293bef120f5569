"""Property 46: a confirmed write is lost only in the cases that the deployment's promise names (docs/durability.md)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.serve import ServedServer
from trio_sentinel.sim.meter.exposure import Exposure
from trio_sentinel.sim.meter.losses import Loss, LossClass
from trio_sentinel.sim.properties.broken import abstain, require

BY_OPERATOR: Final = "an operator accepted the loss"
DESTROYED: Final = "a disk was destroyed, and no other server kept the write"
UNFLUSHED: Final = "everysec: a server lost power before it had flushed the write"
NOT_REWRITTEN: Final = "everysec: a server restarted before it had stored a full resynchronisation"
RESTARTED: Final = "without serve or append-only files: more than W servers restarted before they caught up"


def judge_writes(cluster: Cluster, *, recovered: bool) -> None:
    """Each lost confirmed write needs an excuse of its own."""
    meter = cluster.network.meter
    if not cluster.extras.durable or meter is None:
        return
    findings = []
    for loss in overwritten(meter.losses(), None if recovered else cluster.world.now_ms):
        if cluster.extras.confirmations(loss.name):
            excuses = [excuse(cluster, loss.name, one) for one in loss.exposures]
            for why in filter(None, excuses):
                abstain(46, why)
            if None in excuses:
                findings.append(f"{excuses.count(None)} confirmed, {loss.text()}")
    require(not findings, 46, "; ".join(findings))


def excuse(cluster: Cluster, name: str, write: Exposure) -> str | None:
    """Why the promise of this master's configuration does not cover a write."""
    servers = [cluster.servers[address] for address, home in cluster.master_names.items() if home == name]
    has_counted_files = all(isinstance(one, ServedServer) and one.disk.mode is Persistence.AOF for one in servers)
    is_everysec = has_counted_files and any(one.disk.period_ms for one in servers)
    excuses = {
        BY_OPERATOR: write.by_operator,
        DESTROYED: has_counted_files and write.is_destroyed,
        UNFLUSHED: is_everysec and write.was_unflushed,
        NOT_REWRITTEN: is_everysec and write.awaited_rewrite,
        RESTARTED: not has_counted_files and write.restarted > cluster.extras.confirmations(name),
    }
    return next((why for why, holds in excuses.items() if holds), None)


def overwritten(losses: Iterable[Loss], undecided_at_ms: int | None) -> list[Loss]:
    """The losses with confirmed writes. `undecided_at_ms` is the end of a run without a master:
    a write that no promotion or resync has discarded by then is not lost."""
    return [one for one in losses if one.confirmed and one.verdict is not None and one.verdict.at_ms != undecided_at_ms]


def was_reachable(loss: Loss) -> bool:
    """Whether a reachable server had these writes when they were discarded, or a replaced master confirmed them."""
    return loss.verdict is not None and loss.verdict.kind in (LossClass.AVOIDABLE, LossClass.REPLACED_MASTER)
