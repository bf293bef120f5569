"""What a server that does not know a command can still do."""

from __future__ import annotations

import pytest

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.servers.problems import refusals
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, ServerLink


def test_the_reason_says_that_a_plain_failover_still_works() -> None:
    assert "only a coordinated failover needs" in because(Code.FAILOVER_MISSING, master="m").text


@pytest.mark.parametrize("quote", ["'", "`"])
def test_only_a_coordinated_failover_needs_failover(quote: str) -> None:
    """Redis 6.2 and older write other quotes. Its replicas can be promoted all the same."""
    error = f"ERR unknown command {quote}FAILOVER{quote}, with args beginning with: "
    link = ServerLink("m", Address("10.0.0.1", 6379))
    server = ServerObservation(link=link, last_ok_at_ms=0, last_pong_at_ms=0, ping_since_ms=None)
    server.denied = (error,)
    assert server.missing_command is None
    again = error + "'ABORT'"
    server.denied = (error, again)
    master = Master(name="m", address=link.address, settings=MasterSettings(quorum=1))
    (reason,) = refusals(server, master)
    assert reason == because(Code.FAILOVER_MISSING, master="m")
    assert reason.hint.endswith("SENTINEL FAILOVER m")
    other = error.replace("FAILOVER", "CONFIG")
    server.denied = (error, other)
    assert server.missing_command == other
