"""Who does not answer and is subjectively down, and who is back (protocol/monitoring.md 7.1)."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from trio_sentinel.model.events import CameBack, Event, WentDown
from trio_sentinel.model.observations import NEVER_MS, LinkObservation, ServerObservation, is_login_error
from trio_sentinel.model.reasons.reason import Code, because, length
from trio_sentinel.model.servers import crash, host_silence, imports
from trio_sentinel.model.servers.data import restarts
from trio_sentinel.model.servers.durable import unsettled
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Peer, Replica
from trio_sentinel.model.values import Address, Millis, Role, RunId, Subject

RESTARTED_MS = 1000
"""A master that was restarted as a replica is down after this time. A leader that has made it one needs less to
announce that."""
UNTOLD_PERIODS = 4
"""A master that says it is a replica is down after this many periods of hellos, in addition to
`down-after-milliseconds`: a leader that has made it one would have told of the new master. Stock waits for two INFO
periods, which is twenty seconds without a master where a client sent it `REPLICAOF`."""
HANDED_OVER_PERIODS = 2
"""After a switchover, the leader has this many periods to announce the new master. If it has died, the old master
counts as down without ``down-after-milliseconds``, and a failover confirms the new one."""
ESTIMATE_MS = 2000
"""A server extrapolates the rest of its load from whole seconds, so it can be wrong by this much."""
ANSWER_MS = 500


def answer_ms(down_after_ms: Millis) -> Millis:
    """How long a process has to answer the first PING over a new connection. Otherwise an instance that could not be
    retried in time would be marked as down."""
    return min(ANSWER_MS, down_after_ms // 4)


def silent_due_ms(observed: LinkObservation, down_after_ms: Millis) -> Millis:
    """When a process is down if nothing is heard of it before."""
    since_ms = observed.silent_since_ms
    if since_ms is None:
        return NEVER_MS
    due_ms, command = since_ms + down_after_ms + 1, observed.command
    if observed.had_turn and command.open and (command.opened_at_ms or 0) <= since_ms:
        return due_ms  # by then it has had its chance
    return max(due_ms, _had_its_chance_ms(observed, down_after_ms))


def _had_its_chance_ms(observed: LinkObservation, down_after_ms: Millis) -> Millis:
    """From when on the silence of a process speaks against it: it was asked, and had time to answer. Where this process
    gets little time, the questions come late, and not the answers."""
    command = observed.command
    if not observed.had_turn:
        return NEVER_MS
    tried_at_ms = command.opened_at_ms if command.open else command.wanted_at_ms if command.opening else None
    return 0 if tried_at_ms is None else tried_at_ms + answer_ms(down_after_ms) + 1


def _silent(s: Situation, observed: LinkObservation, down_after_ms: Millis, *, was_down: bool) -> bool:
    """Whether a process is down because it does not answer. One that was down before needs no new chance for that."""
    since_ms = observed.silent_since_ms
    if since_ms is None:
        return False
    if was_down:
        return s.now_ms - since_ms > down_after_ms
    return s.judged_ms - since_ms > down_after_ms and _had_its_chance_ms(observed, down_after_ms) <= s.judged_ms


def down_causes(s: Situation, master: Master) -> Iterator[tuple[Code, Millis, Millis]]:
    """What speaks against the master: since when, and after how long it is down because of it."""
    observed = s.server(master)
    since_ms = observed.silent_since_ms if observed.dns_changed_at_ms is None else observed.dns_changed_at_ms
    knows = master.s_down or observed.dns_changed_at_ms is not None  # then others answer under its name
    if since_ms is not None and (knows or _had_its_chance_ms(observed, observed.down_after_ms) <= s.judged_ms):
        yield Code.MASTER_SILENT, since_ms, master.settings.down_after_ms
    if s.state.extras.detect.crash_after_ms is not None and (gone_ms := crash.gone_since_ms(s, master)) is not None:
        yield Code.MASTER_GONE, gone_ms, s.state.extras.detect.crash_after_ms
    if (pinged_ms := observed.ping_since_ms) is not None and host_silence.is_silent(s, observed):
        if not master.s_down or s.now_ms - pinged_ms <= master.settings.down_after_ms:  # then the host may be back
            yield Code.HOST_SILENT, pinged_ms, s.state.extras.detect.host_after_ms or 0
    unknown = observed.command.open and not observed.identified  # the right server may be there again
    if observed.foreign_reason and (master.s_down or not unknown):
        yield Code.FOREIGN_MASTER, observed.foreign_since_ms, master.settings.down_after_ms
    is_copying = imports.copies_outside_server(s, master)
    if master.role is Role.REPLICA and not is_copying:
        wrong_role_ms = master.settings.down_after_ms + UNTOLD_PERIODS * s.state.timing.publish_period_ms
        if observed.restarted_at_ms is not None and master.role_since_ms <= observed.restarted_at_ms:
            wrong_role_ms = RESTARTED_MS  # its first configuration makes it a replica, and there is no master
        elif _has_handed_over(s, master):
            wrong_role_ms = HANDED_OVER_PERIODS * s.state.timing.publish_period_ms
        yield Code.MASTER_IS_REPLICA, master.role_since_ms, wrong_role_ms
    if observed.restart is not None and restarts.successors(s, master):
        yield Code.MASTER_LOST_DATA, observed.restart.seen_at_ms, 0
    if s.confirmations(master) and (at_ms := unsettled.unsettled_at_ms(s, master)) < NEVER_MS:
        yield Code.UNSETTLED, at_ms, 0
    if observed.loading and not is_copying and (since_ms := restarts.loading_since_ms(s, master)) is not None:
        yield Code.LOADING, since_ms, _loading_limit_ms(master, observed)
    if master.rebooting_since_ms is not None:
        yield Code.MASTER_REBOOTED, master.rebooting_since_ms, master.settings.reboot_down_after_ms


def _loading_limit_ms(master: Master, observed: ServerObservation) -> Millis:
    """In a rolling restart the successor restarts too, so a failover costs another `down-after-milliseconds` later. A
    master that expects to need no longer than that is waited for. The time that it has already taken does not count,
    except to end the wait for a load that hangs."""
    down_after_ms = master.settings.down_after_ms
    left_ms = (observed.loaded_at_ms or NEVER_MS) - (observed.info_at_ms or 0)
    is_soon = left_ms <= down_after_ms + ESTIMATE_MS and not master.s_down
    return 3 * down_after_ms if is_soon else down_after_ms


def _has_handed_over(s: Situation, master: Master) -> bool:
    """Whether the servers have completed a switchover that this sentinel voted for, and that it does not lead now."""
    if master.leader_epoch <= master.config_epoch or (master.failover is not None and master.failover.is_switchover):
        return False
    observed = s.server(master)
    return any(one.role is Role.MASTER and s.follows(observed, one.address) for one in master.replicas.values())


def failing_ms(s: Situation, master: Master) -> Millis:
    """For how long the master has given no good answer. One that is back from a restart as a replica has failed since
    it stopped, although it answers again."""
    observed, began = s.server(master), [since_ms for _, since_ms, _ in down_causes(s, master)]
    if master.role is Role.REPLICA and observed.wrote_at_ms is not None:
        lost_at_ms = observed.command.lost_at_ms or 0
        began += [lost_at_ms] if observed.wrote_at_ms <= lost_at_ms <= (observed.restarted_at_ms or 0) else []
    return s.now_ms - min(began, default=s.now_ms)


def _master_down(s: Situation, master: Master) -> bool:
    for code, since_ms, limit_ms in down_causes(s, master):
        judged_ms = s.judged_ms if code is Code.MASTER_SILENT and not master.s_down else s.now_ms
        if judged_ms - since_ms > limit_ms:
            return True
    return False


def _why_down(s: Situation, master: Master, found: dict[Code, Millis]) -> str:
    """Empty if it does not answer at all. `found`: when each doubt began that has outlasted its limit."""
    if (gone_ms := found.get(Code.MASTER_GONE)) is not None:  # whatever it said before
        return f"its process is gone: connections have been refused for {length(s.now_ms - gone_ms)}"
    if (silent_ms := found.get(Code.HOST_SILENT)) is not None:
        return f"its host is silent: no packet has been acknowledged for {length(s.now_ms - silent_ms)}"
    login_errors = [error for error in s.server(master).denied if is_login_error(error)]
    if login_errors:
        return f"it rejects this sentinel's credentials: {login_errors[0]}"
    if complaint := s.server(master).ping_error:
        return f"it replies with an error: {complaint}"
    if Code.FOREIGN_MASTER in found:
        return f"another server is at its address: {s.server(master).foreign_reason}"
    if Code.UNSETTLED in found and unsettled.must_yield(s, master):
        return "no replica has been able to connect to it since its promotion"
    if Code.UNSETTLED in found:
        return "it has restarted, or a failover has left servers detached"
    if Code.MASTER_IS_REPLICA in found:
        return "it reports that it is a replica"
    if Code.MASTER_LOST_DATA in found:
        return "it restarted, and may have lost writes that a replica still has"
    if Code.LOADING in found:
        return "it is still loading its data, and an in-sync replica can take over"
    return "it restarted and is not responding yet" if Code.MASTER_REBOOTED in found else ""


def check(s: Situation, master: Master) -> Iterator[Event]:
    """WentDown and CameBack for the master, its replicas and its peers."""
    state, down_after_ms = s.state, master.settings.down_after_ms
    if (down := _is_down(s, master, _master_down(s, master))) != master.s_down:
        event = _changed(s, state.subject_of_master(master), master.address, None, down=down)
        if isinstance(event, WentDown):
            restarted = any(code in (Code.MASTER_LOST_DATA, Code.LOADING) for code, _, _ in down_causes(s, master))
            hint = because(Code.MASTER_LOST_DATA, master=master.name).hint if restarted else ""
            found = {
                code: since_ms for code, since_ms, limit_ms in down_causes(s, master) if s.now_ms - since_ms > limit_ms
            }
            why, crashed = _why_down(s, master, found), Code.MASTER_GONE in found
            event = replace(event, why=why, crashed=crashed, hint=hint, failing_ms=failing_ms(s, master))
            worked_at_ms = s.server(master).wrote_at_ms
            event = replace(event, worked_ago_ms=None if worked_at_ms is None else s.now_ms - worked_at_ms)
            event = replace(event, never_worked=worked_at_ms is None, host_silent=Code.HOST_SILENT in found)
        yield event
    for replica in master.replicas.values():
        observed = s.server(master, replica.address)
        silent = _silent(s, observed, down_after_ms, was_down=replica.s_down)
        if (down := _is_down(s, replica, silent) or _may_be_foreign(s, replica, observed)) != replica.s_down:
            yield _changed(s, state.subject_of_replica(master, replica.address), replica.address, None, down=down)
    for peer in master.peers.values():
        silent = _silent(s, s.peer(peer.run_id), down_after_ms, was_down=peer.s_down)
        if (down := _is_down(s, peer, silent)) != peer.s_down:
            yield _changed(s, state.subject_of_peer(master, peer.run_id, peer.address), None, peer.run_id, down=down)


def _may_be_foreign(s: Situation, replica: Replica, observed: ServerObservation) -> bool:
    """Clients read from replicas that are not down. So a foreign server is down, and a server that is back stays down
    for the moment until its INFO shows whose it is."""
    asked = observed.polling.in_flight and s.now_ms - (observed.polling.sent_at_ms or 0) < ANSWER_MS
    return replica.upstream or bool(observed.foreign_reason) or (replica.s_down and asked and not observed.identified)


def _is_down(s: Situation, known: Master | Replica | Peer, silent: bool) -> bool:
    """Only the passing of time marks an instance as down: its replies are processed first. With any other input they
    may still be unread."""
    return silent and (known.s_down or s.time_passed)


def _changed(s: Situation, subject: Subject, address: Address | None, run_id: RunId | None, *, down: bool) -> Event:
    if down:
        return WentDown(subject=subject, address=address, run_id=run_id, at_ms=s.now_ms)
    return CameBack(subject=subject, address=address, run_id=run_id)


def due(s: Situation, master: Master) -> Iterator[Millis]:
    """When a master that answers goes down because of its role or a reboot, or because only others answer under its
    name. For processes that do not answer, the timer of their link knows the moment (``silent_due_ms``)."""
    if master.s_down:
        return
    observed = s.server(master)
    if (since_ms := observed.dns_changed_at_ms) is not None:
        yield max(since_ms + master.settings.down_after_ms + 1, _had_its_chance_ms(observed, observed.down_after_ms))
    for code, since_ms, limit_ms in down_causes(s, master):
        if code is not Code.MASTER_SILENT:
            yield since_ms + limit_ms + 1
