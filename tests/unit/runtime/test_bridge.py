"""The one timer of the model."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock

from tests.unit.model.given import ScriptedRandom
from trio_sentinel.model.effects import Announce
from trio_sentinel.model.engine import Engine
from trio_sentinel.model.inputs import Input, TimePassed
from trio_sentinel.model.values import LinkId, PeerLink, RunId
from trio_sentinel.runtime.bridge import READING_S, Bridge


class RecordingBridge(Bridge):
    """A bridge that records its inputs instead of feeding them."""

    def __init__(self) -> None:
        super().__init__(Engine(ScriptedRandom(), int(trio.current_time() * 1000)))
        self.log: list[str] = []
        self.heard: list[Input] = []
        self.read_now = lambda link: self.log.append(f"read {link.run_id}")  # type: ignore[union-attr]

    def hear(self, perceived: Input) -> None:
        """Record; the engine only learns that time has passed."""
        self.log.append(type(perceived).__name__)
        self.heard.append(perceived)
        self.engine.feed(TimePassed(0), self.now_ms())


async def test_what_has_come_from_silent_servers_is_read_before_the_model_judges_them(
    mock_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Their answers may lie in our sockets: this process was held up, or left them to be read together."""
    bridge = RecordingBridge()
    silent = [PeerLink(RunId("a")), PeerLink(RunId("b"))]
    judged = iter(([], silent))
    monkeypatch.setattr(bridge.engine, "judged_links", lambda now_ms: next(judged))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(bridge.run_timer)
        for _ in range(2):
            await trio.testing.wait_all_tasks_blocked()
            mock_clock.jump(0.51)
        await trio.testing.wait_all_tasks_blocked()
        assert bridge.log == ["TimePassed", "read a", "read b", "TimePassed"]
        nursery.cancel_scope.cancel()


async def test_other_tasks_run_while_much_is_read_and_what_comes_then_counts_the_next_time(
    mock_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a long pause there may be replies of thousands of servers, and meanwhile more of them become silent.

    Trio runs the tasks of one round in any order. So the others may have had their turn just before `a` is read, and
    the next one just after `b`, but always one before `c`."""
    bridge = RecordingBridge()
    links = [PeerLink(RunId(letter)) for letter in "abcd"]
    monkeypatch.setattr(bridge.engine, "judged_links", lambda now_ms: links[: 3 + bridge.log.count("others")])
    read = bridge.read_now

    def read_slowly(link: LinkId) -> None:
        read(link)
        mock_clock.jump(READING_S)

    bridge.read_now = read_slowly

    async def others() -> None:
        while "TimePassed" not in bridge.log:
            if "read a" in bridge.log:
                bridge.log.append("others")
            await trio.lowlevel.checkpoint()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(bridge.run_timer)
        await trio.testing.wait_all_tasks_blocked()
        nursery.start_soon(others)
        mock_clock.jump(0.51)
        await trio.testing.wait_all_tasks_blocked()
        assert [word for word in bridge.log if word != "others"][:4] == ["read a", "read b", "read c", "TimePassed"]
        assert "others" in bridge.log[: bridge.log.index("read c")]
        nursery.cancel_scope.cancel()


async def test_the_model_judges_as_of_the_moment_up_to_which_everything_was_read(
    mock_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a pause right after the reading would bring down who has answered."""
    bridge = RecordingBridge()
    read_at_ms: list[int] = []

    def pause() -> int:
        read_at_ms.append(bridge.now_ms())
        mock_clock.jump(1.4)
        return 0

    monkeypatch.setattr(bridge, "wall_ms", pause)  # called after the reading
    async with trio.open_nursery() as nursery:
        nursery.start_soon(bridge.run_timer)
        await trio.testing.wait_all_tasks_blocked()
        mock_clock.jump(0.51)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    assert [passed.at_ms for passed in bridge.heard if isinstance(passed, TimePassed)] == read_at_ms
    assert read_at_ms


class Announced:
    """The publisher and the links of a bridge; records what is published."""

    def __init__(self) -> None:
        self.events: list[Announce] = []

    def publish(self, announce: Announce) -> None:
        self.events.append(announce)

    def execute(self, effect: object) -> None:
        raise AssertionError

    def flush(self) -> None:
        """Nothing to send."""


async def test_an_input_may_come_before_the_timer_runs() -> None:
    """Trio starts tasks in any order, so a reactor may feed an input first."""
    bridge = Bridge(Engine(ScriptedRandom(), 0))
    bridge.links = bridge.publisher = announced = Announced()
    bridge.hear(TimePassed(0))  # long after the start of the engine, so it enters TILT
    assert announced.events
