"""Two masters under one epoch: who takes the next one, and who waits for that."""

from __future__ import annotations

from tests.unit.model.given import MASTER, NAME, P1, P2, P3, P4, R1, Given, given, master_info
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.values import Address, PeerLink, RunId
from trio_sentinel.wire.notifications import notifications_of


def split(**more: int) -> Given:
    """Operators have forced two failovers under epoch 3. Here it led to `MASTER`, and `R1` is a master, too."""
    kit = given(**{"epoch": 5, "config_epoch": 3, **more})
    kit.info(R1, master_info())
    return kit


def talk(kit: Given, times: int, names: dict[RunId, Address]) -> None:
    """Others say their hellos under epoch 3, once in two seconds."""
    for _ in range(times):
        for run_id, master in names.items():
            kit.hello(run_id, epoch=5, config_epoch=3, master=master)
        kit.wait(2000)


def test_the_master_that_most_sentinels_name_gets_the_next_epoch() -> None:
    kit = split()
    kit.hello(P1, epoch=5, config_epoch=3)
    kit.hello(P2, epoch=5, config_epoch=3, master=R1)
    assert (kit.master.address, kit.master.config_epoch) == (MASTER, 6)


def test_who_goes_by_the_other_one_waits_for_that_epoch_and_follows() -> None:
    kit = split()
    for run_id in (P1, P2, P1, P2):
        assert not kit.hello(run_id, epoch=5, config_epoch=3, master=R1).events
    assert kit.hello(P1, epoch=6, config_epoch=6, master=R1).has(e.MasterSwitched)


def test_nobody_decides_before_all_have_said_whom_they_go_by() -> None:
    kit = split()
    assert not kit.hello(P1, epoch=5, config_epoch=3, master=R1).events
    kit.hello(P2, epoch=5, config_epoch=3)
    assert kit.hello(P1, epoch=5, config_epoch=3, master=R1).has(e.ConfigEpochAdopted), "the same hello comes again"


def test_a_silent_sentinel_is_not_waited_for() -> None:
    kit = split()
    kit.wait(10_000)
    talk(kit, 3, {P1: R1})
    assert kit.master.config_epoch == 3, "each is named once, and then the address decides"
    other = given(epoch=5, config_epoch=3, address=R1, replicas=0)
    other.info(R1, master_info(replicas=(MASTER,)))
    other.info(MASTER, master_info())
    other.wait(10_000)
    talk(other, 2, {P1: MASTER})
    assert other.master.config_epoch == 3
    talk(other, 1, {P1: MASTER})
    assert other.master.config_epoch == 6


def test_the_few_who_were_cut_off_do_not_decide_for_the_many() -> None:
    """Those are heard one after the other, and are stock sentinels, which decide nothing."""
    kit = split(peers=4)
    kit.wait(10_000)
    kit.hello(P1, epoch=5, config_epoch=3)
    talk(kit, 1, {P2: R1})
    assert kit.master.config_epoch == 3, "two of the three who are heard go by this master"
    talk(kit, 3, {P1: MASTER, P2: R1, P3: R1, P4: R1})
    assert (kit.master.address, kit.master.config_epoch) == (R1, 6)


def test_nobody_decides_without_a_majority() -> None:
    """The others may elect a leader under that epoch."""
    kit = split(peers=4)
    kit.wait(10_000)
    assert not kit.hello(P2, epoch=5, config_epoch=3, master=R1).has(e.ConfigEpochAdopted)


def test_a_server_that_works_as_a_master_comes_first() -> None:
    kit = given(epoch=5, config_epoch=3)
    talk(kit, 2, {P1: R1, P2: R1})
    assert kit.master.config_epoch == 3, "R1 may have been promoted since its last INFO"
    talk(kit, 1, {P1: R1, P2: R1})
    assert (kit.master.address, kit.master.config_epoch) == (MASTER, 6), "R1 says that it is a replica"


def test_who_goes_by_a_dead_master_takes_the_one_that_works_after_some_hellos() -> None:
    """Those who name it may not know this sentinel."""
    kit = split()
    kit.peers[P1].says = kit.peers[P2].says = (False, None, 0)
    kit.master_down()
    talk(kit, 3, {P1: R1, P2: R1})
    assert kit.master.address == MASTER
    talk(kit, 1, {P1: R1, P2: R1})
    assert (kit.master.address, kit.master.config_epoch) == (R1, 6)


def test_no_master_gets_an_order_before_it_is_decided_which_one_counts() -> None:
    """It would lose its writes."""
    kit = split(peers=4)
    talk(kit, 10, {P1: R1})
    assert kit.master.config_epoch == 3, "no majority is heard"
    assert not any(isinstance(event, e.ReplicaConverted) for event in kit.log)
    talk(kit, 10, {P1: R1, P2: MASTER, P3: MASTER})
    assert kit.master.config_epoch == 6
    assert any(isinstance(event, e.ReplicaConverted) for event in kit.log)


def test_two_addresses_of_one_server_are_no_conflict() -> None:
    """Not everybody may reach the other one."""
    kit = given(epoch=5, config_epoch=3)
    for address in (MASTER, R1):
        kit.info(address, master_info(run_id="1" * 40))
    talk(kit, 5, {P1: R1, P2: R1})
    assert (kit.master.address, kit.master.config_epoch) == (MASTER, 3)


def test_a_promotion_that_nobody_has_heard_of_gives_way_to_one_that_was_told() -> None:
    """Both leaders had the same epoch, and my disk is slow."""
    kit = given()
    kit.saving = None
    kit.failover()
    while not kit.log or not isinstance(kit.log[-1], e.PromotionSeen):
        if kit.asked_to_save:
            kit.save_answered()
        kit.wait(50)
        if any(isinstance(event, e.PromotionSent) for event in kit.log):
            kit.info(R1, master_info())
    other = next(address for address in kit.master.replicas if address != R1)
    assert kit.hello(P1, epoch=1, config_epoch=1, master=other).has(e.MasterSwitched)
    assert (kit.master.address, kit.master.failover) == (other, None)


# ---------------------------------------------------------------- a stock leader that never ends its failover


def promoted_and_dead(*, peers: int = 2, epoch: int = 7, dies: bool = True) -> Given:
    """P1 has promoted R1 under epoch 3, which died soon. Elections for other masters have led to `epoch`."""
    kit = given(peers=peers, epoch=epoch, failover_timeout_ms=20_000)
    kit.lose(MASTER)
    kit.hello(P1, epoch=epoch, config_epoch=3, master=R1)
    kit.info(R1, master_info())
    if dies:
        kit.lose(R1)
    return kit


def goes_on(kit: Given, seconds: int, *, about: Address = MASTER) -> None:
    """P1 names R1 as the master, and asks for votes to replace another one."""
    for _ in range(seconds):
        kit.hello(P1, epoch=kit.engine.state.current_epoch, config_epoch=3, master=R1)
        kit.vote_asked(P1, kit.engine.state.current_epoch, about=about)
        kit.wait(1000)


def test_q14_a_leader_that_outlasts_failover_timeout_is_freed_once_by_the_lowest_epoch() -> None:
    kit = promoted_and_dead()
    goes_on(kit, 20)
    assert kit.master.config_epoch == 3, "it may still be at work"
    goes_on(kit, 10)
    assert (kit.master.address, kit.master.config_epoch) == (R1, 4)
    (told,) = (line for one in kit.log if isinstance(one, e.ConfigEpochAdopted) for line in notifications_of(one))
    assert told.line.startswith(f"sentinel {P1} ") and told.line.endswith("new master is down. Epoch 4 supersedes it")


def test_a_leader_that_has_ended_its_failover_needs_no_further_epoch() -> None:
    kit = promoted_and_dead()
    goes_on(kit, 25)
    for _ in range(5):
        kit.hello(P1, epoch=7, config_epoch=4, master=R1)
        kit.wait(1000)
    assert kit.master.config_epoch == 4


def test_a_candidate_under_that_epoch_is_left_to_finish() -> None:
    kit = promoted_and_dead(epoch=3)
    goes_on(kit, 19)
    kit.vote_asked(P2, 4, about=R1)
    goes_on(kit, 15)
    assert kit.master.config_epoch == 3
    goes_on(kit, 10)
    assert kit.master.config_epoch == 4


def test_a_question_about_no_address_is_not_remembered() -> None:
    """Whoever asks chooses its length."""
    kit = promoted_and_dead()
    goes_on(kit, 1, about=Address("x" * 100_000, 6379))
    assert not kit.engine.observations.asked_in_vain


def test_no_epoch_is_taken_for_a_master_that_works() -> None:
    """Nobody is asked about it, but an answer may come after it is back."""
    kit = promoted_and_dead(dies=False)
    goes_on(kit, 30)
    kit.hear(i.OpinionHeard(peer=PeerLink(P1), master=NAME, address=R1, down=False, leader=None, leader_epoch=0))
    assert kit.master.config_epoch == 3


def test_no_epoch_is_taken_for_a_question_about_another_deployment() -> None:
    kit = promoted_and_dead()
    goes_on(kit, 30, about=Address("10.7.7.7", 6379))
    assert kit.master.config_epoch == 3


def test_no_leader_is_freed_where_no_majority_is_heard() -> None:
    kit = promoted_and_dead(peers=4)
    goes_on(kit, 30)
    assert kit.master.config_epoch == 3
