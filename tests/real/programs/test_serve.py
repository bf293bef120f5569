"""Servers that are started by ``trio-sentinel serve``: who is master, and whether a write is lost."""

from __future__ import annotations

import re
import signal
from pathlib import Path

import pytest
from redis import ResponseError

from tests.lab.harness.certificates import Certificates
from tests.lab.harness.lab import Flavour, Kind, Lab, Monitor, Sentinel, check
from tests.lab.harness.processes import REPOSITORY, Child, open_client
from tests.lab.harness.served import ServedServer, served_servers, supervised
from tests.lab.harness.servers import FLAVOURS
from tests.lab.harness.writer import Writer

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.long]

DOWN_AFTER_MS = 20_000
"""Nobody waits for that silence here."""


def prepared(lab: Lab, kind: Kind, *lines: str) -> tuple[list[ServedServer], list[Sentinel]]:
    """Three servers and three sentinels, none of them started."""
    servers = served_servers(lab, *lines)
    monitor = Monitor(servers[0].port, down_after_ms=DOWN_AFTER_MS)
    sentinels = [lab.sentinel(kind, monitor, start=False) for _ in range(3)]
    for server in servers:
        server.follow([sentinel.port for sentinel in sentinels])
    return servers, sentinels


@pytest.mark.parametrize("kind", [Kind.OURS, Kind.VALKEY])
def test_no_write_is_lost_when_a_master_crashes_or_is_stopped(lab: Lab, kind: Kind) -> None:
    servers, sentinels = prepared(lab, kind)
    with supervised(servers):
        lab.start(*sentinels)  # after the servers, which wait for them
        lab.wait_acquainted(sentinels, replicas=2)
        first, _ = lab.wait_agreement(sentinels, servers)
        assert first is servers[0], "the sentinels' own configuration names the first master"
        with Writer(sentinels) as writer:
            lab.wait_until(lambda: writer.more_than(50), "there are writes")
            first.ask("SAVE")  # the old file that it will start with
            lab.wait_until(lambda: writer.more_than(200), "there are more writes")
            servers[0].kill_server()
            second, _ = lab.wait_agreement(sentinels, servers)
            assert second is not first
            lab.wait_acquainted(sentinels, replicas=2)

            assert isinstance(second, ServedServer)
            second.send_signal(signal.SIGTERM)
            lab.wait_until(lambda: sentinels[0].address() != second.address, "another one is the master")
            third, _ = lab.wait_agreement(sentinels, servers)
            count = len(writer.acknowledged)
            lab.wait_until(lambda: writer.more_than(count + 50), "the writes go on")
        assert third is not second
        for server in servers:
            lab.wait_until(lambda server=server: server.offset == third.offset, f"{server.name} has everything")
            assert not writer.lost_on(server)


@pytest.mark.parametrize("kind", [Kind.OURS, Kind.VALKEY])
def test_a_stopping_master_refuses_writes_until_a_replica_has_resynchronised(lab: Lab, kind: Kind) -> None:
    master, replica = servers = served_servers(lab, "enable-debug-command local", count=2)
    sentinels = [lab.sentinel(kind, Monitor(master.port, down_after_ms=DOWN_AFTER_MS), start=False) for _ in range(3)]
    for server in servers:
        server.follow([sentinel.port for sentinel in sentinels])
        server.spawn()
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=1)
    lab.wait_agreement(sentinels, servers)
    master.ask("CONFIG", "SET", "repl-diskless-sync", "yes", "repl-diskless-sync-delay", "600")
    master.ask("DEBUG", "CHANGE-REPL-ID")
    master.ask("CLIENT", "KILL", "TYPE", "replica")
    master.ask("SET", "before", "1")

    master.send_signal(signal.SIGTERM)
    lab.wait_until(lambda: "Refusing writes" in master.output(), "serve has set the fence")
    with pytest.raises(ResponseError, match="NOREPLICAS"):
        master.ask("SET", "during", "1")
    master.ask("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    lab.wait_until(lambda: "Switched over" in master.output(), "the replica has taken over")
    assert replica.ask("MGET", "before", "during") == ["1", None]
    assert "min-replicas-to-write" not in master.conf_path.read_text()


def test_after_a_power_failure_of_everything_the_master_is_the_same(lab: Lab) -> None:
    servers, sentinels = prepared(lab, Kind.OURS, "appendonly yes")
    for process in servers:
        process.spawn()
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=2)
    lab.wait_agreement(sentinels, servers)
    servers[0].ask("SET", "before", "1")
    for process in (*servers, *sentinels):
        process.kill()
    for sentinel in sentinels:
        sentinel.clean_up()
    lab.start(*sentinels)
    for process in reversed(servers):
        process.spawn()
    master, _ = lab.wait_agreement(sentinels, servers)
    assert master is servers[0], "nobody had to wait for a failover"
    assert master.ask("GET", "before") == "1"


@pytest.mark.parametrize("flavour", FLAVOURS)
def test_a_master_with_a_replicaof_line_does_not_replicate_from_itself(lab: Lab, flavour: Flavour) -> None:
    (server,) = served_servers(lab, count=1, flavour=flavour)
    server.conf_path.write_text(server.conf_path.read_text() + f"replicaof 127.0.0.1 {server.port}\n")
    server.follow([lab.sentinel(Kind.OURS, Monitor(server.port, down_after_ms=DOWN_AFTER_MS)).port])
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it is the master")
    assert "MODE enabled (user request" in server.log(), "only the command ends replication"
    assert "(null)" not in server.log()


def test_a_server_that_cannot_start_says_why_and_its_status_is_passed_on(lab: Lab) -> None:
    servers, sentinels = prepared(
        lab, Kind.OURS, "maxmemory no-such-size"
    )  # Redis 8 reports an unknown name in its log
    lab.start(*sentinels[:2])
    servers[0].spawn()
    assert servers[0].wait_exit() == 1
    assert "no-such-size" in servers[0].output()


def test_a_server_waits_for_sentinels_and_can_be_stopped_meanwhile(lab: Lab) -> None:
    (server, *_), _ = prepared(lab, Kind.OURS)
    server.spawn()
    lab.wait_until(lambda: "Connection refused" in server.output(), "it says for whom it waits")
    check(server.server_pid is None, "it must not start yet")
    assert server.terminate() == 0


def test_while_failovers_are_paused_a_restarted_master_keeps_its_role(lab: Lab) -> None:
    servers, sentinels = prepared(lab, Kind.OURS, "save 3600 1")
    with supervised(servers):
        lab.start(*sentinels)
        lab.wait_acquainted(sentinels, replicas=2)
        sentinels[0].ask("SENTINEL", "PAUSE", "mymaster", "10m", "REASON", "new disk")
        lab.wait_until(
            lambda: all("new disk" in str(one.ask("SENTINEL", "ORDERS")) for one in sentinels), "all know of the pause"
        )
        servers[0].ask("SET", "before", "1")
        first = servers[0].pid
        servers[0].send_signal(signal.SIGTERM)
        lab.wait_until(lambda: servers[0].pid != first, "it is started again")
        lab.wait_until(lambda: servers[0].role == "master", "it is the master at once, with what it had saved")
        assert servers[0].ask("GET", "before") == "1"
        assert sentinels[0].address() == servers[0].address


def test_a_second_one_does_not_replace_a_master_that_runs(lab: Lab) -> None:
    servers, sentinels = prepared(lab, Kind.OURS)
    lab.start(*sentinels[:2])
    for server in servers:
        server.spawn()
    lab.wait_until(lambda: len(sentinels[0].replicas()) == 2, "there are replicas")
    second = Child("second", servers[0].argv, out_path=lab.directory / "second.out", cwd=lab.directory)
    second.environment = servers[0].environment
    second.spawn()
    assert second.wait_exit() == 1
    assert f"A server is already listening on 127.0.0.1:{servers[0].port}." in second.output()
    assert sentinels[0].address() == servers[0].address


def shown_rights() -> tuple[str, str]:
    """What docs/serve.md gives the users of ``serve``, at sentinels and at servers."""
    page = (REPOSITORY / "docs" / "serve.md").read_text().replace("\\|", "|")
    (at_sentinels,) = re.findall(r"^\| sentinels \| `(.+)` \|$", page, re.MULTILINE)
    (at_servers,) = re.findall(r"^\| servers \(`masteruser`\) \| `(.+)`, besides", page, re.MULTILINE)
    return at_sentinels, at_servers


@pytest.mark.needs_redis7
def test_users_with_few_rights_and_tls(lab: Lab, tmp_path: Path) -> None:
    """The rights are those of docs/serve.md. The server's own configuration says how to log in at the other servers."""
    at_sentinels, at_servers = shown_rights()
    certificates = Certificates(tmp_path)
    ports = {"served1": lab.ports.claim(), "served2": lab.ports.claim()}
    secrets = ["requirepass secret", "masteruser repl", "masterauth copy", "tls-replication yes"]
    secrets += [f"user repl on >copy -@all +psync +replconf +ping {at_servers}"]
    servers = served_servers(lab, *secrets, count=2, flavour=Flavour.REDIS70)
    tls_port = lab.ports.claim()
    for server in servers:
        lines = certificates.lines(ports[server.name])
        server.conf_path.write_text("\n".join([server.conf_path.read_text(), *lines]) + "\n")
        server.client = open_client(server.port, "secret")
        server.follow([tls_port], *certificates.cli(), "--user", "serve")
        server.environment["TRIO_SENTINEL_PASSWORD"] = "knock"
    lines = [*certificates.lines(tls_port), "tls-replication yes", "requirepass open"]
    lines += [f"user serve on >knock resetchannels -@all {at_sentinels}"]
    monitor = Monitor(ports["served1"], quorum=1, down_after_ms=DOWN_AFTER_MS)
    sentinel = lab.sentinel(Kind.OURS, monitor, lines=lines, start=False, password="open")
    sentinel.conf_path.write_text(sentinel.conf_path.read_text() + "sentinel auth-pass mymaster secret\n")
    with supervised(servers):
        lab.start(sentinel)
        lab.wait_until(lambda: len(sentinel.replicas()) == 1, "the replica logs in at the master")
        lab.wait_until(lambda: servers[1].info()["master_link_status"] == "up", "it has the data")
        first = servers[0].pid
        servers[0].send_signal(signal.SIGTERM)
        lab.wait_until(lambda: servers[1].role == "master", "the replica takes over")
        lab.wait_until(lambda: servers[0].pid != first, "the former master is started again")
        lab.wait_until(lambda: servers[0].info()["master_link_status"] == "up", "it has the data")
        servers[1].kill_server()
        lab.wait_until(lambda: servers[0].role == "master", "it takes over again, long before there is a silence")
    assert "NOPERM" not in servers[0].output() + servers[1].output()
