"""``serve --relay-port`` with real servers. A frozen replica stands for one that confirms nothing."""

from __future__ import annotations

import re
import socket
import urllib.request
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
import trio
from attrs import frozen

from tests.lab.harness.connection import Conn, packed
from tests.lab.harness.lab import Kind, Lab, Monitor
from tests.lab.harness.machines import SERVER_PORT, hosts_missing
from tests.lab.harness.processes import ANSWER_SECONDS, LOOPBACK
from tests.lab.harness.sentinels import Sentinel
from tests.lab.harness.served import ServedServer, served_servers
from tests.lab.harness.servers import DEFAULT, DataServer
from trio_sentinel.cli.doctor.relays import about_relays
from trio_sentinel.client.access import Access
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.model.values import Address
from trio_sentinel.serve.relay.tunnels import TUNNEL_BYTES
from trio_sentinel.wire import relay_probe
from trio_sentinel.wire.barrier import DRAIN_CHANNEL

pytestmark = [pytest.mark.real, pytest.mark.any_server]

FENCE = {"min-replicas-max-lag": "2", "repl-ping-replica-period": "1"}


@frozen
class Relayed:
    lab: Lab
    master: ServedServer
    replica: DataServer
    port: int
    metrics_port: int
    sentinel: Sentinel

    def connect(self) -> closing[Conn]:
        return closing(Conn(self.port, timeout_s=ANSWER_SECONDS))

    def metric(self, name: str) -> float:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{LOOPBACK}:{self.metrics_port}/metrics") as response:
            return float(re.findall(rf"(?m)^trio_sentinel_relay_{name} (\S+)$", response.read().decode())[0])

    def answers(self) -> bool:
        with self.connect() as conn:
            return conn.ask("PING") == "PONG"

    def wait_for_log(self, text: str) -> None:
        self.lab.wait_until(lambda: text in self.master.output(), f"serve logs: {text}")

    @contextmanager
    def unconfirmed(self) -> Iterator[None]:
        self.replica.stop()
        try:
            yield
        finally:
            self.replica.cont()


@pytest.fixture
def relayed(lab: Lab) -> Relayed:
    """Without a sentinel, which would move the offset and undo changes of role. So the master counts as isolated."""
    it = start(lab)
    it.sentinel.kill()
    lab.wait_until(it.answers, "the relay answers")
    return it


@pytest.fixture
def monitored(lab: Lab) -> Relayed:
    """With the fence, and a sentinel that never replaces the master."""
    it = start(lab)
    it.master.configure({"min-replicas-to-write": "1", **FENCE})
    lab.wait_until(it.answers, "the relay answers")
    return it


def start(lab: Lab) -> Relayed:
    DEFAULT.needs_redis_7("the barrier uses SPUBLISH")
    (master,) = served_servers(lab, count=1)
    port, metrics_port = lab.ports.claim(), lab.ports.claim()
    sentinel = lab.sentinel(Kind.VALKEY, Monitor(master.port, down_after_ms=3_600_000))
    master.follow([sentinel.port], f"--relay-port={port}", f"--readiness-port={metrics_port}")
    lab.start(master)
    return Relayed(lab, master, lab.replicas_of(master, 100)[0], port, metrics_port, sentinel)


def expect_closed(conn: Conn) -> None:
    with pytest.raises(ConnectionResetError):
        conn.read()


@pytest.mark.parametrize("command", [("SET", "key", "new"), ("GET", "key")], ids=["write", "read"])
def test_no_reply_is_delivered_unless_a_replica_confirms_it(relayed: Relayed, command: tuple[str, ...]) -> None:
    with relayed.connect() as conn, relayed.connect() as idle:
        assert (conn.ask("SET", "key", "old"), idle.ask("PING")) == ("OK", "PONG")
        assert relayed.replica.ask("GET", "key") == "old"
        with relayed.unconfirmed():
            conn.send(*command)
            expect_closed(conn)
            expect_closed(idle)
    assert (relayed.metric("unconfirmed_total"), relayed.metric("interruptions_total")) == (1, 1)
    assert "slow to confirm writes" in relayed.master.output()
    relayed.lab.wait_until(relayed.answers, "it serves again")


@pytest.mark.long
def test_replies_outlast_a_stall_that_closes_the_fence(monitored: Relayed) -> None:
    """Requests that come meanwhile get no NOREPLICAS, and one that its client has given up is not executed."""
    master = monitored.master
    with monitored.connect() as worker, monitored.connect() as writer, monitored.connect() as impatient:
        assert worker.ask("LPUSH", "jobs", "a", "b") == 2
        assert writer.ask("PING") == impatient.ask("PING") == "PONG"
        with monitored.unconfirmed():
            worker.send("BRPOP", "jobs", 0)
            monitored.lab.wait_until(lambda: not master.info()["min_slaves_good_slaves"], "the fence closes")
            writer.send("INCR", "n")
            impatient.send("BRPOP", "jobs", 0)
            impatient.close()
            waits = calls(monitored, "wait")
            monitored.lab.wait_until(lambda: calls(monitored, "wait") > waits + 2, "the barrier is repeated")
        assert (worker.read(), writer.read()) == (["jobs", "a"], 1)
        assert worker.ask("LRANGE", "jobs", 0, -1) == ["b"]
    assert monitored.metric("interruptions_total") == 0


def test_a_busy_script_ends_no_term_and_can_be_killed_on_the_servers_port(monitored: Relayed) -> None:
    monitored.master.configure({"busy-reply-threshold": "10"})
    with monitored.connect() as caller, monitored.connect() as other:
        assert other.ask("PING") == "PONG"
        caller.send("EVAL", "while true do end", 0)
        monitored.wait_for_log("BUSY")
        other.send("INCR", "n")
        with closing(Conn(monitored.master.port, timeout_s=ANSWER_SECONDS)) as direct:
            assert direct.ask("SCRIPT", "KILL") == "OK"
        assert "killed" in str(caller.read())
        assert other.read() == 1


@pytest.mark.long
def test_readers_stay_connected_while_dumps_fail(monitored: Relayed) -> None:
    master = monitored.master
    with monitored.connect() as conn:
        assert conn.ask("SET", "key", 1) == "OK"
        dump = Path(master.ask("CONFIG", "GET", "dir")[1], master.ask("CONFIG", "GET", "dbfilename")[1])
        dump.unlink(missing_ok=True)
        dump.mkdir()
        master.configure({"save": "1 1"})
        monitored.lab.wait_until(lambda: "MISCONF" in str(conn.ask("SET", "key", 1)), "the dump has failed")
        checks = calls(monitored, "config|get")
        monitored.lab.wait_until(lambda: calls(monitored, "config|get") > checks + 5, "the server is checked")
        assert conn.ask("GET", "key") == "1"
    master.configure({"save": ""})


@pytest.mark.long
def test_one_acknowledgement_is_too_few_for_two_until_the_fence_is_lowered(monitored: Relayed) -> None:
    with monitored.connect() as conn:
        conn.sock.sendall(packed("SET", "key", 1) + packed("CONFIG", "SET", "min-replicas-to-write", 2))
        monitored.wait_for_log("delays its clients")
        assert monitored.metric("buffered_bytes") == 10
        monitored.master.configure({"min-replicas-to-write": "1"})
        assert conn.read() == conn.read() == "OK"


@pytest.mark.long
def test_clients_of_a_stalled_master_are_disconnected_once_it_is_replaced(monitored: Relayed) -> None:
    with monitored.connect() as conn:
        assert conn.ask("PING") == "PONG"
        monitored.master.ask("CLIENT", "PAUSE", 600_000, "WRITE")
        conn.send("PING")
        monitored.wait_for_log("delays its clients")
        monitored.sentinel.ask("SENTINEL", "REMOVE", "mymaster")
        monitored.sentinel.ask("SENTINEL", "MONITOR", "mymaster", LOOPBACK, monitored.lab.ports.claim(), 1)
        expect_closed(conn)
    monitored.wait_for_log("the sentinels report another master")
    monitored.master.ask("CLIENT", "UNPAUSE")


def test_a_barrier_releases_only_the_replies_that_came_before_it(relayed: Relayed) -> None:
    """The first barrier is in flight when the second reply arrives. The pause then holds back the second barrier."""
    with relayed.connect() as first, relayed.connect() as second:
        assert first.ask("PING") == second.ask("PING") == "PONG"
        with relayed.unconfirmed():
            first.send("SET", "first", 1)
            relayed.lab.wait_until(lambda: relayed.master.info("clients")["blocked_clients"], "WAIT blocks", pause=0)
            second.send("SET", "second", 1)
            relayed.lab.wait_until(lambda: relayed.metric("buffered_bytes") == 10, "both replies are held", pause=0)
            relayed.master.ask("CLIENT", "PAUSE", 600_000, "WRITE")
        assert first.read() == "OK"
        assert relayed.metric("buffered_bytes") == 5
        relayed.master.ask("CLIENT", "UNPAUSE")
        assert second.read() == "OK"


@pytest.mark.long
def test_clients_see_a_closed_connection_instead_of_an_error(relayed: Relayed) -> None:
    """Without a replica the master refuses writes; an operator can lift the fence; a replica serves no client."""
    relayed.master.configure({"min-replicas-to-write": "1", **FENCE})
    with relayed.connect() as conn:
        assert conn.ask("PING") == "PONG"
        relayed.replica.kill()
        relayed.lab.wait_until(lambda: not relayed.master.info()["connected_slaves"], "the replica is gone")
        conn.send("SET", "key", 1)
        expect_closed(conn)
    relayed.master.configure({"min-replicas-to-write": "0"})
    relayed.lab.wait_until(relayed.answers, "the fence is lifted")
    with relayed.connect() as conn:
        assert conn.ask("SET", "key", 1) == "OK"
        relayed.master.ask("REPLICAOF", LOOPBACK, relayed.replica.port)
        relayed.master.ask("REPLICAOF", "NO", "ONE")
        conn.send("GET", "key")  # it might have copied other data meanwhile
        expect_closed(conn)


def test_a_denied_barrier_confirms_nothing_until_it_is_permitted_again(monitored: Relayed) -> None:
    with monitored.connect() as conn:
        assert conn.ask("PING") == "PONG"
        monitored.master.deny("spublish")
        conn.send("SET", "key", 1)
        monitored.wait_for_log("refuses the barrier: NOPERM")
        assert monitored.metric("buffered_bytes") == 5
        monitored.master.ask("ACL", "SETUSER", "default", "+spublish")
        assert conn.read() == "OK"


@pytest.mark.long
def test_a_slow_reader_gets_everything_from_a_small_buffer_and_idle_clients_cause_no_barrier(relayed: Relayed) -> None:
    """The client sends its whole pipeline before it reads, as redis-py does."""
    value, count = "x" * 100_000, 300
    with relayed.connect() as conn, relayed.connect() as subscriber:
        assert subscriber.ask("PSUBSCRIBE", "*") == ["psubscribe", "*", 1]
        conn.sock.sendall(packed("ECHO", value) * count)
        relayed.lab.wait_until(lambda: relayed.metric("buffered_bytes"), "replies are backed up")
        assert relayed.metric("buffered_bytes") <= TUNNEL_BYTES + 16 * 1024
        assert all(conn.read() == value for _ in range(count))
        barriers, reads = relayed.metric("barrier_seconds_count"), calls(relayed, "config|get")
        relayed.lab.wait_until(lambda: calls(relayed, "config|get") > reads + 4, "a second has passed")
        assert (relayed.metric("barrier_seconds_count"), relayed.metric("buffered_bytes")) == (barriers, 0)
    with relayed.connect() as conn:  # as with `nc`
        conn.sock.sendall(b"INCR n\r\nECHO last\r\n")
        conn.sock.shutdown(socket.SHUT_WR)
        assert (conn.read(), conn.read()) == (1, "last")
        expect_closed(conn)
    with relayed.connect() as conn:
        assert conn.ask("QUIT") == "OK"
        expect_closed(conn)
    relayed.lab.wait_until(lambda: relayed.metric("clients") == 0, "all tunnels are closed")


@pytest.mark.long
def test_the_server_sees_the_end_of_a_connection_after_its_last_request(relayed: Relayed) -> None:
    with relayed.connect() as conn:
        conn.sock.sendall(packed("CLIENT", "REPLY", "OFF") + packed("INCR", "n") * 200_000)
    relayed.lab.wait_until(lambda: relayed.master.ask("GET", "n") == "200000", "all requests are applied")
    with relayed.connect() as worker:
        worker.send("BLPOP", "jobs", 0)
        relayed.lab.wait_until(lambda: "cmd=blpop" in relayed.master.ask("CLIENT", "LIST"), "the worker waits")
        relayed.master.ask("CLIENT", "PAUSE", 600_000, "WRITE")  # no barrier is confirmed
    relayed.lab.wait_until(lambda: "cmd=blpop" not in relayed.master.ask("CLIENT", "LIST"), "it can take no job")
    relayed.master.ask("CLIENT", "UNPAUSE")


@pytest.mark.long
def test_a_fence_that_returns_applies_to_the_next_reply(relayed: Relayed) -> None:
    relayed.master.configure({"min-replicas-to-write": "0", **FENCE})
    with relayed.connect() as conn:
        relayed.lab.wait_until(lambda: relayed.metric("required_replicas") == 0, "the fence is lifted")
        assert conn.ask("PING") == "PONG"
        with relayed.unconfirmed():
            relayed.master.configure({"min-replicas-to-write": "1"})
            conn.send("SET", "key", 1)
            expect_closed(conn)


def test_it_serves_again_after_the_password_was_rotated(relayed: Relayed) -> None:
    def answers() -> bool:
        with relayed.connect() as conn:
            return conn.ask("AUTH", "new") == "OK"

    relayed.replica.ask("CONFIG", "SET", "masterauth", "new")
    with closing(Conn(relayed.master.port, timeout_s=ANSWER_SECONDS)) as admin:
        assert admin.ask("CONFIG", "SET", "requirepass", "new") == admin.ask("CONFIG", "REWRITE") == "OK"
        admin.ask("CLIENT", "KILL", "TYPE", "normal")
        relayed.lab.wait_until(answers, "the relay has the new password")
        admin.ask("CONFIG", "SET", "requirepass", "")


@pytest.mark.long
def test_doctor_tries_the_relay_and_names_what_is_missing(relayed: Relayed) -> None:
    def found(*servers: DataServer, w: int = 1) -> list[tuple[str, str]]:
        known = [
            SimpleNamespace(
                address=Address(LOOPBACK, one.port),
                config=dict([one.ask("CONFIG", "GET", "proc-title-template")]),
                is_master=one is relayed.master,
            )
            for one in servers
        ]
        findings = trio.run(about_relays, "mymaster", known, ExtraSettings(durable={"mymaster": w}), Access())
        return [(one.level, one.code) for one in findings]

    assert found(relayed.master, relayed.replica) == [("ok", "relay"), ("warning", "no-relay")]
    relayed.master.configure({"protected-mode": "no"})  # for Redis 7.0, only 127.0.0.1 is local
    with socket.create_connection((LOOPBACK, relayed.master.port), source_address=("127.0.0.2", 0)) as direct:
        for command, warnings in ((b"SET a 1", [("warning", "direct-writes")]), (b"WAIT 1 0", []), (b"GET a", [])):
            direct.sendall(command + b"\r\n")
            direct.recv(100)
            assert found(relayed.master) == [("ok", "relay"), *warnings]
    assert found(relayed.master, w=0) == [("problem", "no-relay")]
    relayed.master.deny("spublish")
    assert found(relayed.master) == [("problem", "no-relay")]


def probe(relayed: Relayed) -> bytes:
    with relayed.connect() as conn:
        conn.sock.sendall(relay_probe.REQUEST)
        return conn.sock.recv(100)


@pytest.mark.long
def test_the_probe_finds_a_lost_permission_even_on_a_replica_and_no_fault_in_a_wait(monitored: Relayed) -> None:
    with monitored.unconfirmed():
        monitored.wait_for_log("delays its clients")
        assert probe(monitored) == relay_probe.USABLE
    monitored.sentinel.kill()
    monitored.master.ask("REPLICAOF", LOOPBACK, monitored.lab.ports.claim())
    for rule, answer in (("-wait", relay_probe.DENIED), ("+wait", relay_probe.USABLE)):
        monitored.master.ask("ACL", "SETUSER", "default", rule)
        monitored.lab.wait_until(lambda answer=answer: probe(monitored) == answer, f"the probe notices {rule}")
    assert "The relay is unusable" in monitored.master.output()


def calls(relayed: Relayed, command: str) -> int:
    return relayed.master.info("commandstats")[f"cmdstat_{command}"]["calls"]


def test_a_drain_ends_only_when_the_held_replies_are_delivered(relayed: Relayed) -> None:
    def announce() -> int:
        return relayed.master.ask("SPUBLISH", DRAIN_CHANNEL, "")

    with relayed.connect() as conn:
        assert conn.ask("SET", "key", 0) == "OK"
        conn.send("INCR", "key")
        relayed.lab.wait_until(announce, "the relay has subscribed")
        relayed.lab.wait_until(lambda: not announce(), "it has drained", pause=0)
        relayed.master.ask("CLIENT", "PAUSE", 600_000, "WRITE")
        if relayed.master.ask("GET", "key") == "1":
            assert conn.read() == 1, "an applied write is answered although the master is paused"
        relayed.master.ask("CLIENT", "UNPAUSE")
        conn.send("ECHO", "resumed")
        assert conn.read() in ("resumed", 1)


def test_protected_mode_and_bind_hold_for_clients_of_the_relay(lab: Lab) -> None:
    DEFAULT.needs_redis_7("the barrier uses SPUBLISH")
    if missing := hosts_missing():
        pytest.skip(missing)
    host, other = lab.add_machines("ab")
    lifted = ["min-replicas-to-write 0", *(f"{name} {value}" for name, value in FENCE.items())]
    sentinel = host.add_sentinel(Kind.VALKEY, f"sentinel monitor mymaster {host.address} {SERVER_PORT} 1")

    def serve(conf):
        options = ["--sentinels", host.address, "--relay-port", "9379"]
        return [*Kind.OURS.command(conf)[:-1], "serve", "mymaster", *options, "--", *DEFAULT.command(conf)]

    server = host.add_server(DEFAULT, *lifted, command=serve, kind=ServedServer)
    server.conf_path.write_text(f"{server.conf_path.read_text()}bind {host.address} {LOOPBACK}\nprotected-mode yes\n")
    sentinel.spawn()
    server.spawn()
    lab.wait_until(lambda: host.ask(LOOPBACK, 9379, "PING") == "PONG", "a local client is served")
    assert str(other.ask(host.address, 9379, "PING")).startswith("DENIED")
    with pytest.raises(ConnectionRefusedError):
        host.ask("127.0.0.2", 9379, "PING")
