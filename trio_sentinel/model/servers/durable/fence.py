"""The fence: a master refuses writes unless W replicas have acknowledged its stream within the last seconds.

The server enforces that itself (``min-replicas-to-write``), so it also works when every sentinel on its host is dead.
A leader promotes no replica until the old master must have noticed that its replicas are gone.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from trio_sentinel.model.observations import Contact, ServerObservation
from trio_sentinel.model.servers.overrides import unconfirmed
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis

MAX_LAG_S: Final = 2
"""Replicas acknowledge once a second. With 1, a late acknowledgement could refuse writes in a healthy deployment."""
OVERDUE_MS: Final = 2000
"""A replica with this lag in INFO has missed an acknowledgement."""
FENCE_MS: Final = (MAX_LAG_S + 2) * 1000
"""A master refuses writes at most this long after its last acknowledgement: it counts whole seconds, once a second."""
SILENCE_MS: Final = 2000
"""A master hears a replica for at most this long after the replica last heard it. It sends a PING every second, and TCP
stops sending when its segments are no longer acknowledged."""
ROUNDING_MS: Final = 1000
"""An age in INFO is the difference of two whole seconds, so it may be this much too high."""
DISPUTED_MS: Final = 30_000
"""If the fence must be set twice within this time, another client wants a different one."""
REQUIRED: Final = "min-replicas-to-write"
TIMING: Final = {"min-replicas-max-lag": str(MAX_LAG_S), "repl-ping-replica-period": "1"}
UNSAVED: Final = "every-rewrite-failed"
"""Read with the settings, from the server's command statistics: ``yes`` if CONFIG REWRITE was tried and has never
worked. So a sentinel that has not sent the command, or has restarted since, knows of the failure too."""
REWRITE_ERROR: Final = "ERR Rewriting config file"


def settings(replicas: int) -> dict[str, str]:
    """What the sentinels keep on every server."""
    return {REQUIRED: str(replicas), **TIMING}


def is_fence(found: Mapping[str, str]) -> bool:
    """Whether these settings of a server are those of a fence, for any number of replicas."""
    return found.get(REQUIRED, "0") != "0" and TIMING.items() <= found.items()


def required(s: Situation, master: Master, observed: ServerObservation) -> int:
    """How many replicas a server must require. A replica keeps its fence even while the master's is lifted. So does a
    master that has its replicas: after a mistaken rescue, the override also reaches the other side's."""
    is_lifted = observed.is_configured_master and observed.durability.as_master and unconfirmed(s, master)
    return 0 if is_lifted and not is_writable(s, master, observed) else s.confirmations(master)


def is_set(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server had these settings when it was last asked."""
    return settings(required(s, master, observed)).items() <= observed.durability.settings.items()


def is_unsaved(observed: ServerObservation) -> bool:
    """Whether a server has failed to write its configuration file."""
    known = observed.durability
    if known.settings_error:
        return known.settings_error.startswith(REWRITE_ERROR)
    return known.has_config_file and known.settings.get(UNSAVED) == "yes"


def is_writable(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server was a master with enough replicas at its last INFO."""
    return observed.durability.as_master and observed.durability.good_replicas >= s.confirmations(master)


def closed_at_ms(s: Situation, master: Master, detached: Collection[Address]) -> Millis:
    """From when on no server outside `detached` can accept writes. They are too few to be a master and W replicas.
    0 without ``wait_for_fence``: the detach alone keeps them from confirming a write."""
    if not s.state.extras.detect.wait_for_fence:
        return 0
    contacts = (s.server(master, address).durability.contact for address in detached)
    open_ones = (one for one in contacts if one is not None and not _has_stopped(s, master, one, detached))
    return max((one.until_ms + FENCE_MS for one in open_ones), default=0)


def have_masters_stopped(s: Situation, master: Master, detached: Collection[Address]) -> bool:
    """Whether the masters of these servers are known to accept no writes, however many replicas return to them."""
    contacts = (s.server(master, address).durability.contact for address in detached)
    known = [one for one in contacts if one is not None]
    sources = (s.server(master, _source_of(s, master, one)) for one in known)
    refusing = (one for one in sources if one.address not in detached and one.durability.refuses_connections)
    have_stopped = all(_has_stopped(s, master, one, detached) for one in known)
    return have_stopped and all(_is_gone_for_its_host(s, master, one) for one in refusing)


def _is_gone_for_its_host(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """A firewall that rejects the other hosts looks like a dead process, except to a sentinel on the server's own host.
    If there is none, the refusal is the only evidence."""
    ip = s.state.ip(observed.address.host)
    local = [peer for peer in master.peers.values() if s.state.ip(peer.address.host) == ip]
    if not local or observed.local_host == ip:
        return True
    reports = (s.opinion(master, peer.run_id).members for peer in local if not peer.s_down)
    return any(
        told is not None and not any(s.state.same_address(one, observed.address) for one in told.answering)
        for told in reports
    )


def _source_of(s: Situation, master: Master, contact: Contact) -> Address:
    """That is the master if the replica was first seen when it was detached already."""
    members = (master.address, *master.replicas)
    return next((one for one in members if s.state.same_address(one, contact.source)), master.address)


def _has_stopped(s: Situation, master: Master, contact: Contact, detached: Collection[Address]) -> bool:
    """Whether the master of a contact is known to accept no writes: it is detached itself, or its process is gone. A
    firewall refuses connections too, but leaves the replica's link open."""
    source = _source_of(s, master, contact)
    observed = s.server(master, source)
    gone = observed.durability.refuses_connections or (observed.loading and observed.durability.has_restarted)
    return source in detached or (gone and not contact.linked)
