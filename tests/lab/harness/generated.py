"""Hosts that run the files of ``init`` with the units' command lines: TLS, ACLs, ``serve`` and HAProxy.

Each host has a folder that stands for its root directory, and the paths in its files are changed to match. Accounts and
the units' sandbox are left to the scenario ``systemd``.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine, open_machines
from tests.lab.harness.processes import ANSWER_SECONDS, Child
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong, check, wait_until
from trio_sentinel.provision import manifest, units

NAME = "orders"
WRITE_PORT, RELAY_PORT = 7379, 9379
RESTART_S = 1.0
TRIO_SENTINEL = (sys.executable, "-m", "trio_sentinel")
UNITS = {"sentinel": units.SENTINEL_UNIT, "server": units.SERVER_UNIT, "haproxy": units.HAPROXY_UNIT}


class Service(Child):
    """A process that is restarted when it exits, as with ``Restart=always``. Its children end with it."""

    def __init__(self, machine: Machine, name: str, words: Sequence[str]) -> None:
        argv = machine.command("setsid", *words)
        super().__init__(
            f"{name} {machine.name}", argv, out_path=machine.directory / f"{name}.out", cwd=machine.directory
        )
        self.exits: list[int] = []
        """The statuses with which it has exited by itself."""
        self._is_stopping = threading.Event()
        self._supervisor: threading.Thread | None = None
        machine.children.append(self)

    def start(self) -> None:
        self._is_stopping.clear()
        self.spawn()
        self._supervisor = threading.Thread(target=self._supervise, daemon=True)
        self._supervisor.start()

    def end(self, number: int = signal.SIGTERM) -> None:
        """Send it this signal, wait until it is gone, and do not restart it."""
        self._is_stopping.set()
        while self._supervisor is not None and self._supervisor.is_alive():
            if number == signal.SIGKILL:
                self._kill_all()
            elif self.alive:
                self.send_signal(number)
                self.wait_exit()
            self._supervisor.join(0.1)

    def clean_up(self) -> None:
        self.end(signal.SIGKILL)

    def child_pids(self) -> list[int]:
        with suppress(OSError):
            tasks = Path(f"/proc/{self.pid}/task").iterdir()
            return [int(pid) for task in tasks for pid in (task / "children").read_text().split()]
        return []

    def _kill_all(self) -> None:
        for pid in (*self.child_pids(), -self.pid):  # a child may have a process group of its own
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def _supervise(self) -> None:
        while True:
            assert self._popen is not None
            status = self._popen.wait()
            self._kill_all()
            if not self._is_stopping.is_set():
                self.exits.append(status)
            if self._is_stopping.wait(RESTART_S):
                return
            self.spawn()


class Host:
    """A machine with the folder that ``init`` wrote for it. `services` has the keys of `UNITS`."""

    def __init__(self, machine: Machine, folder: Path, flavour: Flavour) -> None:
        self.machine, self.address = machine, machine.address
        self.etc = Path(self._local(manifest.ETC))
        self.data = Path(self._local(f"{manifest.SERVER_STATE}/{NAME}"))
        shutil.copytree(folder, self.etc)
        for path in self.etc.rglob("*"):
            if path.suffix in (".conf", ".toml", ".cfg"):
                path.write_text(self._local(path.read_text()))
        self.data.mkdir(parents=True)
        Path(self._local(manifest.SENTINEL_STATE)).mkdir()
        shutil.copy(self.etc / manifest.server_conf(NAME), self._local(manifest.working_conf(NAME)))
        self.services = {kind: Service(machine, kind, self._command(unit, flavour)) for kind, unit in UNITS.items()}

    def __repr__(self) -> str:
        return str(self.machine)

    def _local(self, text: str) -> str:
        return re.sub(f"{manifest.ETC}|/var/lib/", lambda found: f"{self.machine.directory}{found[0]}", text)

    def _command(self, unit: str, flavour: Flavour) -> list[str]:
        text = (self.etc / "systemd" / unit).read_text().replace("\\\n", " ").replace("%i", NAME)
        (line,) = re.findall(r"^ExecStart=(.*)$", text, re.MULTILINE)
        programs = {manifest.PROGRAM: TRIO_SENTINEL, manifest.SERVER_PROGRAM: (flavour.binary,)}
        return [part for word in self._local(line).split() for part in programs.get(word, (word,))]

    def boot(self) -> None:
        if not self.machine.has_address(self.address):
            self.machine.plug_in(self.address)
        for service in self.services.values():
            service.start()

    def power_off(self) -> None:
        """It sends nothing more, not even the end of a connection."""
        self.machine.unplug()
        for service in self.services.values():
            service.end(signal.SIGKILL)

    def crash_server(self) -> None:
        """Kill the server that ``serve`` runs."""
        (pid,) = self.services["server"].child_pids()
        os.kill(pid, signal.SIGKILL)


class Generated:
    """A deployment of the master `NAME`. `outside` is the machine of operators and applications."""

    def __init__(self, directory: Path, machines: Sequence[Machine], flavour: Flavour, settings: str) -> None:
        *members, self.outside = machines
        self.folder = directory / NAME
        self.ca = self.folder / "ca.crt"
        inventory = directory / f"{NAME}.toml"
        inventory.write_text(
            f"hosts = {json.dumps([one.address for one in members])}\n"
            f'certificate_names = ["{self.outside.address}"]\n[masters.{NAME}]\n{settings}\n'
        )
        done = subprocess.run([*TRIO_SENTINEL, "init", str(inventory)], capture_output=True, text=True, check=False)
        if done.returncode:
            raise Wrong(f"init failed: {done.stdout}{done.stderr}")
        self.hosts = [Host(one, self.folder / "hosts" / one.address, flavour) for one in members]

    def password(self, user: str) -> str:
        (path,) = self.folder.glob(f"passwords/*/{user}")
        return path.read_text().strip()

    def ask(self, address: str, port: int, *words: object, user: str = "operator") -> Any:
        """The reply that a client on `outside` gets, as redis-py parses it."""
        client = redis.Redis(
            address,
            port,
            username=user,
            password=self.password(user),
            ssl=True,
            ssl_ca_certs=str(self.ca),
            ssl_cert_reqs=ssl.CERT_REQUIRED,
            protocol=2,
            decode_responses=True,
            socket_timeout=ANSWER_SECONDS,
            socket_connect_timeout=2,
            retry=Retry(NoBackoff(), 0),
        )
        with self.outside.inside(), client:
            return client.execute_command(*words)

    def operate(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run ``trio-sentinel WORDS`` on `outside`, with the operator's profile."""
        command = self.outside.command(*TRIO_SENTINEL, *words, "--profile", str(self.folder / manifest.PROFILE))
        return subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)

    def partition(self, host: Host) -> None:
        """From the other hosts. `outside` still reaches it."""
        for other in self.others(host):
            host.machine.block(other.machine)
            other.machine.block(host.machine)

    def heal(self, host: Host) -> None:
        for other in self.others(host):
            host.machine.unblock(other.machine)
            other.machine.unblock(host.machine)

    def others(self, host: Host) -> list[Host]:
        return [one for one in self.hosts if one is not host]

    def wait_healthy(self, seconds: float = 120) -> Host:
        """The master's host, once all sentinels know everybody and agree, and all replicas are in sync."""
        others = len(self.hosts) - 1

        def healthy() -> Host:
            views = set()
            for host in self.hosts:
                view = self.ask(host.address, SENTINEL_PORT, "SENTINEL MASTER", NAME)
                view = view if isinstance(view, dict) else dict(zip(view[::2], view[1::2], strict=True))
                counts = (int(view["num-slaves"]), int(view["num-other-sentinels"]))
                check(view["flags"] == "master" and counts == (others, others), f"{host}: {view}")
                views.add(view["ip"])
            check(len(views) == 1, views)
            (master,) = (host for host in self.hosts if host.address in views)
            info = self.ask(master.address, SERVER_PORT, "INFO", "replication")
            check([info.get(f"slave{n}", {}).get("state") for n in range(others)] == ["online"] * others, info)
            status = self.operate("status")
            check(status.returncode == 0, status.stdout + status.stderr)
            return master

        return wait_until(healthy, "the deployment is healthy", seconds=seconds, pause=0.5)


@contextmanager
def open_generated(directory: Path, flavour: Flavour, settings: str = "", *, hosts: int = 3) -> Iterator[Generated]:
    """Hosts from 10.0.0.1 on, not yet booted, and one more machine. `settings` are lines of the master's table in the
    inventory. The `flavour` needs TLS."""
    with open_machines(directory, [*"abcdefg"[:hosts], "outside"]) as machines:
        yield Generated(directory, machines, flavour, settings)
