"""What every fault needs: the cluster, the random numbers of this fault, and how it ends."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from trio_sentinel.model.values import Address, Epoch, Hello, RunId
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel

if TYPE_CHECKING:
    from trio_sentinel.sim.search.options import Options


class NobodyUp(Exception):
    """A fault needs a running process, and there is none."""


class Faults:
    """Chooses processes and lengths for the faults of one run."""

    def __init__(self, cluster: Cluster, options: Options) -> None:
        self.cluster = cluster
        self.world = cluster.world
        self.options = options
        self.rng = random.Random(f"{options.seed} fault")
        self.is_zone_out = False
        """Whether a zone is partitioned now. There is one at a time."""
        self.hosts_off: set[str] = set()
        """The hosts that are shut down or without power. Nothing restarts on them."""

    def server(self) -> FakeServer:
        """A running server, masters more often. Raises NobodyUp."""
        servers = [server for server in self.cluster.servers.values() if server.up]
        masters = [server for server in servers if server.master is None]
        if masters and self.rng.random() < 0.6:
            servers = masters
        return self._one_of(servers)

    def master(self) -> FakeServer:
        """A running master. Raises NobodyUp."""
        return self._one_of([one for one in self.cluster.servers.values() if one.up and one.master is None])

    def replica(self) -> FakeServer:
        """A running replica. Raises NobodyUp."""
        return self._one_of([one for one in self.cluster.servers.values() if one.up and one.master is not None])

    def any_server(self) -> FakeServer:
        """A server, running or not."""
        return self.rng.choice(list(self.cluster.servers.values()))

    def sentinel(self) -> SimSentinel:
        """A running sentinel. Raises NobodyUp."""
        return self._one_of(self.cluster.each_up())

    def one_of_ours(self) -> SimSentinel | None:
        """A running sentinel that is no stock one, if there is any."""
        ours = [sentinel for sentinel in self.cluster.each_up() if sentinel.kind == "ours"]
        return self.rng.choice(ours) if ours else None

    def _one_of[T](self, running: list[T]) -> T:
        if not running:
            raise NobodyUp
        return self.rng.choice(running)

    def hosts(self) -> list[str]:
        """The hosts of all servers and sentinels."""
        return list(dict.fromkeys(address.host for address in self.cluster.network.processes))

    def master_name(self) -> str:
        """One of the names that the sentinels watch."""
        return self.rng.choice(sorted(self.cluster.settings))

    def length_ms(self) -> int:
        """How long a fault lasts: near one of the timeouts, or short."""
        down_after_ms, timeout_ms = self.options.down_after_ms, self.options.failover_timeout_ms
        scale_ms = self.rng.choice((100, 1000, down_after_ms, 2 * down_after_ms, timeout_ms, 20_000))
        return 1 + int(self.rng.uniform(0.3, 2.0) * scale_ms)

    def undo_later(self, action: Callable[..., object], *args: Any) -> str:
        """End the fault by `action` after a while, or leave it to the repair. Returns which, in words."""
        if self.rng.random() < self.options.lasting:
            return "until the repair"
        length_ms = self.length_ms()
        self.world.after(length_ms, action, *args)
        return f"for {length_ms} ms"

    def restart_later(self, server: FakeServer, length_ms: int, **how: Any) -> None:
        """Start a dead server again in `length_ms`, unless that has happened by then. `how`: see its `restart`."""
        life = server.life

        def restart() -> None:
            if not server.up and server.life == life:
                server.restart(self.cluster.new_id(), **how)

        self.world.after(length_ms, restart)


def hello_from(sender: Address, run_id: RunId, epoch: Epoch, name: str, master: Address, config_epoch: Epoch) -> Hello:
    """A hello that no simulated sentinel has sent."""
    return Hello(
        host=sender.host,
        port=sender.port,
        run_id=run_id,
        current_epoch=epoch,
        master=name,
        master_host=master.host,
        master_port=master.port,
        config_epoch=config_epoch,
    )


LIMIT_MS, STEP_MS = 10_000, 2
"""How long a fault waits for a short moment of a failover, and how often it looks. At a random time it would hardly
ever come then."""


def when[T](
    cluster: Cluster, find: Callable[[], T | None], action: Callable[[T], None], left_ms: int = LIMIT_MS
) -> None:
    """Call `action` with what `find` returns, as soon as it returns something, but never after the repair."""
    if cluster.is_repaired or left_ms <= 0:
        return
    found = find()
    if found is None:
        cluster.world.after(STEP_MS, when, cluster, find, action, left_ms - STEP_MS)
    else:
        action(found)
