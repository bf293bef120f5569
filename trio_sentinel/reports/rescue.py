"""What SENTINEL RESCUE would do: which replica has the best data, and what is lost."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.decide import rescue
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.observations import Observations, lag_bytes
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


def plan_of_rescue(
    state: SentinelState, observations: Observations, master: Master, now_ms: Millis
) -> SwitchoverReport:
    """What a request would do now, from the rules that decide about it."""
    s = situation_at(state, observations, now_ms)
    reasons, best = tuple(rescue.rescue_blockers(s, master)), rescue.best(s, master)
    possible = not reasons and best is not None
    return SwitchoverReport(
        master=master.name,
        result="possible" if possible else "refused",
        old_address=shown(state, master.current_address),
        new_address=None if best is None else shown(state, best),
        reasons=reasons,
        steps=tuple(_steps(s, master, best)) if possible and best is not None else (),
    )


def _steps(s: Situation, master: Master, best: Address) -> Iterator[str]:
    observed, name = s.server(master, best), shown(s.state, best)
    yield f"{master.votes_needed} of {master.voters} sentinels vote for it"
    keys = "an unknown number of keys" if observed.keys is None else counted(observed.keys, "key")
    refused = ranking_for(s, master, Purpose.AUTOMATIC).refused.get(best)
    why = "" if refused is None else f". Normally it would be rejected: {refused.text}"
    yield f"{name} becomes the master, with {keys}{why}"
    if replicas := s.confirmations(master):
        if (refusal := select(s, master, Purpose.AUTOMATIC).refusal) is not None:
            yield f"This overrides durable mode. {refusal.text}"
        yield f"It refuses writes until it has {counted(replicas, 'replica')}"
    yield OVERWRITTEN
    lag, same = lag_bytes(s.server(master), observed), observed.replid in (s.server(master).replid, None)
    if lag is None or not same or best == master.address:
        yield "Data loss: unknown, as its data cannot be compared with the last master's"
    elif lag:
        yield f"Data loss: at least the last {lag:,} bytes written to the master"
    elif not replicas:
        yield "Data loss: none known"
    for address in (master.address, *master.replicas):
        other = s.server(master, address)
        more = other.repl_offset - observed.repl_offset
        if address != best and other.command.open and other.replid == observed.replid and more > 0:
            yield f"Further data loss: {more:,} bytes that only {shown(s.state, address)} has"
