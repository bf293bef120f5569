"""While writes are paused, the leader asks the target of a switchover to acknowledge its offset."""

import pytest
import trio

from tests.unit.runtime.links.scripted import FarEnd
from trio_sentinel.runtime.links.acknowledgements import request_acknowledgements
from trio_sentinel.runtime.links.conversation import Conversation


@pytest.mark.parametrize(("last", "took_s"), [("+PONG", 6), ("-NOPERM\r\n+PONG", 0.2)])
async def test_the_request_is_repeated_until_it_is_refused_or_the_pause_ends(nursery, autojump_clock, last, took_s):
    replica = FarEnd()

    async def answer():
        for reply in ("+PONG", last):
            await trio.sleep(0.1)
            assert await replica.commands() == ["REPLCONF GETACK *", "PING"]
            await replica.answer(f"{reply}\r\n")

    nursery.start_soon(answer)
    await request_acknowledgements(Conversation(replica.dial), 6)
    assert trio.current_time() == pytest.approx(took_s)
