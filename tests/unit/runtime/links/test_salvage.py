"""The conversation that salvages a server and demotes it, against a scripted server."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import trio
from attrs import evolve
from msgspec.structs import replace
from trio.testing import MockClock

from tests.unit.adapters.test_salvage_dir import directory
from tests.unit.model.given import P1, R1
from tests.unit.model.test_divergence import FORK, OLD
from tests.unit.model.test_salvage import LINK, planned
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.adapters.salvage_dir import Salvaged, SalvageDirectory
from trio_sentinel.model.effects import Repoint
from trio_sentinel.model.inputs import SalvageEnded
from trio_sentinel.runtime.links.conversation import Conversation
from trio_sentinel.runtime.links.salvage import Salvaging
from trio_sentinel.wire.marker import KEY
from trio_sentinel.wire.replication_stream import Count
from trio_sentinel.wire.resp import RequestReader

LOST = stream("SET a 1,PING,DEL b")


class Connection:
    """A transport that the server answers immediately."""

    def __init__(self, server: OldMaster, connected: Callable[[Any], Any]) -> None:
        self.server, self.handler = server, connected(self)

    def send(self, data: bytes) -> None:
        reader = RequestReader(10_000)
        reader.feed(data)
        while (argv := reader.next(False)) is not None:
            if (reply := self.server.answer(b" ".join(argv).decode())) is None:
                self.handler.lost("reset")
                return
            if self.server.is_blocked:
                self.server.unsent.append(partial(self.handler.received, reply))
            else:
                self.handler.received(reply)

    def close(self) -> None:
        pass


class OldMaster:
    """The server, and the salvage of it."""

    def __init__(self, path: Path) -> None:
        self.kit, plan = planned()
        self.commands: list[str] = []
        self.heard: list[SalvageEnded] = []
        self.run_id, self.replid, self.role, self.has_reader = OLD, "A", "role:master", False
        self.psync: list[bytes | None] = [b"+CONTINUE\r\n" + LOST + stream("PING")]
        """The answers to PSYNC; None closes the connection."""
        self.keyspace: list[str] = []
        self.is_blocked = False
        self.unsent: list[Callable[[], None]] = []
        self.replies: dict[str, bytes] = {}
        engine = self.kit.engine
        model: Any = SimpleNamespace(state=engine.state, observations=engine.observations, hear=self.heard.append)
        model.wall_ms = lambda: 0
        self.salvaging = Salvaging(
            model=model,
            effect=Repoint(LINK, R1.host, R1.port, abort_handover=False, salvage=plan),
            plan=plan,
            connect=lambda: Conversation(self.dial),
            store=directory(path),
            threads=trio.CapacityLimiter(1),
            timeout_s=10,
            log=lambda level, text: None,
        )

    def dial(self, connected: Callable[[Any], Any], failed: Callable[[str], None]) -> Any:
        return Connection(self, connected)

    def answer(self, command: str) -> bytes | None:
        if command == "INFO":
            lines = [f"run_id:{self.run_id}", self.role, f"master_replid:{self.replid}", *self.keyspace]
            lines.append(f"master_repl_offset:{FORK + len(LOST)}")
            text = "\r\n".join([*lines, *["slave0:ip=10.0.1.2,port=0"] * self.has_reader, ""]).encode()
            return b"$%d\r\n%b\r\n" % (len(text), text)
        self.commands.append(command)
        if command.startswith("SLAVEOF"):
            self.role = f"role:slave\r\nmaster_host:{R1.host}\r\nmaster_port:{R1.port}"
        return self.psync.pop(0) if command.startswith("PSYNC") else self.replies.get(command, b"+OK\r\n")

    @property
    def is_demoted(self) -> bool:
        return f"SLAVEOF {R1.host} {R1.port}" in self.commands


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> OldMaster:
    async def in_place(self: Salvaging, work: Callable[..., object], *args: object) -> object:
        await trio.lowlevel.checkpoint()
        return work(*args)

    monkeypatch.setattr(Salvaging, "_in_thread", in_place)  # the clock would jump while a thread works
    return OldMaster(tmp_path)


async def test_writes_are_paused_from_before_the_copy_until_after_the_demotion(
    server: OldMaster, autojump_clock: MockClock
) -> None:
    await server.salvaging.run()
    assert server.commands[:3] == ["CLIENT PAUSE 13000 WRITE", "CLIENT KILL TYPE normal", f"PSYNC A {FORK + 1}"]
    assert server.commands[-2:] == ["EXEC", "CLIENT UNPAUSE"]
    (heard,) = server.heard
    assert (heard.result.commands, heard.result.deletions, heard.result.fenced, server.is_demoted) == (2, 1, True, True)
    assert await trio.Path(heard.result.path, "stream.resp").read_bytes() == LOST


@pytest.mark.parametrize(
    ("keys", "replies", "databases"),
    [
        ({0: 5, 15: 1}, {}, (0,)),
        ({15: 1}, {}, ()),
        ({0: 5, 15: 12}, {}, (0, 15)),
        ({0: 5, 15: 1}, {f"GET {KEY}": b"$-1\r\n"}, (0, 15)),
        ({0: 5, 15: 1}, {"SELECT 15": b"-NOPERM\r\n"}, (0, 15)),
        ({0: 1, 15: 1}, {}, (0,)),
        ({0: 1, 3: 5}, {"SELECT 15": b"-ERR DB index is out of range\r\n"}, (3,)),
    ],
    ids=["marker", "no other key", "shared", "a client's key", "not permitted", "one key each", "few databases"],
)
async def test_a_database_with_only_the_marker_is_not_where_the_stream_may_begin(
    server: OldMaster,
    autojump_clock: MockClock,
    keys: dict[int, int],
    replies: dict[str, bytes],
    databases: tuple[int, ...],
) -> None:
    server.keyspace = [f"db{number}:keys={count},expires=0" for number, count in keys.items()]
    server.replies = {f"GET {KEY}": b"$5\r\n1 2 3\r\n", **replies}
    await server.salvaging.run()
    salvaged = Salvaged.read(Path(server.heard[0].result.path))
    assert salvaged is not None and salvaged.record.databases == databases


@pytest.mark.parametrize(("reads_s", "demoted_s"), [(3, 3), (1000, 10)])
async def test_the_demotion_waits_for_another_sentinel_that_reads(
    server: OldMaster, autojump_clock: MockClock, reads_s: int, demoted_s: int
) -> None:
    server.has_reader = True
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.salvaging.run)
        await trio.sleep(demoted_s - 0.1)
        assert not server.is_demoted
        server.has_reader = reads_s > demoted_s
        await trio.sleep(0.2)
        assert server.is_demoted


async def test_a_connection_that_another_sentinel_closes_is_opened_again(
    server: OldMaster, autojump_clock: MockClock
) -> None:
    server.psync.insert(0, None)
    await server.salvaging.run()
    assert server.heard[-1].result.commands == 2
    assert server.commands[: server.commands.index("MULTI")].count("CLIENT KILL TYPE normal") == 1


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        (b"+CONTINUE\r\n" + LOST[:5], "timed out after"),
        (b"\n+FULLRESYNC A 1\r\n\n$999999999\r\n", "limit of 1 MB"),
        (b"-NOPERM no\r\n", "ACL SETUSER default +psync"),
        (b"+FULLRESYNC A 1\r\n$EOF:x\r\n", "replied to PSYNC"),
        (b"x" * 5000, "malformed"),
    ],
)
async def test_a_salvage_that_fails_leaves_no_file_and_still_demotes(
    server: OldMaster, autojump_clock: MockClock, tmp_path: Path, answer: bytes, problem: str
) -> None:
    server.psync = [answer]
    await server.salvaging.run()
    assert problem in server.heard[-1].result.problem
    assert server.is_demoted
    assert not [*await trio.Path(tmp_path).iterdir()]


async def test_counting_ends_at_the_deadline_and_keeps_the_salvage(
    server: OldMaster, autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def one_step_a_second(self: SalvageDirectory, path: str) -> Iterator[Count]:
        for step in range(100):
            autojump_clock.jump(1)
            yield Count(step)

    monkeypatch.setattr(SalvageDirectory, "running_counts", one_step_a_second)
    await server.salvaging.run()
    assert server.heard[-1].result.path and server.heard[-1].result.commands is None and server.is_demoted


async def test_a_bug_in_the_store_does_not_stop_the_demotion(server: OldMaster, autojump_clock: MockClock) -> None:
    server.salvaging.store = SimpleNamespace(begin=lambda record, size: 1 / 0, room=lambda record: 1000)
    await server.salvaging.run()
    assert (server.heard[-1].result.problem, server.is_demoted) == ("unexpected error: ZeroDivisionError", True)


async def test_an_election_ends_the_salvage_and_the_pause_without_a_demotion(
    server: OldMaster, autojump_clock: MockClock
) -> None:
    server.psync = [b"+FULLRESYNC A 1\r\n"]
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.salvaging.run)
        await trio.sleep(1)
        server.kit.vote_asked(P1, 6, about=R1)
        await trio.sleep(0.1)
        assert (server.commands[-1], server.is_demoted) == ("CLIENT UNPAUSE", False)
    assert not (server.heard[-1].unreachable or server.heard[-1].result.fenced)


@pytest.mark.parametrize(
    ("role", "replid"),
    [("role:slave\r\nmaster_host:127.0.0.9\r\nmaster_port:0", "A"), ("role:master", "C")],
    ids=["detached", "promoted"],
)
async def test_a_server_that_an_unknown_leader_has_taken_is_not_demoted(
    server: OldMaster, autojump_clock: MockClock, role: str, replid: str
) -> None:
    server.has_reader = True
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.salvaging.run)
        await trio.sleep(1)
        server.role, server.replid, server.has_reader = role, replid, False
    assert (server.commands[-1], server.is_demoted, server.heard[-1].unreachable) == ("CLIENT UNPAUSE", False, False)


async def test_another_process_at_the_address_gets_no_command(server: OldMaster, autojump_clock: MockClock) -> None:
    server.run_id = "9" * 40
    await server.salvaging.run()
    assert not server.commands
    assert server.heard[-1].unreachable


async def test_a_server_that_an_fsync_blocks_is_salvaged(server: OldMaster, autojump_clock: MockClock) -> None:
    server.is_blocked = True
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.salvaging.run)
        await trio.sleep(5)
        server.is_blocked = False
        for send in server.unsent:
            send()
    assert (server.heard[0].result.commands, server.is_demoted) == (2, True)


async def test_a_complete_copy_outlasts_the_deadline(
    server: OldMaster, autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    abandoned: list[Callable[..., object]] = []

    async def flush_slowly(self: Salvaging, work: Callable[..., object], *args: object) -> object:
        if work.__name__ == "commit":
            abandoned.append(work)
            await trio.sleep_forever()
        return work(*args)

    monkeypatch.setattr(Salvaging, "_in_thread", flush_slowly)
    await server.salvaging.run()
    assert server.is_demoted
    assert await trio.Path(str(abandoned[0]()), "stream.resp").read_bytes() == LOST
    assert "the copy is complete" in server.heard[0].result.problem


@pytest.mark.parametrize(
    ("memory", "snapshot", "kind"),
    [
        (10**9, b"$5\r\nREDIS", "snapshot"),
        (10**9, b"$999999999\r\n", "stream"),
        (10**9, b"", "stream"),
        (1000, b"$999999999\r\n", "stream"),
    ],
    ids=["compressible", "too large", "too slow", "larger than expected"],
)
async def test_the_end_of_the_backlog_replaces_only_a_snapshot_that_has_failed(
    server: OldMaster, autojump_clock: MockClock, memory: int, snapshot: bytes, kind: str
) -> None:
    server.keyspace = [f"used_memory_dataset:{memory}", f"repl_backlog_first_byte_offset:{FORK + 6}"]
    server.psync = [b"+FULLRESYNC A 1\r\n" + snapshot, b"+CONTINUE\r\n" + LOST[5:]]
    await server.salvaging.run()
    assert {f"PSYNC A {FORK + 1}", f"PSYNC A {FORK + 6}"} <= {*server.commands} and server.is_demoted
    result = server.heard[-1].result
    kept = Salvaged.read(Path(result.path))
    assert kept is not None and (kept.record.kind, result.commands) == (kind, None)
    assert (
        kept.record.is_partial == ("the first 5 bytes" in result.problem) == bool(result.problem) == (kind == "stream")
    )
    assert kind == "snapshot" or kept.count().writes == 1


@pytest.mark.parametrize(
    ("answer", "name", "kept"),
    [
        (b"+CONTINUE\r\n" + LOST[14:] + stream("PING"), "stream.resp", stream("PING,DEL b,PING")),
        (b"+FULLRESYNC A 1\r\n$5\r\nREDIS", "dump.rdb", b"REDIS"),
    ],
)
async def test_only_a_stream_is_aligned_after_an_estimated_fork(server, autojump_clock, answer, name, kept) -> None:
    server.psync = [answer]
    await evolve(server.salvaging, plan=replace(server.salvaging.plan, is_fork_estimated=True)).run()
    assert await trio.Path(server.heard[0].result.path, name).read_bytes() == kept
