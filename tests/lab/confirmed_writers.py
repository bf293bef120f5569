"""Switchovers under nine busy writers of ``confirmed_client``: what the writers are told, and whether it is true.

Three servers under ``serve`` and three sentinels run on loopback. Each write appends its name to a list, which shows
at the end how often it was applied. Status 1 if a result was untrue, or more than ``--unknown`` outcomes were unknown.
"""

from __future__ import annotations

import argparse
import itertools
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import anyio
import trio  # noqa: F401 - imported here, and not by several threads at once
from attrs import Factory, define

from tests.lab.harness.lab import MASTER, Flavour, Lab, open_lab
from tests.lab.restarts import AOF, Setup, start, wait_master
from trio_sentinel import OutcomeUnknown, WriteRefused, follow_master

KEY = "writes"
KINDS = ("redis", "redis on asyncio", "coredis on trio") * 3
RETURNED, REFUSED, UNKNOWN = "returned", "WriteRefused", "OutcomeUnknown"
WRITES_BETWEEN = 50
"""Every writer has this many writes confirmed between two switchovers."""


@define(eq=False)
class Writer:
    """Writes without a pause, in a thread of its own, and never retries."""

    name: str
    kind: str
    sentinels: list[str]
    stop: threading.Event
    results: dict[str, str] = Factory(dict)
    errors: Counter[str] = Factory(Counter)
    returned: int = 0

    def run(self) -> None:
        library, _, backend = self.kind.partition(" on ")
        if backend:
            anyio.run(self._run_async, library, backend=backend)
            return
        with follow_master(MASTER, self.sentinels) as master, master.confirmed_client("redis") as client:
            for write in self._writes():
                with self._noting(write):
                    client.rpush(KEY, write)

    async def _run_async(self, library: Any) -> None:
        async with follow_master(MASTER, self.sentinels) as master, master.confirmed_client(library) as client:
            for write in self._writes():
                with self._noting(write):
                    await client.rpush(KEY, [write] if library == "coredis" else write)

    def _writes(self) -> Iterator[str]:
        return itertools.takewhile(lambda _: not self.stop.is_set(), (f"{self.name}:{n}" for n in itertools.count()))

    @contextmanager
    def _noting(self, write: str) -> Iterator[None]:
        try:
            yield
        except WriteRefused:
            self.results[write] = REFUSED
        except OutcomeUnknown as error:
            self.results[write] = UNKNOWN
            self.errors[f"{self.kind}: {error}"] += 1
        else:
            self.results[write] = RETURNED
            self.returned += 1


def wait_for_writes(lab: Lab, writers: list[Writer]) -> None:
    goals = [one.returned + WRITES_BETWEEN for one in writers]
    lab.wait_until(lambda: all(one.returned >= n for one, n in zip(writers, goals, strict=True)), "all write")


def switch_over(lab: Lab, number: int) -> None:
    old = wait_master(lab)
    new = lab.servers[(lab.servers.index(old) + 1) % len(lab.servers)]
    sentinel = lab.sentinels[number % len(lab.sentinels)]
    lab.wait_until(lambda: sentinel.ask("SENTINEL", "SWITCHOVER", MASTER, "TO", *new.address), "it moves")
    lab.wait_until(lambda: wait_master(lab) is new, "all sentinels know the new master")


def judge(writers: list[Writer], applied: Counter[str], most_unknown: int | None) -> int:
    results = {write: result for one in writers for write, result in one.results.items()}
    counts = Counter(results.values())
    print(", ".join(f"{result}: {counts[result]:,}" for result in (RETURNED, REFUSED, UNKNOWN)))
    for error, count in sum((one.errors for one in writers), Counter[str]()).most_common():
        print(f"  {count:4}  {error}")
    wrong = {
        "applied twice": sum(count > 1 for count in applied.values()),
        "returned and missing": sum(result == RETURNED and not applied[write] for write, result in results.items()),
        "refused and applied": sum(result == REFUSED and bool(applied[write]) for write, result in results.items()),
    }
    print(", ".join(f"{name}: {count}" for name, count in wrong.items()))
    return int(any(wrong.values()) or (most_unknown is not None and counts[UNKNOWN] > most_unknown))


def add_options(parser: argparse.ArgumentParser) -> None:
    flavours = ", ".join(one.value for one in Flavour if one is not Flavour.CHOSEN)
    parser.add_argument("--switchovers", type=int, default=20, help="default: 20")
    parser.add_argument("--unknown", type=int, help="how many unknown outcomes are tolerated (default: any number)")
    parser.add_argument("--mode", choices=("default", "durable"), default="durable", help="default: durable")
    parser.add_argument("--servers", type=Flavour, default=Flavour.VALKEY9, help=flavours)


def run(options: argparse.Namespace) -> int:
    with tempfile.TemporaryDirectory() as directory, open_lab(Path(directory)) as lab:
        setup, stop = Setup(options.servers, durable=options.mode == "durable"), threading.Event()
        start(lab, setup, AOF)
        if setup.durable:  # setting the fence disconnects the master's clients once
            lab.wait_until(lambda: all("min-replicas-to-write 1" in one.conf() for one in lab.servers), "the fence")
        sentinels = [f"127.0.0.1:{one.port}" for one in lab.sentinels]
        writers = [Writer(str(number), kind, sentinels, stop) for number, kind in enumerate(KINDS)]
        with ThreadPoolExecutor(len(writers)) as threads:
            running = [threads.submit(one.run) for one in writers]
            try:
                wait_for_writes(lab, writers)
                for number in range(options.switchovers):
                    switch_over(lab, number)
                    wait_for_writes(lab, writers)
            finally:
                stop.set()
                for one in running:
                    one.result()
        return judge(writers, Counter(wait_master(lab).ask("LRANGE", KEY, 0, -1)), options.unknown)
