"""Brings messages to their receivers. Each receiver has its own queue and its own task, so a dead one holds up nobody.

A child process sends each message (`send.py`): it can be killed when a receiver is slow, and the libraries for all
these services take neither time nor memory from the sentinel.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec
import trio
from attrs import frozen

from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.notify.messages import Message, message_of
from trio_sentinel.notify.notices import Notices
from trio_sentinel.running import Running
from trio_sentinel.wire.conf.extras import Notify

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
        """Try once. Returns whether it may be tried again, and why it failed; None for success."""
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
                stdin=msgspec.json.encode(order),
                capture_stdout=True,
                capture_stderr=True,
                check=False,
            )
            if done.returncode == 0:
                return False, None
            return done.returncode != 2, done.stdout.decode("utf-8", "replace").strip() or "the sender ended early"
        return True, f"no answer within {SEND_S:g} s"


def receivers_of(settings: Notify) -> Iterator[Receiver]:
    """The receivers in ``[notify]``."""
    if settings.webhook is not None:
        yield Receiver(name="the webhook", webhook=settings.webhook, secret_file=settings.secret_file)
    for number, url in enumerate(settings.urls, 1):
        service, is_url, _ = url.partition("://")
        yield Receiver(name=f"url {number} ({service})" if is_url else f"url {number}", url=url)


async def notify(sentinel: Running, settings: Notify, log: Log) -> None:
    """Tell people what `settings` ask for, until cancelled."""
    async with trio.open_nursery() as nursery:
        queues = []
        for receiver in receivers_of(settings):
            put, get = trio.open_memory_channel[Message](MAX_QUEUED)
            queues.append((receiver, put))
            nursery.start_soon(_deliver, receiver, get, log, name=f"messages to {receiver.name}")
        notices = Notices(sentinel.id, settings.events, sentinel.report, lambda: sentinel.own_report().address)
        nursery.start_soon(_read, sentinel, notices, name="messages")
        while True:
            await trio.sleep(LOOK_S)
            told = notices.take(trio.current_time())
            if not told:
                continue
            message = message_of(told, my_id=sentinel.id, at=datetime.now(UTC))
            for receiver, put in queues:
                try:
                    put.send_nowait(message)
                except trio.WouldBlock:
                    log(Level.WARNING, f"Too many messages wait for {receiver.name}. Not sent: {message.title}")
            await trio.sleep(QUIET_S - LOOK_S)


async def _read(sentinel: Running, notices: Notices) -> None:
    last = None
    while True:
        entries = await sentinel.journal.wait_entries(last)
        for entry in entries:
            notices.read(entry, trio.current_time())
        last = entries[-1].id


async def _deliver(receiver: Receiver, messages: trio.MemoryReceiveChannel[Message], log: Log) -> None:
    async for message in messages:
        for delay_s in (*DELAYS_S, None):
            try:
                may_retry, problem = await receiver.send(message)
            except OSError as error:  # no process can be made now
                may_retry, problem = True, error.strerror or str(error)
            if problem is None:
                log(Level.NOTICE, f"Told {receiver.name}: {message.title}")
                break
            if delay_s is None or not may_retry:
                log(Level.WARNING, f"Could not tell {receiver.name}: {problem}. Not sent: {message.title}")
                break
            await trio.sleep(delay_s)
