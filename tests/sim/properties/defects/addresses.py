"""Planted mistakes with addresses that are given to others."""

from __future__ import annotations

from tests.sim.properties.defects.planting import Defect, Patch
from trio_sentinel.model.decide import topology
from trio_sentinel.model.observations import Lineage
from trio_sentinel.model.observe import names, on_event
from trio_sentinel.model.observe.history import lineage
from trio_sentinel.model.servers import identity

GIVEN_AWAY = (("address of others", 10), ("kill server", 1))
UNSEEN = (("address of others, unseen", 10),)
SHARED = (("name with several addresses", 1),)
FIRST_FILES = (("first file", 5), ("operator failover", 5))
SLOWLY = (("named", True), ("pause_ms", 40_000), ("faults_ms", 120_000), ("lasting", 1.0))
"""A master that is a replica counts as down only after twenty seconds."""


def _whoever_is_there_is_ours(patch: Patch) -> None:
    """As in stock: who answers at the address of a replica is ordered to follow the master."""
    patch.setattr(lineage, "judge", lambda s, master, observed, reading: "")


def _any_master_there_is_the_promoted_one(patch: Patch) -> None:
    """As in stock: who says at the address of the chosen replica that it is a master, is the new master."""
    patch.setattr(identity, "run_id_changed", lambda s, master, address, since_ms: False)


def _the_file_has_no_histories(patch: Patch) -> None:
    """As in stock: after a restart, who answers at the address of the master is the master."""
    patch.setattr(on_event, "Lineage", lambda **known: Lineage())


def _a_name_is_an_identity(patch: Patch) -> None:
    """As in stock: who answers under the name of the master is the master."""
    patch.setattr(names, "find_master", lambda s, observed, reading: iter(()))
    _the_file_is_right(patch)


def _the_file_is_right(patch: Patch) -> None:
    """As in stock: the server that the file names is the master, also if it follows another one."""
    patch.setattr(topology, "follow_replica", lambda s, master, reading, switch: iter(()))


DEFECTS: dict[str, Defect] = {
    "whoever has the address of a replica is taken for it": Defect(_whoever_is_there_is_ours, ("37",), GIVEN_AWAY),
    "whoever has the address of the master after a restart is the master": Defect(
        _the_file_has_no_histories, ("37", "26"), UNSEEN
    ),
    "whoever has the address of the chosen replica is the new master": Defect(
        _any_master_there_is_the_promoted_one,
        ("37",),
        (("address of others", 5), ("operator failover", 5)),
        (("pause_ms", 300), ("failover_timeout_ms", 20_000), ("down_after_ms", 5000)),
    ),
    "who has the name of the master is the master": Defect(_a_name_is_an_identity, ("42",), SHARED, SLOWLY),
    "a replica is the master because the file says so": Defect(
        _the_file_is_right, ("42", "35", "30", "31"), FIRST_FILES, SLOWLY[1:]
    ),
}
