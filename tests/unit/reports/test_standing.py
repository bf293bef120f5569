"""The document about standing orders: a plan promises what then happens."""

from __future__ import annotations

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, given, peer_address
from tests.unit.model.test_standing_orders import drain
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.reports.standing import DrainPlan, orders_of, plan_of_drain


def plan(kit: Given, host: str) -> DrainPlan | Refusal | Refused:
    engine = kit.engine
    return plan_of_drain(engine.state, engine.observations, kit.now_ms, Drain(host=host))


def test_a_master_that_can_leave_is_named_and_nothing_changes() -> None:
    kit = given(replicas=2)
    kit.wait(11_000)
    assert plan(kit, MASTER.host) == DrainPlan(moving=(NAME,))
    assert plan(kit, R1.host) == DrainPlan()
    assert not kit.engine.state.standing
    assert isinstance(plan(kit, "10.0.0.77"), Refused)


def test_a_master_without_a_replica_elsewhere_does_not_seem_to_move() -> None:
    kit = given(replicas=2)
    kit.wait(11_000)
    drain(kit, R1)
    drain(kit, R2)
    planned = plan(kit, MASTER.host)
    assert isinstance(planned, DrainPlan)
    (reason,) = planned.staying
    assert reason.text.startswith(f"{NAME} could not leave it. No replica could take over")
    assert reason.hint.endswith(f"trio-sentinel return {R1.host}")
    drain(kit, MASTER)
    (there,) = orders_of(kit.engine.state, kit.engine.observations, kit.now_ms)[-1].awaits
    assert there.hint == reason.hint, "the order itself says the same"


def warnings(kit: Given, host: str) -> list[str]:
    planned = plan(kit, host)
    assert isinstance(planned, DrainPlan)
    return [one.code for one in planned.warnings]


def test_a_drain_warns_if_no_failover_is_possible_afterwards() -> None:
    kit = given(replicas=2)
    assert warnings(kit, R1.host) == warnings(kit, MASTER.host) == []
    drain(kit, R2)
    assert warnings(kit, R1.host) == warnings(kit, MASTER.host) == ["no-good-replica"]


def test_a_drain_warns_if_the_vote_of_its_sentinel_is_needed() -> None:
    kit = given()
    assert warnings(kit, peer_address(P1).host) == []
    kit.peers[P2].silent()
    kit.wait(6000)
    assert warnings(kit, peer_address(P1).host) == ["no-majority"]
