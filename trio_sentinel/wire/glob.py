r"""Glob patterns as Redis reads them: ``*``, ``?``, ``[abc]``, ``[a-z]``, ``[^x]`` and ``\``
(protocol/commands.md 4.1).

The pattern is split at its stars, and each piece is searched from the left. So the time is at most
(length of the pattern) x (length of the text), and no pattern makes it grow exponentially. Nothing longer than
`MAX_LENGTH` is compared, neither pattern nor text: no name here is longer, and unknown clients may send anything.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final, TypeAlias

from msgspec import Struct

MAX_LENGTH: Final = 1024
_ALL: Final = 2**256 - 1
_UPPER: Final = sum(1 << char for char in range(65, 91))

Piece: TypeAlias = bytes | tuple[int, ...]
"""The part between two stars. Plain characters are `bytes`; with classes or ``?``, each character is a set of those
that fit: a number with a bit for each. Sets of Python would take a hundred times the memory."""


class Glob(Struct, frozen=True):
    """A compiled pattern."""

    pieces: tuple[Piece, ...]
    ignore_case: bool

    def matches(self, text: bytes) -> bool:
        """Whether the whole `text` matches."""
        if len(text) > MAX_LENGTH:
            return self.pieces == (b"", b"")  # only a star
        if self.ignore_case:
            text = text.lower()
        first, *rest = self.pieces
        if not rest:
            return len(first) == len(text) and _fits(first, text, 0)
        *middle, last = rest
        end = len(text) - len(last)
        if end < len(first) or not _fits(first, text, 0) or not _fits(last, text, end):
            return False
        at = len(first)
        for piece in middle:
            at = _find(piece, text, at, end)
            if at < 0:
                return False
            at += len(piece)
        return True


_NOTHING: Final = Glob(((0,),), False)


def _find(piece: Piece, text: bytes, at: int, end: int) -> int:
    """Where `piece` first matches between `at` and `end`; -1 when it does not."""
    if isinstance(piece, bytes):
        return text.find(piece, at, end)
    while at + len(piece) <= end:
        if _fits(piece, text, at):
            return at
        at += 1
    return -1


def _fits(piece: Piece, text: bytes, at: int) -> bool:
    """Whether `piece` matches at `at`; the caller has checked the length."""
    if isinstance(piece, bytes):
        return text.startswith(piece, at)
    for wanted in piece:
        if not wanted >> text[at] & 1:
            return False
        at += 1
    return True


def compiled(pattern: bytes, ignore_case: bool = False) -> Glob:
    """Compile a pattern. Any bytes are a valid pattern."""
    return _compiled(pattern, ignore_case) if len(pattern) <= MAX_LENGTH else _NOTHING


@lru_cache(maxsize=256)
def _compiled(pattern: bytes, ignore_case: bool) -> Glob:
    pieces: list[Piece] = []
    piece: list[int] = []
    at = 0
    while at < len(pattern):
        char = pattern[at]
        if char == 42:  # *
            if not pieces or piece:
                pieces.append(_piece(piece))
                piece = []
            at += 1
            continue
        if char == 63:  # ?
            piece.append(_ALL)
        elif char == 91:  # [
            wanted, at = _bracket(pattern, at + 1)
            piece.append(_folded(wanted) if ignore_case else wanted)
        else:
            if char == 92 and at + 1 < len(pattern):  # backslash
                at += 1
                char = pattern[at]
            piece.append(_folded(1 << char) if ignore_case else 1 << char)
        at += 1
    pieces.append(_piece(piece))
    return Glob(tuple(pieces), ignore_case)


def _piece(chars: list[int]) -> Piece:
    """`bytes` when only one character fits at each place."""
    if all(char.bit_count() == 1 for char in chars):
        return bytes(char.bit_length() - 1 for char in chars)
    return tuple(chars)


def _folded(chars: int) -> int:
    """The characters to compare with when case does not matter: those in lower case."""
    return chars & ~_UPPER | (chars & _UPPER) << 32


def _bracket(pattern: bytes, at: int) -> tuple[int, int]:
    """The class that begins at `at` and the position of its end; an unclosed class ends with the pattern."""
    negated = at < len(pattern) and pattern[at] == 94
    if negated:
        at += 1
    chars = 0
    while at < len(pattern) and pattern[at] != 93:
        if pattern[at] == 92 and at + 1 < len(pattern):
            at += 1
            chars |= 1 << pattern[at]
        elif at + 2 < len(pattern) and pattern[at + 1] == 45:
            low, high = sorted((pattern[at], pattern[at + 2]))
            chars |= (1 << high + 1) - (1 << low)
            at += 2
        else:
            chars |= 1 << pattern[at]
        at += 1
    return (_ALL & ~chars if negated else chars), at


def matches(pattern: bytes, text: bytes, *, ignore_case: bool = False) -> bool:
    """Whether `text` matches `pattern`."""
    return compiled(pattern, ignore_case).matches(text)
