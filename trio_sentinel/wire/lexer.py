"""Lines of sentinel.conf <-> words: splitting, quoting and escaping (protocol/configuration.md 1.2).

1. Where Redis 7.0 and Valkey 9 read a line differently, this reads it like the more lenient one.
2. Both read what is written here in the same way: a blank or the end of the line follows each quoted word.
3. Words are bytes here; callers use `resp.decode`, which loses no byte.
"""

from __future__ import annotations

import re
from typing import Final

from trio_sentinel.wire.resp import encode, split_words

TRIMMED: Final = b" \t\r\n"
"""What is stripped from both ends of a line."""

_ESCAPED: Final = {10: b"\\n", 13: b"\\r", 9: b"\\t", 8: b"\\b", 7: b"\\a", 0x22: b'\\"', 0x5C: b"\\\\"}
_BARE: Final = re.compile(r"[!#-&(-~]+")
"""Printable ASCII, without spaces and quotes."""
_UNSHOWN: Final = re.compile(rb"[^ !#-\[\]-~]")


class Unbalanced(ValueError):
    """A quote was opened and not closed."""


def split_line(line: bytes) -> list[bytes]:
    """The words of one line.

    Everything is cut at the first NUL, as in C: the line before splitting, a word after unquoting.

    Raises:
        Unbalanced: the line ends inside quotes.
    """
    words = split_words(line.partition(b"\0")[0], after_backslash=1)
    if words is None:
        raise Unbalanced
    return [word.partition(b"\0")[0] for word in words]


def quoted(value: str) -> bytes:
    """`value` in double quotes, in printable ASCII. It must be fast, because clients can choose long values."""
    return b'"%b"' % _UNSHOWN.sub(_escaped, encode(value))


def _escaped(found: re.Match[bytes]) -> bytes:
    [byte] = found[0]
    return _ESCAPED.get(byte) or b"\\x%02x" % byte


def word(value: str) -> bytes:
    """`value` without quotes if every reader takes it as one word, else with. For names, addresses and numbers."""
    return value.encode() if _BARE.fullmatch(value) else quoted(value)
