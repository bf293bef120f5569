"""Those that an operator had forgotten are known again if the master cannot name them any more.

After RESET, or REMOVE and MONITOR, the master tells its replicas, and through all of them the sentinels find each
other. People also type this when the master has just died, or was made a replica by hand. Then no replica could be
promoted, and no sentinel would find another one.
"""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model.events import Event, PeerFound, ReplicaFound
from trio_sentinel.model.servers.overrides import forgets_replica, forgets_sentinel
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Role


def check(s: Situation, master: Master) -> Iterator[Event]:
    """Find them again, unless they were found already, or an operator wants them forgotten."""
    timer = s.observations.masters[master.name]
    before = timer.forgotten
    if before is None or not (master.s_down or master.role is Role.REPLICA):
        return
    for address in before.replicas:
        known = (master.address, *master.replicas)
        if any(s.state.same_address(address, one) for one in known) or forgets_replica(s, master, address):
            continue
        yield ReplicaFound(subject=s.state.subject_of_replica(master, address), address=address, at_ms=s.now_ms)
    for run_id, address in before.peers:
        taken = any(s.state.same_address(address, peer.address) for peer in master.peers.values())
        if run_id in master.peers or taken or forgets_sentinel(s, master.name, run_id):
            continue
        subject = s.state.subject_of_peer(master, run_id, address)
        yield PeerFound(subject=subject, run_id=run_id, address=address, at_ms=s.now_ms)
