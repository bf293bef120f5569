"""The status document: masters, replicas and sentinels, and whether a failover would work now.

The classes are the document: `msgspec` writes them as JSON and reads them back, and the descriptions of the interface
are made from them. A new field needs a default, so that programs can read what an older sentinel sends. Addresses are
``host:port``, with IPv6 in brackets.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Literal, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model import views
from trio_sentinel.model.diagnosis import causes, explain, outage, zone_loss
from trio_sentinel.model.diagnosis.causes import ON_PURPOSE, Diagnosis
from trio_sentinel.model.diagnosis.members import ReplicaOutlook, master_named_by
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.observations import Observations, ServerObservation
from trio_sentinel.model.observations import reported_lag_bytes as lag_bytes
from trio_sentinel.model.reasons.reason import LOGIN, Code, Reason
from trio_sentinel.model.servers import overwrites, relays
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.comparison.rules import Difference
from trio_sentinel.model.servers.data.positions import is_lagging
from trio_sentinel.model.servers.data.power_failures import is_wiped
from trio_sentinel.model.servers.problems import problems_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import PHASE_WORDS, Master, Peer, Replica, SentinelState
from trio_sentinel.model.values import Address, Millis, Role
from trio_sentinel.reports.certificates import CertificateReport
from trio_sentinel.reports.history import DataLoss, FailoverRecord
from trio_sentinel.reports.standing import OrderReport, orders_of

MasterState: TypeAlias = Literal["ok", "sdown", "odown", "failover"]
InstanceState: TypeAlias = Literal["ok", "down", "disconnected"]
LATE_MS: Final = 500


class RelayReport(Struct, frozen=True, kw_only=True):
    """The relay of one server."""

    port: int
    state: Literal["ok", "suspect", "unusable", "unknown"]
    """``unusable`` if a quorum of the sentinels cannot use it, and ``suspect`` if fewer cannot. ``unknown`` before its
    first probe, if it has stopped answering together with its server, and if its port may be open only to clients."""


class ReplicaReport(Struct, frozen=True, kw_only=True):
    """One replica of a master."""

    address: str
    state: InstanceState
    """``ok``, ``disconnected`` or ``down``, as seen by this sentinel."""
    link: Literal["up", "down"]
    """``up`` if it reports a link to its master, and the master hears it."""
    lag_bytes: int | None = None
    """Replication lag as of both servers' last INFO; None if unknown."""
    priority: int | None = None
    zone: str | None = None
    promotable: bool
    """Whether it is eligible; `reasons` says why not."""
    reasons: tuple[Reason, ...] = ()
    behind: Reason | None = None
    """Why another replica ranks higher; None for the best."""
    problems: tuple[Reason, ...] = ()
    """Problems that do not prevent its promotion."""
    version: str | None = None
    differences: tuple[Difference, ...] = ()
    """How it differs from the master, worst first. All but minor differences are also in `reasons` or `problems`."""
    wiped: bool = False
    """Whether it had its data only in memory, and has exited or seems to have lost power with this sentinel. False in
    a minority, which may have lost power alone."""
    lagging: bool = False
    """Whether it is known to lack more than the writes that were in flight."""
    relay: RelayReport | None = None
    """None without a relay, or without durable mode."""


class SentinelReport(Struct, frozen=True, kw_only=True):
    """One sentinel of a master."""

    id: str
    address: str
    state: InstanceState
    agrees: bool | None = None
    """Whether it reports the same master; None if unknown."""
    master_address: str | None = None
    finds_master_down: bool = False
    voted_for: str | None = None
    """The candidate it voted for in `vote_epoch`, if known."""
    vote_epoch: int = 0
    proven: bool | None = None
    """Whether it has authenticated; None without a shared secret."""
    reasons: tuple[Reason, ...] = ()
    """Why it cannot vote, or other problems."""


class StrangerReport(Struct, frozen=True, kw_only=True):
    """An unauthenticated peer, which is ignored."""

    id: str
    address: str
    master: str


class FailoverReport(Struct, frozen=True, kw_only=True):
    """Whether an automatic failover would work now."""

    possible: bool
    reasons: tuple[Reason, ...] = ()
    successor: str | None = None
    """The replica that would be, or is being, promoted."""
    phase: str | None = None
    """The phase of a failover in progress, as in ``SENTINEL MASTER``."""
    awaits: Reason | None = None
    led_elsewhere: bool = False
    """True if this sentinel cannot vote, so only another could lead."""
    running_ms: int | None = None
    """Time since the failover in progress began, if known."""


class MasterReport(Struct, frozen=True, kw_only=True):
    """A master with its replicas and sentinels."""

    name: str
    address: str
    state: MasterState
    """``ok``, ``sdown``, ``odown`` or ``failover``."""
    quorum: int
    config_epoch: int = 0
    durable: int = 0
    """The confirmations per write in durable mode; otherwise 0."""
    promise: str | None = None
    """What confirmed writes survive: ``flushed``, ``last-seconds`` or ``memory`` (durability.md)."""
    failover: FailoverReport
    replicas: tuple[ReplicaReport, ...] = ()
    sentinels: tuple[SentinelReport, ...] = ()
    """The reporting sentinel comes first."""
    down_ms: int | None = None
    """Time since its last valid reply, if this sentinel marks it as down."""
    problems: tuple[Reason, ...] = ()
    """Problems that do not prevent a failover."""
    degraded: bool = False
    """Whether it, a replica or a sentinel has a problem."""
    last_failover: FailoverRecord | None = None
    """The latest since this sentinel started."""
    data_losses: tuple[DataLoss, ...] = ()
    """Recent data loss, oldest first."""
    zone: str | None = None
    zone_risks: tuple[Reason, ...] = ()
    """The consequences of losing the master's zone. They do not make it `degraded`."""
    version: str | None = None
    not_compared: tuple[Reason, ...] = ()
    """What could not be compared with the replicas, and why."""
    next_step: str = ""
    """How to end a write outage; empty if there is none."""
    next_command: str = ""
    reaches_majority: bool = True
    """Whether this sentinel reaches a majority of the sentinels. If not, the master may have been replaced."""
    diagnosis: Diagnosis | None = None
    """The one cause and next step, whenever anything is wrong."""
    empty: bool | None = None
    """Whether it has had no keys of its own lately, so that it may import others. None if the sentinel cannot tell."""
    leader_epoch: int = 0
    """The epoch of this sentinel's last vote for it, or the one in which it began to monitor it."""
    host_after_ms: int | None = None
    """``host_after``, if this sentinel detects dead hosts."""
    relay: RelayReport | None = None
    """None without a relay, or without durable mode."""
    rescued: str | None = None
    """The present or coming master, if this sentinel has chosen it in a rescue."""
    late: bool = False
    """Whether it has left a PING of this sentinel unanswered for over half a second."""
    writable: bool | None = None
    """Whether clients can write. None if that is unknown, as in a minority or while the master is late to answer."""


def has_working_master(master: MasterReport) -> bool:
    """Whether the master answers, and nothing shows that it refuses writes."""
    is_late = master.late or any(one.code in outage.WHY_DOWN - causes.LIMITS for one in master.problems)
    is_published = master.state == "failover" and master.address == master.failover.successor
    has_outage = master.diagnosis is not None and master.diagnosis.outage
    return not has_outage and (is_published or (master.state == "ok" and not is_late))


def with_writable(master: MasterReport) -> MasterReport:
    """`master` with that conclusion from its state and its diagnosis."""
    found, codes = master.diagnosis, {one.code for one in (*master.problems, *master.failover.reasons)}
    if Code.SPLIT_BRAIN.code in codes:
        return replace(master, writable=True)
    if has_working_master(master):
        return replace(master, writable=None if found is not None and found.minority else True)
    is_down = master.state in ("sdown", "odown") or (found is not None and found.outage)
    is_locked_out = any(one.code in LOGIN for one in master.failover.reasons)
    return replace(master, writable=False if is_down and not is_locked_out else None)


def is_importing(master: MasterReport) -> bool:
    """Whether the master copies an outside server, and the sentinels leave it to that."""
    found = master.diagnosis
    if master.state != "ok" or found is None or not found.outage:
        return False
    # A master that will be replaced for its role has the same code, and a time limit.
    return found.cause.code == Code.MIGRATING.code and "limit" not in found.cause.fields


class OwnReport(Struct, frozen=True, kw_only=True):
    """The reporting sentinel."""

    id: str
    address: str = ""
    version: str = ""
    epoch: int = 0
    problems: tuple[Reason, ...] = ()
    certificates: tuple[CertificateReport, ...] = ()


class StatusReport(Struct, frozen=True, kw_only=True):
    """One sentinel's view of the deployment."""

    sentinel: OwnReport
    masters: tuple[MasterReport, ...] = ()
    strangers: tuple[StrangerReport, ...] = ()
    """Unauthenticated peers; the list is capped."""
    standing_orders: tuple[OrderReport, ...] = ()


LastFailover: TypeAlias = Callable[[str], FailoverRecord | None]
"""The last failover of the master with this name, as the journal has it."""


DataLosses: TypeAlias = Callable[[str], tuple[DataLoss, ...]]
"""The same for its last reports of data loss."""


def _no_losses(name: str) -> tuple[DataLoss, ...]:
    return ()


def _none(name: str) -> None:
    """No failover is recorded."""


def status(
    state: SentinelState,
    observations: Observations,
    now_ms: Millis,
    *,
    version: str = "",
    certificates: tuple[CertificateReport, ...] = (),
    last_failover: LastFailover = _none,
    data_losses: DataLosses = _no_losses,
) -> StatusReport:
    """The whole document."""
    return StatusReport(
        sentinel=own_report(state, observations, version=version, certificates=certificates),
        masters=tuple(
            report_of_master(state, observations, master, now_ms, last_failover, data_losses)
            for master in state.masters.values()
        ),
        strangers=strangers_of(observations),
        standing_orders=orders_of(state, observations, now_ms),
    )


def report_on(
    state: SentinelState,
    observations: Observations,
    master: Master,
    now_ms: Millis,
    *,
    version: str = "",
    certificates: tuple[CertificateReport, ...] = (),
    last_failover: LastFailover = _none,
    data_losses: DataLosses = _no_losses,
) -> StatusReport:
    """The document with only one of the masters."""
    return StatusReport(
        sentinel=own_report(state, observations, version=version, certificates=certificates),
        masters=(report_of_master(state, observations, master, now_ms, last_failover, data_losses),),
        strangers=tuple(one for one in strangers_of(observations) if one.master == master.name),
        standing_orders=orders_of(state, observations, now_ms, (master,)),
    )


def strangers_of(observations: Observations) -> tuple[StrangerReport, ...]:
    """Processes that said hello without the required proof, and have not proven themselves since."""
    proven = {run_id for run_id, peer in observations.peers.items() if peer.proven}
    return tuple(
        StrangerReport(id=one.run_id, address=str(one.address), master=one.master)
        for one in observations.strangers.values()
        if one.run_id not in proven and not one.is_foreign
    )


def own_report(
    state: SentinelState,
    observations: Observations,
    *,
    version: str = "",
    certificates: tuple[CertificateReport, ...] = (),
) -> OwnReport:
    """The report on this sentinel itself."""
    local_host = next((one.local_host for one in observations.servers.values() if one.local_host), None)
    return OwnReport(
        id=state.my_id,
        address=_own_address(state, local_host),
        version=version,
        epoch=state.current_epoch,
        problems=problems_of(state),
        certificates=certificates,
    )


def _own_address(state: SentinelState, local_host: str | None) -> str:
    """What hellos announce over a connection made from `local_host`; empty while there is none."""
    host = state.settings.announced_ip or local_host
    return "" if host is None else str(Address(host, state.settings.announce_port or state.own_port))


def report_of_master(
    state: SentinelState,
    observations: Observations,
    master: Master,
    now_ms: Millis,
    last_failover: LastFailover = _none,
    data_losses: DataLosses = _no_losses,
) -> MasterReport:
    """The report on one master, as it is now."""
    outlook = explain.outlook(state, observations, master, now_ms)
    myself = _own_report(state, observations, master, outlook.own)
    s = explain.situation_at(state, observations, now_ms)
    placed = zone_loss.placement(s, master, Address.read(myself.address))
    replicas = tuple(
        _replica(s, master, one, outlook, placed.replicas[one.address]) for one in master.replicas.values()
    )
    sentinels = (
        myself,
        *(_peer(state, observations, master, master.peers[one], why) for one, why in outlook.sentinels.items()),
    )
    began_at_ms = None if master.failover is None else observations.masters[master.name].attempted_at_ms
    report = MasterReport(
        name=master.name,
        address=shown(state, master.current_address),
        state=views.status_of(master) if master.failover is None else "failover",
        quorum=master.settings.quorum,
        config_epoch=master.config_epoch,
        leader_epoch=master.leader_epoch,
        rescued=None if (rescued := overwrites.rescued(s, master)) is None else shown(state, rescued),
        host_after_ms=state.extras.detect.host_after_ms,
        durable=state.extras.confirmations(master.name),
        promise=outlook.promise,
        failover=FailoverReport(
            possible=not outlook.reasons,
            reasons=outlook.reasons,
            successor=None if outlook.successor is None else shown(state, outlook.successor),
            phase=None if master.failover is None else PHASE_WORDS[type(master.failover.phase)],
            awaits=outlook.awaits,
            led_elsewhere=outlook.led_elsewhere,
            running_ms=None if began_at_ms is None else now_ms - began_at_ms,
        ),
        replicas=replicas,
        sentinels=sentinels,
        down_ms=explain.down_ms(state, observations, master, now_ms),
        late=now_ms - (s.server(master, master.current_address).silent_since_ms or now_ms) > LATE_MS,
        problems=outlook.problems,
        degraded=bool(outlook.problems)
        or any(one.state != "ok" or one.link == "down" or one.problems for one in replicas)
        or any(reason.code not in ON_PURPOSE for one in replicas for reason in one.reasons)
        or any(one.state != "ok" or one.agrees is False or one.reasons for one in sentinels),
        last_failover=last_failover(master.name),
        data_losses=data_losses(master.name),
        zone=placed.master,
        zone_risks=tuple(zone_loss.risks(placed)),
        version=_version(observations.servers.get((master.name, master.current_address))),
        not_compared=outlook.not_compared,
        reaches_majority=outlook.reaches_majority,
        empty=master.ledger.is_empty,
        relay=_relay(s, master, master.current_address),
    )
    return with_writable(diagnosed(report, outlook.incident))


def diagnosed(report: MasterReport, incident: Diagnosis | None, of_sentinels: Sequence[Reason] = ()) -> MasterReport:
    """`report` with its diagnosis: that of the `incident`, or else the first cause among its reasons. `of_sentinels`
    are the problems that only each sentinel itself knows."""
    of_master, found = [*report.failover.reasons, *report.problems], incident
    if found is None:
        replicas = [why for one in report.replicas for why in causes.at(one.address, (*one.reasons, *one.problems))]
        sentinels = [why for one in report.sentinels for why in causes.at(one.address, one.reasons)]
        cause = causes.first_cause(of_master, replicas, [*of_sentinels, *sentinels])
        if report.failover.awaits is not None and cause is not None and cause.code in outage.WHY_DOWN:
            cause = report.failover.awaits  # that master has a successor already
        if cause is None:
            return replace(report, diagnosis=None, next_step="", next_command="")
        refuses = any(one.code in causes.NO_WRITES for one in report.problems)
        found = replace(causes.from_hint(cause), outage=refuses or report.state in ("sdown", "odown"))
    if not found.is_incident:
        of_master += [why for one in report.replicas for why in causes.at(one.address, _flaws(report, one))]
    elif report.state == "ok":
        of_master = [*report.problems]  # nothing is waiting for a failover
    found = causes.with_details(found, of_master)
    step, command = (found.step, found.command) if found.outage else ("", "")
    return replace(report, diagnosis=found, next_step=step, next_command=command)


def _flaws(report: MasterReport, replica: ReplicaReport) -> list[Reason]:
    """What is wrong with a replica, unless a reason against the failover lists that. ``explain`` has a section with the
    hints for those that prevent its promotion."""
    is_listed = any(one.code == Code.NO_GOOD_REPLICA.code for one in report.failover.reasons)
    refused = (replace(one, hint="") for one in replica.reasons if not is_listed and one.code not in ON_PURPOSE)
    return [*refused, *replica.problems]


def _version(observed: ServerObservation | None) -> str | None:
    version = None if observed is None else comparison.profile_of(observed).version
    return None if version is None else str(version)


def _state(s_down: bool, reached: bool) -> InstanceState:
    return "down" if s_down else "ok" if reached else "disconnected"


def _relay(s: Situation, master: Master, address: Address) -> RelayReport | None:
    observed = s.observations.servers.get((master.name, address))
    if observed is None or (relay := observed.relay) is None:
        return None
    if relays.reporters(s, master, address):
        return RelayReport(port=relay.port, state="unusable" if relays.is_unusable(s, master, address) else "suspect")
    return RelayReport(port=relay.port, state="ok" if relay.is_good and observed.command.open else "unknown")


def _replica(
    s: Situation, master: Master, replica: Replica, of_master: explain.Outlook, zone: str | None
) -> ReplicaReport:
    state, observations = s.state, s.observations
    observed = observations.servers.get((master.name, replica.address))
    outlook: ReplicaOutlook = of_master.replicas[replica.address]
    is_linked = observed is not None and observed.master_link_up and replica.role is Role.REPLICA
    is_heard = all(one.code != Code.LINK_SILENT.code for one in (*outlook.refused, *outlook.problems))
    return ReplicaReport(
        address=shown(state, replica.address),
        state=_state(replica.s_down, not views.unlinked(observed)),
        link="up" if is_linked and is_heard else "down",
        lag_bytes=None
        if replica.s_down
        else lag_bytes(observations.servers.get((master.name, master.address)), observed),
        priority=None if observed is None or observed.info_at_ms is None else observed.priority,
        zone=zone,
        promotable=not outlook.refused,
        reasons=outlook.refused,
        behind=outlook.behind,
        problems=outlook.problems,
        version=_version(observed),
        differences=outlook.differences,
        wiped=of_master.reaches_majority and observed is not None and is_wiped(master, observed),
        lagging=observed is not None and is_lagging(s, master, observed),
        relay=_relay(s, master, replica.address),
    )


def _own_report(
    state: SentinelState, observations: Observations, master: Master, reasons: tuple[Reason, ...]
) -> SentinelReport:
    observed = observations.servers.get((master.name, master.address))
    return SentinelReport(
        id=state.my_id,
        address=_own_address(state, None if observed is None else observed.local_host),
        state="ok",
        agrees=True,
        master_address=shown(state, master.current_address),
        finds_master_down=master.s_down,
        voted_for=master.voted_for,
        vote_epoch=master.leader_epoch,
        reasons=reasons,
    )


def _peer(
    state: SentinelState, observations: Observations, master: Master, peer: Peer, reasons: tuple[Reason, ...]
) -> SentinelReport:
    observed, opinion = observations.peers.get(peer.run_id), observations.opinions.get((master.name, peer.run_id))
    named = None if opinion is None else master_named_by(master, opinion)
    return SentinelReport(
        id=peer.run_id,
        address=shown(state, peer.address),
        state=_state(peer.s_down, observed is not None and observed.command.open and not observed.refuses_login),
        agrees=None if named is None else state.same_address(named, master.current_address),
        master_address=None if named is None else str(named),
        finds_master_down=opinion is not None and opinion.master_down,
        voted_for=None if opinion is None else opinion.voted_for,
        vote_epoch=0 if opinion is None else opinion.vote_epoch,
        proven=observed is not None and observed.proven if state.peer_rules.proves else None,
        reasons=reasons,
    )
