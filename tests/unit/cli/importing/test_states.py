"""``import`` finds out where it stands, and erases or rolls back only on request."""

from types import SimpleNamespace

import pytest

from tests.unit.cli.importing import deployments as states
from tests.unit.cli.importing.deployments import DONE, REFUSED, WARNED
from tests.unit.cli.importing.fake_server import REQUIRED, TITLE
from trio_sentinel.reports.status import SentinelReport

START_OVER = "--replace --discard-new-writes"


@pytest.mark.parametrize(("state", "steps"), [(states.copying, [""]), (states.finished, ["", "--finish"])])
def test_the_command_leaves_the_settings_and_files_from_which_the_other_tests_start(both, state, steps):
    for options in steps:
        both.expect(DONE, options)
    left, run_id = both.configuration(), both.old.run_id
    both.reset()
    both.old.run_id = run_id
    state(both)
    assert both.configuration() == left


@pytest.mark.parametrize(
    ("state", "source", "name", "refused"),
    [
        (states.empty, "old", "empty", ["--finish"]),
        (states.occupied, "old", "occupied", ["", "--finish", "--replace"]),
        (states.source_lost, "old", "source lost", ["", "--finish", "--check", START_OVER]),
        (states.copying, "other", "source unrelated", ["", "--finish"]),
        (states.copying, "mistyped", "copying", ["", "--finish", START_OVER]),
        (states.copy_broken, "old", "copy broken", ["", "--finish"]),
        (states.cutover_interrupted, "old", "cutover interrupted", ["", START_OVER]),
        (states.cutover_unverified, "old", "cutover unverified", ["", "--finish", "--abort", "--replace"]),
        (states.finished, "old", "finished", ["--abort", "--replace"]),
        (states.fence_lost, "old", "fence lost", ["", "--abort", "--replace"]),
        (states.finished, "other", "other source", ["", "--finish", "--abort --discard-new-writes", "--replace"]),
    ],
)
def test_a_refusal_names_the_state_and_changes_nothing(both, state, source, name, refused):
    state(both)
    for options in refused:
        both.refuses(options, f"State: {name}\n", source)


@pytest.mark.parametrize(
    ("state", "options", "status"),
    [
        (states.empty, "--check", DONE),
        (states.occupied, "--abort", DONE),
        (states.copying, "", DONE),
        (states.copying, "--replace", DONE),
        (states.finished, "", DONE),
        (states.fence_lost, "--finish", WARNED),
    ],
)
def test_a_check_or_a_repeated_step_changes_nothing(both, state, options, status):
    state(both)
    before, keys = both.configuration(), both.new.keys
    both.expect(status, options)
    assert both.configuration() == before and keys <= both.new.keys


@pytest.mark.parametrize("state", [states.copy_broken, states.finished])
def test_the_only_copy_is_never_erased_even_if_it_is_one_key(both, state):
    both.has_writer = False
    state(both)
    both.old.flush()
    both.refuses(START_OVER, "may be the only copy")
    assert "--replace" not in both.said
    both.old.stop()
    both.refuses(START_OVER, "Cannot query the old master")
    assert "--replace" not in both.said


def finished_without_record_or_fence(both):
    """Version 0.3.0 has cut over, and the old master has restarted since."""
    states.fence_lost(both)
    for server in both.news:
        server.settings[TITLE] = "{title}"


def used_after_losing_the_source(both):
    states.source_lost(both)
    both.expect(WARNED, "--abort")
    assert both.new.write()
    both.old.restart()


@pytest.mark.parametrize(
    ("state", "source"),
    [
        (finished_without_record_or_fence, "old"),
        (used_after_losing_the_source, "old"),
        (states.source_lost, "other"),
        (states.copy_broken, "other"),
    ],
)
def test_keys_that_may_exist_nowhere_else_are_erased_only_on_request(both, state, source):
    both.has_writer = False
    state(both)
    both.refuses("--replace", f"repeat the command with {START_OVER}", source)
    both.expect(DONE, START_OVER, source=source)
    assert both.new.keys == both.servers[source].keys


def test_an_empty_source_can_be_imported_if_no_imported_key_is_lost(both):
    both.has_writer = False
    both.old.flush()
    both.new.write()
    for options in (START_OVER, "--abort", "--replace"):
        both.expect(DONE, options)


def test_a_finished_import_is_remembered_without_the_old_master_and_by_any_one_server(both):
    states.copying(both)
    earlier = both.news[1].settings[TITLE]
    both.expect(DONE, "--finish")
    both.old.stop()
    both.news[2].restart()
    both.new.settings[TITLE] = both.news[1].settings[TITLE] = earlier
    both.expect(DONE, "--check", "State: finished")
    both.expect(DONE, "--finish", "State: finished")


@pytest.mark.parametrize("forgotten", [{"run_id": "another"}, {"master_replid": "another"}])
def test_the_source_is_recognised_under_another_name(both, forgotten):
    both.dns["alias"] = "old"
    states.copying(both)
    both.expect(DONE, "--finish", source="alias")
    both.old.reports |= forgotten
    both.expect(DONE, "--abort --discard-new-writes", "old:6379 accepts writes again")


@pytest.mark.parametrize("options", ["", "--finish", "--abort"])
def test_a_copy_without_a_record_can_be_continued_or_ended(both, options):
    states.copying_without_record(both)
    both.expect(DONE, options)
    assert (both.old.is_writable, both.new.is_writable) == (options != "--finish", options != "")


@pytest.mark.parametrize(("options", "status"), [("--finish", REFUSED), ("--abort", DONE)])
def test_the_fences_of_a_cutover_without_a_record_are_lifted_even_if_the_link_is_down(both, options, status):
    states.copying_without_record(both)
    for server in both.olds:
        server.settings[REQUIRED] = "1000000"
    both.new.cut_link()
    both.new.replid = "earlier"
    both.expect(status, options, "old:6379 accepts writes again")
    assert not both.fenced


@pytest.mark.parametrize(
    ("state", "source", "says"),
    [
        (states.occupied, "old", "It has 1 key, which a copy of old:6379 would erase. The old master has 1 key, and"),
        (states.copying, "other", "shop has 1 key from old:6379, and other:6379 has an unrelated"),
        (states.source_lost, "old", "if old:6379 may restart without its data"),
        (states.copy_broken, "old", "including any that exist nowhere else"),
        (states.finished, "old", "shop has replaced old:6379. The old master is fenced"),
        (states.fence_lost, "old", "its writes are not copied"),
    ],
)
def test_the_operator_learns_which_data_is_at_risk(both, state, source, says):
    both.has_writer = False
    state(both)
    both.run("", source)
    assert says in both.said


def test_an_old_master_that_has_become_a_replica_is_not_reported_as_writable(both):
    states.fence_lost(both)
    both.old.master = both.other.address
    both.expect(DONE, "--finish", "is now a replica of other:6379, which may accept writes")


@pytest.mark.parametrize("source", ["alias", "other"])
def test_a_stalled_copy_may_change_its_address_if_that_erases_nothing(both, source):
    states.copying(both)
    both.dns["alias"] = "old"
    both.new.cut_link()
    if source == "other":
        both.new.flush()
    both.expect(DONE, "--check", "State: source moved", source)


@pytest.mark.parametrize("steps", [["--finish"], ["", "--finish"]])
def test_a_copy_that_was_begun_by_hand_ends_with_the_new_credentials(both, steps):
    both.new.master, both.new.settings["masterauth"] = both.old.address, "old-secret"
    for options in steps:
        both.expect(DONE, options)
    both.assert_moved()
    assert both.new.file["masterauth"] == "new-secret"


def test_a_cutover_by_a_version_without_records_is_rolled_back_only_on_request(both):
    both.new.write()
    both.old.settings[REQUIRED] = "1000000"
    both.refuses("--replace", "State: cutover unverified")
    both.expect(DONE, "--abort --discard-new-writes")
    assert both.old.is_writable


@pytest.mark.parametrize(
    "report",
    [
        {"state": "failover"},
        {"reaches_majority": False},
        {"sentinels": [SentinelReport(id="", address="s2:26379", state="ok", agrees=one) for one in (None, False)]},
    ],
)
def test_the_sentinels_must_agree_on_the_new_master(both, report):
    both.sentinels["s1"] = report
    both.refuses("--replace", "no master that the sentinels agree on")
    assert "fenced" not in both.said


def test_a_fence_stays_and_is_explained_while_the_new_sentinels_are_down(both):
    states.finished(both)
    both.sentinels["s1"] = None
    both.refuses("--abort --discard-new-writes", "old:6379 is fenced by a cutover")


# ---------------------------------------------------------------- one command at a time

EARLIER, LATER = (SimpleNamespace(id=number, name="trio-sentinel-import") for number in (1, 10**9))


@pytest.mark.parametrize("others", [[EARLIER], [LATER], [EARLIER, LATER]])
def test_a_second_command_is_refused_but_may_check(both, others):
    both.new.clients += others
    both.refuses("", f"CLIENT KILL ID {others[0].id}\n")
    assert (both.took_s == 0) == (EARLIER in others)
    both.expect(DONE, "--check")


def test_the_earlier_of_two_simultaneous_commands_continues(both):
    both.new.clients.append(LATER)
    both.after(1, lambda: both.new.clients.remove(LATER))
    both.expect(DONE)


def test_the_lock_is_held_from_reading_the_state_until_the_copy_runs(both):
    held = []

    def look():
        held.append(any(one.name == EARLIER.name for one in both.new.clients))

    both.before("old: INFO", look)
    both.before("REPLICAOF", look, lambda: both.before("old: INFO", look))
    both.expect(DONE)
    assert held == [True, True, False]


@pytest.mark.parametrize("denied", ["CLIENT ID", "CLIENT LIST"])
def test_a_user_without_the_client_command_works_without_the_lock(both, denied):
    both.new.deny(denied)
    both.expect(DONE)


@pytest.mark.parametrize(
    "options",
    [
        "--writers-stopped",
        "--finish --discard-new-writes",
        "--check --replace",
        "--source-cacert ca --source-cert cert",
        "--source-cert cert --source-key key",
        "--server-user admin",
    ],
)
def test_options_that_do_not_fit_together_are_refused(both, options):
    with pytest.raises(SystemExit, match=str(REFUSED)):
        both.run(options)
