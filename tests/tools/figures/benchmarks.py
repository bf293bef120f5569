"""The tables that come from ``tests/tools/bench``."""

from __future__ import annotations

import math
import statistics
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from typing import Final, NamedTuple

from tests.tools.bench import catalogue, clients, growth, together, work
from tests.tools.bench.harness import Side, sides, turns
from tests.tools.bench.writing import CLIENTS
from tests.tools.figures.pages import rounded, table

COLUMNS: Final = ("trio-sentinel", "Redis Sentinel", "ratio")


class Row(NamedTuple):
    """`measure` is a name in ``bench/catalogue.py``, and `figure` one in its samples."""

    text: str
    measure: str
    figure: str


FAILOVER: Final = (
    Row("master killed: until a quorum has marked it as down, ms", "kill", "sdown_quorum"),
    Row("master killed: from that quorum to the first write, ms", "kill", "write after quorum"),
    Row("master frozen: until a quorum has marked it as down, ms", "stop", "sdown_quorum"),
    Row("master frozen: from that quorum to the first write, ms", "stop", "write after quorum"),
    Row("`SENTINEL FAILOVER`: time without writes, ms", "manual", "gap"),
    Row("`SENTINEL FAILOVER`: writes lost, at 200 per second", "manual", "writes lost"),
    Row("`SENTINEL FAILOVER ... COORDINATED`: time without writes, ms", "coordinated", "gap"),
    Row("`SENTINEL FAILOVER ... COORDINATED`: writes lost", "coordinated", "writes lost"),
    Row("20 of 200 masters killed: until the last switch, ms", "20 of 200 die", "death to last switch"),
)
THROUGHPUT: Final = (
    Row("`SENTINEL GET-MASTER-ADDR-BY-NAME` per second", "throughput", "P=1, 1/s"),
    Row("the same, in pipelines of 16", "throughput", "P=16, 1/s"),
    Row("short-lived connections per second", "short clients", "100 at a time, 1/s"),
    Row("serving 2,000 simultaneous new clients, ms", "storm", "2,000 served"),
    Row("publishing an event to 1,000 subscribers, ms", "fan-out to 1,000", "last of 1,000"),
    Row("memory of an idle client, KiB", "fan-out to 1,000", "idle client, KiB"),
    Row("discovering the replicas of 1,000 new masters, s", "1,000 masters", "discovered, s"),
    Row("startup, until the first `PONG`, ms", "start", "first PONG"),
)
_TWENTIETH, _SEVENTH = "one master, a twentieth of a core", "one master, a seventh of a core"
CPU_LIMITS: Final = (
    Row("5 % of a core: from the start until discovery is complete, s", _TWENTIETH, "everybody known, s"),
    Row("5 % of a core: from killing the master to the last switch, s", _TWENTIETH, "kill to last +switch-master, s"),
    Row("15 % of a core: from the start until discovery is complete, s", _SEVENTH, "everybody known, s"),
    Row("15 % of a core: from killing the master to the last switch, s", _SEVENTH, "kill to last +switch-master, s"),
)


def _both() -> list[Side]:
    return sides([], ["redis7"])


def _compared(ours: float, stock: float) -> tuple[str, str, str]:
    return rounded(ours), rounded(stock), f"{float(f'{ours / stock:.2g}'):g}" if stock else ""


def compare(rows: Sequence[Row]) -> str:
    """Medians of the catalogue's number of samples, in which the two programs take turns."""
    samples: dict[tuple[str, Side], list[dict[str, float]]] = defaultdict(list)
    for measure in catalogue.MEASURES:
        if any(row.measure == measure.name for row in rows):
            for turn, side in enumerate(turns(_both(), measure.samples)):
                samples[measure.name, side].append(measure.take(side, turn // 2))

    def medians(row: Row) -> list[float]:
        return [statistics.median(one[row.figure] for one in samples[row.measure, side]) for side in _both()]

    return table(("", *COLUMNS), ((row.text, *_compared(*medians(row))) for row in rows))


def resources() -> str:
    """Both programs run at the same time, except with 500 masters: six such sentinels overload two cores."""
    ours, stock = _both()
    rows = []
    for is_mixed, sizes in ((False, (1, 10, 100)), (False, (500,)), (True, (10, 100)), (True, (500,))):
        found: dict[tuple[int, str], together.Measurement] = {}
        for group in ([ours], [stock]) if 500 in sizes else ([ours, stock],):
            with ExitStack() as running:
                peers = stock if is_mixed else None
                started = {(n, one.name): together.deploy(running, one, n, 1, peers) for n in sizes for one in group}
                together.measure(started, periods=3)
            found |= started
        for size in sizes:
            pair = found[size, ours.name], found[size, stock.name]
            if any(one.is_overloaded for one in pair):
                raise RuntimeError(f"this machine is overloaded by {size} masters")
            cpu = _compared(*(statistics.median(one.cpu) for one in pair))
            memory = _compared(*(one.rss_mib for one in pair))
            rows.append((f"{size:,}" + ", mixed and with a client" * is_mixed, *cpu, *memory))
    return table(("masters", "CPU, % of a core", *COLUMNS[1:], "memory, MiB", *COLUMNS[1:]), rows)


def scaling() -> str:
    """Of trio-sentinel alone."""
    columns = {size: growth.measure(_both()[0], size, 1, 5) for size in (10, 100, 1000)}

    def cell(ms: float) -> str:
        """The cost of monitoring is subtracted, so less than a millisecond is noise."""
        return "under 1" if ms < 1 else rounded(round(ms, 1))

    rows = ((name, *(cell(column[name]) for column in columns.values())) for name in columns[10])
    return table(("CPU time in ms", *(f"{size:,} masters" for size in columns)), rows)


def instructions() -> str:
    """Of trio-sentinel alone."""
    return table(("", "instructions"), ((name, f"{sum(one.values()):,.0f}") for name, one in work.measure().items()))


def python_clients() -> str:
    """Medians of five failovers for each fault."""
    found = [[clients.measure(_both()[0], fault) for _ in range(5)] for fault in clients.FAULTS]

    def cell(seen: list[clients.Noticed]) -> str:
        first_ms, lost = statistics.median(one.first_ms for one in seen), statistics.median(one.behind for one in seen)
        return f"{'never' if math.isinf(first_ms) else f'{first_ms:,.0f} ms'}, {lost:,.0f} lost"

    rows = ((name, *(cell([one[name] for one in samples]) for samples in found)) for name in CLIENTS)
    return table(("client", "killed", "frozen", "partitioned"), rows)
