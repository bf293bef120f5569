"""Remembers the elections whose choice was proven, for the loss reports (``losses.py``).

The leader has compared flushed files, and found that the chosen server has every confirmed write. That proof says
nothing about an earlier replication ID, whose writes may have been lost before. The leader tells the other sentinels
with its members, because each makes its own reports.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from trio_sentinel.model.records.ledger import Point, ancestry
from trio_sentinel.model.servers.data import file_starts, flushing
from trio_sentinel.model.servers.durable import choice, holders, rule
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Epoch

KEPT: Final = 8


def note_choice(s: Situation, master: Master, chosen: Address, epoch: Epoch, doubt: str | None) -> None:
    """This sentinel has chosen a master. `doubt` is as in `Choice`."""
    ended, observed, replicas = master.ledger.newest, s.server(master, chosen), s.confirmations(master)
    answering = (one for one in s.observations.masters[master.name].servers.values() if one.command.open)
    if ended is None or doubt != "" or not all(flushing.is_on(one) for one in answering if not one.loading):
        return
    known = holders.conditions(s, master, choice.reachable(s, master))
    if not rule.has_a_witness(holders.counted(known, replicas), replicas):
        return  # no server has more, but the disks that had more may be gone
    if ended in (observed.replid, observed.replid2) or file_starts.ends_in(observed.file_start, ended):
        record(s, master, ended, epoch)


def record(s: Situation, master: Master, replid: str, epoch: Epoch) -> None:
    """A later election replaces one whose promotion has failed."""
    lineage = s.lineage(master)
    found = lineage.proofs | {replid: max(epoch, lineage.proofs.get(replid, 0))}
    newest = dict(sorted(found.items(), key=lambda proof: proof[::-1])[-KEPT:])
    if newest != lineage.proofs:
        lineage.proofs = newest
        s.due_sooner += s.observations.masters[master.name].opinions.values()


def covers(s: Situation, master: Master, replid: str, kept: Container[str]) -> bool:
    """Whether the master is the server of that proof, or continues its data. `kept` is the master's ancestry.

    The last election also answers for the IDs that have forked from the ended one without entering the ledger, as
    after a salvage or a promotion that came to nothing. It has compared those servers, or left them no replicas."""
    lineage, epoch = s.lineage(master), master.config_epoch if master.failover is None else master.failover.epoch
    recorded = (one for one in ancestry(lineage.forks, Point(replid, 0)) if one in master.ledger.replids)
    if epoch in (lineage.proofs.get(replid), lineage.proofs.get(next(recorded, replid))):
        return True
    return any(one.epoch == lineage.proofs.get(replid) and one.replid in kept for one in master.ledger.entries)
