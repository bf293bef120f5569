"""A client of one monitored server, or a subscriber, delays no failover of another master, and takes little memory."""

from __future__ import annotations

import contextlib
import statistics
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager

import pytest

from tests.lab.harness.processes import REPOSITORY
from tests.lab.hostile.comparison import OURS, PATIENCE_S, Attack, Deployment, deployment
from tests.tools.bench.harness import LOOPBACK, Conn, pairs, wait_for

pytestmark = [pytest.mark.real, pytest.mark.slow]

VICTIMS = 2
"""This many masters die during each attack, and as many before the first."""
USERS = ("user default on nopass ~* +@all &*", "user narrow on nopass ~* +@all &*sdown*")
SLOWER, NOISE_MS = 1.5, 300
"""A failover during an attack may take this much longer than before it; and what a busy machine adds."""


def fail_over(here: Deployment) -> float:
    """Kill some masters, one after the other; the median of the milliseconds until each is replaced."""
    return statistics.median(here.replace_next() for _ in range(VICTIMS))


# ---------------------------------------------------------------- attacks


def false_replicas(count: int, kind: str, size: int) -> Attack:
    """Replicas of the open master that do not exist, with an INFO of `size` bytes each."""

    @contextmanager
    def attack(here: Deployment) -> Iterator[None]:
        words = [sys.executable, "-m", "tests.lab.hostile.false_replicas", here.target.port, count, kind, size]
        process = subprocess.Popen([str(word) for word in words], stdin=subprocess.PIPE, cwd=REPOSITORY)
        conn = Conn(here.ports[0], timeout_s=PATIENCE_S)
        try:
            wait_for(lambda: _replicas(conn, here.target.name) >= count, "the false replicas are known", PATIENCE_S)
            yield
        finally:
            process.kill()
            process.communicate()
            conn.ask("SENTINEL", "RESET", here.target.name)
            conn.close()

    return attack


def _replicas(conn: Conn, name: str) -> int:
    return int(pairs(conn.ask("SENTINEL", "MASTER", name))["num-slaves"])


@contextmanager
def many_patterns(here: Deployment) -> Iterator[None]:
    """Subscriptions to 16,000 patterns that take long to compare."""
    asker = Conn(here.ports[0], timeout_s=PATIENCE_S)
    words = [[f"*?????ab{first}{number}*" for number in range(4000)] for first in range(4)]
    with contextlib.ExitStack() as stack:
        for patterns in words:
            stack.enter_context(_client(here.ports[0], ["PSUBSCRIBE", *patterns]))
        wait_for(lambda: "pubsub_patterns:16000" in asker.ask("INFO", "STATS"), "the patterns are there", PATIENCE_S)
        yield
    asker.close()


@contextmanager
def long_name(here: Deployment) -> Iterator[None]:
    """A subscription to as long a name as a request may have, by a user with a rule to compare it with."""
    with _client(here.ports[0], ["AUTH", "narrow", "x"], ["SUBSCRIBE", "sdown" + "x" * 4_000_000]):
        yield


@contextmanager
def many_hellos(here: Deployment) -> Iterator[None]:
    """Thousands of sentinels that do not exist say hello over the open master, all at once."""
    where = f"{LOOPBACK},{here.target.port},0"
    hellos = (f"{LOOPBACK},{number},{number:040d},0,{here.target.name},{where}" for number in range(1, 6000))
    with _client(here.target.port, *(["PUBLISH", "__sentinel__:hello", hello] for hello in hellos)):
        yield
    conn = Conn(here.ports[0], timeout_s=PATIENCE_S)
    conn.ask("SENTINEL", "RESET", here.target.name)
    conn.close()


@contextmanager
def _client(port: int, *requests: Sequence[str]) -> Iterator[None]:
    """A client that sends `requests` and reads whatever comes."""
    conn = Conn(port, timeout_s=PATIENCE_S)
    reader = threading.Thread(target=_drain, args=(conn,), daemon=True)
    for request in requests:
        conn.send(*request)
    reader.start()
    yield
    with contextlib.suppress(OSError):
        conn.sock.shutdown(2)
    reader.join(PATIENCE_S)
    conn.close()


def _drain(conn: Conn) -> None:
    with contextlib.suppress(OSError):
        while conn.sock.recv(1 << 16):
            pass


ATTACKS: dict[str, tuple[Attack, int]] = {
    "one INFO of 15.9 MB": (false_replicas(1, "replicas", 15_900_000), 32),
    "forty INFOs of 14 MB": (false_replicas(40, "replicas", 14_000_000), 32),
    "sixteen thousand patterns": (many_patterns, 64),
    "a name of 4 MB": (long_name, 96),
    "hellos of six thousand": (many_hellos, 96),
}
"""Each with the MiB that it may take. Those of a client count against its own limits."""


@pytest.mark.long
def test_no_stranger_delays_a_failover_elsewhere() -> None:
    with deployment(OURS, VICTIMS * (1 + len(ATTACKS)), USERS, sentinels=1) as here:
        with closing(Conn(here.ports[0])) as conn:
            assert conn.ask("SENTINEL", "DEBUG", "INFO-PERIOD", "1000") == "OK"  # so that new replicas are found soon
        calm_ms, before_mib = fail_over(here), here.rss_mib()
        for name, (attack, mib) in ATTACKS.items():
            with attack(here):
                took_ms = fail_over(here)
                assert "+tilt" not in here.sentinels[0].output(), name
                assert took_ms < SLOWER * calm_ms + NOISE_MS, name
                assert here.rss_mib() < before_mib + mib, name
