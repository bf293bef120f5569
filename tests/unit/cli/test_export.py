"""``trio-sentinel export`` writes what the stock programs start with."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.lab.harness.servers import redis7_missing
from tests.unit.cli.test_cli import run
from trio_sentinel.cli.export import OURS

MONITORING = "-@all +info +sentinel|masters +sentinel|explain +sentinel|history +sentinel|get-master-addr-by-name"
USERS = f"""\
user monitoring on >PASSWORD {MONITORING}
user other on nopass (-@all +ping +sentinel|history)
user all on nopass -@all {" ".join(f"+sentinel|{name}" for name in OURS)}
"""
PARITY = Path(__file__).parents[3] / "docs" / "parity.md"


@pytest.fixture
def conf(tmp_path: Path) -> Path:
    (path := tmp_path / "sentinel.conf").write_text(f"port 14999\nsentinel monitor m 127.0.0.1 1 2\n{USERS}")
    return path


def test_rules_about_our_own_commands_are_left_out_and_named(conf: Path) -> None:
    status, out, err = run("export", str(conf))
    assert status == 0
    assert " +sentinel|masters +sentinel|get-master-addr-by-name" in out
    assert not [name for name in OURS if f"sentinel|{name}" in out]
    assert "the user monitoring loses these rules" in err
    assert "+sentinel|explain, +sentinel|history" in err
    assert "the user other loses" in err


def test_lines_that_only_valkey_knows_are_named(conf: Path) -> None:
    status, out, err = run("export", str(conf), "--log-format", "json")
    assert (status, "log-format json" in out) == (0, True)
    assert err.splitlines()[-1].endswith("which only valkey-sentinel supports: log-format")


def test_rules_that_redis_refuses_are_named(conf: Path) -> None:
    rules = ["+client|setinfo", "+sentinel|get-primary-addr-by-name", "-sentinel|primaries"]
    with conf.open("a") as file:
        file.write(f"user app on nopass -@all +sentinel|master {' '.join(rules)}\n")
    status, out, err = run("export", str(conf))
    assert (status, all(rule in out for rule in rules)) == (0, True)
    assert err.splitlines()[-1].endswith(f"which it rejects: {', '.join(rules)}")


def test_the_commands_of_our_own_are_those_that_running_stock_programs_lack() -> None:
    """`tests/real/parity/test_names.py` compares that row with what they answer."""
    row = next(line for line in PARITY.read_text().splitlines() if line.startswith("| commands |"))
    assert re.findall(r"`sentinel (\w+)`", row.split(" | ")[1].lower()) == OURS


@pytest.mark.needs_redis7
def test_redis_sentinel_starts_with_it(conf: Path, tmp_path: Path) -> None:
    stock = shutil.which("redis-sentinel")
    if stock is None:
        pytest.skip(redis7_missing())
    (exported := tmp_path / "exported.conf").write_text(run("export", str(conf))[1])
    for path, wanted in ((conf, "Error loading ACL"), (exported, "Sentinel ID is")):
        words = [stock, str(path), "--port", "0", "--unixsocket", str(tmp_path / "socket")]
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout is not None
            said = next((line for line in process.stdout if "ACL" in line or "Sentinel ID is" in line), "")
            process.kill()
        assert wanted in said
