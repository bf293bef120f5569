"""What the relay's tunnels carry from one term into the next."""

import trio

from trio_sentinel.serve.relay.metrics import Counters
from trio_sentinel.serve.relay.tunnels import Tunnels


async def test_a_drain_that_begins_as_its_term_ends_holds_back_no_later_request():
    """A frozen ``serve`` wakes up to the announcement of a switchover and to the end of its term at the same time."""
    tunnels = Tunnels(None, 6379, Counters(), bytes)
    tunnels.disconnect()
    with trio.CancelScope() as term:
        term.cancel()
        await tunnels.drain()
    assert not tunnels.holds_requests
