"""Planted mistakes in finding out that the process of a master is gone."""

from __future__ import annotations

from tests.sim.properties.defects.planting import Defect, Patch
from trio_sentinel.model.observe import refused_connections
from trio_sentinel.model.servers import crash

RESTARTS = (("quick restart", 8), ("refused connections", 8), ("full listen queue", 3))
ON = (("crash_after_ms", 250), ("down_after_ms", 5000))


def _one_refusal_is_enough(patch: Patch) -> None:
    """A master is gone as soon as it refuses a connection."""
    patch.setattr(crash, "is_certain", lambda s, observed: observed.refused_since_ms is not None)


def _restart_does_not_count(patch: Patch) -> None:
    """An accepted connection does not end the time of refusals."""
    patch.setattr(refused_connections, "note_accepted", lambda s, observed: None)


def _replicas_are_not_asked(patch: Patch) -> None:
    """A firewall that refuses all connections is taken for the end of the process."""
    patch.setattr(crash, "_may_live", lambda s, master, observed: False)


DEFECTS = {
    "one refusal is enough": Defect(_one_refusal_is_enough, ("43",), RESTARTS, ON),
    "a restart does not end the time of refusals": Defect(
        _restart_does_not_count,
        ("43",),
        (("quick restart", 1),),
        (*ON, ("pause_ms", 300), ("latency_ms", (1, 20))),
    ),
    "replicas are not asked for their links": Defect(_replicas_are_not_asked, ("43",), RESTARTS, ON),
}
