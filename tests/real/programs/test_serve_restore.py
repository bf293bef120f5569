"""A real server decides whether a backup is loadable, before ``serve`` replaces any data."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
import trio

from tests.lab.harness.lab import Kind, Lab, Monitor
from tests.lab.harness.served import ServedServer, served_servers
from tests.lab.harness.servers import ALL_FLAVOURS, DEFAULT, Flavour
from trio_sentinel.client.access import Access
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.serve import server_conf
from trio_sentinel.serve.restore import files
from trio_sentinel.serve.restore.progress import Progress
from trio_sentinel.serve.restore.trial import why_unloadable

pytestmark = [pytest.mark.real, pytest.mark.any_server]

KEY = b"\x00\x01a\x06backup"


def rdb(body: bytes = KEY, *, version: int = 9, database: int = 0, checksum: bytes = bytes(8)) -> bytes:
    return b"REDIS%04d\xfe%c%b\xff%b" % (version, database, body, checksum)


@pytest.mark.parametrize("flavour", ALL_FLAVOURS)
@pytest.mark.parametrize("appendonly", ["yes", "no"])
@pytest.mark.parametrize(
    ("backup", "problem"),
    [
        pytest.param(rdb(database=19), "^$", id="loadable with these settings"),
        pytest.param(rdb(database=20), "more than 20 databases", id="databases"),
        pytest.param(rdb(version=99), "version 99", id="newer"),
        pytest.param(rdb(checksum=b"12345678"), "checksum", id="checksum"),
        pytest.param(rdb(KEY + b"\x63\x01b\x01c"), "(type|opcode) 99|Short read", id="corrupt"),
        pytest.param(rdb(b"\x00\x01a\x3f"), "Short read", id="truncated"),
        pytest.param(rdb(b"\x07\x01a\x81abcdefgh\x00"), "module", id="module"),
    ],
)
def test_the_trial_load_has_the_servers_settings_and_leaves_its_files_alone(
    tmp_path: Path, flavour: Flavour, appendonly: str, backup: bytes, problem: str
) -> None:
    own = {"dump.rdb": "live", "appendonly.aof": "live", "log": "", "pid": "", "users": "user default off\n"}
    for name, text in own.items():
        (tmp_path / name).write_text(text)
    options = (
        f"--appendonly {appendonly} --aclfile users --logfile log --pidfile pid --daemonize yes --loglevel warning"
    )
    words = [flavour.binary, "--dir", str(tmp_path), *options.split(), "-"]
    conf = server_conf.read(words, lambda _: [])
    (tmp_path / "restore.rdb").write_bytes(backup)
    files.claim(conf)
    files.stage(conf)
    progress = Progress("", lambda level, text: None)
    assert re.search(
        problem, trio.run(why_unloadable, words, b"databases 20\n", files.staged(conf), Access(), progress)
    )
    files.reject(conf)
    (tmp_path / "restore.rdb.ignored").unlink()
    assert {path.name: path.read_text() for path in tmp_path.rglob("*") if path.is_file()} == own


def running(lab: Lab, *lines: str) -> ServedServer:
    (server,) = served_servers(lab, "appendonly yes", *lines, count=1)
    server.follow([lab.sentinel(Kind.OURS, Monitor(server.port, down_after_ms=60_000)).port])
    lab.start(server)
    server.ask("SET", "a", "previous")
    return server


def notes(server: ServedServer) -> Title:
    return Title.of(server.client.config_get(TITLE_SETTING))


def restart_with(lab: Lab, server: ServedServer, backup: bytes) -> None:
    (server.directory / "restore.rdb").write_bytes(backup)
    server.terminate()
    lab.start(server)


@pytest.mark.long
def test_a_backup_is_rejected_and_another_is_restored_and_undone(lab: Lab) -> None:
    server = running(lab)
    restart_with(lab, server, rdb(version=99))
    assert (server.ask("GET", "a"), notes(server).unrestored) == ("previous", "unloadable")
    assert notes(server).clean_start_s and not notes(server).restored_start_s

    restart_with(lab, server, rdb())
    assert server.ask("GET", "a") == "backup"
    assert notes(server).restored_start_s and not notes(server).clean_start_s

    (aside,) = server.directory.glob("replaced-*")
    command = [DEFAULT.binary, *"--port 0 --unixsocket undo.sock --appendonly yes --dbfilename previous.rdb".split()]
    with subprocess.Popen(command, cwd=aside, stdout=subprocess.PIPE, text=True) as temporary:
        assert any("eady to accept" in line for line in temporary.stdout or ())
        temporary.terminate()
        temporary.communicate()
    restart_with(lab, server, (aside / "previous.rdb").read_bytes())
    assert server.ask("GET", "a") == "previous"


def has_ended(pid: str) -> bool:
    with suppress(OSError):
        return ") Z " in Path(f"/proc/{pid}/stat").read_text()
    return True


SLOWLY = ("key-load-delay 10000", "loading-process-events-interval-bytes 1024")


def start_long_restore(lab: Lab, server: ServedServer, step: str) -> None:
    server.terminate()
    keys = b"".join(b"\x00\x03%03d\x32%b" % (number, bytes(50)) for number in range(600))
    (server.directory / "restore.rdb").write_bytes(rdb(KEY + keys))
    server.spawn()
    lab.wait_until(lambda: f"{step} the backup: " in server.out_path.read_text(), "it shows progress")


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_check_leaves_the_previous_data_and_no_process(lab: Lab, number: int) -> None:
    start_long_restore(lab, server := running(lab, *SLOWLY), "Checking")
    children = " ".join(file.read_text() for file in Path(f"/proc/{server.pid}/task").glob("*/children")).split()
    os.kill(server.pid, number)
    server.wait_exit()
    lab.wait_until(lambda: children and all(map(has_ended, children)), "the temporary server has ended")
    lab.start(server)
    assert (server.ask("GET", "a"), notes(server).unrestored) == ("previous", "interrupted")


@pytest.mark.long
@pytest.mark.parametrize("end", [ServedServer.terminate, ServedServer.kill])
def test_an_interrupted_load_is_repeated_and_still_noted_as_a_restore(lab: Lab, end) -> None:
    start_long_restore(lab, server := running(lab, *SLOWLY), "Loading")
    end(server)
    lab.start(server)
    assert lab.wait_until(lambda: server.ask("DBSIZE"), "it has loaded") == 601
    assert notes(server).restored_start_s and not notes(server).clean_start_s
