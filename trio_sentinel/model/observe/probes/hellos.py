"""Hellos: what this sentinel says of itself and of each master, to whom, and when (protocol/monitoring.md 6).

They go to all servers, on which other sentinels read them, and directly to each other sentinel. The hellos of others
are noted in ``on_input.py``.
"""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide.member_expiry import full_size
from trio_sentinel.model.effects import (
    Effect,
    Introduce,
    SayHello,
)
from trio_sentinel.model.inputs import HelloHeard
from trio_sentinel.model.observations import (
    NEVER_MS,
    Opinion,
    PeerObservation,
    ServerObservation,
)
from trio_sentinel.model.observe import links, pace
from trio_sentinel.model.observe.probes import ping
from trio_sentinel.model.peers import hints, trust
from trio_sentinel.model.servers.overrides import vacant_places
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    FailoverMode,
    Master,
    ReconfiguringReplicas,
    UpdatingConfig,
)
from trio_sentinel.model.values import (
    Address,
    Hello,
    Millis,
    Proof,
)

RETRY_MS = 1000
"""A hello that was refused, or could not be made yet, is retried after this long."""
GATHERED_MS = 4000
"""Hellos on a server may wait this long to be read together (``runtime/links/hello_batcher.py``)."""
REMINDER_PERIODS = 5
"""With many masters, another sentinel is directly reminded of a healthy master only once in this many periods, unless
something has changed. The other one hears the same on the servers all the time."""
AFTER_VOTE_MS = 3000
"""A healthy master is sent no hello for this long after a vote for another sentinel: it may be handing over, with
writes paused, and a PUBLISH that blocks would delay our PINGs (rule R3)."""
FREE_MS = 4000
"""How long a new connection to a replica whose last hello was never answered is reserved for commands, while its master
is down: long enough for the next attempt of a leader."""
CALL_GAP_MS = 1000
"""A sentinel that is not a peer yet is called at most this often."""
SUCCESSOR_GAP_MS = 3000
"""The same for whoever has taken a peer's address. It may never have the secret."""
CONFIRMATION_GAP_MS = 250
"""Unconfirmed hellos make this sentinel ask a server at most this often."""
MAX_CALLED = 4096
"""At most this many calls are remembered."""


def hello_about(s: Situation, master: Master) -> Hello:
    """What this sentinel announces about itself and `master`; an empty host stands for the link's own address
    (protocol/monitoring.md 6.1). While the address of `master` is not resolved, ``master_host`` is empty and no hello
    is sent: stock takes an empty one for a switch (defect Q5)."""
    hello = s.hellos.get(master.name)
    if hello is None:
        hello = s.hellos[master.name] = _new_hello(s, master)
    return hello


def _new_hello(s: Situation, master: Master) -> Hello:
    state = s.state
    address = master.current_address
    return Hello(
        host=state.settings.announced_ip or "",
        port=state.settings.announce_port or state.own_port,
        run_id=state.my_id,
        current_epoch=state.current_epoch,
        master=master.name,
        master_host=state.announced_host(address.host),
        master_port=address.port,
        config_epoch=master.config_epoch,
    )


def say(
    s: Situation,
    master: Master,
    observed: ServerObservation | PeerObservation,
    told: ServerObservation | Opinion,
    effects: list[Effect],
) -> Millis:
    """A hello over the link of `observed`, noted in `told`; when the next one is due."""
    hello = hello_about(s, master)
    if not hello.master_host:
        told.greeting.put_off(s.now_ms)
        return s.now_ms + RETRY_MS
    observed.send(told.greeting, s.now_ms)
    if told.said is None or told.said.hello is not hello:
        if isinstance(told, Opinion) and not _says_the_same(told.said, hello):
            told.news_at_ms = s.now_ms
        told.said = SayHello(observed.link, hello)
    effects.append(told.said)
    if s.state.standing and isinstance(observed, ServerObservation) and observed.is_configured_master:
        effects += _to_replacements(s, master, hello)
    return _next_ms(s, told, s.now_ms)


def say_to_peer(
    s: Situation, master: Master, observed: PeerObservation, opinion: Opinion, effects: list[Effect]
) -> Millis:
    """Say hello to another sentinel if that is due; returns when to look again."""
    if opinion.greeting.in_flight or s.state.disk_failing:
        return NEVER_MS
    due_ms = due_ms_of(s, opinion)
    if s.now_ms < due_ms:
        return due_ms
    return say(s, master, observed, opinion, effects)


def due_ms_of(s: Situation, told: ServerObservation | Opinion) -> Millis:
    """When the next hello is due."""
    accepted_at_ms, sent_at_ms = told.greeting.taken_at_ms, told.greeting.sent_at_ms
    if sent_at_ms is None:
        return s.now_ms
    if accepted_at_ms is None or accepted_at_ms < sent_at_ms:
        return sent_at_ms + RETRY_MS  # refused
    return _next_ms(s, told, sent_at_ms)


def _next_ms(s: Situation, told: ServerObservation | Opinion, sent_at_ms: Millis) -> Millis:
    """When the next hello follows one that is accepted."""
    period_ms, extra_ms = s.state.timing.publish_period_ms, 0
    if isinstance(told, Opinion) and s.pace.sparing and _knows(s, told):
        period_ms *= REMINDER_PERIODS
    elif s.is_overloaded:
        extra_ms = period_ms
    return pace.aligned(s, told.number, sent_at_ms + period_ms + extra_ms, period_ms)


def _knows(s: Situation, opinion: Opinion) -> bool:
    """Whether a peer knows all that matters about a healthy master: then a reminder from time to time is enough.
    A change is sent three times, or twice while time is short, because the peer may have to resolve a name first."""
    master = s.state.masters[opinion.master]
    if pace.is_urgent(master) or s.now_ms - opinion.news_at_ms < 2 * s.state.timing.publish_period_ms:
        return False
    return _says_the_same(opinion.said, hello_about(s, master))


def _says_the_same(said: SayHello | None, hello: Hello) -> bool:
    """Whether the last hello had the same news. That the current epoch has risen is heard everywhere."""
    if said is None:
        return False
    old = said.hello
    return old is hello or (old.host, old.port, old.config_epoch) == (hello.host, hello.port, hello.config_epoch)


def knows_master(s: Situation, opinion: Opinion) -> bool:
    """Whether a peer has taken a hello that names the present master."""
    told = _says_the_same(opinion.said, hello_about(s, s.state.masters[opinion.master]))
    return told and (opinion.greeting.taken_at_ms or -1) >= opinion.news_at_ms


def server_due_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    """When a hello to a server is due; never while one is unanswered or writes are paused there
    (protocol/monitoring.md 4, rule R3)."""
    if observed.greeting.in_flight or s.state.disk_failing or observed.handing_over:
        return NEVER_MS
    if observed.foreign_reason or not (
        observed.identified or _is_first(s, observed)
    ):  # sentinels of others may read it
        return NEVER_MS
    due_ms = due_ms_of(s, observed)
    if not observed.is_configured_master:
        return max(due_ms, _free_until_ms(master, observed))
    running = master.failover
    if running is not None and running.mode is FailoverMode.COORDINATED:
        # Writes are paused there, and a PUBLISH would block the CLIENT UNPAUSE that is sent after it.
        published = isinstance(running.phase, UpdatingConfig) or running.phase == ReconfiguringReplicas(
            running.promoted or master.address, published=True
        )
        return due_ms if published else NEVER_MS
    if master.voted_for not in (None, s.state.my_id) and not master.s_down and master.attempt_at_ms is not None:
        # This sentinel voted for a leader although the master is up: it is about to hand over.
        return max(due_ms, master.attempt_at_ms + AFTER_VOTE_MS)
    return due_ms


def is_left_paused(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether the master has held its writers back since this sentinel voted for a leader that was to move it and has
    died. A master on Redis 6.2 that has handed over before would never end the pause by itself. While a master is down,
    there may be a newer leader at work."""
    greeting, voted_at_ms = observed.greeting, master.attempt_at_ms
    if master.s_down:
        return False
    if (
        greeting.held_since_ms is None
        or voted_at_ms is None
        or not observed.is_configured_master
        or observed.handing_over
    ):
        return False
    return (greeting.taken_at_ms or 0) < voted_at_ms <= s.now_ms - AFTER_VOTE_MS


def _is_first(s: Situation, observed: ServerObservation) -> bool:
    """Whether this is the master, and no server was known before it. Then any server there is trusted."""
    known = s.observations.masters[observed.master].lineage.histories or s.state.masters[observed.master].peers
    return observed.is_configured_master and not known


def _free_until_ms(master: Master, observed: ServerObservation) -> Millis:
    """Until when a new connection to a replica is kept free of hellos, because the last one was never answered. Where
    writes are paused, a command to become the master would wait behind the next one."""
    sent_at_ms, taken_at_ms = observed.greeting.sent_at_ms, observed.greeting.taken_at_ms
    opened_at_ms = observed.command.opened_at_ms
    if not master.s_down or sent_at_ms is None or opened_at_ms is None or sent_at_ms >= opened_at_ms:
        return 0
    return 0 if taken_at_ms is not None and taken_at_ms >= sent_at_ms else opened_at_ms + FREE_MS


def covers_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    """For how long no PING is needed because a hello is due now; 0 if one is still needed.

    With many masters, the reply to a hello shows as well as a PONG that a healthy server answers, unless the last hello
    was refused. A replica needs no PING between two hellos. Each INFO still comes with a PING, because a
    server that cannot save refuses PINGs and takes hellos. Where ``down-after-milliseconds`` is short, there are always
    PINGs: a hello may have to wait for the disk."""
    timing = s.state.timing
    if not s.pace.sparing or observed.ping_since_ms is not None:
        return 0
    if master.settings.down_after_ms < 2 * timing.publish_period_ms:
        return 0
    if pace.is_urgent(master) or master.rebooting_since_ms is not None:
        return 0
    accepted_at_ms, sent_at_ms = observed.greeting.taken_at_ms, observed.greeting.sent_at_ms
    if accepted_at_ms is None or sent_at_ms is None or accepted_at_ms < sent_at_ms:
        return 0
    if not hello_about(s, master).master_host:
        return 0
    return min(s.pace.ping_ms, timing.ping_period_ms) if observed.is_configured_master else timing.publish_period_ms


def tells_nothing_new(s: Situation, name: str) -> bool:
    """Whether the hellos on the servers of a master can wait: each sentinel that says them there says the same to us,
    and immediately when it changes. Otherwise a new master might be known only from them."""
    period_ms, timer = s.state.timing.publish_period_ms, s.observations.masters.get(name)
    if timer is None or 2 * period_ms < GATHERED_MS:
        return False
    for opinion in timer.opinions.values():
        if opinion.hello_at_ms - opinion.told_us_at_ms > 2 * REMINDER_PERIODS * period_ms:
            return False
    return True


def introductions(s: Situation, heard: HelloHeard) -> Iterator[Effect]:
    """Say hello to a sentinel that signed one on a server, and is no peer yet. A signed hello may be a recording, so
    the two become peers only by what each says to the other."""
    hello, called = heard.hello, s.observations.called
    master = s.state.masters.get(hello.master)
    if heard.proof is not Proof.SIGNED or master is None or hello.run_id in (s.state.my_id, *master.peers):
        return
    address = Address(hello.host, hello.port)
    if trust.may_join(s.state, hello.run_id, address, heard.proof) or s.state.disk_failing:
        return
    peer = s.observations.peers.get(hello.run_id)  # of another master
    linked = peer is not None and peer.proven and peer.command.open
    call, mine = (hello.run_id, master.name if linked else address), hello_about(s, master)
    if s.now_ms - called.get(call, -CALL_GAP_MS) < CALL_GAP_MS or not mine.master_host:
        return
    if len(called) >= MAX_CALLED:
        called.clear()
    called[call] = s.now_ms
    if peer is not None and linked:
        peer.send(None, s.now_ms)
        yield SayHello(peer.link, mine)
    else:
        yield Introduce(hello.run_id, address, mine)


def to_successor(s: Situation, peer: PeerObservation) -> Iterator[Effect]:
    """Say hello to whoever answers at a peer's address, and is not that peer. A sentinel that has lost its state has a
    new ID, and listens only on the master in its file. While that is down, nothing else would bring it back."""
    if trust.may_answer(s.state, peer.run_id, peer.address, proven=peer.proven) or s.state.disk_failing:
        return
    call = (peer.run_id, peer.address)
    if s.now_ms - s.observations.called.get(call, -SUCCESSOR_GAP_MS) < SUCCESSOR_GAP_MS:
        return
    for master in (s.state.masters[name] for name in peer.known_to):
        if master.peers[peer.run_id].s_down and (mine := hello_about(s, master)).master_host:
            s.observations.called[call] = s.now_ms
            yield Introduce(None, peer.address, mine)


def _to_replacements(s: Situation, master: Master, hello: Hello) -> Iterator[Effect]:
    """The same for the addresses of forgotten sentinels, to which there is no link, while they are still missed."""
    if not s.state.peer_rules.proves or s.state.disk_failing or master.voters >= full_size(master):
        return
    for address, what in vacant_places(s.state, master).items():
        call = (what.sentinel or s.state.my_id, address)
        if s.now_ms - s.observations.called.get(call, -SUCCESSOR_GAP_MS) >= SUCCESSOR_GAP_MS:
            s.observations.called[call] = s.now_ms
            yield Introduce(None, address, hello)


def ask_for_confirmation(s: Situation, heard: HelloHeard) -> None:
    """Keep a newer configuration that the servers have not confirmed, and ask them now (``peers/hints.py``)."""
    master = s.state.masters.get(heard.hello.master)
    if master is None or heard.hello.config_epoch <= master.config_epoch:
        return
    if hints.confirmed_address(s, master, heard) is not None:
        return
    timer = s.observations.masters[master.name]
    timer.hint, timer.hint_at_ms = heard, s.now_ms
    for observed in timer.servers.values():
        if (
            s.now_ms - (observed.polling.sent_at_ms or s.now_ms) >= CONFIRMATION_GAP_MS
            and not observed.polling.in_flight
        ):
            observed.polling.make_due()
            observed.ping_only_until_ms = 0
            s.due_sooner.append(observed)


def take_confirmed(s: Situation, master: Master) -> HelloHeard | None:
    """That hello, if an INFO has confirmed it before the next one is due."""
    timer = s.observations.masters[master.name]
    if (hint := timer.hint) is None:
        return None
    is_recent = s.now_ms - timer.hint_at_ms <= s.state.timing.publish_period_ms
    if is_recent and hints.confirmed_address(s, master, hint) is None:
        return None
    timer.hint = None
    return hint if is_recent else None


def make_hellos_due(s: Situation, name: str) -> None:
    """Make the next hello about a master due immediately everywhere (protocol/monitoring.md 6.3)."""
    timer = s.observations.masters[name]
    for observed in timer.servers.values():
        observed.greeting.begin_anew()
    for opinion in timer.opinions.values():
        opinion.greeting.begin_anew()


# ---------------------------------------------------------------- the answer


def answered(s: Situation, heard: i.HelloAccepted) -> tuple[str, ...] | None:
    """A hello of ours was accepted or refused."""
    observed = s.observations.of(heard.link)
    if observed is None:
        return None
    links.note_reply(s, observed)
    told: ServerObservation | Opinion | None
    if isinstance(observed, ServerObservation):
        told, concerned = observed, _hello_taken_by_server(s, observed, ok=heard.ok) if observed.hello_is_ping else None
        if heard.ok and observed.denied:
            links.allow(observed, "publish")
    else:
        told, concerned = s.observations.opinions.get((heard.master, observed.run_id)), None
    if told is None:
        return None
    told.greeting.answered(s.now_ms, ok=heard.ok)
    due_ms = due_ms_of(s, told)
    told.ping_only_until_ms = min(told.ping_only_until_ms, due_ms)
    if due_ms < told.queued_ms:
        s.due_sooner.append(told)
    return concerned


def _hello_taken_by_server(s: Situation, observed: ServerObservation, *, ok: bool) -> tuple[str, ...] | None:
    """A hello was answered that took the place of a PING."""
    observed.hello_is_ping = False
    if ok:
        return ping.note_answer(s, observed, well=True)
    observed.last_ping_at_ms = None  # this says little about the server: a PING is due now
    observed.last_pong_at_ms = min(observed.last_pong_at_ms, s.now_ms - s.state.timing.ping_period_ms)
    s.due_sooner.append(observed)
    return None
