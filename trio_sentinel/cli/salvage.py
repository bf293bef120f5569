"""``trio-sentinel salvage [PATH]``: list salvaged data, show it, or write it for ``redis-cli --pipe``."""

from __future__ import annotations

import argparse
import shlex
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby, islice
from pathlib import Path
from typing import Final

import msgspec

from trio_sentinel.adapters.salvage_dir import RECORD, Salvaged, has_salvage_name
from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.cli.salvage_search import Search
from trio_sentinel.errors import ProtocolError
from trio_sentinel.terminal import counted, print_error, printable
from trio_sentinel.wire.replication_stream import Write, encoded, only_once, quoted, replay

ABOUT: Final = """\
List the writes that were salvaged before servers were overwritten, show them,
or write them for redis-cli --pipe. Reads files on this host, and sends nothing
to any server."""
BEFORE_A_REPLAY: Final = """\
A replay overwrites or deletes newer values of the same keys, and cannot be
undone: back up the master first. Without --once, an interrupted replay applies
only some writes, and a repeated one applies INCR or LPUSH twice."""
EPILOG: Final = f"""\
Examples:
  {NAME} salvage
  {NAME} salvage PATH --keys
  {NAME} salvage PATH --pipe --once | redis-cli -h MASTER --pipe

{BEFORE_A_REPLAY}

Exit status: 0 done; 1 not found, not readable, damaged, or refused.
"""
ELSEWHERE: Final = """\
Other hosts and containers have their own salvages. If a sentinel or a stopped
serve uses another directory, give its sentinel.conf or that directory as PATH."""
HAS_FLUSHES: Final = """\
This salvage has {names}. A replay would erase or replace whole databases or
all functions on the master, including everything that was written since.
See --commands, and add --flushes skip or keep"""
MODIFIED: Final = "its checksum is wrong, so writes may be missing or changed"
MAY_BE_EXPIRY: Final = """\
Expiry or eviction may have caused the deletions in this salvage, and a replay
would then delete live keys. See --keys, and add --deletions skip or keep"""
INCOMPLETE: Final = "Writes from before its beginning may be lost too, and were not salvaged"
MAY_OVERLAP: Final = """\
This salvage may begin before the first lost write: {overlap}.
See --commands, and add --overlap skip or keep. The first may omit lost writes,
and the second may apply writes twice"""
HOW_TO_LOAD: Final = """\
This is a whole dataset, not a list of writes. To read it, start a temporary
server of the same version on a copy, and compare its keys with the master's:

  cp -r {path} copy
  valkey-server --dir copy {options} --save '' --port 0 --unixsocket "$PWD/copy/sock" &
  valkey-cli -s copy/sock --scan"""


class _Unusable(Exception):
    """The text is for the operator."""


def make_parser() -> access.Parser:
    """The options of ``salvage``."""
    parser = access.make_parser("salvage", ABOUT, epilog=EPILOG)
    parser.refused = 1
    about = "one salvage, or a directory of them. Without it, or with a sentinel's configuration, list all on this host"
    parser.add_argument("path", metavar="PATH", nargs="?", help=about)
    what = parser.add_mutually_exclusive_group()
    what.add_argument("--keys", action="store_true", help="each key, with its database and its number of writes")
    what.add_argument("--commands", action="store_true", help="each command, quoted as redis-cli reads it")
    what.add_argument("--pipe", action="store_true", help="the commands in RESP, for redis-cli --pipe")
    what.add_argument("--json", action="store_true", help="the list as JSON; for a configuration, only its servers")
    about = "replay in one transaction, which leaves a key in database 0, and does nothing if that key exists"
    parser.add_argument("--once", action="store_true", help=about)
    parser.add_argument("--db", metavar="N", type=int, help="the database of the writes before the first SELECT")
    about = "keep or skip DEL, UNLINK and HDEL, which include expiry and eviction"
    parser.add_argument("--deletions", choices=("keep", "skip"), help=about)
    about = "keep or skip the first writes, which the master may have. Some of them may be lost too"
    parser.add_argument("--overlap", choices=("keep", "skip"), help=about)
    about = "keep or skip FLUSHALL, FLUSHDB, SWAPDB and FUNCTION FLUSH"
    parser.add_argument("--flushes", choices=("keep", "skip"), help=about)
    return parser


def salvage(words: Sequence[str]) -> int:
    """Run the words after ``salvage``; the exit status."""
    parser = make_parser()
    given = parser.parse_args(words)
    if given.db is not None and given.db < 0:
        parser.error("--db must be 0 or more")
    if given.once and not given.pipe:
        parser.error("--once needs --pipe")
    try:
        _run(None if given.path is None else Path(given.path).absolute(), given)
    except BrokenPipeError:
        raise
    except OSError as error:
        print_error(printable(f"{error.filename or given.path}: {error.strerror}"))
    except MemoryError:
        print_error(printable(f"{given.path} has a value that does not fit into the memory that this command may use"))
    except ProtocolError as error:
        print_error(printable(f"{given.path} is damaged: {error.text}"))
    except _Unusable as error:
        print_error("\n".join(map(printable, str(error).split("\n"))))
    else:
        return 0
    return 1


def _run(path: Path | None, given: argparse.Namespace) -> None:
    one = None if path is None else Salvaged.read(path)
    if given.keys or given.commands or given.pipe:
        if one is None:
            problem = "PATH is missing" if path is None else f"{path} has no valid {RECORD}"
            raise _Unusable(f"{problem}. Specify one salvage; without options, this command lists them")
        _export(one, given)
        return
    search = _search(path, only_own=given.json) if one is None else Search(found=[one])
    if given.json:
        print(msgspec.json.format(msgspec.json.encode([_document(each) for each in search.found])).decode(), flush=True)
    else:
        lines = [line for each in search.found for line in _described(each)]
        lines += _summary(search, path) if one is None else _how_to_use(one).split("\n")
        print(*map(printable, lines), sep="\n", flush=True)
    for warning in search.warnings:
        print_error(printable(warning))
    if search.problems:
        raise _Unusable("\n".join(dict.fromkeys(search.problems)))


def _search(path: Path | None, *, only_own: bool) -> Search:
    search, is_enabled = Search(), True
    if path is not None and path.is_dir():
        search.add_directory(path)
        if (path / RECORD).exists() or (has_salvage_name(path) and not search.found):
            raise _Unusable(f"{path} has no valid {RECORD}")
        return search
    if path is not None:
        path.stat()
        is_enabled = search.add_sentinel(path)
    own, of_sentinel = len(search.problems), [*search.found]
    search.add_host()
    if path is not None:  # the sentinel's user may list its salvages, and cannot read those of serve
        search.problems, search.warnings = search.problems[:own], search.problems[own:]
        if only_own:  # a script may replay or delete whatever is listed
            search.drop_other_deployments(path, but=of_sentinel)
    if not (is_enabled or search.found):
        search.problems.append('Salvage is not enabled: sentinel.toml has no [salvage] with dir = "..."')
    return search


def _summary(search: Search, path: Path | None) -> Iterator[str]:
    if search.problems or search.warnings:
        yield "The list may be incomplete. Looked in:"
    else:
        yield "Looked in:" if search.found else "Nothing was salvaged to:"
    yield from (f"  {directory}" for directory in search.directories)
    yield from [f"To list all on this host: {NAME} salvage"] if search.directories == [path] else ELSEWHERE.split("\n")
    if search.found:
        yield f"To see one: {NAME} salvage PATH [--keys | --commands]"


def _how_to_use(one: Salvaged) -> str:
    if not one.has_commands:
        return _how_to_load(one)
    return (
        f"To see it:    {NAME} salvage PATH [--keys | --commands]\n"
        f"To replay it: {NAME} salvage PATH --pipe --once | redis-cli -h MASTER --pipe\n"
        f"After a replay with --once, the master has the key {_replay_key(one)}\n\n{BEFORE_A_REPLAY}"
    )


def _replay_key(one: Salvaged) -> str:
    """The same for a copy of the salvage, and for the same stream at another sentinel."""
    record = one.record
    which = f"{record.replid}:{record.offset}" if record.replid else f"{record.server}:{record.at:%Y%m%dT%H%M%S.%f}"
    return f"__trio_sentinel__:replayed:{which}"


def _count(one: Salvaged) -> int | None:
    """None for a whole dataset or a damaged stream."""
    try:
        return one.count().writes if one.has_commands and not one.is_modified() else None
    except ProtocolError, FileNotFoundError:
        return None


def _document(one: Salvaged) -> dict[str, object]:
    path = printable(str(one.path))
    return {"path": path, **msgspec.structs.asdict(one.record), "bytes": one.size, "commands": _count(one)}


def _described(one: Salvaged) -> Iterator[str]:
    record, count = one.record, _count(one)
    kinds = {"stream": "a damaged stream", "snapshot": "a snapshot", "files": "data files", "tail": "a damaged tail"}
    what = kinds[record.kind] if count is None else counted(count, "command")
    yield f"{record.at.astimezone():%Y-%m-%d %H:%M:%S}  {record.master}  {record.server}  {what}, {one.size:,} bytes"
    yield f"  {one.path}"
    if record.kind == "tail" and count is not None:
        yield f"  Only the tail of the append-only file; {_overlap_text(_overlap(one), count)}."
    elif count is not None and _is_estimated(one):
        yield "  Its beginning is an estimate: the master may have all of it, or lack earlier writes too."
        if size := one.fragment_bytes():
            yield f"  It begins inside a command, so it is read from byte {size:,}."
    elif record.is_precaution:
        yield "  A precaution: the master may have all of it."
    if record.is_partial:
        yield f"  {INCOMPLETE}."
    yield ""


def _is_estimated(one: Salvaged) -> bool:
    return one.record.is_fork_estimated or one.fragment_bytes() > 0


def _overlap(one: Salvaged) -> int:
    """How many of its first writes the master may have. A transaction is not split."""
    if one.record.kind != "tail" and not _is_estimated(one):
        return 0
    left, count = one.record.overlap_bytes, 0
    for _, together in groupby(one.writes(), lambda write: write.transaction):
        sizes = [len(encoded(write.words)) for write in together]
        if left is not None and (left := left - sum(sizes)) < 0:
            break
        count += len(sizes)
    return count


def _overlap_text(overlap: int, count: int) -> str:
    if not overlap:
        return "the master has none of it"
    return "the master may have " + ("all of it" if overlap == count else f"its first {counted(overlap, 'command')}")


def _how_to_load(one: Salvaged) -> str:
    options = ["--dbfilename", "dump.rdb"]
    for path in one.path.iterdir():
        if path.is_dir() and (manifest := next(path.glob("*.manifest"), None)) is not None:
            options = ["--appendonly", "yes", "--appenddirname", path.name, "--appendfilename", manifest.stem]
            break
        if path.name != RECORD and path.is_file():
            is_log = path.suffix == ".aof"
            options = ["--appendonly", "yes", "--appendfilename", path.name] if is_log else ["--dbfilename", path.name]
    return HOW_TO_LOAD.format(path=shlex.quote(str(one.path)), options=shlex.join(options))


def _export(one: Salvaged, given: argparse.Namespace) -> None:
    if not one.has_commands:
        raise _Unusable(_how_to_load(one))
    if given.pipe and sys.stdout.isatty():
        raise _Unusable("--pipe writes binary data: redirect it, or use --commands")
    if one.is_modified():
        if given.pipe:
            raise ProtocolError(MODIFIED)
        print(f"This salvage is damaged: {MODIFIED}", file=sys.stderr)
    database, databases = given.db, one.record.databases
    is_placed = len(databases) == 1 if one.record.kind == "tail" else len(databases) <= 1 and not one.record.is_partial
    if database is None and is_placed:
        database = (*databases, 0)[0]
    unplaced = sum(write.database is None for write in _chosen(one, given))  # and damage
    if given.keys:
        _print_keys(_chosen(one, given), database)
        return
    if unplaced and database is None:
        had = f" The server had keys in {', '.join(map(str, databases))}:" if databases else ""
        text = f"The stream's initial database is unknown ({counted(unplaced, 'write')})"
        raise _Unusable(f"{text}.{had} {'see' if had else 'See'} --keys, and choose one with --db N")
    if choices := "\n".join(_missing_choices(one, given)):
        if given.pipe:
            raise _Unusable(choices)
        print(choices, file=sys.stderr)  # redis-cli can replay this output too
    if one.record.is_partial:
        print(INCOMPLETE, file=sys.stderr)
    commands = replay(_chosen(one, given), database or 0)
    if not any(_chosen(one, given)):  # an empty replay must not prevent one with other options
        print("No write is left to replay. To include skipped ones, use keep instead of skip", file=sys.stderr)
    elif given.once:
        commands = only_once(commands, _replay_key(one).encode())
    for command in commands:
        if given.pipe:
            sys.stdout.buffer.write(encoded(command))
        else:
            print(*map(quoted, command))


def _missing_choices(one: Salvaged, given: argparse.Namespace) -> Iterator[str]:
    if given.overlap is None and (overlap := _overlap(one)):
        yield MAY_OVERLAP.format(overlap=_overlap_text(overlap, one.count().writes))
    if given.deletions is None and _may_replay_expiry(one):
        yield MAY_BE_EXPIRY
    flushes = (write.words[0].upper().decode() for write in _chosen(one, given) if write.is_flush)
    if given.flushes is None and (names := sorted(set(flushes))):
        yield HAS_FLUSHES.format(names=", ".join(names))


def _may_replay_expiry(one: Salvaged) -> bool:
    """If the record of a stream does not say whether keys have expired, nothing but deletions suggests it."""
    total, removed_keys = one.count(), one.record.removed_keys
    if removed_keys is None:
        return total.deletions > 0 and (total.deletions == total.writes or one.record.kind == "tail")
    return total.deletions > 0 and removed_keys > 0


def _chosen(one: Salvaged, given: argparse.Namespace) -> Iterator[Write]:
    writes = islice(one.writes(), _overlap(one) if given.overlap == "skip" else 0, None)
    kept = (write for write in writes if not (given.flushes == "skip" and write.is_flush))
    return (write for write in kept if not (given.deletions == "skip" and write.is_deletion))


def _print_keys(writes: Iterator[Write], first_database: int | None) -> None:
    counts = Counter[tuple[int | None, str]]()
    for write in writes:
        names = [*map(quoted, write.keys)] or [f"({quoted(write.words[0].upper())} without a key)"]
        counts.update((first_database if write.database is None else write.database, name) for name in names)
    print(f"{'DB':>3}  {'WRITES':>7}  KEY")
    for (database, name), count in counts.items():
        print(f"{'?' if database is None else database:>3}  {count:>7}  {name}")
