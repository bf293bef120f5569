"""Reasons as data: why something would not work, or is wrong. A rule names a row of ``wording.py`` and its fields.

INFO, the log, CKQUORUM and the status document show the sentence. Code looks only at the code and the fields.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.reasons.wording import ERROR_HINTS, Note, Phrase
from trio_sentinel.model.reasons.wording import Code as Code
from trio_sentinel.model.values import Address, Millis

MAX_NAMED: Final = 5
"""At most this many instances are named in one sentence."""
IT: Final = "It"
"""The subject of a sentence that stands next to the address of its instance."""
LOGIN: Final = frozenset({Code.WRONG_PASSWORD.value, Code.PASSWORD_MISSING.value})
NO_VOTES: Final = frozenset({Code.DISK.value, Code.DISK_SILENT.value, Code.TILT.value, Code.DESCRIPTORS.value})
"""With these, a sentinel does nothing for a failover. It gives no votes, or in TILT finds no master down."""


class Reason(Struct, frozen=True, kw_only=True, eq=False):
    """A problem, or the reason why an action is not possible."""

    code: str
    """A stable identifier for programs."""
    text: str
    """A human-readable description."""
    hint: str = ""
    """What to do next."""
    fields: dict[str, str] = {}
    """The values in the text and the hint. Their names may change between versions; older sentinels send none."""

    def __eq__(self, other: object) -> bool:
        """Fields do not count, because INFO and older sentinels report the same reason without them."""
        return isinstance(other, Reason) and (self.code, self.text, self.hint) == (other.code, other.text, other.hint)

    def __ne__(self, other: object) -> bool:
        return not self == other  # Struct does not derive it

    def __hash__(self) -> int:
        return hash((self.code, self.text, self.hint))


def because(row: Code, /, *, who: str = IT, **fields: object) -> Reason:
    """The reason of a row. Fields that the row does not use are dropped."""
    used = {name: str(fields[name]) for name in _fields_of(row.text, row.hint)}
    words = {**used, "who": who}
    return Reason(code=row.code, text=row.text.format_map(words), hint=row.hint.format_map(words), fields=used)


def noted(reason: Reason, note: Note, /, *, who: str = IT, **fields: object) -> Reason:
    """`reason` with a note, which may use the reason's fields as well."""
    given: Mapping[str, object] = {**reason.fields, **fields}
    used = reason.fields | {name: str(given[name]) for name in _fields_of(note.text, note.hint)}
    words = {**used, "who": who, "text": reason.text, "hint": reason.hint}
    return Reason(code=reason.code, text=note.text.format_map(words), hint=note.hint.format_map(words), fields=used)


@cache
def _fields_of(text: str, hint: str) -> tuple[str, ...]:
    return tuple(name for name in re.findall(r"{(\w+)}", text + hint) if name not in ("who", "text", "hint"))


def with_error(reason: Reason, error: str) -> Reason:
    """`reason` about an instance that is down, with the error that it answers, if any."""
    return replace(noted(reason, Note.WITH_ERROR, error=error), hint=hint_about(error)) if error else reason


def with_drain(reason: Reason, refused: Iterable[Reason]) -> Reason:
    """`reason` that no replica is eligible, with the command to end a drain if that is why one was `refused`."""
    drained = next((one for one in refused if one.code == Code.DRAINED.value), None)
    return reason if drained is None else noted(reason, Note.END_DRAIN, machine=drained.fields["machine"])


def hint_about(error: str) -> str:
    """What to do about a server that answers PING or a connection with this error."""
    return next(hint for beginning, hint in ERROR_HINTS.items() if error.startswith(beginning))


def can_vote(problems: Iterable[Reason]) -> bool:
    """Whether a sentinel with these problems does its part in a failover."""
    return all(problem.code not in NO_VOTES for problem in problems)


def length(ms: Millis) -> str:
    """A length of time for people."""
    if ms < 1000:
        return f"{max(0, ms)} ms"
    for size_ms, unit, limit in ((1000, "s", 300), (60_000, "min", 300), (3_600_000, "h", 100)):
        if ms < limit * size_ms:
            return f"{ms // size_ms} {unit}"
    return f"{ms // 86_400_000} days"


def size(count: int) -> str:
    """A number of bytes for people."""
    amount, unit = float(count), "B"
    for larger in ("kB", "MB", "GB"):
        if amount >= 1000:
            amount, unit = amount / 1000, larger
    return f"{amount:.0f} {unit}" if unit == "B" or amount >= 10 else f"{amount:.1f} {unit}"


def listed(texts: Sequence[str], separator: str = ", ") -> str:
    """The first few of a list."""
    first, more = separator.join(texts[:MAX_NAMED]), len(texts) - MAX_NAMED
    return Phrase.AND_MORE(listed=first, count=more) if more > 0 else first


def told_of(address: Address | str, reason: Reason) -> str:
    """A reason inside a sentence about several instances."""
    return f"{address}: {lowered(reason.text)}"


def lowered(text: str) -> str:
    """A sentence that follows other words. An acronym stays."""
    return text if text[1:2].isupper() else text[:1].lower() + text[1:]
