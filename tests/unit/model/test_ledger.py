"""What the ledger records, and what follows from it: the trial of a restarted master, waiting, and the handover."""

from __future__ import annotations

from itertools import pairwise

import pytest
from msgspec.structs import replace

from tests.unit.model.given import DOWN_AFTER_MS, MASTER, NAME, P1, P2, R1, R2, Given, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observe.history.lineage import ACQUAINTED_MS
from trio_sentinel.model.records.ledger import Fork, Point, Timeline, note_fork
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.servers.data.ranking import WAIT_MS
from trio_sentinel.model.values import Address, Origin

OLD, NEW = "a" * 40, "b" * 40
NO_LINK = {"master_link_up": False, "master_link_down_ms": 0}
RESTARTED = {"master_link_up": False, "master_link_down_ms": -1000, "uptime_ms": 0}


def deployment(*, replicas: int = 2, **more: object) -> Given:
    """All servers are at offset 1000 of OLD. The other sentinels agree with whatever this one finds."""
    kit, alike = given(replicas=replicas), {"replid": OLD, "keys": 5, **more}
    kit.info(MASTER, master_info(run_id="0" * 40, replicas=(R1, R2)[:replicas], **alike))
    for address in kit.master.replicas:
        kit.info(address, replica_info(run_id=kit.master.replicas[address].run_id, **alike))
    kit.wait(10_000)
    kit.agree()
    return kit


def reports(kit: Given, address: Address, **changes: object) -> None:
    """From now on the INFO of a server has these values."""
    kit.servers[address].info = replace(kit.servers[address].info, **changes)


def restarts(kit: Given, address: Address, **changes: object) -> None:
    kit.lose(address)
    reports(kit, address, **({"run_id": f"{kit.now_ms}{address.host}".ljust(40, "0"), "uptime_ms": 0} | changes))
    kit.find(address)


def promoted(kit: Given) -> list[Address]:
    return [event.address for event in kit.log if isinstance(event, e.PromotionSent)]


def warnings(kit: Given) -> list[str]:
    return [event.warning for event in kit.log if isinstance(event, e.HistoryFound) and event.warning]


def falls_behind(kit: Given, address: Address) -> None:
    """The master and the other replica go on to offset 5000 without it."""
    reports(kit, address, master_link_up=False, master_link_down_ms=1000)
    others = tuple(one for one in kit.master.replicas if one != address)
    reports(kit, MASTER, written_offset=5000, replicas=others)
    for one in others:
        reports(kit, one, repl_offset=5000)
    kit.wait(11_000)


# ---------------------------------------------------------------- the order


def test_a_replica_that_has_taken_the_new_id_before_it_reached_the_fork_is_behind() -> None:
    forks: dict[str, Fork] = {}
    for second_repl_offset in (881, 901, 871):  # as replicas and the master report it
        note_fork(forks, NEW, OLD, second_repl_offset)
    timeline = Timeline([OLD, NEW], forks)
    ascending = [Point("unknown", 9000), Point(NEW, 880), Point(OLD, 900), Point(OLD, 2000), Point(NEW, 901)]
    assert all(timeline.position(less) < timeline.position(more) for less, more in pairwise(ascending))
    assert [timeline.reached(point) for point in ascending] == [0, 880, 900, 900, 901]
    assert timeline.missing(Point(NEW, 950), Point(OLD, 2000)) == 1100
    assert timeline.missing(Point(NEW, 950), Point("unknown", 1)) is None


# ---------------------------------------------------------------- the record


def test_a_healthy_deployment_saves_nothing() -> None:
    kit = deployment()
    for offset in range(2000, 12_000, 1000):
        reports(kit, MASTER, written_offset=offset)
        assert not kit.wait(10_000).has(fx.SaveConfig)


def test_the_first_info_of_a_master_records_that_it_has_no_file() -> None:
    kit = given()
    kit.info(MASTER, master_info(run_id="0" * 40, replicas=(R1, R2), replid=OLD, keys=5, has_no_file=True))
    assert kit.master.ledger.memory_only == (MASTER,)


def test_a_replica_that_the_master_goes_on_without_is_recorded_until_it_is_back() -> None:
    kit = deployment()
    falls_behind(kit, R2)
    assert kit.disk.masters[0].ledger.out_of_sync == ((R2, Point(OLD, 1000)),)
    assert not kit.wait(60_000).has(fx.SaveConfig)
    reports(kit, R2, master_link_up=True, master_link_down_ms=0)
    reports(kit, MASTER, replicas=(R1, R2))
    kit.wait(11_000)
    assert kit.disk.masters[0].ledger.out_of_sync == ()


@pytest.mark.parametrize("sentinel_too", [False, True])
@pytest.mark.parametrize(("behind", "complete"), [(R1, R2), (R2, R1)])
def test_after_a_power_failure_the_append_only_file_of_the_in_sync_replica_wins(behind, complete, sentinel_too) -> None:
    kit = deployment(aof_bytes=700)
    falls_behind(kit, behind)
    kit.lose(MASTER)
    for address in (R1, R2):
        kit.lose(address)
        reports(kit, address, run_id=address.host.ljust(40, "9"), replid=address.host, repl_offset=1, **RESTARTED)
        reports(kit, address, uptime_ms=None)
        kit.servers[address].reachable = True
    if sentinel_too:
        kit.restart()
    kit.wait(DOWN_AFTER_MS + WAIT_MS + 1000)
    assert promoted(kit)[0] == complete


# ---------------------------------------------------------------- a restarted master


@pytest.mark.parametrize(
    ("aof_bytes", "stays"),
    [(100_700, True), (100_000, True), (50_000, False), (700, False), (200, False)],
    ids=["complete", "without the hellos", "half of the writes", "none of them", "an older file"],
)
def test_the_length_of_its_append_only_file_proves_what_a_master_has(aof_bytes: int, stays: bool) -> None:
    """The replicas have received 100,000 bytes since its last INFO, when that file had 700."""
    kit = deployment(aof_bytes=700)
    kit.wait(4000)
    for address in (R1, R2):
        reports(kit, address, repl_offset=101_000, aof_bytes=100_700, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, written_offset=0, aof_bytes=aof_bytes, loaded_keys=0)
    assert (promoted(kit), kit.master.ledger.newest) == (([], NEW) if stays else ([R1], OLD))


@pytest.mark.parametrize(("aof_bytes", "stays"), [(20_700, True), (10_000, False)])
def test_published_messages_are_no_lost_writes(aof_bytes: int, stays: bool) -> None:
    """Of the 100,000 bytes that the replicas have received, 20,000 are in their append-only files."""
    kit = deployment(aof_bytes=700)
    kit.wait(4000)
    for address in (R1, R2):
        reports(kit, address, repl_offset=101_000, aof_bytes=20_700, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, written_offset=0, aof_bytes=aof_bytes)
    kit.wait(3000)
    assert (promoted(kit), kit.master.ledger.newest) == (([], NEW) if stays else ([R1], OLD))


@pytest.mark.parametrize(
    "replica", [{"aof_bytes": None}, {"aof_bytes": 300}], ids=["without a file", "with a rewritten file"]
)
@pytest.mark.parametrize(
    ("aof_bytes", "more_keys", "stays"),
    [(45_700, 0, True), (20_700, 0, False), (45_700, 500, False)],
    ids=["a WAIT after each write", "too short for that", "keys are missing"],
)
def test_what_wait_may_have_added_is_no_lost_write(replica, aof_bytes: int, more_keys: int, stays: bool) -> None:
    """The replicas have received 100,000 bytes, and no file of theirs shows how many were writes."""
    kit = deployment(aof_bytes=700, keys=5)
    kit.wait(4000)
    for address in (R1, R2):
        reports(kit, address, repl_offset=101_000, keys=5 + more_keys, **replica, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, written_offset=0, aof_bytes=aof_bytes, loaded_keys=5)
    kit.wait(3000)
    assert (promoted(kit), kit.master.ledger.newest) == (([], NEW) if stays else ([R1], OLD))


@pytest.mark.parametrize(("written", "stays"), [(1200, False), (900_000, True)])
def test_a_master_that_has_written_more_than_it_lost_stays(written: int, stays: bool) -> None:
    kit = deployment(replicas=1)
    kit.lose(R1)
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=901, written_offset=written)
    reports(kit, R1, repl_offset=9000, **NO_LINK)
    kit.find(R1)
    assert promoted(kit) == ([] if stays else [R1])


def went_down(kit: Given) -> bool:
    kit.wait(3000)
    return any(isinstance(event, e.WentDown) and event.address == MASTER for event in kit.log)


@pytest.mark.parametrize(("base_bytes", "stays"), [(49_000, True), (20_000, False)])
def test_a_shorter_append_only_file_is_no_evidence_if_it_may_have_been_rewritten(base_bytes: int, stays: bool) -> None:
    """The stream has grown by 2,000 bytes since the master's last INFO, so a new tail cannot be longer."""
    kit = deployment(aof_bytes=90_000, aof_base_bytes=60_000)
    for address in (R1, R2):
        reports(kit, address, repl_offset=3000, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, written_offset=0, aof_bytes=50_000, aof_base_bytes=base_bytes, loaded_keys=5)
    assert went_down(kit) is not stays


def test_the_growth_of_a_rewritten_file_means_nothing() -> None:
    kit = deployment(aof_bytes=700)
    for address in (R1, R2):
        reports(kit, address, repl_offset=101_000, aof_bytes=100_700, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, written_offset=0, aof_bytes=5000, aof_base_bytes=5000, loaded_keys=5)
    assert not went_down(kit)


def test_expiry_from_a_replicas_time_as_a_master_hides_no_writes() -> None:
    kit = deployment()
    for address in (R1, R2):
        reports(kit, address, repl_offset=5_000_000, removed_keys=1_000_000, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=1001)
    assert promoted(kit) == [R1]


def test_writes_that_wait_for_a_slow_disk_are_not_in_the_file() -> None:
    kit = deployment(aof_bytes=700, aof_pending_bytes=50_000)
    for address in (R1, R2):
        reports(kit, address, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, written_offset=0, aof_bytes=700, aof_pending_bytes=0, loaded_keys=0)
    assert promoted(kit) == [R1]


@pytest.mark.parametrize(
    "now",
    [
        {"aof_bytes": 700, "written_offset": 2_000_000},
        {"aof_bytes": 700, "written_offset": 2_000_200, "backlog_from": 2_000_000},
        {"replid2": OLD, "replid2_until": 1001, "written_offset": 301_000, "removed_keys": 10_000, "changes": (9, 2)},
        {"replid2": OLD, "replid2_until": 1001, "written_offset": 301_000, "changes": (9, 0)},
    ],
    ids=["a restored offset", "a restored offset and a backlog", "expiry and two writes", "Pub/Sub"],
)
def test_only_writes_of_clients_keep_a_master_that_lost_some(now: dict[str, object]) -> None:
    kit = deployment(aof_bytes=now.get("aof_bytes"))
    for address in (R1, R2):
        reports(kit, address, repl_offset=101_000, aof_bytes=None, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, **now)
    assert promoted(kit) == [R1]


@pytest.mark.parametrize("alike", [{"keys": 0}, {"changes": (7, 5)}], ids=["no keys", "no changes"])
def test_a_master_that_has_lost_only_hellos_stays(alike: dict[str, object]) -> None:
    kit = deployment(**alike)
    for address in (R1, R2):
        reports(kit, address, repl_offset=9000, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=901)
    assert not went_down(kit)
    assert not warnings(kit)


FROM_DUMP = {"replid2": OLD, "replid2_until": 1001, "backlog_from": 1000}


@pytest.mark.parametrize(
    "stale", [{"aof_bytes": 700}, FROM_DUMP, FROM_DUMP | {"backlog_from": 300_000, "removed_keys": 40_000}]
)
def test_a_replica_that_restarted_as_a_master_is_no_evidence_against_an_unknown_one(stale: dict[str, object]) -> None:
    """After a cold start, the sentinel has seen neither restart."""
    kit = deployment()
    reports(kit, MASTER, run_id="7" * 40, replid=NEW, written_offset=0, aof_bytes=9000, uptime_ms=0)
    kit.servers[R1].info = master_info(run_id="8" * 40, replid="own", keys=5, uptime_ms=0, **stale)
    reports(kit, R2, run_id="9" * 40, replid="new", repl_offset=1, aof_bytes=9000, **RESTARTED)
    kit.restart()
    kit.wait(ACQUAINTED_MS)
    assert not went_down(kit)


@pytest.mark.parametrize("sentinel_too", [False, True])
@pytest.mark.parametrize("late_ms", [0, 3 * WAIT_MS])
def test_a_server_promoted_by_hand_replaces_a_master_that_has_not_written_since(sentinel_too, late_ms) -> None:
    """R2 has copied the restarted master by the time that R1 is reachable."""
    kit = deployment(aof_bytes=700, changes=(7, 5))
    kit.lose(R1)
    reports(kit, MASTER, run_id="7" * 40, replid=NEW, written_offset=0, aof_bytes=790, uptime_ms=0)
    reports(kit, R2, replid=NEW, repl_offset=0)
    if sentinel_too:
        kit.restart()
    else:
        restarts(kit, MASTER)
    kit.hello(P1)
    kit.hello(P2)
    kit.wait(late_ms)
    kit.agree()
    by_hand = {"replid": "hand", "replid2": OLD, "replid2_until": 1001, "backlog_from": 0, "written_offset": 1600}
    kit.servers[R1].info = master_info(run_id=kit.servers[R1].info.run_id, keys=5, **by_hand)
    kit.find(R1)
    kit.wait(3000)
    assert promoted(kit) == [R1]


def test_a_server_promoted_by_hand_is_chosen_over_a_replica_that_is_only_some_hellos_further() -> None:
    kit = deployment()
    by_hand = {"replid": "hand", "replid2": OLD, "replid2_until": 1001, "backlog_from": 0, "written_offset": 900_000}
    kit.servers[R1].info = master_info(run_id=kit.servers[R1].info.run_id, keys=5, **by_hand)
    reports(kit, R2, repl_offset=1200, **NO_LINK)
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=1201, written_offset=1200)
    assert promoted(kit) == [R1]


@pytest.mark.parametrize("now", [{"changes": (9, 0)}, {"removed_keys": 40_000}])
def test_a_server_promoted_by_hand_does_not_replace_a_master_with_writes_that_it_lacks(now: dict[str, object]) -> None:
    kit = deployment()
    by_hand = {"replid": "hand", "replid2": OLD, "replid2_until": 1001, "backlog_from": 0, "written_offset": 900_000}
    kit.servers[R1].info = master_info(run_id=kit.servers[R1].info.run_id, keys=5, **by_hand)
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=50_001, written_offset=50_000, **now)
    assert not went_down(kit)


@pytest.mark.parametrize("lagging", [{}, {"priority": 10}])
def test_a_forced_failover_of_a_dead_master_compares_offsets_and_not_links(lagging: dict[str, object]) -> None:
    """R1 has not noticed the crash, because its link drops packets."""
    kit = deployment()
    reports(kit, R1, **lagging)
    reports(kit, R2, repl_offset=5000, **NO_LINK)
    kit.lose(MASTER)
    kit.hear(i.FailoverAsked(1, NAME, False))
    kit.wait(500)
    assert promoted(kit) == [R2]


def test_an_empty_master_is_replaced_however_late_the_data_comes_back() -> None:
    kit = deployment(replicas=1)
    kit.lose(R1)
    restarts(kit, MASTER, replid=NEW, written_offset=0, keys=0, replicas=())
    kit.wait(10 * WAIT_MS)
    restarts(kit, R1, **RESTARTED)
    assert promoted(kit) == [R1]


@pytest.mark.parametrize(("loaded_keys", "stays"), [(0, False), (5, True)])
def test_an_out_of_sync_replica_replaces_an_unknown_master_only_if_that_had_no_file(loaded_keys, stays) -> None:
    kit = deployment(replicas=1)
    falls_behind(kit, R1)
    restarts(kit, MASTER, replid=NEW, written_offset=0, keys=5, loaded_keys=loaded_keys)
    assert promoted(kit) == ([] if stays else [R1])
    assert ("cannot be compared" in "".join(warnings(kit))) is stays


def test_during_a_pause_a_master_keeps_older_data_and_the_log_says_so() -> None:
    kit = deployment()
    kit.ask(
        lambda n: i.StandingOrderAsked(
            request=n, what=Pause(master=NAME), length_ms=60_000, origin=Origin(), wall_ms=kit.wall_ms
        )
    )
    kit.servers[R1].info = replace(kit.servers[R1].info, repl_offset=9400)  # written since the last INFO
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=401, written_offset=400)
    kit.wait(120_000)
    assert not [event for event in kit.log if isinstance(event, e.WentDown)]
    (warning,) = warnings(kit)
    assert "without at least 9000 bytes" in warning
    assert "failovers are paused" in warning


@pytest.mark.parametrize("in_sync", [True, False])
def test_a_loading_master_is_replaced_after_down_after_by_an_in_sync_replica_only(in_sync: bool) -> None:
    kit = deployment(replicas=1)
    reports(kit, R1, **(NO_LINK if in_sync else RESTARTED))
    kit.servers[MASTER].pong = "LOADING"
    restarts(kit, MASTER, replid=NEW, loading=True)
    assert not kit.wait(DOWN_AFTER_MS - 1000).has(e.WentDown)
    kit.wait(1000 if in_sync else 10 * WAIT_MS)
    assert promoted(kit) == ([R1] if in_sync else [])


# ---------------------------------------------------------------- waiting for a better server


def test_an_out_of_sync_replica_waits_for_the_one_in_sync_and_that_one_is_promoted() -> None:
    kit = deployment()
    falls_behind(kit, R1)
    kit.lose(R2)
    kit.master_down()
    assert not kit.wait(WAIT_MS - 3000).has(e.FailoverStarted)
    kit.find(R2)
    assert promoted(kit) == [R2]


def test_the_wait_ends_and_an_operator_need_not_wait() -> None:
    for forced in (False, True):
        kit = deployment(replicas=1)
        falls_behind(kit, R1)
        kit.master_down()
        kit.wait(WAIT_MS - 1000)
        assert not promoted(kit)
        if forced:
            kit.failover()
        kit.wait(500 if forced else 1100)
        assert promoted(kit) == [R1]


def test_in_a_cold_start_the_wait_runs_from_the_start_of_the_replica() -> None:
    kit = deployment(replicas=1)
    kit.lose(R1)
    kit.master_down()
    kit.wait(10 * WAIT_MS)
    restarts(kit, R1, **RESTARTED)
    assert not kit.wait(10_000).has(e.PromotionSent)
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=3001, written_offset=3000)
    kit.wait(2 * WAIT_MS)
    assert (promoted(kit), kit.master.s_down, kit.master.ledger.newest) == ([], False, NEW)


def test_the_wait_for_a_master_that_refused_our_password_begins_when_it_stops() -> None:
    kit = deployment(replicas=1)
    restarts(kit, R1, **RESTARTED)
    reports(kit, R1, uptime_ms=None)
    kit.servers[MASTER].pong = "NOAUTH Authentication required."
    kit.hear(i.AccessDenied(kit.master.link(), "WRONGPASS invalid username-password pair"))
    kit.wait(10 * WAIT_MS)
    kit.lose(MASTER)
    kit.wait(WAIT_MS - 1000)
    assert not promoted(kit)
    kit.wait(3000)
    assert promoted(kit) == [R1]


def test_an_in_sync_replica_does_not_wait_for_one_that_is_not_known_to_have_more() -> None:
    kit = deployment()
    kit.lose(R1)
    kit.master_down()
    kit.wait(500)
    assert promoted(kit) == [R2]


# ---------------------------------------------------------------- replica-priority


@pytest.mark.parametrize("lags", [False, True])
def test_a_preferred_replica_that_lags_gets_the_master_by_a_switchover(lags: bool) -> None:
    kit = deployment()
    reports(kit, R2, priority=10, repl_offset=900 if lags else 1000)
    kit.elected()
    assert promoted(kit) == [R1 if lags else R2]
    if lags:
        kit.info(R1, master_info(run_id=kit.master.replicas[R1].run_id, replid=NEW, replid2=OLD, replid2_until=1001))
        kit.info(R2, replica_info(R1, run_id=kit.master.replicas[R2].run_id, replid=NEW, priority=10))
        for script in kit.peers.values():
            script.says = (False, None, 0)
        assert kit.wait(3000).one(e.FailoverStarted).order.to == R2
        assert not kit.wait(120_000).has(e.FailoverStarted), "it is tried once"


# ---------------------------------------------------------------- replication IDs that no master has reported


@pytest.mark.parametrize(("down_ms", "fork"), [(-1000, Fork(OLD, 1000, 1000)), (0, None)])
def test_the_new_id_of_a_demoted_master_is_its_own_until_it_has_had_a_link(down_ms: int, fork: Fork | None) -> None:
    """A master changes its replication ID when it creates or frees its backlog, and reports no parent."""
    kit, link = deployment(), {"master_link_up": False, "master_link_down_ms": down_ms}
    kit.info(MASTER, replica_info(R1, run_id="0" * 40, replid=NEW, keys=5, **link))
    assert kit.engine.observations.masters[NAME].lineage.forks.get(NEW) == fork


@pytest.mark.parametrize(("replid", "entered"), [(OLD, ()), (NEW, (NEW,))])
def test_an_id_of_the_replaced_master_is_not_attributed_to_the_new_one(replid: str, entered: tuple[str, ...]) -> None:
    """This sentinel has missed the failover, and has never reached the new master. R1 is the replaced one."""
    kit = given()
    kit.master_down()
    kit.info(R1, master_info(replid=OLD, keys=0))
    kit.info(R2, replica_info(replid=replid, keys=5, **NO_LINK))
    assert kit.master.ledger.replids == entered
