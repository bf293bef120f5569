"""Backups are restored as in docs/backup.md on a deployment from ``init``, while a client writes through HAProxy.

For each size it prints the progress in the log, the time without writes, the peak memory of each process, and how long
a plain server takes to load the same file. Values are random, so the size is that of the backup.
"""

from __future__ import annotations

import argparse
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import pairwise
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import redis
from redis.backoff import ConstantBackoff, NoBackoff
from redis.retry import Retry

from tests.lab.harness.generated import NAME, WRITE_PORT, Generated, Host, open_generated
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import wait_until
from tests.lab.moves.importing import require, writing
from tests.lab.search import programs
from tests.tools.figures.pages import spread
from trio_sentinel.model.servers.data.file_starts import MAY_BE_CUT, RESTORED

LIMIT_S = 900.0
LATER = "written after the backup"


def megabyte(number: int) -> dict[str, bytes]:
    dice = Random(number)
    return {f"key:{number}:{one}": dice.randbytes(1000) for one in range(1000)}


def client_of(site: Generated, host: Host, port: int = SERVER_PORT, timeout_s: float = LIMIT_S) -> redis.Redis:
    login = {"username": "app", "password": site.password("app"), "ssl": True, "ssl_ca_certs": str(site.ca)}
    retry = Retry(ConstantBackoff(0.1), 1)  # a flood of TLS handshakes would slow the restore down
    return redis.Redis(host.address, port, protocol=2, socket_timeout=timeout_s, retry=retry, **login)


def operate(site: Generated, *words: str) -> str:
    done = site.operate(*words)
    require(done.returncode == 0, done.stdout + done.stderr)
    return done.stdout


def take_backup(site: Generated, master: Host, megabytes: int, backup: Path) -> None:
    """Fill the master, fetch a snapshot, and change the data."""
    with site.outside.inside(), client_of(site, master) as client:
        for number in range(megabytes):
            client.mset(megabyte(number))
            client.wait(len(site.hosts) - 1, 0)
        login = ["--tls", "--cacert", str(site.ca), "--user", "operator", "--pass", site.password("operator")]
        command = site.outside.command("redis-cli", "-h", master.address, *login, "--rdb", str(backup))
        subprocess.run(command, check=True, capture_output=True)
        client.mset({LATER: 1, "key:0:0": LATER})


def peak_mb(pid: int) -> float:
    with suppress(OSError):
        if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()):
            return int(found[1]) * 1024 / 1e6
    return 0


@contextmanager
def watching_memory(site: Generated, master: Host) -> Iterator[dict[str, float]]:
    """The peak resident memory of each kind of process from now on, without the servers' forks."""
    peaks, stop = dict[str, float](), threading.Event()
    service = master.services["server"]
    replicas = [pid for host in site.others(master) for pid in host.services["server"].child_pids()]
    for pid in replicas:
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak

    def watch() -> None:
        while not stop.wait(0.02):
            kinds = {service.pid: "serve"} | dict.fromkeys(replicas, "replica")
            for pid in service.child_pids():
                with suppress(OSError):
                    title = Path(f"/proc/{pid}/cmdline").read_text()
                    kinds[pid] = "watchdog" if "killpg" in title else "trial server" if ".sock" in title else "master"
            for pid, kind in kinds.items():
                peaks[kind] = max(peaks.get(kind, 0), peak_mb(pid))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield peaks
    finally:
        stop.set()
        thread.join()


def restore(site: Generated, master: Host, backup: Path) -> float:
    """Returns the seconds without writes."""
    service = master.services["server"]

    def is_in_sync() -> bool:
        infos = [site.info(host) for host in site.hosts]
        linked = sum(one.get("master_link_status") == "up" for one in infos)
        return linked == len(infos) - 1 and len({one["master_replid"] for one in infos}) == 1

    operate(site, "pause", NAME, "--for", "1h", "--reason", "restore")
    shutil.copy(backup, master.data / "restore.rdb")
    with writing(site, [client_of(site, site.others(master)[0], WRITE_PORT, timeout_s=2)]) as acknowledged:
        wait_until(lambda: acknowledged, "the client writes", seconds=LIMIT_S)
        began = time.monotonic()
        service.end()
        service.start()
        with watching_memory(site, master) as peaks:
            # Each check opens TLS connections, which take processor time from the restore.
            wait_until(is_in_sync, "the replicas are in sync", seconds=LIMIT_S, pause=1)
            in_sync_s, before = time.monotonic() - began, len(acknowledged)
            wait_until(lambda: len(acknowledged) > before, "the client writes again", seconds=LIMIT_S)
    gap_s = max(later - earlier for earlier, later in pairwise(acknowledged.values()))
    print(
        *(line for line in service.out_path.read_text().splitlines() if line.startswith(f"{service.pid}:X")), sep="\n"
    )
    print(f"without writes: {gap_s:.1f} s; replicas in sync after {in_sync_s:.1f} s")
    print("peak memory:", ", ".join(f"{kind} {mb:.0f} MB" for kind, mb in peaks.items()), flush=True)
    operate(site, "resume", NAME)
    return gap_s


def check_afterwards(site: Generated, megabytes: int) -> None:
    site.wait_healthy(LIMIT_S)
    for host in site.hosts:
        with site.outside.inside(), client_of(site, host) as client:
            require(not client.exists(LATER), f"{host} has a key from after the backup")
            for expected in map(megabyte, range(megabytes)):
                require(client.mget(expected) == [*expected.values()], f"{host} differs from the backup")
    history = operate(site, "history")
    print(history.partition("Other events")[0].strip())
    text = " ".join(history.split())
    require(RESTORED in text and MAY_BE_CUT not in text, "the restore is not reported as one")


def load_plainly(flavour: Flavour, backup: Path) -> None:
    socket, began = str(backup.with_name("plain.sock")), time.monotonic()
    command = [flavour.binary, "--port", "0", "--unixsocket", socket, "--dbfilename", backup.name, "--save", ""]
    client = redis.Redis(unix_socket_path=socket, protocol=2, retry=Retry(NoBackoff(), 0))
    with subprocess.Popen(command, cwd=backup.parent, stdout=subprocess.DEVNULL) as server, client:
        try:
            wait_until(client.dbsize, "a plain server has loaded it", seconds=LIMIT_S, pause=0.01, longest_pause=0.01)
            print(f"a plain server loads it in {time.monotonic() - began:.2f} s, with {peak_mb(server.pid):.0f} MB")
        finally:
            server.kill()


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--megabytes", type=int, nargs="+", default=[100])
    parser.add_argument("--setup", choices=("available", "durable"), default="available")
    parser.add_argument("--runs", type=int, default=1, help="(default %(default)s)")
    parser.add_argument("--beside", metavar="COMMIT", help="alternate with the product of this commit")
    parser.set_defaults(servers=Flavour.REDIS70)


def measure(options: argparse.Namespace, megabytes: int, commit: str | None) -> float:
    with TemporaryDirectory(prefix="restore-") as name:  # `options.directory` is in memory
        directory, backup = Path(name), Path(name, "backup.rdb")
        product = programs.product(directory, commit)
        try:
            with open_generated(directory, options.servers, f'setup = "{options.setup}"', product=product) as site:
                for host in site.hosts:
                    host.boot()
                take_backup(site, site.wait_healthy(), megabytes, backup)
                print(f"\nA backup of {backup.stat().st_size / 1e6:.0f} MB, {options.setup} set-up", flush=True)
                gap_s = restore(site, site.wait_healthy(LIMIT_S), backup)
                check_afterwards(site, megabytes)
        finally:
            for log in directory.glob("*/*.out"):
                shutil.copy(log, options.directory / f"{log.parent.name}-{log.name}")
        load_plainly(options.servers, backup)
    return gap_s


def run(options: argparse.Namespace) -> int:
    commits = [None, *filter(None, [options.beside])]
    for megabytes in options.megabytes:
        runs = [[measure(options, megabytes, commit) for commit in commits] for _ in range(options.runs)]
        for commit, gaps_s in zip(commits, zip(*runs, strict=True), strict=True):
            print(f"{megabytes} MB, {commit or 'this checkout'}: {spread(gaps_s)} s without writes")
    print("verdict: good")
    return 0
