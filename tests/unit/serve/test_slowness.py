"""Slow servers, sentinels, disks and networks cost `serve` time, but do not change the result."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import trio
from attrs import define, evolve, field
from trio.testing import MockClock

from tests.unit.serve.fakes import CONF, ME, OTHER, THIRD, FakeSentinels
from tests.unit.serve.test_aof_tail import FIRST, WRITE, files, marked
from tests.unit.serve.test_handover import FORCED, knowing
from tests.unit.serve.test_stop import as_replica
from trio_sentinel.adapters import salvage_dir
from trio_sentinel.client.access import Access
from trio_sentinel.follow import hub
from trio_sentinel.follow.known import Known, Told
from trio_sentinel.follow.start import settings_of
from trio_sentinel.model.settings import Salvage
from trio_sentinel.serve import aof_tail, divergence, salvage
from trio_sentinel.serve.handover import hand_over
from trio_sentinel.serve.rules import Standing
from trio_sentinel.serve.salvage import keep_files
from trio_sentinel.serve.sentinels import LATE, Sentinels, wait_named
from trio_sentinel.serve.start import find_master
from trio_sentinel.serve.stop import Shutdown, step_down
from trio_sentinel.serve.stop_fence import pause_if_master
from trio_sentinel.wire import resp

INFO = b"role:master\r\naof_enabled:1\r\naof_last_write_status:ok\r\n"


@define
class Network:
    """Servers and sentinels that accept every command, after a delay that depends on its words."""

    delay_s: Callable[[str], float] = lambda _: 0
    commands: list[str] = field(factory=list)
    joined: list[Known] = field(factory=list)

    async def connect(self, host: str, port: int) -> Stream:
        await trio.sleep(self.delay_s("connect"))
        return Stream(self)

    def sentinels(self) -> Sentinels:
        known = Known(settings_of("mymaster", [str(OTHER), str(THIRD)], user=None, password=None, answer_timeout=2))
        return Sentinels(known, Access(timeout_s=2), Access(timeout_s=2), CONF.here)


@define
class Stream:
    network: Network
    unanswered: list[str] = field(factory=list)

    async def send_all(self, data: bytes) -> None:
        reader = resp.RequestReader(10_000)
        reader.feed(data)
        while (words := reader.next(False)) is not None:
            self.unanswered.append(b" ".join(words).decode())
            self.network.commands.append(self.unanswered[-1])

    async def receive_some(self, size: int) -> bytes:
        commands, self.unanswered = self.unanswered, []
        await trio.sleep(self.network.delay_s(commands[0]))
        return b"".join(b"$%d\r\n%b\r\n" % (len(INFO), INFO) if one == "INFO" else b"+OK\r\n" for one in commands)

    async def aclose(self) -> None:
        pass


@pytest.fixture
def network(monkeypatch: pytest.MonkeyPatch) -> Network:
    network = Network()
    monkeypatch.setattr(trio, "open_tcp_stream", network.connect)
    monkeypatch.setattr(hub, "join", network.joined.append)
    return network


async def test_a_master_that_an_fsync_blocks_is_paused_and_stops_cleanly(
    network: Network, autojump_clock: MockClock
) -> None:
    network.delay_s = lambda command: 10 if command == "INFO" else 0
    await pause_if_master(network.sentinels(), CONF)
    assert network.commands[-1] == "CLIENT PAUSE 10000 WRITE"
    await (shutdown := Shutdown(network.sentinels(), CONF, lambda level, text: None)).prepare()
    assert shutdown.is_appending


async def test_a_command_with_a_late_reply_goes_to_no_second_sentinel(
    network: Network, autojump_clock: MockClock
) -> None:
    network.delay_s = lambda command: 10 if command.startswith("SENTINEL") else 0
    assert await network.sentinels().order("FAILOVER", "mymaster") == LATE
    assert network.commands.count("SENTINEL FAILOVER mymaster") == 1
    assert await network.sentinels().drain(ME)


async def test_a_sentinel_that_does_not_accept_the_connection_is_skipped(
    network: Network, autojump_clock: MockClock
) -> None:
    delays = [10.0]
    network.delay_s = lambda _: delays.pop() if delays else 0
    assert await network.sentinels().order("FAILOVER", "mymaster") == ""


async def test_the_combined_view_gets_the_time_that_an_answer_has_taken(
    network: Network, autojump_clock: MockClock
) -> None:
    sentinels = network.sentinels()
    await sentinels.problems()
    assert not network.joined
    network.delay_s = lambda _: 1
    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait_named, sentinels)
        await sentinels.problems()
        (known,) = network.joined
        assert known.settings.answer_timeout > 3
        known.tell(Told(named=ME))


async def test_a_failover_with_a_late_reply_is_not_requested_again(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(obey=lambda _: LATE)
    with trio.move_on_after(10):
        await find_master(sentinels, CONF, 60, sentinels.write)
    assert sentinels.orders == [FORCED]


class SlowSentinels(FakeSentinels):
    """A look at the replicas takes 5 s, and a switchover 25 s."""

    async def standing(self, **_: bool) -> Standing | None:
        await trio.sleep(5)
        return self.now

    async def order(self, *words: str, within_s: float = 0) -> str:
        limit_s = int(words[words.index("TIMEOUT") + 1]) / 1000
        await trio.sleep(min(limit_s, 25))
        if limit_s < 25:
            return "ERR The switchover timed out"
        self.name_master(OTHER)
        return ""


async def test_a_slow_switchover_gets_more_time_with_each_attempt(autojump_clock: MockClock) -> None:
    sentinels = SlowSentinels()
    with trio.move_on_after(120):
        await hand_over(sentinels, CONF, sentinels.write)
    assert sentinels.told.named == OTHER


async def test_writes_stay_paused_however_long_a_forced_failover_takes(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    sentinels.obey = knowing(sentinels, FORCED)
    with trio.move_on_after(60):
        await hand_over(sentinels, CONF, sentinels.write)
    assert sentinels.commands == ["CLIENT PAUSE 70000 WRITE"]


async def test_a_replica_stays_for_a_slow_failover(autojump_clock: MockClock) -> None:
    sentinels = as_replica()
    sentinels.now = evolve(sentinels.now, failing_over=True)
    with trio.move_on_after(20) as handover:
        await step_down(sentinels, CONF, sentinels.write)
    assert handover.cancelled_caught


class Disk:
    """Blocks a thread until the test lets it go on."""

    def __init__(self) -> None:
        self.is_busy, self.may_go_on = threading.Event(), threading.Event()

    def block(self, *_: Any) -> None:
        self.is_busy.set()
        self.may_go_on.wait()

    async def take(self, clock: MockClock, seconds: float) -> None:
        await trio.to_thread.run_sync(self.is_busy.wait)
        clock.jump(seconds)
        await trio.testing.wait_all_tasks_blocked()


@pytest.fixture
def disk() -> Iterator[Disk]:
    disk = Disk()
    yield disk
    disk.may_go_on.set()


async def test_the_position_is_read_from_a_slow_disk(
    tmp_path: Path, disk: Disk, mock_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    conf, paths = files(tmp_path, marked(FIRST)), aof_tail.incremental_paths
    monkeypatch.setattr(aof_tail, "incremental_paths", lambda conf: disk.block() or paths(conf))

    async def read() -> None:
        assert (await aof_tail.read_tail_in_time(conf)).marker == FIRST

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read)
        await disk.take(mock_clock, 600)
        disk.may_go_on.set()


async def test_a_salvage_that_only_waits_for_its_fsync_is_kept(
    tmp_path: Path, disk: Disk, mock_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    conf, kept, sentinels = files(tmp_path, WRITE), tmp_path / "salvage", FakeSentinels()
    committed = threading.Event()
    monkeypatch.setattr(salvage_dir, "sync", disk.block)
    monkeypatch.setattr(salvage_dir.SalvageDirectory, "prune", lambda self, **_: committed.set())
    async with trio.open_nursery() as nursery:
        nursery.start_soon(keep_files, sentinels, OTHER, conf, Salvage(dir=str(kept)), sentinels.write)
        await disk.take(mock_clock, 600)
    assert "still being flushed" in sentinels.log[0]
    disk.may_go_on.set()
    await trio.to_thread.run_sync(committed.wait, 60)
    assert len(salvage_dir.salvages_in(kept)) == 1


@pytest.mark.parametrize("step", ["divergence_of", "chunks_from"])
async def test_no_salvage_is_made_of_files_that_the_server_already_uses(
    tmp_path: Path, disk: Disk, mock_clock: MockClock, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    conf, kept, sentinels = files(tmp_path, WRITE), tmp_path / "salvage", FakeSentinels()
    unblocked, threads = getattr(salvage, step), trio.to_thread.current_default_thread_limiter()
    monkeypatch.setattr(divergence, "PRECAUTION_BYTES", len(WRITE))
    monkeypatch.setattr(salvage, step, lambda *arguments: disk.block() or unblocked(*arguments))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(keep_files, sentinels, OTHER, conf, Salvage(dir=str(kept)), sentinels.write)
        await disk.take(mock_clock, 600)
    disk.may_go_on.set()
    threads.total_tokens = 1
    async with threads:  # waits for the abandoned thread
        assert "timed out" in sentinels.log[0] and not [*kept.iterdir()]
