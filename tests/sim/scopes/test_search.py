"""A small part of the search: each of the first steps alone. They are short, so that the mutants tool runs them."""

from __future__ import annotations

import pytest

from tests.sim.properties.defects.waits import WAITS
from tests.sim.scopes.__main__ import text
from tests.sim.scopes.search import SITUATIONS, search
from tests.sim.scopes.steps import Fate
from trio_sentinel.model import events as e
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.servers.durable import membership, unsettled


@pytest.mark.parametrize("fate", Fate)
@pytest.mark.parametrize("situation", SITUATIONS)
@pytest.mark.long
def test_one_step_that_goes_wrong_breaks_nothing(situation: str, fate: Fate) -> None:
    findings = search(situation, 1, count=16, kinds=(fate,))
    assert not findings.wrong, text(situation, findings)


@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.long
def test_a_long_wait_of_stock_is_found(wait: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plant, situation = WAITS[wait]
    plant(monkeypatch)
    assert search(situation, 1, count=24).wrong


def test_a_vote_that_is_told_before_it_is_saved_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    for kind in (e.VoteCast, e.EpochRaised):
        monkeypatch.setattr(kind, "durable", False)
    findings = search("master", 1, count=1)
    assert any(one.startswith("property 4:") for one in findings.wrong), text("master", findings)


@pytest.mark.long
def test_a_dead_leader_that_leaves_servers_detached_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(unsettled, "unsettled_at_ms", lambda s, master: NEVER_MS)
    assert search("durable-return", 1, count=16, kinds=(Fate.LAST,)).wrong


@pytest.mark.long
def test_a_late_sentinel_that_attaches_a_server_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(membership, "may_attach", lambda s, master, server, to: True)
    findings = search("durable-return", 1, count=40, kinds=(Fate.LATE,))
    assert any("a newer leader had detached" in one for one in findings.wrong), text("durable-return", findings)
