"""What is wrong with a master's deployment, although it does not prevent a failover."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from trio_sentinel.model.decide import conflicts, liveness, switchover
from trio_sentinel.model.diagnosis import advice, durability, limits, replication, slow_servers, votes
from trio_sentinel.model.diagnosis.members import RECENT_MS, is_elsewhere, unresolved
from trio_sentinel.model.diagnosis.steps import disk_problem, shown
from trio_sentinel.model.reasons.reason import (
    Code,
    Reason,
    because,
    hint_about,
    length,
    noted,
)
from trio_sentinel.model.reasons.wording import Note, Phrase
from trio_sentinel.model.servers import disks, identity, imports, overwrites
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.data import restores
from trio_sentinel.model.servers.durable.detach_address import is_detached
from trio_sentinel.model.servers.problems import refusals
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Master,
    Replica,
)
from trio_sentinel.model.values import Address, Millis, Role, is_loopback
from trio_sentinel.model.views import QuorumView

_FOLLOWS_FROM = {Code.MASTER_SILENT: {Code.MASTER_GONE, Code.HOST_SILENT}, Code.MASTER_IS_REPLICA: {Code.UNSETTLED}}


def problems(s: Situation, master: Master, found: QuorumView) -> Iterator[Reason]:
    """The problems of the master itself come first."""
    yield from limits.reached(s, master)
    if (slow := slow_servers.reason(s, master)) is not None:
        yield slow
    yield from _of_master(s, master)
    yield from _of_disks(s, master)
    for replica in master.replicas.values() if master.failover is None else ():
        yield from _takes_writes(s, master, replica)
        yield from _keeps_its_data(s, master, replica)
    if (loop := comparison.resync_loop(s, master)) is not None:
        yield loop
    for address in (master.address, *master.replicas):
        if (why := restores.skipped(s.server(master, address))) is not None:
            yield because(Code.NOT_RESTORED, address=shown(s.state, address), why=why.value)
    yield from imports.unverified_cutover(s, master)
    yield from durability.problems(s, master)
    yield from replication.problems(s, master)
    yield from _stuck_leaders(s, master)
    yield from _of_addresses(s, master)
    yield from votes.lost_hosts(s, master)
    yield from votes.no_spare(s, master, found)


def _of_master(s: Situation, master: Master) -> Iterator[Reason]:
    observed = s.server(master)
    doubts = [*liveness.down_causes(s, master)]
    codes = {code for code, _, _ in doubts}
    for code, since_ms, limit_ms in doubts:
        if codes.intersection(_FOLLOWS_FROM.get(code, ())) or code is Code.LOADING:
            continue  # loading is reported below
        quiet_ms = (2 if observed.command.open else 1) * s.state.timing.ping_period_ms
        if code in (Code.MASTER_GONE, Code.MASTER_LOST_DATA) or s.now_ms - since_ms > min(quiet_ms, limit_ms):
            yield _doubt(s, master, code, s.now_ms - since_ms, limit_ms)
    if imports.copies_outside_server(s, master) and not is_detached(observed):
        yield replication.of_import(s, master)
    if observed.loading and observed.command.open:
        reason = because(Code.MASTER_LOADING, master=master.name)
        yield noted(reason, Note.REPLICA_TAKES_OVER) if Code.LOADING in codes else reason
    if (held_since_ms := observed.greeting.held_since_ms) is not None and not master.s_down:
        yield because(Code.WRITERS_PAUSED, since=length(s.now_ms - held_since_ms))
    if not observed.refuses_login:  # else that is reported already, and the rest only follows from it
        yield from refusals(observed, master, Phrase.THE_MASTER())


def _of_disks(s: Situation, master: Master) -> Iterator[Reason]:
    for address in (master.address, *master.replicas):
        yield from filter(None, [disk_problem(s, address)])
        if fsync_ms := disks.fsync_ms(s.server(master, address)):
            reason = because(Code.SLOW_DISK, address=shown(s.state, address), latency=f"{fsync_ms:,} ms")
            to = switchover.disk_successor(s, master) if address == master.address else None
            yield reason if to is None else noted(reason, Note.MOVES_TO, successor=shown(s.state, to))


def _doubt(s: Situation, master: Master, code: Code, for_ms: Millis, limit_ms: Millis) -> Reason:
    observed = s.server(master)
    error = observed.ping_error if code is Code.MASTER_SILENT else ""
    reason = because(Code.MASTER_ERROR if error else code, since=length(for_ms), error=error, master=master.name)
    is_down = for_ms > limit_ms or code is Code.MASTER_LOST_DATA
    reason = noted(reason, Note.COUNTS_AS_DOWN if is_down else Note.DOWN_SOON, limit=length(limit_ms))
    if observed.refuses_login:
        return replace(reason, hint="")  # the network is not to blame
    if code is Code.MASTER_IS_REPLICA:
        return advice.replace_replica(reason, s, master)
    return replace(reason, hint=hint_about(error)) if error else reason


def _takes_writes(s: Situation, master: Master, replica: Replica) -> Iterator[Reason]:
    """A replica that may accept writes, which it does not while it loads its data. One that has rejected our
    credentials since the last failover may be the old master, which could not be demoted."""
    observed, address = s.server(master, replica.address), shown(s.state, replica.address)
    if observed.foreign_reason and observed.command.open:
        yield identity.foreign_server(s, master, replica.address, Phrase.THE_SERVER(address=address))
        return
    if replica.role is Role.MASTER and not (replica.s_down or observed.loading or s.same_server(replica, master)):
        has_master = master.role is Role.MASTER and not master.s_down
        yield because(Code.SECOND_MASTER if has_master else Code.PROMOTED_MEANWHILE, address=address)
    if observed.refuses_login and observed.info_at_ms is None and not s.server(master).refuses_login:
        yield from (noted(reason, Note.MAY_TAKE_WRITES, address=address) for reason in refusals(observed, master))


def _keeps_its_data(s: Situation, master: Master, replica: Replica) -> Iterator[Reason]:
    if overwrites.is_held(s, master, replica.address):
        found, state = overwrites.conflict(s, master, replica.address, master.address), s.state
        assert found is not None
        yield because(
            Code.DATA_CONFLICT,
            address=shown(state, replica.address),
            why=found.value,
            master=master.name,
            keys=f"{overwrites.application_keys(s.server(master, replica.address)) or 0:,}",
            master_keys=f"{overwrites.application_keys(s.server(master)) or 0:,}",
            host=state.named_host(replica.address.host),
            port=replica.address.port,
            master_host=state.named_host(master.address.host),
            master_port=master.address.port,
        )


def _stuck_leaders(s: Situation, master: Master) -> Iterator[Reason]:
    """See `conflicts.end_stuck_failover`. A leader that ends its failover by itself asks no more once the master is
    down."""
    lately_ms = max(master.s_down_since_ms or 0, s.now_ms - 3 * s.state.timing.ask_period_ms)
    for run_id, peer in master.peers.items():
        if conflicts.still_led_at_ms(s, master, run_id) > lately_ms:
            left_ms = conflicts.freed_after_ms(s, master) - s.now_ms
            row = Code.STUCK_LEADER if left_ms > 0 else Code.STUCK_LEADER_OVERDUE
            yield because(row, sentinel=shown(s.state, peer.address), left=length(left_ms), master=master.name)


def _of_addresses(s: Situation, master: Master) -> Iterator[Reason]:
    yield from unresolved(s, master.address)
    for one in advice.announced_badly(s, master):
        row = Code.UNUSABLE_ADDRESS if one.run_id is None else Code.UNUSABLE_SENTINEL
        yield advice.correct_address(because(row, id=(one.run_id or "")[:8], host=one.host, fault=one.fault), one)
    if is_loopback(s.state.ip(master.address.host)):
        if elsewhere := [peer.address for peer in master.peers.values() if is_elsewhere(s, peer.address)]:
            yield because(Code.FOREIGN_LOOPBACK, address=master.address, sentinel=shown(s.state, elsewhere[0]))
    for address, heard_at_ms in s.observations.copies.items():
        if s.now_ms - heard_at_ms < RECENT_MS:
            host = s.state.settings.announced_ip or s.server(master).local_host or Phrase.THIS_MACHINE()
            here = Address(host, s.state.settings.announce_port or s.state.own_port)
            yield because(Code.COPIED_ID, here=here, address=address)
