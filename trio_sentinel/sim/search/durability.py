"""Property 46 for servers under ``serve``, from ground truth alone."""

from __future__ import annotations

from collections.abc import Iterable

from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.meter.losses import Loss, LossClass
from trio_sentinel.sim.properties import durable
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.sim.search.faults.hosts import POWER_FAILURE


def judge_writes(cluster: Cluster, *, recovered: bool) -> None:
    """A confirmed write may be discarded only if no reachable server has it, and only a power failure can cause that.
    Runs without ``serve`` have the exemptions of ``properties/durable.py``."""
    if not cluster.is_recommended:
        if recovered:
            durable.end(cluster)
    elif cluster.extras.durable and (meter := cluster.network.meter) is not None:
        lost = overwritten(meter.losses(), None if recovered else cluster.world.now_ms)
        lost = [loss for loss in lost if was_reachable(loss) or not cluster.coverage[POWER_FAILURE]]
        require(not lost, 46, "; ".join(f"{loss.confirmed} confirmed, {loss.text()}" for loss in lost))


def overwritten(losses: Iterable[Loss], undecided_at_ms: int | None) -> list[Loss]:
    """The losses with confirmed writes that a server had kept. `undecided_at_ms` is the end of a run without a master:
    a write that no promotion or resync has discarded by then is not lost."""
    return [one for one in losses if one.confirmed and one.verdict is not None and one.verdict.at_ms != undecided_at_ms]


def was_reachable(loss: Loss) -> bool:
    """Whether a reachable server had these writes when they were discarded, or a replaced master confirmed them."""
    return loss.verdict is not None and loss.verdict.kind in (LossClass.AVOIDABLE, LossClass.REPLACED_MASTER)
