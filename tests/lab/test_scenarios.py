"""A short run of the scenarios on several hosts. ``make lab`` runs them for longer, and also judges time."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.__main__ import SCENARIOS, main
from tests.lab.harness.machines import hosts_missing
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.servers import redis7_missing


def run(words: str, *more: str, limit_s: float = 600) -> None:
    """Run a scenario, which must find nothing wrong."""
    if missing := hosts_missing():
        pytest.skip(missing)
    command = [sys.executable, "-m", "tests.lab", *words.split(), *more]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, timeout=limit_s, check=False)
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"


@pytest.mark.parametrize("name", SCENARIOS)
def test_each_scenario_has_help(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="0"):
        main([name, "--help"])
    assert f"tests.lab {name}" in capsys.readouterr().out


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.long
def test_two_deployments_that_swap_addresses_never_get_data_or_orders_of_each_other() -> None:
    run("swap --seed 1 --seconds 25")


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.long
def test_machines_are_replaced_while_their_names_stay_and_nobody_who_is_gone_is_listed() -> None:
    run("replace --by name --pause 0")


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.long
def test_a_cut_line_is_told_in_the_same_words_on_three_hosts(tmp_path: Path) -> None:
    run("situations line-of-master-cut --limit 240", "--pages", str(tmp_path), limit_s=400)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.long
def test_switchovers_leave_busy_confirmed_writers_in_no_doubt() -> None:
    """If the sentinel disconnects paused writers without a reply, about half of the 27 outcomes are unknown."""
    assert main(["confirmed", "--switchovers", "3", "--unknown", "2"]) == 0


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.long
def test_a_reboot_and_a_power_cut_of_all_hosts_are_told_apart() -> None:
    assert main(["restarts", "reboot-all", "power-cut", "--mode", "durable"]) == 0


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.long
def test_sentinel_clients_of_the_durable_set_up_of_init_lose_no_write_and_no_job() -> None:
    if missing := redis7_missing():
        pytest.skip(missing)
    run("relay --sentinel-clients --times 1 --faults replicas-stall frozen-serve partition")


def run_behind_haproxy(scenario: str) -> None:
    if missing := redis7_missing():
        pytest.skip(missing)
    if shutil.which("haproxy") is None:
        pytest.skip("haproxy is not installed (apt-get install haproxy)")
    run(scenario)


@pytest.mark.real
@pytest.mark.long
@pytest.mark.timeout(660)
@pytest.mark.parametrize(
    "scenario",
    ["relay --times 1 --faults switchover partition", "import --setup durable"],
    ids=lambda words: words.split()[0],
)
def test_the_files_of_init_keep_their_promise_behind_haproxy(scenario: str) -> None:
    run_behind_haproxy(scenario)


@pytest.mark.real
@pytest.mark.long
@pytest.mark.timeout(660)
def test_no_worker_exits_in_a_switchover() -> None:
    """HAProxy must close the connections within the 0.1 s of ``[balancers] notice``, or RQ gets READONLY and exits. It
    may not get a core that soon next to other tests, so .ci/run runs this one alone."""
    run_behind_haproxy("workers --faults switchover")
