"""An operator who follows the next step of any sentinel does no harm, and gets a master back."""

from __future__ import annotations

import pytest
from attrs import evolve
from msgspec.structs import replace

from tests.tools.on_call.shift import options_of, work
from trio_sentinel.model.diagnosis import advice, outage
from trio_sentinel.model.diagnosis.causes import diagnosis
from trio_sentinel.model.diagnosis.steps import NextStep
from trio_sentinel.model.reasons.wording import Code, Step


def partitions(seed: int):
    return evolve(options_of(seed), weights=(("isolate host", 1),), lasting=0.9, faults_ms=20_000, pause_ms=8000)


def finds(beginning: str, options=options_of) -> bool:
    """Stops at the first seed that shows it."""
    return any(one.startswith(beginning) for seed in range(200) for one in work(options(seed)).findings)


@pytest.mark.parametrize("options", [options_of, partitions])
@pytest.mark.long
def test_the_next_steps_are_safe_and_end_the_outage(options) -> None:
    assert [one for seed in range(10) for one in work(options(seed)).findings] == []


@pytest.mark.long
def test_the_advice_to_lift_the_fence_causes_a_split_brain(monkeypatch) -> None:
    diagnose = outage.diagnose

    def lift_the_fence(s, master, blockers, problems):
        found = diagnose(s, master, blockers, problems)
        if found is None or found.cause.code != Code.NOT_WRITABLE.code:
            return found
        command = f"redis-cli -h {master.address.host} -p 6379 CONFIG SET min-replicas-to-write 0"
        step = NextStep("Accept unconfirmed writes", f"trio-sentinel pause {master.name} && {command}")
        return replace(diagnosis(found.cause, step), outage=True)

    monkeypatch.setattr(outage, "diagnose", lift_the_fence)
    monkeypatch.setattr(advice, "reaches_majority", lambda *_: True)
    assert finds("property 47", partitions)


@pytest.mark.long
def test_a_rescue_must_announce_its_loss(monkeypatch) -> None:
    monkeypatch.setattr(Step.ELSE_RESCUE, "text", "Otherwise promote a server")
    assert finds("unannounced loss")


@pytest.mark.long
def test_without_the_fallback_a_lost_host_leaves_no_master(monkeypatch) -> None:
    monkeypatch.setattr(Step.ELSE_RESCUE, "command", "")
    assert finds("no master")
