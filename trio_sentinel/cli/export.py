"""``trio-sentinel export FILE``: the configuration with all that was learnt, as one file for the stock programs."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from trio_sentinel.adapters.system import NAME, VERSION
from trio_sentinel.daemon import command_line
from trio_sentinel.daemon.command_line import CommandLine, parse
from trio_sentinel.daemon.process import REFUSED
from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.terminal import print_error

USAGE: Final = f"Usage: {NAME} export FILE [--state-dir DIR] [--DIRECTIVE VALUE ...]"
HELP: Final = f"""\
{USAGE}

Writes one configuration to standard output: FILE, with the id, votes, epochs
and servers that are saved in the state directory. redis-sentinel and
valkey-sentinel can start with it: ACL rules for commands that they do not
support are omitted. Changes no file. Stop the sentinel first, so that no vote
is missing.
"""
OURS: Final = """
    drain explain forget history orders pause prove rescue resume return signed switchover
""".split()
"""Subcommands of SENTINEL that the stock programs do not have. They refuse a file with a rule about one."""
ONLY_VALKEY: Final = frozenset(
    """
    availability-zone extended-redis-compatibility log-format log-timestamp-format tls-auth-clients-user
    tls-auto-reload-interval unixsocketgroup
    """.split()
)
"""Directives that redis-sentinel 7 refuses, and valkey-sentinel 9 knows."""
_RULE: Final = re.compile(rb" ?[+-]sentinel\|(?:%b)(?=[ )\"]|$)" % "|".join(OURS).encode(), re.IGNORECASE)
_RULE_OF_VALKEY: Final = re.compile(
    rb"[+-](?:client\|setinfo|sentinel\|(?:(?:get|is)-)?primar[a-z-]+)(?=[ )\"]|$)", re.IGNORECASE
)
NO_STATE: Final = "If it uses a state directory, specify it with --state-dir"


def export(words: Sequence[str]) -> int:
    """Write it to standard output; changes no file."""
    from trio_sentinel.wire.conf import full_report

    if list(words) in (["-h"], ["--help"]):
        print(HELP, end="")
        return 0
    try:
        command = parse(words, str(Path.cwd()))
        if command.path is None:
            raise StartupError(USAGE)
        content = command_line.export(command)
    except ConfigError as error:
        sys.stderr.write(full_report(error, VERSION))
        return REFUSED
    except StartupError as error:
        print_error(str(error))
        return REFUSED
    if b"\nsentinel myid " not in b"\n" + content:
        print(f"note: {command.path} has no id yet: no sentinel has kept its state there. {NO_STATE}", file=sys.stderr)
    elif command_line.state_dir_of(command) is None and (kept := _kept_elsewhere(command)) is not None:
        print(f"note: the running sentinel keeps its state in {kept}, which is missing here", file=sys.stderr)
        print(f"Export it with --state-dir {Path(kept).parent}", file=sys.stderr)
    sys.stdout.buffer.write(for_stock(content, note=lambda text: print(f"note: {text}", file=sys.stderr)))
    return 0


def for_stock(content: bytes, note: Callable[[str], None]) -> bytes:
    """`content` without the rules of users that the stock programs refuse; each such user is told to `note`."""
    lines = content.split(b"\n")
    for number, line in enumerate(lines):
        name = b" ".join(line.split()[1:2]).decode("utf-8", "replace")
        if line.startswith(b"user ") and (dropped := _RULE.findall(line)):
            lines[number] = _RULE.sub(b"", line)
            rules = ", ".join(sorted({rule.decode().strip() for rule in dropped}))
            note(f"the user {name} loses these rules, because redis-sentinel lacks the commands: {rules}")
        elif line.startswith(b"aclfile ") and name.strip('"'):
            note(f"the ACL file {name} is not changed; redis-sentinel rejects rules in it for: {', '.join(OURS)}")
    users = b" ".join(line for line in lines if line.startswith(b"user "))
    if rules_of_valkey := sorted({rule.decode() for rule in _RULE_OF_VALKEY.findall(users)}):
        note(f"for redis-sentinel 7.0, remove these ACL rules, which it rejects: {', '.join(rules_of_valkey)}")
    first_words = [line.partition(b" ")[0].decode("ascii", "replace") for line in lines]
    if only_valkey := sorted(ONLY_VALKEY.intersection(first_words)):
        note(f"for redis-sentinel, remove these lines, which only valkey-sentinel supports: {', '.join(only_valkey)}")
    return b"\n".join(lines)


def _kept_elsewhere(command: CommandLine) -> str | None:
    """The file where the sentinel at the port of this configuration keeps its state; None if it is this one, or none
    runs."""
    import trio

    from trio_sentinel.adapters.state_dir import load_one_file
    from trio_sentinel.adapters.tls import make_contexts
    from trio_sentinel.cli.doctor.sentinels import own_address
    from trio_sentinel.client.access import Access
    from trio_sentinel.client.connection import NoAnswer, open_connection
    from trio_sentinel.wire.fields import info_fields

    async def ask() -> str:
        async with open_connection(own_address(directives), access) as connection:
            return str(await connection.ask("INFO", "server"))

    if command.path is None or command.stdin:
        return None
    directives = load_one_file(command.path, options=command.options, open_log=False)[0].directives
    try:
        contexts = make_contexts(directives)
        tls = None if contexts is None else contexts.client
        access = Access(user=None, password=directives.requirepass or None, tls=tls, timeout_s=1.0)
        told = trio.run(ask)
    except NoAnswer, StartupError:
        return None
    kept = info_fields(told).get("config_file", "")
    return kept if kept and Path(kept).resolve() != Path(command.path).resolve() else None
