"""Faults of servers."""

from __future__ import annotations

from trio_sentinel.model.state import Reconf
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer
from trio_sentinel.sim.fast.server import Condition, Copy
from trio_sentinel.sim.search.faults.context import Faults, when
from trio_sentinel.terminal import counted


def kill_server(faults: Faults, *, with_host: bool = False, empty: bool = False) -> str:
    """A server dies, and is restarted after a while. It may need time to load its data."""
    server = faults.server()
    server.kill(with_host=with_host)
    loading_ms = faults.rng.choice((0, 0, 500, 3000, 10_000))
    length_ms = faults.rng.choice((0, 0, 1)) * faults.length_ms() + faults.rng.randrange(1, 400)
    if faults.rng.random() < faults.options.lasting:
        return f"{server.address} until the repair"
    faults.restart_later(server, length_ms, empty=empty, loading_ms=loading_ms)
    return f"{server.address} for {length_ms} ms" + (f", then loading for {loading_ms} ms" if loading_ms else "")


def lose_last_writes(faults: Faults) -> str:
    """A server dies, and is restarted immediately, as a container is. Its file is some time old."""
    server = faults.server()
    server.kill()
    unsaved, length_ms = faults.rng.choice((1, 5, 50)), faults.rng.randrange(10, 2000)
    faults.restart_later(server, length_ms, unsaved=unsaved)
    return f"{server.address} for {length_ms} ms, losing up to {unsaved} writes"


def restart_soon(faults: Faults) -> str:
    """The process of a server ends, several times in a row, and its supervisor restarts it immediately."""
    server, times = faults.server(), faults.rng.choice((1, 1, 3, 10))
    limit_ms, pause_ms = faults.options.crash_after_ms or 250, faults.rng.choice((100, 1000))
    faults.world.after(0, _die_again, faults, server, server.life, times, limit_ms, pause_ms)
    return f"{server.address}, {counted(times, 'time')}, each for less than {limit_ms} ms"


def _die_again(faults: Faults, server: FakeServer, life: int, times: int, limit_ms: int, pause_ms: int) -> None:
    if not server.up or server.life != life or not times or faults.cluster.is_repaired:
        return
    length_ms = faults.rng.randrange(1, limit_ms)
    server.kill()
    faults.restart_later(server, length_ms)
    faults.world.after(length_ms + pause_ms, _die_again, faults, server, life + 1, times - 1, limit_ms, pause_ms)


def restore_old_copy(faults: Faults, *, in_place: bool = False) -> str:
    """The machine of a server is restored from a copy, with the data and the role that it had then. `in_place`: the
    files are copied into the directory of the newer ones."""
    server = faults.server()
    age_ms, length_ms = faults.rng.choice((2000, 10_000, 30_000)), faults.rng.choice((300, 5000))
    faults.world.after(age_ms, _restore, faults, server, server.copy(), length_ms, in_place)
    return f"{server.address} reverts to its current data in {age_ms} ms"


def copy_older_files(faults: Faults) -> str:
    """A host loses power, and an operator copies an older backup over the server's files."""
    return restore_old_copy(faults, in_place=True)


def _restore(faults: Faults, server: FakeServer, copy: Copy, length_ms: int, in_place: bool) -> None:
    if faults.cluster.is_repaired:
        return
    if server.up:
        server.kill(with_host=True)
    server.put_back(copy, in_place=in_place)
    faults.restart_later(server, length_ms)


def die_in_synchronisation(faults: Faults) -> str:
    """A replica dies while it gets its data from the promoted master."""
    with_host, length_ms = faults.rng.random() < 0.3, faults.rng.choice((300, 5000, 20_000))

    def kill(server: FakeServer) -> None:
        server.kill(with_host=with_host)
        faults.restart_later(server, length_ms)

    when(faults.cluster, lambda: _in_synchronisation(faults.cluster), kill)
    return f"the next replica that synchronises, for {length_ms} ms"


def _in_synchronisation(cluster: Cluster) -> FakeServer | None:
    """A running replica that gets its data from the promoted master, as a leader sees it."""
    for sentinel in cluster.each_up():
        for master in sentinel.engine.state.masters.values():
            for address, replica in master.replicas.items():
                server = cluster.servers.get(address)
                if replica.reconf is Reconf.IN_PROGRESS and server is not None and server.up:
                    return server
    return None


def freeze_server(faults: Faults) -> str:
    """SIGSTOP."""
    server = faults.server()
    server.frozen, server.touched_at_ms = True, faults.world.now_ms
    return f"{server.address} {faults.undo_later(thaw, faults, server)}"


def thaw(faults: Faults, server: FakeServer) -> None:
    """SIGCONT."""
    if server.frozen:
        server.touched_at_ms = faults.world.now_ms
        server.thaw()


def reply_errors(faults: Faults) -> str:
    """A server replies to every command with the same error."""
    server = faults.server()
    server.condition = faults.rng.choice((Condition.LOADING, Condition.BUSY, Condition.STALE, Condition.LOCKED))
    server.touched_at_ms = faults.world.now_ms
    error = server.condition.value.partition(" ")[0]
    return f"{server.address} replies {error} {faults.undo_later(_end_errors, faults, server)}"


def _end_errors(faults: Faults, server: FakeServer) -> None:
    server.condition, server.touched_at_ms = Condition.WELL, faults.world.now_ms


def pause_writes(faults: Faults) -> str:
    """CLIENT PAUSE WRITE by an operator. PUBLISH waits, and so do the commands behind it."""
    server = faults.server()
    length_ms = faults.length_ms()
    if not server.paused:
        server.held_at_ms = None
    server.paused_until_ms = faults.world.now_ms + length_ms
    server.touched_at_ms = server.paused_until_ms
    return f"{server.address} for {length_ms} ms"


def change_priority(faults: Faults) -> str:
    """An operator changes a priority, often to 0."""
    server = faults.any_server()
    server.priority = faults.rng.choice((0, 0, 1, 100, 100))
    return f"{server.address} has priority {server.priority}"


def follow_another(faults: Faults) -> str:
    """An operator sends REPLICAOF to a server, with another server or NO ONE."""
    server = faults.server()
    home = faults.cluster.master_names[server.address]
    others = [a for a, name in faults.cluster.master_names.items() if a != server.address and name == home]
    others = [a for a in others if a not in faults.cluster.tenants]  # a server that copies another's data belongs to it
    target = faults.rng.choice([None, *others])
    if server.handing_over:
        return ""  # REPLICAOF is refused during a FAILOVER
    server.follow(target)
    server.touched_at_ms = faults.world.now_ms
    return f"{server.address} " + ("becomes a master" if target is None else f"replicates from {target}")


def delay_info(faults: Faults) -> str:
    """INFO shows old offsets and replicas."""
    server = faults.any_server()
    server.info_lag_ms = faults.length_ms()
    return f"{server.address} reports INFO that is up to {server.info_lag_ms} ms stale"


def refuse_orders(faults: Faults) -> str:
    """An ACL refuses the commands that sentinels need for a failover."""
    server = faults.any_server()
    server.refuses_orders = True
    return f"{server.address} {faults.undo_later(setattr, server, 'refuses_orders', False)}"
