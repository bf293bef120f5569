"""Probes the relay of each server in durable mode (``servers/relays.py``)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model import inputs as i
from trio_sentinel.model.effects import Effect, ProbeRelay
from trio_sentinel.model.observations import NEVER_MS, RelayObservation, ServerObservation
from trio_sentinel.model.observe import pace
from trio_sentinel.model.servers import relays
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.values import Millis, RelayAnswer

PERIOD_MS: Final = 1000
LEGACY_PERIOD_MS: Final = 10_000
"""An older relay passes the probe on to its server, which may log an error for each."""
PROVEN_PASSES: Final = 4
"""A relay that passes this many probes as the master's has served its clients, so moving there was worth it."""


def probe(s: Situation, observed: ServerObservation, effects: list[Effect]) -> Millis:
    """Probe the relay if that is due; returns when to look again."""
    if (port := relays.port_of(s, observed)) is None:
        observed.relay = None
        return NEVER_MS
    if observed.relay is None or observed.relay.port != port:
        observed.relay = RelayObservation(port)
    relay = observed.relay
    if s.now_ms >= relay.due_ms:
        relay.asked_at_ms, relay.due_ms = s.now_ms, s.now_ms + 2 * relays.FAILING_MS  # in case no result comes
        effects.append(ProbeRelay(observed.link, port))
    return relay.due_ms


def answered(s: Situation, heard: i.RelayProbed) -> tuple[str, ...] | None:
    """Note the result, and tell the peers if it is news."""
    observed = s.observations.servers.get(heard.link)
    if observed is None or (relay := observed.relay) is None:
        return None
    was_good, had_answer, was_failing = relay.is_good, relay.answer is not None, relay.is_failing
    relay.answer, was_in_use, relay.is_in_use = heard.answer, relay.is_in_use, heard.is_in_use
    if heard.answer is RelayAnswer.USABLE:
        relay.answered_for = observed.run_id
    elif heard.answer is RelayAnswer.OTHER and relay.answered_for == observed.run_id is not None:
        relay.answer = RelayAnswer.UNREACHABLE  # it has no file descriptor left, or a proxy has accepted in its place
    if not relay.is_good and not _answers_itself(s, observed):
        relay.answer = None  # the fault may be the host's or the network's, for which other rules apply
    if relay.is_good != was_good or not had_answer:
        relay.since_ms = relay.asked_at_ms
    has_lasted = relay.answer is not None and s.now_ms - relay.since_ms >= relays.FAILING_MS
    relay.is_failing = not relay.is_good and (was_failing or has_lasted)
    relay.was_reached = relay.was_reached or relays.is_reached(s, s.state.masters[observed.master], observed.address)
    _count_relapses(s, observed, relay)
    period_ms = LEGACY_PERIOD_MS if relay.answer is RelayAnswer.OTHER else PERIOD_MS
    relay.due_ms = pace.aligned(s, observed.number, relay.asked_at_ms + period_ms, PERIOD_MS)
    s.due_sooner.append(observed)
    if (relay.is_good, relay.is_failing, relay.is_in_use) == (was_good, was_failing, was_in_use):
        return None
    s.due_sooner += s.observations.masters[observed.master].opinions.values()
    return observed.masters


def _count_relapses(s: Situation, observed: ServerObservation, relay: RelayObservation) -> None:
    relay.passes_as_master = relay.passes_as_master + relay.is_good if observed.is_configured_master else 0
    if relay.passes_as_master >= PROVEN_PASSES:
        relay.relapses, relay.has_failed_as_master = 0, False
    elif relay.is_good:
        relay.relapses += relay.has_failed_as_master and not observed.is_configured_master
        relay.has_failed_as_master = False
        if s.now_ms - relay.since_ms > relays.LONGEST_TRIAL_MS:
            relay.relapses = 0
    elif relay.is_failing and observed.is_configured_master:
        relay.has_failed_as_master = True


def _answers_itself(s: Situation, observed: ServerObservation) -> bool:
    since_ms = observed.silent_since_ms
    return observed.command.open and (since_ms is None or s.now_ms - since_ms < PERIOD_MS)
