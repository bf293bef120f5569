"""Explains the events that sentinels publish to a reader who sees them for the first time."""

from __future__ import annotations

import enum
from collections.abc import Callable

from attrs import define, frozen


class Importance(enum.Enum):
    """How important an event is for understanding a failover."""

    MINOR = "minor"
    NORMAL = "normal"
    MAJOR = "major"


@frozen(kw_only=True)
class PublishedEvent:
    """One event that one sentinel published."""

    at: float
    """When it was received, on the clock of ``time.monotonic``."""
    sentinel: str
    channel: str
    payload: str


@frozen
class EventText:
    """The text for an event."""

    text: str
    importance: Importance


@define
class EventDescriber:
    """Finds the text for events. It remembers which sentinels mark the master as down, to compare them with the
    quorum."""

    servers: dict[int, str]
    """Names of the servers by port."""
    sentinels: dict[str, str]
    """Names of the sentinels by run id."""
    quorum: int
    suspects: set[str]
    """The sentinels that mark the master as down."""

    def describe(self, event: PublishedEvent) -> EventText:
        """The text for `event`. Unknown events are shown as they are."""
        words = event.payload.split()
        try:
            return EVENT_TEXTS[event.channel](self, event.sentinel, words)
        except KeyError, IndexError, ValueError:
            return EventText(event.payload, Importance.MINOR)

    def instance(self, words: list[str]) -> str:
        """The name of the instance that an event is about. Its third and fourth word are the address."""
        if words[0] == "sentinel":
            return self.sentinels.get(words[1], words[1][:8])
        return self.server(words[3])

    def server(self, port: str) -> str:
        """The name of the server on `port`."""
        return self.servers.get(int(port), f"the server on port {port}")


def _sdown(describer: EventDescriber, sentinel: str, words: list[str]) -> EventText:
    if words[0] != "master":
        return EventText(f"marks {describer.instance(words)} as down", Importance.NORMAL)
    describer.suspects.add(sentinel)
    count = f"{len(describer.suspects)} of {describer.quorum} needed"
    if len(describer.suspects) > describer.quorum:
        count = "quorum already met"
    return EventText(f"marks the master as down ({count})", Importance.MAJOR)


def _back(describer: EventDescriber, sentinel: str, words: list[str]) -> EventText:
    if words[0] == "master":
        describer.suspects.discard(sentinel)
    return EventText(f"marks {describer.instance(words)} as up again", Importance.NORMAL)


def _odown(describer: EventDescriber, sentinel: str, words: list[str]) -> EventText:
    have, _, need = words[-1].partition("/")
    return EventText(f"quorum reached ({have}/{need}): the master is down", Importance.MAJOR)


def _vote(describer: EventDescriber, sentinel: str, words: list[str]) -> EventText:
    name = describer.sentinels.get(words[0], words[0][:8])
    candidate = "itself" if name == sentinel else name
    return EventText(f"votes for {candidate} in epoch {words[1]}", Importance.MAJOR)


def _switch(describer: EventDescriber, sentinel: str, words: list[str]) -> EventText:
    describer.suspects.discard(sentinel)
    return EventText(f"announces {describer.server(words[4])} as the master", Importance.MAJOR)


def _about(
    text: str, importance: Importance = Importance.NORMAL
) -> Callable[[EventDescriber, str, list[str]], EventText]:
    """A text that contains only the name of the instance."""

    def describe(describer: EventDescriber, sentinel: str, words: list[str]) -> EventText:
        return EventText(text.format(describer.instance(words)), importance)

    return describe


def _plain(
    text: str, importance: Importance = Importance.NORMAL
) -> Callable[[EventDescriber, str, list[str]], EventText]:
    """A text that contains only the first word of the payload."""
    return lambda describer, sentinel, words: EventText(text.format(words[0] if words else ""), importance)


EVENT_TEXTS: dict[str, Callable[[EventDescriber, str, list[str]], EventText]] = {
    "+sdown": _sdown,
    "-sdown": _back,
    "+odown": _odown,
    "-odown": _about("lost the quorum that {} is down", Importance.MINOR),
    "+new-epoch": _plain("begins epoch {}", Importance.MINOR),
    "+try-failover": _plain("starts an election"),
    "+vote-for-leader": _vote,
    "+elected-leader": _plain("is elected to lead the failover", Importance.MAJOR),
    "+detach": _about("detaches {} from the old master"),
    "+reconnect-slave": _about("makes {} reconnect to the master"),
    "+attach": _about("attaches {} to the master"),
    "+selected-slave": _about("selects {} for promotion", Importance.MAJOR),
    "+failover-state-select-slave": _plain("compares the replicas", Importance.MINOR),
    "+failover-state-send-slaveof-noone": _about("is about to promote {}", Importance.MINOR),
    "+failover-state-wait-promotion": _about("promotes {}"),
    "+promoted-slave": _about("confirms that {} is now a master", Importance.MAJOR),
    "+failover-state-reconf-slaves": _plain("reconfigures the other replicas", Importance.MINOR),
    "+slave-reconf-sent": _about("points {} to the new master"),
    "+slave-reconf-sent-be": _about("repoints {} (best effort)"),
    "+slave-reconf-inprog": _about("sees {} connect to the new master", Importance.MINOR),
    "+slave-reconf-done": _about("sees {} replicating again"),
    "-slave-reconf-sent-timeout": _about("stops waiting for {}"),
    "+failover-end": _plain("ends the failover"),
    "+failover-end-for-timeout": _plain("ends the failover (timed out)"),
    "+config-update-from": _about("gets the update from {}"),
    "+switch-master": _switch,
    "-failover-abort-not-elected": _plain("aborts: not enough votes", Importance.MAJOR),
    "-failover-abort-no-good-slave": _plain("aborts: no usable replica", Importance.MAJOR),
    "-failover-abort-slave-timeout": _plain("aborts: promotion timeout", Importance.MAJOR),
    "+slave": _about("adds {} to the replicas", Importance.MINOR),
    "+sentinel": _about("discovers {}", Importance.MINOR),
    "+role-change": _about("sees {} in the expected role", Importance.MINOR),
    "-role-change": _about("sees {} in an unexpected role", Importance.MINOR),
    "+convert-to-slave": _about("demotes {} to a replica", Importance.MAJOR),
    "+fix-slave-config": _about("points {} back to the master"),
    "+reboot": _about("notices that {} was restarted"),
    "+tilt": _plain("enters TILT mode: failovers are suspended", Importance.MAJOR),
    "-tilt": _plain("exits TILT mode"),
}
