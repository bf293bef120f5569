"""The server with the data ends up as the master, and an operator can still restore a backup or migrate."""

from __future__ import annotations

import os

import pytest

from tests.lab.harness.lab import MASTER, DataServer, Flavour, Kind, Lab, Monitor
from tests.lab.harness.sentinels import Sentinel
from tests.lab.harness.servers import DEFAULT, FLAVOURS
from tests.real.test_replica_choice import fall_behind

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.ours_only, pytest.mark.long]

OURS = [Kind.OURS] * 3
NO_FAILOVER_MS = 600_000
"""With this down-after-milliseconds, only the data of a restarted master can be the reason for a failover."""


def write(lab: Lab, master: DataServer, replicas: list[DataServer], value: str) -> None:
    """The key count stays the same. The value is long enough to outweigh the hellos of a slow machine."""
    master.ask("MSET", "value", value, "padding", "x" * 100_000)
    lab.wait_until(lambda: all(one.ask("GET", "value") == value for one in replicas), f"the replicas have {value}")


def configure(server: DataServer, *lines: str) -> None:
    """For its next start."""
    with server.conf_path.open("a") as file:
        print(*lines, sep="\n", file=file)


def with_older_dump(lab: Lab, flavour: Flavour) -> tuple[list[DataServer], list[Sentinel]]:
    master, *replicas = servers = list(lab.trio_of_servers(flavour))
    sentinels = lab.quorum(OURS, Monitor(master.port, down_after_ms=NO_FAILOVER_MS))
    write(lab, master, replicas, "old")
    master.ask("SAVE")
    write(lab, master, replicas, "new")
    return servers, sentinels


def wait_replaced(lab: Lab, sentinels: list[Sentinel], master: DataServer) -> None:
    lab.wait_until(lambda: all(one.address() != master.address for one in sentinels), "the master is replaced")


def assert_replaced_after_start(lab: Lab, sentinels: list[Sentinel], servers: list[DataServer]) -> None:
    """The first server is the stopped master, whose file lacks the new value."""
    master = servers[0]
    lab.start(master)
    wait_replaced(lab, sentinels, master)
    lab.wait_agreement(sentinels, servers)
    assert [one.ask("GET", "value") for one in servers] == ["new"] * 3


@pytest.mark.parametrize("flavour", FLAVOURS)
def test_a_master_that_restarts_with_an_older_dump_is_replaced(lab: Lab, flavour: Flavour) -> None:
    flavour.needs_redis_7("a master ignores the position in its dump")
    servers, sentinels = with_older_dump(lab, flavour)
    master = servers[0]
    configure(master, "repl-diskless-sync-delay 600")
    master.kill()
    assert_replaced_after_start(lab, sentinels, servers)


@pytest.mark.parametrize("appendonly", ["no", "yes"])
def test_restarted_sentinels_replace_a_master_that_lost_its_files_and_has_written(lab: Lab, appendonly: str) -> None:
    master, *replicas = servers = list(lab.trio_of_servers(DEFAULT))
    sentinels = lab.quorum(OURS, Monitor(master.port, down_after_ms=NO_FAILOVER_MS))
    master.ask("MSET", *range(20))
    write(lab, master, replicas, "new")
    replid = master.info()["master_replid"]
    lab.wait_until(lambda: all(replid in one.conf() for one in sentinels), "its replication ID is in the ledgers")
    configure(master, f"appendonly {appendonly}", "repl-diskless-sync-delay 600")
    for process in (*sentinels, master):
        process.kill()
    lab.start(*sentinels)  # first, because a master that has served for 20 s stays, and a start can take that long
    for sentinel in sentinels:
        sentinel.stop()
    lab.start(master)
    master.ask("SET", "value", "too early")
    for sentinel in sentinels:
        sentinel.cont()
    wait_replaced(lab, sentinels, master)
    lab.wait_agreement(sentinels, servers)
    assert [one.ask("GET", "value") for one in servers] == ["new"] * 3


@pytest.mark.parametrize("flavour", FLAVOURS)
def test_a_master_that_restarts_with_all_its_data_stays(lab: Lab, flavour: Flavour) -> None:
    servers, sentinels = with_older_dump(lab, flavour)
    master = servers[0]
    configure(master, "save 3600 1")
    master.ask("CONFIG", "SET", "save", "3600 1")
    master.terminate()
    lab.start(master)
    replid = master.info()["master_replid"]
    lab.wait_until(lambda: all(replid in one.conf() for one in sentinels), "its new replication ID is in the ledgers")
    assert lab.wait_agreement(sentinels, servers) == (master, 0)


@pytest.mark.parametrize("flavour", FLAVOURS)
def test_keys_that_expire_during_a_restart_are_no_new_writes(lab: Lab, flavour: Flavour) -> None:
    """Each adds a DEL to the master's stream, together more than the write that it has lost."""
    flavour.needs_redis_7("a master ignores the position in its dump")
    master, *replicas = servers = list(lab.trio_of_servers(flavour))
    sentinels = lab.quorum(OURS, Monitor(master.port, down_after_ms=NO_FAILOVER_MS))
    cache = "for n = 1, 10000 do redis.call('SET', 'cached' .. n, 'x', 'PX', 1000) end"
    with master.client.pipeline() as together:
        together.set("value", "old").eval(cache, 0).execute()
    master.ask("SAVE")
    write(lab, master, replicas, "new")
    lab.wait_until(lambda: master.ask("DBSIZE") == 2, "the keys have expired")
    configure(master, "repl-diskless-sync-delay 600")
    master.kill()
    assert_replaced_after_start(lab, sentinels, servers)


@pytest.mark.parametrize("flavour", FLAVOURS)
def test_the_offset_in_a_cut_append_only_file_is_no_new_write(lab: Lab, flavour: Flavour) -> None:
    """Redis 8 restores it, and it is higher than what the master has lost."""
    master, *replicas = servers = list(lab.trio_of_servers(flavour))
    configure(master, "appendonly yes", "repl-diskless-sync-delay 600")
    master.ask("CONFIG", "SET", "appendonly", "yes")
    lab.wait_until(master.has_append_only_file, "the file is written")
    for _ in range(5):
        write(lab, master, replicas, "old")
    sentinels = lab.quorum(OURS, Monitor(master.port, down_after_ms=NO_FAILOVER_MS))
    file = max((one for one in master.conf_path.parent.rglob("*.aof") if one.is_file()), key=os.path.getsize)
    on_disk = file.stat().st_size
    write(lab, master, replicas, "new")
    master.ask("SET", "last", "1")
    lab.wait_until(lambda: all(one.ask("GET", "last") for one in replicas), "the replicas have everything")
    master.kill()
    os.truncate(file, on_disk)
    assert_replaced_after_start(lab, sentinels, servers)


def test_a_backup_that_is_restored_during_a_pause_holds(lab: Lab) -> None:
    servers, sentinels = with_older_dump(lab, DEFAULT)
    master = servers[0]
    sentinels[0].ask("SENTINEL", "PAUSE", MASTER, "10m")
    lab.wait_until(lambda: all(one.ask("SENTINEL", "ORDERS") for one in sentinels), "all sentinels know of the pause")
    master.kill()
    lab.start(master)
    lab.wait_until(lambda: all(one.ask("GET", "value") == "old" for one in servers), "the replicas copy the backup")
    has_position = "rdb_last_load_keys_loaded" in master.info("persistence")  # since Redis 7
    line = "failovers are paused" if has_position else "cannot be compared"
    lab.wait_until(lambda: all(line in one.log() for one in sentinels), "the loss is logged")
    sentinels[0].ask("SENTINEL", "RESUME", MASTER)
    assert lab.wait_agreement(sentinels, servers) == (master, 0)


def test_a_preferred_replica_that_lags_gets_the_master_after_it_has_caught_up(lab: Lab) -> None:
    master = lab.server()
    preferred, complete = lab.replicas_of(master, 10, 100)
    sentinels = lab.quorum(OURS, Monitor(master.port, quorum=9))
    fall_behind(lab, master, preferred, complete)
    for one in sentinels:
        one.ask("SENTINEL", "SET", MASTER, "quorum", "2")
    lab.wait_until(lambda: all(one.address() == preferred.address for one in sentinels), "priority has decided")
    assert preferred.client.exists("bulk:47") == 1


def test_the_source_of_a_migration_is_left_alone(lab: Lab) -> None:
    source = lab.server()
    source.ask("SET", "value", "old")
    master = lab.server(replica_of=source)
    replicas = lab.replicas_of(master, 100, 100)
    sentinels = lab.quorum(OURS, Monitor(master.port, down_after_ms=NO_FAILOVER_MS))

    def hellos() -> int:
        return master.info("commandstats").get("cmdstat_publish", {}).get("calls", 0)

    before = hellos()
    lab.wait_until(lambda: hellos() >= before + 5 * len(sentinels), "the sentinels have had time to adopt the source")
    master.ask("REPLICAOF", "NO", "ONE")
    write(lab, master, replicas, "new")
    replid = master.info()["master_replid"]
    lab.wait_until(lambda: all(replid in one.conf() for one in sentinels), "the cutover is in the ledgers")
    assert lab.wait_agreement(sentinels, [master, *replicas]) == (master, 0)
    assert (source.role, source.ask("GET", "value")) == ("master", "old")
    assert not {"cmdstat_slaveof", "cmdstat_replicaof", "cmdstat_publish"} & source.info("commandstats").keys()
