"""Child processes: started, stopped, continued and ended by their own pid, with all their output kept in a file."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeAlias

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

REPOSITORY = Path(__file__).resolve().parents[3]
LOOPBACK = "127.0.0.1"
EXIT_SECONDS = 60.0
ANSWER_SECONDS = 10.0

# What a question to a process that is down, stopped or starting may raise; a waiting condition takes it as "not yet".
NO_ANSWER = (redis.RedisError, OSError)

Address: TypeAlias = tuple[str, int]
Command: TypeAlias = Callable[[Path], list[str]]
"""The command line of a program, for a configuration file."""


class Child:
    """A process that can be run again after it ended.

    `argv` is the whole command; output of every run is appended to `out_path`.
    """

    def __init__(self, name: str, argv: Sequence[str], *, out_path: Path, cwd: Path) -> None:
        self.name = name
        self.argv = list(argv)
        self.out_path = out_path
        self.cwd = cwd
        self.environment = {"PYTHONPATH": os.pathsep.join([str(REPOSITORY), os.environ.get("PYTHONPATH", "")])}
        self.stopped = False
        self.exit_code_expected: int | None = None
        self._popen: subprocess.Popen[bytes] | None = None

    def __repr__(self) -> str:
        return f"<{self.name}>"

    @property
    def pid(self) -> int:
        assert self._popen is not None, f"{self.name} was never started"
        return self._popen.pid

    @property
    def alive(self) -> bool:
        return self._popen is not None and self._popen.poll() is None

    @property
    def exit_code(self) -> int | None:
        """Of the last run: None while it runs, negative for a signal."""
        return None if self._popen is None else self._popen.poll()

    def spawn(self, *more: str) -> None:
        """Start the process, with `more` words after `argv`, and do not wait for anything."""
        assert not self.alive, f"{self.name} is already running"
        self.stopped = False
        self.exit_code_expected = None
        with self.out_path.open("ab") as out:
            self._popen = subprocess.Popen(
                [*self.argv, *more],
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=subprocess.STDOUT,
                cwd=self.cwd,
                env={**os.environ, **self.environment},
            )

    def waited_s(self) -> float:
        """How long its main thread has waited for a processor so far; 0 where the system does not tell."""
        try:
            return int(Path(f"/proc/{self.pid}/schedstat").read_text().split()[1]) / 1e9
        except OSError, IndexError:
            return 0.0

    def send_signal(self, number: int) -> None:
        assert self.alive, f"{self.name} is not running"
        os.kill(self.pid, number)

    def stop(self) -> None:
        """SIGSTOP, and wait until it stands still: it keeps its connections and answers nothing."""
        self.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED)
        self.stopped = True

    def cont(self) -> None:
        self.send_signal(signal.SIGCONT)
        self.stopped = False

    def kill(self) -> None:
        """SIGKILL, and wait until it is gone."""
        self.exit_code_expected = -signal.SIGKILL
        self._end(signal.SIGKILL)

    def terminate(self) -> int:
        """SIGTERM, and wait until it is gone; the exit code."""
        self.exit_code_expected = 0
        self._end(signal.SIGTERM)
        code = self.exit_code
        assert code is not None
        return code

    def wait_exit(self, seconds: float = EXIT_SECONDS) -> int:
        """Wait until it ends by itself; the exit code."""
        assert self._popen is not None
        code = self._popen.wait(seconds)
        self.exit_code_expected = code
        return code

    def clean_up(self) -> None:
        """End it whatever state it is in. It may be exiting by itself, so whether it is alive is not asked first."""
        if self._popen is not None:
            self._popen.kill()
            self._popen.wait(EXIT_SECONDS)
        self.stopped = False

    def output(self) -> str:
        return read_text(self.out_path)

    def _end(self, number: int) -> None:
        popen = self._popen  # a supervisor may start another one at once
        self.send_signal(number)
        if self.stopped and number != signal.SIGKILL:
            self.cont()
        self.stopped = False
        assert popen is not None
        popen.wait(EXIT_SECONDS)


class Node(Child):
    """A server or a sentinel: a process with a configuration file, a port and a client.

    `what` names its files in `directory`. On a `host` other than loopback, the client uses a unix socket, which no
    network fault affects.
    """

    def __init__(
        self,
        name: str,
        what: str,
        command: Command,
        *,
        port: int,
        directory: Path,
        lines: Sequence[str],
        host: str = LOOPBACK,
        conf_path: Path | None = None,
        logfile: bool = True,
        password: str | None = None,
    ) -> None:
        self.port = port
        self.listens_at = (host, port)
        self.directory = directory
        self.password = password
        self.conf_path = conf_path or directory / f"{what}.conf"
        self.log_path = directory / f"{what}.log"
        self.socket_path = directory / f"{what}.sock"
        listen = [f"bind {LOOPBACK}"] if host == LOOPBACK else ["protected-mode no", f"unixsocket {self.socket_path}"]
        log = [f"logfile {self.log_path}"] if logfile else []
        self.first_conf = "\n".join([f"port {port}", *listen, f"dir {directory}", *log, *lines]) + "\n"
        self.conf_path.parent.mkdir(parents=True, exist_ok=True)
        self.conf_path.write_text(self.first_conf)
        super().__init__(name, command(self.conf_path), out_path=directory / f"{what}.out", cwd=directory)
        self.client = open_client(port if host == LOOPBACK else self.socket_path, password)

    def ask(self, *words: object) -> Any:
        """The reply to a command; raises redis.ResponseError for an error reply."""
        return self.client.execute_command(*words)

    def conf(self) -> str:
        return self.conf_path.read_text()

    def log(self) -> str:
        return read_text(self.log_path)

    def clean_up(self) -> None:
        super().clean_up()
        self.client.close()


def read_text(path: Path) -> str:
    return path.read_text(errors="replace") if path.exists() else ""


def open_client(port: int | Path, password: str | None = None) -> redis.Redis:
    """A client that answers or fails within some seconds. It sends again what a lost connection did not take, once, and
    nothing that was only answered late. A path is that of a unix socket."""
    return redis.Redis(
        **({"unix_socket_path": str(port)} if isinstance(port, Path) else {"host": LOOPBACK, "port": port}),
        password=password,
        protocol=2,
        decode_responses=True,
        socket_timeout=ANSWER_SECONDS,
        socket_connect_timeout=ANSWER_SECONDS,
        retry=Retry(NoBackoff(), 1, supported_errors=(redis.ConnectionError,)),
    )


def answers_ping(client: redis.Redis) -> Callable[[], bool]:
    def ping() -> bool:
        return bool(client.execute_command("PING"))

    return ping
