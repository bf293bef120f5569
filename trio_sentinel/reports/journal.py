"""Events -> entries of the journal: what a sentinel decided, as the log and its subscribers read it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any, Final

from trio_sentinel.model import events as e
from trio_sentinel.model.values import Epoch, Millis, Origin
from trio_sentinel.reports.failovers import STARTED
from trio_sentinel.reports.history import JournalEntry
from trio_sentinel.reports.losses import DATA_LOSS
from trio_sentinel.wire.documents import as_utf8
from trio_sentinel.wire.log_fields import fields_of
from trio_sentinel.wire.notifications import Notification, Notifications

NAMES: Final[dict[type[e.Event], str]] = {
    e.DataLossAssessed: DATA_LOSS,
    e.DiskFailed: "disk-failed",
    e.DiskRecovered: "disk-recovered",
    e.FailoverAborted: "failover-aborted-by-operator",
    e.HostProblemFound: "problem-found",
    e.HostProblemOver: "problem-over",
    e.PeerForgotten: "sentinel-forgotten",
    e.ReplicaForgotten: "replica-forgotten",
    e.SentinelRestored: STARTED,
}
"""What an entry is called when its event has no channel; one that is not here is called as its class, such as
``peer-forgotten``."""
RECHECKED: Final = "servers-rechecked"
DOWN_EVENTS: Final = (STARTED, RECHECKED, "+sdown", "-sdown", "+switch-master", NAMES[e.ReplicaForgotten])
"""The entries that show which servers are marked as down."""


def entry_of(
    event: e.Event, notifications: Notifications, *, number: int, wall_ms: Millis, epoch: Epoch
) -> JournalEntry | None:
    """The entry for `event`, or None when the log says nothing of it. One event has one entry, although it may have
    several `notifications`."""
    if not notifications:
        return None
    told = _most_telling(notifications)
    fields = {name: as_utf8(value) for name, value in fields_of(told, event).items() if name != "event"}
    master = fields.pop("master", None)
    return JournalEntry(
        id=number,
        at=datetime.fromtimestamp(wall_ms / 1000, UTC),
        event=told.channel or NAMES.get(type(event)) or _name(type(event)),
        epoch=epoch,
        master=master,
        text=as_utf8(told.line) + (_who(fields) if isinstance(event, e.Ordered) else ""),
        fields=fields,
    )


def degraded_masters(entries: Iterable[JournalEntry]) -> frozenset[str]:
    """The masters of which a server may be down after these entries. A start removes all marks without an entry, so
    earlier ones count until the new process has had the time to set them again."""
    down: set[tuple[str, object]] = set()
    inherited: set[tuple[str, object]] = set()
    for entry in entries:
        if entry.event == STARTED:
            inherited, down = inherited | down, set()
        elif entry.event == RECHECKED:
            inherited.clear()
        elif entry.master is not None and entry.fields.get("instance_type") != "sentinel":
            server = entry.master, entry.fields.get("name", entry.master)
            if entry.event == "+sdown":
                down.add(server)
            elif entry.event in DOWN_EVENTS:
                down.discard(server)
                inherited.discard(server)
    return frozenset(master for master, _ in down | inherited)


def _who(fields: Mapping[str, Any]) -> str:
    """Who requested it, and the old value. The log has that in a line of its own."""
    was = f" (was {fields['was']})" if "was" in fields else ""
    return f"{was}, requested {Origin(**fields['origin'])}" if "origin" in fields else was


def _name(kind: type[e.Event]) -> str:
    return re.sub(r"(?<!^)(?=[A-Z])", "-", kind.__name__).lower()


def _most_telling(notifications: Notifications) -> Notification:
    """The first that has a channel and is about the subject of the event. Of lines for the log only, the last one says
    what follows."""
    return next((one for one in notifications if one.channel is not None and one.about is None), notifications[-1])
