"""INFO: what a server says of its role, its master and its data (protocol/monitoring.md 4, 5)."""

from __future__ import annotations

from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import (
    failover,
    handover,
    topology,
)
from trio_sentinel.model.effects import (
    CheckPermissions,
    Effect,
    TryLogin,
)
from trio_sentinel.model.observations import (
    NEVER_MS,
    NEVER_SYNCED_MS,
    ServerObservation,
    lag_bytes,
)
from trio_sentinel.model.observe import links, names, pace
from trio_sentinel.model.observe.history import (
    datasets,
    durability,
    holdings,
    lineage,
    refusals,
    resyncs,
    silent_links,
    starts,
)
from trio_sentinel.model.observe.probes import stranded_clients, users
from trio_sentinel.model.servers import crash
from trio_sentinel.model.servers.data.positions import MAX_LAG_MS
from trio_sentinel.model.servers.data.ranking import WAIT_MS
from trio_sentinel.model.servers.durable import membership
from trio_sentinel.model.servers.durable.fence import OVERDUE_MS
from trio_sentinel.model.situation import NO_MASTERS, Situation
from trio_sentinel.model.state import (
    Master,
    ReconfiguringReplicas,
    SelectingReplica,
    SendingPromotion,
    WaitingForPromotion,
)
from trio_sentinel.model.values import (
    SAVE_RULES,
    Address,
    InfoReading,
    Millis,
    Role,
)

FAST_INFO_MS = 1000
"""INFO period of replicas while their master is down (protocol/monitoring.md 4)."""
EAGER_INFO_MS = 10
"""INFO period of a server whose change of role is awaited, growing with the wait ..."""
PAUSED_INFO_MS = 2
"""... and while writers wait for it."""
LOGIN_PERIOD_MS = 30_000
"""Old connections live on when a password is changed, and the next failover closes them. So it is tried this often
whether a new one could log in."""
ORDERS_PERIOD_MS = 600_000
"""How often we check that a server would let us promote it. While it refuses, we check with each INFO."""
CATCHING_UP_INFO_MS = 500
"""INFO period of a master whose switchover waits for the replica to reach its offset."""
NOTABLE_LAG_BYTES = 65_536
INFO_BYTES_PER_MS = 4096
FREE_INFO_BYTES = 65536
"""The share of one master: this many bytes of INFO in a millisecond, for all its servers together, beyond the free
ones. An INFO has some 8000, so this matters only with dozens of replicas, or with much longer INFOs."""
CROWD_GAP_MS = 500
"""How old the count of masters that are down may be when the period of INFO is chosen."""


# ---------------------------------------------------------------- sending


def poll(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> Millis:
    """INFO, and none before the last one was answered (defect Q9)."""
    if observed.polling.in_flight:
        return NEVER_MS
    if s.now_ms >= observed.users_due_ms:
        users.ask(s, master, observed, effects)
    due_ms = _info_due_ms(s, master, observed)
    if s.state.extras.detect.crash_after is not None:
        due_ms = min(due_ms, crash.info_due_ms(s, master, observed))
    if observed.replaced is not None:
        due_ms = min(due_ms, stranded_clients.info_due_ms(observed))
    due_ms = max(due_ms, observed.no_info_before_ms)
    if s.now_ms < due_ms:
        return due_ms
    observed.send(observed.polling, s.now_ms)
    effects.append(observed.poll)
    if s.now_ms - observed.login_tried_at_ms >= LOGIN_PERIOD_MS:
        observed.login_tried_at_ms = s.now_ms
        effects.append(TryLogin(observed.link))
    if _may_have_other_permissions(s, observed):
        effects.append(CheckPermissions(observed.link))
    return NEVER_MS


def expect_info(s: Situation, name: str, address: Address) -> None:
    """Note that an INFO was sent with a command."""
    observed = s.observations.servers[name, address]
    observed.send(observed.polling, s.now_ms)


def _may_have_other_permissions(s: Situation, observed: ServerObservation) -> bool:
    """Whether to check our right to promote it again: seldom while we have it, with each INFO while we do not, and only
    after an INFO has identified the server."""
    if not observed.identified or observed.foreign_reason or observed.refuses_login or s.is_overloaded:
        return False
    tried_at_ms = observed.permissions_checked_at_ms
    return bool(observed.denied_commands) or tried_at_ms is None or s.now_ms - tried_at_ms >= ORDERS_PERIOD_MS


def _info_due_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    sent_at_ms = observed.polling.sent_at_ms
    if sent_at_ms is None:
        return s.now_ms
    if observed.info_at_ms is None:
        return sent_at_ms + FAST_INFO_MS  # after an error no more than one a second
    if not observed.identified and sent_at_ms < (observed.command.opened_at_ms or 0):
        return s.now_ms  # another server may have the address now
    restart = None if observed.is_configured_master else s.server(master).restart
    if restart is not None and sent_at_ms <= restart.seen_at_ms and observed.info_at_ms < restart.seen_at_ms:
        return s.now_ms  # before it copies what the master has now
    down_since_ms = master.s_down_since_ms
    if master.s_down and not observed.is_configured_master and down_since_ms is not None and sent_at_ms < down_since_ms:
        return s.now_ms  # offsets no longer change: asked now, a leader need not wait for them later
    period_ms = _info_period_ms(s, master, observed)
    if s.state.extras.durable and period_ms > FAST_INFO_MS and _seems_to_lag(s, master, observed):
        return s.now_ms
    if period_ms < FAST_INFO_MS:
        return max(observed.info_at_ms, sent_at_ms) + period_ms
    if sent_at_ms > observed.info_at_ms:
        return sent_at_ms + FAST_INFO_MS  # the last one was answered with an error
    if s.is_overloaded and s.pace.sparing and master.failover is None and pace.is_crowd_down(s, CROWD_GAP_MS):
        half_ms = period_ms // 2
        return pace.aligned(s, observed.number, sent_at_ms + period_ms + half_ms, half_ms)
    return pace.aligned(s, observed.number, sent_at_ms + period_ms, period_ms)


def _seems_to_lag(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica's offset is older than the master's, and much lower. Durable mode reads the master's ten times
    as often, so that is usually no real lag."""
    at_master = s.server(master)
    is_older = not observed.is_configured_master and (observed.polling.sent_at_ms or 0) < (at_master.info_at_ms or 0)
    return is_older and (lag_bytes(at_master, observed) or 0) > NOTABLE_LAG_BYTES


def _info_period_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    info_period_ms = s.state.timing.info_period_ms
    if observed.is_configured_master and not _hands_over(master):
        if handover.awaits_catching_up(master):
            return CATCHING_UP_INFO_MS
        well = master.role is Role.MASTER and observed.identified and not s.confirmations(master)
        well = well and not (observed.handing_over or observed.restart is not None or _may_be_switched(s, master))
        well = well and not (observed.loading or _is_troubled(observed))
        return info_period_ms if well else min(FAST_INFO_MS, info_period_ms)
    eager_since_ms = _eager_since_ms(s, master, observed)
    if eager_since_ms is not None:
        assert observed.info_at_ms is not None
        least_ms = PAUSED_INFO_MS if _hands_over(master) or s.confirmations(master) else EAGER_INFO_MS
        return min(max((observed.info_at_ms - eager_since_ms) // 10, least_ms), FAST_INFO_MS)
    if master.o_down or master.s_down or master.failover is not None or observed.master_link_down_ms != 0:
        return min(FAST_INFO_MS, info_period_ms)
    is_silent = observed.silent_link is not None or (observed.master_link_up and observed.master_silent_ms > MAX_LAG_MS)
    if is_silent or s.server(master).loading:
        return min(FAST_INFO_MS, info_period_ms)
    if master.role is Role.REPLICA and s.follows(s.server(master), observed.address):
        return min(FAST_INFO_MS, info_period_ms)  # it may be the master now
    if (restart := s.server(master).restart) is not None and s.now_ms - restart.seen_at_ms <= WAIT_MS:
        return min(FAST_INFO_MS, info_period_ms)
    if s.confirmations(master) and membership.needs_fresh_info(master, observed):
        return min(FAST_INFO_MS, info_period_ms)
    replica = None if observed.is_configured_master else master.replicas[observed.address]
    if replica is not None and replica.role is Role.MASTER and not s.same_server(replica, master):
        return min(FAST_INFO_MS, info_period_ms)  # it may take writes that will be lost
    return info_period_ms


def _is_troubled(observed: ServerObservation) -> bool:
    """Whether a master refuses clients, or has missed an acknowledgement of a replica. Reports must follow that
    closely. A tool, which has port 0, may never acknowledge."""
    if observed.recent_refusals is not None:
        return True
    lags = observed.heard_ago_ms
    return bool(lags) and any(one.port and ms >= OVERDUE_MS for one, ms in zip(observed.listed, lags, strict=True))


def _may_be_switched(s: Situation, master: Master) -> bool:
    """Whether a sentinel that got our vote may be switching a working master over. It may die before it says so."""
    if master.attempt_at_ms is None or master.leader_epoch <= master.config_epoch or master.s_down:
        return False
    return master.voted_for != s.state.my_id and s.now_ms - master.attempt_at_ms < master.settings.failover_timeout_ms


def _hands_over(master: Master) -> bool:
    """Whether the master itself was asked to hand over. It gets INFO more often then, because it checks whether its
    replica has caught up whenever a command arrives."""
    return master.failover is not None and master.failover.pauses_writers


def _eager_since_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis | None:
    """Since when a change in this replica's INFO is awaited by a running failover, if it is."""
    running = master.failover
    if running is None:
        return None
    match running.phase:
        case SelectingReplica():
            wanted_ms = failover.wanted_info_since_ms(s, master, running)
            heard = observed.info_at_ms is not None and observed.info_at_ms >= wanted_ms
            return None if heard else running.phase_since_ms
        case SendingPromotion(candidate, paused_at_ms) if observed.address in (candidate, master.address):
            if handover.awaits_catching_up(master):
                return running.phase_since_ms
            return running.phase.prepared_at_ms if paused_at_ms is None else paused_at_ms
        case WaitingForPromotion(candidate) if observed.address in (candidate, master.address):
            return running.phase_since_ms
        case ReconfiguringReplicas(_, True):
            replica = master.replicas[observed.address]
            if replica.being_reconfigured:
                return replica.reconf_sent_at_ms
    return None


# ---------------------------------------------------------------- the answer


def answered(s: Situation, heard: i.InfoHeard) -> tuple[str, ...] | None:
    """Record an INFO reply, or the error in its place. Each step relies on those before it."""
    observed = s.observations.servers.get(heard.link)
    if observed is None:
        return None
    master, reading = s.state.masters[observed.master], heard.reading
    _note_reply(s, observed, heard.size)
    if reading is None or reading.role is None:  # defect Q24: an INFO without a role says nothing
        return (master.name,) if pace.is_urgent(master) else NO_MASTERS
    is_durable, observed.info_at_ms = s.confirmations(master) > 0, s.now_ms
    # 1. What has changed. These steps compare the reading with the previous one, which `observed` still has.
    _note_link(s, master, observed, reading)
    _note_restart(s, master, observed, reading)
    if is_durable:
        durability.note_syncs(master, observed, reading)
        durability.note_process(s, master, observed, reading)
        durability.note_fence(s, master, observed, reading)
    observed.has_new_info, observed.has_exited = True, False
    if reading.loading and observed.is_configured_master:  # a replica may have to take over
        s.due_sooner += s.observations.masters[master.name].servers.values()
    if reading.loading is not None:
        observed.set_loading(reading.loading, s.now_ms)
    refusals.note(s, observed, reading, heard.text)
    lineage.note_info(s, master, observed, reading)
    # 2. The reading replaces the previous one.
    _note_reading(s, master, observed, reading, heard.text)
    _note_replication(s, observed, reading)
    # 3. What follows for its data. A server that is loading has no replication ID yet.
    if not observed.loading:
        _note_data(s, master, observed, reading)
    if is_durable:
        durability.note_intact(s, master, observed)
        durability.note_lockout(s, master, observed)
        durability.note_readers(master, observed, reading)
        servers = s.observations.masters[master.name].servers.values() if observed.is_configured_master else ()
        s.due_sooner += (one for one in servers if _seems_to_lag(s, master, one))
    if observed.is_configured_master:
        silent_links.note_master(s, master, reading)
    elif observed.silent_link is not None:
        silent_links.note_replica(s, master, observed, observed.silent_link)
    return (master.name,) if is_durable or _concerns_the_rules(s, master, observed) else NO_MASTERS


def _note_reply(s: Situation, observed: ServerObservation, size: int) -> None:
    """The request is no longer in flight."""
    links.note_reply(s, observed)
    s.due_sooner.append(observed)
    s.connect_queue.end(observed)
    asked_at_ms = observed.polling.sent_at_ms if observed.polling.in_flight else None
    observed.info_asked_at_ms = s.now_ms if asked_at_ms is None else asked_at_ms
    observed.polling.end()
    _charge(s, observed, size)


def _note_reading(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading, text: bytes) -> None:
    """The fields that are neither about its own master nor about its data."""
    observed.started_at_ms = None if reading.uptime_ms is None else s.now_ms - reading.uptime_ms
    observed.started_at_s = reading.started_at_s
    observed.loaded_at_ms = None if reading.loading_left_ms is None else s.now_ms + reading.loading_left_ms
    observed.info_text, observed.profile = text, None
    observed.listed, observed.heard_ago_ms, observed.zone = reading.replicas, reading.heard_ago_ms, reading.zone
    if observed.denied:
        links.allow(observed, "info")
    if observed.is_configured_master:
        if reading.unusable or any(one not in master.replicas for one in reading.replicas):
            _note_unusable_replicas(s, master, reading)
        resyncs.note_full_syncs(s, master, observed, reading)


def _concerns_the_rules(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether this INFO can change a decision in the default mode. In durable mode any INFO can."""
    at_master = s.server(master)
    if at_master.restart is not None or at_master.loading or pace.is_urgent(master):
        return True  # this server may have to replace the master
    if at_master.refused_since_ms is not None or master.role is Role.REPLICA:
        return True  # this server may have lost its link to the master, or have taken over
    if observed.is_configured_master:
        return bool(observed.foreign_reason)
    return master.replicas[observed.address].s_down != bool(observed.foreign_reason)  # a foreign server counts as down


def _note_replication(s: Situation, observed: ServerObservation, reading: InfoReading) -> None:
    """Whom the server follows and how far it is. What an INFO leaves out stays as it was."""
    server = s.server_of(observed.link)
    if reading.role is Role.REPLICA and server is not None and (server[1] or server[0]).role is Role.MASTER:
        observed.conf_changed_at_ms = s.now_ms  # it follows this master only since now, even if it did so before
    if observed.syncing and not (reading.syncing or reading.master_link_up):
        observed.sync_failed_at_ms = s.now_ms
    observed.master_link_down_ms, observed.syncing = reading.master_link_down_ms, reading.syncing
    if reading.syncing:
        observed.syncing_at_ms = s.now_ms
    if reading.master_host is not None and reading.master_host.lower() != (observed.master_host or "").lower():
        observed.master_host = reading.master_host
        observed.conf_changed_at_ms = s.now_ms
    if reading.master_port is not None and reading.master_port != observed.master_port:
        observed.master_port = reading.master_port
        observed.conf_changed_at_ms = s.now_ms
    if reading.master_link_up is not None:
        observed.master_link_up = reading.master_link_up
    if observed.master_link_up:
        observed.linked_at_ms, observed.master_silent_ms = s.now_ms, reading.master_silent_ms
    if reading.priority is not None:
        observed.priority = reading.priority
    if reading.repl_offset is not None:
        observed.repl_offset = reading.repl_offset
    if reading.written_offset is not None:
        observed.written_offset = reading.written_offset
    if reading.announced is not None:
        observed.announced = reading.announced
    if reading.failover_state is not None and reading.failover_state != observed.failover_state:
        observed.failover_state = reading.failover_state
        observed.failover_state_since_ms = s.now_ms
    if observed.writers_paused and observed.paused_at_offset is None:
        observed.paused_at_offset = reading.written_offset


def _note_data(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Which data a server has that has finished loading."""
    observed.replid, observed.replid2, observed.data_run_id = reading.replid, reading.replid2, reading.run_id
    observed.keys, before = reading.keys, observed.data
    if observed.foreign_reason:
        return
    observed.earlier_data = before
    datasets.note(s, master, observed, reading)
    starts.note_file_start(s, master, observed, reading)
    holdings.note(s, master, observed, reading)
    if observed.is_configured_master and reading.role is Role.MASTER:
        starts.note_master(s, master, observed, before)
        s.observations.masters[master.name].forgotten = None
        if observed.restart is None:
            observed.wrote_at_ms = s.now_ms


def _charge(s: Situation, observed: ServerObservation, size: int) -> None:
    """An INFO of `size` bytes was read: the server is not asked again before its part of its master's share allows it.
    Anybody who can write to a server can announce a thousand replicas with INFOs of any length."""
    charged = size * len(s.observations.masters[observed.master].servers) - FREE_INFO_BYTES
    observed.no_info_before_ms = s.now_ms + charged // INFO_BYTES_PER_MS if charged > 0 else 0


def _note_link(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """If a replica has found a dead master again, connect to it immediately, before it is replaced for nothing. (While
    a master is frozen, its replicas go on saying that they have a link.)"""
    if not (master.s_down and reading.master_link_up):
        return
    if not s.state.same_address(Address(reading.master_host or "", reading.master_port or 0), master.address):
        return
    same = (observed.master_link_up, observed.run_id, observed.replid) == (True, reading.run_id, reading.replid)
    at_master = s.server(master)
    if not same and not at_master.command.open:
        at_master.found_at_ms = s.now_ms
        # An attempt that hangs is aborted, and the next one is due.
        at_master.command.wanted_at_ms = s.now_ms - s.state.timing.min_link_reconnect_period_ms - 1
        s.due_sooner.append(at_master)


def _note_restart(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note that another process answers than before."""
    if reading.run_id is not None and observed.run_id not in (None, reading.run_id):
        observed.run_id_changed_at_ms = observed.restarted_at_ms = s.now_ms
        observed.had_exited, observed.save_rules_asked_at_ms = observed.has_exited, None
        observed.durability.settings.pop(SAVE_RULES, None)
        resyncs.note_restart(s, master, observed)
        if observed.master_link_down_ms != NEVER_SYNCED_MS:
            unlinked_at_ms = observed.run_id_at_ms - observed.master_link_down_ms if observed.master_host else None
            observed.stopped_at_ms = observed.answered_before_ms if observed.master_link_up else unlinked_at_ms
        observed.users, observed.users_due_ms = None, s.now_ms
        if observed.started_at_ms is not None:
            observed.before_ran_ms = observed.run_id_at_ms - observed.started_at_ms
    if reading.role is Role.REPLICA and not observed.is_configured_master:
        observed.restarted_at_ms = None  # if it is a master later, it was promoted


def _note_unusable_replicas(s: Situation, master: Master, reading: InfoReading) -> None:
    for address in reading.replicas:
        if not topology.usable(s, address):
            names.note_unusable(s, master.name, address.host, str(address))
    for text in reading.unusable:
        names.note_unusable(s, master.name, text.rpartition(":")[0] or text, text)
