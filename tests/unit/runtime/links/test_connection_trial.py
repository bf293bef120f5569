"""Before a switchover, the leader opens new connections to a replica until one succeeds."""

from types import SimpleNamespace

import trio

from tests.unit.runtime.clients.port import RecordingTransport
from tests.unit.runtime.links.scripted import FarEnd
from trio_sentinel.model.values import Address, ServerLink
from trio_sentinel.runtime.links.connection_trial import try_connections
from trio_sentinel.runtime.links.conversation import Conversation


def hangs(connected, failed):
    return RecordingTransport()


def is_refused(connected, failed):
    failed("Connection refused")
    return RecordingTransport()


async def test_each_attempt_is_reported_and_only_a_timeout_prolongs_the_next(autojump_clock):
    """The last server accepts the connection, but is too busy to reply."""
    dials, heard = iter([is_refused, hangs, hangs, FarEnd().dial]), []
    model = SimpleNamespace(hear=lambda tried: heard.append((trio.current_time(), tried.has_connected)))
    await try_connections(model, ServerLink("mymaster", Address("db", 6379)), lambda: Conversation(next(dials)))
    assert heard == [(0, False), (2, False), (5.5, False), (12, True)]
