"""One simulated stock process. It has the clocks, connections and crashes of `SimSentinel`, but its own engine and
saves.

Stock writes its file in the middle of a turn and waits for it. Here the write itself takes no time. Then the process is
frozen for as long as the disk would have needed, and what it sends in that turn waits for the fsyncs.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.crash_points import SAVE_BEGINS, SAVE_DONE, SAVE_HALF
from trio_sentinel.sim.fast.network import Connection
from trio_sentinel.sim.fast.sentinel import EFFECT_HANDLERS, SimSentinel
from trio_sentinel.sim.fast.world import WorldRandom
from trio_sentinel.sim.stock.engine import StockEngine
from trio_sentinel.sim.stock.state import Flavour

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster

SHORTEST_STALL_MS = 5
"""The process is not frozen for shorter saves."""


class _Died(Exception):
    """The process died during a save. The turn does not end, and nothing of it is sent."""


class StockSentinel(SimSentinel):
    """A stock sentinel process."""

    renews_attempts = False

    def __init__(self, cluster: Cluster, name: str, address: Address, snapshot: Snapshot, flavour: Flavour) -> None:
        super().__init__(cluster, name, address, snapshot)
        self.kind = flavour.value
        self.checker = cluster.stock_checker  # type: ignore[assignment]  # other properties, with the same methods
        self.flavour = flavour
        self.fsyncs_per_save += flavour is not Flavour.VALKEY_9  # Redis 7.0 syncs the new file once more
        self.effect_handlers = STOCK_EFFECT_HANDLERS
        self.lost_writes = 0
        """How many writes of the file failed, restarts included."""
        self._stall_ms = 0

    def _new_engine(self) -> StockEngine:
        self._stall_ms = 0
        rng = WorldRandom(self.world.random)
        self.stock_engine = StockEngine(
            rng, self.clock_ms(), self._write, self.flavour, wall_offset_ms=self.wall_offset_ms
        )
        return self.stock_engine

    def handle(self, heard: i.Input) -> None:
        """Give one input to the engine, and freeze the process for the time of its saves."""
        try:
            super().handle(heard)
        except _Died:
            return
        if self._stall_ms >= SHORTEST_STALL_MS and self.up:
            self.freeze(self._stall_ms)
        self._stall_ms = 0

    def hear(self, connection: Connection, item: Any) -> None:
        """Ignore the content of a published hello with the process's own id. A hello that a peer sends directly is used
        (protocol/monitoring.md 6.2, defect Q10)."""
        if type(item) is i.HelloHeard and item.hello.run_id == self.engine.state.my_id and not self.frozen:
            item = i.PubSubHeard(connection.link)  # type: ignore[arg-type]
        super().hear(connection, item)

    def _hold_output(self, until_ms: int) -> None:
        """Stock writes to its sockets only when it is back in its event loop."""
        for line in (*(one.out for one in self.links.values()), *(one.back for one in self.connections.values())):
            line.free_at_ms, line.packet = max(line.free_at_ms, until_ms), None

    def _write(self, snapshot: Snapshot) -> None:
        """Write the whole file. A crash leaves the old one or the new one."""
        if self.dies_at(SAVE_BEGINS):
            raise _Died
        self._stall_ms += self.world.random.randint(*self.save_ms) + self.fsyncs_ms
        if self.fsyncs_ms:
            self._hold_output(self.world.now_ms + self._stall_ms)
        if self.disk_fails:
            self.lost_writes += 1
            return
        if self.dies_at(SAVE_HALF):
            raise _Died
        self.disk = snapshot
        if self.dies_at(SAVE_DONE):
            raise _Died


STOCK_EFFECT_HANDLERS: dict[type[fx.Effect], Callable[[Any, Any], None]] = {
    **EFFECT_HANDLERS,
    fx.Promote: SimSentinel._send,
    fx.Repoint: SimSentinel._send,
}
"""Stock sends these transactions without an INFO behind them."""
