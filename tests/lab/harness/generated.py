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
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

from tests.lab.harness.connection import Conn
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine, cut_links, open_machines, restore_links
from tests.lab.harness.processes import ANSWER_SECONDS, Address, Child
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong, check, wait_until
from trio_sentinel.provision import manifest, units
from trio_sentinel.wire.fields import fields_of, info_fields

NAME = "orders"
WRITE_PORT, RELAY_PORT, DISCOVERY_PORT = 7379, 9379, 29379
RESTART_S, STOP_S, SETTLE_S = 1.0, 180, 600
BUSY = ("loading", "aof_rewrite_in_progress", "aof_rewrite_scheduled")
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
        self._is_stopping, self._spawning = threading.Event(), threading.Lock()
        self._supervisor: threading.Thread | None = None
        machine.children.append(self)

    def start(self) -> None:
        self._is_stopping.clear()
        self.spawn()
        self._supervisor = threading.Thread(target=self._supervise, daemon=True)
        self._supervisor.start()

    def end(self, number: int = signal.SIGTERM) -> None:
        """Send it this signal, wait until it is gone, and do not restart it."""
        with self._spawning:
            self._is_stopping.set()
        if self._supervisor is not None and self._popen is not None:
            self.signal_all(number) if number == signal.SIGKILL else self._popen.send_signal(number)
            self._supervisor.join(STOP_S)
            if self._supervisor.is_alive():
                raise Wrong(f"{self.name} has not stopped within {STOP_S} s")

    def clean_up(self) -> None:
        self.end(signal.SIGKILL)

    def child_pids(self) -> list[int]:
        with suppress(OSError):
            tasks = Path(f"/proc/{self.pid}/task").iterdir()
            return [int(pid) for task in tasks for pid in (task / "children").read_text().split()]
        return []

    def signal_all(self, number: int) -> None:
        """To every process of its session, which stands for the cgroup of a unit."""
        if self._supervisor is None or not self._supervisor.is_alive():
            return  # its pid may belong to another process by now
        for pid in (int(name) for name in os.listdir("/proc") if name.isdigit()):
            with suppress(ProcessLookupError):
                if self.pid in (pid, os.getsid(pid)):
                    os.kill(pid, number)

    def _supervise(self) -> None:
        while True:
            assert self._popen is not None
            status = self._popen.wait()
            self.signal_all(signal.SIGKILL)
            if not self._is_stopping.is_set():
                self.exits.append(status)
            self._is_stopping.wait(RESTART_S)
            with self._spawning:
                if self._is_stopping.is_set():
                    return
                self.spawn()


class Programs(NamedTuple):
    """What the hosts run."""

    server: str
    """It needs TLS."""
    product: Sequence[str] = TRIO_SENTINEL


class Host:
    """A machine with the folder that ``init`` wrote for it. `services` has the keys of `UNITS`."""

    def __init__(self, machine: Machine, folder: Path, programs: Programs) -> None:
        self.machine, self.address = machine, machine.address
        self.etc = Path(self._local(manifest.ETC))
        self.data = Path(self._local(f"{manifest.SERVER_STATE}/{NAME}"))
        self.state = Path(self._local(manifest.SENTINEL_STATE))
        self.server_conf = self.etc / manifest.server_conf(NAME)
        self.working_conf = Path(self._local(manifest.working_conf(NAME)))
        shutil.copytree(folder, self.etc)
        for path in self.etc.rglob("*"):
            if path.suffix in (".conf", ".toml", ".cfg"):
                path.write_text(self._local(path.read_text()))
        self.install()
        self.services = {kind: Service(machine, kind, self._command(unit, programs)) for kind, unit in UNITS.items()}

    def install(self) -> None:
        """Create what an empty disk lacks."""
        self.data.mkdir(parents=True, exist_ok=True)
        self.state.mkdir(exist_ok=True)
        if not self.working_conf.exists():
            shutil.copy(self.server_conf, self.working_conf)

    def run_without_serve(self, server: str, master: Host) -> None:
        """With the same server settings, TLS and timeouts, and none of the sentinel's own options."""
        for conf in (self.server_conf, self.working_conf) if self is not master else ():
            conf.write_text(f"{conf.read_text()}replicaof {master.address} {SERVER_PORT}\n")
        self.services["server"].argv = self.machine.command("setsid", server, str(self.working_conf))
        (self.etc / "sentinel.toml").write_text("")

    def use_stock_sentinel(self, server: str) -> None:
        conf = self.etc / "sentinel.conf"
        # It does not know all subcommands in our ACL rules.
        conf.write_text(re.sub(r"(?m)^(user \S+ on \S+) .*", r"\1 &* +@all", conf.read_text()))
        self.services["sentinel"].argv = self.machine.command("setsid", server, str(conf), "--sentinel")

    def __repr__(self) -> str:
        return str(self.machine)

    def _local(self, text: str) -> str:
        return re.sub(f"{manifest.ETC}|/var/lib/", lambda found: f"{self.machine.directory}{found[0]}", text)

    def _command(self, unit: str, programs: Programs) -> list[str]:
        text = (self.etc / "systemd" / unit).read_text().replace("\\\n", " ").replace("%i", NAME)
        (line,) = re.findall(r"^ExecStart=(.*)$", text, re.MULTILINE)
        paths = {manifest.PROGRAM: programs.product, manifest.SERVER_PROGRAM: (programs.server,)}
        return [part for word in self._local(line).split() for part in paths.get(word, (word,))]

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

    def __init__(
        self, directory: Path, machines: Sequence[Machine], programs: Programs, settings: str, sites: str = ""
    ) -> None:
        """`sites` has a letter for each host: its zone, into which only an operator may move the master."""
        self.programs = programs
        *members, self.outside = machines
        self.folder = directory / NAME
        self.ca = self.folder / "ca.crt"
        inventory = directory / f"{NAME}.toml"
        hosts = [json.dumps(one.address) for one in members]
        if sites:
            hosts = [f'{{ address = {one}, zone = "{zone}" }}' for one, zone in zip(hosts, sites, strict=True)]
        inventory.write_text(
            f"hosts = [{', '.join(hosts)}]\nexclude_zones = {json.dumps(sorted({*sites}))}\n"
            f'certificate_names = ["{self.outside.address}"]\n[masters.{NAME}]\n{settings}\n'
        )
        done = subprocess.run([*programs.product, "init", str(inventory)], capture_output=True, text=True, check=False)
        if done.returncode:
            raise Wrong(f"init failed: {done.stdout}{done.stderr}")
        self.hosts = [Host(one, self.folder / "hosts" / one.address, programs) for one in members]
        self._tls = ssl.create_default_context(cafile=self.ca)

    def password(self, user: str) -> str:
        (path,) = self.folder.glob(f"passwords/*/{user}")
        return path.read_text().strip()

    def connect(self, address: Address, user: str, timeout_s: float | None, connect_s: float = 1.0) -> Conn:
        """From `outside`. A client library would take CPU time from the servers, for a TLS context each time."""
        with self.outside.inside():
            conn = Conn(address[1], address[0], connect_s)
        conn.sock.settimeout(timeout_s)
        with ExitStack() as on_error:
            on_error.callback(conn.close)
            conn.sock = self._tls.wrap_socket(conn.sock, server_hostname=address[0])
            conn.ask("AUTH", user, self.password(user))
            on_error.pop_all()
        return conn

    def call(self, host: Host, port: int, *words: object, user: str = "operator") -> Any:
        """The plain reply to a command. Raises OSError, or NotYet for an error reply."""
        with closing(self.connect((host.address, port), user, ANSWER_SECONDS)) as conn:
            reply = conn.ask(*words)
        check(not isinstance(reply, Exception), f"{host}: {reply}")
        return reply

    def info(self, host: Host) -> dict[str, str]:
        return info_fields(self.call(host, SERVER_PORT, "INFO"))

    def epoch(self) -> int:
        """It grows with each failover."""
        views = (fields_of(self.call(host, SENTINEL_PORT, "SENTINEL", "MASTER", NAME)) for host in self.hosts)
        return max(int(view["config-epoch"]) for view in views)

    def operate(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run ``trio-sentinel WORDS`` on `outside`, with the operator's profile."""
        command = self.outside.command(*self.programs.product, *words, "--profile", str(self.folder / manifest.PROFILE))
        return subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)

    def partition(self, host: Host) -> None:
        """From the other hosts. `outside` still reaches it."""
        cut_links([host.machine], (one.machine for one in self.hosts))

    def heal(self, host: Host) -> None:
        restore_links([host.machine], (one.machine for one in self.hosts))

    def others(self, host: Host) -> list[Host]:
        return [one for one in self.hosts if one is not host]

    def settled_master(self) -> Host:
        """The master's host. Raises NotYet or OSError unless the sentinels agree on it, and all replicas are in sync
        and have written their files."""
        infos = {host: self.info(host) for host in self.hosts}
        masters = [host for host, info in infos.items() if info["role"] == "master"]
        check(len(masters) == 1, f"the masters are {masters}")
        (master,) = masters
        for host, info in infos.items():
            check({info[name] for name in BUSY} == {"0"}, f"{host} loads or rewrites its file")
            check(host is master or info["master_link_status"] == "up", f"{host} has no link")
            check(info["master_replid"] == infos[master]["master_replid"], f"{host} has another master")
        for host in self.hosts:
            view = fields_of(self.call(host, SENTINEL_PORT, "SENTINEL", "MASTER", NAME))
            known = min(int(view["num-slaves"]), int(view["num-other-sentinels"]))
            seen = (view["ip"], view["flags"], known)
            check(seen == (master.address, "master", len(self.hosts) - 1), f"the sentinel of {host} reports {seen}")
        return master

    def wait_settled(self) -> Host:
        """Wait for `settled_master`, long enough for gigabytes of data."""
        return wait_until(self.settled_master, "the deployment has settled", seconds=SETTLE_S, pause=1)

    def wait_healthy(self, seconds: float = 120) -> Host:
        """Wait for `settled_master`, and for ``status`` to agree."""

        def healthy() -> Host:
            master = self.settled_master()
            status = self.operate("status")
            check(status.returncode == 0, status.stdout + status.stderr)
            return master

        return wait_until(healthy, "the deployment is healthy", seconds=seconds, pause=0.5)


@contextmanager
def open_generated(
    directory: Path,
    flavour: Flavour,
    settings: str = "",
    *,
    hosts: int = 3,
    sites: str = "",
    product: Sequence[str] = TRIO_SENTINEL,
) -> Iterator[Generated]:
    """Hosts from 10.0.0.1 on, not yet booted, and one more machine. `settings` are lines of the master's table in the
    inventory. The `flavour` needs TLS."""
    with open_machines(directory, [*"abcdefg"[:hosts], "outside"]) as machines:
        yield Generated(directory, machines, Programs(flavour.binary, product), settings, sites)
