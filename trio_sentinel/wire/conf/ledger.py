"""The ledger of each master in sentinel.conf.

    # trio-sentinel replication ids: NAME HOST PORT ID...
    # trio-sentinel timeline: NAME HOST PORT HEAD ID:EPOCH[:PARENT:AT:BASE]...
    # trio-sentinel out of sync: NAME HOST PORT REPLICA-HOST REPLICA-PORT [ID OFFSET]
    # trio-sentinel superseded: NAME HOST PORT REPLICA-HOST REPLICA-PORT
    # trio-sentinel returning: NAME HOST PORT REPLICA-HOST REPLICA-PORT
    # trio-sentinel reader: NAME HOST PORT TOOL-HOST 0
    # trio-sentinel process: NAME HOST PORT SERVER-HOST SERVER-PORT RUN-ID caught-up|restarted
    # trio-sentinel memory only: NAME HOST PORT SERVER-HOST SERVER-PORT
    # trio-sentinel empty: NAME HOST PORT ID
    # trio-sentinel missed: NAME HOST PORT REPLICA-HOST REPLICA-PORT MILLISECONDS
    # trio-sentinel failed: NAME HOST PORT OLD-MASTER-HOST OLD-MASTER-PORT ID

1. They are comments, which redis-sentinel and valkey-sentinel keep and ignore. These read a line in pieces of 1024
   bytes, so it must be shorter (as in ``wire/overrides.py``): the oldest IDs are left out.
2. They hold for one address of the master. If an operator or another program has changed that since, they are ignored.
3. The first line is all that format 2 has. It says which entries there are, and the second one adds to them.
4. Earlier versions keep the last eight unchanged. So a replica is superseded, or has missed writes, only while it is
   also out of sync.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from trio_sentinel.model.records.ledger import Entry, Fork, Ledger, Point, Process
from trio_sentinel.model.records.loss import UNKNOWN_PREFIX
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address
from trio_sentinel.wire import lexer
from trio_sentinel.wire.resp import decode

IDS, TIMELINE, OUT_OF_SYNC = "replication ids", "timeline", "out of sync"
SUPERSEDED, RETURNING, READER, PROCESS, MEMORY_ONLY = "superseded", "returning", "reader", "process", "memory only"
EMPTY, MISSED, FAILED = "empty", "missed", "failed"
CAUGHT_UP, RESTARTED = "caught-up", "restarted"
_ID: Final = "[0-9a-f]{40}"
_NUMBER: Final = "-?[0-9]{1,20}"
_FORMS: Final = {
    IDS: re.compile(f"{_ID}( {_ID})*"),
    TIMELINE: re.compile(f"{_NUMBER}( {_ID}:{_NUMBER}(:{_ID}:{_NUMBER}:{_NUMBER})?)+"),
    OUT_OF_SYNC: re.compile(f"[^ ]+ [0-9]{{1,5}}( {_ID} {_NUMBER})?"),
    SUPERSEDED: re.compile("[^ ]+ [0-9]{1,5}"),
    RETURNING: re.compile("[^ ]+ [0-9]{1,5}"),
    MEMORY_ONLY: re.compile("[^ ]+ [0-9]{1,5}"),
    EMPTY: re.compile(_ID),
    MISSED: re.compile("[^ ]+ [0-9]{1,5} [0-9]{1,12}"),
    FAILED: re.compile(f"[^ ]+ [0-9]{{1,5}} ({_ID}|{UNKNOWN_PREFIX}{_NUMBER})"),
    READER: re.compile("[^ ]+ 0"),
    PROCESS: re.compile(f"[^ ]+ [0-9]{{1,5}} [^ ]+ ({CAUGHT_UP}|{RESTARTED})"),
}
_STARTS: Final = {kind: f"# trio-sentinel {kind}: ".encode() for kind in _FORMS}
COMMENTS: Final = tuple(_STARTS.values())
MOST: Final = 1000  # bytes


class Comment(NamedTuple):
    """One line."""

    kind: str
    master: str
    address: Address
    words: Sequence[str]

    @property
    def item(self) -> str:
        """What differs between lines of one kind about one master."""
        return "" if self.kind in (IDS, TIMELINE, EMPTY) else " ".join(self.words[:2])


def lines(master: MasterSnapshot) -> Iterator[tuple[str, str, bytes]]:
    """The kind, item and content of each line about one master. What does not fit or could not be read is left out."""
    ledger = master.ledger
    entries = [":".join(map(str, (entry.replid, entry.epoch, *(entry.fork or ())))) for entry in ledger.entries]
    wanted = [(IDS, [], [*master.histories]), (TIMELINE, [str(ledger.head)], entries)]
    for address, point in ledger.out_of_sync:
        has = point if point is not None and point.replid else ()
        wanted.append((OUT_OF_SYNC, [*map(str, (*address, *has))], []))
    lists = {
        SUPERSEDED: ledger.superseded,
        RETURNING: ledger.returning,
        READER: ledger.readers,
        MEMORY_ONLY: ledger.memory_only,
    }
    wanted += [(kind, [*map(str, address)], []) for kind, addresses in lists.items() for address in addresses]
    for address, run_id, has_caught_up in ledger.processes:
        wanted.append((PROCESS, [*map(str, address), run_id, CAUGHT_UP if has_caught_up else RESTARTED], []))
    wanted += [(MISSED, [*map(str, (*address, missed_ms))], []) for address, missed_ms in ledger.missed]
    wanted += [(FAILED, [*map(str, address), replid], []) for address, replid in ledger.failed]
    if ledger.is_empty and ledger.newest is not None:
        wanted.append((EMPTY, [ledger.newest], []))
    owner = b"%s %s %d" % (lexer.word(master.name), lexer.word(master.address.host), master.address.port)
    for kind, first, optional in wanted if master.histories else ():
        start = _STARTS[kind] + owner
        while optional and len(start) + sum(1 + len(word) for word in (*first, *optional)) > MOST:
            del optional[0]
        words = (*first, *optional)
        content = b" ".join((start, *map(lexer.word, words)))
        if len(content) <= MOST and _FORMS[kind].fullmatch(" ".join(words)):
            yield kind, Comment(kind, master.name, master.address, words).item, content


def read(text: bytes) -> Comment | None:
    """What a line says; None for any other line, and for a damaged one."""
    kind = next((kind for kind, start in _STARTS.items() if text.startswith(start)), None)
    if kind is None:
        return None
    try:
        name, host, port, *words = [decode(word) for word in lexer.split_line(text.removeprefix(_STARTS[kind]))]
        found = Comment(kind, name, Address(host, int(port)), words)
    except ValueError:
        return None
    return found if _FORMS[kind].fullmatch(" ".join(words)) and not any(" " in word for word in words) else None


def with_ledgers(masters: Iterable[MasterSnapshot], texts: Iterable[bytes]) -> tuple[MasterSnapshot, ...]:
    """The masters with what the lines of their file say."""
    about: dict[tuple[str, Address], list[Comment]] = {}
    for text in texts:
        if text.startswith(COMMENTS) and (one := read(text.strip())) is not None:
            about.setdefault((one.master, one.address), []).append(one)
    return tuple(_with_ledger(one, about.get((one.name, one.address), ())) for one in masters)


def _with_ledger(master: MasterSnapshot, comments: Sequence[Comment]) -> MasterSnapshot:
    last = {one.kind: one.words for one in comments}
    histories = tuple(last.get(IDS, ()))
    head, *words = last.get(TIMELINE, ["0"])
    entries = {entry.replid: entry for entry in map(_entry, words)}
    if not histories or [*entries][-1:] != [histories[-1]]:  # a version without the ledger has run on this file since
        return replace(master, histories=histories)
    out_of_sync = tuple([_replica(*one.words) for one in comments if one.kind == OUT_OF_SYNC])
    superseded, returning, readers, memory_only = (
        [_replica(*one.words)[0] for one in comments if one.kind == kind]
        for kind in (SUPERSEDED, RETURNING, READER, MEMORY_ONLY)
    )
    missed = {_replica(*one.words[:2])[0]: int(one.words[2]) for one in comments if one.kind == MISSED}
    ledger = Ledger(
        entries=tuple([entries.get(replid, Entry(replid, 0)) for replid in histories]),
        out_of_sync=out_of_sync,
        head=int(head),
        superseded=tuple([address for address, _ in out_of_sync if address in superseded]),
        returning=tuple([address for address, _ in out_of_sync if address in returning]),
        missed=tuple([(address, missed[address]) for address, _ in out_of_sync if address in missed]),
        failed=tuple([(_replica(*one.words[:2])[0], one.words[2]) for one in comments if one.kind == FAILED]),
        readers=tuple(sorted(readers)),
        memory_only=tuple(sorted(memory_only)),
        processes=tuple(sorted(_process(*one.words) for one in comments if one.kind == PROCESS)),
        is_empty=histories[-1] in last.get(EMPTY, ()),
    )
    return replace(master, histories=histories, ledger=ledger)


def _entry(word: str) -> Entry:
    replid, epoch, *fork = word.split(":")
    return Entry(replid, int(epoch), Fork(fork[0], int(fork[1]), int(fork[2])) if fork else None)


def _process(host: str, port: str, run_id: str, condition: str) -> Process:
    return Process(Address(host, int(port)), run_id, condition == CAUGHT_UP)


def _replica(host: str, port: str, replid: str = "", offset: str = "0") -> tuple[Address, Point | None]:
    return Address(host, int(port)), Point(replid, int(offset)) if replid else None
