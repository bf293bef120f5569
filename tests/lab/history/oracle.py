"""What a history shows. It uses only what clients were told and what servers contain, and nothing of the product."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations, pairwise

from attrs import frozen

from tests.lab.harness.writer import Write
from tests.lab.hosts.records import ServerLook

SILENCE_S = 1.0
"""A master that has a client on its own host, and acknowledges nothing for this long, was not writable meanwhile."""


def lost_writes(writes: Iterable[Write], masters: Sequence[ServerLook]) -> list[list[Write]]:
    """For each look at the master: the writes that were acknowledged before it, and that it is the first to lack."""
    lost: list[list[Write]] = [[] for _ in masters]
    for write in writes:
        for found, look in zip(lost, masters, strict=True):
            if write.at < look.asked_at and not look.has(write.number):
                found.append(write)
                break
    return lost


@frozen
class Term:
    """A time in which one server accepted writes under one replication ID."""

    server: str
    since: float
    """When its first write was acknowledged, so it began no later."""
    until: float
    """When its last write was sent, so it ended no sooner."""
    resumed: bool
    """Whether it had an earlier term under this ID, so it has been a master in between."""


@frozen
class SplitBrain:
    """Two servers accepted writes at the same time."""

    first: Term
    second: Term
    """The one that began later."""

    @property
    def servers(self) -> tuple[str, str]:
        return self.first.server, self.second.server

    @property
    def at(self) -> float:
        return self.second.since

    @property
    def seconds(self) -> float:
        """0 for a single write."""
        return max(0.0, min(self.first.until, self.second.until) - self.at)


def split_brains(writes: Iterable[Write]) -> list[SplitBrain]:
    """Each overlap of the terms of two servers, in the order of time."""
    terms = sorted(_terms(writes), key=lambda term: term.since)
    overlaps = (
        SplitBrain(first, second)
        for first, second in combinations(terms, 2)
        if first.server != second.server and second.since < first.until and first.since < second.until
    )
    return sorted(overlaps, key=lambda one: one.at)


def duration(splits: Iterable[SplitBrain]) -> float:
    """For how long any of them lasted; they are in the order of time. Three masters are three that overlap."""
    total = until = 0.0
    for split in splits:
        total += max(0.0, split.at + split.seconds - max(split.at, until))
        until = max(until, split.at + split.seconds)
    return total


def _terms(writes: Iterable[Write]) -> Iterator[Term]:
    runs: dict[tuple[str, str], list[list[Write]]] = defaultdict(list)
    for write in sorted(writes, key=lambda write: write.at):
        own = runs[write.server, write.replid]
        if not own or write.at - own[-1][-1].at > SILENCE_S:
            own.append([])
        own[-1].append(write)
    for (server, _), own in runs.items():
        for run in own:
            yield Term(server, run[0].at, max(write.sent_at for write in run), resumed=run is not own[0])


def longest_silence(writes: Iterable[Write], since: float, until: float) -> float:
    """The longest time in this period without any of these writes."""
    times = sorted(write.at for write in writes if since < write.at < until)
    return max(later - earlier for earlier, later in pairwise((since, *times, until)))


def discarded(looks: Iterable[ServerLook], master: ServerLook) -> set[int]:
    """The writes that any server had before the look at `master`, and that it lacks, acknowledged or not."""
    size, seen = len(master.written), 0
    for look in looks:
        if look.at < master.asked_at:
            seen |= int.from_bytes(look.written[:size].ljust(size, b"\0"))
    bits = f"{seen & ~int.from_bytes(master.written):0{8 * size}b}"
    return {number for number, bit in enumerate(bits) if bit == "1"}


def held_by_survivors(lost: Iterable[Write], looks: Sequence[ServerLook]) -> list[Write]:
    """Those of `lost` that a server process had which still runs at the last of `looks`."""
    by_server: dict[str, list[ServerLook]] = defaultdict(list)
    for look in looks:
        if look.run_id:
            by_server[look.server].append(look)
    alive = [look for own in by_server.values() for look in own if look.run_id == own[-1].run_id]

    def was_held(write: Write) -> bool:
        return any(look.has(write.number) or (look.server == write.server and look.at < write.at) for look in alive)

    return [write for write in lost if was_held(write)]
