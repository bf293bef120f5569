"""A signal, SIGKILL or an old failover comes before each change that ``import`` makes, and no write is lost."""

import pytest

from tests.unit.cli.importing.deployments import DONE, REFUSED, copying, cutover_interrupted, empty, finished, occupied
from tests.unit.cli.importing.fake_server import TITLE


def test_a_killed_cutover_can_be_finished(both):
    for _ in both.at_each_change(copying, "--finish", both.kill):
        assert len(both.writable) <= 1
        both.expect(DONE, "--finish")
        both.assert_moved()
        assert all("finished" in one.settings[TITLE] for one in both.news)


def test_a_killed_cutover_can_be_aborted_until_the_promotion(both):
    for _ in both.at_each_change(copying, "--finish", both.kill):
        is_promoted = both.new.is_writable
        both.expect(REFUSED if is_promoted else DONE, "--abort")
        assert both.fenced == (both.olds if is_promoted else [])


def test_a_signal_leaves_exactly_one_writable_master(both):
    for _ in both.at_each_change(copying, "--finish", both.interrupt):
        assert (both.writable, both.fenced) in (([both.old], []), ([both.new], both.olds))
        assert both.acknowledged <= both.writable[0].keys
        assert all(("finished" in one.file[TITLE]) == both.new.is_writable for one in both.news)


def test_an_old_failover_loses_no_write(both):
    for status in both.at_each_change(copying, "--finish", both.fail_over):
        if status == REFUSED:
            assert not both.new.is_writable and not both.fenced
        else:
            both.assert_moved()


@pytest.mark.parametrize(
    ("state", "options"),
    [(empty, ""), (occupied, "--replace --discard-new-writes"), (finished, "--replace --discard-new-writes")],
)
def test_a_killed_copy_can_be_repeated(both, state, options):
    for _ in both.at_each_change(state, options, both.kill):
        assert both.new.keys or "finished" not in both.new.settings[TITLE]
        assert not both.new.keys or both.new.settings["masterauth"] == "new-secret"
        both.expect(DONE, options, "State: copying")
        assert both.writable == [both.old] and not both.fenced


@pytest.mark.parametrize("state", [cutover_interrupted, finished])
def test_a_killed_rollback_can_be_repeated(both, state):
    for _ in both.at_each_change(state, "--abort --discard-new-writes", both.kill):
        assert both.old.is_writable or both.fenced == both.olds
        keys = both.new.keys
        both.expect(DONE, "--abort --discard-new-writes")
        assert both.writable == [both.old, both.new] and not both.fenced and keys <= both.new.keys
