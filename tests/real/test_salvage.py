"""Diverged writes are reported, and with ``[salvage]`` saved, before a real server is overwritten."""

from __future__ import annotations

import json
import socket
import stat
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec
import pytest
import redis

from tests.lab.harness.lab import MASTER, DataServer, Flavour, Kind, Lab, Monitor
from tests.lab.harness.sentinels import Sentinel
from tests.lab.harness.served import served_servers
from tests.lab.harness.servers import DEFAULT, FLAVOURS
from tests.unit.adapters.test_salvage_dir import directory, record, save
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.wire import documents, marker

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.ours_only]

WRITES = 300
VALUE = "x" * 200


def command(*words: object) -> bytes:
    return subprocess.run(
        [sys.executable, "-m", "trio_sentinel", *map(str, words)], capture_output=True, check=True
    ).stdout


def watched(
    lab: Lab, master: DataServer, *, count: int = 1, replicas: int = 1, toml: str | None = ""
) -> list[Sentinel]:
    """Sentinels that salvage to a directory each, unless `toml` is None."""
    monitor = Monitor(master.port, quorum=count // 2 + 1, down_after_ms=3000)
    sentinels = [lab.sentinel(Kind.OURS, monitor, start=False) for _ in range(count)]
    for one in sentinels if toml is not None else ():
        one.conf_path.with_name("sentinel.toml").write_text(f'[salvage]\ndir = "salvage"\n{toml}')
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=replicas)
    return sentinels


def pair(lab: Lab, flavour: Flavour) -> tuple[DataServer, DataServer]:
    master = lab.server(flavour)
    master.ask("SET", "kept", "1")
    return master, lab.server(flavour, replica_of=master)


def fall_behind(replica: DataServer) -> None:
    """It loses its link, and gets no new one."""
    replica.configure({"masteruser": "nobody", "masterauth": "wrong"})
    replica.ask("CLIENT", "KILL", "TYPE", "master")


def write(server: DataServer, count: int = WRITES) -> None:
    with server.client.pipeline(transaction=False) as pipe:
        for number in range(count):
            pipe.set(f"order{number}", VALUE)
        pipe.execute()


def fail_over(lab: Lab, sentinel: Sentinel, replica: DataServer) -> None:
    """Promote a replica that has fallen behind, while its master lives."""
    lab.start_failover(sentinel)
    lab.wait_until(lambda: replica.role == "master", "the replica is promoted")


def report(lab: Lab, sentinel: Sentinel, server: DataServer) -> dict[str, Any]:
    def found() -> dict[str, Any] | None:
        losses = msgspec.to_builtins(documents.read(HistoryReport, sentinel.ask("SENTINEL", "HISTORY")).data_losses)
        return next((one for one in losses if one["server"].endswith(f":{server.port}") and not one["pending"]), None)

    return lab.wait_until(found, f"{sentinel.name} reports the loss of {server.name}")


def replay(path: str, server: DataServer, *options: str) -> None:
    with socket.create_connection(server.address, timeout=30) as sock:
        sock.sendall(command("salvage", path, "--pipe", *options) + b"ECHO done\r\n")
        replies = b""
        while not replies.endswith(b"done\r\n"):
            replies += sock.recv(65536)
    assert b"\n-" not in replies


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_the_loss_is_reported_without_any_setting_and_survives_a_restart(lab: Lab, flavour: Flavour) -> None:
    master, replica = pair(lab, flavour)
    (sentinel,) = watched(lab, master, toml=None)
    fall_behind(replica)
    write(master)
    fail_over(lab, sentinel, replica)
    loss = report(lab, sentinel, master)
    assert (loss["verdict"], loss["exact"], loss["salvaged"]) == ("possible", True, None)
    assert WRITES * len(VALUE) < loss["bytes"] < 2 * WRITES * len(VALUE)
    assert loss["summary"] in sentinel.log()
    assert not any("pause" in name for name in master.info("commandstats"))
    sentinel.terminate()
    lab.start(sentinel)
    assert report(lab, sentinel, master) == loss
    lab.wait_until(lambda: loss["summary"] in str(sentinel.ask("SENTINEL", "EXPLAIN", MASTER)), "the status has it")


@pytest.mark.parametrize("flavour", FLAVOURS)
def test_the_lost_commands_are_saved_and_can_be_replayed(lab: Lab, flavour: Flavour) -> None:
    master, replica = pair(lab, flavour)
    sentinels = watched(lab, master, count=3)
    settings = master.ask("CONFIG", "GET", "min-*")
    fall_behind(replica)
    write(master)
    master.ask("SET", b"\xff\x1b[2J", b"\r\n\0")
    master.ask("EVAL", "redis.call('select', 3) redis.call('incr', 'a') redis.call('incr', 'b')", 0)
    fail_over(lab, sentinels[0], replica)
    # Whichever sentinel reaches the old master first salvages it. That need not be the leader.
    sentinels.sort(key=lambda one: report(lab, one, master)["salvaged"] is None)
    loss = report(lab, sentinels[0], master)
    assert (loss["verdict"], loss["exact"], loss["commands"]) == ("lost", True, WRITES + 3)
    assert all(report(lab, one, master)["verdict"] != "none" for one in sentinels)
    path = Path(loss["salvaged"])
    assert {stat.S_IMODE(one.stat().st_mode) for one in (path.parent, path, *path.iterdir())} == {0o700, 0o600}
    assert master.ask("CONFIG", "GET", "min-*") == settings
    assert "min-" not in master.conf_path.read_text()
    assert replica.ask("DBSIZE") == 1, "nothing is replayed by itself"
    assert f"{WRITES + 3} commands".encode() in command("salvage", sentinels[0].conf_path)
    assert path.name.encode() in b"".join(command("history", f"127.0.0.1:{sentinels[1].port}").split())
    replay(str(path), replica, "--db", "0")
    assert replica.ask("DBSIZE") == WRITES + 2
    assert replica.ask("GET", b"\xff\x1b[2J") == "\r\n\0"
    assert replica.ask("EVAL", "redis.call('select', 3) return redis.call('mget', 'a', 'b')", 0) == ["1", "1"]
    lab.wait_until(lambda: master.ask("DBSIZE") == WRITES + 2, "the old master is no longer paused")


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_every_acknowledged_write_of_a_master_that_wakes_is_salvaged_by_several_sentinels(
    lab: Lab, flavour: Flavour
) -> None:
    master, replica = pair(lab, flavour)
    sentinels = watched(lab, master, count=3)
    master.stop()
    lab.wait_until(lambda: all(one.address() == replica.address for one in sentinels), "the master is replaced")
    acknowledged = 0
    with socket.create_connection(master.address, timeout=30) as sock, suppress(OSError):
        sock.sendall(b"INCR count\r\n")
        master.cont()
        while sock.recv(100).startswith(b":"):
            acknowledged += 1
            sock.sendall(b"INCR count\r\n")
    losses = [report(lab, one, master) for one in sentinels]
    assert acknowledged and any(one["salvaged"] for one in losses)
    for loss in (one for one in losses if one["commands"] is not None):
        assert loss["commands"] - acknowledged in (0, 1)
    assert master.follows(replica)


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_past_the_backlog_the_snapshot_is_kept(lab: Lab, flavour: Flavour) -> None:
    master, replica = pair(lab, flavour)
    master.configure({"repl-backlog-size": "16384", "repl-diskless-sync-delay": "600"})
    (sentinel,) = watched(lab, master)
    fall_behind(replica)
    write(master, 5000)
    fail_over(lab, sentinel, replica)
    loss = report(lab, sentinel, master)
    assert (loss["verdict"], loss["commands"]) == ("possible", None)
    assert b"--dbfilename dump.rdb" in command("salvage", loss["salvaged"])
    reader = lab.server(flavour)
    directory = Path(reader.ask("CONFIG", "GET", "dir")[1])
    reader.kill()
    (directory / "dump.rdb").write_bytes(Path(loss["salvaged"], "dump.rdb").read_bytes())
    lab.start(reader)
    lab.wait_until(lambda: reader.ask("DBSIZE") == 5001, "the snapshot has all keys")


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_of_a_snapshot_above_the_limit_the_end_of_the_backlog_is_kept(lab: Lab, flavour: Flavour) -> None:
    master, replica = pair(lab, flavour)
    master.configure({"repl-backlog-size": "16384", "rdbcompression": "no"})
    (sentinel,) = watched(lab, master, toml="max_mb = 1")
    fall_behind(replica)
    write(master, 6000)
    fail_over(lab, sentinel, replica)
    path = report(lab, sentinel, master)["salvaged"]
    with pytest.raises(subprocess.CalledProcessError) as refusal:
        command("salvage", path, "--pipe")
    assert b"--db N" in refusal.value.stderr
    replay(path, replica, "--db", "0")
    assert (replica.ask("GET", "order5999"), replica.ask("GET", "order0")) == (VALUE, None)


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_a_replica_that_was_ahead_of_the_promoted_one_is_salvaged(lab: Lab, flavour: Flavour) -> None:
    master, behind = pair(lab, flavour)
    ahead = lab.server(flavour, replica_of=master, priority=0)
    (sentinel,) = watched(lab, master, replicas=2)
    fall_behind(behind)
    write(master)
    lab.wait_until(lambda: ahead.ask("DBSIZE") == WRITES + 1, "one replica has the writes")
    master.kill()
    loss = report(lab, sentinel, ahead)
    assert (loss["verdict"], loss["exact"], loss["commands"]) == ("lost", True, WRITES)
    assert ahead.follows(behind)
    assert sentinel.address() == behind.address


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
@pytest.mark.parametrize("has_log", [False, True], ids=["dump", "append-only file"])
def test_an_old_master_that_restarts_from_its_files_is_salvaged(lab: Lab, flavour: Flavour, has_log: bool) -> None:
    master, replica = pair(lab, flavour)
    if has_log:
        master.configure({"appendonly": "yes", "appendfsync": "always"})
        master.ask("CONFIG", "REWRITE")
        lab.wait_until(master.has_append_only_file, "the file is written")
    (sentinel,) = watched(lab, master)
    fall_behind(replica)
    write(master)
    master.ask("SAVE")
    master.kill()
    lab.wait_until(lambda: sentinel.address() == replica.address, "the master is replaced")
    lab.start(master)
    loss = report(lab, sentinel, master)
    assert (loss["verdict"], loss["exact"]) == ("unknown", False)
    assert b"order299" in Path(loss["salvaged"], "dump.rdb").read_bytes()


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_in_durable_mode_unconfirmed_writes_of_a_detached_server_are_salvaged(lab: Lab, flavour: Flavour) -> None:
    """The old master restarts from its dump as a detached replica."""
    master, *replicas = servers = list(lab.trio_of_servers(flavour))
    sentinels = watched(lab, master, count=3, replicas=2, toml=f"[durable]\n{MASTER} = 1")
    lab.wait_until(lambda: "replicaof 127." in master.conf_path.read_text(), "the master restarts detached")
    lab.wait_until(lambda: all(one.follows(master) for one in replicas), "the replicas are back")
    for one in sentinels:
        one.stop()  # or they would restore the fence
    master.ask("CONFIG", "SET", "min-replicas-to-write", "0")
    for replica in replicas:
        fall_behind(replica)
    write(master)
    master.ask("SAVE")
    master.kill()
    for one in sentinels:
        one.cont()
    lab.wait_until(lambda: all(one.address() != master.address for one in sentinels), "the master is replaced")
    for replica in replicas:
        replica.configure({"masteruser": "", "masterauth": ""})
    lab.start(master)
    lab.wait_agreement(sentinels, servers)
    paths = [path for one in sentinels if (path := report(lab, one, master)["salvaged"])]
    assert paths and all(b"order299" in Path(path, "dump.rdb").read_bytes() for path in paths)
    assert master.ask("CONFIG", "GET", "min-replicas-to-write")[1] == "1"


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
@pytest.mark.parametrize("permission", ["psync", "client|pause"])
def test_a_missing_permission_is_named_and_the_old_master_is_demoted(
    lab: Lab, flavour: Flavour, permission: str
) -> None:
    master, replica = pair(lab, flavour)
    (sentinel,) = watched(lab, master)
    fall_behind(replica)
    write(master)
    master.deny(permission)
    fail_over(lab, sentinel, replica)
    loss = report(lab, sentinel, master)
    assert loss["verdict"] in ("possible", "unknown")  # nothing was counted
    assert loss["not_salvaged"].endswith(f"ACL SETUSER default +{permission}")


def slow_salvage(lab: Lab, flavour: Flavour, timeout_s: int) -> tuple[DataServer, DataServer, Sentinel]:
    """The old master is being salvaged, and its snapshot takes minutes."""
    master, replica = pair(lab, flavour)
    master.configure({"repl-backlog-size": "16384", "rdb-key-save-delay": "100000"})
    (sentinel,) = watched(lab, master, toml=f"timeout = {timeout_s}")
    fall_behind(replica)
    write(master, 5000)
    fail_over(lab, sentinel, replica)

    def is_read() -> bool:
        with suppress(redis.ConnectionError):
            return master.info().get("slave0", {}).get("port") == 0
        return False

    lab.wait_until(is_read, "the salvage has begun")
    return master, replica, sentinel


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_the_new_master_serves_during_a_salvage_which_ends_at_its_deadline(lab: Lab, flavour: Flavour) -> None:
    master, replica, sentinel = slow_salvage(lab, flavour, 4)
    assert sentinel.address() == replica.address
    assert replica.ask("SET", "new", "1")
    assert report(lab, sentinel, master)["not_salvaged"] == "timed out after 4 s"
    assert not any(sentinel.conf_path.with_name("salvage").iterdir())


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_the_fence_ends_by_itself_when_the_sentinel_dies(lab: Lab, flavour: Flavour) -> None:
    master, _, sentinel = slow_salvage(lab, flavour, 4)
    sentinel.kill()
    master.ask("CONFIG", "REWRITE")
    with socket.create_connection(master.address, timeout=60) as sock:
        sock.sendall(b"SET late 1\r\n")
        assert sock.recv(100) == b"+OK\r\n"
    assert "min-" not in master.conf_path.read_text()


@pytest.mark.long
def test_a_salvage_gives_way_when_the_new_master_dies(lab: Lab) -> None:
    master, replica, sentinel = slow_salvage(lab, DEFAULT, 600)
    lab.wait_until(lambda: sentinel.master()["port"] == str(replica.port), "the failover has ended")
    replica.kill()
    with socket.create_connection(master.address, timeout=60) as sock, suppress(ConnectionError):
        sock.sendall(b"SET late 1\r\n")
        assert sock.recv(100) in (b"+OK\r\n", b"")  # its promotion may close the connection first
    assert (master.role, master.ask("EXISTS", "order4999")) == ("master", 1)


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
@pytest.mark.parametrize("lines", [(), ("appendonly yes", "appendfsync always")], ids=["dump", "append-only file"])
def test_serve_keeps_the_files_of_an_old_master(lab: Lab, flavour: Flavour, lines: tuple[str, ...]) -> None:
    (master,) = served_servers(lab, *lines, count=1, flavour=flavour)
    sentinel = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1, down_after_ms=3000))
    master.follow([sentinel.port], "--salvage-dir", str(lab.directory / "kept"))
    lab.start(master)
    master.ask("SET", "kept", "1")
    replica = lab.server(flavour, replica_of=master)
    lab.wait_acquainted([sentinel], replicas=1)
    fall_behind(replica)
    write(master)
    lab.wait_until(lambda: not master.client.info()["rdb_bgsave_in_progress"], "the replica's snapshot is done")
    master.ask("SAVE")
    master.kill()
    lab.wait_until(lambda: sentinel.address() == replica.address, "the master is replaced")
    lab.start(master)
    lab.wait_until(lambda: master.follows(replica) and master.ask("DBSIZE") == 1, "the old master is overwritten")
    (found,) = json.loads(command("salvage", lab.directory / "kept", "--json"))
    assert found["kind"] in (("tail", "files") if lines else ("files",))  # a tail needs a checkpoint before the fork
    assert any(b"order299" in one.read_bytes() for one in Path(found["path"]).rglob("*") if one.is_file())
    loss = report(lab, sentinel, master)
    assert loss["verdict"] in ("lost", "unknown")
    assert "Run trio-sentinel salvage" in loss["where"]


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_a_replay_with_once_can_be_interrupted_and_repeated(lab: Lab, flavour: Flavour) -> None:
    server = lab.server(flavour)
    path = save(directory(lab.directory / "kept"), record(), stream("INCR a,MULTI,INCR a,SELECT 2,INCR b,EXEC"))
    data = command("salvage", path, "--pipe", "--once")
    for cut in range(0, len(data), 7):
        with socket.create_connection(server.address, timeout=30) as sock:
            sock.sendall(data[:cut])
            sock.shutdown(socket.SHUT_WR)
            while sock.recv(65536):
                pass
    assert server.ask("DBSIZE") == 0
    for _ in range(3):
        replay(str(path), server, "--once")
        assert server.ask("INCRBY", "a", "0") == 2


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_the_position_marker_is_neither_counted_nor_replayed(lab: Lab, flavour: Flavour) -> None:
    master, replica = pair(lab, flavour)
    (sentinel,) = watched(lab, master)
    fall_behind(replica)
    for epoch in (1, 2):
        write(master)
        master.ask("EVAL", marker.WRITE, 1, marker.KEY, epoch)
    fail_over(lab, sentinel, replica)
    loss = report(lab, sentinel, master)
    assert loss["commands"] == 2 * WRITES
    assert json.loads(command("salvage", loss["salvaged"], "--json"))[0]["databases"] == [0]
    replay(loss["salvaged"], replica)
    assert (replica.info("keyspace").keys(), replica.ask("DBSIZE")) == ({"db0"}, WRITES + 1)
