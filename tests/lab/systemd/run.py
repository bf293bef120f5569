"""Follows docs/getting-started.md on empty Debian hosts under systemd, and reports the commands and the time that it
takes. Then two clients write, one through the sentinels and one through HAProxy, during faults and changes.

The run fails if a command of the manual fails, a confirmed write is lost, or `status` does not return to ok. The first
run builds an image in build/systemd, which needs debootstrap, and micromamba for Valkey.
"""

from __future__ import annotations

import argparse
import itertools
import shutil
import ssl
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import redis
from attrs import define, field

from tests.lab.harness.waiting import Wrong, check, wait_until
from tests.lab.harness.writer import Writer
from tests.lab.systemd import image
from tests.lab.systemd.application import MASTER, AppClient, login, not_refused
from tests.lab.systemd.containers import Container, open_containers, own_cgroup
from tests.lab.systemd.guide import User, blocks, commands_in

SERVER_UNIT = f"trio-sentinel-server@{MASTER}"
DOCTOR = "trio-sentinel doctor /etc/trio-sentinel/sentinel.conf"
SETTLE_S = 180


@define
class Site:
    """The deployment, its operator and its application."""

    user: User
    hosts: list[Container]
    spare: Container
    options: dict[str, Any] = field(factory=dict)

    def update_application(self) -> None:
        self.options = login(self.user.read("shop/passwords/shop/app").strip(), self.user.read("shop/ca.crt"))

    def ask(self, host: Container, port: int, *words: object, **options: Any) -> Any:
        """As the application."""
        with (
            self.user.workstation.machine.inside(),
            redis.Redis(host.address, port, **self.options | options) as client,
        ):
            return client.execute_command(*words)

    def master(self, seen_by: Container | None = None) -> Container:
        address, _ = self.ask(seen_by or self.hosts[0], 26379, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)
        return next(host for host in self.hosts if host.address == address.decode())

    def wait_replaced(self, old: Container) -> None:
        other = next(host for host in self.hosts if host is not old)
        wait_until(lambda: self.master(other) is not old, f"{old.machine} is replaced", seconds=SETTLE_S, pause=0.3)

    def wait_ok(self) -> None:
        def is_ok() -> bool:
            status = self.user.attempt("trio-sentinel status --profile ~/shop/profile.toml")
            check(status.returncode == 0, status.stdout)
            return True

        wait_until(is_ok, "status is ok", seconds=SETTLE_S, pause=2)

    def apply(self) -> str:
        return self.user.follow("Apply a change")

    def identities(self) -> list[bytes]:
        return [self.ask(host, 26379, "SENTINEL", "MYID") for host in self.hosts]


def expect(holds: object, wrong: str) -> None:
    if not holds:
        raise Wrong(wrong)


# ---------------------------------------------------------------- the steps


def permissions(site: Site) -> None:
    for host in site.hosts:
        with site.user.workstation.machine.inside(), redis.Redis(host.address, 26379, **site.options) as client:
            tried, passed = not_refused(client)
        expect(tried and not passed, f"the application may run these at a sentinel: {passed}")


def kill(site: Site) -> None:
    master = site.master()
    master.check(f"kill -KILL $(pgrep --parent $(systemctl show --value --property MainPID {SERVER_UNIT}))")
    time.sleep(3)


def partition(site: Site) -> None:
    """The clients stay connected to both sides."""
    master = site.master()
    pairs = [pair for host in site.hosts if host is not master for pair in itertools.permutations((master, host))]
    for one, other in pairs:
        one.machine.block(other.machine)
    site.wait_replaced(master)
    time.sleep(5)
    for one, other in pairs:
        one.machine.unblock(other.machine)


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


def switchover(site: Site) -> None:
    master = site.master()
    site.user.type(f"trio-sentinel switchover {MASTER}")
    site.wait_replaced(master)


def add_host(site: Site) -> None:
    """The inventory's first host is not the master at that time."""
    if site.master() is site.hosts[0]:
        switchover(site)
    before = site.master(), site.identities()
    site.user.follow("Add a host")
    site.apply()
    expect(
        before == (site.master(), site.identities()), "adding a host moved the master, or replaced a sentinel's state"
    )
    site.hosts.append(site.spare)


def renew(site: Site) -> None:
    site.user.follow("Renewing certificates")
    expect("Restarting" not in site.apply(), "a service was restarted for a certificate")
    for host in site.hosts:
        wanted = site.user.read(f"shop/hosts/{host.address}/tls/host.crt")
        for port in (6379, 26379, 8080):
            with site.user.workstation.machine.inside():
                expect(ssl.get_server_certificate((host.address, port)) == wanted, f"old certificate on port {port}")


def password(site: Site) -> None:
    def accepted(word: str) -> set[bool]:
        return {_accepts(site, host, port, word) for host in site.hosts for port in (6379, 26379)}

    old = site.options["password"]
    site.user.follow("Changing a password")
    site.apply()
    site.update_application()
    new = site.options["password"]
    expect(new != old and accepted(old) == accepted(new) == {True}, "the two passwords are not both valid")
    site.user.follow("Changing a password", 1)
    site.apply()
    expect((accepted(old), accepted(new)) == ({False}, {True}), "the old password was not retired")


def _accepts(site: Site, host: Container, port: int, word: str) -> bool:
    try:
        return bool(site.ask(host, port, "PING", password=word))
    except redis.AuthenticationError:
        return False


def all_secrets(site: Site) -> None:
    users = "".join(f" --rotate {user}" for user in ("sentinel", "replication", "operator", "haproxy"))
    site.user.type(blocks("Replacing the peer secret or the CA")[0].strip() + users)
    site.apply()
    site.update_application()
    site.user.follow("Changing a password", 1)
    site.apply()


def remove_host(site: Site) -> None:
    if site.spare in site.hosts:
        site.user.type(f"trio-sentinel switchover {MASTER} --to {site.spare.address}:6379")
        site.user.follow("Remove a host")
        site.hosts.remove(site.spare)
        for port in (6379, 26379):
            plan = f"trio-sentinel forget {MASTER} {site.spare.address}:{port} --plan"
            wait_until(lambda plan=plan: site.user.attempt(plan).returncode == 0, "the host is marked as down", pause=2)
        site.user.follow("Remove a host", 1)
        site.apply()


def reconfigure(site: Site) -> None:
    """A setting with a typo, then the right one while a server is down, then with all servers up."""
    host, down = site.master(), next(host for host in site.hosts if host is not site.master())
    install = f"scp -r shop/hosts/{host.address} root@{host.address}: && ssh root@{host.address} sh {host.address}/"
    site.user.type("echo \"server_config = ['maxmemroy 1gb']\" >> shop.toml; trio-sentinel init shop")
    site.user.expect_refusal(f"{install}install.sh", "maxmemroy")
    site.user.type("sed -i s/maxmemroy/maxmemory/ shop.toml; trio-sentinel init shop")
    others = [one for one in site.hosts if one not in (host, down)][1:]
    for one in (down, *others):
        one.check(f"systemctl stop {SERVER_UNIT}")
    site.user.expect_refusal(f"{install}install.sh --timeout 3", "would interrupt writes")
    for one in (down, *others):
        one.check(f"systemctl start {SERVER_UNIT}")
    site.wait_ok()
    site.apply()
    for one in site.hosts:
        expect(site.ask(one, 6379, "INFO", "memory")["maxmemory"] == 2**30, f"{one.machine} has the old setting")


def rebuild_host(site: Site) -> None:
    """The inventory's first master loses its state, and must not come back as an empty master."""
    host = site.hosts[0]
    host.check(f"sh /root/{host.address}/install.sh --stop; rm -r /etc/trio-sentinel /var/lib/trio-sentinel*")
    site.user.type(f"ssh root@{host.address} sh {host.address}/install.sh")


def reboot_all(site: Site) -> None:
    """All data comes back from the append-only files."""
    master = site.master()
    for host in sorted(site.hosts, key=lambda host: host is master):
        host.shut_down()
    for host in site.hosts:
        host.boot()
    for host in site.hosts:
        host.wait_booted()


STEPS: dict[str, Callable[[Site], None]] = {
    step.__name__.replace("_", "-"): step
    for step in (
        *(permissions, kill, partition, reboot, power_cut, switchover),
        *(add_host, renew, password, all_secrets, remove_host, reconfigure, rebuild_host, reboot_all),
    )
}


# ---------------------------------------------------------------- the run


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--steps", nargs="*", choices=STEPS, default=list(STEPS), metavar="STEP", help=", ".join(STEPS))


def prepare(options: argparse.Namespace) -> str | None:
    missing = image.missing(options.servers) or (None if own_cgroup() else "This needs cgroup v2")
    if missing is None:
        image.build(options.servers)
    return missing


def run(options: argparse.Namespace) -> int:
    transcript = options.directory / "transcript"
    with open_containers(options.directory, ["host1", "host2", "host3", "host4", "workstation"]) as containers:
        *hosts, spare, workstation = containers
        for container in containers:
            container.boot()
        for container in containers:
            container.wait_booted()
        site = Site(User(workstation, options.servers, transcript), hosts, spare)
        site.user.prepare([*hosts, spare])
        try:
            _set_up(site)
            _under_load(site, options.steps)
        except redis.RedisError as error:
            raise Wrong(traceback.format_exc()) from error
    kept = shutil.copy(transcript, Path(image.CACHE, f"transcript-{options.servers.value}"))
    print(f"verdict: good; the commands and their output are in {kept}")
    return 0


def _set_up(site: Site) -> None:
    began = time.monotonic()
    for heading, where in (
        ("Install trio-sentinel on your workstation", "on the workstation"),
        ("Generate the deployment", "on the workstation"),
        ("Install each host", "for each host"),
        ("Check the deployment", "on the workstation"),
    ):
        start = time.monotonic()
        site.user.follow(heading)
        print(f"{heading}: {commands_in(blocks(heading)[0])} {where}, {time.monotonic() - start:.0f} s", flush=True)
    print(
        f"status and doctor exit 0 after {(time.monotonic() - began) / 60:.1f} minutes, without downloads", flush=True
    )
    expect("OK" in site.user.follow("Connect your applications"), "redis-cli cannot write through HAProxy")
    site.update_application()


def _under_load(site: Site, steps: list[str]) -> None:
    sentinels = [(host.address, 26379) for host in site.hosts]
    settings = {"machine": site.user.workstation.machine, "wait": (1, 1000), "retry_s": 0.1}
    clients = [
        AppClient(sentinels, 0.02, options=lambda: site.options, proxies=proxies, **settings)
        for proxies in ((), [(host.address, 7379) for host in site.hosts])
    ]
    print(f"{'step':14}{'seconds':>8}{'confirmed':>11}{'lost':>6}   longest gap: Sentinel, HAProxy", flush=True)
    with Writer(clients=clients) as writer:
        _wait_writes(writer)
        for name in steps:
            began = time.monotonic()
            STEPS[name](site)
            site.wait_ok()
            _wait_writes(writer)
            confirmed = [write for write in writer.writes if write.replicas]
            present = site.ask(site.master(), 6379, "MGET", *(f"write:{write.number}" for write in confirmed))
            lost = [write for write, value in zip(confirmed, present, strict=True) if value is None]
            gaps = []
            for kind in ("Sentinel", "HAProxy"):
                times = [began, *(write.at for write in confirmed if write.server == kind and write.at > began)]
                gaps.append(f"{max(later - earlier for earlier, later in itertools.pairwise(times)):.1f} s")
            seconds = time.monotonic() - began
            print(f"{name:14}{seconds:8.0f}{len(confirmed):11}{len(lost):6}   {', '.join(gaps)}", flush=True)
            expect(not lost, f"confirmed writes are lost: {lost[:5]}")
    for host in site.hosts:
        site.user.type(f"ssh root@{host.address} {DOCTOR}")


def _wait_writes(writer: Writer) -> None:
    seen = len(writer.writes)

    def both_write() -> bool:
        check(len({write.server for write in writer.writes[seen:] if write.replicas}) == 2, writer.failures[-3:])
        return True

    wait_until(both_write, "both clients have confirmed writes")
