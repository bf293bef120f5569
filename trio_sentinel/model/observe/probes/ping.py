"""PING: whether a server or another sentinel answers (protocol/monitoring.md 4)."""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model import inputs as i
from trio_sentinel.model.effects import (
    Effect,
    KillScript,
)
from trio_sentinel.model.observations import (
    PeerObservation,
    ServerObservation,
    is_login_error,
)
from trio_sentinel.model.observe import links, pace, support
from trio_sentinel.model.situation import NO_MASTERS, Situation
from trio_sentinel.model.values import (
    Millis,
    ServerLink,
)

GOOD_PONGS = ("PONG", "LOADING", "MASTERDOWN")
"""Beginnings of an acceptable reply to PING, status or error (protocol/monitoring.md 4.1)."""


# ---------------------------------------------------------------- sending


def send(
    s: Situation,
    observed: ServerObservation | PeerObservation,
    down_after_ms: Millis,
    effects: list[Effect],
    covered_ms: Millis = 0,
    *,
    with_info: bool = False,
) -> Millis:
    """Send a PING if one is due: once a period while they are answered, or more often at a quick pace; else twice
    (protocol/monitoring.md 4). `covered_ms`: see ``hellos.covers_ms``. `with_info`: one is due because an INFO is sent.

    Returns when to look again if no answer comes; ``next_ping_ms`` is when to look if one does."""
    period_ms = s.state.timing.ping_period_ms
    if period_ms > down_after_ms:
        period_ms = down_after_ms
    last_at_ms, quick_ms = observed.last_ping_at_ms, period_ms
    if isinstance(observed, PeerObservation):
        quick_ms = _usual_peer_ms(s, observed, period_ms, down_after_ms)
    elif observed.is_configured_master and s.pace.ping_ms < period_ms:
        quick_ms = s.pace.ping_ms
    if last_at_ms is None:
        due_ms = observed.last_pong_at_ms + period_ms
    elif observed.ping_since_ms is not None:
        due_ms = max(observed.last_pong_at_ms + period_ms, last_at_ms + period_ms // 2)
    else:
        due_ms = min(observed.next_ping_ms, last_at_ms + quick_ms)  # a master may be in trouble since the last one
        if s.is_overloaded:
            due_ms = max(due_ms, last_at_ms + _rest_ms(s, observed, quick_ms, down_after_ms))
    if s.now_ms < due_ms and not (covered_ms or with_info):
        return due_ms
    observed.last_ping_at_ms = s.now_ms
    if observed.ping_since_ms is None:
        observed.ping_since_ms = s.now_ms
    if not (covered_ms and observed.hello_is_ping):
        observed.send(None, s.now_ms)
        effects.append(observed.ping)
    wait_ms = max(quick_ms, covered_ms)
    observed.next_ping_ms = next_ms = pace.aligned(s, observed.number, s.now_ms + wait_ms, wait_ms)
    half_ms = s.now_ms + period_ms // 2
    return min(half_ms, next_ms)


def _usual_peer_ms(s: Situation, observed: PeerObservation, period_ms: Millis, down_after_ms: Millis) -> Millis:
    """The time between two PINGs to another sentinel that answers."""
    hello_ms = s.state.timing.publish_period_ms
    usual_ms, urgent_ms = hello_ms if down_after_ms >= 2 * hello_ms else period_ms, min(period_ms, s.pace.ping_ms)
    if s.state.extras.detect.host_after is not None:
        return urgent_ms  # a partitioned sentinel must notice that as soon as the others replace its master
    if usual_ms > urgent_ms and any(
        name in observed.known_to and pace.is_urgent(s.state.masters[name]) for name in s.urgent
    ):
        return urgent_ms  # an election may wait for this sentinel
    return usual_ms


def _rest_ms(
    s: Situation, observed: ServerObservation | PeerObservation, quick_ms: Millis, down_after_ms: Millis
) -> Millis:
    """How long one that answers gets no PING when there is too little time. With many masters, a server whose master is
    well gets only hellos then. One whose master has failed must answer PINGs to be promoted."""
    twice_ms = min(2 * quick_ms, down_after_ms // 2)
    if isinstance(observed, PeerObservation) or not s.pace.sparing:
        return twice_ms
    master, hellos_ms = s.state.masters[observed.master], 2 * s.state.timing.publish_period_ms
    if master.rebooting_since_ms is not None:
        return 0  # only a PONG shows that this is over
    return twice_ms if pace.is_urgent(master) or down_after_ms < hellos_ms else hellos_ms


# ---------------------------------------------------------------- the answer


def answered(s: Situation, heard: i.PingAnswered) -> tuple[str, ...] | None:
    """A PING was answered, well or with an error."""
    observed = s.observations.of(heard.link)
    if observed is None:
        return None
    links.note_reply(s, observed)
    well = heard.text.startswith(GOOD_PONGS)
    if observed.ping_error or not well:
        observed.ping_error = "" if well else heard.text
    concerned = note_answer(s, observed, well=well)
    if isinstance(observed, ServerObservation) and observed.loading is not (heard.text[:7] == "LOADING"):
        observed.set_loading(not observed.loading, s.now_ms)
        observed.polling.make_due()  # what it has loaded is known immediately
        return (observed.master,)
    return concerned


def note_answer(s: Situation, observed: ServerObservation | PeerObservation, *, well: bool) -> tuple[str, ...] | None:
    """A PING was answered, or a hello that took its place."""
    since_ms = observed.ping_since_ms
    observed.last_pong_at_ms = s.now_ms
    if well:
        if isinstance(observed, PeerObservation):
            support.note_pong(s, observed)
        observed.last_ok_at_ms, observed.uncounted_silence_ms = s.now_ms, 0
        observed.ping_since_ms = None
        observed.hello_is_ping = False
        if observed.denied:  # we are logged in, but a right or a command may be missing
            observed.denied = tuple([error for error in observed.denied if not is_login_error(error)])
        if observed.next_ping_ms < observed.queued_ms:
            s.due_sooner.append(observed)
    in_time = since_ms is not None and s.now_ms - since_ms <= observed.down_after_ms  # so no master counts it as down
    if isinstance(observed, PeerObservation):
        was_called, observed.in_majority_check = observed.in_majority_check, False
        if in_time:
            return NO_MASTERS if was_called else None
        return tuple(name for name in observed.known_to if s.state.masters[name].peers[observed.run_id].s_down) or None
    if in_time and not observed.is_configured_master and not observed.script_kill_sent:
        return None
    master = s.state.masters[observed.master]
    if observed.is_configured_master:
        observed.refused_since_ms = None if well else observed.refused_since_ms
        matters = master.s_down or master.rebooting_since_ms is not None
    else:
        matters = master.replicas[observed.address].s_down
    if matters:
        return (master.name,)
    observed.script_kill_sent = False
    return None


def script_to_kill(s: Situation, heard: i.PingAnswered) -> Iterator[Effect]:
    """SCRIPT KILL, once in each S_DOWN period, to a server that says BUSY (protocol/monitoring.md 4.1)."""
    if not isinstance(heard.link, ServerLink):
        return
    server, observed = s.server_of(heard.link), s.observations.servers.get(heard.link)
    if server is None or observed is None:
        return
    down = server[0].s_down if server[1] is None else server[1].s_down
    if down and heard.text.startswith("BUSY") and not observed.script_kill_sent:
        observed.script_kill_sent = True
        yield KillScript(heard.link)


def begin_majority_check(s: Situation, peer: PeerObservation) -> None:
    """Send a PING immediately, because the reply to an operator waits for this peer."""
    peer.next_ping_ms, peer.in_majority_check = s.now_ms, True
    s.due_sooner.append(peer)
