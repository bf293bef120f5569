"""A running sentinel, as a program that uses the library has it."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, TypedDict, TypeVar, Unpack, cast, overload

import trio
from msgspec.structs import replace

from trio_sentinel.adapters import disk
from trio_sentinel.errors import CommandRefused, FailoverFailed
from trio_sentinel.library.text import to_ms
from trio_sentinel.model import events, views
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
from trio_sentinel.running import AddressValue, Running
from trio_sentinel.runtime.publisher import EventStream
from trio_sentinel.wire import requests
from trio_sentinel.wire.global_options import GlobalValue
from trio_sentinel.wire.master_options import OPTIONS
from trio_sentinel.wire.operator import commands
from trio_sentinel.wire.operator.declaration import OperatorCommand
from trio_sentinel.wire.operator.value_types import drain_of
from trio_sentinel.wire.resp import encode

SPREAD_S = 3.0
"""How long `pause` waits for the other sentinels. Stock ones never say that they know an order."""
LOOK_AGAIN_S = 0.05
"""How often `wait_ready` looks, because not all that it needs to know comes as an event."""
DRAIN_AGAIN_MS = 60_000
"""The order to drain a machine is renewed after this time, so that nobody waits for a caller who is gone."""

A = TypeVar("A", bound=Event)
B = TypeVar("B", bound=Event)
C = TypeVar("C", bound=Event)


class MasterChanges(TypedDict, total=False):
    """What `Sentinel.set` can change of a master; see `Monitor`. None removes a script, a user name or a password."""

    quorum: int
    down_after: float
    failover_timeout: float
    parallel_syncs: int
    reboot_down_after: float
    notification_script: str | None
    client_reconfig_script: str | None
    auth_user: str | None
    auth_pass: str | None
    rename_command: tuple[str, str]
    """A command, and the name that it has on the servers of this master."""


class GlobalChanges(TypedDict, total=False):
    """What `Sentinel.configure` can change of the whole sentinel; see `SentinelConfig`. None removes a text."""

    resolve_hostnames: bool
    announce_hostnames: bool
    announce_ip: str | None
    announce_port: int
    sentinel_user: str | None
    sentinel_pass: str | None
    loglevel: str


class Sentinel:
    """A running sentinel. `open_sentinel` makes it.

    All that it returns is a value of one moment, and read only. Names of masters that it does not know raise KeyError
    when something is read. What changes something returns once the change is on disk, and raises CommandRefused with
    the error that a client would read. After the end of its block the last state can still be read; everything else
    raises `trio.ClosedResourceError`, also what waited until then.
    """

    def __init__(self, running: Running) -> None:
        self._running = running

    # ------------------------------------------------------------ reading

    @property
    def id(self) -> str:
        """Its identity: 40 hexadecimal characters, the same after a restart."""
        return self._running.id

    @property
    def ports(self) -> tuple[int, ...]:
        """The TCP ports on which it listens: without TLS first."""
        return self._running.ports

    @property
    def http_port(self) -> int | None:
        """The port for browsers, probes and Prometheus; None without `Http`."""
        return self._running.http_port

    @property
    def masters(self) -> Mapping[str, MasterView]:
        """The masters by name, each as it is when it is looked up. ``masters["orders"].address`` is where clients
        write."""
        return self._running.masters

    @property
    def settings(self) -> GlobalSettings:
        """The settings of the whole sentinel, as ``SENTINEL CONFIG GET`` shows them."""
        return self._running.bridge.state.settings

    def replicas(self, name: str) -> tuple[ReplicaView, ...]:
        """The replicas of a master."""
        bridge = self._running.bridge
        return views.replicas(bridge.state, bridge.observations, bridge.state.masters[name], bridge.now_ms())

    def peers(self, name: str) -> tuple[PeerView, ...]:
        """The other sentinels of a master."""
        bridge = self._running.bridge
        return views.peers(bridge.state, bridge.observations, bridge.state.masters[name], bridge.now_ms())

    def quorum(self, name: str) -> QuorumView:
        """Whether the sentinels that are up now suffice to find the master down, and to elect a leader
        (``SENTINEL CKQUORUM``)."""
        bridge = self._running.bridge
        return views.ckquorum(bridge.state, bridge.state.masters[name], bridge.observations)

    def status(self, name: str | None = None) -> StatusReport:
        """All that it knows of each master, or of one, and whether a failover would work now, with the reasons if not.
        It takes some 0.1 ms for each master."""
        return self._running.status(name)

    async def history(self, name: str | None = None, *, after: int | None = None, limit: int = 100) -> HistoryReport:
        """What it decided, also before this start, of one master or of all: the last `limit` failovers and the last
        `limit` entries of its journal. With `after`, the first entries with a greater id."""
        return await self._running.journal.history(name, after=after, limit=limit)

    # ------------------------------------------------------------ waiting

    def address(self, name: str) -> AddressValue:
        """Where clients of a master write, as an `AsyncValue` of trio-util, which changes in a failover as soon as the
        promotion is on disk. It can be read, waited for, iterated and transformed:

            address = sentinel.address("orders")
            address.value
            await address.wait_value(lambda now: now != old)
            async for now in address.eventual_values(): ...
            with address.open_transform(lambda now: now.host) as host: ...

        When the master is removed or the sentinel ends, it only stays as it is; `wait_master` raises an error then.
        """
        return self._running.address_value(name)

    @overload
    def events(self) -> EventStream[Event]: ...
    @overload
    def events(self, first: type[A], /) -> EventStream[A]: ...
    @overload
    def events(self, first: type[A], second: type[B], /) -> EventStream[A | B]: ...
    @overload
    def events(self, first: type[A], second: type[B], third: type[C], /) -> EventStream[A | B | C]: ...
    @overload
    def events(self, *kinds: type[Event]) -> EventStream[Event]: ...
    def events(self, *kinds: type[Any]) -> EventStream[Any]:
        """The events from this call on; with classes of `trio_sentinel.events`, only those.

            async with sentinel.events(events.MasterSwitched) as switches:
                async for switch in switches: ...

        It ends with the sentinel. Nothing waits for a slow reader: one that is more than 1024 events behind still gets
        those, then EventReaderTooSlow is raised.
        """
        return self._running.publisher.open_stream(kinds=kinds)

    async def wait_entries(self, after: int | None = None) -> tuple[JournalEntry, ...]:
        """Wait until the journal has entries with an id above `after`, and return the first of them; without `after`,
        the next that comes. To follow the journal, call it again with the last id."""
        return await self._running.until_over(lambda: self._running.journal.wait_entries(after))

    async def wait_ready(self, name: str | None = None) -> None:
        """Wait until a failover of the master `name`, or of each master, would work: a replica can be promoted, and
        enough other sentinels are there. It has no limit of its own: put it into `trio.fail_after`, and when the time
        is over, `status` says what is missing.

        Raises:
            KeyError: there is no such master, or it was removed meanwhile.
        """
        while True:
            self._running.must_run()
            if all(master.failover.possible for master in self.status(name).masters):
                return
            await self._running.until_over(partial(trio.sleep, LOOK_AGAIN_S))

    async def wait_master(self, name: str, *, other_than: Address | None = None) -> Address:
        """Wait until clients of the master write to another address than `other_than`, and return it; without
        `other_than` at once. In a failover that is as soon as the promotion is on disk.

            address = sentinel.masters["orders"].address
            while True:
                address = await sentinel.wait_master("orders", other_than=address)

        Raises:
            KeyError: there is no such master, or it was removed meanwhile.
        """
        await trio.lowlevel.checkpoint()
        while True:
            self._running.must_run()
            address = self._running.address(name)
            if address != other_than:
                return address
            await self._running.wait_change()

    async def wait_shutdown(self) -> None:
        """Wait until a client sends SHUTDOWN. Only while somebody waits here is the command accepted; leaving the block
        of `open_sentinel` is what stops the sentinel."""
        await self._running.until_over(self._running.wait_shutdown)

    # ------------------------------------------------------------ changing

    async def failover(self, name: str, *, coordinated: bool = False, wait: bool = False) -> None:
        """Promote a replica although the master is well (``SENTINEL FAILOVER``).

        Args:
            coordinated: the master itself hands over, and no write is lost. It needs Redis 6.2 or Valkey.
            wait: return when it is over, and the other replicas follow the new master, and not as soon as it has begun.
                `wait_master` returns earlier, when clients can write again.

        Raises:
            CommandRefused: it cannot begin.
            FailoverFailed: it has begun and was given up. The old master is still the master.
        """
        ask = partial(self._running.ask, lambda number: FailoverAsked(number, name, coordinated))
        if not wait:
            await ask()
            return
        ends = (events.FailoverStarted, events.FailoverAborted, events.MasterSwitched)
        gone = (events.MasterReset, events.MasterRemoved)
        async with self._running.publisher.open_stream(kinds=(*ends, *gone)) as stream:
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
                        raise FailoverFailed(f"the failover of {name} was given up: {event.reason.value}")
                    case events.MasterReset() | events.MasterRemoved() if begun:
                        raise FailoverFailed(f"the failover of {name} was given up, because the master was reset")
        raise trio.ClosedResourceError("this sentinel has been stopped")

    async def switchover(
        self, name: str, *, to: Address | None = None, zone: str | None = None, within: float = 10.0, reason: str = ""
    ) -> SwitchoverReport:
        """Hand a master over to a replica without losing a write, and wait until that is done
        (``SENTINEL SWITCHOVER``).

        Args:
            to: the replica that takes over; by default the best one.
            zone: instead of `to`, the zone whose best replica takes over.
            within: give up after this many seconds. Then everything is as before.
            reason: why, for the history and for messages.

        Raises:
            CommandRefused: it cannot begin. `plan_switchover` tells all reasons.
            FailoverFailed: it has begun and was given up. The old master is still the master, unless the text names
                another one.
        """
        timeout_ms = to_ms(within)
        return await self._promote(
            commands.SWITCHOVER, name=name, to=to, zone=zone, timeout_ms=timeout_ms, reason=reason
        )

    async def _run(self, command: OperatorCommand, **values: Any) -> tuple[Any, Answer]:
        """Check the values as RESP does, and feed the request; that request, and its answer."""
        assert command.action is not None
        self._running.must_run()
        checked, bridge = command.check(**values), self._running.bridge
        asked = command.action.request(bridge.state, checked, Origin(reason=checked["reason"]), bridge.wall_ms())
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

    def plan_switchover(self, name: str, *, to: Address | None = None, zone: str | None = None) -> SwitchoverReport:
        """What `switchover` would do now, or why it would be refused."""
        bridge, checked = self._running.bridge, commands.SWITCHOVER.check(to=to, zone=zone)
        master = bridge.state.masters[name]
        return plan_of(bridge.state, bridge.observations, master, bridge.now_ms(), checked["to"], checked["zone"])

    async def rescue(self, name: str, *, reason: str = "") -> SwitchoverReport:
        """Make the replica with the best data the master where the sentinels may promote none (``SENTINEL RESCUE``).
        Data may be lost: `plan_rescue` shows what. It raises as `switchover` does."""
        return await self._promote(commands.RESCUE, name=name, reason=reason)

    def plan_rescue(self, name: str) -> SwitchoverReport:
        """What `rescue` would do now, and what would be lost; or why it would be refused."""
        bridge = self._running.bridge
        return plan_of_rescue(bridge.state, bridge.observations, bridge.state.masters[name], bridge.now_ms())

    async def pause(self, name: str | None, seconds: float, *, reason: str = "") -> OrderReport | None:
        """Keep all sentinels from replacing a master by themselves for a while; None: any master. They go on to watch
        and to vote, and `failover` still works. Returns when the other sentinels that are up know it, or after three
        seconds; then `OrderReport.others` says which ones do not. None: somebody has ended it meanwhile.
        """
        return await self._set_override(commands.PAUSE, name=name, length_ms=to_ms(seconds), reason=reason)

    async def resume(self, name: str | None, *, reason: str = "") -> None:
        """End a pause. A dead master is replaced again."""
        await self._run(commands.RESUME, name=name, reason=reason)

    async def forget(self, name: str, member: str, *, reason: str = "") -> OrderReport | None:
        """Make all sentinels forget a replica or sentinel of a master that is gone for good. `member` is its address,
        ``host:port``, or the id of a sentinel. It must be down, and is found again if it comes back. Returns as `pause`
        does; None: it answers another sentinel, so nobody forgets it.
        """
        return await self._set_override(commands.FORGET, name=name, member=member, reason=reason)

    async def drain(self, machine: str, *, reason: str = "") -> None:
        """Move the masters away from a machine that is about to stop, and return when it may. `machine` is its address,
        or that of one server there, ``host:port``. Nobody there is promoted until it has been started again, or until
        `end_drain`. It has no limit of its own: put it into `trio.fail_after`. `OrderReport.awaits` says what is
        missing.
        """
        while True:
            try:
                await self._run(commands.DRAIN, machine=machine, reason=reason, timeout_ms=DRAIN_AGAIN_MS)
                return
            except CommandRefused as refused:
                if refused.code != "GIVENUP" or str(drain_of(machine)) not in [o.order for o in self.standing_orders]:
                    raise

    async def end_drain(self, machine: str, *, reason: str = "") -> None:
        """The machine does not stop after all, or is ready again."""
        await self._run(commands.RETURN, machine=machine, reason=reason)

    @property
    def standing_orders(self) -> tuple[OrderReport, ...]:
        """What operators want of all sentinels now, and which of the others know it."""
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
        """Watch one more master (``SENTINEL MONITOR``). `host` is a number, or a name where names are resolved."""
        requests.check_text("name", name)
        requests.check_text("host", host)
        requests.check_number("port", port)
        requests.check_number("quorum", quorum)
        requests.refuse_control((name, host), 2, "MONITOR")
        requests.checked_quorum(quorum)
        requests.checked_host(is_ip(host) or (self.settings.resolve_hostnames and await self._running.is_found(host)))
        requests.checked_port(port)
        await self._running.ask(lambda number: MonitorAsked(number, name, Address(host, port), quorum))

    async def remove(self, name: str) -> None:
        """Watch a master no longer (``SENTINEL REMOVE``)."""
        await self._running.ask(lambda number: RemoveAsked(number, name))

    async def reset(self, name: str) -> None:
        """Forget the replicas and the other sentinels of a master, and find them again (``SENTINEL RESET``)."""
        if name not in self.masters:
            raise requests.refuse(requests.NO_SUCH_MASTER)
        await self._running.ask(lambda number: ResetAsked(number, (name,)))

    async def set(self, name: str, *old: str, **settings: Unpack[MasterChanges]) -> None:
        """Change settings of a master (``SENTINEL SET``): ``set("orders", quorum=3, down_after=5.0)``. Times are in
        seconds. If one value is refused, nothing changes. `SentinelConfig.deny_scripts_reconfig` is for clients: the
        program itself may set scripts. `old` are the words of SENTINEL SET, and warn."""
        scripts = requests.ScriptRules(locked=False, is_executable=disk.is_executable)
        if old:
            from trio_sentinel import deprecated

            argv = tuple(map(encode, deprecated.setting(name, old)))
            await self._running.ask(requests.settings_change(argv, scripts))
            return
        options = requests.settings_of(_in_ms(settings), scripts)
        await self._running.ask(lambda number: SetAsked(number, name, options))

    async def configure(self, *old: str, **settings: Unpack[GlobalChanges]) -> None:
        """Change settings of the whole sentinel (``SENTINEL CONFIG SET``): ``configure(announce_port=7000)``. `old` are
        the words of SENTINEL CONFIG SET, and warn."""
        change = requests.globals_of(cast("dict[str, GlobalValue]", settings), self.settings)
        if old:
            from trio_sentinel import deprecated

            change = requests.globals_change(tuple(map(encode, deprecated.global_setting(old))), self.settings)
        if change.loglevel is not None:
            self._running.port.set_loglevel(change.loglevel)
        await self._running.ask(lambda number: GlobalsSetAsked(number, change.settings))

    async def flush(self) -> None:
        """Save the state again, for example because the file was deleted (``SENTINEL FLUSHCONFIG``)."""
        await self._running.ask(FlushAsked)

    async def reload_certificates(self) -> bool:
        """Read all TLS files again, for new connections. False when they cannot be used: then the old ones stay in use
        and the log says why. Also False without TLS."""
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


def _in_ms(settings: MasterChanges) -> dict[str, SettingValue]:
    """The settings with the names and the unit of the model."""
    found: dict[str, SettingValue] = {}
    for name, value in cast("dict[str, SettingValue]", settings).items():
        if any(option.is_time and option.keyword == name for option in OPTIONS.values()):
            try:
                found[f"{name}_ms"] = to_ms(value)
            except (TypeError, ValueError) as error:
                raise type(error)(f"{name} {error}") from None
        else:
            found[name] = value
    return found
