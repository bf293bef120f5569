"""Decides which role a server starts in."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

import trio

from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve import control, control_files, provenance
from trio_sentinel.serve.data_files import SIGNAL_FILE, exists, path_of, saved_data
from trio_sentinel.serve.machine import is_here
from trio_sentinel.serve.rules import (
    AwaitMajority,
    Lead,
    Replica,
    Standing,
    Start,
    Vote,
    known_members,
    lacks_witnesses,
    may_be_replaced,
    next_step,
    successor_of,
)
from trio_sentinel.serve.sentinels import LATE, Sentinels, wait_named
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.serve.timing import REPLICA_POLL_S, SENTINEL_POLL_S
from trio_sentinel.wire.fields import Fields, number

PATIENCE_S: Final = 2.0
"""If no sentinel answers for this long, the reason is logged ..."""
TELL_S: Final = 30.0
"""... and repeated at this interval."""
CONNECT_S: Final = 0.5
"""A master with an append-only file gives a replica this long to accept a connection, once after its crash and once
before its start. It must be back before `down-after-milliseconds` if none can take over."""


async def find_master(
    sentinels: Sentinels,
    conf: ServerConf,
    timeout_s: float,
    log: Log,
    *,
    starting: bool = False,
    not_restored: bool = False,
) -> Address | None:
    """The server to replicate from; None if this one should be the master. Waits without limit for the sentinels, and
    while a replica has more data. For one that only may have more, it waits at most `timeout_s`. A server in durable
    mode that is `starting` waits only for a majority of the sentinels; their master gets the address that marks a
    detached server."""
    since_s, said, warn_at = None, "", trio.current_time() + PATIENCE_S
    is_requested = False
    while True:
        saved = saved_data(conf)
        connect_s = CONNECT_S if saved.any and saved.is_log else math.inf
        standing = await wait_standing(sentinels, conf, log, thorough=not saved.any, connect_s=connect_s)
        named = standing.address if isinstance(standing, Standing) else standing
        votes = await sentinels.votes(named) if starting else None
        # The combined view may have only a sentinel without state, which meets the others only once this server runs.
        if (newer := successor_of(named, votes or ())) is not None and not await is_here(newer, conf):
            standing = newer
        # The master is asked only if its answer can change the role of this server.
        is_doubted = lacks_witnesses(votes or ()) or (not saved.any and may_be_replaced(votes or ()))
        info = (await sentinels.info(newer or named) or {}) if is_doubted and isinstance(standing, Address) else None
        lifts_fence = info is not None and _may_be_fenced(info, votes or ())
        is_master_up = info is not None and info.get("role") == "master"
        members = known_members(votes or (), is_master_up=is_master_up) if lifts_fence else []
        is_member = any([await is_here(one, conf) for one in members])
        forced, now_s, told = exists(conf, SIGNAL_FILE), trio.current_time(), sentinels.told
        continues = not_restored and control.was_master(control_files.read(conf), control_files.look(conf))
        step = next_step(
            standing,
            saved,
            votes=votes,
            forced=forced,
            continues=continues,
            has_had_other_masters=provenance.has_had_other_masters(control_files.read_provenance(conf)),
            lifts_fence=lifts_fence,
            is_master_up=is_master_up,
            is_member=is_member,
            now_s=now_s,
            since_s=since_s,
            timeout_s=timeout_s,
        )
        if isinstance(step, Start):
            if warning := _warning_for(step, sentinels.name):
                log(Level.WARNING, warning)
            return step.master
        since_s = step.since_s
        if isinstance(step, AwaitMajority):
            if now_s >= warn_at:
                log(Level.WARNING, _why_no_majority(sentinels.name, named, step, await sentinels.problems()))
                warn_at = now_s + TELL_S
        else:
            assert isinstance(standing, Standing)
            text = _why_it_waits(sentinels.name, conf, standing, step.replica, step.lead, empty=not saved.any)
            if text != said:
                log(Level.WARNING if step.lead is Lead.CERTAIN else Level.NOTICE, said := text)
            if step.requests_failover and not is_requested:
                # If it has failed after all, the sentinels notice the dead master by themselves.
                is_requested = await _request_failover(sentinels, log) == LATE
        if told.named == named:
            with trio.move_on_after(SENTINEL_POLL_S if isinstance(step, AwaitMajority) else REPLICA_POLL_S):
                await sentinels.changed(told)


def _may_be_fenced(info: Fields, votes: Sequence[Vote]) -> bool:
    """Whether a master with this INFO may have fewer than W replicas."""
    return number(info, "min_slaves_good_slaves") < max(one.durable for one in votes)


def _warning_for(start: Start, name: str) -> str:
    if start.blocked_by_pause:
        return blocked_by_pause(name)
    if start.waited_s is not None:
        return f"No replica can take over within {start.waited_s:g} s: this server continues with its own data"
    return "This master has no data and no known replicas. Starting it empty" if start.lost_data else ""


def _why_no_majority(name: str, named: Address, step: AwaitMajority, problems: str) -> str:
    if step.needs_witness:
        return (
            f"Cannot start yet: a sentinel is new, and a missing one may know that {named} has been replaced. "
            f"Bring that one back. If its host is lost for good: trio-sentinel forget {name} SENTINEL"
        ) + (f". {problems}" if problems else "")
    if step.has_had_other_masters:
        return (
            "Cannot start yet: the sentinels that answer have lost their state, and another server may have newer data "
            "than this one. Bring back the other hosts. If all sentinels have lost it, make them monitor the server "
            f"with the newest data, create {SIGNAL_FILE} in its data directory, and restart it. Then restart the "
            "others, which copy it"
        ) + (f". {problems}" if problems else "")
    if not step.needed:
        return "Cannot start yet: this master has no data, and only some sentinels know its replicas"
    if step.is_first_start:
        return (
            f"Waiting for more sentinels before the first start of the master: {step.agreeing} of the required "
            f"{step.needed} answer. The others may know of earlier data. Install or start them"
        ) + (f": {problems}" if problems else "")
    return (
        f"Cannot start until a majority of the sentinels agree on the master: {step.agreeing} of the required "
        f"{step.needed} report {named}. Check that the others are running and reachable"
    ) + (f": {problems}" if problems else "")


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
    sentinels: Sentinels, conf: ServerConf, log: Log, *, thorough: bool = False, connect_s: float = math.inf
) -> Standing | Address:
    """Wait for the sentinels. Returns what they know about this server if it is the master, and else the master's
    address. For `thorough` and `connect_s`, see `Sentinels.standing`."""
    said, tell_at = "", trio.current_time() + PATIENCE_S
    while True:
        named = None
        with trio.move_on_at(tell_at):
            named = await wait_named(sentinels)
        if named is not None:
            if not await is_here(named, conf):
                return named
            told = sentinels.told
            standing = await sentinels.standing(thorough=thorough, connect_s=connect_s)
            if standing is not None and standing.address == named:
                return standing
            with trio.move_on_after(REPLICA_POLL_S):
                await sentinels.changed(told)
        if trio.current_time() >= tell_at:
            problems = await sentinels.problems()
            log(Level.WARNING, f"Cannot start until a sentinel reports on {sentinels.name}: {problems}")
            said, tell_at = problems, trio.current_time() + (PATIENCE_S if problems != said else TELL_S)


async def _request_failover(sentinels: Sentinels, log: Log) -> str:
    """Report the master as dead, so that the sentinels need not wait for ``down-after-milliseconds``. Returns their
    error, if any."""
    problem = await sentinels.order("FAILOVER", sentinels.name)
    if problem in ("", LATE):
        log(Level.NOTICE, "Requested a failover")
    elif not problem.startswith("INPROG"):
        log(Level.WARNING, f"The sentinels refused a failover: {problem}")
    return problem
