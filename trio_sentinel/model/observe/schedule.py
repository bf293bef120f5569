"""What is due when: PING, INFO, questions, hellos and connections; and when to look again.

Rules of this file:

1. No loop visits everything. Each link, each opinion and each master is a *timer* of its own that names the next moment
   at which something is due there. It names another one when it is looked at, and when what was heard or decided made
   something due sooner. An answered probe costs nothing here: its timer finds nothing to do.
2. Probes are aligned. Those of a link that answers are sent at moments that are whole periods apart, counted from
   ``Pace.phase_ms``, so PING, PUBLISH and INFO to one server leave in one write, and many links share one wake-up. To
   be aligned a probe is sent earlier than it is due, never later. Deadlines that decide something are not aligned.
3. The state is never written here. What was sent and when, and that an old opinion no longer counts, are observations.

What is due at a link is decided in ``links.py`` and ``probes/``, and how often in ``pace.py``.
"""

from __future__ import annotations

from collections.abc import Iterable

from trio_sentinel.model.decide import durable, election, failover, liveness, member_expiry, switchover
from trio_sentinel.model.effects import (
    Effect,
    UnpauseWriters,
)
from trio_sentinel.model.observations import (
    NEVER_MS,
    MasterObservation,
    Opinion,
    PeerObservation,
    ServerObservation,
    Timer,
)
from trio_sentinel.model.observe import links, pace
from trio_sentinel.model.observe.probes import (
    evidence,
    fence,
    hellos,
    hosts,
    info,
    markers,
    members,
    new_connections,
    overrides,
    ping,
    questions,
    relays,
    stranded_clients,
)
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Master,
)
from trio_sentinel.model.values import (
    Channel,
    LinkId,
    Millis,
    PeerLink,
)

_LINKS = (ServerObservation, PeerObservation)  # made once: "|" would make a new object for each probe


# ---------------------------------------------------------------- timers


def do_what_is_due(s: Situation, timer: Timer, effects: list[Effect]) -> Millis:
    """Do everything that is due at `timer` now; returns when to look again if nothing is heard or decided before."""
    if isinstance(timer, _LINKS):
        if timer.ping_only_until_ms > s.now_ms and timer.ping_since_ms is None:
            look_ms = _only_ping(s, timer, effects)
        elif isinstance(timer, ServerObservation):
            look_ms = _run_server_timer(s, timer, effects)
        else:
            look_ms = _run_peer_timer(s, timer, effects)
        return look_ms if s.state.extras.detect.host_after is None else min(look_ms, hosts.probe(s, timer, effects))
    if isinstance(timer, Opinion):
        return _run_opinion_timer(s, timer, effects)
    assert isinstance(timer, MasterObservation)
    return _run_master_timer(s, timer)


def masters_to_check(s: Situation, timer: Timer) -> tuple[str, ...]:
    """The masters at which the rules must look now because of `timer`."""
    if s.now_ms < timer.rules_due_ms:
        return ()
    if isinstance(timer, (ServerObservation, MasterObservation)):
        return (timer.master,)
    if isinstance(timer, PeerObservation):
        return tuple(name for name in timer.known_to if _peer_down_for_master_ms(s, timer, name) <= s.now_ms)
    return ()


def is_idle(timer: Timer) -> bool:
    """Whether a look before ``idle_until_ms`` would find nothing, because the last PING was answered since it was
    planned."""
    return isinstance(timer, _LINKS) and timer.ping_since_ms is None and timer.command.open


def judged_links(s: Situation, timers: Iterable[Timer], now_ms: Millis) -> list[LinkId]:
    """The links that must be read before these timers judge their silence."""
    found: dict[LinkId, None] = {}
    quiet_since_ms = now_ms - 3 * s.state.timing.publish_period_ms  # now the pub/sub connection is closed
    for timer in timers:
        if timer.gone:
            continue
        if isinstance(timer, _LINKS):
            heard_at_ms = timer.pubsub.heard_at_ms if isinstance(timer, ServerObservation) else None
            if timer.ping_since_ms is not None or (heard_at_ms is not None and heard_at_ms < quiet_since_ms):
                found[timer.link] = None
        elif isinstance(timer, Opinion):
            if timer.asking.in_flight:
                found[PeerLink(timer.run_id)] = None
        elif isinstance(timer, MasterObservation) and timer.rules_due_ms <= now_ms:
            concerned = (one.link for one in timers_of(s, s.state.masters[timer.master]) if isinstance(one, _LINKS))
            found.update(dict.fromkeys(concerned))
    for observed in s.connect_queue.under_way:
        found[observed.link] = None
    return list(found)


def begin_turns(s: Situation) -> list[Timer]:
    """Begin the next turns; returns the links that may be connected or asked from now on
    (``connect_queue.py``)."""
    if not s.connect_queue.is_due(s.now_ms):
        return []
    if s.time_passed:  # what has come from them was read before
        s.connect_queue.end_old(s.judged_ms)
    begun = s.connect_queue.take(s.now_ms)
    for observed in begun:
        observed.ping_only_until_ms = 0
        if not observed.had_turn:
            observed.had_turn = True
            observed.last_ok_at_ms = observed.last_pong_at_ms = observed.ping_since_ms = s.now_ms
    return list(begun)


def timers_of(s: Situation, master: Master) -> list[Timer]:
    """Everything that may have become due when something about `master` was decided."""
    observations, name = s.observations, master.name
    timers: list[Timer] = [s.server(master)]
    timers += [observations.servers[name, address] for address in master.replicas]
    for run_id in master.peers:
        timers += (observations.peers[run_id], observations.opinions[name, run_id])
    return timers


def _run_master_timer(s: Situation, timer: MasterObservation) -> Millis:
    master = s.state.masters[timer.master]
    timer.rules_due_ms = NEVER_MS
    if s.state.tilt_since_ms is None:
        for due in (liveness.due, election.due, durable.due, failover.due, member_expiry.due, switchover.due):
            for due_ms in due(s, master):  # most have none
                timer.rules_due_ms = min(timer.rules_due_ms, due_ms)
    return timer.rules_due_ms


def _only_ping(s: Situation, observed: ServerObservation | PeerObservation, effects: list[Effect]) -> Millis:
    """The PING of a link that answers, while nothing else is due there."""
    look_ms, ping_only_until_ms = ping.send(s, observed, observed.down_after_ms, effects), observed.ping_only_until_ms
    rules_due_ms = observed.rules_due_ms = liveness.silent_due_ms(observed, observed.down_after_ms)
    observed.idle_until_ms = min(observed.next_ping_ms, ping_only_until_ms)
    return min(look_ms, ping_only_until_ms, rules_due_ms)


# ---------------------------------------------------------------- servers


def _run_server_timer(s: Situation, observed: ServerObservation, effects: list[Effect]) -> Millis:
    master = s.state.masters[observed.master]
    down_after_ms = observed.down_after_ms = master.settings.down_after_ms
    look_ms = idle_until_ms = NEVER_MS
    in_tilt = s.state.tilt_since_ms is not None
    if not in_tilt:
        if observed.ping_since_ms is not None:
            look_ms = links.close_silent_command(s, observed, down_after_ms, effects)
            look_ms = min(look_ms, links.close_blocked_command(s, master, observed, effects))
        if observed.has_new_info:
            new_connections.reconnect(s, master, observed, effects)
        idle_until_ms = links.close_silent_pubsub(s, observed, effects)
    waits = bool(s.connect_queue.masters) and _waits_for_others(s, master, observed)
    if not (observed.command.open and observed.pubsub.open) and not waits:
        idle_until_ms = min(idle_until_ms, links.dial(s, observed, observed.command, Channel.COMMAND, effects))
        untried = observed.had_turn and observed.pubsub.wanted_at_ms is None and not s.connect_queue.masters
        if observed.command.open or untried:  # a dead server is tried over one connection
            idle_until_ms = min(idle_until_ms, links.dial(s, observed, observed.pubsub, Channel.PUBSUB, effects))
    if waits and observed.command.open:
        look_ms = min(look_ms, ping.send(s, observed, down_after_ms, effects))
    elif observed.command.open and observed.pending < links.PENDING_LIMIT:
        is_durable = s.confirmations(master) > 0
        if observed.has_new_info:
            observed.has_new_info = False
            evidence.ask(s, master, observed, effects)
            fence.ask_provenance(s, master, observed, effects)
            if observed.replaced is not None:
                stranded_clients.disconnect(s, master, observed, effects)
            if is_durable:
                fence.drop_writers(s, master, observed, effects)
        poll_ms = info.poll(s, master, observed, effects)
        if is_durable:
            fence.keep_closed(s, master, observed, effects)
            poll_ms = min(poll_ms, markers.read(s, master, observed, effects), relays.probe(s, observed, effects))
        if is_durable or s.state.extras.lifts_fence(master.name):
            poll_ms = min(poll_ms, fence.ask(s, observed, effects))
        if observed.file_start is not None or observed.polling.sent_at_ms == s.now_ms:
            fence.ask_title(s, observed, effects)
        hello_ms = hellos.server_due_ms(s, master, observed)
        covered_ms = hellos.covers_ms(s, master, observed) if hello_ms <= s.now_ms else 0
        with_info = observed.polling.sent_at_ms == s.now_ms and _was_long_ago(s, observed.last_ping_at_ms)
        if covered_ms:
            observed.hello_is_ping = not with_info
        look_ms = min(look_ms, ping.send(s, observed, down_after_ms, effects, covered_ms, with_info=with_info))
        if hello_ms <= s.now_ms:
            if hellos.is_left_paused(s, master, observed):
                effects.append(UnpauseWriters(observed.link, abort_handover=False))
            hello_ms = hellos.say(s, master, observed, observed, effects)
            if is_durable and observed.greeting.in_flight:
                markers.write(s, master, observed, effects)
        idle_until_ms = min(idle_until_ms, poll_ms, hello_ms)
    observed.rules_due_ms = _server_rules_due_ms(s, master, observed)
    well = observed.command.open and observed.pending < links.PENDING_LIMIT and not in_tilt
    observed.ping_only_until_ms = idle_until_ms if well else 0
    observed.idle_until_ms = min(idle_until_ms, observed.next_ping_ms)
    return min(look_ms, idle_until_ms, observed.rules_due_ms)


def _waits_for_others(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a master that answers gets only PINGs, because other masters still await their first connection."""
    if not observed.command.open or observed.polling.sent_at_ms is not None:
        return False
    if pace.is_urgent(master):
        return False
    s.connect_queue.questions[observed] = None
    return True


def _was_long_ago(s: Situation, pinged_at_ms: Millis | None) -> bool:
    return pinged_at_ms is None or s.now_ms - pinged_at_ms >= s.state.timing.ping_period_ms


def _server_rules_due_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    """When a server that is up goes down if nothing is heard."""
    if observed.ping_since_ms is None and observed.command.open:
        return NEVER_MS
    server = master if observed.is_configured_master else master.replicas[observed.address]
    if server.s_down or s.state.tilt_since_ms is not None:
        return NEVER_MS
    return liveness.silent_due_ms(observed, master.settings.down_after_ms)


# ---------------------------------------------------------------- peers


def _run_peer_timer(s: Situation, observed: PeerObservation, effects: list[Effect]) -> Millis:
    """The link to another sentinel. Hellos and questions about each master belong to the timer of its Opinion."""
    in_tilt = s.state.tilt_since_ms is not None
    look_ms = NEVER_MS if in_tilt else links.close_silent_command(s, observed, observed.down_after_ms, effects)
    dial_ms = links.dial(s, observed, observed.command, Channel.COMMAND, effects)
    tell_ms = overrides.tell(s, observed, effects)
    if observed.command.open and (observed.ping_since_ms is None or observed.pending < links.pending_limit(observed)):
        look_ms = min(look_ms, ping.send(s, observed, observed.down_after_ms, effects))
    observed.rules_due_ms = NEVER_MS if in_tilt else _peer_down_due_ms(s, observed)
    observed.ping_only_until_ms = tell_ms if observed.command.open and not in_tilt else 0
    observed.idle_until_ms = min(dial_ms, tell_ms, observed.next_ping_ms)
    return min(look_ms, dial_ms, tell_ms, observed.rules_due_ms)


def _peer_down_due_ms(s: Situation, observed: PeerObservation) -> Millis:
    """When a peer that is up goes down for one of its masters. All of them are asked only when that is near."""
    first_ms = liveness.silent_due_ms(observed, observed.down_after_ms)
    if s.now_ms < first_ms:
        return first_ms
    return min((_peer_down_for_master_ms(s, observed, name) for name in observed.known_to), default=NEVER_MS)


def _peer_down_for_master_ms(s: Situation, observed: PeerObservation, name: str) -> Millis:
    master = s.state.masters[name]
    if master.peers[observed.run_id].s_down:
        return NEVER_MS
    return liveness.silent_due_ms(observed, master.settings.down_after_ms)


def _run_opinion_timer(s: Situation, opinion: Opinion, effects: list[Effect]) -> Millis:
    """Hellos to one peer, and questions, about one master."""
    master, observed = s.state.masters[opinion.master], s.observations.peers[opinion.run_id]
    if not observed.command.open:
        return NEVER_MS
    if not s.fresh(opinion):
        opinion.master_down = False
        opinion.voted_for = None
    return min(
        hellos.say_to_peer(s, master, observed, opinion, effects),
        members.tell(s, master, observed, opinion, effects) if s.confirmations(master) else NEVER_MS,
        questions.ask(s, master, observed, opinion, effects),
    )


def wake(timers: Iterable[Timer], due: dict[Timer, None]) -> None:
    """Add timers to those that are checked in this step, for everything and not only for their next PING."""
    for timer in timers:
        timer.ping_only_until_ms = 0
        due[timer] = None
