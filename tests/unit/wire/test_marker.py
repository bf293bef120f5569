"""What durable mode reads from servers and saves: position markers, tools that read the stream, and the holders."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from trio_sentinel.model.records.ledger import Entry, Ledger, Process
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, Applied, FileEnd, MarkerReading, Position
from trio_sentinel.wire import readings
from trio_sentinel.wire.conf import ledger
from trio_sentinel.wire.replies import ErrorReply

AT = Position(3, 1200)


APPLIED = Applied("c" * 8, 1500, Position(3, 1200, 9), 61)


@pytest.mark.parametrize(
    ("value", "note", "expected"),
    [
        (b"3 1200 17:5", "", MarkerReading(AT)),
        (b"3 1200 17:5", "position=3:900+61,whole", MarkerReading(AT, FileEnd(Position(3, 900), 61, is_whole=True))),
        (b"3 1200 17:5", "position=base+61", MarkerReading(AT, FileEnd(None, 61))),
        (
            None,
            Title(position=FileEnd(APPLIED.marker, 0, noted_at_s=7)).render(),
            MarkerReading(None, FileEnd(APPLIED.marker, 0, False, 7)),
        ),
        (None, Title(applied=APPLIED).render(), MarkerReading(applied=APPLIED)),
        (b"a value of an application", "", MarkerReading()),
        (ErrorReply(b"WRONGTYPE"), "", MarkerReading()),
    ],
)
def test_a_marker_is_read_with_the_notes_about_it(value, note: str, expected: MarkerReading) -> None:
    title = f"{{title}} {note.strip()}".strip()
    assert readings.position_marker([b"OK", value, [TITLE_SETTING.encode(), title.encode()], b"OK"]) == expected
    assert Title.parse(title).for_next_process().render() == "{title}"


@pytest.mark.parametrize(
    ("lines", "is_unsynced"),
    [
        (["state=wait_bgsave,offset=0,lag=0"], True),
        (["state=online,offset=0,lag=1"], True),
        (["state=online,offset=9,lag=0"], False),
        (["state=online,offset=9,lag=30", "state=send_bulk,offset=0,lag=0"], True),
        (["state=online,offset=9,lag=0", "state=online,offset=0,lag=30"], False),
    ],
)
def test_a_replica_can_confirm_once_it_has_acknowledged_something(lines: list[str], is_unsynced: bool) -> None:
    listed = [f"slave{number}:ip=10.0.0.2,port=6379,{line}" for number, line in enumerate(lines)]
    assert bool(readings.info("\r\n".join(["role:master", *listed]).encode()).unsynced) is is_unsynced


@pytest.mark.parametrize(("error", "lasts"), [(b"NOPERM no", True), (b"NOREPLICAS Not enough script: 1", False)])
def test_only_a_lasting_refusal_of_the_marker_is_reported(error: bytes, lasts: bool) -> None:
    assert bool(readings.marker_error(ErrorReply(error))) is lasts


def test_a_tool_counts_once_it_is_online_and_a_backup_never() -> None:
    lines = ["role:master", "slave0:ip=10.0.0.8,port=0,state=online,offset=9,lag=0"]
    lines += ["slave1:ip=10.0.0.9,port=0,state=send_bulk,offset=0,lag=0"]
    lines += ["slave2:ip=10.0.0.2,port=6379,state=online,offset=9,lag=0"]
    assert readings.info("\r\n".join(lines).encode()).readers == (Address("10.0.0.8", 0),)


def test_the_holders_are_saved_and_a_replica_that_an_earlier_version_saw_return_is_one_again() -> None:
    gone, tool = Address("10.0.0.3", 6379), Address("10.0.0.8", 0)
    saved = Ledger((Entry("a" * 40, 1),), ((gone, None),), 7, superseded=(gone,), readers=(tool,), returning=(gone,))
    saved = replace(saved, processes=(Process(gone, "b" * 40, False), Process(tool, "c" * 40, True)))
    bare = MasterSnapshot(name="m", address=Address("10.0.0.1", 6379), settings=MasterSettings(quorum=2))
    lines = [line for _, _, line in ledger.lines(replace(bare, histories=saved.replids, ledger=saved))]
    assert ledger.with_ledgers([bare], lines)[0].ledger == saved
    in_sync = [line for line in lines if ledger.OUT_OF_SYNC.encode() not in line]
    assert ledger.with_ledgers([bare], in_sync)[0].ledger.superseded == ()
