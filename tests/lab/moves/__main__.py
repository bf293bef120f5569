"""``python -m tests.lab.moves``: machines change their addresses, and a verdict. Status 1 if it is bad.

As root, and in network namespaces of its own: whatever happens, nothing remains of it.
"""

from __future__ import annotations

import argparse
import random
import shutil
import sys
from pathlib import Path

from tests.lab.harness.hosts import enter_own_namespaces, open_hosts
from tests.lab.harness.servers import Flavour
from tests.lab.moves.machines import Wrong
from tests.lab.moves.replacing import replace
from tests.lab.moves.swapping import swap

HOME = Path("/run/moves")


def main() -> int:
    """Run; 1 for a bad verdict, 2 if there is none."""
    options = _options()
    enter_own_namespaces("tests.lab.moves")
    HOME.mkdir()
    flavour = Flavour(options.servers)
    seed = random.SystemRandom().randrange(10_000) if options.seed is None else options.seed
    run = f"swap-{seed}" if options.what == "swap" else f"replace-{options.by}"
    print(f"{run}, {options.servers}", flush=True)
    try:
        with open_hosts([f"10.0.0.{number}" for number in range(1, 13 if options.what == "swap" else 8)]) as hosts:
            if options.what == "swap":
                swap(hosts, HOME, options.seconds, seed, flavour, not options.no_passwords, options.restarts)
            else:
                replace(hosts, HOME, flavour, options.by == "name", options.forget, options.pause)
    except Wrong as wrong:
        logs = Path("build/moves") / run
        shutil.copytree(HOME, logs, ignore=shutil.ignore_patterns("*.sock"), dirs_exist_ok=True)
        print(f"WRONG: {wrong}\nverdict: bad; the logs are in {logs}")
        return 1
    print("verdict: good")
    return 0


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.lab.moves", description=__doc__)
    parser.add_argument("what", choices=["swap", "replace"], help="machines swap addresses, or new ones replace them")
    parser.add_argument("--servers", default="valkey-9.1", choices=[one.value for one in Flavour])
    swapping = parser.add_argument_group("swap")
    swapping.add_argument("--seed", type=int, help="of the order of swaps (default: any)")
    swapping.add_argument("--seconds", type=float, default=600.0, help="how long (default %(default)s)")
    swapping.add_argument("--no-passwords", action="store_true", help="copies need no password")
    swapping.add_argument("--restarts", type=float, default=0.5, help="how often a sentinel is off meanwhile, 0 to 1")
    replacing = parser.add_argument_group("replace")
    replacing.add_argument("--by", default="address", choices=["address", "name"], help="how machines are known")
    replacing.add_argument("--forget", action="store_true", help="by order, and not after an hour or a week")
    replacing.add_argument("--pause", type=float, default=120.0, help="seconds between two machines, on their clock")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
