"""The check before a sentinel makes a server copy a master (``records/provenance.py``). It reads only what the two
servers report, and nothing that an election has found out."""

from __future__ import annotations

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.records import provenance
from trio_sentinel.model.records.provenance import Conflict, Provenance
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Role


def is_allowed(s: Situation, master: Master, server: Address, to: Address) -> bool:
    """Whether `server` may lose its data to `to`. In durable mode, that waits until both have reported their notes."""
    observed, target = s.server(master, server), s.server(master, to)
    if _has_nothing_to_lose(observed, target) or _is_passed_over(master, observed):
        return True
    are_read = all(one.durability.settings_are_current or one.durability.settings_error for one in (observed, target))
    return (are_read or not s.confirmations(master)) and conflict(s, master, server, to) is None


def conflict(s: Situation, master: Master, server: Address, to: Address) -> Conflict | None:
    """Why `server` is kept from copying `to`."""
    observed, target = s.server(master, server), s.server(master, to)
    if _has_nothing_to_lose(observed, target) or _is_passed_over(master, observed):
        return None
    return provenance.conflict(_provenance_of(observed), _provenance_of(target))


def is_held(s: Situation, master: Master, server: Address) -> bool:
    """Whether a server answers, and is kept from copying a master that answers too."""
    observed = s.server(master, server)
    do_answer = observed.command.open and not observed.loading and s.server(master).command.open
    if not (do_answer and master.role is Role.MASTER and is_stray(s, master, observed)):
        return False
    return conflict(s, master, server, master.address) is not None


def is_stray(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica would have to be attached."""
    return master.replicas[observed.address].role is Role.MASTER or positions.follows_another(s, master, observed)


def _has_nothing_to_lose(observed: ServerObservation, target: ServerObservation) -> bool:
    """Whether it has no key of an application, or the target continues its replication stream."""
    is_empty = observed.keys is not None and observed.keys <= (observed.durability.marker.key is not None)
    return is_empty or (observed.replid is not None and observed.replid in (target.replid, target.replid2))


def _is_passed_over(master: Master, observed: ServerObservation) -> bool:
    """Whether an operator's rescue, which this sentinel leads or has led, has preferred other data to this server's."""
    running = master.failover
    if running is not None:
        return running.order is not None and running.order.rescue
    return observed.durability.passed_over_in == master.config_epoch


def _provenance_of(observed: ServerObservation) -> Provenance | None:
    note = observed.notes.provenance
    return note.value if note is not None else None
