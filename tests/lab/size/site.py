"""Three hosts with the files of ``init`` and a dataset, and what they consume."""

from __future__ import annotations

import os
import re
import shutil
import ssl
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from attrs import define

from tests.lab.harness.connection import Conn
from tests.lab.harness.generated import NAME, Generated, Host, Service, open_generated
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT
from tests.lab.harness.processes import Address
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import check, wait_until
from trio_sentinel.wire.fields import fields_of, info_fields

STOCK, DROP_IN, AVAILABLE, DURABLE = SETUPS = ("Redis Sentinel", "drop-in", "available", "durable")
UNSERVED = (STOCK, DROP_IN)
SETTLE_S, CONNECT_S = 600, 0.3
BUSY = ("loading", "aof_rewrite_in_progress", "aof_rewrite_scheduled")


@define
class Site:
    """`memory` and `disk` are the most bytes that one host has used so far."""

    deployment: Generated
    setup: str
    tls: ssl.SSLContext
    memory: int = 0
    disk: int = 0

    @property
    def hosts(self) -> list[Host]:
        return self.deployment.hosts

    def connect(self, address: Address, user: str, timeout_s: float | None) -> Conn:
        """A client library would take CPU time from the servers, for a new TLS context with each connection."""
        conn = Conn(address[1], address[0], CONNECT_S)
        conn.sock.settimeout(timeout_s)
        conn.sock = self.tls.wrap_socket(conn.sock, server_hostname=address[0])
        conn.ask("AUTH", user, self.deployment.password(user))
        return conn

    def ask(self, host: Host, port: int, *words: object, user: str = "operator") -> Any:
        with self.deployment.outside.inside(), closing(self.connect((host.address, port), user, 10)) as conn:
            reply = conn.ask(*words)
        check(not isinstance(reply, Exception), f"{host}: {reply}")
        return reply

    def info(self, host: Host) -> dict[str, str]:
        return info_fields(self.ask(host, SERVER_PORT, "INFO"))

    def wait_settled(self, seconds: float = SETTLE_S) -> Host:
        """Until the sentinels agree, and both replicas are in sync and have written their files. The master's host."""

        def settled() -> Host:
            infos = {host: self.info(host) for host in self.hosts}
            masters = [host for host, info in infos.items() if info["role"] == "master"]
            check(len(masters) == 1, f"the masters are {masters}")
            (master,) = masters
            for host, info in infos.items():
                check({info[name] for name in BUSY} == {"0"}, f"{host} loads or rewrites its file")
                check(host is master or info["master_link_status"] == "up", f"{host} has no link")
                check(info["master_replid"] == infos[master]["master_replid"], f"{host} has another master")
            for host in self.hosts:
                check((view := self._view(host)) == (master.address, "master", "2", "2"), f"{host}: {view}")
            return master

        return wait_until(settled, "the deployment has settled", seconds=seconds, pause=1)

    def _view(self, host: Host) -> tuple[str, ...]:
        view = fields_of(self.ask(host, SENTINEL_PORT, "SENTINEL", "MASTER", NAME))
        return tuple(view[name] for name in ("ip", "flags", "num-slaves", "num-other-sentinels"))

    def sample(self) -> None:
        for host in self.hosts:
            with suppress(OSError):  # a process or a file has just gone
                self.disk = max(self.disk, _disk_bytes(host.machine.directory / "var"))
                pids = [host.services[kind].pid for kind in ("sentinel", "server") if host.services[kind].alive]
                self.memory = max(self.memory, sum(map(_memory_bytes, pids)))


def _memory_bytes(pid: int) -> int:
    """Of a process and its descendants. Pages that a fork shares with its parent count once."""
    found = re.search(r"Pss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())
    children = (one for file in Path(f"/proc/{pid}/task").glob("*/children") for one in file.read_text().split())
    return (1024 * int(found[1]) if found else 0) + sum(_memory_bytes(int(one)) for one in children)


def _disk_bytes(folder: Path) -> int:
    """Hard links count once."""
    files = (os.stat(Path(parent, name)) for parent, _, names in os.walk(folder) for name in names)
    return sum({one.st_ino: one.st_size for one in files}.values())


def _run_without_serve(host: Host, first: Host, flavour: Flavour) -> None:
    """With the same server settings, TLS and timeouts, and none of the sentinel's own options."""
    server_conf = Path(host.services["server"].argv[-1])
    if host is not first:
        server_conf.write_text(f"{server_conf.read_text()}replicaof {first.address} {SERVER_PORT}\n")
    host.services["server"].argv = host.machine.command("setsid", flavour.binary, str(server_conf))
    (host.etc / "sentinel.toml").write_text("")


def _use_stock_sentinel(host: Host, flavour: Flavour) -> None:
    conf = host.etc / "sentinel.conf"
    # It does not know all subcommands in our ACL rules.
    conf.write_text(re.sub(r"(?m)^(user \S+ on \S+) .*", r"\1 &* +@all", conf.read_text()))
    host.services["sentinel"].argv = host.machine.command("setsid", flavour.binary, str(conf), "--sentinel")


def preload(host: Host) -> Path:
    """Where to put a dump, so that the host starts with it as its append-only file."""
    (files := host.data / "appendonlydir").mkdir()
    (files / "appendonly.aof.manifest").write_text("file appendonly.aof.1.base.rdb seq 1 type b\n")
    return files / "appendonly.aof.1.base.rdb"


@contextmanager
def open_site(directory: Path, flavour: Flavour, setup: str, dump: Path) -> Iterator[Site]:
    """The first host starts as the master, with `dump` as its append-only file. Only the durable set-up has an
    HAProxy, next to the client, because that is the way to its relay."""
    directory.mkdir()
    with open_generated(directory, flavour, f'setup = "{AVAILABLE if setup in UNSERVED else setup}"') as deployment:
        site, first = Site(deployment, setup, ssl.create_default_context(cafile=deployment.ca)), deployment.hosts[0]
        shutil.copyfile(dump, preload(first))
        for host in site.hosts:
            del host.services["haproxy"]
            if setup in UNSERVED:
                _run_without_serve(host, first, flavour)
            if setup == STOCK:
                _use_stock_sentinel(host, flavour)
            host.boot()
        if setup == DURABLE:
            Service(deployment.outside, "haproxy", ["haproxy", "-db", "-f", str(first.etc / "haproxy.cfg")]).start()
        ending = threading.Event()

        def sample() -> None:
            while not ending.wait(2):
                site.sample()

        (sampler := threading.Thread(target=sample, daemon=True)).start()
        try:
            yield site
        finally:
            ending.set()
            sampler.join()
