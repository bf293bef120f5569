"""Programs that were written for an earlier version run as they are: those in
``tests/real/compatibility/programs-*``."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.harness.lab import LOOPBACK, Lab
from trio_sentinel.testing import LocalDeployment

pytestmark = [pytest.mark.real, pytest.mark.slow]

VERSIONS = sorted((Path(__file__).parents[1] / "compatibility").glob("programs-*"))
LIMIT_S = 120


@pytest.mark.long
@pytest.mark.parametrize("version", VERSIONS, ids=lambda path: path.name)
@pytest.mark.parametrize("name", ["follow-threads", "follow-trio"])
def test_programs_that_follow(version: Path, name: str, local_deployment: LocalDeployment) -> None:
    program = (version / f"{name}.txt").read_text()
    words = [sys.executable, "-c", program, *map(str, local_deployment.sentinels)]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as child:
        assert child.stdout is not None
        assert child.stdout.readline() == f"the master is {local_deployment.master}\n"
        new = local_deployment.wait_master(other_than=local_deployment.kill())
        said, _ = child.communicate(timeout=LIMIT_S)
    assert f"the master is now {new}" in said
    assert child.returncode == 0


@pytest.mark.parametrize("version", VERSIONS, ids=lambda path: path.name)
def test_a_program_with_a_sentinel(version: Path, lab: Lab, tmp_path: Path) -> None:
    master = lab.server()
    replica = lab.server(replica_of=master)
    program = (version / "embedded-sentinel.txt").read_text()
    words = [sys.executable, "-c", program, str(master.port), str(tmp_path / "state")]
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=LIMIT_S)
    assert done.stdout.splitlines()[-1:] == [f"the master is now {LOOPBACK}:{replica.port}"], done.stderr


@pytest.mark.long
@pytest.mark.parametrize("version", VERSIONS, ids=lambda path: path.name)
def test_tests_of_an_application(version: Path, tmp_path: Path) -> None:
    for program in version.glob("tests-*.txt"):
        (tmp_path / f"test_{program.stem[-1]}.py").write_text(program.read_text())
    words = [sys.executable, "-m", "pytest", "-q", "--strict-markers", "-p", "no:cacheprovider", "--timeout=120", "."]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=2 * LIMIT_S)
    assert done.returncode == 0, done.stdout + done.stderr
