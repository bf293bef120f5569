"""Events: everything that the model has decided. Applying them in order (``evolve.py``) gives the state.

An event is self-contained: it carries its time, any random draw, the chosen replica, and its subject as it was named
then. ``durable`` marks events that must be on disk before they are announced (protocol/failover.md 7).
"""

from __future__ import annotations

import enum
from typing import ClassVar, Final, TypeAlias

from msgspec import Struct

from trio_sentinel.model.records.ledger import Ledger, Point, Process
from trio_sentinel.model.records.loss import Loss
from trio_sentinel.model.records.override_kinds import Known, StandingOrder
from trio_sentinel.model.settings import ExtraSettings, GlobalSettings, MasterSettings, PeerRules, Timing
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.state import FailoverMode, Switchover
from trio_sentinel.model.values import Address, Epoch, HostProblem, Millis, Origin, Role, RunId, Subject

# ---------------------------------------------------------------- configuration


class SentinelRestored(Struct, frozen=True, kw_only=True):
    """The global configuration was loaded."""

    durable: ClassVar[bool] = False
    my_id: RunId
    own_port: int
    own_hosts: tuple[str, ...] = ()
    current_epoch: Epoch
    settings: GlobalSettings
    timing: Timing
    peer_rules: PeerRules = PeerRules()
    extras: ExtraSettings = ExtraSettings()


class MasterMonitored(Struct, frozen=True, kw_only=True):
    """Monitoring of a master started."""

    durable: ClassVar[bool] = False
    subject: Subject
    snapshot: MasterSnapshot
    at_ms: Millis
    same_address_as: str | None = None
    """Another master at the same address. Queries by address are answered for only one of them (defect Q19)."""
    origin: Origin = Origin()


class MasterRemoved(Struct, frozen=True, kw_only=True):
    """``SENTINEL REMOVE``."""

    durable: ClassVar[bool] = True
    subject: Subject
    origin: Origin = Origin()


class MasterReset(Struct, frozen=True, kw_only=True):
    """``SENTINEL RESET``. Replicas, peers and a running failover are dropped; epochs are kept. Saved, unlike stock
    (defect Q16)."""

    durable: ClassVar[bool] = True
    subject: Subject
    at_ms: Millis
    keeps_peers: bool = False
    """With peer authentication the peers are kept: no others could join, and until they were rediscovered, too few
    votes would form a majority."""
    kept_replicas: tuple[Address, ...] = ()
    """In durable mode a replica stays while it may be the only one with a confirmed write."""
    origin: Origin = Origin()


class SettingChanged(Struct, frozen=True, kw_only=True):
    """One option of ``SENTINEL SET``. `words` are as typed, with passwords masked."""

    durable: ClassVar[bool] = True
    subject: Subject
    words: tuple[str, ...]
    settings: MasterSettings
    before: str = ""
    """The old value, unless it is a secret."""
    origin: Origin = Origin()


class GlobalsChanged(Struct, frozen=True, kw_only=True):
    """``SENTINEL CONFIG SET``."""

    durable: ClassVar[bool] = True
    settings: GlobalSettings
    what: str = ""
    """The new and the old values, without secrets."""
    origin: Origin = Origin()


class CommandRun(Struct, frozen=True, kw_only=True):
    """A client changed something else, such as ACL users. The client port publishes this event, not the model."""

    durable: ClassVar[bool] = False
    what: str
    """The command, and what it changed: the new and the old values, without secrets."""
    origin: Origin


class TimingChanged(Struct, frozen=True, kw_only=True):
    """``SENTINEL DEBUG``: in memory only."""

    durable: ClassVar[bool] = False
    timing: Timing


class CrashPointsSet(Struct, frozen=True, kw_only=True):
    """``SENTINEL SIMULATE-FAILURE``."""

    durable: ClassVar[bool] = False
    after_election: bool
    after_promotion: bool


class FlushOrdered(Struct, frozen=True, kw_only=True):
    """``SENTINEL FLUSHCONFIG``. It changes nothing, but must reach the disk before the reply."""

    durable: ClassVar[bool] = True


class NameLearnt(Struct, frozen=True, kw_only=True):
    """A host name resolved to a new address."""

    durable: ClassVar[bool] = False
    host: str
    ip: str


class DiskFailed(Struct, frozen=True, kw_only=True):
    """Saving the state failed. Nothing new may be announced until a save succeeds (defect Q3)."""

    durable: ClassVar[bool] = False
    reason: str


class DiskRecovered(Struct, frozen=True, kw_only=True):
    """Saving works again."""

    durable: ClassVar[bool] = False


class HostProblemFound(Struct, frozen=True, kw_only=True):
    """The host lacks a required resource."""

    durable: ClassVar[bool] = False
    problem: HostProblem


class HostProblemOver(Struct, frozen=True, kw_only=True):
    """A host problem was resolved."""

    durable: ClassVar[bool] = False
    problem: HostProblem


# ---------------------------------------------------------------- overrides


class StandingOrdersRestored(Struct, frozen=True, kw_only=True):
    """Active overrides were loaded."""

    durable: ClassVar[bool] = False
    known: tuple[Known, ...]


class StandingOrderTaken(Struct, frozen=True, kw_only=True):
    """An override was set. The request may have gone to another sentinel."""

    durable: ClassVar[bool] = True
    known: Known
    at_ms: Millis


class StandingOrderEnded(Struct, frozen=True, kw_only=True):
    """An operator ended an override."""

    durable: ClassVar[bool] = True
    known: Known
    """The override that ended."""


class StandingOrderExpired(Struct, frozen=True, kw_only=True):
    """An override expired. Also emitted when the record of an ended override is discarded."""

    durable: ClassVar[bool] = False
    order: StandingOrder


# ---------------------------------------------------------------- topology


class ReplicaFound(Struct, frozen=True, kw_only=True):
    """A replica was discovered. With `upstream`, it is the server that the master replicates from."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    at_ms: Millis
    upstream: bool = False


class PeerFound(Struct, frozen=True, kw_only=True):
    """A sentinel was discovered."""

    durable: ClassVar[bool] = False
    subject: Subject
    run_id: RunId
    address: Address
    at_ms: Millis


class PeerMoved(Struct, frozen=True, kw_only=True):
    """A known sentinel announces another address. ``subject`` is the master."""

    durable: ClassVar[bool] = False
    subject: Subject
    run_id: RunId
    address: Address
    announced_host: str
    at_ms: Millis


class PeerAddressSpread(Struct, frozen=True, kw_only=True):
    """A peer's new address was applied to `count` other masters."""

    durable: ClassVar[bool] = False
    subject: Subject
    run_id: RunId
    address: Address
    count: int


class PeerEvicted(Struct, frozen=True, kw_only=True):
    """Another sentinel took over a peer's address. The old ID is removed from every master."""

    durable: ClassVar[bool] = False
    subject: Subject
    run_id: RunId


class PeerForgotten(Struct, frozen=True, kw_only=True):
    """A sentinel was forgotten. Unless an operator requested it, `why` gives the evidence that it is gone, and
    `successor` is its replacement, if any."""

    durable: ClassVar[bool] = True
    subject: Subject
    run_id: RunId
    successor: RunId | None = None
    why: str = ""


class ReplicaForgotten(Struct, frozen=True, kw_only=True):
    """A replica was forgotten. As in `PeerForgotten`."""

    durable: ClassVar[bool] = True
    subject: Subject
    address: Address
    successor: Address | None = None
    why: str = ""


class ServerRebooted(Struct, frozen=True, kw_only=True):
    """A server restarted. ``waiting`` is true if the master has yet to answer PING (protocol/monitoring.md 5.4)."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    run_id: str
    waiting: bool
    at_ms: Millis


class ServerIdentified(Struct, frozen=True, kw_only=True):
    """A server's run ID was first seen."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    run_id: str


class HistoryFound(Struct, frozen=True, kw_only=True):
    """The master has a new replication ID. ``histories`` are the most recent IDs."""

    durable: ClassVar[bool] = False
    subject: Subject
    histories: tuple[str, ...]
    ledger: Ledger = Ledger()
    """The ledger with the new entry."""
    warning: str = ""
    """What a restarted master has lost, if that is known."""


class InSyncChanged(Struct, frozen=True, kw_only=True):
    """The set of out-of-sync replicas changed, or how much they have missed. ``head`` is the master's offset."""

    durable: ClassVar[bool] = False
    subject: Subject
    out_of_sync: tuple[tuple[Address, Point | None], ...]
    head: int
    missed: tuple[tuple[Address, Millis], ...] = ()


class HoldersChanged(Struct, frozen=True, kw_only=True):
    """Durable mode: the servers and tools that may hold a confirmed write which the others lack have changed."""

    durable: ClassVar[bool] = False
    subject: Subject
    superseded: tuple[Address, ...]
    readers: tuple[Address, ...]
    returning: tuple[Address, ...] = ()


class ProcessesChanged(Struct, frozen=True, kw_only=True):
    """The master is another process; in durable mode, any server has restarted or caught up."""

    durable: ClassVar[bool] = False
    subject: Subject
    processes: tuple[Process, ...]


class PersistenceChanged(Struct, frozen=True, kw_only=True):
    """The set of servers that have their data only in memory changed."""

    durable: ClassVar[bool] = False
    subject: Subject
    memory_only: tuple[Address, ...]


class EmptinessChanged(Struct, frozen=True, kw_only=True):
    """The master has had no keys for a while, or has some now."""

    durable: ClassVar[bool] = False
    subject: Subject
    is_empty: bool


class DataLossAssessed(Struct, frozen=True, kw_only=True):
    """A resynced, restarted or replaced server was checked for data loss."""

    durable: ClassVar[bool] = False
    subject: Subject
    loss: Loss
    at_ms: Millis


class RebootOver(Struct, frozen=True, kw_only=True):
    """The restarted master answered PING."""

    durable: ClassVar[bool] = False
    subject: Subject


class RoleReported(Struct, frozen=True, kw_only=True):
    """A server's role changed."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    role: Role
    at_ms: Millis


class ReplicaConverted(Struct, frozen=True, kw_only=True):
    """A second master was told to become a replica."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address


class ReplicaRepointed(Struct, frozen=True, kw_only=True):
    """A replica was pointed back to its master. It replicated from another server, or was stuck in a switchover
    (protocol/monitoring.md 5.3 D, E)."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address


class ReplicaReconnected(Struct, frozen=True, kw_only=True):
    """A replica was told to close a link that its master no longer hears, and so to open a new one."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address


class MasterSwitched(Struct, frozen=True, kw_only=True):
    """The master's address changed. ``by`` is None for the leader, else the sentinel that announced it. ``replicas`` is
    the whole new list, including the old master."""

    durable: ClassVar[bool] = True
    subject: Subject
    old: Address
    new: Address
    announced_old_host: str
    announced_new_host: str
    by: Subject | None
    replicas: tuple[Address, ...]
    replica_subjects: tuple[Subject, ...]
    """The same replicas, as named after the switch."""
    config_epoch: Epoch
    at_ms: Millis
    follows: bool = False
    """The configured master was a replica of `new`. No server was promoted."""
    only_in_file: bool = False
    """`old` is known only from this sentinel's file, so an unrelated server may have that address."""


class ConfigEpochAdopted(Struct, frozen=True, kw_only=True):
    """The same master got a higher configuration epoch. Saved, unlike stock (defect Q16). The cause is a hello, or a
    conflict that ``decide/conflicts.py`` resolves."""

    durable: ClassVar[bool] = True
    subject: Subject
    epoch: Epoch
    freed: Subject | None = None
    """The stock leader whose failover is ended by this epoch."""
    by: Subject | None = None
    """Durable mode: the sentinel that announced it. An election has reinstated the master."""


# ---------------------------------------------------------------- detection


class WentDown(Struct, frozen=True, kw_only=True):
    """A server or sentinel is subjectively down. The subject has its kind and name; its key is `address` or
    `run_id`."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address | None
    run_id: RunId | None
    why: str = ""
    """Why a master that responds is marked as down anyway."""
    crashed: bool = False
    """True if crash detection marked the master as down, because it refuses connections."""
    host_silent: bool = False
    """True if the master was marked as down because its host acknowledges no packets."""
    failing_ms: Millis | None = None
    """How long the master had gone without a valid reply."""
    never_worked: bool = False
    """True if this sentinel has not seen it work as the master, so `failing_ms` is a lower bound."""
    worked_ago_ms: Millis | None = None
    """Otherwise, the time since its last INFO as a working master."""
    hint: str = ""
    """Advice for an operator, in case this was unintended."""
    at_ms: Millis


class CameBack(Struct, frozen=True, kw_only=True):
    """A server or sentinel is up again."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address | None
    run_id: RunId | None


class AgreedDown(Struct, frozen=True, kw_only=True):
    """The master is objectively down. `agreed` sentinels report it; ``stand_at_ms`` is when this one may start an
    election."""

    durable: ClassVar[bool] = False
    subject: Subject
    agreed: int
    quorum: int
    stand_at_ms: Millis
    at_ms: Millis


class NoLongerAgreed(Struct, frozen=True, kw_only=True):
    """The master is no longer objectively down."""

    durable: ClassVar[bool] = False
    subject: Subject


class FailoverHeld(Struct, frozen=True, kw_only=True):
    """A pause blocks the failover of a master that is down."""

    durable: ClassVar[bool] = False
    subject: Subject
    order: StandingOrder
    left_ms: Millis
    """The remaining length of the pause."""


class FailoverReleased(Struct, frozen=True, kw_only=True):
    """The pause ended, and the master is still down. ``stand_at_ms`` is when this sentinel may start an election."""

    durable: ClassVar[bool] = False
    subject: Subject
    stand_at_ms: Millis


class TiltEntered(Struct, frozen=True, kw_only=True):
    """TILT mode began after a clock jump or stall."""

    durable: ClassVar[bool] = False
    at_ms: Millis


class TiltExited(Struct, frozen=True, kw_only=True):
    """TILT mode ended."""

    durable: ClassVar[bool] = False


# ---------------------------------------------------------------- election and failover


class EpochRaised(Struct, frozen=True, kw_only=True):
    """The current epoch increased."""

    durable: ClassVar[bool] = True
    epoch: Epoch
    subject: Subject | None
    """The master whose notification script is run for it."""
    stepped_at_ms: Millis | None = None
    """Set if this is a large step beyond any epoch that a deployment reaches by itself (``trust.py``)."""


class VoteCast(Struct, frozen=True, kw_only=True):
    """This sentinel voted. After a vote for another candidate, `attempt_at_ms` delays its own next attempt."""

    durable: ClassVar[bool] = True
    subject: Subject
    candidate: RunId
    epoch: Epoch
    attempt_at_ms: Millis | None


class FailoverStarted(Struct, frozen=True, kw_only=True):
    """A failover attempt started."""

    durable: ClassVar[bool] = True
    subject: Subject
    epoch: Epoch
    mode: FailoverMode
    attempt_at_ms: Millis
    order: Switchover | None = None
    origin: Origin = Origin()
    """Who sent ``SENTINEL FAILOVER``, if that started the attempt."""
    at_ms: Millis


class VoteSaved(Struct, frozen=True, kw_only=True):
    """The candidate's own vote is on disk. It may now be announced and counted."""

    durable: ClassVar[bool] = False
    subject: Subject


class LeaderElected(Struct, frozen=True, kw_only=True):
    """This sentinel won the election, or the failover is forced."""

    durable: ClassVar[bool] = False
    subject: Subject
    votes: int
    voters: int
    at_ms: Millis


class SelectionBegun(Struct, frozen=True, kw_only=True):
    """Replica selection started. A separate event, because SIMULATE-FAILURE can crash before it."""

    durable: ClassVar[bool] = False
    subject: Subject


class Abort(enum.Enum):
    """Why an attempt was aborted. The value is the suffix of the Pub/Sub channel, where Redis Sentinel has one."""

    NOT_ELECTED = "not-elected"
    NO_GOOD_REPLICA = "no-good-slave"
    REPLICA_TIMEOUT = "slave-timeout"
    MASTER_TIMEOUT = "master-timeout"
    BY_OPERATOR = "by-operator"


MASTER_IS_BACK: Final = "the master is back"
"""A `FailoverAborted.why`. Do not reword it: the history recognises a needless attempt by it."""


class Unpause(enum.Enum):
    """How the master is restored when a coordinated failover is aborted."""

    UNPAUSE = "unpause"
    ABORT_HANDOVER = "abort the handover and unpause"
    RESTORE = "be the master again"


class FailoverAborted(Struct, frozen=True, kw_only=True):
    """The attempt was aborted. ``retry_at_ms`` is when this sentinel may retry after an automatic attempt, or after a
    request that collided with another candidate."""

    durable: ClassVar[bool] = False
    subject: Subject
    reason: Abort
    unpause: Unpause | None = None
    """How to resume writes on the master; None if they are not paused, or if resuming would be unsafe."""
    retry_at_ms: Millis | None = None
    why: str = ""
    """Details that `reason` does not give."""
    timed_out: bool = False
    """Whether more time might have saved the attempt. The next one gets more."""
    at_ms: Millis


class ServerDetached(Struct, frozen=True, kw_only=True):
    """Durable mode: a server was told to stop replicating. Its position no longer changes."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    epoch: Epoch


class PositionsFrozen(Struct, frozen=True, kw_only=True):
    """Durable mode: enough detached servers reported their offsets. ``subject`` is the master."""

    durable: ClassVar[bool] = False
    subject: Subject
    servers: tuple[Address, ...]
    at_ms: Millis


class MasterReinstated(Struct, frozen=True, kw_only=True):
    """Durable mode: the old master has the best data and stays. It is promoted under `epoch`, which ends the
    failover."""

    durable: ClassVar[bool] = True
    subject: Subject
    epoch: Epoch
    retry_at_ms: Millis
    """When this sentinel may start another election if the master is still down."""
    doubt: str | None = None
    """Durable mode: empty if the choice is proven, or else the most that it can lose. None for a rescue."""


class ServerAttached(Struct, frozen=True, kw_only=True):
    """Durable mode: a server was told to replicate from `to`. That is the master of `epoch`."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    to: Address
    epoch: Epoch


class CopyOrdered(Struct, frozen=True, kw_only=True):
    """Durable mode: a server was told to copy confirmed writes from `source`, which may not be promoted. A detached
    server feeds no replica, so `source` has the role of a master until the next election. No client is sent there."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    source: Address
    epoch: Epoch


class FenceSet(Struct, frozen=True, kw_only=True):
    """Durable mode: a server's fence was set. It refuses writes with fewer than `replicas` replicas."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    replicas: int
    restarts_detached: bool
    """Whether a master's file is also changed, so that it restarts as a detached replica."""
    repeated: bool = False
    """Whether the server refused it the last time."""
    settings: tuple[tuple[str, str], ...] = ()
    """All that is set. With 0 `replicas` the fence is removed, and these are the values from before it."""


class FenceFailed(Struct, frozen=True, kw_only=True):
    """Durable mode: a server returned an error when its fence was read, set or saved."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    error: str


class ReplicaSelected(Struct, frozen=True, kw_only=True):
    """A replica was chosen. `not_chosen` has the reason for each other one."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    not_chosen: tuple[tuple[Address, str], ...]
    lag_bytes: int | None = None
    """The replica's replication lag, relative to the master's last INFO."""
    preferred: Address | None = None
    """A replica with a better priority but less data. A switchover to it follows once it has caught up."""
    at_ms: Millis
    doubt: str | None = None
    """Durable mode: empty if the choice is proven, or else the most that it can lose. None for a rescue."""


class WritersPaused(Struct, frozen=True, kw_only=True):
    """Switchover: writes were paused for `pause_ms`. The chosen replica can then catch up. ``subject`` is the
    master."""

    durable: ClassVar[bool] = False
    subject: Subject
    pause_ms: Millis
    everybody: bool = False
    """True for servers without FAILOVER, which can only pause all clients."""
    at_ms: Millis


class HandoverAnnounced(Struct, frozen=True, kw_only=True):
    """Switchover: the master's role checks fail for at most `length_ms`, because it is about to become a replica. `by`
    is the leader, or None for this sentinel. A length of 0 withdraws the notice."""

    durable: ClassVar[bool] = False
    subject: Subject
    length_ms: Millis
    by: RunId | None = None
    at_ms: Millis


class CandidatePrepared(Struct, frozen=True, kw_only=True):
    """Durable switchover: the chosen replica was told to save a detach address for its next start. It goes on
    replicating from `source`."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    source: Address
    at_ms: Millis


class MasterDemoted(Struct, frozen=True, kw_only=True):
    """Switchover without FAILOVER: the paused master was demoted. It follows the replica at `address`, which has caught
    up and is promoted next. ``subject`` is the master."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    at_ms: Millis


class PromotionSent(Struct, frozen=True, kw_only=True):
    """The promotion command was sent. In a switchover, it goes to the master."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    handover_ms: Millis | None
    """Coordinated: how long the master may take. None for a plain promotion."""
    caught_up: bool = False
    """Coordinated: the replica was seen to have everything that the paused master has written."""
    at_ms: Millis


class PromotionSeen(Struct, frozen=True, kw_only=True):
    """The chosen replica reports the master role. Address and epoch are saved before they are announced."""

    durable: ClassVar[bool] = True
    subject: Subject
    address: Address
    epoch: Epoch
    at_ms: Millis


class PromotionPublished(Struct, frozen=True, kw_only=True):
    """The promotion is on disk and announced. See property 15; ``subject`` is the master."""

    durable: ClassVar[bool] = False
    subject: Subject
    replica: Subject
    at_ms: Millis


class ReconfigurationBegun(Struct, frozen=True, kw_only=True):
    """Reconfiguration of the other replicas started. A separate event, because SIMULATE-FAILURE can crash before it."""

    durable: ClassVar[bool] = False
    subject: Subject


class ReconfSent(Struct, frozen=True, kw_only=True):
    """A replica was pointed to the new master. `best_effort` when the attempt had timed out."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    best_effort: bool
    is_attached: bool = False
    """Durable mode: it got the command with the promotion. Another one would only block it for a second save."""
    at_ms: Millis


class ReconfInProgress(Struct, frozen=True, kw_only=True):
    """That replica reports the new master."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address


class ReconfDone(Struct, frozen=True, kw_only=True):
    """Its replication link is up."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address


class ReconfTimedOut(Struct, frozen=True, kw_only=True):
    """It exceeded ``slave-reconf-timeout``. The command is repeated once, and it counts as done."""

    durable: ClassVar[bool] = False
    subject: Subject
    address: Address
    repeated: bool = True
    """False if it is uncertain which server now has the replica's address, or the new master's."""


class FailoverEnded(Struct, frozen=True, kw_only=True):
    """All reachable replicas are reconfigured, or the failover timed out. The switch is the next event."""

    durable: ClassVar[bool] = False
    subject: Subject
    timed_out: bool
    at_ms: Millis


Ordered: TypeAlias = MasterMonitored | MasterRemoved | MasterReset | SettingChanged | FailoverStarted
"""An event that an operator can request. `origin` identifies the client, if any."""
Event: TypeAlias = (
    SentinelRestored
    | MasterMonitored
    | MasterRemoved
    | MasterReset
    | SettingChanged
    | GlobalsChanged
    | CommandRun
    | TimingChanged
    | CrashPointsSet
    | FlushOrdered
    | NameLearnt
    | DiskFailed
    | DiskRecovered
    | HostProblemFound
    | HostProblemOver
    | StandingOrdersRestored
    | StandingOrderTaken
    | StandingOrderEnded
    | StandingOrderExpired
    | ReplicaFound
    | PeerFound
    | PeerMoved
    | PeerAddressSpread
    | PeerEvicted
    | PeerForgotten
    | ReplicaForgotten
    | ServerRebooted
    | ServerIdentified
    | HistoryFound
    | InSyncChanged
    | HoldersChanged
    | PersistenceChanged
    | EmptinessChanged
    | ProcessesChanged
    | DataLossAssessed
    | RebootOver
    | RoleReported
    | ReplicaConverted
    | ReplicaRepointed
    | ReplicaReconnected
    | MasterSwitched
    | ConfigEpochAdopted
    | WentDown
    | CameBack
    | AgreedDown
    | NoLongerAgreed
    | FailoverHeld
    | FailoverReleased
    | TiltEntered
    | TiltExited
    | EpochRaised
    | VoteCast
    | FailoverStarted
    | VoteSaved
    | LeaderElected
    | SelectionBegun
    | FailoverAborted
    | ServerDetached
    | PositionsFrozen
    | MasterReinstated
    | ServerAttached
    | CopyOrdered
    | FenceSet
    | FenceFailed
    | ReplicaSelected
    | WritersPaused
    | HandoverAnnounced
    | CandidatePrepared
    | MasterDemoted
    | PromotionSent
    | PromotionSeen
    | PromotionPublished
    | ReconfigurationBegun
    | ReconfSent
    | ReconfInProgress
    | ReconfDone
    | ReconfTimedOut
    | FailoverEnded
)

SAVED_SOON: frozenset[type[Event]] = frozenset(
    {
        MasterMonitored,
        ReplicaFound,
        PeerFound,
        PeerMoved,
        PeerAddressSpread,
        PeerEvicted,
        HistoryFound,
        InSyncChanged,
        HoldersChanged,
        PersistenceChanged,
        EmptinessChanged,
        ProcessesChanged,
        StandingOrderExpired,
    }
)
"""These events are saved too, but may be announced first, because they are rediscovered after a crash."""
