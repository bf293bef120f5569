"""Switches over to a replica before the master stops, without losing a write."""

from __future__ import annotations

import math
from functools import partial
from typing import Final

import trio
from trio_util import move_on_when

from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.machine import is_here
from trio_sentinel.serve.rules import Standing, can_take_over, has_only_copy, with_waiting_replicas
from trio_sentinel.serve.sentinels import LATE, Sentinels, wait_named
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.serve.start import blocked_by_pause
from trio_sentinel.serve.stop_fence import StopFence, open_stop_fence
from trio_sentinel.serve.timing import SWITCH_S
from trio_sentinel.wire.fields import number

ANSWER_S: Final = 2.0
"""Sentinels that do not answer within this time count as down."""
UNAVAILABLE: Final = ("err unknown", "err wrong number", "err syntax", "noperm", "noquorum", "nogoodprimary")
"""These errors mean that the sentinels cannot use this method. Any other one objects to the switchover itself."""
AGAIN_S: Final = 0.3
"""The time between two attempts."""
CAUGHT_UP_S: Final = 1.0
"""How long paused writers wait, at most, for replicas to catch up."""
ACKNOWLEDGED_S: Final = 0.01
"""The time between two checks of their offsets."""
LED_S: Final = 3.0
"""Other sentinels hear of a switch immediately, or within two seconds from a stock sentinel."""


async def hand_over(sentinels: Sentinels, conf: ServerConf, log: Log) -> None:
    """If this server is the master, switch over, and wait until all sentinels advertise the new one. Returns early if
    no replica can take over. The caller has a deadline."""
    named = sentinels.told.named
    if named is None or not await is_here(named, conf):
        return
    async with open_stop_fence(sentinels, conf, log) as fence:
        if not await _switch_over(sentinels, conf, log, named, fence):
            return
    log(Level.NOTICE, f"Switched over to {sentinels.told.named}. Stopping the server")
    await sentinels.drain(named)  # the new master may be about to stop, too
    with trio.move_on_after(LED_S):
        while True:
            if named not in await sentinels.named_by_all():
                return
            await trio.sleep(AGAIN_S)


async def _switch_over(sentinels: Sentinels, conf: ServerConf, log: Log, named: Address, fence: StopFence) -> bool:
    """Request switchovers until the sentinels name another master. Returns False if there is no point in that."""
    said, limit_s = "", SWITCH_S
    while sentinels.told.named in (None, named):
        standing = await _wait_standing(sentinels)
        if standing is not None and not any(map(can_take_over, standing.replicas)):
            standing = with_waiting_replicas(standing, await sentinels.info(conf.here) or {})
        reason = "no sentinel is responding" if standing is None else _reason_against(standing)
        if standing is None or reason:
            log(Level.WARNING, f"Stopping without a switchover: {reason}")
            if standing is not None and standing.durable and standing.paused and standing.replicas:
                log(Level.WARNING, f"Unless you are restoring a backup: {blocked_by_pause(sentinels.name)}")
            return False
        await (fence.set() if has_only_copy(standing) else fence.lift())
        if fence.is_set:
            await trio.sleep(AGAIN_S)
            continue
        problem, began = "", trio.current_time()
        async with move_on_when(partial(wait_named, sentinels, other_than=named)):
            problem = await _order(sentinels, conf, standing, limit_s)
        if problem not in ("", said, LATE) and not problem.startswith("INPROG"):
            log(Level.WARNING, f"The sentinels refused a switchover: {problem}")
            said = problem
        with trio.move_on_after(AGAIN_S if problem else limit_s):
            await wait_named(sentinels, other_than=named)
        if trio.current_time() - began >= limit_s:
            limit_s *= 2
    return True


def _reason_against(standing: Standing) -> str:
    """Why it makes no sense to wait for another master; empty if it does."""
    if standing.paused:
        return "failover is paused"
    return "" if any(map(can_take_over, standing.replicas)) else "no replica can take over"


async def _wait_standing(sentinels: Sentinels) -> Standing | None:
    """What a sentinel knows of the master; None if none answers for some time, as when everything is stopped. A
    query in flight is not cancelled: each of its steps has a limit, and it may be waiting for a blocked replica."""
    deadline = trio.current_time() + 2 * ANSWER_S
    while (standing := await sentinels.standing()) is None and trio.current_time() < deadline:  # noqa: ASYNC110
        await trio.sleep(AGAIN_S)
    return standing


async def _order(sentinels: Sentinels, conf: ServerConf, standing: Standing, limit_s: float) -> str:
    """Request a switchover by the best method that these sentinels support. Returns their error, if any."""
    for words in (
        ("SWITCHOVER", sentinels.name, "TIMEOUT", str(int(limit_s * 1000)), "REASON", "the server is shutting down"),
        ("FAILOVER", sentinels.name, "COORDINATED"),
    ):
        problem = await sentinels.order(*words, within_s=2 * limit_s)
        if not problem.lower().startswith(UNAVAILABLE):
            return problem
    if not await _pause_writers(sentinels, conf, standing):
        return "no replica has caught up"  # a forced failover would promote one regardless
    return await sentinels.order("FAILOVER", sentinels.name, within_s=limit_s)


async def _pause_writers(sentinels: Sentinels, conf: ServerConf, standing: Standing) -> bool:
    """Pause writes and let the connected replicas catch up. Returns False if none is connected, or all of them are
    known to lag."""
    linked = [one.address for one in standing.replicas if can_take_over(one) and one.linked]
    if not linked:
        return False
    # The pause must last until the server stops: if it ended during a slow failover, the writes after it would be lost.
    left_s = trio.current_effective_deadline() - trio.current_time()
    pause_s = SWITCH_S + (left_s if math.isfinite(left_s) else 0)
    try:
        await sentinels.tell(conf.here, "CLIENT", "PAUSE", str(int(pause_s * 1000)), "WRITE")
    except NoAnswer:
        return True
    caught_up: list[bool] = []
    with trio.move_on_after(CAUGHT_UP_S):
        while True:
            offset = number(await sentinels.info(conf.here) or {}, "master_repl_offset")
            replicas = [await sentinels.info(address) for address in linked]
            caught_up = [number(info, "slave_repl_offset") >= offset for info in replicas if info is not None]
            if all(caught_up):
                break
            await trio.sleep(ACKNOWLEDGED_S)
    return not caught_up or any(caught_up)
