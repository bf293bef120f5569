"""The relay of ``serve`` for a server of a local deployment. It runs in the deployment's thread, like the sentinels."""

from __future__ import annotations

from collections.abc import Sequence

from trio_sentinel.client.access import Access
from trio_sentinel.follow.start import settings_of
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Address
from trio_sentinel.serve.relay.service import Relay
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.serve.supervisor import Plan
from trio_sentinel.testing.servers import Server


def make_relay(server: Server, master: str, sentinels: Sequence[Address], log: Log) -> Relay:
    """It listens behind the second port of the server's entrance. Raises StartupError."""
    first, second = server.entrance.address, server.entrance.second
    assert second is not None
    conf = ServerConf(port=first.port, bind=(server.source,), announced_host=first.host)
    plan = Plan(
        words=server.program,
        conf=conf,
        settings=settings_of(master, sentinels, user=None, password=None),
        sentinels=Access(),
        servers=Access(),
        failover_timeout_s=0,  # the relay neither starts nor stops its server
        handover_timeout_s=0,
    )
    return Relay(second.address.port, plan, Access, log)
