"""A server is asked whether it would be promoted, and nothing is changed there."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock, wait_all_tasks_blocked

from tests.unit.runtime.clients.port import FakeModel
from tests.unit.runtime.links.scripted import FarEnd
from trio_sentinel.model.inputs import OrdersTried
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Channel, RunId, ServerLink
from trio_sentinel.runtime.links.conversation import Conversation
from trio_sentinel.runtime.links.permission_check import check_permissions
from trio_sentinel.wire import server_commands

LINK = ServerLink("m", Address("10.0.0.1", 6379))
BEGUN = "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n+OK\r\n+QUEUED\r\n"
"""The replies to the first commands after the login."""
NO_REWRITE = "NOPERM User s has no permissions to run the 'config|rewrite' command"
NO_MULTI = "NOPERM User s has no permissions to run the 'multi' command"
NO_EXEC = "NOPERM User s has no permissions to run the 'exec' command"


class World(FarEnd):
    """A server that is being checked."""

    def __init__(self) -> None:
        super().__init__()
        self.model = FakeModel()
        self.model.state.masters["m"] = Master(name="m", address=LINK.address, settings=MasterSettings(quorum=1))


@pytest.fixture
async def it(nursery: trio.Nursery, mock_clock: MockClock) -> World:
    it = World()
    login = server_commands.handshake(RunId("a" * 40), Channel.COMMAND, "s", "secret", None)
    nursery.start_soon(check_permissions, it.model, LINK, Conversation(it.dial, login))
    begin = "MULTI PING EXEC MULTI PING".split()
    assert await it.commands() == ["AUTH s secret", "CLIENT SETNAME sentinel-aaaaaaaa-cmd", *begin]
    return it


@pytest.mark.parametrize("refused", [(), (NO_REWRITE,)])
async def test_the_orders_are_queued_and_never_carried_out(
    it: World, mock_clock: MockClock, refused: tuple[str, ...]
) -> None:
    await it.answer("+OK\r\n+OK\r\n" + BEGUN[:-1])
    assert await it.commands() == [], "the transaction has not begun"
    await it.answer(BEGUN[-1])
    assert await it.commands() == ["SLAVEOF nobody no-port", "CONFIG REWRITE", "CLIENT KILL TYPE nobody"]
    await it.answer("+QUEUED\r\n")
    assert await it.commands() == [], "each is said once"
    await it.answer(f"-{refused[0]}\r\n+QUEUED\r\n" if refused else "+QUEUED\r\n+QUEUED\r\n")
    assert it.model.heard == [OrdersTried(LINK, refused)]
    assert it.transport.closed
    assert await it.commands() == []


@pytest.mark.parametrize("error", [NO_MULTI, "ERR unknown command 'MULTI', with args beginning with: "])
async def test_a_server_without_transactions_gets_no_order_and_refuses_none(
    it: World, mock_clock: MockClock, error: str
) -> None:
    """When it is promoted, it carries out one order after the other."""
    await it.answer(f"+OK\r\n+OK\r\n-{error}\r\n+PONG\r\n-ERR EXEC without MULTI\r\n-{error}\r\n+PONG\r\n")
    assert await it.commands() == []
    assert it.model.heard == [OrdersTried(LINK, ())]


async def test_who_may_not_end_a_transaction_learns_that_and_the_rest(it: World, mock_clock: MockClock) -> None:
    nested = "-ERR MULTI calls can not be nested\r\n"
    await it.answer(f"+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n-{NO_EXEC}\r\n{nested}+QUEUED\r\n")
    await it.answer("+QUEUED\r\n" * 3)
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
async def test_a_server_that_says_neither_yes_nor_no_says_nothing(it: World, mock_clock: MockClock, text: str) -> None:
    await it.answer(text)
    it.handler.ended()
    await wait_all_tasks_blocked()
    assert it.model.heard == []
    assert it.transport.closed


async def test_a_silent_server_is_left_at_the_deadline(it: World, mock_clock: MockClock) -> None:
    """The deadline follows from ``down-after-milliseconds``, so that a check can succeed on a slow network."""
    down_after_s = MasterSettings(quorum=1).down_after_ms / 1000
    mock_clock.jump(down_after_s)
    await wait_all_tasks_blocked()
    assert not it.transport.closed
    mock_clock.jump(4 * down_after_s)
    await wait_all_tasks_blocked()
    assert it.model.heard == []
    assert it.transport.closed
