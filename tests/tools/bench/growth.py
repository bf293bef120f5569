"""What grows with the number of masters, and with that of the replicas of one: the CPU of a sentinel for each deed.

``python -m tests.tools.bench.growth [--masters 10,100,1000] [--replicas 10,100,1000]`` prints a table. Each figure is
the CPU time of the whole process, without what it takes for watching meanwhile. Where other programs use all cores that
is estimated too high, and what takes little can come out below zero.
"""

from __future__ import annotations

import argparse
import time
import urllib.request
from collections.abc import Callable, Sequence
from statistics import median

from hiredis import ReplyError

from tests.tools.bench.farm import host_of
from tests.tools.bench.fleet import farm
from tests.tools.bench.harness import LOOPBACK, Conn, Side, compile_all, connect_when_up, cpu_s, packed, sandbox, sides

SETTLE_S = 12.0
"""The first save, and the first INFO of everybody."""
PAUSE_S = 1.1
"""Before each round. What watching takes is measured in these pauses. Clients whose requests take long must wait, and
HTTP requests share what is not older than a second."""
MASTERS = "masters"
PAGES = {"metrics": "/metrics", "dashboard": "/api/v1/status"}
START = "start, until all masters are reached"


def _ask_all(conn: Conn, requests: Sequence[tuple[str, ...]]) -> None:
    """Send them together, and read all replies, none of which may be an error."""
    conn.sock.sendall(b"".join(packed(*words) for words in requests))
    for _ in requests:
        if isinstance(reply := conn.read(), ReplyError):
            raise reply


def _deeds(conn: Conn, masters: int, http: int | None) -> dict[str, Callable[[], object]]:
    """What is measured; with an HTTP port also what only our own sentinel does."""
    one_more = [("SENTINEL", "MONITOR", "one-more", LOOPBACK, "9", "1"), ("SENTINEL", "REMOVE", "one-more")]
    deeds: dict[str, Callable[[], object]] = {
        "`MONITOR` and `REMOVE` of one more master": lambda: _ask_all(conn, one_more),
        "`SENTINEL FLUSHCONFIG`": lambda: _ask_all(conn, [("SENTINEL", "FLUSHCONFIG")]),
        "`SENTINEL MASTERS`": lambda: _ask_all(conn, [("SENTINEL", "MASTERS")]),
        "`SENTINEL REPLICAS` of one": lambda: _ask_all(conn, [("SENTINEL", "REPLICAS", "m0")]),
        "`INFO`": lambda: _ask_all(conn, [("INFO",)]),
    }
    if http is None:
        return deeds
    explain = [("SENTINEL", "EXPLAIN", f"m{number}") for number in range(masters)]
    deeds["`trio-sentinel status`"] = lambda: _ask_all(conn, [("SENTINEL", "MASTERS"), *explain])
    deeds["`trio-sentinel history`"] = lambda: _ask_all(conn, [("SENTINEL", "HISTORY")])
    for name, path in PAGES.items():
        url = f"http://{LOOPBACK}:{http}{path}"
        deeds[name] = lambda url=url: urllib.request.urlopen(url, timeout=120.0).read()  # type: ignore[misc]
    return deeds


def measure(side: Side, masters: int, replicas: int, rounds: int) -> dict[str, float]:
    """Milliseconds of CPU for each deed: the median of `rounds`."""
    with sandbox() as here, farm(here, masters, replicas) as fakes:
        port, http = here.ports.claim(), here.ports.claim()
        lines = [f"sentinel monitor m{number} {host_of(1, number)} {fakes.port} 1" for number in range(masters)]
        toml = f'[http]\nlisten = "{LOOPBACK}:{http}"\n' if side.name == "ours" else ""
        child = here.spawn_sentinel(side.argv, port, lines, toml)
        conn = connect_when_up(port, 120.0)
        conn.sock.settimeout(120.0)
        while fakes.asked()[0] < masters:
            time.sleep(0.02)
        found = {START: 1000 * cpu_s(child.pid)}
        while sum(fakes.asked()) < masters * (1 + replicas):
            time.sleep(0.1)
        time.sleep(SETTLE_S)
        spent: dict[str, list[tuple[float, float]]] = {}
        watching_s = paused_s = 0.0
        for name, do in _deeds(conn, masters, http if side.name == "ours" else None).items():
            do()  # the first one is special: HTTP begins, a file is read
            spent[name] = []
            for _ in range(rounds):
                paused, idle = time.monotonic(), cpu_s(child.pid)
                time.sleep(PAUSE_S)
                began, before = time.monotonic(), cpu_s(child.pid)
                watching_s += before - idle
                paused_s += began - paused
                do()
                spent[name].append((cpu_s(child.pid) - before, time.monotonic() - began))
        for name, all_spent in spent.items():
            found[name] = 1000 * median(used_s - watching_s / paused_s * took_s for used_s, took_s in all_spent)
        return found


def _numbers(text: str) -> list[int]:
    return [int(word) for word in text.split(",") if word]


def main() -> None:
    """Print both tables."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--masters", type=_numbers, default=[10, 100, 1000])
    parser.add_argument("--replicas", type=_numbers, default=[10, 100, 1000])
    parser.add_argument("--rounds", type=int, default=5, help="how often each deed is done")
    parser.add_argument("--side", default="ours")
    words = parser.parse_args()
    compile_all()
    side = next(one for one in sides([], []) if one.name == words.side)
    for what, counts in ((MASTERS, words.masters), ("replicas of one master", words.replicas)):
        sizes = [(count, 1) if what == MASTERS else (1, count) for count in counts]
        columns = {max(size): measure(side, *size, words.rounds) for size in sizes}
        if columns:
            print(f"\n| {side.name}, CPU in ms | " + " | ".join(f"{count:,} {what}" for count in columns) + " |")
            print("|---" * (1 + len(columns)) + "|")
        for name in next(iter(columns.values()), {}):
            print(f"| {name} | " + " | ".join(f"{column[name]:.1f}" for column in columns.values()) + " |", flush=True)


if __name__ == "__main__":
    main()
