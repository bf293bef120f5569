"""What operators do at a bad moment, or by mistake."""

from __future__ import annotations

from msgspec.structs import replace

from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide.admin_commands import CHANGE_MS
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import SimSentinel
from trio_sentinel.sim.fast.stock_sentinel import StockSentinel
from trio_sentinel.sim.search.faults.context import Faults, hello_from, when
from trio_sentinel.sim.search.repair import SECOND, forget_second_names, monitor_again, own_address
from trio_sentinel.wire.requests import setting_of

OVERTAKE_MS, OVERTAKE_STEP_MS = 5000, 5
"""How long the second of two operators waits for the new master, and how often it looks."""


def failover(faults: Faults, *, coordinated: bool = False) -> str:
    """SENTINEL FAILOVER."""
    sentinel, name = faults.sentinel(), faults.master_name()
    server = faults.cluster.servers.get(_address(sentinel, name))
    if server is not None:
        server.touched_at_ms = faults.world.now_ms
    sentinel.ask(lambda n: i.FailoverAsked(n, name, coordinated))
    return f"{name} at {sentinel.name}"


def second_failover(faults: Faults) -> str:
    """SENTINEL FAILOVER, and again at another sentinel as soon as that one, reporting the new master, accepts it. The
    first leader may still reconfigure replicas then, above all when one of them refuses its commands."""
    sentinel, name = faults.sentinel(), faults.master_name()
    others = [other for other in faults.cluster.each_up() if other is not sentinel]
    replicas = [server for server in faults.cluster.servers.values() if server.master is not None]
    if not others:
        return ""
    other, before = faults.rng.choice(others), _address(sentinel, name)
    text = f"{name} at {sentinel.name}, then at {other.name}"
    if replicas and faults.rng.random() < 0.7:
        refusing = faults.rng.choice(replicas)
        refusing.refuses_orders = True
        faults.world.after(faults.length_ms(), setattr, refusing, "refuses_orders", False)
        text += f"; {refusing.address} refuses commands"
    sentinel.ask(lambda n: i.FailoverAsked(n, name, False))
    _overtake(faults, other, name, before, faults.world.now_ms + OVERTAKE_MS)
    return text


def _overtake(faults: Faults, sentinel: SimSentinel, name: str, before: Address, until_ms: int) -> None:
    """Order the second failover when the sentinel no longer reports the address `before`, and accepts one again."""
    if faults.cluster.is_repaired or faults.world.now_ms >= until_ms:
        return
    if not sentinel.up or _address(sentinel, name) == before:
        faults.world.after(OVERTAKE_STEP_MS, _overtake, faults, sentinel, name, before, until_ms)
    else:  # an earlier order would be answered with INPROG
        faults.world.after(CHANGE_MS, _order_failover, faults, sentinel, name)


def _order_failover(faults: Faults, sentinel: SimSentinel, name: str) -> None:
    if sentinel.up and not faults.cluster.is_repaired:
        sentinel.ask(lambda n: i.FailoverAsked(n, name, False))


def forget_handover(faults: Faults) -> str:
    """SENTINEL FAILOVER COORDINATED, and RESET or REMOVE while the master's clients are paused."""
    sentinel, name = faults.sentinel(), faults.master_name()
    resets, pause_ms = faults.rng.random() < 0.5, faults.rng.choice((1, 500, 5000))

    def pauses_writers() -> bool | None:
        master = sentinel.master(name)
        running = None if master is None else master.failover
        return True if running is not None and running.pauses_writers else None

    def forget(_: bool) -> None:
        address = sentinel.engine.state.masters[name].current_address
        if isinstance(sentinel, StockSentinel):
            faults.cluster.checker.history.forgotten_by_stock.add(name)
        if resets:
            sentinel.ask(lambda n: i.ResetAsked(n, (name,)))
        else:
            sentinel.ask(lambda n: i.RemoveAsked(n, name))
            faults.world.after(pause_ms, monitor_again, faults.cluster, sentinel, name, address)

    sentinel.ask(lambda n: i.FailoverAsked(n, name, True))
    when(faults.cluster, pauses_writers, forget)
    return f"{name} at {sentinel.name}, then {'RESET' if resets else 'REMOVE'}"


def change_setting(faults: Faults) -> str:
    """SENTINEL SET at one sentinel only."""
    sentinel, name = faults.sentinel(), faults.master_name()
    field, values = faults.rng.choice(
        (
            ("quorum", (1, 2, len(faults.cluster.sentinels))),
            ("down_after_ms", (300, 1000, 10_000)),
            ("failover_timeout_ms", (1000, 5000, 20_000)),
            ("parallel_syncs", (1, 2, 4)),
        )
    )
    option = setting_of(field, faults.rng.choice(values))
    sentinel.ask(lambda n: i.SetAsked(n, name, (option,)))
    return f"{name} {' '.join(option.words)} at {sentinel.name}"


def reset(faults: Faults) -> str:
    """SENTINEL RESET, often at all sentinels: an operator who is in doubt types it everywhere."""
    sentinel, name = faults.sentinel(), faults.master_name()
    everywhere = faults.world.now_ms % 2 == 0  # no random number: it would change the rest of the run
    asked = faults.cluster.each_up() if everywhere else [sentinel]
    for one in asked:
        one.ask(lambda n: i.ResetAsked(n, (name,)))
    return f"{name} at {', '.join(one.name for one in asked)}"


def remove(faults: Faults) -> str:
    """SENTINEL REMOVE, and MONITOR after a while."""
    sentinel, name = faults.sentinel(), faults.master_name()
    address = _address(sentinel, name)
    sentinel.ask(lambda n: i.RemoveAsked(n, name))
    pause_ms = faults.rng.choice((1, 500, 5000))
    faults.world.after(pause_ms, monitor_again, faults.cluster, sentinel, name, address)
    return f"{name} at {sentinel.name}"


def announce_elsewhere(faults: Faults) -> str:
    """SENTINEL CONFIG SET announce-ip, with an unused address or that of another sentinel."""
    sentinel = faults.sentinel()
    others = [other.address.host for other in faults.cluster.sentinels.values() if other is not sentinel]
    host = faults.rng.choice(["10.9.8.7", *others])
    settings = replace(sentinel.engine.state.settings, announce_ip=host)
    sentinel.ask(lambda n: i.GlobalsSetAsked(n, settings))
    return f"{sentinel.name} announces the address {host} {faults.undo_later(own_address, sentinel)}"


def monitor_second_name(faults: Faults) -> str:
    """SENTINEL MONITOR of a master that is watched already, under another name (defect Q19)."""
    sentinel, name = faults.sentinel(), faults.master_name()
    if name not in sentinel.engine.state.masters:
        return ""
    address, quorum = _address(sentinel, name), faults.cluster.settings[name].quorum
    sentinel.ask(lambda n: i.MonitorAsked(n, f"{name}{SECOND}", address, quorum))
    return f"{name}{SECOND} at {sentinel.name} {faults.undo_later(forget_second_names, sentinel)}"


def send_bad_hello(faults: Faults) -> str:
    """A hello with the next configuration epoch and an unusable address (defect Q5). That happens when one sentinel
    announces host names and the others do not resolve them."""
    sentinel, name = faults.sentinel(), faults.master_name()
    if len(faults.cluster.sentinels) < 2 or name not in sentinel.engine.state.masters:
        return ""
    sender = faults.rng.choice([other for other in faults.cluster.sentinels.values() if other is not sentinel])
    state, unusable = sentinel.engine.state, Address(faults.rng.choice(("db-1.example", "10.0.0.999")), 6379)
    config_epoch = state.masters[name].config_epoch + faults.rng.choice((1, 1, 2))
    hello = hello_from(sender.address, sender.engine.state.my_id, state.current_epoch, name, unusable, config_epoch)
    sentinel.feed(i.HelloHeard(hello))
    return f"{sender.name} tells {sentinel.name} that {name} is {hello.master_host} in epoch {hello.config_epoch}"


def set_crash_points(faults: Faults) -> str:
    """SENTINEL SIMULATE-FAILURE."""
    sentinel = faults.sentinel()
    election = faults.rng.random() < 0.5
    sentinel.ask(lambda n: i.CrashPointsSetAsked(n, election, not election))
    return f"{sentinel.name} will crash after {'an election' if election else 'a promotion'}"


def _address(sentinel: SimSentinel, name: str) -> Address:
    master = sentinel.master(name)
    return Address("0.0.0.0", 0) if master is None else master.current_address
