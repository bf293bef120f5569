"""`follow_master` in an application: with the few rights that docs/security.md gives it, and in forked processes."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor
from trio_sentinel import Address, follow_master

pytestmark = [pytest.mark.real, pytest.mark.ours_only]

SECURITY = Path(__file__).parents[3] / "docs/security.md"

FORKED = """
import os, sys
from trio_sentinel import follow_master

with follow_master("mymaster", [("127.0.0.1", int(sys.argv[1]))], timeout=20) as master:
    known = master.address()
    client = __import__("redis").Redis(connection_pool=master.redis_pool())
    client.incr("who")
    if (child := os.fork()) == 0:
        before = master.current
        print("a child knows", before, "then", master.address() == known, client.incr("who"), flush=True)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
    print("its parent still knows", master.current == known, client.incr("who"))
"""


def test_an_application_needs_no_more_rights_than_the_documentation_gives_it(lab: Lab) -> None:
    documented = re.search(r"`user app on >PASSWORD ([^`]*)`", SECURITY.read_text())
    assert documented is not None
    rules = documented[1].replace("\\|", "|")
    server = lab.server()
    sentinel = lab.sentinel(Kind.OURS, Monitor(server.port, quorum=1), lines=[f'user app on ">PASSWORD" {rules}'])
    where = [(LOOPBACK, sentinel.port)]
    with follow_master(MASTER, where, timeout=20, sentinel_user="app", sentinel_password="PASSWORD") as master:
        assert master.address() == Address(LOOPBACK, server.port)
    assert sentinel.ask("ACL", "LOG") == []


@pytest.mark.long
def test_a_forked_process_follows_the_master_on_its_own(lab: Lab) -> None:
    server = lab.server()
    sentinel = lab.sentinel(Kind.OURS, Monitor(server.port, quorum=1))
    words = [sys.executable, "-W", "ignore", "-c", FORKED, str(sentinel.port)]
    done = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout.splitlines() == ["a child knows None then True 2", "its parent still knows True 3"], done.stderr
