"""Detects a crashed master long before `down-after-milliseconds` expires.

When a process ends, its machine ends the connections to it and refuses new ones. A master that is refused for as long
as ``crash_after`` says counts as down. Without that setting nothing here has an effect. Some things look alike:

- The process restarted sooner: a connection is accepted meanwhile.
- The listen queue is full, the machine is gone, or the network drops packets: there is no reply and no refusal.
- A firewall, a load balancer or another port keeps only new connections out: one that was open before stays open, or a
  replica still has its link to the master.

An early failover must also be better than a restart of the master. It is not if the new master accepts no connections,
because that one would be replaced in turn, with all its writes. So each sentinel first connects to the replicas.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.servers import connectivity
from trio_sentinel.model.servers.data.positions import follows_another
from trio_sentinel.model.servers.data.ranking import is_silent
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis

GRID_MS: Final = 50
"""Where many masters are watched, the attempts that decide are made together, at multiples of this."""
ASK_AGAIN_MS: Final = 20
"""A replica that still has its link is asked again this soon: it may not have noticed yet. Then ever more rarely."""

CONNECTING_MS: Final = 1000
"""A replica that was told to follow the master is asked this often whether it has its link."""


def has_worked(s: Situation, observed: ServerObservation) -> bool:
    """Whether connections were accepted at this address before. Where a name has several, that is known only after the
    master has answered at one of them."""
    host = observed.address.host
    known = observed.accepted_ip == s.state.ip(host) if observed.accepted_ip else host not in s.observations.addresses
    return known and observed.command.opened_at_ms is not None


def is_certain(s: Situation, observed: ServerObservation) -> bool:
    """Whether connections were refused for long enough. The last attempt must have begun that late: if nothing answers
    any more, time alone proves nothing."""
    since_ms, crash_after_ms = observed.refused_since_ms, s.state.extras.detect.crash_after_ms
    return since_ms is not None and crash_after_ms is not None and observed.refused_at_ms - since_ms >= crash_after_ms


def gone_since_ms(s: Situation, master: Master) -> Millis | None:
    """Since when the process of the master is gone; None if that is not certain, or if its name leads to another
    address by now."""
    observed = s.server(master)
    if not is_certain(s, observed):
        return None
    is_early = has_worked(s, observed) and not (_may_live(s, master, observed) or _awaits_connection(s, master))
    return observed.refused_since_ms if master.s_down or is_early else None


def _awaits_connection(s: Situation, master: Master) -> bool:
    """Whether the successor might be a replica that accepts no connection from this sentinel: it hears none of them,
    or one that a leader could choose is untried. Durable mode loses nothing that way, and ranks such a replica last."""
    if s.confirmations(master):
        return False
    servers = (s.server(master, one.address) for one in master.replicas.values() if not one.s_down)
    eligible = [one for one in servers if one.priority]
    if not (heard := [one for one in eligible if not is_silent(s, one)]):
        return bool(eligible)
    return any(is_untried(s, master, one) for one in heard)


def is_untried(s: Situation, master: Master, replica: ServerObservation) -> bool:
    """Whether a replica has yet to accept a connection since the master began to refuse them."""
    since_ms = s.server(master).refused_since_ms
    if since_ms is None or master.s_down or replica.is_configured_master or s.confirmations(master):
        return False
    return connectivity.connected_at_ms(replica) < since_ms


def _may_live(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether the master may still have a connection: from this sentinel, or a replica that says so, or has not been
    heard since while no other was. A replica that has never had its link cannot have lost it: it was just told to
    follow this master, and may be copying its data. One that follows another server has nothing to say."""
    if observed.pubsub.open:
        return True
    servers = [s.server(master, address) for address in master.replicas]
    replicas = [one for one in servers if not follows_another(s, master, one)]
    refused_since_ms = observed.refused_since_ms or 0
    heard = [one for one in replicas if _has_been_linked(one) and (one.info_at_ms or 0) >= refused_since_ms]
    if heard:
        return any(one.master_link_up for one in heard)
    return any(one.command.open and not master.replicas[one.address].s_down for one in replicas)


def _has_been_linked(replica: ServerObservation) -> bool:
    """Whether a replica has had a link to the server that it follows."""
    return replica.linked_at_ms >= replica.conf_changed_at_ms


# ---------------------------------------------------------------- what is done to find out


def attempt_due_ms(s: Situation, observed: ServerObservation, usual_ms: Millis) -> Millis:
    """When to connect again. While a master refuses connections, one attempt comes when it would be certain; where many
    masters are watched, it is the only one."""
    if (since_ms := observed.refused_since_ms) is None:
        return usual_ms
    crash_after_ms = s.state.extras.detect.crash_after_ms
    if crash_after_ms is None or is_certain(s, observed):
        return usual_ms
    decides_at_ms = since_ms + crash_after_ms
    return -(-decides_at_ms // GRID_MS) * GRID_MS if s.pace.grid_ms else min(usual_ms, decides_at_ms)


def info_due_ms(s: Situation, master: Master, replica: ServerObservation) -> Millis:
    """When a replica is asked whether it has its link to the master: soon after it was told to follow that, and again
    when the master refuses connections."""
    since_ms, asked_at_ms = s.server(master).refused_since_ms, replica.polling.sent_at_ms
    if master.s_down or replica.is_configured_master or asked_at_ms is None:
        return NEVER_MS
    if not _has_been_linked(replica):
        return asked_at_ms + CONNECTING_MS
    if since_ms is None:
        return NEVER_MS
    if asked_at_ms < since_ms:
        return s.now_ms
    return asked_at_ms + max(ASK_AGAIN_MS, (asked_at_ms - since_ms) // 5) if replica.master_link_up else NEVER_MS
