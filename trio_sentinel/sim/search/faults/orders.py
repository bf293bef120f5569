"""Overrides that operators set at a bad moment (``model/records/override_kinds.py``)."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.records.override_kinds import Drain, Forget, Pause, What
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis, Origin
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.search.faults.context import Faults, when

LENGTHS_MS = (1000, 5000, 20_000, 60_000)
FORGOTTEN_MS = 86_400_000
OPERATOR = Origin(name="operator")
WAIT_MS = 7000
"""How long a machine that is to stop waits for its permission."""


def pause(faults: Faults) -> str:
    """SENTINEL PAUSE, and often RESUME at another sentinel before its end."""
    sentinel = faults.one_of_ours()
    if sentinel is None:
        return ""
    what = Pause(master=faults.master_name() if faults.rng.random() < 0.7 else None)
    length_ms = faults.rng.choice(LENGTHS_MS)
    order(sentinel, what, length_ms)
    text = f"{what} for {length_ms} ms at {sentinel.name}"
    other = faults.one_of_ours()
    if other is None or faults.rng.random() < 0.5:
        return text
    ends_ms = 1 + faults.rng.randrange(length_ms)
    faults.world.after(ends_ms, take_back, other, what)
    return f"{text}, ended at {other.name} after {ends_ms} ms"


def forget(faults: Faults) -> str:
    """SENTINEL FORGET ... EVERYWHERE, of an instance that seems to be down."""
    sentinel, name = faults.one_of_ours(), faults.master_name()
    master = None if sentinel is None else sentinel.master(name)
    if sentinel is None or master is None:
        return ""
    down: list[What] = [Forget(master=name, replica=one.address) for one in master.replicas.values() if one.s_down]
    down += [Forget(master=name, sentinel=one.run_id) for one in master.peers.values() if one.s_down]
    if not down:
        return ""
    what = faults.rng.choice(down)
    order(sentinel, what, FORGOTTEN_MS)
    return f"{what} at {sentinel.name}"


def drain(faults: Faults) -> str:
    """SENTINEL DRAIN of a machine, usually of a master. Then it is restarted, or does not stop after all."""
    sentinel, server = faults.one_of_ours(), faults.server()
    if sentinel is None:
        return ""
    what = Drain(host=server.address.host)
    order(sentinel, what, FORGOTTEN_MS)
    stops_ms = faults.length_ms()
    if faults.rng.random() < 0.3:
        faults.world.after(stops_ms, take_back, sentinel, what)
        return f"{what} at {sentinel.name}, ended after {stops_ms} ms"
    faults.world.after(stops_ms, _reboot, faults, server, server.life, faults.rng.choice((100, 5000)))
    return f"{what} at {sentinel.name}; the server stops after {stops_ms} ms"


def stop(faults: Faults) -> str:
    """One machine is stopped, or two concurrently as when a node of Kubernetes is emptied. Each asks a sentinel whether
    it may, and stops at that very moment."""
    chosen = [faults.server() for _ in range(faults.rng.choice((1, 2)))]
    told = []
    for server in dict.fromkeys(chosen):
        sentinel = faults.one_of_ours()
        if sentinel is None:
            return ""
        off_ms = faults.rng.choice((100, 5000))
        after_ms = faults.rng.choice((0, 5, 50))
        stopped = partial(_reboot, faults, server, server.life, off_ms)
        faults.world.after(after_ms, ask_to_stop, sentinel, server, stopped)
        told.append(f"{server.address} by {sentinel.name} after {after_ms} ms, for {off_ms} ms")
    return " and ".join(told)


def ask_to_stop(sentinel: SimSentinel, server: FakeServer, then: Callable[[], None]) -> None:
    """SENTINEL DRAIN with a time. After the answer the machine stops, whatever it is."""
    if not sentinel.up:
        return

    def answered(answer: fx.Answer | fx.AnswerOpinion) -> None:
        assert isinstance(answer, fx.Answer)
        role = "master" if _is_named(sentinel.cluster, server) else "replica"
        sentinel.cluster.coverage[f"a {role} {'may' if answer.error is None else 'may not'} stop"] += 1
        sentinel.world.after(0, then)

    sentinel.ask(_request(sentinel, Drain(host=server.address.host), FORGOTTEN_MS, WAIT_MS), answered)


def _is_named(cluster: Cluster, server: FakeServer) -> bool:
    """Whether the newest configuration of a running sentinel names this server as the master."""
    known = [master for one, master in cluster.watching(cluster.master_names[server.address]).items() if one.up]
    return bool(known) and max(known, key=lambda master: master.config_epoch).current_address == server.address


def _reboot(faults: Faults, server: FakeServer, life: int, off_ms: int) -> None:
    if server.up and server.life == life and not faults.cluster.is_repaired:
        server.kill()
        faults.restart_later(server, off_ms)


def interfere(faults: Faults) -> str:
    """An override about a failover that runs: its master is paused, its replica drained, or its old master
    forgotten."""
    sentinel, kind, length_ms = faults.one_of_ours(), faults.rng.choice((Pause, Drain, Forget)), faults.length_ms()
    if sentinel is None:
        return ""

    def give(master: Master) -> None:
        assert master.failover is not None and master.failover.promoted is not None
        what: What = Drain(host=master.failover.promoted.host)
        if kind is not Drain:
            what = Pause(master=master.name) if kind is Pause else Forget(master=master.name, replica=master.address)
        if sentinel.up:
            order(sentinel, what, max(1000, length_ms))
            faults.cluster.coverage[f"in a failover: {kind.__name__.lower()}"] += 1

    when(faults.cluster, lambda: _moving(faults), give)
    return f"{kind.__name__.lower()} at {sentinel.name} in the next failover"


def _moving(faults: Faults) -> Master | None:
    """A master that a leader is about to replace."""
    masters = (master for one in faults.cluster.each_up() for master in one.engine.state.masters.values())
    return next((one for one in masters if one.failover is not None and one.failover.promoted is not None), None)


def rescue(faults: Faults) -> str:
    """SENTINEL RESCUE, after all replicas got a priority of 0 or before."""
    sentinel, name = faults.one_of_ours(), faults.master_name()
    if sentinel is None:
        return ""
    text = f"{name} at {sentinel.name}"
    if faults.rng.random() < 0.6:
        for server in faults.cluster.servers.values():
            server.priority = 0
        text += ", with no eligible replica"
        faults.undo_later(_allow_everybody, faults)
    for after_ms in (0, faults.options.down_after_ms + 500):
        faults.world.after(after_ms, _rescue, faults, sentinel, name)
    return text


def _allow_everybody(faults: Faults) -> None:
    for server in faults.cluster.servers.values():
        server.priority = server.priority or 100


def _rescue(faults: Faults, sentinel: SimSentinel, name: str) -> None:
    if sentinel.up and not faults.cluster.is_repaired:
        sentinel.ask(lambda n: i.SwitchoverAsked(n, name, None, 10_000, OPERATOR, rescue=True))


def order(sentinel: SimSentinel, what: What, length_ms: Millis) -> None:
    """Give one order."""
    sentinel.ask(_request(sentinel, what, length_ms))


def _request(sentinel: SimSentinel, what: What, length_ms: Millis, wait_ms: Millis = 0) -> Callable[[int], i.Request]:
    return lambda n: i.StandingOrderAsked(
        request=n, what=what, length_ms=length_ms, origin=OPERATOR, wall_ms=sentinel.wall_ms(), wait_ms=wait_ms
    )


def take_back(sentinel: SimSentinel, what: What) -> None:
    """End one order, if the sentinel is up."""
    if sentinel.up:
        wall_ms = sentinel.wall_ms()
        sentinel.ask(lambda n: i.StandingOrderEndAsked(request=n, what=what, origin=OPERATOR, wall_ms=wall_ms))


def end_work(cluster: Cluster) -> None:
    """The work is done: every pause is taken back, and every machine is ready again."""
    for sentinel in cluster.sentinels.values():
        if sentinel.kind == "ours":
            for what, known in tuple(sentinel.engine.state.standing.items()):
                if isinstance(what, Pause | Drain) and not known.order.over:
                    take_back(sentinel, what)
