"""``python -m tests.tools.bench.durable [--side 'release=command with {conf}']``: what durable mode costs.

As root, in about three minutes. Two deployments of three hosts take turns, one in the default mode and one in durable
mode with W = 1: the master is killed, partitioned, and switched over. Meanwhile idle deployments count the commands
that servers get from sentinels; `--side` adds another sentinel program to those, such as an earlier release.
"""

from __future__ import annotations

import argparse
import itertools
import re
import signal
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from typing import Final

from attrs import define, evolve

from tests.lab.harness.drop_in import (
    IN_MEMORY,
    add_servers,
    followed_master,
    start_sentinels,
)
from tests.lab.harness.lab import Flavour, Lab
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine, cut_links, hosts_missing, restore_links
from tests.lab.harness.waiting import wait_until
from tests.lab.harness.writer import Client, Writer
from tests.tools.bench.__main__ import table
from tests.tools.bench.failovers import Group, Sample, acquainted, group
from tests.tools.bench.harness import MASTER, Conn, Listener, Side, compile_all, sandbox, sides, turns, wait_for

MODES: Final = {"default": "", "durable": f"[durable]\n{MASTER} = 1\n"}
"""The text of sentinel.toml."""
PERIOD_S: Final = 0.002
DOWN_AFTER_MS: Final = 1000


@define
class Observer:
    """Open connections to the sentinels of three hosts, and the machine of the client."""

    outside: Machine
    asks: dict[Machine, Conn]
    listeners: list[Listener]

    def named(self, asked: Machine) -> Machine:
        """The master that a sentinel reports."""
        address, _ = self.asks[asked].ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)
        return next(one for one in self.asks if one.address == address)

    def settle(self, number: int, down_after_ms: int = DOWN_AFTER_MS) -> Machine:
        """Wait until all is well, and a bit longer for each `number`, so that faults hit other phases of the probes."""

        def is_well() -> bool:
            master = followed_master([*self.asks])
            return all(self.named(one) is master and acquainted(ask, 2, 2) for one, ask in self.asks.items())

        for ask in self.asks.values():
            ask.ask("SENTINEL", "SET", MASTER, "down-after-milliseconds", down_after_ms)
        wait_until(is_well, "all is well", longest_pause=0.05)
        time.sleep(0.2 + 0.137 * (number % 7))
        return self.named(next(iter(self.asks)))

    def first_write(self, old: Machine) -> float:
        """When a client that polls the other hosts' sentinels has written to a new master."""
        asked = itertools.cycle(one for one in self.asks if one is not old)

        def written() -> bool:
            new = self.named(next(asked))
            return new is not old and self.outside.ask(new.address, SERVER_PORT, "SET", "after", "1") == "OK"

        return wait_for(written, "a new master accepts a write", pause_s=PERIOD_S)


def start(lab: Lab, stack: ExitStack, machines: list[Machine], extras: str) -> Observer:
    """The first of `machines` has the master."""
    lab.start(*add_servers(machines, Flavour.VALKEY9, *IN_MEMORY))
    start_sentinels(
        machines, machines[0].address, failover_timeout_ms=10_000, extras=extras, environment=lab.environment
    )
    asks, listeners = {}, []
    for machine in machines:
        lab.wait_until(partial(machine.sentinel.ask, "PING"), "the sentinel runs")
        with machine.inside():
            asks[machine] = stack.enter_context(closing(Conn(SENTINEL_PORT)))
            listeners.append(stack.enter_context(closing(Listener(SENTINEL_PORT))))
    return Observer(lab.machines[-1], asks, listeners)


def crash(them: Observer, number: int) -> Sample:
    """The master's process is killed. Detection takes as long in both modes, so the second figure is less noisy."""
    old = them.settle(number)
    since = time.monotonic()
    old.server.kill()
    written = them.first_write(old)
    downs = sorted(at for one in them.listeners for at in one.times("+sdown", f"master {MASTER}", since)[:1])
    other = next(one for one in them.asks if one is not old)
    old.server.spawn("--replicaof", them.named(other).address, str(SERVER_PORT))
    return {"to the first write": 1000 * (written - since), "from the quorum of +sdown": 1000 * (written - downs[1])}


def partition(them: Observer, number: int, down_after_ms: int) -> Sample:
    """The master's host is partitioned from the other two."""
    old = them.settle(number, down_after_ms)
    cut_links([old], them.asks)
    since = time.monotonic()
    written = them.first_write(old)
    restore_links([old], them.asks)
    return {"to the first write": 1000 * (written - since)}


def switchover(them: Observer, number: int) -> Sample:
    """Under a client that writes every 2 ms."""
    old = them.settle(number)
    client = Client([(one.address, SENTINEL_PORT) for one in them.asks], PERIOD_S, 15.0, them.outside)
    with Writer(clients=[client]) as writer:
        wait_for(lambda: writer.more_than(20), "the client writes")
        since = time.monotonic()
        request = partial(them.asks[old].ask, "SENTINEL", "FAILOVER", MASTER, "COORDINATED")
        wait_for(lambda: request() == "OK", "the switchover begins")
        wait_for(lambda: not writer.writes[-1].server.startswith(f"{old.address}:"), "the client has moved")
        time.sleep(0.3)
    return {"longest time without a write": 1000 * max(writer.gaps(since))}


MEASURES: Final[dict[str, tuple[Callable[[Observer, int], Sample], int]]] = {
    "switchover": (switchover, 9),
    "crash": (crash, 9),
    "partition, down-after 1 s": (partial(partition, down_after_ms=1000), 3),
    "partition, down-after 5 s": (partial(partition, down_after_ms=5000), 3),
}
"""With the number of samples in each mode."""


@contextmanager
def counting(idle: dict[Side, str]) -> Iterator[dict[str, list[Sample]]]:
    """After the block: the commands that the servers of a healthy deployment got in a minute, for each side."""
    rates: dict[str, list[Sample]] = {}
    with ExitStack() as stack:
        groups = {side.name: stack.enter_context(group(side, extras=extras)) for side, extras in idle.items()}
        time.sleep(3.0)  # what sentinels do once after their start
        before, since = {name: _calls(them) for name, them in groups.items()}, time.monotonic()
        yield rates
        minutes = (time.monotonic() - since) / 60
        for name, them in groups.items():
            calls = _calls(them) - before[name] - Counter(info=len(them.data_ports))
            rows = [("all", calls.total()), *sorted(calls.items())]
            rates[name] = [{command.replace("|", " "): count / minutes for command, count in rows}]


def _calls(them: Group) -> Counter[str]:
    calls = Counter[str]()
    for port in them.data_ports:
        with closing(Conn(port)) as conn:
            found = re.findall(r"cmdstat_(\S+):calls=(\d+)", conn.ask("INFO", "commandstats"))
        calls.update({command: int(count) for command, count in found})
    return calls


def main() -> None:
    """Measure, and print two tables."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.durable", description=__doc__)
    parser.add_argument("--side", action="append", default=[], help="one more: 'name=command with {conf}'")
    parser.add_argument("--samples", type=int, help="so many of each, instead of each measure's own number")
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # leaves the blocks, which end all processes
    if (missing := hosts_missing()) is not None:
        sys.exit(f"several hosts are needed, but {missing}")
    compile_all()
    ours, *more = sides(given.side, ["valkey", "redis7"])
    modes = {evolve(ours, name=name): extras for name, extras in MODES.items()}
    times: dict[str, dict[str, list[Sample]]] = defaultdict(lambda: defaultdict(list))
    with counting(modes | dict.fromkeys(more, "")) as rates, sandbox() as lab, ExitStack() as stack:
        machines = lab.add_machines([*"abcdef", "client"])
        running = {side: start(lab, stack, machines[3 * n : 3 * n + 3], modes[side]) for n, side in enumerate(modes)}
        for name, (take, samples) in MEASURES.items():
            for turn, side in enumerate(turns([*modes], given.samples or samples)):
                times[name][side.name].append(take(running[side], turn // len(modes)))
    print("Milliseconds: median (least-most)", *table(times, [*modes]), sep="\n")
    print("\nCommands that three servers run in a minute, while all is well")
    print(*table({"idle": rates}, [*modes, *more]), sep="\n")


if __name__ == "__main__":
    main()
