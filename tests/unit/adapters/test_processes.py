"""The first process of a container gets every process whose parent is gone."""

from __future__ import annotations

import subprocess
import sys

import pytest

PROGRAM = """
import ctypes, os, subprocess, trio
from trio_sentinel.adapters.processes import reap_orphans

async def main():
    async with trio.open_nursery() as nursery:
        await nursery.start(reap_orphans)
        for _ in range(3):
            subprocess.run(["sh", "-c", "sleep 0.1 & exit"], check=True)
        ours = await trio.run_process(["sh", "-c", "sleep 0.3; exit 7"], check=False)
        try:
            while True:
                os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
                await trio.sleep(0.1)
        except ChildProcessError:
            print("none is left,", ours.returncode)
        nursery.cancel_scope.cancel()

if ctypes.CDLL(None).prctl(36, 1, 0, 0, 0):  # orphans come to this process, as to the first one
    raise SystemExit(3)
trio.run(main)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="elsewhere no process but the first gets orphans")
def test_orphans_are_reaped_and_our_own_processes_are_left_to_who_waits_for_them() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=60, check=False)
    assert (done.stdout, done.stderr) == ("none is left, 7\n", "")
