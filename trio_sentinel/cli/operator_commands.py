"""The command line of each operator command, derived from its declaration in ``wire/operator/commands.py``."""

from __future__ import annotations

import argparse
import pkgutil
import textwrap
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.errors import CommandRefused
from trio_sentinel.wire.operator.commands import WITH_ACTION
from trio_sentinel.wire.operator.declaration import Argument, EndOverride, Promote, SetOverride
from trio_sentinel.wire.operator.value_types import Flag, NameOrAll, ValueType

WIDTH: Final = 79
RUNNERS: Final[dict[object, str]] = {
    SetOverride: "client.overrides:set_override",
    EndOverride: "client.overrides:end_override",
    Promote: "switchover:promote",
    "drain": "drain:drain",
    "forget": "forget:forget",
    "pause": "pause:pause",
    "resume": "pause:resume",
    "return": "drain:return_",
}
"""The function that sends a command and shows the result: its own, or else that of its action. ``--help`` imports none
of them."""
EPILOG: Final = """\
Exit status: 0 done; 1 the sentinel is in a minority, or sentinels that ignore
the command could elect a leader; 3 refused, or no sentinel answered.
"""
EPILOGS: Final = {
    "switchover": f"""\
Exit status: 0 the target is the master (with --plan: it would be);
1 refused or aborted: the old master continues; 3 no sentinel was reachable,
or the reply was lost: {NAME} history shows the result.

Examples:
  {NAME} switchover mymaster
  {NAME} switchover mymaster --to 10.0.0.2:6379 --reason "new kernel"
""",
    "rescue": """\
Exit status: 0 there is a master (with --plan: there would be); 1 refused or
aborted; 3 no sentinel was reachable, or the reply was lost.
""",
    "drain": f"""\
Exit status: 0 the host may stop (with --plan: it would be able to); 1 a master
is still there, or the sentinel is in a minority; 3 refused, or no sentinel
answered. A warning that no failover is possible meanwhile does not change it.

In a preStop hook, or as ExecStop of a service:
  {NAME} drain 10.0.0.1 10.0.0.2:26379 10.0.0.3:26379 --timeout 20
""",
    "resume": """\
Exit status: 0 not paused; 1 a pause of all masters remains, or the sentinel is
in a minority; 3 refused, or no sentinel answered.
""",
    "return": """\
Exit status: 0 not drained; 1 the sentinel is in a minority; 3 refused, or no
sentinel answered.
""",
}


def make_parser(name: str) -> access.Parser:
    """The parser of one command. It stores each value under the name of its argument."""
    command = WITH_ACTION[name]
    about = textwrap.fill(command.description, WIDTH, break_on_hyphens=False)
    parser = access.make_parser(name, about, epilog=EPILOGS.get(name, EPILOG))
    for argument in command.arguments:
        _add(parser, argument)
    where = f"sentinels to try, in this order ({access.DEFAULT_SENTINELS})"
    parser.add_argument("where", nargs="*", default=(), metavar="HOST:PORT", help=where)
    access.add_output(parser)
    access.add_login(parser, timeout=all(one.flag != "--timeout" for one in command.arguments))
    parser.set_defaults(command=command)
    return parser


def _add(parser: access.Parser, one: Argument) -> None:
    add = partial(parser.add_argument, help=one.help)
    read = partial(_read, one.type)
    if isinstance(one.type, Flag):
        add(one.flag, dest=one.name, action="store_true")
    elif isinstance(one.type, NameOrAll):
        add(one.name, metavar=one.type.metavar, nargs="?")  # checked by `_name_or_all`
        parser.add_argument("--all", action="store_true", help="all masters")
    elif one.flag:
        default = one.default if one.cli_default is None else one.cli_default
        add(one.flag, dest=one.name, metavar=one.type.metavar, type=read, default=default, required=not one.token)
    else:
        add(one.name, metavar=one.type.metavar, type=read)


def _read(kind: ValueType, text: str) -> Any:
    try:
        return kind.check(kind.from_cli(text))
    except CommandRefused as refused:
        hint = "" if text else ". If it is a variable, check that it is set"
        raise argparse.ArgumentTypeError(refused.text + hint) from None


def read(name: str, words: Sequence[str]) -> argparse.Namespace:
    """The meaning of the words after the command. Exits if they are wrong."""
    parser = make_parser(name)
    given = parser.read(words)
    for one in WITH_ACTION[name].arguments:
        if isinstance(one.type, NameOrAll):
            given.name = _name_or_all(parser, given, one.type)
    return given


def _name_or_all(parser: access.Parser, given: argparse.Namespace, kind: NameOrAll) -> Any:
    """With ``--all``, the word in the place of the name is a sentinel."""
    if given.name is None and not given.all:
        parser.error(f"Specify a master ({parser.prog} mymaster), or --all")
    if given.all and given.name is not None and access.is_where(given.name):
        given.where = [given.name, *given.where]
        return None
    try:
        name = kind.check(given.name)
    except CommandRefused as refused:
        parser.error(refused.text)
    if given.all and name is not None:
        parser.error(f"Specify either {name} or --all, not both")
    return name


def run(name: str, words: Sequence[str]) -> int:
    """Run the words after the command; the exit status."""
    given = read(name, words)
    runner = RUNNERS.get(name) or RUNNERS[type(WITH_ACTION[name].action)]
    from trio_sentinel.cli.client.overrides import from_majority

    return access.ask(partial(from_majority, pkgutil.resolve_name(f"trio_sentinel.cli.{runner}")), given)
