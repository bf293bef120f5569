"""The public API of a running sentinel."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any, TypedDict, Unpack, cast, overload

import trio
from msgspec.structs import replace

from trio_sentinel.adapters import disk
from trio_sentinel.arguments import (
    AddressLike,
    Seconds,
    address_text,
    checked,
    to_address,
    to_compared_address,
    to_host,
)
from trio_sentinel.errors import CommandRefused, FailoverFailed
from trio_sentinel.library.config import StrPath
from trio_sentinel.library.subscriptions import AddressValue, EventKind, event_filter
from trio_sentinel.library.text import to_ms
from trio_sentinel.model import events, views
from trio_sentinel.model.conversion import convert
from trio_sentinel.model.effects import Answer
from trio_sentinel.model.events import Event
from trio_sentinel.model.inputs import (
    FailoverAsked,
    FlushAsked,
    GlobalsSetAsked,
    MonitorAsked,
    RemoveAsked,
    ResetAsked,
    SetAsked,
    SettingValue,
)
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address, Origin, is_ip
from trio_sentinel.model.views import MasterView, PeerView, QuorumView, ReplicaView
from trio_sentinel.reports.history import HistoryReport, JournalEntry
from trio_sentinel.reports.rescue import plan_of_rescue
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.reports.status import StatusReport
from trio_sentinel.reports.switchover import SwitchoverReport, plan_of, report_of_move
from trio_sentinel.running import Running
from trio_sentinel.runtime.publisher import EventStream
from trio_sentinel.wire import requests
from trio_sentinel.wire.global_options import GlobalValue
from trio_sentinel.wire.master_options import OPTIONS
from trio_sentinel.wire.operator import commands
from trio_sentinel.wire.operator.declaration import OperatorCommand
from trio_sentinel.wire.operator.members import server_of
from trio_sentinel.wire.operator.value_types import drain_of
from trio_sentinel.wire.resp import encode

SPREAD_S = 3.0
"""How long `pause` waits for the other sentinels. Stock sentinels never acknowledge an override."""
LOOK_AGAIN_S = 0.05
"""The polling interval of `wait_ready`, since not everything it depends on produces an event."""
DRAIN_AGAIN_MS = 60_000
"""A drain request is renewed at this interval, so that it does not keep waiting for a caller that has gone."""


class MasterChanges(TypedDict, total=False):
    """The arguments of `Sentinel.set`; see `Monitor`. None removes a script, user or password."""

    quorum: int
    down_after: Seconds
    failover_timeout: Seconds
    parallel_syncs: int
    reboot_down_after: Seconds
    notification_script: StrPath | None
    client_reconfig_script: StrPath | None
    auth_user: str | None
    auth_pass: str | None
    rename_command: tuple[str, str]
    """A command and its name on the servers."""


class GlobalChanges(TypedDict, total=False):
    """The arguments of `Sentinel.configure`; see `SentinelConfig`. None clears a string."""

    resolve_hostnames: bool
    announce_hostnames: bool
    announce_ip: str | None
    announce_port: int
    sentinel_user: str | None
    sentinel_pass: str | None
    loglevel: str


class Sentinel:
    """A running sentinel, from `open_sentinel`.

    Results are read-only snapshots. Queries and waits raise KeyError for an unknown or removed master. Commands return
    once the change is on disk, or raise CommandRefused. After the block ends, the last state is still readable; all
    other calls, including pending ones, raise `trio.ClosedResourceError`.
    """

    def __init__(self, running: Running) -> None:
        self._running = running

    # ------------------------------------------------------------ reading

    @property
    def id(self) -> str:
        """The 40-character hexadecimal ID, stable across restarts."""
        return self._running.id

    @property
    def ports(self) -> tuple[int, ...]:
        """The listening TCP ports, plaintext first."""
        return self._running.ports

    @property
    def http_port(self) -> int | None:
        """The HTTP port; None without `Http`."""
        return self._running.http_port

    @property
    def masters(self) -> Mapping[str, MasterView]:
        """The masters by name."""
        return self._running.masters

    @property
    def settings(self) -> GlobalSettings:
        """The global settings (``SENTINEL CONFIG GET``)."""
        return self._running.bridge.state.settings

    @checked
    def replicas(self, name: str) -> tuple[ReplicaView, ...]:
        """The replicas of a master."""
        bridge = self._running.bridge
        return views.replicas(bridge.state, bridge.observations, bridge.state.masters[name], bridge.now_ms())

    @checked
    def peers(self, name: str) -> tuple[PeerView, ...]:
        """The other sentinels of a master."""
        bridge = self._running.bridge
        return views.peers(bridge.state, bridge.observations, bridge.state.masters[name], bridge.now_ms())

    @checked
    def quorum(self, name: str) -> QuorumView:
        """Whether enough sentinels are up for a failover (``SENTINEL CKQUORUM``)."""
        bridge = self._running.bridge
        return views.ckquorum(bridge.state, bridge.state.masters[name], bridge.observations)

    @checked
    def status(self, name: str | None = None) -> StatusReport:
        """The status of one or all masters, including anything that would block a failover."""
        return self._running.status(name)

    @checked
    async def history(self, name: str | None = None, *, after: int | None = None, limit: int = 100) -> HistoryReport:
        """The last `limit` failovers and journal entries of one or all masters, across restarts. With `after`, the
        first entries with a greater ID."""
        if limit < 0:
            raise ValueError(f"limit must be 0 or more, not {limit}")
        return await self._running.journal.history(name, after=after, limit=limit)

    # ------------------------------------------------------------ waiting

    @checked
    def address(self, name: str) -> AddressValue:
        """The master's address as a trio-util `AsyncValue`. It changes once a promotion is on disk::

            address = sentinel.address("orders")
            await address.wait_value(lambda now: now != old)

        If the master is removed or the sentinel stops, it keeps its last value. If a predicate raises an exception, the
        task that waits gets it.
        """
        value: AddressValue = self._running.addresses.setdefault(name, AddressValue(self._running.address(name)))
        return value

    @overload
    def events(self) -> EventStream[Event]: ...
    @overload
    def events[A: Event](self, first: type[A], /) -> EventStream[A]: ...
    @overload
    def events[A: Event, B: Event](self, first: type[A], second: type[B], /) -> EventStream[A | B]: ...
    @overload
    def events[A: Event, B: Event, C: Event](
        self, first: type[A], second: type[B], third: type[C], /
    ) -> EventStream[A | B | C]: ...
    @overload
    def events(self, *kinds: EventKind | Iterable[EventKind]) -> EventStream[Event]: ...
    def events(self, *kinds: type[Any] | str | Iterable[EventKind]) -> EventStream[Any]:
        """Subscribe to all events, or to some. A kind is a class of `trio_sentinel.events`, its name, or a Pub/Sub
        channel or pattern such as ``"+switch-master"``. The stream always yields event objects::

            async with sentinel.events(events.MasterSwitched) as switches:
                async for switch in switches: ...

        The stream ends with the sentinel. A reader that falls more than 1024 events behind gets those, and then
        EventReaderTooSlow.
        """
        return self._running.publisher.open_stream(wants=event_filter(kinds) if kinds else None)

    @checked
    async def wait_entries(self, after: int | None = None) -> tuple[JournalEntry, ...]:
        """Wait for journal entries with an ID above `after`, by default new ones."""
        return await self._running.until_over(lambda: self._running.journal.wait_entries(after))

    @checked
    async def wait_ready(self, name: str | None = None) -> None:
        """Wait until a failover of one or all masters would work. There is no timeout; `status` shows the blockers."""
        while True:
            self._running.must_run()
            if all(master.failover.possible for master in self.status(name).masters):
                return
            await self._running.until_over(partial(trio.sleep, LOOK_AGAIN_S))

    @checked
    async def wait_master(self, name: str, *, other_than: AddressLike | None = None) -> Address:
        """Wait until the master's address differs from `other_than`, and return it."""
        given = to_compared_address("other_than", other_than)
        old = [] if given is None else await self._aliases(given)
        await trio.lowlevel.checkpoint()
        while True:
            self._running.must_run()
            address = self._running.address(name)
            if not any(self._is_master(name, address, one) for one in old):
                return address
            await self._running.wait_change()

    async def _aliases(self, given: Address) -> list[Address]:
        """The sentinel has resolved only the host names that it uses itself."""
        is_unknown = self.settings.resolve_hostnames and given.host and not self._running.bridge.state.ip(given.host)
        ip = await self._running.resolve(given.host) if is_unknown else None
        return [given] if ip is None else [given, Address(ip, given.port)]

    def _is_master(self, name: str, master: Address, given: Address) -> bool:
        """An application may know the master by its host name, by its IP address, or by its relay."""
        state = self._running.bridge.state
        if given.port not in (master.port, state.extras.relay.port_of(name, master)):
            return False
        if state.same_host(master.host, given.host):
            return True
        if not state.ip(given.host) and not state.settings.resolve_hostnames:
            raise ValueError(f"other_than must have an IP address, not {given.host!r}, since resolve_hostnames is off")
        return False

    async def wait_shutdown(self) -> None:
        """Wait for a client's SHUTDOWN, which is accepted only during this call."""
        await self._running.until_over(self._running.wait_shutdown)

    # ------------------------------------------------------------ changing

    @checked
    async def failover(self, name: str, *, coordinated: bool = False, wait: bool = False) -> None:
        """Force a failover (``SENTINEL FAILOVER``).

        Args:
            coordinated: perform a switchover, without data loss. Requires Redis 6.2 or Valkey.
            wait: wait until the other replicas are reconfigured.

        Raises:
            CommandRefused: it cannot start.
            FailoverFailed: it was aborted, and the master is unchanged.
        """
        ask = partial(self._running.ask, lambda number: FailoverAsked(number, name, coordinated))
        if not wait:
            await ask()
            return
        ends = (events.FailoverStarted, events.FailoverAborted, events.MasterSwitched)
        gone = (events.MasterReset, events.MasterRemoved)
        async with self._running.publisher.open_stream(wants=event_filter((ends, gone))) as stream:
            await ask()
            begun = False
            async for event in stream:
                if event.subject.master != name:
                    continue
                match event:
                    case events.FailoverStarted():
                        begun = True  # what came before belongs to an earlier one
                    case events.MasterSwitched() if begun:
                        return
                    case events.FailoverAborted() if begun:
                        raise FailoverFailed(f"the failover of {name} was aborted: {event.reason.value}")
                    case events.MasterReset() | events.MasterRemoved() if begun:
                        raise FailoverFailed(f"the failover of {name} was aborted because the master was reset")
        raise trio.ClosedResourceError("this sentinel has been stopped")

    @checked
    async def switchover(
        self,
        name: str,
        *,
        to: AddressLike | None = None,
        zone: str | None = None,
        within: Seconds = 10.0,
        reason: str = "",
        force: bool = False,
    ) -> SwitchoverReport:
        """Promote a replica without data loss, and wait for the result (``SENTINEL SWITCHOVER``).

        Args:
            to: the target; by default the best replica.
            zone: instead of `to`, the zone whose best replica takes over.
            within: abort and roll back after this many seconds.
            reason: shown in the history and in notifications.
            force: proceed even if the replica lags, or differs from the master in a way that can lose data.

        Raises:
            CommandRefused: it cannot start; `plan_switchover` lists all reasons.
            FailoverFailed: it was aborted. The master is unchanged unless the message names another.
        """
        timeout_ms, to = _ms("within", within), _target(to)
        return await self._promote(
            commands.SWITCHOVER, name=name, to=to, zone=zone, timeout_ms=timeout_ms, reason=reason, force=force
        )

    async def _run(self, command: OperatorCommand, **values: Any) -> tuple[Any, Answer]:
        """Check the values as RESP does, and feed the request; that request, and its answer."""
        assert command.action is not None
        self._running.must_run()
        valid, bridge = command.check(**values), self._running.bridge
        asked = command.action.request(bridge.state, valid, Origin(reason=valid["reason"]), bridge.wall_ms())
        return asked, await self._running.ask(lambda number: replace(asked, request=number))

    async def _promote(self, command: OperatorCommand, **values: Any) -> SwitchoverReport:
        try:
            asked, answer = await self._run(command, **values)
        except CommandRefused as refused:
            if refused.code == "GIVENUP":
                raise FailoverFailed(refused.text) from None
            raise
        assert answer.moved is not None
        return report_of_move(asked.name, answer.moved)

    @checked
    def plan_switchover(self, name: str, *, to: AddressLike | None = None, zone: str | None = None) -> SwitchoverReport:
        """A dry run of `switchover`."""
        bridge, valid = self._running.bridge, commands.SWITCHOVER.check(to=_target(to), zone=zone)
        master = bridge.state.masters[name]
        target = server_of(bridge.state, master, valid["to"])
        return plan_of(bridge.state, bridge.observations, master, bridge.now_ms(), target, valid["zone"])

    @checked
    async def rescue(self, name: str, *, reason: str = "", fenced: bool = False) -> SwitchoverReport:
        """Promote the best replica even if none is eligible (``SENTINEL RESCUE``). This can lose data. `fenced` asserts
        that the members which are down stay off, so no majority is needed. Raises the same errors as `switchover`."""
        return await self._promote(commands.RESCUE, name=name, reason=reason, fenced=fenced)

    @checked
    def plan_rescue(self, name: str, *, fenced: bool = False) -> SwitchoverReport:
        """A dry run of `rescue`, including what would be lost."""
        bridge = self._running.bridge
        master = bridge.state.masters[name]
        return plan_of_rescue(bridge.state, bridge.observations, master, bridge.now_ms(), fenced=fenced)

    @checked
    async def pause(self, name: str | None, seconds: Seconds, *, reason: str = "") -> OrderReport | None:
        """Pause automatic failover of one master, or all if `name` is None. Returns the pause once all live sentinels
        have it, or after three seconds; None if it has already ended. A longer active pause is kept and returned. In a
        minority partition, this and the other operator commands raise CommandRefused (``NOQUORUM``)."""
        return await self._set_override(commands.PAUSE, name=name, length_ms=_ms("seconds", seconds), reason=reason)

    @checked
    async def resume(self, name: str | None, *, reason: str = "") -> None:
        """End a pause."""
        await self._run(commands.RESUME, name=name, reason=reason)

    @checked
    async def forget(
        self, name: str, member: AddressLike, *, reason: str = "", fenced: bool = False
    ) -> OrderReport | None:
        """Make all sentinels forget a replica or sentinel that is down, given as ``host:port`` or sentinel ID. Returns
        like `pause`; None if another sentinel still reaches it. `fenced` asserts that the member cannot act, so no
        majority is needed."""
        member = address_text("member", member)
        return await self._set_override(commands.FORGET, name=name, member=member, reason=reason, fenced=fenced)

    async def drain(self, machine: AddressLike, *, reason: str = "") -> None:
        """Move all masters off a host or ``host:port``, and return when it is safe to stop. Nothing there is promoted
        until it restarts or `end_drain` is called. There is no timeout; `OrderReport.awaits` shows the blockers."""
        machine = address_text("machine", machine)
        while True:
            try:
                await self._run(commands.DRAIN, machine=machine, reason=reason, timeout_ms=DRAIN_AGAIN_MS)
                return
            except CommandRefused as refused:
                if refused.code != "GIVENUP" or str(drain_of(machine)) not in [o.order for o in self.standing_orders]:
                    raise

    async def end_drain(self, machine: AddressLike, *, reason: str = "") -> None:
        """End a drain."""
        await self._run(commands.RETURN, machine=address_text("machine", machine), reason=reason)

    @property
    def standing_orders(self) -> tuple[OrderReport, ...]:
        """The active overrides, such as pauses and drains."""
        return self._running.standing_orders()

    async def _set_override(self, command: OperatorCommand, **values: Any) -> OrderReport | None:
        """The override, once all sentinels that are up know it, or have had enough time."""
        asked, _ = await self._run(command, **values)
        text = str(asked.what)
        with trio.move_on_after(SPREAD_S):
            while any(one.order == text and not one.is_known for one in self.standing_orders):
                await self._running.until_over(partial(trio.sleep, LOOK_AGAIN_S))
        return next((one for one in self.standing_orders if one.order == text), None)

    async def monitor(self, name: str, host: str, port: int, quorum: int) -> None:
        """Start monitoring a master (``SENTINEL MONITOR``)."""
        requests.check_text("name", name)
        requests.check_text("host", host := to_host("host", host))
        requests.check_number("port", port)
        requests.check_number("quorum", quorum)
        requests.refuse_control((name, host), 2, "MONITOR")
        requests.checked_quorum(quorum)
        requests.checked_host(
            is_ip(host) or (self.settings.resolve_hostnames and bool(await self._running.resolve(host)))
        )
        requests.checked_port(port)
        await self._running.ask(lambda number: MonitorAsked(number, name, Address(host, port), quorum))

    @checked
    async def remove(self, name: str) -> None:
        """Stop monitoring a master (``SENTINEL REMOVE``)."""
        await self._running.ask(lambda number: RemoveAsked(number, name))

    @checked
    async def reset(self, name: str) -> None:
        """Forget and rediscover a master's replicas and sentinels (``SENTINEL RESET``)."""
        if name not in self.masters:
            raise requests.refuse(requests.NO_SUCH_MASTER)
        await self._running.ask(lambda number: ResetAsked(number, (name,)))

    async def set(self, name: str, *old: str, **settings: Unpack[MasterChanges]) -> None:
        """Change a master's settings atomically (``SENTINEL SET``): ``set("orders", quorum=3, down_after=5.0)``.
        `deny_scripts_reconfig` does not apply. `old` is deprecated."""
        name = convert("name", name, str)
        scripts = requests.ScriptRules(locked=False, is_executable=disk.is_executable)
        if old:
            from trio_sentinel import deprecated

            argv = tuple(map(encode, deprecated.setting(name, _words(old))))
            await self._running.ask(requests.settings_change(argv, scripts))
            return
        options = requests.settings_of(_in_ms(settings), scripts)
        await self._running.ask(lambda number: SetAsked(number, name, options))

    async def configure(self, *old: str, **settings: Unpack[GlobalChanges]) -> None:
        """Change global settings (``SENTINEL CONFIG SET``): ``configure(announce_port=7000)``. `old` is deprecated."""
        change = requests.globals_of(cast("dict[str, GlobalValue]", settings), self.settings)
        if old:
            from trio_sentinel import deprecated

            change = requests.globals_change(tuple(map(encode, deprecated.global_setting(_words(old)))), self.settings)
        if change.loglevel is not None:
            self._running.port.set_loglevel(change.loglevel)
        await self._running.ask(lambda number: GlobalsSetAsked(number, change.settings))

    async def flush(self) -> None:
        """Rewrite the saved state (``SENTINEL FLUSHCONFIG``)."""
        await self._running.ask(FlushAsked)

    async def reload_certificates(self) -> bool:
        """Reload the TLS files for new connections. Returns False without TLS, or if the files are invalid; the error
        is then logged and the old ones stay in use."""
        certificates = self._running.certificates
        return certificates is not None and await certificates.reload()


def _old_field(event: object, name: str) -> Any:
    """Fields of events that have another name now."""
    from trio_sentinel import deprecated

    return deprecated.event_field(event, name)


for _kind in (
    events.MasterMonitored,
    events.PeerMoved,
    events.MasterSwitched,
    events.FailoverStarted,
    events.FailoverAborted,
    events.ReplicaSelected,
):
    setattr(_kind, "__getattr__", _old_field)  # noqa: B010 - type checkers must not learn of it


def _target(to: AddressLike | None) -> Address | None:
    """Port 0 stands for the only server on a host."""
    return None if to is None else to_address("to", to, default_port=0)


def _words(old: tuple[Any, ...]) -> tuple[str, ...]:
    if not all(isinstance(word, str) for word in old):
        raise TypeError("settings must be keyword arguments, as in quorum=3; pass a dict as **settings")
    return old


def _ms(name: str, seconds: Seconds) -> int:
    try:
        return to_ms(seconds)
    except (TypeError, ValueError) as error:
        raise type(error)(f"{name} {error}") from None


def _in_ms(settings: MasterChanges) -> dict[str, SettingValue]:
    """The settings with the names and the unit of the model."""
    found: dict[str, SettingValue] = {}
    for name, value in cast("dict[str, Any]", settings).items():
        if any(option.is_time and option.keyword == name for option in OPTIONS.values()):
            found[f"{name}_ms"] = _ms(name, value)
        elif name == "rename_command":
            found[name] = convert(name, value, tuple[str, str])
        else:
            found[name] = os.fspath(value) if isinstance(value, os.PathLike) else value
    return found
