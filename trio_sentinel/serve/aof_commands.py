"""Parses the commands of an append-only file like the server does when it loads them, in constant memory."""

from __future__ import annotations

import re
from typing import BinaryIO, Final

from trio_sentinel.wire.replication_stream import Words

MAX_WORD: Final = 256
"""Longer arguments are skipped, and longer lines are damage."""
_CUT_LENGTH: Final = re.compile(rb"[0-9]{0,18}\r?")


class Damaged(Exception):
    """These bytes are not what a server writes."""


class Truncated(Exception):
    """The file ends inside a command."""


def read_command(file: BinaryIO, at: int, end: int) -> tuple[Words, int]:
    """Up to four words of the command at `at`, and where it ends. Long words are left empty, and an annotation has
    none. The file must be positioned at `at`, and counts as ending at `end`. Raises Damaged and Truncated."""
    line = file.readline(min(MAX_WORD, end - at))
    at += len(line)
    if line.startswith(b"#"):
        if line.endswith(b"\n"):
            return (), at
        raise Truncated if at == end else Damaged
    words: list[bytes] = []
    for _ in range(_length(line, b"*")):
        line = file.readline(min(MAX_WORD, end - at))
        length = _length(line, b"$")
        at += len(line) + length + 2
        if at > end:
            raise Truncated
        if length > MAX_WORD:
            file.seek(at - 2)
            length = 0
        word = file.read(length + 2)
        if word[length:] != b"\r\n":
            raise Damaged
        if len(words) < 4:
            words.append(word[:length])
    if not words:
        raise Damaged
    return tuple(words), at


def _length(line: bytes, kind: bytes) -> int:
    digits = line[1:-2]
    if line[:1] == kind and line[-2:] == b"\r\n" and digits.isdigit():
        return int(digits)
    raise Truncated if not line or (line[:1] == kind and _CUT_LENGTH.fullmatch(line, 1)) else Damaged
