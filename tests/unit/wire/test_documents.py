"""Documents in replies: the other side may send anything."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest

from trio_sentinel.reports.history import HistoryReport, JournalEntry
from trio_sentinel.wire import documents

ENTRY = JournalEntry(id=1, at=datetime(2026, 1, 1, tzinfo=UTC), event="+monitor", master="caf\udce9")


def test_a_name_of_any_bytes_comes_back_as_it_was() -> None:
    assert documents.read(JournalEntry, msgspec.to_builtins(ENTRY)) == ENTRY


@pytest.mark.parametrize("wrong", ["\udce9", "x", "2026-01-01T00:00:00", [], {"a": 1}, None])
@pytest.mark.parametrize("field", ["id", "at"])
def test_what_is_no_document_is_refused(field: str, wrong: Any) -> None:
    entry = msgspec.to_builtins(ENTRY) | {field: wrong}
    with pytest.raises(msgspec.ValidationError):
        documents.read(HistoryReport, {"entries": [entry]})
