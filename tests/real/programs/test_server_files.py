"""A server's configuration file after the sentinels have rewritten it."""

from __future__ import annotations

import shlex

import pytest

from tests.lab.harness.lab import Flavour, Kind, Lab, Monitor
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.served import served_servers
from tests.lab.harness.servers import FLAVOURS
from tests.real.test_durable import confirm, run, start

pytestmark = [pytest.mark.real, pytest.mark.any_server]


@pytest.mark.long
@pytest.mark.parametrize("flavour", FLAVOURS)
def test_users_in_an_included_file_are_reported_by_doctor_and_repaired_by_serve(lab: Lab, flavour: Flavour) -> None:
    flavour.needs_redis_7("it accepts a user twice")
    (server,) = served_servers(lab, count=1, flavour=flavour)
    users = server.conf_path.with_name("users.conf")
    users.write_text("user app on >secret ~* +@all\n")
    server.conf_path.write_text(server.conf_path.read_text() + f"include {users}\n")
    lab.start(server)
    sentinel = lab.sentinel(Kind.OURS, Monitor(server.port))

    def warnings() -> list[str]:
        findings = run("doctor", str(sentinel.conf_path), "--json")["findings"]
        return [one["text"] for one in findings if one["code"] == "declared-twice"]

    (text,) = warnings()
    assert "user app" in text
    server.ask("CONFIG", "REWRITE")
    server.kill()
    server.spawn()
    assert server.wait_exit() == 1
    server.follow([sentinel.port])
    server.spawn()
    lab.wait_until(lambda: server.role == "master", "it starts under serve")
    assert "app" in server.ask("ACL", "USERS")
    assert warnings() == []


@pytest.mark.long
def test_a_managed_file_never_changes_and_the_working_copy_keeps_the_fence(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    for one in servers:
        one.kill()
        working = str(one.conf_path.with_name("working.conf"))
        copy = shlex.join([str(REPOSITORY / "docs/deploy/working-conf.sh"), str(one.conf_path), working])
        one.argv = ["sh", "-c", f"{copy} && exec {shlex.join([one.flavour.binary, working])}"]
        one.conf_path.write_text(one.conf() + "maxmemory 1gb\n")
    lab.start(*servers)
    managed = [one.conf() for one in servers]
    sentinels, first = start(lab, servers), servers[0]
    lab.wait_until(lambda: "replicaof" in first.conf_path.with_name("working.conf").read_text(), "the fence is saved")
    confirm(lab, first, "confirmed")
    assert [one.conf() for one in servers] == managed

    for one in sentinels:
        one.stop()
    first.kill()
    first.conf_path.write_text(managed[0].replace("maxmemory 1gb\n", ""))
    lab.start(first)
    assert first.role == "slave"
    assert [first.ask("CONFIG", "GET", name)[1] for name in ("min-replicas-to-write", "maxmemory")] == ["1", "0"]
    for one in sentinels:
        one.cont()
    lab.wait_agreement(sentinels, servers)
    assert [one.ask("GET", "key") for one in servers] == ["confirmed"] * 3
