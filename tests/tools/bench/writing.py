"""``python -m tests.tools.bench.writing CLIENT FILE PORT ...``: a client that writes to the master that these sentinels
name, and notes each acknowledged write and each error in FILE with its time. It ends when it is killed."""

from __future__ import annotations

import sys
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final, TextIO

import anyio

from tests.tools.bench.harness import LOOPBACK, MASTER

PAUSE_S: Final = 0.01
Ports = list[int]


class Notes:
    """The file that the measurement reads: ``TIME KEY``, or ``TIME !`` for an error."""

    def __init__(self, client: str, file: TextIO) -> None:
        self._client = client.replace(" ", "-")
        self._file = file
        self._number = 0

    def next(self) -> str:
        """The key for the next write."""
        self._number += 1
        return f"{self._client}:{self._number}"

    def note(self, word: str) -> None:
        """Something has happened now."""
        self._file.write(f"{time.monotonic()} {word}\n")
        self._file.flush()


def _write(set_key: Callable[[str, str], Any], notes: Notes) -> None:
    while True:
        key = notes.next()
        try:
            set_key(key, "1")
        except Exception:
            notes.note("!")
        else:
            notes.note(key)
        time.sleep(PAUSE_S)


async def _write_async(set_key: Callable[[str, str], Awaitable[Any]], notes: Notes) -> None:
    while True:
        key = notes.next()
        try:
            await set_key(key, "1")
        except Exception:
            notes.note("!")
        else:
            notes.note(key)
        await anyio.sleep(PAUSE_S)


def _addresses(ports: Ports) -> list[tuple[str, int]]:
    return [(LOOPBACK, port) for port in ports]


def _redis_sentinel(ports: Ports, notes: Notes) -> None:
    from redis.sentinel import Sentinel

    _write(Sentinel(_addresses(ports)).master_for(MASTER).set, notes)


def _coredis_sentinel(ports: Ports, notes: Notes) -> None:
    from coredis import Sentinel

    async def main() -> None:
        sentinel: Any = Sentinel(_addresses(ports))
        async with sentinel, sentinel.primary_for(MASTER) as client:
            await _write_async(client.set, notes)

    anyio.run(main, backend="trio")


def _follow_redis(ports: Ports, notes: Notes) -> None:
    import redis

    from trio_sentinel import follow_master

    with follow_master(MASTER, _addresses(ports)) as master:
        _write(redis.Redis(connection_pool=master.redis_pool()).set, notes)


def _follow_valkey(ports: Ports, notes: Notes) -> None:
    import valkey.asyncio

    from trio_sentinel import follow_master

    async def main() -> None:
        async with follow_master(MASTER, _addresses(ports)) as master:
            await _write_async(valkey.asyncio.Valkey(connection_pool=master.valkey_pool()).set, notes)

    anyio.run(main, backend="asyncio")


def _follow_coredis(ports: Ports, notes: Notes) -> None:
    import coredis

    from trio_sentinel import follow_master

    async def main() -> None:
        async with follow_master(MASTER, _addresses(ports)) as master:
            client: Any = coredis.Redis(connection_pool=master.coredis_pool())
            async with client:
                await _write_async(client.set, notes)

    anyio.run(main, backend="trio")


CLIENTS: dict[str, Callable[[Ports, Notes], None]] = {
    "redis-py Sentinel": _redis_sentinel,
    "coredis Sentinel": _coredis_sentinel,
    "follow_master redis-py": _follow_redis,
    "follow_master valkey-py asyncio": _follow_valkey,
    "follow_master coredis Trio": _follow_coredis,
}
"""The Sentinel classes of the libraries with their defaults, and ours."""

if __name__ == "__main__":
    with open(sys.argv[2], "w") as file:
        CLIENTS[sys.argv[1]](list(map(int, sys.argv[3:])), Notes(sys.argv[1], file))
