"""SENTINEL SWITCHOVER at bad moments: it must lose no write, and leave neither a paused master nor two."""

from __future__ import annotations

import itertools
from contextlib import suppress

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.events import Event
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Origin
from trio_sentinel.sim.fast.cluster import SimSentinel
from trio_sentinel.sim.search.faults.context import Faults, NobodyUp, when
from trio_sentinel.sim.search.faults.network import cut_pairs
from trio_sentinel.sim.search.faults.servers import thaw

LATE_COMMANDS = (
    fx.HandOver,
    fx.HandOver,
    fx.Promote,
    fx.Repoint,
    fx.PauseWriters,
    fx.UnpauseWriters,
    fx.KillClients,
    fx.SetFence,
    fx.WriteMarker,
)
LATE_MS = (500, 20_000)
SWITCHOVER_EVENTS = 40
"""Three sentinels have at most about this many events in a switchover."""


def switchover(faults: Faults, worst: str | None = None) -> str:
    """SENTINEL SWITCHOVER to any server of the master, and often a disaster at the worst moment of it."""
    name = faults.master_name()
    sentinel = faults.one_of_ours()
    master = None if sentinel is None else sentinel.master(name)
    if sentinel is None or master is None:
        return ""
    to = faults.rng.choice([None, master.address, *master.replicas, *master.replicas])
    timeout_ms = faults.rng.choice((2000, 5000, 10_000, 10_000))
    worst = faults.rng.choice(("", "", "leader", "master", "replica", "cut", "freeze")) if worst is None else worst

    def tell(answer: fx.Answer | fx.AnswerOpinion) -> None:
        assert isinstance(answer, fx.Answer)
        came = "moved" if answer.moved is not None else (answer.error or "").partition(" ")[0]
        faults.cluster.coverage[f"switchover: {came}"] += 1

    def paused() -> Master | None:
        known = sentinel.master(name) if sentinel.up else None
        running = None if known is None else known.failover
        return known if running is not None and running.order is not None and running.pauses_writers else None

    sentinel.ask(lambda n: i.SwitchoverAsked(n, name, to, timeout_ms, Origin()), tell)
    if worst:
        delay_ms = faults.rng.choice((0, 1, 3, 8, 20))

        def strike(known: Master) -> None:
            faults.world.after(delay_ms, _strike, faults, sentinel, known, worst)

        when(faults.cluster, paused, strike)
    return f"{name} to {to} at {sentinel.name}" + (f", then a fault during the write pause: {worst}" if worst else "")


def partition_at_a_step(faults: Faults) -> str:
    """A switchover, and a partition at one of the next events of any sentinel. It cuts one host off from one other or
    from all, in one direction or in both."""
    cluster, rng = faults.cluster, faults.rng
    step, delay_ms, seen = rng.randrange(SWITCHOVER_EVENTS), rng.choice((0, 0, 1, 3)), itertools.count()
    host = faults.server().address.host
    others = [one for one in faults.hosts() if one != host]
    outgoing = {(host, one) for one in rng.sample(others, rng.choice((1, len(others))))}
    incoming = {(there, here) for here, there in outgoing}
    pairs = rng.choice((outgoing, incoming, outgoing | incoming, outgoing | incoming))

    def cut(event: str) -> None:
        if not cluster.is_repaired:
            cluster.coverage[f"a partition at {event}"] += 1
            links = ", ".join(f"{here} to {there}" for here, there in sorted(pairs))
            cluster.note(f"partition at {event}: {links} {cut_pairs(faults, pairs)}")

    def hear(_: SimSentinel, event: Event) -> None:
        if next(seen) == step:
            faults.world.after(delay_ms, cut, type(event).__name__)

    cluster.subscribers.append(hear)
    return switchover(faults, worst="")


def delay_command(faults: Faults) -> str:
    """Durable mode: one command is retransmitted for a long time, while the master changes once or twice."""
    if not faults.options.durable:
        return ""
    kind, late_ms = faults.rng.choice(LATE_COMMANDS), faults.rng.randint(*LATE_MS)
    faults.cluster.network.late[kind] = late_ms
    for after_ms in (0, faults.rng.randint(0, late_ms))[: faults.rng.randint(1, 2)]:
        faults.world.after(after_ms, _change_master, faults, kind is fx.Promote and not after_ms)
    return f"the next {kind.__name__} takes {late_ms} ms"


def _change_master(faults: Faults, by_election: bool) -> None:
    if faults.cluster.is_repaired:
        return
    with suppress(NobodyUp):
        if not by_election:
            switchover(faults, worst="")
        elif (master := faults.master()).up:
            master.kill()
            faults.restart_later(master, faults.length_ms())


def _strike(faults: Faults, leader: SimSentinel, master: Master, worst: str) -> None:
    """Something breaks while a master is handed over."""
    cluster, running = faults.cluster, master.failover
    if cluster.is_repaired or running is None:
        return
    server = cluster.servers.get(master.address)
    candidate = None if running.promoted is None else cluster.servers.get(running.promoted)
    if worst == "leader" and leader.up:
        leader.crash()
        cluster.restart_later(leader)
    elif worst == "cut":
        here, there = leader.address.host, master.address.host
        cut_pairs(faults, {(here, there), (there, here)})
    elif worst in ("master", "replica") and (one := server if worst == "master" else candidate) is not None and one.up:
        one.kill()
        faults.restart_later(one, faults.length_ms())
    elif worst == "freeze" and server is not None and server.runs:
        server.frozen, server.touched_at_ms = True, faults.world.now_ms
        faults.world.after(faults.length_ms(), thaw, faults, server)
