"""The applications of a day, and the history of what they were told.

Every write has a number. Its first command counts that number in the hash `BEGUN`, and its last one in `ENDED`, so the
data shows whether the random commands between them were applied never, once, twice or in part.
"""

from __future__ import annotations

import itertools
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from random import Random
from typing import Any

from tests.lab.harness.connection import Conn, packed
from tests.lab.harness.generated import DISCOVERY_PORT, NAME, WRITE_PORT, Generated, Host
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT
from tests.lab.harness.processes import Address
from tests.lab.search.commands import Grammar
from tests.lab.search.oracle import BEGUN, ENDED, PLAIN, Write
from tests.lab.search.schedule import Day, Load

TIMEOUT_S, RETRY_S, WAIT_MS, DATABASES = 6.0, 0.3, 1000, 3
PAUSE_S = {"busy": 0.06, "light": 2.0}
SCRIPT = """redis.call('HINCRBY', KEYS[1], ARGV[1], 1)
redis.pcall(unpack(ARGV, 2))
return redis.call('HINCRBY', KEYS[2], ARGV[1], 1)"""


class Clients:
    """Some find the master as the manual says. One for each host also stays with that server whatever its role, which
    exposes every writable master: it reads, and tries to write with WAIT."""

    def __init__(self, site: Generated, day: Day, grammar: Grammar) -> None:
        self.load: Load = "idle"
        self.writes: list[Write] = []
        """The acknowledged ones, in the order of their replies."""
        self.stale_reads: list[int] = []
        """Confirmed writes that a later read through the relay did not see."""
        self.fresh_reads = 0
        self.served_at_s = time.monotonic()
        """When a client that follows the manual last had a write acknowledged."""
        self.each_served_at_s: dict[str, float] = {}
        """The same for each of them."""
        self.accepted: Counter[str] = Counter()
        """How often the servers have run each random command without an error."""
        self._site, self._day, self._grammar = site, day, grammar
        self._has_relay = day.setup == "durable"
        self._numbers, self._ending = itertools.count(), threading.Event()
        self._last_confirmed: Write | None = None
        self._tasks: list[Future[None]] = []
        self._busy: list[threading.Lock] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        hosts = self._site.hosts
        writers = {f"the client of sentinel {first + 1}": partial(self._discover, first) for first in range(2)}
        if self._day.haproxy:
            writers["the client of HAProxy"] = lambda rng: (rng.choice(hosts).address, WRITE_PORT)
        self.each_served_at_s = dict.fromkeys(writers, 0.0)
        clients = [(find, partial(self._use_master, name)) for name, find in writers.items()]
        clients += [(partial(self._discover, 2), self._read_last_write)] * self._has_relay
        clients += [(lambda _, host=host: (host.address, SERVER_PORT), self._use_server) for host in hosts]
        with ThreadPoolExecutor(len(clients)) as pool:
            for number, (find, act) in enumerate(clients):
                self._tasks.append(pool.submit(self._run, Random(f"{self._day.seed}/{number}"), find, act))
            try:
                yield
            finally:
                self._ending.set()
        self.raise_errors()

    def raise_errors(self) -> None:
        """A client that has crashed must not be taken for an outage."""
        for task in filter(Future.done, self._tasks):
            task.result()

    def rest(self) -> None:
        """Return once no request is in flight."""
        self.load = "idle"
        for lock in self._busy:
            with lock:
                pass
        self._last_confirmed = None  # the oracle judges those

    def _run(self, rng: Random, find: Callable[[Random], Address], act: Callable[[Conn, Random], None]) -> None:
        """A connection is kept until it fails, and no request is repeated."""
        self._busy.append(busy := threading.Lock())
        while not self._ending.wait(RETRY_S):
            with suppress(OSError), closing(self._site.connect(find(rng), "app", TIMEOUT_S)) as conn:
                while not self._ending.wait(rng.uniform(0, 2 * PAUSE_S.get(self.load, 0.1))):
                    with busy:
                        if self.load != "idle":
                            act(conn, rng)

    def _discover(self, first: int, _: Random) -> Address:
        hosts: list[Host] = self._site.hosts
        for host in hosts[first:] + hosts[:first]:
            sentinel = (host.address, DISCOVERY_PORT if self._has_relay else SENTINEL_PORT)
            with suppress(OSError), closing(self._site.connect(sentinel, "app", 1.0)) as conn:
                if isinstance(reply := conn.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME), list):
                    return reply[0], int(reply[1])
        raise ConnectionError("no sentinel names a master")

    def _use_master(self, name: str, conn: Conn, rng: Random) -> None:
        if rng.random() < 0.1:
            conn.ask(rng.choice(("PUBLISH", "SPUBLISH")), "news", "x" * rng.choice((1, 100, 5000)))
        elif self._write(conn, rng, waits=False):
            self.served_at_s = self.each_served_at_s[name] = time.monotonic()
        else:
            raise ConnectionError("it may not be the master")

    def _use_server(self, conn: Conn, rng: Random) -> None:
        if rng.random() < 0.2:
            self._write(conn, rng, waits=True)
        else:
            self._transact(conn, rng.randrange(DATABASES), [self._grammar.draw(rng, is_write=False) for _ in range(3)])

    def _read_last_write(self, conn: Conn, _: Random) -> None:
        if (write := self._last_confirmed) is not None:
            reply = _send(conn, write.database, ("HGET", write.key, write.number))
            if reply is None:
                self.stale_reads.append(write.number)
            elif isinstance(reply, Exception):
                raise ConnectionError(reply)
            else:
                self.fresh_reads += 1

    def _write(self, conn: Conn, rng: Random, *, waits: bool) -> bool:
        """Returns whether it was acknowledged."""
        number, database, key, sent_at_s = next(self._numbers), rng.randrange(DATABASES), ENDED, time.monotonic()
        address, port = conn.sock.getpeername()
        body = [self._grammar.draw(rng, is_write=True) for _ in range(rng.randint(1, 4))]
        if rng.random() < 0.02:
            body.insert(0, ("set", ["SET", "large", rng.randbytes(rng.choice((5000, 50_000, 500_000))).hex()]))
        match rng.choice(("plain", "script", "transaction", "transaction")):
            case "plain":
                reply = _send(conn, database, ("HINCRBY", key := PLAIN, number, 1))
            case "script":
                reply = _send(conn, database, ("EVAL", SCRIPT, 2, BEGUN, ENDED, number, *body[0][1]))
            case _:
                begin, end = (("hincrby", ["HINCRBY", one, number, 1]) for one in (BEGUN, ENDED))
                reply = self._transact(conn, database, [begin, *body, end])
        if not isinstance(reply, int):
            return False
        server = None if port == WRITE_PORT else address
        write = Write(number, database, key, server, sent_at_s, time.monotonic(), self._has_relay and not waits)
        self.writes.append(write)
        if waits:
            replicas = conn.ask("WAIT", self._day.minority, WAIT_MS)
            write.is_confirmed = isinstance(replicas, int) and replicas >= self._day.minority
        if write.is_confirmed:
            self._last_confirmed = write
        return True

    def _transact(self, conn: Conn, database: int, commands: list[tuple[str, list[object]]]) -> Any:
        """Returns the reply to the last command, or the error of the transaction."""
        replies = _send(conn, database, ("MULTI",), *(words for _, words in commands), ("EXEC",))
        if not isinstance(replies, list):
            return replies
        pairs = zip(commands, replies, strict=True)
        self.accepted.update(name for (name, _), reply in pairs if not isinstance(reply, Exception))
        return replies[-1]


def _send(conn: Conn, database: int, *commands: Any) -> Any:
    """In one pipeline. Returns the last reply. Redis 8 replies twice to some wrong arguments, as the PING reveals."""
    conn.sock.sendall(b"".join(packed(*words) for words in (("SELECT", database), *commands, ("PING",))))
    selected, *replies, pong = [conn.read() for _ in range(2 + len(commands))]
    if pong != "PONG":
        raise ConnectionError(pong)
    return replies[-1] if selected == "OK" else selected
