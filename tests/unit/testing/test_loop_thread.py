"""The thread of a local deployment begins and ends, or says why not: it never holds up a test run."""

from __future__ import annotations

import os
import resource

import pytest
import trio

from trio_sentinel.testing import loop_thread
from trio_sentinel.testing.loop_thread import LoopThread


async def wait_in_vain(begun: trio.Event) -> None:
    with trio.CancelScope(shield=True):
        begun.set()
        await trio.sleep_forever()


def test_a_task_that_does_not_end_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loop_thread, "END_LIMIT_S", 0.05)

    async def begin() -> None:
        begun = trio.Event()
        thread.nursery.start_soon(wait_in_vain, begun)
        await begun.wait()

    thread = LoopThread("a test")
    with pytest.raises(TimeoutError, match=r"(?s)did not stop within 0.05 s:.*wait_in_vain\n.*sleep_forever"), thread:
        thread.call(begin)


def test_a_loop_that_cannot_begin_says_why() -> None:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    free = os.dup(0)
    os.close(free)
    resource.setrlimit(resource.RLIMIT_NOFILE, (free, before[1]))
    try:
        with pytest.raises(OSError, match="Too many open files"), LoopThread("a test"):
            pass
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_a_call_after_the_end_is_refused() -> None:
    with LoopThread("a test") as thread:
        thread.call(trio.lowlevel.checkpoint)
    with pytest.raises(RuntimeError, match="has stopped"):
        thread.call(trio.lowlevel.checkpoint)
