"""Records for how long a master has refused connections, for the crash detector (``servers/crash.py``)."""

from __future__ import annotations

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.servers.crash import has_worked, is_certain
from trio_sentinel.model.situation import Situation


def note_failed_attempt(s: Situation, observed: ServerObservation, *, refused: bool) -> None:
    """An attempt to connect to a server has failed."""
    crash_after_ms, began_at_ms = s.state.extras.detect.crash_after_ms, observed.command.wanted_at_ms
    if crash_after_ms is None or began_at_ms is None or not observed.is_configured_master or is_certain(s, observed):
        return
    if not (refused and has_worked(s, observed)):
        observed.refused_since_ms = None
    elif observed.refused_since_ms is None:
        observed.refused_since_ms = observed.refused_at_ms = s.now_ms
        servers = s.observations.masters[observed.master].servers.values()
        s.due_sooner += servers
        if not s.confirmations(s.state.masters[observed.master]):
            for replica in (one for one in servers if one is not observed):
                replica.users_due_ms = s.now_ms  # that takes a new connection, which ``crash.py`` waits for
    elif s.now_ms - began_at_ms <= crash_after_ms:  # one that was heard so late says nothing about now
        observed.refused_at_ms = began_at_ms


def note_accepted(s: Situation, observed: ServerObservation) -> None:
    """A connection is open. A master that counts as down must also answer a PING."""
    if observed.refused_since_ms is not None and not s.state.masters[observed.master].s_down:
        observed.refused_since_ms = None
