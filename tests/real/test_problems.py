"""Why one sentinel alone could not do its part: told while its master is well, not when it dies."""

from __future__ import annotations

import asyncio
import resource
import time
from pathlib import Path

import coredis
import pytest
import redis
import valkey
from coredis.connection import TCPLocation

from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor, Sentinel

pytestmark = pytest.mark.real

WELL = "OK 1 usable Sentinels. Quorum and failover authorization can be reached"


@pytest.fixture
def sentinel(lab: Lab) -> Sentinel:
    if Kind.OURS.runs_as is not Kind.OURS:
        pytest.skip("stock tells of no such problem")
    lines = ["sentinel deny-scripts-reconfig no"]
    return lab.sentinel(Kind.OURS, Monitor(lab.server().port, quorum=1), lines=lines)


def wait_problem(lab: Lab, sentinel: Sentinel, code: str) -> str:
    """The answer of CKQUORUM once INFO has this problem."""

    def is_told() -> bool:
        lines = [value for name, value in sentinel.info().items() if name.startswith("problem")]
        return any(f"'code': '{code}'" in line for line in lines)

    lab.wait_until(is_told, f"INFO has the problem {code}")
    return sentinel.ask_error("SENTINEL", "CKQUORUM", MASTER)


def wait_well(lab: Lab, sentinel: Sentinel) -> None:
    lab.wait_until(lambda: sentinel.info()["sentinel_problems"] == "0", "the problem is over")
    assert sentinel.ask("SENTINEL", "CKQUORUM", MASTER) == WELL
    assert "problems" not in sentinel.master()


def test_a_directory_that_is_no_longer_writable_is_noticed_while_all_is_well(lab: Lab, sentinel: Sentinel) -> None:
    lab.wait_until(lambda: sentinel.ask("SENTINEL", "CKQUORUM", MASTER) == WELL, "all is well")
    directory = sentinel.conf_path.parent
    away = directory.with_name("away")
    directory.rename(away)  # root may write to every directory that is there
    told = wait_problem(lab, sentinel, "disk")
    assert told.startswith("NOQUORUM 0 usable Sentinels. The configuration cannot be saved")
    assert "No such file or directory" in sentinel.master()["problems"]
    assert list(sentinel.master())[-1] == "problems"
    check_clients(sentinel)
    away.rename(directory)
    wait_well(lab, sentinel)
    log = sentinel.log()
    assert log.count("not able to save the new configuration") == 1
    assert log.count("The configuration can be saved again") == 1


def check_clients(sentinel: Sentinel) -> None:
    """The libraries that people use understand a master and an INFO with problems."""
    for library in (redis, valkey):
        client = library.Redis(host=LOOPBACK, port=sentinel.port, decode_responses=True)
        try:
            assert client.sentinel_master(MASTER)["is_master"]
            assert client.sentinel_masters()[MASTER]["port"]
            found = client.info()
            assert (found["sentinel_problems"], found["problem0"]["code"]) == (1, "disk")
        finally:
            client.close()
    asyncio.run(check_coredis(sentinel))


async def check_coredis(sentinel: Sentinel) -> None:
    async with coredis.Redis(host=LOOPBACK, port=sentinel.port, decode_responses=True) as client:
        found = await client.info()
        assert (found["sentinel_problems"], found["problem0"]["code"]) == (1, "disk")  # type: ignore[index, call-overload]
    async with coredis.Sentinel([TCPLocation(LOOPBACK, sentinel.port)]) as finder:
        assert (await finder.discover_primary(MASTER))[0] == LOOPBACK


@pytest.mark.long
def test_a_script_that_is_gone_is_noticed(lab: Lab, sentinel: Sentinel, tmp_path: Path) -> None:
    script = tmp_path / "notify.sh"
    script.write_text("#!/bin/sh\n")
    script.chmod(0o755)
    assert sentinel.ask("SENTINEL", "SET", MASTER, "notification-script", str(script)) == "OK"
    script.chmod(0o644)
    told = wait_problem(lab, sentinel, "script")
    assert told.startswith(f"NOQUORUM 1 usable Sentinels. The script {script} is missing or not executable")
    script.chmod(0o755)
    wait_well(lab, sentinel)


@pytest.mark.long
def test_missing_file_descriptors_are_noticed(lab: Lab, sentinel: Sentinel) -> None:
    pid = sentinel.pid
    before = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    assert sentinel.info()["sentinel_problems"] == "0"
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, before[1]))  # 0, 1 and 2 are always in use
    told = wait_problem(lab, sentinel, "descriptors")
    assert "The sentinel is out of file descriptors" in told
    resource.prlimit(pid, resource.RLIMIT_NOFILE, before)
    wait_well(lab, sentinel)


def test_a_server_that_refuses_the_password_is_disconnected_and_the_log_says_why(lab: Lab, sentinel: Sentinel) -> None:
    """The master gets a password, and the sentinel a wrong one."""
    (server,) = lab.servers
    server.ask("CONFIG", "SET", "requirepass", "right")
    assert sentinel.ask("SENTINEL", "SET", MASTER, "auth-pass", "wrong") == "OK"
    refused = f"master {MASTER} {LOOPBACK} {server.port} rejects this sentinel's credentials: WRONGPASS"
    lab.wait_until(lambda: refused in sentinel.log(), "the log says why")
    for _ in range(20):
        assert "disconnected" in sentinel.master()["flags"]
        time.sleep(0.05)
    lab.wait_until(lambda: "s_down" in sentinel.master()["flags"], "the master is down for this sentinel")
    assert sentinel.log().count("rejects this sentinel's credentials") == 1
    assert sentinel.ask("SENTINEL", "SET", MASTER, "auth-pass", "right") == "OK"
    lab.wait_until(lambda: sentinel.master()["flags"] == "master", "the sentinel is logged in")


def test_the_log_names_a_command_that_the_server_forbids(lab: Lab, sentinel: Sentinel) -> None:
    (server,) = lab.servers
    server.ask("ACL", "SETUSER", "watcher", "on", ">secret", "allchannels", "+@all", "-info")
    assert sentinel.ask("SENTINEL", "SET", MASTER, "auth-user", "watcher", "auth-pass", "secret") == "OK"
    lab.wait_until(lambda: "denies this sentinel a command: NOPERM" in sentinel.log(), "the log says why")
    (line,) = [line for line in sentinel.log().splitlines() if "NOPERM" in line]
    assert "'info'" in line
    lab.wait_until(lambda: sentinel.master()["flags"] == "master", "the sentinel stays connected")
