"""The background thread that talks to sentinels and servers for all followers in this process.

Followers with the same settings share their view of a master, and all share one connection per sentinel. Hundreds of
followers therefore cause no more traffic than a few.
"""

from __future__ import annotations

import asyncio
import logging
import os
import threading
from collections.abc import Coroutine
from typing import Any, Final

from trio_sentinel.follow.known import Known, MasterAddress, Told
from trio_sentinel.follow.lines import Line, connect, read_some, text_of
from trio_sentinel.follow.loop import Loop
from trio_sentinel.follow.replicas import Replicas
from trio_sentinel.follow.rules import Answer, AskRole, AskSentinel, Disconnect, Order
from trio_sentinel.follow.settings import Login, Settings
from trio_sentinel.follow.talk import ServerTalk
from trio_sentinel.model.values import Address

LOGGER: Final = logging.getLogger("trio_sentinel.follow")


class Hub:
    """A thread with an event loop of its own. All methods but the first one are called there."""

    def __init__(self) -> None:
        self.loop = Loop()
        self.lines: dict[tuple[Address, Login], Line] = {}
        self._feeds: dict[Settings, Feed] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def run(self) -> None:
        """The whole life of the thread."""
        try:
            with self.loop.entered():
                self.loop.run_forever()
                self.loop.run_until_complete(self._end())
        finally:
            self.loop.close()

    async def _end(self) -> None:
        for task in tuple(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await asyncio.sleep(0)  # transports that were aborted close their sockets now

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a task, which ends with the thread at the latest."""
        task = self.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def join(self, known: Known) -> None:
        """Tell it where its master is from now on, and of replicas if it wants that."""
        feed = self._feeds.get(known.settings.key)
        if feed is None:
            feed = self._feeds[known.settings.key] = Feed(self, known.settings)
        feed.followers.add(known)
        feed.wants_replicas |= known.wants_replicas
        feed.step()

    def leave(self, known: Known) -> None:
        """Tell it nothing more."""
        feed = self._feeds.get(known.settings.key)
        if feed is not None:
            feed.followers.discard(known)
            if not feed.followers:
                del self._feeds[known.settings.key]
                feed.end()

    def doubt(self, known: Known, server: Address) -> None:
        """A connection to `server` failed."""
        known.doubt_is_heard(server)
        feed = self._feeds.get(known.settings.key)
        if feed is not None:
            feed.rules.doubted(server, self.loop.time())
            feed.step()


class Feed:
    """Does what the rules for one master order, and tells them and the followers what is heard."""

    def __init__(self, hub: Hub, settings: Settings) -> None:
        self.settings = settings
        self.rules = settings.follower()
        self.followers: set[Known] = set()
        self.wants_replicas = False
        self._hub = hub
        self._replicas = Replicas(settings, hub.start, self._tell)
        self._timer: asyncio.TimerHandle | None = None
        self._logged: Address | None = None
        self._ended = False

    def step(self) -> None:
        """Do what is due, tell the news, and plan the next time."""
        if self._ended:
            return
        for order in self.rules.orders(self._hub.loop.time()):
            self._obey(order)
        if self.wants_replicas and self.rules.named is not None and (known := self.rules.replicas()) is not None:
            self._replicas.watch(self.rules.named, *known)
        self._tell()
        if self._timer is not None:
            self._timer.cancel()
        due_at = self.rules.due_at()
        self._timer = None if due_at == float("inf") else self._hub.loop.call_at(due_at, self.step)

    def end(self) -> None:
        """It is no longer needed."""
        self._ended = True
        if self._timer is not None:
            self._timer.cancel()
        self._replicas.end()
        for line in tuple(self._hub.lines.values()):
            line.leave(self)

    def _tell(self) -> None:
        rules, address = self.rules, None
        if rules.address is not None:
            address = MasterAddress(*rules.address, epoch=rules.epoch)
            with self._hub.loop.hidden():  # a log handler may block
                self._log(address)
        told = Told(
            named=rules.named,
            address=address,
            epoch=rules.epoch,
            problems="" if address is not None else rules.problems(),
            lags=self._replicas.seconds(),
            replica_problems=self._replicas.problems() if self.wants_replicas else "",
        )
        for follower in tuple(self.followers):
            follower.tell(told)

    def _log(self, address: MasterAddress) -> None:
        """One line for each move."""
        if address != self._logged:
            name, before = self.settings.name, self._logged
            if before is None:
                LOGGER.info("The master %s is %s (epoch %d)", name, address, address.epoch)
            else:
                LOGGER.info("The master %s has moved from %s to %s (epoch %d)", name, before, address, address.epoch)
            self._logged = address

    def _obey(self, order: Order) -> None:
        lines, login = self._hub.lines, self.settings.sentinel_login
        match order:
            case AskSentinel(sentinel):
                place = (sentinel, login)
                if place not in lines:
                    lines[place] = Line(sentinel, login, self._hub.start, lambda: lines.pop(place, None))
                lines[place].ask(self)
            case Disconnect(sentinel):
                if (line := lines.get((sentinel, login))) is not None:
                    line.leave(self)
            case AskRole(server):
                self._hub.start(self._ask_role(server))

    def heard(self, sentinel: Address, answer: Answer) -> None:
        self.rules.heard(sentinel, answer, self._hub.loop.time())
        self.step()

    def switched(self, sentinel: Address, old: Address) -> None:
        """A sentinel says that the master moved."""
        self.rules.switched(sentinel, old)
        self.step()

    def lost(self, sentinel: Address, problem: str) -> None:
        """The connection to a sentinel has ended."""
        self.rules.lost(sentinel, problem, self._hub.loop.time())
        self.step()

    async def _ask_role(self, server: Address) -> None:
        timeout = self.settings.answer_timeout
        try:
            async with asyncio.timeout(timeout):
                role = await _role(server, self.settings.server_login)
            problem = None if role == "master" else "it is a replica"
        except TimeoutError:
            problem = f"no answer within {timeout:g} s"
        except Exception as error:
            problem = text_of(error)
        self.rules.role_told(server, problem, self._hub.loop.time())
        self.step()


async def _role(server: Address, login: Login) -> str:
    """What the server says it is."""
    reader, writer = await connect(server, login)
    try:
        talk = ServerTalk(login.user, login.password, "ROLE")
        writer.write(talk.greeting + talk.question)
        while (reply := talk.feed(await read_some(reader))) is None:
            pass
        return str(reply[0]) if isinstance(reply, list) and reply else "?"
    finally:
        writer.transport.abort()


# -------------------------------------------------------------------- the one of this process


_lock = threading.RLock()  # the garbage collector may end a pool, and with it a follower, at any moment
_hub: Hub | None = None
_followers: set[Known] = set()
_from_parent: list[object] = []
"""Objects of the parent process. Cleaning them up would disturb the parent, or wait for a thread that is not there."""


def join(known: Known) -> None:
    """Tell `known` where its master is, until `leave`; call it again when it wants more. The first one starts the
    thread."""
    global _hub
    with _lock:
        if known.closed:
            return
        _followers.add(known)  # first, so that the thread does not end now
        if _hub is None:
            # Set first: under gevent `start` lets other greenlets run, and a lock from before the patch admits them.
            _hub = Hub()
            try:
                threading.Thread(target=_hub.run, name="follow_master", daemon=True).start()
            except RuntimeError:
                _hub.loop.close()
                _hub = None
                raise
        known.joined = True
        _hub.loop.call_soon_threadsafe(_hub.join, known)


def leave(known: Known) -> None:
    """Tell it nothing more, and close its connections. The last one ends the thread."""
    global _hub
    known.close()
    with _lock:
        if known not in _followers or _hub is None:
            return
        _followers.discard(known)
        _hub.loop.call_soon_threadsafe(_hub.leave, known)
        if not _followers:
            _hub.loop.call_soon_threadsafe(_hub.loop.stop)
            _hub = None


def doubt(known: Known, server: Address) -> None:
    """A connection to `server` failed: `known` gets the address again when the server says that it is a master."""
    known.doubt(server)
    with _lock:
        if known in _followers and _hub is not None:
            _hub.loop.call_soon_threadsafe(_hub.doubt, known, server)


def _after_fork() -> None:
    """In the forked process, which has only one thread. Its followers join again when they are used."""
    global _lock, _hub
    _from_parent.extend((_lock, _hub))
    for known in _followers:
        _from_parent.extend(known.after_fork())
    _followers.clear()
    _lock, _hub = threading.RLock(), None


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
