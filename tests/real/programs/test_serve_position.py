"""The position marker on real servers: who may write it, and what ``serve`` reports about the writes after it."""

from __future__ import annotations

import re

import pytest
import redis

from tests.lab.harness.lab import Flavour, Kind, Lab, Monitor
from tests.lab.harness.served import ServedServer, served_servers
from tests.lab.harness.servers import FLAVOURS
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.values import Applied, MarkerReading, Position
from trio_sentinel.provision import permissions
from trio_sentinel.wire import marker

pytestmark = [
    pytest.mark.real,
    pytest.mark.any_server,
    pytest.mark.parametrize("flavour", FLAVOURS),
]


def read_position(client: redis.Redis) -> Position | None:
    with client.pipeline() as transaction:
        _, value, _ = transaction.select(marker.DATABASE).get(marker.KEY).select(0).execute()
    return marker.parse(value.encode())


def title_after_restart(lab: Lab, server: ServedServer) -> str:
    server.ask("CONFIG", "REWRITE")
    server.kill()
    server.spawn()
    lab.wait_until(lambda: server.info("persistence")["loading"] == 0, "it has loaded its files")
    return server.client.config_get(TITLE_SETTING)[TITLE_SETTING]


@pytest.mark.long
def test_a_replica_reports_the_writes_after_the_marker_in_its_file(lab: Lab, flavour: Flavour) -> None:
    flavour.needs_redis_7("serve counts only in a multi-part append-only file")
    lines = ["appendonly yes", "appendfsync no", "aof-timestamp-enabled yes", 'proc-title-template "{title} mine"']
    (server,) = served_servers(lab, *lines, count=1, flavour=flavour)
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it runs without serve")
    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7")
    server.ask("SET", "a", "1")
    server.ask("EVAL", "redis.call('INCR', 'a') redis.call('INCR', 'b')", "0")
    position = read_position(server.client)
    assert position is not None
    note = f"position={position.epoch}:{position.offset}+{len(stream('SET a 1,INCR a,INCR b'))}"

    absent_master = Monitor(lab.ports.claim(), down_after_ms=60_000)
    server.follow([lab.sentinel(Kind.OURS, absent_master).port])
    title = (
        re.escape(f"{{title}} mine {note} since={position.since_s},") + r"noted=\d+ replicated-bytes=\d+ provenance=\S+"
    )
    assert re.fullmatch(title, title_after_restart(lab, server))
    assert re.fullmatch(title, title_after_restart(lab, server)), "the saved note is replaced"

    server.ask("BGREWRITEAOF")
    lab.wait_until(server.has_append_only_file, "the marker is in the base file")
    assert title_after_restart(lab, server).startswith("{title} mine position=base+0")


def served_replica(lab: Lab, flavour: Flavour, *lines: str, toml: str = "") -> ServedServer:
    """It has a marker and one more write in its file, and runs under `serve` as the replica of an absent master."""
    flavour.needs_redis_7("serve counts only in a multi-part append-only file")
    (server,) = served_servers(lab, "appendonly yes", "appendfsync always", *lines, count=1, flavour=flavour)
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it runs without serve")
    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7")
    server.ask("SET", "a", "1")
    sentinel = lab.sentinel(Kind.OURS, Monitor(lab.ports.claim(), down_after_ms=60_000, quorum=1), start=False)
    sentinel.conf_path.with_name("sentinel.toml").write_text(toml)
    lab.start(sentinel)
    server.follow([sentinel.port])
    title_after_restart(lab, server)
    return server


def notes(server: ServedServer) -> MarkerReading:
    return marker.with_notes(None, server.client.config_get(TITLE_SETTING)[TITLE_SETTING])


@pytest.mark.long
def test_a_detached_server_reports_the_writes_that_it_has_applied(lab: Lab, flavour: Flavour) -> None:
    server = served_replica(lab, flavour)
    server.ask("REPLICAOF", "NO", "ONE")
    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "8")
    position = read_position(server.client)
    server.ask("SET", "b", "22")
    server.ask("EVAL", marker.REMOVE, "1", marker.KEY)
    with redis.Redis("127.0.0.1", server.port) as replica:
        replica.execute_command("PSYNC", "?", "-1")  # creates the backlog
    server.ask("REPLICAOF", "127.0.0.9", "0")
    server.ask("CLIENT", "KILL", "TYPE", "normal")
    lab.wait_until(lambda: notes(server).applied is not None, "serve has counted")
    run_id, offset = server.info("server")["run_id"], server.info("replication")["slave_repl_offset"]
    size = len(stream("SET b 22"))
    assert notes(server).applied == Applied(str(run_id)[:8], offset, position, size, size)


@pytest.mark.long
@pytest.mark.parametrize("is_appending", [True, False])
def test_a_stop_is_clean_only_if_the_server_was_writing_its_file(
    lab: Lab, flavour: Flavour, is_appending: bool
) -> None:
    server = served_replica(lab, flavour)
    server.ask("REPLICAOF", "NO", "ONE")
    server.ask("SET", "b", "22")  # the file was possibly cut by the kill, until this write
    if not is_appending:
        server.ask("CONFIG", "SET", "appendonly", "no")
    server.terminate()
    server.spawn()
    lab.wait_until(lambda: server.info("persistence")["loading"] == 0, "it has loaded its files")
    title = server.client.config_get(TITLE_SETTING)[TITLE_SETTING]
    assert (",whole" in title, "stopped=clean" in title) == (True, is_appending)


@pytest.mark.long
@pytest.mark.parametrize("zeros", [0, 4096])
def test_half_a_transaction_is_not_applied_at_any_later_start(lab: Lab, flavour: Flavour, zeros: int) -> None:
    server = served_replica(lab, flavour)
    server.kill()
    (path,) = server.conf_path.parent.glob("appendonlydir/*.incr.aof")
    path.write_bytes(path.read_bytes() + stream("MULTI,SELECT 0,DEL a,RPUSH a 1 2 3")[:-5] + bytes(zeros))
    server.spawn()
    lab.wait_until(lambda: server.info("persistence")["loading"] == 0, "it has loaded its files")
    server.ask("REPLICAOF", "NO", "ONE")
    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "8")
    title_after_restart(lab, server)
    assert server.ask("GET", "a") == "1"


@pytest.mark.long
def test_a_server_loads_the_writes_after_the_hole_of_a_full_disk(lab: Lab, flavour: Flavour) -> None:
    server = served_replica(lab, flavour, "appendfsync everysec")
    server.kill()
    (path,) = server.conf_path.parent.glob("appendonlydir/*.incr.aof")
    path.write_bytes(path.read_bytes() + bytes(10_259) + stream("SELECT 0,SET b 2"))
    server.spawn()
    lab.wait_until(lambda: server.ask("MGET", "a", "b") == ["1", "2"], "it has loaded all writes")


@pytest.mark.long
def test_a_server_loads_the_vectors_that_were_added_in_a_thread(lab: Lab, flavour: Flavour) -> None:
    if flavour.is_valkey or flavour.release < (8, 0):
        pytest.skip("only Redis 8 has vector sets")
    server = served_replica(lab, flavour)
    server.ask("REPLICAOF", "NO", "ONE")
    for element in "ab":
        server.ask("VADD", "points", "VALUES", 2, 1, 0, element, "CAS")
    title_after_restart(lab, server)
    assert server.ask("VCARD", "points") == 2


def test_a_later_process_writes_a_higher_marker_at_a_lower_offset(lab: Lab, flavour: Flavour) -> None:
    (server,) = served_servers(lab, "appendonly yes", "appendfsync always", count=1, flavour=flavour)
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it runs")
    assert [server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7") for _ in range(2)] == [1, 0]
    before = read_position(server.client)._replace(offset=10**9)
    lab.wait_until(lambda: server.ask("TIME")[0] > before.since_s, "a second has passed")
    title_after_restart(lab, server)
    assert [server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7") for _ in range(2)] == [1, 0]
    assert read_position(server.client).rank > before.rank


def test_an_idle_master_writes_a_marker_into_its_rewritten_file(lab: Lab, flavour: Flavour) -> None:
    (server,) = served_servers(lab, "appendonly yes", "appendfsync always", count=1, flavour=flavour)
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it runs")

    def appended_bytes() -> int:
        info = server.info("persistence")
        return int(info["aof_current_size"]) - int(info["aof_base_size"])

    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7")
    server.ask("BGREWRITEAOF")
    lab.wait_until(lambda: appended_bytes() == 0, "the rewrite has ended")
    assert server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7") == 0
    assert server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7", marker.REWRITTEN) == 1
    assert appended_bytes() > 0
    assert read_position(server.client).epoch == 7


def test_the_late_marker_of_a_promotion_does_not_claim_the_next_epoch(lab: Lab, flavour: Flavour) -> None:
    (server,) = served_servers(lab, count=1, flavour=flavour)
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it runs")
    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7")  # from a sentinel that has heard of the promotion
    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "7", marker.PROMOTED)
    assert read_position(server.client).epoch == 7
    server.ask("EVAL", marker.WRITE, "1", marker.KEY, "3", marker.PROMOTED)  # as after a restore
    assert read_position(server.client).epoch == 8


def test_the_sentinels_user_of_init_can_use_the_marker_and_no_other_key(lab: Lab, flavour: Flavour) -> None:
    user = permissions.user_line("sentinel", ["secret"], permissions.ON_SERVERS[permissions.SENTINEL])
    (server,) = served_servers(lab, user, count=1, flavour=flavour)
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it runs")
    server.ask("SET", "a", "1")
    with redis.Redis("127.0.0.1", server.port, username="sentinel", password="secret", decode_responses=True) as client:
        for epoch in (7, 8):
            assert client.eval(marker.WRITE, 1, marker.KEY, epoch) == 1
            assert read_position(client)[:2] == (epoch, 0)
        assert server.info("keyspace").keys() == {"db0", f"db{marker.DATABASE}"}
        for words in (("GET", "a"), ("SET", "a", "2"), ("DEL", "a"), ("DEL", marker.KEY, "a"), ("FLUSHALL",)):
            with pytest.raises(redis.exceptions.NoPermissionError):
                client.execute_command(*words)
            with pytest.raises(redis.ResponseError, match=r"ACL failure|can't access|can't run"):
                client.eval("return redis.call(unpack(ARGV))", 0, *words)
    assert server.ask("GET", "a") == "1"
