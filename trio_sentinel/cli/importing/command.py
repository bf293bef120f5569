"""The options of ``trio-sentinel import``. Needs no Trio."""

from __future__ import annotations

import argparse
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from trio_sentinel.cli.client import access
from trio_sentinel.client.access import Access, Unusable, Where
from trio_sentinel.model.values import Address

PASSWORD_VARIABLE: Final = "TRIO_SENTINEL_SOURCE_PASSWORD"
SERVER_PORT: Final = 6379
EPILOG: Final = """\
Without --finish or --abort, the empty master becomes a replica of SOURCE, and
the command waits for the first copy. Ctrl-C leaves the copy running. The
master reads the TLS files too, so they need the same paths on its host.
Each step can be repeated. After an interruption, --check names the next one.

Exit status: 0 done; 1 done, with a warning; 3 refused or failed.
"""


def make_parser() -> access.Parser:
    """The options of ``import``."""
    about = "Copy the data of a running server into an empty deployment, and cut over."
    parser = access.make_parser("import", about, epilog=EPILOG)
    add = parser.add_argument
    add("name", metavar="NAME", help="the name of the new master, as in sentinel monitor")
    add("source", metavar="SOURCE", help="the old master, as HOST:PORT")
    add("where", nargs="*", metavar="HOST:PORT", help=f"a new sentinel ({access.DEFAULT_SENTINELS})")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--finish", action="store_true", help="stop writes on SOURCE, compare offsets, and make the master writable")
    add("--abort", action="store_true", help="stop copying, and restore the settings of the new servers")
    add("--replace", action="store_true", help="first delete all keys of the new deployment")
    add("--check", action="store_true", help="only show the state of the import, and compare the servers")
    add = parser.add_argument
    add("--discard-new-writes", action="store_true", help="with --abort or --replace: lose writes that SOURCE lacks")
    add("--ignore-modules", action="store_true", help="copy although the new servers lack modules of SOURCE")
    add("--writers-stopped", action="store_true", help="with --finish: only check that no client writes to SOURCE")
    add = parser.add_argument_group("the old master").add_argument
    add("--source-user", metavar="NAME", help="the user on SOURCE")
    add("--source-password-file", metavar="FILE", help=f"the password on SOURCE (or set {PASSWORD_VARIABLE})")
    add("--source-cacert", metavar="FILE", help="connect to SOURCE with TLS, and trust this CA")
    add("--source-cert", metavar="FILE", help="the client certificate for SOURCE")
    add("--source-key", metavar="FILE", help="the private key of that certificate")
    add = parser.add_argument_group("the new servers").add_argument
    add("--server-user", metavar="NAME", help="the user on the new servers")
    add("--server-password-file", metavar="FILE", help="their password (default: the login at the sentinels)")
    access.add_login(parser)
    parser.set_defaults(command="import", json=False)
    return parser


def import_(words: Sequence[str]) -> int:
    """Run the words after ``import``; the exit status."""
    parser = make_parser()
    given = parser.read(words)
    if given.writers_stopped and not given.finish:
        parser.error("--writers-stopped needs --finish")
    if given.discard_new_writes and not (given.abort or given.replace):
        parser.error("--discard-new-writes needs --abort or --replace")
    if bool(given.source_cert) != bool(given.source_key) or (given.source_cert and not given.source_cacert):
        parser.error("A client certificate needs --source-cert, --source-key and --source-cacert")
    if given.server_user and not given.server_password_file:
        parser.error("--server-user needs --server-password-file")
    return access.ask(_import, given)


async def _import(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.importing import dispatch
    from trio_sentinel.cli.importing.output import say
    from trio_sentinel.cli.importing.source import LIFT, Source, TlsFiles
    from trio_sentinel.cli.importing.target import find_target
    from trio_sentinel.client.connection import NoAnswer

    address = Address.read(given.source, SERVER_PORT)
    if address is None or not (address.host and address.port):
        raise Unusable(f"{given.source}: write the old master as HOST:PORT")
    paths = (given.source_cacert, given.source_cert, given.source_key)
    files = TlsFiles(*(_absolute(path) for path in paths))
    source = Source(address=address, login=_source_login(given), files=files)
    at_servers = login
    if given.server_password_file:
        at_servers = replace(login, user=given.server_user, password=access.read_password(given.server_password_file))
    try:
        target = await find_target(given.name, wheres, login, at_servers)
    except (NoAnswer, Unusable) as error:
        if not await source.read_fence():
            raise
        raise Unusable(
            f"{error}\n{address} is fenced by a cutover. Repeat the command when {given.name} can be reached.\n"
            f"Only if {given.name} is lost: shut it down, and roll back without the writes that it has accepted. {LIFT}"
        ) from None
    if given.check:
        await dispatch.check(target, source, ignores_modules=given.ignore_modules)
        return access.GOOD
    option = next((one for one in ("finish", "abort", "replace") if getattr(given, one)), "copy")
    request = dispatch.Request(option, given.writers_stopped, given.discard_new_writes, given.ignore_modules)
    warnings: list[str] = []
    try:
        await dispatch.run(target, source, request, warnings)
    finally:  # a repeated command skips the steps that are done, so it would not warn of them
        for warning in warnings:
            say(f"Warning: {warning}")
    return access.WARNING if warnings else access.GOOD


def _absolute(path: str | None) -> str:
    return str(Path(path).absolute()) if path else ""


def _source_login(given: argparse.Namespace) -> Access:
    """Nothing of the profile is used, so the new deployment's password never goes to the old one."""
    file = given.source_password_file
    password = (os.environ.get(PASSWORD_VARIABLE) or None) if file is None else access.read_password(file)
    if given.source_user and password is None:
        raise Unusable(f"The user {given.source_user} needs --source-password-file FILE, or {PASSWORD_VARIABLE}")
    files = argparse.Namespace(tls=False, cacert=given.source_cacert, cert=given.source_cert, key=given.source_key)
    return Access(user=given.source_user, password=password, tls=access.tls_of(files), timeout_s=given.timeout)
