"""`follow_master` with passwords and TLS, to sentinels and to servers, for each client library."""

from __future__ import annotations

import ssl
from pathlib import Path
from typing import Any

import anyio
import coredis
import pytest
import redis
import valkey.asyncio

from tests.lab.harness.certificates import Certificates
from tests.lab.harness.lab import LOOPBACK, MASTER, Lab
from tests.lab.harness.sentinels import Kind
from tests.lab.harness.servers import redis7_binary
from tests.real.port.test_tls import run_child, tls_only
from trio_sentinel import NoMaster, follow_master
from trio_sentinel.follow.start import Following

pytestmark = [pytest.mark.real, pytest.mark.needs_redis7]


def test_clients_log_in_over_tls(lab: Lab, tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)
    server, sentinel = lab.ports.claim(), lab.ports.claim()
    data = [*tls_only(certificates, server), "requirepass data"]
    watch = [*tls_only(certificates, sentinel), "requirepass watch", f"sentinel monitor {MASTER} {LOOPBACK} {server} 1"]
    watch.append(f"sentinel auth-pass {MASTER} data")
    children = [
        run_child(lab, "server", [redis7_binary("redis-server"), "CONF"], data, tmp_path),
        run_child(lab, "sentinel", Kind.OURS.command(Path("CONF")), watch, tmp_path),
    ]
    tls = ssl.create_default_context(cafile=certificates.authority)
    tls.load_cert_chain(certificates.certificate, certificates.key)

    def follow(sentinel_password: str = "watch", timeout: float = 30.0) -> Following:
        given: dict[str, Any] = {"password": "data", "tls": tls, "sentinel_tls": tls, "timeout": timeout}
        return follow_master(MASTER, [(LOOPBACK, sentinel)], sentinel_password=sentinel_password, **given)

    async def on_asyncio() -> None:
        async with follow() as master, valkey.asyncio.Valkey.from_pool(master.valkey_pool()) as client:
            assert await client.incr("clients") == 2

    async def on_trio() -> None:
        async with follow() as master, coredis.Redis(connection_pool=master.coredis_pool()) as client:
            assert await client.incr("clients") == 3

    try:
        for child in children:
            child.spawn()
        with follow() as blocking:
            assert redis.Redis(connection_pool=blocking.redis_pool()).incr("clients") == 1
        anyio.run(on_asyncio, backend="asyncio")
        anyio.run(on_trio, backend="trio")
        with follow("wrong", timeout=5.0) as blocking, pytest.raises(NoMaster, match="WRONGPASS"):
            blocking.address()
    finally:
        for child in children:
            child.clean_up()
