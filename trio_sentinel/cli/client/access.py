"""The options and exit statuses that all commands share. Needs no Trio."""

from __future__ import annotations

import argparse
import codecs
import os
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import nullcontext
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, NoReturn, TypeAlias

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client.selection import Selection, select
from trio_sentinel.client import profile
from trio_sentinel.client.access import PASSWORD_VARIABLES, TIMEOUT_S, Access, Unusable, Where, parse_where
from trio_sentinel.files import read_small
from trio_sentinel.terminal import plain_lines, print_error

if TYPE_CHECKING:
    import ssl  # slow to import

    from trio_sentinel.cli.client.groups import Target

USUAL: Final = parse_where("")
"""The sentinel on this machine."""
DEFAULT_SENTINELS: Final = f"default: from the profile, or {USUAL}"
USER_VARIABLE: Final = "TRIO_SENTINEL_USER"
MAX_PASSWORD: Final = 64 * 1024
NEVER_EMPTY: Final = ("name", "master")
"""Arguments that name a master. An empty one must not mean all, or a default."""

GOOD, WARNING, CRITICAL, UNKNOWN = range(4)
"""Exit statuses, as monitoring systems know them from their plugins."""


def is_where(word: str) -> bool:
    """Whether a word of the command line is an address, and not the name of a master."""
    return ":" in word or "/" in word


Command: TypeAlias = Callable[[argparse.Namespace, Sequence[Where], Access], Awaitable[int]]
GroupsCommand: TypeAlias = Callable[[argparse.Namespace, Sequence["Target"]], Awaitable[int]]


class Parser(argparse.ArgumentParser):
    """A wrong command line ends with the status that monitoring systems read as unknown."""

    refused = UNKNOWN

    def read(self, words: Sequence[str]) -> argparse.Namespace:
        """The meaning of `words`; names and addresses may come between options."""
        given = self.parse_intermixed_args(words)
        for field in NEVER_EMPTY:
            if getattr(given, field, None) == "":
                self.error("The master name is empty. If it is a variable, check that it is set")
        name = getattr(given, "name", None)
        if name is not None and is_where(name) and not (any(map(is_where, given.where)) or getattr(given, "all", None)):
            self.error(f"The master name must come first: {self.prog} mymaster {name}")
        return given

    def error(self, message: str) -> NoReturn:
        self.exit(self.refused, f"{plain_lines(message)}\nTry: {self.prog} --help\n")


def make_parser(command: str, about: str, *, epilog: str = "") -> Parser:
    """A parser for ``trio-sentinel COMMAND``."""
    kind = argparse.RawDescriptionHelpFormatter
    return Parser(prog=f"{NAME} {command}", description=about, epilog=epilog, formatter_class=kind, allow_abbrev=False)


def add_output(parser: argparse.ArgumentParser) -> None:
    """The options that say how it is shown."""
    parser.add_argument("--json", action="store_true", help="machine-readable output")
    parser.add_argument("--plain", action="store_true", help="disable colours")


def add_login(parser: argparse.ArgumentParser, *, timeout: bool = True) -> None:
    """The options that say how to connect and log in; `timeout`: also how long to wait for an answer."""
    add = parser.add_argument_group("login").add_argument
    add("--user", metavar="NAME", help=f"authenticate as this user (or set {USER_VARIABLE})")
    add(
        "--password-file",
        metavar="FILE",
        help=f"read the password from its first line (or set {PASSWORD_VARIABLES[0]})",
    )
    add_connection(parser, timeout=timeout)


def add_connection(parser: argparse.ArgumentParser, *, timeout: bool = True) -> None:
    """The options that say how to connect."""
    add_profile(parser)
    add = parser.add_argument_group("connection").add_argument
    add("--tls", action="store_true", help="connect with TLS")
    add("--cacert", metavar="FILE", help="trust certificates from this CA, without hostname verification")
    add("--cert", metavar="FILE", help="the client certificate")
    add("--key", metavar="FILE", help="the private key of the certificate")
    if timeout:
        add("--timeout", metavar="S", type=seconds, default=TIMEOUT_S, help="timeout for each reply (default: 3)")
    else:
        parser.set_defaults(timeout=TIMEOUT_S)


def add_profile(parser: argparse.ArgumentParser) -> None:
    """The options that choose the profile, and a group in it."""
    add = parser.add_argument_group("profile").add_argument
    add("--profile", metavar="FILE", help=f"the client profile, or '{profile.NONE}' (or set {profile.VARIABLE})")
    add("--group", metavar="NAME", help="only this group of the profile")


def seconds(text: str) -> float:
    """An option with a time."""
    length = float(text)
    if not 0.01 <= length <= 3600:
        raise argparse.ArgumentTypeError("must be between 0.01 and 3600")
    return length


def access_of(
    given: argparse.Namespace, environ: Mapping[str, str] = os.environ, group: profile.Group | None = None
) -> Access:
    """The login from the options, or else from the environment, or else from the profile. Raises Unusable."""
    from trio_sentinel.adapters.expiry import read_expiry

    user = given.user or environ.get(USER_VARIABLE) or None
    own_variable, of_redis_cli = (environ.get(name) or None for name in PASSWORD_VARIABLES)
    password = own_variable if given.password_file is None else read_password(given.password_file)
    if group is not None and user in (None, group.user or "default"):
        user = user or group.user
        password = password or group.password or (group.password_file and read_password(group.password_file))
    password = password or of_redis_cli  # often meant for a server, so the profile comes first
    if user is not None and password is None:
        raise Unusable(f"The user {user} needs a password: --password-file FILE, or set {PASSWORD_VARIABLES[0]}")
    files = tls_options(given, group)
    tls, certificates = tls_of(files), read_expiry([files.cert], files.cacert)
    return Access(user=user, password=password, tls=tls, certificates=certificates, timeout_s=given.timeout)


def tls_options(given: argparse.Namespace, group: profile.Group | None) -> argparse.Namespace:
    """The TLS options, completed from the profile."""
    if group is None:
        return given
    cert, key = (given.cert, given.key) if given.cert else (group.cert, given.key or group.key)
    return argparse.Namespace(tls=given.tls or group.tls, cacert=given.cacert or group.cacert, cert=cert, key=key)


def read_password(path: str) -> str:
    """The first line of a file. Raises Unusable."""
    try:
        line = read_small(path).partition(b"\n")[0][:MAX_PASSWORD].rstrip(b"\r").removeprefix(codecs.BOM_UTF8)
    except OSError as error:
        raise Unusable(f"The password file {path} cannot be read: {error.strerror}") from None
    if not line:
        raise Unusable(f"The first line of the password file {path} is empty")
    return line.decode("utf-8", "surrogateescape")


def tls_of(given: argparse.Namespace) -> ssl.SSLContext | None:
    """What the options say about TLS; None without it. Raises Unusable."""
    if not (given.tls or given.cacert or given.cert or given.key):
        return None
    for path in (given.cacert, given.cert, given.key):
        if path is not None and not Path(path).is_file():
            raise Unusable(f"No such file: {path}")
    from trio_sentinel.follow.tls import client_context

    try:
        # Sentinels announce IP addresses, which few certificates list. So a private CA is enough.
        context = client_context(cafile=given.cacert, check_hostname=given.cacert is None)
    except OSError as error:
        raise Unusable(f"The CA file {given.cacert} cannot be used: {error}") from None
    try:
        if given.cert is not None:
            context.load_cert_chain(given.cert, given.key, password=lambda: "")
    except (OSError, ValueError) as error:
        raise Unusable(f"The certificate {given.cert} cannot be used with its key: {error}") from None
    return context


def targets_of(given: argparse.Namespace, wheres: Sequence[Where], selection: Selection) -> list[Target]:
    """One target for each selected group, or one without a profile. `wheres` are the sentinels that were typed."""
    from trio_sentinel.cli.client.groups import Target

    return [
        Target(
            name=group.name,
            wheres=wheres or group.addresses,
            login=cache(partial(access_of, given, group=group)),
            masters=group.masters,
        )
        for group in selection.groups
    ] or [Target(wheres=wheres or [USUAL], login=cache(partial(access_of, given)))]


def ask(command: Command, given: argparse.Namespace) -> int:
    """Run it for the sentinels that were typed, or for each group of the profile that it concerns; the exit status."""

    async def in_groups(given: argparse.Namespace, targets: Sequence[Target]) -> int:
        from trio_sentinel.cli.client.groups import in_each

        if len(targets) > 1:
            return await in_each(command, given, targets)
        return await command(given, targets[0].wheres, targets[0].login())

    return ask_groups(in_groups, given)


def ask_groups(command: GroupsCommand, given: argparse.Namespace, *, endless: bool = False) -> int:
    """Run it once, with all groups that it concerns; the exit status. People end an `endless` one with Ctrl-C."""
    from trio_sentinel.adapters.signals import interruptible
    from trio_sentinel.cli.client.groups import group_of
    from trio_sentinel.cli.client.run import refuse, run
    from trio_sentinel.cli.screens.page import safe
    from trio_sentinel.client.connection import NoAnswer

    async def narrowed(targets: Sequence[Target]) -> int:
        if master := getattr(given, "name", None) or getattr(given, "master", None):
            targets = [await group_of(master, targets, certain=is_operation)]
        with interruptible() if is_operation else nullcontext():
            return await command(given, targets)

    is_operation = hasattr(given, "command")
    selection = Selection()
    try:
        wheres = [parse_where(place) for place in given.where]
        selection = select(given, wheres)
        given.uses_profile = bool(selection.groups)
        return run(partial(narrowed, targets_of(given, wheres, selection)), endless=endless)
    except Unusable as error:
        print_error(plain_lines(str(error)))
    except NoAnswer as error:
        refuse(error, as_json=given.json)
        if selection.note:
            print_error(safe(selection.note))
    except BrokenPipeError:  # the reader of the output has seen enough
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    return UNKNOWN
