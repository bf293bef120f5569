"""Numbers in ``sentinel`` lines: what redis-sentinel reads, and what was probably meant.

redis-sentinel reads them with C's ``atoi``: leading blanks, a sign, digits, and nothing after them. So ``5s`` is 5 and
``abc`` is 0. A file with such a word starts here, too, with the same number and a warning.
"""

from __future__ import annotations

import re
from typing import Final

_DECIMAL: Final = re.compile(r"[+-]?[0-9]{1,20}", re.ASCII)
_BEGINNING: Final = re.compile(r"[ \t\n\v\f\r]*([+-]?[0-9]*)", re.ASCII)
_GROUPED: Final = re.compile(r"[0-9]{1,3}(?:[,._' ][0-9]{3})+", re.ASCII)
_WITH_UNIT: Final = re.compile(r"([0-9]{1,9}(?:\.[0-9]{1,3})?) ?(ms|sec|s|min|m|h)", re.ASCII)
_MS: Final = {"ms": 1, "s": 1000, "sec": 1000, "m": 60_000, "min": 60_000, "h": 3_600_000}


def read_int(word: str) -> int | None:
    """A decimal number with an optional sign, or None."""
    return int(word) if _DECIMAL.fullmatch(word) else None


def read_beginning(word: str) -> int | None:
    """The number at the beginning of `word`, and 0 without one, as ``atoi``. None if it has more digits than any number
    in the file."""
    found = _BEGINNING.match(word)
    digits = found[1] if found is not None else ""
    return read_int(digits) if digits.strip("+-") else 0


def meant_number(word: str) -> int | None:
    """What was probably meant by a word that is no number; None when that is not clear."""
    if _GROUPED.fullmatch(word):  # 30,000 or 30.000
        return int(re.sub(r"[^0-9]", "", word))
    return read_beginning(word) or None


def meant_ms(word: str) -> int | None:
    """The same for a time, which may have a unit: ``5s`` is 5000."""
    found = _WITH_UNIT.fullmatch(word.lower())
    if found is not None:
        return round(float(found[1]) * _MS[found[2]])
    return meant_number(word) if _GROUPED.fullmatch(word) else None
