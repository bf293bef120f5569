"""The process of the server, and its addresses."""

from __future__ import annotations

import signal
import sys

import pytest

from trio_sentinel.model.values import Address
from trio_sentinel.serve.machine import ended_with, is_here, start_server
from trio_sentinel.serve.server_conf import ServerConf


def test_every_end_of_a_server_has_a_text() -> None:
    assert ended_with(1) == "status 1"
    assert ended_with(-signal.SIGKILL) == "SIGKILL"
    assert ended_with(-40) == "signal 40", "a real-time signal has no name"


@pytest.mark.parametrize(
    ("host", "port", "is_own"),
    [
        ("127.0.0.1", 6379, True),
        ("127.0.0.1", 6380, False),
        ("127.0.0.2", 6379, False),
        ("127.0.0.3", 7000, True),
        ("127.0.0.3", 0, False),
    ],
)
async def test_a_server_takes_no_other_address_for_its_own(host: str, port: int, is_own: bool) -> None:
    """Otherwise it would start as a second master."""
    assert await is_here(Address(host, port), ServerConf(announced_host="127.0.0.3", announced_port=7000)) is is_own


async def test_ctrl_c_in_a_terminal_does_not_reach_the_server_before_its_switchover() -> None:
    program = b"import os; os._exit(7 if os.getpgrp() == os.getpid() else 1)"
    assert await (await start_server([sys.executable, "-I", "-S", "-"], program)).wait() == 7
