"""``python -m tests.tools.bench.switchovers [--moves 50] [--server PATH]``: planned moves under a writer of 1,000 a
second.

A master and two replicas with three sentinels. Each move goes to a replica by name, and is ordered at another sentinel.
Told for each server program: lost acknowledged writes, the longest time without a write at each move, how soon the
Sentinel class of redis-py writes again with its defaults, full copies of the data, and what changed in the settings and
files of the servers. The exit status is 1 if something was lost, copied or changed.
"""

from __future__ import annotations

import argparse
import itertools
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

import redis
from attrs import Factory, define, frozen
from redis.sentinel import Sentinel as SentinelClient

from tests.lab.harness.servers import Flavour, redis7_missing
from tests.tools.bench.failovers import Group, group
from tests.tools.bench.harness import LOOPBACK, MASTER, Conn, compile_all, packed, pairs, sides, wait_for

WRITERS: Final = 4
PERIOD_S: Final = 0.004
"""Four writers with one write in 4 ms each: 1,000 a second where the machine has time."""
PATIENT_S: Final = 30.0


@define
class Writes:
    """What some clients were told that it is written, and when."""

    acknowledged: list[tuple[float, str]] = Factory(list)
    errors: list[str] = Factory(list)
    _ending: threading.Event = Factory(threading.Event)

    @contextmanager
    def going_on(self, *clients: Callable[[Writes, str], None]) -> Iterator[Writes]:
        """Run the clients inside the block."""
        threads = [
            threading.Thread(target=client, args=(self, f"w{number}"), daemon=True)
            for number, client in enumerate(clients)
        ]
        for thread in threads:
            thread.start()
        try:
            yield self
        finally:
            self._ending.set()
            for thread in threads:
                thread.join(PATIENT_S)

    def keys(self, name: str, period_s: float) -> Iterator[str]:
        """The keys to write, one in each period, until the end."""
        next_s = time.monotonic()
        for number in itertools.count():
            next_s = max(next_s + period_s, time.monotonic() - 5 * period_s)
            time.sleep(max(0.0, next_s - time.monotonic()))
            if self._ending.is_set():
                return
            yield f"{name}:{number}"

    def note(self, key: str) -> None:
        """The master has acknowledged this write."""
        self.acknowledged.append((time.monotonic(), key))

    def longest_gap_ms(self, since: float, until: float) -> float:
        """The longest time without an acknowledged write that touches this time."""
        times = [at for at, _ in sorted(self.acknowledged) if since - 1.0 <= at <= until + 1.0]
        return 1000 * max(later - earlier for earlier, later in itertools.pairwise(times) if later >= since)


def plain_writer(sentinel_port: int) -> Callable[[Writes, str], None]:
    """Writes to the server that the sentinel names, and asks again when it is refused or cut off."""

    def write(writes: Writes, name: str) -> None:
        sentinel, conn = Conn(sentinel_port), None
        for key in writes.keys(name, PERIOD_S):
            try:
                if conn is None:
                    port = int(sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)[1])
                    conn = Conn(port, timeout_s=15.0)
                if (answer := conn.ask("SET", key, 1)) == "OK":
                    writes.note(key)
                    continue
                writes.errors.append(str(answer))
            except OSError as error:
                writes.errors.append(repr(error))
            if conn is not None:
                conn.close()
            conn = None

    return write


def redis_py_writer(sentinel_ports: Sequence[int]) -> Callable[[Writes, str], None]:
    """The Sentinel class of redis-py with its defaults."""

    def write(writes: Writes, name: str) -> None:
        master: Any = SentinelClient([(LOOPBACK, port) for port in sentinel_ports]).master_for(MASTER)
        for key in writes.keys(f"redis-py-{name}", 0.01):
            try:
                if master.set(key, 1):
                    writes.note(key)
            except (redis.RedisError, OSError) as error:
                writes.errors.append(repr(error))

    return write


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


def measure(name: str, program: str, moves: int) -> Found:
    """Move the master of a new deployment again and again."""
    ours = next(side for side in sides([], []) if side.name == "ours")
    with ExitStack() as stack:
        them = stack.enter_context(group(ours, program=program))
        conns = {port: Conn(port) for port in them.data_ports}
        for conn in conns.values():
            conn.ask("CONFIG", "REWRITE")  # each switch does it, and it sorts the file
        full, before = _full_copies(conns), _traces(them, conns)
        writers = [plain_writer(them.sentinel_ports[number % 3]) for number in range(WRITERS)]
        gaps, redis_py, refused = list[float](), list[float](), list[str]()
        with Writes().going_on(*writers) as writes, Writes().going_on(redis_py_writer(them.sentinel_ports)) as others:
            wait_for(lambda: len(writes.acknowledged) > 1000 and len(others.acknowledged) > 50, "the writers write")
            for number in range(moves):
                # The last move brings the master back, so that the files can be compared.
                to = them.data_ports[(number + 1) % 3 if number < moves - 1 else 0]
                since = time.monotonic()
                answer = _move(them, number % 3, to)
                if not isinstance(answer, list):
                    refused.append(str(answer))
                until = time.monotonic()
                time.sleep(0.5)
                gaps.append(writes.longest_gap_ms(since, until))
                redis_py.append(others.longest_gap_ms(since, until))
        them.wait_acquainted()
        wait_for(lambda: them.address() == them.data_ports[0], "the master is back")
        now = conns[them.data_ports[0]] = Conn(them.data_ports[0], timeout_s=PATIENT_S)
        keys = [key for _, key in (*writes.acknowledged, *others.acknowledged)]
        conns |= {port: Conn(port) for port in them.data_ports[1:]}
        after = _traces(them, conns)
        return Found(
            server=name,
            writes=len(keys),
            lost=_missing(now, keys),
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


def _missing(conn: Conn, keys: Sequence[str]) -> int:
    """How many of the keys are not there."""
    missing = 0
    for start in range(0, len(keys), 500):
        batch = keys[start : start + 500]
        conn.sock.sendall(b"".join(packed("EXISTS", key) for key in batch))
        missing += sum(conn.read() != 1 for _ in batch)
    return missing


def _full_copies(conns: dict[int, Conn]) -> int:
    """How many full copies of their data the servers have sent."""
    stats = [conn.ask("INFO", "stats") for conn in conns.values()]
    return sum(int(line.partition(":")[2]) for text in stats for line in text.split("\r\n") if "sync_full" in line)


def _traces(them: Group, conns: dict[int, Conn]) -> frozenset[str]:
    """The priorities, and all lines of the files of the servers."""
    found = set()
    for port, conn in conns.items():
        found.add(f"{port} priority {pairs(conn.ask('CONFIG', 'GET', '*-priority'))}")
        lines = Path(them.sandbox.directory, f"server{port}.conf").read_text().splitlines()
        found |= {f"{port} {line}" for line in lines if line and not line.startswith(("#", "replicaof", "slaveof"))}
    return frozenset(found)


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.switchovers", description=__doc__)
    parser.add_argument("--moves", type=int, default=50)
    parser.add_argument("--server", action="append", metavar="PATH", help="a server program (default: all installed)")
    given = parser.parse_args()
    paths = [str(Path(path).absolute()) if "/" in path else path for path in given.server or ()]
    programs = {Path(path).name if len(paths) == 1 else path: path for path in paths}
    compile_all()
    good = True
    for name, program in (programs or _installed()).items():
        found = measure(name, program, given.moves)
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
