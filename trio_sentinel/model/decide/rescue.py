"""What an operator orders with RESCUE: a new master where the sentinels may choose none.

All servers may be replicas, also in a circle, and each may have a reason against it: no data that are new enough, or a
`replica-priority` of 0. Then only a person can say that old data are better than none.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from trio_sentinel.model.events import Event
from trio_sentinel.model.inputs import SwitchoverAsked
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.reason import Code, Reason, because, noted, with_drain
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers import imports
from trio_sentinel.model.servers.data.ranking import has_the_only_data
from trio_sentinel.model.servers.selection import Purpose, ranking_for, select
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import FailoverMode, Master, Switchover
from trio_sentinel.model.values import MAX_EPOCH, Address, Role

Start = Callable[[Situation, Master, FailoverMode, Switchover], Iterator[Event]]

WITHIN_MS: Final = 30_000


def begin(
    s: Situation, asked: SwitchoverAsked, start: Start, before: Switchover | None = None
) -> tuple[Event, ...] | Refusal | Refused:
    """SENTINEL RESCUE: refuse what is not needed or cannot work, else ask the others for their votes immediately.
    `before`: the request that is being retried."""
    master = s.state.masters.get(asked.name)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    reason = next(rescue_blockers(s, master), None)
    if reason is not None:
        return Refused(reason)
    until_ms = s.now_ms + s.limit_ms(master, WITHIN_MS) if before is None else before.until_ms
    order = Switchover(to=best(s, master), until_ms=until_ms, origin=asked.origin, rescue=True)
    return tuple(start(s, master, FailoverMode.FORCED, order))


def best(s: Situation, master: Master) -> Address | None:
    """The replica with the best data, whatever else speaks against it. In durable mode that may be the master."""
    return select(s, master, Purpose.RESCUE).address


def is_needed(s: Situation, master: Master) -> bool:
    """Whether there is no master, and the sentinels may choose none, and a person could."""
    found = master.s_down and not _can_choose(s, master) and best(s, master) is not None
    return found and not _is_restored(s, master)


def _is_restored(s: Situation, master: Master) -> bool:
    """Whether the sentinels make the master one again by themselves."""
    return not s.confirmations(master) and has_the_only_data(s, master)


def _can_choose(s: Situation, master: Master) -> bool:
    """Whether the sentinels need no operator."""
    return select(s, master, Purpose.AUTOMATIC).address is not None


def are_all_replicas(s: Situation, master: Master) -> bool:
    """Whether every server that answers says that it follows another one."""
    up = [one for one in master.replicas.values() if not one.s_down]
    return master.role is Role.REPLICA and bool(up) and all(one.role is Role.REPLICA for one in up)


def no_replica(master: Master) -> Reason:
    """Sentinels find replicas through the master. After its death, one without its file can no longer discover any."""
    reason = because(Code.NO_REPLICA)
    return noted(reason, Note.MONITOR_ANEW, master=master.name) if master.s_down else reason


def rescue_blockers(s: Situation, master: Master) -> Iterator[Reason]:
    """Why the order would be refused now; what matters most comes first."""
    if (reason := reach.in_minority(s, (master,))) is not None:
        yield reason
    if master.failover is not None:
        yield because(Code.FAILOVER_RUNNING)
    if importing := tuple(imports.blockers(s, master)):
        yield from importing
    elif not master.s_down:
        yield because(Code.NOT_DOWN_YET if master.role is Role.REPLICA else Code.NOT_NEEDED, master=master.name)
    elif _can_choose(s, master):
        yield because(Code.CAN_CHOOSE, master=master.name)
    elif _is_restored(s, master):
        yield because(Code.ONLY_DATA, address=master.address, master=master.name)
    opinions = [s.opinion(master, run_id) for run_id in reach.reachable(s, master)]
    agree = 1 + sum(said.master_down and s.fresh(said) for said in opinions)
    if master.s_down and agree < master.votes_needed:
        yield because(Code.TOO_FEW_TO_RESCUE, agreed=agree, voters=master.voters, needed=master.votes_needed)
    if not master.replicas:
        yield no_replica(master)
    elif best(s, master) is None:
        yield with_drain(
            because(Code.NONE_TO_RESCUE, explain=master.name),
            ranking_for(s, master, Purpose.AUTOMATIC).refused.values(),
        )
    if s.state.disk_failing:
        yield because(Code.CANNOT_SAVE)
    if s.state.current_epoch >= MAX_EPOCH:
        yield because(Code.NO_EPOCH_FOR_COMMAND)
