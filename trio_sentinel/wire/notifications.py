"""Event -> notifications: the channel, level and text that operators and client libraries know from redis-sentinel.

1. One table, one row per event; a row may yield several notifications or none.
2. Names and texts are those of redis-sentinel (protocol/failover.md 8, protocol/events.md 4), so a replica is a
   `slave`.
3. A notification without a channel is a log line only.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model import events as e
from trio_sentinel.model.reasons.reason import length
from trio_sentinel.model.records.loss import written
from trio_sentinel.model.records.override_kinds import LONG_PAUSE_MS, Pause
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers.problems import disk_problem, host_problem
from trio_sentinel.model.state import FailoverMode
from trio_sentinel.model.values import Address, HostProblemKind, Kind, Level, Subject

MAX_TEXT: Final = 1023  # bytes of a payload, instance text included; the rest is truncated

DEBUG, VERBOSE, NOTICE, WARNING = Level.DEBUG, Level.VERBOSE, Level.NOTICE, Level.WARNING


class Notification(Struct, frozen=True):
    """One message for subscribers and the log. ``payload`` holds at most MAX_TEXT bytes; bytes that are no UTF-8 are
    surrogate-escaped."""

    level: Level
    channel: str | None
    payload: str
    scripted: bool
    """Whether the notification script of its master is run for it."""
    about: Subject | None = None
    """The instance it is about, when that is another one than the subject of the event."""
    discovery_payload: str | None = None
    """What subscribers on the discovery port get instead of ``payload``; None for nothing."""

    @property
    def line(self) -> str:
        """The text for the log."""
        return self.payload if self.channel is None else f"{self.channel} {self.payload}"

    @property
    def published(self) -> bool:
        """Whether subscribers get it. The log level does not matter."""
        return self.channel is not None and self.level is not DEBUG


Notifications: TypeAlias = tuple[Notification, ...]


def cut(text: str) -> str:
    """`text` cut to MAX_TEXT bytes. As in redis-sentinel, the cut may be inside a character."""
    if len(text) * 4 <= MAX_TEXT:
        return text
    data = text.encode("utf-8", "surrogateescape")
    return text if len(data) <= MAX_TEXT else data[:MAX_TEXT].decode("utf-8", "surrogateescape")


def notification(level: Level, channel: str, payload: str, *, scripted: bool | None = None) -> Notification:
    """A notification, cut to its greatest length. By default `scripted` is true for warnings; a warning that is about
    no instance passes False."""
    return Notification(level, channel, cut(payload), level is WARNING if scripted is None else scripted)


def log_line(level: Level, text: str) -> Notification:
    """A line for the log only."""
    return Notification(level, None, text, False)


def notifications_of(event: e.Event) -> Notifications:
    """The Pub/Sub messages for `event`, in Redis Sentinel's order."""
    return TABLE[type(event)](event)


# ---------------------------------------------------------------- rows: shapes


_Row: TypeAlias = Callable[[Any], Notifications]


def _not_published(event: e.Event) -> Notifications:
    """No notification."""
    return ()


def _about_subject(*rows: tuple[Level, str]) -> _Row:
    """The same notification, only the text of the instance, on each of the channels."""

    def tell(event: Any) -> Notifications:
        text = str(event.subject)
        return tuple([notification(level, channel, text) for level, channel in rows])

    return tell


# ---------------------------------------------------------------- rows: configuration


def _master_monitored(event: e.MasterMonitored) -> Notifications:
    told = notification(WARNING, "+monitor", f"{event.subject} quorum {event.snapshot.settings.quorum}")
    if event.same_address_as is None:
        return (told, *_who(event))
    first, second = sorted((event.subject.name, event.same_address_as))
    warning = f"WARNING: {first} and {second} have the same address. Queries from other sentinels only match {first}"
    return (told, *_who(event), log_line(WARNING, warning))


def _who(event: e.Ordered) -> Notifications:
    """Stock does not log who sent a command."""
    if not event.origin.address:
        return ()
    was = f"; {event.words[0]} was {event.before}" if isinstance(event, e.SettingChanged) and event.before else ""
    return (log_line(NOTICE, f"{event.subject.name}: requested {event.origin}{was}"),)


def _changed(command: str) -> _Row:
    """Stock says nothing."""

    def tell(event: e.GlobalsChanged | e.CommandRun) -> Notifications:
        return (log_line(NOTICE, f"{command}{event.what}, requested {event.origin}"),) if event.what else ()

    return tell


def _ordered(channel: str) -> _Row:
    tell = _about_subject((WARNING, channel))
    return lambda event: (*tell(event), *_who(event))


_STEP_AND_CAUSE: Final = re.compile(r".*\((?P<cause>[^()]+)\)")


def _disk_failed(event: e.DiskFailed) -> Notifications:
    """Stock's lines, and what follows. Stock has two if the reason is a failed step with its cause in brackets: the
    reason, and the warning with the cause (protocol/configuration.md 2.5)."""
    warning = "WARNING: Sentinel was not able to save the new configuration on disk!!!: "
    problem = disk_problem(event.reason)
    ours = log_line(WARNING, f"{problem.text}. {problem.hint}")
    step = _STEP_AND_CAUSE.fullmatch(event.reason)
    if step is None:
        return (log_line(WARNING, warning + event.reason), ours)
    return (log_line(WARNING, event.reason), log_line(WARNING, warning + step["cause"]), ours)


def _host_problem_found(event: e.HostProblemFound) -> Notifications:
    problem = host_problem(event.problem)
    return (log_line(WARNING, f"{problem.text}. {problem.hint}"),)


def _host_problem_over(event: e.HostProblemOver) -> Notifications:
    text = "File descriptors are available again"
    if event.problem.what is HostProblemKind.SCRIPT:
        text = f"The script {event.problem.detail} can be executed again, or is no longer needed"
    elif event.problem.what is HostProblemKind.SERVICE:
        text = "Kubernetes routes clients to the master again"
    elif event.problem.what is HostProblemKind.OPTIONAL_SERVICE:
        text = "All optional services have recovered"
    elif event.problem.what is HostProblemKind.DISK:
        text = "The disk is responding again"
    elif event.problem.what is HostProblemKind.DISK_FULL:
        text = "The disk has free space again"
    elif event.problem.what is HostProblemKind.REPLACED:
        text = "The configuration file is back in place for the next start"
    return (log_line(NOTICE, text),)


# ---------------------------------------------------------------- rows: overrides


def _order_taken(event: e.StandingOrderTaken) -> Notifications:
    order = event.known.order
    text = f"{order.what} for {length(order.length_ms)} {order.origin}"
    taken = notification(WARNING, "+standing-order", text, scripted=False)
    if not isinstance(order.what, Pause) or order.length_ms < LONG_PAUSE_MS:
        return (taken,)
    warning = f"WARNING: no automatic failover for {length(order.length_ms)}. A duration without a unit is in seconds"
    return (taken, log_line(WARNING, f"{warning}. To end it: trio-sentinel resume {order.what.master or '--all'}"))


def _order_ended(event: e.StandingOrderEnded) -> Notifications:
    order = event.known.order
    text = f"{order.what} taken back {order.origin}"
    return (notification(WARNING, "-standing-order", text, scripted=False),)


def _order_expired(event: e.StandingOrderExpired) -> Notifications:
    if event.order.over:
        return ()
    return (notification(WARNING, "-standing-order", f"{event.order.what} is over", scripted=False),)


def _failover_held(event: e.FailoverHeld) -> Notifications:
    text = f"{event.subject} #is down and not replaced for {length(event.left_ms)}: {event.order.what}"
    return (notification(WARNING, "+failover-held", f"{text} {event.order.origin}"),)


# ---------------------------------------------------------------- rows: topology


def _replica_found(event: e.ReplicaFound) -> Notifications:
    if event.upstream:
        return (log_line(NOTICE, f"{event.subject.master} replicates from {event.address}: checking that server"),)
    return (notification(NOTICE, "+slave", str(event.subject)),)


def _history_found(event: e.HistoryFound) -> Notifications:
    return (log_line(WARNING, f"{event.subject} {event.warning}"),) if event.warning else ()


def _data_loss(event: e.DataLossAssessed) -> Notifications:
    loss, subject = event.loss, event.subject
    text = f"Data loss on {Address(subject.host, subject.port)} of {subject.master}: {loss.summary}"
    until_ms = None if loss.until_ms == event.at_ms else loss.until_ms
    if period := written(loss.since_ms, until_ms, lambda at: f"{length(event.at_ms - at)} ago"):
        text += f". Written {period}"
    if loss.salvaged or loss.not_salvaged:
        text += f". Salvaged to {loss.salvaged}" if loss.salvaged else f". Not salvaged: {loss.not_salvaged}"
    text += f". Where: {loss.where}" if loss.where else ""
    return (log_line(WARNING if loss.verdict == "lost" or loss.confirmed == "at-risk" else NOTICE, text),)


def _went_down(event: e.WentDown) -> Notifications:
    told = notification(WARNING, "+sdown", str(event.subject))
    return (told, log_line(WARNING, f"{event.subject} is down: {event.why}. {event.hint}")) if event.hint else (told,)


def _peer_moved(event: e.PeerMoved) -> Notifications:
    text = f"{event.subject} ip {event.announced_host} port {event.address.port} for {event.run_id}"
    return (notification(NOTICE, "+sentinel-address-switch", text),)


def _peer_address_spread(event: e.PeerAddressSpread) -> Notifications:
    if event.count == 0:
        return ()
    text = f"{event.subject} {event.count} additional matching instances"
    return (notification(NOTICE, "+sentinel-address-update", text),)


def _forgotten(event: e.PeerForgotten | e.ReplicaForgotten) -> Notifications:
    return (log_line(NOTICE, f"Forgot {event.subject}: {event.why}"),)


def _role_reported(event: e.RoleReported) -> Notifications:
    """``+`` when the instance reports the role that it should have, else ``-`` (protocol/monitoring.md 5.2)."""
    wanted = "master" if event.subject.kind is Kind.MASTER else "slave"
    sign = "+" if event.role.value == wanted else "-"
    return (notification(VERBOSE, f"{sign}role-change", f"{event.subject} new reported role is {event.role.value}"),)


def _master_switched(event: e.MasterSwitched) -> Notifications:
    """Each replica is published again, with the new master (protocol/failover.md 4)."""
    told = [] if event.by is None else [_of_another(WARNING, "+config-update-from", event.by)]
    name, old, new = event.subject.name, event.old, event.new
    text = f"{name} {event.announced_old_host} {old.port} {event.announced_new_host} {new.port}"
    told.append(notification(WARNING, "+switch-master", text))
    told += [_of_another(NOTICE, "+slave", subject) for subject in event.replica_subjects]
    return tuple(told)


def _epoch_adopted(event: e.ConfigEpochAdopted) -> Notifications:
    if event.by is not None:
        return (log_line(NOTICE, f"{event.subject} stays the master in epoch {event.epoch}, reported by {event.by}"),)
    if event.freed is None:
        return ()
    text = f"{event.freed} has a stuck failover whose new master is down. Epoch {event.epoch} supersedes it"
    return (log_line(WARNING, text),)


def _of_another(level: Level, channel: str, subject: Subject) -> Notification:
    """About an instance that is not the subject of the event."""
    return replace(notification(level, channel, str(subject)), about=subject)


# ---------------------------------------------------------------- rows: election and failover


def _failover_started(event: e.FailoverStarted) -> Notifications:
    told = notification(WARNING, "+try-failover", str(event.subject))
    if event.mode is FailoverMode.AUTOMATIC:
        return (told,)
    if event.order is not None:
        to = "the best replica" if event.order.to is None else event.order.to
        cause = f"because {event.order.drained} was drained" if event.order.drained else "requested"
        text = f"Switchover of '{event.subject.name}' to {to}, {cause} {event.order.origin}"
        return (log_line(NOTICE, text), told)
    return (log_line(NOTICE, f"Executing user requested FAILOVER of '{event.subject.name}'"), *_who(event), told)


def _chosen(*rows: tuple[Level, str]) -> _Row:
    def tell(event: e.ReplicaSelected | e.MasterReinstated) -> Notifications:
        told, start = _about_subject(*rows)(event), f"Durable mode: the choice of {event.subject} is"
        if event.doubt:
            return *told, log_line(WARNING, f"{start} guessed. It can lack at most {event.doubt}")
        proven = log_line(NOTICE, f"{start} proven. No other server has a confirmed write that it lacks")
        return told if event.doubt is None else (*told, proven)

    return tell


def _failover_aborted(event: e.FailoverAborted) -> Notifications:
    if event.reason is e.Abort.BY_OPERATOR:  # redis-sentinel has no channel for it: RESET and REMOVE have their own
        return (log_line(WARNING, f"Failover of '{event.subject.name}' aborted by SENTINEL RESET or REMOVE"),)
    return (notification(WARNING, f"-failover-abort-{event.reason.value}", str(event.subject)),)


def _fence_set(event: e.FenceSet) -> Notifications:
    if event.repeated:
        return ()
    values = ", ".join(f"{name} {value}" for name, value in event.settings if name != TITLE_SETTING)
    text = f"{'Durable mode' if event.replicas else 'Durable mode is off'}: setting {values} on {event.subject}"
    return (log_line(NOTICE, f"{text}, and adding replicaof to its file" if event.restarts_detached else text),)


def _fence_failed(event: e.FenceFailed) -> Notifications:
    return (log_line(WARNING, f"Durable mode: CONFIG failed on {event.subject}: {event.error}"),)


def _reconf_timed_out(event: e.ReconfTimedOut) -> Notifications:
    late = notification(NOTICE, "-slave-reconf-sent-timeout", str(event.subject))
    return (late, notification(NOTICE, "+slave-reconf-sent", str(event.subject))) if event.repeated else (late,)


def _reconf_sent(event: e.ReconfSent) -> Notifications:
    channel = "+slave-reconf-sent-be" if event.best_effort else "+slave-reconf-sent"
    return (notification(NOTICE, channel, str(event.subject)),)


def _failover_ended(event: e.FailoverEnded) -> Notifications:
    text = str(event.subject)
    end = notification(WARNING, "+failover-end", text)
    return (notification(WARNING, "+failover-end-for-timeout", text), end) if event.timed_out else (end,)


TABLE: Final[dict[type[e.Event], _Row]] = {
    e.SentinelRestored: lambda event: (log_line(NOTICE, f"Sentinel ID is {event.my_id}"),),
    e.MasterMonitored: _master_monitored,
    e.MasterRemoved: _ordered("-monitor"),
    e.MasterReset: _ordered("+reset-master"),
    e.SettingChanged: lambda event: (
        notification(WARNING, "+set", " ".join((str(event.subject), *event.words))),
        *_who(event),
    ),
    e.GlobalsChanged: _changed("SENTINEL CONFIG SET "),
    e.CommandRun: _changed(""),
    e.TimingChanged: _not_published,
    e.CrashPointsSet: _not_published,
    e.FlushOrdered: _not_published,
    e.NameLearnt: _not_published,
    e.DiskFailed: _disk_failed,
    e.DiskRecovered: lambda event: (log_line(NOTICE, "The configuration can be saved again"),),
    e.HostProblemFound: _host_problem_found,
    e.HostProblemOver: _host_problem_over,
    e.StandingOrdersRestored: _not_published,
    e.StandingOrderTaken: _order_taken,
    e.StandingOrderEnded: _order_ended,
    e.StandingOrderExpired: _order_expired,
    e.ReplicaFound: _replica_found,
    e.PeerFound: _about_subject((NOTICE, "+sentinel")),
    e.PeerMoved: _peer_moved,
    e.PeerAddressSpread: _peer_address_spread,
    e.PeerEvicted: _about_subject((NOTICE, "+sentinel-invalid-addr")),
    e.PeerForgotten: _forgotten,
    e.ReplicaForgotten: _forgotten,
    e.ServerRebooted: _about_subject((NOTICE, "+reboot")),
    e.ServerIdentified: _not_published,
    e.HistoryFound: _history_found,
    e.InSyncChanged: _not_published,
    e.HoldersChanged: _not_published,
    e.PersistenceChanged: _not_published,
    e.EmptinessChanged: _not_published,
    e.ProcessesChanged: _not_published,
    e.DataLossAssessed: _data_loss,
    e.RebootOver: _not_published,
    e.RoleReported: _role_reported,
    e.ReplicaConverted: _about_subject((NOTICE, "+convert-to-slave")),
    e.ReplicaRepointed: _about_subject((NOTICE, "+fix-slave-config")),
    e.ReplicaReconnected: _about_subject((NOTICE, "+reconnect-slave")),
    e.MasterSwitched: _master_switched,
    e.ConfigEpochAdopted: _epoch_adopted,
    e.WentDown: _went_down,
    e.CameBack: _about_subject((WARNING, "-sdown")),
    e.AgreedDown: lambda event: (
        notification(WARNING, "+odown", f"{event.subject} #quorum {event.agreed}/{event.quorum}"),
    ),
    e.NoLongerAgreed: _about_subject((WARNING, "-odown")),
    e.FailoverHeld: _failover_held,
    e.FailoverReleased: _about_subject((WARNING, "-failover-held")),
    e.TiltEntered: lambda event: (notification(WARNING, "+tilt", "#tilt mode entered", scripted=False),),
    e.TiltExited: lambda event: (notification(WARNING, "-tilt", "#tilt mode exited", scripted=False),),
    e.EpochRaised: lambda event: (notification(WARNING, "+new-epoch", str(event.epoch)),),
    e.VoteCast: lambda event: (notification(WARNING, "+vote-for-leader", f"{event.candidate} {event.epoch}"),),
    e.FailoverStarted: _failover_started,
    e.VoteSaved: _not_published,
    e.LeaderElected: _about_subject((WARNING, "+elected-leader")),
    e.SelectionBegun: _about_subject((WARNING, "+failover-state-select-slave")),
    e.FailoverAborted: _failover_aborted,
    e.ReplicaSelected: _chosen((WARNING, "+selected-slave"), (NOTICE, "+failover-state-send-slaveof-noone")),
    e.ServerDetached: _about_subject((NOTICE, "+detach")),
    e.PositionsFrozen: _not_published,
    e.MasterReinstated: _chosen((WARNING, "+reinstate-master")),
    e.CopyOrdered: _about_subject((NOTICE, "+attach")),
    e.ServerAttached: _about_subject((NOTICE, "+attach")),
    e.FenceSet: _fence_set,
    e.FenceFailed: _fence_failed,
    e.WritersPaused: _not_published,
    e.HandoverAnnounced: _not_published,
    e.CandidatePrepared: _not_published,
    e.MasterDemoted: _not_published,
    e.PromotionSent: _about_subject((NOTICE, "+failover-state-wait-promotion")),
    e.PromotionSeen: _not_published,  # not on disk yet: PromotionPublished follows
    e.PromotionPublished: lambda event: (notification(WARNING, "+promoted-slave", str(event.replica)),),
    e.ReconfigurationBegun: _about_subject((WARNING, "+failover-state-reconf-slaves")),
    e.ReconfSent: _reconf_sent,
    e.ReconfInProgress: _about_subject((NOTICE, "+slave-reconf-inprog")),
    e.ReconfDone: _about_subject((NOTICE, "+slave-reconf-done")),
    e.ReconfTimedOut: _reconf_timed_out,
    e.FailoverEnded: _failover_ended,
}
