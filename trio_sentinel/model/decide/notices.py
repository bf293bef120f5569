"""Takes a master out of its load balancers before it hands over, so that their clients see only a closed connection.

A server answers ``READONLY`` from the moment it is a replica, even while writes are paused, and most applications do
not retry that error. The new address is announced some milliseconds later. So once writes are paused and the replica
has caught up, the leader sends a notice to all sentinels. Their role checks fail for that master, and the leader gives
the load balancers ``[balancers] notice`` seconds to close their connections. No guarantee depends on a notice.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.events import HandoverAnnounced
from trio_sentinel.model.inputs import NoticeHeard
from trio_sentinel.model.peers import trust
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import AnnouncedHandover, Master
from trio_sentinel.model.values import Millis

LONGEST_MS: Final = 6000
"""A notice ends with the switch or the abort. If the leader dies, it ends after this time, as the pause does."""


def to_give(s: Situation, master: Master, paused_at_ms: Millis) -> HandoverAnnounced | None:
    """The notice for this pause, unless it was given. The server must have confirmed the pause: until then, a closed
    connection could lose the reply to an applied write."""
    own = _own(s, master)
    is_given = own is not None and own.since_ms >= paused_at_ms
    if is_given or not (s.state.extras.balancers.notice_ms and s.server(master).writers_paused):
        return None
    return HandoverAnnounced(subject=s.state.subject_of_master(master), length_ms=LONGEST_MS, at_ms=s.now_ms)


def withdraw(s: Situation, master: Master) -> Iterator[HandoverAnnounced]:
    """End this sentinel's notice once its attempt was aborted."""
    if master.failover is None and _own(s, master) is not None:
        yield HandoverAnnounced(subject=s.state.subject_of_master(master), length_ms=0, at_ms=s.now_ms)


def ready_at_ms(s: Situation, master: Master) -> Millis:
    """When the load balancers have had their time; 0 without a notice of this sentinel."""
    own = _own(s, master)
    return 0 if own is None else own.since_ms + s.state.extras.balancers.notice_ms


def _own(s: Situation, master: Master) -> AnnouncedHandover | None:
    notice = master.handover
    return notice if notice is not None and notice.by is None and master.is_handing_over(s.now_ms) else None


def hear(s: Situation, heard: NoticeHeard) -> Iterator[HandoverAnnounced]:
    """Adopt a peer's notice, unless the master has changed since. Only its sender can withdraw a notice."""
    notice = heard.notice
    master = s.state.masters.get(notice.master)
    if master is None or notice.sender not in master.peers or notice.config_epoch != master.config_epoch:
        return
    is_trusted = trust.may_join(s.state, notice.sender, master.peers[notice.sender].address, heard.proof)
    if is_trusted and (notice.length_ms or (master.handover is not None and master.handover.by == notice.sender)):
        length_ms = min(notice.length_ms, LONGEST_MS)
        subject = s.state.subject_of_master(master)
        yield HandoverAnnounced(subject=subject, length_ms=length_ms, by=notice.sender, at_ms=s.now_ms)
