"""Servers and sentinels that are gone for good are forgotten.

When all machines of a deployment are replaced by others with new addresses, the old ones would stay in all lists, and
the old sentinels would count as voters forever. But a machine that is only broken must not be forgotten: people need
to hear of it, and with fewer known sentinels a majority is smaller. So a member is forgotten only if

1. another one came in its place, after it was last heard or at most a day before, and nothing has come from there for
   an hour (`REPLACED_MS`). Each newcomer takes one place. A sentinel that was started later than the newcomers cannot
   tell them from the others, so without one it takes a week (`LOST_MS`). One that came before counts only if it was
   surplus (`full_size`): otherwise the deployment was still being installed;
2. it would not come back as a master. Only a server that is known here is commanded to follow the current one, so a
   server that was the master when it fell silent is kept for a day, and without a newcomer forever;
3. the sentinels here are those that count: half of them or more never disappeared together. These may be alive on the
   other side of a partition. Where some disappear one after the other, only those that stay have a majority each time,
   as in dynamic voting;
4. for a sentinel: no other one was forgotten just now. Majorities of two groups that differ by one member have a member
   in common, so no epoch has two leaders while the other sentinels forget the same one some seconds later.

None of this is needed if an operator names a member that is gone (`obey`), or states how many members there are
(`drop_surplus`).

A member that comes back after all is found again, by its hello or in the INFO of the master.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from trio_sentinel.model.events import Event, PeerForgotten, ReplicaForgotten
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.observations import NEVER_MS, LinkObservation, ServerObservation
from trio_sentinel.model.records.override_kinds import Forget
from trio_sentinel.model.servers.durable.membership import may_leave
from trio_sentinel.model.servers.identity import is_ours
from trio_sentinel.model.servers.overrides import end_override, forgotten
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Peer, Replica
from trio_sentinel.model.values import Address, Millis, RunId

REPLACED_MS: Final = 3_600_000
MASTER_REPLACED_MS: Final = 24 * REPLACED_MS
LOST_MS: Final = 7 * 24 * REPLACED_MS
OVERLAP_MS: Final = 24 * REPLACED_MS
"""How long the old one and the new one may run side by side."""
ACQUAINTED_MS: Final = 60_000
"""Those that are found within this time were there before: they are only new to this sentinel."""
SETTLED_MS: Final = 60_000
"""No member is forgotten before the others have been connected for this long. After a partition, more return."""
AT_ONCE_MS: Final = 20_000
"""A cut is noticed at different moments: those that fall silent within this time may have done so together."""
LOOK_FOR_ANSWERS_MS: Final = 500
"""How often to check whether a member that should be forgotten responds."""
LOOK_MS: Final = 60_000
"""How often to retry, and how long after one sentinel the next one may be forgotten."""


class Departure[Key: (Address, RunId)](NamedTuple):
    """A member that is gone, and its replacement."""

    key: Key
    successor: Key | None
    at_ms: Millis
    """When it may be forgotten."""


class _Place[Key: (Address, RunId)](NamedTuple):
    """When a member joined. For those that are gone: when they were last heard, since when they are gone, and how long
    they are kept with and without a successor."""

    key: Key
    came_at_ms: Millis | None
    heard_at_ms: Millis = 0
    since_ms: Millis = 0
    kept_ms: tuple[Millis, Millis] = (0, 0)


def check(s: Situation, master: Master) -> Iterator[Event]:
    """Forget who may be forgotten now."""
    if s.now_ms - _first_down_ms(master) < REPLACED_MS or not _is_whole(s, master):
        return
    for address, heir, at_ms in replicas(s, master):
        if s.now_ms >= at_ms and may_leave(s, master, address):
            subject = s.state.subject_of_replica(master, address)
            yield ReplicaForgotten(subject=subject, address=address, successor=heir, why=_why(heir))
    forgotten_at_ms = s.observations.masters[master.name].peer_forgotten_at_ms
    if forgotten_at_ms is not None and s.now_ms - forgotten_at_ms < LOOK_MS:
        return
    for run_id, successor, at_ms in sentinels(s, master):
        if s.now_ms >= at_ms:
            subject = s.state.subject_of_peer(master, run_id, master.peers[run_id].address)
            why = _why(None if successor is None else master.peers[successor].address)
            yield PeerForgotten(subject=subject, run_id=run_id, successor=successor, why=why)
            return


def obey(s: Situation, master: Master) -> Iterator[Event]:
    """Forget the members that an operator named. One that answers any sentinel is not gone, and all keep it."""
    if not s.state.standing or master.failover is not None:
        return
    for known, what in [*forgotten(s, master.name)]:
        why = f"requested {known.order.origin}"
        match _named(s, master, what):
            case Replica() as replica if replica.s_down and may_leave(s, master, replica.address):
                subject = s.state.subject_of_replica(master, replica.address)
                yield ReplicaForgotten(subject=subject, address=replica.address, why=why)
            case Peer() as peer if peer.s_down:
                subject = s.state.subject_of_peer(master, peer.run_id, peer.address)
                yield PeerForgotten(subject=subject, run_id=peer.run_id, why=why)
            case Replica() as replica if _answers_since(s.server(master, replica.address), known.since_ms):
                yield end_override(s, known, "it answers")
            case Peer() as peer if _answers_since(s.peer(peer.run_id), known.since_ms):
                yield end_override(s, known, "it answers")


def drop_surplus(s: Situation, master: Master) -> Iterator[Event]:
    """Forget the members that are down, if as many as ``[expected]`` states are up without them."""
    size = s.state.extras.expected
    if master.failover is not None:
        return
    if size.sentinels is not None and master.voters > size.sentinels:
        lost = _lost(master)
        up = [run_id for run_id in master.peers if run_id not in lost and _has_outlived(s, master, run_id, lost)]
        for run_id in lost if 1 + len(up) >= size.sentinels else ():
            subject = s.state.subject_of_peer(master, run_id, master.peers[run_id].address)
            yield PeerForgotten(subject=subject, run_id=run_id, why=f"all {size.sentinels} expected sentinels are up")
    if size.servers is not None and len(master.replicas) >= size.servers and s.is_healthy(master):
        gone, here = _servers(s, master)
        for address in (one.key for one in gone) if len(here) >= size.servers else ():
            if may_leave(s, master, address):
                subject = s.state.subject_of_replica(master, address)
                why = f"all {size.servers} expected servers are up"
                yield ReplicaForgotten(subject=subject, address=address, why=why)


def _has_outlived(s: Situation, master: Master, run_id: RunId, lost: Sequence[RunId]) -> bool:
    """Whether a peer was heard after the `lost` ones were marked as down. One that is merely not marked yet may have
    been partitioned away together with them."""
    since_ms = max((master.peers[one].s_down_since_ms or 0 for one in lost), default=0)
    return s.peer(run_id).command.open and s.opinion(master, run_id).hello_at_ms > since_ms


def _answers_since(observed: LinkObservation, since_ms: Millis) -> bool:
    """Whether a PING that was sent after this moment was answered."""
    return observed.command.open and observed.ping_since_ms is None and (observed.last_ping_at_ms or 0) > since_ms


def _named(s: Situation, master: Master, what: Forget) -> Replica | Peer | None:
    """Who is to be forgotten; None when that is done."""
    if what.sentinel is not None:
        return master.peers.get(what.sentinel)
    for address, replica in master.replicas.items():
        if what.replica is not None and s.state.names_same_server(address, what.replica):
            return replica
    return None


def _why(successor: Address | None) -> str:
    return (
        "it has not responded for a week" if successor is None else f"it is gone, and {successor} joined in its place"
    )


def expected(s: Situation, master: Master) -> dict[Address | RunId, tuple[Address, Millis]]:
    """The members that will be forgotten because another one has taken their place: which one, and when."""
    if _first_down_ms(master) == NEVER_MS or not _is_whole(s, master):
        return {}
    found: dict[Address | RunId, tuple[Address, Millis]] = {}
    for address, heir, at_ms in replicas(s, master):
        if heir is not None:
            found[address] = heir, at_ms
    for run_id, successor, at_ms in sentinels(s, master):
        if successor is not None:
            found[run_id] = master.peers[successor].address, at_ms
    return found


def due(s: Situation, master: Master) -> Iterator[Millis]:
    """When to look again."""
    first_down_ms = _first_down_ms(master)
    if s.state.standing and any(_named(s, master, what) is not None for _, what in forgotten(s, master.name)):
        yield s.now_ms + LOOK_FOR_ANSWERS_MS
    if first_down_ms < NEVER_MS:
        size = s.state.extras.expected
        if master.voters > (size.sentinels or master.voters) or 0 < (size.servers or 0) <= len(master.replicas):
            yield s.now_ms + LOOK_FOR_ANSWERS_MS
        yield max(first_down_ms + REPLACED_MS, s.now_ms + LOOK_MS)


def _first_down_ms(master: Master) -> Millis:
    """Since when the first of those is down that are down now; NEVER_MS if all are up."""
    first_ms = NEVER_MS
    members: list[Replica | Peer] = [*master.replicas.values(), *master.peers.values()]
    for one in members:
        if one.s_down and one.s_down_since_ms is not None and one.s_down_since_ms < first_ms:
            first_ms = one.s_down_since_ms
    return first_ms


def _is_whole(s: Situation, master: Master) -> bool:
    """Whether the master is well, and the sentinels here are those that count."""
    if master.failover is not None or not s.is_healthy(master):
        return False
    commands = [s.peer(run_id).command for run_id, peer in master.peers.items() if not peer.s_down]
    if not all(one.open and s.now_ms - (one.opened_at_ms or 0) >= SETTLED_MS for one in commands):
        return False
    return _has_always_had_majority(master.voters, sorted(_heard_at_ms(s, master, one) for one in _lost(master)))


def _lost(master: Master) -> list[RunId]:
    return [run_id for run_id, peer in master.peers.items() if peer.s_down]


def _heard_at_ms(s: Situation, master: Master, run_id: RunId) -> Millis:
    return max(s.peer(run_id).command.lost_at_ms or 0, s.opinion(master, run_id).hello_at_ms)


def _has_always_had_majority(voters: int, silent_since_ms: Sequence[Millis]) -> bool:
    """Whether each time when some of them fell silent, more than half of the others stayed."""
    together = 0
    for n, since_ms in enumerate(silent_since_ms):
        if n and since_ms - silent_since_ms[n - 1] > AT_ONCE_MS:
            voters, together = voters - together, 0
        together += 1
        if not is_majority(voters - together, voters):
            return False
    return True


def replicas(s: Situation, master: Master) -> list[Departure[Address]]:
    """The replicas that are gone, and the servers that came in their place."""
    return _departures(*_servers(s, master), full_size(master))


def _servers(s: Situation, master: Master) -> tuple[list[_Place[Address]], list[_Place[Address]]]:
    """The replicas that are gone, and the master with the replicas that are linked to it."""
    listed = {place for address in s.server(master).listed for place in s.state.address_keys(address)}
    gone: list[_Place[Address]] = []
    here = [_Place(master.address, s.server(master).came_at_ms)]
    for address, replica in master.replicas.items():
        observed = s.server(master, address)
        if not replica.s_down:
            if observed.master_link_up and is_ours(observed):
                here.append(_Place(address, observed.came_at_ms))
        elif listed.isdisjoint(s.state.address_keys(address)):  # else the master has a connection to it
            kept_ms = (MASTER_REPLACED_MS, NEVER_MS) if _was_master(observed, replica) else (REPLACED_MS, LOST_MS)
            heard_at_ms, since_ms = observed.command.lost_at_ms or 0, replica.s_down_since_ms or 0
            # The first master is known from the file, a moment before the replicas that it has had all along.
            first = replica.was_master and observed.came_at_ms is None
            came_at_ms = s.observations.masters[master.name].since_ms if first else observed.came_at_ms
            gone.append(_Place(address, came_at_ms, heard_at_ms, since_ms, kept_ms))
    return gone, here


def _was_master(observed: ServerObservation, replica: Replica) -> bool:
    """Whether it has not been heard as a replica since it was the master."""
    return replica.was_master and observed.info_at_ms is None


def sentinels(s: Situation, master: Master) -> list[Departure[RunId]]:
    """The sentinels that are gone, and those that came in their place."""
    gone: list[_Place[RunId]] = []
    here: list[_Place[RunId]] = []
    for run_id, peer in master.peers.items():
        opinion = s.opinion(master, run_id)
        if peer.s_down:
            heard_at_ms = _heard_at_ms(s, master, run_id)
            since_ms = max(peer.s_down_since_ms or 0, opinion.hello_at_ms)  # it may reach the servers, and not us
            gone.append(_Place(run_id, opinion.came_at_ms, heard_at_ms, since_ms, (REPLACED_MS, LOST_MS)))
        else:
            here.append(_Place(run_id, opinion.came_at_ms))
    return _departures(gone, here, full_size(master) - 1)  # this sentinel is in neither list


def full_size(master: Master) -> int:
    """How many hosts the deployment may be meant to have: the most of which its quorum is a majority, and at least the
    three that it takes to survive the loss of one."""
    return max(3, 2 * master.settings.quorum - 1)


def _departures[Key: (Address, RunId)](
    gone: Sequence[_Place[Key]], here: Sequence[_Place[Key]], size: int
) -> list[Departure[Key]]:
    """Who took whose place. Those that fell silent first get the first that came."""
    surplus = len(gone) + len(here) - size
    new = sorted((one for one in here if one.came_at_ms is not None), key=lambda one: one.came_at_ms or 0)
    found = []
    for old in sorted(gone, key=lambda one: one.heard_at_ms):
        heir = next((one for one in new if _came_for(one.came_at_ms or 0, old, is_surplus=surplus > 0)), None)
        if heir is not None:
            new.remove(heir)
            surplus -= 1
        replaced_ms, lost_ms = old.kept_ms
        at_ms = old.since_ms + (lost_ms if heir is None else replaced_ms)
        found.append(Departure(old.key, None if heir is None else heir.key, at_ms))
    return found


def _came_for[Key: (Address, RunId)](came_at_ms: Millis, old: _Place[Key], *, is_surplus: bool) -> bool:
    if came_at_ms >= old.heard_at_ms:
        return True
    is_younger = old.came_at_ms is None or came_at_ms - old.came_at_ms >= ACQUAINTED_MS
    return is_surplus and is_younger and old.heard_at_ms - came_at_ms <= OVERLAP_MS
