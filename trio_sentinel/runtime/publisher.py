"""The event publisher: sends events to the log, to subscribers, to scripts and to readers in the same program.

1. `publish` and `tell` are synchronous and never block: a subscriber or reader that is too slow is disconnected.
2. `wire/notifications.py` decides the texts and levels.
3. Subscribers come last: `publish` only notes what they will get, and `flush` sends it, after the servers and other
   sentinels were told. There may be thousands of subscribers and patterns, so it stops after `SLICE_S` and goes on when
   the clients' sockets were served. Each subscriber gets all messages in their order, that of the channel before those
   of patterns.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Any, Final, Protocol, TypeAlias

import trio
from attrs import Factory, define
from msgspec import Struct, field
from msgspec.structs import replace

from trio_sentinel.errors import SentinelError
from trio_sentinel.interfaces import Log
from trio_sentinel.model.effects import Announce
from trio_sentinel.model.events import Event
from trio_sentinel.model.values import Level
from trio_sentinel.wire import glob, resp
from trio_sentinel.wire.discovery import Discovery
from trio_sentinel.wire.log_fields import LogFields, fields_of
from trio_sentinel.wire.notifications import Notification, Notifications, notifications_of

SLICE_S: Final = 0.003
"""Subscribers are served for this long, then other clients get their turn. Each slice waits for a turn of the
reactor, so with shorter ones the last subscriber would wait longer."""
STEP: Final = 32
"""How many subscribers are served between two looks at the time."""
MAX_WAITING: Final = 8192
"""When this many notifications wait, there are too many subscribers or they cost too much: they are disconnected."""
STREAM_BUFFER: Final = 1024  # how many events a reader may be behind
SUBSCRIPTION_COST: Final = 256  # bytes that a subscription takes in addition to its name

LogWithFields: TypeAlias = Callable[[Level, str, LogFields], None]
"""Writes one line of a JSON log, with the fields of the event."""

RunScript: TypeAlias = Callable[[str, tuple[str, ...]], None]
"""Queues one run of a script: path and arguments."""


class EventReaderTooSlow(SentinelError):
    """An event reader's buffer overflowed. It has received every earlier event, and gets no more."""


class Subscriber(Protocol):
    """A client that subscribes; compared and hashed by identity."""

    def deliver(self, message: Message) -> None:
        """Send one message; all subscribers get the same object. Must not block or raise."""

    def cut_off(self) -> None:
        """Close the connection: messages were lost, and the client must not take them for all there were."""


class Message(dict[int, bytes]):
    """One message: RESP version -> its frame, encoded once for all subscribers (protocol/commands.md 4.1).

    `pattern` is None for a subscription of the channel itself.
    """

    __slots__ = ("channel", "for_discovery", "pattern", "payload")

    def __init__(self, pattern: bytes | None, channel: bytes, payload: bytes, translated: str | None = None) -> None:
        super().__init__()
        self.pattern = pattern
        self.channel = channel
        self.payload = payload
        self.for_discovery = None if translated is None else Message(pattern, channel, resp.encode(translated))
        """What subscribers on the discovery port get instead."""

    def __missing__(self, proto: int) -> bytes:
        head = (b"message",) if self.pattern is None else (b"pmessage", self.pattern)
        frame = self[proto] = resp.push([resp.bulk(word) for word in (*head, self.channel, self.payload)], proto)
        return frame


class Subscriptions(Struct, eq=False):
    """The subscriptions of one client, in their order. Only the publisher changes them."""

    channels: dict[bytes, None] = field(default_factory=dict)
    patterns: dict[bytes, None] = field(default_factory=dict)
    size: int = 0
    """Bytes that these subscriptions take."""

    def add(self, names: dict[bytes, None], name: bytes) -> None:
        if name not in names:
            names[name] = None
            self.size += len(name) + SUBSCRIPTION_COST

    def drop(self, names: dict[bytes, None], name: bytes) -> None:
        del names[name]
        self.size -= len(name) + SUBSCRIPTION_COST

    @property
    def total(self) -> int:
        """The number that subscribe and unsubscribe replies show."""
        return len(self.channels) + len(self.patterns)


_NO_SUBSCRIPTIONS: Final = Subscriptions()
_Index: TypeAlias = dict[bytes, dict[Subscriber, None]]


def _drop(index: _Index, key: bytes, subscriber: Subscriber) -> None:
    """Take one subscription out of `index`, and the key with its last one."""
    subscribers = index[key]
    del subscribers[subscriber]
    if not subscribers:
        del index[key]


class Fitting(Struct, eq=False):
    """The patterns that fit one channel, each with its number; and up to which number patterns were compared."""

    patterns: dict[bytes, int] = field(default_factory=dict)
    compared: int = 0


@define(eq=False, repr=False)
class EventStream[E]:
    """The events for one reader, as an async iterator, and as a block that ends it."""

    _send: trio.MemorySendChannel[Any]
    _receive: trio.MemoryReceiveChannel[Any]
    _wants: Callable[[Event], bool] | None = None
    _too_slow: bool = False

    async def __aenter__(self) -> EventStream[E]:
        return self

    async def __aexit__(self, *failure: object) -> None:
        self._send.close()
        self._receive.close()

    def __aiter__(self) -> EventStream[E]:
        return self

    async def __anext__(self) -> E:
        try:
            event: E = await self._receive.receive()
            return event
        except trio.EndOfChannel:
            if self._too_slow:
                raise EventReaderTooSlow("events arrived faster than they were read") from None
            raise StopAsyncIteration from None

    def _hear(self, event: Event) -> bool:
        """Take one event; False when the buffer is full, and then this was the last."""
        if self._wants is not None and not self._wants(event):
            return True
        try:
            self._send.send_nowait(event)
        except trio.WouldBlock:
            self._too_slow = True
            self._send.close()
            return False
        except trio.BrokenResourceError, trio.ClosedResourceError:
            return False  # its block was left
        return True

    def _end(self) -> None:
        """No more events come; the reader still gets the buffered ones."""
        self._send.close()


@define(eq=False, repr=False)
class EventPublisher:
    """One for each sentinel; its rules are at the top of this module."""

    log: Log
    run_script: RunScript
    log_with_fields: LogWithFields | None = None
    """Used instead of `log` where the log writes fields."""
    record: Callable[[Event, Notifications], None] = lambda event, notifications: None
    """Gets every event with what was told of it, for the journal. Must not block or raise."""
    call_soon: Callable[[Callable[[], None]], None] = lambda callback: callback()
    """Calls something after the clients' sockets were served (`Reactor.call_after_round`)."""
    stopwatch_s: Callable[[], float] = time.perf_counter
    discovery: Discovery | None = None
    """Set if the sentinel has a discovery port."""
    _channels: _Index = Factory(dict)
    _patterns: _Index = Factory(dict)
    _numbers: dict[bytes, int] = Factory(dict)  # pattern -> its number; a later one has a higher number
    _last_number: int = 0
    _fitting: dict[bytes, Fitting] = Factory(dict)  # by channel; there are some fifty
    _waiting: deque[Notification | None] = Factory(deque)  # None: disconnect all subscribers
    _delivery: Iterator[None] = Factory(lambda: iter(()))  # of the first notification
    _goes_on: bool = False  # whether `_deliver` will be called
    _subscriptions: dict[Subscriber, Subscriptions] = Factory(dict)
    _streams: dict[EventStream[Any], None] = Factory(dict)
    _closed: bool = False

    # ------------------------------------------------------------ telling

    def publish(self, announce: Announce) -> None:
        """Send one event to the log, to subscribers, to the script and to readers."""
        for stream in tuple(self._streams):
            if not stream._hear(announce.event):
                del self._streams[stream]
        notifications = notifications_of(announce.event)
        self.record(announce.event, notifications)
        if self.discovery is not None and self._subscriptions and any(one.published for one in notifications):
            pairs = zip(notifications, self.discovery.payloads(announce.event), strict=True)
            notifications = tuple(replace(one, discovery_payload=payload) for one, payload in pairs)
        for notification in notifications:
            self._log(notification, announce.event)
            self._await_delivery(notification)
            if announce.script is not None and notification.scripted and notification.channel is not None:
                self.run_script(announce.script, (notification.channel, notification.payload))

    def tell(self, notification: Notification) -> None:
        """Send the log and the subscribers a notification that belongs to no event (of a script)."""
        self._log(notification, None)
        self._await_delivery(replace(notification, discovery_payload=notification.payload))
        self.flush()

    def flush(self) -> None:
        """Send subscribers what was published since the last call, as far as there is time now."""
        if self._waiting and not self._goes_on:
            self._deliver()

    def _log(self, notification: Notification, event: Event | None) -> None:
        if self.log_with_fields is None:
            self.log(notification.level, notification.line)
        else:
            self.log_with_fields(notification.level, notification.line, fields_of(notification, event))

    def _await_delivery(self, notification: Notification) -> None:
        if not self._subscriptions or not notification.published:
            return
        if len(self._waiting) >= MAX_WAITING:
            self.log(Level.WARNING, "Disconnecting subscribers: too many subscribers or patterns")
            self._waiting.clear()
            self._waiting.append(None)
        self._waiting.append(notification)

    def _deliver(self) -> None:
        """Send what waits, one step after the other, until the time of the slice is over."""
        self._goes_on = False
        end_s = self.stopwatch_s() + SLICE_S
        while True:
            for _ in self._delivery:
                if self.stopwatch_s() >= end_s:
                    self._goes_on = True
                    self.call_soon(self._deliver)
                    return
            if not self._waiting:
                return
            notification = self._waiting.popleft()
            self._delivery = self._cut_all() if notification is None else self._steps(notification)

    def _cut_all(self) -> Iterator[None]:
        for subscriber in tuple(self._subscriptions):
            subscriber.cut_off()
            yield

    def _steps(self, notification: Notification) -> Iterator[None]:
        """Send one notification: to the channel first, then pattern by pattern.

        A subscriber that is closed meanwhile, because its output buffer is full, may still be called for the channel or
        pattern that is being served.
        """
        assert notification.channel is not None
        channel = resp.encode(notification.channel)
        payload = resp.encode(notification.payload)
        message = Message(None, channel, payload, notification.discovery_payload)
        yield from self._in_steps(message, self._channels.get(channel, ()))
        if not self._patterns:
            return
        fitting = self._fitting.setdefault(channel, Fitting())
        yield from self._compare(channel, fitting)
        for pattern, number in tuple(fitting.patterns.items()):
            if self._numbers.get(pattern) != number:
                del fitting.patterns[pattern]
                continue
            message = Message(pattern, channel, payload, notification.discovery_payload)
            yield from self._in_steps(message, self._patterns.get(pattern, ()))

    def _in_steps(self, message: Message, subscribers: Iterable[Subscriber]) -> Iterator[None]:
        waiting = iter(tuple(subscribers))
        while some := tuple(islice(waiting, STEP)):
            for subscriber in some:
                subscriber.deliver(message)
            yield

    def _compare(self, channel: bytes, fitting: Fitting) -> Iterator[None]:
        """Find out which of the patterns that came since the last time fit `channel`."""
        newer = []
        for pattern in reversed(self._patterns):
            if self._numbers[pattern] <= fitting.compared:
                break
            newer.append(pattern)
        fitting.compared = self._last_number
        for pattern in reversed(newer):
            if pattern in self._numbers and glob.compiled(pattern).matches(channel):
                fitting.patterns.pop(pattern, None)  # an earlier one with the same text has an earlier place
                fitting.patterns[pattern] = self._numbers[pattern]
            yield

    # ------------------------------------------------------------ subscribers

    def subscribe(self, subscriber: Subscriber, channel: bytes) -> None:
        """Subscribe to one channel; a second time has no effect."""
        subscriptions = self._subscriptions.setdefault(subscriber, Subscriptions())
        subscriptions.add(subscriptions.channels, channel)
        self._channels.setdefault(channel, {})[subscriber] = None

    def psubscribe(self, subscriber: Subscriber, pattern: bytes) -> None:
        """Subscribe to every channel that fits `pattern`; a second time has no effect."""
        subscriptions = self._subscriptions.setdefault(subscriber, Subscriptions())
        subscriptions.add(subscriptions.patterns, pattern)
        self._patterns.setdefault(pattern, {})[subscriber] = None
        if pattern not in self._numbers:
            self._last_number += 1
            self._numbers[pattern] = self._last_number

    def unsubscribe(self, subscriber: Subscriber, channel: bytes) -> None:
        """End the subscription to `channel`, if there is one."""
        subscriptions = self.subscriptions(subscriber)
        if channel in subscriptions.channels:
            subscriptions.drop(subscriptions.channels, channel)
            _drop(self._channels, channel, subscriber)
            self._forget_if_idle(subscriber, subscriptions)

    def punsubscribe(self, subscriber: Subscriber, pattern: bytes) -> None:
        """End the subscription to `pattern`, if there is one."""
        subscriptions = self.subscriptions(subscriber)
        if pattern in subscriptions.patterns:
            subscriptions.drop(subscriptions.patterns, pattern)
            self._drop_pattern(pattern, subscriber)
            self._forget_if_idle(subscriber, subscriptions)

    def leave(self, subscriber: Subscriber) -> None:
        """End all subscriptions of `subscriber`: its connection is gone."""
        subscriptions = self._subscriptions.pop(subscriber, None)
        if subscriptions is None:
            return
        for channel in subscriptions.channels:
            _drop(self._channels, channel, subscriber)
        for pattern in subscriptions.patterns:
            self._drop_pattern(pattern, subscriber)

    def _drop_pattern(self, pattern: bytes, subscriber: Subscriber) -> None:
        _drop(self._patterns, pattern, subscriber)
        if pattern not in self._patterns:
            del self._numbers[pattern]

    def _forget_if_idle(self, subscriber: Subscriber, subscriptions: Subscriptions) -> None:
        if subscriptions.total == 0:
            del self._subscriptions[subscriber]

    def subscriptions(self, subscriber: Subscriber) -> Subscriptions:
        """The present subscriptions of `subscriber`."""
        return self._subscriptions.get(subscriber, _NO_SUBSCRIPTIONS)

    @property
    def channels(self) -> int:
        """Channels with a subscriber (INFO `pubsub_channels`)."""
        return len(self._channels)

    @property
    def patterns(self) -> int:
        """Different patterns with a subscriber (INFO `pubsub_patterns`)."""
        return len(self._patterns)

    @property
    def clients(self) -> int:
        """Clients with any subscription (INFO `pubsub_clients`)."""
        return len(self._subscriptions)

    # ------------------------------------------------------------ watchers

    def open_stream(
        self, buffer: int = STREAM_BUFFER, wants: Callable[[Event], bool] | None = None
    ) -> EventStream[Any]:
        """Every event that is announced from now on, or only those that it `wants`, which must not raise.

        It ends when the publisher closes. A reader that is more than `buffer` events behind still gets those, then
        EventReaderTooSlow is raised. So a stream that is no longer read ends when its buffer is full.
        """
        send, receive = trio.open_memory_channel[Any](buffer)
        stream: EventStream[Any] = EventStream(send, receive, wants)
        if self._closed:
            stream._end()
        else:
            self._streams[stream] = None
        return stream

    def close(self) -> None:
        """The service stops: readers get what is buffered, then their iteration ends."""
        self._closed = True
        for stream in self._streams:
            stream._end()
        self._streams.clear()
