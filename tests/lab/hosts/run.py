"""Random faults on real servers and sentinels, then a verdict and a timeline."""

from __future__ import annotations

import argparse
import random
import time
from pathlib import Path

import trio
from attrs import evolve

from tests.lab.harness.lab import open_lab
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine
from tests.lab.harness.sentinels import Kind
from tests.lab.harness.writer import Client, Writer
from tests.lab.hosts import claims
from tests.lab.hosts.faults import KINDS, configure, hurt, plan, save_once
from tests.lab.hosts.records import Records
from tests.lab.hosts.site import Site, start_site
from tests.lab.hosts.timeline import describe, timeline
from tests.lab.hosts.verdict import Verdict, judge
from tests.lab.hosts.watching import agreement, watch

START_S = 60.0
REPLACED_S = 5.0
"""A replaced master that a majority of sentinels reaches takes writes no longer than this."""
CALM_S = 3.0
"""At the end all agree for so long."""


def run(options: argparse.Namespace) -> int:
    """1 for a bad verdict."""
    seed = random.SystemRandom().randrange(10_000) if options.seed is None else options.seed
    print(f"seed {seed}, {options.seconds:g} s of faults, {options.servers.value}", flush=True)
    settings = [f"down-after-milliseconds {options.down_after}", f"failover-timeout {options.failover_timeout}"]
    kinds = [*(Kind(name) for name in options.sentinels.split(",")), *[None] * options.replicas]
    with open_lab(options.directory) as lab:
        site = start_site(lab, options.servers, options.copy_delay, kinds, settings)
        records = Records(tuple(site.machines), tuple(machine.name for machine in site.voters), changes=site.changes)
        records.settled_s *= 3 if options.patient else 1
        verdict, settled_s = trio.run(_run, site, records, seed, options)
        path = Path(options.timeline.format(seed=seed))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(timeline(site, records, verdict) + "\n")
    bad = tell(verdict, settled_s, records, None if options.patient else options.down_after / 1000 + options.bound)
    print(f"the timeline is in {path}")
    if bad:
        again = f"hosts --seed {seed} --seconds {options.seconds:g} --servers {options.servers.value}"
        print(f"again: make lab ARGS='{again}'")
    return int(bad)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seed", type=int, help="of the plan of faults (default: any)")
    parser.add_argument("--seconds", type=float, default=300.0, help="how long faults begin (default %(default)s)")
    parser.add_argument("--faults", default="", help=f"only these, with commas: {', '.join(KINDS)}")
    parser.add_argument("--sentinels", default="ours,ours,ours", help="the kind on each host: ours, valkey or redis7")
    parser.add_argument("--replicas", type=int, default=0, help="further hosts, with a replica and no sentinel")
    parser.add_argument("--down-after", type=int, default=3000, help="milliseconds (default %(default)s)")
    parser.add_argument("--failover-timeout", type=int, default=180_000, help="milliseconds (default %(default)s)")
    parser.add_argument("--copy-delay", type=int, default=5, help="repl-diskless-sync-delay (default %(default)s)")
    parser.add_argument("--old-files", action="store_true", help="save only before the faults, not every 10 seconds")
    parser.add_argument("--settle", type=float, default=400.0, help="seconds for all to agree at the end")
    parser.add_argument("--bound", type=float, default=30.0, help="seconds without a master beyond --down-after")
    parser.add_argument("--patient", action="store_true", help="for busy machines: times are told, but do not count")
    parser.add_argument("--timeline", default="build/hosts/seed-{seed}.txt", help="the file (default %(default)s)")


async def _run(site: Site, records: Records, seed: int, options: argparse.Namespace) -> tuple[Verdict, float]:
    planned = plan(seed, options.seconds, tuple(filter(None, options.faults.split(","))))
    async with trio.open_nursery() as watching:
        watching.start_soon(watch, site, records)
        if await _settle(site, records, START_S) is None:
            raise SystemExit("The sentinels and servers do not find each other: is this machine too busy?")
        await configure(site, "repl-diskless-sync-delay", options.copy_delay)
        with Writer(clients=[_client(site, machine) for machine in site.machines.values()], clock=time.time) as writer:
            if options.old_files:
                await save_once(site)
            await hurt(site, records, planned)
            healed_at = time.time()
            master = await _settle(site, records, options.settle)
            settled_s = time.time() - healed_at
        await trio.sleep(1.0)  # until the last look has the last write
        watching.cancel_scope.cancel()
    names = {f"{machine.address}:{SERVER_PORT}": machine.name for machine in site.machines.values()}
    records.writes = [evolve(one, server=names[one.server]) for one in sorted(writer.writes, key=lambda one: one.at)]
    return judge(records, master), settled_s


def _client(site: Site, home: Machine) -> Client:
    """A client on this host, which asks the local sentinel first. Every second write is followed by WAIT."""
    sentinels = [(one.address, SENTINEL_PORT) for one in sorted(site.voters, key=lambda one: one is not home)]
    return Client(sentinels, 0.04, machine=home, wait=(1, 200), wait_every=2, bitmap=True)


async def _settle(site: Site, records: Records, limit_s: float) -> str | None:
    """The master that all agree on for some seconds."""
    end = time.time() + limit_s
    agreed_at, agreed = time.time(), None
    while time.time() < end:
        now = agreement(site, records, time.time() - 1.5)
        if now != agreed or now is None:
            agreed_at, agreed = time.time(), now
        elif time.time() - agreed_at > CALM_S:
            return agreed
        await trio.sleep(0.2)
    return None


def tell(verdict: Verdict, settled_s: float, records: Records, bound_s: float | None) -> bool:
    """Print the verdict; whether it is bad."""
    begun = records.changes[0].at
    found = []
    if verdict.master is None:
        found.append(f"no master for all, {settled_s:.0f} s after the last fault was over")
    else:
        print(f"{verdict.master} is the master for all, {settled_s:.0f} s after the last fault was over")
    for gap in verdict.gaps:
        text = f"from {gap.begun_at - begun:.1f} to {gap.ended_at - begun:.1f} nobody took writes for "
        text += f"{gap.ended_at - gap.begun_at:.1f} s; a master was possible for {gap.possible_s:.1f} s of it"
        if bound_s is not None and gap.possible_s > bound_s:
            found.append(text)
        else:
            print(text)
    print(f"{verdict.acknowledged} writes acknowledged, {sum(len(loss.numbers) for loss in verdict.losses)} lost")
    for loss in verdict.losses:
        text = f"at {loss.at - begun:.1f} lost {describe(loss)}"
        if loss.avoidable or (bound_s is not None and loss.reached_s > REPLACED_S):
            found.append(text)
        else:
            print(text)
    for wrong, text in claims.findings(records):
        if wrong:
            found.append(text)
        else:
            print(text)
    for text in found:
        print("WRONG:", text)
    print("verdict:", "bad" if found else "good")
    return bool(found)
