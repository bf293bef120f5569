"""Keeps a stopping master from accepting writes while it waits for a replica to finish its resynchronisation.

No replica gets those writes if the wait is in vain, and the failover after the stop would lose them. ``CLIENT PAUSE``
would also block the sentinels' hellos, so they would mark the master as down, and promote the stale replica.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

import trio
from attrs import define

from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.serve.server_conf import REQUIRED, STOP_FENCE, ServerConf
from trio_sentinel.serve.timing import SWITCH_S

LIFT_S: Final = 3.0
"""How long ``serve`` tries to lift the fence after its own time is up."""


@define
class StopFence:
    """A ``min-replicas-to-write`` that no replicas can meet, because the server also counts those that are still
    loading, or may not be promoted. A switchover saves the settings, so none is requested while it is set. If anything
    else saves it, the next start overrides it."""

    sentinels: Sentinels
    conf: ServerConf
    log: Log
    is_set: bool = False

    async def set(self) -> None:
        """Does nothing if the server has a fence of its own, or denies ``CONFIG``."""
        with suppress(NoAnswer):
            if not self.is_set and await self._is("0"):
                self.is_set = True  # even if the reply does not come
                self.is_set = await self._config("SET", REQUIRED, STOP_FENCE) == "OK"
                if self.is_set:
                    self.log(Level.NOTICE, "No replica is in sync. Refusing writes until one is, or the server stops")

    async def lift(self) -> None:
        """Leaves a value that another client has set meanwhile."""
        with suppress(NoAnswer):
            if self.is_set and await self._is(STOP_FENCE):
                await self._config("SET", REQUIRED, "0")
            self.is_set = False

    async def _is(self, value: str) -> bool:
        reply = await self._config("GET", REQUIRED)
        return reply == [REQUIRED, value]

    async def _config(self, *words: str) -> object:
        return await self.sentinels.tell(self.conf.here, "CONFIG", *words)


@asynccontextmanager
async def open_stop_fence(sentinels: Sentinels, conf: ServerConf, log: Log) -> AsyncIterator[StopFence]:
    """In the end a pause replaces the fence, because a server that is slow to exit may be demoted, and save it."""
    fence = StopFence(sentinels, conf, log)
    try:
        yield fence
    finally:
        if fence.is_set:
            with trio.move_on_after(LIFT_S, shield=True):
                await pause_if_master(sentinels, conf)
                await fence.lift()


async def pause_if_master(sentinels: Sentinels, conf: ServerConf) -> None:
    """A master that stops without a successor must not accept writes that its replicas will never get."""
    with suppress(NoAnswer):
        if (await sentinels.info(conf.here) or {}).get("role") == "master":
            await sentinels.tell(conf.here, "CLIENT", "PAUSE", str(int(SWITCH_S * 1000)), "WRITE")
