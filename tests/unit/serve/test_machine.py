"""What `serve` says of the process of its server."""

from __future__ import annotations

import signal

from trio_sentinel.serve.machine import ended_with


def test_every_end_of_a_server_has_a_text() -> None:
    assert ended_with(1) == "status 1"
    assert ended_with(-signal.SIGKILL) == "SIGKILL"
    assert ended_with(-40) == "signal 40", "a real-time signal has no name"
