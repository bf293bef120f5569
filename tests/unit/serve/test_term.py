"""What one term of the relay leaves to the next."""

from contextlib import asynccontextmanager
from types import SimpleNamespace

from trio_sentinel.serve.relay import term as terms
from trio_sentinel.serve.relay.metrics import Counters
from trio_sentinel.serve.relay.tunnels import Tunnels


async def test_a_drain_that_begins_as_its_term_ends_holds_back_no_later_request(monkeypatch):
    """A frozen ``serve`` wakes up to the announcement of a switchover and to the end of its term at the same time."""
    tunnels = Tunnels(None, 6379, Counters(), bytes, print)
    term = terms.Term(None, tunnels, None, lambda: None, None, print)

    async def subscribe(*words):
        return words

    async def hear():
        term._end("demoted")

    @asynccontextmanager
    async def open_connection(*place, **options):
        yield SimpleNamespace(ask=subscribe, hear=hear)

    monkeypatch.setattr(terms, "open_connection", open_connection)
    with term._scope:
        await term._drain_for_switchovers()
    assert (term.why, tunnels.holds_requests) == ("demoted", False)
