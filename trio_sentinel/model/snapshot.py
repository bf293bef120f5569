"""What must survive a crash, as one frozen value: the part of the state that sentinel.conf holds.

``wire/conf/`` turns it into text and back; ``model/replay.py`` turns it into events that rebuild the state.
"""

from __future__ import annotations

from msgspec import Struct

from trio_sentinel.model.records.ledger import Ledger
from trio_sentinel.model.records.override_kinds import StandingOrder
from trio_sentinel.model.settings import GlobalSettings, MasterSettings
from trio_sentinel.model.values import Address, Epoch, RunId


class MasterSnapshot(Struct, frozen=True, kw_only=True):
    """One master as the file knows it. ``address`` is the promoted replica's from the promotion on
    (protocol/failover.md 7)."""

    name: str
    address: Address
    settings: MasterSettings
    config_epoch: Epoch = 0
    leader_epoch: Epoch = 0
    replicas: tuple[Address, ...] = ()
    peers: tuple[tuple[RunId, Address], ...] = ()
    histories: tuple[str, ...] = ()
    """The last replication ids of its data, the newest at the end."""
    ledger: Ledger = Ledger()
    """The same IDs with their forks, and the replicas that are out of sync. Empty in files of format 1 and 2."""


class Snapshot(Struct, frozen=True, kw_only=True):
    """Everything that is written to sentinel.conf by the sentinel itself; ``my_id`` is None before the first start."""

    my_id: RunId | None
    current_epoch: Epoch
    settings: GlobalSettings
    masters: tuple[MasterSnapshot, ...] = ()
    orders: tuple[StandingOrder, ...] = ()
