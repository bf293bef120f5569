"""The dataset, and an application that keeps overwriting it without ``WAIT``."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from attrs import define

from tests.lab.harness.connection import Conn
from tests.lab.harness.generated import NAME, WRITE_PORT, Generated
from tests.lab.harness.writer import Client
from tests.lab.size.site import CONNECT_S, DURABLE

VALUE_BYTES = 300
KEYS_PER_MB = 2700
"""With the server's overhead for each key."""
PERIOD_S, SENTINEL_TIMEOUT_S = 0.01, 0.3
_TEXT = random.Random(0).randbytes(2**19).hex()


def _value() -> str:
    """Hexadecimal digits, which the servers cannot compress."""
    at = random.randrange(len(_TEXT) - VALUE_BYTES)
    return _TEXT[at : at + VALUE_BYTES]


def write_dump(path: Path, keys: int) -> None:
    """An RDB file of strings, without a checksum. Like a server's, it announces its keys, or it would load slower."""
    length = (0x4000 | VALUE_BYTES).to_bytes(2)
    with path.open("wb") as file:
        file.write(b"REDIS0009\xfe\x00\xfb\x80%b\x00" % keys.to_bytes(4))
        for number in range(keys):
            key = b"key:%d" % number
            file.write(b"\x00%c%b%b%b" % (len(key), key, length, _value().encode()))
        file.write(b"\xff" + bytes(8))


@define(eq=False, kw_only=True)
class Application(Client):
    """A Sentinel client over TLS; in the durable set-up, a client of HAProxy. Each of its writes is a pipeline, whose
    last command sets a bit in ``written``."""

    keys: int
    rate: int
    site: Generated
    setup: str
    sizes: dict[int, int]
    """How many commands each pipeline had."""
    _sent_at: float = 0.0

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        elapsed_s, self._sent_at = min(time.monotonic() - self._sent_at, 10 * PERIOD_S), time.monotonic()
        self.sizes[number] = count = max(1, round(self.rate * elapsed_s))
        commands = [("SET", f"key:{random.randrange(self.keys)}", _value()) for _ in range(count - 1)]
        try:
            self._send(*commands, ("SETBIT", "written", number, 1))
        except OSError:
            self.close()
            raise
        yield 0

    def _connect(self) -> Conn:
        """It stays with a sentinel until that fails."""
        if self.setup == DURABLE:
            return self.site.connect(("127.0.0.1", WRITE_PORT), "app", self.timeout_s, CONNECT_S)
        try:
            with closing(self.site.connect(self.sentinels[0], "app", SENTINEL_TIMEOUT_S, CONNECT_S)) as sentinel:
                master = sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
            if not isinstance(master, list):
                raise ConnectionError(f"the sentinel names no master: {master}")
        except OSError:
            self.sentinels = [*self.sentinels[1:], self.sentinels[0]]
            raise
        return self.site.connect((master[0], int(master[1])), "app", self.timeout_s, CONNECT_S)
