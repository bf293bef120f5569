"""Durable mode with real servers. ``make search`` has partitions and random faults."""

from __future__ import annotations

import contextlib
import json
import select
import signal
import subprocess
import sys

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.lab.harness.connection import Conn
from tests.lab.harness.lab import Flavour, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.servers import DEFAULT, FLAVOURS, DataServer
from trio_sentinel.model.values import Position
from trio_sentinel.wire import marker

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.long]

BOTH = pytest.mark.parametrize("flavour", FLAVOURS, ids=lambda flavour: flavour.value)


def start(lab: Lab, servers, kinds=(Kind.OURS,) * 3, first_settings: str = "") -> list[Sentinel]:
    sentinels = [lab.sentinel(kind, Monitor(servers[0].port), start=False) for kind in kinds]
    for one in sentinels:
        more = first_settings if one is sentinels[0] else ""
        one.conf_path.with_name("sentinel.toml").write_text(f"[durable]\nmymaster = 1\n{more}")
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=2)
    return sentinels


def fenced(lab: Lab, flavour: Flavour) -> tuple[tuple[DataServer, ...], list[Sentinel]]:
    servers = lab.trio_of_servers(flavour)
    sentinels = start(lab, servers)
    lab.wait_until(lambda: all("min-replicas-to-write 1" in one.conf() for one in servers), "the fence is saved")
    lab.wait_until(lambda: master_of(sentinels[0])["failover"]["possible"], "a failover would work")
    return servers, sentinels


def master_of(sentinel: Sentinel) -> dict:
    return run("status", f"127.0.0.1:{sentinel.port}", "--json")["masters"][0]


def run(*words: str) -> dict:
    program = [sys.executable, "-m", "trio_sentinel", *words]
    return json.loads(subprocess.run(program, capture_output=True, text=True, timeout=60, check=False).stdout)


def confirm(lab: Lab, server: DataServer, value: str) -> None:
    def confirmed() -> bool:
        try:
            return server.client.pipeline(transaction=False).set("key", value).wait(1, 1000).execute()[1] >= 1
        except redis.RedisError:
            return False

    lab.wait_until(confirmed, "a replica confirms a write")


@BOTH
def test_a_master_that_restarts_empty_is_not_copied(lab: Lab, flavour: Flavour) -> None:
    """No sentinel can act, and the servers synchronise without a delay."""
    servers, sentinels = fenced(lab, flavour)
    confirm(lab, servers[0], "confirmed")
    for one in sentinels:
        one.stop()
    servers[0].kill()
    lab.start(servers[0])
    assert servers[0].role == "slave"
    for one in sentinels:
        one.cont()
    master, _ = lab.wait_agreement(sentinels, servers)
    assert [one.ask("GET", "key") for one in servers] == ["confirmed"] * 3
    assert "replicaof" in master.conf()


@BOTH
def test_a_master_that_a_switchover_has_promoted_restarts_detached(lab: Lab, flavour: Flavour) -> None:
    servers, sentinels = fenced(lab, flavour)
    old, new, other = servers
    confirm(lab, old, "before")
    copies = [one.client.info()["sync_full"] for one in servers]
    run("switchover", "mymaster", f"127.0.0.1:{sentinels[0].port}", "--to", f"127.0.0.1:{new.port}", "--json")
    lab.wait_until(lambda: old.follows(new) and other.follows(new), "both follow the new master")
    lab.wait_agreement(sentinels, servers)
    confirm(lab, new, "confirmed")
    assert [one.client.info()["sync_full"] for one in servers] == copies
    for one in sentinels:
        one.stop()
    new.kill()
    lab.start(new)
    assert new.client.info()["master_port"] == 0
    for one in sentinels:
        one.cont()
    lab.wait_agreement(sentinels, servers)
    assert [one.ask("GET", "key") for one in servers] == ["confirmed"] * 3


@BOTH
def test_no_failover_until_the_replica_that_confirmed_is_back(lab: Lab, flavour: Flavour) -> None:
    (first, confirming, lagging), sentinels = fenced(lab, flavour)
    lagging.configure({"masteruser": "nobody", "masterauth": "wrong"})
    lagging.ask("CLIENT", "KILL", "TYPE", "master")
    confirm(lab, first, "confirmed")
    confirming.send_signal(signal.SIGSTOP)
    first.kill()
    lagging.configure({"masteruser": "", "masterauth": ""})
    lab.wait_event(sentinels[0], "+odown")

    def missing() -> list[str]:
        reasons = master_of(sentinels[0])["failover"]["reasons"]
        return [one["fields"]["servers"] for one in reasons if one["code"] == "missing-replica"]

    assert lab.wait_until(missing, "status names the missing replica") == [f"127.0.0.1:{confirming.port}"]
    confirming.cont()
    lab.wait_until(lambda: lagging.follows(confirming), "the other replica follows the one that confirmed")
    assert confirming.ask("GET", "key") == "confirmed"


def test_status_and_doctor_say_where_the_promise_does_not_hold(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    servers[1].deny("config|set")
    sentinels = start(lab, servers, (Kind.OURS, Kind.OURS, Kind.VALKEY))
    lab.wait_until(lambda: "no-fence" in [one["code"] for one in master_of(sentinels[0])["problems"]], "it is reported")
    findings = run("doctor", str(sentinels[0].conf_path), "--json")["findings"]
    problems = {(one["code"], one["about"]) for one in findings if one["level"] == "problem"}
    assert problems == {("no-fence", f"127.0.0.1:{servers[1].port}"), ("not-durable", f"127.0.0.1:{sentinels[2].port}")}


@BOTH
def test_a_file_that_cannot_be_rewritten_is_reported_by_every_sentinel(lab: Lab, flavour: Flavour) -> None:
    servers = lab.trio_of_servers(flavour)
    servers[0].conf_path.unlink()
    servers[0].conf_path.mkdir()  # unlike a permission, this also stops root
    sentinels, address = start(lab, servers), f"127.0.0.1:{servers[0].port}"

    def unsaved(sentinel: Sentinel) -> list[dict]:
        return [one["fields"] for one in master_of(sentinel)["problems"] if one["code"] == "no-fence"]

    def by_doctor(sentinel: Sentinel) -> list[str]:
        findings = run("doctor", str(sentinel.conf_path), "--json")["findings"]
        return [one["about"] for one in findings if one["code"] == "no-fence"]

    lab.wait_until(lambda: any("Rewriting config file" in one.log() for one in sentinels), "the error is logged")
    for one in sentinels:
        (fields,) = unsaved(one)
        assert (fields["address"], fields["error"][:25]) == (address, "ERR Rewriting config file")
    assert [by_doctor(one) for one in sentinels[1:]] == [[address]] * 2
    if flavour.release < (7, 0):
        return  # its command statistics do not list subcommands
    for one in sentinels:
        one.kill()
    lab.start(*sentinels)
    lab.wait_until(lambda: unsaved(sentinels[0]), "it is reported after a restart of all sentinels")


def with_files(lab: Lab, servers) -> None:
    for one in servers:
        one.ask("CONFIG", "SET", "appendonly", "yes")
    lab.wait_until(lambda: all(one.client.info().get("aof_current_size") for one in servers), "the files are written")


def marker_of(server: DataServer) -> Position | None:
    with redis.Redis(port=server.port, db=marker.DATABASE) as client:
        return marker.parse(client.get(marker.KEY) or b"")


@BOTH
def test_after_a_restart_of_all_servers_the_file_with_the_highest_marker_wins(lab: Lab, flavour: Flavour) -> None:
    servers, sentinels = fenced(lab, flavour)
    first, confirming, lagging = servers
    with_files(lab, servers)
    confirming.configure({"replica-serve-stale-data": "no"})  # its marker is read all the same
    for one in (confirming, lagging):
        one.ask("CONFIG", "REWRITE")
    before = lab.wait_until(lambda: marker_of(lagging), "the replicas have a marker")
    lagging.configure({"masteruser": "nobody", "masterauth": "wrong"})
    lagging.ask("CLIENT", "KILL", "TYPE", "master")
    confirm(lab, first, "confirmed")
    lab.wait_until(lambda: marker_of(confirming) > max(before, marker_of(lagging)), "a marker follows the write")
    for one in (*sentinels, *servers):
        one.kill()
    lab.start(*servers, *sentinels)
    master, _ = lab.wait_agreement(sentinels, servers)
    lab.wait_until(lambda: master.role == "master" and marker_of(master).epoch > before.epoch, "it is promoted")
    assert master is confirming
    assert master.client.config_get("replica-serve-stale-data") == {"replica-serve-stale-data": "no"}
    assert [one.ask("GET", "key") for one in servers] == ["confirmed"] * 3


def test_status_and_doctor_name_the_permissions_for_the_marker(lab: Lab) -> None:
    servers, sentinels = fenced(lab, DEFAULT)
    servers[0].ask("ACL", "SETUSER", "default", "-eval")
    with_files(lab, servers)
    lab.wait_until(lambda: "no-marker" in [one["code"] for one in master_of(sentinels[0])["problems"]], "status warns")
    findings = run("doctor", str(sentinels[0].conf_path), "--json")["findings"]
    (found,) = (one for one in findings if one["code"] == "no-marker")
    assert found["about"] == f"127.0.0.1:{servers[0].port}"
    assert marker.PERMISSIONS in found["hint"]
    servers[0].kill()
    lab.wait_event(sentinels[0], "+switch-master")


def test_doctor_names_what_makes_a_file_differ_from_the_masters_data(lab: Lab) -> None:
    servers, sentinels = fenced(lab, DEFAULT)
    with_files(lab, servers)
    servers[1].configure({"replica-read-only": "no"})
    has_faulty_replay = not DEFAULT.is_valkey and DEFAULT.release >= (7, 4)
    with contextlib.suppress(redis.ResponseError):  # older servers lack the command
        servers[0].ask("EVAL", "redis.call('HSET', 'h', 'f', 1) redis.call('HEXPIRE', 'h', 900, 'FIELDS', 1, 'f')", 0)
    codes = {one["code"] for one in run("doctor", str(sentinels[0].conf_path), "--json")["findings"]}
    assert "own-writes" in codes and ("field-expiry" in codes) == has_faulty_replay


def test_a_minority_sends_no_client_to_its_fenced_master(lab: Lab) -> None:
    """Silence looks like a partition. Before and after it, the same request gets the address."""
    (master, *replicas), (alone, *others) = fenced(lab, DEFAULT)
    address, ask = ["127.0.0.1", str(master.port)], lambda: alone.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
    client = redis.Sentinel([("127.0.0.1", alone.port)], socket_timeout=10)

    def peers() -> list[dict]:
        return client.sentinels[0].sentinel_sentinels("mymaster")

    def error() -> str:
        try:
            ask()
        except redis.ResponseError as refused:
            return str(refused)
        return ""

    for one in others:
        one.stop()
    lab.wait_until(lambda: sum("s_down" in one["flags"] for one in peers()) == 2, "it is alone")
    assert ask() == address, "a master that accepts writes is still advertised"
    writer = client.master_for("mymaster", retry=Retry(NoBackoff(), 0))
    writer.ping()
    for one in replicas:
        one.send_signal(signal.SIGSTOP)
    assert lab.wait_until(error, "the address is withheld").startswith("IDONTKNOW")
    with pytest.raises(redis.sentinel.MasterNotFoundError):
        client.discover_master("mymaster")

    def asks_again() -> bool:
        with contextlib.suppress(redis.ResponseError, redis.ConnectionError):
            try:
                writer.set("key", "value")
            except redis.sentinel.MasterNotFoundError:
                return True
        return False

    lab.wait_until(asks_again, "a connected writer is sent back to the sentinels")
    for one in replicas:
        one.cont()
    lab.wait_until(lambda: not error(), "the master accepts writes again")
    assert client.discover_master("mymaster") == ("127.0.0.1", master.port)


def test_the_discovery_port_of_a_minority_refuses_to_describe_its_fenced_master(lab: Lab) -> None:
    """Only an error makes node-redis ask another sentinel."""
    servers, second, relay = lab.trio_of_servers(), lab.ports.claim(), lab.ports.claim()
    settings = f"[relay]\nsentinel_port = {second}\nports.mymaster = {relay}\n"
    alone, *others = start(lab, servers, first_settings=settings)
    lab.wait_until(lambda: "min-replicas-to-write 1" in servers[0].conf(), "the fence is saved")

    def is_refused(port: int) -> bool:
        with contextlib.closing(Conn(port, timeout_s=30)) as conn:
            return str(conn.ask("SENTINEL", "MASTER", "mymaster")).startswith("IDONTKNOW")

    assert not is_refused(second)
    for one in (*others, *servers[1:]):
        one.stop()
    lab.wait_until(lambda: is_refused(second), "the description is withheld")
    assert not is_refused(alone.port)


def test_idle_clients_make_room_for_the_replicas_of_a_full_master(lab: Lab) -> None:
    """No write is refused, as behind a relay that holds requests back."""
    (master, *replicas), _ = fenced(lab, DEFAULT)
    with contextlib.ExitStack() as stack:
        admin, *idle = (stack.enter_context(contextlib.closing(Conn(master.port, timeout_s=30))) for _ in range(40))
        assert {one.ask("PING") for one in idle} == {"PONG"}
        assert admin.ask("CONFIG", "SET", "maxclients", 30) == "OK"
        assert admin.ask("CLIENT", "KILL", "TYPE", "replica") == len(replicas)
        lab.wait_until(lambda: select.select([one.sock for one in idle], [], [], 0)[0], "clients are disconnected")
        confirm(lab, master, "there is room")
