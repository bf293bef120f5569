"""Servers that change after their start: what the installer of ``init`` does to them, and what ``doctor`` finds."""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path

import msgspec
import pytest
import trio

from tests.lab.harness.lab import LOOPBACK, MASTER, Flavour, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.servers import FLAVOURS, DataServer
from tests.real.test_durable import DEFAULT, fenced, run
from trio_sentinel.client.access import Access
from trio_sentinel.model.values import Address
from trio_sentinel.provision import manifest
from trio_sentinel.provision.install.live import Live
from trio_sentinel.provision.manifest import Service

pytestmark = [pytest.mark.real, pytest.mark.ours_only]

LIVE = Live(host=LOOPBACK, sentinels=[], masters=[MASTER], access=Access())


def findings(sentinel: Sentinel, code: str) -> list[dict]:
    return [one for one in run("doctor", str(sentinel.conf_path), "--json")["findings"] if one["code"] == code]


def release(live: Live, server: DataServer) -> str:
    none = frozenset[str]()
    service = Service(kind="server", unit="", ports=(server.port,), master=MASTER, reads_at_start=none, reloads=none)
    return trio.run(live.release, service)


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_a_running_server_gets_the_settings_of_the_trial_and_doctor_compares_them(lab: Lab, flavour: Flavour) -> None:
    flavour.needs_redis_7("init needs it")
    trial, server = lab.server(flavour), lab.server(flavour)
    trial.ask("CONFIG", "SET", "maxmemory", "1gb", "replica-priority", "7", "save", "60 1 5 100")
    trial.ask("CONFIG", "SET", "appendfsync", "always")
    server.ask("CONFIG", "SET", "hz", "50")
    wanted = trio.run(LIVE.read_settings, Address(LOOPBACK, trial.port))
    assert not wanted.values.keys() & {"databases", "port", "masterauth", "min-replicas-to-write"}

    sentinel = lab.sentinel(Kind.OURS, Monitor(server.port), start=False)
    (file := sentinel.conf_path.parent / manifest.server_settings(MASTER)).parent.mkdir(parents=True)
    file.write_bytes(msgspec.json.encode(wanted))
    (found,) = findings(sentinel, "not-as-inventory")
    assert "hz is '50', not '10'" in found["text"]

    trio.run(LIVE.configure, server.port, wanted.differences(trio.run(LIVE.config, server.port)))
    assert [server.ask("CONFIG", "GET", name)[1] for name in ("maxmemory", "hz")] == [str(2**30), "10"]
    assert server.ask("CONFIG", "GET", "appendfsync")[1] == "always"
    assert wanted.read_at_start(b"appendfsync always\nno-appendfsync-on-rewrite no") == wanted.read_at_start(b"")
    assert findings(sentinel, "not-as-inventory") == []


def test_only_a_server_that_is_down_may_be_restarted_without_an_answer(lab: Lab) -> None:
    server = lab.server()
    locked_out = Live(host=LOOPBACK, sentinels=[], masters=[], access=Access(user="operator", password="wrong"))
    assert "password is wrong" in release(locked_out, server)
    server.kill()
    assert release(locked_out, server) == ""


def test_the_reason_for_a_refused_switchover_is_passed_on(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    for replica in servers[1:]:
        replica.ask("CONFIG", "SET", "maxmemory", "1")
    sentinel = lab.sentinel(Kind.OURS, Monitor(servers[0].port, quorum=1))
    lab.wait_until(partial(sentinel.ask, "SENTINEL", "REPLICAS", MASTER), "it knows a replica")
    live = Live(host=LOOPBACK, sentinels=[Address(LOOPBACK, sentinel.port)], masters=[MASTER], access=Access())
    lab.wait_until(lambda: "maxmemory" in release(live, servers[0]), "the switchover is refused for the limit")


@pytest.mark.long
def test_doctor_reports_a_master_without_its_replicaof_line(lab: Lab) -> None:
    servers, sentinels = fenced(lab, DEFAULT)
    lab.wait_until(lambda: "replicaof" in servers[0].conf(), "the line is saved")
    assert findings(sentinels[0], "no-replicaof") == []
    servers[0].ask("CONFIG", "REWRITE")
    assert [one["about"] for one in findings(sentinels[0], "no-replicaof")] == [f"{LOOPBACK}:{servers[0].port}"]


@pytest.mark.long
def test_doctor_reports_a_replaced_program(lab: Lab) -> None:
    server = lab.server()
    server.kill()
    server.argv[0] = program = shutil.copy(original := server.argv[0], lab.directory / "valkey-server")
    lab.start(server)
    sentinel = lab.sentinel(Kind.OURS, Monitor(server.port), start=False)
    assert findings(sentinel, "old-program") == []
    Path(program).unlink()
    shutil.copy(original, program)
    assert len(findings(sentinel, "old-program")) == 1


@pytest.mark.long
def test_doctor_asks_a_sentinel_that_cannot_save_for_its_problems_and_its_master(lab: Lab) -> None:
    """``doctor`` gets a copy of the file from before a failover, which it can save."""
    servers = lab.trio_of_servers()
    sentinel = lab.sentinel(Kind.OURS, Monitor(servers[0].port, quorum=1))
    lab.wait_acquainted([sentinel], replicas=2)
    (stale := lab.directory / "stale.conf").write_text(sentinel.conf_path.read_text())
    lab.wait_until(
        lambda: run("switchover", MASTER, f"{LOOPBACK}:{sentinel.port}", "--json").get("new_address"), "it moves"
    )
    lab.wait_agreement([sentinel], servers)
    sentinel.conf_path.unlink()
    sentinel.conf_path.mkdir()  # unlike a permission, this also stops root
    sentinel.client.pipeline(transaction=False).execute_command("SENTINEL", "FLUSHCONFIG").execute(raise_on_error=False)
    found = {one["code"]: one["level"] for one in run("doctor", str(stale), "--json")["findings"]}
    assert (found.get("disk"), found.get("master-is-replica")) == ("problem", None)
