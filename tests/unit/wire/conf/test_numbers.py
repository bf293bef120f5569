"""Words that are no numbers: a file that redis-sentinel starts with starts here, too, and the log says how it was read.

``tests/real/files/test_stock.py`` asks the running programs what they make of the same lines.
"""

from __future__ import annotations

from typing import Final

import pytest
from attrs import frozen

from tests.unit.wire.conf.test_errors import load
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.wire.conf.numbers import meant_ms, meant_number, read_beginning


@frozen
class Loose:
    """A line about the master NAME, and the end of the warning about it."""

    line: str
    warning: str


LOOSE: Final = [
    Loose("sentinel parallel-syncs NAME x", "the number is read as 0; 1 was probably meant"),
    Loose("sentinel parallel-syncs NAME 2x", "the number is read as 2"),
    Loose("sentinel down-after-milliseconds NAME 5s", "the time is read as 5; 5000 was probably meant"),
    Loose("sentinel down-after-milliseconds NAME 5000ms", "the time is read as 5000"),
    Loose("sentinel down-after-milliseconds NAME 30,000", "the time is read as 30; 30000 was probably meant"),
    Loose("sentinel failover-timeout NAME 7?", "the time is read as 7; a number of milliseconds was probably meant"),
    Loose("sentinel config-epoch NAME x", "the epoch is read as 0; a number was probably meant"),
    Loose("sentinel leader-epoch NAME 0x1", "the epoch is read as 0; a number was probably meant"),
    Loose(
        "sentinel known-replica NAME 127.0.0.1 abc",
        "the port is read as 0; a number from 1 to 65535 was probably meant",
    ),
    Loose("sentinel known-replica NAME 127.0.0.1 6380x", "the port is read as 6380"),
]


def master(text: str) -> tuple[MasterSnapshot, tuple[str, ...]]:
    loaded = load(text.encode())
    return loaded.snapshot.masters[0], loaded.warnings


@pytest.mark.parametrize("loose", LOOSE, ids=lambda loose: loose.line)
def test_a_word_that_is_no_number_is_a_warning(loose: Loose) -> None:
    line = loose.line.replace("NAME", "m")
    _, warnings = master(f"sentinel monitor m 127.0.0.1 1 1\n{line}\n")
    assert warnings == (f"Configuration line 2, '{line}': {loose.warning}",)


def test_a_master_whose_port_is_no_number_is_watched_at_port_0() -> None:
    found, warnings = master("sentinel monitor m 127.0.0.1 abc 2x\n")
    assert (found.address.port, found.settings.quorum) == (0, 2)
    place = "Configuration line 1, 'sentinel monitor m 127.0.0.1 abc 2x': "
    assert warnings == (
        f"{place}the quorum is read as 2",
        f"{place}the port is read as 0; a number from 1 to 65535 was probably meant",
    )


@pytest.mark.parametrize("word", ["99999", "-5", "65536"])
def test_an_announce_port_that_is_none_is_not_announced(word: str) -> None:
    loaded = load(f"sentinel announce-port {word}\n".encode())
    assert loaded.snapshot.settings.announce_port == 0
    (warning,) = loaded.warnings
    assert warning.endswith(f"{word} is not a valid port and is ignored; a number from 1 to 65535 was probably meant")


def test_good_numbers_cause_no_warning() -> None:
    assert load(b"sentinel monitor m 127.0.0.1 +1 02\nsentinel parallel-syncs m -1\n").warnings == ()


@pytest.mark.parametrize(
    ("word", "number"), [("12x", 12), (" 7", 7), ("-3.5", -3), ("", 0), ("-", 0), ("x1", 0), ("9" * 21, None)]
)
def test_the_beginning_of_a_word_is_the_number(word: str, number: int | None) -> None:
    assert read_beginning(word) == number


@pytest.mark.parametrize(
    ("word", "meant"),
    [("5s", 5000), ("1.5 min", 90_000), ("1h", 3_600_000), ("10_000", 10_000), ("1e4", None), ("1.5", None)],
)
def test_a_time_with_a_unit_is_understood(word: str, meant: int | None) -> None:
    assert meant_ms(word) == meant


def test_digits_in_groups_are_one_number() -> None:
    assert (meant_number("6,379"), meant_number("6379x"), meant_number("x")) == (6379, 6379, None)
