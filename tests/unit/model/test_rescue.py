"""A dead end: there is no master, and the sentinels may promote nobody."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.model.given import DOWN_AFTER_MS, MASTER, NAME, R1, R2, Given, Heard, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.reasons.refusals import Refused
from trio_sentinel.model.values import Origin
from trio_sentinel.reports.rescue import plan_of_rescue
from trio_sentinel.reports.status import report_on


def dead_end() -> Given:
    """The master is dead, and both replicas have a `replica-priority` of 0. The second one has more data."""
    kit = given()
    for n, address in enumerate((R1, R2)):
        kit.info(address, replace(kit.servers[address].info, priority=0, repl_offset=900 + n, keys=5 + n))
    kit.agree()
    kit.master_down()
    heard = kit.wait(20_000)
    assert not heard.has(e.PromotionSent)
    return kit


def rescue(kit: Given) -> Heard:
    return kit.ask(lambda n: i.SwitchoverAsked(n, NAME, None, 10_000, Origin(name="ops"), rescue=True))


def test_an_operator_can_take_the_best_data_that_there_are() -> None:
    kit = dead_end()
    heard = rescue(kit)
    heard.events += kit.wait(1000).events
    assert heard.one(e.LeaderElected).votes >= 2, "the others agree"
    assert heard.one(e.PromotionSent).address == R2


def test_the_plan_tells_who_it_would_be_and_what_is_lost() -> None:
    kit = dead_end()
    plan = plan_of_rescue(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    assert (plan.result, plan.new_address) == ("possible", str(R2))
    told = " ".join(plan.steps)
    assert f"with 6 keys. Normally it would be rejected: {Code.PRIORITY_ZERO.text}" in told
    assert "at least the last 99 bytes" in told


def test_the_history_says_why_the_others_were_not_chosen() -> None:
    kit = dead_end()
    heard = rescue(kit)
    heard.events += kit.wait(1000).events
    ((other, why),) = heard.one(e.ReplicaSelected).not_chosen
    assert (other, why) == (R1, because(Code.LESS_DATA, offset=900, best=901).text), "the operator has named nobody"


def test_nobody_waits_for_an_attempt_that_cannot_succeed() -> None:
    kit = dead_end()
    (master,) = report_on(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).masters
    assert "its-turn" not in {reason.code for reason in master.failover.reasons}


def test_sentinels_that_lost_their_files_with_the_master_are_told_of_the_new_one() -> None:
    """They find replicas and each other through the master only."""
    kit = given(replicas=0)
    assert "REMOVE" not in str(plan_of_rescue(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms))
    kit.lose(MASTER)
    kit.wait(DOWN_AFTER_MS + 1)
    plan = plan_of_rescue(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    (master,) = report_on(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).masters
    for reasons in (plan.reasons, master.failover.reasons):
        (reason,) = [one for one in reasons if one.code == "no-replica"]
        assert "SENTINEL REMOVE mymaster and SENTINEL MONITOR mymaster" in reason.hint


def test_the_status_names_the_way_out() -> None:
    kit = dead_end()
    (master,) = report_on(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).masters
    assert "trio-sentinel rescue --plan mymaster" in " ".join(reason.hint for reason in master.failover.reasons)


def test_nothing_is_given_up_without_need() -> None:
    kit = given()
    assert rescue(kit).one(fx.Answer).error == Refused(because(Code.NOT_NEEDED, master=NAME)).value
    kit.lose(MASTER)
    kit.wait(DOWN_AFTER_MS + 1)
    assert "by themselves" in (rescue(kit).one(fx.Answer).error or "")


def test_a_side_that_is_cut_off_rescues_nobody() -> None:
    kit = dead_end()
    for peer in kit.peers.values():
        peer.says = (False, None, 0)
        peer.votes = False
    kit.wait(6000)
    assert "see the master as down" in (rescue(kit).one(fx.Answer).error or "")
    assert master_info().role is not None


def ring() -> Given:
    """Two servers follow each other, and the only replica has no data."""
    kit = given(replicas=1)
    kit.info(MASTER, master_info(keys=11))
    kit.info(R1, replica_info(keys=0, master_link_up=False, master_link_down_ms=-1000))
    kit.info(MASTER, replica_info(R1, keys=11, master_link_up=False, master_link_down_ms=-1000))
    return kit


def test_an_empty_replica_is_no_rescue_while_the_master_has_the_data() -> None:
    """To promote it would delete them."""
    kit = ring()
    assert not kit.wait(40_000).has(e.PromotionSent)
    assert "No replica has data" in (rescue(kit).one(fx.Answer).error or "")
    (master,) = report_on(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).masters
    assert "the sentinels make it the master again" in str(master)
    assert "trio-sentinel rescue" not in str(master)


def test_a_master_that_has_the_only_data_is_made_the_master_again() -> None:
    kit = ring()
    kit.agree()
    heard = kit.wait(DOWN_AFTER_MS + 10_000)
    assert not heard.has(e.PromotionSent)
    assert heard.all(fx.UnpauseWriters)[0] == fx.UnpauseWriters(kit.master.link(), False, restore=True)
    assert kit.master.config_epoch == kit.master.failover_epoch, "no older configuration can replace it"
    assert kit.info(MASTER, master_info(keys=11)).has(e.CameBack)


@pytest.mark.parametrize(("leader", "restored"), [(R1, True), (R2, False)])
def test_an_empty_server_that_says_it_is_a_master_matters_only_if_the_master_follows_it(leader, restored) -> None:
    """Then somebody may have promoted it on purpose. Else it is an old master that has lost its disk."""
    kit = given(replicas=2)
    kit.info(MASTER, master_info(keys=11))
    kit.info(R1, replica_info(keys=0, master_link_up=False, master_link_down_ms=-1000))
    kit.info(R2, master_info(keys=0))
    kit.info(MASTER, replica_info(leader, keys=11, master_link_up=False, master_link_down_ms=-1000))
    kit.agree()
    heard = kit.wait(DOWN_AFTER_MS + 10_000)
    assert not heard.has(e.PromotionSent)
    assert any(order.restore for order in heard.all(fx.UnpauseWriters)) is restored
