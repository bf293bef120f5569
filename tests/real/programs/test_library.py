"""The library: sentinels inside a Trio program, on real sockets and files."""

from __future__ import annotations

import errno
import logging
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import trio
from msgspec.structs import replace

from tests.lab.harness.lab import LOOPBACK, MASTER, Lab
from tests.lab.harness.ports import PortClaims
from trio_sentinel import (
    ANY_PORT,
    Address,
    CommandRefused,
    ConfigError,
    FailoverFailed,
    Monitor,
    Sentinel,
    SentinelConfig,
    StartupError,
    events,
    notifications_of,
    open_sentinel,
)
from trio_sentinel.adapters import disk
from trio_sentinel.running import run_sentinel

pytestmark = pytest.mark.real

NOBODY = 9
LIMIT_S = 60


@pytest.fixture
def conf(tmp_path: Path) -> Iterator[Callable[..., Path]]:
    """Makes the file of one more sentinel, which watches the master at a port."""
    claims = PortClaims()

    def make(name: str, master_port: int = NOBODY, *, port: int | None = None, quorum: int = 2) -> Path:
        path = tmp_path / f"{name}.conf"
        head = f"port {claims.claim() if port is None else port}\nbind {LOOPBACK}\n"
        watch = f"sentinel monitor {MASTER} {LOOPBACK} {master_port} {quorum}\n"
        path.write_text(f"{head}{watch}sentinel down-after-milliseconds {MASTER} 700\n")
        return path

    yield make
    claims.release()


async def acquainted(*sentinels: Sentinel) -> None:
    """Wait until each knows the other and a replica that can be promoted."""
    with trio.fail_after(LIMIT_S):
        for one in sentinels:
            while not (one.peers(MASTER) and one.replicas(MASTER) and one.replicas(MASTER)[0].master_link_up):
                await trio.sleep(0.05)


async def test_two_sentinels_in_one_process_fail_over(lab: Lab, conf: Callable[..., Path]) -> None:
    master = lab.server()
    replica = lab.server(replica_of=master)
    heard: list[events.Event] = []
    async with (
        open_sentinel(conf("one", master.port)) as one,
        open_sentinel(conf("two", master.port)) as two,
        trio.open_nursery() as nursery,
    ):

        async def listen() -> None:
            async for event in one.events():
                heard.append(event)  # noqa: PERF401 - they are looked at while more come

        nursery.start_soon(listen)
        await acquainted(one, two)
        assert one.id != two.id
        assert one.peers(MASTER)[0].run_id == two.id
        address = await one.wait_master(MASTER)
        assert address == one.masters[MASTER].address == Address(LOOPBACK, master.port)
        await trio.to_thread.run_sync(master.kill)
        with trio.fail_after(LIMIT_S):
            for sentinel in (one, two):
                assert await sentinel.wait_master(MASTER, other_than=address) == Address(LOOPBACK, replica.port)
        assert one.masters[MASTER].current_port == replica.port
        with trio.fail_after(LIMIT_S):
            while not any(isinstance(event, events.MasterSwitched) for event in heard):
                await trio.sleep(0.05)
        nursery.cancel_scope.cancel()
    (switch,) = [event for event in heard if isinstance(event, events.MasterSwitched)]
    lines = [notification.line for notification in notifications_of(switch)]
    assert f"+switch-master {MASTER} {LOOPBACK} {master.port} {LOOPBACK} {replica.port}" in lines


async def test_a_failover_can_be_waited_for(lab: Lab, tmp_path: Path) -> None:
    master = lab.server()
    replica = lab.server(replica_of=master)
    watched = Monitor(MASTER, LOOPBACK, master.port, quorum=1, down_after=0.5)
    config = SentinelConfig(masters=[watched], state=tmp_path / "state", port=ANY_PORT, bind=[LOOPBACK])
    async with open_sentinel(config) as it:
        with trio.fail_after(LIMIT_S):
            await it.wait_ready()
            await it.failover(MASTER, wait=True)
        assert it.masters[MASTER].address == Address(LOOPBACK, replica.port)
        assert it.status(MASTER).masters[0].failover.phase is None, "it is over"
        with trio.fail_after(LIMIT_S):
            while not it.replicas(MASTER)[0].master_link_up:
                await trio.sleep(0.05)
            await trio.to_thread.run_sync(master.kill)
            with pytest.raises((CommandRefused, FailoverFailed)):
                await it.failover(MASTER, wait=True)
        assert it.masters[MASTER].address == Address(LOOPBACK, replica.port)


@pytest.mark.long
def test_the_program_on_the_page_does_what_it_says(lab: Lab, tmp_path: Path) -> None:
    page = Path(__file__).parents[3] / "docs" / "library.md"
    program = page.read_text().split("```python\n")[1].split("```")[0]
    master = lab.server()
    replica = lab.server(replica_of=master)
    command = [sys.executable, "-c", program, str(master.port), str(tmp_path / "state")]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=2 * LIMIT_S)
    said = f"the master is {LOOPBACK}:{master.port}\nthe master is now {LOOPBACK}:{replica.port}\n"
    assert done.stdout == said, done.stderr


@pytest.mark.long
def test_an_asyncio_program_runs_one_in_a_thread(lab: Lab, tmp_path: Path) -> None:
    page = Path(__file__).parents[3] / "docs" / "library.md"
    [program] = [one for one in page.read_text().split("```python\n")[1:] if "asyncio.run(" in one]
    master = lab.server()
    replica = lab.server(replica_of=master)
    command = [sys.executable, "-c", program.split("```")[0], str(master.port), str(tmp_path / "state")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as child:
        assert child.stdout is not None
        assert child.stdout.readline() == "ready\n"
        master.kill()
        said, _ = child.communicate(timeout=2 * LIMIT_S)
    assert said == f"the master is now {LOOPBACK}:{replica.port}\n"
    assert child.returncode == 0


REFUSED: list[tuple[Callable[[Sentinel], Awaitable[None]], str]] = [
    (lambda it: it.failover("nope"), "ERR No such master with that name"),
    (lambda it: it.failover(MASTER), "NOGOODSLAVE No suitable replica to promote"),
    (lambda it: it.remove("nope"), "ERR No such master with that name"),
    (lambda it: it.reset("nope"), "ERR No such master with that name"),
    (lambda it: it.set("nope", quorum=3), "ERR No such master with that name"),
    (lambda it: it.set(MASTER, parallel_syncs=2, quorum=0), "ERR Invalid argument '0' for SENTINEL SET 'quorum'"),
    (
        lambda it: it.set(MASTER, auth_pass="a\n"),
        "ERR Invalid argument at index 4 for SENTINEL SET: control characters are not allowed",
    ),
    (
        lambda it: it.set(MASTER, notification_script="/nowhere"),
        "ERR Notification script seems non existing or non executable",
    ),
    (lambda it: it.monitor(MASTER, LOOPBACK, 1, 1), "ERR Duplicate master name."),
    (lambda it: it.monitor("m", "some.host", 1, 1), "ERR Invalid IP address or hostname specified"),
    (lambda it: it.monitor("m", LOOPBACK, 70000, 1), "ERR Invalid port number."),
    (lambda it: it.monitor("m", LOOPBACK, 1, 0), "ERR Quorum must be 1 or greater."),
    (
        lambda it: it.monitor("m\n", LOOPBACK, 1, 1),
        "ERR Invalid argument at index 2 for SENTINEL MONITOR: control characters are not allowed",
    ),
    (
        lambda it: it.configure(announce_port=70000),
        "ERR Invalid value '70000' to SENTINEL CONFIG SET 'announce-port'",
    ),
]


async def test_methods_refuse_what_commands_refuse(conf: Callable[..., Path]) -> None:
    async with open_sentinel(conf("one")) as it:
        for act, text in REFUSED:
            with pytest.raises(CommandRefused) as refusal:
                await act(it)
            assert str(refusal.value) == text
        assert list(it.masters) == [MASTER]
        assert it.masters[MASTER].parallel_syncs == 1, "all or nothing"
        for change in (it.set(MASTER, quorom=3), it.configure(deny_scripts_reconfig=False)):  # type: ignore[call-arg]
            with pytest.raises(TypeError, match="unknown setting"):
                await change
        for look in (it.quorum, it.replicas, it.peers, it.masters.__getitem__, it.status):
            with pytest.raises(KeyError):
                look("nope")


async def test_a_value_of_another_type_does_not_end_the_sentinel(conf: Callable[..., Path]) -> None:
    number: Any = 5
    async with open_sentinel(conf("one")) as it:
        for change in (
            it.set(MASTER, auth_pass=number),
            it.configure(sentinel_pass=number),
            it.monitor(number, LOOPBACK, 1, 1),
            it.monitor("m", number, 1, 1),
            it.monitor("m", LOOPBACK, 1.5, 1),  # type: ignore[arg-type]
            it.monitor("m", LOOPBACK, 1, True),
        ):
            with pytest.raises(TypeError, match="must be"):
                await change
        await it.flush()


async def test_methods_change_what_commands_change_and_it_is_on_disk(conf: Callable[..., Path]) -> None:
    path = conf("one")
    async with open_sentinel(path) as it:
        await it.monitor("m", LOOPBACK, 10, 1)
        assert "sentinel monitor m 127.0.0.1 10 1\n" in path.read_text()
        assert await it.wait_master("m") == Address(LOOPBACK, 10)
        await it.set("m", quorum=3, down_after=5.0, rename_command=("PING", "P1"))
        assert (it.masters["m"].quorum, it.masters["m"].down_after_ms) == (3, 5000)
        assert 'sentinel rename-command m "PING" "P1"\n' in path.read_text()
        await it.configure(announce_port=7000, loglevel="debug")
        async with await trio.open_tcp_stream(LOOPBACK, it.ports[0]) as client:
            await client.send_all(b"SENTINEL CONFIG GET loglevel\r\n")
            assert b"debug" in await client.receive_some()
        assert it.settings.announce_port == 7000
        assert "sentinel announce-port 7000\n" in path.read_text()
        await it.configure(resolve_hostnames=True)
        await it.monitor("named", "localhost", 10, 1)
        with pytest.raises(CommandRefused):
            await it.monitor("unknown", "no-such-host.invalid", 10, 1)
        await it.remove("m")
        assert list(it.masters) == [MASTER, "named"]
        path.unlink()
        await it.flush()
        assert f"sentinel myid {it.id}" in path.read_text()


async def test_a_stopped_sentinel_says_so(conf: Callable[..., Path]) -> None:
    async with open_sentinel(conf("one")) as it:
        watch = it.events()
        await it.set(MASTER, quorum=5)
    seen = [type(event) async for event in watch]
    assert events.SettingChanged in seen
    with pytest.raises(trio.ClosedResourceError):
        await it.flush()
    assert it.masters[MASTER].quorum == 5  # the last state can still be read


async def test_leaving_by_cancellation_or_an_error_leaves_nothing_behind(conf: Callable[..., Path]) -> None:
    path = conf("one")
    for _ in range(2):  # the same port again
        with trio.move_on_after(0.1) as scope:
            async with open_sentinel(path):
                await trio.sleep_forever()
        assert scope.cancelled_caught
    with pytest.raises(ZeroDivisionError):  # as it was raised: in no group
        async with open_sentinel(path):
            raise ZeroDivisionError


async def test_nothing_is_told_from_a_file_that_is_not_on_the_disk(
    conf: Callable[..., Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(descriptor: int) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    path = conf("one")
    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(StartupError, match="to disk: Input/output error"):
        async with open_sentinel(path):
            pass


async def test_what_is_wrong_at_the_start_is_an_exception(conf: Callable[..., Path], tmp_path: Path) -> None:
    bad = tmp_path / "bad.conf"
    bad.write_text("port 1 2\n")
    with pytest.raises(ConfigError, match="line 1: wrong number of arguments"):
        async with open_sentinel(bad):
            pass
    with pytest.raises(StartupError, match="No such file"):
        async with open_sentinel(tmp_path / "none.conf"):
            pass
    async with open_sentinel(conf("one")) as first:
        with pytest.raises(StartupError, match="Address already in use"):
            async with open_sentinel(conf("two", port=first.ports[0])):
                pass


async def test_what_could_not_keep_its_votes_is_refused(conf: Callable[..., Path]) -> None:
    """Without a file a sentinel would find a master down and never take part in a failover."""
    loaded = disk.load_file(str(conf("one")), open_log=False)
    for path, reason in ((None, "needs config file on disk"), ("/dev/null", "null is not writable: Not a regular")):
        with pytest.raises(StartupError, match=f"{reason}(?s:.*)--state-dir"):
            async with run_sentinel(replace(loaded, path=path)):
                pass
    with pytest.raises(StartupError, match="/dev/null is not writable"):
        async with open_sentinel("/dev/null", options=("--port", "0")):
            pass


async def test_a_state_dir_leaves_the_file_alone(conf: Callable[..., Path], tmp_path: Path) -> None:
    path, state = conf("one"), tmp_path / "state"
    state.mkdir()
    before = path.read_bytes()
    ids = []
    for _ in range(2):
        async with open_sentinel(path, state_dir=state) as sentinel:
            ids.append(sentinel.id)
            with pytest.raises(StartupError, match="Another sentinel is using the state directory"):
                async with open_sentinel(path, state_dir=state):
                    pass
    with pytest.raises(ZeroDivisionError):
        async with open_sentinel(path, state_dir=state):
            raise ZeroDivisionError
    assert ids[0] == ids[1]
    assert path.read_bytes() == before
    assert f"sentinel myid {ids[0]}" in (state / "sentinel.conf").read_text()


@pytest.mark.long
async def test_a_slow_name_service_does_not_stop_the_program(
    conf: Callable[..., Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    path = conf("one")
    with path.open("a") as file:
        file.write(
            "sentinel resolve-hostnames yes\n"
            f"sentinel known-replica {MASTER} slow1.invalid 6379\nsentinel known-replica {MASTER} slow2.invalid 6379\n"
        )
    asked, gate, real = [], threading.Event(), socket.getaddrinfo

    def slow(host: Any, *words: Any, **more: Any) -> Any:
        if str(host).endswith(".invalid"):
            asked.append(host)
            gate.wait(30)
        return real(host, *words, **more)

    monkeypatch.setattr(socket, "getaddrinfo", slow)
    longest = 0.0

    async def beat() -> None:
        nonlocal longest
        while True:
            before = trio.current_time()
            await trio.sleep(0.01)
            longest = max(longest, trio.current_time() - before)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(beat)
        with trio.fail_after(15):
            async with open_sentinel(path) as it:
                assert len(it.replicas(MASTER)) == 2
                gate.set()
        nursery.cancel_scope.cancel()
    assert set(asked) == {"slow1.invalid", "slow2.invalid"}
    assert longest < 10  # a program that waited for the name service would stand still for 30 s


async def test_a_word_that_is_no_number_is_told_in_the_log(
    conf: Callable[..., Path], caplog: pytest.LogCaptureFixture
) -> None:
    path = conf("one")
    with path.open("a") as file:
        file.write(f"sentinel parallel-syncs {MASTER} many\n")
    caplog.set_level(logging.WARNING)  # frameworks that ran before may have changed that of the root logger
    async with open_sentinel(path):
        pass
    (warning,) = [line for line in caplog.messages if "probably meant" in line]
    assert warning.endswith(f"'sentinel parallel-syncs {MASTER} many': the number is read as 0; 1 was probably meant")
