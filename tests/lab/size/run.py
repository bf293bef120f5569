"""Runs eight faults under a steady writer, with Redis Sentinel, the drop-in and both set-ups of `init`. It prints the
time without writes and the lost writes, and then the time, memory and disk that the hosts need.

The run fails if the available set-up is more than 3 s slower than Redis Sentinel or loses a write in a planned
operation, or if the durable set-up loses any. It needs 8 GB of memory, 15 GB of disk in build/size, and
an hour for each run with 1 GB.
"""

from __future__ import annotations

import argparse
import itertools
import json
import shutil
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from statistics import median_high

from attrs import Factory, astuple, define, frozen

from tests.lab.harness.generated import Generated
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.servers import Flavour
from tests.lab.harness.writer import Writer
from tests.lab.size import faults, load
from tests.lab.size.faults import FAULTS, Scene
from tests.lab.size.site import AVAILABLE, DURABLE, SETUPS, STOCK, UNSERVED, open_site
from tests.tools.figures.pages import table

FOLDER = REPOSITORY / "build/size"
TOLERANCE_S, NOTICED_S = 3, 0.25
HOSTS = 3
PLANNED = (faults.switchover, faults.rolling_restart)
Fault = Callable[[Scene], None]


@frozen
class Outcome:
    without_writes_s: float
    lost: int
    settled_s: float
    """From the fault until both replicas are in sync and have written their append-only files."""

    def __str__(self) -> str:
        return f"{self.without_writes_s:.1f} s" + (f", {self.lost:,} lost" if self.lost else "")


@define
class Column:
    """One set-up with one size of the data."""

    setup: str
    megabytes: int
    commit: str | None = None
    """Of the product; None for the checkout."""
    outcomes: dict[Fault, Outcome] = Factory(dict)
    sizes: dict[str, int] = Factory(dict)
    """In bytes."""

    def name(self, number: int) -> str:
        return "-".join(map(str, filter(None, (self.setup.split()[0].lower(), self.commit, self.megabytes, number))))

    @property
    def title(self) -> str:
        return f"{self.setup} at {self.commit}" if self.commit else self.setup

    def save(self, file: Path) -> None:
        outcomes = {fault.__name__: astuple(one) for fault, one in self.outcomes.items()}
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps({"outcomes": outcomes, "sizes": self.sizes}))

    def restore(self, file: Path) -> None:
        saved = json.loads(file.read_text())
        self.outcomes = {getattr(faults, name): Outcome(*one) for name, one in saved["outcomes"].items()}
        self.sizes = saved["sizes"]


def median_of(runs: Sequence[Column]) -> Column:
    """Each figure is the median of its own values, so one cell can combine two runs. Sizes are the largest, since a
    host must be sized for the peak."""
    first = runs[0]
    outcomes = {
        fault: Outcome(*map(median_high, zip(*(astuple(one.outcomes[fault]) for one in runs), strict=True)))
        for fault in first.outcomes
    }
    sizes = {name: max(one.sizes[name] for one in runs) for name in first.sizes}
    return Column(first.setup, first.megabytes, first.commit, outcomes, sizes)


def add_options(parser: argparse.ArgumentParser) -> None:
    names = [fault.__name__ for fault in FAULTS]
    parser.add_argument("--megabytes", type=int, nargs="+", default=[1000], help="one or more sizes (default: 1000)")
    parser.add_argument("--rate", type=int, default=3000, help="writes a second (default: 3000)")
    parser.add_argument("--runs", type=int, default=1, help="report the medians of this many runs (default: 1)")
    parser.add_argument("--results", type=Path, help="save each result in this folder, and resume from those in it")
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=SETUPS)
    parser.add_argument("--beside", metavar="COMMIT", help="also measure the set-ups of init with this commit")
    parser.add_argument("--faults", nargs="+", choices=names, default=names)
    parser.add_argument("--servers", type=Flavour, default=Flavour.REDIS70, help="redis-7.0, or chosen for TEST_SERVER")


def run(options: argparse.Namespace) -> int:
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir(parents=True)
    columns, ranges, wrong = [], [], []
    kinds = [(one, None) for one in options.setups]
    kinds += [(one, options.beside) for one in options.setups if options.beside and one not in UNSERVED]
    for megabytes in options.megabytes:
        load.write_dump(dump := FOLDER / "dump.rdb", megabytes * load.KEYS_PER_MB)
        runs = [  # the set-ups alternate, so that a slow period of the machine affects them all
            [_result(Column(setup, megabytes, commit), number, dump, options) for setup, commit in kinds]
            for number in range(1, options.runs + 1)
        ]
        columns += map(median_of, zip(*runs, strict=True))
        ranges += map(_ranges, zip(*runs, strict=True))
        wrong += _forbidden_losses(itertools.chain(*runs))
        dump.unlink()
    head = [one.title + f", {one.megabytes:,} MB" * (len(options.megabytes) > 1) for one in columns]
    rows = [[FAULTS[fault], *(str(one.outcomes[fault]) for one in columns)] for fault in columns[0].outcomes]
    print(table(["time without writes, and acknowledged writes lost", *head], rows), end="\n\n")
    resources = [*map(_resources, columns)]
    print(table(["", *head], ([name, *(one[name] for one in resources)] for name in resources[0])), end="\n\n")
    if options.runs > 1:
        print(table(["the range of those times, s", *head], zip([row[0] for row in rows], *ranges, strict=True)))
    wrong += _slower_than_stock(columns)
    print(*wrong, f"verdict: {'bad' if wrong else 'good'}; the logs are in {FOLDER}", sep="\n")
    return int(bool(wrong))


def _result(column: Column, number: int, dump: Path, options: argparse.Namespace) -> Column:
    file = (options.results or FOLDER) / f"{column.name(number)}.json"
    if file.exists():
        print(f"  {file.stem}: taken from {file}", file=sys.stderr, flush=True)
        column.restore(file)
    else:
        _measure(column, FOLDER / file.stem, dump, options)
        column.save(file)
    return column


def _measure(column: Column, directory: Path, dump: Path, options: argparse.Namespace) -> None:
    with open_site(directory, options.servers, column.setup, dump, column.commit) as (site, peaks):
        client = load.Application(
            [(host.address, SENTINEL_PORT) for host in site.hosts],
            load.PERIOD_S,
            machine=site.outside,
            retry_s=0.02,
            keys=column.megabytes * load.KEYS_PER_MB,
            rate=options.rate,
            site=site,
            setup=column.setup,
            sizes={},
        )
        used = int(site.info(site.wait_settled())["used_memory"])
        with Writer(clients=[client]) as writer:
            began = time.monotonic()
            for fault in (one for one in FAULTS if one.__name__ in options.faults):
                column.outcomes[fault] = outcome = _take(fault, site, writer, client)
                print(f"  {directory.name}, {fault.__name__}: {outcome!r}", file=sys.stderr, flush=True)
        writing_s = time.monotonic() - began - sum(one.without_writes_s for one in column.outcomes.values())
        column.sizes = {
            "`used_memory` at the start": used,
            "peak memory of a host": peaks.memory,
            "peak disk of a host": peaks.disk,
        }
        kept = sum(map(client.sizes.get, writer.acknowledged)) - sum(one.lost for one in column.outcomes.values())
        print(f"  {directory.name}: {kept / writing_s:,.0f} writes a second", file=sys.stderr, flush=True)
    for host in site.hosts:
        shutil.rmtree(host.data)


def _take(fault: Fault, site: Generated, writer: Writer, client: load.Application) -> Outcome:
    scene = Scene(site, client.setup, site.wait_settled(), writer)
    time.sleep(3)  # the sentinels need a fresh INFO of each server
    scene.wait_writes()
    first, began = len(writer.writes) - 1, time.monotonic()
    fault(scene)
    master = site.wait_settled()
    settled_s = time.monotonic() - began
    scene.wait_writes()
    writes = writer.writes[first:]
    reads = (word for one in writes for word in ("GET", "u1", one.number))
    bits = site.call(master, SERVER_PORT, "BITFIELD_RO", "written", *reads, user="app")
    kept_at = [began, *(one.at for one, bit in zip(writes, bits, strict=True) if bit and one.at > began)]
    lost = sum(client.sizes[one.number] for one, bit in zip(writes, bits, strict=True) if not bit)
    return Outcome(downtime_s(kept_at, began), lost, settled_s)


def downtime_s(kept_at: Sequence[float], since: float) -> float:
    """The gaps between the writes that survived: the sum of the noticeable ones, or else the longest."""
    gaps = [later - earlier for earlier, later in itertools.pairwise(kept_at) if later > since]
    return max(*gaps, sum(gap for gap in gaps if gap > NOTICED_S))


def _ranges(runs: Sequence[Column]) -> list[str]:
    times = ([one.outcomes[fault].without_writes_s for one in runs] for fault in runs[0].outcomes)
    return [f"{min(its):.1f} to {max(its):.1f}" for its in times]


def _resources(column: Column) -> dict[str, str]:
    rows = {}
    for fault, text, count in (
        (faults.rolling_restart, "one reboot, until the host is in sync", HOSTS),
        (faults.power_failure, "power failure, until all are in sync", 1),
    ):
        if fault in column.outcomes:
            rows[text] = f"{column.outcomes[fault].settled_s / count:.0f} s"
    return rows | {text: f"{count / 1e6:,.0f} MB" for text, count in column.sizes.items()}


def _forbidden_losses(runs: Iterable[Column]) -> Iterator[str]:
    """Every run counts, since a median would hide a rare loss."""
    for column in (one for one in runs if one.setup not in UNSERVED):
        for fault, outcome in column.outcomes.items():
            if outcome.lost and (fault in PLANNED or column.setup == DURABLE):
                yield _finding(column, fault, "writes were lost")


def _slower_than_stock(columns: Sequence[Column]) -> Iterator[str]:
    stock = {one.megabytes: one.outcomes for one in columns if one.setup == STOCK}
    for column in (one for one in columns if one.title == AVAILABLE):
        for fault, other in stock.get(column.megabytes, {}).items():
            if column.outcomes[fault].without_writes_s > other.without_writes_s + TOLERANCE_S:
                yield _finding(column, fault, f"more than {TOLERANCE_S} s slower than {STOCK}")


def _finding(column: Column, fault: Fault, what: str) -> str:
    return f"WRONG: {column.title}, {column.megabytes} MB, {fault.__name__}: {what}"
