"""A master that is started again with older data than its replicas have, and old masters that come back."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.servers.data.ranking import WAIT_MS
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address

OLD, NEW = "1" * 40, "2" * 40


def restarted(*, replica: dict[str, object] | None = None, **now: object) -> Given:
    """The master's process dies and is back at once; the replicas have its old history up to 1000, and 40 keys."""
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", keys=40))
    for address in (R1, R2):
        kit.info(address, replica_info(replid="old", keys=40, master_link_up=False, **(replica or {})))
    kit.agree()
    kit.wait(100)
    kit.info(MASTER, master_info(**({"run_id": NEW, "replid": "new", "keys": 0} | now)))
    kit.wait(200)
    return kit


@pytest.mark.parametrize(
    "now",
    [
        {},  # without any file
        {"replid2": "old", "replid2_until": 900, "keys": 39},  # with an old one
        {"keys": 40, "loaded_keys": 40, "written_offset": 0},  # with one from before it had replicas, and as many keys
        {"keys": 9000, "loaded_keys": 9000, "replid2": "ancient", "replid2_until": 501, "written_offset": 500},
        {"keys": 3, "changes": (1, 3)},  # Redis 6, without any file and after three writes
        {"keys": 3, "loaded_keys": 0, "changes": (1, 3), "written_offset": 2000},  # Redis 7, after three large ones
        {"keys": 3, "loaded_keys": 0, "changes": (1, 3), "aof_bytes": 90},  # with a new append-only file
    ],
)
def test_a_master_that_lost_writes_in_a_restart_is_replaced_before_its_replicas_copy_it(now: dict[str, object]) -> None:
    kit = restarted(**now)
    down = next(event for event in kit.log if isinstance(event, e.WentDown))
    assert "writes that a replica still has" in down.why
    assert "trio-sentinel pause mymaster" in down.hint
    assert any(isinstance(event, e.PromotionSent) for event in kit.log)


@pytest.mark.parametrize(
    "now",
    [
        {"replid2": "old", "replid2_until": 1001, "keys": 40},  # stopped in order
        {"replid2": "old", "replid2_until": 1001, "keys": 3},  # what had expired was not loaded
        {"keys": 40, "loaded_keys": 40, "replid2": "unseen", "replid2_until": 1201, "written_offset": 1200},
        {"keys": 40, "replid2": "old", "replid2_until": 801},  # one hello is missing, and no key
        {"keys": 40},  # Redis 6 reports no position
        {"keys": 20, "changes": (1, 3)},  # ... and the replicas may have missed deletions
        {"keys": 20, "loaded_keys": 0, "changes": (1, 60), "aof_bytes": 900},  # its file has 40 SET and 20 DEL
        {"keys": 20, "loaded_keys": 0, "changes": (1, 0), "aof_bytes": 900},  # ... and a SAVE has reset the count
        {"keys": 45, "loaded_keys": 0, "written_offset": 1200},  # it has replicated since it started empty
        {"keys": 0, "loading": True},  # not all is loaded yet
    ],
)
def test_a_master_that_has_its_data_goes_on(now: dict[str, object]) -> None:
    assert not any(isinstance(event, e.WentDown) for event in restarted(**now).log)


def test_a_replica_that_cannot_be_promoted_is_no_reason_to_call_the_master_down() -> None:
    assert not any(isinstance(event, e.WentDown) for event in restarted(replica={"priority": 0}).log)


def test_a_replica_that_was_started_again_before_its_promotion_has_lost_nothing_as_the_master() -> None:
    kit = given()
    kit.info(R1, replica_info(run_id=OLD, replid="old"))
    kit.lose(MASTER)
    kit.servers[R1].info = master_info(run_id=NEW, replid="new", replid2="old", replid2_until=901)
    kit.hello(P1, epoch=5, config_epoch=5, master=R1)
    kit.wait(1000)
    assert kit.engine.observations.servers[NAME, R1].replid == "new"
    assert kit.engine.observations.servers[NAME, R1].restart is None


def test_what_a_replica_still_has_later_does_not_count_any_more() -> None:
    """It was cut off meanwhile. The master has taken writes since, which would be lost."""
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", keys=40))
    kit.info(MASTER, master_info(run_id=NEW, replid="new", keys=0))
    kit.wait(WAIT_MS + 2000)
    kit.agree()
    assert not kit.info(R1, replica_info(replid="old", keys=40)).has(e.WentDown)
    assert not kit.wait(5000).has(e.WentDown)


def test_a_master_that_comes_back_as_a_replica_is_replaced_soon() -> None:
    """Its first configuration says so, and the server that it follows was its own replica: nobody is the master."""
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", keys=40))
    kit.agree()
    kit.info(MASTER, replica_info(R1, run_id=NEW, replid="new", keys=0, master_link_up=False))
    assert kit.wait(2500).has(e.PromotionSent)


def test_the_old_master_gets_its_order_although_it_counts_as_down() -> None:
    """It still takes writes, and they will be lost."""
    kit = restarted()
    heard = kit.info(R1, master_info(replid="newest", replid2="old", replid2_until=1001))
    assert MASTER in {order.link.address for order in heard.all(fx.Repoint)}


# ---------------------------------------------------------------- an old master that takes writes


def replaced(*, named_by: tuple[object, ...] = (P1, P2)) -> Given:
    """R1 was promoted under epoch 5, and the other sentinels go by that."""
    kit = given(peers=2)
    kit.info(MASTER, master_info(run_id=OLD, replid="old"))
    kit.hello(P1)
    kit.lose(MASTER)
    kit.hello(P1, epoch=5, config_epoch=5, master=R1)
    kit.info(R1, master_info(replid="new", replid2="old", replid2_until=1001))
    for run_id in named_by:
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)  # type: ignore[arg-type]
    return kit


def comes_back(kit: Given, **info: object) -> bool:
    """Whether the old master is made a replica as soon as it says that it is a master."""
    kit.servers[MASTER].reachable = True
    kit.servers[MASTER].info = master_info(**({"run_id": OLD, "replid": "old", "written_offset": 2000} | info))
    return kit.wait(1200).has(e.ReplicaConverted)


def test_a_master_that_froze_is_a_replica_as_soon_as_it_wakes() -> None:
    assert comes_back(replaced())


@pytest.mark.parametrize("loads", [MASTER, R1], ids=["the old master", "the new master"])
def test_the_order_to_an_old_master_waits_until_all_is_loaded_and_no_longer(loads: Address) -> None:
    """Each order that the old one refuses would put the next one off. The new one may turn out to be empty."""
    kit = replaced()
    kit.servers[loads].pong = "LOADING"
    kit.wait(1200)
    kit.servers[MASTER].reachable = True
    kit.info(MASTER, master_info(run_id=OLD, replid="old", loading=loads == MASTER))
    assert not kit.wait(10_000).has(e.ReplicaConverted)
    kit.servers[loads].pong = "PONG"
    for run_id in (P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    assert comes_back(kit) or comes_back(kit), "with the next PING and the next INFO"


def test_an_old_master_does_not_copy_at_once_a_new_one_that_was_started_again_empty() -> None:
    kit = replaced()
    kit.info(R1, master_info(run_id="3" * 40, replid="new", replid2="old", replid2_until=1001, keys=40))
    kit.lose(R2)
    kit.info(R1, master_info(run_id="4" * 40, replid="empty", keys=0))
    comes_back(kit, run_id=NEW, replid="newest", replid2="old", replid2_until=900, keys=40)
    for run_id in (P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    kit.wait(3000)
    assert not any(isinstance(event, e.ReplicaConverted) for event in kit.log)


def test_a_master_that_froze_may_have_been_chosen_again_in_an_epoch_of_which_nobody_told_the_end() -> None:
    """A leader that finds it still a master changes nothing there, so its history is the old one."""
    kit = replaced()
    kit.hello(P1, epoch=6, config_epoch=5, master=R1)
    assert not comes_back(kit)
    for settled in (False, True):  # its leader may still be saving the promotion
        for run_id in (P1, P2):
            kit.hello(run_id, epoch=6, config_epoch=5, master=R1)
        assert kit.wait(1200).has(e.ReplicaConverted) is settled


def test_a_master_that_was_started_again_is_a_replica_when_the_others_still_name_the_new_one() -> None:
    """Somebody may have promoted it just before."""
    kit = replaced()
    assert not comes_back(kit, run_id=NEW, replid="newest", replid2="old", replid2_until=900)
    for run_id in (P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    assert kit.wait(1200).has(e.ReplicaConverted)


def test_a_restarted_server_that_goes_on_from_the_new_master_is_given_time_to_be_announced() -> None:
    """It has followed the new master unseen, so somebody may have promoted it, and may still be saving that."""
    kit = replaced()
    kit.info(MASTER, replica_info(R1, run_id=OLD, replid="new"))
    assert not comes_back(kit, run_id=NEW, replid="newest", replid2="new", replid2_until=1500)
    for settled in (False, True):
        for run_id in (P1, P2):
            kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
        assert kit.wait(1200).has(e.ReplicaConverted) is settled


def test_a_server_that_was_a_replica_since_its_start_was_promoted_by_somebody() -> None:
    kit = replaced()
    kit.servers[MASTER].reachable = True
    kit.info(MASTER, replica_info(R1, run_id=NEW, replid="new"))
    kit.find(MASTER)
    for run_id in (P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    kit.info(MASTER, master_info(run_id=NEW, replid="newest", replid2="new", replid2_until=1500))
    assert not kit.wait(3000).has(e.ReplicaConverted)


def test_a_server_that_was_promoted_again_is_no_old_master_because_the_new_one_was_heard_late() -> None:
    """Its history was known here before that of the master, and is the newer one all the same."""
    kit = given(peers=2)
    kit.info(MASTER, master_info(run_id=OLD, replid="old"))
    kit.lose(R1)
    kit.hello(P1, epoch=5, config_epoch=5, master=R1)
    kit.info(MASTER, replica_info(R1, run_id=OLD, replid="old", master_link_up=False))
    kit.wait(100)
    for run_id in (P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    kit.info(MASTER, master_info(run_id=OLD, replid="newest", replid2="old", replid2_until=1001))
    kit.servers[R1].info = master_info(replid="new", replid2="old", replid2_until=1001)
    kit.find(R1)
    assert not kit.wait(1800).has(e.ReplicaConverted)


def test_a_server_is_no_old_master_only_because_it_answers_first_after_a_start_of_the_sentinel() -> None:
    """Both go on from the same history, and a sentinel that is not heard yet may have promoted it."""
    kit = replaced()
    kit.servers[MASTER].reachable, kit.servers[R1].reachable = True, False
    kit.servers[MASTER].info = master_info(run_id=NEW, replid="its", replid2="new", replid2_until=1500)
    kit.restart()
    kit.hear(i.FormerMasters(((NAME, MASTER),)))
    kit.servers[R1].info = master_info(run_id="3" * 40, replid="mine", replid2="new", replid2_until=1500)
    kit.find(R1)
    kit.hello(P1, epoch=5, config_epoch=5, master=R1)
    assert not kit.wait(3000).has(e.ReplicaConverted)
    assert kit.wait(7000).has(e.ReplicaConverted)


def test_a_sentinel_that_alone_knows_the_new_master_waits() -> None:
    """The others may just have promoted the old one again."""
    kit = replaced(named_by=())
    kit.engine.observations.opinions[NAME, P1].known_hello = None
    assert not comes_back(kit)


def test_who_has_voted_since_waits_for_what_comes_of_it() -> None:
    kit = replaced()
    kit.vote_asked(P1, 6, about=R1)
    assert not comes_back(kit)


def test_a_replica_that_was_just_promoted_is_left_alone() -> None:
    """By a leader whose hello is still under way."""
    kit = replaced()
    info = master_info(replid="newest", replid2="new", replid2_until=1500)
    assert not kit.info(R2, info).has(e.ReplicaConverted)
    assert not kit.wait(3000).has(e.ReplicaConverted)


# ---------------------------------------------------------------- restarts that are not so simple


def test_a_master_that_dies_again_while_it_loads_is_still_known_to_have_had_more() -> None:
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", keys=40))
    for address in (R1, R2):
        kit.info(address, replica_info(replid="old", keys=40, master_link_up=False))
    kit.agree()
    kit.info(MASTER, master_info(run_id=NEW, replid="new", keys=0, loading=True))
    kit.info(MASTER, master_info(run_id="3" * 40, replid="newest", keys=0, loading=False))
    assert kit.wait(500).has(e.PromotionSent)


def test_a_master_is_judged_by_what_it_has_when_all_is_loaded() -> None:
    """The last INFO was sent while it loaded, and the next one takes its time."""
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", keys=40))
    for address in (R1, R2):
        kit.info(address, replica_info(replid="old", keys=40, master_link_up=False))
    kit.servers[MASTER].pong = "LOADING"
    kit.info(MASTER, master_info(run_id=NEW, replid="new", keys=3, loading=True))
    kit.wait(20_000)
    kit.servers[MASTER].info, kit.servers[MASTER].pong = None, "PONG"
    assert not kit.wait(1200).has(e.WentDown)
    kit.agree()
    kit.info(MASTER, master_info(run_id=NEW, replid="new", replid2="old", replid2_until=901, keys=20, loading=False))
    assert kit.wait(500).has(e.PromotionSent), "however long it has loaded"


def test_after_a_restart_only_a_replica_that_has_more_is_promoted() -> None:
    """R1 has copied the emptied master; it would be no better, and R2 would have to follow it."""
    kit = restarted()
    assert any(isinstance(event, e.PromotionSent) for event in kit.log)
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", keys=40))
    kit.info(R1, replica_info(replid="new", keys=0))
    kit.info(R2, replica_info(replid="old", keys=40, master_link_up=False))
    kit.agree()
    kit.info(MASTER, master_info(run_id=NEW, replid="new", keys=0))
    kit.wait(100)
    kit.servers[R2].info = None
    kit.wait(1000)
    promoted = {event.address for event in kit.log if isinstance(event, e.PromotionSent)}
    assert promoted <= {R2}


def test_who_has_also_what_the_master_wrote_after_its_restart_is_better() -> None:
    """The master was started again with all its data, and died once more before the second replica had found it."""
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", written_offset=1000))
    kit.info(MASTER, master_info(run_id=NEW, replid="loading", keys=0, loading=True))
    kit.agree()
    kit.servers[R1].info = replica_info(replid="old", repl_offset=1000, master_link_up=False, master_link_down_ms=2000)
    kit.servers[R2].info = replica_info(replid="new", replid2="old", replid2_until=1001, repl_offset=1003)
    kit.master_down()
    kit.wait(500)
    assert [event.address for event in kit.log if isinstance(event, e.PromotionSent)] == [R2]


def test_a_replica_that_has_data_from_before_a_restart_is_not_better_for_ever() -> None:
    kit = given()
    kit.info(MASTER, master_info(run_id=OLD, replid="old", keys=40))
    kit.servers[R1].info = None
    kit.info(MASTER, master_info(run_id=NEW, replid="new", keys=40))
    kit.info(R2, replica_info(replid="new", keys=900, repl_offset=900_000))
    kit.wait(WAIT_MS + 15_000)
    kit.agree()
    assert not any(isinstance(event, e.WentDown) for event in kit.log)
    kit.servers[R1].info = replica_info(replid="old", keys=40, master_link_up=False, master_link_down_ms=31_000)
    kit.master_down()
    kit.wait(500)
    assert [event.address for event in kit.log if isinstance(event, e.PromotionSent)] == [R2]


def test_a_name_that_led_to_another_server_for_a_while_is_no_restart_of_the_master() -> None:
    """It led to the old master, which has more than the new one."""
    named = Address("redis", 6379)
    kit = given(address=named, globals_=GlobalSettings(resolve_hostnames=True))
    kit.hear(i.NameResolved(named.host, MASTER.host))
    kit.find(named)
    old = master_info(run_id=OLD, replid="old", written_offset=2000, keys=50)
    kit.info(named, old)
    kit.info(R1, old)
    kit.info(R2, replica_info(named, replid="old", repl_offset=2000, keys=50))
    kit.info(named, master_info(run_id=NEW, replid="new", replid2="old", replid2_until=1001, keys=40, uptime_ms=60_000))
    assert not kit.wait(1500).has(e.WentDown)
