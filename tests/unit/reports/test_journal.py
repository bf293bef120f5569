"""Entries of the journal: one for each event that is told, and nothing that JSON cannot hold."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from tests.unit.wire.test_log_fields import EVENTS
from tests.unit.wire.test_notifications import ALICE, MASTER_TEXT, PEER, changed, switched
from trio_sentinel.model import events as e
from trio_sentinel.reports.history import JournalEntry
from trio_sentinel.reports.journal import entry_of
from trio_sentinel.wire.notifications import notifications_of


def entry(event: e.Event) -> JournalEntry | None:
    return entry_of(event, notifications_of(event), number=7, wall_ms=1_700_000_000_123, epoch=3)


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: type(event).__name__)
def test_an_entry_comes_back_from_json_as_it_was(event: e.Event) -> None:
    told = entry(event)
    assert (told is None) == (notifications_of(event) == ())
    assert told is None or msgspec.json.decode(msgspec.json.encode(told), type=JournalEntry) == told


def test_an_event_with_many_notifications_has_one_entry_about_its_subject() -> None:
    told = entry(switched(PEER))
    assert told is not None
    assert (told.event, told.master, told.epoch) == ("+switch-master", "mymaster", 3)
    assert told.fields["reported_by"] == PEER.name


def test_an_order_is_told_in_one_line_with_who_gave_it_and_the_old_value() -> None:
    """The log has two lines, and a reader of the journal gets one entry."""
    told = entry(replace(changed("quorum", "3"), before="2", origin=ALICE))
    assert told is not None
    assert told.text == f"+set {MASTER_TEXT} quorum 3 (was 2), requested by alice@ops1 (user ops, 10.0.0.9:5)"


def test_a_name_that_is_no_utf8_does_not_make_the_journal_unreadable() -> None:
    told = entry(e.DiskFailed(reason="\udcff gone"))
    assert told is not None
    assert told.fields == {"reason": "\ufffd gone"}
    msgspec.json.encode(told)
