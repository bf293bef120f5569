"""Effects: what the runtime must do next. Commands are idempotent, because the process may crash between a decision and
its effects.

An ``audible`` effect reveals a decision, so it waits until the preceding durable events are on disk. The others
(probes, connections) reveal nothing and run immediately.
"""

from __future__ import annotations

from typing import ClassVar, TypeAlias

from msgspec import Struct

from trio_sentinel.model.events import Event
from trio_sentinel.model.reasons.reason import Reason
from trio_sentinel.model.reasons.refusals import Refusal as Refusal
from trio_sentinel.model.records.loss import SalvagePlan
from trio_sentinel.model.records.override_kinds import StandingOrder
from trio_sentinel.model.values import (
    Address,
    Channel,
    Epoch,
    Hello,
    LinkId,
    Members,
    Millis,
    Notice,
    PeerLink,
    RunId,
    ServerLink,
)

# ---------------------------------------------------------------- not audible


class OpenLink(Struct, frozen=True):
    """Open one connection of a link; answered by LinkOpened or LinkLost."""

    audible: ClassVar[bool] = False
    link: LinkId
    address: Address
    channel: Channel


class CloseLink(Struct, frozen=True):
    """Close one connection of a link (or both with ``channel=None``); no LinkLost follows."""

    audible: ClassVar[bool] = False
    link: LinkId
    channel: Channel | None
    reason: str


class SendPing(Struct, frozen=True):
    """PING; answered by PingAnswered."""

    audible: ClassVar[bool] = False
    link: LinkId


class PollInfo(Struct, frozen=True):
    """INFO; answered by InfoHeard."""

    audible: ClassVar[bool] = False
    link: ServerLink


class TryLogin(Struct, frozen=True):
    """Authenticate again on an open connection, with the credentials of a new one; answered by LoginTried."""

    audible: ClassVar[bool] = False
    link: ServerLink


class ProbeRelay(Struct, frozen=True):
    """Probe the relay on this port of the server's host; answered by RelayProbed."""

    audible: ClassVar[bool] = False

    link: ServerLink
    port: int


class ReadUsers(Struct, frozen=True):
    """Send ACL LIST on a separate connection; answered by ConnectionTried, and usually by UsersHeard."""

    audible: ClassVar[bool] = False
    link: ServerLink


class ProbeHost(Struct, frozen=True):
    """Check whether the host at the other end of a link acknowledges packets; answered by HostProbed."""

    audible: ClassVar[bool] = False
    link: LinkId
    address: Address
    is_first: bool
    """Whether earlier probes no longer count."""


class CheckPermissions(Struct, frozen=True):
    """Check on a separate connection whether the server would accept a promotion; answered by OrdersTried."""

    audible: ClassVar[bool] = False
    link: ServerLink


class ReadSettings(Struct, frozen=True):
    """Read ``fence.UNSAVED`` and the process title, then CONFIG GET for each name. Each is answered by
    SettingHeard."""

    audible: ClassVar[bool] = False
    link: ServerLink
    names: tuple[str, ...]
    with_title: bool = True
    """False leaves out the first two."""


class SetFence(Struct, frozen=True):
    """CONFIG SET for each setting. A replica saves them. A fenced master is told where it is to replicate from after
    a restart, or else saves nothing: its file would make it restart as a master."""

    audible: ClassVar[bool] = False
    link: ServerLink
    settings: tuple[tuple[str, str], ...]
    saves: bool
    restarts_from: Address | None = None
    removes_marker: bool = False


class ReadMarker(Struct, frozen=True):
    """Durable mode: read a server's position marker; answered by MarkerHeard."""

    audible: ClassVar[bool] = False
    link: ServerLink


class DropReplicas(Struct, frozen=True):
    """Durable mode: CLIENT KILL TYPE replica, to a master whose fence has closed."""

    audible: ClassVar[bool] = False
    link: ServerLink


class DropMasterLink(Struct, frozen=True):
    """CLIENT KILL TYPE master, to a replica whose link carries nothing."""

    audible: ClassVar[bool] = False
    link: ServerLink


class DropClients(Struct, frozen=True):
    """CLIENT KILL TYPE normal, to a replaced or fenced master whose clients must connect again."""

    audible: ClassVar[bool] = False
    link: ServerLink


class KillScript(Struct, frozen=True):
    """SCRIPT KILL to a server that is down and replies BUSY."""

    audible: ClassVar[bool] = False
    link: ServerLink


class UnpauseWriters(Struct, frozen=True):
    """CLIENT UNPAUSE to a master whose coordinated failover was aborted; ``abort_handover`` sends FAILOVER ABORT first.
    It reveals nothing that must be on disk, and clients must not wait for our disk. The link may be closed right after
    it."""

    audible: ClassVar[bool] = False
    link: ServerLink
    abort_handover: bool
    restore: bool = False
    """The server was made a replica already, and is the master again."""


class ResolveName(Struct, frozen=True):
    """Ask the resolver; answered by NameResolved."""

    audible: ClassVar[bool] = False
    host: str


class SaveConfig(Struct, frozen=True):
    """Save the state as it is now; answered by ConfigSaved or ConfigSaveFailed with `version` or a later one."""

    audible: ClassVar[bool] = False
    version: int
    urgent: bool
    """Something is waiting for it. Otherwise it may be joined with later ones."""


# ---------------------------------------------------------------- audible: to servers and peers


class SayHello(Struct, frozen=True):
    """PUBLISH a hello about `hello.master`; ``host`` is empty where the link's own address belongs."""

    audible: ClassVar[bool] = True
    link: LinkId
    hello: Hello


class Introduce(Struct, frozen=True):
    """Send `hello` once to the sentinel `run_id` at `address`, on a separate connection, if it authenticates there. It
    is not a peer yet: this is how it discovers us, and it then sends its own hello."""

    audible: ClassVar[bool] = True
    run_id: RunId | None
    """None: whichever sentinel authenticates at that address."""
    address: Address
    hello: Hello


class AskPeer(Struct, frozen=True):
    """SENTINEL is-master-down-by-addr; ``candidate`` is None for ``*``. Answered by OpinionHeard."""

    audible: ClassVar[bool] = True
    peer: PeerLink
    master: str
    address: Address
    announced_host: str
    epoch: Epoch
    candidate: RunId | None


class SendOverrides(Struct, frozen=True):
    """Send all overrides to another sentinel. Stock sentinels accept the message and ignore it."""

    audible: ClassVar[bool] = True
    link: PeerLink
    sender: RunId
    orders: tuple[StandingOrder, ...]
    left_ms: tuple[Millis, ...]
    """How long each of them still holds."""


class SendNotice(Struct, frozen=True):
    """Announce a handover to another sentinel. Stock sentinels accept the message and ignore it."""

    audible: ClassVar[bool] = True
    link: PeerLink
    notice: Notice


class SendMembers(Struct, frozen=True):
    """Send a master's server list to another sentinel, in durable mode. Stock sentinels accept the message and ignore
    it."""

    audible: ClassVar[bool] = True
    link: PeerLink
    members: Members


class Promote(Struct, frozen=True):
    """The promote transaction, with INFO right after it (protocol/failover.md 6)."""

    audible: ClassVar[bool] = True
    link: ServerLink
    keeps_clients: bool = False
    """Whether the connections of clients stay. The old master connects already where it does not know FAILOVER, and
    until it has asked for the data, it counts as a client. If disconnected then, it loses its replication position, and
    must copy everything."""
    saves_role: bool = True
    """False in durable mode, where a master restarts as a replica, until an election has compared the servers."""


class WriteMarker(Struct, frozen=True):
    """Durable mode: write the position marker on a master, unless nothing has changed; answered by MarkerWritten."""

    audible: ClassVar[bool] = True
    link: ServerLink
    epoch: Epoch
    is_promoted: bool = False
    fence: int = 0
    """For a master without replicas: its ``min-replicas-to-write``, which is lifted within the same transaction."""
    follows_rewrite: bool = False
    """Write it even if nothing has changed, because a server's file needs one."""


class Repoint(Struct, frozen=True):
    """The reconfigure transaction: follow `host`:`port`. ``abort_handover`` puts FAILOVER ABORT first
    (protocol/failover.md 6)."""

    audible: ClassVar[bool] = True
    link: ServerLink
    host: str
    port: int
    abort_handover: bool
    exchange: bool = False
    """To a master without FAILOVER whose clients are paused; answered by MasterStopped."""
    salvage: SalvagePlan | None = None
    """Save the server's diverged writes first; answered by SalvageEnded."""
    restarts_from: Address | None = None
    """What the server saves in its file instead of `host`:`port`."""


class PauseWriters(Struct, frozen=True):
    """CLIENT PAUSE to a master that is about to hand over, with INFO right after it; answered by PauseAnswered."""

    audible: ClassVar[bool] = True
    link: ServerLink
    pause_ms: Millis
    everybody: bool = False
    """Pause all clients: a server without FAILOVER knows no other pause."""
    drains_relay: bool = False
    """First let the server's relay deliver the replies that it holds."""


class TryConnections(Struct, frozen=True):
    """Open a separate connection to a replica, again and again until that succeeds or the switchover ends. Each attempt
    is answered by ConnectionTried."""

    audible: ClassVar[bool] = False
    link: ServerLink


class RequestAcks(Struct, frozen=True):
    """REPLCONF GETACK to the target of a switchover, repeated on a separate connection while writes are paused."""

    audible: ClassVar[bool] = True
    link: ServerLink
    for_ms: Millis


class HandOver(Struct, frozen=True):
    """The coordinated transaction, to the master: pause writes and fail over to `host`:`port` within `timeout_ms`.

    ``at_once`` when the replica is known to have everything, so that the master needs only its acknowledgement."""

    audible: ClassVar[bool] = True
    link: ServerLink
    host: str
    port: int
    timeout_ms: Millis
    at_once: bool
    closes_sentinels: bool = False
    """Durable mode: first close the connections of other sentinels, as every other change of role does. A command that
    is still in flight on one of them could make the old master a master again."""


class KillClients(Struct, frozen=True):
    """The kill-clients transaction after a coordinated promotion, which also unpauses writes
    (protocol/failover.md 6)."""

    audible: ClassVar[bool] = True
    link: ServerLink
    keeps_clients: bool = False
    """As in Promote: then only the new role is saved. Writers wait until clients hear of the promotion, and would wait
    for the disk of the server as well."""
    saves_role: bool = True
    successor: Address | None = None
    """Durable mode: as a replica of this server, the old master first refuses the paused writes, so their clients know
    that none was applied."""


# ---------------------------------------------------------------- audible: to clients, operators and the process


class Announce(Struct, frozen=True):
    """Publish `event` to subscribers, the log and library readers; ``script`` is the master's notification script."""

    audible: ClassVar[bool] = True
    event: Event
    script: str | None


class RunReconfigScript(Struct, frozen=True):
    """client-reconfig-script with its seven arguments (protocol/process.md 1)."""

    audible: ClassVar[bool] = True
    path: str
    arguments: tuple[str, ...]


class Moved(Struct, frozen=True, kw_only=True):
    """The result of a switchover."""

    old: Address
    new: Address
    paused_ms: Millis
    """For how long the writers waited."""
    took_ms: Millis
    follow: bool
    """Whether the other replicas follow the new master already."""
    risks: tuple[Reason, ...] = ()
    """Why data may have been lost; only a forced switchover has any."""
    warnings: tuple[Reason, ...] = ()
    """What is wrong with the new master's relay."""


class Answer(Struct, frozen=True):
    """The answer to a request: ``None`` for OK, a number (RESET), or an error text that starts with its code."""

    audible: ClassVar[bool] = True
    request: int
    error: str | None
    number: int | None = None
    moved: Moved | None = None


class AnswerOpinion(Struct, frozen=True):
    """The answer to is-master-down-by-addr. When the save of the vote fails, ``*`` is answered instead."""

    audible: ClassVar[bool] = True
    request: int
    down: bool
    leader: RunId | None
    leader_epoch: Epoch


class Crash(Struct, frozen=True):
    """SIMULATE-FAILURE: exit with status 99 now."""

    audible: ClassVar[bool] = True


Effect: TypeAlias = (
    OpenLink
    | CloseLink
    | SendPing
    | PollInfo
    | TryLogin
    | ProbeHost
    | CheckPermissions
    | ReadUsers
    | ProbeRelay
    | ReadSettings
    | SetFence
    | ReadMarker
    | WriteMarker
    | DropReplicas
    | DropMasterLink
    | DropClients
    | KillScript
    | ResolveName
    | SaveConfig
    | SayHello
    | Introduce
    | AskPeer
    | SendOverrides
    | SendMembers
    | SendNotice
    | Promote
    | Repoint
    | PauseWriters
    | UnpauseWriters
    | TryConnections
    | RequestAcks
    | HandOver
    | KillClients
    | Announce
    | RunReconfigScript
    | Answer
    | AnswerOpinion
    | Crash
)
