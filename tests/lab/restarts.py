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
from typing import Any, NamedTuple

from tests.lab.harness.lab import MASTER, DataServer, Flavour, Kind, Lab, Monitor, Sentinel, open_lab
from tests.lab.harness.processes import open_client
from tests.lab.harness.served import ServedServer, served_servers
from tests.lab.harness.writer import Writer

KEYS = 100
AOF, DUMP = "appendonly yes", "save 3600 1"


class Setup(NamedTuple):
    flavour: Flavour
    durable: bool


def start(lab: Lab, setup: Setup, *lines: str) -> list[ServedServer]:
    """Three served servers and three sentinels. The first server is the master, and has `KEYS` keys."""
    servers = served_servers(lab, *lines, flavour=setup.flavour)
    monitor = Monitor(servers[0].port, down_after_ms=3000)
    sentinels = [lab.sentinel(Kind.OURS, monitor, start=False) for _ in range(3)]
    for one in sentinels if setup.durable else ():
        one.conf_path.with_name("sentinel.toml").write_text(f"[durable]\n{MASTER} = 1\n")
    lab.start(*sentinels)
    for server in servers:
        server.follow([one.port for one in sentinels])
        server.spawn()
    lab.wait_acquainted(sentinels, replicas=2)
    write(lab, *(f"key{number}" for number in range(KEYS)))
    return servers


def wait_master(lab: Lab) -> DataServer:
    master, _ = lab.wait_agreement(lab.sentinels, lab.servers)
    return master


def write(lab: Lab, *keys: str) -> None:
    master = wait_master(lab)
    lab.wait_until(lambda: master.client.mset(dict.fromkeys(keys, 1)), "the master accepts writes")
    expect(lab, master.ask("DBSIZE"))


def expect(lab: Lab, keys: int) -> None:
    """Wait until there is a master, and every running server has this many keys."""
    wait_master(lab)
    running = [one for one in lab.servers if one.alive]
    lab.wait_until(lambda: all(one.ask("DBSIZE") == keys for one in running), f"all have {keys} keys")


def stop(servers: Sequence[DataServer], *sentinels: Sentinel) -> None:
    """Stop them together. As in Kubernetes, the signals arrive a moment apart."""
    for process in (*servers, *sentinels):
        process.send_signal(signal.SIGTERM)
        time.sleep(0.2)
    for one in sentinels:
        one.exit_code_expected = 0
    for process in (*servers, *sentinels):
        process.wait_exit(60)


def pause(lab: Lab) -> None:
    lab.sentinels[0].ask("SENTINEL", "PAUSE", MASTER, "10m", "REASON", "by the lab")
    knows = lambda: all("by the lab" in str(one.ask("SENTINEL", "ORDERS")) for one in lab.sentinels)  # noqa: E731
    lab.wait_until(knows, "all sentinels know the pause")


def wait_logged(lab: Lab, server: ServedServer, text: str) -> None:
    lab.wait_until(lambda: text in server.output(), f"{server.name} logs '{text}'")


def configure(server: ServedServer, line: str) -> None:
    server.conf_path.write_text(f"{server.conf()}\n{line}\n")


def erase(server: ServedServer) -> None:
    shutil.rmtree(server.directory / "appendonlydir", ignore_errors=True)
    for name in ("dump.rdb", "appendonly.aof"):
        (server.directory / name).unlink(missing_ok=True)


def empty_master_first(lab: Lab, setup: Setup) -> None:
    master, *replicas = start(lab, setup, AOF if setup.durable else DUMP)
    stop(replicas)
    stop([master])
    erase(master)
    master.spawn()
    wait_logged(lab, master, "detached" if setup.durable else "trio-sentinel forget")
    time.sleep(3)
    for replica in replicas:
        replica.spawn()
    expect(lab, KEYS)


def replicas_loading(lab: Lab, setup: Setup) -> None:
    master, *replicas = start(lab, setup, DUMP, "key-load-delay 80000", "loading-process-events-interval-bytes 1024")
    wait_master(lab).client.mset({f"key{number}": str(hash(str(number))) * 60 for number in range(KEYS)})
    stop(replicas)
    for replica in replicas:
        replica.spawn()
    master.kill()
    erase(master)
    master.spawn()
    expect(lab, KEYS)


def all_stop(lab: Lab, setup: Setup) -> None:
    servers = start(lab, setup, AOF if setup.durable else DUMP)
    with Writer(lab.sentinels) as writer:
        lab.wait_until(lambda: writer.more_than(50), "there are writes")
        stop(servers[::-1], *lab.sentinels)
    lab.start(*lab.sentinels)
    for replica in servers[1:]:
        replica.spawn()
    if not setup.durable:  # which would wait for the old master
        assert not writer.lost_on(wait_master(lab)), "the replicas had every write"
    servers[0].spawn()
    assert not writer.lost_on(wait_master(lab))


def _history(lab: Lab, *options: str) -> str:
    command = [sys.executable, "-m", "trio_sentinel", "history", *options, f"127.0.0.1:{lab.sentinels[0].port}"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def _cold_start(lab: Lab, setup: Setup) -> list[dict[str, Any]]:
    """Start all hosts. Returns the loss reports, after a check of the history."""
    lab.start(*lab.sentinels)
    for server in lab.servers:
        server.spawn()
    write(lab, "after the start")
    lab.wait_until(lambda: json.loads(_history(lab, "--json"))["data_losses"], "there is a loss report")
    time.sleep(5)  # for what should not come
    print(_history(lab).partition("Other events")[0])
    history = json.loads(_history(lab, "--json"))
    results = [one["failover"]["result"] for one in history["failovers"]]
    assert not setup.durable or results[-1:] == ["switched"], results
    return list(history["data_losses"])


def reboot_all(lab: Lab, setup: Setup) -> None:
    start(lab, setup, AOF)
    time.sleep(5)  # for a position marker
    stop(lab.servers[::-1], *lab.sentinels)
    assert {one["verdict"] for one in _cold_start(lab, setup)} == {"none"}


def power_cut(lab: Lab, setup: Setup) -> None:
    """Each disk loses the end of its append-only file."""
    start(lab, setup, AOF)
    time.sleep(5)
    write(lab, "cut off")
    for process in (*lab.sentinels, *lab.servers):
        process.kill()
    for server in lab.servers:
        *_, last = sorted(server.directory.glob("appendonlydir/*.incr.aof")) or [server.directory / "appendonly.aof"]
        os.truncate(last, last.read_bytes().index(b"cut off"))
    assert "at-risk" in {one["confirmed"] for one in _cold_start(lab, setup)}


def two_stop(lab: Lab, setup: Setup) -> None:
    master, leaving, staying = start(lab, setup, AOF if setup.durable else DUMP)
    for setting in (("replica-priority", 1), ("save", "3600 1"), ("rdb-key-save-delay", 20_000)):
        leaving.ask("CONFIG", "SET", *setting)  # it is the preferred replica, and its last save takes seconds
    with Writer(lab.sentinels) as writer:
        lab.wait_until(lambda: writer.more_than(200), "there are writes")
        stop([leaving, master])
        assert wait_master(lab) is staying
    assert not writer.lost_on(staying)
    assert "drain" not in str(lab.sentinels[0].ask("SENTINEL", "ORDERS"))
    print(f"  longest gap between two writes: {max(writer.gaps()):.2f} s")
    assert int(lab.sentinels[0].master(MASTER)["config-epoch"]) == 1, "the first switchover chose the right replica"


def enable_aof(lab: Lab, setup: Setup) -> None:
    """An upgrade, a rollback and a second upgrade, each with all servers stopped."""
    servers = start(lab, setup, DUMP)
    for count, line in enumerate((AOF, "appendonly no", AOF)):
        stop(servers)
        time.sleep(1)  # a dump has its time in whole seconds
        for server in servers:
            configure(server, line)
            server.spawn()
        expect(lab, KEYS + count)
        write(lab, f"round{count}")


def restore(lab: Lab, setup: Setup) -> None:
    master, *_ = start(lab, setup, AOF if setup.durable else DUMP)
    other = lab.server(setup.flavour)
    other.client.mset({"from": 1, "backup": 2})
    other.ask("SAVE")
    other.kill()
    pause(lab)
    shutil.copy(other.directory / "dump.rdb", master.directory / "restore.rdb")
    stop([master])
    master.spawn()
    expect(lab, 2)
    lab.sentinels[0].ask("SENTINEL", "RESUME", MASTER)
    time.sleep(3)
    write(lab, "later")
    master.kill()
    expect(lab, 3)


def paused_restart(lab: Lab, setup: Setup) -> None:
    master, *_ = start(lab, setup, DUMP)
    master.ask("SAVE")
    write(lab, "after the dump")
    pause(lab)
    master.kill()
    master.spawn()
    wait_logged(lab, master, "trio-sentinel resume")
    lab.sentinels[0].ask("SENTINEL", "RESUME", MASTER)
    expect(lab, KEYS + 1)


def new_password(lab: Lab, setup: Setup) -> None:
    """The sentinels and replicas restart with a password that the master does not accept."""
    master, *replicas = start(lab, setup, DUMP)
    stop(replicas, *lab.sentinels)
    master.ask("CONFIG", "SET", "requirepass", "old")
    master.client = open_client(master.port, "old")
    for one in lab.sentinels:
        one.conf_path.write_text(f"{one.conf()}\nsentinel auth-pass {MASTER} new\n")
    lab.start(*lab.sentinels)
    for replica in replicas:
        configure(replica, "requirepass new\nmasterauth new")
        replica.client = open_client(replica.port, "new")
        replica.spawn()
    wait_logged(lab, replicas[0], "WRONGPASS")
    time.sleep(30)  # longer than a failover waits for a better server
    assert [one.role for one in lab.servers] == ["master", "slave", "slave"]


CASES: dict[str, Callable[[Lab, Setup], None]] = {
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
                    CASES[name](lab, Setup(options.servers, durable=mode == "durable"))
                except AssertionError:
                    logs = Path("build", "restarts", f"{name}-{mode}")
                    shutil.rmtree(logs, ignore_errors=True)
                    shutil.copytree(directory, logs)
                    print(f"{traceback.format_exc(limit=3)}{name}, {mode} mode: WRONG; see {logs}", flush=True)
                    failed += 1
                else:
                    print(f"{name}, {mode} mode: ok", flush=True)
    return int(failed > 0)
