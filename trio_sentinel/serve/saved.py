"""What the header of a dump reveals about its data. Pure."""

from __future__ import annotations

import re
from typing import Final

from attrs import field, frozen

from trio_sentinel.serve import compressed

HEAD_BYTES: Final = 4096
"""The metadata of a dump is at its beginning."""
TAIL_BYTES: Final = 49
_ENDING: Final = re.compile(rb"\xff.{8}([0-9a-f]{40})?\Z", re.DOTALL)
"""A dump ends with a marker and a checksum. ``redis-cli --rdb -`` leaves the delimiter of the transfer after them."""
_MAGIC: Final = (b"REDIS", b"VALKEY")
_VERSION: Final = 9
"""The length of the format's name and version."""
_FACT: Final = 0xFA
_INTEGERS: Final = {0xC0: 1, 0xC1: 2, 0xC2: 4}


@frozen(kw_only=True)
class Saved:
    """The data on a server's disk."""

    any: bool = True
    """False if there are no files, or if they are known to have no keys."""
    is_log: bool = False
    """Whether it is an append-only file."""
    written_at_s: float = field(default=0.0, eq=False)
    """When that last grew, by this host's clock."""
    history: str = ""
    """The replication ID to which the offset belongs; empty if the file has none."""
    offset: int = 0


def facts_of(head: bytes) -> dict[str, str]:
    """The metadata of the dump that begins with `head`, such as ``repl-id``."""
    return _header(head)[0]


def has_no_keys(head: bytes) -> bool:
    """Whether the file that begins with `head` is empty, or a dump with nothing but metadata."""
    return not head or _ENDING.match(_header(head)[1]) is not None


def is_whole_dump(head: bytes, tail: bytes) -> bool:
    """Whether a file begins and ends like a dump. The server verifies the checksum."""
    ending = compressed.ENDING if head.startswith(compressed.MAGIC) else _ENDING
    return compressed.plain_head(head, _VERSION).startswith(_MAGIC) and ending.search(tail) is not None


def delimiter_bytes(tail: bytes) -> int:
    """How many bytes follow the checksum of a dump. A server ignores them there, but not in an append-only file."""
    found = _ENDING.search(tail)
    return len(found[1] or b"") if found else 0


def _header(head: bytes) -> tuple[dict[str, str], bytes]:
    """The metadata, and what follows it."""
    found, head = dict[str, str](), compressed.plain_head(head, HEAD_BYTES)
    if not head.startswith(_MAGIC):
        return found, b""
    at = _VERSION
    try:
        while head[at] == _FACT:
            name, at = _string(head, at + 1)
            found[name], at = _string(head, at)
    except IndexError:  # the metadata is longer than `head`
        return found, b""
    return found, head[at:]


def _string(data: bytes, at: int) -> tuple[str, int]:
    """A string or number, and where it ends."""
    first = data[at]
    if first in _INTEGERS:
        end = at + 1 + _INTEGERS[first]
        return str(int.from_bytes(data[at + 1 : end], "little", signed=True)), end
    length, begin = (first, at + 1) if first < 0x40 else ((first & 0x3F) << 8 | data[at + 1], at + 2)
    if first >= 0x80 or begin + length > len(data):
        raise IndexError
    return data[begin : begin + length].decode("latin-1"), begin + length
