"""A Redis Sentinel deployment moves to one from ``init`` with ``trio-sentinel import``, while a client writes.

Both have the same master name. The client writes to whichever server accepts it, old or new, so a server that is
writable at the wrong time loses an acknowledged write. With --faults, the new master crashes or is partitioned during
the copy, or the old deployment fails over.
"""

from __future__ import annotations

import argparse
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count, pairwise
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.lab.harness.generated import NAME, Generated, Host, open_generated
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong, check, wait_until

OLD_PORTS = (7001, 7002)
OLD_SENTINEL = 27001
PASSWORD = "the-old-password"
LIMIT_S = 120.0
KEYS = 20_000
LOAD_DELAY_US = 300
"""For each key, so that a load takes longer than ``down-after-milliseconds``."""


class Old:
    """A master, a replica and a Redis Sentinel on the machine `outside`. With TLS they require client certificates."""

    def __init__(self, new: Generated, directory: Path, flavour: Flavour, *, tls: bool) -> None:
        self.machine, self.host = new.outside, new.outside.address
        self.cert, self.key = directory / "old.crt", directory / "old.key"
        self.tls = tls
        (directory / "old.password").write_text(PASSWORD)
        self.options = ["--source-password-file", str(directory / "old.password")]
        if tls:
            request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=old".split()
            subprocess.run([*request, "-keyout", self.key, "-out", self.cert], check=True, capture_output=True)
            self.options += [f"--source-cacert={self.cert}", f"--source-cert={self.cert}", f"--source-key={self.key}"]
        server = [f"requirepass {PASSWORD}", f"masterauth {PASSWORD}", 'save ""']
        monitor = (f"monitor {NAME} {self.host} {OLD_PORTS[0]} 1", f"auth-pass {NAME} {PASSWORD}")
        timing = (f"down-after-milliseconds {NAME} 3000", f"failover-timeout {NAME} 10000")
        for port, lines in {
            OLD_PORTS[0]: server,
            OLD_PORTS[1]: [*server, f"replicaof {self.host} {OLD_PORTS[0]}"],
            OLD_SENTINEL: [f"requirepass {PASSWORD}", *(f"sentinel {line}" for line in (*monitor, *timing))],
        }.items():
            conf = directory / f"old-{port}" / "old.conf"
            conf.parent.mkdir()
            conf.write_text("\n".join([*self._listening(port), f"dir {conf.parent}", *lines, ""]))
            self.machine.run(f"old-{port}", flavour.binary, str(conf), *["--sentinel"] * (port == OLD_SENTINEL))

    def _listening(self, port: int) -> list[str]:
        files = [f"tls-cert-file {self.cert}", f"tls-key-file {self.key}", f"tls-ca-cert-file {self.cert}"]
        return ["port 0", f"tls-port {port}", "tls-replication yes", *files] if self.tls else [f"port {port}"]

    def client(self, port: int) -> redis.Redis:
        tls = {"ssl_ca_certs": self.cert, "ssl_certfile": self.cert, "ssl_keyfile": self.key} if self.tls else {}
        return _client(self.host, port, password=PASSWORD, ssl=self.tls, ssl_check_hostname=False, **tls)

    def ask(self, port: int, *words: object) -> Any:
        with self.machine.inside(), self.client(port) as client:
            return client.execute_command(*words)

    def wait_master(self, port: int) -> None:
        """Wait until this server is the master, for the sentinel and for its replica."""
        (other,) = set(OLD_PORTS) - {port}

        def is_settled() -> bool:
            info = self.ask(other, "INFO", "replication")
            check((info.get("master_port"), info.get("master_link_status")) == (port, "up"), info)
            replicas = self.ask(OLD_SENTINEL, "SENTINEL", "REPLICAS", NAME)
            return any(str(other) in one and "ok" in one for one in replicas)

        wait_until(is_settled, f"{port} is the old master", seconds=LIMIT_S, pause=0.5)


def _client(host: str, port: int, **options: Any) -> redis.Redis:
    retry = Retry(NoBackoff(), 0)
    return redis.Redis(host, port, protocol=2, decode_responses=True, socket_timeout=2, retry=retry, **options)


def _new_client(new: Generated, host: Host) -> redis.Redis:
    login = {"username": "app", "password": new.password("app")}
    return _client(host.address, SERVER_PORT, ssl=True, ssl_ca_certs=str(new.ca), **login)


@contextmanager
def writing(new: Generated, clients: list[redis.Redis]) -> Iterator[dict[str, float]]:
    """Write a new key to each of these servers in turn. Yields the acknowledged keys, with their times."""
    acknowledged: dict[str, float] = {}
    stop = threading.Event()

    def write() -> None:
        with new.outside.inside():
            for number in count():
                if stop.wait(0.002):
                    return
                with suppress(redis.RedisError):
                    clients[number % len(clients)].set(f"write:{number}", number)
                    acknowledged[f"write:{number}"] = time.monotonic()

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield acknowledged
    finally:
        stop.set()
        thread.join()


def require(holds: object, complaint: str) -> None:
    if not holds:
        raise Wrong(complaint)


def run_import(new: Generated, old: Old, port: int, *options: str, status: int = 0, says: str = "") -> None:
    print(f"$ trio-sentinel import {NAME} {old.host}:{port} {' '.join(options)}", flush=True)
    done = new.operate("import", NAME, f"{old.host}:{port}", *old.options, *options)
    print(done.stdout + done.stderr, flush=True)
    require(done.returncode == status and says in done.stdout + done.stderr, f"exit status {done.returncode}")


def interrupt(new: Generated, old: Old, faults: list[str]) -> None:
    """Each fault ends the copy with a failover. The partition also makes the server save the import's settings."""
    for fault in faults:
        status = new.operate("status").stdout
        require("IMPORTING" in status, status)
        master = {one.address: one for one in new.hosts}[_master_address(new, new.hosts[0])]
        print(f"{fault} of {master}", flush=True)
        master.crash_server() if fault == "crash" else new.partition(master)

        def has_ended(master: Host = master) -> bool:
            address = _master_address(new, new.others(master)[0])
            return any(new.info(one)["role"] == "master" for one in new.hosts if one.address == address)

        wait_until(has_ended, "the copy has ended", seconds=LIMIT_S, pause=0.5)
        if fault == "partition":
            new.heal(master)
            wait_until(lambda master=master: _is_demoted(new, master), "it is demoted", seconds=LIMIT_S, pause=0.5)
            run_import(new, old, OLD_PORTS[0], "--abort")
        new.wait_healthy()
        run_import(new, old, OLD_PORTS[0], "--finish", status=3, says="--replace")
        run_import(new, old, OLD_PORTS[0], "--replace", *(["--discard-new-writes"] if fault == "partition" else []))


def _is_demoted(new: Generated, host: Host) -> bool:
    follows = new.info(host).get("master_host")
    return follows == _master_address(new, host)


def _master_address(new: Generated, asked: Host) -> str:
    return new.call(asked, SENTINEL_PORT, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)[0]


def check_afterwards(new: Generated, master: Host, acknowledged: dict[str, float]) -> None:
    """No write is lost, nothing of the import is left in a file, and the master can become a replica."""
    switched = new.operate("switchover", NAME)
    require(switched.returncode == 0, switched.stdout + switched.stderr)
    require(new.wait_healthy() is not master, "the switchover has not moved the master")
    for host in new.hosts:
        with new.outside.inside(), _new_client(new, host) as client:
            lost = len(acknowledged) - client.exists(*acknowledged)
            require(not lost and client.exists(f"key:{KEYS - 1}"), f"{host} lacks {lost} acknowledged writes")
        require(not any(PASSWORD in conf.read_text() for conf in host.data.glob("*.conf")), f"{host} has the password")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--setup", choices=("available", "durable"), default="available")
    parser.add_argument("--tls", action="store_true", help="the old deployment has TLS, with a CA of its own")
    parser.add_argument("--faults", nargs="+", default=[], choices=("crash", "partition", "old-failover"))
    parser.set_defaults(servers=Flavour.REDIS70)


def run(options: argparse.Namespace) -> int:
    with open_generated(options.directory, options.servers, f'setup = "{options.setup}"') as new:
        old, (port, other) = Old(new, options.directory, options.servers, tls=options.tls), OLD_PORTS
        for host in new.hosts:
            host.boot()
        master = new.wait_healthy()
        old.wait_master(port)
        old.ask(port, "MSET", *(word for number in range(KEYS) for word in (f"key:{number}", f"value:{number}")))
        new.call(master, SERVER_PORT, "CONFIG", "SET", "key-load-delay", LOAD_DELAY_US)
        new.call(master, SERVER_PORT, "CONFIG", "SET", "loading-process-events-interval-bytes", 1024)
        run_import(new, old, port)
        new.call(master, SERVER_PORT, "CONFIG", "SET", "key-load-delay", 0)
        interrupt(new, old, [one for one in options.faults if one != "old-failover"])
        if "old-failover" in options.faults:
            old.ask(OLD_SENTINEL, "SENTINEL", "FAILOVER", NAME)
            old.wait_master(other)
            run_import(new, old, port, "--finish", status=3, says=f"is a replica of {old.host}:{other}")
            port, other = other, port
            run_import(new, old, port)
        clients = [*map(old.client, OLD_PORTS), *(_new_client(new, host) for host in new.hosts)]
        with writing(new, clients) as acknowledged:
            status = new.operate("status").stdout
            require("IMPORTING" in status and "--finish" in status, status)
            run_import(new, old, port, "--finish")
            master = new.wait_healthy()
            gap_s = max(later - earlier for earlier, later in pairwise([*acknowledged.values()]))
            with suppress(redis.ConnectionError):
                old.ask(port, "SHUTDOWN", "NOSAVE")
            wait_until(lambda: old.ask(other, "ROLE")[0] == "master", "the old sentinel fails over", seconds=LIMIT_S)
            before = len(acknowledged)
            wait_until(lambda: len(acknowledged) > before + 100, "the client still writes", seconds=LIMIT_S)
        history = new.operate("history").stdout
        check_afterwards(new, master, acknowledged)
        print(f"{history}\n{len(acknowledged)} acknowledged writes, none lost; longest pause {gap_s:.2f} s")
    print("verdict: good")
    return 0
