"""Decides which role a server starts in."""

from __future__ import annotations

from typing import Final

import trio

from trio_sentinel.interfaces import Log
from trio_sentinel.model.durable import marks
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.data_files import SIGNAL_FILE, exists, path_of, saved_data
from trio_sentinel.serve.machine import is_here
from trio_sentinel.serve.rules import Lead, Replica, Standing, lead_of, may_force
from trio_sentinel.serve.sentinels import Sentinels, wait_named
from trio_sentinel.serve.server_conf import ServerConf

AGAIN_S: Final = 1.0
"""The interval between two checks of the replicas while one of them should take over."""
AWAY_S: Final = 10.0
"""How long a master with a dump waits for a replica that stopped together with it."""
PATIENCE_S: Final = 2.0
"""If no sentinel answers for this long, the reason is logged ..."""
TELL_S: Final = 30.0
"""... and repeated at this interval."""


async def find_master(
    sentinels: Sentinels, conf: ServerConf, timeout_s: float, log: Log, *, starting: bool = False
) -> Address | None:
    """The server to replicate from; None if this one should be the master. Waits without limit for the sentinels, and
    while a replica has more data. For one that only may have more, it waits at most `timeout_s`. A master in durable
    mode that is `starting` does not wait, and gets the address that marks a detached server."""
    began, said = None, ""
    while True:
        saved = saved_data(conf)
        standing = await wait_standing(sentinels, conf, log, thorough=not saved.any)
        if isinstance(standing, Address):
            return standing
        if exists(conf, SIGNAL_FILE):
            return None
        if starting and standing.durable and standing.replicas:
            if standing.paused:
                log(Level.WARNING, blocked_by_pause(sentinels.name))
            return marks.mark(standing.config_epoch)
        told = sentinels.told
        leads = {one: lead for one in standing.replicas if (lead := lead_of(standing, one, saved))}
        if not leads:
            if starting and not saved.any and standing.config_epoch and not standing.replicas:
                log(Level.WARNING, "This master has no data and no known replicas. Starting it empty")
            return None
        better = max(leads, key=lambda one: (leads[one], bool(one.has_keys)))
        if began is None or leads[better] is Lead.CERTAIN:
            began = trio.current_time()
        limit_s = timeout_s if better.away_s is None else min(timeout_s, AWAY_S)
        if leads[better] is Lead.POSSIBLE and trio.current_time() - began >= limit_s:
            log(Level.WARNING, f"No replica took over within {limit_s:g} s: this server continues with its own data")
            return None
        if (text := _why_it_waits(sentinels.name, conf, standing, better, leads[better], empty=not saved.any)) != said:
            log(Level.WARNING if leads[better] is Lead.CERTAIN else Level.NOTICE, said := text)
        if may_force(standing, leads):
            await _request_failover(sentinels, log)
        if told.named == standing.address:
            with trio.move_on_after(AGAIN_S):
                await sentinels.changed(told)


def blocked_by_pause(name: str) -> str:
    """The warning for a master in durable mode that restarts during a pause."""
    return (
        "In durable mode a restarted master must be re-elected, but failover is paused. "
        f"Writes are blocked until you run: trio-sentinel resume {name}"
    )


def _why_it_waits(name: str, conf: ServerConf, standing: Standing, better: Replica, lead: Lead, *, empty: bool) -> str:
    text = "This server is the master, but " + ("it has no data and " if empty else "")
    if better.loading:
        text += f"replica {better.address} is still loading. Waiting for it to finish"
    elif empty and better.has_keys is None:
        text += f"replica {better.address}, which may have data, is not responding. Waiting for it"
        text += f". If it is permanently lost: trio-sentinel forget {name} {better.address}"
    else:
        has = "has" if lead is Lead.CERTAIN else "may have"
        text += f"replica {better.address} {has} newer data. Waiting for a failover"
        if better.priority == 0:
            text += f". Its replica-priority is 0; to promote it anyway: trio-sentinel rescue {name}"
    if standing.paused:
        text += f". Failover is paused; to allow it: trio-sentinel resume {name}"
    if lead is Lead.CERTAIN:
        pause = "" if standing.paused else "pause failover, then "
        text += f". To start now and overwrite the replicas: {pause}touch {path_of(conf, SIGNAL_FILE)}"
    return text


async def wait_standing(
    sentinels: Sentinels, conf: ServerConf, log: Log, *, thorough: bool = False
) -> Standing | Address:
    """Wait for the sentinels. Returns what they know about this server if it is the master, and else the master's
    address. For `thorough`, see `Sentinels.standing`."""
    said, tell_at = "", trio.current_time() + PATIENCE_S
    while True:
        named = None
        with trio.move_on_at(tell_at):
            named = await wait_named(sentinels)
        if named is not None:
            if not await is_here(named, conf):
                return named
            told = sentinels.told
            if (standing := await sentinels.standing(thorough=thorough)) is not None and standing.address == named:
                return standing
            with trio.move_on_after(AGAIN_S):
                await sentinels.changed(told)
        if trio.current_time() >= tell_at:
            problems = await sentinels.problems()
            log(Level.WARNING, f"Cannot start until a sentinel reports on {sentinels.name}: {problems}")
            said, tell_at = problems, trio.current_time() + (PATIENCE_S if problems != said else TELL_S)


async def _request_failover(sentinels: Sentinels, log: Log) -> None:
    """Report the master as dead, so that the sentinels need not wait for ``down-after-milliseconds``."""
    problem = await sentinels.order("FAILOVER", sentinels.name)
    if not problem:
        log(Level.NOTICE, "Requested a failover")
    elif not problem.startswith("INPROG"):
        log(Level.WARNING, f"The sentinels refused a failover: {problem}")
