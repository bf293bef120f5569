"""``import --finish``: no acknowledged write is lost, and a failure returns the clients to the old master."""

import signal

import pytest

from tests.unit.cli.importing.deployments import DONE, INTERRUPTED, KILLED, REFUSED, WARNED, copying
from tests.unit.cli.importing.fake_server import MAX_LAG, REQUIRED, TITLE
from trio_sentinel.model.values import Address

PROMOTION = "REPLICAOF NO ONE"
UNFENCED = "--finish --writers-stopped"


@pytest.fixture(autouse=True)
def _copying(both):
    copying(both)


def assert_undone(both):
    assert both.writable == [both.old] and not both.fenced


def test_every_acknowledged_write_moves_and_all_old_servers_are_fenced(both):
    both.expect(DONE, "--finish", "has every write")
    both.assert_moved()
    assert both.fenced == both.olds


def test_a_new_server_is_not_fenced_even_if_the_old_master_lists_it(both):
    both.news[2].login, both.news[2].master = both.old.login, both.old.address
    both.news[2].settings["masterauth"] = "old-secret"
    both.run("--finish")
    assert both.fenced == both.olds and not both.news[2].is_fenced


def test_the_fence_works_where_the_operator_had_disabled_it(both):
    both.old.settings |= {REQUIRED: "5", MAX_LAG: "0"}
    both.expect(DONE, "--finish")
    both.assert_moved()
    both.expect(DONE, "--abort --discard-new-writes")
    assert both.old.settings[REQUIRED] == "0"


@pytest.mark.parametrize(("durable", "starts_from"), [(0, None), (1, Address("127.0.0.7", 0))])
def test_the_new_master_saves_its_own_settings_and_in_durable_mode_restarts_detached(both, durable, starts_from):
    both.sentinels["s1"] = {"durable": durable, "config_epoch": 7}
    both.new.save()
    both.expect(DONE, "--finish")
    both.assert_moved()
    assert both.new.file == both.news[1].file | {"replicaof": starts_from}


# ---------------------------------------------------------------- before the fence


@pytest.mark.parametrize("version", ["5.0.14", "6.2.6"])
def test_a_version_whose_scripts_ignore_the_fence_is_refused(both, version):
    both.old.reports["redis_version"] = version
    both.refuses("--finish", "Lua scripts")
    both.expect(DONE, "--check", "Lua scripts")
    both.old.reports["redis_version"] = "6.2.7"
    both.expect(DONE, "--finish")


@pytest.mark.parametrize("host", ["new", "new2"])
def test_a_server_that_has_rejected_a_replicated_command_prevents_the_cutover(both, host):
    both.servers[host].reports["unexpected_error_replies"] = 1
    both.refuses("--finish", f"{host}:6379 has rejected 1")


@pytest.mark.parametrize(
    ("old_limit", "old_policy", "policy", "used", "status"),
    [
        (0, "noeviction", "noeviction", 100, DONE),
        (100, "noeviction", "noeviction", 101, REFUSED),
        (100, "allkeys-lru", "allkeys-lru", 101, DONE),
        (101, "allkeys-lru", "allkeys-lru", 101, REFUSED),
        (0, "allkeys-lru", "allkeys-lru", 101, REFUSED),
        (100, "volatile-lru", "allkeys-lru", 101, REFUSED),
    ],
)
def test_only_the_same_cache_may_be_above_its_memory_limit(both, old_limit, old_policy, policy, used, status):
    both.old.reports = {"maxmemory": old_limit, "maxmemory_policy": old_policy}
    both.new.reports = {"maxmemory": 100, "maxmemory_policy": policy}
    for server in both.news:
        server.reports |= {"used_memory": used + 30, "mem_not_counted_for_evict": 30}
    both.expect(status, "--finish", "above its maxmemory" if status else "")


@pytest.mark.parametrize(
    ("host", "reports"),
    [
        ("new2", {"master_link_status": "down"}),
        ("new1", {"master_replid": "earlier"}),
        ("new", {"aof_rewrite_in_progress": 1}),
        ("new2", {"aof_rewrite_scheduled": 1}),
    ],
)
def test_the_cutover_waits_until_all_replicas_and_files_have_the_data(both, host, reports):
    for server in both.news:
        server.reports["aof_enabled"] = 1
    both.servers[host].reports |= reports
    both.new.settings["timeout"] = "3"
    both.after(4, lambda: assert_undone(both), both.servers[host].reports.clear)
    both.expect(DONE, "--finish", f"Waiting for {host}:6379")


@pytest.mark.parametrize(("durable", "down"), [(0, 2), (1, 2), (2, 1)])
def test_the_cutover_waits_for_w_replicas_and_at_least_one(both, durable, down):
    both.sentinels["s1"] = {"durable": durable}
    for server in both.news[-down:]:
        server.stop()
    both.after(4, lambda: assert_undone(both), both.news[2].restart)
    both.expect(WARNED if down == 2 else DONE, "--finish", "new2:6379 to answer")
    both.assert_moved()


def test_writes_are_not_stopped_for_a_master_that_lags_longer_than_the_timeout(both):
    both.new.lag_s = 11
    both.refuses("--finish", "has not caught up within 10 s")
    both.expect(DONE, "--finish --timeout 12")
    both.assert_moved()


# ---------------------------------------------------------------- between the fence and the promotion


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        (lambda both: both.new.cut_link(), "has not caught up"),
        (lambda both: both.new.reports.update(slave_repl_offset=len(both.old.stream) - 1), "has not caught up"),
        (lambda both: both.new.reports.update(master_replid="another"), "has not caught up"),
        (lambda both: both.new.stop(), "The cutover has failed. new:6379"),
        (lambda both: both.new.clients.clear(), "old:6379 accepts writes again"),
        (lambda both: both.old.restart(), "The cutover has failed. old:6379"),
        (lambda both: both.old.settings.update({REQUIRED: "1"}), "has accepted writes again"),
    ],
    ids=["link down", "a byte behind", "other stream", "new down", "lock lost", "old restarted", "fence replaced"],
)
def test_a_fault_before_the_promotion_lifts_the_fences(both, fault, cause):
    both.once_fenced(lambda: fault(both))
    both.expect(REFUSED, "--finish", cause)
    assert_undone(both)
    assert ",copying," in both.news[1].file[TITLE]


@pytest.mark.parametrize("reports", [{"role": "slave"}, {"master_replid": "another"}])
def test_an_old_master_that_is_replaced_while_the_new_one_catches_up_is_noticed(both, reports):
    both.once_fenced(lambda: both.before("new: INFO", lambda: both.old.reports.update(reports)))
    both.expect(REFUSED, "--finish", "has just been replaced")
    assert_undone(both)


@pytest.mark.parametrize("denied", ["CONFIG", "CONFIG SET"])
def test_a_denied_fence_needs_stopped_writers(both, denied):
    both.old.deny(denied)
    both.expect(REFUSED, "--finish", "--writers-stopped")
    assert_undone(both)
    both.expect(DONE, "--check", "State: copying")


def test_a_fence_that_has_vanished_is_noticed_before_any_write(both):
    both.has_writer = False
    both.once_fenced(lambda: both.before("new: INFO", lambda: both.old.settings.update({REQUIRED: "1"})))
    both.expect(REFUSED, "--finish", "pause them first")
    assert_undone(both)


def test_a_fence_that_is_in_flight_at_a_signal_does_not_arrive_after_the_cleanup(both):
    both.before("old: CONFIG SET", both.interrupt, lambda: both.delay(1))
    both.expect(INTERRUPTED, "--finish")
    assert_undone(both)


def test_no_fence_is_set_without_a_record_of_it(both):
    both.new.deny("CONFIG SET")
    both.once_fenced(pytest.fail)
    assert both.run("--finish") == REFUSED


def test_a_fence_that_cannot_be_lifted_is_reported_and_stays_on_record(both):
    both.once_fenced(lambda: both.old.deny("CONFIG"))
    both.expect(REFUSED, "--finish", "old:6379 may still refuse writes")
    both.expect(DONE, "--check", "State: cutover interrupted")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGTSTP])
def test_a_signal_undoes_the_cutover(both, number):
    both.once_fenced(lambda: both.interrupt(number))
    both.expect(INTERRUPTED, "--finish", "State: copying")
    assert_undone(both)
    assert "accepts writes again" in both.said


@pytest.mark.parametrize(("stage", "stay"), [("cutover", True), ("finished", True), ("aborted", False)])
def test_a_stalled_command_leaves_the_fences_to_a_later_cutover(both, stage, stay):
    later = {TITLE: f"migration=3,{stage},old:6379,2,"}
    both.once_fenced(both.new.clients.clear, lambda: both.new.settings.update(later))
    both.expect(REFUSED, "--finish", "has taken over" if stay else "accepts writes again")
    assert both.fenced == (both.olds if stay else [])
    assert later.items() <= both.new.settings.items()


def test_a_repeated_cutover_has_a_later_record_and_keeps_the_operators_setting(both):
    both.old.settings |= {REQUIRED: "2", MAX_LAG: "5"}
    for serial in (2, 3):
        both.before(PROMOTION, both.kill)
        both.expect(KILLED, "--finish")
        assert f"migration={serial},cutover,old:6379,2," in both.new.settings[TITLE]
    both.expect(DONE, "--abort")
    assert [one.settings[REQUIRED] for one in both.olds] == ["2", "0", "0"] and both.old.settings[MAX_LAG] == "5"


@pytest.mark.parametrize("step", ["old: CONFIG SET", PROMOTION])
def test_a_refused_cutover_lifts_the_fences_of_a_killed_one(both, step):
    both.before(step, both.kill)
    both.expect(KILLED, "--finish")
    both.new.reports["unexpected_error_replies"] = 1
    both.expect(REFUSED, "--finish", "has rejected")
    assert_undone(both)
    assert {one.settings[REQUIRED] for one in both.olds} == {"0"}


def test_an_undone_cutover_also_reopens_a_replica_that_only_a_killed_one_has_fenced(both):
    both.before("old: CONFIG SET", both.kill)
    both.expect(KILLED, "--finish")
    both.olds[2].deny("INFO")
    both.once_fenced(both.interrupt)
    both.expect(INTERRUPTED, "--finish")
    assert_undone(both)


# ---------------------------------------------------------------- the promotion


@pytest.mark.parametrize("fault", [lambda new: new.clients.clear(), lambda new: new.deny("REPLICAOF")])
def test_the_fences_stay_if_the_promotion_is_in_doubt(both, fault):
    both.before(PROMOTION, lambda: fault(both.new))
    both.expect(REFUSED, "--finish", "may have been promoted")
    assert both.fenced == both.olds and not both.writable


@pytest.mark.parametrize("fault", [lambda new: new.stream.pop(), lambda new: setattr(new, "replid", "another")])
def test_a_resynchronisation_just_before_the_promotion_is_never_reported_as_finished(both, fault):
    both.before(PROMOTION, both.new.cut_link, lambda: fault(both.new))
    both.expect(REFUSED, "--finish", "may lack data")
    both.refuses("--finish", "State: cutover unverified")
    assert both.fenced == both.olds


@pytest.mark.parametrize(
    ("command", "error", "status", "says"),
    [
        ("CONFIG REWRITE", "ERR Rewriting config file: Permission denied", WARNED, "could not save"),
        ("CONFIG REWRITE", "ERR The server is running without a config file", DONE, ""),
        ("CONFIG SET masterauth", "ERR CONFIG SET failed", WARNED, "could not restore"),
    ],
)
def test_settings_that_were_not_restored_are_reported(both, command, error, status, says):
    both.new.errors[command] = error
    both.expect(status, "--finish", says)
    both.assert_moved()


@pytest.mark.parametrize("report", [{"next_step": "Start a replica"}, {"state": "sdown"}])
def test_success_waits_until_every_sentinel_reports_a_writable_master(both, report):
    both.sentinels["s2"] |= report
    both.after(4, both.sentinels["s2"].clear)
    both.expect(DONE, "--finish")


def test_a_replica_that_does_not_follow_the_promotion_is_reported(both):
    both.before(PROMOTION, both.news[1].cut_link)
    both.after(4, lambda: both.clock.jump(60))
    both.expect(WARNED, "--finish", "not ready yet")


def test_the_master_may_move_right_after_the_cutover(both):
    both.when(lambda: "finished" in both.news[1].file[TITLE], lambda: both.new.reports.update(role="slave"))
    both.expect(DONE, "--finish")


# ---------------------------------------------------------------- without a fence


def test_stopped_writers_need_no_config_command_and_nothing_is_claimed_of_later_writes(both):
    both.has_writer = False
    both.old.deny("CONFIG")
    both.olds[1].deny("INFO")
    both.expect(DONE, UNFENCED, "Later writes to old:6379 are not copied")
    assert both.new.is_writable and both.new.keys == both.acknowledged and not both.fenced
    both.old.errors.clear()
    both.expect(DONE, UNFENCED, "State: finished")


@pytest.mark.parametrize(
    "event",
    [
        lambda old: old.write(),
        lambda old: old.reports.update(rdb_last_save_time=2),  # a save resets the count of changes
        lambda old: old.reports.update(run_id="restarted behind a proxy"),
    ],
)
def test_any_sign_of_a_write_within_three_seconds_is_refused(both, event):
    both.has_writer = False
    both.after(6, lambda: event(both.old))  # the first three are for the hellos
    both.refuses(UNFENCED, "may have had a write")


def test_a_server_that_does_not_count_its_writes_is_not_taken_for_quiet(both):
    both.old.reports["rdb_changes_since_last_save"] = None
    both.refuses(UNFENCED, "may have had a write")


@pytest.mark.parametrize(("step", "status"), [("new: INFO", REFUSED), (PROMOTION, WARNED)])
def test_a_write_after_the_quiet_period_is_reported(both, step, status):
    both.has_writer = False
    both.after(6, lambda: both.before(step, both.old.write))
    both.expect(status, UNFENCED, "old:6379 has accepted")
    assert both.new.is_writable == (status == WARNED)
