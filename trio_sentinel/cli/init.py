"""``trio-sentinel init NAME ADDRESS ...``: the command line."""

from __future__ import annotations

import os
from collections.abc import Sequence
from datetime import UTC, datetime
from importlib.util import find_spec
from typing import Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.terminal import Screen, plain_width, print_error, printable, rich_console

ABOUT: Final = """\
Generate a production deployment: a folder for each host, with a sentinel, the
servers, HAProxy, TLS certificates, ACL users, systemd units and an installer.
It contacts no host. Running it again keeps all secrets."""
EPILOG: Final = f"""\
Examples:
  {NAME} init shop 10.0.0.1 10.0.0.2 10.0.0.3 --setup available
                                      write shop.toml and the folder shop/
  {NAME} init shop.toml --plan show what an edit of the inventory changes
  {NAME} init shop --rotate app
                                      give the applications a new password

Exit status: 0 on success; 1 if the input is refused, and nothing was written.
"""
NO_CRYPTOGRAPHY: Final = (
    "init needs the package cryptography to create certificates. In the source of trio-sentinel, run: "
    "pip install '.[init]'"
)


def make_parser() -> access.Parser:
    """The options of ``init``."""
    parser = access.make_parser("init", ABOUT, epilog=EPILOG)
    parser.refused = 1
    add = parser.add_argument
    add("deployment", metavar="NAME", help="the name of the master, or an inventory NAME.toml")
    add(
        "addresses",
        metavar="ADDRESS",
        nargs="*",
        default=[],
        help="all hosts, at least three; the first starts as master",
    )
    add(
        "--setup",
        choices=("available", "durable"),
        help="never refuse a write, or stop rather than lose a confirmed one (a new inventory's default: durable)",
    )
    add("--plan", action="store_true", help="show what would change, and write nothing")
    add("--renew", action="store_true", help="issue new certificates, even if they are not due yet")
    add(
        "--rotate",
        metavar="SECRET",
        action="append",
        default=[],
        help="replace a user's password, 'peers' or 'ca'; the old one stays valid",
    )
    add("--retire", action="store_true", help="finish a rotation: stop accepting the old secrets")
    return parser


def init(words: Sequence[str]) -> int:
    """Run the words after ``init``; the exit status."""
    given = make_parser().parse_intermixed_args(words)
    if find_spec("cryptography") is None:
        print_error(NO_CRYPTOGRAPHY)
        return 1
    from trio_sentinel.provision import summary, workspace
    from trio_sentinel.provision.deployment import Refused

    now, addresses = datetime.now(UTC), " ".join(given.addresses).replace(",", " ").split()
    screen = Screen(plain_width(), rich_console(plain="NO_COLOR" in os.environ))
    try:
        with workspace.locked(workspace.locate(given.deployment)[1]):
            plan = workspace.make_plan(
                given.deployment,
                addresses,
                now,
                rotate=given.rotate,
                retire=given.retire,
                renew=given.renew,
                setup=given.setup,
            )
            if not given.plan:
                workspace.apply(plan)
    except Refused as error:
        print_error("\n".join(map(printable, str(error).split("\n"))))
        return 1
    except KeyboardInterrupt:
        print_error("\nInterrupted. Run the command again to complete it")
        return 1
    except OSError as error:
        print_error(printable(f"{error.filename or given.deployment}: {error.strerror}"))
        return 1
    summary.show(screen, plan, now, dry_run=given.plan)
    return 0
