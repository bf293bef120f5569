"""Advice that cannot hurt: a command that changes something is named only where it was checked that it helps.

A sentinel that is cut off sees the same as one whose master and colleagues are dead. What repairs the second case makes
a second master in the first one. So orders are advised only where a majority of the sentinels is here.
"""

from __future__ import annotations

from trio_sentinel.model.data.ranking import has_the_only_data
from trio_sentinel.model.observations import Unusable
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import RunId
from trio_sentinel.model.views import QuorumView


def announced_badly(s: Situation, master: Master) -> list[Unusable]:
    """What was announced just now and cannot be used: replicas and sentinels that are missing although they run."""
    period_ms = 3 * s.state.timing.info_period_ms
    observed = s.observations.masters.get(master.name)
    noted = () if observed is None else observed.unusable.values()
    return [one for one in noted if s.now_ms - one.at_ms < period_ms]


def address_to_correct(one: Unusable) -> str:
    """Which line to change, so that the address can be used."""
    line = "replica-announce-ip of that replica" if one.run_id is None else "sentinel announce-ip in its file"
    right = f"et {line} to the IP address that the others reach"
    if "resolve-hostnames" in one.fault:
        return f"Let all sentinels resolve names (sentinel resolve-hostnames yes), or s{right}"
    return f"S{right}"


def lower_quorum(s: Situation, master: Master, found: QuorumView, introduction: str) -> str:
    """Nothing while sentinels are known to run that cannot be used, or too few are known: one that is cut off could
    replace the master alone then."""
    unused = any(one.run_id is not None for one in announced_badly(s, master))
    if master.voters < 3 or not found.majority_reached or unused:
        return ""
    return f"{introduction}: SENTINEL SET {master.name} quorum {master.voters // 2 + 1}"


def is_heard(s: Situation, master: Master, run_id: RunId) -> bool:
    """Whether a sentinel that does not answer still says hello on the servers: it runs, and the line to it is cut."""
    heard_at_ms, period_ms = s.opinion(master, run_id).hello_at_ms, s.state.timing.publish_period_ms
    return heard_at_ms > s.peer(run_id).last_ok_at_ms + period_ms and s.now_ms - heard_at_ms < 3 * period_ms


def forget(master: Master, run_id: RunId, found: QuorumView) -> str:
    """The other sentinels suffice without it, so those that are left cannot be the ones that are cut off."""
    if not found.majority_reached:
        return ""
    return f". If it is gone for good: trio-sentinel forget {master.name} {run_id}"


def replace_replica(s: Situation, master: Master) -> str:
    """What to do about a configured master that is a replica."""
    observed = s.server(master)
    leader = observed.leader
    if observed.master_link_up:
        return f"Do not make it a master beside {leader}, which it follows. The sentinels will agree on one of them"
    if has_the_only_data(s, master):
        return "Wait: only this server has data, so the sentinels make it the master again"
    if master.replicas:
        return "Wait: the sentinels choose a new master"
    return f"If {leader}, for which it waits, is gone for good: REPLICAOF NO ONE, there"
