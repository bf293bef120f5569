"""``python -m tests.tools.bench.reading [--times 10]``: what a reader notices when its replica is killed, frozen or cut
off.

A client with `replica_pool` reads 100 times a second, with the defaults of redis-py. The deployment is a process of its
own. The time is the longest without an answer.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import time
from typing import Any, Final

import redis

from trio_sentinel import follow_master
from trio_sentinel.testing import LocalDeployment

FAULTS: Final = {"killed": "kill", "frozen": "freeze", "cut off": "partition"}
REPAIRS: Final = {"killed": "restart", "frozen": "thaw", "cut off": "heal"}
WATCH_S: Final = 4.0
PAUSE_S: Final = 0.01


def serve() -> None:
    """Break and repair what the parent says."""
    with LocalDeployment() as deployment:
        print(*(f"{host}:{port}" for host, port in deployment.sentinels), flush=True)
        for line in sys.stdin:
            fault, host, port = line.strip().split("|")
            where = (host, int(port))
            getattr(deployment, FAULTS[fault])([where] if fault == "cut off" else where)
            print("broken", flush=True)
            sys.stdin.readline()
            getattr(deployment, REPAIRS[fault])(*([where] if fault == "killed" else []))
            print("repaired", flush=True)


def measure(client: redis.Redis, servers: Any, fault: str) -> tuple[float, int]:
    """The longest time without an answer, in milliseconds, and the errors."""
    client.get("x")
    pool: Any = client.connection_pool
    connection = pool._available_connections[-1]
    servers.stdin.write(f"{fault}|{connection.host}|{connection.port}\n")
    servers.stdin.flush()
    begun = last = time.monotonic()
    longest, errors = 0.0, 0
    while time.monotonic() - begun < WATCH_S:
        try:
            client.get("x")
        except redis.RedisError:
            errors += 1
        else:
            longest, last = max(longest, time.monotonic() - last), time.monotonic()
        time.sleep(PAUSE_S)
    servers.stdout.readline()
    servers.stdin.write("\n")
    servers.stdin.flush()
    servers.stdout.readline()
    time.sleep(2)
    return 1000 * longest, errors


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.reading", description=__doc__)
    parser.add_argument("--times", type=int, default=10)
    parser.add_argument("--serve", action="store_true", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.serve:
        serve()
        return
    command = [sys.executable, "-m", "tests.tools.bench.reading", "--serve"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as servers:
        assert servers.stdout is not None
        assert servers.stdin is not None
        with follow_master("mymaster", servers.stdout.readline().split()) as master:
            client = redis.Redis(connection_pool=master.replica_pool())
            for fault in FAULTS:
                found = [measure(client, servers, fault) for _ in range(given.times)]
                gaps = [gap for gap, _ in found]
                told = f"{statistics.median(gaps):.0f}, {max(gaps):.0f} ms"
                print(f"{fault}: {told}; {sum(errors for _, errors in found)} errors", flush=True)
        servers.stdin.close()


if __name__ == "__main__":
    main()
