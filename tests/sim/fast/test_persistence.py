"""What a simulated server has on disk, and what it reports after a restart."""

from __future__ import annotations

import pytest

from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster
from trio_sentinel.sim.fast.data import Write
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.server import FakeServer


def servers(mode: Persistence, period_ms: int, *, sentinels: int = 1) -> tuple[Cluster, FakeServer, FakeServer]:
    cluster = simple_cluster(1, sentinels=sentinels, replicas=1)
    master, replica = cluster.servers.values()
    for server in (master, replica):
        server.disk.mode, server.disk.period_ms = mode, period_ms
    return cluster, master, replica


def written(master: FakeServer) -> Write:
    write = master.write()
    assert write is not None
    return write


@pytest.mark.parametrize(
    ("mode", "period_ms", "end", "kept"),
    [
        (Persistence.NONE, 0, "shutdown", [False, False]),
        (Persistence.RDB, 3000, "kill", [True, False]),
        (Persistence.RDB, 3000, "shutdown", [True, True]),
        (Persistence.AOF, 1000, "kill", [True, True]),
        (Persistence.AOF, 1000, "power failure", [True, False]),
        (Persistence.AOF, 0, "power failure", [True, True]),
    ],
)
def test_the_file_has_what_was_saved(mode: Persistence, period_ms: int, end: str, kept: list[bool]) -> None:
    cluster, master, _ = servers(mode, period_ms)
    early = written(master)
    cluster.world.run_for(5000)
    writes = early, written(master)
    if end == "shutdown":
        master.shut_down()
    else:
        master.kill(with_host=end == "power failure")
    assert [master.has_on_disk(write) for write in writes] == kept
    master.restart(cluster.new_id())
    assert [master.has(write) for write in writes] == kept


def test_the_key_count_only_shows_whether_there_is_data() -> None:
    _, master, _ = servers(Persistence.RDB, 0)
    assert master.info().keys == 0
    counts = []
    for _ in range(20):
        written(master)
        counts.append(master.info().keys or 0)
    assert min(counts) > 0
    assert counts != sorted(counts)


@pytest.mark.parametrize("sentinels", [0, 1])
def test_hellos_and_pings_move_the_offset_without_a_write(sentinels: int) -> None:
    cluster, _, replica = servers(Persistence.RDB, 0, sentinels=sentinels)
    data = replica.data
    cluster.world.run_for(5000 if sentinels else 12_000)
    assert (replica.info().repl_offset or 0) > 0
    assert replica.data == data


def test_a_loading_master_reports_its_new_id_but_not_its_position() -> None:
    cluster, master, _ = servers(Persistence.RDB, 0, sentinels=0)
    written(master)
    before = master.info()
    master.kill()
    master.restart(cluster.new_id(), loading_ms=60_000)
    cluster.world.run_for(30_000)
    loading = master.info()
    assert (loading.loading, loading.replid2, loading.written_offset) == (True, None, 0)
    cluster.world.run_for(30_000)
    loaded = master.info()
    assert (loaded.replid, loaded.replid2) == (loading.replid, before.replid)
    assert 0 < (loading.keys or 0) < (loaded.keys or 0)
