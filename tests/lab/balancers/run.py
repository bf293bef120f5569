"""Clients without Sentinel support behind HAProxy: redis-cli and GLIDE (pip install valkey-glide).

Measures the time from a switchover or a crash to the first write on the new master, with trio-sentinel and its HAProxy
file, and with Valkey Sentinel and the usual recipe. Then it partitions the master together with a proxy, and counts the
writes that reach it after its successor was promoted. With keepalived installed, it also tests the floating address.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Final, TypeAlias

import redis

from tests.lab.balancers.proxies import CLIENTS, HAPROXY, Balancers, Client
from tests.lab.harness.lab import MASTER
from tests.lab.harness.machines import SERVER_PORT, Machine, cut_links, open_machines, restore_links
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.waiting import Wrong, wait_until

TARGETS_MS: Final = {"switchover": 100, "crash": 500}
STOCK_ROUNDS: Final = 5
"""Stock mostly waits, so several deployments run in parallel, and each plays this many rounds."""
FLOATING: Final = "10.0.0.100"
KEEPALIVED: Final = shutil.which("keepalived", path="/usr/sbin:/usr/local/sbin:/usr/bin")
Results: TypeAlias = dict[tuple[bool, str, str], list[float]]
"""Whether it is ours, the event, and the client -> the result of each round."""


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=20, help="switchovers and crashes (default: 20)")
    parser.add_argument("--partitions", type=int, default=3, help="default: 3")
    parser.add_argument("--no-stock", action="store_true", help="leave out Valkey Sentinel")


def missing() -> str | None:
    if HAPROXY is None or shutil.which("redis-cli") is None or find_spec("glide") is None:
        return "This needs: apt-get install haproxy redis-tools; pip install valkey-glide"
    return None


def prepare(_: argparse.Namespace) -> str | None:
    return missing()


def run(options: argparse.Namespace) -> int:
    events = {"switchover": options.rounds, "crash": options.rounds, "partition": options.partitions}
    plans = [(True, events)]
    for event, count in {} if options.no_stock else events.items():
        plans += [(False, {event: min(STOCK_ROUNDS, count - done)}) for done in range(0, count, STOCK_ROUNDS)]
    results: Results = defaultdict(list)
    with open_machines(options.directory, [f"{n}{one}" for n in range(len(plans)) for one in "abcpq"]) as machines:
        deployments = [
            Balancers(machines[5 * n : 5 * n + 3], machines[5 * n + 3 : 5 * n + 4 + ours], ours)
            for n, (ours, _) in enumerate(plans)
        ]

        def follow(balancers: Balancers, counts: Mapping[str, int]) -> None:
            balancers.start(options.servers)
            for event, count in counts.items():
                began_s = time.monotonic()
                played = repeat(balancers, event, count)
                for kind, values in played.items():
                    results[balancers.ours, event, kind] += values
                side = "trio-sentinel" if balancers.ours else "stock"
                print(
                    f"{side}: {len(played[CLIENTS[0]])} x {event} took {time.monotonic() - began_s:.0f} s", flush=True
                )

        follow(deployments[0], events)  # alone, because its times are short
        print(idle_cost(deployments[0]))
        print(floating_address(deployments[0]), flush=True)
        with ThreadPoolExecutor(len(plans)) as pool:
            list(pool.map(follow, deployments[1:], [counts for _, counts in plans[1:]]))
    return report(results)


def repeat(balancers: Balancers, event: str, count: int) -> dict[str, list[float]]:
    play: Callable[[Balancers, Mapping[str, Client]], dict[str, float]]
    play = {"switchover": switchover, "crash": crash, "partition": partition}[event]
    clients = balancers.clients_on(balancers.proxies[0])
    rounds: list[dict[str, float]] = []
    try:
        while len(rounds) < count:
            rounds.append(play(balancers, clients))
    except Wrong as error:
        if balancers.ours:
            raise
        print(f"stock did not recover; {len(rounds)} of {count} x {event} are counted: {error}", flush=True)
    for client in clients.values():
        client.child.kill()
    return {kind: [one[kind] for one in rounds] for kind in CLIENTS}


def ready(balancers: Balancers, clients: Mapping[str, Client]) -> Machine:
    """The master's host, once all is healthy and the clients write there."""
    master = balancers.settle()
    since_s, run_id = time.monotonic(), master.server.run_id
    for client in clients.values():
        wait_until(lambda one=client: run_id in dict(one.writes_since(since_s)).values(), "it writes", pause=0.05)
    return master


def resumed_ms(clients: Mapping[str, Client], since_s: float, old_id: str) -> dict[str, float]:
    """The time until the first write of each client on another server."""

    def first(client: Client) -> float | None:
        return next((at_s for at_s, run_id in client.writes_since(since_s) if run_id != old_id), None)

    time.sleep(0.5)  # leaves the CPU to what is measured
    return {
        kind: 1000 * (wait_until(lambda one=client: first(one), f"{kind} writes again", pause=0.1) - since_s)
        for kind, client in clients.items()
    }


def switchover(balancers: Balancers, clients: Mapping[str, Client]) -> dict[str, float]:
    """Each sentinel takes the command in turn, not only the one that answers HAProxy."""
    old = ready(balancers, clients)
    old_id, words = old.server.run_id, ("SWITCHOVER" if balancers.ours else "FAILOVER", MASTER)
    sentinel = balancers.hosts[int(old.sentinel.master(MASTER)["config-epoch"]) % 3].sentinel

    def command() -> float:
        since_s = time.monotonic()
        with suppress(redis.TimeoutError):  # the reply comes at the end, and a slow round counts like any other
            sentinel.ask("SENTINEL", *words)
        return since_s

    since_s = wait_until(command, "the last switchover is long enough ago", pause=0.2, errors=(redis.ResponseError,))
    return resumed_ms(clients, since_s, old_id)


def crash(balancers: Balancers, clients: Mapping[str, Client]) -> dict[str, float]:
    old = ready(balancers, clients)
    old_id, since_s = old.server.run_id, time.monotonic()
    old.server.kill()
    took = resumed_ms(clients, since_s, old_id)
    new = next(host for host in balancers.hosts if host is not old and host.server.role == "master")
    old.server.spawn("--replicaof", new.address, str(SERVER_PORT))
    return took


def partition(balancers: Balancers, clients: Mapping[str, Client]) -> dict[str, float]:
    """How many writes the old master acknowledges from the promotion until it is a replica."""
    old = ready(balancers, clients)
    old_id, minority = old.server.run_id, [old, balancers.proxies[0]]
    machines = [*balancers.hosts, *balancers.proxies]
    cut_links(minority, machines)
    deposed_s = time.monotonic()

    def is_replaced() -> bool:
        nonlocal deposed_s
        asked_s = time.monotonic()
        replaced = any(host.server.role == "master" for host in balancers.hosts if host is not old)
        deposed_s = deposed_s if replaced else asked_s
        return replaced

    wait_until(is_replaced, "the majority promotes a replica", pause=0.02)
    time.sleep(3)
    if old.server.role != "master":
        raise Wrong("the partition leaks: the old master has heard of the failover")
    restore_links(minority, machines)
    ready(balancers, clients)
    return {kind: sum(by == old_id for _, by in one.writes_since(deposed_s)) for kind, one in clients.items()}


def idle_cost(balancers: Balancers) -> str:
    """The first sentinel answers all role checks, the last one only those of its own health."""

    def used_s() -> list[float]:
        stats = [Path(f"/proc/{host.sentinel.pid}/stat").read_text().rpartition(")")[2] for host in balancers.hosts]
        return [sum(map(int, one.split()[11:13])) / os.sysconf("SC_CLK_TCK") for one in stats]

    before = used_s()
    time.sleep(10)
    shares = ", ".join(f"{10 * (end - start):.1f} %" for start, end in zip(before, used_s(), strict=True))
    return f"CPU of the idle sentinels with {len(balancers.proxies)} proxies: {shares} of a core"


def floating_address(balancers: Balancers) -> str:
    """Run keepalived.conf as it is. The address leaves a proxy that is partitioned, and one whose HAProxy has died."""
    if KEEPALIVED is None:
        return "left out: the floating address (apt-get install keepalived)"
    conf, client = REPOSITORY / "docs" / "deploy" / "keepalived.conf", balancers.hosts[0]
    for proxy in balancers.proxies:
        pids = [f"--{option}={proxy.directory / option}" for option in ("pid", "vrrp_pid")]
        proxy.run("keepalived", KEEPALIVED, "--dont-fork", "--log-console", "--vrrp", f"--use-file={conf}", *pids)

    def holders() -> list[Machine]:
        return [proxy for proxy in balancers.proxies if proxy.has_address(FLOATING)]

    def writes_through(proxy: Machine) -> bool:
        with suppress(OSError):
            return holders() == [proxy] and client.ask(FLOATING, SERVER_PORT, "SET", "floating", "1") == "OK"
        return False

    wait_until(lambda: any(map(writes_through, balancers.proxies)), "one proxy has the address", pause=0.1)
    (first,) = holders()
    (second,) = set(balancers.proxies) - {first}
    since_s = time.monotonic()
    for host in balancers.hosts:  # the other proxy still hears its VRRP messages
        first.block(host)
    wait_until(lambda: writes_through(second), "the address leaves the partitioned proxy", pause=0.1)
    partitioned_s = time.monotonic() - since_s
    for host in balancers.hosts:
        first.unblock(host)
    time.sleep(6)
    if holders() != [second]:
        raise Wrong("the address has moved back, which disconnects the clients again")
    since_s = time.monotonic()
    balancers.haproxies[second].kill()
    wait_until(lambda: writes_through(first), "the address leaves the dead proxy", pause=0.1)
    killed_s = time.monotonic() - since_s
    return f"keepalived moved the address {partitioned_s:.1f} s after a partition, {killed_s:.1f} s after HAProxy died"


def report(results: Results) -> int:
    """Print the table; 1 if a target is missed."""
    print("| event, client | trio-sentinel | Redis Sentinel |\n|---|---|---|")
    missed = []
    for (_, event, kind), values in [one for one in results.items() if one[0][0] and one[1]]:
        sides = [values, results.get((False, event, kind))]
        if event == "partition":
            about, cells = (
                "writes to the deposed master",
                [f"{sum(one):,.0f} in {len(one)} runs" if one else "" for one in sides],
            )
            is_met = not any(values)
        else:
            about = "median; worst, in ms"
            cells = [f"{statistics.median(one):,.0f}; {max(one):,.0f} of {len(one)}" if one else "" for one in sides]
            is_met = statistics.median(values) <= TARGETS_MS[event]
        print(f"| {event}, {kind}: {about} | {cells[0]} | {cells[1]} |")
        missed += [] if is_met else [f"{event} with {kind}"]
    print(f"verdict: missed the target for {', '.join(missed)}" if missed else "verdict: all targets are met")
    return int(bool(missed))
