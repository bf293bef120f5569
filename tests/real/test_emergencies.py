"""The procedures of docs/troubleshooting.md, on deployments from ``init`` with unchanged settings.

Those to which ``status`` leads step by step are also played by ``make search ARGS=--emergencies``.
"""

from __future__ import annotations

import json
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.lab.harness.disks import SlowFsync, Volume, compiler_missing
from tests.lab.harness.generated import NAME, RELAY_PORT, Generated, Host, open_generated
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, hosts_missing
from tests.lab.harness.servers import Flavour, redis7_missing
from tests.lab.harness.waiting import NotYet, check, wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long, pytest.mark.ours_only]
AVAILABLE = pytest.mark.parametrize("unbooted", [{"settings": 'setup = "available"'}], indirect=True, ids=["available"])


@pytest.fixture
def unbooted(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Generated]:
    if missing := hosts_missing() or redis7_missing():
        pytest.skip(missing)
    with open_generated(tmp_path, Flavour.REDIS70, **getattr(request, "param", {})) as generated:
        for host in generated.hosts:
            del host.services["haproxy"]
        yield generated


@pytest.fixture
def site(unbooted: Generated) -> Generated:
    """By default the durable set-up, with a write on every server."""
    return start(unbooted)


def start(site: Generated) -> Generated:
    for host in site.hosts:
        host.boot()
    write(site, site.wait_healthy(), "old")
    wait_until(lambda: all(value(site, host) == "old" for host in site.hosts), "all servers have the write")
    return site


def write(site: Generated, host: Host, text: str) -> None:
    port = RELAY_PORT if str(RELAY_PORT) in (host.etc / "sentinel.toml").read_text() else SERVER_PORT
    wait_until(lambda: site.call(host, port, "SET", "key", text, user="app"), "it accepts a write", seconds=120)


def value(site: Generated, host: Host) -> str | None:
    return site.call(host, SERVER_PORT, "GET", "key", user="app")


def wait_cause(site: Generated, code: str) -> dict:
    def diagnosis() -> dict:
        status = site.operate("status", "--json", "--timeout", "1")
        found = json.loads(status.stdout or "{}").get("masters", [{}])[0].get("diagnosis")
        check(found and found["cause"]["code"] == code, found)
        return found

    return wait_until(diagnosis, f"status reports {code}", seconds=120, pause=1)


def operate(site: Generated, *words: str) -> str:
    done = site.operate(*words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def rebuild(host: Host) -> None:
    host.power_off()
    host.machine.forget_connections()
    for directory in (host.data.parent, host.state):
        shutil.rmtree(directory)
    host.install()


def restart(host: Host, kind: str) -> None:
    host.services[kind].end(signal.SIGTERM)
    host.services[kind].start()


def monitor_anew(host: Host, master: Host) -> None:
    host.services["sentinel"].end(signal.SIGTERM)
    conf = host.etc / "sentinel.conf"
    conf.write_text(re.sub(rf"(sentinel monitor {NAME}) \S+", rf"\1 {master.address}", conf.read_text()))
    shutil.rmtree(host.state)
    host.install()


def rescue_last_host(site: Generated, number: int = 2) -> Host:
    survivor = site.hosts[number]
    for host in site.others(survivor):
        rebuild(host)
    wait_until(lambda: wait_cause(site, "no-majority")["last_resort_command"], "it offers a rescue", seconds=120)
    assert "even confirmed ones" in " ".join(operate(site, "rescue", NAME, "--fenced", "--plan").split())
    operate(site, "rescue", NAME, "--fenced")
    write(site, survivor, "new")
    return survivor


@pytest.mark.parametrize("number", [0, 2], ids=["the master survives", "a replica survives"])
def test_most_hosts_are_lost(site: Generated, number: int) -> None:
    survivor = rescue_last_host(site, number)
    restart(survivor, "sentinel")
    assert ", ".join(host.address for host in site.others(survivor)) in wait_cause(site, "hosts-lost")["step"]
    for host in site.others(survivor):
        host.boot()
    assert site.wait_healthy() is survivor
    assert [value(site, host) for host in site.hosts] == ["new"] * 3
    assert site.call(survivor, SERVER_PORT, "CONFIG", "GET", "min-replicas-to-write")[1] == "1"


@AVAILABLE
def test_most_hosts_of_the_available_setup_are_lost(site: Generated) -> None:
    survivor = rescue_last_host(site)
    for host in site.others(survivor):
        host.boot()
    assert site.wait_healthy() is survivor
    assert [value(site, host) for host in site.hosts] == ["new"] * 3


def test_lost_hosts_return_with_their_old_state(site: Generated) -> None:
    *lost, survivor = site.hosts
    for host in lost:
        host.power_off()
    wait_until(lambda: site.operate("rescue", NAME, "--fenced").returncode == 0, "it is accepted", seconds=120)
    write(site, survivor, "new")
    for host in lost:
        host.boot()
    assert (site.wait_healthy(), value(site, lost[0])) == (survivor, "new")


@pytest.mark.parametrize("unbooted", [{"hosts": 5, "sites": "aaabb"}], indirect=True, ids=["five hosts"])
def test_a_site_is_lost(site: Generated) -> None:
    """The procedure of docs/zones.md."""
    site_a, site_b = site.hosts[:3], site.hosts[3:]
    for host in site_a:
        rebuild(host)
    wait_until(lambda: site.operate("rescue", NAME, "--fenced", "--plan").returncode == 0, "it has a plan", seconds=120)
    operate(site, "rescue", NAME, "--fenced")
    (promoted,) = (host for host in site_b if site.info(host)["role"] == "master")
    assert value(site, promoted) == "old"
    write(site, promoted, "new")
    for host in site_a:
        host.boot()
    assert (site.wait_healthy(), value(site, site_a[0])) == (promoted, "new")


def test_a_durable_master_runs_without_enough_replicas(site: Generated) -> None:
    """The procedure of docs/durability.md."""
    master, *replicas = site.hosts
    for host in replicas:
        host.services["server"].end(signal.SIGKILL)
    wait_until(lambda: site.operate("rescue", NAME, "--fenced").returncode == 0, "it is accepted", seconds=120)
    write(site, master, "new")
    for host in replicas:
        host.services["server"].start()
    assert value(site, site.wait_healthy()) == "new"
    assert site.call(master, SERVER_PORT, "CONFIG", "GET", "min-replicas-to-write")[1] == "1"


def test_a_rescue_is_repeated_after_the_survivors_reboot(site: Generated) -> None:
    survivor = rescue_last_host(site)
    survivor.power_off()
    survivor.boot()
    wait_until(lambda: site.operate("rescue", NAME).returncode == 0, "it is accepted", seconds=120)
    assert value(site, survivor) == "new"
    write(site, survivor, "newer")
    assert "keeps setting" not in site.operate("status").stdout


def test_a_rescue_changes_nothing_if_the_operator_reaches_the_other_side_of_a_partition(site: Generated) -> None:
    site.partition(alone := site.hosts[2])
    where = f"{alone.address}:{SENTINEL_PORT}"
    plan = ("SENTINEL", "RESCUE", NAME, "FENCED", "PLAN")
    wait_until(lambda: "possible" in site.call(alone, SENTINEL_PORT, *plan), "it would accept that", seconds=120)
    done = site.operate("rescue", NAME, "--fenced", where)
    assert site.info(alone)["role"] == "slave"
    assert done.returncode == 1 or f"{site.hosts[0].address}:{SERVER_PORT} is the master" in done.stdout


def test_several_servers_accept_writes(site: Generated) -> None:
    survivor = rescue_last_host(site)
    site.partition(survivor)
    for host in site.others(survivor):
        host.boot()
    write(site, site.hosts[0], "other")
    assert all(host.address in wait_cause(site, "split-brain")["cause"]["text"] for host in (site.hosts[0], survivor))
    for host in site.others(survivor):
        monitor_anew(host, survivor)
    site.heal(survivor)
    for host in site.others(survivor):
        site.call(host, SERVER_PORT, "REPLICAOF", survivor.address, SERVER_PORT)
        host.services["sentinel"].start()
    assert value(site, site.wait_healthy()) == "new"


@AVAILABLE
def test_a_partition_leaves_two_masters(site: Generated) -> None:
    site.partition(old := site.hosts[0])
    assert "Repair the network" in wait_cause(site, "split-brain")["step"]
    site.heal(old)
    assert site.wait_healthy() is not old


def test_no_replica_can_be_promoted(site: Generated) -> None:
    master, *replicas = site.hosts
    for host in replicas:
        site.call(host, SERVER_PORT, "CONFIG", "SET", "replica-priority", 0)
    master.power_off()
    wait_until(lambda: site.operate("rescue", NAME, "--plan").returncode == 0, "a rescue is possible", seconds=120)
    operate(site, "rescue", NAME)
    (promoted,) = (host for host in replicas if site.info(host)["role"] == "master")
    assert value(site, promoted) == "old"
    write(site, promoted, "new")


def test_all_sentinels_have_lost_their_state(site: Generated) -> None:
    chosen = site.hosts[1]
    for host in site.hosts:
        host.power_off()
        monitor_anew(host, chosen)
    (chosen.data / "force-master.signal").touch()
    for host in site.hosts:
        host.boot()
    assert (site.wait_healthy(), value(site, chosen)) == (chosen, "old")


@pytest.mark.parametrize("kept", ["old", "new"])
def test_a_server_has_other_data_than_the_master(site: Generated, kept: str) -> None:
    master, replica, late = site.hosts
    late.power_off()
    for host in (master, replica):
        rebuild(host)
    for host in (master, replica):
        host.boot()
    write(site, master, "new")
    late.boot()
    wait_cause(site, "data-conflict")
    if kept == "new":
        site.call(late, SERVER_PORT, "REPLICAOF", master.address, SERVER_PORT)
    else:
        operate(site, "pause", NAME, "--for", "1h")
        site.call(late, SERVER_PORT, "SAVE")
        shutil.copy(late.data / "dump.rdb", master.data / "restore.rdb")
        restart(master, "server")
        wait_until(lambda: value(site, replica) == "old", "a replica has copied the backup", seconds=120)
        operate(site, "resume", NAME)
        restart(late, "server")
    site.wait_healthy()
    assert [value(site, host) for host in site.hosts] == [kept] * 3


def test_a_sentinels_state_file_is_corrupt(site: Generated) -> None:
    host = site.hosts[1]
    sentinel, state = host.services["sentinel"], host.state / "sentinel.conf"
    sentinel.end(signal.SIGTERM)
    state.write_bytes(state.read_bytes()[:100])
    sentinel.start()
    wait_until(lambda: f"mv {state} {state}.corrupt" in sentinel.out_path.read_text(), "it names the step", seconds=120)
    state.rename(f"{state}.corrupt")
    assert value(site, site.wait_healthy()) == "old"


def test_most_sentinels_have_a_corrupt_state_file(site: Generated) -> None:
    operate(site, "switchover", NAME)
    master = site.wait_healthy()
    for host in site.hosts[:2]:
        monitor_anew(host, master)
    for host in site.hosts[:2]:
        host.services["sentinel"].start()
    assert (site.wait_healthy(), value(site, master)) == (master, "old")


@pytest.mark.skipif(not Path("/dev/loop-control").exists(), reason="needs loop devices")
def test_a_data_disk_is_full(unbooted: Generated) -> None:
    host = unbooted.hosts[0]
    disk = Volume(host.data.parent, host.machine.directory / "data.img", megabytes=256)
    try:
        host.install()
        site = start(unbooted)
        disk.fill(0)
        with suppress(OSError, NotYet):
            site.call(host, SERVER_PORT, "SET", "large", "x" * 100_000, user="app")
        assert "Free space" in wait_cause(site, "data-disk")["step"]
        disk.free()
        assert value(site, site.wait_healthy()) == "old"
    finally:
        host.power_off()
        subprocess.run(["umount", "--lazy", disk.path], check=True)


@pytest.mark.parametrize("slow_hosts", [1, 3])
def test_a_slow_disk_moves_the_master_only_to_a_fast_one(unbooted: Generated, slow_hosts: int) -> None:
    if missing := compiler_missing():
        pytest.skip(missing)
    disks = [SlowFsync(host.machine.directory) for host in unbooted.hosts]
    for host, disk in zip(unbooted.hosts, disks, strict=True):
        disk.slow_down(0)
        host.services["server"].environment |= disk.environment
    site = start(unbooted)
    for disk in disks[:slow_hosts]:
        disk.slow_down(400)
    wait_cause(site, "slow-disk")
    if slow_hosts == 1:
        wait_until(lambda: site.settled_master() is not site.hosts[0], "the master has moved", seconds=120, pause=1)
    else:
        wait_until(lambda: site.operate("status").stdout.count("is slow") == 3, "all are reported", seconds=120)
    for disk in disks:
        disk.slow_down(0)
    assert (site.wait_healthy() is site.hosts[0]) is (slow_hosts == 3)
