"""Replicas and peers found, moved or lost, and servers that follow the wrong master (protocol/monitoring.md 5 and 6).

Every hello and INFO is checked first: an unusable address changes nothing (defects Q5, Q11).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from trio_sentinel.model.events import (
    Abort,
    ConfigEpochAdopted,
    Event,
    FailoverAborted,
    MasterSwitched,
    PeerAddressSpread,
    PeerEvicted,
    PeerFound,
    PeerMoved,
    RebootOver,
    ReplicaConverted,
    ReplicaForgotten,
    ReplicaFound,
    ReplicaRepointed,
    RoleReported,
    ServerIdentified,
    ServerRebooted,
)
from trio_sentinel.model.inputs import HelloHeard
from trio_sentinel.model.majorities import is_majority, votes_to_block
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.peers import hints, trust
from trio_sentinel.model.peers.candidacy import is_candidate
from trio_sentinel.model.reasons.hosts import fault_of
from trio_sentinel.model.records.ledger import ancestry
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.data import evidence, positions, restarts
from trio_sentinel.model.servers.overrides import end_override, forgets_replica, forgets_sentinel
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Failover,
    Master,
    ReconfiguringReplicas,
    Replica,
    UpdatingConfig,
    WaitingForVotes,
)
from trio_sentinel.model.values import Address, Hello, InfoReading, Millis, Role, RunId, Subject, is_ip

MAX_REPLICAS = 1024
MAX_PEERS = 512
"""More than these for one master are ignored: anybody who can write to a server could otherwise fill our memory."""

MAX_STEPS = 3
"""At most this many replicas in a row lead to the master of the last one."""
FOLLOW_GAP_MS = 1000

MAX_NAMES = 10_000
"""When this many host names are remembered, no more are taken from hellos and INFO."""
MAX_NAME = 255
"""A host name with more characters is not looked up: DNS has none, and to encode it would take long."""

Switch = Callable[[Situation, Master, Address, int, Subject | None], MasterSwitched]


def usable(s: Situation, address: Address) -> bool:
    """Whether an address heard from others can be taken: an IP address, or a name while names are resolved
    (protocol/monitoring.md 1.4)."""
    if not 0 <= address.port <= 65535 or not address.host:
        return False
    return fault_of(address.host, names=s.state.settings.resolve_hostnames) is None


def subject_of(s: Situation, master: Master, replica: Replica | None) -> Subject:
    """The subject of a server: the master itself for None."""
    return s.state.subject_of_master(master) if replica is None else s.state.subject_of_replica(master, replica.address)


# ---------------------------------------------------------------- INFO


def hear_info(s: Situation, master: Master, replica: Replica | None, reading: InfoReading) -> Iterator[Event]:
    """The server's run id, its replicas and its role (protocol/monitoring.md 5.1, 5.2); also in TILT."""
    server = master if replica is None else replica
    if reading.run_id is not None and reading.run_id != server.run_id:
        yield _identity(s, master, replica, reading.run_id)
    if replica is None and identity.is_ours(s.server(master)):
        yield from _new_replicas(s, master, reading)
    if reading.role is not None and reading.role is not server.role:
        yield RoleReported(
            subject=subject_of(s, master, replica), address=server.address, role=reading.role, at_ms=s.now_ms
        )


def _identity(s: Situation, master: Master, replica: Replica | None, run_id: str) -> Event:
    server = master if replica is None else replica
    subject = subject_of(s, master, replica)
    if server.run_id is None:
        return ServerIdentified(subject=subject, address=server.address, run_id=run_id)
    waiting = replica is None and master.settings.reboot_down_after_ms > 0
    return ServerRebooted(subject=subject, address=server.address, run_id=run_id, waiting=waiting, at_ms=s.now_ms)


def _new_replicas(s: Situation, master: Master, reading: InfoReading) -> Iterator[Event]:
    if all(address in master.replicas for address in reading.replicas):
        return  # nearly always
    count = len(master.replicas)
    known = {place for address in (master.address, *master.replicas) for place in s.state.address_keys(address)}
    for number, address in enumerate(reading.replicas):
        if count >= MAX_REPLICAS:
            return
        places = s.state.address_keys(address)
        if address.port and usable(s, address) and known.isdisjoint(places):  # port 0: it only fetches a backup
            if (forgotten := forgets_replica(s, master, address)) is not None:
                heard_ago_ms = reading.heard_ago_ms[number] if reading.heard_ago_ms else 0
                heard_at_ms = s.server(master).info_asked_at_ms - heard_ago_ms
                if heard_at_ms - 1000 <= forgotten.since_ms:  # INFO has whole seconds
                    continue  # the master has not noticed yet that it is gone
                yield end_override(s, forgotten, "it is back")
            known.update(places)
            count += 1
            subject = s.state.subject_of_replica(master, address)
            yield ReplicaFound(subject=subject, address=address, at_ms=s.now_ms)


def follow_replica(s: Situation, master: Master, reading: InfoReading, switch: Switch) -> Iterator[Event]:
    """The configured master is a replica, so its own master may be the real one. That happens when an old file is
    restored, when a replica's address is configured, and in a migration.

    The replication link alone does not make the other server ours: a file, the journal or a peer must name it, or it
    must have been promoted over a server that has no replicas of its own. Any other server is only observed."""
    if not _may_follow_now(s, master, reading) or (new := _upstream_of(s, master, reading)) is None:
        return
    known = next((one for one in master.replicas.values() if s.state.same_address(one.address, new)), None)
    if known is not None and _is_a_replica_too(s, master, known):
        return
    witnesses = _witnesses(s, master, new)
    if witnesses < _witnesses_needed(s, master):
        return
    if witnesses or s.server(master).was_master or (known is not None and _is_successor(s, master, known)):
        yield replace(switch(s, master, new, master.config_epoch, None), follows=True)
    elif known is None and not master.replicas and s.observations.masters[master.name].outside != new:
        yield ReplicaFound(subject=s.state.subject_of_replica(master, new), address=new, at_ms=s.now_ms, upstream=True)


def _may_follow_now(s: Situation, master: Master, reading: InfoReading) -> bool:
    """Whether the configured master is identified as a replica, and no failover is about to replace it. An election
    does not count: without voters it is repeated forever."""
    observed, history = s.server(master), s.observations.masters[master.name]
    is_failing_over = master.failover is not None and not is_candidate(master)
    if reading.role is not Role.REPLICA or is_failing_over or not observed.identified:
        return False
    listened_ms = s.now_ms - (observed.pubsub.opened_at_ms or s.now_ms)
    if listened_ms < 2 * s.state.timing.publish_period_ms or identity.claim_on(s, observed) is not None:
        return False  # within two periods, the sentinels of another deployment claim their server
    is_too_soon = history.followed > 0 and s.now_ms - history.followed_at_ms < FOLLOW_GAP_MS
    return history.followed < MAX_STEPS and not is_too_soon  # replicas may follow each other in a ring


def _upstream_of(s: Situation, master: Master, reading: InfoReading) -> Address | None:
    """The server that the configured master replicates from, if its link is up and it has this master's data."""
    new = Address(reading.master_host or "", reading.master_port or 0)
    if not (reading.master_link_up and usable(s, new) and new.port) or s.state.ip(new.host) == "":
        return None
    return None if s.state.same_address(new, master.address) or _has_other_data(s, master, reading) else new


def _is_a_replica_too(s: Situation, master: Master, known: Replica) -> bool:
    """Then there is no master. All sentinels must keep the same address, to agree that it is down and fail over."""
    has_answered = not known.upstream and s.server(master, known.address).info_at_ms is not None
    return has_answered and known.role is Role.REPLICA


def _witnesses(s: Situation, master: Master, new: Address) -> int:
    """How many peers advertise `new` under this sentinel's configuration epoch."""
    hellos = (s.opinion(master, run_id).known_hello for run_id in master.peers)
    current = (hello for hello in hellos if hello is not None and hello.config_epoch == master.config_epoch)
    return sum(s.state.same_address(new, hello.named) for hello in current)


def _witnesses_needed(s: Situation, master: Master) -> int:
    """The epoch stays, and must not get two masters: after any failover, that takes one witness. A server that was seen
    as the master is left only when the peers that have left it block every election. After a RESET none are known."""
    needed = 0 if master.config_epoch == 0 else 1
    if s.server(master).was_leading:
        return max(needed, votes_to_block(master.voters, master.settings.quorum))
    return needed


def _is_successor(s: Situation, master: Master, known: Replica) -> bool:
    """Whether the server that the configured master replicates from belongs to this deployment: the file names it, or
    it was promoted, as in a failover that the file does not know of. The source of a migration was not."""
    return not known.upstream or s.server(master, known.address).replid2 is not None


def check_upstream(s: Situation, master: Master) -> Iterator[Event]:
    """Stop watching the server that the configured master replicates from, once it is known to be no successor."""
    for known in [one for one in master.replicas.values() if one.upstream]:
        followed = master.role is Role.REPLICA and s.follows(s.server(master), known.address)
        if not followed or (s.server(master, known.address).data_run_id and not _is_successor(s, master, known)):
            subject = s.state.subject_of_replica(master, known.address)
            yield ReplicaForgotten(
                subject=subject, address=known.address, why="there is no evidence that it belongs to this master"
            )


def _has_other_data(s: Situation, master: Master, reading: InfoReading) -> bool:
    """Whether a known replica has other data than the server with this INFO: one of them belongs to another
    deployment."""
    known = {s.server(master, address).replid for address in master.replicas} - {None}
    return reading.replid is not None and bool(known) and reading.replid not in known


def correct(s: Situation, master: Master, replica: Replica, reading: InfoReading) -> Iterator[Event]:
    """Reconfigure a replica that reports the master role, or replicates from another server
    (protocol/monitoring.md 5.3 C, D, E; property 18)."""
    observed = s.server(master, replica.address)
    is_elsewhere = positions.follows_another(s, master, observed)
    if reading.role is not Role.MASTER and not (is_elsewhere or observed.handing_over):
        return  # nearly always
    if not _may_overwrite(s, master, replica) or _was_just_corrected(s, observed):
        return
    if reading.role is Role.MASTER:
        if _is_stale_master(s, master, replica, observed):
            yield ReplicaConverted(subject=subject_of(s, master, replica), address=replica.address)
    elif _is_stuck(s, master, replica, observed, is_elsewhere=is_elsewhere):
        yield ReplicaRepointed(subject=subject_of(s, master, replica), address=replica.address)


def _may_overwrite(s: Situation, master: Master, replica: Replica) -> bool:
    """REPLICAOF can delete a server's data, so it needs a healthy master, and two different servers that are ours."""
    is_promoted = master.failover is not None and master.failover.promoted == replica.address
    if is_promoted or not s.is_healthy(master):
        return False
    if not identity.may_follow(s, master, replica.address, master.address):
        return identity.must_stop_writing(s, master, replica.address)
    if restarts.restart_is_unverified(s, master) and evidence.is_ahead(s, master, replica):
        return False  # it may have the only copy of what the master has lost
    return not s.same_server(replica, master)


def _was_just_corrected(s: Situation, observed: ServerObservation) -> bool:
    """Each command is sent with an INFO, whose reply must not cause the next command immediately."""
    return observed.corrected_at_ms is not None and s.now_ms - observed.corrected_at_ms < observed.correction_gap_ms


def _is_stale_master(s: Situation, master: Master, replica: Replica, observed: ServerObservation) -> bool:
    """Whether a second master is certainly not the result of a newer failover.

    INFO comes every ten seconds, so a server that was a master in two replies may have been promoted in between. So the
    wait restarts with each election that this sentinel knows of: the leader's hello arrives within it."""
    wait_ms = 4 * s.state.timing.publish_period_ms
    refused_at_ms = s.observations.masters[master.name].vote_refused_at_ms
    since_ms = max(replica.role_since_ms, master.attempt_at_ms or 0, refused_at_ms)
    has_waited = s.up_for(replica, wait_ms) and s.now_ms - since_ms > wait_ms
    was_master = replica.was_master or observed.was_master  # else an operator may be filling it for another use
    if not (has_waited or (was_master and _was_replaced(s, master, replica, observed))):
        return False
    is_loading = observed.loading or s.server(master).loading  # it would refuse, or the master may be empty
    return not (is_loading or _may_be_replaced(s, master) or _is_claimed(s, master, replica))


def _is_stuck(
    s: Situation, master: Master, replica: Replica, observed: ServerObservation, *, is_elsewhere: bool
) -> bool:
    """Whether a replica has had the wrong master, or an unfinished FAILOVER, for longer than a leader would take to
    reconfigure it. In durable mode, ``durable.py`` attaches replicas without a wait."""
    wait_ms = master.settings.failover_timeout_ms
    is_settled = master.changing_since_ms is None or s.now_ms - master.changing_since_ms > wait_ms
    if is_settled and not observed.handing_over and _follows_a_replica(s, master, observed):
        wait_ms = min(wait_ms, 4 * s.state.timing.publish_period_ms)
    if not s.up_for(replica, wait_ms):
        return False
    hangs = observed.handing_over and s.now_ms - observed.failover_state_since_ms > wait_ms
    has_wrong_master = is_elsewhere and s.now_ms - observed.conf_changed_at_ms > wait_ms
    return hangs or (has_wrong_master and not s.confirmations(master))


def _follows_a_replica(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica follows another one, which has since reported that it is a replica, so was not promoted.
    Replicas that follow each other in a ring get no data at all."""
    leader = observed.replicates_from
    return any(
        known.role is Role.REPLICA
        and s.state.same_address(known.address, leader)
        and (s.server(master, known.address).info_at_ms or 0) > observed.conf_changed_at_ms
        for known in master.replicas.values()
    )


def _was_replaced(s: Situation, master: Master, replica: Replica, observed: ServerObservation) -> bool:
    """Whether a server that says it is a master is one that was replaced, and takes writes that will be lost: it froze
    or was partitioned, or was restarted. Then it writes an older entry of the ledger, or its process is a new one;
    and a majority of sentinels still advertises the current master, so no leader has just promoted this one.

    It may have been promoted again if there is an epoch above that of the configuration, or if its data go on from
    those of the current master. Then the majority must have said so two seconds after it was seen as a master, since
    its leader may need this long to save the promotion."""
    if max(master.leader_epoch, s.observations.masters[master.name].vote_refused_epoch) > master.config_epoch:
        return False
    since_ms, period_ms, entries = observed.restarted_at_ms, s.state.timing.publish_period_ms, master.ledger.replids
    if observed.replid in entries[:-1]:
        since_ms = s.now_ms - 3 * period_ms
    if since_ms is None or observed.point is None:
        return False
    if master.ledger.newest in ancestry(s.lineage(master).forks, observed.point) or (
        s.state.current_epoch > master.config_epoch
    ):
        since_ms = max(since_ms, replica.role_since_ms + period_ms)
    return is_majority(_name_it(s, master, since_ms), master.voters)


def _is_claimed(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a peer uses this server as the master, under the same epoch. A command to follow this sentinel's master
    would decide which writes are lost, before it is decided which master counts (``conflicts.py``)."""
    return any(s.state.same_address(one, replica.address) for one in s.named(master))


def _name_it(s: Situation, master: Master, since_ms: Millis) -> int:
    """How many sentinels (this one included) have since reported `master` at the known address, under the same
    epoch."""
    count = 1
    for run_id in master.peers:
        opinion = s.opinion(master, run_id)
        said = opinion.known_hello
        if said is None or opinion.hello_at_ms < since_ms or said.config_epoch != master.config_epoch:
            continue
        count += s.state.same_address(said.named, master.address)
    return count


def _may_be_replaced(s: Situation, master: Master) -> bool:
    """Whether the master leaves a PING unanswered for so long that others may have marked it as down."""
    since_ms = s.server(master).ping_since_ms
    return since_ms is not None and s.now_ms - since_ms > master.settings.down_after_ms // 2


def hear_pong(s: Situation, master: Master, text: str) -> Iterator[Event]:
    """A rebooted master that says PONG is back (protocol/monitoring.md 5.4)."""
    if master.rebooting_since_ms is not None and text.startswith("PONG"):
        yield RebootOver(subject=s.state.subject_of_master(master))


# ---------------------------------------------------------------- hello


def hear_hello(s: Situation, heard: HelloHeard, switch: Switch) -> Iterator[Event]:
    """What a hello means, step by step (protocol/monitoring.md 6.2); also in TILT (Q20)."""
    hello, proof = heard.hello, heard.proof
    master = s.state.masters.get(hello.master)
    if master is None or hello.run_id == s.state.my_id:  # property 28; defect Q10
        return
    address = Address(hello.host, hello.port)
    known = master.peers.get(hello.run_id)
    if is_mine(s, master, address):
        if known is None:
            return  # a peer wrongly announcing this sentinel's address keeps its known one and still reports the master
    elif not trust.may_join(s.state, hello.run_id, address, proof):
        pass  # it may be a recording: it says what was decided, and not who is there now
    elif known is None:
        if not usable(s, address) or len(master.peers) >= MAX_PEERS:
            return
        if (forgotten := forgets_sentinel(s, master.name, hello.run_id)) is not None:
            yield end_override(s, forgotten, "it is back")
        yield from _peer_arrives(s, master, hello.run_id, address)
    elif not s.state.same_address(known.address, address) and usable(s, address):
        yield from _peer_moves(s, master, hello.run_id, address)
    told = max(hello.current_epoch, hello.config_epoch)  # rule R5
    yield from trust.raised(s.state, told, s.state.subject_of_master(master), s.now_ms)
    if trust.may_be_old(s.state, master, hello.config_epoch, proof):
        return
    is_newer = master.config_epoch < hello.config_epoch <= trust.credible_epoch(s.state, told, s.now_ms)
    if is_newer and (new := hints.confirmed_address(s, master, heard)) is not None:
        yield from _newer_configuration(s, master, replace(hello, master_host=new.host), switch)


def meet_peer(s: Situation, run_id: RunId, local_host: str) -> Iterator[Event]:
    """A connection to a peer was made from `local_host`. If it leads to this sentinel's own address, it is connected to
    itself: the peer is gone and its address was given to this sentinel. The others learn that from its hello
    (protocol/monitoring.md 6.2, 3b). Here the record must go, because this sentinel would count its own vote twice."""
    for master in s.state.masters.values():
        peer = master.peers.get(run_id)
        if peer is not None and s.state.is_my_address(peer.address, local_host):
            yield PeerEvicted(subject=s.state.subject_of_peer(master, run_id, peer.address), run_id=run_id)
            return


def is_mine(s: Situation, master: Master, address: Address) -> bool:
    """Whether a hello advertises the address where this sentinel listens.

    A server may deliver late what an earlier identity of this sentinel published there, before its file was lost or
    rewritten. Treated as a peer, it would be asked for its vote at this sentinel's own port, and that vote would count
    twice (property 7).
    """
    servers = (s.server(master, at) for at in (master.address, *master.replicas))
    return any(s.state.is_my_address(address, observed.local_host) for observed in servers)


def _evicted_from(s: Situation, master: Master, run_id: RunId, address: Address) -> Iterator[Event]:
    """Any other sentinel known at the address of `run_id` has left it."""
    for other in master.peers.values():
        if other.run_id != run_id and s.state.same_address(other.address, address):
            subject = s.state.subject_of_peer(master, other.run_id, other.address)
            yield PeerEvicted(subject=subject, run_id=other.run_id)


def _peer_arrives(s: Situation, master: Master, run_id: RunId, address: Address) -> Iterator[Event]:
    yield from _evicted_from(s, master, run_id, address)
    subject = s.state.subject_of_peer(master, run_id, address)
    yield PeerFound(subject=subject, run_id=run_id, address=address, at_ms=s.now_ms)


def _peer_moves(s: Situation, master: Master, run_id: RunId, address: Address) -> Iterator[Event]:
    """Stock leaves another id at the new address in place, and asks the one process there twice."""
    yield from _evicted_from(s, master, run_id, address)
    yield PeerMoved(
        subject=s.state.subject_of_master(master),
        run_id=run_id,
        address=address,
        announced_host=s.state.announced_host(address.host),
        at_ms=s.now_ms,
    )
    count = sum(1 for other in s.state.masters.values() if other is not master and run_id in other.peers)
    if count:
        subject = s.state.subject_of_peer(master, run_id, address)
        yield PeerAddressSpread(subject=subject, run_id=run_id, address=address, count=count)


def _newer_configuration(s: Situation, master: Master, hello: Hello, switch: Switch) -> Iterator[Event]:
    """Address and epoch change together or not at all (defect Q5, property 21).

    Once a promotion by this sentinel is published, only a higher epoch than its own overtakes it (property 17), and
    then even a hello with the old address ends it. Before that moment a configuration under the attempt's own epoch
    ends the attempt as well: another address must not be advertised under an epoch that is used already.
    """
    new = hello.named
    running = master.failover
    promoted = running is not None and isinstance(running.phase, ReconfiguringReplicas | UpdatingConfig)
    if not usable(s, new) or new.port == 0:
        return
    if promoted and running is not None and hello.config_epoch < running.epoch:
        return
    if s.state.ip(new.host) == "" or s.awaits_ip(master.address.host):
        return  # Not resolved yet: it may be the same machine. The next hello comes in two seconds.
    by = s.state.subject_of_peer(master, hello.run_id, Address(hello.host, hello.port))
    if s.state.names_same_server(master.address, new) and not promoted:
        if running is not None and hello.config_epoch >= running.epoch:  # equal: operators forced both failovers
            yield FailoverAborted(
                subject=s.state.subject_of_master(master),
                reason=_abort_reason(running),
                unpause=s.unpause(master),
                at_ms=s.now_ms,
            )
        subject = s.state.subject_of_master(master)
        yield ConfigEpochAdopted(subject=subject, epoch=hello.config_epoch, by=by if s.confirmations(master) else None)
        return
    only_in_file = master.config_epoch == 0 and not s.observations.masters[master.name].lineage.from_file
    only_in_file = only_in_file and not any(_has_named(s, master, run_id) for run_id in master.peers)
    yield replace(switch(s, master, new, hello.config_epoch, by), only_in_file=only_in_file)


def _has_named(s: Situation, master: Master, run_id: RunId) -> bool:
    """Whether a peer has named the same master as this sentinel."""
    said = s.opinion(master, run_id).known_hello
    return said is not None and s.state.same_address(said.named, master.address)


def _abort_reason(failover: Failover) -> Abort:
    return Abort.NOT_ELECTED if isinstance(failover.phase, WaitingForVotes) else Abort.REPLICA_TIMEOUT


def doubtful_names(s: Situation, master: Master, reading: InfoReading) -> Iterator[str]:
    """The host names that one INFO makes doubtful; they are resolved again. Each may be wrong now, or was when we
    connected.

    - Two names that lead to one process. A dead server would count as alive as long as the other one answers for it.
    - The name of the master: when a replica that follows this name has no link to it, when the server there is a
      replica, or when it knows none of the replicas that have a link to the master. For them the name may lead to
      another server than for us.
    - A name in this INFO that leads to the same server as a known name, and that one: they were taken for one server,
      and we are not connected to the other.
    """
    if not s.state.settings.resolve_hostnames:
        return
    servers = ((master.address, master.run_id), *((one.address, one.run_id) for one in master.replicas.values()))
    same = [address.host for address, known in servers if known is not None and known == reading.run_id]
    names = same if len(same) > 1 else []
    replica = reading.role is Role.REPLICA
    unlinked = replica and not reading.master_link_up and reading.master_host == master.address.host
    if unlinked and reading.replid is not None and reading.replid == s.server(master).replid:
        unlinked = False  # its data came from the server that we know as the master
    if unlinked or (reading.run_id == master.run_id and (replica or _knows_no_replica(s, master, reading))):
        names = [*names, master.address.host]
    names = [*names, *_aliases(s, {address.host for address, _ in servers}, reading)]
    yield from (name for name in dict.fromkeys(names) if not is_ip(name))


def _knows_no_replica(s: Situation, master: Master, reading: InfoReading) -> bool:
    """Whether there are replicas that say they are linked to `master`, and its own INFO has none of them."""
    observations = ((address, s.server(master, address)) for address in master.replicas)
    host = master.address.host
    linked = [
        address
        for address, observed in observations
        if observed.master_link_up and observed.announced and observed.master_host == host
    ]
    return bool(linked) and not any(s.state.same_address(one, other) for one in reading.replicas for other in linked)


def _aliases(s: Situation, known: set[str], reading: InfoReading) -> Iterator[str]:
    """The hosts in `reading` that are not `known` but lead to the same machine as a known one, and that one."""
    for host in (reading.master_host, *(address.host for address in reading.replicas)):
        if host and host not in known and not is_ip(host):
            same = sorted(other for other in known if s.state.same_host(host, other))
            yield from (host, *same) if same else ()


def unresolved(s: Situation, *hosts: str | None) -> Iterator[str]:
    """Those of `hosts` that are names and have no address yet; none while names are not resolved at all.

    There is a limit to how many are remembered, because others choose these names.
    """
    if s.state.settings.resolve_hostnames and len(s.state.names) < MAX_NAMES:
        for host in hosts:
            if host and len(host) <= MAX_NAME and s.state.ip(host) == "":
                yield host
