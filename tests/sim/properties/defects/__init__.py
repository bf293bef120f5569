"""Mistakes planted into the model. Each is a patch for one test."""

from __future__ import annotations

from tests.sim.properties.defects import (
    addresses,
    clients,
    crashes,
    detection,
    disk,
    durable,
    failovers,
    orders,
    strangers,
    topology,
    votes,
    waits,
)
from tests.sim.properties.defects.planting import Defect

DEFECTS: dict[str, Defect] = {
    **votes.DEFECTS,
    **disk.DEFECTS,
    **detection.DEFECTS,
    **crashes.DEFECTS,
    **failovers.DEFECTS,
    **topology.DEFECTS,
    **strangers.DEFECTS,
    **orders.DEFECTS,
    **clients.DEFECTS,
    **addresses.DEFECTS,
    **waits.DEFECTS,
    **durable.DEFECTS,
}
