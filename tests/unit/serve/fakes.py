"""Sentinels that say what a test wants."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import trio
from attrs import define, evolve, field

from trio_sentinel.follow.known import Told
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.rules import Replica, Standing, Vote
from trio_sentinel.serve.server_conf import ServerConf

ME, OTHER, THIRD = Address("one", 6379), Address("two", 7000), Address("three", 7000)
CONF = ServerConf(announced_host="one", dump="/nowhere/dump.rdb")
FOLLOWER = Replica(address=OTHER, linked=True, has_keys=True)


@define
class FakeSentinels:
    """In place of `Sentinels`."""

    told: Told = field(factory=lambda: Told(named=ME))
    now: Standing | None = field(factory=lambda: Standing(address=ME, replicas=(FOLLOWER,)))
    named_by_a_minority: Address | None = None
    polled: list[Vote] | None = None
    """None: a single sentinel in the default mode advertises the master."""
    obey: Callable[[str], str] = lambda _: ""
    """What the sentinels have against an order."""
    orders: list[str] = field(factory=list)
    commands: list[str] = field(factory=list)
    """What the servers were told."""
    drained: list[Address] = field(factory=list)
    infos: dict[Address, dict[str, str]] = field(factory=dict)
    """Fields of INFO besides the offsets, or in their place."""
    log: list[str] = field(factory=list)
    name: str = "mymaster"
    _news: trio.Event = field(factory=trio.Event)

    def name_master(self, address: Address | None) -> None:
        """All sentinels name this one from now on."""
        self.told = evolve(self.told, named=address)
        self._news.set()
        self._news = trio.Event()

    async def changed(self, told: Told) -> None:
        if self.told is told:
            await self._news.wait()

    async def standing(self, **_: bool) -> Standing | None:
        await trio.lowlevel.checkpoint()
        return self.now

    async def votes(self, master: Address) -> list[Vote]:
        await trio.lowlevel.checkpoint()
        return [Vote(master=master)] if self.polled is None else self.polled

    async def order(self, *words: str, within_s: float = 0) -> str:
        await trio.lowlevel.checkpoint()
        self.orders.append(" ".join(words))
        return self.obey(self.orders[-1])

    async def problems(self) -> str:
        return self.told.problems

    async def drain(self, server: Address) -> bool:
        self.drained.append(server)
        return True

    async def named_by_all(self) -> set[Address]:
        await trio.lowlevel.checkpoint()
        return {*filter(None, (self.told.named, self.named_by_a_minority))}

    async def tell(self, server: Address, *words: str) -> Any:
        await trio.lowlevel.checkpoint()
        self.commands.append(" ".join(words))
        return "OK"

    async def info(self, server: Address) -> dict[str, str]:
        await trio.lowlevel.checkpoint()
        return {"master_repl_offset": "7", "slave_repl_offset": "7"} | self.infos.get(server, {})

    def write(self, level: Level, text: str) -> None:
        """The log."""
        self.log.append(text)
