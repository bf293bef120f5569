"""Read-only snapshots of masters, replicas and peers, for replies, INFO, metrics and the library.

Each is a copy of the state and the observations at one moment. Times are in ms. An instance without observations yet
looks like one that has never replied.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from msgspec import Struct

from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.observations import LinkObservation, Observations, Opinion, ServerObservation
from trio_sentinel.model.reasons.reason import Reason, can_vote
from trio_sentinel.model.servers.durable import detach_address, fence
from trio_sentinel.model.servers.problems import problems_of
from trio_sentinel.model.state import PHASE_WORDS, FailoverMode, Master, Peer, Reconf, Replica, SentinelState
from trio_sentinel.model.values import Address, Epoch, Millis


class LinkView(Struct, frozen=True, kw_only=True):
    """The state of the connection to one process. ``ping_pending_ms`` is 0 when no PING is outstanding."""

    pending_commands: int
    refcount: int
    ping_pending_ms: Millis
    ok_ping_ago_ms: Millis
    any_ping_ago_ms: Millis


class MasterView(Struct, frozen=True, kw_only=True):
    """A master, as in ``SENTINEL MASTER``. `host` and `current_host` are both the advertised host."""

    name: str
    host: str
    port: int
    current_host: str
    current_port: int
    run_id: str | None
    flags: tuple[str, ...]
    link: LinkView
    failover_state: str | None
    s_down_ms: Millis | None
    o_down_ms: Millis | None
    down_after_ms: Millis
    info_ago_ms: Millis
    role_reported: str
    role_reported_ms: Millis
    config_epoch: Epoch
    replicas: int
    peers: int
    quorum: int
    failover_timeout_ms: Millis
    parallel_syncs: int
    notification_script: str | None
    client_reconfig_script: str | None
    problems: tuple[Reason, ...]
    """This sentinel's own problems."""

    @property
    def address(self) -> Address:
        """Where clients write; changes once a promotion is on disk."""
        return Address(self.current_host, self.current_port)


class ReplicaView(Struct, frozen=True, kw_only=True):
    """A replica, as in ``SENTINEL REPLICAS``. `master_host` comes from its INFO; None before the first."""

    name: str
    host: str
    port: int
    run_id: str | None
    flags: tuple[str, ...]
    link: LinkView
    s_down_ms: Millis | None
    down_after_ms: Millis
    info_ago_ms: Millis
    role_reported: str
    role_reported_ms: Millis
    master_link_down_ms: Millis
    master_link_up: bool
    master_host: str | None
    master_port: int
    priority: int
    repl_offset: int
    announced: bool


class PeerView(Struct, frozen=True, kw_only=True):
    """Another sentinel, as in ``SENTINEL SENTINELS``."""

    run_id: str
    host: str
    port: int
    flags: tuple[str, ...]
    link: LinkView
    s_down_ms: Millis | None
    down_after_ms: Millis
    hello_ago_ms: Millis
    voted_leader: str | None
    voted_leader_epoch: Epoch


class QuorumView(Struct, frozen=True, kw_only=True):
    """The result of CKQUORUM. This sentinel counts only while it can vote."""

    usable: int
    voters: int
    quorum_reached: bool
    majority_reached: bool
    problems: tuple[Reason, ...] = ()
    """This sentinel's own problems."""


def _words(*pairs: tuple[bool, str]) -> tuple[str, ...]:
    return tuple(word for true, word in pairs if true)


def _ago(at_ms: Millis | None, now_ms: Millis) -> Millis:
    return 0 if at_ms is None else max(0, now_ms - at_ms)


def _for(is_so: bool, since_ms: Millis | None, now_ms: Millis) -> Millis | None:
    """How long a condition holds; None when it does not."""
    return _ago(since_ms, now_ms) if is_so else None


def _link(observed: LinkObservation | None, refcount: int, now_ms: Millis) -> LinkView:
    if observed is None:
        return LinkView(pending_commands=0, refcount=refcount, ping_pending_ms=0, ok_ping_ago_ms=0, any_ping_ago_ms=0)
    return LinkView(
        pending_commands=observed.pending,
        refcount=refcount,
        ping_pending_ms=_ago(observed.ping_since_ms, now_ms),
        ok_ping_ago_ms=_ago(observed.last_ok_at_ms, now_ms),
        any_ping_ago_ms=_ago(observed.last_pong_at_ms, now_ms),
    )


def unlinked(observed: ServerObservation | None) -> bool:
    """A server needs both its connections, and must let us in."""
    return observed is None or observed.refuses_login or not (observed.command.open and observed.pubsub.open)


def present(master: Master) -> Master | Replica:
    """What is known of the server to which clients are sent: the promoted replica, once that may be told."""
    return master.replicas.get(master.current_address, master)


def is_withheld(state: SentinelState, observations: Observations, master: Master) -> bool:
    """Whether clients must ask another sentinel. In durable mode, the master on the minority side of a partition is
    fenced, or detached after a restart, and the majority may have replaced it."""
    observed = observations.servers.get((master.name, master.address))
    if observed is None or not may_be_withheld(state, master):
        return False
    known = observed.durability
    is_fenced = fence.is_fence(known.settings) and known.good_replicas < state.extras.confirmations(master.name)
    return (known.as_master and is_fenced) or detach_address.is_detached(observed)


def may_be_withheld(state: SentinelState, master: Master) -> bool:
    """The part of `is_withheld` that changes only with an event."""
    is_durable = bool(state.extras.confirmations(master.name))
    return is_durable and is_majority(sum(peer.s_down for peer in master.peers.values()), master.voters)


def view_of_master(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> MasterView:
    """One master, now. From the moment its promotion may be told, the promoted replica is described: many clients take
    the address from here, and would go on writing to the old master."""
    running = master.failover
    current = master.current_address
    observed = observations.servers.get((master.name, current))
    server = present(master)
    settings = master.settings
    host = state.announced_host(current.host)
    is_down, down_since_ms = server.s_down, server.s_down_since_ms
    if not is_down and is_withheld(state, observations, master):  # clients that read the flags skip this sentinel
        is_down, down_since_ms = True, max(peer.s_down_since_ms or 0 for peer in master.peers.values())
    return MasterView(
        name=master.name,
        host=host,
        port=current.port,
        current_host=host,
        current_port=current.port,
        run_id=server.run_id,
        flags=_words(
            (is_down, "s_down"),
            (master.o_down and server is master, "o_down"),
            (True, "master"),
            (unlinked(observed), "disconnected"),
            (running is not None, "failover_in_progress"),
            (running is not None and running.mode is FailoverMode.FORCED, "force_failover"),
            (running is not None and running.mode is FailoverMode.COORDINATED, "coordinated_failover"),
            (observed is not None and observed.script_kill_sent, "script_kill_sent"),
            (master.rebooting_since_ms is not None, "master_reboot"),
        ),
        link=_link(observed, 1, now_ms),
        failover_state=None if running is None else PHASE_WORDS[type(running.phase)],
        s_down_ms=_for(is_down, down_since_ms, now_ms),
        o_down_ms=_for(master.o_down and server is master, master.o_down_since_ms, now_ms),
        down_after_ms=settings.down_after_ms,
        info_ago_ms=0 if observed is None else _ago(observed.info_at_ms, now_ms),
        role_reported=server.role.value,
        role_reported_ms=_ago(server.role_since_ms, now_ms),
        config_epoch=master.config_epoch,
        replicas=len(master.replicas),
        peers=len(master.peers),
        quorum=settings.quorum,
        failover_timeout_ms=settings.failover_timeout_ms,
        parallel_syncs=settings.parallel_syncs,
        notification_script=settings.notification_script,
        client_reconfig_script=settings.client_reconfig_script,
        problems=problems_of(state, master, observations),
    )


def view_of_replica(
    state: SentinelState, observations: Observations, master: Master, replica: Replica, now_ms: Millis
) -> ReplicaView:
    """One replica of `master`, now."""
    address = replica.address
    observed = observations.servers.get((master.name, address))
    promoted = master.failover is not None and master.failover.promoted == address
    again = replica.reconf is Reconf.SENT_AGAIN
    host = state.announced_host(address.host)
    return ReplicaView(
        name=str(Address(host, address.port)),
        host=host,
        port=address.port,
        run_id=replica.run_id,
        flags=_words(
            (replica.s_down, "s_down"),
            (True, "slave"),
            (unlinked(observed), "disconnected"),
            (promoted, "promoted"),
            (again or replica.reconf is Reconf.SENT, "reconf_sent"),
            (replica.reconf is Reconf.IN_PROGRESS, "reconf_inprog"),
            (again or replica.reconf is Reconf.DONE, "reconf_done"),
            (observed is not None and observed.script_kill_sent, "script_kill_sent"),
        ),
        link=_link(observed, 1, now_ms),
        s_down_ms=_for(replica.s_down, replica.s_down_since_ms, now_ms),
        down_after_ms=master.settings.down_after_ms,
        info_ago_ms=0 if observed is None else _ago(observed.info_at_ms, now_ms),
        role_reported=replica.role.value,
        role_reported_ms=_ago(replica.role_since_ms, now_ms),
        master_link_down_ms=0 if observed is None else observed.master_link_down_ms,
        master_link_up=observed is not None and observed.master_link_up,
        master_host=None if observed is None else observed.master_host,
        master_port=0 if observed is None else observed.master_port,
        priority=100 if observed is None else observed.priority,
        repl_offset=0 if observed is None else observed.repl_offset,
        announced=observed is None or observed.announced,
    )


def view_of_peer(
    state: SentinelState,
    observations: Observations,
    master: Master,
    peer: Peer,
    now_ms: Millis,
    *,
    refcount: int | None = None,
) -> PeerView:
    """One other sentinel of `master`, now. Without a `refcount` it looks at all masters, which takes long with many."""
    observed = observations.peers.get(peer.run_id)
    opinion: Opinion | None = observations.opinions.get((master.name, peer.run_id))
    if refcount is None:
        refcount = sum(peer.run_id in other.peers for other in state.masters.values())
    return PeerView(
        run_id=peer.run_id,
        host=state.announced_host(peer.address.host),
        port=peer.address.port,
        flags=_words(
            (peer.s_down, "s_down"),
            (True, "sentinel"),
            (observed is None or observed.refuses_login or not observed.command.open, "disconnected"),
            (opinion is not None and opinion.master_down, "master_down"),
            (state.peer_rules.proves and not (observed is not None and observed.proven), "unproven"),
        ),
        link=_link(observed, refcount, now_ms),
        s_down_ms=_for(peer.s_down, peer.s_down_since_ms, now_ms),
        down_after_ms=master.settings.down_after_ms,
        hello_ago_ms=0 if opinion is None else _ago(opinion.hello_at_ms, now_ms),
        voted_leader=None if opinion is None else opinion.voted_for,
        voted_leader_epoch=0 if opinion is None else opinion.vote_epoch,
    )


def masters(state: SentinelState, observations: Observations, now_ms: Millis) -> tuple[MasterView, ...]:
    """All masters, in the order in which they were added."""
    return tuple(view_of_master(state, observations, master, now_ms) for master in state.masters.values())


def replicas(
    state: SentinelState, observations: Observations, master: Master, now_ms: Millis
) -> tuple[ReplicaView, ...]:
    """All known replicas of `master`, also those that do not want to be announced."""
    return tuple(view_of_replica(state, observations, master, replica, now_ms) for replica in master.replicas.values())


def peers(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> tuple[PeerView, ...]:
    """All other sentinels of `master`."""
    return tuple(view_of_peer(state, observations, master, peer, now_ms) for peer in master.peers.values())


def ckquorum(
    state: SentinelState, master: Master, observations: Observations | None = None, *, missing: int = 0
) -> QuorumView:
    """Whether the sentinels that are up can agree and elect (protocol/sentinel-commands.md 1.2). `missing` of them do
    not answer, and do not count as down yet."""
    problems = problems_of(state, master, observations)
    usable = int(can_vote(problems)) + sum(not peer.s_down for peer in master.peers.values()) - missing
    return QuorumView(
        usable=usable,
        voters=master.voters,
        quorum_reached=usable >= master.settings.quorum,
        majority_reached=is_majority(usable, master.voters),
        problems=problems,
    )


def matching_masters(state: SentinelState, fits: Callable[[str], bool]) -> tuple[str, ...]:
    """The names of the masters that `fits` accepts; the pattern language belongs to the caller."""
    return tuple(name for name in state.masters if fits(name))


def peer_hosts(state: SentinelState) -> frozenset[str]:
    """The IPs of all known peers."""
    return frozenset(state.ip(peer.address.host) for master in state.masters.values() for peer in master.peers.values())


def links_of(state: SentinelState) -> int:
    """How many connections to servers and peers there are when all of them answer."""
    peers = {run_id for master in state.masters.values() for run_id in master.peers}
    return len(peers) + sum(2 * (1 + len(master.replicas)) for master in state.masters.values())


def status_of(master: Master) -> Literal["ok", "sdown", "odown"]:
    """The word that INFO uses for a master: ``odown``, ``sdown`` or ``ok``."""
    server = present(master)
    return "odown" if master.o_down and server is master else "sdown" if server.s_down else "ok"
