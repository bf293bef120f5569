"""Overrides as text: in messages between sentinels, and in sentinel.conf.

1. In the file they are comments, which redis-sentinel and valkey-sentinel keep and ignore. These read a line in pieces
   of 1024 bytes, so it must be shorter.
2. Sentinels tell them to each other where they say hello. Stock members ignore whatever does not have eight words, and
   users that may say hello need no other right.
3. What others send is checked, and left out if something is wrong with it. So is a kind that only a newer sentinel
   knows.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

import msgspec

from trio_sentinel.model.records.override_kinds import MAX_LENGTH_MS, MAX_ORDERS, StandingOrder
from trio_sentinel.model.values import Millis, RunId
from trio_sentinel.wire.readings import run_id
from trio_sentinel.wire.resp import decode, encode

COMMENT: Final = b"# trio-sentinel standing order: "
MAX_ORDER: Final = 900  # bytes
MAX_MESSAGE: Final = MAX_ORDERS * (MAX_ORDER + 50) + 1000
_MESSAGE: Final = b"standing-orders,,,,,,,,,"
_MOST_MS: Final = 2**53
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f]")


class PeerOverrides(NamedTuple):
    """The overrides that one sentinel knows."""

    sender: RunId
    orders: tuple[StandingOrder, ...]
    left_ms: tuple[Millis, ...]
    """How long each of them still holds."""


def write(order: StandingOrder) -> bytes:
    """One order, as JSON without line ends. Names of masters may be any bytes."""
    import json  # imported only where there is an override, for a quick start

    return encode(json.dumps(msgspec.to_builtins(order), separators=(",", ":"), ensure_ascii=False))


def fits(order: StandingOrder) -> bool:
    """Whether it is short enough for a line of the file."""
    return len(write(order)) <= MAX_ORDER


def read(text: bytes) -> StandingOrder | None:
    """The order in `text`; None if there is none."""
    return _checked(_parsed(text)) if len(text) <= MAX_ORDER else None


def _parsed(text: bytes) -> Any:
    """The value of a JSON text; None if it is none."""
    import json

    try:
        return json.loads(decode(text))
    except ValueError, RecursionError:
        return None


def _checked(value: Any) -> StandingOrder | None:
    try:
        order = msgspec.convert(value, StandingOrder)
    except msgspec.ValidationError, UnicodeEncodeError:
        return None
    times = (order.given_at_ms, order.until_ms)
    origin = order.origin
    texts = (str(order.what), str(order.place), origin.user, origin.name, origin.address, origin.reason)
    well = all(0 <= time <= _MOST_MS for time in times) and 0 <= order.length_ms <= MAX_LENGTH_MS
    well = well and not any(map(_CONTROL.search, texts))
    return order if well and run_id(order.by.encode("utf-8", "replace")) is not None and fits(order) else None


def lines(orders: Iterable[StandingOrder]) -> list[bytes]:
    """The comments in the file."""
    return [COMMENT + write(order) for order in orders]


def in_lines(found: Iterable[bytes]) -> tuple[StandingOrder, ...]:
    """The orders among the lines of a file."""
    texts = [line.strip().removeprefix(COMMENT) for line in found if line.startswith(COMMENT)]
    orders = [order for text in texts[:MAX_ORDERS] if (order := read(text)) is not None]
    return tuple({order.what: order for order in orders}.values())


def message(sender: RunId, orders: Iterable[StandingOrder], left_ms: Iterable[Millis]) -> bytes:
    """All orders of a sentinel, for another one, with the time that each one still holds."""
    told = [b'{"left_ms":%d,%b' % (left, write(order)[1:]) for order, left in zip(orders, left_ms, strict=True)]
    return _MESSAGE + sender.encode() + b",[" + b",".join(told) + b"]"


def in_message(payload: bytes) -> PeerOverrides | None:
    """What another sentinel tells; None if this is no such message."""
    if not payload.startswith(_MESSAGE) or len(payload) > MAX_MESSAGE:
        return None
    word, _, text = payload.removeprefix(_MESSAGE).partition(b",")
    sender, values = run_id(word), _parsed(text)
    if sender is None or not isinstance(values, list):
        return None
    found = {order: _left_ms(value) for value in values[:MAX_ORDERS] if (order := _checked(value)) is not None}
    return PeerOverrides(sender, tuple(found), tuple(found.values()))


def _left_ms(value: dict[str, Any]) -> Millis:
    left_ms = value.get("left_ms")
    return left_ms if type(left_ms) is int and 0 <= left_ms <= MAX_LENGTH_MS else 0
