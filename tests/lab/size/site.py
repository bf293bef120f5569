"""Three hosts with the files of ``init`` and a dataset, and what they consume."""

from __future__ import annotations

import os
import re
import shutil
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from attrs import define

from tests.lab.harness.generated import Generated, Host, Service, open_generated
from tests.lab.harness.servers import Flavour
from tests.lab.search import programs

STOCK, DROP_IN, AVAILABLE, DURABLE = SETUPS = ("Redis Sentinel", "drop-in", "available", "durable")
UNSERVED = (STOCK, DROP_IN)
CONNECT_S = 0.3


@define
class Peaks:
    """The most bytes that one host has used so far."""

    memory: int = 0
    disk: int = 0

    def sample(self, hosts: list[Host]) -> None:
        for host in hosts:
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


def preload(host: Host) -> Path:
    """Where to put a dump, so that the host starts with it as its append-only file."""
    (files := host.data / "appendonlydir").mkdir()
    (files / "appendonly.aof.manifest").write_text("file appendonly.aof.1.base.rdb seq 1 type b\n")
    return files / "appendonly.aof.1.base.rdb"


@contextmanager
def open_site(
    directory: Path, flavour: Flavour, setup: str, dump: Path, commit: str | None = None
) -> Iterator[tuple[Generated, Peaks]]:
    """The first host starts as the master, with `dump` as its append-only file. Only the durable set-up has an
    HAProxy, next to the client, because that is the way to its relay."""
    directory.mkdir()
    settings = f'setup = "{AVAILABLE if setup in UNSERVED else setup}"'
    with open_generated(directory, flavour, settings, product=programs.product(directory, commit)) as site:
        peaks, first = Peaks(), site.hosts[0]
        shutil.copyfile(dump, preload(first))
        for host in site.hosts:
            del host.services["haproxy"]
            if setup in UNSERVED:
                host.run_without_serve(flavour.binary, first)
            if setup == STOCK:
                host.use_stock_sentinel(flavour.binary)
            host.boot()
        if setup == DURABLE:
            Service(site.outside, "haproxy", ["haproxy", "-db", "-f", str(first.etc / "haproxy.cfg")]).start()
        ending = threading.Event()

        def sample() -> None:
            while not ending.wait(2):
                peaks.sample(site.hosts)

        (sampler := threading.Thread(target=sample, daemon=True)).start()
        try:
            yield site, peaks
        finally:
            ending.set()
            sampler.join()
