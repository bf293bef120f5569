"""Where a server's data comes from, and whether a master may overwrite it (docs/durable-internals.md).

This is the second defence of the data, like the system identifier and the timeline of PostgreSQL. It knows nothing of
elections, positions or the ledger, so it also holds when one of those is wrong. ``serve`` keeps the provenance next to
the append-only file, and reports it in the server's title. A replica takes its master's.
"""

from __future__ import annotations

import enum
from typing import Final, NamedTuple


class Provenance(NamedTuple):
    """Which deployment has written a dataset, and how many of its promotions the dataset has been through."""

    deployment: int
    """The time in microseconds at which its first master began."""
    epoch: int = 0
    """Counted along with the data. The sentinels' epochs would not do: they lose them, and raise them by gossip."""
    replaces: bool = False
    """Whether the deployment began with existing data, as after a restore or an upgrade, and not with an empty disk."""


UNRECORDED: Final = Provenance(0)
"""Data that is older than these records. It counts as older than any deployment."""


class ProvenanceNote(NamedTuple):
    """A provenance in the title of the process that was started then, by its own clock."""

    started_at_s: int
    value: Provenance


class Conflict(enum.Enum):
    """Why a master's data does not descend from a server's."""

    OTHER_DEPLOYMENT = "belongs to another deployment"
    OLDER_EPOCH = "is from an older epoch"


def conflict(own: Provenance | None, master: Provenance | None) -> Conflict | None:
    """Why a server that has keys must not copy a master; None if it may, or if nothing is known of either."""
    if own is None or master is None or master == UNRECORDED:
        return None
    if own.deployment == master.deployment:
        return Conflict.OLDER_EPOCH if master.epoch < own.epoch else None
    return None if master.replaces and master.deployment > own.deployment else Conflict.OTHER_DEPLOYMENT
