"""What ``serve`` vouches for when a real server with ``appendfsync always`` is killed and started again."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.lab.harness.served import served_servers
from tests.lab.harness.servers import FLAVOURS
from tests.real.programs.test_serve_position import notes, read_position, served_replica, title_after_restart
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.model.records.profile import read_profile
from trio_sentinel.model.records.title import LAUNCH_S
from trio_sentinel.model.values import Marker
from trio_sentinel.wire import readings

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.parametrize("flavour", FLAVOURS), pytest.mark.long]


def folder(server) -> Path:
    return Path(server.client.config_get("dir")["dir"])


def file(server, suffix: str) -> Path:
    return folder(server) / f"{server.client.config_get('appendfilename')['appendfilename']}.{suffix}"


@pytest.fixture
def server(lab, flavour):
    server = served_replica(lab, flavour, toml='[durable]\n"*" = 1\n')
    assert notes(server).flushing[1:] == (True, False), "it ran without serve"
    server.ask("REPLICAOF", "NO", "ONE")
    lab.wait_until(file(server, "flushed").exists, "serve has seen it flush")
    return server


def restarts_complete(lab, server) -> bool:
    title_after_restart(lab, server)
    return notes(server).flushing.is_file_complete


def test_a_file_is_complete_until_it_is_replaced_by_a_copy(lab, server) -> None:
    assert restarts_complete(lab, server)
    assert restarts_complete(lab, server)
    info = "".join(f"\n{name}:{value}\r" for name, value in server.info("server").items())
    assert abs(readings.info(info.encode()).started_at_s - notes(server).flushing.started_at_s) <= LAUNCH_S
    files = folder(server) / server.client.config_get("appenddirname")["appenddirname"]
    shutil.copytree(files.rename(files.with_name("original")), files)
    assert not restarts_complete(lab, server)


def test_older_files_in_the_same_directory_are_not_complete(lab, server) -> None:
    files = folder(server) / server.client.config_get("appenddirname")["appenddirname"]
    backup = shutil.copytree(files, files.with_name("backup"))
    server.ask("SET", "b", "22")
    server.kill()
    shutil.copytree(backup, files, dirs_exist_ok=True)
    server.spawn()
    lab.wait_until(lambda: server.info("persistence")["loading"] == 0, "it has loaded its files")
    assert not notes(server).flushing.is_file_complete


@pytest.mark.parametrize(
    ("name", "weak", "strong"), [("appendfsync", "everysec", "always"), ("no-appendfsync-on-rewrite", "yes", "no")]
)
def test_a_weaker_setting_at_run_time_ends_the_evidence(lab, server, name, weak, strong) -> None:
    server.ask("CONFIG", "SET", name, weak)
    lab.wait_until(lambda: not notes(server).flushing.is_on, "serve has noticed")
    server.ask("REPLICAOF", "127.0.0.9", "0")
    server.ask("CONFIG", "SET", name, strong)
    assert not restarts_complete(lab, server)


@pytest.mark.parametrize("loses_power", [False, True])
def test_a_file_is_complete_after_a_resynchronisation_only_if_it_has_the_new_data(lab, flavour, server, loses_power):
    (source,) = served_servers(lab, "repl-diskless-sync-delay 0", count=1, flavour=flavour)
    source.spawn()
    lab.wait_until(lambda: source.role == "master", "the source runs")
    source.ask("MSET", *range(200))
    server.ask("CONFIG", "SET", "rdb-key-save-delay", "500000")
    directory, records = (
        folder(server),
        {(path := file(server, one)): path.read_bytes() for one in ("flushed", "extent")},
    )
    server.ask("REPLICAOF", "127.0.0.1", source.port)
    lab.wait_until(lambda: server.info("replication")["master_link_status"] == "up", "it has resynchronised")
    is_stored = not server.info("persistence")["aof_rewrite_in_progress"]  # Valkey 9.1 may keep the snapshot
    if loses_power:  # before serve has looked again, and before the temporary file is on the disk
        server.ask("CONFIG", "REWRITE")  # the source has overwritten that file
        server.kill()
        for path in (*directory.rglob("temp-*.incr"), *directory.glob("*.stopped")):
            path.unlink()
        for path, content in records.items():
            path.write_bytes(content)
        server.spawn()
        lab.wait_until(lambda: server.info("persistence")["loading"] == 0, "it has loaded its files")
        assert notes(server).flushing.is_file_complete == is_stored
    for _ in range(2):
        assert restarts_complete(lab, server) == is_stored == (server.ask("DBSIZE") == 100)


def test_the_count_after_the_marker_survives_a_rewrite(lab, server) -> None:
    lab.wait_until(file(server, "current").exists, "serve has linked the file")
    server.ask("BGREWRITEAOF")
    lab.wait_until(server.has_append_only_file, "the marker is in the base file")
    assert restarts_complete(lab, server)
    assert notes(server).carried == Marker(read_position(server.client), len(stream("SET a 1")))
    link = file(server, "current")
    server.terminate()
    assert not link.exists()


@pytest.mark.parametrize("was_complete", [True, False])
def test_a_clean_shutdown_leaves_a_file_as_complete_as_it_was(lab, server, was_complete) -> None:
    record = file(server, "flushed")
    server.ask("SET", "b", "22")
    server.terminate()
    if not was_complete:
        record.unlink()
    server.spawn()
    lab.wait_until(lambda: server.info("persistence")["loading"] == 0, "it has loaded its files")
    assert notes(server).flushing.is_file_complete == was_complete


def test_io_threads_end_the_flushing_only_where_they_acknowledge_early(lab, flavour) -> None:
    server = served_replica(lab, flavour, "io-threads 2")
    info = "".join(f"\n{name}:{value}\r" for name, value in server.info("server").items())
    profile = read_profile(info.encode())
    assert notes(server).flushing.is_on != profile.version.has_early_threads
    assert profile.acknowledges_early == profile.version.has_early_threads
