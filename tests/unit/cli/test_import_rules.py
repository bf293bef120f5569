"""The pure parts of ``trio-sentinel import``: its states, their table, and the comparison of the servers."""

from itertools import product
from pathlib import Path

import pytest

from trio_sentinel.cli.importing.comparison import Server, compare
from trio_sentinel.cli.importing.states import TABLE, Action, Facts, State, describe, state_of
from trio_sentinel.model.records.profile import REDIS, Profile, Version
from trio_sentinel.model.records.title import Migration, Stage, Title
from trio_sentinel.model.values import Address

SOURCE, OTHER = Address("10.0.0.11", 6379), Address("::1", 6379)
NOTES = [
    Migration.after(None, stage, source, fenced=process)
    for stage, source, process in product(Stage, (SOURCE, OTHER), ("", "same", "earlier"))
]
SOURCES = [
    {"old": {}, "is_fenced": None, "problem": "down", "is_source_gone": True},
    {"old": {}, "is_fenced": None, "problem": "wrong password"},
    *(
        {"old": {"run_id": "same", "role": "master", "db0": "keys=5", "master_replid": replid}, "is_fenced": is_fenced}
        for replid, is_fenced in product("ab", (True, False, None))
    ),
]
FACTS = [
    Facts(name="shop", new={"master_replid": "a"}, keys=keys, copied=copied, note=note, source=SOURCE, **source)
    for keys, copied, note, source in product((0, 5), (None, SOURCE, OTHER), (None, *NOTES), SOURCES)
]


def test_every_state_occurs_and_names_an_option():
    assert {*map(state_of, FACTS)} == {*TABLE} == {*State}
    assert all("--" in describe(facts) for facts in FACTS)


def test_writes_since_a_cutover_are_only_erased_on_request():
    for facts in FACTS:
        is_cut_over = facts.is_fenced or facts.stage in (Stage.CUTOVER, Stage.FINISHED)
        if facts.keys and facts.copied is None and is_cut_over:
            assert {Action.COPY, Action.REPLACE, Action.ABORT}.isdisjoint(TABLE[state_of(facts)]), facts


def test_only_the_note_proves_that_an_import_is_finished():
    assert {(one.stage, one.copied) for one in FACTS if "is finished" in describe(one)} == {(Stage.FINISHED, None)}


def test_the_manual_has_the_table():
    lines = (Path(__file__).parents[3] / "docs/migrating.md").read_text().splitlines()
    for state, row in TABLE.items():
        assert any(one.startswith(f"| {state} |") and one.endswith(f"| {' | '.join(row)} |") for one in lines), state


def test_a_note_survives_the_title_and_a_restart():
    for note in NOTES:
        assert Title.parse(Title("{title}", migration=note).render()).for_next_process().migration == note


def server(info=None, settings=None, **profile):
    return Server(info or {}, Profile(**profile), settings or {}, module_lines={"json": "loadmodule /json.so"})


@pytest.mark.parametrize(
    ("old", "new", "lines", "blocks"),
    [
        (server({"db16": "keys=1"}), server(settings={"databases": "16"}), ("databases 17",), True),
        (server({"db15": "keys=1"}, {"databases": "32"}), server({}, {"databases": "16"}), ("databases 32",), False),
        (server(modules={"json": 1}), server(modules={}), ("loadmodule /json.so",), True),
        (server(version=Version(REDIS, (8, 0), 0)), server(version=Version(REDIS, (7, 0), 0)), (), True),
        (server({"used_memory_dataset": "2000"}, maxmemory=0), server(maxmemory=1000), ("maxmemory 0",), True),
        (server(maxmemory=2**30), server(maxmemory=0), ("maxmemory 1024mb",), False),
        (server(maxclients=900, clients=500), server(maxclients=100), ("maxclients 900",), False),
        (server(modules={"json": 2}), server(modules={"json": 1}), (), False),
        (server(appendonly=True), server(appendonly=False), ("appendonly yes",), False),
    ],
)
def test_a_difference_has_its_line(old, new, lines, blocks):
    assert [(one.lines, one.blocks) for one in compare(old, new)] == [(lines, blocks)]
    assert not [*compare(old, old)]


@pytest.mark.parametrize(("used_mb", "lines"), [(80, []), (95, [("maxmemory 113mb",)])])
def test_the_data_must_leave_room_for_a_larger_backlog(used_mb, lines):
    old = server({"used_memory": str(used_mb << 20), "repl_backlog_size": str(1 << 20)}, maxmemory=100 << 20)
    new = server({"repl_backlog_size": str(12 << 20)}, maxmemory=100 << 20)
    assert [one.lines for one in compare(old, new)] == lines


def test_unused_modules_can_be_ignored():
    (finding,) = compare(server(modules={"json": 1}), server(modules={}), ignores_modules=True)
    assert not finding.blocks
