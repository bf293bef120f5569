"""``python -m trio_sentinel.provision.install FOLDER``: the command line of ``install.sh``."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

import trio

from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install.installer import install, stop
from trio_sentinel.terminal import print_error


def main() -> int:
    """The exit status."""
    parser = argparse.ArgumentParser("install.sh", description="Install this folder, or apply what has changed.")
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
            trio.run(lambda: install(given.folder, server=given.server, timeout_s=given.timeout, force=given.force))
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
