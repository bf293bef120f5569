"""Planted mistakes with the standing orders of operators."""

from __future__ import annotations

from tests.sim.properties.defects.planting import FAILOVERS, Defect, Patch
from trio_sentinel.model import engine
from trio_sentinel.model.decide import election, member_expiry, topology
from trio_sentinel.model.servers import overrides

PAUSES = (*FAILOVERS, ("operator pause", 8), ("crash sentinel", 2))
FORGETTING = (("kill server", 6), ("crash sentinel", 6), ("operator forget", 12))
AT_ODDS = (*FORGETTING, ("one-way cut", 6))
"""A sentinel that is cut off calls somebody down before they die, and the others only some time after that."""


def _ignored_pause(patch: Patch) -> None:
    """A paused master is replaced as usual."""
    patch.setattr(election, "pause_of", lambda s, master: None)


def _votes_for_everybody(patch: Patch) -> None:
    """During a pause, candidates that know nothing of it get votes."""
    patch.setattr(engine, "keeps_vote_from", lambda s, master, candidate: False)


def _listed_is_alive(patch: Patch) -> None:
    """A forgotten replica is found again because the master still lists it."""
    patch.setattr(topology, "forgets_replica", lambda s, master, address: None)


def _silence_is_an_answer(patch: Patch) -> None:
    """Somebody who does not count as down yet is taken for alive, and the order to forget it ends."""
    patch.setattr(member_expiry, "_answers_since", lambda observed, since_ms: True)


def _promoted_before_the_end(patch: Patch) -> None:
    """A replica is promoted although its machine is about to stop."""
    patch.setattr(overrides, "drain_of", lambda s, address: None)


DEFECTS: dict[str, Defect] = {
    "a paused master is replaced": Defect(_ignored_pause, ("39",), PAUSES),
    "a vote for a stock sentinel during a pause": Defect(
        _votes_for_everybody, ("39",), PAUSES, (("members", ("ours", "ours", "redis 7")),)
    ),
    "a forgotten replica is found in an old list": Defect(_listed_is_alive, ("40",), (*FORGETTING, ("info lag", 8))),
    "a server that is about to stop is promoted": Defect(
        _promoted_before_the_end, ("41",), (*FAILOVERS, ("operator drain", 12))
    ),
    "silence is taken for an answer": Defect(
        _silence_is_an_answer, ("40",), AT_ODDS, (("down_after_ms", 3000), ("pause_ms", 700))
    ),
}
