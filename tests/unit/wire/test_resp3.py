"""Replies for clients are read whatever their chunks, and what is no reply, or endless, is refused."""

from __future__ import annotations

from typing import Any

import pytest

from trio_sentinel.errors import ProtocolError
from trio_sentinel.wire import resp3
from trio_sentinel.wire.resp3 import INCOMPLETE, ErrorText, ValueReader, as_map

REPLY = (
    b"%4\r\n$4\r\nname\r\n=6\r\ntxt:mm\r\n+list\r\n*3\r\n:1\r\n_\r\n#t\r\n"
    b"$3\r\nset\r\n~1\r\n,1.5\r\n+empty\r\n*0\r\n-ERR no\r\n$-1\r\n"
)
VALUES: list[Any] = [{"name": "mm", "list": [1, None, True], "set": [1.5], "empty": []}, ErrorText("ERR no"), None]


@pytest.mark.parametrize("chunk", [1, 2, 7, 1000])
def test_replies_may_come_in_any_pieces(chunk: int) -> None:
    reader, found = ValueReader(), []
    for at in range(0, len(REPLY), chunk):
        reader.feed(REPLY[at : at + chunk])
        while (value := reader.next()) is not INCOMPLETE:
            found.append(value)
    assert found == VALUES


@pytest.mark.parametrize(
    "data",
    [
        b"HTTP/1.1 400 Bad Request\r\n",
        b"x",
        b"\r\n",
        b":one\r\n",
        b"*99999999999\r\n",
        b"*9000000\r\n",
        b"$999999999\r\n",
        b"*1\r\n" * 100,
        b"%1\r\n*1\r\n:1\r\n:1\r\n",  # a list as a name
        b"+" + b"x" * resp3.MAX_LINE,
    ],
)
def test_what_is_no_reply_or_too_much_is_refused(data: bytes) -> None:
    reader = ValueReader()
    reader.feed(data)
    with pytest.raises(ProtocolError):
        reader.next()


def test_a_map_is_a_flat_list_in_resp2() -> None:
    assert as_map(["a", "1", "b", "2"]) == as_map({"a": "1", "b": "2"}) == {"a": "1", "b": "2"}
    with pytest.raises(ProtocolError):
        as_map(["a"])
