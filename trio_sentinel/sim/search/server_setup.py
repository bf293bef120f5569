"""Applies the options of a run to its servers."""

from __future__ import annotations

from itertools import cycle

from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.serve import ServedServer
from trio_sentinel.sim.search.faults.outsiders import begin_migration
from trio_sentinel.sim.search.options import Options


def set_up_servers(cluster: Cluster, options: Options) -> None:
    """Configure all servers, before any time has passed."""
    for server, mode in zip(cluster.servers.values(), cycle(options.persistence)):
        if isinstance(server, ServedServer):
            server.cluster = cluster
        server.hardware = options.hardware
        server.repl_timeout_ms = options.repl_timeout_ms
        server.old, server.valkey = options.old_servers, options.valkey and not options.old_servers
        server.resync_ms, server.sync_delay_ms = options.resync_ms, options.sync_delay_ms
        server.backlog_writes, server.backlog_ttl_ms = options.backlog_writes, options.backlog_ttl_ms
        server.key_range, server.wait_replicas = options.keys, max(1, options.durable)
        server.disk.mode, server.disk.period_ms = Persistence(mode), options.dump_ms
        if server.disk.mode is not Persistence.NONE:
            server.save()
    if options.cutover_ms:
        begin_migration(cluster, next(iter(cluster.servers.values())), options.cutover_ms)
