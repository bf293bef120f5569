"""Finds out what a server should be when it starts."""

from __future__ import annotations

from typing import Final

import trio

from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.machine import is_here, saved_data
from trio_sentinel.serve.rules import may_force, with_more_data
from trio_sentinel.serve.sentinels import Sentinels, wait_named
from trio_sentinel.serve.server_conf import ServerConf

AGAIN_S: Final = 1.0
"""The time between two checks of the replicas while one of them should take over."""
PATIENCE_S: Final = 2.0
"""Sentinels that do not answer in this time are worth a line in the log."""
TELL_S: Final = 30.0
"""The time between two equal lines in the log."""


async def find_master(sentinels: Sentinels, conf: ServerConf, timeout_s: float, log: Log) -> Address | None:
    """The server to follow; None if this one should be the master. Waits for sentinels as long as it takes, and for a
    replica to replace this server `timeout_s` at most."""
    until = float("inf")
    while True:
        named = await _wait_named(sentinels, log)
        if not await is_here(named, conf):
            return named
        told, standing = sentinels.told, await sentinels.standing()
        if standing is not None:
            better = with_more_data(standing, saved_data(conf))
            if better is None:
                return None
            if until == float("inf"):
                until = trio.current_time() + timeout_s
                log(
                    Level.NOTICE,
                    f"This server was the master, and waits until one with newer data replaces it: {better.address}",
                )
            elif trio.current_time() >= until:
                log(Level.WARNING, f"Nobody has replaced this server for {timeout_s:g} s: it goes on with its own data")
                return None
            if may_force(standing):
                await order_replacement(sentinels, log)
        with trio.move_on_after(AGAIN_S):
            await sentinels.changed(told)


async def _wait_named(sentinels: Sentinels, log: Log) -> Address:
    """Whom the sentinels name, as soon as they do."""
    said, pause_s = "", PATIENCE_S
    while True:
        with trio.move_on_after(pause_s):
            return await wait_named(sentinels)
        problems = sentinels.told.problems
        log(Level.WARNING, f"The server must wait: no sentinel names the master {sentinels.name}: {problems}")
        pause_s = PATIENCE_S if problems != said else TELL_S
        said = problems


async def order_replacement(sentinels: Sentinels, log: Log) -> None:
    """Tell the sentinels that the master is dead, so that they need not wait for its silence."""
    problem = await sentinels.order("FAILOVER", sentinels.name)
    if not problem:
        log(Level.NOTICE, "Told the sentinels to replace this server")
    elif not problem.startswith("INPROG"):
        log(Level.WARNING, f"The sentinels do not replace this server now: {problem}")
