"""The journal on disk: it comes back as it was, stays small, and a bad file costs the journal alone."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from trio_sentinel.adapters.journal_file import DAY_MS, JournalFile
from trio_sentinel.reports.history import FailoverRecord, JournalEntry, PhaseTime

NOW = datetime(2026, 12, 17, 12, 0, tzinfo=UTC)
FIRST_VERSION = Path(__file__).with_name("journal-1.sql")


def entry(number: int, *, at: datetime = NOW, master: str | None = "m", text: str = "t") -> JournalEntry:
    return JournalEntry(id=number, at=at, event="+sdown", master=master, text=text, fields={"port": 1})


RECORD = FailoverRecord(
    id=3, master="m", started_at=NOW, epoch=1, result="running", phases=(PhaseTime(name="election", ms=7),)
)


MADE: list[JournalFile] = []
"""By the present test."""


def journal_at(path: Path, **settings: Any) -> JournalFile:
    given: dict[str, Any] = {"max_bytes": 1 << 25, "max_age_ms": 365 * DAY_MS, "keep_free_bytes": 0}
    MADE.append(JournalFile(path=str(path), wall_s=NOW.timestamp, **(given | settings)))
    return MADE[-1]


@pytest.fixture
def path(tmp_path: Path) -> Iterator[Path]:
    """Where the journal is. All are closed after the test: Python warns of those that are not."""
    yield tmp_path / "sentinel.conf.journal"
    while MADE:
        MADE.pop().close()


def test_entries_and_failovers_come_back_after_a_restart(path: Path) -> None:
    journal = journal_at(path)
    assert journal.open().is_new
    told = [entry(1), entry(2, master=None), entry(3, master="other"), entry(4)]
    journal.write(told, [RECORD])
    journal.close()
    found = journal.open()
    assert (found.last_id, found.is_new, found.running) == (4, False, (RECORD,))
    assert journal.entries(None, None, 100) == told
    assert journal.entries("m", None, 2) == [told[1], told[3]]
    assert journal.entries(None, 1, 2) == told[1:3]
    assert journal.entries_named(["-sdown", "+sdown"]) == told
    assert journal.entries_named(["-sdown"]) == []
    assert journal.failovers("m", 5) == [RECORD]
    assert journal.failovers("other", 5) == []
    assert path.stat().st_mode & 0o777 == 0o600
    journal.close()


def test_what_a_killed_process_wrote_is_kept(path: Path) -> None:
    """Nothing is closed; SQLite reads its log at the next start."""
    journal = journal_at(path)
    journal.open()
    journal.write([entry(1)], [])
    copy = path.with_name("copy")
    copy.write_bytes(path.read_bytes())
    copy.with_name("copy-wal").write_bytes(path.with_name(path.name + "-wal").read_bytes())
    after = journal_at(copy)
    assert after.open().last_id == 1
    after.close()
    journal.close()


def test_a_second_process_cannot_write_the_same_file(path: Path) -> None:
    first, second = journal_at(path), journal_at(path)
    first.open()
    with pytest.raises(OSError, match="locked"):
        second.open()
    first.close()
    second.open()
    second.close()


def test_a_journal_of_the_first_version_can_be_read(path: Path) -> None:
    """The file is never changed: it stands for those that operators have."""
    with sqlite3.connect(path) as old:
        old.executescript(FIRST_VERSION.read_text())
    old.close()
    journal = journal_at(path)
    assert not journal.open().is_new
    (started, down) = journal.entries(None, None, 10)
    assert (started.event, down.event, down.master) == ("sentinel-started", "+sdown", "mymaster")
    (record,) = journal.failovers(None, 10)
    assert (record.new_address, record.result) == ("10.0.0.3:6379", "switched")
    journal.close()


def test_a_row_of_an_older_version_is_brought_up_to_date_when_it_is_read(path: Path) -> None:
    journal = journal_at(path)
    journal.open()
    journal.write([entry(1, text="old")], [])
    journal.close()
    later = journal_at(path, migrations=(lambda row: row | {"text": row["text"] + " and migrated"},))
    later.open()
    later.write([entry(2, text="new")], [])
    assert [one.text for one in later.entries(None, None, 10)] == ["old and migrated", "new"]
    later.close()


@pytest.mark.parametrize("bad", ["newer", "foreign", "text"])
def test_a_file_that_this_version_does_not_understand_is_left_alone(path: Path, bad: str) -> None:
    if bad == "text":
        path.write_text("These are the notes of somebody else.\n" * 100)
    else:
        with sqlite3.connect(path) as other:
            other.execute("CREATE TABLE entries(a)")
            other.execute(f"PRAGMA user_version={99 if bad == 'newer' else 0}")
        other.close()
    before = path.read_bytes()
    journal = journal_at(path)
    for _ in range(2):
        with pytest.raises(OSError, match=str(path)):
            journal.open()
    assert path.read_bytes() == before


@pytest.mark.parametrize("bad", ["zeros", "pages", "all"])
def test_a_damaged_file_is_kept_under_another_name_and_a_new_one_begins(path: Path, bad: str) -> None:
    journal = journal_at(path)
    journal.open()
    journal.write([entry(number, text="x" * 500) for number in range(1, 500)], [])
    journal.close()
    content = path.read_bytes()
    intact = 4096 if bad == "pages" else 0
    path.write_bytes(content[:intact] + (b"\0" if bad == "zeros" else b"\xff") * (len(content) - intact))
    journal = journal_at(path, is_usual=True)
    found = None
    for _ in range(3):  # damage may show only when the file is used
        try:
            found = journal.open()
            journal.write([entry(1000)], [])
            break
        except OSError:
            pass
    assert found is not None and found.damage is not None
    assert f"{path}.damaged" in found.damage
    assert path.with_name(f"{path.name}.damaged").stat().st_size == len(content)
    assert journal.entries(None, None, 10) == [entry(1000)]
    journal.close()


def test_a_removed_file_is_noticed_at_the_next_write(path: Path) -> None:
    journal = journal_at(path)
    journal.open()
    journal.write([entry(1)], [])
    path.unlink()
    with pytest.raises(OSError, match="No such file"):
        journal.write([entry(2)], [])
    assert journal.open().last_id == 0
    journal.write([entry(1), entry(2)], [])
    journal.close()
    assert journal.open().last_id == 2
    journal.close()


def test_the_last_part_of_the_disk_is_left_to_the_configuration(path: Path) -> None:
    journal = journal_at(path, keep_free_bytes=1 << 60)
    journal.open()
    with pytest.raises(OSError, match="nearly full"):
        journal.write([entry(1)], [])


def test_the_file_stays_within_its_size(path: Path) -> None:
    journal = journal_at(path, max_bytes=500_000)
    journal.open()
    for start in range(0, 20_000, 1000):
        journal.write([entry(number, text="x" * 200) for number in range(start, start + 1000)], [])
    told = journal.entries(None, None, 1000)
    assert told[-1].id == 19_999
    journal.close()
    assert path.stat().st_size < 1_000_000


def test_a_flood_of_events_does_not_push_out_the_failovers(path: Path) -> None:
    """A client that may publish on a server can cause a hundred in a second, and could hide what happened before."""
    journal = journal_at(path, max_bytes=500_000)
    journal.open()
    journal.write([], [RECORD])
    for start in range(0, 20_000, 1000):
        journal.write([entry(number, text="x" * 200) for number in range(start, start + 1000)], [])
    assert journal.failovers(None, 10) == [RECORD]


def test_old_entries_go_but_never_all_at_once(path: Path) -> None:
    """A clock that is a year ahead for a moment must not empty the journal."""
    journal = journal_at(path, max_age_ms=10 * DAY_MS)
    journal.open()
    old = NOW - timedelta(days=20)
    journal.write([entry(number, at=old) for number in range(80)], [])
    journal.write([entry(100)], [])
    left = len(journal.entries(None, None, 1000))
    assert 81 * 3 // 4 < left < 81
    journal.close()
