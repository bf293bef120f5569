"""``python -m tests.tools.bench.clients [--failovers 20] [--fault kill]``: what clients notice of a failover.

Three sentinels, a master and two replicas, down-after 1 s. Clients write 100 times a second while the master

- is killed;
- is frozen, and thawed 3 s after the switch;
- is cut off: sentinels and replicas reach it no more, clients do.

"behind" counts what the old master acknowledged after the first sentinel had published the new address, and the new
master does not have. No client can prevent that writes are lost which were acknowledged before.
"""

from __future__ import annotations

import argparse
import itertools
import signal
import statistics
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from attrs import frozen

from tests.tools.bench.cut_link import CutLink
from tests.tools.bench.failovers import Group, group
from tests.tools.bench.harness import MASTER, Conn, Side, compile_all, sides, turns, wait_for
from tests.tools.bench.writing import CLIENTS

FAULTS: Final = ("kill", "stop", "cut")
THAW_S: Final = 3.0
WATCH_S: Final = 3.0


@frozen
class Noticed:
    """What one client noticed of one failover. Times are milliseconds."""

    first_ms: float
    """From the first +switch-master to the first write that the new master acknowledged."""
    gap_ms: float
    """The longest time without an acknowledged write."""
    errors: int
    behind: int


def measure(side: Side, fault: str) -> dict[str, Noticed]:
    """One failover in a new deployment, with all clients at once."""
    with ExitStack() as stack:
        links: list[CutLink] = []

        def front(port: int, server: int) -> None:
            links.append(CutLink(port, server))
            stack.callback(links[0].close)

        them = stack.enter_context(group(side, front=front if fault == "cut" else None))
        notes = {name: them.sandbox.directory / f"client{number}" for number, name in enumerate(CLIENTS)}
        for name, path in notes.items():
            words = ["-m", "tests.tools.bench.writing", name, str(path), *map(str, them.sentinel_ports)]
            them.sandbox.run(path.name + ".log", [sys.executable, *words])
        for name, path in notes.items():
            wait_for(partial(_writes, path), f"{name} writes")
        since = time.monotonic()
        master = them.sandbox.children[0]
        if fault == "cut":
            links[0].cut()
        elif fault == "stop":
            master.stop()
        else:
            master.kill()
        wait_for(lambda: len(them.heard("+switch-master", MASTER, since)) == 3, "all switched", 60.0)
        known = them.heard("+switch-master", MASTER, since)[0]
        time.sleep(THAW_S)
        if fault == "stop":
            master.send_signal(signal.SIGCONT)
            master.stopped = False
        time.sleep(WATCH_S)
        return {name: _noticed(them, path, since, known) for name, path in notes.items()}


def _writes(path: Path) -> bool:
    return len(path.read_text().splitlines()) > 20


def _noticed(them: Group, path: Path, since: float, known: float) -> Noticed:
    """Compare the notes of a client with what the new master has."""
    lines = [line.split(" ") for line in path.read_text().splitlines()]
    writes = [(float(at), key) for at, key in lines if key != "!" and float(at) >= since - 0.1]
    now = Conn(them.address())
    later = [(at, bool(now.ask("EXISTS", key))) for at, key in writes if at >= known]
    now.close()
    times = [since, *(at for at, _ in writes if at >= since), time.monotonic()]
    first = next((at for at, kept in later if kept), float("inf"))
    return Noticed(
        first_ms=1000 * (first - known),
        gap_ms=1000 * max(after - before for before, after in itertools.pairwise(times)),
        errors=sum(1 for at, key in lines if key == "!" and float(at) >= since),
        behind=sum(1 for _, kept in later if not kept),
    )


def table(side: Side, fault: str, samples: Sequence[dict[str, Noticed]]) -> str:
    """A Markdown table: medians and worst values, and sums of what is lost."""
    lines = [
        f"\n{side.name}, {fault}, {len(samples)} failovers",
        "| client | first write at the new master, median / worst | no write for | errors each | behind, all |",
        "|---|---|---|---|---|",
    ]
    for name in CLIENTS:
        seen = [sample[name] for sample in samples]
        first = [one.first_ms for one in seen]
        gap, errors = statistics.median(one.gap_ms for one in seen), statistics.median(one.errors for one in seen)
        lines.append(
            f"| {name} | {statistics.median(first):.0f} / {max(first):.0f} ms | {gap / 1000:.2f} s | {errors:g} "
            f"| {sum(one.behind for one in seen)} |"
        )
    return "\n".join(lines)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.clients", description=__doc__)
    parser.add_argument("--failovers", type=int, default=20)
    parser.add_argument("--fault", choices=FAULTS, action="append")
    parser.add_argument("--without", action="append", default=[], metavar="SIDE", help="ours, valkey or redis7")
    given = parser.parse_args()
    compile_all()
    competitors = sides([], given.without)
    for fault in given.fault or FAULTS:
        samples: dict[str, list[dict[str, Noticed]]] = {side.name: [] for side in competitors}
        for side in turns(competitors, given.failovers):
            samples[side.name].append(measure(side, fault))
        for side in competitors:
            print(table(side, fault, samples[side.name]), flush=True)


if __name__ == "__main__":
    main()
