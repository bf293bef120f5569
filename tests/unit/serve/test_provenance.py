"""Which master may overwrite a server, and how the provenance of its data changes."""

from __future__ import annotations

import pytest

from tests.unit.serve.fakes import OTHER
from trio_sentinel.model.records.provenance import (
    KEPT_PROMOTIONS,
    UNRECORDED,
    Conflict,
    Provenance,
    ProvenanceNote,
    conflict,
)
from trio_sentinel.model.records.title import Title
from trio_sentinel.serve.provenance import (
    SETTLED_US,
    Claim,
    as_master,
    as_replica,
    attached,
    has_had_other_masters,
    linked,
    rescued,
    starting,
)

OURS, NOW = Provenance(100, 5, "bbbbcccc", is_settled=True), 200
UNSETTLED = OURS._replace(is_settled=False)
NEW, REPLACING = Provenance(NOW), Provenance(NOW, replaces=True)


@pytest.mark.parametrize(
    ("own", "master", "expected"),
    [
        pytest.param(OURS, OURS, None, id="the same"),
        pytest.param(OURS, Provenance(100, 6, "ccccdddd"), None, id="promoted since"),
        pytest.param(OURS, Provenance(100, 5, "bbbbeeee"), Conflict.DIVERGED, id="promoted instead"),
        pytest.param(OURS, Provenance(100, 7, "eeeeffff0000"), Conflict.DIVERGED, id="an older copy has caught up"),
        pytest.param(OURS, Provenance(100, 99, "eeee"), Conflict.TOO_FAR_AHEAD, id="it has gone on for long"),
        pytest.param(UNSETTLED, Provenance(100, 5, "bbbbeeee"), None, id="it may have missed only the record"),
        pytest.param(UNSETTLED, Provenance(100, 5, "ddddeeee"), Conflict.DIVERGED, id="but not two of them"),
        pytest.param(UNRECORDED, Provenance(0, 99, "eeee"), None, id="upgraded later than the master"),
        pytest.param(OURS, Provenance(100, 4), Conflict.OLDER_EPOCH, id="older"),
        pytest.param(OURS, Provenance(NOW, 9), Conflict.OTHER_DEPLOYMENT, id="rebuilt"),
        pytest.param(NEW, OURS, Conflict.OTHER_DEPLOYMENT, id="the rebuilt one has data too"),
        pytest.param(OURS, REPLACING, None, id="restored"),
        pytest.param(Provenance(300), REPLACING, Conflict.OTHER_DEPLOYMENT, id="begun after the restore"),
        pytest.param(UNRECORDED, REPLACING, None, id="restored before its upgrade"),
        pytest.param(UNRECORDED, NEW, Conflict.OTHER_DEPLOYMENT, id="just upgraded, and the master is rebuilt"),
        pytest.param(UNSETTLED, Provenance(100, 4, "bbbb"), None, id="it crashed before its own record"),
        pytest.param(
            Provenance(0, 1, "aaaa", is_settled=True),
            UNRECORDED,
            Conflict.OLDER_EPOCH,
            id="a disk from before the upgrade",
        ),
        pytest.param(OURS, None, None, id="the master is rolled back"),
        pytest.param(None, NEW, None, id="its first copy is a moment old"),
    ],
)
def test_a_master_must_descend_from_the_data_that_it_overwrites(own, master, expected) -> None:
    assert conflict(own, master) is expected


@pytest.mark.parametrize("value", [OURS, REPLACING, UNRECORDED])
def test_the_note_survives_the_title_but_not_a_restart(value: Provenance) -> None:
    title = Title.parse(Title(provenance=ProvenanceNote(7, value)).render())
    assert title.provenance == (7, value) and not title.for_next_process().render()


def started(stored, *, files=True, keys=True, is_master=False, is_forced=False, now=NOW) -> Claim:
    return starting(stored, has_files=files, has_keys=keys, is_master=is_master, is_forced=is_forced, now_us=now)


def promoted(claim: Claim, *, has_copied=True, is_followed=False) -> Claim:
    return as_master(claim, has_copied=has_copied, is_followed=is_followed, now_us=NOW + 1)


def test_a_record_without_its_files_is_void_but_flushall_keeps_it() -> None:
    assert started(OURS, files=False, keys=False) == Claim(stored=None, reported=NEW)
    assert started(UNRECORDED, keys=False) == Claim(stored=None, reported=NEW)
    assert started(OURS, keys=False) == Claim(stored=OURS, reported=OURS)


def test_an_empty_server_that_is_elected_begins_another_deployment() -> None:
    assert promoted(started(OURS, files=False, keys=False), has_copied=False).stored == NEW


@pytest.mark.parametrize("claim", [started(None), started(None, keys=False)])
def test_data_of_unknown_provenance_gets_one_that_its_replicas_accept(claim: Claim) -> None:
    assert conflict(OURS, promoted(claim).reported) is None
    assert conflict(promoted(claim).stored, Provenance(NOW + 2)) is Conflict.OTHER_DEPLOYMENT


@pytest.mark.parametrize(("stored", "expected"), [(None, True), (OURS, True), (NEW, False), (UNRECORDED, False)])
def test_data_of_unknown_provenance_does_not_pass_for_a_first_masters(stored, expected) -> None:
    assert has_had_other_masters(stored) is expected


def test_a_restore_replaces_the_data_even_if_the_clock_was_set_back() -> None:
    assert conflict(OURS, started(OURS, is_master=True, is_forced=True, now=1).reported) is None


def test_only_a_promotion_that_a_replica_follows_is_counted() -> None:
    claim = started(OURS)
    for _ in range(3):
        assert promoted(promoted(claim)).reported.epoch == 6
        claim = as_replica(promoted(claim))
    assert claim == started(OURS)
    assert promoted(promoted(claim), is_followed=True).stored.epoch == 6
    assert promoted(started(OURS, is_master=True), is_followed=True).stored == OURS


def test_a_replica_takes_the_provenance_of_its_master() -> None:
    assert linked(started(OURS), REPLACING).stored == REPLACING
    assert linked(started(OURS), None).stored is None
    assert linked(started(UNRECORDED), None).stored == UNRECORDED


def test_data_from_before_the_upgrade_gets_a_promotion_that_replaces_nothing() -> None:
    upgraded = promoted(started(UNRECORDED, is_master=True), is_followed=True).stored
    assert conflict(UNRECORDED, upgraded) is None and conflict(OURS, upgraded)
    assert conflict(upgraded._replace(is_settled=True), UNRECORDED) is Conflict.OLDER_EPOCH


def test_a_promotion_is_settled_once_it_has_been_followed_for_a_while() -> None:
    claim = promoted(started(OURS), is_followed=True)
    for after_us, expected in ((SETTLED_US - 1, False), (SETTLED_US, True)):
        later = as_master(claim, has_copied=True, is_followed=True, now_us=NOW + 1 + after_us)
        assert later.stored.is_settled is expected


def test_a_replica_can_miss_all_the_promotions_that_are_kept() -> None:
    claim = started(OURS)
    for _ in range(KEPT_PROMOTIONS):
        assert conflict(OURS, claim.reported) is None
        claim = as_replica(promoted(claim, is_followed=True))
    assert conflict(OURS, claim.reported) is Conflict.TOO_FAR_AHEAD


def test_a_rescue_replaces_newer_data() -> None:
    assert conflict(OURS, rescued(started(Provenance(100, 1, "aaaa")), NOW).stored) is None


def test_an_empty_server_that_has_copied_an_unread_master_claims_nothing() -> None:
    empty = started(OURS, files=False, keys=False)
    assert (as_replica(empty).reported, as_replica(empty, has_copied=True).reported) == (NEW, None)


def test_a_replica_with_data_records_a_promotion_before_it_can_have_its_writes() -> None:
    later = Provenance(100, 6, "ccccdddd", is_settled=True)
    assert attached(started(OURS), OTHER, later).stored == later._replace(is_settled=False)
    assert attached(started(OURS), OTHER, UNSETTLED).stored == OURS
    assert attached(started(OURS, files=False, keys=False), OTHER, later).reported == NEW
