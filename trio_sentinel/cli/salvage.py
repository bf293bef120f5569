"""``trio-sentinel salvage PATH``: list salvaged data, show it, or write it for ``redis-cli --pipe``."""

from __future__ import annotations

import argparse
import shlex
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from trio_sentinel.adapters.extras_file import load_extras
from trio_sentinel.adapters.salvage_dir import RECORD, Salvaged, salvages_in
from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.errors import ConfigError, ProtocolError, StartupError
from trio_sentinel.terminal import counted, print_error, printable
from trio_sentinel.wire.replication_stream import Write, encoded, quoted, replay, writes_in

ABOUT: Final = """\
List the writes that were salvaged before servers were overwritten, show them,
or write them for redis-cli --pipe. Reads files on this host, and sends nothing
to any server."""
EPILOG: Final = f"""\
Examples:
  {NAME} salvage /etc/sentinel.conf
  {NAME} salvage /var/lib/salvage/NAME --keys
  {NAME} salvage /var/lib/salvage/NAME --pipe | redis-cli --pipe

A replay overwrites newer values of the same keys. If the server has expired or
evicted keys, choose with --deletions whether to repeat any deletion.

Exit status: 0 done; 1 not found, damaged, or refused.
"""
MAY_BE_EXPIRY: Final = """\
Expiry or eviction may have caused the deletions in this salvage, and a replay
would then delete live keys. See --keys, and add --deletions skip or keep"""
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
    about = "one salvage; or the salvage directory, sentinel.conf or sentinel.toml to list all"
    parser.add_argument("path", metavar="PATH", help=about)
    what = parser.add_mutually_exclusive_group()
    what.add_argument("--keys", action="store_true", help="each key, with its database and its number of writes")
    what.add_argument("--commands", action="store_true", help="each command, quoted as redis-cli reads it")
    what.add_argument("--pipe", action="store_true", help="the commands in RESP, for redis-cli --pipe")
    what.add_argument("--json", action="store_true", help="the list as JSON")
    parser.add_argument("--db", metavar="N", type=int, help="the database of the writes before the first SELECT")
    about = "keep or skip DEL, UNLINK and HDEL, which include expiry and eviction"
    parser.add_argument("--deletions", choices=("keep", "skip"), help=about)
    return parser


def salvage(words: Sequence[str]) -> int:
    """Run the words after ``salvage``; the exit status."""
    parser = make_parser()
    given = parser.parse_args(words)
    if given.db is not None and given.db < 0:
        parser.error("--db must be 0 or more")
    try:
        _run(Path(given.path).absolute(), given)
    except BrokenPipeError:
        raise
    except OSError as error:
        print_error(printable(f"{error.filename or given.path}: {error.strerror}"))
    except ProtocolError as error:
        print_error(printable(f"{given.path} is damaged: {error.text}"))
    except (_Unusable, ConfigError, StartupError) as error:
        print_error("\n".join(map(printable, str(error).split("\n"))))
    else:
        return 0
    return 1


def _run(path: Path, given: argparse.Namespace) -> None:
    one = Salvaged.read(path)
    if given.keys or given.commands or given.pipe:
        if one is None:
            raise _Unusable(
                f"{path} has no valid {RECORD}. Specify one salvage; without options, this command lists them"
            )
        _export(one, given)
        return
    found = _all(path) if one is None else [one]
    if given.json:
        print(msgspec.json.format(msgspec.json.encode([_document(each) for each in found])).decode())
        return
    lines = [line for each in found for line in _described(each)] or ["Nothing was salvaged."]
    if one is not None and one.record.kind != "stream":
        lines += _how_to_load(one).split("\n")
    elif found:
        lines.append(f"To see one: {NAME} salvage PATH [--keys | --commands | --pipe]")
    print(*map(printable, lines), sep="\n")


def _all(path: Path) -> list[Salvaged]:
    if path.is_dir():
        return salvages_in(path)
    path.stat()
    settings = (load_extras(None, str(path)) if path.suffix == ".toml" else load_extras(str(path))).salvage
    if settings is None:
        raise _Unusable('Salvage is not enabled: sentinel.toml has no [salvage] with dir = "..."')
    return salvages_in(Path(settings.dir)) if Path(settings.dir).exists() else []


def _count(one: Salvaged) -> int | None:
    """None for a whole dataset or a damaged stream."""
    try:
        return one.count().writes if one.record.kind == "stream" else None
    except (ProtocolError, FileNotFoundError):
        return None


def _document(one: Salvaged) -> dict[str, object]:
    path = printable(str(one.path))
    return {"path": path, **msgspec.structs.asdict(one.record), "bytes": one.size, "commands": _count(one)}


def _described(one: Salvaged) -> Iterator[str]:
    record, count = one.record, _count(one)
    kinds = {"stream": "a damaged stream", "snapshot": "a snapshot", "files": "data files"}
    what = kinds[record.kind] if count is None else counted(count, "command")
    yield f"{record.at.astimezone():%Y-%m-%d %H:%M:%S}  {record.master}  {record.server}  {what}, {one.size:,} bytes"
    yield f"  {one.path}"
    yield ""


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
    if one.record.kind != "stream":
        raise _Unusable(_how_to_load(one))
    if given.pipe and sys.stdout.isatty():
        raise _Unusable("--pipe writes binary data: redirect it, or use --commands")
    database = given.db
    if database is None and len(one.record.databases) < 2:
        database = (*one.record.databases, 0)[0]
    with one.stream() as stream:
        unplaced = sum(write.database is None for write in _chosen(stream, given))  # and damage
        if given.keys:
            _print_keys(_chosen(stream, given), database)
            return
        if unplaced and database is None:
            had = ", ".join(map(str, one.record.databases))
            text = f"The stream's initial database is unknown ({counted(unplaced, 'write')})"
            raise _Unusable(f"{text}. The server had keys in {had}: see --keys, and choose one with --db N")
        if given.pipe and given.deletions is None and _may_replay_expiry(one):
            raise _Unusable(MAY_BE_EXPIRY)
        for command in replay(_chosen(stream, given), database or 0):
            if given.pipe:
                sys.stdout.buffer.write(encoded(command))
            else:
                print(*map(quoted, command))


def _may_replay_expiry(one: Salvaged) -> bool:
    """If the record does not say whether keys have expired, nothing but deletions suggests it."""
    total, removed_keys = one.count(), one.record.removed_keys
    return total.deletions > 0 and (total.deletions == total.writes if removed_keys is None else removed_keys > 0)


def _chosen(stream: BinaryIO, given: argparse.Namespace) -> Iterator[Write]:
    return (write for write in writes_in(stream) if not (given.deletions == "skip" and write.is_deletion))


def _print_keys(writes: Iterator[Write], first_database: int | None) -> None:
    counts = Counter[tuple[int | None, str]]()
    for write in writes:
        names = [*map(quoted, write.keys)] or [f"({quoted(write.words[0].upper())} without a key)"]
        counts.update((first_database if write.database is None else write.database, name) for name in names)
    print(f"{'DB':>3}  {'WRITES':>7}  KEY")
    for (database, name), count in counts.items():
        print(f"{'?' if database is None else database:>3}  {count:>7}  {name}")
