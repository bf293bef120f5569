"""What happens between SIGTERM and the server's shutdown.

Several servers often stop together. So each one has itself drained, which keeps it from being promoted, and a replica
stays for a moment: a master that finds no successor pauses writes while its replicas still receive them.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import trio
from attrs import Factory, define
from trio_util import move_on_when

from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.checkpoints import is_writing_first_file
from trio_sentinel.serve.handover import AGAIN_S, ANSWER_S, hand_over
from trio_sentinel.serve.machine import is_here
from trio_sentinel.serve.rules import relief_awaited
from trio_sentinel.serve.sentinels import Sentinels, wait_named
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.serve.stop_fence import pause_if_master
from trio_sentinel.serve.timing import TOGETHER_S
from trio_sentinel.wire.fields import Fields
from trio_sentinel.wire.replies import ErrorText

LINGER_S: Final = 8.0
"""A replica stays up to this long while no sentinel answers, because the master then needs longer to give up."""
INSIST_S: Final = 5.0
"""A server that goes on running gets SIGTERM again after this time, while a master's writes are still paused."""


async def step_down(sentinels: Sentinels, conf: ServerConf, log: Log) -> None:
    """Return when the server can stop. The caller has a deadline."""
    async with move_on_when(wait_named, sentinels):
        await _wait_unanswered(sentinels)
    if not await is_named(sentinels, conf):
        await _linger(sentinels, conf, log)
    if await is_named(sentinels, conf):  # also a replica that was promoted just now
        await hand_over(sentinels, conf, log)


async def _wait_unanswered(sentinels: Sentinels) -> None:
    """Return once no sentinel answers. If only a minority does, a name for the master takes until the connections to
    the others have timed out, and those may be restarting."""
    await trio.sleep(ANSWER_S)
    while await sentinels.named_by_all():  # noqa: ASYNC110
        await trio.sleep(AGAIN_S)


async def is_named(sentinels: Sentinels, conf: ServerConf) -> bool:
    """Whether the sentinels advertise this server as the master."""
    named = sentinels.told.named
    return named is not None and await is_here(named, conf)


async def _linger(sentinels: Sentinels, conf: ServerConf, log: Log) -> None:
    """Keep a replica running until neither its master nor a failover in flight can depend on it."""
    began, is_drained, awaited = trio.current_time(), False, list[Address]()
    if (me := await _own_address(sentinels, conf)) is not None:
        is_drained = await sentinels.drain(me)
    while not await is_named(sentinels, conf):
        info, standing = await sentinels.info(conf.here) or {}, await sentinels.standing(ask_replicas=False)
        linked = info.get("master_link_status") == "up"
        if standing is None:
            may_be_needed = linked or (is_drained and info.get("role") == "master")
            is_needed = may_be_needed and trio.current_time() - began < LINGER_S
        else:
            is_needed = standing.failing_over or (linked and trio.current_time() - began < TOGETHER_S)
            if not is_needed and linked and standing.durable:
                before, awaited = awaited, await _relief_awaited(sentinels, conf)
                if (is_needed := bool(awaited)) and awaited != before:
                    servers = ", ".join(map(str, awaited))
                    log(Level.NOTICE, f"The master needs this replica for writes. Waiting for {servers} to catch up")
        if not is_needed:
            return
        await trio.sleep(AGAIN_S)


async def _relief_awaited(sentinels: Sentinels, conf: ServerConf) -> list[Address]:
    if (standing := await sentinels.standing()) is None:
        return []
    return relief_awaited(standing, [one.address for one in standing.replicas if await is_here(one.address, conf)])


async def _own_address(sentinels: Sentinels, conf: ServerConf) -> Address | None:
    """The address under which the sentinels know this replica, unless it is drained already."""
    standing = await sentinels.standing(ask_replicas=False)
    for replica in () if standing is None else standing.replicas:
        if not replica.drained and await is_here(replica.address, conf):
            return replica.address
    return None


@define
class Shutdown:
    """Sends the stop signal until the server obeys, and keeps what the server reported before the last one."""

    sentinels: Sentinels
    conf: ServerConf
    log: Log
    _info: Fields = Factory(dict)
    _has_file: bool = True

    @property
    def is_appending(self) -> bool:
        """Whether the server writes its append-only file. It exits with 0 even if it does not."""
        return self._has_file and (self._info.get("aof_enabled"), self._info.get("aof_last_write_status")) == (
            "1",
            "ok",
        )

    @property
    def is_in_sync(self) -> bool:
        """Whether it is a replica with a link to its master."""
        return self._info.get("master_link_status") == "up"

    @property
    def is_master(self) -> bool:
        """Whether it is a master that has loaded its data."""
        return (self._info.get("role"), self._info.get("loading")) == ("master", "0")

    async def prepare(self) -> None:
        """Before each signal."""
        await pause_if_master(self.sentinels, self.conf)
        self._info = info = await self.sentinels.info(self.conf.here) or {}
        self._has_file = not is_writing_first_file(self.conf, info)
        if (
            self.conf.appendonly
            and self.conf.skips_last_dump
            and (info.get("aof_enabled"), info.get("loading")) == ("0", "0")
        ):
            # CONFIG SET has disabled the append-only file, so only a dump would have the writes since then.
            with suppress(NoAnswer):
                reply = await self.sentinels.tell(self.conf.here, "CONFIG", "SET", "shutdown-on-sigterm", "default")
                if isinstance(reply, ErrorText):
                    text = "The append-only file is disabled, and the server will stop without saving a dump"
                    self.log(Level.WARNING, f"{text}: {reply.text}")

    async def insist(self, terminate: Callable[[], None]) -> None:
        """Run from the first signal until cancelled. A server refuses to exit until it has rewritten its append-only
        file after a full resynchronisation, or if it cannot save its dump, and then forgets the signal."""
        waited, warned, signalled_at = False, False, trio.current_time()
        while True:
            await trio.sleep(AGAIN_S)
            # A server that is saving its last dump does not answer, and one that waits for replicas reports that.
            if (info := await self.sentinels.info(self.conf.here)) is None or "shutdown_in_milliseconds" in info:
                continue
            if is_writing_first_file(self.conf, info):
                if not waited:
                    text = "The server cannot stop until it has rewritten its append-only file. Waiting for that"
                    self.log(Level.NOTICE, text)
                waited, self._has_file = True, False
                if info.get("role") == "master":
                    await pause_if_master(self.sentinels, self.conf)
                continue
            if self._has_file:
                if trio.current_time() - signalled_at < INSIST_S:
                    continue
                if not warned:
                    self.log(Level.WARNING, f"The server has not stopped. See its log. Retrying every {INSIST_S:g} s")
                warned = True
            await self.prepare()
            terminate()
            signalled_at = trio.current_time()


async def end_drain(sentinels: Sentinels, conf: ServerConf) -> None:
    """End the drain that `serve` has set for this server. The sentinels end it when they see a restart, but the server
    may be gone for good, or they may have been down too."""
    with trio.move_on_after(ANSWER_S):
        for address in await sentinels.drained_by_serve():
            if await is_here(address, conf):
                await sentinels.order("RETURN", str(address), "REASON", "the server has stopped")
