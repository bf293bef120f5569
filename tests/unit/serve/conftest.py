"""The fixture for tests of `serve` without sockets, threads or real time."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
import trio
from trio.testing import MockClock

from tests.unit.serve.deployment import Deployment
from trio_sentinel.follow import hub
from trio_sentinel.serve import machine


@pytest.fixture
async def deployment(monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock) -> AsyncIterator[Deployment]:
    """A test that hangs fails after two minutes of virtual time."""
    assert trio.lowlevel.current_clock() is autojump_clock, "the test itself must request the clock"
    deployment = Deployment()
    monkeypatch.setattr(trio, "open_tcp_stream", deployment.connect)
    monkeypatch.setattr(hub, "join", deployment.join)
    monkeypatch.setattr(hub, "leave", deployment.views.remove)
    monkeypatch.setattr(machine, "is_local", lambda host: False)
    monkeypatch.setattr(trio.to_thread, "run_sync", _without_thread)
    monkeypatch.setattr(trio.from_thread, "check_cancelled", lambda: None)
    with trio.fail_after(120):
        yield deployment


async def _without_thread(function: Callable[..., Any], *arguments: Any, **_: Any) -> Any:
    """The virtual clock would jump while a thread works."""
    await trio.lowlevel.checkpoint()
    return function(*arguments)
