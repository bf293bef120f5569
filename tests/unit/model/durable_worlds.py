"""For `test_durable_choice.py`: what servers have and report after each combination of faults, and what a real engine
chooses from those reports. A server's data is a number of writes of one master."""

from __future__ import annotations

import enum
import pickle
from collections import deque
from functools import cache
from typing import NamedTuple
from unittest import mock

from msgspec.structs import replace

from tests.unit.model.given import MASTER, NAME, Server, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.observations import NEVER_SYNCED_MS
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers.durable import choice, detach_address, holders
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.model.values import Address, Applied, FileEnd, Flushing, Marker, Position, ServerLink
from trio_sentinel.wire import marker

WRITES, MARKED_AT, LAST_SECOND = 23, (0, 3, 10, 20), 2
"""The master's writes, those after which it has a marker, and how many a file can lack."""
WRITE_BYTES, WAIT_BYTES, MARKER_BYTES = 30, 37, 180
REPLID, OLD_REPLID = "1" * 40, "2" * 40
FORK, UNCONFIRMED = 3, 40
"""After how many writes a preceding failover happens, and how many the old master accepts in vain."""


class Fate(enum.IntEnum):
    """From the worst state to the best."""

    SILENT = 0
    GONE = 1  # its host refuses connections
    POWER = 2  # it is back without its last second
    DELAYED = 3  # the same after a crash during a slow fsync, so that `serve` takes its file for whole
    CRASH = 4
    RUNS = 5


class One(NamedTuple):
    """One server."""

    fate: Fate
    had: int = WRITES
    is_superseded: bool = False
    """It stopped long ago. If it is back, it was waiting for its snapshot when the master was last heard."""
    is_rewritten: bool = False
    """After its last marker and one more write."""
    is_evicted: bool = False
    has_resynchronised: bool = False
    """It runs, but it has restarted and copied the master since that was last heard."""
    has_diverged: bool = False
    """It was the master before the preceding failover, and went on writing."""
    is_outdated: bool = False
    """It stopped before it had stored a full resynchronisation, so its file is from long before."""

    @property
    def answers(self) -> bool:
        return self.fate > Fate.GONE

    @property
    def is_back(self) -> bool | None:
        """Whether the master was heard after its restart. None: it was running then, without a link."""
        return self.answers and (self.has_resynchronised or (self.fate is not Fate.RUNS and self.had < FORK) or None)

    @property
    def has(self) -> int:
        return 5 if self.is_outdated else self.had - LAST_SECOND * (self.fate in (Fate.POWER, Fate.DELAYED))

    @property
    def marked_at(self) -> int:
        return max(at for at in MARKED_AT if at <= self.has)


class World(NamedTuple):
    w: int
    is_served: bool
    servers: tuple[One, ...]
    """The master is the first."""
    after_failover: bool = False
    flushes: bool = False
    """Then a power failure is like `Fate.CRASH`."""
    ends_with_flushall: bool = False

    @property
    def confirmed(self) -> int:
        return sorted((one.had for one in self.servers[1:]), reverse=True)[self.w - 1]


class Outcome(NamedTuple):
    chosen: One | None
    has_waited: bool
    is_proven: bool = False


def address(number: int) -> Address:
    return Address(f"10.0.0.{number + 1}", MASTER.port)


def offset(writes: int, markers: int | None = None) -> int:
    markers = sum(at <= writes for at in MARKED_AT) if markers is None else markers
    return 1000 + writes * (WRITE_BYTES + WAIT_BYTES) + markers * MARKER_BYTES


def facts(number: int, writes: int, life: int = 0) -> dict:
    uptime_ms, run_id = 1000 if life else 10**6, f"{life}{number}".ljust(40, "a")
    return {"run_id": run_id, "keys": 1 + writes, "aof_bytes": offset(writes), "uptime_ms": uptime_ms, "loading": False}


def running_info(number: int, writes: int, source: Address = MASTER):
    link = {"master_link_up": source == MASTER, "master_link_down_ms": 0 if source == MASTER else 1000}
    return replica_info(source, replid=REPLID, repl_offset=offset(writes), **link, **facts(number, writes))


def restarted_info(number: int, writes: int, source: Address):
    link = {"master_link_up": False, "master_link_down_ms": NEVER_SYNCED_MS}
    return replica_info(source, replid=f"f{number}" * 20, repl_offset=1, **link, **facts(number, writes, 1))


def marker_reading(world: World, number: int):
    """The key, and the title as `serve` writes it."""
    one = world.servers[number]
    epoch = (1 + (one.marked_at >= FORK)) * world.after_failover
    position = Position(
        epoch, offset(one.marked_at + UNCONFIRMED * one.has_diverged, MARKED_AT.index(one.marked_at)), 5
    )
    tail_bytes, title = (one.has - one.marked_at) * WRITE_BYTES, "{title}"
    if world.is_served and one.fate is not Fate.RUNS:
        counted = (None, max(0, tail_bytes - WRITE_BYTES)) if one.is_rewritten else (position, tail_bytes)
        title += Title(position=FileEnd(*counted, is_whole=one.fate is not Fate.POWER, noted_at_s=5)).render()
        if world.ends_with_flushall and one.is_rewritten:
            title += Title(carried=Marker(position, WRITE_BYTES)).render()
    elif world.is_served and not one.is_rewritten:
        title += Title(applied=Applied(facts(number, 0)["run_id"], offset(one.has), position, tail_bytes)).render()
    title += Title(flushing=Flushing(5, True, not one.is_outdated)).render() * world.flushes
    return marker.with_notes(
        None if one.is_evicted or (world.ends_with_flushall and one.has == WRITES) else position, title
    )


def fail_over(kit, numbers) -> dict:
    """The first replica was the master in epoch 1. Returns what INFO shows of the fork in epoch 2."""
    old, others = address(1), [0, *numbers[1:]]
    linked = {"replid": OLD_REPLID, "master_link_up": True, "master_link_down_ms": 0}
    for number in others:
        kit.servers.setdefault(address(number), Server()).info = replace(running_info(number, 1, old), **linked)
    listed = tuple(map(address, others))
    kit.servers[old] = Server(
        info=master_info(replid=OLD_REPLID, written_offset=offset(1), replicas=listed, **facts(1, 1))
    )
    kit.hello(epoch=1, config_epoch=1, master=old)
    kit.wait(11_000)
    fork = {"replid2": OLD_REPLID, "replid2_until": offset(FORK, 1) + 1}
    kit.servers[MASTER].info = master_info(replid=REPLID, written_offset=offset(FORK), **fork, **facts(0, FORK))
    kit.hello(epoch=2, config_epoch=2, master=MASTER)
    return fork


def healthy_day(w: int, replicas: tuple[tuple[int, bool, bool], ...], after_failover: bool = False):
    """An engine that has watched the healthy day. `replicas`: their writes, and whether they were superseded and are
    back. Its last INFO of each server is older than the last writes."""
    kit, numbers = given(replicas=0, extras=ExtraSettings(durable={NAME: w})), range(1, len(replicas) + 1)
    fork = fail_over(kit, numbers) if after_failover else {}

    def run(writes: int, listed, unsynced=()) -> None:
        kit.servers[MASTER].info = master_info(
            replid=REPLID,
            written_offset=offset(writes),
            replicas=tuple(map(address, listed)),
            unsynced=tuple(map(address, unsynced)),
            good_replicas=len(listed) - len(unsynced),
            **fork,
            **facts(0, writes),
        )
        for number in set(listed) - set(unsynced):
            kit.servers.setdefault(address(number), Server()).info = running_info(number, writes)
        kit.wait(11_000)

    staying = [number for number, (_, is_superseded, _) in zip(numbers, replicas, strict=True) if not is_superseded]
    back = [number for number in numbers if number not in staying and replicas[number - 1][2]]
    if not after_failover:
        run(1, numbers)
    for number in set(numbers) - set(staying):
        kit.lose(address(number))
    run(5, staying)
    for number in back:
        kit.servers[address(number)] = Server(info=restarted_info(number, replicas[number - 1][0], MASTER))
    for number in (number for number in set(numbers) - set(staying) if replicas[number - 1][2] is None):
        unlinked = replace(running_info(number, 1), master_link_up=False, master_link_down_ms=11_000)
        kit.servers[address(number)] = Server(info=replace(unlinked, replid=OLD_REPLID))
    run(6, staying + back, back)
    assert [one.epoch for one in kit.master.ledger.entries][-2:] == ([1, 2] if after_failover else [0])
    return kit


@cache
def before_the_fault(
    w: int, replicas: tuple[tuple[int, bool, bool], ...], is_master_gone: bool, after_failover: bool
) -> tuple[bytes, int]:
    kit = healthy_day(w, replicas, after_failover)
    if is_master_gone:
        kit.kill_master()
        for number in (number for number, (_, is_superseded, _) in enumerate(replicas, 1) if not is_superseded):
            kit.info(address(number), replace(running_info(number, 6), master_link_up=False))
        kit.wait(1000)
    return pickle.dumps(kit.engine), kit.now_ms


def outcome(world: World) -> Outcome:
    """Every server that answers is detached, and reports its INFO and its marker."""
    replicas = tuple(
        (int(one.is_superseded), one.is_superseded, one.is_superseded and one.is_back) for one in world.servers[1:]
    )
    saved, now_ms = before_the_fault(world.w, replicas, world.servers[0].fate is Fate.GONE, world.after_failover)
    engine, source = pickle.loads(saved), detach_address.mark(3)
    answering = {address(number): number for number, one in enumerate(world.servers) if one.answers}
    inputs = deque()
    for place, number in answering.items():
        one = world.servers[number]
        info = (running_info if one.fate is Fate.RUNS else restarted_info)(number, one.has, source)
        if one.has_resynchronised:
            info = replace(info, **facts(number, one.has, life=1))
        if one.has_diverged:
            stream = {"replid": OLD_REPLID, "repl_offset": offset(UNCONFIRMED)} if one.fate is Fate.RUNS else {}
            info = replace(info, aof_bytes=offset(UNCONFIRMED), **stream)
        if world.ends_with_flushall and one.has == WRITES:
            info = replace(info, keys=0)
        if world.flushes:
            inputs.append(
                i.SettingHeard(ServerLink(NAME, place), TITLE_SETTING, Title(flushing=Flushing(5, True)).render())
            )
        inputs.append(i.InfoHeard(ServerLink(NAME, place), info, b""))
    while inputs:
        for effect in engine.feed(inputs.popleft(), now_ms).effects:
            if isinstance(effect, fx.ReadMarker):
                inputs.append(i.MarkerHeard(effect.link, marker_reading(world, answering[effect.link.address])))
    s, master = situation_at(engine.state, engine.observations, now_ms), engine.state.masters[NAME]
    found = choice.choose(s, master, answering)
    if found.refusal is None or found.refusal.code != "awaits-data":
        return Outcome(found.address and world.servers[answering[found.address]], False, found.doubt == "")
    with mock.patch.object(holders, "POWER_FAILURE_MS", -(10**6)), mock.patch.object(choice.markers, "MEASURE_MS", 0):
        found = choice.choose(s, master, answering)
    assert found.address is not None, f"an announced wait does not end: {world}"
    return Outcome(world.servers[answering[found.address]], True, found.doubt == "")
