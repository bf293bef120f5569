"""What SENTINEL RESCUE would do: which replica has the best data, and what is lost."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from trio_sentinel.model.decide import rescue
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.observations import Observations, lag_bytes
from trio_sentinel.model.servers.durable.choice import reachable
from trio_sentinel.model.servers.overrides import unconfirmed
from trio_sentinel.model.servers.overwrites import application_keys
from trio_sentinel.model.servers.selection import Purpose, ranking_for, select
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Millis
from trio_sentinel.reports.switchover import SwitchoverReport
from trio_sentinel.terminal import counted

OVERWRITTEN: Final = (
    "The other servers copy the new master, which erases writes that only they have. "
    "To keep those of a server that is down, back up its data directory before it starts"
)
ONLY_THERE: Final = "Writes that only the lost hosts have are lost, even confirmed ones. Nothing here can count them"


def plan_of_rescue(
    state: SentinelState, observations: Observations, master: Master, now_ms: Millis, *, fenced: bool = False
) -> SwitchoverReport:
    """What a request would do now, from the rules that decide about it."""
    s = situation_at(state, observations, now_ms)
    reasons, stays = tuple(rescue.rescue_blockers(s, master, fenced=fenced)), fenced and not master.s_down
    best = master.address if stays else rescue.best(s, master)
    possible = not reasons and best is not None
    return SwitchoverReport(
        master=master.name,
        result="possible" if possible else "refused",
        old_address=shown(state, master.current_address),
        new_address=None if best is None else shown(state, best),
        reasons=reasons,
        steps=tuple(_steps(s, master, best, fenced=fenced)) if possible and best is not None else (),
    )


def _steps(s: Situation, master: Master, best: Address, *, fenced: bool) -> Iterator[str]:
    members = [*(one.address for one in rescue.lost_peers(master)), *_away(s, master)]
    if fenced and members:
        yield f"You guarantee that these are off, and stay off until they are rebuilt: {_listed(s, members)}"
    if fenced and (peers := rescue.lost_peers(master)):
        yield f"These sentinels no longer count: {_listed(s, [one.address for one in peers])}"
    if master.s_down:
        needed, voters = rescue.votes_needed(s, master, fenced=fenced), rescue.voters(master, fenced=fenced)
        yield f"{needed} of {voters} sentinels vote for it"
        yield from _promotion(s, master, best)
    else:
        yield f"{shown(s.state, best)} stays the master"
    if replicas := s.confirmations(master):
        if (fenced and rescue.lacks_replicas(s, master)) or unconfirmed(s, master):
            yield f"It accepts writes without confirmation until it has {counted(replicas, 'replica')}"
        elif master.s_down:
            yield f"It refuses writes until it has {counted(replicas, 'replica')}"
    if fenced and rescue.lost_peers(master):
        yield ONLY_THERE
    if master.s_down:
        yield from _losses(s, master, best)


def _away(s: Situation, master: Master) -> list[Address]:
    replicas = [one.address for one in master.replicas.values() if one.s_down]
    return [master.address, *replicas] if master.s_down and master.address not in reachable(s, master) else replicas


def _listed(s: Situation, members: Sequence[Address]) -> str:
    return ", ".join(sorted(shown(s.state, one) for one in members))


def _promotion(s: Situation, master: Master, best: Address) -> Iterator[str]:
    count, name = application_keys(s.server(master, best)), shown(s.state, best)
    keys = "an unknown number of keys" if count is None else counted(count, "key")
    refused = ranking_for(s, master, Purpose.AUTOMATIC).refused.get(best)
    why = "" if refused is None else f". Normally it would be rejected: {refused.text}"
    yield f"{name} becomes the master, with {keys}{why}"
    if s.confirmations(master) and (refusal := select(s, master, Purpose.AUTOMATIC).refusal) is not None:
        yield f"This overrides durable mode. {refusal.text}"
    yield OVERWRITTEN


def _losses(s: Situation, master: Master, best: Address) -> Iterator[str]:
    observed = s.server(master, best)
    lag, same = lag_bytes(s.server(master), observed), observed.replid in (s.server(master).replid, None)
    if lag is None or not same or best == master.address:
        yield "Data loss: unknown, as its data cannot be compared with the last master's"
    elif lag:
        yield f"Data loss: at least the last {lag:,} bytes written to the master"
    elif not (s.confirmations(master) or rescue.lost_peers(master)):
        yield "Data loss: none known"
    for address in (master.address, *master.replicas):
        other = s.server(master, address)
        more = other.repl_offset - observed.repl_offset
        if address != best and other.command.open and other.replid == observed.replid and more > 0:
            yield f"Further data loss: {more:,} bytes that only {shown(s.state, address)} has"
