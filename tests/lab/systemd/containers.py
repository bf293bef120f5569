"""Hosts with systemd as PID 1: an overlay on the image, in namespaces and a cgroup of their own.

They cannot change this machine: /sys and the kernel's settings are read-only there, they see no devices and only their
own cgroup, and they lack the capabilities to set the clock, load modules or reboot.
"""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from attrs import define

from tests.lab.harness.machines import Machine, open_machines
from tests.lab.harness.waiting import Wrong, wait_until
from tests.lab.systemd.image import IMAGE

PREFIX = "trio-sentinel-lab-"
PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
BOOT = f"""
set -e
hostname "$2"
mount --bind "$1" "$1"
cd "$1"
mount -t proc proc proc
for name in sys sysrq-trigger; do
    if [ -e proc/$name ]; then mount --bind -o ro proc/$name proc/$name; fi
done
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
for name in null zero full random urandom tty; do cp -a /dev/$name dev/; done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
exec env -i container=lab {PATH} setpriv --bounding-set -sys_time,-sys_module,-sys_rawio,-sys_boot,-syslog \
    /lib/systemd/systemd
"""


@define(eq=False)
class Container:
    """One host. Its disk survives a reboot."""

    machine: Machine
    root: Path
    cgroup: Path
    _process: subprocess.Popen[bytes] | None = None

    @property
    def address(self) -> str:
        return self.machine.address

    def boot(self) -> None:
        """Start systemd; `wait_booted` waits for it."""
        self.cgroup.mkdir()
        spaces = ["--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child"]
        words = ["sh", "-c", 'echo 0 > "$0/cgroup.procs" && exec "$@"', self.cgroup]
        words += ["nsenter", f"--net=/run/netns/{self.machine.namespace}", "unshare", *spaces]
        with open(self.machine.directory / "console", "ab") as console:
            self._process = subprocess.Popen(
                [*words, "sh", "-c", BOOT, "boot", self.root, self.machine.name],
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
            )

    def wait_booted(self) -> None:
        def is_up() -> bool:
            return self._init() is not None and self.run("systemctl is-active ssh.service").returncode == 0

        wait_until(is_up, f"{self.machine} has booted", seconds=120, pause=0.5)

    def _init(self) -> str | None:
        """The process ID of its systemd."""
        with suppress(OSError):
            for pid in (self.cgroup / "init.scope/cgroup.procs").read_text().split():
                if Path(f"/proc/{pid}/comm").read_text() == "systemd\n":
                    return pid
        return None

    def run(self, script: str, timeout_s: float = 900) -> subprocess.CompletedProcess[str]:
        """Run a shell script as root, as on its console. The output is in ``stdout``."""
        words = ["nsenter", "--all", "--target", self._init(), "env", "-i", PATH, "HOME=/root", "bash", "-ec", script]
        return subprocess.run(
            words,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=timeout_s,
            check=False,
        )

    def check(self, script: str) -> str:
        """The output of a script that must succeed."""
        done = self.run(script)
        if done.returncode:
            raise Wrong(f"on {self.machine}, this ended with {done.returncode}:\n{script}\n{done.stdout}")
        return done.stdout

    def shut_down(self) -> None:
        """The first half of ``systemctl reboot``. Outside a container, the firmware would call `boot`."""
        self.run("systemctl reboot")
        self._process.wait(180)
        self.power_off()

    def power_off(self) -> None:
        """Kill all of its processes."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None
        wait_until(lambda: _remove_cgroup(self.cgroup), f"{self.machine} is off")

    def save_journal(self) -> None:
        if self._init() is not None:
            journal = self.run("journalctl --no-pager --merge --output=short-precise").stdout
            (self.machine.directory / "journal").write_text(journal)


def _remove_cgroup(cgroup: Path) -> bool:
    """False while it has processes."""
    if cgroup.exists() and "populated 0" in (cgroup / "cgroup.events").read_text():
        with suppress(OSError):
            for directory in [*sorted((one for one in cgroup.rglob("*") if one.is_dir()), reverse=True), cgroup]:
                directory.rmdir()
    return not cgroup.exists()


def own_cgroup() -> Path | None:
    """The cgroup of this process in the unified hierarchy; None without one."""
    mounts = [line.split() for line in Path("/proc/self/mounts").read_text().splitlines()]
    mount = next((words[1] for words in mounts if words[2] == "cgroup2"), None)
    return mount and Path(mount + Path("/proc/self/cgroup").read_text().partition("0::")[2].strip())


@contextmanager
def open_containers(directory: Path, names: Sequence[str]) -> Iterator[list[Container]]:
    """A host for each name, at 10.0.0.1 and so on, not booted yet."""
    for stale in own_cgroup().glob(f"{PREFIX}*"):  # of a run that was killed
        _remove_cgroup(stale)
    disks = Path(tempfile.mkdtemp(prefix=PREFIX, dir=directory.parent))
    containers = []
    with open_machines(directory, names) as machines:
        try:
            for machine in machines:
                root, upper, work = (disks / machine.name / part for part in ("root", "upper", "work"))
                for one in (root, upper, work):
                    one.mkdir(parents=True)
                layers = f"lowerdir={IMAGE},upperdir={upper},workdir={work}"
                subprocess.run(["mount", "-t", "overlay", "-o", layers, "overlay", root], check=True)
                (root / "etc/hostname").write_text(machine.name)
                containers.append(Container(machine, root, own_cgroup() / f"{disks.name}-{machine.name}"))
            yield containers
        finally:
            for container in containers:
                container.save_journal()
                container.power_off()
                subprocess.run(["umount", container.root], check=True)
            shutil.rmtree(disks)
