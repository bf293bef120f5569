"""Two hosts are rebuilt while the master's host is away, and begin a new deployment."""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.harness.generated import NAME, Generated, Host, open_generated
from tests.lab.harness.machines import SERVER_PORT, hosts_missing
from tests.lab.harness.servers import Flavour, redis7_missing
from tests.lab.harness.waiting import check, wait_until
from trio_sentinel.model.observe.history.lineage import STARTED_TOGETHER_MS

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long, pytest.mark.ours_only, pytest.mark.timeout(900)]


@pytest.fixture
def deployment(tmp_path: Path, setup: str) -> Iterator[Generated]:
    if missing := hosts_missing() or redis7_missing():
        pytest.skip(missing)
    with open_generated(tmp_path, Flavour.REDIS70, f'setup = "{setup}"') as generated:
        for host in generated.hosts:
            host.boot()
        yield generated


def ask(deployment: Generated, host: Host, *words: object, user: str = "app") -> object:
    return wait_until(lambda: [deployment.call(host, SERVER_PORT, *words, user=user)], "it answers", seconds=120)[0]


def operate(deployment: Generated, *words: str) -> None:
    def succeeds() -> bool:
        done = deployment.operate(*words)
        check(done.returncode == 0, done.stdout + done.stderr)
        return True

    wait_until(succeeds, words[0], seconds=120, pause=1)


def reinstall(host: Host) -> None:
    host.power_off()
    shutil.rmtree(host.data)
    shutil.rmtree(host.state)
    host.install()
    host.boot()


def conflict(deployment: Generated) -> dict:
    status = deployment.operate("status", "--json")
    check("have begun a new deployment" in status.stdout, status.stdout + status.stderr)
    return json.loads(status.stdout)["masters"][0]


@pytest.mark.parametrize("setup", ["durable", "available"])
def test_status_names_the_conflict_and_its_step_brings_back_the_old_data(deployment: Generated) -> None:
    first, survivor, third = deployment.hosts
    deployment.wait_healthy()
    operate(deployment, "switchover", NAME, "--to", f"{survivor.address}:{SERVER_PORT}")
    assert deployment.wait_healthy() is survivor
    ask(deployment, survivor, "SET", "old", 1)
    ask(deployment, survivor, "SAVE", user="operator")
    for host in (third, first, survivor):
        host.power_off()
    reinstall(first)
    reinstall(third)
    ask(deployment, first, "SET", "new", 1)
    wait_until(lambda: deployment.info(third)["master_link_status"] == "up", "it has a replica", seconds=120)
    time.sleep(STARTED_TOGETHER_MS / 1000 + 2)  # or the old sentinel takes them for its own, and the sentinels meet
    survivor.boot()

    report = wait_until(lambda: conflict(deployment), "status names the conflict", seconds=120, pause=1)
    assert report["diagnosis"]["cause"]["code"] == "data-conflict"
    assert not any(one["agrees"] and one["master_address"] != report["address"] for one in report["sentinels"])

    ask(deployment, survivor, "SAVE", user="operator")
    shutil.copy(survivor.data / "dump.rdb", first.data / "restore.rdb")
    reinstall(survivor)
    deployment.wait_settled()
    operate(deployment, "pause", NAME, "--for", "1h", "--reason", "restore")
    first.services["server"].end()
    first.services["server"].start()
    wait_until(lambda: ask(deployment, first, "GET", "old") == "1", "the backup is restored", seconds=120)
    deployment.wait_settled()
    operate(deployment, "resume", NAME)
    assert ask(deployment, deployment.wait_healthy(), "MGET", "old", "new") == ["1", None]
