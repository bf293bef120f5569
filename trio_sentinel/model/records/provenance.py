"""Where a server's data comes from, and whether a master may overwrite it (docs/durable-internals.md).

This is the second defence of the data, like the system identifier and the timeline of PostgreSQL. It knows nothing of
elections, positions or the ledger, so it also holds when one of those is wrong. ``serve`` keeps the provenance next to
the append-only file, and reports it in the server's title. A replica takes its master's.
"""

from __future__ import annotations

import enum
from typing import Final, NamedTuple

ID_CHARS: Final = 4
KEPT_PROMOTIONS: Final = 24
"""A server that has missed so many promotions cannot be compared with the master, and so is not overwritten."""


class Provenance(NamedTuple):
    """Which deployment has written a dataset, and which of its promotions the dataset has been through."""

    deployment: int
    """The time in microseconds at which its first master began."""
    epoch: int = 0
    """The number of those promotions. The sentinels' epochs would not do: they get lost, and are raised by gossip."""
    promotions: str = ""
    """An ID for each of the last ones, the newest last. Two copies that were promoted separately differ here."""
    is_settled: bool = False
    """Whether the newest is so old that each replica which has followed it knows it too."""
    replaces: bool = False
    """Whether this data replaces all earlier data: an operator has chosen it, or its own provenance was not known."""

    def promotion(self, epoch: int) -> str | None:
        """The ID of the promotion that began `epoch`; None if it is not known."""
        end = len(self.promotions) - ID_CHARS * (self.epoch - epoch)
        return self.promotions[end - ID_CHARS : end] if ID_CHARS <= end <= len(self.promotions) else None


UNRECORDED: Final = Provenance(0)
"""Data that is older than these records. Its promotions are counted from the upgrade."""


class ProvenanceNote(NamedTuple):
    """A provenance in the title of the process that was started then, by its own clock."""

    started_at_s: int
    value: Provenance


class Conflict(enum.Enum):
    """Why a master's data is not known to descend from a server's."""

    OTHER_DEPLOYMENT = "belongs to another deployment"
    OLDER_EPOCH = "is from an older epoch"
    DIVERGED = "has branched off before that server's last failover"
    TOO_FAR_AHEAD = "has been through too many failovers since to be compared"


def conflict(own: Provenance | None, master: Provenance | None) -> Conflict | None:
    """Why a server that has keys must not copy a master; None if it may, or if either reports nothing."""
    if own is None or master is None:
        return None
    if own.deployment != master.deployment:
        return None if master.replaces and master.deployment > own.deployment else Conflict.OTHER_DEPLOYMENT
    # Servers record a promotion a moment after it has happened, so the master may rightly lack an unsettled one.
    epoch = own.epoch if own.is_settled else own.epoch - 1
    if master.epoch < epoch:
        return Conflict.OLDER_EPOCH
    if epoch <= 0 or master.promotion(epoch) == own.promotion(epoch):
        return None
    return Conflict.DIVERGED if master.promotion(epoch) else Conflict.TOO_FAR_AHEAD
