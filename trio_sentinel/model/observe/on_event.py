"""Keeps the observations in step with the state: each event may add, move or remove some, or bring a probe forward.

It runs right after the event has been applied.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from trio_sentinel.model import events as e
from trio_sentinel.model.effects import (
    CloseLink,
    Effect,
)
from trio_sentinel.model.observations import (
    Forgotten,
    Lineage,
    MasterObservation,
    Opinion,
    PeerObservation,
    Replaced,
    ServerObservation,
)
from trio_sentinel.model.observe import links, pace
from trio_sentinel.model.observe.history import lineage, proofs
from trio_sentinel.model.observe.probes.hellos import make_hellos_due
from trio_sentinel.model.observe.probes.info import expect_info
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.servers import role_changes, stock_attempts
from trio_sentinel.model.servers.durable import fence
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Master,
)
from trio_sentinel.model.values import (
    Address,
    PeerLink,
    RunId,
    ServerLink,
)

CORRECTION_GAP_MS = (1000, 10_000)
"""A replica that does not obey is sent the command again no sooner than this, and ever less often. The command is sent
with an INFO, whose reply would cause the next command immediately: one that cannot obey would be sent commands
forever."""
MAX_REMOVED = 1024
"""The members of at most this many removed masters are remembered ..."""
MONITORED_AGAIN_MS = 60_000
"""... and no longer than this: later, other servers may have these addresses."""


def update_observations(s: Situation, event: e.Event) -> Iterator[Effect]:
    """What `event` means for the observations; links of what is gone are closed."""
    rule = OBSERVATION_UPDATES.get(type(event))
    if rule is not None:
        yield from rule(s, event)


# ---------------------------------------------------------------- servers and peers come and go


def _next_number(s: Situation) -> int:
    s.observations.made += 1
    return s.observations.made


def _new_server_observation(s: Situation, name: str, address: Address) -> ServerObservation:
    return ServerObservation(
        number=_next_number(s),
        link=ServerLink(name, address),
        last_ok_at_ms=s.now_ms,
        last_pong_at_ms=s.now_ms,
        ping_since_ms=s.now_ms,
        conf_changed_at_ms=s.now_ms,
        failover_state_since_ms=s.now_ms,
    )


def _new_peer_observation(s: Situation, run_id: RunId, address: Address) -> PeerObservation:
    return PeerObservation(
        number=_next_number(s),
        link=PeerLink(run_id),
        last_ok_at_ms=s.now_ms,
        last_pong_at_ms=s.now_ms,
        ping_since_ms=s.now_ms,
        address=address,
    )


def watch_server(s: Situation, name: str, address: Address) -> None:
    """Make the observations for one more server of a master. It must be fast: one INFO may name thousands."""
    if (name, address) not in s.observations.servers:
        observed = _new_server_observation(s, name, address)
        observed.missed_ms = dict(s.state.masters[name].ledger.missed).get(address, 0)
        s.observations.servers[name, address] = s.observations.masters[name].servers[address] = observed


def watch_peer(s: Situation, master: Master, run_id: RunId) -> Iterator[Effect]:
    """Make the observations for one more peer of a master, or for its new address."""
    address = master.peers[run_id].address
    observed = s.observations.peers.get(run_id)
    if observed is None:
        observed = s.observations.peers[run_id] = _new_peer_observation(s, run_id, address)
    observed.known_to[master.name] = None
    observed.down_after_ms = min(observed.down_after_ms, master.settings.down_after_ms)
    if (known := s.observations.opinions.get((master.name, run_id))) is not None:
        known.known_hello = None
    else:
        opinion = Opinion(
            number=_next_number(s), master=master.name, run_id=run_id, answered_at_ms=s.now_ms, hello_at_ms=s.now_ms
        )
        s.observations.opinions[master.name, run_id] = s.observations.masters[master.name].opinions[run_id] = opinion
    if observed.address != address:
        observed.address = address
        # Until now it was the old address that did not answer.
        observed.last_ok_at_ms = observed.last_pong_at_ms = observed.ping_since_ms = s.now_ms
        for name in observed.known_to:
            s.observations.opinions[name, run_id].forget_answers()
        yield from links.close_link(s, observed, "moved to another address")


def _restructure(s: Situation, name: str) -> Iterator[Effect]:
    """Make observations for what is new in the state of one master and drop those of what is gone, closing their
    links."""
    master = s.state.masters.get(name)
    yield from _drop_gone(s, name, master)
    if master is None:
        return
    if name not in s.observations.masters:
        s.observations.masters[name] = MasterObservation(
            master=name,
            since_ms=s.now_ms,
            unaccounted_epoch=master.leader_epoch,
            may_have_lost_votes=not master.ledger.entries,
        )
    for address in (master.address, *master.replicas):
        watch_server(s, name, address)
    for address, observed in s.observations.masters[name].servers.items():
        observed.is_configured_master = address == master.address
        observed.upstream = not observed.is_configured_master and master.replicas[address].upstream
    for run_id in master.peers:
        yield from watch_peer(s, master, run_id)


def _drop_gone(s: Situation, name: str, master: Master | None) -> Iterator[Effect]:
    timer = s.observations.masters.get(name)
    if timer is None:
        return
    for address in tuple(timer.servers):
        if master is None or (address != master.address and address not in master.replicas):
            del s.observations.servers[name, address]
            observed = timer.servers.pop(address)
            observed.gone = True
            yield CloseLink(observed.link, None, "no longer monitored")
    for run_id in tuple(timer.opinions):
        if master is None or run_id not in master.peers:
            del s.observations.opinions[name, run_id]
            timer.opinions.pop(run_id).gone = True
            yield from _forget_peer(s, name, s.observations.peers[run_id])
    if master is None:
        s.observations.masters.pop(name).gone = True


def _forget_peer(s: Situation, name: str, observed: PeerObservation) -> Iterator[Effect]:
    del observed.known_to[name]
    if observed.known_to:
        _note_down_after(s, observed)
        return
    s.observations.peers.pop(observed.run_id).gone = True
    yield CloseLink(observed.link, None, "no longer known")


def _note_down_after(s: Situation, observed: PeerObservation) -> None:
    """Bring the shortest `down-after-milliseconds` of the masters that know a peer up to date."""
    observed.down_after_ms = min(s.state.masters[name].settings.down_after_ms for name in observed.known_to)


def restart_clocks(s: Situation, name: str, but: Address | None) -> None:
    """After a switch or a reset, what was heard before no longer counts
    (protocol/failover.md 4, defect Q7, Q15). Connections stay: they lead to the same servers.

    The server `but` keeps its time without a reply: this sentinel promoted it and has monitored it since, and it may
    have died."""
    timer = s.observations.masters[name]
    for observed in timer.servers.values():
        if observed.address != but:
            observed.uncounted_silence_ms += s.now_ms - observed.last_ok_at_ms
            observed.last_ok_at_ms = observed.last_pong_at_ms = s.now_ms
            if observed.ping_since_ms is not None:
                observed.ping_since_ms = s.now_ms
        observed.info_at_ms = observed.restart = observed.silent_link = None
        observed.polling.begin_anew()
        observed.conf_changed_at_ms = s.now_ms
        observed.master_host, observed.master_port = None, 0
        observed.failover_state_since_ms = s.now_ms
        observed.script_kill_sent = False
        observed.greeting.begin_anew()
        observed.refused_since_ms = None
    for opinion in timer.opinions.values():
        opinion.master_down = opinion.ask_again = False
        opinion.asked_about = None


# ---------------------------------------------------------------- one rule for each event that matters here


def _restored(s: Situation, event: e.SentinelRestored) -> Iterator[Effect]:
    s.pace.phase_ms = int.from_bytes(event.my_id[:4].encode())
    return iter(())


def _master_monitored(s: Situation, event: e.MasterMonitored) -> Iterator[Effect]:
    yield from _restructure(s, event.subject.master)
    if entries := s.state.masters[event.subject.master].ledger.entries:
        s.observations.masters[event.subject.master].lineage = Lineage(
            histories={entry.replid: None for entry in entries},
            forks={entry.replid: entry.fork for entry in entries if entry.fork is not None},
            from_file=True,
            in_doubt=True,
        )
    pace.set_pace(s)
    before = s.observations.removed.pop(event.subject.master, None)
    address = s.state.masters[event.subject.master].address
    if before is not None and before.master == address and s.now_ms - before.at_ms <= MONITORED_AGAIN_MS:
        s.observations.masters[event.subject.master].forgotten = before


def _master_removed(s: Situation, event: e.MasterRemoved) -> Iterator[Effect]:
    removed = s.observations.removed
    removed[event.subject.master] = _members(s, s.observations.masters[event.subject.master])
    if len(removed) > MAX_REMOVED:
        del removed[next(iter(removed))]
    yield from _restructure(s, event.subject.master)
    pace.set_pace(s)


def _master_moved(s: Situation, event: e.MasterSwitched | e.MasterReset) -> Iterator[Effect]:
    timer = s.observations.masters[event.subject.master]
    timer.forgotten = _members(s, timer) if isinstance(event, e.MasterReset) else None
    yield from _restructure(s, event.subject.master)
    pace.set_pace(s)
    promoted = event.new if isinstance(event, e.MasterSwitched) and event.by is None else None
    restart_clocks(s, event.subject.master, but=promoted)
    follows = isinstance(event, e.MasterSwitched) and event.follows
    timer.followed, timer.followed_at_ms = (timer.followed + 1 if follows else 0), s.now_ms
    timer.stock_attempt_at_ms = timer.stock_paused_until_ms = 0
    if isinstance(event, e.MasterSwitched) and event.only_in_file:
        lineage.forget_all(s, event.subject.master)
    if isinstance(event, e.MasterSwitched):
        master = s.state.masters[event.subject.master]
        if event.old in timer.servers:
            timer.servers[event.old].replaced = Replaced(s.now_ms)
        s.server(master).was_up_at_kill = False  # it has been promoted since, so it did not fail with this sentinel
        if event.by is None:
            lineage.adopt(s, master, event.new)
        else:
            lineage.follow_hello(s, master)
    if isinstance(event, e.MasterReset):
        observed = s.server(s.state.masters[event.subject.master])
        if timer.lineage.in_doubt and observed.command.open:
            timer.lineage = Lineage()  # whoever answers is believed
        # The next INFO comes a second later and not immediately: scripts that ask right after RESET expect no replicas.
        # But where another server has answered, the master would count as down before that.
        if observed.dns_changed_at_ms is None and not observed.foreign_reason:
            observed.polling.put_off(s.now_ms)
        else:
            observed.polling.make_due()
        yield from links.close_server_links(s, event.subject.master, "reset")


def _members(s: Situation, timer: MasterObservation) -> Forgotten:
    """Who belongs to a master, and who did before the last RESET, if the master has not been heard since."""
    before = timer.forgotten
    replicas = [address for address, observed in timer.servers.items() if not observed.is_configured_master]
    replicas = [address for address in replicas if not timer.servers[address].upstream]
    peers = [(run_id, s.observations.peers[run_id].address) for run_id in timer.opinions]
    return Forgotten(
        master=next(address for address, observed in timer.servers.items() if observed.is_configured_master),
        at_ms=s.now_ms,
        replicas=tuple(dict.fromkeys([*(before.replicas if before else ()), *replicas])),
        peers=tuple(dict.fromkeys([*(before.peers if before else ()), *peers])),
    )


def _promotion_seen(s: Situation, event: e.PromotionSeen) -> Iterator[Effect]:
    lineage.adopt(s, s.state.masters[event.subject.master], event.address)
    return iter(())


def _history_found(s: Situation, event: e.HistoryFound) -> Iterator[Effect]:
    """A restarted master whose replication ID is in the ledger is no longer on trial."""
    observed = s.server(s.state.masters[event.subject.master])
    if observed.restart is not None and observed.data is not None and observed.data.point.replid == event.ledger.newest:
        observed.restart, observed.wrote_at_ms = None, observed.data.at_ms
    return iter(())


def _replica_found(s: Situation, event: e.ReplicaFound) -> Iterator[Effect]:
    watch_server(s, event.subject.master, event.address)
    observed = s.observations.servers[event.subject.master, event.address]
    observed.came_at_ms, observed.upstream = s.now_ms, event.upstream
    pace.set_pace(s)
    return iter(())


def _peer_found(s: Situation, event: e.PeerFound | e.PeerMoved) -> Iterator[Effect]:
    yield from watch_peer(s, s.state.masters[event.subject.master], event.run_id)
    if isinstance(event, e.PeerFound):
        s.observations.opinions[event.subject.master, event.run_id].came_at_ms = s.now_ms
    pace.set_pace(s)


def _peer_changed(s: Situation, event: e.PeerEvicted | e.PeerAddressSpread) -> Iterator[Effect]:
    observed = s.observations.peers.get(event.run_id)
    for name in () if observed is None else tuple(observed.known_to):
        yield from _restructure(s, name)
    pace.set_pace(s)


def _forgotten(s: Situation, event: e.PeerForgotten | e.ReplicaForgotten) -> Iterator[Effect]:
    """A new member can replace only one that is gone."""
    timer = s.observations.masters[event.subject.master]
    if isinstance(event, e.ReplicaForgotten):
        if timer.servers[event.address].upstream:
            timer.outside = event.address
        if event.successor is not None:
            timer.servers[event.successor].came_at_ms = None
    else:
        if event.successor is not None:
            timer.opinions[event.successor].came_at_ms = None
        timer.peer_forgotten_at_ms = s.now_ms
    yield from _restructure(s, event.subject.master)
    pace.set_pace(s)


def _went_down(s: Situation, event: e.WentDown) -> Iterator[Effect]:
    master = s.state.masters[event.subject.master]
    if event.address == master.address and pace.is_crowd_down(s):
        pace.note_overload(s)
    return iter(())


def _came_back(s: Situation, event: e.CameBack) -> Iterator[Effect]:
    master = s.state.masters[event.subject.master]
    observed = s.server(master, event.address) if event.run_id is None else s.opinion(master, event.run_id)
    observed.came_back_at_ms = s.now_ms
    return iter(())


def _agreed_down(s: Situation, event: e.AgreedDown) -> Iterator[Effect]:
    master, timer = s.state.masters[event.subject.master], s.observations.masters[event.subject.master]
    timer.stock_attempt_at_ms = max(timer.stock_attempt_at_ms, stock_attempts.marked_down_at_ms(s, master))
    return iter(())


def _no_longer_agreed(s: Situation, event: e.NoLongerAgreed) -> Iterator[Effect]:
    master, timer = s.state.masters[event.subject.master], s.observations.masters[event.subject.master]
    timer.stock_attempt_at_ms = stock_attempts.following(master, timer.stock_attempt_at_ms, s.now_ms)
    return iter(())


def _promotion_published(s: Situation, event: e.PromotionPublished) -> Iterator[Effect]:
    make_hellos_due(s, event.subject.master)
    return iter(())


def _setting_changed(s: Situation, event: e.SettingChanged) -> Iterator[Effect]:
    for run_id in s.state.masters[event.subject.master].peers:
        _note_down_after(s, s.observations.peers[run_id])
    if event.words[0].lower() in ("auth-pass", "auth-user", "rename-command"):
        yield from links.close_server_links(s, event.subject.master, "credentials or command names changed")


def _failover_started(s: Situation, event: e.FailoverStarted) -> Iterator[Effect]:
    s.observations.unsaved_epoch = event.epoch
    master, timer = s.state.masters[event.subject.master], s.observations.masters[event.subject.master]
    timer.attempted_at_ms, timer.preferred = s.now_ms, None
    timer.stock_election_at_ms = stock_attempts.first_with_majority(s, master)
    is_due = master.o_down and timer.stock_election_at_ms <= s.now_ms
    timer.could_stock_win = is_due and candidacy.could_succeed(s, master)
    return iter(())


def _note_rescue(s: Situation, master: Master) -> None:
    running = master.failover
    if running is not None and running.order is not None and running.order.rescue:
        s.lineage(master).rescued_in, s.lineage(master).rescued_at_ms = running.epoch, s.now_ms


def _replica_selected(s: Situation, event: e.ReplicaSelected) -> Iterator[Effect]:
    master = s.state.masters[event.subject.master]
    s.observations.masters[master.name].unaccounted_epoch = master.leader_epoch
    _note_rescue(s, master)
    if master.failover is not None:
        proofs.note_choice(s, master, event.address, master.failover.epoch, event.doubt)
    if event.preferred is not None:
        s.observations.masters[event.subject.master].preferred = event.address, event.preferred
    return iter(())


def _voted(s: Situation, event: e.VoteCast) -> Iterator[Effect]:
    """Only a master that does not answer shows that a candidate is at work. Anybody may ask for votes for a healthy one
    again and again, and would delay the failovers of others."""
    master = s.state.masters[event.subject.master]
    since_ms, refuses = s.server(master).ping_since_ms, s.server(master).refused_since_ms is not None
    silent = refuses or (since_ms is not None and s.now_ms - since_ms > master.settings.down_after_ms // 2)
    if event.candidate != s.state.my_id and (master.s_down or silent):
        s.observations.voted_at_ms = s.now_ms
    if s.confirmations(master):  # the leader needs a report from after this vote
        s.due_sooner += s.observations.masters[master.name].opinions.values()
    if event.candidate == s.state.my_id or event.candidate in master.peers:
        s.observations.masters[master.name].voted_in[event.candidate] = event.epoch
    else:
        s.observations.masters[master.name].unaccounted_epoch = event.epoch
    return iter(())


def _expect_role_change(s: Situation, name: str, address: Address) -> None:
    """A server is sent a change of role, and INFO after it."""
    observed = s.observations.servers[name, address]
    if role_changes.is_prompt(s, s.state.masters[name], observed):
        observed.role_change_at_ms = s.now_ms
    expect_info(s, name, address)


def _corrected(s: Situation, event: e.ReplicaConverted | e.ReplicaRepointed | e.ServerAttached) -> Iterator[Effect]:
    _expect_role_change(s, event.subject.master, event.address)
    observed = s.observations.servers[event.subject.master, event.address]
    least_ms, most_ms = CORRECTION_GAP_MS
    again = observed.corrected_at_ms is not None and s.now_ms - observed.corrected_at_ms < 2 * most_ms
    observed.correction_gap_ms = min(2 * observed.correction_gap_ms, most_ms) if again else least_ms
    observed.corrected_at_ms = s.now_ms
    return iter(())


def _replica_reconnected(s: Situation, event: e.ReplicaReconnected) -> Iterator[Effect]:
    s.observations.servers[event.subject.master, event.address].silent_link = None
    return iter(())


def _ordered(s: Situation, event: e.PromotionSent | e.ReconfSent | e.ReconfTimedOut) -> Iterator[Effect]:
    match event:
        case e.PromotionSent(handover_ms=None) | e.ReconfSent(is_attached=False) | e.ReconfTimedOut(repeated=True):
            _expect_role_change(s, event.subject.master, event.address)
    return iter(())


def _candidate_prepared(s: Situation, event: e.CandidatePrepared) -> Iterator[Effect]:
    _expect_role_change(s, event.subject.master, event.address)
    s.observations.servers[event.subject.master, event.address].master_link_up = False  # until a later INFO shows it
    return iter(())


def _writers_paused(s: Situation, event: e.WritersPaused) -> Iterator[Effect]:
    master = s.state.masters[event.subject.master]
    observed = s.server(master)
    observed.writers_paused = observed.paused_at_offset = None
    if not event.everybody:
        expect_info(s, master.name, master.address)
    return iter(())


def _master_demoted(s: Situation, event: e.MasterDemoted) -> Iterator[Effect]:
    observed = s.server(s.state.masters[event.subject.master])
    observed.stopped, observed.stopped_at_offset = False, None
    return iter(())


def _positions_frozen(s: Situation, event: e.PositionsFrozen) -> Iterator[Effect]:
    master = s.state.masters[event.subject.master]
    assert master.failover is not None
    for address in event.servers:
        s.server(master, address).durability.compared_in = master.failover.epoch
    _note_rescue(s, master)
    return iter(())


def _server_detached(s: Situation, event: e.ServerDetached) -> Iterator[Effect]:
    _expect_role_change(s, event.subject.master, event.address)
    s.observations.servers[event.subject.master, event.address].durability.commanded_in = event.epoch
    return iter(())


def _server_attached(s: Situation, event: e.ServerAttached) -> Iterator[Effect]:
    s.observations.servers[event.subject.master, event.address].durability.attached_in = event.epoch
    return _corrected(s, event)


def _copy_ordered(s: Situation, event: e.CopyOrdered) -> Iterator[Effect]:
    s.observations.masters[event.subject.master].unaccounted_epoch = s.state.masters[event.subject.master].leader_epoch
    for address in (event.source, event.address):
        _expect_role_change(s, event.subject.master, address)
    return iter(())


def _master_reinstated(s: Situation, event: e.MasterReinstated | e.ConfigEpochAdopted) -> Iterator[Effect]:
    """In durable mode a new epoch for the same address means that an election has compared the master with the rest."""
    master = s.state.masters[event.subject.master]
    if s.confirmations(master):
        observed = s.server(master)
        observed.restart, s.observations.masters[master.name].followed_at_ms = None, s.now_ms
        make_hellos_due(s, master.name)
        if isinstance(event, e.MasterReinstated):
            proofs.note_choice(s, master, master.address, event.epoch, event.doubt)
            expect_info(s, master.name, master.address)
        else:
            observed.identified = False  # its last INFO is from before the election
            observed.polling.make_due()
    return iter(())


def _fence_set(s: Situation, event: e.FenceSet) -> Iterator[Effect]:
    known = s.observations.servers[event.subject.master, event.address].durability
    set_at_ms = known.settings_set_at_ms
    again = set_at_ms is not None and known.seen_at_ms <= set_at_ms > s.now_ms - fence.DISPUTED_MS
    before, known.set_to = known.set_to, dict(event.settings).get(fence.REQUIRED, "")
    again = again and before == known.set_to  # else it is this sentinel that wants another value
    known.changed_to = known.settings[fence.REQUIRED] if again and not known.settings_error else ""
    known.settings_are_current, known.settings_set_at_ms, known.settings_asked_at_ms = False, s.now_ms, s.now_ms
    known.settings_error, known.logged_error = "", known.logged_error if event.repeated else ""
    return iter(())


def _fence_failed(s: Situation, event: e.FenceFailed) -> Iterator[Effect]:
    s.observations.servers[event.subject.master, event.address].durability.logged_error = event.error
    return iter(())


def _orders_changed(
    s: Situation, event: e.StandingOrderTaken | e.StandingOrderEnded | e.StandingOrderExpired
) -> Iterator[Effect]:
    s.due_sooner += s.observations.peers.values()
    return iter(())


OBSERVATION_UPDATES: dict[type[e.Event], Callable[[Situation, Any], Iterator[Effect]]] = {
    e.SentinelRestored: _restored,
    e.MasterMonitored: _master_monitored,
    e.MasterRemoved: _master_removed,
    e.MasterReset: _master_moved,
    e.MasterSwitched: _master_moved,
    e.StandingOrderTaken: _orders_changed,
    e.StandingOrderEnded: _orders_changed,
    e.StandingOrderExpired: _orders_changed,
    e.ReplicaFound: _replica_found,
    e.PeerFound: _peer_found,
    e.PeerMoved: _peer_found,
    e.PeerEvicted: _peer_changed,
    e.PeerAddressSpread: _peer_changed,
    e.PeerForgotten: _forgotten,
    e.ReplicaForgotten: _forgotten,
    e.WentDown: _went_down,
    e.CameBack: _came_back,
    e.AgreedDown: _agreed_down,
    e.NoLongerAgreed: _no_longer_agreed,
    e.PromotionSeen: _promotion_seen,
    e.PromotionPublished: _promotion_published,
    e.SettingChanged: _setting_changed,
    e.FailoverStarted: _failover_started,
    e.ReplicaSelected: _replica_selected,
    e.HistoryFound: _history_found,
    e.VoteCast: _voted,
    e.ReplicaConverted: _corrected,
    e.ReplicaRepointed: _corrected,
    e.ReplicaReconnected: _replica_reconnected,
    e.WritersPaused: _writers_paused,
    e.ServerDetached: _server_detached,
    e.PositionsFrozen: _positions_frozen,
    e.ServerAttached: _server_attached,
    e.CopyOrdered: _copy_ordered,
    e.MasterReinstated: _master_reinstated,
    e.ConfigEpochAdopted: _master_reinstated,
    e.FenceSet: _fence_set,
    e.FenceFailed: _fence_failed,
    e.CandidatePrepared: _candidate_prepared,
    e.MasterDemoted: _master_demoted,
    e.PromotionSent: _ordered,
    e.ReconfSent: _ordered,
    e.ReconfTimedOut: _ordered,
}
"""Events without a row do not change the observations."""
