"""Planted mistakes where sentinels must prove themselves: something that a stranger says counts all the same."""

from __future__ import annotations

from typing import Any

from tests.sim.properties.defects.planting import Defect, Patch
from trio_sentinel.model.peers import candidacy, trust
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Proof

STRANGERS = (("stranger", 10), ("kill server", 5), ("new identity", 2))


def _questions_believed(patch: Patch) -> None:
    """Every candidate that asks gets a vote."""
    patch.setattr(trust, "may_ask", lambda state, candidate, sender: True)


def _hellos_believed(patch: Patch) -> None:
    """A hello needs no proof."""
    for rule in ("is_heard", "may_join"):
        patch.setattr(trust, rule, lambda state, run_id, address, proof: True)


def _recordings_make_peers(patch: Patch) -> None:
    """A signed hello makes its sender a voter, although it may be a recording."""
    patch.setattr(trust, "may_join", lambda state, run_id, address, proof: proof is not Proof.NONE)


def _strangers_take_time(patch: Patch) -> None:
    """Each stranger that was heard delays the next election by two seconds."""
    delay_ms: Any = candidacy.stand_delay_ms

    def planted(s: Situation, master: Master) -> int:
        return int(delay_ms(s, master)) + 2000 * len(s.observations.strangers)

    patch.setattr(candidacy, "stand_delay_ms", planted)


DEFECTS: dict[str, Defect] = {
    "strangers get votes": Defect(_questions_believed, ("33",), STRANGERS),
    "hellos of strangers are believed": Defect(_hellos_believed, ("33",), STRANGERS),
    "a recorded hello makes a peer": Defect(_recordings_make_peers, ("33",), STRANGERS),
    "strangers delay an election": Defect(_strangers_take_time, ("29",), STRANGERS, (("failover_timeout_ms", 1500),)),
}
