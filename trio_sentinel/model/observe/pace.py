"""The pace of one sentinel: how often it asks servers and other sentinels, and what it puts off while time is short.

A sentinel has too little time when other programs use all cores, or when many masters fall at once
(`note_overload`). Then it does less for some seconds, so that there is time for those in trouble:

- hellos come half as often (``observe/probes/hellos.py``);
- with many masters, servers of healthy masters get a PING only with each INFO (``observe/probes/ping.py``), and a
  server that has been gone for a long time is tried half as often (``links.py``);
- while many masters are down, INFO comes less often, too (``observe/probes/info.py``);
- what waits to be read together waits once for a second and a half more (``runtime/links/hello_batcher.py``).
"""

from __future__ import annotations

from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.situation import FALLEN_GAP_MS, SPARING_MASTERS, Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis

PATIENT_MS = 1000
"""With a shorter ``down-after-milliseconds`` no reply waits to be read."""
GRID_MS = 100
"""With many masters, the time between the probes of one link and those of the next: the period of stock's timer. It is
not shorter because a wake-up costs as much as a few probes."""
QUICK_PINGS_MS = (250, 500)
"""PING periods of masters that are shorter than stock's second, for as long as the PINGs of all masters stay within the
budget. Other sentinels get as many while one of their masters is in trouble: an election may wait for one that hangs.
Nothing waits for a replica that hangs."""
PINGS_A_SECOND = 20
"""The budget of the daemon. With up to five masters, one that stops answering is noticed 0.4 s sooner."""
LATE_TIMER_MS = 100
"""If timers are this late, the process got too little time, or was stopped."""
CROWD = 10
"""When this many masters fall within half a minute, there is much to do for some seconds."""
OVERLOAD_MS = 3000
"""Probing stays reduced for this long."""


def is_urgent(master: Master) -> bool:
    """Whether every millisecond counts: it is down, or a failover runs."""
    return master.s_down or master.o_down or master.failover is not None


def may_wait(master: Master) -> bool:
    """Whether replies of its servers may be read some milliseconds later, together with others."""
    return not is_urgent(master) and master.settings.down_after_ms >= PATIENT_MS


def set_pace(s: Situation) -> None:
    """Set the pace for as many masters and links as there are now. Where few are watched, PINGs are sent more often
    than by stock, so that a server that stops answering is noticed sooner."""
    masters = len(s.state.masters)
    watched = max(masters, len(s.observations.servers) // 2)  # as many masters, each with a replica, take as much time
    s.pace.sparing = watched >= min(SPARING_MASTERS, s.pace.many_masters)
    s.pace.grid_ms = GRID_MS if watched >= s.pace.many_masters else 0
    fits = (period_ms for period_ms in QUICK_PINGS_MS if masters * 1000 <= s.pace.pings_a_second * period_ms)
    s.pace.ping_ms = next(fits, NEVER_MS)


def aligned(s: Situation, number: int, due_ms: Millis, period_ms: Millis) -> Millis:
    """The last moment not after `due_ms` at which the probes of this link are sent; `number` is that of its timer."""
    pace = s.pace
    return due_ms - (due_ms - pace.phase_ms - number * pace.grid_ms) % period_ms


def note_overload(s: Situation) -> None:
    """This process has more to do than it has time for. What it puts off stands at the head of this file."""
    s.pace.overloaded_until_ms = s.now_ms + OVERLOAD_MS


def is_crowd_down(s: Situation, good_for_ms: Millis = FALLEN_GAP_MS) -> bool:
    """Whether ten masters stopped answering just now, so that for some seconds no other master matters. Where fewer are
    many, as in simulations, fewer are a crowd."""
    return len(s.fallen(good_for_ms)) >= min(CROWD, s.pace.many_masters)
