"""Whether a master's writes reach its replicas. Both ends are asked: after a firewall has dropped a connection, a
replica reports its link as up until ``repl-timeout``."""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model.reasons.reason import Code, Reason, because, length
from trio_sentinel.model.servers import imports
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.durable import fence
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, Millis, Role


def unheard(s: Situation, master: Master, replica: Replica) -> Reason | None:
    """That a replica reports a link which the master does not hear; None if it does, or if that is not known."""
    observed, at_master = s.server(master, replica.address), s.server(master)
    if not _reports_a_link(s, master, replica) or not s.is_healthy(master) or master.failover is not None:
        return None
    if at_master.replid is None or observed.replid != at_master.replid or at_master.loading:
        return None
    lag_ms = _lag_ms(s, master, replica.address)
    if lag_ms is not None:
        return because(Code.LINK_SILENT, since=length(lag_ms)) if lag_ms > _limit_ms(s, master) else None
    has_connected_since = observed.repl_offset >= (at_master.written_offset or 0)
    is_alias = any(one is not replica and s.same_server(one, replica) for one in master.replicas.values())
    return None if has_connected_since or is_alias else because(Code.LINK_UNLISTED)


def problems(s: Situation, master: Master) -> Iterator[Reason]:
    """That the master accepts writes which no replica receives. If all replicas are down, that is reported instead."""
    if not s.is_healthy(master) or master.failover is not None or s.server(master).loading:
        return
    replicas = master.replicas.values()
    if not (all(one.s_down for one in replicas) or any(replicates(s, master, one) for one in replicas)):
        yield because(Code.NOT_REPLICATED)


def of_import(s: Situation, master: Master) -> Reason:
    """The state of a master that copies an outside server."""
    observed = s.server(master)
    is_arriving = observed.syncing or observed.loading
    row = Code.MIGRATING if observed.master_link_up else Code.FIRST_COPY if is_arriving else Code.SOURCE_SILENT
    row = Code.SOURCE_OVERDUE if (silent_ms := imports.source_silent_ms(observed)) else row
    row = Code.CUTOVER if imports.is_cutting_over(observed) else row
    return because(row, leader=observed.replicates_from, since=length(silent_ms))


def replicates(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica receives the writes of the master."""
    if _reports_a_link(s, master, replica):
        return unheard(s, master, replica) is None
    # Only the master can tell if this sentinel does not reach the replica, or the replica connects through a proxy.
    observed = s.server(master, replica.address)
    if replica.s_down or observed.info_at_ms is None or observed.master_link_up:
        return is_heard(s, master, replica.address)
    return False


def is_heard(s: Situation, master: Master, address: Address) -> bool:
    """Whether the master hears a replica, or is synchronising it."""
    lag_ms = _lag_ms(s, master, address)
    return lag_ms is not None and lag_ms <= _limit_ms(s, master)


def _reports_a_link(s: Situation, master: Master, replica: Replica) -> bool:
    observed = s.server(master, replica.address)
    is_linked = replica.role is Role.REPLICA and observed.master_link_up and not replica.s_down
    return is_linked and not positions.follows_another(s, master, observed)


def _lag_ms(s: Situation, master: Master, address: Address) -> Millis | None:
    """For how long the master had not heard a replica at its last INFO; None if it does not list it."""
    at_master = s.server(master)
    listed, lags = at_master.listed, at_master.heard_ago_ms
    if address in listed:
        at = listed.index(address)
    elif (at := next((n for n, one in enumerate(listed) if s.state.same_address(one, address)), -1)) < 0:
        return None
    return lags[at] if lags else 0


def _limit_ms(s: Situation, master: Master) -> Millis:
    """In durable mode, a replica is unheard as soon as it no longer counts for the fence."""
    return 1000 * fence.MAX_LAG_S if s.confirmations(master) else positions.MAX_LAG_MS
