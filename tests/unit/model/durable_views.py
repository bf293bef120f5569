"""What one sentinel in durable mode knows at one moment, written down directly, so that an example fits on a line.

    View(gone(), running(2001), file(30))

is a crashed master `M`, a replica `A` at offset 2001, and a replica `B` that has restarted from a file with 30 bytes
after its marker. W is 1 with three servers, and 2 with five. There has always been a failover before: in epoch 2, the
replication ID `NEW` forked from `OLD` at offset 500. The leader of epoch 3 has detached the servers.

A server's keyword arguments are fields of its observation, of the records in that, or of its `Replica`.
"""

from __future__ import annotations

from collections import defaultdict

from tests.unit.model.given import ME, NAME, P1, P2, ScriptedRandom, peer_address
from trio_sentinel.model import observations as o
from trio_sentinel.model.reasons.reason import Code, Reason
from trio_sentinel.model.records.ledger import Entry, Fork, Ledger, Point
from trio_sentinel.model.records.override_kinds import Known, StandingOrder
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers.durable import choice
from trio_sentinel.model.settings import ExtraSettings, MasterSettings
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Peer, Replica, SentinelState
from trio_sentinel.model.values import Address, Applied, FileEnd, Flushing, MarkerReading, Members, Position, Role

SERVERS = M, A, B, C, D = tuple(Address(f"10.0.0.{number}", 6379) for number in range(1, 6))
TOOL, UNLISTED, A_BY_NAME = Address("10.0.0.8", 0), Address("10.0.0.9", 6379), Address("a.example", 6379)
NOW, LONG_AGO = 1_000_000, 100_000
OLD, NEW, NEXT, OTHER, RUN_ID = (letter * 40 for letter in "12345")
ENTRIES = (Entry(OLD, 1), Entry(NEW, 2, Fork(OLD, 500, 500)))
OLD_MARKER = Position(1, 300, 40)
PROMOTION, EARLIER, MARKER, LATER = (Position(2, offset, 50) for offset in (500, 700, 1000, 1500))
FLUSHES = {"settings": {TITLE_SETTING: "flushes=1,complete=1,started=60"}}
UNREAD = {"marker_read_at": None, "marker_detached_at_ms": None, "key": None, "at_start": None}


def running(offset=2000, replid=NEW, *, marker=MARKER, tail=None, **fields):
    """Detached, and never restarted. `tail`: the bytes of writes after its marker, if `serve` has counted them."""
    point, applied = Point(replid, offset), None if tail is None else Applied(RUN_ID[:8], offset, marker, tail)
    return (
        {"open": True, "identified": True, "ping_since_ms": None, "run_id": RUN_ID, "data_run_id": RUN_ID}
        | dict.fromkeys(("last_ok_at_ms", "last_pong_at_ms", "info_at_ms", "info_asked_at_ms", "at_ms"), NOW)
        | dict.fromkeys(("seen_at_ms", "conf_changed_at_ms", "marker_detached_at_ms"), LONG_AGO)
        | {"master_host": "127.0.0.3", "contact": o.Contact(M, NOW, linked=False), "reached_by_peer_at_ms": NOW}
        | {"point": point, "replid": replid, "keys": 1, "aof_bytes": 900, "aof_base_bytes": 90, "intact": True}
        | {"key": marker, "applied": applied, "marker_read_at": point}
        | fields
    )


def following(offset=2000, replid=NEW, *, of=M, **fields):
    link = {"master_host": of.host, "master_port": of.port, "master_link_up": True, "marker_detached_at_ms": None}
    return running(offset, replid, **link | fields)


def leading(offset=2000, replid=NEW, *, good_replicas=2, **fields):
    role = {"as_master": True, "role": Role.MASTER, "master_host": None, "contact": None, "replicas_heard_at_ms": NOW}
    return running(offset, replid, good_replicas=good_replicas, **role | fields)


def silent(**fields):
    return following(**{"open": False, "identified": False, "last_ok_at_ms": LONG_AGO, "s_down": True} | fields)


def gone(**fields):
    return silent(refuses_connections=True, **fields)


def resynchronised(offset=2000, replid=NEW, **fields):
    """Restarted, and has had a link since, but was not seen to catch up."""
    return running(offset, replid, **{"intact": False, "has_restarted": True} | fields)


def dump(offset=2000, replid=NEW, **fields):
    return resynchronised(offset, replid, **{"master_link_down_ms": o.NEVER_SYNCED_MS, "aof_bytes": None} | fields)


def wiped(**fields):
    return dump(1, "e" * 40, **{"keys": 0, "marker": None} | fields)


def file(tail=0, marker=MARKER, *, whole=False, rewritten=False, **fields):
    """Restarted from an append-only file. Without `serve`, `tail` is None."""
    end = None if tail is None else FileEnd(None if rewritten else marker, tail, whole, 60)
    return dump(1, **{"replid": "f" * 40, "marker": marker, "aof_bytes": 900, "at_start": end} | fields)


def flushed(tail=0, marker=MARKER, **fields):
    return file(tail, marker, flushing=Flushing(60, is_on=True, is_file_complete=True), **FLUSHES, **fields)


def _records(fields, *kinds):
    """Each field goes to every kind of record that has it."""
    names = [kind.__match_args__ if issubclass(kind, tuple) else kind.__struct_fields__ for kind in kinds]
    assert not set(fields).difference(*names)
    return [{name: fields[name] for name in some if name in fields} for some in names]


class View:
    """The master comes first. Keyword arguments are fields of `Master`, `Ledger`, `Lineage` or `ExtraSettings`."""

    def __init__(self, *servers, w=None, overrides=(), **fields):
        absent = tuple((one, None) for one in fields.get("superseded", ()))
        usual = {"entries": ENTRIES, "out_of_sync": absent, "config_epoch": 2, "s_down": not servers[0]["open"]}
        own, ledger, lineage, extras = _records(usual | fields, Master, Ledger, o.Lineage, ExtraSettings)
        lineage["forks"] = {one.replid: one.fork for one in ledger["entries"] if one.fork} | lineage.get("forks", {})
        own.setdefault("peers", {one: Peer(run_id=one, address=peer_address(one)) for one in (P1, P2)})
        self.master = Master(name=NAME, address=M, settings=MasterSettings(quorum=2), ledger=Ledger(**ledger), **own)
        self.watched = o.MasterObservation(master=NAME, since_ms=LONG_AGO, lineage=o.Lineage(**lineage))
        state = SentinelState(my_id=ME, current_epoch=3, masters={NAME: self.master}, names={A_BY_NAME.host: A.host})
        state.extras = ExtraSettings(durable={NAME: len(servers) // 2 if w is None else w}, **extras)
        self.s = Situation(state, o.Observations(masters={NAME: self.watched}), ScriptedRandom(), NOW)
        for what in overrides:
            order = StandingOrder(what=what, given_at_ms=NOW, by=ME, until_ms=2 * NOW, length_ms=NOW)
            state.standing[what] = Known(order, NOW, 2 * NOW)
        for peer in self.master.peers:
            opinion = o.Opinion(master=NAME, run_id=peer, answered_at_ms=NOW)
            self.watched.opinions[peer] = self.s.observations.opinions[NAME, peer] = opinion
        for address, server in zip(SERVERS, servers, strict=False):
            self._add(address, server)

    def _add(self, address, fields):
        kinds = o.ServerObservation, o.ChannelObservation, o.Dataset, o.Durability, MarkerReading, Replica
        own, command, data, durability, marker, replica = _records(fields, *kinds)
        own.setdefault("data", o.Dataset(empty=fields["keys"] == 0, **data))
        self.watched.servers[address] = self.s.observations.servers[NAME, address] = o.ServerObservation(
            link=self.master.link(address),
            is_configured_master=address == M,
            command=o.ChannelObservation(**command),
            durability=o.Durability(marker=MarkerReading(**marker), **durability),
            **own,
        )
        if address != M:
            self.master.replicas[address] = Replica(address=address, **replica)

    def __getitem__(self, address):
        return self.watched.servers[address]

    def with_report(self, *servers, peer=P1, at_ms=NOW, is_down=False, **lists):
        """A peer has reported its members."""
        opinion = self.watched.opinions[peer]
        opinion.members = Members(peer, NAME, self.s.confirmations(self.master), servers, **{"voters": 3} | lists)
        opinion.members_at_ms, self.master.peers[peer].s_down = at_ms, is_down
        return self

    def ask(self, function, *arguments, **options):
        return function(self.s, self.master, *arguments, **options)

    @property
    def detached(self):
        return self.ask(choice.reachable)

    @property
    def choice(self):
        return self.ask(choice.expected)

    @property
    def result(self):
        """The new master if that choice is proven, with what it can lack if it is guessed, or else the refusal."""
        found = self.choice
        if found.address is None:
            return _row_of(found.refusal)
        assert found.source is None
        return found.address if found.doubt == "" else (found.address, found.doubt)


def _row_of(reason: Reason) -> Code:
    rows = (row for row in Code if row.code == reason.code)
    return next(row for row in rows if row.text.format_map(defaultdict(str, reason.fields)) == reason.text)


def result(*servers, **fields):
    return View(*servers, **fields).result
