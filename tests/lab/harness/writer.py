"""Clients that write numbered keys without stopping, and the history of what was acknowledged."""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, nullcontext
from typing import Any

import redis
from attrs import define, evolve, field, frozen
from redis.sentinel import Sentinel as SentinelClient

from tests.lab.harness.connection import Conn, packed
from tests.lab.harness.machines import Machine
from tests.lab.harness.processes import NO_ANSWER, Address, Node
from tests.lab.harness.sentinels import MASTER, Sentinel

_NUMBERS = itertools.count()
"""Shared by all writers, so that no key is written twice."""


@frozen
class Write:
    """A write that a server has acknowledged."""

    number: int
    at: float
    server: str
    """``host:port``."""
    replicas: int | None
    """How many replicas had it by the answer to WAIT; None if the client did not ask."""


@define(eq=False)
class Client:
    """A minimal client. Like most libraries it keeps its connection until there is an error, and then asks the next
    sentinel for the master."""

    sentinels: Sequence[Address]
    """Read again for each lookup, so the list may change."""
    period_s: float
    timeout_s: float | None = 1.0
    machine: Machine | None = None
    """Where it runs; None for loopback."""
    wait: tuple[int, int] | None = None
    """The arguments of WAIT: replicas and milliseconds."""
    retry_s: float = 0.0
    """An additional pause after an error."""
    server: str = field(default="", init=False)
    _conn: Conn | None = field(default=None, init=False)
    _lookups: Iterator[int] = field(factory=itertools.count, init=False)

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        """Yields 0 when the write is acknowledged, and then the answer to WAIT if there is to be one."""
        try:
            self._send(("SET", f"write:{number}", number))
            yield 0
            if wait is not None:
                yield self._send(("WAIT", *wait))
        except OSError:
            self.close()
            raise

    def _send(self, *commands: tuple[object, ...]) -> Any:
        """The last reply. An error reply raises ConnectionError."""
        if self._conn is None:
            self._conn = self._connect()
        self._conn.sock.sendall(b"".join(packed(*command) for command in commands))
        replies = [self._conn.read() for _ in commands]
        for reply in replies:
            if isinstance(reply, Exception):
                raise ConnectionError(str(reply))
        return replies[-1]

    def _connect(self) -> Conn:
        sentinels = [*self.sentinels]
        host, port = sentinels[next(self._lookups) % len(sentinels)]
        with closing(Conn(port, host, self.timeout_s)) as sentinel:
            master = sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)
        if not isinstance(master, list):
            raise ConnectionError(f"the sentinel names no master: {master}")
        self.server = ":".join(master)
        return Conn(int(master[1]), master[0], self.timeout_s)

    def close(self) -> None:
        if self._conn is not None:
            self._conn.close()
            self._conn = None


class RedisPyClient(Client):
    """The Sentinel class of redis-py, which learns of a failover as applications do. Without `timeout_s` it has the
    library's defaults."""

    _master: redis.Redis | None = None

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        if self._master is None:
            options = {} if self.timeout_s is None else {"socket_timeout": self.timeout_s}
            self._master = SentinelClient(self.sentinels, **options).master_for(MASTER, **options)
        if wait is None:
            reply, replicas = self._master.set(f"write:{number}", number), 0
        else:  # one pipeline is one connection, so WAIT refers to this write
            pipeline = self._master.pipeline(transaction=False).set(f"write:{number}", number)
            reply, replicas = pipeline.execute_command("WAIT", *wait).execute(raise_on_error=False)
        if reply is not True:
            raise ConnectionError(repr(reply))
        self.server = ":".join(map(str, self._master.connection_pool.master_address))
        yield replicas if isinstance(replicas, int) else 0

    def close(self) -> None:
        if self._master is not None:
            self._master.close()


class Writer:
    """Runs each of `clients` in a thread while the block runs. For `sentinels` it adds the usual one: redis-py, asking
    for the confirmation of two replicas."""

    def __init__(self, sentinels: Sequence[Sentinel] = (), *, clients: Sequence[Client] = ()) -> None:
        if addresses := [one.listens_at for one in sentinels]:
            clients = [*clients, RedisPyClient(addresses, 0.004, wait=(2, 50), retry_s=0.05)]
        self.writes: list[Write] = []
        """Those of one client are in the order of time."""
        self.failures: list[str] = []
        self._bugs: list[Exception] = []
        self._ending = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=[one], name="writer", daemon=True) for one in clients]

    def __enter__(self) -> Writer:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ending.set()
        for thread in self._threads:
            thread.join(30.0)
            assert not thread.is_alive(), "the writer hangs"
        if self._bugs:  # a client that ended early would make a run look better than it was
            raise self._bugs[0]

    def _run(self, client: Client) -> None:
        try:
            with client.machine.inside() if client.machine else nullcontext(), closing(client):
                while not self._ending.is_set():
                    began = time.monotonic()
                    self._write(client, next(_NUMBERS))
                    time.sleep(max(began + client.period_s - time.monotonic(), client.period_s / 2))
        except Exception as bug:
            self._bugs.append(bug)

    def _write(self, client: Client, number: int) -> None:
        write, wait = None, client.wait
        try:
            for replicas in client.write(number, wait):
                write = write or Write(number, time.monotonic(), client.server, None)
                if wait is not None:
                    write = evolve(write, replicas=replicas)
        except NO_ANSWER as error:
            self.failures.append(repr(error))
            time.sleep(client.retry_s)
        if write is not None:  # it was acknowledged, whatever became of WAIT
            self.writes.append(write)

    @property
    def acknowledged(self) -> list[int]:
        """The numbers of the acknowledged writes."""
        return [write.number for write in self.writes]

    @property
    def confirmed(self) -> dict[int, int | None]:
        """How many replicas had each of them when WAIT returned."""
        return {write.number: write.replicas for write in self.writes}

    def more_than(self, count: int) -> bool:
        """Have more than `count` writes been acknowledged?"""
        return len(self.writes) > count

    def gaps(self, since: float = 0.0, until: float = float("inf")) -> list[float]:
        """The seconds between consecutive acknowledgements, for the gaps that overlap this period."""
        times = sorted(write.at for write in self.writes)
        return [later - earlier for earlier, later in itertools.pairwise(times) if later > since and earlier < until]

    def lost_on(self, server: Node) -> list[int]:
        """The acknowledged writes that `server` does not have."""
        present = set(server.client.scan_iter("write:*", count=10_000))
        return [number for number in self.acknowledged if f"write:{number}" not in present]
