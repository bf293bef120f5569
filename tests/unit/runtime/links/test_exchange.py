"""The handover of a master without FAILOVER, over two connections."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.unit.runtime.clients.port import FakeModel, RecordingTransport
from trio_sentinel.interfaces import Handler, Transport
from trio_sentinel.model.inputs import MasterStopped, PauseAnswered
from trio_sentinel.model.values import Address, ServerLink
from trio_sentinel.runtime.links.exchange import MOST_S, Exchange
from trio_sentinel.wire.resp import RequestReader

LINK = ServerLink("m", Address("10.0.0.1", 6379))
INFO = "# Server\r\nredis_version:{version}\r\n# Replication\r\nrole:{role}\r\n{offset}\r\n"


class World:
    """The waiter (0) and the pauser (1), and what was said to each."""

    def __init__(self) -> None:
        self.model = FakeModel()
        self.transports = [RecordingTransport(), RecordingTransport()]
        self.handlers: list[Handler] = []
        self.later: list[tuple[Callable[[], None], float]] = []
        self._dialled: list[Callable[[Transport], Handler]] = []
        self.exchange = Exchange(LINK, self.model, self._dial, b"", None, lambda *later: self.later.append(later))
        self.exchange.pause(20)
        for connected, transport in zip(self._dialled, self.transports, strict=True):
            self.handlers.append(connected(transport))

    def _dial(self, connected: Callable[[Transport], Handler], failed: Callable[[str], None]) -> RecordingTransport:
        self._dialled.append(connected)
        return RecordingTransport()

    def run_later(self, within_s: float = 0.1) -> None:
        """Time passes."""
        due = [one for one in self.later if one[1] <= within_s]
        self.later = [one for one in self.later if one not in due]
        for call, _ in due:
            call()

    def said(self, side: int) -> list[str]:
        reader = RequestReader(10_000)
        reader.feed(self.transports[side].take())
        found = []
        while (argv := reader.next(False)) is not None:
            found.append(b" ".join(argv).decode())
        return found

    def answer(self, side: int, text: str) -> None:
        self.handlers[side].received(text.encode())

    def info(self, side: int, *, version: str = "6.0.20", role: str = "master", offset: int = 700) -> None:
        line = f"master_repl_offset:{offset}" if role == "master" else f"slave_repl_offset:{offset}"
        text = INFO.format(version=version, role=role, offset=line)
        self.answer(side, f"${len(text)}\r\n{text}\r\n")


def paused(version: str = "6.0.20") -> World:
    world = World()
    assert world.said(0) == ["CLIENT ID", "WAIT 1000000 0"]
    assert world.said(1) == []
    world.answer(0, ":7\r\n")
    assert world.said(1) == ["MONITOR", "CLIENT PAUSE 20", "INFO"]
    world.answer(1, '+OK\r\n+OK\r\n+1798108118.830807 [0 10.0.0.9:56554] "INFO"\r\n')
    world.info(1, version=version)
    assert world.model.heard == [PauseAnswered(LINK, True, 700)]
    return world


def test_the_order_to_follow_waits_in_front_of_all_clients() -> None:
    world = paused()
    world.exchange.demote("10.0.0.2", 6379)
    assert world.said(0) == ["SLAVEOF 10.0.0.2 6379", "INFO"]
    assert world.said(1) == ["CLIENT PAUSE 4", "CLIENT UNBLOCK 7", "PING"]
    world.answer(0, ":0\r\n+OK\r\n")
    world.info(0, role="slave", offset=701)
    assert world.model.heard[1:] == [MasterStopped(LINK, 701)]
    assert all(transport.closed for transport in world.transports)


def test_the_pause_is_repeated_until_the_order_to_follow_and_tells_new_writes() -> None:
    """When this sentinel was too late, clients wrote something."""
    world = paused()
    world.run_later()
    assert world.said(1) == ["CLIENT PAUSE 20", "INFO"]
    world.run_later()
    assert world.said(1) == ["CLIENT PAUSE 20"], "one INFO is under way"
    world.info(1)
    assert len(world.model.heard) == 1, "nobody has written"
    world.run_later()
    world.info(1, offset=900)
    assert world.model.heard[1:] == [PauseAnswered(LINK, True, 900)]
    world.exchange.demote("10.0.0.2", 6379)
    world.said(1)
    world.run_later()
    assert world.said(1) == ["PING"]


def test_redis_5_gets_no_time_to_forget_who_came_first() -> None:
    world = paused("5.0.14")
    world.exchange.demote("10.0.0.2", 6379)
    assert [said.split(" ")[0] for said in world.said(1)] == ["CLIENT", "EVAL", "CLIENT", "PING"]


@pytest.mark.parametrize("side", [0, 1])
def test_a_lost_connection_is_told_as_what_was_awaited(side: int) -> None:
    world = paused()
    world.exchange.demote("10.0.0.2", 6379)
    world.handlers[side].lost("reset")
    assert world.model.heard[1:] == [MasterStopped(LINK, None)]
    assert world.exchange.closed


def test_a_server_that_shows_its_commands_to_nobody_is_not_paused_for_long() -> None:
    world = World()
    world.answer(0, ":7\r\n")
    world.answer(1, "-NOPERM this user has no permissions to run the 'monitor' command\r\n")
    assert world.model.heard == [PauseAnswered(LINK, False)]


def test_nobody_watches_the_clients_for_long() -> None:
    """Whatever becomes of the order, the server would show us everything that its clients do, for ever."""
    world = paused()
    world.run_later(MOST_S)
    assert all(transport.closed for transport in world.transports)
