"""The commands that ask running sentinels, against one deployment of ours and a stock one, through a failover."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from functools import partial
from typing import Any

import pytest

from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor, Sentinel, check
from tests.lab.harness.processes import REPOSITORY

pytestmark = pytest.mark.real

LIMIT_S = 60


def run(*words: str) -> tuple[int, str, str]:
    """One command to its end."""
    done = subprocess.run(
        [sys.executable, "-m", "trio_sentinel", *words],
        capture_output=True,
        text=True,
        timeout=LIMIT_S,
        env=environment(),
        check=False,
    )
    return done.returncode, done.stdout, done.stderr


def environment() -> dict[str, str]:
    return {**os.environ, "PYTHONPATH": str(REPOSITORY), "COLUMNS": "80"}


def where(sentinel: Sentinel) -> str:
    return f"{LOOPBACK}:{sentinel.port}"


def look(sentinel: Sentinel) -> tuple[int, Any]:
    """The status as programs read it."""
    status, out, err = run("status", "--json", where(sentinel))
    assert err == ""
    return status, json.loads(out)


@pytest.mark.long
def test_an_operator_sees_the_state_and_a_failover(lab: Lab) -> None:
    master, one, other = lab.trio_of_servers()
    kinds = Kind.OURS, Kind.OURS, Kind.VALKEY
    ours, second, stock = sentinels = [lab.sentinel(kind, Monitor(master.port), start=False) for kind in kinds]
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=2)

    second_id = second.id

    def all_is_well(asked: Sentinel) -> bool:
        status, report = look(asked)
        check(status == 0, report)
        (found,) = report["masters"]
        assert (found["name"], found["state"], found["address"]) == (MASTER, "ok", f"{LOOPBACK}:{master.port}")
        assert found["failover"]["possible"], report
        assert {each["address"] for each in found["replicas"]} == {f"{LOOPBACK}:{each.port}" for each in (one, other)}
        assert all(each["promotable"] for each in found["replicas"])
        assert {each["id"]: each["agrees"] for each in found["sentinels"]} == {each.id: True for each in sentinels}
        assert [each["answers"] for each in report["asked"]] == [True, True]
        return True

    for sentinel in (ours, stock):
        lab.wait_until(partial(all_is_well, sentinel), f"{sentinel.name} finds that all is well")

    # A sentinel is gone, and the master dies in front of somebody who follows what happens.
    seen_path = lab.directory / "seen"
    with seen_path.open("w") as file:
        watching = subprocess.Popen(
            [sys.executable, "-m", "trio_sentinel", "events", "--follow", where(ours)],
            stdout=file,
            stderr=file,
            env=environment(),
        )
    try:
        lab.wait_until(lambda: "following" in seen_path.read_text(), "somebody follows the events")
        second.kill()
        lab.wait_until(lambda: f"+sdown sentinel {second_id}" in seen_path.read_text(), "the lost sentinel is told")
        status, out, _ = run("explain", MASTER, where(stock))
        assert (status, f"{where(second)}: Connection refused" in out) == (1, True), out
        master.kill()
        lab.start(second)
        lab.wait_agreement(sentinels, (one, other))
        lab.wait_until(lambda: f"+switch-master {MASTER} " in seen_path.read_text(), "the new master is told")
        watching.send_signal(signal.SIGINT)
        assert watching.wait(LIMIT_S) == 0
    finally:
        watching.kill()
        watching.wait()

    def seen() -> bool:
        status, report = look(ours)
        (found,) = report["masters"]
        check(found["address"] in {f"{LOOPBACK}:{each.port}" for each in (one, other)}, report)
        check(status == 1, report)  # the old master is a replica that is down
        return True

    lab.wait_until(seen, "the status has the new master")

    # Afterwards all sentinels tell one story. The stock one has none to tell.
    status, out, err = run("history", "--json", MASTER, where(stock))
    story = json.loads(out)
    failover = story["failovers"][-1]  # an attempt before it may have been given up
    assert (status, err, where(ours) in failover["sentinels"]) == (0, "", True), out
    assert failover["failover"]["old_address"] == f"{LOOPBACK}:{master.port}"
    assert [each["address"] for each in story["silent"]] == [where(stock)]
    status, out, _ = run("history", where(ours))
    assert f"{MASTER}  {LOOPBACK}:{master.port} -> {failover['failover']['new_address']}" in out
    status, out, _ = run("doctor", str(ours.conf_path))
    assert (status, f"{LOOPBACK}:{master.port}: Connection refused" in out) == (1, True), "one replica is left: " + out
    assert f"{where(second)}: Reached in both directions" in out
