"""Numbers for monitoring systems: those of one master, and those of the whole process.

They are made for every master at each scrape, so they must cost little: a microsecond counts a thousand times.
"""

from __future__ import annotations

from msgspec import Struct

from trio_sentinel.model import views
from trio_sentinel.model.observations import LinkObservation, Observations
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Millis
from trio_sentinel.model.views import QuorumView
from trio_sentinel.reports.certificates import CertificateReport


class MasterFigures(Struct, frozen=True, kw_only=True):
    """One master as INFO and ``SENTINEL MASTER`` tell it, in numbers. This sentinel counts as one of its sentinels."""

    address: str
    status: str
    """``ok``, ``sdown`` or ``odown``."""
    replicas: int
    ok_replicas: int
    sentinels: int
    ok_sentinels: int
    settings: MasterSettings
    election: QuorumView
    """What CKQUORUM tells."""
    config_epoch: int
    ok_ping_ago_ms: Millis
    round_trip_ms: Millis | None
    """How long its last answer to PING took, or how long one has been missing."""


class ProcessFigures(Struct, frozen=True, kw_only=True):
    """What is not of one master."""

    uptime_s: float
    clients: int
    tilt: bool
    running_scripts: int
    queued_scripts: int
    crash_flags: int
    problems: tuple[str, ...]
    """The codes of what keeps this sentinel from its part."""
    saves: int
    failed_saves: int
    save_s: float
    """How long the last save took."""
    certificates: tuple[CertificateReport, ...] = ()


def figures_of_master(
    state: SentinelState, observations: Observations, master: Master, now_ms: Millis
) -> MasterFigures:
    """The numbers of one master, as they are now."""
    observed = observations.servers.get((master.name, master.address))
    return MasterFigures(
        address=f"{state.announced_host(master.address.host)}:{master.address.port}",
        status=views.status_of(master),
        replicas=len(master.replicas),
        ok_replicas=sum([not replica.s_down for replica in master.replicas.values()]),
        sentinels=master.voters,
        ok_sentinels=1 + sum([not peer.s_down for peer in master.peers.values()]),
        settings=master.settings,
        election=views.ckquorum(state, master, observations),
        config_epoch=master.config_epoch,
        ok_ping_ago_ms=0 if observed is None else max(0, now_ms - observed.last_ok_at_ms),
        round_trip_ms=None if observed is None else _round_trip(observed, now_ms),
    )


def _round_trip(observed: LinkObservation, now_ms: Millis) -> Millis | None:
    if observed.last_ping_at_ms is None:
        return None
    if observed.ping_since_ms is not None:
        return max(0, now_ms - observed.ping_since_ms)
    return max(0, observed.last_pong_at_ms - observed.last_ping_at_ms)
