"""Real servers as child processes, which end with this process, however it ends."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Final

import trio
from attrs import define

from trio_sentinel.errors import StartupError
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.values import Address
from trio_sentinel.testing.network import LOOPBACK, Entrance
from trio_sentinel.wire.server_commands import command

MEMORY: Final = Path("/dev/shm")
POLL_S: Final = 0.005
SINCE: Final = {"bind-source-addr": 7, "repl-diskless-load": 6}
"""The version of Redis in which a directive came."""
GUARD: Final = 'read -r _; rm -rf -- "$1"; kill -9 0'
"""A shell waits for the end of its input, which comes when this process ends, however it ends. Then it ends its process
group: the servers, and itself."""


@lru_cache
def _version_of(program: tuple[str, ...]) -> int:
    """The version of Redis that this command starts; a high one for everything else."""
    try:
        told = subprocess.run([*program, "--version"], capture_output=True, text=True, check=False, timeout=10).stdout
    except OSError, subprocess.TimeoutExpired:
        told = ""
    found = re.search("Redis server v=([0-9]+)", told)
    return 99 if found is None else int(found[1])


@define(eq=False)
class Guard:
    """The directory of a deployment, and the process group of its servers."""

    directory: Path
    process: subprocess.Popen[bytes]


@contextmanager
def open_guard() -> Iterator[Guard]:
    """At the end of the block the servers end and the directory is removed; even when this process is killed inside."""
    parent = str(MEMORY) if MEMORY.is_dir() else None  # sentinels sync each vote to disk; in memory that takes no time
    try:
        directory = tempfile.mkdtemp(prefix="trio-sentinel-", dir=parent)
    except OSError:
        directory = tempfile.mkdtemp(prefix="trio-sentinel-")
    shell = ["/bin/sh", "-c", GUARD, "trio-sentinel-guard", directory]
    process = subprocess.Popen(shell, stdin=subprocess.PIPE, process_group=0)
    try:
        yield Guard(Path(directory), process)
    finally:
        # The end of its input may never come: a process that the test has forked has the other end of the pipe, too.
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.communicate()
        shutil.rmtree(directory, ignore_errors=True)


@define(eq=False)
class Server:
    """One server. It listens on a unix socket in its directory, and is reached through its entrance."""

    name: str
    program: tuple[str, ...]
    """The command that starts it with a configuration file."""
    guard: Guard
    entrance: Entrance
    source: str
    process: subprocess.Popen[bytes] | None = None

    @property
    def directory(self) -> Path:
        """Its files: configuration and log."""
        return self.guard.directory / self.name

    def configure(self, master: Address | None) -> None:
        """Write its configuration. The server rewrites it when a sentinel changes its role."""
        self.directory.mkdir()
        relay = self.entrance.second
        lines = [
            f"port {0 if relay is None else self.entrance.address.port}",
            f"unixsocket {self.entrance.path}",
            f"bind {self.source}",  # it listens nowhere else; before Redis 7, this is where it connects from, too
            f"bind-source-addr {self.source}",
            f"dir {self.directory}",
            f"logfile {self.directory}/log",
            f"replica-announce-ip {LOOPBACK}",
            f"replica-announce-port {self.entrance.address.port}",
            'save ""',
            "appendonly no",
            "repl-diskless-sync-delay 0",
            "repl-diskless-load on-empty-db",
            "hz 100",
        ]
        version = _version_of(self.program)
        lines = [line for line in lines if SINCE.get(line.split()[0], 0) <= version]
        if relay is not None:
            if version < 7:
                raise StartupError(f"relay=True needs Redis 7 or Valkey, and {self.program[0]} is Redis {version}")
            # As under `serve`: without this note, a switchover would not wait for the relay's replies.
            title = Title("{title}", relay_port=relay.address.port).render()
            lines.append(f'{TITLE_SETTING} "{title}"')
        if master is not None:
            lines.append(f"replicaof {master.host} {master.port}")
        (self.directory / "server.conf").write_text("\n".join(lines) + "\n")

    def start(self) -> None:
        """Start the process."""
        conf = str(self.directory / "server.conf")
        with (self.directory / "output").open("wb") as output:
            self.process = subprocess.Popen(
                [*self.program, conf],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=self.guard.process.pid,
            )

    @property
    def running(self) -> bool:
        """Whether there is a process, frozen or not."""
        return self.process is not None and self.process.poll() is None

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process, if there is one."""
        if self.process is not None:
            self.process.send_signal(number)

    def kill(self) -> None:
        """End the process immediately, and wait for its end."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    async def wait_replication(self, *, replicas: int) -> None:
        """Wait until it answers, and `replicas` replicas have its data. Raises StartupError when it ends instead."""
        while True:
            if not self.running:
                raise StartupError(f"{self.program[0]} exited while starting {self.name}:", *self._last_words())
            if (await self._ask(command("INFO", "replication"))).count(b"state=online") >= replicas:
                return
            await trio.sleep(POLL_S)

    async def wait_fence(self, replicas: int) -> None:
        """Wait until the sentinels have set its ``min-replicas-to-write``."""
        question = command("CONFIG", "GET", "min-replicas-to-write")
        while not (await self._ask(question)).endswith(b"\n%d\r\n" % replicas):  # noqa: ASYNC110
            await trio.sleep(POLL_S)

    def _last_words(self) -> list[str]:
        """The end of its log, and what it said before it had one."""
        files = [self.directory / name for name in ("log", "output")]
        return [line for file in files if file.is_file() for line in file.read_text(errors="replace").splitlines()[-8:]]

    async def _ask(self, order: bytes) -> bytes:
        """The first bytes of its reply; none when it does not answer."""
        try:
            async with await trio.open_unix_socket(self.entrance.path) as stream:
                await stream.send_all(order)
                return await stream.receive_some(65536)
        except OSError, trio.BrokenResourceError:
            return b""
