"""Brings messages to their receivers. Each receiver has its own queue and its own task, so a dead one delays no other.

A child process sends each message (`send.py`): it can be killed when a receiver is slow, and the libraries for all
these services take neither time nor memory from the sentinel.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final

import trio
from attrs import frozen

from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.notify.messages import Message, message_of
from trio_sentinel.notify.notices import Notices
from trio_sentinel.running import Running
from trio_sentinel.wire.conf.extras import Notify
from trio_sentinel.wire.documents import as_json

SEND: Final = str(Path(__file__).with_name("send.py"))
SEND_S: Final = 30.0
"""How long one attempt may take."""
DELAYS_S: Final = (5.0, 30.0, 120.0, 600.0)
"""How long it waits after each failed attempt; after the last one it gives up."""
MAX_QUEUED: Final = 64
LOOK_S: Final = 5.0
"""Events within this time share a message."""
QUIET_S: Final = 30.0
"""The least time between two messages."""


@frozen(kw_only=True)
class Receiver:
    """Where messages go."""

    name: str
    """For the log: without any secret."""
    webhook: str | None = None
    secret_file: str | None = None
    url: str | None = None

    async def send(self, message: Message) -> tuple[bool, str | None]:
        """Try once. Returns whether it may be retried, and why it failed; None for success."""
        order = {
            "webhook": self.webhook,
            "secret_file": self.secret_file,
            "url": self.url,
            "message": message,
        }
        with trio.move_on_after(SEND_S):
            # -P: nothing is imported from the working directory, which may be /tmp
            done = await trio.run_process(
                [sys.executable, "-P", SEND],
                stdin=as_json(order),
                capture_stdout=True,
                capture_stderr=True,
                check=False,
            )
            if done.returncode == 0:
                return False, None
            return done.returncode != 2, done.stdout.decode("utf-8", "replace").strip() or "the sender failed"
        return True, f"no response within {SEND_S:g} s"


def receivers_of(settings: Notify) -> Iterator[Receiver]:
    """The receivers in ``[notify]``."""
    if settings.webhook is not None:
        secret_file = None if settings.secret_file is None else str(settings.secret_file)
        yield Receiver(name="the webhook", webhook=settings.webhook, secret_file=secret_file)
    for number, url in enumerate(settings.urls, 1):
        service = re.match(r"([\w+]+)://", url)  # anything else before the slashes may be a password
        yield Receiver(name=f"url {number} ({service[1]})" if service else f"url {number}", url=url)


class Notifier:
    """Sends the notifications that `settings` ask for. What is unread or queued survives a restart of `run`."""

    def __init__(self, sentinel: Running, settings: Notify, log: Log) -> None:
        self._sentinel = sentinel
        self._log = log
        self._queues = {one: trio.open_memory_channel[Message](MAX_QUEUED) for one in receivers_of(settings)}
        self._notices = Notices(sentinel.id, settings.events, sentinel.report, lambda: sentinel.own_report().address)
        self._last_read = sentinel.journal.last_id

    async def run(self) -> None:
        """Until cancelled. Each receiver is a service of its own, so that its exception costs no other a message."""
        async with trio.open_nursery() as nursery:
            for receiver, (_, get) in self._queues.items():
                name, deliver = f"notifications to {receiver.name}", partial(_deliver, receiver, get, self._log)
                nursery.start_soon(self._sentinel.optional_services.run, name, deliver, name=name)
            nursery.start_soon(self._read, name="messages")
            while True:
                await trio.sleep(LOOK_S)
                if notices := self._notices.take(trio.current_time()):
                    self._enqueue(message_of(notices, my_id=self._sentinel.id, at=datetime.now(UTC)))
                    await trio.sleep(QUIET_S - LOOK_S)

    def _enqueue(self, message: Message) -> None:
        for receiver, (put, _) in self._queues.items():
            try:
                put.send_nowait(message)
            except trio.WouldBlock:
                self._log(Level.WARNING, f"The queue for {receiver.name} is full. Not sent: {message.title}")

    async def _read(self) -> None:
        while True:
            for entry in await self._sentinel.journal.wait_entries(self._last_read):
                self._last_read = entry.id  # first, so that an entry that raises is not read again
                self._notices.read(entry, trio.current_time())


async def _deliver(receiver: Receiver, messages: trio.MemoryReceiveChannel[Message], log: Log) -> None:
    async for message in messages:
        for delay_s in (*DELAYS_S, None):
            try:
                may_retry, problem = await receiver.send(message)
            except OSError as error:  # no process can be made now
                may_retry, problem = True, error.strerror or str(error)
            if problem is None:
                log(Level.NOTICE, f"Notified {receiver.name}: {message.title}")
                break
            if delay_s is None or not may_retry:
                log(Level.WARNING, f"Could not notify {receiver.name}: {problem}. Not sent: {message.title}")
                break
            await trio.sleep(delay_s)
