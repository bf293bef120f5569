"""The whole choice of durable mode (`model/servers/durable/choice.py`), for every combination of faults.

The engine sees only INFO replies and markers (`durable_worlds.py`). The verdicts use only what the servers really have.
"""

from __future__ import annotations

from itertools import combinations_with_replacement, product

import pytest
from msgspec.structs import replace

from tests.unit.model.durable_views import LATER, A, B, M, file, flushed, result
from tests.unit.model.durable_worlds import (
    LAST_SECOND,
    REPLID,
    WRITES,
    Fate,
    One,
    World,
    address,
    before_the_fault,
    facts,
    healthy_day,
    offset,
    outcome,
    restarted_info,
    running_info,
)
from tests.unit.model.given import MASTER, NAME, master_info
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.durable import copies, fence, holders, markers, membership, rule
from trio_sentinel.model.servers.durable.completeness import Copy, Evidence, compare
from trio_sentinel.model.servers.durable.rule import Holder
from trio_sentinel.model.values import Flushing

SILENT, GONE, POWER, DELAYED, CRASH, RUNS = Fate
SUPERSEDED = (One(SILENT, 1, is_superseded=True), One(CRASH, 1, is_superseded=True))
LAGS = (WRITES, WRITES - 2, 15)
"""None; within the last marker, which a power failure then cuts off; and by a whole marker."""
RESYNCHRONISED = tuple(
    One(RUNS, had, is_superseded, is_rewritten=True, has_resynchronised=True)
    for had, is_superseded in product(LAGS, (False, True))
)


def worlds(w, masters, fates, lags, count, *, is_served=True, flaws=(), more=(), **day):
    """With each flaw, on one server at a time. `more`: further kinds of replicas."""
    replicas = [*(One(fate, had) for fate, had in product(fates, lags)), *SUPERSEDED, *more]
    for master, others in product(masters, combinations_with_replacement(sorted(replicas), count)):
        world = World(w, is_served, (One(master), *others), **day)
        if sum(not one.is_superseded for one in others) >= w:
            yield world
            for (at, one), flaw in product(enumerate(world.servers), flaws):
                if one.answers and not one.is_superseded and (flaw, one.fate) != ("is_outdated", RUNS):
                    yield changed(world, at, **{flaw: True})


def changed(world, at, **fields):
    master, *others = (one._replace(**fields) if number == at else one for number, one in enumerate(world.servers))
    return world._replace(servers=(master, *sorted(others)))


THREE = (1, tuple(Fate), (SILENT, POWER, CRASH, RUNS), LAGS, 2)
FLUSHED = ((SILENT, GONE, CRASH, RUNS), (SILENT, CRASH, RUNS))
DIVERGED = tuple(One(fate, 1, is_superseded=True, has_diverged=True) for fate in (CRASH, RUNS))
SETS = {
    "three": lambda: worlds(*THREE, flaws=("is_rewritten", "is_evicted")),
    "three after a resynchronisation": lambda: worlds(*THREE, more=RESYNCHRONISED),
    "three without serve": lambda: worlds(
        1, (SILENT, POWER, CRASH, RUNS), (SILENT, POWER, RUNS), LAGS, 2, is_served=False, flaws=("is_evicted",)
    ),
    "three after a failover": lambda: worlds(*THREE, flaws=("is_rewritten",), more=DIVERGED, after_failover=True),
    "three that flush": lambda: worlds(
        1,
        *FLUSHED,
        LAGS,
        2,
        flaws=("is_rewritten", "is_outdated"),
        more=(*DIVERGED, One(CRASH, is_rewritten=True), One(CRASH, is_superseded=True)),
        after_failover=True,
        flushes=True,
    ),
    "three after FLUSHALL": lambda: worlds(1, *FLUSHED, LAGS, 2, flushes=True, ends_with_flushall=True),
    "five that flush": lambda: worlds(2, *FLUSHED, LAGS[:2], 4, flushes=True),
    "five": lambda: worlds(2, (SILENT, GONE, POWER, RUNS), (SILENT, POWER, RUNS), LAGS[::2], 4),
}
UNCOUNTED = [
    World(1, True, (One(fate), One(CRASH, 21), One(RUNS, is_rewritten=True)), after_failover=True, flushes=True)
    for fate in (SILENT, GONE)
]


def unsafe(world, found):
    """Which promise a choice breaks, by the list of losses in docs/durability.md."""
    chosen, answering = found.chosen, [one for one in world.servers if one.answers]
    if world.servers[0].fate is SILENT and len(world.servers) - len(answering) > world.w:
        return "the old master can still confirm writes"
    if chosen.has < min(max(one.has for one in world.servers), world.confirmed):
        if found.is_proven:
            return "a wrong proof"
        if world.flushes:
            return "a flushed write is lost"
    best = max(answering, key=lambda one: (one.has, not one.is_rewritten))
    if chosen.has < min(best.has, world.confirmed):
        if best.fate is RUNS and chosen.fate is POWER:
            return "a cut file beats a running server"
        is_placed = chosen.fate is RUNS and not best.is_evicted  # by its offset, if its own marker is missing
        if not world.is_served and any(one.is_evicted for one in answering) and not is_placed:
            return (
                None if chosen.fate is RUNS or chosen is world.servers[0] or chosen.had == WRITES else "a blind guess"
            )
        if chosen.marked_at < best.marked_at or (world.is_served and not (best.is_rewritten or chosen.is_rewritten)):
            return "it overwrites a confirmed write of a server that answers"
    missing = max((one.had for one in world.servers if not one.answers), default=0)
    if best.has < min(missing, world.confirmed) - LAST_SECOND * found.has_waited:
        return "a confirmed write is only on a missing server"
    return None


def is_refusal_needed(world):
    """Whether more than W of the missing servers can have confirmed a write, or still can. A file without any marker
    may be an old copy, so it is no better. Nor is a holder that may have joined an old snapshot, unless all answer."""
    unmarked = [one for one in world.servers if one.is_evicted and one.fate is not RUNS and not world.is_served]
    replaced = [one for one in world.servers if one.has_resynchronised and not one.is_superseded]
    away = [one for one in world.servers if not one.answers]
    if world.flushes:
        return bool(away) and len(away) + sum(one.is_outdated or one.is_rewritten for one in world.servers) > world.w
    missing = away + unmarked + (replaced if away else [])
    return len(missing) > world.w and (world.servers[0].fate is SILENT or not has_witness(world))


def has_witness(world):
    holders = (one for one in world.servers if not one.is_superseded)
    return sum(one.fate is not RUNS or one.has_resynchronised for one in holders) <= world.w


def is_wait_needed(world):
    """Whether a missing server can have a confirmed write alone, or a count is still to come."""
    is_uncounted = any(one.is_rewritten for one in world.servers)
    return is_uncounted or not (world.flushes or has_witness(world) or all(one.answers for one in world.servers))


def better(world):
    for at, one in enumerate(world.servers):
        yield from (changed(world, at, fate=fate) for fate in Fate if fate > one.fate)
        yield changed(world, at, is_rewritten=False, is_evicted=False)


def violations(some):
    outcomes = {}
    for world in some:
        if world not in outcomes:
            found = outcomes[world] = outcome(world)
            if found.chosen is None and not is_refusal_needed(world):
                yield "a needless refusal", world
            elif found.chosen is not None and (broken := unsafe(world, found)):
                yield broken, world
            elif found.has_waited and not is_wait_needed(world):
                yield "a needless wait", world
    for world in (world for world, found in outcomes.items() if found.chosen is not None):
        for other in (other for other in better(world) if other in outcomes and outcomes[other].chosen is None):
            yield "a better state blocks", other


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("name", SETS)
def test_the_choice_is_safe_and_blocks_only_where_it_must(name: str) -> None:
    expected = [("a better state blocks", one) for one in UNCOUNTED if name == "three that flush"]
    assert list(violations(SETS[name]()))[:3] == expected


@pytest.mark.parametrize("world", UNCOUNTED)
def test_a_running_replica_that_has_just_rewritten_its_file_needs_the_master_to_answer(world: World) -> None:
    """This is a limit: its offset does not show how many of the bytes since the marker were writes."""
    assert outcome(world).chosen is None
    assert outcome(changed(world, 0, fate=CRASH)).chosen.has == WRITES


def _masters_file_first(s, master, observed, holder):
    return Evidence.CRASHED_MASTER if observed.is_configured_master else Evidence.NONE


def _needs_many_files(known, w):
    return known.count(Holder.FROM_FILE) > w >= known.count(Holder.MISSING) + known.count(Holder.DAMAGED)


def _only_the_key(master, observed):
    key = observed.durability.marker.key
    return key and markers.Marker(key)


MISTAKES = {
    "a cut file of the master beats a running replica": (
        (copies, "_evidence", _masters_file_first),
        (POWER, (One(CRASH, 15), One(RUNS, is_rewritten=True))),
    ),
    "a cut file of the master beats a replica that has just resynchronised": (
        (markers, "has_replicated", lambda _: False),
        (POWER, (One(CRASH, 15), One(RUNS, is_rewritten=True, has_resynchronised=True))),
    ),
    "a superseded replica has old data even after its snapshot": (
        (membership, "may_have_followed", lambda _, master, one: one not in master.ledger.superseded),
        (POWER, (One(POWER), One(RUNS, is_superseded=True, is_rewritten=True, has_resynchronised=True))),
    ),
    "running servers are not counted": ((markers, "_applied", lambda *_: None), (DELAYED, (One(CRASH, 15), One(RUNS)))),
    "only the key is read": (
        (markers, "marker_of", _only_the_key),
        (POWER, (One(CRASH, 15), One(CRASH, is_evicted=True))),
    ),
    "a running server counts less than a file": (
        (rule, "risks_only_last_second", _needs_many_files),
        (POWER, (One(SILENT), One(RUNS))),
    ),
    "a replica that awaits its snapshot is a holder": (
        (positions, "following_replicas", positions.heard_replicas),
        (SILENT, (SUPERSEDED[1], One(RUNS))),
    ),
    "a running server without a marker cannot be placed": (
        (markers, "_by_offset", lambda *_: markers.UNKNOWN),
        (POWER, (One(CRASH), One(RUNS, 15, is_rewritten=True, is_evicted=True))),
    ),
    "no fence": ((fence, "have_masters_stopped", lambda *_: True), (SILENT, (SUPERSEDED[0], One(RUNS)))),
}


@pytest.mark.parametrize("name", MISTAKES)
def test_an_injected_bug_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    bug, (master, replicas) = MISTAKES[name]
    world = World(1, True, (One(master), *replicas))
    assert list(violations([world])) == []
    monkeypatch.setattr(*bug)
    monkeypatch.setattr("tests.unit.model.durable_worlds.before_the_fault", before_the_fault.__wrapped__)
    assert list(violations([world]))


@pytest.mark.parametrize(
    ("master", "had", "is_served"),
    [
        pytest.param(One(POWER), 15, True, id="a later marker"),
        pytest.param(One(POWER, is_evicted=True), 15, False, id="an unknown marker"),
        pytest.param(One(CRASH), WRITES - 2, False, id="the same marker, which may be of any age, and no count"),
        pytest.param(One(CRASH), WRITES - 2, True, id="a whole file"),
    ],
)
@pytest.mark.parametrize("is_superseded", [False, True])
def test_a_replica_that_has_joined_an_older_snapshot_does_not_outrank_the_masters_file(
    master, had, is_served, is_superseded
) -> None:
    replica = One(RUNS, had, is_superseded, is_rewritten=True, has_resynchronised=True)
    assert outcome(World(1, is_served, (master, One(CRASH, 15), replica))).chosen is master


def test_an_outdated_file_of_the_master_does_not_outrank_flushed_ones() -> None:
    master, replica = One(CRASH, is_evicted=True, is_rewritten=True, is_outdated=True), One(CRASH, is_rewritten=True)
    assert outcome(World(1, True, (master, replica, replica), flushes=True)).chosen == replica


def test_flushall_survives_a_rewrite_before_the_next_marker() -> None:
    emptied = One(CRASH, is_rewritten=True)
    world = World(1, True, (emptied, emptied, One(CRASH, 15)), flushes=True, ends_with_flushall=True)
    assert outcome(world).chosen == emptied


def test_a_count_that_has_outlasted_its_files_does_not_make_a_new_disk_a_copy() -> None:
    fields = {"keys": 0, "key": None, "rewritten": True, "aof_base_bytes": 900, "carried": markers.Marker(LATER, 9)}
    assert result(file(**fields), flushed(), flushed()) in (A, B)
    assert result(flushed(**fields), flushed(), flushed()) == M


def test_a_flushed_file_of_the_master_needs_no_marker() -> None:
    master = One(CRASH, is_evicted=True, is_rewritten=True)
    assert outcome(World(1, True, (master, One(CRASH, 21), One(RUNS, 15)), flushes=True)) == (master, False, True)


@pytest.mark.parametrize(("epochs", "complete"), [((3, 4), [address(1)]), ((4, 4), []), ((3, 51), [])])
def test_only_a_later_epoch_decides_between_streams_that_offsets_cannot_order(epochs, complete) -> None:
    ends = [markers.Range(*[(epoch, 0, 100 - number, 0)] * 2) for number, epoch in enumerate(epochs)]
    running = [
        Copy(address(at), False, False, False, True, Holder.INTACT, its, Evidence.NONE) for at, its in enumerate(ends)
    ]
    assert compare(running, [Holder.INTACT] * 2, 3, 1, 5, lambda some, _: some * (len(some) == 1)).complete == complete


@pytest.mark.parametrize("has_aof", [True, False])
def test_a_link_to_a_flushing_master_shows_that_a_replica_has_caught_up_only_after_a_snapshot(has_aof) -> None:
    kit = healthy_day(1, ((0, False, False),) * 2)
    seen = kit.engine.observations.servers
    seen[NAME, MASTER].durability.settings[TITLE_SETTING] = Title(flushing=Flushing(5, True)).render()
    restarted = replace(running_info(1, 1), **facts(1, 1, life=1))
    kit.info(address(1), restarted if has_aof else replace(restarted, aof_bytes=None))
    assert seen[NAME, address(1)].durability.intact == has_aof


def test_a_superseded_replica_has_not_kept_up() -> None:
    kit = healthy_day(1, ((1, True, False), (0, False, False)))
    replica = kit.engine.observations.servers[NAME, address(1)]
    assert replica.durability.intact
    assert markers.has_replicated(replica)
    s = situation_at(kit.engine.state, kit.engine.observations, kit.now_ms)
    assert copies._evidence(s, kit.master, replica, None) is Evidence.NONE


def test_a_restarted_sentinel_still_knows_that_a_replica_may_have_caught_up_unseen() -> None:
    kit = healthy_day(1, ((1, True, True), (0, False, False)))
    returning, survivor = address(1), address(2)
    assert returning in kit.master.ledger.superseded
    kit.lose(returning)
    kit.kill_master()
    kit.restart()
    kit.wait(5000)
    s = situation_at(kit.engine.state, kit.engine.observations, kit.now_ms)
    assert holders.conditions(s, kit.master, [survivor])[returning] is Holder.MISSING
    assert not membership.may_leave(s, kit.master, returning)


def test_a_replica_that_disconnects_while_it_awaits_its_snapshot_must_be_passed_again() -> None:
    kit = healthy_day(1, ((1, True, True), (0, False, False)))
    returning, survivor = address(1), address(2)
    kit.info(MASTER, replace(kit.servers[MASTER].info, replicas=(survivor,), unsynced=(), written_offset=offset(9)))
    assert returning not in kit.master.ledger.superseded
    kit.info(survivor, running_info(2, 9))
    kit.wait(2000)
    assert (kit.master.ledger.superseded, kit.master.ledger.returning) == ((returning,), ())


def test_a_replica_that_joins_an_older_snapshot_is_not_intact_until_it_has_caught_up() -> None:
    """With ``repl-diskless-sync no``, it shares a snapshot that was begun before the writes that it had confirmed."""
    kit, replica = healthy_day(1, ((0, False, False), (0, False, False))), address(1)
    known = kit.engine.observations.servers[NAME, replica].durability
    kit.info(replica, restarted_info(1, 6, MASTER))
    kit.wait(1500)
    for writes, is_intact in ((2, False), (6, True)):
        kit.info(replica, replace(running_info(1, writes), **facts(1, writes, life=1)))
        assert known.intact is is_intact


def test_a_replica_that_has_only_the_new_masters_id_is_not_intact_until_it_has_reached_the_fork() -> None:
    kit, restarted, promoted = healthy_day(1, ((0, False, False), (0, False, False))), address(1), address(2)
    known = kit.engine.observations.servers[NAME, restarted].durability
    kit.info(restarted, restarted_info(1, 2, MASTER))
    kit.wait(1500)
    kit.kill_master()
    fork = {"replid": "c" * 40, "replid2": REPLID, "replid2_until": offset(6) + 1}
    kit.info(promoted, master_info(written_offset=offset(6), replicas=(restarted,), **fork, **facts(2, 6)))
    kit.hello(epoch=1, config_epoch=1, master=promoted)
    kit.wait(1500)
    for writes, is_intact in ((4, False), (6, True)):
        linked = replace(running_info(1, writes), master_host=promoted.host, **fork, **facts(1, writes, life=1))
        kit.info(restarted, linked)
        assert known.intact is is_intact
