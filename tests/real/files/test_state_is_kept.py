"""A mounted file that is replaced outside, and the way back to a stock sentinel. test_places.py has the places."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.lab.harness.lab import LOOPBACK, Kind, Lab, Monitor, Sentinel

pytestmark = [pytest.mark.real, pytest.mark.ours_only]

UNKNOWN_ID = "c" * 40


def in_mount_namespace(sentinel: Sentinel, mounts: str) -> None:
    """Let `sentinel` start behind `mounts`, shell commands in which $1 is its file and $2 the directory of it."""
    unshare = ["unshare", "--mount", "--propagation", "private"]
    probe = subprocess.run(
        [*unshare, "mount", "-t", "tmpfs", "none", "/mnt"], check=False, capture_output=True, text=True
    )
    if probe.returncode:
        pytest.skip(f"no mounts of our own are permitted here ({probe.stderr.strip()})")
    path = sentinel.conf_path
    script = f'set -e; {mounts}; shift 2; exec "$@"'
    sentinel.argv = [*unshare, "sh", "-c", script, "sh", str(path), str(path.parent), *sentinel.argv]


@pytest.mark.long
def test_a_mounted_file_that_is_replaced_outside_is_a_problem(lab: Lab) -> None:
    """The sentinel still writes the old one, and the next start finds the new one, without the votes."""
    one = lab.sentinel(Kind.OURS, Monitor(lab.server().port, quorum=1), start=False)
    in_mount_namespace(one, 'cp "$1" "$2/../outside"; mount --bind "$2/../outside" "$1"')
    lab.start(one)
    assert one.info()["sentinel_problems"] == "0"
    outside = one.conf_path.parent.with_name("outside")
    edited = outside.with_name("edited")
    edited.write_text(outside.read_text())
    edited.rename(outside)
    lab.wait_until(lambda: "replaced" in str(one.info().get("problem0")), "the problem is told")
    assert "was replaced outside this container" in one.log() + one.output()


@pytest.mark.long
@pytest.mark.parametrize("stock", [Kind.VALKEY, pytest.param(Kind.REDIS7, marks=pytest.mark.needs_redis7)])
@pytest.mark.parametrize("with_state_dir", [False, True])
def test_an_exported_file_starts_a_stock_sentinel(lab: Lab, stock: Kind, with_state_dir: bool) -> None:
    """With the same id, epochs and votes; from one file, although there was an include."""
    master = lab.server()
    replica = lab.server(replica_of=master)
    one = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1), start=False)
    more = lab.directory / "more.conf"
    more.write_text("maxclients 100\nsentinel auth-pass mymaster x\n")
    one.conf_path.write_text(f"{one.conf()}include {more}\n")
    options = []
    if with_state_dir:
        (lab.directory / "state").mkdir()
        options = ["--state-dir", str(lab.directory / "state")]
        one.argv += options
    lab.start(one)
    lab.wait_acquainted([one], replicas=1)
    assert one.opinion(master.port, 7, UNKNOWN_ID) == (False, UNKNOWN_ID, 7)
    run_id = one.id
    assert one.terminate() == 0
    exported = subprocess.run(
        [sys.executable, "-m", "trio_sentinel", "export", str(one.conf_path), *options],
        check=True,
        capture_output=True,
        text=True,
        env={**os.environ, **one.environment},
    )
    assert exported.stderr == ""
    more.unlink()
    one.conf_path.write_text(exported.stdout)
    one.become(stock)
    lab.start(one)
    assert (one.id, one.address()) == (run_id, (LOOPBACK, master.port))
    assert list(one.replicas()) == [replica.address]
    assert one.opinion(master.port, 7, "d" * 40)[1] != "d" * 40
