"""The assembled sentinel: its parts get what the host offers."""

from __future__ import annotations

import socket
from typing import Any

import pytest
import trio
from trio.testing import MockClock, wait_all_tasks_blocked

from tests.unit.model.given import ScriptedRandom
from tests.unit.runtime.clients.port import Client, RecordingTransport
from tests.unit.runtime.links.test_link import LINK, ScriptedModel
from trio_sentinel.adapters.processes import start_script
from trio_sentinel.model.events import FailoverStarted
from trio_sentinel.model.inputs import MonitorAsked
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.state import FailoverMode, SentinelState
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.runtime.assembly import Assembly, Host, assemble, own_hosts
from trio_sentinel.runtime.clients.accounts import AclUsers
from trio_sentinel.runtime.clients.admission import admit
from trio_sentinel.runtime.clients.registry import Identity
from trio_sentinel.runtime.clock import TrioClock
from trio_sentinel.runtime.links.link import CommandConnection
from trio_sentinel.runtime.links.link_throttle import LinkThrottle
from trio_sentinel.wire.acl.file import users_of
from trio_sentinel.wire.acl.selector import Selector
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.conf.load import load_configuration

CONFIGURATION = b"sentinel monitor m 127.0.0.1 1 1\nsentinel deny-scripts-reconfig no\n"


class NoDisk:
    """A store that keeps nothing."""

    async def save(self, snapshot: Snapshot) -> None:
        """Done."""

    async def check(self) -> None:
        """It could be saved."""


async def _unused(*_: object) -> Any:
    raise AssertionError


def _nothing(*_: object) -> Any:
    raise AssertionError


def assembled() -> Assembly:
    """A sentinel of one master that is never there, on a host without a disk."""
    host = Host(
        clock=TrioClock(),
        rng=ScriptedRandom(),
        make_store=lambda engine: NoDisk(),
        make_resolver=lambda hear: None,  # type: ignore[arg-type,return-value]
        start_script=start_script,
        is_executable=lambda path: path == "/script",
        find_unusable=_unused,
        random_bytes=lambda size: b"\x07" * size,
        identity=Identity(version="0", run_id="r" * 40, pid=7, started_at_ms=0, config_file="c", executable="e"),
        cpu_seconds=lambda: {"used_cpu_sys": 1.5},
        stopwatch_s=lambda: 0.0,
    )
    configuration = load_configuration(
        CONFIGURATION,
        path="/s.conf",
        read_file=_nothing,
        glob_files=lambda pattern: [],
        is_executable=host.is_executable,
        resolve=lambda name: None,
        working_dir="/",
    )
    return assemble(
        configuration,
        host,
        acl=AclUsers(users_of((), Selector(), password="")),
        log=lambda level, line: None,
        on_events=lambda events: None,
        shutdown=lambda reason: None,
        names={},
    )


async def test_commands_use_what_the_host_offers(mock_clock: MockClock) -> None:
    parts = assembled()
    async with parts.service.run(parts.start):
        transport = RecordingTransport()
        client = Client(transport, admit(parts.context, transport))
        other = RecordingTransport()  # on a busy machine, INFO uses up a client's time slice
        assert "used_cpu_sys:1.500000\r\n" in Client(other, admit(parts.context, other)).read("INFO", "cpu")
        assert client.read("ACL", "GENPASS", "8") == "07"
        client.do("SENTINEL", "SET", "m", "notification-script", "/other")
        await wait_all_tasks_blocked()  # the reply comes after a save
        assert transport.take().startswith(b"-ERR Notification script seems non existing")


async def test_events_after_the_end_of_the_service_start_no_task(mock_clock: MockClock) -> None:
    """The last save may cause events. A task that cannot start would make it fail."""
    parts = assembled()
    async with parts.service.run(parts.start):
        subject = parts.engine.state.subject_of_master(parts.engine.state.masters["m"])
    started = FailoverStarted(subject=subject, epoch=1, mode=FailoverMode.FORCED, attempt_at_ms=0, at_ms=0)
    parts.bridge.on_events((started,))


async def test_the_first_connection_to_a_new_master_is_not_refused(mock_clock: MockClock) -> None:
    """A link needs the lease that the supervisor of its master holds."""
    parts = assembled()
    async with parts.service.run(parts.start):
        with socket.create_server(("127.0.0.1", 0)) as server, trio.fail_after(60):
            address = Address(*server.getsockname())
            parts.bridge.ask(lambda number: MonitorAsked(number, "new", address, 1), lambda answer: None)
            assert parts.engine.observations.servers["new", address].command.opening
            await wait_all_tasks_blocked()
            assert parts.engine.observations.servers["new", address].command.open


@pytest.mark.parametrize(
    ("bind", "local_host", "announced"),
    [
        ("127.0.0.2", "127.0.0.1", "127.0.0.2"),
        ("127.0.0.1 10.0.0.5 -::1", "10.0.0.4", "10.0.0.5"),
        ("10.0.0.5 10.0.0.4", "10.0.0.4", "10.0.0.4"),
        ("127.0.0.1", "10.0.0.4", "10.0.0.4"),
        ("10.0.0.5", "fd00::4", "fd00::4"),
        ("* -::*", "10.0.0.4", "10.0.0.4"),
        ("10.0.0.5 0.0.0.0", "10.0.0.4", "10.0.0.4"),
        ("db-1", "10.0.0.4", "10.0.0.4"),
    ],
)
def test_address_is_announced_at_which_this_sentinel_listens(bind: str, local_host: str, announced: str) -> None:
    """Several sentinels of one machine may have the same port, and an address each."""
    state = SentinelState(my_id=RunId("a" * 40), own_hosts=own_hosts(Directives(bind=tuple(bind.split()))))
    model, transport = ScriptedModel(), RecordingTransport(local_host=local_host)
    model.state = state
    connection = CommandConnection(LINK, model, transport, lambda lost, reason: None, LinkThrottle())
    assert connection.local_host == announced
