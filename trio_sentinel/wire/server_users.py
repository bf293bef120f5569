"""The reply of a server to ACL LIST -> its users, reduced to what the comparison needs."""

from __future__ import annotations

from collections.abc import Iterable
from hashlib import blake2b
from typing import Final

from trio_sentinel.model.records.profile import Account, Users

MAX_USERS: Final = 4096
MAX_NAME: Final = 64
_FLAGS: Final = (b"on", b"nopass", b"sanitize-payload", b"skip-sanitize-payload")
"""Words that are no permissions. The last two depend on how a user was created."""
_WRITES: Final = frozenset({b"+@all", b"+@write", b"+@string", b"+set"})


def read_users(lines: Iterable[bytes]) -> Users:
    """The users in lines such as ``user app on #HASH ~app:* +@read``. A disabled one is skipped, unless it is a default
    user that may not write: that matters when the server loads its append-only file."""
    users = {}
    for words in (line.split(b" ") for line in lines):
        is_enabled, may_write = b"on" in words[2:], not _WRITES.isdisjoint(words[2:])
        if words[0] != b"user" or not (is_enabled or (words[1:2] == [b"default"] and not may_write)):
            continue
        hashes = frozenset(_digest(word) for word in words[2:] if word.startswith(b"#"))
        permissions = sorted(word for word in words[2:] if not word.startswith(b"#") and word not in _FLAGS)
        name = ascii(words[1][:MAX_NAME].decode("utf-8", "replace"))[1:-1]
        passwords = None if b"nopass" in words[2:] else hashes
        users[name] = Account(passwords, _digest(b" ".join(permissions)), is_enabled, may_write)
    return users


def _digest(text: bytes) -> int:
    return int.from_bytes(blake2b(text, digest_size=3).digest())
