"""Finds out what a server should be when it starts."""

from __future__ import annotations

from typing import Final

import trio

from trio_sentinel.interfaces import Log
from trio_sentinel.model.durable import marks
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.machine import is_forced, is_here, saved_data, signal_file
from trio_sentinel.serve.rules import Lead, Replica, Standing, lead_of, may_force
from trio_sentinel.serve.sentinels import Sentinels, wait_named
from trio_sentinel.serve.server_conf import ServerConf

AGAIN_S: Final = 1.0
"""The time between two checks of the replicas while one of them should take over."""
AWAY_S: Final = 10.0
"""How long a master with a dump waits for a replica that stopped together with it."""
PATIENCE_S: Final = 2.0
"""Sentinels that do not answer in this time are worth a line in the log."""
TELL_S: Final = 30.0
"""The time between two equal lines in the log."""


async def find_master(
    sentinels: Sentinels, conf: ServerConf, timeout_s: float, log: Log, *, starting: bool = False
) -> Address | None:
    """The server to follow; None if this one should be the master. Waits as long as it takes for sentinels, and while a
    replica has more data. For one that only may have more, it waits `timeout_s` at most. A master in durable mode that
    is `starting` waits for nobody, and gets the address of a detached server."""
    began, said = None, ""
    while True:
        named = await _wait_named(sentinels, log)
        if not await is_here(named, conf):
            return named
        told, standing = sentinels.told, await sentinels.standing()
        if standing is not None:
            if starting and standing.durable and standing.replicas and not is_forced(conf):
                return marks.mark(standing.config_epoch)
            saved = saved_data(conf)
            leads = {one: lead for one in standing.replicas if (lead := lead_of(standing, one, saved))}
            if not leads or is_forced(conf):
                return None
            began, better = began or trio.current_time(), max(leads, key=lambda one: (leads[one], bool(one.has_keys)))
            limit_s = timeout_s if better.away_s is None else min(timeout_s, AWAY_S)
            if leads[better] is Lead.POSSIBLE and trio.current_time() - began >= limit_s:
                log(
                    Level.WARNING, f"No replica has taken over for {limit_s:g} s: this server goes on with its own data"
                )
                return None
            if (text := _why_it_waits(sentinels.name, conf, standing, better, leads[better])) != said:
                log(Level.WARNING if leads[better] is Lead.CERTAIN else Level.NOTICE, said := text)
            if may_force(standing, leads):
                await order_replacement(sentinels, log)
        with trio.move_on_after(AGAIN_S):
            await sentinels.changed(told)


def _why_it_waits(name: str, conf: ServerConf, standing: Standing, better: Replica, lead: Lead) -> str:
    if better.has_keys is None and lead is Lead.CERTAIN:
        text = f"This server is the master and has no data. It waits for {better.address}, which may have some"
        text += f". If that replica is gone for good: trio-sentinel forget {name} {better.address}"
    else:
        has = "has" if lead is Lead.CERTAIN and better.has_keys else "may have"
        text = f"This server was the master, and waits until it is replaced: {better.address} {has} newer data"
    if standing.paused:
        text += f". Failovers are paused; to allow them: trio-sentinel resume {name}"
    if lead is Lead.CERTAIN:
        pause = "" if standing.paused else "pause failovers, then "
        text += f". To overwrite the replicas on purpose, as in a restore: {pause}touch {signal_file(conf)}"
    return text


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
