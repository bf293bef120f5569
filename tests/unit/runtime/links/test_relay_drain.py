"""Before a switchover, the leader waits until the master's relay has delivered its replies."""

import pytest
import trio

from tests.unit.runtime.links.scripted import FarEnd
from trio_sentinel.runtime.links.conversation import Conversation
from trio_sentinel.runtime.links.relay_drain import drain_relay
from trio_sentinel.wire.barrier import DRAIN_CHANNEL, DRAIN_S


@pytest.mark.parametrize(("last", "took_s"), [(":0", 0.2), ("-NOPERM", 0.2), (":1", DRAIN_S)])
async def test_the_wait_ends_with_the_relays_subscription_or_at_its_limit(nursery, autojump_clock, last, took_s):
    master = FarEnd()

    async def answer():
        for reply in (":1", last):
            await trio.sleep(0.1)
            assert await master.commands() == [f"SPUBLISH {DRAIN_CHANNEL} "]
            await master.answer(f"{reply}\r\n")

    nursery.start_soon(answer)
    await drain_relay(Conversation(master.dial))
    assert trio.current_time() == pytest.approx(took_s)
