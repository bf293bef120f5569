"""ACL LOG: the last refusals, newest first (protocol/acl.md 5)."""

from __future__ import annotations

from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from trio_sentinel.model.values import Millis
from trio_sentinel.wire import resp

_MERGED_WITHIN_MS: Final = 60_000
_KEPT: Final = 1024  # bytes of a name: clients without a login choose it
_KEPT_LINE: Final = 4096  # bytes of the description of the client, which contains its name
_LOOKED_AT: Final = 10  # how many entries are compared with a new refusal, to merge them


class Refusal(Struct, frozen=True, kw_only=True):
    """One entry. `reason` is ``command``, ``channel`` or ``auth``; times are of the wall clock."""

    reason: str
    object: bytes
    user: bytes
    client: bytes
    count: int = 1
    number: int = 0
    created_at_ms: Millis
    updated_at_ms: Millis

    def entry(self, now_ms: Millis, proto: int) -> bytes:
        """The map that ACL LOG shows."""
        pairs = [
            (resp.bulk("count"), resp.integer(self.count)),
            (resp.bulk("reason"), resp.bulk(self.reason)),
            (resp.bulk("context"), resp.bulk("toplevel")),
            (resp.bulk("object"), resp.bulk(self.object)),
            (resp.bulk("username"), resp.bulk(self.user)),
            (resp.bulk("age-seconds"), resp.double(max(0, now_ms - self.updated_at_ms) / 1000, proto)),
            (resp.bulk("client-info"), resp.bulk(self.client)),
            (resp.bulk("entry-id"), resp.integer(self.number)),
            (resp.bulk("timestamp-created"), resp.integer(self.created_at_ms)),
            (resp.bulk("timestamp-last-updated"), resp.integer(self.updated_at_ms)),
        ]
        return resp.mapping(pairs, proto)


class AclLog(Struct, eq=False):
    """The refusals that ACL LOG shows."""

    limit: int
    """``acllog-max-len``."""
    entries: list[Refusal] = field(default_factory=list)
    """Newest first."""
    _next_number: int = 0

    def note(self, reason: str, what: bytes, user: bytes, client: bytes, now_ms: Millis) -> None:
        """Add a refusal. If it is there already, its entry is counted up and moves to the front."""
        what, user, client = what[:_KEPT], user[:_KEPT], client[:_KEPT_LINE]
        for place, known in enumerate(self.entries[:_LOOKED_AT]):
            alike = (known.reason, known.object, known.user) == (reason, what, user)
            if alike and abs(now_ms - known.updated_at_ms) <= _MERGED_WITHIN_MS:
                del self.entries[place]
                self.entries.insert(0, replace(known, count=known.count + 1, updated_at_ms=now_ms, client=client))
                return
        new = Refusal(reason=reason, object=what, user=user, client=client, created_at_ms=now_ms, updated_at_ms=now_ms)
        self.entries.insert(0, replace(new, number=self._next_number))
        self._next_number += 1
        del self.entries[self.limit :]

    def clear(self) -> None:
        """ACL LOG RESET. The numbers of entries go on."""
        self.entries.clear()
