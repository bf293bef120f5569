"""The sentinel suites of Redis and Valkey, run as they are on our sentinels. Their sources are no part of this project:

    UPSTREAM_CHECKOUTS=/path/to/redis:/path/to/valkey make test ARGS='-k upstream'

Each unit runs alone on new servers, because the keys that an earlier unit leaves behind can hide a fault. They take
ports from 20000 and 30000 on, so they run one at a time. They run on a copy, so the checkout stays as it is.
"""

from __future__ import annotations

import fcntl
import os
import re
import shutil
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.servers import redis7_binary, redis7_missing, valkey_binary

VARIABLE = "UPSTREAM_CHECKOUTS"
CHECKOUTS = [Path(path) for path in os.environ.get(VARIABLE, "").split(os.pathsep) if path]
UNITS = [unit for checkout in CHECKOUTS for unit in sorted(checkout.glob("tests/sentinel/tests/*.tcl"))]
LIMIT_S = 600

KNOWN = {
    "Sentinel commands sanity check": "Redis 7.0 counts 72 commands; there are more here, those of newer versions",
}
"""Tests that must fail here, and why."""

_FAILED = re.compile(r"^[\d:]+> (.*?): \S*FAILED", re.MULTILINE)
_PASSED = re.compile(r"^[\d:]+> .*: \S*OK", re.MULTILINE)
_TEST = re.compile(r"^test ", re.MULTILINE)

pytestmark = [pytest.mark.real, pytest.mark.long, pytest.mark.timeout(LIMIT_S + 60)]


def _prepare(checkout: Path, place: Path) -> None:
    """A copy of the suite, with our program where the suite looks for the sentinel it has built."""
    shutil.copytree(checkout / "tests", place / "tests", symlinks=True)
    shutil.copy(checkout / "runtest-sentinel", place)
    (place / "tests" / "sentinel" / "tmp").mkdir(exist_ok=True)
    (place / "src").mkdir()
    name = "valkey" if (checkout / "valkey.conf").exists() else "redis"
    server = redis7_binary("redis-server") if name == "redis" and not redis7_missing() else valkey_binary()
    (place / "src" / f"{name}-server").symlink_to(server)
    sentinel = place / "src" / f"{name}-sentinel"
    sentinel.write_text(f'#!/bin/sh\nPYTHONPATH="{REPOSITORY}" exec "{sys.executable}" -m trio_sentinel "$@"\n')
    sentinel.chmod(sentinel.stat().st_mode | stat.S_IXUSR)


@pytest.mark.skipif(not CHECKOUTS, reason=f"{VARIABLE} names no checkout of Redis or Valkey")
@pytest.mark.parametrize("unit", UNITS, ids=[f"{unit.parents[3].name}-{unit.stem}" for unit in UNITS])
def test_a_unit_of_the_upstream_suite_passes_alone(unit: Path, tmp_path: Path) -> None:
    place = tmp_path / "suite"
    place.mkdir()
    _prepare(unit.parents[3], place)
    command = ["./runtest-sentinel", "--single", unit.stem]
    with open(__file__) as ports:
        fcntl.flock(ports, fcntl.LOCK_EX)
        ended = subprocess.run(command, cwd=place, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    output = ended.stdout + ended.stderr
    unexpected = [name for name in _FAILED.findall(output) if name not in KNOWN]
    assert not unexpected, output[-20_000:]
    assert f"Testing unit: {unit.name}" in output, output[-20_000:]
    assert len(_PASSED.findall(output)) >= len(_TEST.findall(unit.read_text())) - len(_FAILED.findall(output)), output[
        -20_000:
    ]
    assert ended.returncode == 0 or _FAILED.search(output), output[-20_000:]
