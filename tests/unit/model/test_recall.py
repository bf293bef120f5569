"""RESET and REMOVE at a bad moment: those that it forgot are known again if the master cannot name them."""

from __future__ import annotations

from tests.unit.model.given import (
    DOWN_AFTER_MS,
    MASTER,
    NAME,
    R1,
    R2,
    R3,
    Given,
    Heard,
    given,
    master_info,
    replica_info,
)
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i


def reset(kit: Given) -> Heard:
    """SENTINEL RESET."""
    heard = kit.ask(lambda number: i.ResetAsked(number, (NAME,)))
    assert not (kit.master.replicas or kit.master.peers)
    return heard


def test_a_reset_while_the_master_is_dead_prevents_no_failover() -> None:
    kit = given()
    kit.agree()
    kit.kill_master()
    kit.wait(1000)
    reset(kit)
    kit.wait(DOWN_AFTER_MS + 1500)
    assert set(kit.master.replicas) == {R1, R2}
    assert kit.master.voters == 3, "else this sentinel would be a majority by itself"
    assert any(isinstance(event, e.PromotionSent) for event in kit.log)


def test_a_reset_after_somebody_moved_the_master_by_hand_finds_the_new_one() -> None:
    kit = given()
    kit.servers[R1].info = master_info()
    for address in (MASTER, R2):
        kit.servers[address].info = replica_info(R1)
    reset(kit)
    kit.wait(2000)
    assert set(kit.master.replicas) == {R1, R2}


def test_a_replica_that_the_master_does_not_name_stays_forgotten() -> None:
    """That is what RESET is for."""
    kit = given()
    kit.lose(R2)
    kit.servers[MASTER].info = master_info(replicas=(R1,))
    reset(kit)
    kit.wait(2000)
    kit.kill_master()
    kit.wait(DOWN_AFTER_MS + 2000)
    assert set(kit.master.replicas) == {R1}


def test_a_restart_after_the_reset_still_recognises_the_data() -> None:
    """Else a server of others at the address of a replica could be promoted."""
    kit = given()
    kit.info(MASTER, master_info(replid="1" * 40))
    kit.kill_master()
    reset(kit)
    kit.wait(DOWN_AFTER_MS + 1)
    assert kit.disk is not None
    assert kit.disk.masters[0].histories == ("1" * 40,)


def test_two_resets_in_a_row_forget_nobody_for_good() -> None:
    kit = given()
    kit.kill_master()
    reset(kit)
    reset(kit)
    kit.wait(DOWN_AFTER_MS + 1)
    assert set(kit.master.replicas) == {R1, R2}


def test_a_master_that_is_monitored_anew_while_it_is_dead_is_replaced() -> None:
    """Scripts change the quorum in this way."""
    kit = given()
    kit.agree()
    kit.kill_master()
    kit.ask(lambda number: i.RemoveAsked(number, NAME))
    kit.ask(lambda number: i.MonitorAsked(number, NAME, MASTER, 2))
    assert not kit.master.replicas
    kit.wait(kit.master.settings.down_after_ms + 1500)
    assert set(kit.master.replicas) == {R1, R2}
    assert any(isinstance(event, e.PromotionSent) for event in kit.log)


def test_a_master_that_is_monitored_anew_much_later_may_have_other_replicas() -> None:
    kit = given()
    kit.ask(lambda number: i.RemoveAsked(number, NAME))
    kit.wait(120_000, look=False)
    kit.servers[MASTER].reachable = False
    kit.ask(lambda number: i.MonitorAsked(number, NAME, MASTER, 2))
    kit.wait(kit.master.settings.down_after_ms + 1500)
    assert kit.master.s_down
    assert not kit.master.replicas


def test_a_master_at_another_address_has_other_replicas() -> None:
    kit = given()
    kit.ask(lambda number: i.RemoveAsked(number, NAME))
    kit.ask(lambda number: i.MonitorAsked(number, NAME, R3, 2))
    kit.wait(kit.master.settings.down_after_ms + 1500)
    assert kit.master.s_down
    assert not kit.master.replicas
