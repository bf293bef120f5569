"""A demotion with a salvage, in the steps of ``runtime/links/salvage.py``. The decisions are those of the model."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from trio_sentinel.model.effects import Repoint
from trio_sentinel.model.engine import Engine
from trio_sentinel.model.inputs import SalvageEnded
from trio_sentinel.model.records.ledger import Point
from trio_sentinel.model.records.loss import SalvagePlan, SalvageResult
from trio_sentinel.model.servers.data import salvage
from trio_sentinel.model.values import Address, Channel
from trio_sentinel.sim.fast.server import FakeServer

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.sentinel import SimSentinel

ANSWER_MS, POLL_MS = 2000, 20
COPY_MS: Final = (5, 20, 300, 3000)
"""How long it takes to read the diverged data and write it to disk."""


class Salvaging:
    """One salvage, and the demotion after it. If the sentinel dies, the server ends the pause by itself."""

    def __init__(self, sentinel: SimSentinel, effect: Repoint, plan: SalvagePlan) -> None:
        assert isinstance(sentinel.engine, Engine)
        settings = sentinel.cluster.extras.salvage
        assert settings is not None
        self._sentinel, self._engine, self._effect, self._plan = sentinel, sentinel.engine, effect, plan
        self._world, self._network, self._life = sentinel.world, sentinel.network, sentinel.life
        self._server = sentinel.cluster.servers[effect.link.address]
        self._to, self._replid = Address(effect.host, effect.port), plan.replid
        self._deadline_ms = self._world.now_ms + round(1000 * settings.timeout)
        self._result, self._is_taken_over = SalvageResult(), False
        self._steps = self._run()

    def start(self) -> None:
        """Begin, unless this sentinel is salvaging the server already."""
        if self._effect.link not in self._sentinel.salvaging:
            self._sentinel.salvaging.add(self._effect.link)
            self._world.after(0, self._step)

    def _step(self) -> None:
        if self._sentinel.life != self._life:
            return
        wait_ms = POLL_MS if self._sentinel.frozen else next(self._steps, None)
        if wait_ms is not None:
            self._world.after(wait_ms, self._step)
        elif self._sentinel.life == self._life:
            self._sentinel.salvaging.remove(self._effect.link)

    def _run(self) -> Iterator[int]:
        for wait_ms in self._salvage_and_demote():
            yield wait_ms
            if not self._is_current():
                break
        else:
            if self._result.point is not None and self._is_same_process() and self._server.master == self._to:
                return
        is_current = self._is_current() and not self._is_taken_over
        self._report(replace(self._result, fenced=False, commands=None), unreachable=is_current)
        if self._result.fenced and not is_current and (yield from self._request(ANSWER_MS)):
            if self._is_same_process() and not (self._is_taken_over and self._has_readers()):
                self._server.pause(0)

    def _salvage_and_demote(self) -> Iterator[int]:
        server = self._server
        has_arrived = yield from self._request(self._deadline_ms - self._world.now_ms)
        if not (has_arrived and server.accepts_from(self._sentinel.address.host) and self._is_unchanged()):
            self._report(SalvageResult(problem="the server is not responding, or has changed"))
            return
        yield from self._salvage()
        while self._result.fenced and self._has_readers() and self._world.now_ms < self._deadline_ms:
            yield POLL_MS
        if (yield from self._request(self._deadline_ms + ANSWER_MS - self._world.now_ms)) and self._is_unchanged():
            if server.master != self._to and not server.handing_over:
                server.obey_replicaof(self._to)
                server.rewrite_config()
                server.kill_clients(caller=None)
            if self._result.fenced:
                server.pause(0)

    def _salvage(self) -> Iterator[int]:
        server, info = self._server, self._server.info()
        point = Point(info.replid or "", info.written_offset or info.repl_offset or 0)
        self._result = SalvageResult(point=point, fenced=server.master != self._to)
        if self._result.fenced:
            server.pause(self._deadline_ms + ANSWER_MS + 1000 - self._world.now_ms)
            for connection in list(server.connections.values()):
                if connection.channel is Channel.COMMAND:
                    self._network.hang_up(connection)
            fork = salvage.fork_of(self._plan, info)
            if fork.offset < point.offset if fork else info.keys != 0:
                yield from self._copy(server)
        self._report(self._result)

    def _copy(self, server: FakeServer) -> Iterator[int]:
        if server.loading:
            self._result = replace(self._result, problem="the server is loading")
            return
        if server.master is not None and not server.link_up:
            server.follow(None)
            self._replid = server.replid
        data, done_ms = server.data, self._world.now_ms + self._world.random.choice(COPY_MS)
        readers = self._sentinel.cluster.read_until_ms
        readers[server.run_id] = max(readers.get(server.run_id, 0), done_ms)
        while self._world.now_ms < done_ms:
            yield min(POLL_MS, done_ms - self._world.now_ms)
        if (yield from self._request(self._deadline_ms - self._world.now_ms)) and self._is_unchanged():
            if server.master != self._to:
                self._result = replace(self._result, path=f"salvage/{done_ms}")
                if self._network.meter is not None:
                    self._network.meter.salvaged(server, data.has)
                return
        self._result = replace(self._result, problem="the copy was interrupted")

    def _request(self, timeout_ms: int) -> Generator[int, None, bool]:
        """Wait until a request has reached the server; returns whether it has."""
        here, there = self._sentinel.address.host, self._server.address.host
        until_ms = self._world.now_ms + timeout_ms
        yield self._network.delay_ms(here, there) + self._network.delay_ms(there, here)
        while not (self._server.responds and self._network.connects(here, there)):
            if self._world.now_ms >= until_ms or (self._server.host_up and not self._server.up):
                return False
            yield POLL_MS
        return True

    def _is_same_process(self) -> bool:
        return self._server.up and self._server.run_id == self._plan.process

    def _is_unchanged(self) -> bool:
        """Whether the server is as the model has seen it, or is demoted already."""
        server = self._server
        if not self._is_same_process():
            return False
        unchanged = server.info().replid == self._replid and server.master in (None, self._plan.follows)
        self._is_taken_over |= not (unchanged or server.master == self._to)
        return unchanged or server.master == self._to

    def _has_readers(self) -> bool:
        return self._world.now_ms < self._sentinel.cluster.read_until_ms.get(self._server.run_id, 0)

    def _is_current(self) -> bool:
        return salvage.is_current(self._engine.state, self._engine.observations, self._effect.link.master, self._plan)

    def _report(self, result: SalvageResult, *, unreachable: bool = False) -> None:
        self._sentinel.feed(SalvageEnded(self._effect.link, result, unreachable))
