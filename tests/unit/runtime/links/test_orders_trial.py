"""A server is asked whether it would be promoted, and nothing is changed there."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.unit.runtime.clients.port import FakeModel, RecordingTransport
from trio_sentinel.interfaces import Handler, Transport
from trio_sentinel.model.inputs import OrdersTried
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Channel, RunId, ServerLink
from trio_sentinel.runtime.links.orders_trial import OrdersTrial
from trio_sentinel.wire import orders
from trio_sentinel.wire.resp import RequestReader

LINK = ServerLink("m", Address("10.0.0.1", 6379))
BEGUN = "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n+OK\r\n+QUEUED\r\n"
"""The replies to the first commands after the login."""
NO_REWRITE = "NOPERM User s has no permissions to run the 'config|rewrite' command"
NO_MULTI = "NOPERM User s has no permissions to run the 'multi' command"
NO_EXEC = "NOPERM User s has no permissions to run the 'exec' command"


class World:
    """One trial at a server, and what was said there."""

    def __init__(self) -> None:
        self.model = FakeModel()
        self.model.state.masters["m"] = Master(name="m", address=LINK.address, settings=MasterSettings(quorum=1))
        self.transport = RecordingTransport()
        login = orders.handshake(RunId("a" * 40), Channel.COMMAND, "s", "secret", None)
        self.trial = OrdersTrial(LINK, self.model, self._dial, login, None)
        self.handler = self._connected(self.transport)
        assert self.said() == [
            "AUTH s secret",
            "CLIENT SETNAME sentinel-aaaaaaaa-cmd",
            *"MULTI PING EXEC MULTI PING".split(),
        ]

    def _dial(self, connected: Callable[[Transport], Handler], failed: Callable[[str], None]) -> RecordingTransport:
        self._connected = connected
        return RecordingTransport()

    def said(self) -> list[str]:
        reader = RequestReader(10_000)
        reader.feed(self.transport.take())
        found = []
        while (argv := reader.next(False)) is not None:
            found.append(b" ".join(argv).decode())
        return found

    def answer(self, text: str) -> None:
        self.handler.received(text.encode())


@pytest.mark.parametrize("refused", [(), (NO_REWRITE,)])
def test_the_orders_are_queued_and_never_carried_out(refused: tuple[str, ...]) -> None:
    it = World()
    it.answer("+OK\r\n+OK\r\n" + BEGUN[:-1])
    assert it.said() == [], "the transaction has not begun"
    it.answer(BEGUN[-1])
    assert it.said() == ["SLAVEOF nobody no-port", "CONFIG REWRITE", "CLIENT KILL TYPE nobody"]
    it.answer("+QUEUED\r\n")
    assert it.said() == [], "each is said once"
    it.answer(f"-{refused[0]}\r\n+QUEUED\r\n" if refused else "+QUEUED\r\n+QUEUED\r\n")
    assert it.model.heard == [OrdersTried(LINK, refused)]
    assert it.transport.closed
    assert it.said() == []


@pytest.mark.parametrize("error", [NO_MULTI, "ERR unknown command 'MULTI', with args beginning with: "])
def test_a_server_without_transactions_gets_no_order_and_refuses_none(error: str) -> None:
    """When it is promoted, it carries out one order after the other."""
    it = World()
    it.answer(f"+OK\r\n+OK\r\n-{error}\r\n+PONG\r\n-ERR EXEC without MULTI\r\n-{error}\r\n+PONG\r\n")
    assert it.said() == []
    assert it.model.heard == [OrdersTried(LINK, ())]


def test_who_may_not_end_a_transaction_learns_that_and_the_rest() -> None:
    it = World()
    nested = "-ERR MULTI calls can not be nested\r\n"
    it.answer(f"+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n-{NO_EXEC}\r\n{nested}+QUEUED\r\n")
    it.answer("+QUEUED\r\n" * 3)
    assert it.model.heard == [OrdersTried(LINK, (NO_EXEC,))]


@pytest.mark.parametrize(
    "text",
    [
        "-WRONGPASS invalid username-password pair\r\n+OK\r\n" + "-NOAUTH Authentication required.\r\n" * 5,
        "+OK\r\n+OK\r\n+OK\r\n-LOADING wait\r\n-EXECABORT\r\n+OK\r\n-LOADING wait\r\n",
        "-DENIED running in protected mode\r\n",
        "HTTP/1.1 400 Bad Request\r\n",
    ],
)
def test_a_server_that_says_neither_yes_nor_no_says_nothing(text: str) -> None:
    it = World()
    it.answer(text)
    it.handler.ended()
    assert it.model.heard == []
    assert it.transport.closed
