"""``python -m tests.tools.bench.switchovers [--moves 50] [--server PATH] [--side ...]``: planned moves under a writer
of 1,000 a second.

A master and two replicas with three sentinels. Each move goes to a replica by name, and is ordered at another sentinel.
Told for each server program: lost acknowledged writes, the longest time without a write at each move, how soon the
Sentinel class of redis-py writes again with its defaults, full copies of the data, and what changed in the settings and
files of the servers. The exit status is 1 if something was lost, copied or changed.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

from attrs import frozen

from tests.lab.harness.servers import Flavour, redis7_missing
from tests.lab.harness.writer import Client, RedisPyClient, Writer
from tests.tools.bench.failovers import Group, group
from tests.tools.bench.harness import LOOPBACK, MASTER, Conn, Side, compile_all, pairs, sides, wait_for

WRITERS: Final = 4
PERIOD_S: Final = 0.004
"""Four writers with one write in 4 ms each: 1,000 a second where the machine has time."""
PATIENT_S: Final = 30.0
DURABLE: Final = f"[durable]\n{MASTER} = 1\n[balancers]\nnotice = 0.1\n"
"""The settings of ``init`` that a switchover depends on."""


@frozen(kw_only=True)
class Found:
    """What fifty moves did to one deployment."""

    server: str
    writes: int
    lost: int
    gaps_ms: tuple[float, ...]
    redis_py_ms: tuple[float, ...]
    """The longest time without a write of redis-py, for each move."""
    full_copies: int
    changed: tuple[str, ...]
    """Settings and lines of files that differ."""
    refused: tuple[str, ...]

    @property
    def good(self) -> bool:
        """Whether the moves left no trace."""
        return not (self.lost or self.full_copies or self.changed or self.refused)

    def __str__(self) -> str:
        def told(times: Sequence[float]) -> str:
            return f"{statistics.median(times):.0f} ms, worst {max(times):.0f} ms" if times else "-"

        lines = [
            f"{self.server}: {len(self.gaps_ms)} moves, {self.writes} acknowledged writes, {self.lost} lost",
            f"  longest time without a write: median {told(self.gaps_ms)}",
            f"  the same for redis-py's Sentinel: median {told(self.redis_py_ms)}",
            f"  full copies: {self.full_copies}; changed settings and files: {', '.join(self.changed) or 'none'}",
            *(f"  refused: {text}" for text in self.refused),
        ]
        return "\n".join(lines)


def measure(name: str, program: str, moves: int, side: Side | None = None, extras: str = "") -> Found:
    """Move the master of a new deployment again and again."""
    side = side or next(one for one in sides([], []) if one.name == "ours")
    with ExitStack() as stack:
        them = stack.enter_context(group(side, program=program, extras=extras))
        if extras == DURABLE:
            servers = [them.server(port) for port in them.data_ports]
            wait_for(lambda: all("min-replicas-to-write 1" in one.conf() for one in servers), "the fence is saved")
            time.sleep(3.0)  # the replicas reconnect after that
        conns = {port: Conn(port) for port in them.data_ports}
        for conn in conns.values():
            conn.ask("CONFIG", "REWRITE")  # each switch does it, and it sorts the file
        full, before = _full_copies(conns), _traces(them, conns)
        sentinels = [(LOOPBACK, port) for port in them.sentinel_ports]
        clients = [Client([sentinels[number % 3]], PERIOD_S, timeout_s=15.0) for number in range(WRITERS)]
        gaps, redis_py, refused = list[float](), list[float](), list[str]()
        with Writer(clients=clients) as writes, Writer(clients=[RedisPyClient(sentinels, 0.01, None)]) as others:
            wait_for(lambda: writes.more_than(1000) and others.more_than(50), "the writers write")
            for number in range(moves):
                # The last move brings the master back, so that the files can be compared.
                to = them.data_ports[(number + 1) % 3 if number < moves - 1 else 0]
                since = time.monotonic()
                answer = _move(them, number % 3, to)
                if not isinstance(answer, list):
                    refused.append(str(answer))
                until = time.monotonic()
                time.sleep(0.5)
                gaps.append(1000 * max(writes.gaps(since, until + 1.0)))
                redis_py.append(1000 * max(others.gaps(since, until + 1.0)))
        them.wait_acquainted()
        wait_for(lambda: them.address() == them.data_ports[0], "the master is back")
        master = them.server(them.data_ports[0])
        conns = {port: Conn(port) for port in them.data_ports}
        after = _traces(them, conns)
        return Found(
            server=name,
            writes=len(writes.writes) + len(others.writes),
            lost=len(writes.lost_on(master)) + len(others.lost_on(master)),
            gaps_ms=tuple(gaps),
            redis_py_ms=tuple(redis_py),
            full_copies=_full_copies(conns) - full,
            changed=tuple(sorted(before ^ after)),
            refused=tuple(refused),
        )


def _move(them: Group, number: int, to: int) -> Any:
    """Order one move at a sentinel, and wait for the answer."""
    conn = Conn(them.sentinel_ports[number], timeout_s=PATIENT_S)
    try:
        return conn.ask("SENTINEL", "SWITCHOVER", MASTER, "TO", LOOPBACK, to, "REASON", "measurement")
    finally:
        conn.close()


def _full_copies(conns: dict[int, Conn]) -> int:
    """How many full copies of their data the servers have sent."""
    stats = [conn.ask("INFO", "stats") for conn in conns.values()]
    return sum(int(line.partition(":")[2]) for text in stats for line in text.split("\r\n") if "sync_full" in line)


def _traces(them: Group, conns: dict[int, Conn]) -> frozenset[str]:
    """The priorities, and all lines of the files of the servers."""
    found = set()
    for port, conn in conns.items():
        found.add(f"{port} priority {pairs(conn.ask('CONFIG', 'GET', '*-priority'))}")
        lines = them.server(port).conf().splitlines()
        found |= {f"{port} {line}" for line in lines if line and not line.startswith(("#", "replicaof", "slaveof"))}
    return frozenset(found)


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.switchovers", description=__doc__)
    parser.add_argument("--moves", type=int, default=50)
    parser.add_argument("--server", action="append", metavar="PATH", help="a server program (default: all installed)")
    parser.add_argument("--side", action="append", default=[], help="one more: 'name=command with {conf}'")
    parser.add_argument("--durable", action="store_true", help="in durable mode, with a notice to load balancers")
    given = parser.parse_args()
    paths = [str(Path(path).absolute()) if "/" in path else path for path in given.server or ()]
    programs = {Path(path).name if len(paths) == 1 else path: path for path in paths}
    compile_all()
    good = True
    for name, program in (programs or _installed()).items():
        for side in sides(given.side, ["valkey", "redis7"]):
            found = measure(f"{name}, {side.name}", program, given.moves, side, DURABLE if given.durable else "")
            print(found, flush=True)
            good = good and found.good
    return int(not good)


def _installed() -> dict[str, str]:
    flavours = [Flavour.VALKEY9, Flavour.REDIS62]
    if redis7_missing() is None:
        flavours.append(Flavour.REDIS70)
    return {flavour.value: flavour.binary for flavour in flavours}


if __name__ == "__main__":
    sys.exit(main())
