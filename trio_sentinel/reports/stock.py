"""The status document from what a stock sentinel answers: SENTINEL MASTERS, REPLICAS and SENTINELS.

The answers become a state and observations again, so that the same rules judge them as in a sentinel of ours.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from trio_sentinel.model.observations import (
    ChannelObservation,
    Dataset,
    MasterObservation,
    Observations,
    Opinion,
    PeerObservation,
)
from trio_sentinel.model.observations import ServerObservation as Observed
from trio_sentinel.model.records.ledger import NO_REPLID, Point
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import (
    PHASE_WORDS,
    Failover,
    FailoverMode,
    Master,
    Peer,
    Phase,
    ReconfiguringReplicas,
    Replica,
    SelectingReplica,
    SendingPromotion,
    SentinelState,
    UpdatingConfig,
    WaitingForPromotion,
    WaitingForVotes,
)
from trio_sentinel.model.values import Address, PeerLink, Role, RunId, ServerLink
from trio_sentinel.reports.status import StatusReport, diagnosed, status
from trio_sentinel.wire.fields import Fields, address_of, flags_of, number

NOW_MS: Final = 2**50
"""The answers say how long ago something was; any time will do from which all that can be taken away."""


@frozen(kw_only=True)
class Told:
    """What a sentinel answered about one master."""

    master: Fields
    replicas: Sequence[Fields] = ()
    peers: Sequence[Fields] = ()


def status_of_stock(my_id: str, told: Sequence[Told], *, tilt: bool = False) -> StatusReport:
    """The document; what a stock sentinel does not say is left at its default."""
    state = SentinelState(my_id=RunId(my_id), tilt_since_ms=NOW_MS if tilt else None)
    observations = Observations()
    for one in told:
        master = _master(one, observations)
        state.masters[master.name] = master
        observations.masters[master.name] = MasterObservation(master=master.name, since_ms=0)
        state.current_epoch = max(state.current_epoch, master.config_epoch)
        for host in (master.address.host, *(address.host for address in master.replicas)):
            state.names.setdefault(host, host)  # stock shows each host as it is announced
        for peer in master.peers.values():
            state.names.setdefault(peer.address.host, peer.address.host)
    report = status(state, observations, NOW_MS)
    # The steps of an outage need our commands.
    masters = (one if not one.reaches_majority else diagnosed(one, None) for one in report.masters)
    masters = (replace(one, next_step="", next_command="", empty=None) for one in masters)
    return replace(report, masters=tuple(masters))


def _ago_ms(fields: Fields, name: str) -> int:
    return NOW_MS - number(fields, name)


def _master(told: Told, observations: Observations) -> Master:
    fields, flags = told.master, flags_of(told.master)
    master = Master(
        name=str(fields.get("name", "")),
        address=address_of(fields),
        settings=MasterSettings(
            quorum=number(fields, "quorum", 1),
            down_after_ms=number(fields, "down-after-milliseconds", 30_000),
            failover_timeout_ms=number(fields, "failover-timeout", 180_000),
        ),
        config_epoch=number(fields, "config-epoch"),
        run_id=str(fields.get("runid", "")) or None,
        role=Role.REPLICA if fields.get("role-reported") == "slave" else Role.MASTER,
        s_down="s_down" in flags,
        s_down_since_ms=_ago_ms(fields, "s-down-time") if "s_down" in flags else None,
        o_down="o_down" in flags,
        o_down_since_ms=_ago_ms(fields, "o-down-time") if "o_down" in flags else None,
    )
    _observe(master, fields, observations)
    promoted = None
    for each in told.replicas:
        replica = _replica(each)
        master.replicas[replica.address] = replica
        _observe(master, each, observations)
        promoted = replica.address if "promoted" in flags_of(each) else promoted
    for each in told.peers:
        peer = _peer(each)
        master.peers[peer.run_id] = peer
        _hear(master, peer, each, observations)
    if "failover_in_progress" in flags:
        phase = _phase(str(fields.get("failover-state", "")), promoted)
        mode = FailoverMode.FORCED if "force_failover" in flags else FailoverMode.AUTOMATIC
        if "coordinated_failover" in flags:
            mode = FailoverMode.COORDINATED
        master.failover = Failover(epoch=master.config_epoch, mode=mode, phase=phase, phase_since_ms=NOW_MS)
    return master


def _phase(word: str, promoted: Address | None) -> Phase:
    kind = next((kind for kind, known in PHASE_WORDS.items() if known == word), WaitingForVotes)
    if kind is SelectingReplica or (promoted is None and kind is not WaitingForVotes):
        return SelectingReplica()
    phases: dict[type[Phase], Phase] = {WaitingForVotes: WaitingForVotes(True)}
    if promoted is not None:
        phases[SendingPromotion] = SendingPromotion(promoted)
        phases[WaitingForPromotion] = WaitingForPromotion(promoted)
        phases[ReconfiguringReplicas] = ReconfiguringReplicas(promoted, True)
        phases[UpdatingConfig] = UpdatingConfig(promoted)
    return phases[kind]


def _replica(fields: Fields) -> Replica:
    down = "s_down" in flags_of(fields)
    return Replica(
        address=address_of(fields),
        run_id=str(fields.get("runid", "")) or None,
        role=Role.MASTER if fields.get("role-reported") == "master" else Role.REPLICA,
        s_down=down,
        s_down_since_ms=_ago_ms(fields, "s-down-time") if down else None,
    )


def _peer(fields: Fields) -> Peer:
    down = "s_down" in flags_of(fields)
    since_ms = _ago_ms(fields, "s-down-time") if down else None
    run_id = str(fields.get("runid") or fields.get("name", ""))
    return Peer(run_id=RunId(run_id), address=address_of(fields), s_down=down, s_down_since_ms=since_ms)


def _observe(master: Master, fields: Fields, observations: Observations) -> None:
    """What the sentinel observed of the master or a replica."""
    address = address_of(fields)
    observed = Observed(
        link=ServerLink(master.name, address),
        last_ok_at_ms=_ago_ms(fields, "last-ok-ping-reply"),
        last_pong_at_ms=_ago_ms(fields, "last-ping-reply"),
        ping_since_ms=None,
        command=_channel(fields),
        pubsub=_channel(fields),
        is_configured_master=address == master.address,
        # Stock says 0 for an INFO that never came; a server that answered one has a run id.
        identified=True,
        info_at_ms=_ago_ms(fields, "info-refresh") if fields.get("runid") else None,
        master_host=None if fields.get("master-host") in (None, "?") else str(fields["master-host"]),
        master_port=number(fields, "master-port"),
        master_link_up=fields.get("master-link-status") == "ok",
        master_link_down_ms=number(fields, "master-link-down-time"),
        priority=number(fields, "slave-priority", 100),
        repl_offset=number(fields, "slave-repl-offset"),
        data=Dataset(point=Point(NO_REPLID, number(fields, "slave-repl-offset"))),
    )
    observations.servers[master.name, address] = observed


def _hear(master: Master, peer: Peer, fields: Fields, observations: Observations) -> None:
    """What the sentinel observed of another one."""
    observed = observations.peers.get(peer.run_id)
    if observed is None:
        observed = observations.peers[peer.run_id] = PeerObservation(
            link=PeerLink(peer.run_id),
            last_ok_at_ms=_ago_ms(fields, "last-ok-ping-reply"),
            last_pong_at_ms=_ago_ms(fields, "last-ping-reply"),
            ping_since_ms=None,
            address=peer.address,
            command=_channel(fields),
        )
    observed.known_to[master.name] = None
    leader = str(fields.get("voted-leader", "?"))
    observations.opinions[master.name, peer.run_id] = Opinion(
        master=master.name,
        run_id=peer.run_id,
        answered_at_ms=NOW_MS,
        master_down="master_down" in flags_of(fields),
        voted_for=None if leader == "?" else RunId(leader),
        vote_epoch=number(fields, "voted-leader-epoch"),
        hello_at_ms=_ago_ms(fields, "last-hello-message"),
    )


def _channel(fields: Fields) -> ChannelObservation:
    return ChannelObservation(open="disconnected" not in flags_of(fields), opened_at_ms=0)
