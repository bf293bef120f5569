"""Faults of sentinels: crashes, disks, clocks and identities."""

from __future__ import annotations

from msgspec.structs import replace

from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.sim.fast.cluster import Cluster, SimSentinel
from trio_sentinel.sim.fast.crash_points import CRASH_POINTS, SAVE_DONE, SAVE_HALF, PlannedCrash
from trio_sentinel.sim.search.faults.context import Faults
from trio_sentinel.sim.search.repair import own_identity


def crash_sentinel(faults: Faults, *, with_host: bool = False) -> str:
    """A sentinel dies. When that happens during a save, its file is the old one or the new one."""
    sentinel = faults.sentinel()
    sentinel.crash(with_host=with_host)
    if faults.rng.random() < faults.options.lasting:
        return f"{sentinel.name} until the repair"
    length_ms = faults.rng.choice((10, faults.length_ms()))
    faults.world.after(length_ms, sentinel.start)
    return f"{sentinel.name} for {length_ms} ms"


def plan_crash(faults: Faults) -> str:
    """One sentinel, or each of them, will die at a certain point."""
    sentinels = faults.cluster.each_up()
    if not sentinels:
        return ""
    chosen = sentinels if faults.rng.random() < 0.5 else [faults.rng.choice(sentinels)]
    for sentinel in chosen:
        sentinel.planned_crash = PlannedCrash(faults.rng.choice(CRASH_POINTS), faults.rng.choice((1, 1, 2, 3)))
    return "; ".join(_planned(sentinel) for sentinel in chosen)


def plan_power_failure(faults: Faults) -> str:
    """The host of a sentinel will lose its power during a save, or right after it."""
    sentinel = faults.sentinel()
    point = faults.rng.choice((SAVE_HALF, SAVE_HALF, SAVE_DONE))
    sentinel.planned_crash = PlannedCrash(point, faults.rng.choice((1, 1, 2)), with_host=True)
    return _planned(sentinel)


def _planned(sentinel: SimSentinel) -> str:
    """When a sentinel will die, in words."""
    crash = sentinel.planned_crash
    assert crash is not None
    which = {2: ", the second time", 3: ", the third time"}.get(crash.left, "")
    return f"{sentinel.name} will crash {crash.point}{which}"


def freeze_sentinel(faults: Faults) -> str:
    """SIGSTOP, for shorter or longer than what starts TILT."""
    sentinel = faults.sentinel()
    length_ms = faults.length_ms() if faults.rng.random() < 0.9 else None
    sentinel.freeze(length_ms)
    return f"{sentinel.name} " + ("until the repair" if length_ms is None else f"for {length_ms} ms")


def fail_disk(faults: Faults) -> str:
    """No space left on device."""
    sentinel = faults.sentinel()
    sentinel.disk_fails = True
    return f"{sentinel.name} {faults.undo_later(setattr, sentinel, 'disk_fails', False)}"


def refuse_questions(faults: Faults) -> str:
    """An ACL of a sentinel refuses the questions of its peers. They get errors."""
    sentinel = faults.sentinel()
    sentinel.refuses_questions = True
    return f"{sentinel.name} {faults.undo_later(setattr, sentinel, 'refuses_questions', False)}"


def slow_disk(faults: Faults) -> str:
    """Each save takes long."""
    sentinel = faults.sentinel()
    sentinel.save_ms = low, high = faults.rng.choice(((50, 200), (500, 3000), (3000, 9000)))
    ends = faults.undo_later(setattr, sentinel, "save_ms", faults.options.save_ms)
    return f"{sentinel.name} needs {low} to {high} ms per save, {ends}"


def step_wall_clock(faults: Faults) -> str:
    """NTP or an operator sets the clock."""
    sentinel = faults.sentinel()
    step_ms = faults.rng.choice((-3_600_000, -5000, -1500, 1500, 2500, 5000, 86_400_000))
    sentinel.wall_offset_ms += step_ms
    return f"{sentinel.name} by {step_ms} ms"


def copy_file(faults: Faults) -> str:
    """An operator starts a sentinel with the file of another one, so two processes have the same identity."""
    sentinels = list(faults.cluster.sentinels.values())
    if len(sentinels) < 2:
        return ""
    one, other = faults.rng.sample(sentinels, 2)
    assert one.disk.my_id is not None and other.disk.my_id is not None
    faults.cluster.checker.history.duplicate_ids |= {one.disk.my_id, other.disk.my_id}
    other.crash()
    other.disk = one.disk
    other.start()
    faults.world.after(faults.length_ms(), own_identity, other)
    return f"{other.name} runs with the file of {one.name}"


def new_identity(faults: Faults) -> str:
    """A sentinel loses its file and starts with a new one: another id at the same address."""
    sentinel = faults.sentinel()
    _start_with_new_file(faults, sentinel)
    return sentinel.name


def write_first_file(faults: Faults) -> str:
    """Configuration management writes the first file back, which names the first masters, on one machine or on one
    after the other."""
    cluster, rng = faults.cluster, faults.rng
    sentinels = cluster.each_up()
    if not sentinels or faults.options.mixed:
        return ""  # a stock sentinel reports the replica there forever
    chosen = sentinels if rng.random() < 0.5 else [rng.choice(sentinels)]
    pause_ms = rng.choice((0, 0, 5000, 15_000))
    first = first_masters(cluster)
    for n, sentinel in enumerate(chosen):
        faults.world.after(1 + n * pause_ms, _write_first_file, faults, sentinel, first)
    return f"{', '.join(one.name for one in chosen)}, {pause_ms} ms apart"


def first_masters(cluster: Cluster) -> dict[str, Address]:
    """Where the masters were at the start."""
    return {name: address for address, name in reversed(cluster.master_names.items())}


def _write_first_file(faults: Faults, sentinel: SimSentinel, first: dict[str, Address]) -> None:
    if sentinel.runs and not faults.cluster.is_repaired:
        _start_with_new_file(faults, sentinel, first)


def _start_with_new_file(faults: Faults, sentinel: SimSentinel, first: dict[str, Address] | None = None) -> None:
    sentinel.crash()
    give_new_file(faults.cluster, sentinel, first)
    sentinel.start()


def give_new_file(cluster: Cluster, sentinel: SimSentinel, first: dict[str, Address] | None) -> None:
    """For a sentinel that is down. `first`: where the masters are by the new file, if not where they were before."""
    my_id = sentinel.own_id = RunId(cluster.new_id())
    cluster.identities.add(my_id)
    masters = tuple(
        MasterSnapshot(name=known.name, address=(first or {}).get(known.name, known.address), settings=known.settings)
        for known in sentinel.disk.masters
    )
    sentinel.disk = replace(sentinel.disk, my_id=my_id, current_epoch=0, masters=masters)
