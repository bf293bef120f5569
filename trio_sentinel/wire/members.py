"""What a sentinel in durable mode tells the others about one master: its W, and the servers that it knows.

The message goes where hellos go. It has too many commas for one, so stock sentinels ignore it.
"""

from __future__ import annotations

from operator import attrgetter
from typing import Annotated, Final

import msgspec

from trio_sentinel.model.settings import MOST_CONFIRMATIONS
from trio_sentinel.model.values import Address, Members, RunId
from trio_sentinel.wire.resp import decode, encode

_MESSAGE: Final = b"durable-members,,,,,,,,,"
MAX_MESSAGE: Final = 65_536
_Server = Annotated[str, msgspec.Meta(pattern=r"\A[!-~]{3,270}\Z")]


class _Message(msgspec.Struct, omit_defaults=True):
    sender: Annotated[str, msgspec.Meta(max_length=64)]
    master: bytes
    confirmations: Annotated[int, msgspec.Meta(ge=1, le=MOST_CONFIRMATIONS)]
    servers: list[_Server]
    superseded: list[_Server] = []
    returning: list[_Server] = []
    answering: list[_Server] = []
    bad_relays: list[_Server] = []
    good_relays: list[_Server] = []


_lists: Final = attrgetter("servers", "superseded", "returning", "answering", "bad_relays", "good_relays")


def message(members: Members) -> bytes:
    """The payload for PUBLISH."""
    lists = ([*map(str, servers)] for servers in _lists(members))
    return _MESSAGE + msgspec.json.encode(
        _Message(members.sender, encode(members.master), members.confirmations, *lists)
    )


def in_message(payload: bytes) -> Members | None:
    """What another sentinel tells; None if this is no such message."""
    if not payload.startswith(_MESSAGE) or len(payload) > MAX_MESSAGE:
        return None
    try:
        told = msgspec.json.decode(payload.removeprefix(_MESSAGE), type=_Message)
    except (msgspec.DecodeError, RecursionError, UnicodeDecodeError):
        return None
    lists = (tuple(filter(None, map(Address.read, texts))) for texts in _lists(told))
    return Members(RunId(told.sender), decode(told.master), told.confirmations, *lists)
