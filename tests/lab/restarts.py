"""Servers under ``trio-sentinel serve`` are stopped, emptied and restored, in the default mode and in durable mode.

Each case runs on loopback with three servers and three sentinels, and fails if data is lost.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from tests.lab.harness.lab import MASTER, Flavour, Kind, Lab, Monitor, Sentinel, open_lab
from tests.lab.harness.processes import open_client
from tests.lab.harness.served import ServedServer, served_servers
from tests.lab.harness.writer import Writer

KEYS = 100
AOF, DUMP = "appendonly yes", "save 3600 1"


class Deployment:
    """Three served servers and three sentinels. The first server is the master, and has `KEYS` keys."""

    def __init__(self, lab: Lab, flavour: Flavour, *, durable: bool) -> None:
        self.lab, self.flavour, self.durable = lab, flavour, durable
        self.servers: list[ServedServer] = []
        self.sentinels: list[Sentinel] = []

    def start(self, *lines: str) -> list[ServedServer]:
        self.servers = served_servers(self.lab, *lines, flavour=self.flavour)
        monitor = Monitor(self.servers[0].port, down_after_ms=3000)
        self.sentinels = [self.lab.sentinel(Kind.OURS, monitor, start=False) for _ in range(3)]
        for one in self.sentinels if self.durable else ():
            one.conf_path.with_name("sentinel.toml").write_text(f"[durable]\n{MASTER} = 1\n")
        self.lab.start(*self.sentinels)
        for server in self.servers:
            server.follow([one.port for one in self.sentinels])
            server.spawn()
        self.lab.wait_acquainted(self.sentinels, replicas=2)
        self.write(*(f"key{number}" for number in range(KEYS)))
        return self.servers

    def master(self) -> ServedServer:
        master, _ = self.lab.wait_agreement(self.sentinels, self.servers)
        assert isinstance(master, ServedServer)
        return master

    def write(self, *keys: str) -> None:
        master = self.master()
        self.lab.wait_until(lambda: master.client.mset(dict.fromkeys(keys, 1)), "the master accepts writes")
        self.expect(master.ask("DBSIZE"))

    def expect(self, keys: int) -> None:
        """Wait until there is a master, and every running server has this many keys."""
        self.master()
        running = [one for one in self.servers if one.alive]
        self.lab.wait_until(lambda: all(one.ask("DBSIZE") == keys for one in running), f"all have {keys} keys")

    def stop(self, servers: Sequence[ServedServer], *sentinels: Sentinel) -> None:
        """Stop them together. As in Kubernetes, the signals arrive a moment apart."""
        for process in (*servers, *sentinels):
            process.send_signal(signal.SIGTERM)
            time.sleep(0.2)
        for one in sentinels:
            one.exit_code_expected = 0
        for process in (*servers, *sentinels):
            process.wait_exit(60)

    def pause(self) -> None:
        self.sentinels[0].ask("SENTINEL", "PAUSE", MASTER, "10m", "REASON", "by the lab")
        knows = lambda: all("by the lab" in str(one.ask("SENTINEL", "ORDERS")) for one in self.sentinels)  # noqa: E731
        self.lab.wait_until(knows, "all sentinels know the pause")

    def wait_logged(self, server: ServedServer, text: str) -> None:
        self.lab.wait_until(lambda: text in server.output(), f"{server.name} logs '{text}'")


def configure(server: ServedServer, line: str) -> None:
    server.conf_path.write_text(f"{server.conf()}\n{line}\n")


def erase(server: ServedServer) -> None:
    shutil.rmtree(server.directory / "appendonlydir", ignore_errors=True)
    for name in ("dump.rdb", "appendonly.aof"):
        (server.directory / name).unlink(missing_ok=True)


def empty_master_first(it: Deployment) -> None:
    master, *replicas = it.start(AOF if it.durable else DUMP)
    it.stop(replicas)
    it.stop([master])
    erase(master)
    master.spawn()
    it.wait_logged(master, "detached" if it.durable else "trio-sentinel forget")
    time.sleep(3)
    for replica in replicas:
        replica.spawn()
    it.expect(KEYS)


def replicas_loading(it: Deployment) -> None:
    master, *replicas = it.start(DUMP, "key-load-delay 80000", "loading-process-events-interval-bytes 1024")
    it.master().client.mset({f"key{number}": str(hash(str(number))) * 60 for number in range(KEYS)})
    it.stop(replicas)
    for replica in replicas:
        replica.spawn()
    master.kill()
    erase(master)
    master.spawn()
    it.expect(KEYS)


def all_stop(it: Deployment) -> None:
    servers = it.start(AOF if it.durable else DUMP)
    with Writer(it.sentinels) as writer:
        it.lab.wait_until(lambda: writer.more_than(50), "there are writes")
        it.stop(servers[::-1], *it.sentinels)
    it.lab.start(*it.sentinels)
    for replica in servers[1:]:
        replica.spawn()
    if not it.durable:  # which would wait for the old master
        assert not writer.lost_on(it.master()), "the replicas had every write"
    servers[0].spawn()
    assert not writer.lost_on(it.master())


def _history(it: Deployment, *options: str) -> str:
    command = [sys.executable, "-m", "trio_sentinel", "history", *options, f"127.0.0.1:{it.sentinels[0].port}"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def _cold_start(it: Deployment) -> list[dict[str, Any]]:
    """Start all hosts. Returns the loss reports, after a check of the history."""
    it.lab.start(*it.sentinels)
    for server in it.servers:
        server.spawn()
    it.write("after the start")
    it.lab.wait_until(lambda: json.loads(_history(it, "--json"))["data_losses"], "there is a loss report")
    time.sleep(5)  # for what should not come
    print(_history(it).partition("Other events")[0])
    history = json.loads(_history(it, "--json"))
    results = [one["failover"]["result"] for one in history["failovers"]]
    assert not it.durable or results[-1:] == ["switched"], results
    return list(history["data_losses"])


def reboot_all(it: Deployment) -> None:
    it.start(AOF)
    time.sleep(5)  # for a position marker
    it.stop(it.servers[::-1], *it.sentinels)
    assert {one["verdict"] for one in _cold_start(it)} == {"none"}


def power_cut(it: Deployment) -> None:
    """Each disk loses the end of its append-only file."""
    it.start(AOF)
    time.sleep(5)
    it.write("cut off")
    for process in (*it.sentinels, *it.servers):
        process.kill()
    for server in it.servers:
        *_, last = sorted(server.directory.glob("appendonlydir/*.incr.aof")) or [server.directory / "appendonly.aof"]
        os.truncate(last, last.read_bytes().index(b"cut off"))
    assert "at-risk" in {one["confirmed"] for one in _cold_start(it)}


def two_stop(it: Deployment) -> None:
    master, leaving, staying = it.start(AOF if it.durable else DUMP)
    for setting in (("replica-priority", 1), ("save", "3600 1"), ("rdb-key-save-delay", 20_000)):
        leaving.ask("CONFIG", "SET", *setting)  # it is the preferred replica, and its last save takes seconds
    with Writer(it.sentinels) as writer:
        it.lab.wait_until(lambda: writer.more_than(200), "there are writes")
        it.stop([leaving, master])
        assert it.master() is staying
    assert not writer.lost_on(staying)
    assert "drain" not in str(it.sentinels[0].ask("SENTINEL", "ORDERS"))
    print(f"  longest gap between two writes: {max(writer.gaps()):.2f} s")
    assert int(it.sentinels[0].master(MASTER)["config-epoch"]) == 1, "the first switchover chose the right replica"


def enable_aof(it: Deployment) -> None:
    """An upgrade, a rollback and a second upgrade, each with all servers stopped."""
    servers = it.start(DUMP)
    for count, line in enumerate((AOF, "appendonly no", AOF)):
        it.stop(servers)
        time.sleep(1)  # a dump has its time in whole seconds
        for server in servers:
            configure(server, line)
            server.spawn()
        it.expect(KEYS + count)
        it.write(f"round{count}")


def restore(it: Deployment) -> None:
    master, *_ = it.start(AOF if it.durable else DUMP)
    other = it.lab.server(it.flavour)
    other.client.mset({"from": 1, "backup": 2})
    other.ask("SAVE")
    it.pause()
    shutil.copy(other.directory / "dump.rdb", master.directory / "restore.rdb")
    it.stop([master])
    master.spawn()
    it.expect(2)
    it.sentinels[0].ask("SENTINEL", "RESUME", MASTER)
    time.sleep(3)
    it.write("later")
    master.kill()
    it.expect(3)


def paused_restart(it: Deployment) -> None:
    master, *_ = it.start(DUMP)
    master.ask("SAVE")
    it.write("after the dump")
    it.pause()
    master.kill()
    master.spawn()
    it.wait_logged(master, "trio-sentinel resume")
    it.sentinels[0].ask("SENTINEL", "RESUME", MASTER)
    it.expect(KEYS + 1)


def new_password(it: Deployment) -> None:
    """The sentinels and replicas restart with a password that the master does not accept."""
    master, *replicas = it.start(DUMP)
    it.stop(replicas, *it.sentinels)
    master.ask("CONFIG", "SET", "requirepass", "old")
    master.client = open_client(master.port, "old")
    for one in it.sentinels:
        one.conf_path.write_text(f"{one.conf()}\nsentinel auth-pass {MASTER} new\n")
    it.lab.start(*it.sentinels)
    for replica in replicas:
        configure(replica, "requirepass new\nmasterauth new")
        replica.client = open_client(replica.port, "new")
        replica.spawn()
    it.wait_logged(replicas[0], "WRONGPASS")
    time.sleep(30)  # longer than a failover waits for a better server
    assert [one.role for one in it.servers] == ["master", "slave", "slave"]


CASES: dict[str, Callable[[Deployment], None]] = {
    case.__name__.replace("_", "-"): case
    for case in (
        empty_master_first,
        replicas_loading,
        all_stop,
        reboot_all,
        power_cut,
        two_stop,
        enable_aof,
        restore,
        paused_restart,
        new_password,
    )
}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"default: all of {', '.join(CASES)}")
    parser.add_argument("--mode", choices=("default", "durable"), help="default: both")
    parser.add_argument(
        "--servers",
        type=Flavour,
        default=Flavour.VALKEY9,
        help=", ".join(one.value for one in Flavour if one is not Flavour.CHOSEN),
    )


def run(options: argparse.Namespace) -> int:
    failed = 0
    for name in options.cases or CASES:
        for mode in [options.mode] if options.mode else ("default", "durable"):
            with tempfile.TemporaryDirectory() as directory, open_lab(Path(directory)) as lab:
                try:
                    CASES[name](Deployment(lab, options.servers, durable=mode == "durable"))
                except AssertionError:
                    logs = Path("build", "restarts", f"{name}-{mode}")
                    shutil.rmtree(logs, ignore_errors=True)
                    shutil.copytree(directory, logs)
                    print(f"{traceback.format_exc(limit=3)}{name}, {mode} mode: WRONG; see {logs}", flush=True)
                    failed += 1
                else:
                    print(f"{name}, {mode} mode: ok", flush=True)
    return int(failed > 0)
