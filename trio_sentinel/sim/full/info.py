"""The text of INFO of a Redis server, with the fields that a sentinel and its operator need."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.values import InfoReading, Role
from trio_sentinel.sim.fast.limits import info_lines
from trio_sentinel.sim.fast.server import FakeServer

NO_REPLID: Final = "0" * 40


def info_text(server: FakeServer) -> bytes:
    """The reply of `server` to INFO without arguments."""
    reading = server.info()
    offset = server.shown().offset if reading.written_offset is None else reading.written_offset
    backlog = server.stream.has_backlog if server.load is None else server.master is None
    limits = info_lines(server) if server.limits.are_reported else {}
    lines = [
        "# Server",
        "redis_version:{}.{}.15".format(*server.release),
        "redis_mode:standalone",
        "os:Linux",
        f"run_id:{reading.run_id}",
        f"tcp_port:{server.address.port}",
        f"server_time_usec:{(reading.started_at_s or 0) + (reading.uptime_ms or 0) // 1000}000000",
        f"uptime_in_seconds:{(reading.uptime_ms or 0) // 1000}",
        "",
        "# Clients",
        *limits.get("Clients", ["connected_clients:1"]),
        "blocked_clients:0",
        "",
        *(["# Memory", *limits["Memory"], ""] if limits else []),
        "# Persistence",
        f"loading:{int(bool(reading.loading))}",
        *map(
            "{}:{}".format, ("rdb_last_save_time", "rdb_changes_since_last_save"), reading.changes or (), strict=False
        ),
        *([] if reading.loading_left_ms is None else [f"loading_eta_seconds:{reading.loading_left_ms // 1000}"]),
        f"rdb_saves:{int(server.has_dumped)}",
        f"rdb_last_load_keys_loaded:{reading.loaded_keys or 0}",
        f"rdb_last_load_keys_expired:{server.expired_at_load}",
        *(["aof_rewrite_in_progress:1"] if reading.aof_rewriting else []),
        *([] if reading.aof_bytes is None else [f"aof_current_size:{reading.aof_bytes}"]),
        *([] if reading.aof_bytes is None else [f"aof_base_size:{reading.aof_base_bytes}"]),
        "",
        "# Stats",
        *limits.get("Stats", []),
        *([] if reading.full_syncs is None else [f"sync_full:{reading.full_syncs}"]),
        f"sync_partial_ok:{(reading.syncs or 0) - (reading.full_syncs or 0)}",
        f"expired_keys:{server.expired_keys}",
        "",
        "# Replication",
        *_replication(reading, offset, syncing=server.syncing),
        *_history(reading, offset),
        f"repl_backlog_active:{int(backlog)}",
        f"repl_backlog_size:{reading.backlog_bytes}",
        f"repl_backlog_first_byte_offset:{0 if reading.backlog_from is None else reading.backlog_from + 1}",
        "",
        "# CPU",
        "used_cpu_sys:0.000000",
        "",
        *([] if server.old else ["# Errorstats", *limits.get("Errorstats", []), ""]),
        "# Keyspace",
        *([f"db0:keys={reading.keys},expires={reading.expiring_keys},avg_ttl=0"] if reading.keys else []),
    ]
    return "".join(f"{line}\r\n" for line in lines).encode()


def _replication(reading: InfoReading, offset: int, *, syncing: bool) -> Iterator[str]:
    if reading.role is Role.REPLICA:
        yield from _of_replica(reading, syncing=syncing)
    else:
        yield "role:master"
    yield f"connected_slaves:{len(reading.replicas)}"
    acknowledged = offset if reading.acknowledged_offset is None else reading.acknowledged_offset
    for number, (replica, ago_ms) in enumerate(zip(reading.replicas, reading.heard_ago_ms, strict=True)):
        address = f"ip={replica.host},port={replica.port}"
        state = "wait_bgsave,offset=0" if replica in reading.unsynced else f"online,offset={acknowledged}"
        yield f"slave{number}:{address},state={state},lag={ago_ms // 1000}"
    if reading.good_replicas is not None:
        yield f"min_slaves_good_slaves:{reading.good_replicas}"
    if reading.failover_state is not None:  # servers before Redis 6.2 have no such line
        yield f"master_failover_state:{reading.failover_state}"


def _history(reading: InfoReading, offset: int) -> Iterator[str]:
    yield f"master_replid:{reading.replid}"
    yield f"master_replid2:{reading.replid2 or NO_REPLID}"
    yield f"master_repl_offset:{offset}"
    yield f"second_repl_offset:{reading.replid2_until}"


def _of_replica(reading: InfoReading, *, syncing: bool) -> Iterator[str]:
    up = bool(reading.master_link_up)
    yield "role:slave"
    yield f"master_host:{reading.master_host}"
    yield f"master_port:{reading.master_port}"
    yield f"master_link_status:{'up' if up else 'down'}"
    yield f"master_last_io_seconds_ago:{reading.master_silent_ms // 1000 if up else -1}"
    yield f"master_sync_in_progress:{int(syncing)}"
    yield f"slave_read_repl_offset:{reading.repl_offset}"
    yield f"slave_repl_offset:{reading.repl_offset}"
    if not up:
        yield f"master_link_down_since_seconds:{reading.master_link_down_ms // 1000}"
    yield f"slave_priority:{reading.priority}"
    yield "slave_read_only:1"
    yield f"replica_announced:{int(bool(reading.announced))}"
