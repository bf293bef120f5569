"""Half a minute of swapped addresses, and a deployment whose machines are replaced while their names stay. `make moves`
goes on for longer."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.lab.harness.hosts import hosts_missing
from tests.lab.harness.sentinels import REPOSITORY

pytestmark = [pytest.mark.real, pytest.mark.slow]

LIMIT_S = 600


def run(*words: str) -> None:
    """``python -m tests.lab.moves``, which must find nothing wrong."""
    missing = hosts_missing()
    if missing is not None:
        pytest.skip(f"left out: machines with new addresses, because {missing}")
    command = [sys.executable, "-m", "tests.lab.moves", *words]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"


def test_two_deployments_that_swap_addresses_never_get_data_or_orders_of_each_other() -> None:
    run("swap", "--seed", "1", "--seconds", "25")


def test_machines_are_replaced_while_their_names_stay_and_nobody_who_is_gone_is_listed() -> None:
    run("replace", "--by", "name", "--pause", "0")
