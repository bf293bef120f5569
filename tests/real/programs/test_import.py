"""``trio-sentinel import`` with real servers. ``make lab ARGS=import`` has the files of ``init``, TLS and faults."""

from __future__ import annotations

import json
import threading
from contextlib import suppress
from itertools import count

import pytest
import redis

from tests.lab.harness.lab import Kind, Lab, Monitor
from tests.lab.harness.processes import open_client
from tests.lab.harness.servers import DataServer
from tests.real.programs.imports import deployment, run
from trio_sentinel.cli import main
from trio_sentinel.cli.importing import cutover, waiting
from trio_sentinel.cli.importing import source as old_master
from trio_sentinel.cli.importing.target import Target

pytestmark = pytest.mark.real


@pytest.mark.parametrize("durable", [0, 1], ids=["available", "durable"])
def test_no_acknowledged_write_is_lost(lab: Lab, durable: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """The client keeps writing to the old master, also after the cutover."""
    old = lab.server()
    (old_replica,) = lab.replicas_of(old, 100)
    master, replica, sentinel = deployment(lab, durable)
    for server in (old, old_replica):
        server.ask("ACL", "SETUSER", "mover", "on", ">old-secret", "+@all")
    monkeypatch.setenv("TRIO_SENTINEL_SOURCE_PASSWORD", "old-secret")
    before = master.ask("CONFIG", "GET", "master*", "replica-announce-port")
    acknowledged, stop = list[int](), threading.Event()

    def write() -> None:
        with open_client(old.port) as client:
            for number in count():
                with suppress(redis.ResponseError):
                    client.set(f"key:{number}", number)
                    acknowledged.append(number)
                if stop.wait(0.002):
                    return

    writer = threading.Thread(target=write)
    writer.start()
    try:
        assert run(old, sentinel, "--source-user", "mover") == 0
        assert {old.info()[f"slave{n}"]["port"] for n in (0, 1)} == {old_replica.port, 1}
        master.ask("CONFIG", "REWRITE")
        assert run(old, sentinel, "--source-user", "mover", "--finish") == 0
    finally:
        stop.set()
        writer.join()
    assert master.ask("SET", "new", "1")
    for server in (master, replica):
        assert server.client.exists(*(f"key:{number}" for number in acknowledged)) == len(acknowledged) > 0
    old_replica.ask("REPLICAOF", "NO", "ONE")
    for server in (old, old_replica):
        with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
            server.ask("SET", "late", "1")
    assert master.ask("CONFIG", "GET", "master*", "replica-announce-port") == before
    assert "old-secret" not in master.conf() and "import" not in master.conf()
    assert ("replicaof 127.0.0.0 0" in master.conf()) == bool(durable)


@pytest.mark.long
def test_each_refusal_leaves_the_old_master_writable(
    lab: Lab, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    old = lab.server()
    master, replica, sentinel = deployment(lab)

    def refused(why: str, *options: str, source: DataServer = old) -> None:
        assert run(source, sentinel, *options) == 3
        assert why in capsys.readouterr().err
        assert old.ask("SET", "key", "value")

    refused("is not copying", "--finish")
    refused("is a replica of", source=replica)
    refused("is a server of", source=master)
    old.deny("replconf")
    refused("+psync")
    old.ask("ACL", "SETUSER", "default", "+@all")
    assert run(old, sentinel) == 0

    def doctor() -> list[tuple[str, bool]]:
        capsys.readouterr()
        main(["doctor", "--json", str(sentinel.conf_path)])
        findings = json.loads(capsys.readouterr().out)["findings"]
        *others, about_peers = (one for one in findings if one["level"] != "ok")
        assert (about_peers["level"], about_peers["code"]) == ("warning", "no-peer-authentication")
        return [(one["code"], "--finish" in one["hint"]) for one in others]

    lab.wait_until(lambda: doctor() == [("master-is-replica", True)], "doctor names only the import")
    with monkeypatch.context() as patch:
        patch.setattr(old_master, "FENCES_SCRIPTS", (99, 0, 0))
        refused("Lua scripts", "--finish")

    async def lag_behind(connection: object) -> None:
        await fence(connection)
        master.ask("REPLICAOF", "127.0.0.1", lab.ports.claim())

    fence = cutover.fence
    monkeypatch.setattr(cutover, "fence", lag_behind)
    monkeypatch.setattr(waiting, "CATCH_UP_S", 0.2)
    old.ask("CONFIG", "SET", "min-replicas-max-lag", "0", "min-replicas-to-write", "5")
    refused("accepts writes again", "--finish")
    master.ask("REPLICAOF", "127.0.0.1", old.port)
    lab.wait_until(lambda: run(old, sentinel) == 0, "the master is copying again")
    refused("has not caught up within 3.5 s", "--finish", "--timeout", "3.5")
    master.ask("REPLICAOF", "127.0.0.1", old.port)
    lab.wait_until(lambda: run(old, sentinel, "--abort") == 0, "the import is aborted")
    lab.wait_until(lambda: master.role == "master", "the master is one again")
    assert master.ask("CONFIG", "GET", "replica-announce-port") == replica.ask("CONFIG", "GET", "replica-announce-port")
    refused("has 1 key")


@pytest.mark.long
def test_without_a_fence_nothing_is_claimed_of_later_writes(
    lab: Lab, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    old = lab.server()
    master, _, sentinel = deployment(lab)
    old.ask("SET", "early", "1")
    assert run(old, sentinel) == 0

    async def write_late(target: Target) -> list[str]:
        old.ask("SET", "late", "1")
        return await wait_writable(target)

    wait_writable = cutover.wait_writable
    monkeypatch.setattr(cutover, "wait_writable", write_late)
    assert run(old, sentinel, "--finish", "--writers-stopped") == 1
    said = capsys.readouterr().out
    assert "has accepted a write" in said and "every write" not in said
    assert master.client.keys() == ["early"]


def test_a_server_may_deny_the_reading_of_its_title(lab: Lab) -> None:
    master = lab.server()
    master.deny("config|get")
    lab.replicas_of(master, 100)
    sentinel = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1))

    def calls(command: str, field: str) -> int:
        return int(master.info("commandstats").get(f"cmdstat_{command}", {}).get(field, 0))

    lab.wait_until(lambda: calls("config|get", "rejected_calls"), "the title is requested")
    hellos = calls("publish", "calls")
    lab.wait_until(lambda: calls("publish", "calls") > hellos + 2, "the sentinel continues")
    assert sentinel.master()["flags"] == "master"
    said = f"{sentinel.log()} {sentinel.info()}"
    assert "NOPERM" not in said and "config|get" not in said


def test_replace_deletes_nothing_if_it_must_refuse(lab: Lab, capsys: pytest.CaptureFixture[str]) -> None:
    old = lab.server()
    master, _, sentinel = deployment(lab)
    master.ask("SET", "kept", "1")

    def refused(why: str) -> None:
        assert run(old, sentinel, "--replace", "--discard-new-writes") == 3
        assert master.ask("EXISTS", "kept")
        assert why in capsys.readouterr().err

    old.deny("psync")
    refused("PSYNC")
    old.ask("ACL", "SETUSER", "default", "+@all")
    stock = lab.sentinel(Kind.VALKEY, Monitor(master.port, quorum=1))
    lab.wait_acquainted([sentinel, stock], replicas=1)
    refused(f"{stock.port} would end the copy")


@pytest.mark.long
def test_abort_warns_of_a_fence_that_it_cannot_lift(lab: Lab, capsys: pytest.CaptureFixture[str]) -> None:
    old = lab.server()
    _, _, sentinel = deployment(lab)
    assert run(old, sentinel) == 0
    old.ask("CONFIG", "SET", "min-replicas-to-write", old_master.FENCE, "requirepass", "changed")
    assert run(old, sentinel, "--abort") == 1
    assert "CONFIG SET min-replicas-to-write" in capsys.readouterr().out


def test_abort_repairs_a_master_that_was_replaced_during_the_copy(lab: Lab) -> None:
    master, _, sentinel = deployment(lab)
    (former,) = lab.replicas_of(master, 100)
    lab.wait_acquainted([sentinel], replicas=2)
    former.configure({"masterauth": "old-secret", "proc-title-template": "{listen-addr} before-import="})
    former.ask("CONFIG", "REWRITE")
    assert run(lab.server(), sentinel, "--abort") == 0
    assert "old-secret" not in former.conf() and "before-import" not in former.conf()
