"""A real replica under ``serve`` keeps its data when a master with an empty disk appears at its master's address."""

from __future__ import annotations

import shutil

import pytest

from tests.lab.harness.lab import Kind, Lab, Monitor
from tests.lab.harness.served import ServedServer, served_servers
from trio_sentinel.model.records.title import TITLE_SETTING, Title

pytestmark = [pytest.mark.real, pytest.mark.any_server]
VALUE = "the only copy"


def provenance(server: ServedServer):
    note = Title.of(server.client.config_get(TITLE_SETTING)).provenance
    return note and note.value


def is_detached(server: ServedServer) -> bool:
    return server.info().get("master_port") == 0


def is_in_files(server: ServedServer, pattern: str) -> bool:
    return any(VALUE.encode() in path.read_bytes() for path in server.directory.glob(f"{pattern}/*.aof"))


def rebuild_master(lab: Lab, delay_s: int, *, replica_runs: bool) -> list[ServedServer]:
    """The sentinel loses its state too, so nothing but the provenance protects the replica."""
    master, replica = servers = served_servers(lab, "appendonly yes", count=2)
    monitor = Monitor(master.port, down_after_ms=600_000)
    sentinel = lab.sentinel(Kind.OURS, monitor)
    for one in servers:
        one.follow([sentinel.port])
    lab.start(*servers)
    lab.wait_until(lambda: provenance(master) == provenance(replica), "the replica has the master's provenance")
    lab.wait_until(replica.has_append_only_file, "it has stored its copy")
    master.ask("SET", "key", VALUE)
    lab.wait_until(lambda: is_in_files(replica, "appendonlydir"), "the replica has stored the write")
    for process in (sentinel, master) if replica_runs else (sentinel, replica, master):
        process.kill()
    if replica_runs:
        lab.wait_until((replica.directory / "appendonly.aof.pinned").exists, "serve has noticed the lost link")
    shutil.rmtree(master.directory / "appendonlydir")
    master.conf_path.write_text(f"{master.conf()}repl-diskless-sync-delay {delay_s}\n")
    port = lab.sentinel(Kind.OURS, monitor).port
    for one in (master,) if replica_runs else servers:
        one.follow([port])
        lab.start(one)
    return servers


@pytest.mark.long
@pytest.mark.parametrize("replica_runs", [True, False])
def test_the_replica_stays_detached_until_its_data_is_restored_on_the_master(lab: Lab, replica_runs: bool) -> None:
    master, replica = rebuild_master(lab, 60, replica_runs=replica_runs)
    lab.wait_until(lambda: "belongs to another deployment" in replica.output(), "serve has logged the conflict")
    lab.wait_until(lambda: is_detached(replica) and replica.ask("GET", "key") == VALUE, "it is detached with its data")

    replica.ask("SAVE")
    shutil.copy(replica.directory / "dump.rdb", master.directory / "restore.rdb")
    master.conf_path.write_text(f"{master.conf()}repl-diskless-sync-delay 0\n")
    for one in (master, replica):
        one.terminate()
        one.follow([lab.sentinels[-1].port])
        lab.start(one)
    lab.wait_until(lambda: replica.follows(master), "the replica copies the restored master")
    assert master.ask("GET", "key") == VALUE


def test_a_replica_that_reconnects_before_the_check_leaves_its_files(lab: Lab) -> None:
    _, replica = rebuild_master(lab, 0, replica_runs=True)

    def is_kept() -> bool:
        return is_in_files(replica, "appendonlydir" if is_detached(replica) else "replaced-*/appendonlydir")

    lab.wait_until(is_kept, "the data is in the replica's files, or set aside")
