"""Stale replicas, stranded clients, loading masters and imports: each rule acts on evidence."""

import pytest

from tests.unit.model.given import DOWN_AFTER_MS, MASTER, P1, R1, R2, master_info, replica_info
from tests.unit.model.test_ledger import NEW, NO_LINK, OLD, deployment, promoted, reports, restarts
from tests.unit.model.test_old_file import in_use, redirect
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observe.probes import stranded_clients
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.values import LINK_STATE, SAVE_RULES
from trio_sentinel.reports.status import is_importing, report_of_master

RESTARTED = {"master_link_up": False, "master_link_down_ms": -1000, "uptime_ms": None}


def report(kit):
    return report_of_master(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)


def without_its_replica(length_ms, **more):
    kit = deployment(replicas=1, **more)
    kit.lose(R1)
    reports(kit, MASTER, replicas=())
    kit.wait(length_ms)
    return kit


@pytest.mark.long
@pytest.mark.parametrize("sentinel", ["runs", "restarts", "is reset"])
def test_a_restart_does_not_make_a_stale_replica_eligible(sentinel) -> None:
    kit = without_its_replica(80_000)
    kit.master_down()
    if sentinel == "restarts":
        kit.restart()
    elif sentinel == "is reset":
        kit.ask(lambda request: i.ResetAsked(request, (kit.master.name,)))
    kit.wait(10_000)
    assert MASTER.host in report(kit).next_step
    restarts(kit, R1, **RESTARTED)
    kit.wait(600_000)
    assert not promoted(kit)
    assert "rescue" in report(kit).diagnosis.fallback_command


def test_a_stale_replica_causes_no_more_saves_and_is_eligible_once_it_has_caught_up() -> None:
    kit = without_its_replica(80_000)
    assert not kit.wait(100_000).has(fx.SaveConfig)
    restarts(kit, R1)
    kit.master_down()
    kit.wait(25_000)
    assert promoted(kit)


def test_a_stale_replica_replaces_a_master_that_restarts_with_even_less() -> None:
    kit = deployment(replicas=1)
    reports(kit, R1, master_link_up=False, master_link_down_ms=90_000, keys=90_000, repl_offset=9_000_000)
    kit.wait(11_000)
    restarts(kit, MASTER, replid=NEW, replid2=OLD, replid2_until=1001, loaded_keys=5, replicas=())
    kit.wait(1000)
    assert promoted(kit) == [R1]


def test_a_replica_misses_nothing_while_the_master_is_idle() -> None:
    kit = without_its_replica(200_000, changes=(1, 1))
    restarts(kit, R1, **RESTARTED)
    kit.master_down()
    kit.wait(25_000)
    assert promoted(kit)


@pytest.mark.parametrize("rules", ["", "3600 1", None])
def test_an_empty_replica_replaces_a_master_that_has_exited_only_if_that_saves_nothing(rules) -> None:
    kit = deployment(replicas=1, has_no_file=True)
    if rules is not None:
        kit.hear(i.SettingHeard(kit.master.link(), SAVE_RULES, rules))
    kit.lose(MASTER)
    restarts(kit, R1, keys=0, replid=NEW, **RESTARTED)
    kit.wait(DOWN_AFTER_MS + 1000 if rules == "" else 100_000)
    assert bool(promoted(kit)) == (rules == "")


@pytest.mark.parametrize("run_id", ["0" * 40, "f" * 40])
def test_a_restarted_sentinel_tells_a_new_replication_id_from_a_new_process(run_id) -> None:
    kit = deployment(replicas=1)
    reports(kit, MASTER, replid=NEW, keys=0, run_id=run_id, replicas=())
    reports(kit, R1, **RESTARTED)
    kit.restart()
    kit.wait(15_000)
    assert bool(promoted(kit)) == (run_id != "0" * 40)


def test_a_master_that_returns_during_the_election_stays() -> None:
    kit = deployment()
    for peer in kit.peers.values():
        peer.votes = False
    kit.master_down()
    kit.wait(500)
    kit.find(MASTER)
    heard = kit.opinion(P1, down=False, leader=kit.engine.state.my_id, epoch=kit.master.failover.epoch)
    assert heard.has(e.LeaderElected)
    kit.wait(5000)
    assert not promoted(kit)


def loading(left_ms):
    kit = deployment()
    reports(kit, R1, uptime_ms=900_000, **NO_LINK)
    reports(kit, R2, uptime_ms=60_000, **NO_LINK)
    kit.servers[MASTER].pong = "LOADING"
    restarts(kit, MASTER, replid=NEW, loading=True, loading_left_ms=left_ms)
    kit.wait(DOWN_AFTER_MS + 500)
    return kit


def test_a_master_that_loads_for_long_is_replaced_by_the_replica_that_restarted_last() -> None:
    assert promoted(loading(60_000)) == [R2]


def test_a_master_that_has_nearly_loaded_is_waited_for_unless_its_load_hangs() -> None:
    kit = loading(DOWN_AFTER_MS)
    kit.wait(DOWN_AFTER_MS)
    assert not promoted(kit)
    kit.wait(DOWN_AFTER_MS)
    assert promoted(kit)


@pytest.mark.parametrize(
    ("state", "title", "is_replaced"),
    [("connect", "", True), ("handshake", "", False), ("connect", " before-import=", False)],
)
def test_an_empty_master_without_a_link_imports_only_if_something_says_so(state, title, is_replaced) -> None:
    kit = in_use(0)
    kit.hear(
        i.SettingHeard(kit.master.link(), TITLE_SETTING, title), i.SettingHeard(kit.master.link(), LINK_STATE, state)
    )
    assert redirect(kit, master_link_up=False, master_link_down_ms=-1000, replid="e" * 40, keys=0) == is_replaced
    assert is_importing(report(kit)) != is_replaced


def test_a_master_that_is_a_replica_is_an_outage_and_neither_a_split_brain_nor_an_import() -> None:
    kit = deployment(replicas=1)
    kit.info(R1, master_info(run_id=kit.master.replicas[R1].run_id, replid=OLD, keys=5))
    kit.info(MASTER, replica_info(R1, run_id="0" * 40, replid=OLD, keys=5))
    kit.wait(3000)
    found = report(kit)
    assert (found.diagnosis.outage, found.diagnosis.cause.code) == (True, "master-is-replica")
    assert "in 10 s" in found.next_step
    assert "split brain)" not in str(found)
    assert not is_importing(found)


@pytest.mark.parametrize(
    ("counts", "disconnections"),
    [([7] * 99, [1]), ([None] * 99, [1]), ([0] * 14 + [1] * 85, [2]), (range(99), range(3, 12))],
)
def test_the_clients_of_a_replaced_master_are_disconnected_once_and_while_they_write(
    counts, disconnections, monkeypatch
) -> None:
    refused = iter(counts)
    monkeypatch.setattr(stranded_clients, "_refused_writes", lambda _: next(refused))
    kit = deployment(replicas=1)
    kit.servers[R1].info = master_info(run_id=kit.master.replicas[R1].run_id, replid=OLD, keys=5)
    kit.servers[MASTER].info = replica_info(R1, run_id="0" * 40, replid=OLD, keys=5)
    assert kit.hello(master=R1, config_epoch=1).has(e.MasterSwitched)
    assert len(kit.wait(2 * stranded_clients.REPEAT_MS).all(fx.DropClients)) in disconnections
    assert not kit.wait(60_000).has(fx.DropClients)


def behind_a_slow_link(size, length_ms):
    """An INFO of the master shows `size` bytes that its replica never gets. The link ends `length_ms` later."""
    kit = deployment(replicas=1, aof_bytes=700)
    reports(kit, MASTER, written_offset=1000 + size)
    while kit.engine.observations.servers[kit.master.link()].written_offset == 1000:
        kit.wait(100)
    kit.wait(length_ms)
    reports(kit, R1, **NO_LINK)
    return kit


@pytest.mark.parametrize(
    ("size", "length_ms", "is_lagging"), [(50_000, 500, False), (50_000, 12_000, True), (20_000_000, 500, True)]
)
def test_a_replica_that_is_known_to_lag_does_not_replace_a_loading_master(size, length_ms, is_lagging) -> None:
    kit = behind_a_slow_link(size, length_ms)
    kit.servers[MASTER].pong = "LOADING"
    restarts(kit, MASTER, replid=NEW, loading=True, loading_left_ms=60_000)
    kit.wait(DOWN_AFTER_MS + 25_000)
    assert bool(promoted(kit)) != is_lagging
    assert not is_lagging or report(kit).replicas[0].lagging


@pytest.mark.parametrize(("silent_ms", "is_early"), [(0, True), (20_000, False)])
def test_a_restarted_sentinel_does_not_take_a_silent_link_for_a_working_one(silent_ms, is_early) -> None:
    kit = deployment(replicas=1)
    kit.lose(MASTER)
    kit.lose(R1)
    kit.restart()
    kit.wait(DOWN_AFTER_MS + 12_000)
    reports(kit, R1, master_silent_ms=DOWN_AFTER_MS + 12_000 + silent_ms)
    kit.find(R1)
    kit.wait(5000)
    assert bool(promoted(kit)) == is_early


def test_a_silent_link_is_no_sign_of_lag_for_a_sentinel_that_started_after_the_failure() -> None:
    kit = deployment()
    kit.lose(MASTER)
    kit.lose(R2)
    reports(kit, R1, master_silent_ms=20_000)
    kit.restart()
    kit.wait(DOWN_AFTER_MS + 3000)
    assert promoted(kit) == [R1]
