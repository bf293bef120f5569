"""A short conversation over a connection of its own."""

from __future__ import annotations

import pytest
import trio

from tests.unit.runtime.links.scripted import FarEnd
from tests.unit.runtime.links.test_link import LinkSetup, with_links
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Address, ServerLink
from trio_sentinel.runtime.links.conversation import MAX_UNREAD, Conversation, ConversationError
from trio_sentinel.wire.server_commands import commands


async def test_it_authenticates_renames_commands_and_skips_the_replies_to_the_login() -> None:
    async def test(setup: LinkSetup) -> None:
        setup.add_master(settings=MasterSettings(quorum=2, auth_pass="p", renamed_commands=(("PING", "P1"),)))
        async with setup.links.connect(setup.link()) as server:
            await server.send(("PING",))
            stream = await setup.server.accept()
            login = ("AUTH", "p"), ("CLIENT", "SETNAME", "sentinel-01234567-cmd")
            assert await stream.receive_some() == commands(None, *login, ("P1",))
            await stream.send_all(b"+OK\r\n-NOPERM\r\n+PONG\r\n")
            assert await server.reply() == b"PONG"
        assert await stream.receive_some() == b""

    await with_links(test)


@pytest.mark.parametrize("reason", ["Connection refused", "Failed to resolve hostname", "the port is 0"])
async def test_a_connection_that_cannot_be_opened_raises_with_the_reason(reason: str) -> None:
    async def test(setup: LinkSetup) -> None:
        setup.server.sock.close()
        other = {"Failed to resolve hostname": Address("db.example", 1), "the port is 0": Address("127.0.0.1", 0)}
        with pytest.raises(ConversationError, match=reason):
            async with setup.links.connect(ServerLink("mymaster", other.get(reason, setup.server.address))) as server:
                await server.send(("PING",))

    await with_links(test)


async def test_the_bytes_after_a_reply_can_be_read_raw_even_after_the_connection_has_ended() -> None:
    far = FarEnd()
    async with Conversation(far.dial) as server:
        far.handler.received(b"*2\r\n$3\r\na\nb\r\n:1\r\n+CONTINUE\r\n\x00not RESP\r\n")
        far.handler.ended()
        assert await server.replies(2) == [[b"a\nb", 1], b"CONTINUE"]
        assert await server.receive_bytes() == b"\x00not RESP\r\n"
        with pytest.raises(ConversationError, match="closed the connection"):
            await server.receive_bytes()


async def test_a_cancelled_task_sends_and_reads_nothing_and_loses_nothing() -> None:
    far = FarEnd()
    async with Conversation(far.dial) as server:
        far.handler.received(b"+PONG\r\n")
        for step in (server.reply, server.receive_bytes, lambda: server.send(("PING",))):
            with trio.CancelScope() as scope:
                scope.cancel()
                await step()
            assert scope.cancelled_caught
        assert await far.commands() == []
        assert await server.reply() == b"PONG"


async def test_a_flood_waits_in_the_socket_and_lets_other_tasks_run(autojump_clock: trio.abc.Clock) -> None:
    far = FarEnd()
    async with Conversation(far.dial) as server:
        far.handler.received(b"$1000000\r\n" + b"\n" * MAX_UNREAD)
        assert far.transport.paused
        async with trio.open_nursery() as nursery:
            nursery.start_soon(server.reply)
            for _ in range(3):
                await trio.lowlevel.checkpoint()
            assert far.transport.paused, "this task has run before everything was parsed"
            await trio.sleep(1)
            assert not far.transport.paused
            nursery.cancel_scope.cancel()
