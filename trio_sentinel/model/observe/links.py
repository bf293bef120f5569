"""Links to servers and peers: when to connect and disconnect, and how to handle a new connection, a lost one, and
failed authentication. Periodic probes are in ``probes/``, and commands in ``react.py``."""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import liveness
from trio_sentinel.model.effects import (
    CloseLink,
    Effect,
    OpenLink,
    ResolveName,
)
from trio_sentinel.model.observations import (
    NEVER_MS,
    OF_TLS,
    ChannelObservation,
    LinkObservation,
    Opinion,
    PeerObservation,
    Probe,
    ServerObservation,
    Timer,
    is_about,
    is_about_promotion,
    is_login_error,
    is_turned_away,
)
from trio_sentinel.model.observe import names, pace, refused_connections
from trio_sentinel.model.servers import crash, host_silence
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.situation import NO_MASTERS, Situation
from trio_sentinel.model.state import (
    Master,
)
from trio_sentinel.model.values import (
    Channel,
    LinkId,
    Millis,
    is_ip,
)

PUBSUB_SILENT = "no Pub/Sub messages received"
"""The reason for closing a Pub/Sub connection that has stopped delivering hellos."""
MIN_REDIAL_MS = 100
"""A lost connection is retried after this long, then ever more slowly up to the PING period, so that a server
that restarts is seen as back before it is marked as down."""
MASTER_REDIAL_MS = 20
"""The same for a master, where few are watched: if it restarts with older data, its replicas may copy that within a
second."""
REDIAL_GRID_MS = 50
"""Lost connections are retried at multiples of this."""
PENDING_LIMIT = 100
"""No more probes are sent over a link with this many unanswered commands, for each master that shares it
(protocol/monitoring.md 2.5)."""
MAX_DENIED = 16
"""At most this many different errors of one link are remembered: the other side chooses their texts."""


# ---------------------------------------------------------------- opening


def _redial_due_ms(s: Situation, observed: LinkObservation, connection: ChannelObservation) -> Millis:
    """When a connection that is not open is retried: immediately the first time, then at growing intervals,
    rounded up so that many lost connections are tried at the same moment. Where time is short, a server that has been
    gone for a long time is tried half as often; one that was lost just now may be the only one to promote."""
    if connection.wanted_at_ms is None:
        return s.now_ms
    gone_ms = 0 if connection.lost_at_ms is None else connection.wanted_at_ms - connection.lost_at_ms
    period_ms = s.state.timing.ping_period_ms
    length_ms = max(min(gone_ms // 5, period_ms), MIN_REDIAL_MS)
    if (
        gone_ms < 5 * MIN_REDIAL_MS
        and isinstance(observed, ServerObservation)
        and observed.is_configured_master
        and not s.pace.sparing
    ):
        return connection.wanted_at_ms + max(gone_ms // 5, MASTER_REDIAL_MS)
    if s.is_overloaded and s.pace.sparing and gone_ms > observed.down_after_ms:
        length_ms = 2 * period_ms
    return -(-(connection.wanted_at_ms + length_ms) // REDIAL_GRID_MS) * REDIAL_GRID_MS


def dial(
    s: Situation,
    observed: ServerObservation | PeerObservation,
    connection: ChannelObservation,
    channel: Channel,
    effects: list[Effect],
) -> Millis:
    """Open a connection if it is not open and it is time to try again; returns when to look again.

    An attempt may hang, because no refusal arrives where packets are dropped. So after an attempt this is no later than
    the first moment at which ``close_silent_command`` or ``close_silent_pubsub`` may give it up.
    """
    is_named = channel is Channel.COMMAND and not connection.open and not is_ip(observed.address.host)
    if connection.open or connection.opening:
        return _resolve(s, observed, effects) if is_named else NEVER_MS
    if observed.address.port == 0:
        observed.had_turn = True  # it is unreachable
        return NEVER_MS
    if not observed.had_turn:
        s.connect_queue.wait(observed)
        return NEVER_MS
    due_ms = _redial_due_ms(s, observed, connection)
    if channel is Channel.COMMAND and isinstance(observed, ServerObservation):
        due_ms = crash.attempt_due_ms(s, observed, due_ms)
    if s.now_ms < due_ms:
        return due_ms
    connection.opening = True
    connection.wanted_at_ms = s.now_ms
    look_ms = _resolve(s, observed, effects, now=True) if is_named else NEVER_MS
    effects.append(OpenLink(observed.link, observed.address, channel))
    return min(look_ms, s.now_ms + s.state.timing.min_link_reconnect_period_ms + 1)


def _resolve(
    s: Situation, observed: ServerObservation | PeerObservation, effects: list[Effect], *, now: bool = False
) -> Millis:
    """Look up the host name for an attempt, and again while that hangs: a pod returns under a new address, and the old
    one never answers. Returns when to do so next."""
    connection, period_ms = observed.command, s.state.timing.ping_period_ms
    if now or s.now_ms >= connection.resolved_at_ms + period_ms:
        connection.resolved_at_ms = s.now_ms
        effects.append(ResolveName(observed.address.host))
    return connection.resolved_at_ms + period_ms


def opened(s: Situation, heard: i.LinkOpened) -> tuple[str, ...] | None:
    """A connection is open. Another process may be there, so nothing that was seen over the last one counts."""
    observed = s.observations.of(heard.link)
    if observed is None:
        return None
    s.due_sooner.append(observed)
    s.connect_queue.end(observed)
    if heard.channel is Channel.PUBSUB:
        assert isinstance(observed, ServerObservation)
        connection = observed.pubsub
        connection.heard_at_ms = s.now_ms
        if observed.command.open and observed.identified:
            observed.has_exited = False  # the process has kept its other connection
        refused_connections.note_accepted(s, observed)
    else:
        connection = observed.command
        observed.end_conversation()
        if not host_silence.is_silent(s, observed):  # that verdict stands until a PONG
            observed.host_silence = None
        if isinstance(observed, ServerObservation):
            observed.denied = tuple([error for error in observed.denied if is_login_error(error)])
            observed.writers_paused = observed.paused_at_offset = None
            observed.identified, observed.answered_before_ms = False, observed.last_ok_at_ms
            observed.durability.begin_connection()
            observed.login_tried_at_ms, observed.next_login = s.now_ms, ""
            observed.permissions_checked_at_ms = None
            names.begin_trial(s, observed)
            refused_connections.note_accepted(s, observed)
        else:
            observed.proven = heard.proven
            if heard.proven:
                observed.denied = ()
            forget_questions(s, observed)  # questions sent over the old connection are not answered over this one
            s.due_sooner += _opinions_of(s, observed)
        observed.local_host = heard.local_host
        observed.last_ping_at_ms = None
        observed.last_pong_at_ms = min(observed.last_pong_at_ms, s.now_ms - s.state.timing.ping_period_ms)
    connection.opening, connection.open, connection.opened_at_ms = False, True, s.now_ms
    if isinstance(observed, ServerObservation) and not observed.is_configured_master:
        master = s.state.masters[observed.master]
        return (master.name,) if pace.is_urgent(master) else NO_MASTERS  # there may be a thousand replicas
    return observed.masters


def follow_name(s: Situation, host: str) -> Iterator[Effect]:
    """`host` resolves to another address now. All connections made by this name, also the newest, are closed and opened
    again: another server may be at the old address by now, and would be taken for this one as long as it answers.

    The name is not resolved again only to find such changes: a name with several addresses has another one in each
    answer."""
    known: list[ServerObservation | PeerObservation] = [
        *s.observations.servers.values(),
        *s.observations.peers.values(),
    ]
    for observed in known:
        if observed.address.host != host:
            continue
        connections = [(Channel.COMMAND, observed.command)]
        if isinstance(observed, ServerObservation):
            connections.append((Channel.PUBSUB, observed.pubsub))
        for channel, connection in connections:
            if connection.open or connection.opening:
                observed.lose(channel, s.now_ms)
                yield CloseLink(observed.link, channel, "its hostname resolves to a new address")
                connection.opening, connection.wanted_at_ms = True, s.now_ms
                yield OpenLink(observed.link, observed.address, channel)


# ---------------------------------------------------------------- closing


def lost(s: Situation, heard: i.LinkLost) -> tuple[str, ...] | None:
    """A connection has ended, or an attempt has failed. After a failed attempt the rules run only where it may show
    that the process of a master is gone."""
    observed = s.observations.of(heard.link)
    if observed is None:
        return None
    was_open = observed.connection(heard.channel).open
    if heard.reason.startswith(OF_TLS):
        observed.ping_error, observed.rejected_at_ms = heard.reason, s.now_ms
    elif not was_open and heard.channel is Channel.COMMAND:
        observed.ping_error = ""  # it is unreachable, so its last error is out of date
    observed.lose(heard.channel, s.now_ms)
    s.due_sooner.append(observed)
    s.connect_queue.end(observed)
    if not was_open:
        if isinstance(observed, ServerObservation) and heard.channel is Channel.COMMAND:
            refused_connections.note_failed_attempt(s, observed, refused=heard.refused)
            observed.durability.refuses_connections = heard.refused
            if observed.refused_since_ms is not None:
                return (observed.master,)
        return NO_MASTERS if observed.address.host in s.observations.addresses else None
    if isinstance(observed, PeerObservation):
        forget_questions(s, observed)
    elif heard.channel is Channel.PUBSUB:
        observed.has_exited = True
    return observed.masters


def _opinions_of(s: Situation, observed: PeerObservation) -> Iterator[Opinion]:
    return (s.observations.opinions[name, observed.run_id] for name in observed.known_to)


def forget_questions(s: Situation, observed: PeerObservation) -> None:
    """The questions that were sent over a lost connection will not be answered."""
    for opinion in _opinions_of(s, observed):
        opinion.asking.end()
        opinion.greeting.end()
        opinion.asked_about = opinion.said = None  # it may have been restarted without its file
    observed.sent_overrides = ()


def close_silent_command(
    s: Situation, observed: ServerObservation | PeerObservation, down_after_ms: Millis, effects: list[Effect]
) -> Millis:
    """Close a command connection that brings no more replies (protocol/monitoring.md 2.4); not called in TILT.
    There is no other timeout for a connection attempt, as in stock."""
    connection, since_ms = observed.command, observed.ping_since_ms
    if since_ms is None or connection.wanted_at_ms is None or not (connection.open or connection.opening):
        return NEVER_MS
    half_ms, minimum_ms = down_after_ms // 2, s.state.timing.min_link_reconnect_period_ms
    old_at_ms = min(connection.wanted_at_ms + minimum_ms, _last_try_ms(s, observed, since_ms, down_after_ms))
    due_ms = 1 + max(old_at_ms, since_ms + half_ms, observed.last_pong_at_ms + half_ms)
    if s.now_ms < due_ms or s.now_ms < (due_ms := _kept_until_ms(observed, since_ms, down_after_ms)):
        return due_ms
    observed.lose(Channel.COMMAND, s.now_ms)
    effects.append(CloseLink(observed.link, Channel.COMMAND, "no reply to PING"))
    return NEVER_MS


def _last_try_ms(
    s: Situation, observed: ServerObservation | PeerObservation, since_ms: Millis, down_after_ms: Millis
) -> Millis:
    """When even a young connection is replaced, in time for one answer before a master is marked as down. After packet
    loss, TCP's backoff delays the reply for seconds although the network is back.

    Only a master's silence starts a failover. Other connections, and all during a failover, carry votes and changes of
    role: on slow disks their replies need the minimum age to arrive."""
    if not isinstance(observed, ServerObservation) or not observed.is_configured_master:
        return NEVER_MS
    connection, down_at_ms = observed.command, since_ms + down_after_ms
    has_worked = connection.open and observed.last_pong_at_ms >= (connection.opened_at_ms or 0)
    if not has_worked or s.now_ms > down_at_ms or s.state.masters[observed.master].failover is not None:
        return NEVER_MS
    return down_at_ms - liveness.answer_ms(down_after_ms) - 1


def _kept_until_ms(observed: ServerObservation | PeerObservation, since_ms: Millis, down_after_ms: Millis) -> Millis:
    """A server at ``maxclients`` would refuse a new connection, and so be marked as down for a short stall. Its old
    one stays until that has happened anyway."""
    if not isinstance(observed, ServerObservation) or not observed.command.open:
        return 0
    return since_ms + down_after_ms + 1 if profile_of(observed).is_near_maxclients else 0


def close_blocked_command(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> Millis:
    """Close a command connection on which a PING waits behind a hello of ours. A server whose writes are paused does
    not answer a PUBLISH, nor anything sent after it, but it answers a PING over a new connection. If it were marked as
    down, there would be a needless failover (rule R3)."""
    sent_at_ms, ping_ms = observed.greeting.sent_at_ms, observed.ping_since_ms
    if not (observed.greeting.in_flight and observed.command.open) or sent_at_ms is None or ping_ms is None:
        return NEVER_MS
    server = master if observed.is_configured_master else master.replicas[observed.address]
    if server.s_down or (sent_at_ms >= ping_ms and not observed.hello_is_ping):  # in one write the PING comes first
        return NEVER_MS
    due_ms = 1 + ping_ms + master.settings.down_after_ms // 2
    if s.now_ms < due_ms or s.now_ms < (due_ms := _kept_until_ms(observed, ping_ms, master.settings.down_after_ms)):
        return due_ms
    observed.greeting.held_since_ms = observed.greeting.held_since_ms or sent_at_ms
    observed.lose(Channel.COMMAND, s.now_ms)
    effects.append(CloseLink(observed.link, Channel.COMMAND, "PING is blocked behind a PUBLISH"))
    return NEVER_MS


def close_silent_pubsub(s: Situation, observed: ServerObservation, effects: list[Effect]) -> Millis:
    """Close a pub/sub connection that brings nothing more. Our own hellos come back over it, so there is
    always something to hear while it works."""
    connection = observed.pubsub
    if connection.wanted_at_ms is None or not (connection.open or connection.opening):
        return NEVER_MS
    heard_at_ms = connection.wanted_at_ms if connection.heard_at_ms is None else connection.heard_at_ms
    timing = s.state.timing
    due_ms = 1 + max(
        connection.wanted_at_ms + timing.min_link_reconnect_period_ms, heard_at_ms + 3 * timing.publish_period_ms
    )
    if s.now_ms < due_ms:
        return due_ms
    observed.lose(Channel.PUBSUB, s.now_ms)
    effects.append(CloseLink(observed.link, Channel.PUBSUB, PUBSUB_SILENT))
    return NEVER_MS


def close_link(s: Situation, observed: ServerObservation | PeerObservation, reason: str) -> Iterator[Effect]:
    """Close all connections of a link; they are reopened immediately."""
    observed.lose(Channel.COMMAND, s.now_ms)
    observed.command.wanted_at_ms = None
    if isinstance(observed, ServerObservation):
        observed.lose(Channel.PUBSUB, s.now_ms)
        observed.pubsub.wanted_at_ms = None
    else:
        forget_questions(s, observed)
    s.due_sooner.append(observed)
    yield CloseLink(observed.link, None, reason)


def close_server_links(s: Situation, name: str, reason: str) -> Iterator[Effect]:
    """Close the links to a master and its replicas."""
    for observed in s.observations.masters[name].servers.values():
        yield from close_link(s, observed, reason)


def close_peer_links(s: Situation, reason: str) -> Iterator[Effect]:
    """Close the links to all other sentinels."""
    for observed in s.observations.peers.values():
        yield from close_link(s, observed, reason)


# ---------------------------------------------------------------- replies and refusals


def pending_limit(observed: LinkObservation) -> int:
    """How many commands may be unanswered before no more PINGs are sent. Each of the masters that share a link may have
    a hello unanswered there. The first PING is always sent, because the time without a reply is counted from it."""
    return PENDING_LIMIT * max(1, len(observed.known_to)) if isinstance(observed, PeerObservation) else PENDING_LIMIT


def note_reply(s: Situation, observed: ServerObservation | PeerObservation) -> None:
    """One command fewer is unanswered. If there were too many, probes can be sent again."""
    if observed.pending >= PENDING_LIMIT and observed.pending >= pending_limit(observed):
        s.due_sooner.append(observed)
    observed.replied()


def pubsub_heard(s: Situation, heard: i.PubSubHeard) -> None:
    """Anything that comes over a pub/sub connection shows that it works."""
    observed = s.observations.servers.get(heard.link)
    if observed is not None:
        observed.pubsub.heard_at_ms = s.now_ms


def access_denied(s: Situation, heard: i.AccessDenied) -> None:
    """The other side has refused the connection, our login or a command."""
    observed = s.observations.of(heard.link)
    if observed is not None and is_turned_away(heard.text):
        observed.ping_error, observed.rejected_at_ms = heard.text, s.now_ms
    elif observed is not None and heard.text not in observed.denied:
        observed.denied = (*observed.denied, heard.text)[:MAX_DENIED]
        if isinstance(observed, ServerObservation) and is_about_promotion(heard.text):
            observed.permissions_checked_at_ms = None  # the next trial shows whether it matters


def login_tried(s: Situation, heard: i.LoginTried) -> None:
    """Note whether a new connection to the server could log in."""
    observed = s.observations.of(heard.link)
    if isinstance(observed, ServerObservation):
        observed.next_login = heard.error


def orders_tried(s: Situation, heard: i.OrdersTried) -> tuple[str, ...] | None:
    """Note whether the server would accept the commands of a promotion."""
    observed = s.observations.of(heard.link)
    if not isinstance(observed, ServerObservation):
        return None
    observed.permissions_checked_at_ms = s.now_ms
    observed.denied = tuple([error for error in observed.denied if not is_about_promotion(error)])  # this is newer
    if observed.denied_commands == heard.refused:
        return None
    observed.denied_commands = heard.refused
    return observed.masters


def allow(observed: ServerObservation, command: str) -> None:
    """A command works that was refused before."""
    observed.denied = tuple([error for error in observed.denied if not is_about(error, command)])


def note_not_sent(s: Situation, link: LinkId, about: Timer | None, probe: Probe | None) -> None:
    """`probe` was counted as sent over `link` and is not sent. It is due again, unless what it is about is gone."""
    observed = s.observations.of(link)
    if observed is not None:
        observed.unsend(probe or Probe())
    if about is not None:
        s.due_sooner.append(about)
