"""What every measurement needs: the sides that are compared, a lab for each sample, times and sizes."""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from attrs import frozen

from tests.lab.harness.connection import Conn
from tests.lab.harness.connection import packed as packed
from tests.lab.harness.lab import Lab, open_lab
from tests.lab.harness.processes import LOOPBACK as LOOPBACK
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.sentinels import MASTER as MASTER
from tests.lab.harness.sentinels import pairs as pairs
from tests.lab.harness.servers import redis7_missing, valkey_binary
from tests.lab.harness.waiting import check, wait_until

CACHE = Path(tempfile.gettempdir()) / f"trio-sentinel-bench-{os.getuid()}"
"""Compiled modules, so that our start is that of an installed program, also where the interpreter is told to write
none."""
ENVIRONMENT = {"PYTHONPYCACHEPREFIX": str(CACHE), "PYTHONDONTWRITEBYTECODE": ""}


@frozen
class Side:
    """One of the programs that are compared. ``{conf}`` in the command stands for its configuration file."""

    name: str
    command: tuple[str, ...]

    def argv(self, conf: Path) -> list[str]:
        """The whole command."""
        return [word.replace("{conf}", str(conf)) for word in self.command]


def sides(more: Sequence[str], without: Sequence[str]) -> list[Side]:
    """Ours, Valkey's, Redis 7.0's where it is installed, and `more` as ``name=command with {conf}``."""
    found = [
        Side("ours", (sys.executable, "-m", "trio_sentinel", "{conf}")),
        Side("valkey", (valkey_binary(), "{conf}", "--sentinel")),
    ]
    if redis7_missing() is None:
        found.append(Side("redis7", (str(shutil.which("redis-sentinel")), "{conf}")))
    for text in more:
        name, _, command = text.partition("=")
        found.append(Side(name, tuple(shlex.split(command))))
    return [side for side in found if side.name not in without]


def turns(order: Sequence[Side], rounds: int) -> Iterator[Side]:
    """Each side once a round, every second round backwards, so that a slow drift of the machine hits all alike."""
    for number in range(rounds):
        yield from order if number % 2 == 0 else tuple(reversed(order))


# ---------------------------------------------------------------- connections


class Listener:
    """Everything one sentinel publishes, with the time of arrival in seconds; a thread of its own."""

    def __init__(self, port: int) -> None:
        self.heard: list[tuple[float, str, str]] = []
        self._conn = Conn(port)
        self._conn.ask("PSUBSCRIBE", "*")
        self._conn.sock.settimeout(None)
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        try:
            while True:
                _, _, channel, text = self._conn.read()
                self.heard.append((time.monotonic(), channel, text))
        except OSError, ValueError:
            return

    def times(self, channel: str, begins: str = "", since: float = 0.0) -> list[float]:
        """When it said `channel` with a text that begins so."""
        return [at for at, said, text in self.heard if said == channel and text.startswith(begins) and at >= since]

    def close(self) -> None:
        self._conn.sock.shutdown(socket.SHUT_RDWR)
        self._conn.close()


# ---------------------------------------------------------------- processes


def compile_all() -> None:
    """Fill `CACHE` as an installation does: the first start would compile a thousand files."""
    adapters = (f"trio_sentinel.adapters.{name}" for name in ("extras_file", "journal_file", "logs"))
    words = ", ".join(("import trio_sentinel.__main__", "trio_sentinel.daemon.service", "setproctitle", *adapters))
    subprocess.run([sys.executable, "-c", words], check=True, cwd=REPOSITORY, env=os.environ | ENVIRONMENT)


@contextmanager
def sandbox() -> Iterator[Lab]:
    """The lab of one sample, in a temporary directory."""
    with tempfile.TemporaryDirectory(prefix="bench-", ignore_cleanup_errors=True) as name, open_lab(Path(name)) as lab:
        lab.environment = ENVIRONMENT
        yield lab


def wait_for(holds: Callable[[], object], what: str, seconds: float = 60.0, pause_s: float = 0.02) -> float:
    """The monotonic time at which `holds()` became true, polled at a constant rate."""
    errors = (OSError, KeyError, IndexError, TypeError, ValueError)  # `Conn` returns error replies
    wait_until(holds, what, seconds=seconds, pause=pause_s, longest_pause=pause_s, errors=errors)
    return time.monotonic()


def connect_when_up(port: int, seconds: float = 60.0) -> Conn:
    """A connection to a process that is starting, once it answers PING."""

    def up() -> Conn:
        with ExitStack() as failing:
            conn = failing.enter_context(closing(Conn(port)))
            check(conn.ask("PING") == "PONG", "an error reply")
            failing.pop_all()
            return conn

    return wait_until(up, f"port {port} answers", seconds=seconds, pause=0.005, longest_pause=0.005)


def cpu_s(pid: int) -> float:
    """CPU seconds that a process has used, with all its threads, also those that ended."""
    return time.clock_gettime(~pid << 3 | 2)  # its CPU clock, as clock_getcpuclockid(3) makes it on Linux


def rss_kib(pid: int) -> int:
    """Resident memory of a process."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1])
    return 0
