"""Clients behind the relay. They send no WAIT, so every reply counts as a promise."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import redis
from attrs import define, field
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.lab.harness.connection import Conn
from tests.lab.harness.lab import MASTER
from tests.lab.harness.writer import Client
from trio_sentinel.follow import pools

RELAY_PORT, DISCOVERY_PORT = 9379, 29379


@define
class Ledger:
    """What all clients of a deployment know together."""

    last: int | None = None
    """The write that was acknowledged last."""
    by_client: Counter[str] = field(factory=Counter)
    """The acknowledged writes of each library."""
    reads: int = 0
    stale: list[str] = field(factory=list)


@define(eq=False)
class RelayedClient(Client):
    """Connects to whatever a sentinel's discovery port reports."""

    ledger: Ledger = field(kw_only=True)

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        for replicas in super().write(number, wait):
            self.ledger.last = number
            yield replicas

    def open(self) -> Conn:
        """Another connection from its machine."""
        with self.machine.inside():
            return self._connect()


class RedisPySentinel(RelayedClient):
    """The same with the Sentinel class of redis-py."""

    _client: redis.Redis | None = None

    def _make(self, **options: object) -> redis.Redis:
        return redis.Sentinel(self.sentinels, sentinel_kwargs=options, **options).master_for(MASTER)

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        timeouts = {"socket_timeout": self.timeout_s, "socket_connect_timeout": self.timeout_s}
        self._client = self._client or self._make(retry=Retry(NoBackoff(), 0), **timeouts)
        transaction = self._client.pipeline().set(f"write:{number}", number).setbit("written", number, 1)
        *_, info, connection = transaction.info("replication").client_info().execute()
        self.server, self.replid, self.ledger.last = connection["laddr"], str(info["master_replid"]), number
        self.ledger.by_client[type(self).__name__] += 1
        yield 0

    def close(self) -> None:
        if self._client is not None:
            self._client.close()


class Follower(RedisPySentinel):
    """The same with ``follow_master``. A process has one thread for that, so there can be only one machine."""

    def _make(self, **options: object) -> redis.Redis:
        sentinels = ",".join(f"{host}:{port}" for host, port in self.sentinels)
        return pools.Redis.from_url(f"sentinel://{sentinels}/{MASTER}", **options)


class LocalRelayedClient(RelayedClient):
    """Always connects to the relay of its own machine."""

    def _connect(self) -> Conn:
        self.server = f"{self.machine.address}:{RELAY_PORT}"
        return Conn(RELAY_PORT, self.machine.address, self.timeout_s)


class LocalReader(LocalRelayedClient):
    """Reads the write that was acknowledged last, wherever that was. It writes nothing."""

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        if (last := self.ledger.last) is not None:
            try:
                is_there = self._send(("GETBIT", "written", last))
            except OSError:
                self.close()
                raise
            self.ledger.reads += 1
            self.ledger.stale += [] if is_there else [f"{self.machine.name} lacks write {last}"]
        return iter(())
