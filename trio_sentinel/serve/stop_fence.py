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
from trio_sentinel.model.servers.durable.fence import REQUIRED
from trio_sentinel.model.values import Level
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.serve.server_conf import ServerConf

LIFT_S: Final = 3.0
"""How long ``serve`` tries to lift the fence after its own time is up."""


@define
class StopFence:
    """``min-replicas-to-write 1``, on a master that has no such setting. It must not reach the configuration file,
    which the sentinels rewrite when the role changes. So no switchover is requested while it is set."""

    sentinels: Sentinels
    conf: ServerConf
    log: Log
    is_set: bool = False

    async def set(self) -> None:
        """Does nothing if the server has a fence of its own, or denies ``CONFIG``."""
        with suppress(NoAnswer):
            if not self.is_set and await self._config("GET", REQUIRED) == [REQUIRED, "0"]:
                self.is_set = True  # even if the reply does not come
                self.is_set = await self._config("SET", REQUIRED, "1") == "OK"
                if self.is_set:
                    self.log(Level.NOTICE, "No replica is in sync. Refusing writes until one is, or the server stops")

    async def lift(self) -> None:
        """Warns if a failover has come between. The permissions of ``serve`` do not cover ``CONFIG REWRITE``."""
        if not self.is_set:
            return
        with suppress(NoAnswer):
            self.is_set = await self._config("SET", REQUIRED, "0") != "OK"
            if (await self.sentinels.info(self.conf.here) or {}).get("role") == "slave":
                self.log(Level.WARNING, f"A failover may have saved {REQUIRED} 1 in the server's file. Remove it")

    async def _config(self, *words: str) -> object:
        return await self.sentinels.tell(self.conf.here, "CONFIG", *words)


@asynccontextmanager
async def open_stop_fence(sentinels: Sentinels, conf: ServerConf, log: Log) -> AsyncIterator[StopFence]:
    """A fence that is lifted in the end, because a server that is slow to exit may still be demoted."""
    fence = StopFence(sentinels, conf, log)
    try:
        yield fence
    finally:
        with trio.move_on_after(LIFT_S, shield=True):
            await fence.lift()
