"""``python -m tests.tools.bench.together [--masters 1,10,100] [--mixed]``: the CPU and memory of sentinels while
nothing fails, all programs at the same time.

So they can be compared on a machine that other programs use, too. Three sentinels of each program watch masters with a
replica each, or with `--replicas`, and no client is there. With `--mixed`, one sentinel of each program has two stock
peers, and a client that asks it for the address of a master 100 times a second. With `--scrape`, only the
first sentinel counts, and its /metrics are fetched every ten seconds; that needs sides with an HTTP port.
"""

from __future__ import annotations

import argparse
import random
import statistics
import time
import urllib.request
from collections.abc import Sequence
from contextlib import ExitStack, closing

from attrs import Factory, define

from tests.lab.harness.processes import Child
from tests.tools.bench.fleet import farm, three_sentinels
from tests.tools.bench.harness import LOOPBACK, Conn, Side, compile_all, connect_when_up, cpu_s, rss_kib, sandbox, sides

SETTLE_S = 20.0
"""The first save, and the first INFO of everybody."""
PERIOD_S = 10.0
"""In this time every server is asked for INFO once."""
REQUESTS_PER_S = 100
STOCK = "valkey"
"""The side that the others are compared with."""


@define
class Measurement:
    """The measured sentinels of one program and size."""

    masters: int
    sentinels: list[Child]
    client: Conn | None = None
    metrics_url: str = ""
    cpu: list[float] = Factory(list)
    """Of one sentinel in each period, in percent of a core."""
    rss_mib: float = 0.0
    is_overloaded: bool = False

    def cpu_s(self) -> float:
        """Of one sentinel since its start."""
        return statistics.mean(cpu_s(child.pid) for child in self.sentinels)


def deploy(
    running: ExitStack, side: Side, masters: int, replicas: int, peers: Side | None, *, scrape: bool = False
) -> Measurement:
    """Start servers and sentinels that end with `running`. With `peers`, only the first sentinel is of `side`."""
    here = running.enter_context(sandbox())
    fakes = running.enter_context(farm(here, masters, replicas))
    if scrape:
        listen = f"{LOOPBACK}:{here.ports.claim()}"
        first, *_ = three_sentinels(here, side, masters, fakes.port, peers, f'[http]\nlisten = "{listen}"\n').values()
        return Measurement(masters, [first], metrics_url=f"http://{listen}/metrics")
    children = three_sentinels(here, side, masters, fakes.port, peers)
    if peers is None:
        return Measurement(masters, list(children.values()))
    port, child = next(iter(children.items()))
    client = running.enter_context(closing(connect_when_up(port)))
    client.sock.settimeout(60.0)
    return Measurement(masters, [child], client)


def run_clients(deployments: Sequence[Measurement], seconds: float) -> None:
    """All clients ask at the same moments, so each sentinel gets the same number of requests."""
    clients = [(one.client, one.masters) for one in deployments if one.client is not None]
    due_s = time.monotonic()
    end_s = due_s + seconds
    while time.monotonic() < end_s:
        for client, masters in clients:
            client.send("SENTINEL", "GET-MASTER-ADDR-BY-NAME", f"m{random.randrange(masters)}")
        for client, _ in clients:
            assert isinstance(client.read(), list)
        due_s += 1 / REQUESTS_PER_S if clients else seconds
        time.sleep(max(0, due_s - time.monotonic()))


def measure(running: dict[tuple[int, str], Measurement], periods: int) -> None:
    """Fill in the figures of deployments that run at the same time."""
    deployments = list(running.values())
    run_clients(deployments, SETTLE_S)
    for _ in range(periods):
        before, began_s = [one.cpu_s() for one in deployments], time.monotonic()
        for url in filter(None, (one.metrics_url for one in deployments)):
            with urllib.request.urlopen(url, timeout=60) as page:
                page.read()
        run_clients(deployments, max(1.0, began_s + PERIOD_S - time.monotonic()))
        took_s = time.monotonic() - began_s
        for one, used_s in zip(deployments, before, strict=True):
            one.cpu.append(100 * (one.cpu_s() - used_s) / took_s)
    for (masters, name), one in running.items():
        one.rss_mib = statistics.mean(rss_kib(child.pid) for child in one.sentinels) / 1024
        one.is_overloaded = any("+sdown" in child.output() for child in one.sentinels)
        if one.is_overloaded:
            print(f"Overload: {name} with {masters:,} masters marked an instance as down. Its figures are invalid.")


def print_table(found: dict[tuple[int, str], Measurement]) -> None:
    """Medians, and their ratios to stock."""
    print("| masters | program | CPU, % of a core | to stock | RSS, MiB | to stock |\n" + "|---" * 6 + "|")
    for (masters, name), one in found.items():
        cpu, cpu_ratio, rss_ratio = statistics.median(one.cpu), "", ""
        if (stock := found.get((masters, STOCK))) is not None:
            cpu_ratio, rss_ratio = f"{cpu / statistics.median(stock.cpu):.2f}", f"{one.rss_mib / stock.rss_mib:.2f}"
        print(f"| {masters:,} | {name} | {cpu:.2f} | {cpu_ratio} | {one.rss_mib:.0f} | {rss_ratio} |")


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--masters", default="1,10,100")
    parser.add_argument("--replicas", type=int, default=1, help="of each master")
    parser.add_argument("--mixed", action="store_true", help="with two stock peers and a client")
    parser.add_argument("--scrape", action="store_true", help="with a monitoring system that fetches /metrics")
    parser.add_argument("--in-turn", action="store_true", help="one deployment at a time, if there are too few cores")
    parser.add_argument("--periods", type=int, default=6, help=f"of {PERIOD_S:.0f} s")
    parser.add_argument("--side", action="append", default=[], help="one more: 'name=command with {conf}'")
    parser.add_argument("--without", nargs="+", default=[], help="leave these sides out")
    words = parser.parse_args()
    peers = next(side for side in sides([], []) if side.name == STOCK) if words.mixed else None
    compile_all()
    cases = [(int(masters), side) for masters in words.masters.split(",") for side in sides(words.side, words.without)]
    found: dict[tuple[int, str], Measurement] = {}
    for group in [[case] for case in cases] if words.in_turn else [cases]:
        with ExitStack() as running:
            started = {
                (size, side.name): deploy(running, side, size, words.replicas, peers, scrape=words.scrape)
                for size, side in group
            }
            measure(started, words.periods)
        found |= started
    print_table(found)


if __name__ == "__main__":
    main()
