"""The leader's notice to the other sentinels that a master is about to hand over (``model/decide/notices.py``).

The message goes where hellos go. It has too many commas for one, so Redis Sentinel and earlier releases ignore it.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec

from trio_sentinel.model.values import Notice, RunId
from trio_sentinel.wire.resp import decode, encode

_MESSAGE: Final = b"handover-notice,,,,,,,,,"
_Number = Annotated[int, msgspec.Meta(ge=0)]


class _Message(msgspec.Struct):
    sender: Annotated[str, msgspec.Meta(max_length=64)]
    master: bytes
    config_epoch: _Number
    length_ms: _Number


def message(notice: Notice) -> bytes:
    """The payload for PUBLISH."""
    fields = _Message(notice.sender, encode(notice.master), notice.config_epoch, notice.length_ms)
    return _MESSAGE + msgspec.json.encode(fields)


def in_message(payload: bytes) -> Notice | None:
    """What another sentinel announces; None if this is no such message."""
    if not payload.startswith(_MESSAGE):
        return None
    try:
        told = msgspec.json.decode(payload.removeprefix(_MESSAGE), type=_Message)
    except msgspec.DecodeError, RecursionError, UnicodeDecodeError:
        return None
    return Notice(RunId(told.sender), decode(told.master), told.config_epoch, told.length_ms)
