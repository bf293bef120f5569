"""A detached server is a replica of ``127.a.b.c`` port 0, where nothing can listen. It keeps its data and its offset.

REPLICAOF carries no epoch, so the address does: ``a.b.c`` is the epoch of the leader that detached the server. Every
sentinel reads it in INFO, and leaves a server alone that a newer leader holds. Each transaction of a sentinel also
closes the connections of all others. So a command that was decided on an older INFO never arrives.
"""

from __future__ import annotations

import re
from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.values import Address, Epoch

EPOCHS: Final = 2**24
"""The address holds the epoch modulo this."""
_HOST: Final = re.compile(r"127\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})")


def mark(epoch: Epoch) -> Address:
    """The address that a server replicates from when a leader of `epoch` has detached it."""
    return Address("127." + ".".join(map(str, (epoch % EPOCHS).to_bytes(3))), 0)


UNASSIGNED: Final = mark(-1)
"""For a server that no leader has compared with the master. Only an election attaches it, or a sentinel whose master
has W replicas. With the mark of its own epoch, a sentinel that has missed a failover would attach it."""


def is_mark(address: Address) -> bool:
    """Whether a server that replicates from `address` is detached."""
    return address.port == 0 and _HOST.fullmatch(address.host) is not None


def is_detached(observed: ServerObservation) -> bool:
    """Whether a server was detached at its last INFO."""
    return not observed.durability.as_master and is_mark(observed.replicates_from)


def detached_in(observed: ServerObservation, near: Epoch) -> Epoch | None:
    """The epoch in which a server was detached, taken to be the one closest to `near`; None if it is not detached."""
    found = _HOST.fullmatch(observed.replicates_from.host) if is_detached(observed) else None
    if found is None:
        return None
    a, b, c = map(int, found.groups())
    return near + ((a << 16) + (b << 8) + c - near + EPOCHS // 2) % EPOCHS - EPOCHS // 2
