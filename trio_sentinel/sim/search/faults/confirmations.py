"""Faults that aim at durable mode: few servers have the confirmed writes, or a replaced master goes on working."""

from __future__ import annotations

from trio_sentinel.model import inputs as i
from trio_sentinel.model.records.override_kinds import Forget
from trio_sentinel.sim.fast.cluster import FakeServer
from trio_sentinel.sim.search.faults.context import Faults
from trio_sentinel.sim.search.faults.network import cut_pairs
from trio_sentinel.sim.search.faults.orders import FORGOTTEN_MS, order

LAG_MS, AWAY_MS = 1000, 3000
BRIEF_MS = (500, 2500)
IDLE_MS = (3000, 15_000, 180_000)


def lose_confirming_replica(faults: Faults) -> str:
    """Only some replicas receive the stream. One of them dies, an operator may have it forgotten, and then the master
    dies."""
    master, rng = faults.master(), faults.rng
    replicas = master.replicas()
    if len(replicas) < 2:
        return ""
    confirming, *others = rng.sample(replicas, len(replicas))
    pairs = {(master.address.host, one.address.host) for one in others[max(0, faults.options.durable - 1) :]}
    faults.cluster.cut.update(pairs)
    operator, length_ms = rng.choice((None, None, "forget", "reset")), rng.choice((5000, 20_000))
    faults.world.after(LAG_MS, _kill, faults, confirming, AWAY_MS + length_ms, rng.random() < 0.3)
    faults.world.after(LAG_MS + AWAY_MS - 1500, _forget, faults, confirming, operator)
    faults.world.after(LAG_MS + AWAY_MS + 1500, _kill, faults, master, length_ms, False)
    faults.world.after(LAG_MS + AWAY_MS + 4500, faults.cluster.cut.difference_update, pairs)
    return f"{confirming.address} confirms and dies, then {master.address}" + (f"; {operator}" if operator else "")


def _kill(faults: Faults, server: FakeServer, length_ms: int, empty: bool) -> None:
    if server.up and not faults.cluster.is_repaired:
        server.kill()
        faults.restart_later(server, 100 if empty else length_ms, empty=empty)


def _forget(faults: Faults, server: FakeServer, how: str | None) -> None:
    name = faults.cluster.master_names[server.address]
    for sentinel in () if faults.cluster.is_repaired else faults.cluster.each_up():
        if how == "reset":
            sentinel.ask(lambda n: i.ResetAsked(n, (name,)))
        elif how == "forget":
            order(sentinel, Forget(master=name, replica=server.address), FORGOTTEN_MS)
            return


def isolate_master_briefly(faults: Faults) -> str:
    """The partition heals about when the master is replaced: its fence is still open, and its own sentinel has not
    heard of the election."""
    host, length_ms = faults.master().address.host, faults.rng.randint(*BRIEF_MS)
    pairs = {pair for one in faults.hosts() if one != host for pair in ((one, host), (host, one))} - faults.cluster.cut
    faults.master().touched_at_ms = faults.world.now_ms
    faults.cluster.cut.update(pairs)
    faults.world.after(length_ms, faults.cluster.cut.difference_update, pairs)
    return f"{host} from all other hosts for {length_ms} ms"


def hide_master(faults: Faults) -> str:
    """Most or all sentinels cannot reach the master. Its replicas and clients can."""
    host, sentinels = faults.master().address.host, list(faults.cluster.sentinels)
    blind = faults.rng.sample(sentinels, faults.rng.randint(len(sentinels) // 2 + 1, len(sentinels)))
    pairs = {pair for one in blind for pair in ((one, host), (host, one))}
    return f"{host} from {', '.join(blind)} {cut_pairs(faults, pairs)}"


def rest_clients(faults: Faults) -> str:
    """No client reads or writes, so nothing but the sentinels changes the servers' files."""
    length_ms = faults.rng.choice(IDLE_MS)
    for writer in faults.cluster.writers.values():
        writer.idle_until_ms = faults.world.now_ms + length_ms
    return f"for {length_ms} ms"
