"""``python -m tests.tools.bench.work [--top N]``: the work of a sentinel, in bytecode instructions instead of time.

Three whole daemons run in the full simulation, so the counts are the same on every machine with the same version of
Python. Only the daemons' own code counts: not Trio, the kernel, the fake servers or the checks of the properties.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

import trio
import trio.testing

import trio_sentinel
from trio_sentinel.model.values import Address
from trio_sentinel.sim.full.clients import ClientProcess, RespClient
from trio_sentinel.sim.full.cluster import DaemonCluster
from trio_sentinel.sim.full.world import EPOCH_MS, TrioWorld, repeatable
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.runs import populate

PACKAGE = str(Path(trio_sentinel.__file__).parent)
SIMULATOR, PROPERTIES, WORLD = f"{PACKAGE}/sim/", f"{PACKAGE}/sim/properties/", TrioWorld.run.__code__
DEPLOYMENT = Options(seed=1, masters=3, replicas=1, down_after_ms=5000, failover_timeout_ms=60_000, write_ms=0)
WARM_UP_S, PERIOD_S = 40, 60
"""Everything that a sentinel repeats happens equally often in each period."""
REQUESTS = 200

Work = Counter[CodeType]


class Meter:
    """Counts the instructions of the daemons by function."""

    def __init__(self) -> None:
        self._counts: dict[int, int] = {}  # by identity: the hash of a code object is computed anew each time
        self._codes: dict[int, CodeType] = {}

    @property
    def work(self) -> Work:
        return Work({self._codes[key]: count for key, count in self._counts.items()})

    def on_call(self, frame: FrameType, event: str, argument: Any) -> Any:
        file = frame.f_code.co_filename
        if not file.startswith(PACKAGE) or file.startswith(SIMULATOR) or _is_for_the_simulation(frame):
            return None
        frame.f_trace_lines, frame.f_trace_opcodes = False, True
        key, counts = id(frame.f_code), self._counts
        self._codes[key] = frame.f_code
        counts.setdefault(key, 0)

        def on_instruction(frame: FrameType, event: str, argument: Any) -> None:
            counts[key] += event == "opcode"

        return on_instruction


def _is_for_the_simulation(frame: FrameType | None) -> bool:
    """The fake servers, the clients and the checks use the model and the parsers too."""
    while frame is not None:
        if frame.f_trace is not None:  # a caller that counts has been through this check
            return False
        if frame.f_code is WORLD or frame.f_code.co_filename.startswith(PROPERTIES):
            return True
        frame = frame.f_back
    return False


async def _period() -> Work:
    meter, before = Meter(), sys.gettrace()
    sys.settrace(meter.on_call)
    try:
        await trio.sleep(PERIOD_S)
    finally:
        sys.settrace(before)
    return meter.work


def _client(cluster: DaemonCluster, replies: list[Any]) -> RespClient:
    process = ClientProcess(Address("10.250.0.1", 1))
    cluster.network.processes[process.address] = process
    return RespClient(cluster.streams, process, cluster.daemons()[0].address, replies.append, lambda: None)


def _each(work: Work, steady: Work, count: float) -> dict[CodeType, float]:
    """What a period had in addition to a steady one, per operation."""
    return {code: (work[code] - steady[code]) / count for code in work | steady}


async def _measure(cluster: DaemonCluster) -> dict[str, dict[CodeType, float]]:
    populate(cluster, DEPLOYMENT)
    await trio.sleep(WARM_UP_S)
    replies: list[Any] = []
    client, steady = _client(cluster, replies), await _period()

    for number in range(REQUESTS):
        at_ms = 1000 * PERIOD_S * number // REQUESTS
        cluster.world.after(at_ms, client.say, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
    requests = await _period()
    assert [type(reply) for reply in replies] == [list] * REQUESTS, replies

    client.say("SENTINEL", "DEBUG", "INFO-PERIOD", "2000")
    await trio.sleep(PERIOD_S)
    infos, more_infos = await _period(), len(cluster.servers) * (PERIOD_S / 2 - PERIOD_S / 10)
    client.say("SENTINEL", "DEBUG", "INFO-PERIOD", "10000")
    await trio.sleep(PERIOD_S)

    dead = cluster.daemons()[0].engine.state.masters["mymaster"].address
    cluster.servers[dead].kill()
    cluster.world.after(2 * DEPLOYMENT.down_after_ms, cluster.servers[dead].restart, cluster.new_id())
    failover = await _period()
    assert all(one.engine.state.masters["mymaster"].address != dead for one in cluster.daemons())
    return {
        "steady minute": _each(steady, Work(), DEPLOYMENT.sentinels),
        "INFO": _each(infos, steady, more_infos),
        "request": _each(requests, steady, REQUESTS),
        "failover": _each(failover, steady, DEPLOYMENT.sentinels),
    }


def measure() -> dict[str, dict[CodeType, float]]:
    """The instructions that one sentinel needs for each operation, by function. The failover includes the return of
    the old master."""
    clock = trio.testing.MockClock(autojump_threshold=0)
    clock.jump(EPOCH_MS / 1000)

    async def run() -> dict[str, dict[CodeType, float]]:
        async with trio.open_nursery() as nursery:
            cluster = DaemonCluster(TrioWorld(DEPLOYMENT.seed, clock), nursery)
            nursery.start_soon(cluster.world.run)
            found = await _measure(cluster)
            nursery.cancel_scope.cancel()
        if cluster.error is not None:
            raise cluster.error
        return found

    with repeatable(DEPLOYMENT.seed):
        return trio.run(run, clock=clock)


def main() -> None:
    """Print the totals, and the most expensive functions."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--top", type=int, default=0, metavar="N", help="list so many functions of each operation")
    top = parser.parse_args().top
    for operation, work in measure().items():
        print(f"{sum(work.values()):10,.0f}  {operation}")
        for code in sorted(work, key=work.__getitem__, reverse=True)[:top]:
            print(f"{work[code]:18,.0f}  {Path(code.co_filename).relative_to(PACKAGE)}: {code.co_qualname}")


if __name__ == "__main__":
    main()
