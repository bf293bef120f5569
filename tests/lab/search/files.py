"""What a server would have after a restart. A restart shows only the files of the server that is then elected."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from tests.lab.harness.connection import Conn
from tests.lab.harness.generated import Generated, Host
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.waiting import check, wait_until
from tests.lab.search.oracle import Dataset, read_dataset
from tests.lab.search.schedule import Day
from trio_sentinel.serve import torn_tail

OPTIONS = {"redis-8": ("--vset-force-single-threaded-execution", "yes")}
"""What ``serve`` sets too, because the server would crash on some files."""


def read_files(site: Generated, host: Host, day: Day) -> Dataset:
    """Load a copy of its append-only files into a server of their own. Raises OSError or NotYet."""
    with tempfile.TemporaryDirectory(dir=site.outside.directory) as folder:
        shutil.copytree(host.data / "appendonlydir", Path(folder, "appendonlydir"))
        words = ("--dir", folder, "--appendonly", "yes", "--appendfsync", "no", "--save", "")
        words += OPTIONS.get(day.server, ())
        if day.setup == "available":
            _fill_holes(Path(folder, "appendonlydir"))
        with (log := Path(folder, "log")).open("w") as output:
            process = subprocess.Popen(site.outside.command(site.programs.server, *words), stdout=output, stderr=output)

        try:
            wait_until(lambda: process.poll() is not None or _ask(site, _ping), f"the files of {host} have loaded")
            check(process.poll() is None, f"the files of {host} do not load: {log.read_text()[-400:]}")
            return _ask(site, read_dataset)
        finally:
            process.kill()
            process.wait()


def _fill_holes(folder: Path) -> None:
    """As ``serve`` does before it starts a server that does not flush. The data must still equal the master's."""
    for path in folder.glob("*.incr.aof"):
        if (found := torn_tail.scan(path, skips_holes=True)).holes:
            torn_tail.fill_holes(found)


def _ping(conn: Conn) -> bool:
    return conn.ask("PING") == "PONG"


def _ask[T](site: Generated, talk: Callable[[Conn], T]) -> T:
    with site.outside.inside():
        conn = Conn(SERVER_PORT, timeout_s=30)
    with closing(conn):
        return talk(conn)
