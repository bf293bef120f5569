"""``python -m trio_sentinel.provision.install FOLDER``: the command line of ``install.sh``."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import trio

from trio_sentinel.adapters.signals import interruptible
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install.installer import install, stop
from trio_sentinel.terminal import print_error


async def until_signal(work: Callable[[], Awaitable[None]]) -> None:
    """Raises KeyboardInterrupt after a signal, but only where `work` waits: never among the writes of the files, or
    between the stop and the start of a service."""
    with interruptible():
        await work()


def main() -> int:
    """The exit status."""
    parser = argparse.ArgumentParser(
        "install.sh",
        description="Install this folder, or apply what has changed. Run it again to finish an interrupted run.",
        epilog="To undo a change, revert it in the inventory, run init, and install the new folder.",
    )
    parser.add_argument("folder", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--server", metavar="PATH", help="the server to use (default: valkey-server or redis-server)")
    parser.add_argument(
        "--timeout",
        metavar="S",
        type=float,
        default=600,
        help="how long to wait for a server to catch up (default: 600)",
    )
    parser.add_argument("--stop", action="store_true", help="stop and disable all services, and keep the data")
    parser.add_argument(
        "--force",
        action="store_true",
        help="replace a newer or foreign configuration, and restart even if that interrupts writes",
    )
    given = parser.parse_args()
    try:
        if given.stop:
            stop()
        else:
            work = partial(install, given.folder, server=given.server, timeout_s=given.timeout, force=given.force)
            trio.run(until_signal, work)
    except Refused as error:
        print_error(str(error))
        return 1
    except OSError as error:
        print_error(f"{error.filename}: {error.strerror}" if error.filename else str(error))
        return 1
    except KeyboardInterrupt:
        print_error("Interrupted. Run install.sh again to finish")
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
