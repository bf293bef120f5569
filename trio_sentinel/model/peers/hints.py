"""A hello without a proof is only a hint of where the master is (docs/security.md).

Any client that may publish on a server can send one, under the ID of a real sentinel too. If it moved the master, the
clients and the servers' password would go wherever it points. So the servers must confirm it, and no number of
sentinels can do that for them.
"""

from __future__ import annotations

from trio_sentinel.model.inputs import HelloHeard
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, Proof, Role


def confirmed_address(s: Situation, master: Master, heard: HelloHeard) -> Address | None:
    """The address under which the master that a hello advertises may be adopted, with its epoch; None if it may not.

    A hello that is sent to this sentinel's port comes from a client that could also reconfigure it, and is how a leader
    announces its promotion. It needs confirmation only if a newly found sentinel would replace a working master by an
    unknown server."""
    named = heard.hello.named
    if heard.proof is not Proof.NONE:
        return named
    members: list[Master | Replica] = [master, *(one for one in master.replicas.values() if not one.upstream)]
    is_member = any(s.state.same_address(one.address, named) for one in members)
    sender = s.observations.opinions.get((master.name, heard.hello.run_id))
    is_from_file = sender is not None and sender.came_at_ms is None
    if heard.server is None and (is_member or is_from_file or not s.is_healthy(master)):
        return named
    is_being_replaced = master.s_down or master.current_address != master.address
    if is_being_replaced and s.state.same_address(master.address, named):
        return None  # its replicas still follow it, and a forged epoch would undo the failover
    for member in members:
        address = _reported_master(s, master, member)
        # The servers confirm a server, and not the hello's name for it: its owner can point that elsewhere later.
        if address is not None and s.state.names_same_server(address, named):
            return address
    return None


def _reported_master(s: Situation, master: Master, member: Master | Replica) -> Address | None:
    """The server that is a master by the last INFO of `member`: itself, or the one that it replicates from."""
    observed = s.server(master, member.address)
    if observed.info_at_ms is None or not observed.command.open or member.s_down or observed.foreign_reason:
        return None
    if member.role is Role.MASTER:
        return member.address
    # Without a link, ``master_host`` is only a setting, which outlives the master that it points to.
    return observed.replicates_from if observed.master_link_up or observed.syncing else None
