"""Steps in which something fails."""

from __future__ import annotations

import itertools
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.lab.harness.waiting import wait_until
from tests.lab.systemd.containers import Container
from tests.lab.systemd.guide import blocks
from tests.lab.systemd.site import SERVER_UNIT, SETTLE_S, Site, expect

START_LIMIT = 5
"""By default, systemd gives up on a unit after this many starts."""


def kill(site: Site) -> None:
    master = site.master()
    master.check(f"kill -KILL $(pgrep --parent $(systemctl show --value --property MainPID {SERVER_UNIT}))")
    time.sleep(3)


@contextmanager
def _partitioned(site: Site, master: Container) -> Iterator[None]:
    """The clients stay connected to both sides."""
    pairs = [pair for host in site.hosts if host is not master for pair in itertools.permutations((master, host))]
    for one, other in pairs:
        one.machine.block(other.machine)
    yield
    for one, other in pairs:
        one.machine.unblock(other.machine)


def partition(site: Site) -> None:
    """A write that only the old master has is salvaged, and replayed from the workstation."""
    master = site.master()
    with _partitioned(site, master):
        site.ask(master, 6379, "SET", "unconfirmed", "salvaged")
        site.wait_replaced(master)
        time.sleep(5)

    def salvage() -> tuple[Container, str] | None:
        for host in site.hosts:
            for path in host.run("ls -d /var/lib/trio-sentinel/salvage/*/ 2>/dev/null").stdout.split():
                if "unconfirmed" in host.run(f"trio-sentinel salvage {path} --keys").stdout:
                    return host, path
        return None

    host, path = wait_until(salvage, "the write is salvaged", seconds=SETTLE_S, pause=2)
    site.wait_ok()
    expect(site.ask(site.master(), 6379, "GET", "unconfirmed") is None, "the write was not lost")
    site.user.type(blocks("Recovering lost writes")[1].replace("10.0.0.1", host.address).replace("PATH", path))
    expect(site.ask(site.master(), 6379, "GET", "unconfirmed") == b"salvaged", "the write was not replayed")


def reboot(site: Site) -> None:
    master = site.master()
    master.shut_down()
    site.wait_replaced(master)
    master.boot()
    master.wait_booted()


def power_cut(site: Site) -> None:
    master = site.master()
    master.machine.unplug()
    master.power_off()
    site.wait_replaced(master)
    master.machine.plug_in(master.address)
    master.boot()
    master.wait_booted()


def reboot_all(site: Site) -> None:
    """All data comes back from the append-only files."""
    master = site.master()
    for host in sorted(site.hosts, key=lambda host: host is master):
        host.shut_down()
    for host in site.hosts:
        host.boot()
    for host in site.hosts:
        host.wait_booted()


def late_address(site: Site) -> None:
    """The master's host boots, and gets its address only when its sentinel has failed many times."""
    host = site.master()
    host.shut_down()
    host.machine.unplug()
    host.boot()
    host.wait_booted()

    def has_failed_often() -> bool:
        return int(host.check("systemctl show --value --property NRestarts trio-sentinel")) > 2 * START_LIMIT

    wait_until(has_failed_often, "systemd keeps restarting the sentinel", seconds=SETTLE_S, pause=1)
    host.machine.plug_in(host.address)


def power_cut_all(site: Site) -> None:
    """No process gets to shut down. The files keep what was written, even if unsynced, so nothing may be lost."""
    for host in site.hosts:
        (host.cgroup / "cgroup.freeze").write_text("1")
    for host in site.hosts:
        host.machine.unplug()
        host.power_off()
    for host in site.hosts:
        host.machine.plug_in(host.address)
        host.boot()
    for host in site.hosts:
        host.wait_booted()
