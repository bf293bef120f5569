"""The meter during a run: it looks at the servers before and after each change, and keeps a record."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final

from trio_sentinel.model.values import Address
from trio_sentinel.sim.meter.losses import Loss, classify, losses, lost_writes
from trio_sentinel.sim.meter.promotions import FlawedPromotion, flawed_promotions
from trio_sentinel.sim.meter.records import (
    JUST_BACK,
    Accepted,
    Moment,
    Origin,
    Overwrite,
    Promotion,
    Record,
    ServerState,
    Tenure,
)
from trio_sentinel.sim.meter.truth import Change, Server, Truth, is_reachable

SAMPLE_MS: Final = 200
"""How often `Meter.sample` is called."""
JUST_BACK_MS: Final = 1000


class Meter:
    """Records what happens to the data of one run. `servers` are those of the deployment, by master name."""

    def __init__(self, truth: Truth, servers: Mapping[str, Sequence[Server]]) -> None:
        self.foreign_commands: Counter[str] = Counter()
        """Commands of sentinels to servers outside the deployment, with the address of the server."""
        self.split_brain_ms = 0
        """The longest time for which a replaced master was reachable and accepted writes, next to its successor."""
        self._truth, self._servers = truth, servers
        self._records = {name: Record(name) for name in servers}
        self._record_of = {server: self._records[name] for name in servers for server in servers[name]}
        self._tenures: dict[Server, Tenure] = {}
        """The tenure from which each server has its data. For a master that is its own."""
        self._ranks: dict[Server, int] = {}
        self._newest_rank = 0
        self._unacknowledged: dict[int, Accepted] = {}
        self._unconfirmed: dict[int, Accepted] = {}
        self._failovers: dict[str, tuple[Origin, Address | None]] = {}
        self._in_office: dict[str, list[Server]] = {name: list(reversed(servers[name])) for name in servers}
        """The servers in the order in which they last accepted a write or were promoted by a sentinel."""
        self._last_changed_by: dict[Server, Change] = {}
        self._caught_up_life = {server: server.life for server in self._record_of}
        """The last process of each server that has synchronised, or that a sentinel has promoted."""
        self._unappointed: set[Server] = set()
        self._restored: set[Server] = set()
        self._unreachable_at_ms: dict[Server, int] = {}
        self._replaced_since_ms: dict[Server, int] = {}
        self._is_changing = False
        for name, record in self._records.items():
            record.moments.append(self._moment(record))
            for server in servers[name]:
                if server.master is None:
                    self._begin_tenure(server, Origin.FIRST)
            for server in servers[name]:
                if server.master is not None:
                    self._tenures[server] = self._source_of(server)

    # ------------------------------------------------------------ called by the simulation

    def accepted(self, server: Server, write: Any) -> None:
        """A master accepts a write."""
        record = self._record_of.get(server)
        if record is None:
            return
        tenure = self._tenures[server]
        tenure.used = True
        number, now_ms = len(record.writes), self._truth.now_ms
        entry = Accepted(write=write, number=number, at_ms=now_ms, tenure=tenure, newest_rank=self._newest_rank)
        entry.replid = server.replid
        record.writes.append(entry)
        self._unacknowledged[id(write)] = self._unconfirmed[id(write)] = entry
        self._takes_office(server)

    def acknowledged(self, write: Any) -> None:
        """A client gets the reply to its write."""
        if (entry := self._unacknowledged.pop(id(write), None)) is not None:
            entry.acknowledged = True

    def confirmed(self, write: Any) -> None:
        """As many replicas have a write as its client waits for."""
        if (entry := self._unconfirmed.pop(id(write), None)) is not None:
            entry.confirmed = True

    def salvaged(self, server: Server, has: Callable[[Any], bool]) -> None:
        """A salvage of `server` is on disk. `has` returns whether it contains a write."""
        for entry in self._record_of[server].writes:
            entry.salvaged = entry.salvaged or has(entry.write)

    def commanded(self, server: Server, command: str) -> None:
        """A sentinel sends a command that changes a server, and the server accepts it."""
        if server not in self._record_of:
            self.foreign_commands[f"{command} to {server.address}"] += 1

    def failover_begins(self, name: str, kind: Origin, replaced: Address | None = None) -> None:
        """Who has requested the next promotion, and which master it replaces. This does not affect any loss."""
        self._failovers[name] = kind, replaced

    @contextmanager
    def changing(self, server: Server, change: Change) -> Iterator[None]:
        """Record the deployment before and after a change of `server`. A change within another one is part of it."""
        record = self._record_of.get(server)
        if record is None or self._is_changing:
            yield
            return
        self._look(record)
        self._is_changing = True
        try:
            yield
        finally:
            self._is_changing = False
        if change is Change.RESTORE:
            self._restored.add(server)
        elif change in (Change.COMMAND, Change.REPLICAOF):
            self._last_changed_by[server] = change
        elif change is Change.SYNC:
            self._caught_up_life[server] = server.life
            self._tenures[server] = self._source_of(server)
        self._look(record, commanded=server if change is Change.COMMAND else None)

    def sample(self) -> None:
        """Note which servers are unreachable, and which replaced masters still accept writes."""
        now_ms, before, self._replaced_since_ms = self._truth.now_ms, self._replaced_since_ms, {}
        for name, servers in self._servers.items():
            current = self._in_office[name][-1]
            for server in servers:
                if not is_reachable(self._truth, server) or server.loading:
                    self._unreachable_at_ms[server] = now_ms
                elif server.accepts_writes and current.accepts_writes and 0 <= self._rank(server) < self._rank(current):
                    since_ms = self._replaced_since_ms[server] = before.get(server, now_ms)
                    self.split_brain_ms = max(self.split_brain_ms, now_ms - since_ms)

    # ------------------------------------------------------------ the result

    def final_master(self, name: str) -> Server:
        """Of the servers in the role of a master, the one that last accepted a write or was promoted by a sentinel."""
        latest_first = self._in_office[name][::-1]
        return next((server for server in latest_first if server.master is None), latest_first[0])

    def given_up(self, name: str, server: Address | None, replid: str, *, by_ms: int) -> list[Accepted]:
        """The lost writes that `server`, or with None any server, accepted under `replid`, and that had been discarded
        by that time. Without a `replid`: those that the server's previous process accepted."""
        record, final = self._records[name], self.final_master(name)
        self._look(record)
        its = [one for one in lost_writes(record, final.address) if server in (None, one.tenure.address)]
        if replid or server is None:
            its = [one for one in its if one.replid == replid]
        else:
            states = (one.servers[server] for one in record.moments if one.at_ms <= by_ms)
            previous = list(dict.fromkeys(one.life for one in states if one.up))[-2:-1]
            its = [one for one in its if one.tenure.began.servers[server].life in previous]
        # A later promotion can bring back what an earlier one has passed over.
        terms = [one.tenure for one in record.writes if one.tenure.began.at_ms <= by_ms]
        if terms and (last := max(terms, key=lambda one: one.began.at_ms)).origin.is_promotion:
            its = [one for one in its if not last.began.servers[last.address].has(one)]
        return [one for one in its if classify(record, one, self._tenures[final]).at_ms <= by_ms]

    def only_on(self, server: Server, other: Server) -> list[Accepted]:
        """The writes that `other` lacks, and that `server` has in its memory or, while it is down, in its file."""
        record, keeps = self._record_of.get(server), server.has if server.up else server.has_on_disk
        return [] if record is None else [one for one in record.writes if keeps(one.write) and not other.has(one.write)]

    def is_unappointed(self, server: Server) -> bool:
        """Whether a server was a replica, and is a master that no sentinel has promoted."""
        return server.master is None and server in self._unappointed

    def losses(self) -> list[Loss]:
        """The acknowledged writes that the final masters lack, if the run ends now."""
        found: list[Loss] = []
        for name, record in self._records.items():
            self._look(record)
            final = self.final_master(name)
            found += losses(record, final.address, self._tenures[final])
        return found

    def flawed_promotions(self) -> list[FlawedPromotion]:
        """The needless promotions, and those of the wrong server."""
        return [one for record in self._records.values() for one in flawed_promotions(record)]

    # ------------------------------------------------------------ looking

    def _look(self, record: Record, commanded: Server | None = None) -> None:
        """Record the present moment, and what has changed since the last one."""
        last = record.moments[-1]
        record.moments.append(moment := self._moment(record))
        for server in self._servers[record.name]:
            before, now = last.servers[server.address], moment.servers[server.address]
            if not now.up:
                continue
            if now.is_master and not before.is_master:
                self._unappointed.add(server)
            if now.life != before.life:
                if now.is_master:
                    self._begin_tenure(server, Origin.RESTORE if server in self._restored else Origin.RESTART)
                self._restored.discard(server)
            elif now.is_master and server is commanded:
                self._promoted_by_sentinel(server, was_master=before.is_master)
            elif now.is_master and not before.is_master:
                self._begin_tenure(server, Origin.REPLICAOF)
            elif not now.is_master and before.writes & ~now.writes:
                source = self._tenures[server] = self._source_of(server)
                by_operator = self._last_changed_by.get(server) is Change.REPLICAOF
                position = len(record.moments) - 1
                record.overwrites.append(
                    Overwrite(position=position, address=server.address, source=source, by_operator=by_operator)
                )

    def _moment(self, record: Record) -> Moment:
        states = (self._state(server, record) for server in self._servers[record.name])
        return Moment(self._truth.now_ms, {state.address: state for state in states})

    def _state(self, server: Server, record: Record) -> ServerState:
        reachable, now_ms = is_reachable(self._truth, server), self._truth.now_ms
        if not reachable or server.loading:
            self._unreachable_at_ms[server] = now_ms
        is_just_back = now_ms - self._unreachable_at_ms.get(server, -JUST_BACK_MS) < JUST_BACK_MS
        remarks = {
            "was a master": server.master is None,
            "had priority 0": server.priority == 0,
            "was loading": server.loading,
            "refused commands": not server.obeys and not server.loading,
            JUST_BACK: is_just_back and not server.loading,
        }
        writes = _bits(record, server.has)
        return ServerState(
            address=server.address,
            life=server.life,
            up=server.up,
            is_master=server.master is None,
            reachable=reachable,
            serves=server.obeys and not server.loading,
            has_position=server.has_position,
            host_up=server.host_up,
            awaits_rewrite=server.rewrites_aof,
            has_restarted=server.life != self._caught_up_life[server],
            writes=writes,
            kept=writes if server.up else _bits(record, server.has_on_disk),
            remarks=tuple(remark for remark, holds in remarks.items() if holds),
        )

    # ------------------------------------------------------------ tenures

    def _promoted_by_sentinel(self, server: Server, *, was_master: bool) -> None:
        """A server that is a master already is chosen anew. An earlier promotion that was never used does not count."""
        earlier = self._tenures[server]
        if was_master and earlier.origin.is_promotion and not earlier.used and earlier.parent is not None:
            self._tenures[server] = earlier.parent
        record = self._record_of[server]
        kind, replaced = self._failovers.get(record.name, (Origin.FAILOVER, None))
        if kind in (Origin.FAILOVER, Origin.SERVE):
            record.promotions.append(Promotion(before=record.moments[-2], promoted=server.address, replaced=replaced))
        self._caught_up_life[server] = server.life
        self._unappointed.discard(server)
        self._begin_tenure(server, kind)
        self._takes_office(server)

    def _begin_tenure(self, server: Server, origin: Origin) -> None:
        if origin.is_promotion or origin is Origin.FIRST:
            self._ranks[server] = self._newest_rank = self._newest_rank + 1
        self._tenures[server] = Tenure(
            address=server.address,
            origin=origin,
            began=self._record_of[server].moments[-1],
            rank=self._rank(server),
            parent=self._tenures.get(server),
        )

    def _rank(self, server: Server) -> int:
        return self._ranks.get(server, -1)

    def _source_of(self, replica: Server) -> Tenure:
        """The tenure whose data a replica copies."""
        assert replica.master is not None
        master = self._truth.server_at(replica.master)
        tenure = None if master is None else self._tenures.get(master)
        if tenure is None or master is None or self._record_of[master] is not self._record_of[replica]:
            began = self._record_of[replica].moments[-1]
            tenure = Tenure(address=replica.master, origin=Origin.FOREIGN, began=began, rank=-1)
        tenure.used = True
        return tenure

    def _takes_office(self, server: Server) -> None:
        order = self._in_office[self._record_of[server].name]
        order.remove(server)
        order.append(server)


def _bits(record: Record, has: Callable[[Any], bool]) -> int:
    return sum(1 << entry.number for entry in record.writes if has(entry.write))
