"""The state: masters, replicas, peers, votes and failover phases.

1. The state is the fold of all events; only ``evolve.py`` modifies it.
2. Transient data (last replies, offsets, peers' opinions) is in ``observations.py``.
3. The methods of these objects have no side effects.
"""

from __future__ import annotations

import enum
from typing import TypeAlias

from msgspec import Struct, field

from trio_sentinel.model.majorities import votes_needed
from trio_sentinel.model.records.ledger import Ledger
from trio_sentinel.model.records.override_kinds import Known, What
from trio_sentinel.model.settings import ExtraSettings, GlobalSettings, MasterSettings, PeerRules, Timing
from trio_sentinel.model.values import (
    Address,
    Epoch,
    HostProblem,
    HostProblemKind,
    Kind,
    Millis,
    Origin,
    Role,
    RunId,
    ServerLink,
    Subject,
    canonical_ip,
    is_ip,
    is_loopback,
)


class FailoverMode(enum.Enum):
    """Why a failover runs: the master is down, an operator forced it, or an operator requested a switchover."""

    AUTOMATIC = "automatic"
    FORCED = "forced"
    COORDINATED = "coordinated"


class Switchover(Struct, frozen=True, kw_only=True):
    """The parameters of a requested switchover (``SENTINEL SWITCHOVER``)."""

    until_ms: Millis
    """Without a new master by then, everything stays as it was."""
    to: Address | None = None
    """The replica that takes over; None: the best one."""
    origin: Origin = Origin()
    rescue: bool = False
    """The master is dead, and the replica may not be promoted without this order. The others must agree."""
    votes: int = 0
    """How many votes it needs, if fewer than a failover."""
    force: bool = False
    """The operator accepts data loss through a difference between the servers, and a long pause for replication lag."""
    drained: str = ""
    """The drained host that the master leaves, if that is the cause."""
    attempt: int = 1
    """A master without FAILOVER may need several (``handover._exchange_roles``)."""


class Reconf(enum.Enum):
    """A replica's progress in being reconfigured for the new master (protocol/failover.md 3.5)."""

    NONE = "none"
    SENT = "sent"
    IN_PROGRESS = "in progress"
    DONE = "done"
    SENT_AGAIN = "sent again"  # timed out: counts as done, and the order was repeated once


class WaitingForVotes(Struct, frozen=True):
    """`wait_start`: asking the peers for votes. ``vote_saved`` is true once our own vote is on disk."""

    vote_saved: bool


class SelectingReplica(Struct, frozen=True):
    """`select_slave`: elected, and choosing a replica. This phase is instant, except in durable mode."""

    frozen: tuple[Address, ...] = ()
    """Durable mode: the detached servers whose positions were read. The voters are asked again from then on."""


class SendingPromotion(Struct, frozen=True):
    """`send_slaveof_noone`: waiting for a connection to the chosen replica, or in a switchover to the master."""

    candidate: Address
    paused_at_ms: Millis | None = None
    """Coordinated: when the master was asked to pause its writers until the candidate has caught up."""
    demoted_at_ms: Millis | None = None
    """Coordinated, without FAILOVER: when the master was ordered to follow the candidate."""
    prepared_at_ms: Millis | None = None
    """Coordinated, in durable mode: when the candidate was told to save a detach address."""


class WaitingForPromotion(Struct, frozen=True):
    """`wait_promotion`: the command was sent; waiting for the replica's INFO to report role:master."""

    candidate: Address
    demoted: bool = False
    """Coordinated, without FAILOVER: the old master follows the candidate already."""


class ReconfiguringReplicas(Struct, frozen=True):
    """`reconf_slaves`: the replica is promoted. ``published`` is true once that is on disk and announced (property
    15)."""

    promoted: Address
    published: bool


class UpdatingConfig(Struct, frozen=True):
    """`update_config`: all replicas are reconfigured, or the failover timed out; the switch is the next event."""

    promoted: Address


Phase: TypeAlias = (
    WaitingForVotes | SelectingReplica | SendingPromotion | WaitingForPromotion | ReconfiguringReplicas | UpdatingConfig
)

PHASE_WORDS: dict[type[Phase], str] = {
    WaitingForVotes: "wait_start",
    SelectingReplica: "select_slave",
    SendingPromotion: "send_slaveof_noone",
    WaitingForPromotion: "wait_promotion",
    ReconfiguringReplicas: "reconf_slaves",
    UpdatingConfig: "update_config",
}
"""The words that ``SENTINEL MASTER`` shows as failover-state, in the order of the phases."""


class Failover(Struct, frozen=True, kw_only=True):
    """A failover that this sentinel runs for one master."""

    epoch: Epoch
    mode: FailoverMode
    phase: Phase
    phase_since_ms: Millis
    order: Switchover | None = None

    @property
    def is_switchover(self) -> bool:
        """Whether the master works, and hands over."""
        return self.mode is FailoverMode.COORDINATED

    @property
    def is_careful(self) -> bool:
        """Whether it is a switchover that protects data and writers. SENTINEL FAILOVER COORDINATED is as in stock."""
        return self.is_switchover and self.order is not None and not self.order.force

    @property
    def pauses_writers(self) -> bool:
        """Whether writers are paused at the master until a coordinated failover ends."""
        match self.phase:
            case SendingPromotion(paused_at_ms=paused_at_ms):
                return paused_at_ms is not None
            case WaitingForPromotion():
                return self.mode is FailoverMode.COORDINATED
            case _:
                return False

    @property
    def asks_for_votes(self) -> bool:
        """Whether others may have heard of it and it is not decided yet."""
        return isinstance(self.phase, WaitingForVotes) and self.phase.vote_saved

    @property
    def promoted(self) -> Address | None:
        """The chosen replica, set from `send_slaveof_noone` on (property 24)."""
        match self.phase:
            case SendingPromotion(candidate) | WaitingForPromotion(candidate):
                return candidate
            case ReconfiguringReplicas(promoted) | UpdatingConfig(promoted):
                return promoted
            case _:
                return None


class Replica(Struct, kw_only=True):
    """A server that replicates from a master, or should."""

    address: Address
    run_id: str | None = None
    role: Role = Role.REPLICA
    role_since_ms: Millis = 0
    s_down: bool = False
    s_down_since_ms: Millis | None = None
    """Last *entry* into S_DOWN; kept when the replica comes back (protocol/monitoring.md 5.3, no-down-for)."""
    was_master: bool = False
    """Whether it may have been the master before: then it can come back as one, with data but without our history."""
    upstream: bool = False
    """It is no replica, but the server that the configured master replicates from. It is only asked for INFO, and not
    saved."""
    failed_at_ms: Millis | None = None
    """When this sentinel last aborted promoting it ..."""
    failures: int = 0
    """... and how often since the last change of master."""
    reconf: Reconf = Reconf.NONE
    reconf_sent_at_ms: Millis | None = None

    @property
    def being_reconfigured(self) -> bool:
        """Whether it has the order to follow the promoted one and counts for `parallel-syncs`."""
        return self.reconf in (Reconf.SENT, Reconf.IN_PROGRESS)


class Peer(Struct, kw_only=True):
    """Another sentinel, as one master knows it."""

    run_id: RunId
    address: Address
    s_down: bool = False
    s_down_since_ms: Millis | None = None


class AnnouncedHandover(Struct, frozen=True, kw_only=True):
    """A notice that the master of `config_epoch` is about to hand over (``decide/notices.py``)."""

    by: RunId | None
    """The leader; None for this sentinel."""
    config_epoch: Epoch
    since_ms: Millis
    until_ms: Millis


class Master(Struct, kw_only=True):
    """The state of one monitored master."""

    name: str
    address: Address
    settings: MasterSettings
    config_epoch: Epoch = 0
    leader_epoch: Epoch = 0
    """Epoch of this sentinel's last vote; only rises, survives switch, reset and restart."""
    voted_for: RunId | None = None
    attempt_at_ms: Millis | None = None
    """`failover_start_time`: this sentinel's last attempt or vote for another; None = never."""
    failover_epoch: Epoch = 0
    failover: Failover | None = None
    stand_at_ms: Millis | None = None
    """While the master is O_DOWN: when this sentinel starts an election unless another one did so first."""
    reinstated_until_ms: Millis = 0
    """Until when a master that this sentinel has reinstated may take to report its role. It counts as down until then,
    and the agreement on that may end and begin again."""
    changing_since_ms: Millis | None = None
    """When the newest change of master began: this sentinel's own failover, or the switch that another one announced.
    Kept after the switch; None after an aborted failover and after a reset."""
    failed_attempts: int = 0
    """This sentinel's consecutive failed attempts; 0 again after a vote for another, a switch or a reset."""
    timeouts: int = 0
    """How many of this sentinel's attempts have run out of time since the master last changed, went down or came back
    (``Situation.limit_ms``)."""
    run_id: str | None = None
    role: Role = Role.MASTER
    role_since_ms: Millis = 0
    s_down: bool = False
    s_down_since_ms: Millis | None = None
    o_down: bool = False
    o_down_since_ms: Millis | None = None
    held: bool = False
    """Whether it was told that an order of an operator keeps it from being replaced, although it is down."""
    rebooting_since_ms: Millis | None = None
    handover: AnnouncedHandover | None = None
    """The last notice, which may have ended."""
    ledger: Ledger = Ledger()
    replicas: dict[Address, Replica] = field(default_factory=dict)
    peers: dict[RunId, Peer] = field(default_factory=dict)

    def is_handing_over(self, now_ms: Millis) -> bool:
        """Whether a notice holds: its server is about to become a replica, and no successor is known yet."""
        notice = self.handover
        return notice is not None and notice.config_epoch == self.config_epoch and now_ms < notice.until_ms

    @property
    def histories(self) -> tuple[str, ...]:
        """The last replication IDs of its data, the newest at the end."""
        return self.ledger.replids

    @property
    def voters(self) -> int:
        """Known sentinels of this master, up or down, including this one (protocol/failover.md 2.1)."""
        return len(self.peers) + 1

    @property
    def votes_needed(self) -> int:
        """How many votes make a leader: a majority of the voters and at least the quorum."""
        if self.failover is not None and self.failover.order is not None and self.failover.order.votes:
            return votes_needed(self.voters, self.failover.order.votes)
        return votes_needed(self.voters, self.settings.quorum)

    @property
    def current_address(self) -> Address:
        """The address that clients and peers get: the promoted replica once its promotion is durable (property 23)."""
        if self.failover is not None:
            match self.failover.phase:
                case ReconfiguringReplicas(promoted, True) | UpdatingConfig(promoted):
                    return promoted
                case _:
                    pass
        return self.address

    def link(self, address: Address | None = None) -> ServerLink:
        """The link to the server at `address`, by default to the master itself."""
        return ServerLink(self.name, self.address if address is None else address)


class SentinelState(Struct, kw_only=True):
    """The complete state of one sentinel."""

    my_id: RunId
    own_port: int = 0
    """The port that hellos announce unless `announce-port` says otherwise."""
    own_hosts: tuple[str, ...] = ()
    """The numeric addresses at which this sentinel listens; none means every one."""
    current_epoch: Epoch = 0
    first_epoch: Epoch = 0
    """No epoch below gets this sentinel's vote: the current one at the start, or when a master was last reset or
    removed. Votes of before are known only from the file, which people edit, or not for other names of the same servers
    any more."""
    stepped_at_ms: Millis | None = None
    """When a received message made this sentinel raise its epoch by a large step (``trust.py``)."""
    settings: GlobalSettings = field(default_factory=GlobalSettings)
    peer_rules: PeerRules = field(default_factory=PeerRules)
    timing: Timing = field(default_factory=Timing)
    extras: ExtraSettings = field(default_factory=ExtraSettings)
    masters: dict[str, Master] = field(default_factory=dict)
    tilt_since_ms: Millis | None = None
    total_tilt: int = 0
    crash_after_election: bool = False
    crash_after_promotion: bool = False
    disk_failing: bool = False
    """The last save failed: no new vote, no new attempt until one succeeds (defect Q3)."""
    disk_reason: str = ""
    """Why the first of the saves failed that have failed since; empty while they succeed."""
    host_problems: dict[tuple[HostProblemKind, str], HostProblem] = field(default_factory=dict)
    """What the host lacks (``problems.py``)."""
    names: dict[str, str] = field(default_factory=dict)
    """Resolved host names: name -> numeric IP."""
    standing: dict[What, Known] = field(default_factory=dict)
    """The overrides, including those that have ended. Rules ask ``servers/overrides.py``."""

    def ip(self, host: str) -> str:
        """The numeric form of `host`; empty while a name is not resolved."""
        return canonical_ip(host) or self.names.get(host, "")

    def announced_host(self, host: str) -> str:
        """The announce form of `host` (protocol/monitoring.md 1.4)."""
        return host if self.settings.announce_hostnames else self.ip(host)

    def named_host(self, host: str) -> str:
        """The same for people, who must read the name while it has no address."""
        return self.announced_host(host) or host

    def same_host(self, one: str, other: str) -> bool:
        """Whether two hosts are the same machine; two unresolved names never compare equal by IP (defect Q18)."""
        if one.lower() == other.lower():
            return True
        ip = self.ip(one)
        return ip != "" and ip == self.ip(other)

    def address_key(self, address: Address) -> tuple[str, int]:
        """A key that is equal for two addresses known to be the same, for sets and dictionaries."""
        return self.ip(address.host) or address.host.lower(), address.port

    def same_address(self, one: Address, other: Address) -> bool:
        """Whether two addresses name the same process."""
        return one.port == other.port and self.same_host(one.host, other.host)

    def address_keys(self, address: Address) -> tuple[tuple[str, int], ...]:
        """What two addresses of the same process have in common (`same_address`), to look up many in one pass."""
        ip = self.ip(address.host)
        name = (address.host.lower(), address.port)
        return (name, (ip, address.port)) if ip else (name,)

    def own_host(self, local_host: str) -> str:
        """What to announce over a connection that this sentinel made from `local_host`. A machine may have more
        addresses than those where it listens, and another sentinel may listen at this one."""
        if not self.own_hosts or local_host in self.own_hosts:
            return local_host
        alike = (
            host
            for host in self.own_hosts
            if is_loopback(host) == is_loopback(local_host) and (":" in host) == (":" in local_host)
        )
        return next(alike, local_host)

    def is_my_address(self, address: Address, local_host: str | None) -> bool:
        """Whether `address` is what this sentinel announces over a connection made from `local_host`
        (protocol/monitoring.md 6.1), or where it really is: an operator may configure two sentinels to announce each
        other's address."""
        settings, port = self.settings, self.own_port
        places = [(settings.announced_ip or local_host, settings.announce_port or port), (local_host, port)]
        return any(host is not None and self.same_address(address, Address(host, at)) for host, at in places)

    def names_same_server(self, one: Address, other: Address) -> bool:
        """Whether a configuration that names `other` means the server at `one`. Two names count as two servers even if
        they resolve to one address now: a briefly wrong DNS answer must not let the epoch of one address
        be taken for another's (defect Q5)."""
        if not self.same_address(one, other):
            return False
        return one.host.lower() == other.host.lower() or is_ip(one.host) or is_ip(other.host)

    def subject_of_master(self, master: Master) -> Subject:
        """A master as events name it, with its configured address."""
        host = self.named_host(master.address.host)
        return Subject(
            kind=Kind.MASTER,
            name=master.name,
            host=host,
            port=master.address.port,
            master=master.name,
            master_host=host,
            master_port=master.address.port,
        )

    def subject_of_replica(self, master: Master, address: Address) -> Subject:
        """A replica of `master` as events name it."""
        host = self.named_host(address.host)
        return Subject(
            kind=Kind.REPLICA,
            name=str(Address(host, address.port)),
            host=host,
            port=address.port,
            master=master.name,
            master_host=self.named_host(master.address.host),
            master_port=master.address.port,
        )

    def subject_of_server(self, master: Master, address: Address) -> Subject:
        """`master` or one of its replicas as events name it."""
        return self.subject_of_master(master) if address == master.address else self.subject_of_replica(master, address)

    def subject_of_peer(self, master: Master, run_id: RunId, address: Address) -> Subject:
        """Another sentinel of `master` as events name it."""
        return Subject(
            kind=Kind.PEER,
            name=run_id,
            host=self.named_host(address.host),
            port=address.port,
            master=master.name,
            master_host=self.named_host(master.address.host),
            master_port=master.address.port,
        )
