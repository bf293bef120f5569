"""A failover from the choice of the replica to the switch, and later corrections of replicas: properties 13 to 18, 20,
21 and 49. Nothing of it happens in TILT (25)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.inputs import HelloHeard, InfoHeard, OpinionHeard
from trio_sentinel.model.servers.durable.detach_address import UNASSIGNED, is_mark
from trio_sentinel.model.state import (
    FailoverMode,
    Master,
    ReconfiguringReplicas,
    SelectingReplica,
    SendingPromotion,
    UpdatingConfig,
)
from trio_sentinel.model.values import MAX_EPOCH, Address, Role
from trio_sentinel.sim.properties.broken import SHARED_ID, abstain, require, require_unless, required
from trio_sentinel.sim.properties.records import History, ReplayedSentinel, Rules, kept_line, past_world_ms

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster
    from trio_sentinel.sim.fast.sentinel import SimSentinel

CUT_OFF_MS: Final = 300_000
"""A replica that had no link to its master for longer than this when that died may not be promoted by itself."""
FAR_BEHIND_MS: Final = 10_000
"""A restarted replica that has missed no more than this is never stale."""
ROUGHLY_MS: Final = 2000
"""INFO has whole seconds, and stock pings once a second."""
BY_OPERATOR: Final = "an operator chose the replica, or forced the failover"
SEEN_MS: Final = 1000
"""A server that became a master less than this ago may have been promoted by the newest leader."""
CHAINED_MS: Final = 8000
"""A replica that has followed another replica for this long may be corrected."""
AT_WORK_MS: Final = 1000
"""A leader that is alive sends its next order to a master this soon after it has paused the writers there."""
INFO_MS: Final = 11_000
"""A replica of a healthy master is asked for INFO at least this often."""


def _replica_selected(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.ReplicaSelected
) -> None:
    """Property 16, as far as it can be checked after the turn."""
    master = replayed.master(event)
    text = f"{sentinel.name} selected {event.address}, which is not one of its replicas"
    replica, running = required(master.replicas.get(event.address), 16, text), master.failover
    leads = running is not None and isinstance(running.phase, SelectingReplica)
    require(leads, 13, f"{sentinel.name} selects a replica without being the leader")
    require(not replica.s_down, 16, f"{sentinel.name} selected a replica that is down")
    if running is not None and running.order is not None and running.order.to is not None:
        abstain(16, BY_OPERATOR)
        return  # an operator has named it, and it gets the rest of the data before it is promoted
    observed = sentinel.engine.observations.servers.get((master.name, event.address))
    if observed is not None:
        rescued = running is not None and running.order is not None and running.order.rescue
        require(observed.priority != 0 or rescued, 16, f"{sentinel.name} selected a replica of priority 0")
    if not history.cluster.extras.confirmations(master.name):  # durable mode has no such limit, but property 46
        missed_ms = _missed_ms(history, sentinel, master, event.address)
        limit_ms = min(max(9 * master.settings.down_after_ms, FAR_BEHIND_MS), CUT_OFF_MS) + INFO_MS
        is_forced = running is not None and running.mode is not FailoverMode.AUTOMATIC and master.s_down
        text = f"{sentinel.name} selected a stale replica, which has missed the writes of {missed_ms} ms"
        require_unless(BY_OPERATOR if is_forced else None, missed_ms <= limit_ms, 16, text)
        if running is not None and running.mode is FailoverMode.AUTOMATIC:
            lacks_writes = _lacks_writes(history, sentinel, master, event)
            early_ms = _sooner_than_stock_ms(history, sentinel, master) if lacks_writes else 0
            text = f"{sentinel.name} selected a server that lacks writes, {early_ms} ms sooner than stock would have"
            require(early_ms <= ROUGHLY_MS, 49, text)


def _lacks_writes(history: History, sentinel: SimSentinel, master: Master, event: e.ReplicaSelected) -> bool:
    """Whether a server without a link since its start lacks writes that the master still has. A master that has
    restarted and answered since was compared with it, which property 45 judges."""
    cluster = history.cluster
    old, new, meter = cluster.servers.get(master.address), cluster.servers.get(event.address), cluster.network.meter
    if old is None or new is None or meter is None or new.life == 1 or not new.never_linked:
        return False
    pong_ms = sentinel.pongs.get(master.link())
    has_answered = pong_ms is not None and past_world_ms(sentinel, pong_ms) >= old.started_at_ms
    is_compared = old.up and old.life > 1 and has_answered and master.s_down and not old.frozen
    return bool(meter.only_on(old, new)) and master.role is Role.MASTER and not is_compared


def _sooner_than_stock_ms(history: History, sentinel: SimSentinel, master: Master) -> int:
    """How long until stock could promote any replica, if the master has been silent since its last PONG. It tries when
    the quorum agrees, and pauses if no replica runs by then."""
    cluster, settings, pong_ms = history.cluster, master.settings, sentinel.pongs.get(master.link())
    silent_ms = (
        past_world_ms(sentinel, pong_ms) if pong_ms is not None else watches_since_ms(cluster, sentinel, master.name)
    )
    agreed_ms = past_world_ms(sentinel, master.o_down_since_ms or 0)
    if (master.s_down_since_ms or 0) <= (pong_ms or 0) or not master.o_down:
        return 0
    attempt_ms = max(agreed_ms, silent_ms + settings.down_after_ms)
    replicas = (cluster.servers[one] for one in master.replicas if one in cluster.servers)
    is_late = all(not one.up or one.started_at_ms > attempt_ms + ROUGHLY_MS for one in replicas)
    return attempt_ms + 2 * settings.failover_timeout_ms * is_late - cluster.world.now_ms


def watches_since_ms(cluster: Cluster, sentinel: SimSentinel, name: str) -> int:
    """When a sentinel started, or last got another master."""
    own = (one for one in cluster.event_log if one.who == sentinel.name)
    return max(
        one.at_ms
        for one in own
        if isinstance(one.event, e.MasterMonitored | e.MasterReset | e.MasterSwitched)
        if one.event.subject.master == name
    )


def _missed_ms(history: History, sentinel: SimSentinel, master: Master, address: Address) -> int:
    """For how long the master has served without a replica while this sentinel could count that (docs/data.md). The
    limit protects the master's data, so only writes that the master still has count."""
    cluster, pong_ms = history.cluster, sentinel.pongs.get(master.link())
    old, replica, meter = cluster.servers.get(master.address), cluster.servers.get(address), cluster.network.meter
    if old is None or replica is None or meter is None or pong_ms is None:
        return 0
    if old.life > 1 and not old.data.contains(replica.data):
        return 0
    since_ms = max(watches_since_ms(cluster, sentinel, master.name), replica.current_at_ms)
    until_ms = past_world_ms(sentinel, pong_ms)
    return 1000 * len({one.at_ms // 1000 for one in meter.only_on(old, replica) if since_ms <= one.at_ms <= until_ms})


def _promotion_sent(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.PromotionSent
) -> None:
    """Property 13: one promotion in each attempt, of the selected replica, by a leader."""
    master = replayed.master(event)
    running = master.failover
    fit = running is not None and isinstance(running.phase, SendingPromotion)
    require(fit, 13, f"{sentinel.name} promotes a replica in the wrong phase")
    assert running is not None
    require(running.promoted == event.address, 13, f"{sentinel.name} promotes a replica other than the selected one")
    require(replayed.state.tilt_since_ms is None, 25, f"{sentinel.name} promotes in TILT")
    led = any(leader.run_id == replayed.my_id for leader in history.leaders.get((master.name, running.epoch), []))
    require(led, 13, f"{sentinel.name} promotes without having been elected in epoch {running.epoch}")
    if replayed.my_id not in history.duplicate_ids:
        promoted = history.identities[replayed.my_id].promoted.setdefault((master.name, running.epoch), event.address)
        require(promoted == event.address, 13, f"{sentinel.name} promotes a second replica in one attempt")
    else:
        abstain(13, SHARED_ID)


def _promotion_seen(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.PromotionSeen
) -> None:
    """Property 14: INFO must have shown the promoted replica as a master."""
    replica = replayed.master(event).replicas[event.address]
    require(replica.role is Role.MASTER, 14, f"{sentinel.name} treats {event.address} as promoted before INFO shows it")
    _lost_nothing(history, replayed.master(event), event.address)


def _lost_nothing(history: History, master: Master, promoted: Address) -> None:
    """Property 38: what the old master had written when it handed over, the new one has."""
    running, servers = master.failover, history.cluster.servers
    old, new = servers.get(master.address), servers.get(promoted)
    left = None if old is None else old.left
    if running is None or running.mode is not FailoverMode.COORDINATED:
        return
    if new is not None and left is not None and left.to == promoted and left.life == new.life:
        require(new.has_all(left), 38, f"{promoted} lacks writes of {master.address}, which handed over to it")
    else:
        abstain(38, "the old master has not handed over to this process")


def _promotion_published(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.PromotionPublished
) -> None:
    """Property 15: a promotion is on the disk before it is published."""
    master = replayed.master(event)
    running, known = master.failover, kept_line(sentinel, master.name)
    assert running is not None
    kept = known is not None and known.address == running.promoted and known.config_epoch >= running.epoch
    require(kept, 15, f"{sentinel.name} publishes a promotion that is not on disk")


def _reconf_sent(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.ReconfSent) -> None:
    """Property 14: replicas are reconfigured only after INFO has shown the promoted one as a master."""
    master = replayed.master(event)
    seen = master.failover is not None and isinstance(master.failover.phase, ReconfiguringReplicas | UpdatingConfig)
    require(seen, 14, f"{sentinel.name} reconfigures replicas before INFO shows the promotion")
    assert master.failover is not None
    other = event.address != master.failover.promoted
    require(other, 18, f"{sentinel.name} tells the promoted replica to replicate from itself")


def _aborted(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.FailoverAborted) -> None:
    """Property 17."""
    running = required(replayed.master(event).failover, 17, f"{sentinel.name} aborts a failover that does not exist")
    late = isinstance(running.phase, ReconfiguringReplicas | UpdatingConfig)
    require(not late, 17, f"{sentinel.name} aborts after the promotion")
    history.cluster.coverage[f"abort in {type(running.phase).__name__}"] += 1


def _switched(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.MasterSwitched) -> None:
    """Property 21: a sentinel switches after its own promotion, or because of a peer's higher epoch."""
    master = replayed.master(event)
    if event.follows:
        require(master.role is Role.REPLICA, 21, f"{sentinel.name} leaves a master for another one")
        history.identities[replayed.my_id].sent_configurations.pop(master.name, None)
    elif event.by is None:
        running = master.failover
        done = running is not None and isinstance(running.phase, ReconfiguringReplicas | UpdatingConfig)
        require(done, 21, f"{sentinel.name} switches without a failover of its own")
        own = running is not None and (event.new, event.config_epoch) == (running.promoted, running.epoch)
        require(own, 21, f"{sentinel.name} switches to an address or epoch that it did not promote")
    else:
        require(event.config_epoch > master.config_epoch, 21, f"{sentinel.name} switches to an old configuration")
        _note_settled(history, sentinel, master, event.config_epoch)
    if replayed.state.tilt_since_ms is not None:
        history.cluster.coverage["a switch in TILT"] += 1


def _epoch_adopted(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.ConfigEpochAdopted
) -> None:
    master = replayed.master(event)
    require(event.epoch > master.config_epoch, 20, f"{sentinel.name} adopts a lower configuration epoch")
    _note_settled(history, sentinel, master, event.epoch)


def _note_settled(history: History, sentinel: SimSentinel, master: Master, epoch: int) -> None:
    """A sentinel may take an epoch to settle a conflict. No votes are requested, so there may be a leader, too."""
    heard = sentinel.current_input
    first = heard is None and (master.name, epoch) not in history.configurations  # where the input is not known
    own = isinstance(heard, HelloHeard) and heard.hello.config_epoch < epoch
    if first or own or isinstance(heard, InfoHeard | OpinionHeard):
        history.contested.add((master.name, epoch))


def _corrected(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.ReplicaConverted | e.ReplicaRepointed
) -> None:
    """Property 18."""
    master = replayed.master(event)
    healthy = master.role is Role.MASTER and not master.s_down and not master.o_down
    require(healthy, 18, f"{sentinel.name} reconfigures a replica of a master that is down or is not a master")
    if isinstance(event, e.ReplicaConverted):
        waited_ms = sentinel.clock_ms() - master.replicas[event.address].role_since_ms
        period_ms = replayed.state.timing.publish_period_ms
        known_epoch = _known_epoch(history, replayed, event.address)
        sure = waited_ms > 4 * period_ms or not _is_named(
            history, master, event.address, known_epoch, unsaved=waited_ms <= period_ms
        )
        require(sure, 18, f"{sentinel.name} converts {event.address} after {waited_ms} ms, which was just promoted")
    else:
        _followed_another_for_long(history, sentinel, master, event.address)
    promoted = master.failover is not None and master.failover.promoted == event.address
    require(not promoted, 18, f"{sentinel.name} reconfigures the promoted replica")
    require(replayed.state.tilt_since_ms is None, 25, f"{sentinel.name} reconfigures a replica in TILT")


def _known_epoch(history: History, replayed: ReplayedSentinel, address: Address) -> int:
    """Up to which epoch a sentinel can know who was promoted. A server that was a master all the time goes on with its
    old data when it is chosen again, so only a message can tell."""
    server, seen_ms = history.cluster.servers.get(address), history.cluster.world.now_ms - SEEN_MS
    was_master = server is not None and not any(at_ms >= seen_ms for at_ms, _ in server.history)
    return replayed.state.current_epoch if was_master else MAX_EPOCH


def _is_named(history: History, master: Master, address: Address, known_epoch: int, *, unsaved: bool) -> bool:
    """Whether a sentinel goes by `address` under a newer configuration that can be known, or is promoting that
    server. `unsaved`: also if it has not seen or saved that yet, and so cannot tell anybody."""
    seen_ms = history.cluster.world.now_ms - SEEN_MS
    lately = (one.event for one in history.cluster.event_log if one.at_ms >= seen_ms)
    if not unsaved and any(
        isinstance(one, e.PromotionPublished) and one.subject.master == master.name for one in lately
    ):
        return False  # its hello may still be on its way
    for other in history.cluster.sentinels.values():
        known = other.master(master.name) if other.up else None
        running = None if known is None else known.failover
        if running is not None and running.promoted == address and master.config_epoch < running.epoch <= known_epoch:
            phase = running.phase
            told = isinstance(phase, UpdatingConfig) or (isinstance(phase, ReconfiguringReplicas) and phase.published)
            return unsaved or told
        if known is not None and known.current_address == address:
            heard = unsaved or other.started_at_ms < seen_ms  # else it was off till now
            if heard and master.config_epoch < known.config_epoch <= known_epoch and _was_chosen(history, known):
                return True
    return False


def _was_chosen(history: History, master: Master) -> bool:
    """Whether a configuration comes from a promotion or a settled conflict of this deployment. One that a sentinel has
    from others, or that a stock sentinel has saved without its address, makes no server the master."""
    seen = (one.event for one in history.cluster.event_log if isinstance(one.event, e.PromotionSeen))
    promoted = any((event.address, event.epoch) == (master.current_address, master.config_epoch) for event in seen)
    settled = (master.name, master.config_epoch) in history.contested and not history.cluster.has_stock
    return promoted or settled


def _followed_another_for_long(history: History, sentinel: SimSentinel, master: Master, address: Address) -> None:
    """Property 18: for `failover-timeout` the replica was up, and INFO showed the same wrong master or a handover. If
    it follows another replica, eight seconds are enough, unless the leader of a failover may still come to it."""
    replica, now_ms, patience_ms = master.replicas[address], sentinel.clock_ms(), master.settings.failover_timeout_ms
    text = f"{sentinel.name} reconfigures {address} without an INFO from it"
    shown = required(sentinel.following.get(master.link(address)), 18, text)
    leader = Address(shown.whom[1] or "", shown.whom[2] or 0)
    follows_replica = _was_replica(history, leader) or sentinel.place_of(leader) != leader  # or its name says so
    changed_at_ms = master.changing_since_ms
    settled = changed_at_ms is None or now_ms - changed_at_ms > patience_ms
    if settled and follows_replica and not shown.hands_over:
        patience_ms = min(patience_ms, CHAINED_MS)
    up = replica.s_down_since_ms is None or now_ms - replica.s_down_since_ms > patience_ms
    require(up, 18, f"{sentinel.name} reconfigures {address}, which was recently down")
    waited_ms = now_ms - (min(shown.since_ms, shown.state_since_ms) if shown.hands_over else shown.since_ms)
    require(waited_ms > patience_ms, 18, f"{sentinel.name} reconfigures {address} after {waited_ms} ms")


def _was_replica(history: History, address: Address) -> bool:
    """Whether a server is a replica, or was one when it may last have been asked for INFO."""
    server = history.cluster.servers.get(address)
    if server is None or server.master is not None:
        return server is not None
    return bool(server.history) and history.cluster.world.now_ms - server.history[-1][0] <= INFO_MS


def _order(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, effect: Any) -> None:
    """Properties 13, 14 and 18: the command has a decision as its reason."""
    replayed.explained.given(sentinel.name, effect)


def _unpause(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, effect: fx.UnpauseWriters) -> None:
    """Property 13. A voter may also end the pause of a leader that has died, and never that of one that is at work."""
    if replayed.explained.explains(effect):
        _order(history, sentinel, replayed, effect)
        return
    server = history.cluster.servers[effect.link.address]
    if server.master is not None:
        return  # it has handed over already, and takes no writes
    master = sentinel.engine.state.masters[effect.link.master]
    if master.failover is None and master.voted_for == replayed.my_id:
        abstain(13, "a sentinel ends a pause that may be its own")
        return  # the pause is its own: after RESET there may be a second leader of whom it knows nothing
    log = ((one.at_ms, one.event) for one in reversed(history.cluster.event_log))
    sent_at_ms = next((at for at, it in log if isinstance(it, e.WritersPaused) and it.subject.master == master.name), 0)
    held_ms = history.cluster.world.now_ms - min(sent_at_ms, server.held_at_ms or 0)  # a cut may have delayed the order
    require(held_ms >= AT_WORK_MS, 13, f"{sentinel.name} ends a pause at {effect.link.address} after {held_ms} ms")


def _repoint(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, effect: fx.Repoint) -> None:
    to = Address(effect.host, effect.port)
    require(to != effect.link.address, 14, f"{sentinel.name} tells {to} to replicate from itself")
    may_detach = bool(replayed.state.extras.durable) or (to == UNASSIGNED and _has_provenance(sentinel, effect))
    usable = (effect.port > 0 and effect.host != "") or (is_mark(to) and may_detach)
    require(usable, 14, f"{sentinel.name} points a replica to an unusable address")
    _order(history, sentinel, replayed, effect)


def _has_provenance(sentinel: SimSentinel, effect: fx.Repoint) -> bool:
    """Without durable mode, only a conflict of provenances is a reason to detach a server."""
    return sentinel.engine.observations.servers[effect.link].notes.provenance is not None


RULES: Final[Rules] = {
    e.ReplicaSelected: _replica_selected,
    e.PromotionSent: _promotion_sent,
    e.PromotionSeen: _promotion_seen,
    e.PromotionPublished: _promotion_published,
    e.ReconfSent: _reconf_sent,
    e.FailoverAborted: _aborted,
    e.MasterSwitched: _switched,
    e.ConfigEpochAdopted: _epoch_adopted,
    e.ReplicaConverted: _corrected,
    e.ReplicaRepointed: _corrected,
    fx.Promote: _order,
    fx.HandOver: _order,
    fx.KillClients: _order,
    fx.PauseWriters: _order,
    fx.UnpauseWriters: _unpause,
    fx.Repoint: _repoint,
}
