"""The message in which sentinels in durable mode tell each other their servers."""

from __future__ import annotations

import pytest

from trio_sentinel.model.values import Address, Members, RunId
from trio_sentinel.wire import members, readings

SERVERS = Address("10.0.0.1", 6379), Address("::1", 7000)
TOLD = Members(
    RunId("a" * 40),
    'caf\udce9, "x"',
    2,
    SERVERS,
    superseded=SERVERS[1:],
    returning=SERVERS[1:],
    answering=SERVERS[:1],
    newest_replid="b" * 40,
    leader_epoch=8,
    votes=(7, ("c" * 40,)),
)


def test_what_is_told_is_read_again_and_is_no_hello() -> None:
    payload = members.message(TOLD)
    assert members.in_message(payload) == TOLD
    assert readings.hello(payload) is None


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b":2,", b":0,"),
        (b":2,", b":99,"),
        (b"10.0.0.1", b"\\u001b[2J"),
        (b"}", b""),
        (b"10.", b"\xff"),
        (b"durable", b"x"),
    ],
)
def test_a_damaged_message_is_ignored(old: bytes, new: bytes) -> None:
    assert members.in_message(members.message(TOLD).replace(old, new)) is None
