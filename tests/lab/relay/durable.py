"""The durable set-up of ``init`` for measurements, and a client that times its writes."""

from __future__ import annotations

import argparse
import shutil
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.harness.generated import Generated, Host, open_generated
from tests.lab.harness.processes import Address
from tests.lab.harness.servers import Flavour
from tests.lab.search import programs
from tests.lab.size.site import CONNECT_S


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--runs", type=int, default=3, help="(default %(default)s)")
    parser.add_argument("--beside", metavar="COMMIT", help="alternate with the product of this commit")
    parser.set_defaults(servers=Flavour.REDIS70)


def deployments(options: argparse.Namespace) -> Iterator[tuple[Generated, Host, str]]:
    """A new one for each run, on a real disk and without HAProxy. With it come its master, and for `--beside` a suffix
    that names the commit."""
    for commit in [None, *filter(None, [options.beside])] * options.runs:
        with TemporaryDirectory(prefix="durable-") as name:
            directory = Path(name)
            product = programs.product(directory, commit)
            try:
                with open_generated(directory, options.servers, 'setup = "durable"', product=product) as site:
                    for host in site.hosts:
                        del host.services["haproxy"]
                        host.boot()
                    yield site, site.wait_healthy(), f" at {commit}" if commit else ""
            finally:
                for log in directory.glob("*/*.out"):
                    shutil.copy(log, options.directory / f"{log.parent.name}-{log.name}")


def time_writes(
    site: Generated, address: Address, during: Callable[[], None], *, pause_s: float = 0
) -> tuple[list[float], int]:
    """The milliseconds that each write of one client takes meanwhile, and how many fail."""
    times_ms, over = [], threading.Event()

    def write() -> int:
        errors = 0
        while not over.is_set():
            try:
                with closing(site.connect(address, "app", 60, CONNECT_S)) as conn:
                    while not (over.wait(pause_s) and times_ms):  # on a slow disk, connecting can take all the time
                        began_s = time.monotonic()
                        try:
                            errors += conn.ask("SET", "timed", 1) != "OK"
                        finally:
                            times_ms.append(1000 * (time.monotonic() - began_s))
            except OSError:
                errors += 1
                over.wait(0.05)
        return errors

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            during()
        finally:
            over.set()
        return times_ms, writing.result()
