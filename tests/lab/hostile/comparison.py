"""How long strangers delay a failover: masters die one after the other, in turn left alone and under an attack.

An attack is a context manager that gets the `Deployment`: three sentinels (`ports`), and masters with a replica each.
One master, `target`, is never killed: strangers may connect to it, write there and announce replicas. An attack that
needs much CPU starts a process of its own (`here.sandbox.run`).

`strangers.ROWS` has the attacks; each row is one test in `test_strangers.py`. What more must hold is a test of its own:

    def test_no_password_is_told() -> None:
        with deployment(OURS, masters=1) as here, attack(here) as heard:
            here.replace_next()
        assert ...
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Final, TypeAlias

from attrs import Factory, define, frozen

from tests.lab.harness.lab import Lab
from tests.lab.harness.processes import Child
from tests.tools.bench.harness import (
    LOOPBACK,
    Conn,
    Side,
    connect_when_up,
    pairs,
    rss_kib,
    sandbox,
    sides,
    wait_for,
)

MAX_RATIO: Final = 1.5
"""What an attack may do to the median time of a failover."""
SENTINELS: Final = 3
DOWN_AFTER_MS: Final = 1000
PATIENCE_S: Final = 60.0
OURS: Final = sides((), ("valkey", "redis7"))[0]


@frozen
class Group:
    """A master and its replica."""

    name: str
    master: Child
    port: int
    replica_port: int


@define
class Deployment:
    """Running servers and the sentinels that watch them."""

    side: Side
    sandbox: Lab
    ports: list[int]
    """Of the sentinels."""
    groups: list[Group]
    sentinels: list[Child] = Factory(list)

    @property
    def target(self) -> Group:
        """The master that strangers may reach. It stays alive."""
        return self.groups[0]

    def replace_next(self) -> float:
        """Kill the master of the last group; the milliseconds until its replica is master, less what a sentinel waited
        for a processor meanwhile."""
        group = self.groups.pop()
        assert self.groups, "only the target is left"
        waited = [child.waited_s() for child in self.sentinels]
        killed = time.monotonic()
        group.master.kill()
        replaced = wait_for(lambda: _is_master(group.replica_port), f"{group.name} is replaced", PATIENCE_S)
        waited = [child.waited_s() - before for child, before in zip(self.sentinels, waited, strict=True)]
        return (replaced - killed - max(waited)) * 1000

    def rss_mib(self) -> float:
        """Of the sentinel that takes most memory."""
        return max(rss_kib(child.pid) for child in self.sentinels) / 1024

    def check(self) -> None:
        """Every sentinel lives, and none met a bug."""
        for child in self.sentinels:
            assert child.alive, f"{child.name} ended with {child.exit_code}:\n{child.output()[-4000:]}"
            assert "Traceback" not in child.output(), child.output()[-4000:]


Attack: TypeAlias = Callable[[Deployment], AbstractContextManager[object]]


@frozen
class Comparison:
    """Milliseconds of failovers, and the memory of the largest sentinel."""

    alone_ms: list[float]
    attacked_ms: list[float]
    rss_mib: float

    @property
    def ratio(self) -> float:
        """Median under attack / median left alone."""
        return statistics.median(self.attacked_ms) / statistics.median(self.alone_ms)


@contextmanager
def deployment(
    side: Side, masters: int, lines: Sequence[str] = (), extras: str = "", sentinels: int = SENTINELS
) -> Iterator[Deployment]:
    """Start `masters` masters besides the target. `lines` go to each sentinel.conf, `extras` to sentinel.toml."""
    with sandbox() as here:
        groups = [_group(here, f"master{number}") for number in range(masters + 1)]
        for group in groups:
            conn = connect_when_up(group.port)
            wait_for(lambda conn=conn: "state=online" in conn.ask("INFO", "replication"), "a replica", PATIENCE_S)  # type: ignore[misc]
            conn.close()
        found = Deployment(side, here, [here.ports.claim() for _ in range(sentinels)], groups)
        watched = [line for group in groups for line in _lines(group, sentinels // 2 + 1)]
        for port in found.ports:
            found.sentinels.append(here.spawn_sentinel(side.argv, port, [*watched, *lines], extras))
        for port in found.ports:
            conn = connect_when_up(port)
            wait_for(lambda conn=conn: _acquainted(conn, sentinels), "the sentinels know each other", PATIENCE_S)  # type: ignore[misc]
            conn.close()
        yield found


def _group(here: Lab, name: str) -> Group:
    port, replica_port = here.ports.claim(), here.ports.claim()
    master = here.spawn_server(port)
    here.spawn_server(replica_port, port)
    return Group(name, master, port, replica_port)


def _lines(group: Group, quorum: int) -> tuple[str, ...]:
    return (
        f"sentinel monitor {group.name} {LOOPBACK} {group.port} {quorum}",
        f"sentinel down-after-milliseconds {group.name} {DOWN_AFTER_MS}",
    )


def _is_master(port: int) -> bool:
    conn = Conn(port)  # a new one each time: sentinels close all clients of a server that they promote
    try:
        return bool(conn.ask("ROLE")[0] == "master")
    finally:
        conn.close()


def _acquainted(conn: Conn, sentinels: int) -> bool:
    seen = [pairs(master) for master in conn.ask("SENTINEL", "MASTERS")]
    return all((one["num-slaves"], one["num-other-sentinels"]) == ("1", str(sentinels - 1)) for one in seen)


def compare(
    side: Side, attack: Attack, *, samples: int = 3, rounds: int = 2, lines: Sequence[str] = (), extras: str = ""
) -> Comparison:
    """Replace `samples` masters left alone and as many under `attack`, in turn.

    When the attack seems to delay failovers, all is measured once more, up to `rounds` times: the machine may have been
    busy with something else.
    """
    found = _compare_once(side, attack, samples, lines, extras)
    if found.ratio > MAX_RATIO and rounds > 1:
        return compare(side, attack, samples=samples, rounds=rounds - 1, lines=lines, extras=extras)
    return found


def _compare_once(side: Side, attack: Attack, samples: int, lines: Sequence[str], extras: str) -> Comparison:
    times: tuple[list[float], list[float]] = ([], [])
    sizes = []
    with deployment(side, 2 * samples, lines, extras) as here:
        for number in range(2 * samples):
            with attack(here) if number % 2 else nullcontext():
                times[number % 2].append(here.replace_next())
                sizes.append(here.rss_mib())
        here.check()
    return Comparison(*times, max(sizes))
