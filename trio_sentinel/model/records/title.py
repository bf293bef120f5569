"""The notes in a server's process title: the only free text that a server accepts at its start and reports later.

| note | writer | written | removed |
|---|---|---|---|
| ``position`` | ``serve`` | at a start | at the next start |
| ``stopped`` | ``serve`` | at a start | at the next start |
| ``unrestored`` | ``serve`` | at a start | at the next start, or when the backup is deleted |
| ``restored`` | ``serve`` | at a start | at the next start |
| ``relay`` | ``serve`` | at a start | at the next start |
| ``carried`` | ``serve`` | at a start | at the next start |
| ``flushes`` | ``serve`` | at a start, and when the settings change | at the next start |
| ``applied`` | ``serve`` | when the server is detached | at the next start |
| ``provenance`` | ``serve`` | at a start, a promotion, and from a new master | at the next start |
| ``slow-disk`` | ``serve`` | when an fsync takes long | when it is fast again, or at the next start |
| ``unfenced`` | a sentinel | with the first fence | with the fence |
| ``before-import`` | ``import`` | when the copy begins | when the import ends |
| ``migration`` | ``import`` | at each step | never |

CONFIG REWRITE saves the title, and only a ``serve`` that knows a note removes it. So a note that vouches for data names
its process, by run ID or by time (`Title.of_process`). A server has no compare-and-set for settings, so a writer reads
the title immediately before it writes, and changes only its own notes.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from operator import attrgetter
from typing import Any, Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.records.provenance import Provenance, ProvenanceNote
from trio_sentinel.model.values import Address, Applied, FileEnd, Flushing, Marker, Position

TITLE_SETTING: Final = "proc-title-template"
"""Servers before Redis 6.2 do not have it."""
DEFAULT_TITLE: Final = "{title} {listen-addr} {server-mode}"
LAUNCH_S: Final = 30
"""A server starts within this time of the notes that ``serve`` gives it."""


class Stage(enum.StrEnum):
    """The last step that ``import`` has taken."""

    COPYING = "copying"
    CUTOVER = "cutover"
    """The old servers may be fenced."""
    FINISHED = "finished"
    ABORTED = "aborted"


class Migration(NamedTuple):
    """The record of an import. Every server has a copy, so that it survives a failover."""

    serial: int
    """Among the copies, the highest counts."""
    stage: Stage
    source: str
    replicas: int = 0
    """How many the source had when the copy began."""
    fenced: str = ""
    """The start of the source's run ID, if the cutover has left it fenced."""

    @staticmethod
    def after(
        last: Migration | None, stage: Stage, source: Address | str, *, replicas: int = 0, fenced: str = ""
    ) -> Migration:
        """The record that replaces `last`. A repeated step keeps the serial."""
        note = Migration(last.serial if last else 0, stage, str(source), replicas, fenced[:_PROCESS_CHARS])
        return note if note == last else note._replace(serial=note.serial + 1)


class SlowDisk(NamedTuple):
    """How long an fsync takes for the process that was started then."""

    started_at_s: int
    fsync_ms: int


class Title(Struct, frozen=True):
    """A title and its notes; None stands for an absent note. To change one, `parse`, ``replace`` and `render`."""

    source: str = ""
    """The text that was parsed. The operator's words and unknown notes are only here."""
    position: FileEnd | None = None
    clean_start_s: int | None = None
    """When the server was started with files exactly as a clean shutdown left them, by its own clock."""
    unrestored: str | None = None
    """Why a backup was not restored (``restores.py``)."""
    restored_start_s: int | None = None
    """When the server was started from a backup, by its own clock."""
    relay_port: int | None = None
    carried: Marker | None = None
    """The end of the file before a rewrite moved its last marker into the base file."""
    flushing: Flushing | None = None
    applied: Applied | None = None
    provenance: ProvenanceNote | None = None
    unfenced: tuple[str, ...] | None = None
    """The operator's own values of the fence's settings."""
    before_import: str | None = None
    """The operator's own values of the settings that ``import`` has changed, as a URL query."""
    migration: Migration | None = None
    slow_disk: SlowDisk | None = None

    @staticmethod
    @lru_cache(maxsize=1024)  # the rules read each server's title whenever they run
    def parse(text: str) -> Title:
        """Any text is a title. A malformed note counts as the operator's text."""
        matches = ((note, note.pattern.search(text)) for note in NOTES)
        return Title(text, **{note.field: note.parse(*found.groups()) for note, found in matches if found})

    @staticmethod
    def of(settings: Mapping[str, str]) -> Title:
        """The title among a server's settings; empty if it has not reported one."""
        return Title.parse(settings.get(TITLE_SETTING, ""))

    def of_process(self, started_at_s: int | None) -> Title:
        """Without the notes of other processes than the one that was started then, by the server's clock."""
        return self if started_at_s is None else _of_process(self, started_at_s)

    def render(self) -> str:
        """The source, with each changed note removed and then appended after a space. All other bytes stay."""
        text, before = self.source, Title.parse(self.source)
        for note in NOTES:
            if (value := getattr(self, note.field)) != getattr(before, note.field):
                text = note.pattern.sub("", text) + ("" if value is None else f" {note.name}={note.render(value)}")
        return text

    @property
    def is_from_serve(self) -> bool:
        """Whether it has any note that ``serve`` writes."""
        return self != self.for_next_process()

    def for_next_process(self) -> Title:
        """Without the notes that end with the server's process."""
        ended: dict[str, Any] = {note.field: None for note in NOTES if note.lifetime is Lifetime.PROCESS}
        return replace(self, source=re.sub(rf"{_REPLICATED}(?!\S)", "", self.source), **ended)

    def with_clean_start(self, now_s: int) -> Title:
        """For a start after a clean shutdown. A file that was cut before that shutdown is still cut."""
        return replace(self, clean_start_s=now_s) if self.position is None or self.position.is_whole else self


@lru_cache(maxsize=1024)
def _of_process(title: Title, started_at_s: int) -> Title:
    values = ((note, getattr(title, note.field)) for note in NOTES)
    times = ((note, note.time_of(value)) for note, value in values if value is not None)
    foreign = (note.field for note, at_s in times if at_s is not None and abs(at_s - started_at_s) > LAUNCH_S)
    return replace(title, **dict.fromkeys(foreign))


class Lifetime(enum.Enum):
    """Whether ``serve`` removes a note when it starts the server, or leaves that to the note's writer."""

    PROCESS = enum.auto()
    UNTIL_REMOVED = enum.auto()


class Note(NamedTuple):
    """How one field of `Title` is written, as ``NAME=VALUE``."""

    name: str
    field: str
    lifetime: Lifetime
    value: str
    """A regular expression, whose groups are the arguments of `parse`."""
    parse: Callable[..., Any]
    render: Callable[[Any], str] = str
    time_of: Callable[[Any], int | None] = lambda _: None
    """The start of the process that a value is about, if it names one."""

    @property
    def pattern(self) -> re.Pattern[str]:
        """Matches only whole words, so that an operator's ``mail-relay=25`` is no note."""
        return re.compile(rf"(?:^| ){self.name}={self.value}(?!\S)")


_N: Final = "([0-9]{1,19})"
_REPLICATED: Final = f" replicated-bytes={_N}"
"""A word of its own, so that earlier releases still read the count before it. Their ``serve`` leaves it behind, where
it follows no count, because new notes are appended."""
_POSITION: Final = rf"(?:{_N}:{_N}|base)\+{_N}(,whole)?(?: since={_N},noted={_N})?(?:{_REPLICATED})?"
_APPLIED: Final = rf"([0-9a-f]{{1,40}})/{_N}/{_N}:{_N}:{_N}\+{_N}(?:{_REPLICATED})?"
_FLUSHING: Final = f"([01]),complete=([01]),started={_N}"
_PROVENANCE: Final = f"{_N}:{_N}:([0-9a-f]{{0,256}})(,settled)?(,replaces)?,started={_N}"
_SLOW_DISK: Final = f"{_N},started={_N}"
_MIGRATION: Final = rf"{_N},({'|'.join(Stage)}),([^\s,]+),{_N},(\w*)"
_PROCESS_CHARS: Final = 8
_NOTED: Final = attrgetter("noted_at_s")
_STARTED: Final = attrgetter("started_at_s")


def _parse_position(
    epoch: str | None, offset: str, tail_bytes: str, whole: str | None, *optional: str | None
) -> FileEnd:
    since_s, noted_at_s, replicated_bytes = (None if one is None else int(one) for one in optional)
    marker = None if epoch is None else Position(int(epoch), int(offset), since_s or 0)
    return FileEnd(marker, int(tail_bytes), whole is not None, noted_at_s, replicated_bytes)


def _render_position(end: FileEnd) -> str:
    marker, tail_bytes, is_whole, noted_at_s, replicated_bytes = end
    start = "base" if marker is None else f"{marker.epoch}:{marker.offset}"
    times = "" if marker is None or noted_at_s is None else f" since={marker.since_s},noted={noted_at_s}"
    return f"{start}+{tail_bytes}" + (",whole" if is_whole else "") + times + _render_replicated(replicated_bytes)


def _render_replicated(count: int | None) -> str:
    return "" if count is None else f" replicated-bytes={count}"


def _parse_applied(process: str, *numbers: str) -> Applied:
    offset, *marker, tail_bytes = map(int, numbers[:-1])
    return Applied(process, offset, Position(*marker), tail_bytes, int(numbers[-1]) if numbers[-1] else None)


def _render_applied(applied: Applied) -> str:
    process, offset, marker, tail_bytes, replicated_bytes = applied
    count = f"{tail_bytes}{_render_replicated(replicated_bytes)}"
    return f"{process[:_PROCESS_CHARS]}/{offset}/{marker.epoch}:{marker.offset}:{marker.since_s}+{count}"


def _parse_carried(*numbers: str) -> Marker:
    *marker, tail_bytes = map(int, numbers)
    return Marker(Position(*marker), tail_bytes)


def _render_carried(end: Marker) -> str:
    return "{}:{}:{}+{}".format(*end.position, end.tail_bytes)


def _parse_flushing(is_on: str, is_file_complete: str, started_at_s: str) -> Flushing:
    return Flushing(int(started_at_s), is_on == "1", is_file_complete == "1")


def _render_flushing(note: Flushing) -> str:
    return f"{note.is_on:d},complete={note.is_file_complete:d},started={note.started_at_s}"


def _parse_provenance(
    deployment: str, epoch: str, promotions: str, settled: str | None, replaces: str | None, started_at_s: str
) -> ProvenanceNote:
    value = Provenance(int(deployment), int(epoch), promotions, settled is not None, replaces is not None)
    return ProvenanceNote(int(started_at_s), value)


def _render_provenance(note: ProvenanceNote) -> str:
    deployment, epoch, promotions, is_settled, replaces = note.value
    flags = ",settled" * is_settled + ",replaces" * replaces
    return f"{deployment}:{epoch}:{promotions}{flags},started={note.started_at_s}"


def _parse_slow_disk(fsync_ms: str, started_at_s: str) -> SlowDisk:
    return SlowDisk(int(started_at_s), int(fsync_ms))


def _render_slow_disk(note: SlowDisk) -> str:
    return f"{note.fsync_ms},started={note.started_at_s}"


def _parse_migration(serial: str, stage: str, source: str, replicas: str, fenced: str) -> Migration:
    return Migration(int(serial), Stage(stage), source, int(replicas), fenced)


def _render_migration(note: Migration) -> str:
    return ",".join(map(str, note))


NOTES: Final = (
    Note("position", "position", Lifetime.PROCESS, _POSITION, _parse_position, _render_position, _NOTED),
    Note("stopped", "clean_start_s", Lifetime.PROCESS, f"clean,started={_N}", int, "clean,started={}".format, int),
    Note("unrestored", "unrestored", Lifetime.PROCESS, "([a-z]{1,16})", str),
    Note("restored", "restored_start_s", Lifetime.PROCESS, _N, int, str, int),
    Note("relay", "relay_port", Lifetime.PROCESS, "([0-9]{1,5})", int),
    Note("carried", "carried", Lifetime.PROCESS, rf"{_N}:{_N}:{_N}\+{_N}", _parse_carried, _render_carried),
    Note("flushes", "flushing", Lifetime.PROCESS, _FLUSHING, _parse_flushing, _render_flushing, _STARTED),
    Note("applied", "applied", Lifetime.PROCESS, _APPLIED, _parse_applied, _render_applied),
    Note("provenance", "provenance", Lifetime.PROCESS, _PROVENANCE, _parse_provenance, _render_provenance, _STARTED),
    Note("slow-disk", "slow_disk", Lifetime.PROCESS, _SLOW_DISK, _parse_slow_disk, _render_slow_disk, _STARTED),
    Note("unfenced", "unfenced", Lifetime.UNTIL_REMOVED, f"{_N},{_N},{_N}", lambda *values: values, ",".join),
    Note("before-import", "before_import", Lifetime.UNTIL_REMOVED, r"(\S*)", str),
    Note("migration", "migration", Lifetime.UNTIL_REMOVED, _MIGRATION, _parse_migration, _render_migration),
)
"""Notes that are added together appear in this order."""
