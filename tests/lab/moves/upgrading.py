"""A rolling upgrade from Redis 7.0 to Valkey 9.1 while clients write, as docs/upgrades.md describes it. Then the same
in the wrong order: the master moves to the first upgraded server, and the operator tries to move it back.

Bad: an acknowledged write is lost, a switchover that would lose data is carried out, or a refusal does not name its
cause. It needs the redis-server of the system.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Callable

from attrs import define, field

from tests.lab.harness.drop_in import (
    SYNC_AT_ONCE,
    add_servers,
    start_sentinels,
)
from tests.lab.harness.lab import MASTER, Flavour, Lab, open_lab
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine
from tests.lab.harness.servers import redis7_missing
from tests.lab.harness.waiting import Wrong, wait_until
from tests.lab.harness.writer import Client, Writer

LIMIT_S = 120.0
NO_LOSS = "no acknowledged write was lost"


@define
class Upgrade:
    """Three hosts with Redis 7.0, and the operator's commands."""

    machines: list[Machine]
    writer: Writer
    fields: list[str] = field(factory=list)
    """Those of the hash ``cart`` that were written with a command that Redis 7.0 does not know."""

    def command(self, *words: str) -> tuple[int, str]:
        """The exit status and the output of ``trio-sentinel``, in one line."""
        argv = self.machines[0].command(sys.executable, "-m", "trio_sentinel", *words)
        done = subprocess.run(argv, capture_output=True, text=True, timeout=LIMIT_S, check=False)
        print(f"$ trio-sentinel {' '.join(words)}\n{done.stdout}{done.stderr}", flush=True)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    def expect(self, words: str, status: int, *phrases: str) -> None:
        """Run a command that must end with this status, and say these things."""
        ended, text = self.command(*words.split())
        if ended != status or not all(phrase in text for phrase in phrases):
            raise Wrong(f"`{words}` should end with {status} and say {phrases}; it ended with {ended}")

    def wait_for(self, what: str, holds: Callable[[str], bool]) -> None:
        """Until the first sentinel's report on the master shows something."""
        sentinel = self.machines[0].sentinel
        wait_until(lambda: holds(str(sentinel.ask("SENTINEL", "EXPLAIN", MASTER))), what, seconds=LIMIT_S)

    def wait_linked(self, *machines: Machine) -> None:
        """Until the sentinel has seen the present processes of these replicas with a link."""

        def linked() -> bool:
            known = self.machines[0].sentinel.ask("SENTINEL", "REPLICAS", MASTER)
            rows = [dict(zip(one[::2], one[1::2], strict=True)) if isinstance(one, list) else one for one in known]
            up = {one["runid"] for one in rows if (one["flags"], one["master-link-status"]) == ("slave", "ok")}
            return all(one.server.run_id in up for one in machines)

        wait_until(linked, "the replicas have their links", seconds=LIMIT_S)
        count = len(self.writer.writes)
        wait_until(lambda: self.writer.more_than(count + 20), "clients write", seconds=LIMIT_S)

    def upgrade(self, machine: Machine, *, keep_data: bool = True) -> None:
        """Stop its server, and start Valkey with the same configuration file."""
        print(f"--- {machine.address} is upgraded {'with' if keep_data else 'without'} its data files", flush=True)
        machine.server.terminate()
        if not keep_data:
            (machine.directory / "dump.rdb").unlink(missing_ok=True)
        machine.server.argv = machine.command(*Flavour.VALKEY9.command(machine.server.conf_path))
        machine.server.spawn()
        self.wait_linked(machine)

    def switch_over(self, to: Machine) -> None:
        """It must work, and what it claims must be true."""
        self.expect(f"switchover {MASTER} --to {address(to)}", 0, NO_LOSS)
        self.check(to)
        self.wait_linked(*(one for one in self.machines if one is not to))

    def check(self, master: Machine) -> None:
        """The master must have every acknowledged write."""
        acknowledged = set(self.writer.acknowledged)
        lost = [*acknowledged.intersection(self.writer.lost_on(master.server))]
        lost += [name for name in self.fields if not master.server.ask("HEXISTS", "cart", name)]
        if lost:
            raise Wrong(f"{master.address} lacks {len(lost)} acknowledged writes, such as {lost[0]}")


def address(machine: Machine) -> str:
    return f"{machine.address}:{SERVER_PORT}"


def by_the_manual(it: Upgrade) -> Machine:
    """The replicas, a switchover, and the old master. Returns the master."""
    a, b, c = it.machines
    it.upgrade(c)
    it.expect("status", 0, "Redis 7.0", "Valkey 9.1")
    it.expect(f"switchover {MASTER} --plan", 0, f"{address(b)} can take over")
    it.upgrade(b)
    it.expect(f"switchover {MASTER} --to {address(b)} --plan", 0, f"{address(a)} could not follow")
    it.switch_over(b)
    it.upgrade(a, keep_data=False)
    it.switch_over(a)
    return a


def in_the_wrong_order(it: Upgrade) -> Machine:
    """The master moves too early, and the application uses a new command. Returns the master."""
    a, b, c = it.machines
    it.upgrade(c)
    it.expect(f"switchover {MASTER} --to {address(c)} --plan", 0, "could not follow", address(a), address(b))
    it.switch_over(c)
    for name in ("book", "pen"):
        c.server.ask("HSETEX", "cart", "EX", 3600, "FIELDS", 1, name, 1)
        it.fields.append(name)
    it.expect("status", 1, "could lose data", "Redis 7.0", "Valkey 9.1")
    for words in (f"switchover {MASTER}", f"switchover {MASTER} --to {address(a)}", f"drain {c.address} --timeout 3"):
        it.expect(words, 1, "Redis 7.0", "--force")
    it.expect(f"return {c.address}", 0)
    it.wait_for("both replicas have dropped writes", lambda report: report.count("dropped-writes") >= 4)
    it.upgrade(b)  # a partial resynchronisation keeps the gaps in its data
    it.expect(f"switchover {MASTER} --to {address(b)}", 1, "lacks writes")
    it.upgrade(b, keep_data=False)
    it.upgrade(a, keep_data=False)
    it.wait_for("the resynchronisations are noticed", lambda report: "dropped-writes" not in report)
    it.switch_over(b)
    return b


ORDERS = {"manual": by_the_manual, "wrong": in_the_wrong_order}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--orders", nargs="+", choices=ORDERS, default=list(ORDERS), help="(default: both)")


def run(options: argparse.Namespace) -> int:
    """Raises Wrong."""
    if missing := redis7_missing():
        print(f"This needs Redis 7.0: {missing}", file=sys.stderr)
        return 2
    for name in options.orders:
        print(f"======== {name}", flush=True)
        (options.directory / name).mkdir()
        with open_lab(options.directory / name) as lab:
            _run(lab, ORDERS[name])
    print("verdict: good")
    return 0


def _run(lab: Lab, steps: Callable[[Upgrade], Machine]) -> None:
    machines = lab.add_machines("abc")
    lab.start(*add_servers(machines, Flavour.REDIS70, "save 10 1", SYNC_AT_ONCE))
    start_sentinels(machines, machines[0].address, down_after_ms=10_000)
    clients = [Client([(one.address, SENTINEL_PORT)], 0.02, timeout_s=15.0, machine=one) for one in machines]
    it = Upgrade(machines, Writer(clients=clients))
    with it.writer:
        it.wait_linked(*machines[1:])
        it.wait_for(
            "the sentinels know each other",
            lambda report: all(f"{one.address}:{SENTINEL_PORT}" in report for one in machines),
        )
        master = steps(it)
    it.check(master)
    print(f"{len(it.writer.writes):,} writes were acknowledged, and none is lost", flush=True)
