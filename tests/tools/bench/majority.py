"""``python -m tests.tools.bench.majority [--masters 1000] [--stock-peers]``: whether the role checks of one sentinel
flap while all is well and while a tenth of the masters fail over, and how soon they close and reopen when both peers
freeze.
"""

from __future__ import annotations

import argparse
import http.client
import itertools
import time
from collections import Counter
from contextlib import closing

from tests.tools.bench.fleet import DOWN_AFTER_MS, farm, three_sentinels
from tests.tools.bench.harness import LOOPBACK, sandbox, sides, wait_for

WATCH_S = 15.0
SAMPLE = 20


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--masters", type=int, default=1000)
    parser.add_argument("--stock-peers", action="store_true")
    options = parser.parse_args()
    ours, valkey, *_ = sides([], [])
    names = [f"m{number}" for number in range(0, options.masters, max(1, options.masters // SAMPLE))]
    with sandbox() as here, farm(here, options.masters, 1) as fakes:
        port = here.ports.claim()
        extras = f'[http]\nlisten = "{LOOPBACK}:{port}"\n'
        peers = valkey if options.stock_peers else None
        first, *others = three_sentinels(here, ours, options.masters, fakes.port, peers, extras).values()

        def status(name: str) -> int | None:
            with closing(http.client.HTTPConnection(LOOPBACK, port, timeout=60)) as connection:
                try:
                    connection.request("HEAD", f"/masters/{name}/majority")
                except ConnectionRefusedError:
                    return None
                return connection.getresponse().status

        def until_all(wanted: int, what: str) -> None:
            began_s = time.monotonic()
            wait_for(lambda: all(status(name) == wanted for name in names), what, 120.0, 0.1)
            print(f"{what}: after {time.monotonic() - began_s:.1f} s", flush=True)

        def watch(what: str) -> None:
            logged = len(first.output())
            seen, until_s = Counter[int | None](), time.monotonic() + WATCH_S
            for name in itertools.takewhile(lambda _: time.monotonic() < until_s, itertools.cycle(names)):
                seen[status(name)] += 1
                time.sleep(0.03)
            log = first.output()[logged:]
            overload = f"{log.count('+sdown sentinel')} peers marked as down, {log.count('+tilt')} times in TILT"
            print(f"{what}: {seen.total() - seen[200]} of {seen.total()} checks failed; {overload}", flush=True)

        print(f"{options.masters} masters, down-after-milliseconds {DOWN_AFTER_MS}")
        until_all(200, "open at the start")
        watch("all is well")
        fakes.kill(max(1, options.masters // 10))
        watch("a tenth of the masters fail over")
        for peer in others:
            peer.stop()
        until_all(503, "closed without peers")
        for peer in others:
            peer.cont()
        until_all(200, "open again")


if __name__ == "__main__":
    main()
