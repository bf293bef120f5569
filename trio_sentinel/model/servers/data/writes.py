"""How much of a replication stream clients have written (docs/data.md).

The offset also counts hellos, PINGs, WAIT, Pub/Sub messages, and the deletions of expiry and eviction. INFO does not
tell them apart, but its counters give two bounds. The restart check uses them. A loss report claims no such thing.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from trio_sentinel.model.records.ledger import Fork
from trio_sentinel.model.records.loss import FileTail, Holding
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis

HELLO_BYTES: Final = 165
"""What a hello adds to the stream, without the master's name and the two hosts."""
SIGNED_HELLOS: Final = 3
"""With a shared secret, a hello is published twice, and once with signatures."""
DELETION_BYTES: Final = 128
"""What the expiry of a key adds, if its name has up to 100 bytes."""
WAIT_BYTES: Final = 37
"""What a WAIT adds, which asks the replicas for their offsets. There can be one for each write."""
SHORTEST_WRITE_BYTES: Final = 21
"""``INCR k``"""


class Writes(NamedTuple):
    """Bounds on the bytes that clients have written."""

    at_least: int
    at_most: int


def hello_bytes(s: Situation, master: Master, length_ms: Millis) -> int:
    """How far unsigned hellos can move the master's offset in this time."""
    count = master.voters * (max(0, length_ms) // s.state.timing.publish_period_ms + 1)
    return count * (HELLO_BYTES + len(master.name) + 2 * len(master.address.host))


def beyond(
    s: Situation,
    master: Master,
    holdings: Mapping[str, Holding],
    kept: Mapping[str, int],
    *,
    size: int,
    length_ms: Millis,
    removed_keys: int,
) -> Writes:
    """The writes among the `size` bytes that a server has beyond the ancestry `kept`. It got them within `length_ms`,
    and has expired or evicted at most `removed_keys` meanwhile."""
    forks, tails = s.lineage(master).forks, s.lineage(master).file_tails
    starts = {
        replid: kept.get(replid, forks[replid].base) if replid in forks else kept.get(replid) for replid in holdings
    }
    parts = [(at, holdings[replid]) for replid, at in starts.items() if at is not None and at < holdings[replid].offset]
    idle = sum(held.offset - max(at, held.no_writes_after) for at, held in parts if held.no_writes_after is not None)
    hellos = hello_bytes(s, master, length_ms) * (SIGNED_HELLOS if s.state.peer_rules.proves else 1)
    is_counted = any(held.writes_after is not None and held.writes_after >= at for at, held in parts)
    at_most = max(0, size - idle)
    files = [(forks[one], tails[one]) for one in kept if one in tails and one in forks]
    in_files = [held for fork, tail in files if (held := holdings.get(fork.parent)) and _fits(held, fork, tail)]
    if parts and all(held in in_files for _, held in parts):
        return Writes(0, at_most)
    return Writes(min(at_most, max(at_most - hellos - removed_keys * DELETION_BYTES, int(is_counted))), at_most)


def _fits(held: Holding, fork: Fork, tail: FileTail) -> bool:
    """Whether an append-only file is long enough for the writes of a holding. A file has only the writes, so the fork
    that is estimated from its length is too early. By how much is measured, or else limited by the number of writes."""
    if held.non_write_bytes is not None:
        return held.offset <= tail.offset + tail.size + held.non_write_bytes
    return held.offset <= fork.at + tail.size // SHORTEST_WRITE_BYTES * WAIT_BYTES
