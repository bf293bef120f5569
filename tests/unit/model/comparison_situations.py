"""Replicas that differ from their master, and what the operator reads then (``test_reasons.py``)."""

from __future__ import annotations

from collections.abc import Callable

from tests.unit.model.given import MASTER, NAME, R1, R2, Given, given, master_info, replica_info
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.values import Address, ServerLink
from trio_sentinel.wire.server_users import read_users

# ruff: noqa: ISC004
REPLID = "1" * 40


def info_text(version: str = "redis 7.0.15", modules: str = "", **fields: object) -> bytes:
    """The parts of INFO that are compared. `modules` are like ``json:2 search:1``."""
    product, number = version.split()
    usual = {
        "connected_clients": 50,
        "maxclients": 10_000,
        "used_memory": 20_000_000,
        "maxmemory": 0,
        "maxmemory_policy": "noeviction",
        "aof_enabled": 0,
    }
    lines = ["# Server", *(["redis_version:7.2.4"] if product != "redis" else []), f"{product}_version:{number}"]
    lines += [f"{name}:{value}" for name, value in (usual | fields).items()]
    lines += ["", "# Modules", *(f"module:name={one.replace(':', ',ver=')},api=1" for one in modules.split()), "", ""]
    return "\r\n".join(lines).encode()


def differing(texts: dict[Address, bytes]) -> Given:
    """A master with two equally complete replicas, of which R1 would be chosen. Peers will vote."""
    kit = given(lag_bytes=0)
    for script in kit.peers.values():
        script.votes = True
    for address in (MASTER, R1, R2):
        kit.servers[address].text = texts.get(address, info_text())
    kit.wait(11_000)
    return kit


def with_users(master: list[bytes] | None, replica: list[bytes]) -> Given:
    kit = differing({})
    kit.hear(i.UsersHeard(ServerLink(NAME, MASTER), None if master is None else read_users(master)))
    kit.hear(i.UsersHeard(ServerLink(NAME, R1), read_users(replica)))
    return kit


def lagging() -> Given:
    kit = differing({})
    kit.servers[MASTER].info = master_info(replid=REPLID, written_offset=12_001_000)
    kit.servers[R1].info = replica_info(replid=REPLID)
    kit.wait(21_000)
    return kit


def resyncing() -> Given:
    kit = differing({})
    kit.info(R1, replica_info(master_link_up=False))
    for count in (2, 5, 9):
        kit.info(MASTER, master_info(full_syncs=count))
    return kit


def older() -> Given:
    return differing(dict.fromkeys((MASTER, R2), info_text("valkey 8.1.0")) | {R1: info_text("valkey 8.0.3")})


SITUATIONS: dict[Code, tuple[str, Callable[[], Given]]] = {
    Code.OLDER_VERSION: (
        f"{R1}: Its version is incompatible: Valkey 8.0.3 drops the commands of Valkey 8.1.0 that it does not know",
        older,
    ),
    Code.UNSAFE_REPLICA: (f"{R1}: It could lose data as the master, and the chosen one would not", older),
    Code.NEWER_VERSION: (
        f"{R1}: It runs a newer version (Valkey 9.1.2): if it is promoted, servers with Redis 7.0.15 cannot replicate "
        "it",
        lambda: differing({R1: info_text("valkey 9.1.2")}),
    ),
    Code.MISSING_MODULE: (
        f"{R1}: It lacks modules of the master (json): it drops their commands, and cannot load their data",
        lambda: differing({MASTER: info_text(modules="json:2 lua:1")}),
    ),
    Code.DROPPED_WRITES: (
        f"{R1}: It lacks writes: replicated commands have failed there (unexpected_error_replies is 2)",
        lambda: differing({R1: info_text(unexpected_error_replies=2)}),
    ),
    Code.WOULD_EVICT: (
        f"{R1}: Its maxmemory is too low: with a limit of 8.0 MB and 20 MB in use, it would evict keys as the master "
        "(allkeys-lru)",
        lambda: differing({R1: info_text(maxmemory=8_000_000, maxmemory_policy="allkeys-lru")}),
    ),
    Code.LOW_MAXCLIENTS: (
        f"{R1}: Its maxclients is too low: the limit is 40, and the master has 50 clients",
        lambda: differing({R1: info_text(maxclients=40)}),
    ),
    Code.MISSING_USER: (
        f"{R1}: It lacks ACL users of the master: app",
        lambda: with_users([b"user app on #a1 ~* +@all"], [b"user app off #a1 ~* +@all"]),
    ),
    Code.OTHER_SETTING: (
        f"{R1}: Its appendonly setting is no, and the master's is yes",
        lambda: differing({MASTER: info_text(aof_enabled=1)}),
    ),
    Code.LAGGING: (
        f"{R1}: It is 12 MB behind the master: a failover would lose these writes, and a switchover has to wait for "
        "them",
        lagging,
    ),
    Code.RESYNC_LOOP: (
        "master: The master has begun 7 full resynchronisations in the last 5 min, and a replica still has no link",
        resyncing,
    ),
    Code.NOT_COMPARED: (
        "master: ACL users are not compared: the user default may not run ACL LIST",
        lambda: with_users(None, []),
    ),
}
