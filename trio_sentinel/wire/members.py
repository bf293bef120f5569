"""What a sentinel in durable mode tells the others about one master: its W, and the servers that it knows.

The message goes where hellos go. It has too many commas for one, so stock sentinels ignore it.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

from trio_sentinel.model.settings import MOST_CONFIRMATIONS
from trio_sentinel.model.values import Address, Members, RunId
from trio_sentinel.wire.resp import decode, encode

_MESSAGE: Final = b"durable-members,,,,,,,,,"
MAX_MESSAGE: Final = 65_536
_Server = Annotated[str, msgspec.Meta(pattern=r"\A[!-~]{3,270}\Z")]
_ReplicationId = Annotated[str, msgspec.Meta(max_length=64)]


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
    newest_replid: _ReplicationId | None = None
    votes: tuple[int, tuple[RunId, ...]] | None = None
    leader_epoch: int = 0
    voters: int = 0
    unconnectable: list[_Server] = []
    used_relays: list[_Server] = []
    proofs: Annotated[tuple[tuple[_ReplicationId, int], ...], msgspec.Meta(max_length=64)] = ()


_LISTS: Final = (
    *("servers", "superseded", "returning", "answering"),
    *("bad_relays", "good_relays", "used_relays", "unconnectable"),
)
_PLAIN: Final = ("newest_replid", "votes", "leader_epoch", "voters", "proofs")


def message(members: Members) -> bytes:
    """The payload for PUBLISH."""
    told = _Message(members.sender, encode(members.master), members.confirmations, [])
    fields = {name: [*map(str, getattr(members, name))] for name in _LISTS}
    return _MESSAGE + msgspec.json.encode(replace(told, **fields, **{name: getattr(members, name) for name in _PLAIN}))


def in_message(payload: bytes) -> Members | None:
    """What another sentinel tells; None if this is no such message."""
    if not payload.startswith(_MESSAGE) or len(payload) > MAX_MESSAGE:
        return None
    try:
        told = msgspec.json.decode(payload.removeprefix(_MESSAGE), type=_Message)
    except msgspec.DecodeError, RecursionError, UnicodeDecodeError:
        return None
    members = Members(RunId(told.sender), decode(told.master), told.confirmations, ())
    fields = {name: tuple(filter(None, map(Address.read, getattr(told, name)))) for name in _LISTS}
    return replace(members, **fields, **{name: getattr(told, name) for name in _PLAIN})
