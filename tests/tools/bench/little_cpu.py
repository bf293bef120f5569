"""Sentinels that may use only a part of a core, as in a small container. This needs root, for a control group with a
quota."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from tests.tools.bench.failovers import acquainted
from tests.tools.bench.farm import host_of
from tests.tools.bench.fleet import DOWN_AFTER_MS, Sample, farm
from tests.tools.bench.harness import LOOPBACK, MASTER, Listener, Side, connect_when_up, cpu_s, sandbox, wait_for

PERIOD_US = 100_000
GROUPS = Path("/sys/fs/cgroup")


@contextmanager
def quota(percent: float) -> Iterator[Path]:
    """The file of a control group that may use `percent` of a core: a process whose number is written there joins."""
    version_1 = (GROUPS / "cpu" / "cpu.cfs_quota_us").exists()
    group = (GROUPS / "cpu" if version_1 else GROUPS) / f"bench-{os.getpid()}-{time.monotonic_ns()}"
    group.mkdir()
    try:
        allowed_us = int(PERIOD_US * percent / 100)
        if version_1:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(allowed_us))
        else:
            (group / "cpu.max").write_text(f"{allowed_us} {PERIOD_US}")
        yield group / "cgroup.procs"
    finally:
        deadline = time.monotonic() + 10
        while (group / "cgroup.procs").read_text() and time.monotonic() < deadline:
            time.sleep(0.05)
        group.rmdir()


def held_back(side: Side, procs: Path) -> Side:
    """The same program, started inside a control group."""
    return Side(side.name, ("/bin/sh", "-c", f'echo $$ > {procs}; exec "$@"', "sh", *side.command))


def start(side: Side, masters: int, percent: float, seconds: float = 75.0) -> Sample:
    """A sentinel is told of `masters` masters with a replica each, and has little CPU to find them."""
    with quota(percent) as procs, sandbox() as here, farm(here, masters, 1) as fakes:
        port = here.ports.claim()
        lines = [f"sentinel monitor m{number} {host_of(1, number)} {fakes.port} 2" for number in range(masters)]
        began = time.monotonic()
        child = here.spawn_sentinel(held_back(side, procs).argv, port, lines)
        connect_when_up(port, 120.0).close()
        found: Sample = {"first PONG, s": time.monotonic() - began}
        while time.monotonic() < began + seconds:
            now_s = time.monotonic() - began
            for name, count in zip(("masters", "replicas"), fakes.asked(), strict=True):
                if count == masters and f"{name} reached, s" not in found:
                    found[f"{name} reached, s"] = now_s
                    found[f"CPU until {name} are reached, s"] = cpu_s(child.pid)
            time.sleep(0.1)
        masters_asked, replicas_asked = fakes.asked()
        log = child.output()
        found["masters reached"], found["replicas reached"] = float(masters_asked), float(replicas_asked)
        found["masters falsely down"] = float(len(set(re.findall(r"\+sdown master (\S+)", log))))
        found["others falsely down"] = float(len(set(re.findall(r"\+sdown (?:slave|sentinel) (\S+)", log))))
        found["CPU, s"] = cpu_s(child.pid)
        return found


def container(side: Side, percent: float) -> Sample:
    """Three sentinels watch one master with a replica, each with so little CPU. The master is killed."""
    with ExitStack() as quotas, sandbox() as here:
        master, replica, *ports = (here.ports.claim() for _ in range(5))
        here.spawn_server(master)
        connect_when_up(master).close()
        here.spawn_server(replica, master)
        connect_when_up(replica).close()
        lines = [f"sentinel monitor {MASTER} {LOOPBACK} {master} 2"]
        lines.append(f"sentinel down-after-milliseconds {MASTER} {DOWN_AFTER_MS}")
        began = time.monotonic()
        for port in ports:
            here.spawn_sentinel(held_back(side, quotas.enter_context(quota(percent))).argv, port, lines)
        asks = [connect_when_up(port, 120.0) for port in ports]
        first = time.monotonic()
        for ask in asks:
            ask.sock.settimeout(60.0)
            wait_for(partial(acquainted, ask, 1, 2), "everybody is acquainted", 120.0, 0.2)
        known, listeners = time.monotonic(), [Listener(port) for port in ports]
        time.sleep(3)
        killed = time.monotonic()
        here.children[0].kill()
        wait_for(lambda: all(one.times("+switch-master") for one in listeners), "all have switched", 120.0, 0.05)
        return {
            "last first PONG, s": first - began,
            "everybody known, s": known - began,
            "kill to last +switch-master, s": max(one.times("+switch-master")[0] for one in listeners) - killed,
        }
