"""A master that comes back does no harm (properties 44 and 45).

One that was replaced takes writes that will be lost. One that was started again with older data has them copied by its
replicas. Both are a race of seconds, which any other fault may decide: so both are judged while nothing else is broken.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from itertools import takewhile
from typing import TYPE_CHECKING, Final

from trio_sentinel.model.events import (
    MasterMonitored,
    MasterReset,
    MasterSwitched,
    ReplicaConverted,
    ServerIdentified,
    ServerRebooted,
)
from trio_sentinel.model.values import ServerLink
from trio_sentinel.sim.properties.broken import require

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, RecordedEvent, SimSentinel

DEMOTED_MS: Final = 5000
"""How long a master that was replaced may take writes while a sentinel is connected: the others say hello twice."""
RESCUED_MS: Final = 3000
"""How long a master may be named that lacks writes of a replica. The replica copies its data after five seconds."""
QUICK_SAVE_MS: Final = 100
KNOWN_MS: Final = 1000
"""A sentinel that is started with an old file hears of the new master sooner, and has not seen what led to it."""
BEGINNINGS: Final = MasterMonitored | MasterReset | MasterSwitched
"""After these a sentinel watches a master anew."""


class Returns:
    """Looks for masters that are back and must not stay masters."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._since_ms: dict[Hashable, int] = {}
        """What is wrong now, and since when nothing has changed about it."""

    def look(self) -> None:
        """To be called once a second."""
        now_ms, before = self.cluster.world.now_ms, self._since_ms
        self._since_ms = {}
        for name in self.cluster.settings:
            for number, limit_ms, server, text in self._wrong(name):
                lives = self._lives()
                situation = number, server.address, len(self.cluster.notes), lives
                since_ms = self._since_ms[situation] = before.get(situation, now_ms)
                require(now_ms - since_ms <= limit_ms, number, f"for {now_ms - since_ms} ms {server.address} {text}")

    def _lives(self) -> tuple[int, ...]:
        """Another value whenever a process was started."""
        cluster = self.cluster
        return *(one.life for one in cluster.servers.values()), *(one.life for one in cluster.each_up())

    def _wrong(self, name: str) -> Iterator[tuple[int, int, FakeServer, str]]:
        """The property, its time, the server and what it does."""
        cluster = self.cluster
        servers = [cluster.servers[address] for address, home in cluster.master_names.items() if home == name]
        unlinked = [server for server in servers if server.runs and (server.master is None or not server.link_up)]
        master = self._agreed(name) if len(unlinked) > 1 else None
        if master is None or not master.writable:
            return
        for server in unlinked:
            if server.master is None and self._was_replaced(name, server, master):
                yield 44, DEMOTED_MS, server, f"takes writes, though {master.address} has replaced it"
            elif server.master == master.address and self._has_lost_writes(name, server, master):
                yield 45, RESCUED_MS, master, f"stays the master without writes that {server.address} has"

    def _agreed(self, name: str) -> FakeServer | None:
        """The server that all sentinels name under one epoch, if nothing is wrong with them or the network."""
        cluster = self.cluster
        if cluster.network.has_faults or any(one.save_ms[1] > QUICK_SAVE_MS for one in cluster.sentinels.values()):
            return None
        if not cluster.checker.availability.can_all_decide(name):
            return None
        named = {(master.current_address, master.config_epoch) for master in cluster.watching(name).values()}
        return cluster.servers.get(named.pop()[0]) if len(named) == 1 else None

    def _was_replaced(self, name: str, server: FakeServer, master: FakeServer) -> bool:
        """Whether a sentinel has seen `master` take the place of `server`, and nobody has stood since."""
        watching = self.cluster.watching(name)
        if server is master or not (server.writable and server.obeys) or server.guests:
            return False
        if any(view.leader_epoch > view.config_epoch or view.failover is not None for view in watching.values()):
            return False
        if self.cluster.network.proven:
            return False  # hellos on servers may be recordings, and with many masters the direct ones are rare
        if _promoted_at_ms(server) >= _promoted_at_ms(master):
            return False  # both were masters when one was chosen: their histories do not show which
        its_own = {server.address, *(one.address for one in server.replicas())}  # with others it may be a stranger
        knowing = (one for one, view in watching.items() if its_own <= view.replicas.keys())
        if any(self._saw_restart(name, one, master) for one in watching):
            return False  # it may have lost what only the old one has
        return any(_reaches(one, name, server) and self._saw_it_go(name, one, server, master) for one in knowing)

    def _saw_it_go(self, name: str, sentinel: SimSentinel, server: FakeServer, master: FakeServer) -> bool:
        """Whether the present process of a sentinel has heard `server` as its master, which nobody made anything else,
        and has switched from it to `master`, and can tell that its history is the older one."""
        events = self._events(name, sentinel)
        beginnings = [one for one in events if isinstance(one.event, BEGINNINGS)]
        if len(beginnings) < 2:
            return False
        began, switched = beginnings[-2:]
        if not isinstance(switched.event, MasterSwitched) or began.at_ms < _promoted_at_ms(server):
            return False
        heard = (one.event for one in events if began.at_ms <= one.at_ms < switched.at_ms - KNOWN_MS)
        identified = any(isinstance(event, ServerIdentified) and event.address == server.address for event in heard)
        if not identified or switched.event.old != server.address or switched.event.only_in_file:
            return False
        later = [one.event for one in events if one.at_ms > switched.at_ms]
        if any(isinstance(event, ReplicaConverted) and event.address == server.address for event in later):
            return False  # it has not obeyed, and is told less and less often
        restarted = any(isinstance(event, ServerRebooted) and event.run_id == server.run_id for event in later)
        history = server.replid2 if restarted else server.replid
        known = history in sentinel.engine.state.masters[name].histories
        return known and _heard_first(sentinel, history, master.replid)

    def _has_lost_writes(self, name: str, server: FakeServer, master: FakeServer) -> bool:
        """Whether a usable replica has acknowledged writes that its master lost by a restart, which all have seen.
        One that has taken more since than it lost stays the master."""
        checker, watching = self.cluster.checker, self.cluster.watching(name)
        if server.offset <= master.offset or not any(map(server.has, checker.acknowledged.lacking(name, master))):
            return False
        seen = all(self._saw_restart(name, sentinel, master) for sentinel in watching)
        return seen and bool(checker.availability.usable(name, list(watching), server.address))

    def _saw_restart(self, name: str, sentinel: SimSentinel, master: FakeServer) -> bool:
        """Whether a sentinel has found the present process in the place of another one, while that was its master."""
        latest = (one.event for one in reversed(self._events(name, sentinel)))
        since = takewhile(lambda event: not isinstance(event, BEGINNINGS), latest)
        return any(isinstance(event, ServerRebooted) and event.run_id == master.run_id for event in since)

    def _events(self, name: str, sentinel: SimSentinel) -> list[RecordedEvent]:
        """What the present process of a sentinel has noted about the servers of a master."""
        return [
            one
            for one in self.cluster.event_log
            if one.who == sentinel.name
            and one.at_ms >= sentinel.started_at_ms
            and isinstance(one.event, BEGINNINGS | ReplicaConverted | ServerIdentified | ServerRebooted)
            and one.event.subject.master == name
        ]


def _reaches(sentinel: SimSentinel, name: str, server: FakeServer) -> bool:
    """A name may still lead elsewhere for a while."""
    leads_there = sentinel.place_of(server.address) == server.address
    return leads_there and sentinel.is_connected(ServerLink(name, server.address))


def _heard_first(sentinel: SimSentinel, history: str | None, other: str) -> bool:
    """Whether a sentinel has heard of a history sooner than of the other one."""
    return next((one for one in sentinel.origins if one in (history, other)), other) != other


def _promoted_at_ms(master: FakeServer) -> int:
    return master.history[-1][0] if master.history else 0
