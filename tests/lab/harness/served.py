"""Servers that are started by ``trio-sentinel serve``, and again whenever they end, as a supervisor does it."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Event, Thread

from tests.lab.harness.lab import MASTER, Flavour, Lab
from tests.lab.harness.processes import LOOPBACK, Child
from tests.lab.harness.servers import DEFAULT, DataServer

RESTART_S = 0.1
"""As `RestartSec` of systemd."""


class ServedServer(DataServer):
    """The process is that of ``serve``; the server is its child."""

    def follow(self, sentinels: Sequence[int], *options: str) -> None:
        """Start it by ``serve`` from now on, which asks the sentinels at these ports."""
        places = ",".join(f"{LOOPBACK}:{port}" for port in sentinels)
        serve = [sys.executable, "-m", "trio_sentinel", "serve", MASTER, "--sentinels", places, *options, "--"]
        self.argv = [*serve, self.flavour.binary, str(self.conf_path)]

    @property
    def server_pid(self) -> int | None:
        """The process of the server itself, if there is one."""
        if not self.alive:
            return None
        children = " ".join(file.read_text() for file in Path(f"/proc/{self.pid}/task").glob("*/children")).split()
        return int(children[0]) if children else None

    def kill_server(self) -> None:
        """SIGKILL to the server, and not to ``serve``."""
        pid = self.server_pid
        assert pid is not None, f"{self.name} has no server"
        os.kill(pid, signal.SIGKILL)

    def kill(self) -> None:
        """As when the power fails."""
        pid = self.server_pid
        super().kill()
        _signal(pid, signal.SIGKILL)

    def stop(self) -> None:
        """Freeze ``serve`` and the server."""
        super().stop()
        _signal(self.server_pid, signal.SIGSTOP)

    def cont(self) -> None:
        _signal(self.server_pid, signal.SIGCONT)
        super().cont()

    def clean_up(self) -> None:
        pid = None
        with suppress(OSError):  # it may be exiting by itself
            pid = self.server_pid
        super().clean_up()
        _signal(pid, signal.SIGKILL)


def _signal(pid: int | None, number: int) -> None:
    if pid is not None:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def served_servers(lab: Lab, *lines: str, count: int = 3, flavour: Flavour = DEFAULT) -> list[ServedServer]:
    """Servers that were never started, each with `lines` in its configuration. They need `follow`."""
    made = []
    for number in range(1, count + 1):
        directory = lab.directory / f"served{number}"
        port = lab.ports.claim()
        server = ServedServer(f"served{number}", flavour, port=port, directory=directory)
        server.conf_path.write_text(server.conf_path.read_text() + "".join(f"{line}\n" for line in lines))
        lab.servers.append(server)
        made.append(server)
    return made


@contextmanager
def supervised(servers: Sequence[Child], restart_s: float = RESTART_S, off: Collection[Child] = ()) -> Iterator[None]:
    """Start them side by side, and again `restart_s` after they end, while the block runs; but none that is `off`."""
    ending = Event()

    def supervise() -> None:
        ended: dict[Child, float] = {}
        while not ending.wait(0.02):
            for server in servers:
                if server.alive or server in off:
                    ended.pop(server, None)
                elif time.monotonic() - ended.setdefault(server, time.monotonic()) >= restart_s:
                    del ended[server]
                    server.spawn()

    thread = Thread(target=supervise, name="supervisor", daemon=True)
    for server in servers:
        server.spawn()
    thread.start()
    try:
        yield
    finally:
        ending.set()
        thread.join()
