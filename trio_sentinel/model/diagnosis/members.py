"""What is wrong with one replica or one other sentinel of a master."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.diagnosis import advice, limits, replication
from trio_sentinel.model.diagnosis.steps import bring_back, shown, with_step
from trio_sentinel.model.observations import MOVES_KEPT, NEVER_SYNCED_MS, Opinion
from trio_sentinel.model.peers import reach, trust
from trio_sentinel.model.reasons.reason import (
    Code,
    Reason,
    because,
    length,
    noted,
    with_error,
)
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers import connectivity, overwrites, relays
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.comparison.rules import Difference
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.data.ranking import UNPLACED, Ranking
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.servers.problems import refusals
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Master,
    Peer,
    Replica,
)
from trio_sentinel.model.values import Address, Millis, Role, RunId, is_loopback
from trio_sentinel.model.views import QuorumView

Leaving = Mapping[Address | RunId, tuple[Address, Millis]]
"""See `departures.expected`."""
RECENT_MS: Final = 30_000
"""How long it is reported that two sentinels were heard with one id."""
RETRIED_MS: Final = 5000
"""A connection is closed when the proof fails, and another one is opened within this time."""
SAME_CAUSE: Final = (Code.CUT_OFF.value, Code.LINK_DOWN.value)
"""Where the first one is reported, the second one adds nothing."""
UNANSWERED: Final = (Code.REPLICA_DOWN.value, Code.UNCONNECTED.value, Code.REPLICA_SILENT.value)
NOT_SYNCED: Final = (*SAME_CAUSE, Code.NO_DATA.value)


class ReplicaOutlook(Struct, frozen=True, kw_only=True):
    """Whether one replica could become the master."""

    refused: tuple[Reason, ...]
    """Why it could not be promoted; empty if it could."""
    behind: Reason | None
    """Why another one would be chosen first."""
    problems: tuple[Reason, ...]
    """What is wrong with it although it could be promoted."""
    differences: tuple[Difference, ...] = ()
    """How it differs from the master. All but the minor ones are also in `refused` or `problems`."""


def unresolved(s: Situation, address: Address) -> Iterator[Reason]:
    """Whether the DNS lookup of a host name fails."""
    if s.state.ip(address.host) == "":
        yield because(Code.NAME_UNRESOLVED, host=address.host)
    elif address.host in s.observations.unresolvable:
        yield because(Code.NAME_LOST, host=address.host, ip=s.state.ip(address.host))


def is_elsewhere(s: Situation, address: Address) -> bool:
    """Whether an address is known not to be a loopback address."""
    return not is_loopback(s.state.ip(address.host) or "127.0.0.1")


def _is_here(s: Situation, master: Master) -> bool:
    """Whether the master is on this machine."""
    return s.server(master).local_host == s.state.ip(master.address.host)


def _of_place(s: Situation, master: Master, address: Address, on_loopback: Code) -> Iterator[Reason]:
    """What is wrong with the address of a replica or sentinel. A loopback address means this machine: that is right if
    the master is here, too."""
    ip = s.state.ip(address.host)
    yield from unresolved(s, address)
    if ip and is_loopback(ip) and is_elsewhere(s, master.address) and not _is_here(s, master):
        yield because(on_loopback, address=address)


def _until_forgotten(reason: Reason, s: Situation, successor: Address, at_ms: Millis) -> Reason:
    """The hint stays, because a host that was added looks the same as a replacement."""
    note = Note.FORGOTTEN_LATER if at_ms > s.now_ms else Note.FORGOTTEN_SOON
    return noted(reason, note, successor=shown(s.state, successor), left=length(at_ms - s.now_ms))


def of_replica(s: Situation, master: Master, replica: Replica, ranking: Ranking, leaving: Leaving) -> ReplicaOutlook:
    """The place of a replica in `ranking`, with the causes."""
    address = replica.address
    if replica.role is Role.MASTER and s.same_server(replica, master) and address in ranking.refused:
        return ReplicaOutlook(refused=(because(Code.MASTER_AGAIN, master=master.name),), behind=None, problems=())
    differences = () if replica.s_down or master.failover else tuple(comparison.differences(s, master, address))
    causes = (
        *(one.reason for one in differences if one.severity != "minor"),
        *refusals(s.server(master, address), master),
        *_of_place(s, master, address, Code.REPLICA_ON_LOOPBACK),
        *(_with_cause(s, master, one, differences) for one in _of_replication(s, master, replica)),
        *_of_data(s, master, replica),
        *filter(None, [None if replica.s_down else relays.problem(s, master, address)]),
        *(() if replica.s_down else connectivity.problems(s, master, address)),
    )
    refused = ranking.refused.get(address)
    if refused is not None:
        if s.server(master, address).refuses_login or not s.state.ip(address.host):
            refused = replace(refused, hint="")  # the login or the DNS lookup has the right one
        if refused.code in UNANSWERED and refused.hint and "error" not in refused.fields:
            refused = with_step(refused, bring_back(s, master, [address]))
        if replica.s_down and address in leaving:
            refused = _until_forgotten(refused, s, *leaving[address])
        more = [one for one in causes if one != refused and (refused.code, one.code) != SAME_CAUSE]
        return ReplicaOutlook(
            refused=(_with_cause(s, master, refused, differences), *more),
            behind=None,
            problems=(),
            differences=differences,
        )
    return ReplicaOutlook(refused=(), behind=ranking.behind.get(address), problems=causes, differences=differences)


def _with_cause(s: Situation, master: Master, reason: Reason, differences: tuple[Difference, ...]) -> Reason:
    """A replica that is too old for its master, or finds no room there, fails to synchronise whatever its password and
    its network."""
    if reason.code not in NOT_SYNCED:
        return reason
    if any(one.reason.code == Code.OLDER_VERSION.code for one in differences):
        return noted(reason, Note.VERSION_IS_CAUSE)
    if reason != because(Code.SYNCING) and any(one.code == Code.MAXCLIENTS.code for one in limits.reached(s, master)):
        return noted(reason, Note.MAXCLIENTS_IS_CAUSE)
    return reason


def _of_data(s: Situation, master: Master, replica: Replica) -> Iterator[Reason]:
    """While the master is down, it matters that a replica cannot be placed on its timeline."""
    observed = s.server(master, replica.address)
    if master.s_down and master.ledger.entries and observed.keys and not replica.s_down:
        if not positions.timeline_of(s, master).places(observed.point):
            yield UNPLACED


def _of_replication(s: Situation, master: Master, replica: Replica) -> Iterator[Reason]:
    observed = s.server(master, replica.address)
    if observed.info_at_ms is None or replica.s_down or master.s_down or replica.role is not Role.REPLICA:
        return
    if observed.loading or s.server(master).loading:
        return  # before that is done there is no link
    if overwrites.is_held(s, master, replica.address):
        return  # that is a problem of the master
    if detach_address.is_detached(observed):
        yield because(Code.DETACHED)
    elif positions.follows_another(s, master, observed):
        yield because(Code.FOLLOWS_ANOTHER, leader=observed.replicates_from)
    elif observed.syncing and not observed.master_link_up:
        yield because(Code.SYNCING)
    elif not observed.master_link_up:
        for_ms = observed.master_link_down_ms
        yield because(Code.NEVER_LINKED if for_ms == NEVER_SYNCED_MS else Code.LINK_DOWN, since=length(for_ms))
    elif (reason := replication.unheard(s, master, replica)) is not None:
        yield reason


def is_unproven(s: Situation, peer: Peer) -> bool:
    """Whether something answers at a peer's address, and has not authenticated. One that is unreachable cannot."""
    observed = s.peer(peer.run_id)
    opened_at_ms = observed.command.opened_at_ms
    is_there = observed.command.open or (opened_at_ms is not None and s.now_ms - opened_at_ms < RETRIED_MS)
    return is_there and not trust.may_answer(s.state, peer.run_id, peer.address, proven=observed.proven)


def of_peer(s: Situation, master: Master, peer: Peer, found: QuorumView, leaving: Leaving) -> Iterator[Reason]:
    """Why another sentinel could not vote, or what is wrong with what it reports."""
    observed, opinion = s.peer(peer.run_id), s.opinion(master, peer.run_id)
    if is_unproven(s, peer):
        yield because(Code.SENTINEL_UNPROVEN)
    elif peer.s_down:
        reason = because(Code.SENTINEL_DOWN, silent=length(s.now_ms - observed.last_ok_at_ms))
        if not s.state.ip(peer.address.host):
            reason = replace(reason, hint="")  # the DNS lookup has the right one
        elif observed.ping_error:
            reason = with_error(reason, observed.ping_error)
        elif reach.is_heard(s, master, peer.run_id):
            reason = noted(reason, Note.HELLOS_COME)
        else:
            reason = advice.forget(reason, s, master, peer.run_id, found)
        yield _until_forgotten(reason, s, *leaving[peer.run_id]) if peer.run_id in leaving else reason
    elif not observed.command.open:
        yield because(Code.UNCONNECTED)
    if len(observed.moved_at_ms) == MOVES_KEPT and s.now_ms - observed.moved_at_ms[0] < RECENT_MS:
        yield because(Code.TWO_ADDRESSES)
    yield from refusals(observed, None)
    yield from _of_place(s, master, peer.address, Code.SENTINEL_ON_LOOPBACK)
    is_silent = peer.s_down and not reach.is_heard(s, master, peer.run_id)  # then its last hello is out of date
    named = None if is_silent else master_named_by(master, opinion)
    if named is not None and not s.state.same_address(named, master.current_address):
        yield because(
            Code.OTHER_MASTER, named=named, address=shown(s.state, master.current_address), master=master.name
        )


def master_named_by(master: Master, opinion: Opinion) -> Address | None:
    """Which address a sentinel named in its last hello; None if it has said none since the last change of master."""
    said = opinion.known_hello
    if said is None or opinion.hello_at_ms < (master.changing_since_ms or 0):
        return None
    return said.named
