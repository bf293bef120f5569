"""``trio-sentinel notify-test FILE``: send one message to each receiver in ``[notify]``."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access
from trio_sentinel.daemon.command_line import CommandLine, load_extras
from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.terminal import print_error

if TYPE_CHECKING:
    from trio_sentinel.notify.delivery import Receiver
    from trio_sentinel.notify.messages import Message

ABOUT: Final = """\
Send a test notification to each receiver in [notify] of sentinel.toml. Does
not start a sentinel."""
EPILOG: Final = "Exit status: 0 all receivers accepted it; 1 a delivery failed, or there is no\nreceiver.\n"


def make_parser() -> access.Parser:
    """The options of ``notify-test``."""
    parser = access.make_parser("notify-test", ABOUT, epilog=EPILOG)
    parser.refused = 1
    parser.add_argument("file", metavar="FILE", help="the sentinel.toml, or the sentinel.conf next to it")
    return parser


def notify_test(words: Sequence[str]) -> int:
    """Run the words after ``notify-test``; the exit status."""
    path = str(Path(make_parser().parse_args(words).file).absolute())
    is_toml = path.endswith(".toml")
    command = CommandLine(path=None if is_toml else path, options=(), stdin=False, extras=path if is_toml else None)
    try:
        settings = load_extras(command).notify
    except (ConfigError, StartupError) as error:
        print_error(str(error))
        return 1
    import trio

    from trio_sentinel.notify.delivery import receivers_of
    from trio_sentinel.notify.messages import Notice, message_of

    receivers = () if settings is None else tuple(receivers_of(settings))
    if not receivers:
        print("No receiver: sentinel.toml has no [notify] with a webhook or urls", file=sys.stderr)
        return 1
    notice = Notice(
        level="info", title="trio-sentinel test notification", text="Failover notifications will be sent here."
    )
    message = message_of([notice], my_id="test", at=datetime.now(UTC))
    return trio.run(_send, receivers, message)


async def _send(receivers: Sequence[Receiver], message: Message) -> int:
    status = 0
    for receiver in receivers:
        _, problem = await receiver.send(message)
        print(f"{receiver.name}: {'sent' if problem is None else f'not sent: {problem}'}")
        status = status if problem is None else 1
    return status
