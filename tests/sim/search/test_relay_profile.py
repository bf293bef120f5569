"""Runs with a relay, and without the wait for the fence."""

from __future__ import annotations

import pytest
from attrs import evolve

from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.observe.history import durability
from trio_sentinel.model.observe.probes import stranded_clients
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.servers.durable import completeness, copies
from trio_sentinel.serve import rules
from trio_sentinel.sim.fast import relay
from trio_sentinel.sim.fast.data import Dataset
from trio_sentinel.sim.search.durability import was_reachable
from trio_sentinel.sim.search.options import Options, draw, with_appendfsync
from trio_sentinel.sim.search.runs import run_options

pytestmark = [pytest.mark.slow, pytest.mark.long]


@pytest.fixture(autouse=True)
def same_messages(monkeypatch: pytest.MonkeyPatch, fixed_save_delay: None) -> None:
    """Each message takes a random delay. These seeds reach their races only without the polls of a replaced master,
    with clients that wait 2 s for a reply, and with a second election after a crash."""
    monkeypatch.setattr(relay, "HOLD_MS", 2000)
    monkeypatch.setattr(candidacy, "is_led_elsewhere", lambda s, master: False)
    monkeypatch.setattr(stranded_clients, "info_due_ms", lambda observed: NEVER_MS)
    monkeypatch.setattr(stranded_clients, "_refused_writes", lambda info: 0)


def everysec(seed: int) -> Options:
    return with_appendfsync(draw(seed, "relay"), "everysec")


def broken_by_brief_partitions(seed: int) -> str | None:
    times = {"pause_ms": 6000, "faults_ms": 30_000, "quiet_ms": 0, "stable_ms": 2000}
    return run_options(evolve(everysec(seed), weights=(("brief partition", 1),), **times)).broken


def test_replicas_do_not_return_to_a_replaced_master_that_still_lists_them(monkeypatch: pytest.MonkeyPatch) -> None:
    """The second run shows that the seed still reaches the race: there, a listed replica counts as just heard."""
    seed = 53
    assert broken_by_brief_partitions(seed) is None
    monkeypatch.setattr(durability, "FENCE_MS", 0)
    monkeypatch.setattr(durability, "ROUNDING_MS", 0)
    assert (broken_by_brief_partitions(seed) or "").startswith("property 46")


def test_a_replica_that_restarts_during_a_failover_does_not_return_to_the_old_master(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    options = everysec(7101082)
    assert run_options(options).broken is None
    monkeypatch.setattr(rules, "may_be_replaced", lambda votes: False)
    assert (run_options(options).broken or "").startswith("property 46")


def test_a_replaced_master_gets_no_marker_of_the_new_epoch() -> None:
    """In this run it still accepts writes after the promotion, and a power failure leaves only files to compare."""
    assert run_options(everysec(7101693)).broken is None


def test_a_replica_that_has_just_resynchronised_outranks_the_masters_cut_file(monkeypatch: pytest.MonkeyPatch) -> None:
    """The master loses power at about the time when its stream enters the ledger."""
    options = evolve(everysec(7501458), latency_ms=(0, 4))
    report = run_options(options)
    assert report.broken is None
    assert not any(map(was_reachable, report.overwritten))
    monkeypatch.setattr(copies, "_evidence", lambda *_: completeness.Evidence.NONE)
    assert any(map(was_reachable, run_options(options).overwritten))


def test_a_drained_replica_may_be_promoted_if_the_only_other_one_is_of_an_older_branch() -> None:
    """The old master has the higher write number here, which the check of property 41 must not count."""
    assert run_options(everysec(7101997)).broken is None
    older = Dataset.empty(1)._replace(offset=5)
    newer = older.forked(2)
    assert older.contains(newer)
    assert not older._replace(offset=9).contains(newer._replace(offset=6))
