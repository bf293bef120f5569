"""The document about a switchover: what it would do, and what came of it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, TypeAlias

from msgspec import Struct

from trio_sentinel.model.decide import switchover
from trio_sentinel.model.decide.failover import SETTLING_MS, not_ready_yet
from trio_sentinel.model.diagnosis import explain
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.effects import Moved
from trio_sentinel.model.observations import Observations
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.reason import Code, Reason, because, length, listed, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers import relays
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.selection import Purpose, ranking_for
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Millis

SwitchoverResult: TypeAlias = Literal["moved", "unchanged", "possible", "refused", "given-up"]
"""``unchanged``: the target was already the master. A plan is ``possible`` or ``refused``; a real request can be
refused too. After ``given-up``, the old master stays in place, unless another failover replaces it."""


class SwitchoverReport(Struct, frozen=True, kw_only=True):
    """The result or plan of a switchover."""

    master: str
    result: SwitchoverResult
    old_address: str | None = None
    new_address: str | None = None
    paused_ms: int | None = None
    took_ms: int | None = None
    """Time from the request until the new address was published."""
    replicas_follow: bool | None = None
    """Whether all other servers were already replicating from the new master."""
    reasons: tuple[Reason, ...] = ()
    steps: tuple[str, ...] = ()
    warnings: tuple[Reason, ...] = ()
    """What is wrong with the new master's relay. In a plan also how the new master differs from the old one, and which
    servers could not replicate from it."""
    risks: tuple[Reason, ...] = ()
    """Why a forced switchover may lose data. If empty after ``moved``, no acknowledged write is lost."""


def report_of_move(master: str, moved: Moved) -> SwitchoverReport:
    """What came of one that succeeded."""
    return SwitchoverReport(
        master=master,
        result="unchanged" if moved.old == moved.new else "moved",
        old_address=str(moved.old),
        new_address=str(moved.new),
        paused_ms=moved.paused_ms,
        took_ms=moved.took_ms,
        replicas_follow=moved.follow,
        warnings=moved.warnings,
        risks=moved.risks,
    )


def plan_of(
    state: SentinelState,
    observations: Observations,
    master: Master,
    now_ms: Millis,
    to: Address | None,
    zone: str | None = None,
    *,
    force: bool = False,
) -> SwitchoverReport:
    """What a request would do now, from the rules that decide about it."""
    s = explain.situation_at(state, observations, now_ms)
    old = shown(state, master.current_address)
    if zone is not None:
        found = switchover.in_zone(s, master, zone)
        if isinstance(found, Reason):
            return SwitchoverReport(master=master.name, result="refused", old_address=old, reasons=(found,))
        to = found
    if to is not None and switchover.is_there(s, master, to):
        if (reason := reach.in_minority(s, (master,))) is not None:
            return SwitchoverReport(master=master.name, result="refused", old_address=old, reasons=(reason,))
        return SwitchoverReport(master=master.name, result="unchanged", old_address=old, new_address=old)
    reasons = tuple(switchover.switchover_blockers(s, master, to, force=force))
    target = switchover.target(s, master, to)
    new = None if target is None else shown(state, target)
    steps: tuple[str, ...] = ()
    if not reasons and new is not None:
        rest = [shown(state, address) for address in master.replicas if address != target]
        late = [] if to is not None else list(not_ready_yet(s, master, ranking_for(s, master, Purpose.SWITCHOVER)))
        names = ", ".join(shown(state, address) for address in late if address != target)
        steps = (
            f"{master.votes_needed} of {master.voters} sentinels vote for the switchover",
            *((f"{names} may take over instead, if ready within {length(SETTLING_MS)}",) if names else ()),
            f"{old} pauses writes until {new} has caught up, and hands over to it",
            f"Clients of both servers are disconnected, and the sentinels advertise {new}",
            f"The other servers replicate from {new}: {', '.join([old, *rest])}",
        )
    return SwitchoverReport(
        master=master.name,
        result="refused" if reasons else "possible",
        old_address=old,
        new_address=new,
        reasons=reasons,
        steps=steps,
        warnings=() if target is None or reasons else tuple(_warnings(s, master, target)),
        risks=() if target is None or reasons else tuple(comparison.risks(s, master, target)),
    )


def _warnings(s: Situation, master: Master, target: Address) -> Iterator[Reason]:
    new = shown(s.state, target)
    if stranded := [shown(s.state, one) for one in comparison.stranded(s, master, target)]:
        version = comparison.profile_of(s.server(master, target)).version
        yield because(Code.CANNOT_FOLLOW, servers=listed(stranded), address=new, its=version)
    for one in comparison.differences(s, master, target):
        if one.severity != "unsafe" and one.reason.code != Code.NEWER_VERSION.code:
            yield noted(one.reason, Note.AT, address=new)
    yield from comparison.not_compared(s, master)
    yield from filter(None, [relays.problem(s, master, target)])
