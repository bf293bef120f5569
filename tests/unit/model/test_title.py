"""The notes in a server's process title keep the bytes of 0.3.0, which other hosts may still run."""

from __future__ import annotations

from itertools import permutations

import pytest
from msgspec.structs import replace

from trio_sentinel.model.records import title as module
from trio_sentinel.model.records.title import NOTES, Title
from trio_sentinel.model.values import Applied, FileEnd, Position
from trio_sentinel.wire import readings

RELEASED = [
    (" position=3:900+61,whole since=17,noted=99", "position", FileEnd(Position(3, 900, 17), 61, True, 99)),
    (" stopped=clean,started=0", "clean_start_s", 0),
    (" unrestored=replica", "unrestored", "replica"),
    (" relay=9379", "relay_port", 9379),
    (" applied=0123abcd/1200/3:900:17+5", "applied", Applied("0123abcd", 1200, Position(3, 900, 17), 5)),
    (" unfenced=0,10,10", "unfenced", ("0", "10", "10")),
    (" before-import=tls-ca-cert-file=/a+b", "before_import", "tls-ca-cert-file=/a+b"),
]
OTHER_FORMS = [
    (" position=3:900+0", "position", FileEnd(Position(3, 900), 0)),
    (" position=base+7,whole", "position", FileEnd(None, 7, True)),
    (" position=3:9+7 since=1,noted=2 replicated-bytes=0", "position", FileEnd(Position(3, 9, 1), 7, False, 2, 0)),
    (" applied=0a/12/3:9:1+7 replicated-bytes=5", "applied", Applied("0a", 12, Position(3, 9, 1), 7, 5)),
    (" before-import=", "before_import", ""),
]
ALL = "".join(text for text, _, _ in RELEASED)


@pytest.mark.parametrize("own", ["{title}", " {title}  é ", "{title} newer=1,2", "mail-relay=25 relay=5th position=x"])
@pytest.mark.parametrize(("text", "field", "value"), RELEASED + OTHER_FORMS)
def test_a_note_is_added_read_and_removed_without_touching_other_text(own: str, text: str, field: str, value) -> None:
    assert replace(Title.parse(own), **{field: value}).render() == own + text
    found = Title.parse(f"{own}{text} more")
    assert found == Title(f"{own}{text} more", **{field: value})
    assert found.render() == f"{own}{text} more"
    assert replace(found, **{field: None}).render() == f"{own} more"


def test_a_sentinel_reads_the_title_of_a_detached_server_with_large_offsets() -> None:
    title = (
        b"{title} {listen-addr} {server-mode} unfenced=0,10,10 position=3:4715000+3807000,whole"
        b" since=1798872094,noted=1798872102 stopped=clean,started=1798872102 relay=9379"
        b" flushes=1,complete=1,started=1798872102 applied=0123abcd/9715000/3:4715000:1798872094+3807000"
    )
    assert readings.setting([b"proc-title-template", title]) is not None


def test_the_other_notes_keep_their_order() -> None:
    for (first, _, _), (text, field, _), (last, _, _) in permutations(RELEASED, 3):
        assert replace(Title.parse(f"x{first}{text}{last}"), **{field: None}).render() == f"x{first}{last}"


def test_notes_that_are_added_together_have_the_released_order() -> None:
    assert Title(**{field: value for _, field, value in RELEASED}).render() == ALL


def test_only_the_operators_saved_settings_outlast_the_process() -> None:
    kept = Title.parse(f"x{ALL} newer=1").for_next_process().render()
    assert kept == "x unfenced=0,10,10 before-import=tls-ca-cert-file=/a+b newer=1"


def test_a_count_that_an_earlier_serve_has_left_behind_is_ignored_and_removed() -> None:
    title = Title.parse("x replicated-bytes=5 position=3:900+61")
    assert title.position.replicated_bytes is None
    assert title.for_next_process().render() == "x"


def test_a_file_that_was_cut_earlier_gets_no_note_of_a_clean_start() -> None:
    ends = (None, FileEnd(None, 0, is_whole=True), FileEnd(None, 0))
    assert [Title(position=end).with_clean_start(5).clean_start_s for end in ends] == [5, 5, None]


def test_every_field_has_a_format_and_a_documented_writer() -> None:
    assert {note.field for note in NOTES} == set(Title.__struct_fields__) - {"source"}
    assert all(f"| ``{note.name}`` |" in module.__doc__ for note in NOTES)
