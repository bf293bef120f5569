"""One run: a deployment, a time with faults, the repair, the recovery, a final failover, and the report."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from string import ascii_lowercase
from typing import TypeAlias

from msgspec.structs import replace

from trio_sentinel.arguments import checked
from trio_sentinel.model.conversion import Seed
from trio_sentinel.model.settings import Balancers, Detect, ExtraSettings, MasterSettings, Relay, Salvage
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.following_client import add_following_client
from trio_sentinel.sim.fast.relay import RelayedWriter
from trio_sentinel.sim.fast.serve import ServedServer
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.properties import durable, loss_reports
from trio_sentinel.sim.search.durability import judge_writes
from trio_sentinel.sim.search.faults.injector import FaultInjector
from trio_sentinel.sim.search.options import OURS, Options, draw
from trio_sentinel.sim.search.recovery import accepts_writes, await_recovery, final_failover, require_no_lost_answers
from trio_sentinel.sim.search.repair import repair_everything
from trio_sentinel.sim.search.report import Report, checking, fill, found, in_words
from trio_sentinel.sim.search.server_setup import set_up_servers
from trio_sentinel.sim.stock.state import Flavour

CLIENTS = "10.9.9"
"""The network of the clients. Its first host has two."""
RELAY = Relay(sentinel_port=29379, ports={"mymaster": 9379})
"""With this table of ``init``, the sentinels monitor the relays."""
WARM_UP_MS = 3000
HELPED_MS = 2000
"""How often a run looks whether all masters are there again."""
SETTLE_MS = 100
"""How long a running sentinel needs to carry out an operator's request."""
ORDERS_MS = 60_000
"""How long a run waits for requests that are still waiting. A stock sentinel does nothing else while it saves, and it
saves after each request."""
Run: TypeAlias = Callable[[Options], Report]
"""`run_options`, or `run_full_options`."""


def build(options: Options) -> Cluster:
    """The running deployment of `options`, without faults."""
    cluster = Cluster(World(options.seed), options.latency_ms)
    populate(cluster, options)
    return cluster


def populate(cluster: Cluster, options: Options) -> None:
    """Start the deployment of `options`."""
    add_sentinels(cluster, options, add_servers(cluster, options))
    set_up_servers(cluster, options)
    cluster.add_meter()
    if options.write_ms:
        for n, name in enumerate(cluster.settings):
            cluster.add_writer(name, options.write_ms, f"{CLIENTS}.{n + 1}")


def add_servers(cluster: Cluster, options: Options) -> dict[str, Address]:
    """Configure the cluster, and start its servers. Returns the masters by name."""
    cluster.pings_a_second, cluster.many_masters = options.pings_a_second, options.many_masters
    crash_after, host_after = options.crash_after_ms / 1000 or None, options.host_after_ms / 1000 or None
    detect = Detect(crash_after=crash_after, host_after=host_after, wait_for_fence=options.waits_for_fence)
    if detect != Detect():
        cluster.extras = ExtraSettings(detect=detect)
    if options.relayed:
        cluster.writer_class = RelayedWriter
    if options.notice_ms:
        cluster.extras = replace(cluster.extras, balancers=Balancers(notice=options.notice_ms / 1000))
    if options.profile == "defaults":
        cluster.extras = replace(cluster.extras, relay=RELAY)
    if options.durable:
        cluster.extras = replace(cluster.extras, durable={"*": options.durable})
    cluster.network.proven = options.proven
    if options.serve:
        cluster.server_class = ServedServer
    if options.is_recommended:
        cluster.is_recommended = True
        cluster.extras = replace(cluster.extras, salvage=Salvage(dir="salvage"))
    masters: dict[str, Address] = {}
    for n in range(options.masters):
        name = "mymaster" if n == 0 else f"master{n + 1}"
        hosts = [server_host(options, n, k + 1) for k in range(1 + options.replicas)]
        if options.named:
            for k, host in enumerate(hosts):
                cluster.network.names.add(host, server_ip(n, k + 1))
        first = cluster.add_server(hosts[0], master_name=name)
        masters[name] = first.address
        replicas = [cluster.add_server(host, first.address, master_name=name) for host in hosts[1:]]
        for replica in replicas[:1]:
            replica.announced = not options.unannounced
    return masters


def add_sentinels(cluster: Cluster, options: Options, masters: dict[str, Address]) -> None:
    """Start the sentinels, which monitor `masters`."""
    settings = MasterSettings(
        quorum=options.quorum,
        down_after_ms=options.down_after_ms,
        failover_timeout_ms=options.failover_timeout_ms,
        parallel_syncs=options.parallel_syncs,
    )
    for n in range(options.sentinels):
        kind = options.members[n] if n < len(options.members) else OURS
        stock = None if kind == OURS else Flavour(kind)
        sentinel = cluster.add_sentinel(sentinel_host(options, n + 1), masters, settings, stock=stock)
        sentinel.save_ms = options.save_ms
        sentinel.clock_ppm = options.clock_ppm[n] if n < len(options.clock_ppm) else 0


def server_ip(group: int, number: int) -> str:
    """The numeric address of a server: of the first master (group 0) the first server (1) is the master itself."""
    return f"10.{group}.0.{number}"


def server_host(options: Options, group: int, number: int) -> str:
    """The host that sentinels and clients use for that server: a name in a run with host names."""
    return f"db{number}.{ascii_lowercase[group]}.example" if options.named else server_ip(group, number)


def sentinel_host(options: Options, number: int) -> str:
    """The host of a sentinel. The first has the number 1."""
    return server_ip(0, number) if options.is_recommended or options.shares_hosts else f"10.9.1.{number}"


@checked
def run(seed: Seed) -> Report:
    """Run a seed in the fast simulation."""
    return run_options(draw(seed))


@checked
def run_options(options: Options) -> Report:
    """Run one deployment through faults, repair and a final failover. Any exception is a finding."""
    report = Report(options=options)
    cluster = Cluster(World(options.seed), options.latency_ms)
    try:
        with checking(report, cluster):
            populate(cluster, options)
            add_following_client(cluster, "mymaster", options.seed, f"{CLIENTS}.1")
            for length_ms in play(cluster, options, report):
                cluster.world.run_for(length_ms)
    except Exception as error:  # a run is made to find errors of any kind
        found(error, report, cluster)
    fill(report, cluster)
    return report


def run_catching(run: Run, options: Options) -> Report:
    """The report of `run`. An error that `run` raises is a finding, too; its report has no events."""
    try:
        return run(options)
    except Exception as error:  # one seed must not end the search, and the report must name it
        return Report(options=options, broken=in_words(error), cut_short=True)


def play(cluster: Cluster, options: Options, report: Report, *, settle_ms: int = SETTLE_MS) -> Iterator[int]:
    """The phases of a run. Yields how many ms of virtual time the caller must let pass before the next step. A running
    sentinel needs `settle_ms` to carry out an operator's request. Raises what it finds."""
    yield WARM_UP_MS
    if options.durable:
        yield WARM_UP_MS  # the sentinels set the fence when they know each other
    durable.begin(cluster)
    cluster.checker.deadlines.begin()
    cluster.checker.availability.begin()
    FaultInjector(cluster, options).begin()
    yield options.faults_ms
    yield from _help_itself(cluster, options)
    repair_everything(cluster, options)
    yield from _carry_out_orders(cluster, options, settle_ms)
    report.recovery_ms = yield from await_recovery(cluster, options)
    for sentinel in cluster.each_up():
        require_no_lost_answers(sentinel)
    judge_writes(cluster, recovered=report.recovery_ms is not None)
    if report.recovery_ms is not None:
        report.final_failover_ms = yield from final_failover(cluster, options)
        if report.final_failover_ms is not None:
            judge_writes(cluster, recovered=True)
        loss_reports.end(cluster)
    for sentinel in cluster.each_up():
        sentinel.checker.ended(sentinel)


def _help_itself(cluster: Cluster, options: Options) -> Iterator[int]:
    """Wait until every master that could be replaced is replaced. Property 35 ends a run in which that takes too
    long."""
    late_ms = cluster.world.now_ms + options.quiet_ms
    while cluster.world.now_ms < late_ms:
        yield min(HELPED_MS, options.quiet_ms)
        if accepts_writes(cluster) if options.is_recommended else not cluster.checker.availability.gaps:
            return


def _carry_out_orders(cluster: Cluster, options: Options, settle_ms: int) -> Iterator[int]:
    """Wait until the requests of operators from before the repair are carried out, also by processes that were frozen
    then. Then repair their results, too."""
    late_ms = cluster.world.now_ms + ORDERS_MS
    yield settle_ms
    while any(sentinel.answers for sentinel in cluster.each_up()) and cluster.world.now_ms < late_ms:
        yield settle_ms
    repair_everything(cluster, options)
    yield settle_ms
