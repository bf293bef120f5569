"""What one term of the relay leaves to the next."""

from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
import trio

from trio_sentinel.client.access import Access
from trio_sentinel.model.values import Address
from trio_sentinel.serve.relay import term as terms
from trio_sentinel.serve.relay.metrics import Counters
from trio_sentinel.serve.relay.tunnels import Tunnels


@pytest.mark.parametrize("has_ended", [False, True])
async def test_a_drain_holds_back_requests_only_in_its_own_term(monkeypatch, autojump_clock, has_ended):
    """A frozen ``serve`` wakes up to the announcement of a switchover and to the end of its term at the same time."""
    tunnels = Tunnels(None, 6379, Counters(), bytes, print)
    term = terms.Term(None, tunnels, None, lambda: None, None, print)

    async def subscribe(*words):
        return words

    async def hear():
        if has_ended:
            term._end("demoted")

    @asynccontextmanager
    async def open_connection(*place, **options):
        yield SimpleNamespace(ask=subscribe, hear=hear)

    monkeypatch.setattr(terms, "open_connection", open_connection)
    with term._scope, trio.move_on_after(terms.HOLD_S / 2):
        await term._drain_for_switchovers()
    assert tunnels.holds_requests is not has_ended


async def test_a_term_waits_for_a_slow_tls_handshake(autojump_clock):
    reactor = SimpleNamespace(dial=lambda *place, **options: None)
    term = terms.Term(reactor, None, Address("127.0.0.1", 6379), Access, None, print)
    with trio.move_on_after(5):
        await term.run()
    assert (term.why, term.denial) == ("", "")
