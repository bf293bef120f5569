"""The cause of an outage, and the step that ends it.

The rules below are in order: each one assumes that those above it do not apply. A step that can lose data says so, and
is offered only where a majority of the sentinels is present. In durable mode it is a fallback for as long as a server
could still be brought back.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.decide import liveness, rescue, switchover
from trio_sentinel.model.diagnosis import replication, slow_servers, steps
from trio_sentinel.model.diagnosis.causes import TEMPORARY, Diagnosis, codes, diagnosis, from_hint
from trio_sentinel.model.diagnosis.steps import NextStep, bring_back, joined, shown, step
from trio_sentinel.model.peers import reach, silence
from trio_sentinel.model.reasons.reason import LOGIN, Code, Reason, because, length, listed
from trio_sentinel.model.reasons.wording import Phrase, Step
from trio_sentinel.model.records.override_kinds import Drain, Pause
from trio_sentinel.model.servers import imports
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.data.ranking import staleness
from trio_sentinel.model.servers.data.waits import awaited
from trio_sentinel.model.servers.durable import choice, detach_address, membership
from trio_sentinel.model.servers.overrides import active, disk_fault, drain_of, has_lost_sentinels
from trio_sentinel.model.servers.selection import Purpose, ranking_for
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Role

OVERDUE_MS: Final = 30_000
"""If nothing here blocks a failover and it has not happened after this long, the cause is on another sentinel."""
CONNECTING_MS: Final = 5000
"""A replica that has restarted, or was pointed at the master, has at least this long to connect."""
WHY_DOWN: Final = codes(
    Code.MAXCLIENTS,
    Code.MASTER_GONE,
    Code.HOST_SILENT,
    Code.MASTER_SILENT,
    Code.FOREIGN_MASTER,
    Code.MASTER_IS_REPLICA,
    Code.MASTER_LOST_DATA,
    Code.UNSETTLED,
    Code.LOADING,
    Code.MASTER_REBOOTED,
)
NO_REPLICA: Final = codes(Code.NO_REPLICA, Code.NO_GOOD_REPLICA, Code.MISSING_REPLICA, Code.DIVERGED, Code.UNPROMOTABLE)

Reasons = Mapping[str, Reason]
"""The first reason with each code."""


def diagnose(s: Situation, master: Master, blockers: Sequence[Reason], problems: Sequence[Reason]) -> Diagnosis | None:
    """None if clients can connect and write. `blockers` prevent a failover, and `problems` is what else is wrong."""
    if master.current_address != master.address:
        return _of_successor(s, master)
    rules = _while_down if master.s_down else _while_up
    found = next(rules(s, master, _by_code(blockers), _by_code(problems)), None)
    if found is not None and not found.needs_operator and (left_ms := steps.loading_left_ms(s, master)):
        found = replace(found, step=Phrase.LOADING_LEFT(step=found.step, left=length(left_ms)))
    return found and replace(found, outage=True)


def look_elsewhere(s: Situation, master: Master, *, outage: bool) -> Diagnosis:
    """The only diagnosis of a sentinel that reaches no majority."""
    present = reach.reachable(s, master)
    missing = [shown(s.state, peer.address) for run_id, peer in master.peers.items() if run_id not in present]
    hosts = [peer.address.host for run_id, peer in master.peers.items() if run_id not in present]
    if nameless := [host for host in dict.fromkeys(hosts) if not s.state.ip(host)]:  # it has not tried the network
        found = from_dns(nameless, outage=outage)
    else:
        cause = because(Code.PARTITIONED, usable=1 + len(present), voters=master.voters)
        found = from_minority(cause, missing, outage=outage)
    stopped = [one for one in membership.members(master) if s.server(master, one).durability.refuses_connections]
    if rescue.is_offered(s, master, fenced=True):
        last = step(Step.RESCUE_FENCED, master=master.name)
    elif stopped and rescue.lacks_only_a_server(s, master):
        last = joined([step(Step.START_SURVIVOR), steps.bring_back(s, master, stopped)])
    else:
        return found
    return replace(found, last_resort=last.text, last_resort_command=last.command)


def from_minority(cause: Reason, missing: Sequence[str], *, outage: bool) -> Diagnosis:
    """The advice to ask the `missing` sentinels."""
    found = diagnosis(cause, step(Step.CHECK_ELSEWHERE, sentinels=listed(sorted(missing))), step(Step.RESTORE_MAJORITY))
    return replace(found, outage=outage, minority=True)


def from_dns(hosts: Sequence[str], *, outage: bool) -> Diagnosis:
    """The diagnosis where no majority is reached because these names do not resolve."""
    names = listed(sorted(hosts))
    found = diagnosis(because(Code.NAME_UNRESOLVED, host=names), step(Step.FIX_DNS, hosts=names))
    return replace(found, outage=outage, minority=True)


def _by_code(reasons: Sequence[Reason]) -> Reasons:
    found: dict[str, Reason] = {}
    for reason in reasons:
        found.setdefault(reason.code, reason)
    return found


def _first(reasons: Reasons, wanted: frozenset[str]) -> Reason | None:
    return next((one for code, one in reasons.items() if code in wanted), None)


# ---------------------------------------------------------------- a master that answers, and refuses writes


def _while_up(s: Situation, master: Master, blockers: Reasons, problems: Reasons) -> Iterator[Diagnosis]:
    if imports.copies_outside_server(s, master):
        observed = s.server(master)
        row = Step.FINISH_IMPORT if observed.master_link_up or observed.syncing else Step.RESUME_IMPORT
        row = Step.FINISH_CUTOVER if imports.is_cutting_over(observed) else row
        row = Step.CHECK_IMPORT if imports.source_silent_ms(observed) else row
        found = step(row, master=master.name, leader=observed.replicates_from)
        yield diagnosis(replication.of_import(s, master), found)
    if master.failover is None and (cause := problems.get(Code.MASTER_IS_REPLICA.code)):
        left_ms = min(liveness.due(s, master), default=s.now_ms) - s.now_ms
        wait = step(Step.WAIT_FOR_DOWN, left=length(max(0, left_ms)))
        yield diagnosis(cause, joined(_resume(s, master) or [wait])) if master.replicas else from_hint(cause)
    if cause := problems.get(Code.LOADING.code):
        yield diagnosis(cause, step(Step.WAIT_FOR_LOAD))
    if master.failover is None and (cause := problems.get(Code.WRITERS_PAUSED.code)):
        yield diagnosis(cause, _at_master(Step.UNPAUSE, s, master))
    if cause := problems.get(Code.MAXCLIENTS.code):  # it keeps out replicas too, and the operator's own commands
        yield diagnosis(cause, _at_master(Step.FREE_SLOTS, s, master))
    if cause := problems.get(Code.MAXMEMORY.code):
        row = Step.FREE_INSTALLED_MEMORY if steps.INSTALLED in s.server(master).info_text else Step.FREE_MEMORY
        yield diagnosis(cause, _at_master(row, s, master))
    if Code.NOT_WRITABLE.code in problems and (cause := problems.get(Code.DATA_CONFLICT.code)):
        yield from_hint(cause)
    if Code.NOT_WRITABLE.code in problems and (cause := problems.get(Code.DATA_DISK_FULL.code)):
        yield from_hint(cause)
    if cause := problems.get(Code.NOT_WRITABLE.code):
        if slow_servers.are_awaited(s, master):
            yield diagnosis(problems[Code.SLOW_ROLE_CHANGE.code], step(Step.WAIT_FOR_DISK))
        if missing := membership.awaited_witnesses(s, master):
            forget = step(Step.ELSE_FORGET_WITNESS, master=master.name, address=shown(s.state, missing[0]))
            yield diagnosis(cause, step(Step.START_WITNESS, sentinels=_listed(s, missing)), forget)
        count = profile_of(s.server(master)).good_replicas
        fallback: NextStep | None = _at_master(Step.LOWER_MIN_REPLICAS, s, master, count=count)
        if s.confirmations(master):
            is_offered = rescue.is_offered(s, master, fenced=True)
            fallback = step(Step.RUN_UNCONFIRMED, master=master.name) if is_offered else None
        found = _get_replicas(s, master)
        yield diagnosis(cause, found, fallback if found.needs_operator else None)
    if cause := problems.get(Code.RELAY_UNUSABLE.code):
        if (to := switchover.relay_successor(s, master)) is not None:
            yield diagnosis(cause, step(Step.REPAIR_RELAY, remedy=cause.hint, address=shown(s.state, to)))
        yield from_hint(cause)


def _of_successor(s: Situation, master: Master) -> Diagnosis | None:
    """In durable mode, a master that is published still refuses writes until its replicas have synchronised."""
    needed, known = s.confirmations(master), s.server(master, master.current_address).durability
    others = [one for one in choice.reachable(s, master) if one != master.current_address]
    if known.good_replicas >= needed or not others:
        return None
    cause = because(Code.NOT_WRITABLE, needed=needed, count=known.good_replicas)
    if (host := master.current_address.host) in s.observations.unresolvable:
        return replace(diagnosis(cause, step(Step.FIX_DNS, hosts=host)), outage=True)
    return replace(diagnosis(cause, step(Step.WAIT_FOR_REPLICA, servers=_listed(s, others))), outage=True)


def _get_replicas(s: Situation, master: Master) -> NextStep:
    """What gives a master the replicas that ``min-replicas-to-write`` requires."""
    if master.address.host in s.observations.unresolvable:  # a replica even hangs while it looks that name up
        return step(Step.FIX_DNS, hosts=master.address.host)
    answering = [one for one in choice.reachable(s, master) if one != master.address]
    unheard = [one for one in answering if replication.unheard(s, master, master.replicas[one])]
    lacking = [one for one in answering if one not in unheard]
    if not s.confirmations(master):  # only the master knows how many it requires
        lacking = [one for one in lacking if not replication.replicates(s, master, master.replicas[one])]
    resume = _resume(s, master)  # only an election attaches a detached replica to a master that has too few
    paused = [one for one in lacking if resume and detach_address.is_detached(s.server(master, one))]
    coming = [one for one in lacking if one not in paused and _is_connecting(s, master, one)]
    if len(coming) >= max(1, s.confirmations(master)):
        return step(Step.WAIT_FOR_REPLICA, servers=_listed(s, coming))
    if paused:
        return joined(resume)
    unlinked = [one for one in lacking if one not in coming]
    work = [
        step(row, servers=_listed(s, servers), master=shown(s.state, master.address))
        for row, servers in ((Step.CHECK_LINK, unheard), (Step.RECONNECT, unlinked))
        if servers
    ]
    if away := [one for one in membership.members(master) if one != master.address and one not in answering]:
        work.append(bring_back(s, master, away))
    return joined(work) if work else step(Step.ADD_REPLICA, master=shown(s.state, master.address))


def _is_connecting(s: Situation, master: Master, replica: Address) -> bool:
    """Whether a replica is on its way to the master. The sentinels redirect one that follows anything else."""
    observed = s.server(master, replica)
    since_ms = max(observed.conf_changed_at_ms, observed.durability.seen_at_ms, master.changing_since_ms or 0)
    is_redirected = detach_address.is_detached(observed) or not s.follows(observed, master.address)
    awaits_snapshot = not observed.master_link_up and replication.is_heard(s, master, replica)
    is_new = s.now_ms - since_ms < max(CONNECTING_MS, master.settings.down_after_ms)
    return observed.syncing or awaits_snapshot or is_redirected or is_new


# ---------------------------------------------------------------- a master that is down


def _while_down(s: Situation, master: Master, blockers: Reasons, problems: Reasons) -> Iterator[Diagnosis]:
    observed = s.server(master)
    lasting = {code: one for code, one in blockers.items() if code not in TEMPORARY}
    why_down = _first(problems, WHY_DOWN) or because(Code.MASTER_SILENT, since=length(liveness.failing_ms(s, master)))
    if not s.state.ip(master.address.host):
        why_down = because(Code.NAME_UNRESOLVED, host=master.address.host)
    if lasting and observed.command.open and (cause := _first({**problems, **blockers}, LOGIN)):
        yield diagnosis(cause, _at_sentinel(Step.SET_PASSWORD, s, master))
    if lasting and (cause := problems.get(Code.MAXCLIENTS.code)):  # the master works for the clients that it has
        yield diagnosis(cause, _at_master(Step.FREE_SLOTS, s, master))
    if lasting and (cause := problems.get(Code.DATA_CONFLICT.code)):  # the master answers, with other data
        yield from_hint(cause)
    if lasting and (cause := steps.disk_problem(s, master.address)) and observed.ping_error:
        yield from_hint(cause)
    if observed.loading and observed.command.open and Code.PAUSED.code in lasting:
        yield diagnosis(why_down, step(Step.WAIT_FOR_LOAD))  # it may be a restore, which a failover would undo
    if master.peers or master.replicas:  # else the master is the only way to discover them
        yield from _without_election(s, master, lasting, why_down)
    slow = problems.get(Code.SLOW_ROLE_CHANGE.code)
    if slow and slow_servers.are_awaited(s, master) and Code.PAUSED.code not in lasting:
        yield diagnosis(slow, step(Step.WAIT_FOR_DISK))
    if cause := _first(lasting, NO_REPLICA):
        found = _without_replica(s, master, cause)
        yield replace(found, cause=replace(slow, hint="")) if slow else found
    if cause := lasting.get(Code.PAUSED.code):
        yield diagnosis(cause, joined(_resume(s, master)))
    yield from map(from_hint, lasting.values())
    yield _waiting(s, master, blockers, slow or why_down)


def _without_election(s: Situation, master: Master, blockers: Reasons, why_down: Reason) -> Iterator[Diagnosis]:
    """Why no sentinel can be elected, although a majority is present."""
    missing = [shown(s.state, peer.address) for peer in master.peers.values() if silence.is_missing(s, peer)]
    too_few = _first(blockers, codes(Code.NO_QUORUM, Code.NO_MAJORITY, Code.QUORUM_TOO_HIGH))
    if too_few and has_lost_sentinels(s, master):  # only another rescue can choose a master
        last = step(Step.ELSE_RESCUE, master=master.name) if rescue.is_offered(s, master) else None
        if master.address not in choice.reachable(s, master):
            yield diagnosis(why_down, bring_back(s, master, [master.address]), last)
        if last is not None:
            yield diagnosis(too_few, step(Step.RESCUE, master=master.name))
    if too_few and missing and master.voters - len(missing) < master.votes_needed:
        fenced = step(Step.RESCUE_FENCED, master=master.name) if rescue.is_offered(s, master, fenced=True) else None
        yield diagnosis(too_few, step(Step.START_SENTINELS, sentinels=listed(missing)), fenced)
    if too_few and "majority" in too_few.fields:
        yield diagnosis(too_few, _at_sentinel(Step.LOWER_QUORUM, s, master, quorum=too_few.fields["majority"]))
    if cause := _first(blockers, codes(Code.DISK, Code.DISK_SILENT, Code.DESCRIPTORS, Code.NO_MORE_EPOCHS)) or too_few:
        others = step(Step.START_SENTINELS, sentinels=listed(missing))  # their votes can replace this one's
        yield diagnosis(cause, joined([others, steps.step_of(cause)])) if missing else from_hint(cause)
    if cause := blockers.get(Code.NOT_AGREED.code):
        if not s.state.ip(host := master.address.host):
            yield diagnosis(because(Code.NAME_UNRESOLVED, host=host), step(Step.FIX_DNS, hosts=host))
        yield diagnosis(cause, step(Step.CHECK_NETWORK, address=shown(s.state, master.address)))


def _without_replica(s: Situation, master: Master, cause: Reason) -> Diagnosis:
    """No server may become the master. A step that makes one eligible also ends a pause."""
    observed, resume = s.server(master), _resume(s, master)
    answering = choice.reachable(s, master)
    away = [one for one in membership.everyone(s, master) if one.port and one not in answering]
    can_rescue = rescue.is_needed(s, master) and rescue.is_offered(s, master)
    if _follows_outsider(s, master):
        cause = because(Code.FOLLOWS_OUTSIDER, leader=observed.replicates_from)
        repair = _at_master(Step.MONITOR_OR_DETACH, s, master, leader=observed.replicates_from, master=master.name)
        return diagnosis(cause, repair)
    if (drain := _drain_in_the_way(s, master)) is not None:
        return diagnosis(cause, joined([step(Step.RETURN, machine=drain.machine), *resume]))
    if master.address in away and _comes_first(s, master, away):
        fallback = joined(
            [step(Step.ELSE_RESCUE if can_rescue else Step.ELSE_START_REPLICA, master=master.name), *resume]
        )
        return diagnosis(cause, bring_back(s, master, [master.address]), fallback)
    if not (s.confirmations(master) or can_rescue) and (replicas := [one for one in away if one != master.address]):
        # Only durable mode keeps a master that restarts with less data from overwriting them.
        restart = step(Step.ELSE_START_MASTER, address=shown(s.state, master.address))
        return diagnosis(cause, bring_back(s, master, replicas), restart if master.address in away else None)
    has_only_copy = master.address in away and not any(s.server(master, one).keys != 0 for one in answering)
    if away and (s.confirmations(master) or has_only_copy or not can_rescue):
        found, servers = bring_back(s, master, away), _listed(s, away)
        if s.confirmations(master) and (retired := choice.expected(s, master).forgettable):
            forget = [step(Step.ELSE_FORGET, master=master.name, address=shown(s.state, one)) for one in retired]
            return diagnosis(cause, found, joined([*forget, *resume]) if found.needs_operator else None)
        if cause.code == Code.MISSING_REPLICA.code and "rewritten" not in cause.fields:
            cause = because(Code.HOLDERS_AWAY, servers=servers)
        if not master.replicas:
            return diagnosis(cause, found, steps.step_of(cause))
        if not (can_rescue and found.needs_operator):
            return diagnosis(cause, found)
        return diagnosis(cause, found, joined([step(Step.ELSE_RESCUE, servers=servers, master=master.name), *resume]))
    if can_rescue:
        return diagnosis(cause, joined([step(Step.RESCUE, master=master.name), *resume]))
    if master.role is Role.REPLICA and not master.replicas and not observed.master_link_up:
        return diagnosis(cause, _at_master(Step.DETACH, s, master, leader=observed.replicates_from))
    return from_hint(cause)


def _follows_outsider(s: Situation, master: Master) -> bool:
    """Whether the master answers, and copies a server that is no member. No replica would change that."""
    observed = s.server(master)
    is_copying = master.role is Role.REPLICA and observed.command.open and (observed.master_link_up or observed.syncing)
    return is_copying and not any(s.follows(observed, one) for one in master.replicas)


def _comes_first(s: Situation, master: Master, away: Sequence[Address]) -> bool:
    """Whether to bring back the master before the replicas that are away. Only one that may still run in sync could
    replace it without a wait (``servers/data/waits.py``)."""
    absent = (one for one in master.replicas.values() if one.address in away)
    replicas = [one for one in absent if not s.server(master, one.address).foreign_reason]
    running = (one for one in replicas if not s.server(master, one.address).has_exited)
    is_behind = (staleness(s, master, one) is not None for one in master.replicas.values())
    if s.confirmations(master) or any(positions.is_in_sync(s, master, one) for one in running):
        return False
    return bool(replicas) or any(is_behind)


def _waiting(s: Situation, master: Master, blockers: Reasons, why_down: Reason) -> Diagnosis:
    """Nothing blocks a failover for long."""
    better = None if s.confirmations(master) else awaited(s, master)
    if (cause := blockers.get(Code.AWAITS_DATA.code)) and better is not None:
        return diagnosis(cause, bring_back(s, master, [better[0]]), _at_sentinel(Step.ELSE_FAIL_OVER, s, master))
    if cause := _first(blockers, codes(Code.AWAITS_DATA, Code.COPYING)):
        return diagnosis(cause, step(Step.WAIT))
    if (down_ms := s.now_ms - (master.s_down_since_ms or s.now_ms)) <= OVERDUE_MS:
        return diagnosis(why_down, step(Step.WAIT))
    cause = because(Code.OVERDUE, since=length(down_ms))
    if not _is_slow(s, master):
        return diagnosis(cause, step(Step.COMPARE_SENTINELS))
    cause = why_down if why_down.code == Code.SLOW_ROLE_CHANGE.code else cause
    return diagnosis(cause, step(Step.SEE_ATTEMPTS, master=master.name))


def _is_slow(s: Situation, master: Master) -> bool:
    """Whether an attempt has timed out or changed a server since the master went down. Then votes are not missing."""
    changes = (
        max(one.role_since_ms, s.server(master, one.address).conf_changed_at_ms) for one in master.replicas.values()
    )
    has_changed = max(changes, default=0) > (master.s_down_since_ms or 0)
    return master.timeouts > 0 or has_changed or slow_servers.reason(s, master) is not None


def _drain_in_the_way(s: Situation, master: Master) -> Drain | None:
    """The drain of the replica that would be promoted if nothing were drained."""
    others = {what: known for what, known in s.state.standing.items() if not isinstance(what, Drain)}
    if len(others) == len(s.state.standing) or s.confirmations(master):  # durable mode promotes a drained one too
        return None
    undrained = replace(s, state=replace(s.state, standing=others))
    best = ranking_for(undrained, master, Purpose.AUTOMATIC).best or rescue.best(undrained, master)
    known = None if best is None or disk_fault(s, best) else drain_of(s, best)
    return known.order.what if known is not None and isinstance(known.order.what, Drain) else None


def _resume(s: Situation, master: Master) -> list[NextStep]:
    if active(s, Pause()) is not None:
        return [step(Step.RESUME_ALL)]
    return [step(Step.RESUME, master=master.name)] if active(s, Pause(master=master.name)) is not None else []


def _listed(s: Situation, servers: Sequence[Address]) -> str:
    return listed([shown(s.state, one) for one in sorted(servers)])


def _at_master(row: Step, s: Situation, master: Master, /, **fields: object) -> NextStep:
    return step(row, host=s.state.named_host(master.address.host), port=master.address.port, **fields)


def _at_sentinel(row: Step, s: Situation, master: Master, **fields: object) -> NextStep:
    port = s.state.settings.announce_port or s.state.own_port
    return step(row, host=steps.own_host(s, master), port=port, master=master.name, **fields)
