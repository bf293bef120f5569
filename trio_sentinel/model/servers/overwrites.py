"""The check before a sentinel makes a server copy a master (``records/provenance.py``). It reads only what the two
servers report, and nothing that an election has found out. The ranking asks it too, to avoid a refused master."""

from __future__ import annotations

from collections.abc import Collection

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.records import provenance
from trio_sentinel.model.records.provenance import Conflict, Provenance
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Role


def is_allowed(s: Situation, master: Master, server: Address, to: Address) -> bool:
    """Whether `server` may lose its data to `to`. That waits until both have reported their notes."""
    observed, target = s.server(master, server), s.server(master, to)
    if _has_nothing_to_lose(observed, target) or rescued(s, master) == to:
        return True
    both = (observed, target)
    if s.confirmations(master):
        are_read = all(one.durability.settings_are_current or one.durability.settings_error for one in both)
    else:
        are_read = not any(map(_may_have_unread_provenance, both))
    return are_read and conflict(s, master, server, to) is None


def _may_have_unread_provenance(observed: ServerObservation) -> bool:
    """Whether the title of this process has yet to arrive. Only a server with an append-only file has a provenance."""
    if observed.data is None or observed.data.aof_bytes is None or _provenance_of(observed) is not None:
        return False
    known, opened_at_ms = observed.durability, observed.command.opened_at_ms or 0
    # Replies come in order. So if a later INFO was answered first, the server has no title, or does not reveal it.
    has_none = opened_at_ms <= known.title_asked_at_ms < observed.info_asked_at_ms
    return known.title_read_at_ms < min(opened_at_ms, observed.run_id_changed_at_ms or 0) and not has_none


def conflict(s: Situation, master: Master, server: Address, to: Address) -> Conflict | None:
    """Why `server` is kept from copying `to`."""
    observed, target = s.server(master, server), s.server(master, to)
    if _has_nothing_to_lose(observed, target) or rescued(s, master) == to:
        return None
    return provenance.conflict(_provenance_of(observed), _provenance_of(target))


def outdated(s: Situation, master: Master, servers: Collection[Address]) -> set[Address]:
    """The servers whose data is from before a failover or restore that another of them has been through. A server takes
    a provenance before the data arrives, so only a settled one is evidence."""
    reported = {one: its for one in servers if (its := _provenance_of(s.server(master, one))) is not None}
    pairs = ((one, later) for later, its in reported.items() if its.is_settled for one in reported)
    return {one for one, later in pairs if conflict(s, master, later, one) and not conflict(s, master, one, later)}


def is_held(s: Situation, master: Master, server: Address) -> bool:
    """Whether a server answers, and is kept from copying a master that answers too."""
    observed = s.server(master, server)
    do_answer = observed.command.open and not observed.loading and s.server(master).command.open
    is_stray = master.replicas[server].role is Role.MASTER or positions.follows_another(s, master, observed)
    if not (do_answer and master.role is Role.MASTER and is_stray):
        return False
    return conflict(s, master, server, master.address) is not None


def rescued(s: Situation, master: Master) -> Address | None:
    """The present or coming master, if this sentinel has chosen it in a rescue. The operator has then accepted that it
    overwrites all others. ``serve`` asks for this, and records it in that server's provenance."""
    running, lineage = master.failover, s.lineage(master)
    chosen = master.address if master.config_epoch == lineage.rescued_in else None
    if running is not None and running.epoch == lineage.rescued_in:
        chosen = running.promoted
    has_restarted = chosen is not None and (s.server(master, chosen).run_id_changed_at_ms or 0) > lineage.rescued_at_ms
    return None if has_restarted else chosen


def application_keys(observed: ServerObservation) -> int | None:
    """The number of its keys without the position marker; None before its first INFO."""
    return observed.keys and observed.keys - (observed.durability.marker.key is not None)


def _has_nothing_to_lose(observed: ServerObservation, target: ServerObservation) -> bool:
    """Whether it has no key of an application, or the target continues its replication stream."""
    is_empty = application_keys(observed) == 0
    return is_empty or (observed.replid is not None and observed.replid in (target.replid, target.replid2))


def _provenance_of(observed: ServerObservation) -> Provenance | None:
    note = observed.notes.provenance
    return note.value if note is not None else None
