"""``trio-sentinel switchover`` with real servers: a short part of ``python -m tests.tools.bench.switchovers``."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from contextlib import ExitStack, closing
from typing import Any

import pytest

from tests.lab.harness.connection import Conn
from tests.lab.harness.lab import Flavour, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.servers import ALL_FLAVOURS, FLAVOURS, DataServer
from tests.lab.harness.writer import Writer
from trio_sentinel.model.effects import HandOver
from trio_sentinel.model.values import Address, ServerLink
from trio_sentinel.wire import server_commands

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.long]

OURS = [Kind.OURS, Kind.OURS, Kind.OURS]
TRACES = ("replica-priority", "min-replicas-to-write", "maxclients")


def switchover(sentinel: Sentinel, *words: str) -> dict[str, Any]:
    """The command as people type it, and its document."""
    program = [sys.executable, "-m", "trio_sentinel", "switchover", "mymaster", f"127.0.0.1:{sentinel.port}", "--json"]
    done = subprocess.run([*program, *words], capture_output=True, text=True, timeout=60, check=False)
    assert done.stderr == ""
    report: dict[str, Any] = json.loads(done.stdout)
    assert done.returncode == (0 if report["result"] in ("moved", "unchanged", "possible") else 1)
    return report


def full_copies(servers: tuple[DataServer, ...]) -> int:
    return sum(int(server.info("stats")["sync_full"]) for server in servers)


def traces(servers: tuple[DataServer, ...]) -> list[list[object]]:
    return [[server.ask("CONFIG", "GET", name) for name in TRACES] for server in servers]


@pytest.mark.parametrize("flavour", ALL_FLAVOURS, ids=lambda flavour: flavour.value)
def test_named_replicas_take_over_without_a_lost_write_and_without_a_trace(lab: Lab, flavour: Flavour) -> None:
    servers = lab.trio_of_servers(flavour)
    sentinels = lab.quorum(OURS, Monitor(servers[0].port))
    before, copies = traces(servers), full_copies(servers)
    with Writer(sentinels) as writer:
        lab.wait_until(lambda: writer.more_than(50), "50 writes were acknowledged")
        for number, to in enumerate((servers[1], servers[2], servers[0])):
            report = switchover(sentinels[number], "--to", f"127.0.0.1:{to.port}", "--timeout", "30")
            assert (report["result"], report["new_address"]) == ("moved", f"127.0.0.1:{to.port}"), report["reasons"]
            written = len(writer.acknowledged)
            lab.wait_until(lambda: writer.more_than(written + 10), "the writer goes on")  # noqa: B023 - called at once
    master, _ = lab.wait_agreement(sentinels, servers)
    assert master is servers[0]
    assert writer.lost_on(master) == []
    assert (traces(servers), full_copies(servers)) == (before, copies)


def test_a_handover_that_arrives_after_the_pause_waits_for_the_replica(lab: Lab) -> None:
    master, replica, _ = lab.trio_of_servers()
    lab.wait_until(lambda: str(master.info("replication")).count("online") == 2, "the replicas are online")
    replica.ask("CLIENT", "PAUSE", 60_000, "WRITE")  # it applies nothing, but would obey PSYNC FAILOVER
    master.ask("SET", "written", "after the pause")
    late = HandOver(ServerLink("mymaster", Address("127.0.0.1", master.port)), "127.0.0.1", replica.port, 200, True)
    with socket.create_connection(("127.0.0.1", master.port), timeout=60) as sock:
        sock.sendall(server_commands.hand_over(late, None).data + b"PING\r\n")
        assert b"+PONG\r\n" in iter(sock.makefile("rb").readline, b"")
    lab.wait_until(lambda: master.info("replication")["master_failover_state"] == "no-failover", "it has ended")
    assert master.info("replication")["role"] == "master"


@pytest.mark.parametrize("permission", ["+replconf", "-replconf"])
def test_a_switchover_asks_for_acknowledgements_and_works_without_them(lab: Lab, permission: str) -> None:
    servers = lab.trio_of_servers()
    for server in servers:
        server.ask("ACL", "SETUSER", "sentinel", "on", ">secret", "allchannels", "+@all", permission)
    sentinels = lab.quorum(OURS, Monitor(servers[0].port))
    for sentinel in sentinels:
        sentinel.ask("SENTINEL", "SET", "mymaster", "auth-user", "sentinel", "auth-pass", "secret")
    report = switchover(sentinels[0], "--to", f"127.0.0.1:{servers[1].port}", "--timeout", "30")
    assert report["result"] == "moved", report["reasons"]
    assert ("replconf" in str(servers[1].ask("ACL", "LOG"))) == (permission == "-replconf")


def test_who_ordered_it_and_why_is_remembered(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    sentinels = lab.quorum(OURS, Monitor(servers[0].port))
    plan = switchover(sentinels[0], "--plan")
    assert (plan["result"], len(plan["steps"])) == ("possible", 4)
    report = switchover(sentinels[0], "--timeout", "30", "--reason", "new kernel")
    assert report["result"] == "moved", report["reasons"]
    words = [sys.executable, "-m", "trio_sentinel", "history", f"127.0.0.1:{sentinels[1].port}", "--plain"]
    told = subprocess.run(words, capture_output=True, text=True, timeout=60, check=True).stdout
    assert "new kernel" in told
    assert "requested by" in told


def test_a_switchover_without_a_majority_is_refused(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    sentinels = lab.quorum(OURS, Monitor(servers[0].port, down_after_ms=1000))
    for one in sentinels[1:]:
        one.kill()

    def refusals(*words: str) -> list[str]:
        return [reason["code"] for reason in switchover(sentinels[0], *words)["reasons"]]

    lab.wait_until(lambda: refusals("--plan")[:1] == ["no-majority"], "the others are down")
    assert refusals()[:1] == ["noquorum"]
    assert servers[0].role == "master"


@pytest.mark.parametrize("flavour", FLAVOURS, ids=lambda flavour: flavour.value)
def test_blocked_clients_see_a_closed_connection_and_the_permission_for_that_is_optional(
    lab: Lab, flavour: Flavour
) -> None:
    first = lab.server(flavour)
    second = lab.server(flavour, replica_of=first)
    (sentinel,) = lab.quorum([Kind.OURS], Monitor(first.port, quorum=1), replicas=1)
    blocking = (("BRPOP", "jobs", 0), ("XREAD", "BLOCK", 0, "STREAMS", "events", "$"))
    with ExitStack() as stack:
        crowd = [stack.enter_context(closing(Conn(first.port, timeout_s=60))) for _ in range(20)]
        for idle in crowd:  # CLIENT LIST gets longer than any INFO that is kept
            idle.ask("CLIENT", "SETNAME", "x" * 20_000)
        blocked = [stack.enter_context(closing(Conn(first.port, timeout_s=60))) for _ in blocking]
        for conn, words in zip(blocked, blocking, strict=True):
            conn.send(*words)
        lab.wait_until(lambda: first.info("clients")["blocked_clients"] == 2, "the clients are blocked")
        assert switchover(sentinel, "--timeout", "30")["result"] == "moved"
        for conn in blocked:
            with pytest.raises(ConnectionError):
                conn.read()
    lab.wait_agreement([sentinel], [first, second])
    for server in (first, second):
        server.ask("ACL", "SETUSER", "default", "-client|list")
    lab.wait_until(  # it is refused just after another one
        lambda: switchover(sentinel, "--timeout", "30")["result"] == "moved", "the master has changed again"
    )
