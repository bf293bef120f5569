"""Attacks at the ports, for `comparison.compare`. ``make lab ARGS=strangers`` prints the time of
a failover with and without each of them, ours beside stock."""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

from attrs import frozen

from tests.lab.harness.sentinels import HELLO_CHANNEL
from tests.lab.harness.waiting import Wrong
from tests.lab.hostile.comparison import Attack, Deployment, compare
from tests.tools.bench.harness import LOOPBACK, Conn, sides

PLACES: Final = 64
SECRET: Final = Path(__file__).with_name("peers.secret")


@contextmanager
def idle_connections(here: Deployment) -> Iterator[None]:
    """Take all places of each sentinel, and say nothing. Needs ``maxclients`` `PLACES`. An operator gets in."""
    conns = [Conn(port) for port in here.ports for _ in range(PLACES + 8)]
    try:
        yield
        for port in here.ports:
            with closing(Conn(port)) as conn:
                assert f"{here.target.port}" in conn.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", here.target.name)
    finally:
        for conn in conns:
            conn.close()


@contextmanager
def pause(here: Deployment) -> Iterator[None]:
    """Pause the clients of each sentinel for as long as it allows. An operator ends that."""
    for port in here.ports:
        with closing(Conn(port)) as conn:
            for length_ms in (1_000_000_000_000_000, 60_000):
                conn.ask("CLIENT", "PAUSE", length_ms)
    yield
    for port in here.ports:
        with closing(Conn(port)) as conn:
            assert conn.ask("CLIENT", "UNPAUSE") == "OK"


@contextmanager
def made_up_peers(here: Deployment) -> Iterator[None]:
    """Take the votes for the next master that dies, raise the epoch, and announce forty sentinels of it."""
    next_one = here.groups[-1]
    for port in here.ports:
        with closing(Conn(port)) as conn:
            for epoch in (1000 - len(here.groups), 2**63 - 1):
                conn.ask("SENTINEL", "IS-MASTER-DOWN-BY-ADDR", LOOPBACK, next_one.port, epoch, "e" * 40)
    with closing(Conn(here.target.port)) as conn:
        for number in range(40):
            hello = f"{LOOPBACK},{number + 1},{number:040x},7,{next_one.name},{LOOPBACK},{next_one.port},0"
            conn.ask("PUBLISH", HELLO_CHANNEL, hello)
    yield


@frozen
class Row:
    """An attack, and what the sentinels need for it in their files."""

    attack: Attack
    lines: tuple[str, ...] = ()
    extras: str = ""
    most_mib: int = 128
    """What the largest of our sentinels may take meanwhile."""


ROWS: Final = {
    "idle connections": Row(idle_connections, (f"maxclients {PLACES}",)),
    "pause": Row(pause),
    "made-up peers": Row(made_up_peers, extras=f'[peers]\nsecret_file = "{SECRET}"\nrequire = true\n'),
}
"""By the name that the tests and the command line show."""


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("names", nargs="*", help=f"only these of: {', '.join(ROWS)}")
    parser.add_argument("--without", nargs="*", default=[], help="leave out: ours, valkey, redis7")


def run(options: argparse.Namespace) -> int:
    """Print a table."""
    print("| attack | program | alone ms | attacked ms | ratio | MiB |\n|---|---|---|---|---|---|")
    for name in options.names or ROWS:
        row = ROWS[name]
        for side in sides((), options.without):
            try:
                found = compare(side, row.attack, rounds=1, lines=row.lines, extras=row.extras)
            except (OSError, TypeError, Wrong) as error:  # stock refuses the operator, or does not answer
                print(f"| {name} | {side.name} | | {error!r} | | |", flush=True)
                continue
            times = [" / ".join(f"{ms:.0f}" for ms in ones) for ones in (found.alone_ms, found.attacked_ms)]
            print(f"| {name} | {side.name} | {times[0]} | {times[1]} | {found.ratio:.2f} | {found.rss_mib:.0f} |")
    return 0
