"""How a file that no rename can replace is written, so that a crash at any point leaves the old content or the new one.

A file that is mounted alone into a container is such a file. A save has three steps, each synced before the next:

1. The whole new content goes after the current one, as comment lines (the journal). From here on the new content
   counts.
2. The new content is written from the start of the file, with line ends up to the journal.
3. The file is cut after the new content. On a full disk the rest is zeroed instead, which keeps its blocks.

`content_of` reads such a file after a crash. Another program that reads it sees comments, but in the middle of step 2 a
mix of old and new lines above them.
"""

from __future__ import annotations

import hashlib
import re
import zlib
from typing import Final, NamedTuple, TypeAlias

SECTOR: Final = 512
"""A disk writes this many bytes together or not at all."""
HEADER: Final = b"# trio-sentinel was interrupted while it saved this file, and will continue with this content: "
PREFIX: Final = b"#>"
_HEADERS: Final = re.compile(rb"^" + re.escape(HEADER) + rb"([0-9]{1,12}) ([0-9a-f]{64})\n", re.MULTILINE)


class Write(NamedTuple):
    """Write `data` at `offset`."""

    offset: int
    data: bytes


class Truncate(NamedTuple):
    """Make the file `size` bytes long."""

    size: int


Step: TypeAlias = Write | Truncate


def steps_to_write(present: bytes, content: bytes) -> tuple[Step, ...]:
    """The steps that turn a file with the bytes `present` into one with `content`. Sync the file after each. The new
    content counts when all but the last two are done.

    After an interrupted save there is one step more: all is written again. If a sync has failed, the system may believe
    that its data is on the disk, and it is not.
    """
    end = max(len(present), len(content)) + 1  # one line end more, because the journal must begin a line
    above = present.ljust(end, b"\n")
    journal = _journal(above, content)
    return (
        *((Write(0, present),) if HEADER in present else ()),
        Write(len(present), above[len(present) :] + journal),
        Write(0, content.ljust(end, b"\n")),
        Truncate(len(content)),
    )


def steps_within(present: bytes, content: bytes) -> tuple[Step, ...]:
    """As `steps_to_write`, but no block is given back: another process could take it before the next save. Zeros are
    what a power failure can leave of a journal, so they need no other reading."""
    *first, journal, rewrite, _ = steps_to_write(present.rstrip(b"\0"), content)
    assert isinstance(journal, Write)
    return *first, journal, rewrite, Write(len(content), bytes(journal.offset + len(journal.data) - len(content)))


def applied(present: bytes, step: Step) -> bytes:
    """The bytes of the file after `step`."""
    if isinstance(step, Truncate):
        return present[: step.size]
    return present[: step.offset] + step.data + present[step.offset + len(step.data) :]


def content_of(present: bytes) -> bytes:
    """What a file with the bytes `present` says, even when a save was interrupted."""
    if HEADER not in present and b"\0" not in present:
        last = present[present.rfind(b"\n") + 1 :]
        return present.removesuffix(last) if HEADER.startswith(last) else present
    for found in reversed(list(_HEADERS.finditer(present))):
        content = _saved(present, found)
        if content is not None:
            return content
    return _without_torn_journals(present)


def has_zeroed_statements(present: bytes) -> bool:
    """Whether there are NUL bytes in or before a ``sentinel`` line. `content_of` drops them, but an interrupted save
    leaves them only after the content, or above a journal."""
    if HEADER in present or b"\0" not in present:
        return False
    line_start = present.rfind(b"\n", 0, present.index(b"\0")) + 1
    return b"\nsentinel " in b"\n" + present[line_start:]


def _journal(above: bytes, content: bytes) -> bytes:
    """`content` as comments, with a checksum of each sector that step 2 overwrites."""
    checksums = b" ".join(b"%08x" % zlib.crc32(sector) for sector in _sectors(above))
    lines = PREFIX + (checksums + b"\n" + content).replace(b"\n", b"\n" + PREFIX) + b"\n"
    return b"%s%d %s\n%s" % (HEADER, len(lines), hashlib.sha256(lines).hexdigest().encode(), lines)


def _sectors(text: bytes) -> list[bytes]:
    return [text[at : at + SECTOR] for at in range(0, len(text), SECTOR)]


def _saved(present: bytes, header: re.Match[bytes]) -> bytes | None:
    """The content in the journal that begins with `header`, if it is whole and still counts.

    It does not count when another writer has changed the file since: an operator, or a stock sentinel that ran on the
    file and kept the comments. Its old votes must not come back then. So each sector above must be as it was before
    step 2, or as step 2 writes it, and nothing may follow the journal.
    """
    end = header.end() + int(header[1])
    lines = present[header.end() : end]
    if hashlib.sha256(lines).hexdigest().encode() != header[2] or _without_torn_journals(present[end:]).strip():
        return None
    checksums, _, content = lines[len(PREFIX) : -1].replace(b"\n" + PREFIX, b"\n").partition(b"\n")
    above = _sectors(present[: header.start()])
    written = _sectors(content.ljust(header.start(), b"\n"))
    before = checksums.split(b" ")
    if len(above) != len(before) or len(above) != len(written):
        return None
    fits = all(
        now == new or b"%08x" % zlib.crc32(now) == old for now, new, old in zip(above, written, before, strict=True)
    )
    return content if fits else None


def _without_torn_journals(present: bytes) -> bytes:
    """`present` without the lines of journals, of which a power failure may have left any sectors, with zeros
    between."""
    *lines, last = present.split(b"\n")
    kept = [_kept(line) for line in lines] + ([_kept(last + b"\0")] if last else [])
    return b"\n".join(line for line in kept if line is not None).rstrip(b"\n") + b"\n"


def _kept(line: bytes) -> bytes | None:
    """What stays of a line; None if it belongs to a journal."""
    start, torn, _ = line.partition(b"\0")
    if start.startswith((HEADER, PREFIX)) or (torn and HEADER.startswith(start)):
        return None
    return start
