"""Finds replication links that carry nothing in either direction, although the replica reports them as up.

A stalled process looks the same in its first INFO after the stall. So both ends must keep answering, and keep reporting
the same thing (``decide/silent_links.py``).
"""

from __future__ import annotations

from trio_sentinel.model.observations import ServerObservation, SilentLink
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.data.positions import ACKNOWLEDGED_MS
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import InfoReading, Role


def note_master(s: Situation, master: Master, reading: InfoReading) -> None:
    """Note which replicas the master does not hear, and ask those for INFO."""
    is_serving = reading.role is Role.MASTER and reading.replid is not None and not reading.loading
    heard = positions.heard_replicas(s, master, reading, within_ms=ACKNOWLEDGED_MS)
    for address in master.replicas:
        replica = s.server(master, address)
        if address in heard or not is_serving:
            replica.silent_link = None
            continue
        if replica.silent_link is None:
            replica.silent_link = SilentLink(master_offset=reading.written_offset or 0)
            if replica.master_link_up:
                replica.polling.make_due()
                s.due_sooner.append(replica)
        behind = (reading.written_offset or 0) - replica.repl_offset
        replica.silent_link.is_in_backlog = positions.is_in_backlog(reading, behind)


def note_replica(s: Situation, master: Master, replica: ServerObservation, link: SilentLink) -> None:
    """A replica that the master does not hear has sent INFO. Note since when it has lacked the same part of the stream,
    and ask the master again."""
    at_master = s.server(master)
    is_linked = replica.master_link_up and s.follows(replica, master.address)
    is_behind = replica.replid == at_master.replid and replica.repl_offset < link.master_offset
    if not (is_linked and (is_behind or _is_on_earlier_stream(s, master, replica))):
        replica.silent_link = None
    elif link.offset != replica.repl_offset or s.now_ms - replica.info_asked_at_ms > ACKNOWLEDGED_MS:
        link.offset, link.since_ms = replica.repl_offset, s.now_ms
    elif at_master.info_asked_at_ms < link.since_ms + ACKNOWLEDGED_MS <= s.now_ms:
        at_master.polling.make_due()
        s.due_sooner.append(at_master)


def _is_on_earlier_stream(s: Situation, master: Master, replica: ServerObservation) -> bool:
    """Whether a replica has a replication ID that the master has left. A link outlasts the master's process if no reset
    arrives. The new ID must be in the ledger: until then, the replica may have to replace the restarted master."""
    return master.ledger.newest == s.server(master).replid and replica.replid in master.ledger.replids[:-1]
