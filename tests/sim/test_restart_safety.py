"""A restart loses all observations, but must not make a sentinel choose less safely (docs/architecture.md).

Each history runs twice in the deterministic simulator. In the second run, all sentinels restart just before the last
faults. So the servers have the same data and give the same replies in both runs.
"""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from trio_sentinel.errors import CommandRefused
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.deployment import ServerUnreachable
from trio_sentinel.sim.fast.data import Write
from trio_sentinel.sim.fast.persistence import Persistence

HOUR_MS = 3_600_000
FAULTS = ("disconnect", "heal", "crash", "power failure", "restart", "restart empty", "save", "write")
SYNC_DELAY_MS = 5000
"""The default ``repl-diskless-sync-delay``. Without it, chance decides if a replica copies a restarted master."""
SETTLE_S = 45
"""Longer than sentinels wait for a server that may have more data."""


class History(NamedTuple):
    """A fault names its server by number; 0 is the first master."""

    durable: int
    persistence: Persistence
    earlier: list[tuple[str, int, float]]
    """Faults, each followed by so many seconds with writes."""
    last: list[tuple[str, int]]


faults, numbers = st.sampled_from(FAULTS), st.integers(0, 2)


def histories(durable: int) -> st.SearchStrategy[History]:
    return st.builds(
        History,
        st.just(durable),
        st.sampled_from([Persistence.RDB, Persistence.AOF]),
        st.lists(st.tuples(faults, numbers, st.sampled_from([0.5, 3, 15])), min_size=1, max_size=4),
        st.lists(st.tuples(faults, numbers), min_size=1, max_size=3),
    )


def inject(made: Deployment, fault: str, number: int) -> None:
    address = made.servers[number]
    server = made.cluster.servers[address]
    if fault == "disconnect":  # from the other servers only
        for other in made.servers:
            made.cluster.cut.update({(address.host, other.host), (other.host, address.host)})
    elif fault == "heal":
        made.heal()
    elif fault == "save":
        if server.up:
            server.save()
    elif fault == "write":  # of one new key, by a client that asks no sentinel
        usual, server.key_range = server.key_range, (server.data.keys + 1,) * 2
        with suppress(ServerUnreachable, CommandRefused):
            made.write(address)
        server.key_range = usual
    else:
        if server.up:
            made.kill(address, power=fault == "power failure")
        if fault.startswith("restart"):
            made.restart(address, empty=fault == "restart empty")


def write_for(made: Deployment, seconds: float) -> list[Write]:
    """In durable mode, only the writes that a replica has confirmed."""
    writes = []
    for _ in range(round(2 * seconds)):
        write = None
        with suppress(ServerUnreachable, CommandRefused):
            write = made.write(made.master_address())
        made.advance(0.5)
        copies = 0 if write is None else sum(one.has(write) for one in made.cluster.servers.values())
        if copies > len(made.cluster.extras.durable):
            writes.append(write)
    return writes


def lost_writes(history: History, *, restarts: bool) -> set[Write]:
    """What the master lacks in the end. Without a master, what no server has any more."""
    made = Deployment(durable=history.durable)
    servers = made.cluster.servers
    for server in servers.values():
        server.disk.mode, server.disk.period_ms = history.persistence, HOUR_MS
        server.sync_delay_ms = SYNC_DELAY_MS
        server.save()
    writes = write_for(made, 1)
    for fault, number, seconds in history.earlier:
        inject(made, fault, number)
        writes += write_for(made, seconds)
    if restarts:
        for name in made.sentinels:
            made.kill(name)
            made.restart(name)
    for fault, number in history.last:
        inject(made, fault, number)
    made.advance(SETTLE_S)
    master = servers[made.master_address()]
    holders = [master] if master.up and master.master is None else servers.values()
    return {write for write in writes if not any(one.has(write) for one in holders)}


def assert_no_less_safe(history: History) -> None:
    assert lost_writes(history, restarts=True) <= lost_writes(history, restarts=False)


@pytest.mark.long
@pytest.mark.parametrize("writes", [0, 1])
@pytest.mark.parametrize("persistence", [Persistence.RDB, Persistence.AOF])
def test_a_master_that_restarts_empty_together_with_the_sentinels_is_replaced(
    persistence: Persistence, writes: int
) -> None:
    last = [("restart empty", 0), *[("write", 0)] * writes]
    assert lost_writes(History(0, persistence, [("heal", 0, 3)], last), restarts=True) == set()


@pytest.mark.long
def test_restarted_sentinels_do_not_wait_for_a_dead_replica_while_the_other_copies_an_empty_master() -> None:
    last = [("heal", 0), ("crash", 1), ("restart empty", 0)]
    assert_no_less_safe(History(0, Persistence.RDB, [("disconnect", 2, 15)], last))


@pytest.mark.long
@pytest.mark.parametrize("durable", [0, 1], ids=["default", "durable"])
@settings(max_examples=50)
@given(data=st.data())
def test_restarted_sentinels_lose_no_write_that_running_ones_keep(durable: int, data: st.DataObject) -> None:
    assert_no_less_safe(data.draw(histories(durable)))
