"""No acknowledged write is lost that a usable replica has (property 36).

A write counts when a client got the answer from the server that the newest configuration names. What an old master
accepts after it was replaced belongs to no later master. What the new master lacks at its promotion is lost, and counts
no more: the next decision is judged by itself.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from trio_sentinel.model.state import FailoverMode, Master
from trio_sentinel.model.values import Address
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.sim.properties.records import kept_line
from trio_sentinel.sim.properties.standing import is_drained

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel, Write

FRESH_MS: Final = 1500
"""A replica whose last INFO is older does not count as one that the leader could choose."""
DISOBEYED_MS: Final = 60_000
"""For this long a leader need not choose a replica again that did not become the master when it was told to: its
clients may be paused by somebody else, and the next attempt may end in the same way."""


class Acknowledged:
    """The writes that count, for each master."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._writes: dict[str, list[Write]] = {}
        self._ordered: dict[tuple[str, Address], int] = {}
        """When a sentinel last told a server to become the master. Those that did are no longer there."""

    def note(self, name: str, write: Write, server: Address) -> None:
        """A client of `name` heard that `server` accepted its write."""
        if server == self._named(name):
            self._writes.setdefault(name, []).append(write)

    def lacking(self, name: str, server: FakeServer) -> list[Write]:
        """The writes that count, and that `server` does not have."""
        return [write for write in self._writes.get(name, ()) if not server.has(write)]

    def is_master(self, server: Address) -> bool:
        """Whether the newest configuration of any master names this server."""
        names = {name for one in self.cluster.each_up() for name in one.engine.state.masters}
        return any(self._named(name) == server for name in names)

    def _named(self, name: str) -> Address | None:
        """The master in the newest configuration, also where the leader died before it could tell the others."""
        known = [one.master(name) for one in self.cluster.each_up()]
        named = [(master.config_epoch, master.current_address) for master in known if master is not None]
        kept = [kept_line(one, name) for one in self.cluster.sentinels.values() if not one.up]
        named += [(line.config_epoch, line.address) for line in kept if line is not None]
        return max(named, key=lambda one: one[0], default=(0, None))[1]

    def promoted(self, name: str, address: Address) -> None:
        """A replica has become the master. Writes that it does not have are lost now."""
        server = self.cluster.servers.get(address)
        self._ordered = {key: at_ms for key, at_ms in self._ordered.items() if key[1] != address}
        if server is not None and name in self._writes:
            self._writes[name] = [write for write in self._writes[name] if server.has(write)]

    def chosen(self, sentinel: SimSentinel, master: Master, address: Address) -> None:
        """A leader chooses the replica at `address`. No other one may have everything that it has, and more."""
        self._ordered[sentinel.name, address] = self.cluster.world.now_ms
        chosen = self.cluster.servers.get(address)
        if chosen is None or master.name not in self._writes:
            return
        if master.failover is not None and master.failover.mode is FailoverMode.COORDINATED:
            return  # it gets everything before the master hands over (property 38)
        names = self.cluster.network.names
        if any(sentinel.place_of(one) != one or one.host in names.shared for one in (address, master.address)):
            return  # a name leads this sentinel to another server, whose data it has seen
        if not chosen.up or chosen.run_id != master.replicas[address].run_id:
            return  # the process that told what it has ended a moment ago
        if chosen.loading and not chosen.starting:
            return  # or a copy has just begun to replace its data
        writes, lacking = self._writes[master.name], self.lacking(master.name, chosen)
        if not lacking:
            return
        ordered = master.failover is not None and master.failover.mode is FailoverMode.FORCED
        if ordered and master.address != self._named(master.name):
            return  # it is forced to go on from a master that does not count, in a part without a majority
        old = self.cluster.servers.get(master.address)
        by_hand = old is not None and old.master == address and chosen.master is None
        known = sentinel.engine.observations.servers
        if (
            ordered
            and old is not None
            and old.master is not None
            and not known[master.name, master.address].was_leading
        ):
            return  # its master was made a replica before this sentinel heard it, so no history is known to count
        was_told = known[master.name, master.address].keys != 0  # it may have got its first keys since its last INFO
        keys = known[master.name, address].keys
        empty = chosen.offset == 0 and not keys and was_told and old is not None and old.offset > 0
        require(ordered or not empty, 36, f"{sentinel.name} chooses {address}, which has no data")
        for other in (self.cluster.servers[one] for one in master.replicas if one in self.cluster.servers):
            told = self._told(sentinel, master, other) if other is not chosen else None
            if told is None or (other.priority > chosen.priority and other.branch == chosen.branch):
                continue
            if by_hand and not other.has(chosen.last_write):
                continue  # operators have made it the master of the old one, and either choice loses writes
            if _looks_older(sentinel, master, other.replid, chosen.replid):
                continue
            more = sum(told.get(write.branch, -1) >= write.offset for write in lacking)
            whole = all(told.get(write.branch, -1) >= write.offset for write in writes if chosen.has(write))
            text = f"{sentinel.name} chooses {address}, which lacks {more} acknowledged writes that {other.address} has"
            require(not (more and whole), 36, text)

    def _told(self, sentinel: SimSentinel, master: Master, server: FakeServer) -> dict[int, int] | None:
        """Up to which offset a usable replica has each branch, by its last INFO; None if it is not usable."""
        observed = sentinel.engine.observations.servers.get((master.name, server.address))
        if observed is None or not observed.command.open or observed.info_at_ms is None or observed.loading:
            return None
        if not observed.identified or sentinel.place_of(server.address) != server.address:
            return None  # its connection is new, and nobody knows yet who answers there; or its name leads elsewhere
        if observed.refused_orders:
            return None  # its rights were too few when they were last tried
        ordered_at_ms = self._ordered.get((sentinel.name, server.address))
        if ordered_at_ms is not None and self.cluster.world.now_ms - ordered_at_ms < DISOBEYED_MS:
            return None
        fresh_ms = max(sentinel.clock_ms() - FRESH_MS, master.s_down_since_ms or 0)
        usable = (
            server.runs
            and server.obeys
            and server.priority != 0
            and not is_drained(sentinel.engine.state, server.address, sentinel.clock_ms())
            and server.master is not None
            and not master.replicas[server.address].s_down
            and self.cluster.network.is_clear(sentinel.address.host, server.address.host)
        )
        if not usable or observed.info_at_ms < fresh_ms or observed.replid != server.replid or observed.priority == 0:
            return None
        return {**server.lineage, server.branch: observed.repl_offset}


def _looks_older(sentinel: SimSentinel, master: Master, history: str, chosen: str) -> bool:
    """Whether no INFO has told a sentinel what two histories have in common, and it has known the first one longer. The
    servers forget that after two restarts. It looks just the same when a master has loaded an append-only file, and the
    other one has missed that."""
    parts = _parts(sentinel, chosen)
    first = next((one for one in (*master.histories, *sentinel.origins) if one == history or one in parts), None)
    return first == history and parts.isdisjoint(_parts(sentinel, history))


def _parts(sentinel: SimSentinel, history: str | None) -> set[str]:
    """A history, and all from which a sentinel has heard that it goes on."""
    found = set[str]()
    while history is not None and history not in found:
        found.add(history)
        history = sentinel.origins.get(history)
    return found
