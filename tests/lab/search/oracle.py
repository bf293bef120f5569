"""Judges a round by what clients and operators can see. It imports none of the product's rules."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby, pairwise
from typing import Any

from attrs import define, frozen
from msgspec import Struct

from tests.lab.harness.connection import Conn
from tests.lab.harness.waiting import check

BEGUN, ENDED, PLAIN = "begun", "ended", "plain"
READS = {
    "string": ("GET",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
    "vectorset": ("VRANGE", "-", "+"),
    "array": ("ARSCAN", 0, 10_000),
}
FIELD_EXPIRY = frozenset(("hexpire", "hexpireat", "hpexpire", "hpexpireat", "hgetex", "hsetex"))
UNFLUSHED_S = 2
"""``appendfsync everysec`` can lose the writes of this long."""
Dataset = dict[tuple[int, str], Any]
"""The value and the expiry time of each key, by database and name."""


@define
class Write:
    """One that was acknowledged."""

    number: int
    database: int
    key: str
    """The hash in which its last command has counted `number`."""
    server: str | None
    """None behind a load balancer."""
    sent_at_s: float
    replied_at_s: float
    is_confirmed: bool
    """By the relay, or by WAIT."""


class Finding(Struct, frozen=True):
    kind: str
    text: str


@frozen(kw_only=True)
class Evidence:
    """What was seen in one round, and after it."""

    data: Dataset
    writes: Sequence[Write] = ()
    earlier_writes: Sequence[Write] = ()
    """Those that every server had before the round."""
    stale_reads: Sequence[int] = ()
    reports: Sequence[Mapping[str, Any]] = ()
    """The loss reports that are new or have changed."""
    is_guaranteed: bool = True
    """Whether the durable guarantee applies, by the exceptions in docs/durability.md."""
    all_off_at_s: Sequence[float] = ()
    """When the last running host went off, also in a clean reboot."""


def read_dataset(conn: Conn) -> Dataset:
    """The files of ``init`` do not allow DEBUG DIGEST. Raises OSError or NotYet."""

    def ask(*words: object) -> Any:
        check(not isinstance(reply := conn.ask(*words), Exception), words)
        return reply

    data: Dataset = {}
    for database in (int(line[2:].partition(":")[0]) for line in ask("INFO", "keyspace").split()[2:]):
        ask("SELECT", database)
        cursor, keys = ask("SCAN", 0, "COUNT", 10**6)
        assert cursor == "0"
        for key in (one for one in keys if not one.startswith("__trio_sentinel__")):
            name, *words = READS.get(kind := ask("TYPE", key), ("TYPE",))
            data[database, key] = (_comparable(kind, ask(name, key, *words)), ask("PEXPIRETIME", key))
    return data


def _comparable(kind: str, value: Any) -> Any:
    if kind == "string" and value is not None:
        raw = value.encode(errors="surrogateescape")
        is_counter = raw.startswith(b"HYLL")  # each server caches the count in its header when it is read
        return hashlib.sha1(raw[16:] if is_counter else raw).hexdigest()
    if kind == "hash":
        return dict(zip(value[::2], value[1::2], strict=True))
    return sorted(value) if kind == "set" else value


def differing_keys(one: Dataset, other: Dataset) -> list[tuple[int, str]]:
    return sorted(key for key in one.keys() | other.keys() if one.get(key) != other.get(key))


def is_field_expiry_fault(keys: Sequence[tuple[int, str]], server: str, accepted: Mapping[str, int]) -> bool:
    """Whether the fault of Redis that docs/durability.md names explains why servers differ in `keys`. A lost field
    changes the results of later commands, such as RENAME, so it can spread to every hash of the workload."""
    has_expiry = server == "redis-8" and any(accepted.get(name) for name in FIELD_EXPIRY)
    return has_expiry and all(key.startswith("hash:") for _, key in keys)


def missing(writes: Sequence[Write], data: Dataset) -> list[Write]:
    return [one for one in writes if str(one.number) not in _counts(data, one.database, one.key)]


def judge(seen: Evidence) -> Iterator[Finding]:
    lost = missing(seen.writes, seen.data)
    confirmed = [one for one in lost if one.is_confirmed]
    if erased := missing(seen.earlier_writes, seen.data):
        yield Finding("erased", f"{_listed(erased)} are gone, although every server had them before the round")
    if confirmed and seen.is_guaranteed:
        yield Finding("lost", f"{_listed(confirmed)} were confirmed, and are lost")
    if seen.stale_reads and seen.is_guaranteed:
        yield _stale(seen.stale_reads)
    for denial in _denials([one for one in lost if not _is_of_the_last_second(one, seen)], seen).values():
        yield Finding("unreported", denial)
    for database in sorted({database for database, _ in seen.data}):
        begun, ended, plain = (_counts(seen.data, database, key) for key in (BEGUN, ENDED, PLAIN))
        if half := sorted(begun.keys() ^ ended.keys()):
            yield Finding("half-applied", f"only a part of the transactions {half[:5]} is in database {database}")
        if twice := sorted({number for one in (begun, ended, plain) for number, count in one.items() if count != "1"}):
            yield Finding("repeated", f"the writes {twice[:5]} were applied more than once")


def judge_survivors(survivors: Sequence[Dataset], lost: Sequence[Write]) -> Iterator[Finding]:
    """A rescue gives up what only the lost hosts had, and no confirmed write of a server that was running."""
    confirmed = [one for one in lost if one.is_confirmed]
    if had := [one for one in confirmed if not all(missing([one], data) for data in survivors)]:
        yield Finding("lost", f"{_listed(had)} were confirmed, and a running server had them before the rescue")


def has_doubts(seen: Evidence) -> bool:
    """Whether a report says that confirmed writes may be affected."""
    return any(one["verdict"] != "none" and one["confirmed"] != "kept" for one in seen.reports)


def excuses(seen: Evidence) -> Iterator[str]:
    """What `judge` would have found without its exceptions for stale reads and for the last second."""
    if seen.stale_reads and not seen.is_guaranteed:
        yield f"stale reads outside the guarantee: {_stale(seen.stale_reads).text}"
    lost = missing(seen.writes, seen.data)
    found = _denials([one for one in lost if not _is_of_the_last_second(one, seen)], seen)
    for server, denial in _denials(lost, seen).items():
        if server not in found:
            yield f"an at-risk report covers the last {UNFLUSHED_S} s before all hosts were off: {denial}"


def judge_copies(
    datasets: Sequence[Dataset], earlier_writes: Sequence[Write], writes: Sequence[Write], stale_reads: Sequence[int]
) -> Iterator[Finding]:
    """While the servers wait for an operator, each may have other data. `writes` are those under the guarantee."""
    if all(missing(earlier_writes, data) for data in datasets):
        yield Finding("erased", "no running server has the writes that all had before the round")
    lost = [one for one in writes if one.is_confirmed]
    for data in datasets:
        lost = missing(lost, data)
    if lost:
        yield Finding("lost", f"{_listed(lost)} were confirmed, and no running server has them")
    if stale_reads:
        yield _stale(stale_reads)


def _stale(reads: Sequence[int]) -> Finding:
    return Finding("stale-read", f"reads missed the confirmed writes {sorted({*reads})[:5]}")


def _is_of_the_last_second(write: Write, seen: Evidence) -> bool:
    """A report that the last second before a blackout may be missing is about all writes of that time. It names one
    master, but a switchover may have passed them from one to another."""
    is_admitted = any(one["confirmed"] == "at-risk" for one in seen.reports)
    return is_admitted and any(
        write.sent_at_s <= at_s <= write.replied_at_s + UNFLUSHED_S for at_s in seen.all_off_at_s
    )


def _denials(lost: Sequence[Write], seen: Evidence) -> dict[str | None, str]:
    """By server."""
    denials = {}
    for server in {one.server for one in lost}:
        reports = [one for one in seen.reports if server in (None, one["server"].rpartition(":")[0])]
        if denial := _denial([one for one in lost if one.server == server], reports):
            denials[server] = denial
    return denials


def _denial(lost: Sequence[Write], reports: Sequence[Mapping[str, Any]]) -> str | None:
    """How the reports about one server contradict what it has lost."""
    admissions = [one for one in reports if one["verdict"] != "none"]
    if not admissions:
        return f"{_listed(lost)} are lost, and no report about that server says that any may be"
    if (confirmed := [one for one in lost if one.is_confirmed]) and all(
        one["confirmed"] == "kept" for one in admissions
    ):
        return f"{_listed(confirmed)} are lost, and the reports say that none was confirmed"
    counts = [one["commands"] if one["exact"] else None for one in admissions]
    if None not in counts and sum(counts) < len(lost):
        return f"{_listed(lost)} are lost, and the reports say that exactly {sum(counts)} commands are"
    return None


def has_split_brain(writes: Sequence[Write], lost: Sequence[Write]) -> bool:
    """Whether a server accepted a write after another had taken over: its writes were being lost both before and after
    one of that other server."""
    for server, same in groupby(sorted(lost, key=lambda one: (one.server or "", one.number)), lambda one: one.server):
        others = [one for one in writes if server and one.server not in (server, None)]
        for before, after in pairwise(same):
            if any(before.replied_at_s < one.sent_at_s and one.replied_at_s < after.sent_at_s for one in others):
                return True
    return False


def _counts(data: Dataset, database: int, key: str) -> Mapping[str, str]:
    return data.get((database, key), ({},))[0]


def _listed(writes: Sequence[Write]) -> str:
    servers = ", ".join(sorted({one.server or "HAProxy" for one in writes}))
    return f"{len(writes)} writes (from {writes[0].number} to {writes[-1].number}, at {servers})"
