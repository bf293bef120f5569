"""Faults that hit one host, two hosts or all of them together, each with its server and its sentinel."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from attrs import evolve

from trio_sentinel.sim.fast.cluster import FakeServer, SimSentinel
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.serve import ServedServer
from trio_sentinel.sim.search.faults.context import STEP_MS, Faults
from trio_sentinel.sim.search.faults.sentinels import first_masters, give_new_file

RESTART_MS = (1000, 4000)
"""systemd restarts a unit a second after its exit, and ``serve`` outlives its server by up to three."""
LOADING_MS = (0, 0, 500, 3000)
SLOW_FSYNC_MS = (200, 500, 2000)
POWER_FAILURE = "a host loses its power"


def crash_processes(faults: Faults) -> str:
    """The server, the sentinel or both are killed, and restarted. Files keep everything that was written to them."""
    what = faults.rng.choice(("server", "server", "server and sentinel", "sentinel"))
    servers, spread_ms = _chosen(faults), faults.rng.choice((0, 500, 4000))
    for server in servers:
        how = what, faults.rng.randint(*RESTART_MS), faults.rng.choice(LOADING_MS)
        faults.world.after(faults.rng.randint(0, spread_ms), _crash, faults, server, *how)
    hosts = ", ".join(one.address.host for one in servers)
    return f"{what} of {hosts}, within {spread_ms} ms" if hosts else ""


def _crash(faults: Faults, server: FakeServer, what: str, length_ms: int, loading_ms: int) -> None:
    host, sentinel = server.address.host, _sentinel_of(faults, server)
    if faults.cluster.is_repaired or host in faults.hosts_off:
        return
    if "server" in what and server.up:
        server.kill()
        faults.world.after(length_ms, _start_server, faults, server, loading_ms)
    if "sentinel" in what and sentinel is not None:
        sentinel.crash()
        faults.world.after(RESTART_MS[0], _start_sentinel, faults, server)


def reboot(faults: Faults) -> str:
    """Hosts shut down cleanly, the server before the sentinel, and boot again."""
    return _take_down(faults, _shut_down, faults.rng.choice((0, 1000, 4000)))


def cut_power(faults: Faults) -> str:
    """Hosts lose their power at the same moment, and boot again. Each file is cut at its last fsync."""
    return _take_down(faults, _power_off, 0)


def die(faults: Faults) -> str:
    """One host loses its power, and stays off until the repair. A second would leave no majority to judge."""
    if faults.cluster.coverage["fault host death"]:
        return ""
    if (server := faults.server()).address.host in faults.hosts_off:
        return ""  # it is shutting down
    _power_off(faults, server, lambda: None)
    return server.address.host


def rebuild(faults: Faults) -> str:
    """A host returns with an empty disk and the first files of ``init``. The guarantee covers one such disk."""
    cluster = faults.cluster
    if cluster.coverage["fault rebuilt host"]:
        return ""
    server, length_ms = faults.server(), faults.rng.choice((500, 3000, 20_000))
    if server.address.host in faults.hosts_off:
        return ""
    _power_off(faults, server, partial(_plan_boot, faults, server, length_ms, 0, 0))
    server.delete_files()
    if (sentinel := _sentinel_of(faults, server)) is not None:
        give_new_file(cluster, sentinel, first_masters(cluster))
    return f"{server.address.host} after {length_ms} ms"


def slow_down_disks(faults: Faults) -> str:
    """Each fsync takes long, for the server and the sentinel of a host."""
    servers, usual, fsync_ms = _chosen(faults), faults.options.hardware, faults.rng.choice(SLOW_FSYNC_MS)

    def equip(hardware: Hardware) -> None:
        for server in servers:
            server.hardware, server.touched_at_ms = hardware, faults.world.now_ms

    equip(evolve(usual, fsync_ms=fsync_ms))
    hosts = ", ".join(one.address.host for one in servers)
    return hosts and f"{hosts}, {fsync_ms} ms for an fsync, {faults.undo_later(equip, usual)}"


def rewrite_files(faults: Faults) -> str:
    """Servers rewrite their append-only files, which removes the last marker from the incremental file."""
    servers = [one for one in _chosen(faults) if one.responds and not (one.loading or one.rewrites_aof)]
    for server in servers:
        server.rewrite_aof()
    return ", ".join(one.address.host for one in servers)


def _take_down(faults: Faults, stop: Callable[[Faults, FakeServer, Callable[[], None]], None], spread_ms: int) -> str:
    rng, told = faults.rng, []
    off_ms, late_ms = rng.choice((500, 3000, 10_000)), rng.choice((0, 500, 3000, 15_000))
    for server in _chosen(faults):
        length_ms = None if rng.random() < faults.options.lasting else off_ms + rng.randint(0, late_ms)
        sentinel_ms = rng.choice((0, 0, 0, 5000))  # a pod need not wait for another one
        boot = partial(_plan_boot, faults, server, length_ms, sentinel_ms, rng.choice(LOADING_MS))
        faults.world.after(rng.randint(0, spread_ms), stop, faults, server, boot)
        told.append(f"{server.address.host} " + ("until the repair" if length_ms is None else f"for {length_ms} ms"))
    return ", ".join(told)


def _shut_down(faults: Faults, server: FakeServer, boot: Callable[[], None]) -> None:
    def stop() -> None:
        if _try_power_off(faults, server):
            server.shut_down()
            halt(server.life)

    def halt(life: int) -> None:
        if server.up and server.life == life:  # the host waits for its rewrite and its last fsync
            faults.world.after(STEP_MS, halt, life)
        elif not faults.cluster.is_repaired:
            server.host_up = False
            if (sentinel := _sentinel_of(faults, server)) is not None:
                sentinel.shut_down()
                sentinel.host_up = False
            boot()
        elif server.life == life:  # the repair found it still running
            server.restart(faults.cluster.new_id())

    if isinstance(server, ServedServer) and server.up and not faults.cluster.is_repaired:
        server.step_down(stop)
    else:
        stop()


def _power_off(faults: Faults, server: FakeServer, boot: Callable[[], None]) -> None:
    if _try_power_off(faults, server):
        faults.cluster.coverage[POWER_FAILURE] += 1
        server.kill(with_host=True)
        if (sentinel := _sentinel_of(faults, server)) is not None:
            sentinel.crash(with_host=True)
            sentinel.host_up = False
        boot()


def _try_power_off(faults: Faults, server: FakeServer) -> bool:
    """Returns False if the host is off already, or the time of faults is over."""
    if faults.cluster.is_repaired or server.address.host in faults.hosts_off:
        return False
    faults.hosts_off.add(server.address.host)
    return True


def _plan_boot(faults: Faults, server: FakeServer, length_ms: int | None, sentinel_ms: int, loading_ms: int) -> None:
    def boot() -> None:
        faults.hosts_off.discard(server.address.host)
        if (sentinel := _sentinel_of(faults, server)) is not None:
            sentinel.host_up = True
        faults.world.after(sentinel_ms, _start_sentinel, faults, server)
        _start_server(faults, server, loading_ms)

    if length_ms is not None:
        faults.world.after(length_ms, boot)


def _start_server(faults: Faults, server: FakeServer, loading_ms: int) -> None:
    if not (server.up or faults.cluster.is_repaired or server.address.host in faults.hosts_off):
        server.restart(faults.cluster.new_id(), loading_ms=loading_ms)


def _start_sentinel(faults: Faults, server: FakeServer) -> None:
    sentinel = _sentinel_of(faults, server)
    if sentinel is not None and server.address.host not in faults.hosts_off:
        sentinel.start()


def _sentinel_of(faults: Faults, server: FakeServer) -> SimSentinel | None:
    return faults.cluster.sentinels.get(server.address.host)


def _chosen(faults: Faults) -> list[FakeServer]:
    """The servers of one, two or all hosts that are on. A master is often among them."""
    servers = [one for one in faults.cluster.servers.values() if one.address.host not in faults.hosts_off]
    faults.rng.shuffle(servers)
    if faults.rng.random() < 0.4:
        servers.sort(key=lambda one: one.master is not None)
    return servers[: faults.rng.choice((1, 1, 1, 2, 2, len(servers)))]
