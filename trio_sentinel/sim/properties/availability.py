"""There is a master that takes writes (property 35).

While enough sentinels to elect a leader and a usable replica reach each other, there must be one soon after the last
change for the worse. Once a second this looks at the processes themselves, not at what the sentinels believe.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import TYPE_CHECKING, Final

from attrs import frozen

from trio_sentinel.model.events import AgreedDown, MasterMonitored
from trio_sentinel.model.values import Address
from trio_sentinel.sim.properties import durable
from trio_sentinel.sim.properties.broken import SHARED_ID, abstain, require
from trio_sentinel.sim.properties.failovers import CUT_OFF_MS, FAR_BEHIND_MS, watches_since_ms
from trio_sentinel.sim.properties.recognition import looks_foreign
from trio_sentinel.sim.properties.records import kept_line, past_world_ms
from trio_sentinel.sim.properties.standing import is_drained, is_paused

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel

LOOK_EVERY_MS: Final = 1000
REPLACED_MS: Final = 30_000
"""How long there may be no master, besides `down-after-milliseconds`."""
DATA_WAIT_MS: Final = 20_000
"""How much longer that may take while a server that cannot be promoted may have the newest data."""
ROUNDING_MS: Final = 1000
RECONNECT_MS: Final = 12_000
"""How long a sentinel, or stock in its place, may need to reach a server that has started."""
MIGRATING: Final = "the master replicates from a server that the sentinels' files do not list"
SLOW_SAVE_MS: Final = 1000
"""A sentinel whose saves take longer, apart from their fsyncs, does not count as one that works."""
FAILOVER_FSYNCS: Final = 40
"""On slow disks a failover may take this many fsyncs longer. An attempt needs ten in a row: two each for the
candidacy, the vote, the promotion, its save, and a peer's switch. Three attempts may fail before it."""


@frozen
class Gap:
    """A master is missing since `since_ms`, and nothing has changed since then but what sentinels decide."""

    situation: Hashable
    since_ms: int


class Availability:
    """Looks for masters that could be replaced and are not."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.gaps: dict[str, Gap] = {}
        """By the name of a master that is missing, and could be there."""

    def begin(self) -> None:
        self.cluster.world.every(LOOK_EVERY_MS, self._look)

    def _look(self) -> None:
        for name in self.cluster.settings:
            working = [one for one in self.cluster.each_up() if _works(one, name)]
            if working and self._has_master(name, working):
                pass  # only the seconds without a master count as judged or abstained
            elif (why := self._exemption(name, working)) is not None:
                abstain(35, why)
            elif not (deciding := self._deciding(name, working)):
                abstain(35, self._why_undecided(name, working))
            elif (why := durable.why_no_failover(self.cluster, name, deciding)) is not None:
                abstain(35, why)
            elif not self._has_master(name, deciding):
                if (why := self._limit(name, deciding)) is None:
                    self._is_missing(name, deciding)
                    continue
                abstain(35, why)
            self.gaps.pop(name, None)

    def _exemption(self, name: str, working: list[SimSentinel]) -> str | None:
        """Why no master is promised, whoever reaches whom."""
        cluster = self.cluster
        reasons = {
            MIGRATING: may_be_migrating(cluster, name),
            "an operator has paused failover": any(is_paused(one, name) for one in working),
            "some sentinels are stock": cluster.has_stock,
            SHARED_ID: bool(cluster.checker.history.duplicate_ids),
            "DNS is faulty": not cluster.network.names.is_well,
        }
        return next((why for why, holds in reasons.items() if holds), None)

    def _limit(self, name: str, deciding: list[SimSentinel]) -> str | None:
        """Why no sentinel can know that promoting a usable server is harmless."""
        cluster = self.cluster
        usable = [cluster.servers[one] for one in self.usable(name, deciding)]
        if all(looks_foreign(cluster, one) for one in usable):
            return "the usable servers cannot be told from another deployment's"
        servers = (cluster.servers[address] for address, home in cluster.master_names.items() if home == name)
        absent = [one for one in servers if not one.up and one.disk.mode.value != "none"]
        if len(absent) > 1 and not any(one.data.keys for one in usable):
            return "the usable servers are empty, and the file of a missing replica may have data"
        return None

    def _is_missing(self, name: str, deciding: list[SimSentinel]) -> None:
        """Require that it has not been so for too long."""
        now_ms, usable = self.cluster.world.now_ms, self.usable(name, deciding)
        sentinels = tuple((one.name, one.life) for one in deciding)
        lives = tuple(server.life for server in self.cluster.servers.values())
        situation = len(self.cluster.notes), tuple(usable), sentinels, lives
        gap = self.gaps.get(name)
        if gap is None or gap.situation != situation:
            gap = self.gaps[name] = Gap(situation, now_ms)
        down_after_ms = max(one.engine.state.masters[name].settings.down_after_ms for one in deciding)
        waited_ms = now_ms - gap.since_ms
        text = f"{name} has had no writable master for {waited_ms} ms; usable: {', '.join(map(str, usable))}"
        limit_ms = down_after_ms + REPLACED_MS + (DATA_WAIT_MS if self.may_wait_for_data(name, usable) else 0)
        limit_ms += max(_pause_ms(one, name, usable, gap) for one in deciding)
        limit_ms += FAILOVER_FSYNCS * max(one.hardware.fsync_ms for one in self.cluster.servers.values())
        require(waited_ms <= limit_ms, 35, text)

    def may_wait_for_data(self, name: str, usable: list[Address]) -> bool:
        """Whether sentinels may be waiting for a server with more data: besides the master, another one is unusable,
        or no usable one has the last acknowledged write."""
        cluster = self.cluster
        unusable = sum(home == name and address not in usable for address, home in cluster.master_names.items())
        writes = cluster.writers[name].writes[-1:] if name in cluster.writers else []
        return unusable > 1 or not any(all(map(cluster.servers[address].has, writes)) for address in usable)

    def _deciding(self, name: str, working: list[SimSentinel]) -> list[SimSentinel]:
        """Sentinels that know and reach each other and a usable server, if they are enough to elect a leader."""
        cluster = self.cluster
        reaching = (
            self._friends(name, [one for one in working if self.usable(name, [one], address)])
            for address, home in cluster.master_names.items()
            if home == name
        )
        found = max(reaching, key=len, default=[])
        enough = all(len(found) >= one.engine.state.masters[name].votes_needed for one in found)
        return found if enough else []

    def _why_undecided(self, name: str, working: list[SimSentinel]) -> str:
        friends = self._friends(name, [*working])
        if friends and all(len(friends) >= one.engine.state.masters[name].votes_needed for one in friends):
            return "enough sentinels work, but they reach no usable server"
        return "too few working sentinels reach each other"

    def _friends(self, name: str, found: list[SimSentinel]) -> list[SimSentinel]:
        """Those of `found` that all know and reach each other."""
        while found:
            known = {one: sum(self._know(one, other, name) for other in found if other is not one) for one in found}
            loner = min(found, key=lambda one: known[one])
            if known[loner] == len(found) - 1:
                break
            found.remove(loner)
        return found

    def _know(self, one: SimSentinel, other: SimSentinel, name: str) -> bool:
        known = [
            each.engine.state.masters[name].peers.get(peer.engine.state.my_id)
            for each, peer in ((one, other), (other, one))
        ]
        addresses = [None if peer is None else peer.address for peer in known]
        clear = self.cluster.network.is_clear(one.address.host, other.address.host)
        return clear and addresses == [other.address, one.address]

    def usable(self, name: str, deciding: list[SimSentinel], *addresses: Address) -> list[Address]:
        """The servers, or those at `addresses`, that may be promoted: these sentinels know and reach them, and they
        answer, obey, have data and a priority above 0, and have not been without their master for too long."""
        return [
            address
            for address, server in self.cluster.servers.items()
            if (not addresses or address in addresses)
            and server.runs
            and server.obeys
            and not server.is_stopping
            and not (server.old and server.paused)  # it answers no client then
            and server.priority != 0
            and server.offset > 0
            and (server.data.keys > 0 or self._is_visibly_empty(name, deciding, server))
            and not any(is_drained(one.engine.state, address, one.clock_ms()) for one in deciding)
            and all(_knows(one, name, address) for one in deciding)
            and not any(is_stale(one, name, server) for one in deciding)
            and self._reach(deciding, server)
            and not self._is_unknown(name, deciding, server)
        ]

    def _is_visibly_empty(self, name: str, deciding: list[SimSentinel], replica: FakeServer) -> bool:
        """Whether no server has keys, and sentinels can know that. A master that restarts empty, and falls silent
        before a running sentinel or this replica has heard from it, looks like a partitioned one with all its data."""
        cluster = self.cluster
        if any(one.data.keys for one in cluster.servers.values()):
            return False
        for view in (one.engine.state.masters[name] for one in deciding):
            master, link = cluster.servers.get(view.address), view.link()
            if master is not None and master.life > 1 and not (master.host_up and self._reach(deciding, master)):
                heard_at_ms = [past_world_ms(one, one.pongs[link]) for one in cluster.each_up() if link in one.pongs]
                if max([replica.current_at_ms, *heard_at_ms]) < master.started_at_ms:
                    return False
        return True

    def _is_unknown(self, name: str, deciding: list[SimSentinel], server: FakeServer) -> bool:
        """Whether a server became a master before all these sentinels began to watch. While the master is dead, nothing
        shows them whose data it has, and they leave it alone. They also leave a master alone that has foreign
        replicas."""
        if server.master is None and server.guests:
            return True
        if server.master is not None or not server.history:
            return False
        later = (one for one in self.cluster.event_log if one.at_ms > server.history[-1][0])
        began = {
            one.who for one in later if isinstance(one.event, MasterMonitored) and one.event.subject.master == name
        }
        return began.issuperset(one.name for one in deciding)

    def _reach(self, deciding: list[SimSentinel], server: FakeServer) -> bool:
        network = self.cluster.network
        return not network.has_faults or all(
            network.is_clear(one.address.host, server.address.host) for one in deciding
        )

    def _has_master(self, name: str, deciding: list[SimSentinel]) -> bool:
        """Whether all of them send clients to the same server, and it takes writes. One that is loading will: sentinels
        count it as alive. It also counts as alive when the sentinels that cannot reach it are too few to elect a
        leader. Clients that an operator has paused are no concern of sentinels."""
        named: set[Address] = {one.engine.state.masters[name].current_address for one in deciding}
        server = self.cluster.servers.get(named.pop())
        if named or server is None or server.master is not None or not server.runs:
            return False
        cut_off = [one for one in deciding if not self.cluster.network.connects(one.address.host, server.address.host)]
        needed = min(one.engine.state.masters[name].votes_needed for one in deciding)
        return (
            server.condition.is_alive and len(cut_off) < needed and not self._is_fenced_in_vain(name, deciding, server)
        )

    def _is_fenced_in_vain(self, name: str, deciding: list[SimSentinel], master: FakeServer) -> bool:
        """Whether a durable master refuses writes, although enough servers could replicate from it and none is
        synchronising."""
        cluster, needed = self.cluster, self.cluster.extras.confirmations(name)
        if not needed or not master.writable or master.accepts_deletions or master.limits.is_full(cluster.world.now_ms):
            return False
        others = [cluster.servers[one] for one in self.usable(name, deciding) if one != master.address]
        able = [one for one in others if cluster.network.is_clear(one.address.host, master.address.host)]
        idle = [one for one in able if not (one.syncing or one.has_wrong_password)]
        return len(idle) >= needed and self._reach(deciding, master)


def may_be_migrating(cluster: Cluster, name: str) -> bool:
    """Whether the master replicates from an outside service. To a sentinel that got a new file after the master had
    become a replica, a member that this file does not list is one, too. Enough of those prevent a quorum."""

    def is_new(sentinel: SimSentinel) -> bool:
        line = kept_line(sentinel, name)
        server = None if line is None else cluster.servers.get(line.address)
        if line is None or server is None or server.master is None or not server.master.port or not server.runs:
            return False
        if (source := cluster.servers.get(server.master)) is not None and source.runs and source.master is None:
            return False  # they can follow it to that master
        return not (line.config_epoch or line.ledger.entries or server.master in (line.address, *line.replicas))

    new = sum(map(is_new, cluster.sentinels.values()))
    return cluster.is_migrating(name) or (new > 0 and len(cluster.sentinels) - new < cluster.settings[name].quorum)


def _missed_ms(sentinel: SimSentinel, name: str, replica: FakeServer) -> int:
    """For how long the master of this sentinel has outlived the link of a replica, or may have, before the sentinel
    began to watch. INFO has whole seconds."""
    master = sentinel.cluster.servers.get(sentinel.engine.state.masters[name].address)
    began_ms = past_world_ms(sentinel, sentinel.engine.observations.masters[name].since_ms) * (not replica.never_linked)
    return 0 if master is None else max(master.current_at_ms, began_ms) - replica.current_at_ms + ROUNDING_MS


def is_stale(sentinel: SimSentinel, name: str, replica: FakeServer) -> bool:
    """Whether only an operator may promote a replica, by the limit in docs/data.md."""
    limit_ms = min(9 * sentinel.engine.state.masters[name].settings.down_after_ms, CUT_OFF_MS)
    limit_ms = max(limit_ms, FAR_BEHIND_MS if replica.never_linked else 2 * ROUNDING_MS)
    return _missed_ms(sentinel, name, replica) > limit_ms and not sentinel.cluster.extras.confirmations(name)


def _has_missed_the_end(sentinel: SimSentinel, name: str, replica: FakeServer) -> bool:
    """Whether a replica had no link when the master failed. A link to an earlier process of the master is none."""
    master = sentinel.cluster.servers.get(sentinel.engine.state.masters[name].address)
    is_left_behind = master is not None and master.master is None and replica.replid != master.replid
    return replica.never_linked or is_left_behind or _missed_ms(sentinel, name, replica) > 2 * ROUNDING_MS


def _pause_ms(sentinel: SimSentinel, name: str, usable: list[Address], gap: Gap) -> int:
    """Redis Sentinel's pause, if no replica has had its link until the master failed, and the quorum had agreed before
    a failover became possible, or its first attempt may have found them too old (49)."""
    cluster, replicas = sentinel.cluster, [sentinel.cluster.servers[address] for address in usable]
    if cluster.extras.confirmations(name):
        return 0
    if not all(_has_missed_the_end(sentinel, name, one) for one in replicas):
        return 0
    since_ms = watches_since_ms(cluster, sentinel, name)
    agreed = (one for one in cluster.event_log if one.who == sentinel.name and isinstance(one.event, AgreedDown))
    possible_at_ms = max(gap.since_ms + ROUNDING_MS, *(one.started_at_ms + RECONNECT_MS for one in replicas))
    is_late = any(since_ms <= one.at_ms <= possible_at_ms for one in agreed)
    settings = sentinel.engine.state.masters[name].settings
    oldest_ms = 9 * settings.down_after_ms - 2 * ROUNDING_MS
    may_be_old = all(not one.never_linked and _missed_ms(sentinel, name, one) > oldest_ms for one in replicas)
    return 2 * settings.failover_timeout_ms * (is_late or may_be_old)


def _knows(sentinel: SimSentinel, name: str, address: Address) -> bool:
    """Whether a server is a known replica, or was one before an operator had it forgotten."""
    forgotten = sentinel.engine.observations.masters[name].forgotten
    return address in sentinel.engine.state.masters[name].replicas or (
        forgotten is not None and address in forgotten.replicas
    )


def _works(sentinel: SimSentinel, name: str) -> bool:
    state = sentinel.engine.state
    return (
        not sentinel.frozen
        and not sentinel.disk_fails
        and not sentinel.refuses_questions
        and sentinel.save_ms[1] <= SLOW_SAVE_MS
        and state.tilt_since_ms is None
        and name in state.masters
    )
