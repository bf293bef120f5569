"""Event -> the fields of its lines in a JSON log (docs/logs.md).

1. The table names every field: an event may hold passwords, and a renamed attribute must not change the log.
2. Times of the monotonic clock mean nothing to a reader. The log shows how long it is until then.
3. A field without a value is left out.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeAlias

from trio_sentinel.model import events as e
from trio_sentinel.model.records.override_kinds import StandingOrder
from trio_sentinel.model.values import Kind, Origin, Role, Subject
from trio_sentinel.wire.notifications import Notification

LogFields: TypeAlias = dict[str, "str | int | dict[str, str]"]

_INSTANCE_TYPES: Final = {Kind.MASTER: "master", Kind.REPLICA: "replica", Kind.PEER: "sentinel"}
_ROLES: Final = {Role.MASTER: "master", Role.REPLICA: "replica"}


def fields_of(notification: Notification, event: e.Event | None = None) -> LogFields:
    """The fields of one line; `event` is None for a notification that comes from no event (scripts)."""
    fields: dict[str, Any] = {"event": notification.channel}
    if notification.about is not None:
        fields |= _instance(notification.about)
    elif event is not None:
        fields |= FIELDS[type(event)](event)
    return {name: value for name, value in fields.items() if value is not None}


def _instance(subject: Subject) -> dict[str, Any]:
    """The instance that a line is about; `master` is the name under which its group of servers is monitored."""
    return {
        "master": subject.master,
        "instance_type": _INSTANCE_TYPES[subject.kind],
        "name": subject.name,
        "host": subject.host,
        "port": subject.port,
    }


def _about(event: Any, **fields: Any) -> dict[str, Any]:
    """The instance that an event is about, and more fields."""
    return _instance(event.subject) | fields


def _by(event: e.Ordered) -> dict[str, str] | None:
    """Who ordered it, if a client did."""
    return origin(event.origin) if event.origin.address else None


def origin(origin: Origin) -> dict[str, str]:
    """Who sent a request. Empty parts are left out."""
    known = {name: getattr(origin, name) for name in ("user", "name", "address", "reason")}
    return {name: text for name, text in known.items() if text}


def _changed(event: e.GlobalsChanged | e.CommandRun) -> dict[str, Any]:
    return {"detail": event.what, "origin": origin(event.origin)}


def _host_problem(event: e.HostProblemFound | e.HostProblemOver) -> dict[str, Any]:
    return {"problem": event.problem.what.value, "detail": event.problem.detail}


def _override_fields(order: StandingOrder) -> dict[str, Any]:
    about = {} if order.what.master is None else {"master": order.what.master}
    return {**about, "order": str(order.what), "until_ms": order.until_ms, "origin": origin(order.origin)}


def _master_switched(event: e.MasterSwitched) -> dict[str, Any]:
    return {
        "master": event.subject.master,
        "old_host": event.announced_old_host,
        "old_port": event.old.port,
        "new_host": event.announced_new_host,
        "new_port": event.new.port,
        "config_epoch": event.config_epoch,
        "reported_by": None if event.by is None else event.by.name,
    }


def _failover_started(event: e.FailoverStarted) -> dict[str, Any]:
    by = _by(event) if event.order is None else origin(event.order.origin)
    drained = None if event.order is None else event.order.drained or None
    return _about(event, epoch=event.epoch, mode=event.mode.value, origin=by, drained=drained)


def _failover_aborted(event: e.FailoverAborted) -> dict[str, Any]:
    retry_in_ms = None if event.retry_at_ms is None else event.retry_at_ms - event.at_ms
    return _about(event, reason=event.reason.value, why=event.why or None, retry_in_ms=retry_in_ms)


def _replica_selected(event: e.ReplicaSelected) -> dict[str, Any]:
    not_chosen = {str(address): reason for address, reason in event.not_chosen}
    return _about(event, not_chosen=not_chosen or None, lag_bytes=event.lag_bytes, **_certainty(event.doubt))


def _certainty(doubt: str | None) -> dict[str, Any]:
    return {} if doubt is None else {"choice": "guessed" if doubt else "proven", "at_most": doubt or None}


def _data_loss(event: e.DataLossAssessed) -> dict[str, Any]:
    loss = event.loss
    return _about(
        event,
        verdict=loss.verdict,
        confirmed=loss.confirmed,
        suspected=None if loss.suspected else False,
        uses_wait=loss.uses_wait or None,
        summary=loss.summary,
        amount=loss.amount,
        replid=loss.replid,
        config_epoch=loss.epoch,
        lost_bytes=loss.bytes,
        exact=loss.exact,
        lost_commands=loss.commands,
        since_ms_ago=None if loss.since_ms is None else event.at_ms - loss.since_ms,
        until_ms_ago=None if loss.until_ms is None else event.at_ms - loss.until_ms,
        pending=loss.pending,
        salvaged=loss.salvaged or None,
        not_salvaged=loss.not_salvaged or None,
        where=loss.where or None,
    )


FIELDS: Final[dict[type[e.Event], Callable[[Any], dict[str, Any]]]] = {
    e.SentinelRestored: lambda event: {"run_id": event.my_id},
    e.MasterMonitored: lambda event: _about(
        event, quorum=event.snapshot.settings.quorum, origin=_by(event), same_address_as=event.same_address_as
    ),
    e.MasterRemoved: lambda event: _about(event, origin=_by(event)),
    e.MasterReset: lambda event: _about(event, origin=_by(event)),
    e.SettingChanged: lambda event: _about(
        event, option=event.words[0], value=" ".join(event.words[1:]), was=event.before or None, origin=_by(event)
    ),
    e.GlobalsChanged: _changed,
    e.CommandRun: _changed,
    e.DiskFailed: lambda event: {"reason": event.reason},
    e.DiskRecovered: lambda event: {},
    e.HostProblemFound: _host_problem,
    e.HostProblemOver: _host_problem,
    e.StandingOrderTaken: lambda event: _override_fields(event.known.order),
    e.StandingOrderEnded: lambda event: _override_fields(event.known.order),
    e.StandingOrderExpired: lambda event: _override_fields(event.order),
    e.ReplicaFound: _about,
    e.PeerFound: _about,
    e.PeerMoved: lambda event: _about(
        event, run_id=event.run_id, new_host=event.announced_host, new_port=event.address.port
    ),
    e.PeerAddressSpread: lambda event: _about(event, other_masters=event.count),
    e.PeerEvicted: _about,
    e.PeerForgotten: _about,
    e.ReplicaForgotten: _about,
    e.ServerRebooted: lambda event: _about(event, run_id=event.run_id),
    e.HistoryFound: lambda event: _about(event, why=event.warning),
    e.DataLossAssessed: _data_loss,
    e.RoleReported: lambda event: _about(event, reported_role=_ROLES[event.role]),
    e.ReplicaConverted: _about,
    e.ServerDetached: _about,
    e.MasterReinstated: lambda event: _about(event, **_certainty(event.doubt)),
    e.ServerAttached: _about,
    e.CopyOrdered: _about,
    e.FenceSet: _about,
    e.FenceFailed: _about,
    e.ReplicaRepointed: _about,
    e.ReplicaReconnected: _about,
    e.MasterSwitched: _master_switched,
    e.ConfigEpochAdopted: lambda event: _about(
        event, config_epoch=event.epoch, reported_by=None if event.by is None else event.by.name
    ),
    e.WentDown: lambda event: _about(
        event,
        why=event.why or None,
        failing_ms=event.failing_ms,
        never_worked=event.never_worked or None,
        worked_ago_ms=event.worked_ago_ms,
    ),
    e.CameBack: _about,
    e.AgreedDown: lambda event: _about(
        event, sentinels_down=event.agreed, quorum=event.quorum, election_in_ms=event.stand_at_ms - event.at_ms
    ),
    e.NoLongerAgreed: _about,
    e.FailoverHeld: lambda event: _about(event, **_override_fields(event.order)),
    e.FailoverReleased: _about,
    e.TiltEntered: lambda event: {},
    e.TiltExited: lambda event: {},
    e.EpochRaised: lambda event: {"master": event.subject and event.subject.master, "epoch": event.epoch},
    e.VoteCast: lambda event: _about(event, voted_for=event.candidate, epoch=event.epoch),
    e.FailoverStarted: _failover_started,
    e.LeaderElected: lambda event: _about(event, votes=event.votes, voters=event.voters),
    e.SelectionBegun: _about,
    e.FailoverAborted: _failover_aborted,
    e.ReplicaSelected: _replica_selected,
    e.PromotionSent: _about,
    e.PromotionPublished: lambda event: _instance(event.replica),
    e.ReconfigurationBegun: _about,
    e.ReconfSent: _about,
    e.ReconfInProgress: _about,
    e.ReconfDone: _about,
    e.ReconfTimedOut: _about,
    e.FailoverEnded: _about,
}
"""Every event that is logged."""
