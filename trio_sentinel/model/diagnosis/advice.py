"""Advice that cannot hurt: a command that changes something is named only where it was checked that it helps.

A partitioned sentinel sees the same as one whose master and peers are dead. What repairs the second case makes
a second master in the first one. So commands are advised only where a majority of the sentinels is here.
Without one, `explain.outlook` passes every hint about a server through `withheld`, so a new hint is safe by default.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.majorities import is_majority, majority
from trio_sentinel.model.observations import Unusable
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.hosts import NAMES_OFF
from trio_sentinel.model.reasons.reason import Code, Reason, noted
from trio_sentinel.model.reasons.wording import Note, Phrase
from trio_sentinel.model.servers.data.ranking import has_the_only_data
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import RunId
from trio_sentinel.model.views import QuorumView

RECONNECTS: Final = frozenset(
    code.value
    for code in (
        Code.COPIED_ID,
        Code.FOREIGN_LOOPBACK,
        Code.NAME_UNRESOLVED,
        Code.NO_MAJORITY,
        Code.NO_QUORUM,
        Code.PASSWORD_MISSING,
        Code.QUORUM_TOO_HIGH,
        Code.UNCONNECTED,
        Code.UNUSABLE_ADDRESS,
        Code.WRONG_PASSWORD,
    )
)
"""Their hints only restore this sentinel's connections, which is safe on either side of a partition."""


def reaches_majority(s: Situation, master: Master) -> bool:
    """Whether more than half of the sentinels answer, this one included."""
    return is_majority(1 + len(reach.reachable(s, master)), master.voters)


def withheld(reason: Reason) -> Reason:
    """`reason` as a sentinel without a majority reports it: its master may have been replaced."""
    return reason if reason.code in RECONNECTS or not reason.hint else noted(reason, Note.CHECK_ELSEWHERE)


def announced_badly(s: Situation, master: Master) -> list[Unusable]:
    """What was announced just now and cannot be used: replicas and sentinels that are missing although they run."""
    period_ms = 3 * s.state.timing.info_period_ms
    observed = s.observations.masters.get(master.name)
    noted = () if observed is None else observed.unusable.values()
    return [one for one in noted if s.now_ms - one.at_ms < period_ms]


def correct_address(reason: Reason, one: Unusable) -> Reason:
    """`reason` with the setting to change, so that the address can be used."""
    setting = Phrase.REPLICA_ANNOUNCE_IP if one.run_id is None else Phrase.SENTINEL_ANNOUNCE_IP
    return noted(reason, Note.RESOLVE_NAMES if one.fault == NAMES_OFF else Note.SET_ADDRESS, setting=setting())


def lower_quorum(reason: Reason, note: Note, s: Situation, master: Master, found: QuorumView) -> Reason:
    """`reason` with `note`, except while sentinels are known to run that cannot be used, or too few are known: one that
    is partitioned could replace the master alone then."""
    unused = any(one.run_id is not None for one in announced_badly(s, master))
    if master.voters < 3 or not (found.majority_reached and reaches_majority(s, master)) or unused:
        return reason
    return noted(reason, note, master=master.name, majority=majority(master.voters))


def forget(reason: Reason, s: Situation, master: Master, run_id: RunId, found: QuorumView) -> Reason:
    """The other sentinels suffice without it, so those that are left cannot be the ones that are partitioned."""
    suffice = found.majority_reached and reaches_majority(s, master)
    return noted(reason, Note.FORGET, master=master.name, id=run_id) if suffice else reason


def replace_replica(reason: Reason, s: Situation, master: Master) -> Reason:
    """`reason` with what to do about a configured master that is a replica."""
    observed = s.server(master)
    if observed.master_link_up:
        return noted(reason, Note.FOLLOWS_LEADER, leader=observed.replicates_from)
    if has_the_only_data(s, master):
        return noted(reason, Note.HAS_ONLY_DATA)
    return noted(
        reason, Note.WILL_BE_REPLACED if master.replicas else Note.LEADER_GONE, leader=observed.replicates_from
    )
