"""Clocks, names and scripts of a virtual host. The clocks run too fast or too slow, and are set."""

from __future__ import annotations

import errno
from collections.abc import Callable
from math import inf
from typing import TYPE_CHECKING, Final

import trio

from trio_sentinel.model.values import Millis
from trio_sentinel.sim.fast.name_service import DEADLINE_MS

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.world import World
    from trio_sentinel.sim.full.sentinel import DaemonSentinel

WALL_EPOCH_MS: Final = 1_700_000_000_000
DELAY_SHARE: Final = 0.02
DELAY_S: Final = 0.1
SCRIPT_MS: Final = (1, 1500)
SIGKILL: Final = 9


class VirtualClock:
    """`interfaces.Clock` of one process."""

    def __init__(self, sentinel: DaemonSentinel) -> None:
        self._sentinel = sentinel

    def now_ms(self) -> Millis:
        return self._sentinel.clock_ms()

    def wall_ms(self) -> Millis:
        return WALL_EPOCH_MS + self._sentinel.wall_ms()

    def trio_time(self, at_ms: Millis) -> float:
        """See `interfaces.Clock`. Does not return while the process is frozen."""
        return inf if self._sentinel.frozen else self._sentinel.world_ms(at_ms) / 1000


class Stopwatch:
    """The real time that the daemon measures for its work. Most work takes none, and some takes more than a connection
    may use."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._lost_s = 0.0

    def __call__(self) -> float:
        """The present time."""
        if self._world.random.random() < DELAY_SHARE:
            self._lost_s += DELAY_S
        return self._world.now_ms / 1000 + self._lost_s


class VirtualResolver:
    """Resolves names with the simulated DNS, whose answers may be late, wrong or missing."""

    def __init__(
        self, sentinel: DaemonSentinel, nursery: trio.Nursery, on_result: Callable[[str, str | None], None]
    ) -> None:
        self._sentinel = sentinel
        self._life = sentinel.life
        self._nursery = nursery
        self._on_result = on_result
        self._asked: set[str] = set()

    def resolve(self, host: str) -> None:
        """Query DNS, unless a query for this name is in flight."""
        if host not in self._asked:
            self._asked.add(host)
            self._nursery.start_soon(self._answer, host, name=f"resolve {host}")

    async def _answer(self, host: str) -> None:
        sentinel, names = self._sentinel, self._sentinel.network.names
        length_ms = names.length_ms(sentinel.world.random)
        await trio.sleep(length_ms / 1000)
        ip = names.answer(host) if length_ms < DEADLINE_MS else None
        await sentinel.running(self._life)
        self._asked.discard(host)
        self._on_result(host, ip)


class VirtualScript:
    """`runtime.scripts.Script`: runs for a while and ends with any status."""

    def __init__(self, sentinel: DaemonSentinel, pid: int, length_ms: float, status: int) -> None:
        self._sentinel = sentinel
        self._life = sentinel.life
        self.pid = pid
        self._until_s = trio.current_time() + length_ms / 1000
        self._status = status
        self._killed = trio.Event()

    async def wait(self) -> int:
        with trio.move_on_at(self._until_s):
            await self._killed.wait()
        await self._sentinel.running(self._life)
        return self._status

    def kill(self) -> None:
        self._status = -SIGKILL
        self._killed.set()

    def abandon(self) -> None:
        """See `Script`."""


class VirtualScripts:
    """`runtime.scripts.StartScript`."""

    def __init__(self, sentinel: DaemonSentinel) -> None:
        self._sentinel = sentinel
        self._life = sentinel.life

    async def __call__(self, path: str, arguments: tuple[str, ...]) -> VirtualScript:
        """Start a script. Some cannot be started, and some never end."""
        sentinel = self._sentinel
        await sentinel.running(self._life)
        rng, cluster = sentinel.world.random, sentinel.cluster
        cluster.scripts_run += 1
        fate = rng.random()
        if fate < 0.05:
            raise OSError(errno.EAGAIN, "Resource temporarily unavailable")
        length_ms = inf if fate < 0.1 else rng.randint(*SCRIPT_MS)
        status = rng.choice((0, 0, 0, 1, 2, -SIGKILL))
        return VirtualScript(sentinel, 1000 + cluster.scripts_run, length_ms, status)
