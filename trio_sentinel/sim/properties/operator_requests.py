"""After +OK to an operator, the change is in the file that the worst power failure leaves. It is still there after
every restart, until another request of an operator changes it (protocol/failover.md 7, defects Q3, Q16).

This holds for SET (numbers), MONITOR, REMOVE, RESET and CONFIG SET. SIMULATE-FAILURE and DEBUG are in memory only, and
FAILOVER is checked as a vote (property 4). A request that could not be saved gets an error. Then either value is
allowed, the old one and the new one.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, TypeAlias

from attrs import Factory, define

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.sim.properties.broken import abstain, require

Key: TypeAlias = tuple[str, str]
"""A master and a field of its settings. An empty field: whether the master is watched; an empty name: CONFIG SET."""

GLOBALS: Final[Key] = ("", "")
NUMBERS: Final = frozenset({"quorum", "down_after_ms", "failover_timeout_ms", "parallel_syncs"})
OPERATOR_REQUESTS: Final = frozenset({i.SetAsked, i.MonitorAsked, i.RemoveAsked, i.ResetAsked, i.GlobalsSetAsked})


@define(eq=False)
class Found:
    """What a sentinel has found about one master since its RESET."""

    replicas: set[Address] = Factory(set)
    peers: set[RunId] = Factory(set)
    keeps_peers: bool = False
    """Where sentinels authenticate, RESET keeps them."""


@define(eq=False)
class OperatorRequests:
    """The requests of operators that one process has accepted and not answered yet."""

    open: dict[int, Any] = Factory(dict)
    """By number, in the order in which they were applied."""
    since_reset: dict[str, Found] = Factory(dict)

    def decided(self, acknowledged: dict[Key, Any], request: Any) -> None:
        """A request was applied. It replaces earlier promises."""
        self.open[request.request] = request
        for key in _overridden(acknowledged, request):
            acknowledged.pop(key, None)
        if type(request) is i.ResetAsked:
            self.since_reset |= {name: Found() for name in request.names}

    def note(self, event: e.Event) -> None:
        """Remember what was found again after a RESET, because that may be in the file."""
        subject = getattr(event, "subject", None)
        if subject is None or (found := self.since_reset.get(subject.master)) is None:
            return
        match event:
            case e.ReplicaFound():
                found.replicas.add(event.address)
            case e.MasterReset():
                found.keeps_peers = found.keeps_peers or event.keeps_peers
                found.replicas.update(event.kept_replicas)
            case e.PeerFound():
                found.peers.add(event.run_id)
            case e.PromotionSeen() | e.MasterSwitched() | e.MasterRemoved():
                del self.since_reset[subject.master]

    def answered(self, who: str, acknowledged: dict[Key, Any], kept: Snapshot, answer: fx.Answer) -> None:
        """A request is answered. Later requests that are not answered yet may have changed the same settings."""
        request = self.open.pop(answer.request, None)
        if request is None or answer.error is not None:
            return
        later = {key for other in self.open.values() for key in _overridden(dict(_promised(request)), other)}
        for key, value in _promised(request):
            if key not in later:
                text = f"{who} replies OK to {request!r} before it is on disk: {key}"
                require(_is_in(kept, key, value), "durable", text)
                acknowledged[key] = value
        if type(request) is i.ResetAsked:
            self._is_reset(who, kept, request)

    def _is_reset(self, who: str, kept: Snapshot, request: i.ResetAsked) -> None:
        for name in request.names:
            line, found = line_of(kept, name), self.since_reset.pop(name, None)
            if line is None or found is None or any(_concerns(other, name) for other in self.open.values()):
                abstain("durable", "something else has changed the master since the RESET")
                continue
            peers = {run_id for run_id, _ in line.peers}
            forgotten = set(line.replicas) <= found.replicas and (found.keeps_peers or peers <= found.peers)
            require(forgotten, "durable", f"{who} replies OK to a RESET of {name} before it is on disk")


def restarted(who: str, acknowledged: dict[Key, Any], disk: Snapshot) -> None:
    """A process starts. Its file must have everything that operators were promised."""
    for key, value in acknowledged.items():
        require(
            _is_in(disk, key, value), "durable", f"{who} restarted without {key} = {value}, which it had acknowledged"
        )


def _promised(request: Any) -> Iterator[tuple[Key, Any]]:
    match request:
        case i.SetAsked():
            values = {option.field: option.value for option in request.options}
            yield from (((request.name, field), value) for field, value in values.items() if field in NUMBERS)
        case i.MonitorAsked():
            yield (request.name, ""), True
            yield (request.name, "quorum"), request.quorum
        case i.RemoveAsked():
            yield (request.name, ""), False
        case i.GlobalsSetAsked():
            yield GLOBALS, request.settings
        case _:
            pass


def _overridden(keys: dict[Key, Any], request: Any) -> list[Key]:
    """Those of `keys` that the `request` changes."""
    if isinstance(request, i.MonitorAsked | i.RemoveAsked):
        return [key for key in keys if key[0] == request.name]
    return [key for key, _ in _promised(request) if key in keys]


def _concerns(request: Any, name: str) -> bool:
    return name in request.names if type(request) is i.ResetAsked else getattr(request, "name", None) == name


def line_of(disk: Snapshot, name: str) -> MasterSnapshot | None:
    """The master `name` in a file."""
    return next((known for known in disk.masters if known.name == name), None)


def _is_in(disk: Snapshot, key: Key, value: Any) -> bool:
    name, field = key
    if key == GLOBALS:
        return bool(disk.settings == value)
    line = line_of(disk, name)
    if field == "":
        return bool((line is not None) == value)
    return line is not None and bool(getattr(line.settings, field) == value)
