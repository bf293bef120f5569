"""A sentinel inside a program, made from a `SentinelConfig`: what it does to the program, and what clients cannot."""

from __future__ import annotations

import asyncio
import logging
import sys
import threading
from pathlib import Path
from typing import Any

import pytest
import trio

from trio_sentinel import (
    ANY_PORT,
    Address,
    CommandRefused,
    Monitor,
    Sentinel,
    SentinelConfig,
    StartupError,
    events,
    open_sentinel,
)
from trio_sentinel.model.observations import Stranger
from trio_sentinel.model.values import RunId

NOBODY = 9
LIMIT_S = 60


def config(tmp_path: Path, **settings: Any) -> SentinelConfig:
    master = Monitor("orders", "127.0.0.1", NOBODY, quorum=2, down_after=settings.pop("down_after", 5.0))
    usual: dict[str, Any] = {"masters": [master], "state": tmp_path / "state", "port": ANY_PORT, "bind": ["127.0.0.1"]}
    return SentinelConfig(**(usual | settings))


async def ask(sentinel: Sentinel, request: bytes) -> bytes:
    async with await trio.open_tcp_stream("127.0.0.1", sentinel.ports[0]) as client:
        await client.send_all(request + b"\r\n")
        return bytes(await client.receive_some())


async def test_a_restart_knows_what_was_before(tmp_path: Path) -> None:
    seen = []
    for quorum in (2, 2):
        async with open_sentinel(config(tmp_path)) as sentinel:
            seen.append((sentinel.id, sentinel.ports))
            assert sentinel.masters["orders"].quorum == quorum
            await sentinel.set("orders", down_after=7.5)
    assert seen[0] == seen[1]
    async with open_sentinel(config(tmp_path)) as sentinel:
        assert sentinel.masters["orders"].down_after_ms == 7500, "the program has not changed it since"
    async with open_sentinel(config(tmp_path, down_after=3.0)) as sentinel:
        assert sentinel.masters["orders"].down_after_ms == 3000


async def test_the_status_of_one_master_has_only_its_own_strangers(tmp_path: Path) -> None:
    async with open_sentinel(config(tmp_path)) as sentinel:
        for master in ("orders", "users"):
            stranger = Stranger(RunId(master), Address("127.0.0.1", NOBODY), master)
            sentinel._running.bridge.observations.strangers[stranger.run_id] = stranger
        assert [one.master for one in sentinel.status().strangers] == ["orders", "users"]
        assert [one.master for one in sentinel.status("orders").strangers] == ["orders"]
        with pytest.raises(KeyError, match="users"):
            sentinel.status("users")


async def test_where_the_state_cannot_be_saved_it_does_not_start(tmp_path: Path) -> None:
    for state, said in ((tmp_path / "a" / "b", "No such file"), (Path("/dev/null"), "Not a directory")):
        with pytest.raises(StartupError, match=f"Cannot save the state in {state}: {said}.*must exist and be writable"):
            async with open_sentinel(config(tmp_path, state=state)):
                pass
    async with open_sentinel(config(tmp_path)):
        with pytest.raises(StartupError, match="Another sentinel is using the state directory"):
            async with open_sentinel(config(tmp_path)):
                pass


@pytest.mark.parametrize("kind", [ZeroDivisionError, SystemExit, KeyboardInterrupt, ExceptionGroup])
async def test_what_the_program_raises_comes_out_as_it_was(tmp_path: Path, kind: type[BaseException]) -> None:
    error = ExceptionGroup("mine", [ValueError()]) if kind is ExceptionGroup else kind("mine")
    with pytest.raises(kind) as caught:
        async with open_sentinel(config(tmp_path)):
            raise error
    assert caught.value is error


async def test_clients_cannot_end_the_program(tmp_path: Path) -> None:
    async with open_sentinel(config(tmp_path)) as sentinel:
        for request in (b"SHUTDOWN", b"SHUTDOWN NOSAVE", b"SENTINEL SIMULATE-FAILURE crash-after-election"):
            assert (await ask(sentinel, request)).startswith(b"-ERR This sentinel is embedded in an application")
        with trio.fail_after(LIMIT_S):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(sentinel.wait_shutdown)
                await trio.testing.wait_all_tasks_blocked(0.01)
                assert await ask(sentinel, b"SHUTDOWN") == b""
        assert await ask(sentinel, b"PING") == b"+PONG\r\n", "the program decides when it ends"


async def test_who_waits_hears_of_the_end(tmp_path: Path) -> None:
    """Of the master, and of the sentinel."""
    ended: list[type[Exception]] = []

    async def wait(sentinel: Sentinel, name: str) -> None:
        address = sentinel.masters[name].address
        try:
            await sentinel.wait_master(name, other_than=address)
        except (KeyError, trio.ClosedResourceError) as error:
            ended.append(type(error))

    async def wait_ready(sentinel: Sentinel) -> None:
        with pytest.raises(trio.ClosedResourceError):
            await sentinel.wait_ready()

    with trio.fail_after(LIMIT_S):
        async with trio.open_nursery() as nursery, open_sentinel(config(tmp_path)) as sentinel:
            await sentinel.monitor("other", "127.0.0.1", 10, 1)
            assert await sentinel.wait_master("other") == Address("127.0.0.1", 10)
            nursery.start_soon(wait, sentinel, "orders")
            nursery.start_soon(wait, sentinel, "other")
            nursery.start_soon(wait_ready, sentinel)
            await trio.testing.wait_all_tasks_blocked(0.01)
            await sentinel.remove("other")
            while not ended:
                await trio.sleep(0.01)
            assert ended == [KeyError]
    assert ended == [KeyError, trio.ClosedResourceError]


async def test_the_address_of_a_master_is_a_value_that_can_be_waited_for(tmp_path: Path) -> None:
    async with open_sentinel(config(tmp_path)) as sentinel:
        address, other = sentinel.address("orders"), Address("127.0.0.1", 10)
        assert address.value == sentinel.masters["orders"].address
        with trio.fail_after(LIMIT_S), address.open_transform(lambda now: now.port) as port:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(address.wait_value, other)
                nursery.start_soon(port.wait_value, other.port)
                await trio.testing.wait_all_tasks_blocked(0.01)
                await sentinel.remove("orders")
                await sentinel.monitor("orders", other.host, other.port, 2)
        with pytest.raises(KeyError):
            sentinel.address("unknown")
    assert address.value == other, "its last state can still be read"


async def test_a_reader_gets_the_kinds_that_it_asked_for(tmp_path: Path) -> None:
    async with open_sentinel(config(tmp_path)) as sentinel:
        stream = sentinel.events(events.MasterRemoved)
        await sentinel.set("orders", quorum=3)
        await sentinel.remove("orders")
    assert [type(event) async for event in stream] == [events.MasterRemoved]


_watched: set[int] = set()
_done_on_loop: list[str] = []


def _hear(event: str, arguments: tuple[Any, ...]) -> None:
    """Audit hooks cannot be removed, and go on when the interpreter ends, without the names of this module."""
    if _watched and threading.get_ident() in _watched and event in ("open", "socket.getaddrinfo", "import"):
        if arguments[0] != "/dev/null":  # takes no time
            _done_on_loop.append(f"{event} {arguments[0]}")


async def test_the_start_opens_no_file_on_the_event_loop(tmp_path: Path) -> None:
    """Nor does it look up a name, or import anything: each may take seconds."""
    users = tmp_path / "users.acl"
    users.write_text("user default on nopass +@all ~* &*\n")
    async with open_sentinel(config(tmp_path)):
        pass
    sys.addaudithook(_hear)
    _watched.add(threading.get_ident())
    try:
        async with open_sentinel(config(tmp_path, aclfile=users, bind=["localhost"])):
            _watched.clear()
    finally:
        _watched.clear()
    assert _done_on_loop == []


async def test_the_program_itself_may_set_scripts_and_clients_may_not(tmp_path: Path) -> None:
    async with open_sentinel(config(tmp_path)) as sentinel:
        refused = await ask(sentinel, b"SENTINEL SET orders notification-script /bin/true")
        assert b"Reconfiguration of scripts path is denied" in refused
        await sentinel.set("orders", notification_script="/bin/true")
        assert sentinel.masters["orders"].notification_script == "/bin/true"


def test_under_asyncio_it_says_what_to_do(tmp_path: Path) -> None:
    async def program() -> None:
        async with open_sentinel(config(tmp_path)):
            pass

    with pytest.raises(RuntimeError, match=r"open_sentinel needs Trio.*trio\.run"):
        asyncio.run(program())


async def test_milliseconds_in_place_of_seconds_are_noticed(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async with open_sentinel(config(tmp_path, down_after=5000)):
        pass
    assert "Monitor('orders').down_after=5000 is 83 minutes: times are in seconds here" in caplog.messages


async def test_only_trouble_is_a_warning_in_the_log(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Programs without settings for logs print warnings."""
    caplog.set_level(logging.DEBUG)
    async with open_sentinel(config(tmp_path, down_after=0.05)) as sentinel, sentinel.events(events.WentDown) as stream:
        with trio.fail_after(LIMIT_S):
            await anext(aiter(stream))
    found = {record.getMessage().split(" ")[0]: record.levelname for record in caplog.records}
    assert found["+monitor"] == "INFO"
    assert found["+sdown"] == "WARNING"


async def test_the_library_reads_a_name_and_a_reason_as_the_commands_do(tmp_path: Path) -> None:
    async with open_sentinel(config(tmp_path)) as sentinel:
        with pytest.raises(CommandRefused, match="master name is empty"):
            await sentinel.pause("", 60)
        await sentinel.pause("orders", 60, reason="new\nkernel\n")
        assert [one.origin.reason for one in sentinel.standing_orders] == ["new kernel"]


async def test_control_characters_are_escaped_in_the_log(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    async with open_sentinel(config(tmp_path)) as sentinel:
        await sentinel.pause("orders", 60, reason="a\x9b\u202eb")
    assert r"a\x9b\u202eb" in caplog.text
    assert all(message.isprintable() for message in caplog.messages)
