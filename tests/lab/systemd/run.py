"""Follows docs/getting-started.md on empty Debian hosts under systemd, and reports the commands and the time that it
takes. Then two clients write, one through the sentinels and one through HAProxy, during faults and changes.

The run fails if a command of the manual fails, a confirmed write is lost, or `status` does not return to ok. A
switchover, a reboot and a change of the set-up or version may lose no write at all. With `--upgrade-from` a release
that has the relay, HAProxy's client sends no WAIT, and each reply to it counts as a confirmation. The first run
builds an image in build/systemd, which needs debootstrap, and micromamba for Valkey.
"""

from __future__ import annotations

import argparse
import itertools
import shutil
import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path

import redis

from tests.lab.harness.waiting import Wrong, check, wait_until
from tests.lab.harness.writer import Writer
from tests.lab.systemd import changes, faults, image, migration, mishaps, rotations
from tests.lab.systemd.application import AppClient, not_refused
from tests.lab.systemd.containers import open_containers, own_cgroup
from tests.lab.systemd.guide import User, blocks, commands_in
from tests.lab.systemd.site import DOCTOR, Site, expect


def permissions(site: Site) -> None:
    for host in site.hosts:
        with site.user.workstation.machine.inside(), redis.Redis(host.address, 26379, **site.options) as client:
            tried, passed = not_refused(client)
        expect(tried and not passed, f"the application may run these at a sentinel: {passed}")


def _name(step: Step) -> str:
    return step.__name__.replace("_", "-")


Step = Callable[[Site], None]
UPGRADE: tuple[Step, ...] = (
    *(faults.kill, changes.upgrade, faults.partition, changes.roll_back, faults.kill),
    *(changes.upgrade, faults.reboot_all),
)
LOSSLESS: tuple[Step, ...] = (
    changes.switchover,
    changes.change_setup,
    changes.upgrade,
    changes.roll_back,
    faults.reboot,
)
"""These may not lose unconfirmed writes either."""
STEPS: dict[str, Step] = {
    _name(step): step
    for step in (
        *(permissions, faults.kill, faults.partition, faults.reboot, faults.power_cut, faults.late_address),
        *(changes.switchover, changes.change_setup, changes.backup),
        *(mishaps.repeat, mishaps.interrupt, mishaps.corrupt_state),
        *(changes.add_host, rotations.renew, rotations.password, rotations.all_secrets),
        *(changes.remove_host, changes.reconfigure, changes.bad_config, changes.lower_maxmemory),
        *(changes.config_rewrite, changes.upgrade_server, changes.rebuild_host, rotations.lost_secrets),
        *(faults.reboot_all, faults.power_cut_all),
    )
}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--steps", nargs="*", choices=STEPS, default=list(STEPS), metavar="STEP", help=", ".join(STEPS))
    parser.add_argument("--setup", choices=("available", "durable"), default="available")
    parser.add_argument("--upgrade-from", metavar="COMMIT", help="set up with that release; upgrade, and roll back")
    parser.add_argument("--migrate", action="store_true", help="instead, replace Debian's redis-sentinel and roll back")


def prepare(options: argparse.Namespace) -> str | None:
    missing = image.missing(options.servers) or (None if own_cgroup() else "This needs cgroup v2")
    if missing is None:
        image.build(options.servers, options.upgrade_from)
    return missing


def run(options: argparse.Namespace) -> int:
    transcript, setup = options.directory / "transcript", "durable" if options.upgrade_from else options.setup
    with open_containers(options.directory, ["host1", "host2", "host3", "host4", "workstation"]) as containers:
        *hosts, spare, workstation = containers
        for container in containers:
            container.boot()
        for container in containers:
            container.wait_booted()
        if options.migrate:
            migration.follow(hosts, workstation, transcript)
            print("verdict: good")
            return 0
        site = Site(User(workstation, options.servers, transcript, setup, options.upgrade_from), hosts, spare)
        site.user.prepare([*hosts, spare])
        try:
            _set_up(site)
            _under_load(site, UPGRADE if options.upgrade_from else [STEPS[name] for name in options.steps])
            if not options.upgrade_from:
                mishaps.restore(site)  # it discards writes, so it is no step under load
            changes.uninstall(site)
        except redis.RedisError as error:
            raise Wrong(traceback.format_exc()) from error
    kept = shutil.copy(transcript, Path(image.CACHE, f"transcript-{options.servers.value}-{setup}"))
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
        if heading == "Check the deployment":
            site.wait_ok()  # a master counts its good replicas only once a second, and nobody types that fast
        site.user.follow(heading)
        print(f"{heading}: {commands_in(blocks(heading)[0])} {where}, {time.monotonic() - start:.0f} s", flush=True)
    print(
        f"status and doctor exit 0 after {(time.monotonic() - began) / 60:.1f} minutes, without downloads", flush=True
    )
    expect("OK" in site.user.follow("Connect your applications"), "redis-cli cannot write through HAProxy")
    site.update_application()
    site.wait_setup()


def _under_load(site: Site, steps: Sequence[Step]) -> None:
    sentinels = [(host.address, 26379) for host in site.hosts]
    settings = {"machine": site.user.workstation.machine, "wait": (1, 1000), "retry_s": 0.1}
    clients = [
        AppClient(sentinels, 0.02, options=lambda: site.options, proxies=proxies, **settings)
        for proxies in ((), [(host.address, 7379) for host in site.hosts])
    ]
    clients[1].trusts_replies = bool(site.user.earlier) and site.user.has_setups
    print(f"{'step':14}{'seconds':>8}{'confirmed':>11}{'lost':>6}   longest gap: Sentinel, HAProxy", flush=True)
    with Writer(clients=clients) as writer:
        _wait_writes(writer)
        for step in steps:
            name, began = _name(step), time.monotonic()
            step(site)
            site.wait_ok()
            _wait_writes(writer)
            confirmed = [write for write in writer.writes if write.replicas]
            due = [write for write in writer.writes if write.replicas or (step in LOSSLESS and write.at > began)]
            present = site.ask(site.master(), 6379, "MGET", *(f"write:{write.number}" for write in due))
            lost = [write for write, value in zip(due, present, strict=True) if value is None]
            gaps = []
            for kind in ("Sentinel", "HAProxy"):
                times = [began, *(write.at for write in confirmed if write.server == kind and write.at > began)]
                gaps.append(f"{max(later - earlier for earlier, later in itertools.pairwise(times)):.1f} s")
            seconds = time.monotonic() - began
            print(f"{name:14}{seconds:8.0f}{len(confirmed):11}{len(lost):6}   {', '.join(gaps)}", flush=True)
            expect(not lost, f"writes are lost: {lost[:5]}")
    for host in site.hosts:
        site.user.type(f"ssh root@{host.address} {DOCTOR}")


def _wait_writes(writer: Writer) -> None:
    seen = len(writer.writes)

    def both_write() -> bool:
        check(len({write.server for write in writer.writes[seen:] if write.replicas}) == 2, writer.failures[-3:])
        return True

    wait_until(both_write, "both clients have confirmed writes")
