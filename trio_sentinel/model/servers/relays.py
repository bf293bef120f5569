"""Whether clients could use each server's relay (docs/relay.md).

Each sentinel probes the relays (``observe/probes/relays.py``), and tells its peers which ones fail. Decisions need a
quorum, in both directions: one sentinel may fail to reach a good relay, and the one on a relay's own host reaches it
even if its port is closed to all others.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.reasons.reason import Code, Reason, because
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis, RelayAnswer, RunId

FAILING_MS: Final = 2000
"""A relay fails once it has given no good answer for this long. One probe may take as long."""
LONGEST_TRIAL_MS: Final = 600_000
_CAUSES: Final = {RelayAnswer.DENIED: Code.RELAY_DENIED, RelayAnswer.SILENT: Code.RELAY_SILENT}


def port_of(s: Situation, observed: ServerObservation) -> int | None:
    """The port that clients are sent to, or else the one that ``serve`` reports. None without a relay, or
    if the settings say that clients use none."""
    if s.state.extras.relay.is_off(observed.master):
        return None
    return _configured_port(s, observed) or observed.notes.relay_port


def _configured_port(s: Situation, observed: ServerObservation) -> int | None:
    reported = observed.address._replace(host=s.state.announced_host(observed.address.host))
    return s.state.extras.relay.port_of(observed.master, reported)


def failing(s: Situation, master: Master) -> tuple[Address, ...]:
    """The servers whose relays fail this sentinel's probes."""
    servers = s.observations.masters[master.name].servers.values()
    return tuple([one.address for one in servers if one.relay is not None and one.relay.is_failing])


def passing(s: Situation, master: Master) -> tuple[Address, ...]:
    """The servers whose relays pass them. A server without a connection is not probed."""
    servers = (one for one in s.observations.masters[master.name].servers.values() if one.command.open)
    return tuple([one.address for one in servers if one.relay is not None and one.relay.answer is RelayAnswer.USABLE])


def in_use(s: Situation, master: Master) -> tuple[Address, ...]:
    """The servers whose relays have reported clients on other hosts, although no probe comes from there."""
    servers = s.observations.masters[master.name].servers.values()
    return tuple([one.address for one in servers if one.relay is not None and one.relay.is_in_use])


def reporters(s: Situation, master: Master, address: Address) -> list[RunId]:
    """The sentinels that are up, and whose probes a server's relay fails, unless that says nothing about clients."""
    found = _failed_probes(s, master, address)
    return [] if found and (_may_be_closed(s, master, address) or _is_open_only_to_clients(s, master)) else found


def _may_be_closed(s: Situation, master: Master, address: Address) -> bool:
    """Whether nothing shows that the sentinels are meant to reach this port: a firewall may admit only the load
    balancer. One relay that they have reached speaks for all, because the master may move to any server."""
    observed = s.server(master, address)
    if _configured_port(s, observed) or (observed.relay is not None and observed.relay.answer in _CAUSES):
        return False
    servers = s.observations.masters[master.name].servers.values()
    return not any(one.relay is not None and one.relay.was_reached for one in servers)


def _is_open_only_to_clients(s: Situation, master: Master) -> bool:
    """Whether a firewall keeps the sentinels from every relay, and lets clients use the master's."""
    has_clients = master.address in in_use(s, master)
    if not (has_clients or s.peers_listing(master, master.address, lambda told: told.used_relays)):
        return False
    return all(one.s_down or _failed_probes(s, master, one.address) for one in master.replicas.values())


def _failed_probes(s: Situation, master: Master, address: Address) -> list[RunId]:
    if (relay := s.server(master, address).relay) is None:
        return []
    found = s.peers_listing(master, address, lambda told: told.bad_relays)
    return [s.state.my_id, *found] if relay.is_failing else found


def is_unusable(s: Situation, master: Master, address: Address) -> bool:
    """Whether a quorum finds that."""
    return len(reporters(s, master, address)) >= master.settings.quorum


def is_reached(s: Situation, master: Master, address: Address) -> bool:
    """Whether a server's relay passes the probes of a quorum."""
    relay, peers = s.server(master, address).relay, s.peers_listing(master, address, lambda told: told.good_relays)
    return (relay is not None and relay.answer is RelayAnswer.USABLE) + len(peers) >= master.settings.quorum


def usable_at_ms(s: Situation, master: Master, address: Address) -> Millis:
    """From when on a replica's relay has been good for long enough to move the master there; NEVER_MS while it is not.

    All relays may be recovering together, and the peers need time to judge this one. An overload follows the master
    wherever it goes, so the trial grows with each relapse."""
    relay = s.server(master, address).relay
    if relay is None or relay.answer is not RelayAnswer.USABLE or is_unusable(s, master, address):
        return NEVER_MS
    if not is_reached(s, master, address):
        return NEVER_MS  # a peer that is down, or has just started, reports no fault either
    return relay.since_ms + min(FAILING_MS << 2 * relay.relapses, LONGEST_TRIAL_MS)


def problem(s: Situation, master: Master, address: Address) -> Reason | None:
    """What is wrong with a server's relay."""
    relay, count = s.server(master, address).relay, len(reporters(s, master, address))
    if relay is None or not count:
        return None
    row = _CAUSES.get(relay.answer or RelayAnswer.UNREACHABLE, Code.RELAY_UNUSABLE)
    row = row if is_unusable(s, master, address) else Code.RELAY_SUSPECT
    host = s.state.named_host(address.host)
    return because(row, relay=Address(host, relay.port), host=host, port=relay.port, count=count, voters=master.voters)


def against_switchover(s: Situation, master: Master, to: Address) -> Reason | None:
    """Why a switchover would take the relay from its clients. If the master's is unusable too, they lose nothing."""
    is_worse = is_unusable(s, master, to) and not is_unusable(s, master, master.address)
    return problem(s, master, to) if is_worse else None
