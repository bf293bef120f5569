"""Imports of several sizes into a deployment from ``init``, while a client writes.

For each size it prints the progress, the time and peak memory of both commands, the time without writes, the peak
memory of the new servers, and how long one plain replica takes to copy the same master.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import time
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.harness.generated import NAME, WRITE_PORT, Generated, open_generated
from tests.lab.harness.waiting import wait_until
from tests.lab.moves.importing import OLD_PORTS, Old, require, writing
from tests.lab.moves.restoring import LIMIT_S, add_options, client_of, megabyte, peak_mb

__all__ = ["add_options", "run"]


def fill(old: Old, megabytes: int) -> None:
    """Fill the master, and time a full resynchronisation of its replica."""
    master, replica = OLD_PORTS
    old.wait_master(master)
    with old.machine.inside(), old.client(master) as client:
        for number in range(megabytes):
            client.mset(megabyte(number))
            client.wait(1, 1000)
    old.ask(master, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
    old.ask(replica, "REPLICAOF", "NO", "ONE")
    old.ask(replica, "FLUSHALL", "ASYNC")
    began = time.monotonic()
    old.ask(replica, "REPLICAOF", old.host, master)
    wait_until(lambda: old.ask(replica, "DBSIZE"), "the replica has a copy", seconds=LIMIT_S, longest_pause=0.05)
    print(f"one plain replica without TLS or an append-only file copies it in {time.monotonic() - began:.1f} s")
    old.wait_master(master)


def measure(new: Generated, old: Old, *options: str) -> None:
    print("$ trio-sentinel import", *options, flush=True)
    words = ["import", NAME, f"{old.host}:{OLD_PORTS[0]}", *old.options, *options]
    words += ["--profile", str(new.folder / "profile.toml")]
    began, peak = time.monotonic(), 0.0
    with subprocess.Popen(new.outside.command(sys.executable, "-m", "trio_sentinel", *words)) as command:
        while command.poll() is None:
            time.sleep(0.05)
            peak = max(peak, peak_mb(command.pid))
    require(command.returncode == 0, f"exit status {command.returncode}")
    print(f"the command took {time.monotonic() - began:.1f} s, and {peak:.0f} MB")


def move(new: Generated, old: Old, megabytes: int) -> None:
    clients = [old.client(OLD_PORTS[0])]
    with writing(new, clients) as acknowledged:
        measure(new, old)
        clients.append(client_of(new, new.hosts[-1], WRITE_PORT, timeout_s=2))
        first = len(acknowledged)
        measure(new, old, "--finish")
        last = len(acknowledged)
        wait_until(lambda: len(acknowledged) > last, "the client writes again", seconds=LIMIT_S)
    gap_s = max(later - earlier for earlier, later in pairwise([*acknowledged.values()][first:]))
    peak = max(peak_mb(pid) for host in new.hosts for pid in host.services["server"].child_pids())
    for host in new.hosts:
        with new.outside.inside(), client_of(new, host) as client:
            for expected in map(megabyte, range(megabytes)):
                require(client.mget(expected) == [*expected.values()], f"{host} differs from the old master")
            require(client.exists(*acknowledged) == len(acknowledged), f"{host} lacks acknowledged writes")
    print(f"without writes: {gap_s:.2f} s; none of {len(acknowledged)} lost; peak memory of a server: {peak:.0f} MB")


def run(options: argparse.Namespace) -> int:
    for megabytes in options.megabytes:
        print(f"\n{megabytes} MB, {options.setup} set-up", flush=True)
        with (
            TemporaryDirectory(prefix="import-") as name,  # `options.directory` is in memory
            open_generated(Path(name), options.servers, f'setup = "{options.setup}"') as new,
        ):
            old = Old(new, Path(name), options.servers, tls=False)
            for host in new.hosts:
                host.boot()
            new.wait_healthy()
            fill(old, megabytes)
            move(new, old, megabytes)
    print("verdict: good")
    return 0
