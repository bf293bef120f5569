"""Every election has an ending in `history`, and a cold start is one finished entry."""

from __future__ import annotations

import ast
import inspect
import random
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from attrs import evolve as changed

from tests.unit.cli.test_history_page import shown
from tests.unit.reports.journals import entries_of, merged_history, records
from trio_sentinel.cli.screens.history import history_page
from trio_sentinel.model import events as e
from trio_sentinel.model import evolve
from trio_sentinel.model.state import FailoverMode
from trio_sentinel.model.values import Address, Kind, RunId, Subject
from trio_sentinel.reports.failovers import STARTED, STOPPED, FailoverReader, failovers
from trio_sentinel.reports.history import JournalEntry
from trio_sentinel.reports.journal import entry_of
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import build, run_options
from trio_sentinel.wire.notifications import notifications_of

ME = RunId("a" * 40)
OLD, NEW = Address("10.0.0.1", 6379), Address("10.0.0.2", 6379)
OF: dict[str, Any] = {"master": "m", "master_host": OLD.host, "master_port": OLD.port}
MASTER = Subject(kind=Kind.MASTER, name="m", host=OLD.host, port=OLD.port, **OF)
PEER = Subject(kind=Kind.PEER, name="b" * 40, host="10.0.1.2", port=26379, **OF)
DOWN = e.WentDown(subject=MASTER, address=OLD, run_id=None, failing_ms=5000, never_worked=True, at_ms=0)
UP = e.CameBack(subject=MASTER, address=OLD, run_id=None)
ADOPTED = e.ConfigEpochAdopted(subject=MASTER, epoch=1, by=PEER)
REINSTATED = e.MasterReinstated(subject=MASTER, epoch=1, retry_at_ms=0)
SWITCH: dict[str, Any] = {"old": OLD, "new": NEW, "announced_old_host": OLD.host, "announced_new_host": NEW.host}
ENDINGS: list[e.Event] = [
    *(e.FailoverAborted(subject=MASTER, reason=reason, at_ms=0) for reason in e.Abort),
    *(
        e.MasterSwitched(subject=MASTER, by=by, replicas=(), replica_subjects=(), config_epoch=1, at_ms=0, **SWITCH)
        for by in (None, PEER)
    ),
    REINSTATED,
    e.MasterReset(subject=MASTER, at_ms=0),
    e.MasterRemoved(subject=MASTER),
]


def attempt(epoch: int) -> e.Event:
    return e.FailoverStarted(subject=MASTER, epoch=epoch, mode=FailoverMode.AUTOMATIC, attempt_at_ms=0, at_ms=0)


def aborted(reason: e.Abort = e.Abort.NOT_ELECTED, why: str = "") -> e.Event:
    return e.FailoverAborted(subject=MASTER, reason=reason, why=why, at_ms=0)


def entries(*events: e.Event) -> list[JournalEntry]:
    """A second apart."""
    found = (entry_of(one, notifications_of(one), number=n, wall_ms=1000 * n, epoch=0) for n, one in enumerate(events))
    return [one for one in found if one is not None]


def may_end_a_failover(function: ast.FunctionDef, module: dict[str, ast.FunctionDef]) -> bool:
    """Whether it, or a function that it calls, removes a master or sets `failover` to anything but a next phase."""
    for node in ast.walk(function):
        code = ast.unparse(node) if isinstance(node, ast.Assign | ast.Delete | ast.Call) else ""
        if code.startswith(("del state.masters[", "state.masters.pop(", "state.masters.clear(")):
            return True
        if isinstance(node, ast.Assign) and not ast.unparse(node.value).startswith(("Failover(", "replace(failover,")):
            targets = (part for target in node.targets for part in ast.walk(target))
            if any(isinstance(part, ast.Attribute) and part.attr == "failover" for part in targets):
                return True
        called = module.get(ast.unparse(node.func)) if isinstance(node, ast.Call) else None
        if called is not None and may_end_a_failover(called, module):
            return True
    return False


def test_the_endings_are_all_events_that_end_a_failover_in_the_state() -> None:
    """If this fails, add the new event to ENDINGS, and a rule for it to ``reports/failovers.py``."""
    module = {one.name: one for one in ast.parse(inspect.getsource(evolve)).body if isinstance(one, ast.FunctionDef)}
    ending = {kind for kind, rule in evolve.EVOLVE.items() if may_end_a_failover(module[rule.__name__], module)}
    assert ending == {type(event) for event in ENDINGS}


@pytest.mark.parametrize("ending", ENDINGS, ids=lambda event: type(event).__name__)
def test_each_ending_finishes_the_record(ending: e.Event) -> None:
    (record,) = failovers(entries(DOWN, attempt(1), ending), ME)
    assert record.result in ("switched", "given-up")
    assert record.ended_at is not None


@pytest.mark.parametrize(
    "story",
    [
        [ADOPTED, UP],
        [UP, ADOPTED],
        [attempt(1), aborted(), ADOPTED, UP],
        [attempt(2), ADOPTED, aborted(), UP],
        [attempt(2), UP, aborted(e.Abort.NO_GOOD_REPLICA, e.MASTER_IS_BACK), ADOPTED],
        [ADOPTED, attempt(2), aborted(), UP],
        [attempt(1), REINSTATED, attempt(2), UP, aborted(e.Abort.NO_GOOD_REPLICA, e.MASTER_IS_BACK)],
    ],
)
def test_attempts_that_a_reinstatement_overtakes_are_one_record_with_it(story: list[e.Event]) -> None:
    (record,) = failovers(entries(DOWN, *story), ME)
    assert (record.result, record.reinstated, record.epoch, record.new_address) == ("switched", True, 1, str(OLD))
    assert record.gap()[0].ms == 5000


def test_a_later_attempt_that_fails_for_a_reason_of_its_own_is_shown() -> None:
    story = entries(DOWN, attempt(1), REINSTATED, attempt(2), aborted(e.Abort.NO_GOOD_REPLICA, "too few servers"))
    assert [one.result for one in failovers(story, ME)] == ["switched", "given-up"]


def test_the_time_for_which_the_sentinel_was_stopped_is_reported_once() -> None:
    start, reader = datetime.fromtimestamp(0, UTC), FailoverReader()
    reader.read(JournalEntry(id=0, at=start, event=STARTED), ME)
    reader.read(JournalEntry(id=0, at=start - timedelta(seconds=39), event=STOPPED), ME)  # from the file
    for offline_ms in (39_000, None):  # the second start follows a crash
        *_, record = (one for entry in entries(DOWN, attempt(1), REINSTATED) for one in reader.read(entry, ME))
        assert (record.began_earlier, record.offline_ms) == (True, offline_ms)
        reader.read(JournalEntry(id=0, at=start, event=STARTED), ME)


def after_a_cold_start(seed: int, *, power_fails: bool, with_sentinels: bool, durable: int = 1) -> Cluster:
    """A deployment of `init` with `everysec`, whose servers stopped together and came back within three seconds."""
    cluster, rng = build(changed(draw(seed, "init"), lasting=0, durable=durable, dump_ms=1000)), random.Random(seed)
    cluster.world.run_for(12_000 + rng.randrange(2000))
    for sentinel in cluster.each_up() if with_sentinels else ():
        sentinel.crash()
        cluster.world.after(20_000 + rng.randrange(3000), sentinel.start)
    for server in cluster.servers.values():
        if power_fails:
            server.kill(with_host=True)
        else:
            server.pause(60_000)
            cluster.world.after(100, server.shut_down)
        cluster.world.after(20_000 + rng.randrange(3000), server.restart, cluster.new_id())
    cluster.world.run_for(70_000)
    return cluster


@pytest.mark.long
@pytest.mark.parametrize("with_sentinels", [False, True])
@pytest.mark.parametrize("seed", range(4))
def test_a_cold_start_is_one_finished_entry_with_its_downtime(seed: int, with_sentinels: bool) -> None:
    cluster = after_a_cold_start(seed, power_fails=False, with_sentinels=with_sentinels)
    for (record,) in filter(None, records(cluster).values()):
        assert record.reinstated
    (seen,) = merged_history(cluster).failovers
    assert (seen.failover.began_earlier, len(seen.sentinels) > 1) == (with_sentinels, True)
    assert with_sentinels or sum(phase.ms for phase in seen.failover.gap()) > 19_000
    text = shown(history_page(merged_history(cluster), 3, (), limit=20))
    assert "10.0.0.1:6379 reinstated" in text
    assert ("no master at least" in text, "no master" in text) == (with_sentinels, True)
    assert ("not included any time during which no sentinel ran" in text) is with_sentinels


@pytest.mark.slow
@pytest.mark.parametrize("profile", ["init", "durable", "default"])
@pytest.mark.long
def test_in_simulated_runs_only_a_sentinels_last_attempt_is_running(profile: str) -> None:
    for seed in range(12):
        log = run_options(draw(seed) if profile == "default" else draw(seed, profile)).event_log
        for who in {one.who for one in log}:
            found = failovers(entries_of(log, who), ME)
            last = {one.master: one for one in found}
            assert [one for one in found if one.result == "running" and one is not last[one.master]] == [], seed
