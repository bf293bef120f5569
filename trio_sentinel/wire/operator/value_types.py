"""The types of the arguments of operator commands: how RESP and the command line spell a value, and its limits.

Every value passes `ValueType.check`, whether it comes from RESP, the command line or the library. All methods raise
CommandRefused for bad input.
"""

from __future__ import annotations

import re
from typing import Any, Final

from trio_sentinel.model.reasons.hosts import fault_of
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.values import Address, Millis, canonical_ip, is_ip
from trio_sentinel.wire.requests import CONTROL, NOT_INTEGER, check_number, check_text, checked_port, refuse
from trio_sentinel.wire.resp import encode, strict_int

ALL: Final = "*"
"""Instead of the name of a master."""
MAX_REASON: Final = 300
MIN_TIMEOUT_MS: Final = 2000
"""With less time, the master could not be asked to hand over."""
MAX_TIMEOUT_MS: Final = 600_000
_UNITS: Final = {"d": 86_400_000, "h": 3_600_000, "m": 60_000, "s": 1000, "ms": 1}
_LONG_UNITS: Final = {"day": "d", "hour": "h", "hr": "h", "minute": "m", "min": "m", "second": "s", "sec": "s"}
_SPELLINGS: Final = _UNITS | {word + s: _UNITS[unit] for word, unit in _LONG_UNITS.items() for s in ("", "s")}
_PART: Final = r"([0-9]{1,12}(?:\.[0-9]{1,6})?) ?([a-z]+) ?"


class ValueType:
    """Any single word. `words` name the words in RESP, as in ``port:integer``; `metavar` is for ``--help``."""

    limits = ""
    """For the reference page."""
    in_docs = ""
    """The word in COMMAND DOCS and HELP, where that is longer than the one in error messages."""

    def __init__(self, *words: str, metavar: str = "") -> None:
        self.words, self.metavar = words, metavar

    def from_resp(self, words: list[str]) -> Any:
        """The value of these RESP words."""
        return words[0]

    def to_resp(self, value: Any) -> tuple[str, ...]:
        """The RESP words for a value."""
        return (str(value),)

    def from_cli(self, text: str) -> Any:
        """The value of a word of the command line."""
        return text

    def check(self, value: Any) -> Any:
        """The value in its normal form. Also raises TypeError, for a program that passes another type."""
        return value


class Flag(ValueType):
    """An option without a value."""

    def from_resp(self, words: list[str]) -> bool:
        return True

    def to_resp(self, value: bool) -> tuple[str, ...]:
        return ()


class Name(ValueType):
    """Says what a command acts on. An empty one is usually an unset variable, and must not mean all or a default."""

    def __init__(self, subject: str, *words: str, metavar: str) -> None:
        super().__init__(*words, metavar=metavar)
        self.subject = subject

    def check(self, value: Any) -> Any:
        check_text(self.subject, value)
        if not value:
            raise refuse(f"{self.subject} is empty")
        if CONTROL.search(value):
            raise refuse(f"{self.subject}: control characters are not allowed")
        return value


class NameOrAll(Name):
    """The name of a master, or None for all masters."""

    limits = "`*`, `--all` or `None` means all masters"

    def to_resp(self, value: str | None) -> tuple[str, ...]:
        return (ALL if value is None else value,)

    def check(self, value: Any) -> Any:
        return None if value in (None, ALL) else super().check(value)


class Machine(Name):
    """``host``, or ``host:port`` for one server there."""

    def check(self, value: Any) -> Any:
        drain_of(super().check(value))
        return value


class Server(Name):
    """An address: two words in RESP, ``host:port`` on the command line."""

    limits = "without a port (port 0 over RESP), the only server on that host"

    def from_resp(self, words: list[str]) -> Address:
        return Address(words[0], _integer(words[1]))

    def to_resp(self, value: Address) -> tuple[str, ...]:
        return value.host, str(value.port)

    def from_cli(self, text: str) -> Address:
        address = address_of(re.sub(r"^:?(?=[0-9]+$)", "127.0.0.1:", super().check(text)))
        if address is None:
            raise refuse(f"{text}: write it as HOST:PORT")
        return address

    def check(self, value: Any) -> Address:
        host, port = value
        check_number("port", port)
        return Address(super().check(host), checked_port(port))


class Reason(ValueType):
    """Free text on one line: line breaks and tabs become spaces."""

    limits = f"at most {MAX_REASON} characters"
    in_docs = "reason:string"

    def check(self, value: Any) -> str:
        check_text("reason", value)
        text = " ".join(filter(None, re.split(r"[\t\n\v\f\r]", value)))
        if CONTROL.search(text):
            raise refuse("REASON: control characters are not allowed")
        if len(text) > MAX_REASON:
            raise refuse(f"REASON has more than {MAX_REASON} characters")
        return text


class Count(ValueType):
    """An integer that is not negative."""

    def from_resp(self, words: list[str]) -> int:
        return _integer(words[0])

    def check(self, value: int) -> int:
        if value < 0:
            raise refuse(NOT_INTEGER)
        return value


class Timeout(Count):
    """Milliseconds; seconds on the command line."""

    limits = f"{MIN_TIMEOUT_MS // 1000} to {MAX_TIMEOUT_MS // 1000} seconds"
    in_docs = "milliseconds:integer"

    def from_cli(self, text: str) -> Millis:
        try:
            return length_ms(text) or round(float(text) * 1000)
        except ValueError, OverflowError:
            raise refuse("expected a number of seconds, or a duration such as 2m") from None

    def check(self, value: Millis) -> Millis:
        if not MIN_TIMEOUT_MS <= value <= MAX_TIMEOUT_MS:
            raise refuse(f"TIMEOUT must be between {MIN_TIMEOUT_MS} and {MAX_TIMEOUT_MS} ms ({self.limits})")
        return value


class Duration(ValueType):
    """How long an override lasts, in milliseconds. The model checks the limits."""

    limits = "1 second to 30 days; over RESP a bare number is seconds"

    def from_resp(self, words: list[str]) -> Millis:
        if (ms := length_ms(words[0])) is None:
            raise refuse("Specify a duration: 90s, 30m or 1h30m")
        return ms

    def to_resp(self, value: Millis) -> tuple[str, ...]:
        return (next(f"{value // ms}{unit}" for unit, ms in _UNITS.items() if value % ms == 0),)

    def from_cli(self, text: str) -> Millis:
        if not (ms := length_ms(text)) or text.isdecimal():  # people who write 30 may mean minutes
            raise refuse("expected a duration such as 90s, 30m or 1h30m")
        return ms


def length_ms(word: str) -> Millis | None:
    """A duration such as ``90`` (seconds), ``30m``, ``1h30m``, ``1.5h`` or ``2 days``; None for anything else."""
    text = word.strip().lower()
    text += "s" if text.isdecimal() else ""
    parts = re.findall(_PART, text) if re.fullmatch(f"(?:{_PART}){{1,5}}", text) else []
    if not parts or any(unit not in _SPELLINGS for _, unit in parts):
        return None
    return sum(round(float(number) * _SPELLINGS[unit]) for number, unit in parts)


def address_of(word: str) -> Address | None:
    """``host:port``, or a host alone with port 0; None for anything else."""
    return Address(word, 0) if is_ip(word) else Address.read(word, 0)


def drain_of(word: str) -> Drain:
    """The override for a machine, or for one server there."""
    host, colon, port = word.rpartition(":")
    if colon and port.isascii() and port.isdecimal() and (":" not in host or host.endswith("]")):
        checked_port(int(port[:6]))
        word = host
    else:
        port = "0"
    host = word.removeprefix("[").removesuffix("]")
    if fault_of(host) is not None:
        raise refuse(f"Not a valid host: {fault_of(host)}")
    return Drain(host=canonical_ip(host) or host, port=int(port))


def _integer(word: str) -> int:
    if (number := strict_int(encode(word))) is None:
        raise refuse(NOT_INTEGER)
    return number
