"""Planted mistakes with down detection, TILT, and the time of an attempt."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from tests.sim.properties.defects.planting import CUTS, Defect, Patch
from trio_sentinel.model import engine
from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import election, liveness
from trio_sentinel.model.engine import Engine
from trio_sentinel.model.observe import on_event
from trio_sentinel.model.observe.on_input import PERCEIVE
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address


def _attempt_without_agreement(patch: Patch) -> None:
    """An attempt starts when the master is subjectively down."""

    def at_once(s: Situation, master: Master) -> int | None:
        return s.now_ms if master.s_down and master.failover is None and master.attempt_at_ms is None else None

    patch.setattr(election, "election_due_ms", at_once)


def _attempt_again_at_once(patch: Patch) -> None:
    """The next attempt does not wait for twice the failover timeout."""

    def at_once(s: Situation, master: Master) -> int | None:
        free = master.o_down and master.failover is None and not s.state.disk_failing
        return master.stand_at_ms if free else None

    patch.setattr(election, "election_due_ms", at_once)


def _agreed_alone(patch: Patch) -> None:
    """A master is objectively down without reports of peers."""
    agreed = election.agreed
    patch.setattr(election, "agreed", lambda s, master: max(agreed(s, master), master.settings.quorum))


def _old_opinions_count(patch: Patch) -> None:
    """Old reports count (protocol/monitoring.md 7.3)."""
    patch.setattr(Situation, "fresh", lambda self, opinion: True)


def _opinions_kept_after_a_switch(patch: Patch) -> None:
    """Reports about the old master count for the new one (defect Q15)."""
    restart = on_event.restart_clocks

    def stale(s: Situation, name: str, but: Address | None) -> None:
        said = {key: opinion.master_down for key, opinion in s.observations.opinions.items()}
        restart(s, name, but)
        for key, opinion in s.observations.opinions.items():
            opinion.master_down = said[key]

    patch.setattr(on_event, "restart_clocks", stale)


def _down_too_early(patch: Patch) -> None:
    """A server is down after half of `down-after-milliseconds`."""
    silent, due_ms, down_causes = liveness._silent, liveness.silent_due_ms, liveness.down_causes

    def halved(s: Situation, master: Master) -> Iterator[tuple[Code, int, int]]:
        return ((code, since_ms, limit_ms // 2) for code, since_ms, limit_ms in down_causes(s, master))

    patch.setattr(liveness, "_silent", lambda s, observed, after_ms, **how: silent(s, observed, after_ms // 2, **how))
    patch.setattr(liveness, "silent_due_ms", lambda observed, after_ms: due_ms(observed, after_ms // 2))
    patch.setattr(liveness, "down_causes", halved)


def _down_in_tilt(patch: Patch) -> None:
    """The rules run in TILT too."""
    finish = Engine._finish

    def planted(self: Engine, **how: Any) -> Any:
        since_ms, self.state.tilt_since_ms = self.state.tilt_since_ms, None
        try:
            return finish(self, **how)
        finally:
            self.state.tilt_since_ms = since_ms

    patch.setattr(Engine, "_finish", planted)


def _down_reports_in_tilt(patch: Patch) -> None:
    """Questions get the same answers in TILT as at other times."""
    asked = Engine._opinion_asked

    def planted(self: Engine, heard: i.OpinionAsked) -> None:
        since_ms, self.state.tilt_since_ms = self.state.tilt_since_ms, None
        asked(self, heard)
        self.state.tilt_since_ms = since_ms

    patch.setitem(engine._HANDLERS, i.OpinionAsked, planted)


def _error_renews_an_opinion(patch: Patch) -> None:
    """An error in reply to a question makes the last answer count as a new one."""
    hear = PERCEIVE[i.OpinionHeard]

    def planted(s: Situation, heard: i.OpinionHeard) -> tuple[str, ...] | None:
        opinion = s.observations.opinions.get((heard.master, heard.peer.run_id))
        if heard.down is None and opinion is not None:
            opinion.answered_at_ms = s.now_ms
        return hear(s, heard)

    patch.setitem(PERCEIVE, i.OpinionHeard, planted)


def _attempt_soon_after_a_vote(patch: Patch) -> None:
    """A sentinel stands soon, although it has just voted for another one."""
    next_attempt_at_ms = candidacy.next_attempt_at_ms

    def planted(s: Situation, master: Master) -> int:
        soon_ms = (master.attempt_at_ms or 0) + candidacy.RETRY_MS
        return min(soon_ms, next_attempt_at_ms(s, master))

    patch.setattr(candidacy, "next_attempt_at_ms", planted)


DEFECTS: dict[str, Defect] = {
    "an attempt without agreement": Defect(_attempt_without_agreement, ("11",)),
    "an attempt right after the last one": Defect(_attempt_again_at_once, ("11",), CUTS),
    "one sentinel alone makes a master objectively down": Defect(_agreed_alone, ("12",)),
    "old opinions count": Defect(_old_opinions_count, ("7", "12"), CUTS, (("sentinels", 5), ("quorum", 3))),
    "opinions are kept after a switch": Defect(_opinions_kept_after_a_switch, ("12",)),
    "down too early": Defect(_down_too_early, ("26",)),
    "the rules run in TILT": Defect(
        _down_in_tilt, ("25",), (("kill server", 3), ("wall clock step", 4)), (("pause_ms", 800),)
    ),
    "peers get down reports in TILT": Defect(
        _down_reports_in_tilt,
        ("25",),
        (("kill server", 5), ("wall clock step", 6)),
        (("pause_ms", 800), ("quorum", 3), ("down_after_ms", 300)),
    ),
    "an error renews an old opinion": Defect(
        _error_renews_an_opinion,
        ("12",),
        (("questions refused", 8), ("power off server", 6), ("priorities", 6)),
        (("sentinels", 2), ("replicas", 1)),
    ),
    "an attempt soon after a vote for another sentinel": Defect(
        _attempt_soon_after_a_vote,
        ("11",),
        (("kill server", 1),),
        (("masters", 3), ("latency_ms", (0, 120)), ("save_ms", (1, 900))),
    ),
}
