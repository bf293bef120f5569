"""A host name is a way to find a server, never its identity.

A name may have several addresses, those of all servers in turn, or another one in each answer. So it is asked when a
connection is needed, all its addresses are candidates, and no answer overrules a server that works. Where the name of a
master leads to another address than before, the server there counts only once it says that it is a master, or is
detached. Addresses that lead nowhere are noted here, too.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from trio_sentinel.model.effects import CloseLink, Effect, ResolveName
from trio_sentinel.model.observations import MAX_UNUSABLE, ServerObservation, Unusable
from trio_sentinel.model.reasons.hosts import fault_of
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.values import Channel, InfoReading, Role, RunId, is_ip

MAX_NAMES = 10_000
"""At most this many names with several addresses are remembered, because others choose them."""


def hear_answer(s: Situation, host: str, addresses: tuple[str, ...]) -> str | None:
    """The address that `host` means from now on; None if it means what it did before."""
    known = s.observations.addresses
    if len(addresses) > 1 and (host in known or len(known) < MAX_NAMES):
        known[host] = addresses
    else:
        known.pop(host, None)
    doubtful = host in s.observations.doubtful
    s.observations.doubtful.discard(host)
    before = s.state.names.get(host)
    if before in addresses or (before is not None and not doubtful and _works(s, host)):
        return None
    return addresses[0]


def _works(s: Situation, host: str) -> bool:
    """Whether this name has led to a server that is known to be the right one."""
    return any(
        observed.address.host == host and observed.replid is not None and _is_right(s, observed)
        for observed in s.observations.servers.values()
    )


def _is_right(s: Situation, observed: ServerObservation) -> bool:
    master = s.state.masters[observed.master]
    plays_its_part = not observed.is_configured_master or (
        master.role is Role.MASTER and observed.dns_changed_at_ms is None
    )
    return plays_its_part and identity.is_ours(observed)


def next_address(s: Situation, host: str) -> str | None:
    """Where `host` leads if nothing answers at its current address; None without another one, or while it still leads
    somewhere."""
    addresses = s.observations.addresses.get(host, ())
    if len(addresses) < 2 or _leads_somewhere(s, host):
        return None
    present = s.state.names.get(host)
    return addresses[(addresses.index(present) + 1) % len(addresses)] if present in addresses else addresses[0]


def _leads_somewhere(s: Situation, host: str) -> bool:
    observations = s.observations
    if any(server.command.open for server in observations.servers.values() if server.address.host == host):
        return True
    return any(peer.command.open for peer in observations.peers.values() if peer.address.host == host)


def begin_trial(s: Situation, observed: ServerObservation) -> None:
    """A connection to a server is open. If it is the master's, and leads to another address than before, the time
    without a master goes on until the server says what it is."""
    if not observed.is_configured_master or is_ip(observed.address.host):
        return
    elsewhere = observed.accepted_ip not in (None, s.state.ip(observed.address.host))
    if elsewhere and observed.dns_changed_at_ms is None:
        observed.dns_changed_at_ms = s.now_ms if observed.silent_since_ms is None else observed.silent_since_ms
        observed.restart = None  # that was the server at the last address


def find_master(s: Situation, observed: ServerObservation, reading: InfoReading) -> Iterator[Effect]:
    """See whether the name of a master has led to a master. If not, the connection is closed to try the next
    address."""
    host = observed.address.host
    others = len(s.observations.addresses.get(host, ()))
    # In durable mode a master restarts detached. So does any server in an election: the name must be unambiguous.
    is_master = reading.role is Role.MASTER or (not others and detach_address.is_detached(observed))
    if is_master and not (observed.dns_changed_at_ms is not None and observed.foreign_reason):
        observed.accepted_ip, observed.dns_changed_at_ms, observed.refusals = s.state.ip(host), None, 0
        return
    if observed.dns_changed_at_ms is None and (observed.accepted_ip is not None or observed.refusals >= others):
        return
    observed.refusals += 1
    since_ms = observed.dns_changed_at_ms
    observed.lose(Channel.COMMAND, s.now_ms)
    observed.lose(Channel.PUBSUB, s.now_ms)
    if since_ms is not None:
        observed.ping_since_ms = since_ms
    if others and observed.refusals % others:  # each address is tried immediately, with a pause after each round
        observed.command.wanted_at_ms = None
        observed.polling.make_due()
    yield CloseLink(observed.link, None, "its hostname resolved to a server that is not a master")


def note_unusable(s: Situation, name: str, host: str, shown: str, run_id: RunId | None = None) -> None:
    """A replica or sentinel announces an unreachable address: it is missing, and this is why."""
    fault = fault_of(host, names=s.state.settings.resolve_hostnames) or "it is not a valid address"
    noted, key = s.observations.masters[name].unusable, run_id or shown
    if key in noted or len(noted) < MAX_UNUSABLE:
        noted[key] = Unusable(shown, fault, s.now_ms, run_id)


def resolve_again(s: Situation, hosts: Iterable[str]) -> list[ResolveName]:
    """Look up names that may lead to the wrong server. Their next answer counts even if the old address works."""
    doubtful = tuple(hosts)
    s.observations.doubtful.update(doubtful)
    return [ResolveName(host) for host in doubtful]
