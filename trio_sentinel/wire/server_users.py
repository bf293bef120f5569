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


def read_users(lines: Iterable[bytes]) -> Users:
    """The enabled users in lines such as ``user app on #HASH ~app:* +@read``. Other lines are skipped."""
    users = {}
    for words in (line.split(b" ") for line in lines):
        if words[0] != b"user" or b"on" not in words[2:]:
            continue
        hashes = frozenset(_digest(word) for word in words[2:] if word.startswith(b"#"))
        permissions = sorted(word for word in words[2:] if not word.startswith(b"#") and word not in _FLAGS)
        name = ascii(words[1][:MAX_NAME].decode("utf-8", "replace"))[1:-1]
        users[name] = Account(None if b"nopass" in words[2:] else hashes, _digest(b" ".join(permissions)))
    return users


def _digest(text: bytes) -> int:
    return int.from_bytes(blake2b(text, digest_size=3).digest())
