"""The position of a detached server. An election relies on it, so it is exact or absent."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import patch

import pytest
import trio

from tests.unit.serve.deployment import ACCESS, DETACHED, Deployment, Server
from tests.unit.serve.test_aof_tail import FIRST, WRITE, files, marked
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.values import Applied
from trio_sentinel.serve.own_server import OwnServer
from trio_sentinel.serve.position import MOST_PAUSE_S, report_positions

ONE_WRITE = Applied("a" * 8, 500, FIRST, len(WRITE), len(WRITE))
TWO_WRITES = ONE_WRITE._replace(tail_bytes=2 * len(WRITE), replicated_bytes=2 * len(WRITE))
RESYNC_FILE = "temp-a.aof.incr"


@pytest.fixture
def server(deployment: Deployment, nursery: trio.Nursery, tmp_path: Path) -> Server:
    """A detached server with one write after its marker. The reports begin when the test first sleeps."""
    conf = files(tmp_path, marked(FIRST) + WRITE)

    async def report() -> None:
        await trio.testing.wait_all_tasks_blocked()
        await report_positions(OwnServer(conf, ACCESS, deployment.write))

    nursery.start_soon(report)
    deployment.server.info |= DETACHED | {"slave_repl_offset": "500", "slave_read_repl_offset": "600"}
    return deployment.server


async def reported(server: Server, after_s: float = 0.3) -> Applied | None:
    await trio.sleep(after_s)
    await trio.testing.wait_all_tasks_blocked()  # a poll may be due at the same instant
    return server.title.applied


async def test_the_position_is_added_to_the_other_notes(server: Server, deployment: Deployment, autojump_clock) -> None:
    server.settings[TITLE_SETTING] = "{title} unfenced=0,10,0"
    assert await reported(server) == ONE_WRITE
    assert server.title.source.startswith("{title} unfenced=0,10,0 ") and not deployment.log


@pytest.mark.parametrize(
    "info",
    [
        {"master_port": "6379"},
        {"loading": "1"},
        {"repl_backlog_active": "0"},
        {"aof_enabled": "0"},
        {"aof_rewrite_scheduled": "1"},
    ],
    ids=str,
)
async def test_there_is_none_if_the_file_may_not_match_the_offset(
    server: Server, info: dict[str, str], autojump_clock
) -> None:
    server.info |= info
    assert await reported(server) is None


@pytest.mark.parametrize("content", [WRITE, marked(FIRST) + bytes(99)], ids=["no marker", "damaged"])
async def test_there_is_none_if_the_file_cannot_be_counted(
    server: Server, tmp_path: Path, content: bytes, autojump_clock
) -> None:
    files(tmp_path, content)
    assert await reported(server) is None


async def test_the_file_from_before_a_full_resynchronisation_is_not_counted(
    server: Server, tmp_path: Path, autojump_clock
) -> None:
    (tmp_path / RESYNC_FILE).touch()
    assert await reported(server) is None


@pytest.mark.parametrize("field", ["aof_buffer_length", "aof_rewrite_in_progress", "aof_rewrite_scheduled"])
async def test_the_count_waits_until_the_file_has_all_writes(
    server: Server, tmp_path: Path, field: str, autojump_clock
) -> None:
    server.info[field] = "1"
    if "rewrite" in field:
        (tmp_path / RESYNC_FILE).touch()
    assert await reported(server) is None
    files(tmp_path, marked(FIRST) + 2 * WRITE)
    (tmp_path / RESYNC_FILE).unlink(missing_ok=True)
    server.info[field] = "0"
    assert await reported(server) == TWO_WRITES


async def test_an_ordinary_rewrite_does_not_delay_the_count(server: Server, autojump_clock) -> None:
    server.info["aof_rewrite_in_progress"] = "1"
    assert await reported(server) == ONE_WRITE


async def test_an_attached_server_is_not_polled(server: Server, autojump_clock) -> None:
    server.info |= {"master_port": "6379", "aof_buffer_length": "1"}
    await trio.sleep(60)
    assert server.commands == ["INFO"]


async def test_each_election_gets_a_new_count_promptly_even_after_an_outage(
    server: Server, tmp_path: Path, autojump_clock
) -> None:
    server.is_up = False
    await trio.sleep(60)
    server.is_up = True
    assert await reported(server, MOST_PAUSE_S) == ONE_WRITE
    files(tmp_path, marked(FIRST) + 2 * WRITE)
    server.info["slave_repl_offset"] = "700"
    server.disconnect_clients()
    assert await reported(server) == TWO_WRITES._replace(offset=700)


async def test_a_busy_server_is_asked_again(server: Server, autojump_clock) -> None:
    server.errors["INFO"] = "BUSY Redis is busy running a script"
    assert await reported(server) is None
    server.errors.clear()
    assert await reported(server, 1) == ONE_WRITE


@pytest.mark.parametrize("command", ["CONFIG GET", "CONFIG SET"])
async def test_a_missing_permission_is_logged_once(
    server: Server, deployment: Deployment, command: str, autojump_clock
) -> None:
    server.errors[command] = "NOPERM no permissions"
    for _ in range(2):
        assert await reported(server) is None
        server.disconnect_clients()
    (line,) = deployment.log
    assert "NOPERM" in line


async def test_a_lack_of_threads_does_not_end_serve(server: Server, deployment: Deployment, autojump_clock) -> None:
    with patch.object(trio.to_thread, "run_sync", side_effect=RuntimeError("can't start new thread")):
        assert await reported(server) is None
    assert await reported(server, 1) == ONE_WRITE and "new thread" in deployment.log[0]
