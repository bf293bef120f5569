"""The publisher: who gets what, in which order, and what happens to a slow reader."""

from __future__ import annotations

from collections.abc import Callable

import pytest
import trio
from msgspec.structs import replace

from trio_sentinel.model import events as e
from trio_sentinel.model.effects import Announce
from trio_sentinel.model.values import Kind, Level, Subject
from trio_sentinel.runtime.publisher import (
    MAX_WAITING,
    SLICE_S,
    STEP,
    SUBSCRIPTION_COST,
    EventPublisher,
    EventReaderTooSlow,
    Message,
)
from trio_sentinel.wire import glob
from trio_sentinel.wire.log_fields import LogFields
from trio_sentinel.wire.notifications import notification

MASTER = Subject(
    kind=Kind.MASTER, name="m", host="127.0.0.1", port=1, master="m", master_host="127.0.0.1", master_port=1
)
TEXT = "master m 127.0.0.1 1"
DOWN = e.WentDown(subject=MASTER, address=None, run_id=None, at_ms=0)


class Recorder:
    """A subscriber that records its messages."""

    def __init__(self) -> None:
        self.messages: list[tuple[bytes | None, bytes, bytes]] = []

    def deliver(self, message: Message) -> None:
        self.messages.append((message.pattern, message.channel, message.payload))

    def cut_off(self) -> None:
        self.messages.append((None, b"cut off", b""))


class World:
    """A publisher, and what it has written, run and sent."""

    def __init__(self) -> None:
        self.lines: list[tuple[Level, str]] = []
        self.scripts: list[tuple[str, tuple[str, ...]]] = []
        self.publisher = EventPublisher(
            log=lambda level, text: self.lines.append((level, text)),
            run_script=lambda path, arguments: self.scripts.append((path, arguments)),
        )

    def publish(self, event: e.Event = DOWN, script: str | None = None) -> None:
        self.publisher.publish(Announce(event, script))
        self.publisher.flush()


@pytest.fixture
def world() -> World:
    return World()


def test_message_comes_before_one_pmessage_per_pattern(world: World) -> None:
    subscriber = Recorder()
    world.publisher.psubscribe(subscriber, b"*")
    world.publisher.psubscribe(subscriber, b"[-+]sdown")
    world.publisher.psubscribe(subscriber, b"+s?lave")
    world.publisher.subscribe(subscriber, b"+sdown")
    world.publisher.subscribe(subscriber, b"-sdown")
    world.publish()
    text = TEXT.encode()
    assert subscriber.messages == [(None, b"+sdown", text), (b"*", b"+sdown", text), (b"[-+]sdown", b"+sdown", text)]


def test_the_log_gets_the_level_and_the_whole_line(world: World) -> None:
    world.publish()
    assert world.lines == [(Level.WARNING, f"+sdown {TEXT}")]


def test_the_notification_script_gets_warnings_only(world: World) -> None:
    world.publish(script="/opt/notify.sh")
    world.publish(e.ReplicaSelected(subject=MASTER, address=None, not_chosen=(), at_ms=0), "/n")  # type: ignore[arg-type]
    assert world.scripts == [("/opt/notify.sh", ("+sdown", TEXT)), ("/n", ("+selected-slave", TEXT))]


def test_tilt_and_lines_of_the_log_run_no_script(world: World) -> None:
    world.publish(e.TiltEntered(at_ms=0), "/opt/notify.sh")
    world.publish(e.DiskFailed(reason="No space left"), "/opt/notify.sh")
    assert world.scripts == []
    assert len(world.lines) == 3


def test_a_json_log_gets_the_fields_of_the_event(world: World) -> None:
    lines: list[tuple[Level, str, LogFields]] = []
    world.publisher.log_with_fields = lambda level, text, fields: lines.append((level, text, fields))
    world.publish()
    world.publisher.tell(notification(Level.DEBUG, "+script-child", "12"))
    (level, text, fields), (_, _, of_script) = lines
    assert (level, text, fields["event"]) == (Level.WARNING, f"+sdown {TEXT}", "+sdown")
    assert (fields["master"], fields["instance_type"]) == ("m", "master")
    assert of_script == {"event": "+script-child"}
    assert world.lines == []


def test_debug_and_log_lines_reach_no_subscriber(world: World) -> None:
    subscriber = Recorder()
    world.publisher.psubscribe(subscriber, b"*")
    world.publisher.tell(notification(Level.DEBUG, "+script-child", "12"))
    world.publish(e.DiskFailed(reason="No space left"))
    assert subscriber.messages == []
    assert world.lines[0] == (Level.DEBUG, "+script-child 12")


def test_a_subscription_made_twice_delivers_once_and_ends_at_once(world: World) -> None:
    subscriber = Recorder()
    for _ in range(2):
        world.publisher.subscribe(subscriber, b"+sdown")
    world.publish()
    world.publisher.unsubscribe(subscriber, b"+sdown")
    world.publish()
    assert len(subscriber.messages) == 1
    assert (world.publisher.channels, world.publisher.patterns, world.publisher.clients) == (0, 0, 0)


def test_counts_are_of_channels_patterns_and_clients(world: World) -> None:
    one, other = Recorder(), Recorder()
    world.publisher.subscribe(one, b"a")
    world.publisher.subscribe(other, b"a")
    world.publisher.psubscribe(other, b"b*")
    assert (world.publisher.channels, world.publisher.patterns, world.publisher.clients) == (1, 1, 2)
    assert list(world.publisher.subscriptions(other).channels) == [b"a"]
    assert world.publisher.subscriptions(other).total == 2
    world.publisher.leave(other)
    assert (world.publisher.channels, world.publisher.patterns, world.publisher.clients) == (1, 0, 1)
    world.publisher.leave(other)
    world.publisher.punsubscribe(other, b"b*")
    world.publisher.unsubscribe(other, b"zzz")
    world.publisher.punsubscribe(one, b"zzz")
    assert world.publisher.subscriptions(other).total == 0
    assert world.publisher.clients == 1


def test_a_subscriber_that_leaves_during_a_message_gets_no_more(world: World) -> None:
    class Leaver(Recorder):
        def deliver(self, message: Message) -> None:
            super().deliver(message)
            world.publisher.leave(self)

    leaver, stayer = Leaver(), Recorder()
    for subscriber in (leaver, stayer):
        world.publisher.subscribe(subscriber, b"+sdown")
        world.publisher.psubscribe(subscriber, b"*")
    world.publish()
    assert len(leaver.messages) == 1
    assert len(stayer.messages) == 2
    assert world.publisher.clients == 1


def test_bytes_that_are_no_utf8_stay_unchanged(world: World) -> None:
    subscriber = Recorder()
    world.publisher.subscribe(subscriber, b"+set")
    world.publisher.tell(notification(Level.WARNING, "+set", b"\xff\xfe".decode("utf-8", "surrogateescape")))
    assert subscriber.messages == [(None, b"+set", b"\xff\xfe")]


def test_frames_are_arrays_for_resp2_and_pushes_for_resp3() -> None:
    assert Message(None, b"+sdown", b"x")[2] == b"*3\r\n$7\r\nmessage\r\n$6\r\n+sdown\r\n$1\r\nx\r\n"
    assert Message(b"*", b"+sdown", b"x")[3] == b">4\r\n$8\r\npmessage\r\n$1\r\n*\r\n$6\r\n+sdown\r\n$1\r\nx\r\n"


def test_five_thousand_subscribers_share_one_frame(world: World) -> None:
    frames: set[int] = set()

    class Client(Recorder):
        def deliver(self, message: Message) -> None:
            frames.add(id(message[2]))

    for _ in range(5000):
        world.publisher.subscribe(Client(), b"+sdown")
    world.publish()
    assert len(frames) == 1


async def test_a_reader_gets_typed_events_until_the_publisher_closes(world: World) -> None:
    other = e.TiltEntered(at_ms=1)
    async with world.publisher.open_stream() as events:
        world.publish()
        world.publish(other)
        world.publisher.close()
        assert [event async for event in events] == [DOWN, other]
    async with world.publisher.open_stream() as events:
        assert [event async for event in events] == []


async def test_a_slow_reader_gets_its_buffer_and_then_an_error(world: World) -> None:
    seen: list[e.Event] = []
    async with world.publisher.open_stream(buffer=3) as events, world.publisher.open_stream() as patient:
        for _ in range(5):
            world.publish()
        with pytest.raises(EventReaderTooSlow):
            async for event in events:
                seen.append(event)  # noqa: PERF401 - it must keep what came before the end
        assert len(seen) == 3
        with trio.move_on_after(0):
            for _ in range(5):
                assert await anext(patient) == DOWN


async def test_a_stream_that_is_not_read_any_more_is_removed(world: World) -> None:
    async with world.publisher.open_stream(buffer=1):
        pass
    world.publish()
    world.publish()
    assert not world.publisher._streams


def test_the_memory_of_subscriptions_is_counted() -> None:
    publisher = World().publisher
    one, other = Recorder(), Recorder()
    for subscriber in (one, other):
        publisher.subscribe(subscriber, b"channel")
        publisher.psubscribe(subscriber, b"+*")
        publisher.psubscribe(subscriber, b"+*")
    assert publisher.subscriptions(one).size == len(b"channel") + len(b"+*") + 2 * SUBSCRIPTION_COST
    publisher.unsubscribe(one, b"channel")
    assert publisher.subscriptions(one).size == len(b"+*") + SUBSCRIPTION_COST
    publisher.punsubscribe(one, b"+*")
    publisher.leave(other)
    assert publisher.subscriptions(one).size == publisher.subscriptions(other).size == 0
    assert not publisher._numbers


class Slices:
    """Calls what the publisher puts off one by one; each look at its clock takes half a slice."""

    def __init__(self, publisher: EventPublisher) -> None:
        self.callbacks: list[Callable[[], None]] = []
        self._now_s = 0.0
        publisher.call_soon, publisher.stopwatch_s = self.callbacks.append, self._look

    def _look(self) -> float:
        self._now_s += SLICE_S / 2
        return self._now_s

    def finish(self) -> int:
        """Run all slices; returns how many there were."""
        count = 0
        while self.callbacks:
            self.callbacks.pop(0)()
            count += 1
        return count


def test_many_subscribers_are_told_in_slices_and_each_in_order(world: World) -> None:
    slices, subscribers = Slices(world.publisher), [Recorder() for _ in range(50 * STEP)]
    for subscriber in subscribers:
        world.publisher.subscribe(subscriber, b"+sdown")
        world.publisher.psubscribe(subscriber, b"*")
    for name in ("1", "2", "3"):
        world.publish(replace(DOWN, subject=replace(MASTER, name=name)))
    assert sum(len(subscriber.messages) for subscriber in subscribers) < 5 * STEP
    assert len(slices.callbacks) == 1
    assert len(world.lines) == 3, "the log does not wait"
    assert slices.finish() > 50
    for subscriber in subscribers:
        told = [(pattern, payload.split()[1]) for pattern, _, payload in subscriber.messages]
        assert told == [(None, b"1"), (b"*", b"1"), (None, b"2"), (b"*", b"2"), (None, b"3"), (b"*", b"3")]


def test_a_pattern_is_compared_once_with_each_channel(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    compared: list[bytes] = []
    compiled = glob.compiled

    def note(pattern: bytes) -> glob.Glob:
        compared.append(pattern)
        return compiled(pattern)

    monkeypatch.setattr(glob, "compiled", note)
    one, other = Recorder(), Recorder()
    world.publisher.psubscribe(one, b"+s*")
    world.publisher.psubscribe(one, b"x*")
    for _ in range(3):
        world.publish()
    world.publisher.punsubscribe(one, b"+s*")
    world.publisher.psubscribe(other, b"*n")
    world.publisher.psubscribe(one, b"+s*")
    world.publish()
    assert compared == [b"+s*", b"x*", b"*n", b"+s*"]
    assert (len(one.messages), len(other.messages)) == (4, 1)


def test_subscribers_that_cannot_be_served_are_disconnected_and_miss_nothing_silently(world: World) -> None:
    slices, subscribers = Slices(world.publisher), [Recorder() for _ in range(5 * STEP)]
    for subscriber in subscribers:
        world.publisher.subscribe(subscriber, b"+sdown")
    for _ in range(MAX_WAITING + 10):
        world.publish()
    assert len(world.publisher._waiting) <= MAX_WAITING
    slices.finish()
    assert all((None, b"cut off", b"") in subscriber.messages for subscriber in subscribers)
    assert len([line for _, line in world.lines if line.startswith("Disconnecting subscribers")]) == 1
