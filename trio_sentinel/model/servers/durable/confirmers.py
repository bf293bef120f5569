"""The proof that a replaced master has lost no confirmed write (docs/durability.md).

W servers or tools have acknowledged a confirmed write. A server that resynchronises partially reports exactly how much
of the old stream it had. So the writes after a fork were unconfirmed if fewer than W can have had more than the fork.
This rests on offsets alone: every sentinel can check it, whoever has led the failover, and however it has chosen.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.records.ledger import MAX_ENTRIES, NO_END, NOTHING
from trio_sentinel.model.servers.durable import membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master

WAIT_MS: Final = 12_000
"""After a failover, a report waits this long for the replicas that answer to follow the new master."""


def note(s: Situation, master: Master, observed: ServerObservation) -> None:
    """Note who can confirm the master's writes, and where a server has left an older stream."""
    confirmers, held = s.lineage(master).confirmers, observed.holdings.get(observed.replid or "")
    if (
        not s.confirmations(master)
        or held is None
        or observed.replid is None
        or observed.loading
        or observed.foreign_reason
    ):
        return
    held.is_intact = observed.durability.intact
    if observed.is_configured_master and observed.durability.as_master and observed.replid == master.ledger.newest:
        confirmers.setdefault(observed.replid, {}).update(dict.fromkeys(membership.everyone(s, master), NO_END))
        confirmers[observed.replid][observed.address] = NOTHING  # it does not acknowledge its own writes
        if len(confirmers) > MAX_ENTRIES:
            del confirmers[next(iter(confirmers))]
    if not held.wrote and observed.address in confirmers.get(observed.replid, ()):
        confirmers[observed.replid][observed.address] = NO_END
    left, ends = observed.holdings.get(observed.replid2 or ""), confirmers.get(observed.replid2 or "")
    if ends is not None and left is not None and not left.wrote:
        if left.is_intact and left.final and left.run_id == observed.run_id:
            ends[observed.address] = left.offset


def prove(s: Situation, master: Master, replids: Iterable[str], kept: Mapping[str, int]) -> bool | None:
    """Whether nothing of these replication IDs beyond `kept` was confirmed; None while that may yet be shown."""
    replicas, timer = s.confirmations(master), s.observations.masters[master.name]
    for replid in replids:
        ends = s.lineage(master).confirmers.get(replid)
        if not replicas or ends is None or replid not in kept:
            return False
        ahead = [one for one in {*ends, *membership.everyone(s, master)} if ends.get(one, NO_END) > kept[replid]]
        if sum(membership.weight(one, replicas) for one in ahead) >= replicas:
            servers = (timer.servers[one] for one in ahead if one in timer.servers)
            may_follow = any(one.command.open and master.ledger.newest not in one.holdings for one in servers)
            return None if may_follow and s.now_ms - timer.followed_at_ms < WAIT_MS else False
    return True
