"""In durable mode sentinels tell each other their W and the servers that they know. A sentinel that was away when a
replica was added must not fail over without it, nor give up a server that another one reaches. While the settings
differ, the lowest W counts."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model import inputs as i
from trio_sentinel.model.effects import Effect, SendMembers
from trio_sentinel.model.observations import Opinion, PeerObservation
from trio_sentinel.model.observe.history import proofs
from trio_sentinel.model.peers import trust
from trio_sentinel.model.servers import connectivity, relays
from trio_sentinel.model.servers.durable import fence, holders, membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Members, Millis

FIRST_REPEAT_MS: Final = 250
"""A peer may not know the sender yet, so on a new connection the message is repeated at growing intervals."""


def tell(s: Situation, master: Master, peer: PeerObservation, opinion: Opinion, effects: list[Effect]) -> Millis:
    """Tell a peer when something has changed, and repeat it; returns when to look again."""
    timer = s.observations.masters[master.name]
    timer.may_have_lost_votes = timer.may_have_lost_votes and not fence.is_writable(s, master, s.server(master))
    own = s.state.extras.confirmations(master.name)
    superseded = tuple(one for one in master.ledger.superseded if one != master.address)
    servers = (*membership.members(master), *master.ledger.readers)
    members = Members(
        s.state.my_id,
        master.name,
        own,
        servers,
        superseded,
        master.ledger.returning,
        holders.answering(s, master),
        relays.failing(s, master),
        relays.passing(s, master),
        master.ledger.newest,
        membership.open_votes(s, master),
        master.leader_epoch,
        master.voters,
        connectivity.unconnectable(s, master),
        relays.in_use(s, master),
        tuple(timer.lineage.proofs.items()),
    )
    opened_at_ms, told_at_ms = peer.command.opened_at_ms or 0, opinion.sent_members_at_ms
    gap_ms = min(max(FIRST_REPEAT_MS, told_at_ms - opened_at_ms), membership.ANNOUNCE_MS)
    if members == opinion.sent_members and opened_at_ms <= told_at_ms and s.now_ms < told_at_ms + gap_ms:
        return told_at_ms + gap_ms
    opinion.sent_members, opinion.sent_members_at_ms = members, s.now_ms
    effects.append(SendMembers(peer.link, members))
    return s.now_ms + gap_ms


def heard(s: Situation, told: i.MembersHeard) -> tuple[str, ...] | None:
    """A peer has told its members."""
    members = told.members
    opinion = s.observations.opinions.get((members.master, members.sender))
    if opinion is None or not trust.may_join(s.state, members.sender, s.peer(members.sender).address, told.proof):
        return None
    before, opinion.members, opinion.members_at_ms = opinion.members, members, s.now_ms
    master = s.state.masters[members.master]
    for replid, epoch in members.proofs:
        proofs.record(s, master, replid, epoch)
    if any(s.state.same_address(one, master.address) for one in members.answering):
        s.server(master).durability.reached_by_peer_at_ms = s.now_ms
    return None if before == members else (members.master,)
