"""Overrides as text: between sentinels, and in sentinel.conf."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from tests.unit.wire.conf.test_rewrite import ID, first_start, load, with_id
from tests.unit.wire.test_notifications import ORDER
from trio_sentinel.errors import CommandRefused
from trio_sentinel.model.records.override_kinds import MAX_ORDERS, Pause
from trio_sentinel.model.state import SentinelState
from trio_sentinel.model.values import Origin
from trio_sentinel.wire import overrides, readings
from trio_sentinel.wire.conf import Rewriter, rewrite_configuration
from trio_sentinel.wire.operator.commands import PAUSE, RESUME
from trio_sentinel.wire.operator.declaration import SetOverride
from trio_sentinel.wire.operator.value_types import MAX_REASON, length_ms
from trio_sentinel.wire.resp import encode

BEFORE = b"port 5000\n# my own comment\nsentinel monitor mymaster 127.0.0.1 6379 2\n"


def test_the_file_keeps_orders_as_comments_that_stock_reads_whole() -> None:
    configuration = load(first_start(BEFORE))
    after = replace(configuration.snapshot, orders=(ORDER, replace(ORDER, what=Pause(), over=True)))
    text = rewrite_configuration(BEFORE, configuration, after)
    assert load(text).snapshot.orders == after.orders
    assert text.splitlines()[-2:] == overrides.lines(after.orders)
    again = rewrite_configuration(text, configuration, after)
    assert again == text, "they are written once"
    assert rewrite_configuration(text, configuration, configuration.snapshot).strip() == first_start(BEFORE).strip()


def test_a_quick_save_writes_orders_too() -> None:
    configuration, rewriter = load(first_start(BEFORE)), Rewriter()
    before = configuration.snapshot
    first = rewriter.rewrite(first_start(BEFORE), configuration, before)
    second = rewriter.rewrite(first, configuration, replace(before, orders=(ORDER,)))
    assert load(second).snapshot.orders == (ORDER,)
    third = rewriter.rewrite(second, configuration, replace(before, orders=(ORDER,), current_epoch=7))
    assert load(third).snapshot.orders == (ORDER,)
    assert with_id(load(third).snapshot, ID).current_epoch == 7


@given(st.text(max_size=MAX_REASON), st.text(max_size=MAX_REASON))
def test_an_accepted_order_fits_into_a_line_of_1024_bytes(name: str, why: str) -> None:
    """Stock reads longer lines in pieces, and does not start."""
    argv = (b"SENTINEL", b"PAUSE", encode_or_none(name) or b"x", b"30m", b"REASON", encode_or_none(why) or b"y")
    try:
        values = PAUSE.parse(argv)
        reason = values["reason"]
        assert isinstance(PAUSE.action, SetOverride)
        what = PAUSE.action.request(SentinelState(my_id=ID), values, Origin(reason=reason), 0).what
    except CommandRefused:
        return
    order = replace(ORDER, what=what, origin=Origin(reason=reason), given_at_ms=2**52, until_ms=2**52)
    (line,) = overrides.lines([order])
    assert len(line) < 1000
    assert overrides.in_lines([line]) == (order,)


def encode_or_none(text: str) -> bytes | None:
    try:
        return encode(text) or None
    except UnicodeEncodeError:
        return None


def test_stock_and_older_sentinels_take_no_message_for_a_hello() -> None:
    message = overrides.message(ORDER.by, [ORDER], [5000])
    assert message.count(b",") > 8, "stock looks at messages with eight words only"
    assert readings.hello(message) is None
    assert readings.bad_hello(message) is None
    assert overrides.in_message(message) == (ORDER.by, (ORDER,), (5000,))


def made(**changes: object) -> bytes:
    return json.dumps({**json.loads(overrides.write(ORDER)), **changes}).encode()


@pytest.mark.parametrize(
    "text",
    [
        b"",
        b"{",
        b"[" * 800,
        made(until_ms=-1),
        made(given_at_ms=2**60),
        made(length_ms=2**40),
        made(length_ms=1.5),
        made(by="a b"),
        made(by=""),
        made(what={"type": "dance"}),
        made(what={"type": "pause", "master": "a\nsentinel monitor b 1.1.1.1 1 1"}),
        made(origin={"reason": "a\r\nb"}),
        made(origin={"reason": "\u00e9" * 450}),
    ],
)
def test_what_cannot_be_an_order_is_left_out(text: bytes) -> None:
    assert overrides.read(text) is None
    good = overrides.write(ORDER)
    told = overrides.in_message(overrides.message(ORDER.by, [], [])[:-2] + b"[" + text + b"," + good + b"]")
    assert told is None or told.orders == (ORDER,)


def test_a_message_has_a_limited_number_of_orders() -> None:
    orders = [replace(ORDER, what=Pause(master=f"m{n}")) for n in range(MAX_ORDERS + 1)]
    told = overrides.in_message(overrides.message(ORDER.by, orders, [1] * len(orders)))
    assert told is not None
    assert len(told.orders) == MAX_ORDERS


def test_fields_of_a_newer_sentinel_do_no_harm() -> None:
    assert overrides.read(made(later=1)) == ORDER


@pytest.mark.parametrize(
    ("word", "ms"),
    [
        ("90", 90_000),
        ("90s", 90_000),
        ("30m", 1_800_000),
        ("30min", 1_800_000),
        ("2H", 7_200_000),
        ("1d", 86_400_000),
        ("1.5h", 5_400_000),
        ("1 h", 3_600_000),
    ],
)
def test_lengths_of_time(word: str, ms: int) -> None:
    assert length_ms(word) == ms


@pytest.mark.parametrize("word", ["", "m", "-1", "1.h", "1w", "1h30", "9" * 13])
def test_what_is_no_length_of_time(word: str) -> None:
    assert length_ms(word) is None


def test_a_reason_is_the_only_option() -> None:
    def reason(*words: bytes) -> str:
        return str(RESUME.parse((b"SENTINEL", b"RESUME", b"m", *words))["reason"])

    assert reason() == ""
    assert reason(b"REASON", b"new\r\nkernel\tnow\n") == "new kernel now"
    assert reason(b"reason", b"new kernel") == "new kernel"
    for words in ((b"REASON",), (b"WHY", b"x"), (b"REASON", b"x" * (MAX_REASON + 1)), (b"REASON", b"a\x1bb")):
        with pytest.raises(CommandRefused):
            reason(*words)
