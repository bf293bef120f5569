"""Plays one day. ``run.py`` starts it as the first process of new namespaces, so nothing outlives it:

    python -m tests.lab.search.day FOLDER SERVER PRODUCT...

It reads ``schedule.json`` in the folder, and writes ``outcome.json`` and the logs there.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, suppress
from functools import partial
from itertools import pairwise
from pathlib import Path
from random import Random
from typing import Any

from tests.lab.harness.generated import Generated, Host, Programs
from tests.lab.harness.machines import SERVER_PORT, open_machines
from tests.lab.harness.waiting import NotYet, Wrong, check, wait_until
from tests.lab.search import commands, oracle, schedule
from tests.lab.search.clients import TIMEOUT_S, Clients
from tests.lab.search.deployment import Deployment
from tests.lab.search.emergencies import EMERGENCIES
from tests.lab.search.files import read_files
from tests.lab.search.hardware import Damage, Hardware
from tests.lab.search.on_call import Operator
from tests.lab.search.oracle import Dataset, Evidence, Finding, Write
from tests.lab.search.schedule import Round, Step
from tests.lab.search.steps import STEPS, Context
from tests.lab.search.summary import Outcome
from tests.lab.search.timeline import TRACEBACK, Timeline, open_timeline

RECOVERY_S = 150
"""More than twice ``failover-timeout``, after which even Redis Sentinel tries again."""
NOTICE_S = 20
"""By then the sentinels have had ``down-after-milliseconds`` and an INFO period to notice that writes have stopped."""
RECONNECT_S = 10
"""A client needs at most this long to give up a dead connection, and to find a master that works."""
FAILOVER_S = 45
"""After this long with only a minority of the hosts away, the others must have taken over."""
FLUSH_S, STALL_S = 2.5, 1.0
HARMLESS = ("switchover", "sentinel-failover", "rewrite", "save", "pause")
"""The steps that leave their hosts as they were."""
DECISIONS = ("data-conflict", "trio-sentinel rescue")


class Player:
    """The rounds of one day. It ends at the first finding, because later ones could merely follow from it."""

    def __init__(self, site: Generated, hardware: Hardware, timeline: Timeline, outcome: Outcome) -> None:
        self.site, self.hardware, self.timeline, self.outcome, self.day = site, hardware, timeline, outcome, outcome.day
        self.is_judged = self.day.setup in ("durable", "available")
        self.earlier_writes: list[Write] = []
        self.earlier_reports: list[dict[str, Any]] = []
        self.follow_ups: list[Callable[[], object]] = []
        self.damage = Damage(hardware)
        self.survivors: list[Dataset] = []
        """What the running servers had when the operator accepted a loss in this round."""
        self.promise = self.promise_before = "flushed"
        self.status_ok_at_s: float | None = None
        self.status_asked_at_s = 0.0
        self.active: list[Step] = []
        self.changed_at_s = 0.0
        """When a step last began or ended."""
        self.harmed: set[Host] = set()
        """The hosts that the steps of this round have hit."""
        self.master = site.wait_healthy(RECOVERY_S)
        with closing(site.connect((self.master.address, SERVER_PORT), "app", 30)) as conn:
            listed, rng = commands.listed(conn), Random(self.day.seed)
            for number in range(self.day.ballast_mb):
                conn.ask("SET", f"ballast:{number}", rng.randbytes(2**19).hex())
        self.clients = Clients(site, self.day, commands.Grammar(listed, rng))
        self.clients.accepted.update(dict.fromkeys((one.name for one in listed), 0))
        outcome.commands, outcome.effects = self.clients.accepted, timeline.effects

    def play(self) -> None:
        with self.clients.running():
            self._judge(self._recover())  # so that even an idle first round has something to lose
            for number, one in enumerate(self.day.rounds, 1):
                if self.outcome.findings or not self._play_round(number, one):
                    break
        self.outcome.totals["reads that saw the last confirmed write"] = self.clients.fresh_reads

    def _play_round(self, number: int, one: Round) -> bool:
        """Returns whether the deployment has recovered."""
        self.timeline.note(f"ROUND {number}: {one.load} clients; the master is on {self.master}")
        self.outcome.totals["rounds"] += 1
        self.hardware.begin_round()
        self.harmed.clear()
        self.survivors.clear()
        self._set_load(one.load)
        began_at_s = time.monotonic()
        with ThreadPoolExecutor(max(1, len(one.steps))) as pool:
            tasks = [pool.submit(self._act, step, self._aim(step)) for step in one.steps]
            was_judged = False
            while wait(tasks, 1).not_done:
                self._watch_status()
                was_judged |= self._watch_failover()
        for task in tasks:
            task.result()
        self.outcome.totals["rounds with a minority away for long"] += was_judged
        if not self._call_operator():
            return False
        try:
            data = self._recover()
        except Wrong as wrong:
            self._judge_outage(str(wrong).strip())
            return False
        kept = self._judge(data)
        if one.load == "busy":
            gaps = (b - a for a, b in pairwise([began_at_s, *sorted(write.replied_at_s for write in kept)]))
            self.outcome.outages_s.append(sum(gap for gap in gaps if gap > STALL_S))
        return True

    def _call_operator(self) -> bool:
        """Returns whether all damage is repaired."""
        operator = Operator(self.site, self.damage, self.timeline, self._before_rescue)
        try:
            operator.work()
        except Wrong as wrong:
            self._find(Finding("dead-end", str(wrong)))
        self._find(*(Finding("refused", f"status has offered {one}") for one in operator.refusals))
        return not (self.damage.lost or self.damage.repairs)

    def _before_rescue(self, advice: str) -> None:
        if not re.search(r"lose|lost|loss", advice):
            self._find(Finding("unannounced", f"this advice does not mention a loss: {advice}"))
        for host in filter(self.hardware.is_on, self.site.hosts):
            with suppress(OSError, NotYet):
                self.survivors.append(self._dataset(host))

    def _aim(self, step: Step) -> list[Host]:
        """Wait for its moment, and return its hosts."""
        origin, hosts = self.master, self.site.hosts
        if step.after_lines and (line := self.timeline.wait_lines(step.logged_by, step.after_lines)) is not None:
            self.outcome.events[line.event] += 1
            origin = line.host if step.aims_at_logger else origin
        time.sleep(step.delay_s)
        return [hosts[(hosts.index(origin) + number) % len(hosts)] for number in step.hosts]

    def _act(self, step: Step, hosts: Sequence[Host]) -> None:
        seconds = dict(zip(hosts, step.seconds, strict=True))
        self.timeline.note(f"{step.kind} begins: {seconds}")
        self.outcome.steps[step.kind] += 1
        context = Context(
            self.site, self.hardware, self.timeline, Random(step.seed), seconds, self.follow_ups, self.damage
        )
        self.harmed.update(() if step.kind in HARMLESS else hosts)
        self.changed_at_s = time.monotonic()
        self.active.append(step)
        took_effect = (STEPS | EMERGENCIES)[step.kind](context)
        self.changed_at_s = time.monotonic()
        self.active.remove(step)
        self.outcome.effective_steps[step.kind] += took_effect
        self.timeline.note(f"{step.kind} ends")

    def _set_load(self, load: schedule.Load) -> None:
        if self.clients.load != load:
            self.clients.load, self.clients.served_at_s = load, time.monotonic()

    def _watch_status(self) -> None:
        """``status`` must not say ok in the middle of an outage."""
        self.clients.raise_errors()
        now_s, served_at_s = time.monotonic(), self.clients.served_at_s
        if self.clients.load != "busy" or now_s - served_at_s < NOTICE_S:
            self.status_ok_at_s = None
        elif now_s - self.status_asked_at_s > RECONNECT_S / 2:
            self.status_asked_at_s, status = now_s, self.site.operate("status")
            self.timeline.note(f"status exits with {status.returncode}: {' '.join(status.stdout.split())[:600]}")
            self.timeline.effects["status is asked in an outage"] += 1
            self.status_ok_at_s = None if status.returncode else self.status_ok_at_s or now_s
            if now_s - (self.status_ok_at_s or now_s) > RECONNECT_S and served_at_s == self.clients.served_at_s:
                self._find(Finding("false-ok", f"status says ok after {now_s - served_at_s:.0f} s without a write"))

    def _watch_failover(self) -> bool:
        """Faults that stay within a minority of the hosts must not stop the others. Returns whether that applies."""
        now_s, kinds = time.monotonic(), {step.kind for step in [*self.active]}
        is_confined = len(self.harmed) <= self.day.minority and kinds <= {*schedule.ABSENCES} and not self.follow_ups
        if not (is_confined and self.clients.load != "idle" and now_s - self.changed_at_s > FAILOVER_S):
            return False
        if (silent_s := now_s - self.clients.served_at_s) > FAILOVER_S:
            self._find(Finding("no-failover", f"no write for {silent_s:.0f} s, with faults only on {self.harmed}"))
        return True

    def _recover(self) -> Dataset:
        """Wait until clients write, and then until all servers have the same data, which is returned. Raises Wrong."""
        self._set_load("busy")

        def is_serving() -> bool:
            self._watch_status()
            self.follow_ups[:] = [one for one in self.follow_ups if not one()]
            self.master, since_s = self.site.settled_master(), time.monotonic()
            unserved = dict[str, float]()
            for _ in range(int(TIMEOUT_S)):  # on busy cores, a write can take most of a client's timeout
                time.sleep(1)
                if not (unserved := {name: at for name, at in self.clients.each_served_at_s.items() if at < since_s}):
                    break
            silences = (f"{name} for {time.monotonic() - at_s:.0f} s" for name, at_s in unserved.items())
            check(not unserved, f"no write by {', '.join(silences)}")
            return not (self.follow_ups and self.is_judged)

        wait_until(is_serving, "it has recovered", seconds=RECOVERY_S, pause=1, longest_pause=2)
        self.clients.rest()
        time.sleep(FLUSH_S)
        differences: Counter[str] = Counter()
        what = "all servers and their files have the same data"
        return wait_until(lambda: self._common_data(differences), what, pause=1, longest_pause=2)

    def _common_data(self, differences: Counter[str]) -> Dataset:
        """`differences` counts those of earlier calls, because a replica that merely lags differs only once."""
        self.master = self.site.settled_master()
        data = self._dataset(self.master)
        copies = {str(host): partial(self._dataset, host) for host in self.site.others(self.master)}
        for host in self.site.hosts if self.is_judged else ():
            copies[f"the files of {host}"] = partial(read_files, self.site, host, self.day)
        faults = []
        for name, read in copies.items():
            if keys := oracle.differing_keys(data, other := read()):
                values = [str(one.get(keys[0]))[-300:] for one in (data, other)]
                differences[text := f"{self.master} and {name} differ in {keys}: {values}"] += 1
                check(oracle.is_field_expiry_fault(keys, self.day.server, self.clients.accepted), text)
                faults.append(text)
        check(all(differences[one] > 1 for one in faults), faults)
        if faults:
            self._excuse(f"the expiry of hash fields: {faults[0]}")
        return data

    def _dataset(self, host: Host) -> Dataset:
        with closing(self.site.connect((host.address, SERVER_PORT), "app", 30)) as conn:
            return oracle.read_dataset(conn)

    def _judge(self, data: Dataset) -> list[Write]:
        """Returns the writes of the round that have survived."""
        writes, self.clients.writes = self.clients.writes, []
        stale_reads, self.clients.stale_reads = self.clients.stale_reads, []
        lost, is_guaranteed = oracle.missing(writes, data), self._is_guaranteed()
        reports = self._ask_json("history", "--limit", "1000")["data_losses"] if self.is_judged else []
        seen = Evidence(
            data=data,
            writes=writes,
            earlier_writes=self.earlier_writes,
            stale_reads=stale_reads,
            reports=[one for one in reports if one not in self.earlier_reports],
            is_guaranteed=is_guaranteed,
            all_off_at_s=self.hardware.all_off_at_s,
        )
        self.timeline.note(f"{len(lost)} of {len(writes)} writes are lost; the new reports are {seen.reports}")
        for write in lost[:1] + lost[1:][-1:]:
            self.timeline.note(f"lost {time.monotonic() - write.replied_at_s:.2f} s ago: {write}")
        self._find(*oracle.judge(seen), *oracle.judge_survivors(self.survivors, lost))
        if self.day.setup == "durable" and not is_guaranteed and any(one.is_confirmed for one in lost):
            self._excuse("confirmed writes are lost outside the guarantee")
        self._excuse(*oracle.excuses(seen))
        gone = lost + oracle.missing(self.earlier_writes, data)
        self.outcome.totals.update(
            {
                "acknowledged writes": len(writes),
                "acknowledged writes lost": len(gone),
                "confirmed writes": sum(one.is_confirmed for one in writes),
                "confirmed writes lost": sum(one.is_confirmed for one in gone),
                "rounds that lost confirmed writes": int(any(one.is_confirmed for one in gone)),
                "rounds under the durable guarantee": int(is_guaranteed and self.outcome.totals["rounds"] > 0),
                "of those, with a report that doubts confirmed writes": int(is_guaranteed and oracle.has_doubts(seen)),
                "rounds with two writable masters": int(oracle.has_split_brain(writes, lost)),
            }
        )
        numbers, self.earlier_reports = {one.number for one in gone}, reports
        self.earlier_writes = [one for one in self.earlier_writes + writes if one.number not in numbers]
        return [one for one in writes if one.number not in numbers]

    def _is_guaranteed(self) -> bool:
        """With I/O threads, Redis 8 can lose confirmed writes in a power failure. ``status`` must have said so."""
        if self.day.setup != "durable":
            return False
        if self.hardware.has_had_io_threads and self.day.server == "redis-8":
            self.promise_before, self.promise = self.promise, self._ask_json("status")["masters"][0]["promise"]
        may_be_unflushed = self.hardware.has_lost_power and {self.promise, self.promise_before} != {"flushed"}
        return not may_be_unflushed and self.hardware.emptied("server") <= self.day.minority

    def _judge_outage(self, seen: str) -> None:
        """An operator may be needed only if most servers or most sentinels have lost their disks. ``status`` must then
        ask for a decision about the data, and the data must be there."""
        self.outcome.totals["rounds without recovery"] += 1
        status = self.site.operate("status", "--json")
        emptied = max(map(self.hardware.emptied, ("server", "sentinel")))
        if emptied <= self.day.minority or not any(one in status.stdout for one in DECISIONS):
            is_serving = self.clients.load == "idle" or time.monotonic() - self.clients.served_at_s < RECONNECT_S
            self._find(Finding("diverged" if is_serving else "no-master", seen))
            return
        self.outcome.totals["of those, after most hosts had lost a disk"] += 1
        self._excuse("it needs an operator")
        if status.returncode == 0:
            self._find(Finding("false-ok", f"status says ok, but the search has {seen}"))
        self.clients.rest()
        datasets = []
        for host in self.site.hosts:
            with suppress(OSError, NotYet):
                datasets.append(self._dataset(host))
        writes, stale_reads = self.clients.writes, self.clients.stale_reads
        if not self._is_guaranteed():
            self._excuse(*oracle.excuses(Evidence(data={}, stale_reads=stale_reads, is_guaranteed=False)))
            writes, stale_reads = [], []
        self._find(*oracle.judge_copies(datasets, self.earlier_writes, writes, stale_reads))

    def _ask_json(self, *words: str) -> Any:
        return wait_until(
            lambda: json.loads(self.site.operate(*words, "--json").stdout), words[0], errors=(ValueError,)
        )

    def _excuse(self, *harms: str) -> None:
        for harm in harms if self.is_judged else ():
            self.outcome.excuses.append(f"{harm} (empty disks: {self.hardware.replaced or 'none'})")
            self.timeline.note(f"EXCUSED {self.outcome.excuses[-1]}")

    def _find(self, *findings: Finding) -> None:
        for finding in findings:
            if self.is_judged and all(one.kind != finding.kind for one in self.outcome.findings):
                self.timeline.note(f"FINDING {finding.kind}: {finding.text}")
                self.outcome.findings.append(finding)


def play(folder: Path, programs: Programs, directory: Path = Path("/run/day")) -> Outcome:
    outcome = Outcome(day=(day := schedule.load(folder / "schedule.json")))
    directory.mkdir()
    with open_machines(directory, [*"abcdefg"[: len(day.fsync_ms)], "outside"]) as machines:
        setup = "durable" if day.setup == "durable" else "available"
        try:
            site = Deployment(directory, machines, programs, f'setup = "{setup}"')
        except Wrong as wrong:
            if TRACEBACK not in str(wrong):
                raise
            outcome.findings.append(_crash("init", str(wrong)))
            return outcome
        for host in site.hosts:
            if not day.haproxy:
                del host.services["haproxy"]
            if day.setup != setup:
                host.run_without_serve(programs.server, site.hosts[0])
            if day.setup == "stock":
                host.use_stock_sentinel(programs.server)
        hardware = Hardware(site.hosts, day.fsync_ms)
        with open_timeline(folder / "timeline.txt", site.hosts) as timeline:
            for host in site.hosts:
                host.boot()
            try:
                Player(site, hardware, timeline, outcome).play()
            except Wrong as wrong:
                outcome.findings.append(Finding("hang", str(wrong).strip()))
            if outcome.findings or outcome.excuses or timeline.tracebacks or site.tracebacks:
                _save_state(site, folder)
            outcome.findings += _tracebacks(site, timeline)  # last, because saving the state runs commands too
    return outcome


def _tracebacks(site: Deployment, timeline: Timeline) -> list[Finding]:
    """One finding for each process and each command line."""
    findings = [Finding("traceback", f"{one} has logged an exception") for one in dict.fromkeys(timeline.tracebacks)]
    for command, output in site.tracebacks.items():
        timeline.note(f"the output of {command}:\n{output}")
        findings.append(_crash(command, output))
    for finding in findings:
        timeline.note(f"FINDING {finding.kind}: {finding.text}")
    return findings


def _crash(command: str, output: str) -> Finding:
    last_lines = "\n".join(output.strip().splitlines()[-6:])
    return Finding("traceback", f"`{command}` has printed a traceback, which ends with:\n{last_lines}")


def _save_state(site: Generated, folder: Path) -> None:
    for command in ("status", "history"):
        (folder / f"{command}.txt").write_text(site.operate(command).stdout)
    for host in site.hosts:
        with suppress(OSError):  # the processes are still replacing files
            shutil.copytree(host.state.parent, folder / host.machine.name, ignore=shutil.ignore_patterns("filler"))
        with suppress(OSError, NotYet):
            about = site.call(host, SERVER_PORT, "INFO"), *site.call(host, SERVER_PORT, "CONFIG", "GET", "proc-title*")
            (folder / host.machine.name / "info.txt").write_text("\n".join(about))


if __name__ == "__main__":
    assert os.getpid() == 1, "it mounts file systems, so it needs namespaces of its own"
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    subprocess.run(["mount", "--make-shared", "/run"], check=True)  # an unmount must reach each ``ip netns exec``
    schedule.save(play(Path(sys.argv[1]), Programs(sys.argv[2], sys.argv[3:])), Path(sys.argv[1], "outcome.json"))
