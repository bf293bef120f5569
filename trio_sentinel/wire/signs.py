"""What people did not mean to write in a file, and do not see there: marks of editors, odd blanks and quotes,
placeholders that were never filled in."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from typing import Final

MARK: Final = b"\xef\xbb\xbf"
"""The byte order mark that some editors write before UTF-8."""
_UTF_16: Final = re.compile(rb"\xff\xfe|\xfe\xff|(?:[\t\r\n -~]\0){4}|(?:\0[\t\r\n -~]){4}")
_QUOTES: Final = frozenset("‘’‚‛“”„‟«»‹›′″´")
_ODD: Final = frozenset({"Cc", "Cf", "Zl", "Zp", "Zs"})
"""Categories of Unicode: control and format characters, and blanks."""
_PLACEHOLDER: Final = re.compile(
    r"\$\{[^{}]+\}|\$\([^()]+\)|\$[A-Z_][A-Z0-9_]+|\{\{.+\}\}|<[\w .-]+>"
    r"|%[A-Za-z_]\w+%|@@?[A-Za-z_]\w+@@?|__[A-Z][A-Z0-9_]+__"
)


def without_mark(content: bytes) -> bytes:
    """The content of a text file without its byte order mark."""
    return content.removeprefix(MARK)


def is_utf_16(content: bytes) -> bool:
    """Whether a text file has two bytes for each letter, as Windows writes it."""
    return _UTF_16.match(content) is not None


def odd_sign(word: str) -> str | None:
    """Which sign in `word` was probably not meant, and where it is: ``ends with a no-break space (U+00A0)``. It never
    quotes the word, which may be a password."""
    if word.isascii() and word.isprintable():
        return None
    for place, sign in enumerate(word):
        if sign != " " and (sign in _QUOTES or unicodedata.category(sign) in _ODD):
            where = "is" if len(word) == 1 else "begins with" if place == 0 else "contains"
            where = "ends with" if place == len(word) - 1 > 0 else where
            name = unicodedata.name(sign, "control character").lower()
            return f"{where} a {name} (U+{ord(sign):04X})"
    return None


def is_placeholder(word: str) -> bool:
    """Whether `word` is a variable of a template or a shell, such as ``${PASSWORD}``."""
    return _PLACEHOLDER.fullmatch(word) is not None


def slips_in(words: Sequence[str]) -> list[str]:
    """What was probably not meant in the words of one line. They are counted, not quoted, because one may be a
    password."""
    slips = []
    for number, word in enumerate(words, 1):
        if (odd := odd_sign(word)) is not None:
            slips.append(f"word {number} {odd}")
        elif is_placeholder(word):
            slips.append(f"word {number} looks like an unexpanded placeholder")
    return slips
