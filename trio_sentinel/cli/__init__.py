"""The ``trio-sentinel`` command: dispatches on the first argument. Anything that is not a subcommand starts the daemon.

Subcommands are imported lazily, so ``--version`` and ``--help`` do not load Trio.
"""

from __future__ import annotations

import gc
import importlib
import os
import sys
from collections.abc import Sequence
from typing import Final

from trio_sentinel.adapters.system import EXTRAS, NAME, VERSION, hide_passwords
from trio_sentinel.cli.first_words import COMMANDS, hint_for, misplaced_password, operator_names, parser_of
from trio_sentinel.daemon.process import INTERRUPTED, REFUSED, run_sentinel

CLOSED_PIPE: Final = 141
"""The status of other programs, which SIGPIPE ends then."""
USAGE: Final = f"""\
{NAME} {VERSION} monitors Redis and Valkey masters and promotes a replica
when a master fails.

Usage: {NAME} FILE [--DIRECTIVE VALUE ...] [-]
       {NAME} COMMAND ...

Configurations:
  {NAME} init NAME ADDRESS ...
                                generate a production deployment for these hosts
  {NAME} check FILE      validate and summarize a configuration
  {NAME} doctor FILE     check it against the running servers
  {NAME} export FILE     merge the saved state into one file, for
                                redis-sentinel or valkey-sentinel
  {NAME} notify-test FILE
                                send a test notification

Query running sentinels (including redis-sentinel and valkey-sentinel):
  {NAME} status          show health and failover readiness
  {NAME} watch           show the status continuously
  {NAME} explain NAME    show what blocks a failover, and how to fix it
  {NAME} history         show past failovers and their causes
  {NAME} events          list events with timestamps
  {NAME} ping            check that a sentinel responds

Run a server:
  {NAME} serve NAME -- valkey-server FILE
                                start it in the role that the sentinels assign,
                                and switch over before it stops

Migrate:
  {NAME} import NAME HOST:PORT
                                copy a running server into an empty deployment,
                                and cut over without losing a write

After a data loss:
  {NAME} salvage PATH    list and export the writes that were salvaged

Maintenance:
{{operator_commands}}

Try it:
  {NAME} demo            start servers and sentinels on this machine,
                                and kill the master
  {NAME} simulate        simulate failures in random deployments or in
                                your own

  {NAME} completion bash | zsh
                                print a shell completion script

Each command has its own --help. {NAME} --version shows the version.

FILE is the sentinel.conf of redis-sentinel or valkey-sentinel. It must be
writable, because the sentinel saves its votes and discovered servers there,
unless you give it a state directory with --state-dir. A minimal file has a
single line:

  sentinel monitor mymaster 127.0.0.1 6379 2

This monitors the master at 127.0.0.1:6379 under the name "mymaster", and
discovers its replicas and the other sentinels. The master is marked as down
when 2 sentinels agree. Run three or more sentinels, on different hosts.

Options after FILE are read as extra lines of the file, and take precedence.
With "-" at the end, more lines are read from standard input.
  --extras FILE    read settings that are specific to trio-sentinel from FILE
                   (default: {EXTRAS} next to sentinel.conf, if it
                   exists), such as log_format = "json" or state_dir = "DIR"
  --state-dir DIR  save to DIR, and never change FILE; also read from
                   TRIO_SENTINEL_STATE_DIR

Examples:
  {NAME} /etc/sentinel.conf
  {NAME} /etc/sentinel.conf --port 26380 --loglevel verbose
  {NAME} ./sentinel.conf --sentinel monitor cache 10.0.0.5 6379 2
  {NAME} ./demo           run a sentinel with the file named demo
  {NAME} status 10.0.0.5:26379
"""


def usage() -> str:
    """The text of ``--help``."""
    import textwrap

    from trio_sentinel.wire.operator.commands import WITH_ACTION

    lines, indent = [], " " * 32
    for name, command in WITH_ACTION.items():
        start = " ".join([f"  {NAME}", name, *(one.type.metavar for one in command.arguments if not one.flag), ""])
        if len(start) > len(indent):
            lines.append(start.rstrip())
            start = indent
        summary = command.summary[0].lower() + command.summary[1:].removesuffix(".")
        lines += textwrap.wrap(summary, 80, initial_indent=start.ljust(len(indent)), subsequent_indent=indent)
    return USAGE.replace("{operator_commands}", "\n".join(lines))


def main(argv: Sequence[str] | None = None) -> int:
    """Run the words `argv` (by default those of the process) and return the exit status."""
    words = list(sys.argv[1:] if argv is None else argv)
    if argv is None:
        hide_passwords(words)
    try:
        try:
            return _run(words)
        finally:
            if sys.stdout is not None:
                sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        return _end_in_silence()
    except BaseExceptionGroup as group:
        if group.split(BrokenPipeError)[1] is not None:
            raise
        return _end_in_silence()


def _end_in_silence() -> int:
    """The reader of the output has seen enough, as in ``... | head``. Python would complain again when it ends."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
    return CLOSED_PIPE


def _run(words: list[str]) -> int:
    first = words[0] if words else ""
    if first in ("-v", "--version"):
        print(f"{NAME} v={VERSION} python={sys.version.split()[0]} bits={sys.maxsize.bit_length() + 1}")
        return 0
    if first in ("-h", "--help"):
        print(usage(), end="")
        return 0
    if first in COMMANDS or first in operator_names():
        if (problem := misplaced_password(words[1:])) and (parser := parser_of(first)) is not None:
            parser.error(problem)
    elif "://" in first and (problem := misplaced_password([first])):
        print(problem, file=sys.stderr)
        return REFUSED
    if first in COMMANDS:
        module, name = COMMANDS[first]
        command = getattr(importlib.import_module(module), name)
        gc.enable()
        return int(command(words[1:]))
    if first in operator_names():
        from trio_sentinel.cli.operator_commands import run

        gc.enable()
        return run(first, words[1:])
    if first and not os.path.lexists(first):
        if (hint := hint_for(first, alone=len(words) == 1)) is not None:
            print(hint, file=sys.stderr)
            return REFUSED
    return run_sentinel(words)
