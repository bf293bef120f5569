"""The overwrite guard of ``serve`` for a simulated server. The rules are those of ``serve/provenance.py``.

It looks once a second and soon after each new link, which is less often than the real one. It always wins its race
with a reconnecting replica.
"""

from __future__ import annotations

from collections.abc import Callable

from attrs import Factory, define

from trio_sentinel.model.records.provenance import Conflict, Provenance, ProvenanceNote, conflict
from trio_sentinel.model.values import Address
from trio_sentinel.serve import provenance
from trio_sentinel.serve.control import Extent
from trio_sentinel.serve.provenance import Claim, Former
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.server import FakeServer

FIRST = Provenance(1)
"""That of the servers with which a simulation begins."""


@define(eq=False)
class Guard:
    """It stands for the record on the server's disk too."""

    server: FakeServer
    claim: Claim = Factory(lambda self: _running(self.server), takes_self=True)
    allowed: Address | None = None
    """The master that a command has only just given the server."""
    former: Former | None = None
    replid: str | None = None
    """The server's replication ID at the last look."""

    @property
    def reported(self) -> Provenance | None:
        """None without an append-only file."""
        return self.claim.reported if self.server.disk.mode is Persistence.AOF else None

    @property
    def note(self) -> ProvenanceNote | None:
        return self.reported and ProvenanceNote(self.server.started_at_ms // 1000, self.reported)

    @property
    def has_had_other_masters(self) -> bool:
        return self.server.disk.mode is Persistence.AOF and provenance.has_had_other_masters(self.claim.stored)

    def start(self, *, is_master: bool) -> None:
        """The server is about to start from its file."""
        file, self.allowed = self.server.disk.file, None
        stored = provenance.of_files(self.claim.stored, self.former, self._extent)
        self.former = self.replid = None
        self.claim = provenance.starting(
            stored,
            has_files=file is not None,
            has_keys=file is not None and file.data.keys > 0,
            is_master=is_master,
            is_forced=False,
            now_us=self._now_us,
        )

    def look(self, master: Guard | None, is_rescued: Callable[[], bool]) -> None:
        """`master` is that of the server's master, if that answers and runs under ``serve``."""
        before = self.claim
        self._look(master, is_rescued)
        self._record(before)

    def _look(self, master: Guard | None, is_rescued: Callable[[], bool]) -> None:
        server = self.server
        stream = server.replid2 if server.master is None else server.replid
        has_received, self.replid = server.link_up or self.replid not in (None, stream), server.replid
        self.claim = provenance.following(self.claim, server.master, has_received=has_received)
        if server.master is None and not self.claim.is_master and is_rescued():
            self.claim = provenance.rescued(self.claim, self._now_us)
        if server.master is None:
            has_copied = server.stream.former is not None and server.stream.former[1] > 1
            heard = (server.heard_at_ms.get(at, 0) for at, feed in server.feeds.items() if feed.replica.link_up)
            is_followed = any((server.world.now_ms - at_ms) // 1000 <= provenance.FOLLOWING_LAG_S for at_ms in heard)
            self.claim = provenance.as_master(
                self.claim, has_copied=has_copied, is_followed=is_followed, now_us=self._now_us
            )
            return
        self.claim = provenance.as_replica(self.claim, has_copied=server.stream.has_backlog)
        if master is not None and server.link_up and master.server.replid == server.replid:
            self.claim = provenance.linked(self.claim, master.reported)
        else:
            self.check(master)
        if master is None or self.conflict(master) is None:
            self.allowed = None

    def check(self, master: Guard | None) -> None:
        """The server has this master, and no link to it yet."""
        if master is not None and conflict(self.reported, master.reported) is None:
            before, self.claim = self.claim, provenance.attached(self.claim, master.server.address, master.reported)
            self._record(before)

    def _record(self, before: Claim) -> None:
        if self.claim.stored != before.stored or self.former is not None:
            awaits = self.server.side_files.resync_file_ms is not None
            self.former = provenance.former_of(self.former, before, self.claim, self._extent, awaits_rewrite=awaits)

    @property
    def _extent(self) -> Extent | None:
        return self.server.side_files.look(self.server.disk, self.server.disk.file).extent

    def conflict(self, master: Guard) -> Conflict | None:
        """Why the server must not connect to that master."""
        server, other = self.server, master.server
        if not server.data.all_keys or server.replid in (other.replid, other.replid2):
            return None
        return conflict(self.reported, master.reported)

    @property
    def _now_us(self) -> int:
        return 1000 * self.server.world.now_ms + FIRST.deployment + 1


def _running(server: FakeServer) -> Claim:
    return Claim(stored=FIRST, reported=FIRST, is_master=server.master is None)
