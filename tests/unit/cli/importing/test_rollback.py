"""``import --abort`` deletes nothing, lifts only its own fences, and reports each one that may remain."""

import pytest

from tests.unit.cli.importing import deployments as states
from tests.unit.cli.importing.deployments import DONE, INTERRUPTED, REFUSED, WARNED
from tests.unit.cli.importing.fake_server import REQUIRED, TITLE

ROLLBACK, START_OVER = "--abort --discard-new-writes", "--replace --discard-new-writes"
FENCE = {REQUIRED: "1000000"}
READ_ONLY = {"CONFIG REWRITE": "ERR Rewriting config file: Read-only file system"}


@pytest.mark.parametrize(
    ("state", "options"),
    [
        (states.copying, "--abort"),
        (states.copy_broken, "--abort"),
        (states.cutover_interrupted, "--abort"),
        (states.cutover_unverified, ROLLBACK),
        (states.finished, ROLLBACK),
        (states.fence_lost, ROLLBACK),
    ],
)
def test_both_deployments_become_independent_and_keep_their_keys(both, state, options):
    state(both)
    keys = both.new.keys
    both.expect(DONE, options, "All clients must use old:6379")
    assert both.writable == [both.old, both.new] and not both.fenced and keys <= both.new.keys
    assert both.new.settings == both.news[1].settings
    assert ",aborted,old:6379," in both.new.settings[TITLE]
    both.refuses("", "State: occupied")


def test_the_copy_of_a_lost_source_is_kept_without_advice_to_erase_it(both):
    states.cutover_interrupted(both)
    both.old.stop()
    both.expect(WARNED, "--abort", "may still refuse writes")
    both.assert_moved()
    assert "--replace" not in both.said


def test_the_copy_of_an_emptied_source_is_kept_without_advice_to_erase_it(both):
    states.copy_broken(both)
    both.has_writer = False
    both.old.flush()
    both.expect(DONE, "--abort")
    assert both.new.keys and "--replace" not in both.said


@pytest.mark.parametrize(("state", "status"), [(states.copying, WARNED), (states.cutover_interrupted, REFUSED)])
@pytest.mark.parametrize("denied", ["HELLO", "INFO"])
def test_a_wrong_login_prevents_an_abort_only_if_there_may_be_a_fence(both, state, status, denied):
    state(both)
    both.old.deny(denied)
    both.expect(status, "--abort", "Cannot query the old master")
    assert both.new.is_writable == (status == WARNED)


@pytest.mark.parametrize("state", [states.empty, states.copying, states.copying_without_record, states.copy_broken])
def test_the_fence_of_another_deployment_stays(both, state):
    state(both)
    both.other.settings |= FENCE
    for _ in range(2):  # the first run must not record that server as the source
        both.expect(WARNED, ROLLBACK, "CONFIG SET min-replicas-to-write", source="other")
        assert both.other.is_fenced and "must use" not in both.said


@pytest.mark.parametrize("denied", ["CONFIG", "CONFIG SET"])
@pytest.mark.parametrize("options", [ROLLBACK, START_OVER])
def test_nothing_is_given_up_while_the_old_master_stays_fenced(both, options, denied):
    states.finished(both)
    both.old.deny(denied)
    both.expect(REFUSED, options, "could not be lifted")
    both.assert_moved()
    both.expect(DONE, "--check", "State: finished")


def test_a_copy_is_aborted_without_config_on_the_old_master(both):
    both.old.deny("CONFIG")
    both.expect(DONE, "", "The comparison is incomplete")
    both.expect(DONE, "--abort")


def test_the_old_master_is_reopened_before_the_new_one_has_loaded(both):
    states.cutover_interrupted(both)
    both.new.reports["loading"] = 1
    both.when(lambda: both.old.is_writable and both.elapsed_s > 1, both.new.reports.clear)
    both.expect(DONE, "--abort")


def test_an_abort_does_not_promote_a_master_that_the_sentinels_have_just_replaced(both):
    states.copy_broken(both)
    both.news[1].promote()
    both.new.master = both.news[1].address
    both.run("--abort")
    assert both.writable == [both.old, both.news[1]]


@pytest.mark.parametrize(("state", "status"), [(states.copying, WARNED), (states.finished, DONE)])
def test_finish_restores_a_former_master_and_reports_a_file_that_it_cannot_save(both, state, status):
    state(both)
    both.news[1].settings |= {TITLE: "{title} before-import=", "tls-replication": "yes"}
    both.news[1].errors |= READ_ONLY
    both.expect(status, "--finish", "new1:6379 could not save its settings")
    assert both.news[1].settings == both.news[2].settings == both.new.settings


@pytest.mark.parametrize("options", ["--abort", "--replace"])
def test_a_master_that_was_replaced_during_the_copy_gets_its_settings_back(both, options):
    states.copying(both)
    former, both.new = both.news[:2]
    both.new.promote()
    former.master = both.news[2].master = both.new.address
    former.save()
    both.news[2].save()
    both.expect(DONE, options)
    assert former.is_linked and former.file == both.news[2].file


# ---------------------------------------------------------------- a fence in a configuration file


@pytest.mark.parametrize("call", ["config|rewrite", "slaveof"], ids=["Redis 7", "Redis 6"])
def test_a_saved_fence_does_not_return_with_a_restart(both, call):
    states.finished(both)
    both.old.save()
    both.old.calls = {call}
    both.expect(DONE, ROLLBACK)
    both.old.restart()
    assert both.old.is_writable


def test_a_file_that_was_never_rewritten_or_belongs_to_durable_mode_stays_untouched(both):
    both.old.save()
    both.old.settings[TITLE] += " unfenced=0,10,10"
    files = [one.file for one in both.olds]
    states.finished(both)
    both.expect(DONE, ROLLBACK)
    assert all(one.file is file for one, file in zip(both.olds, files, strict=True))


@pytest.mark.parametrize("host", ["old", "old1"])
@pytest.mark.parametrize("options", [ROLLBACK, START_OVER])
def test_a_fence_that_stays_in_a_file_is_reported(both, options, host):
    states.finished(both)
    both.servers[host].save()
    both.servers[host].errors |= READ_ONLY
    both.expect(WARNED, options, f"{host}:6379 may refuse writes after a restart")
    assert "Read-only file system" in both.said and not both.fenced


@pytest.mark.parametrize(
    ("state", "options", "step"),
    [
        (states.copying, "--finish", "old: CONFIG SET"),
        (states.finished, ROLLBACK, "new1: CONFIG SET"),
        (states.finished, START_OVER, "FLUSHALL"),
        (states.finished, START_OVER, "REPLICAOF old 6379"),
    ],
)
def test_an_interrupted_command_also_reports_the_fence_in_a_file(both, state, options, step):
    """The next command finds no fence, so it cannot."""
    state(both)
    both.old.save()
    both.old.errors |= READ_ONLY
    both.before(step, both.interrupt)
    both.expect(INTERRUPTED, options, "old:6379 may refuse writes after a restart")
    assert "Interrupted.\nState: " in both.said


def test_a_server_without_a_file_has_no_saved_fence(both):
    states.finished(both)
    both.old.calls.add("slaveof")
    both.old.errors["CONFIG REWRITE"] = "ERR The server is running without a config file"
    both.expect(DONE, ROLLBACK)
