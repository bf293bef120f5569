"""Whether this sentinel reaches enough others to answer an operator.

In a minority it may have missed a failover, and the majority does not learn of its overrides. Commands cannot wait for
``down-after-milliseconds`` to find that out, so a few seconds of silence count here.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.peers.silence import is_reachable
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed
from trio_sentinel.model.records.override_kinds import Drain, What
from trio_sentinel.model.servers.overrides import is_on
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import RunId


def reachable(s: Situation, master: Master) -> list[RunId]:
    """The other sentinels of `master` that answer."""
    return [run_id for run_id, peer in master.peers.items() if not peer.s_down and is_reachable(s, run_id)]


def is_heard(s: Situation, master: Master, run_id: RunId) -> bool:
    """Whether a sentinel that does not answer still says hello on the servers: it runs, and the line to it is cut."""
    heard_at_ms, period_ms = s.opinion(master, run_id).hello_at_ms, s.state.timing.publish_period_ms
    return heard_at_ms > s.peer(run_id).last_ok_at_ms + period_ms and s.now_ms - heard_at_ms < 3 * period_ms


def minority(master: Master, present: Collection[RunId]) -> Reason | None:
    """A reason if the sentinels that are not `present` could elect a leader. Exactly half of them cannot."""
    missing = [str(peer.address) for run_id, peer in master.peers.items() if run_id not in present]
    if not is_majority(len(missing), master.voters):
        return None
    usable = master.voters - len(missing)
    return because(Code.IN_MINORITY, usable=usable, voters=master.voters, sentinels=listed(missing))


def in_minority(s: Situation, masters: Iterable[Master]) -> Reason | None:
    """A reason if this sentinel is known to be in a minority for one of `masters`."""
    return next(filter(None, (minority(master, reachable(s, master)) for master in masters)), None)


def concerned(s: Situation, what: What) -> list[Master]:
    """The masters that an override affects. Draining a host without servers affects all, through its sentinel."""
    masters = [master for name, master in s.state.masters.items() if what.master in (None, name)]
    if not isinstance(what, Drain):
        return masters
    return [one for one in masters if any(is_on(s, at, what) for at in (one.address, *one.replicas))] or masters
