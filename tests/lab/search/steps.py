"""The faults and the operator's actions. Each runs until it has undone itself, and returns whether it took effect."""

from __future__ import annotations

import os
import re
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from random import Random

from attrs import frozen

from tests.lab.harness.generated import NAME, RELAY_PORT, Generated, Host
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, dropping
from tests.lab.harness.waiting import NotYet
from tests.lab.search.hardware import Damage, Hardware
from tests.lab.search.timeline import Timeline


@frozen
class Context:
    """What one step acts on."""

    site: Generated
    hardware: Hardware
    timeline: Timeline
    rng: Random
    seconds: dict[Host, float]
    """Its hosts, and how long it lasts on each."""
    follow_ups: list[Callable[[], object]]
    """What the operator does once all hosts are back. Each is repeated until it returns something true."""
    damage: Damage

    @property
    def first(self) -> Host:
        return next(iter(self.seconds))

    def on_each(self, act: Callable[[Host, float], object]) -> bool:
        """At the same time. Returns whether any has returned something true."""
        with ThreadPoolExecutor(len(self.seconds)) as pool:
            return any([*pool.map(act, self.seconds, self.seconds.values())])

    def operate(self, *words: str) -> bool:
        done = self.site.operate(*words)
        self.timeline.note(f"{' '.join(words)}: {' '.join((done.stdout + done.stderr).split())}")
        return done.returncode == 0

    def send(self, host: Host, port: int, *words: object) -> bool:
        try:
            self.site.call(host, port, *words)
        except (OSError, NotYet) as error:
            self.timeline.note(f"{words} fails on {host}: {error}")
            return False
        return True


# ---------------------------------------------------------------- faults


def power_failure(c: Context) -> bool:
    was_on = any(map(c.hardware.is_on, c.seconds))
    cut_power(c)
    _boot_later(c)
    return was_on


def replace_disks(c: Context) -> bool:
    """A power failure that destroys disks, usually those of one host. They are replaced by empty ones."""
    cut_power(c)
    replaced = []
    for host in c.rng.sample([*c.seconds], c.rng.choice((1, c.rng.randint(1, len(c.seconds))))):
        kinds = c.rng.choice((["server", "sentinel"],) * 4 + (["server"], ["sentinel"]))
        replaced += [(host, kinds)] * c.hardware.replace_disks(host, kinds)
    c.timeline.note(f"empty disks: {replaced}")
    _boot_later(c)
    return bool(replaced)


def cut_power(c: Context) -> None:
    """Often the hosts' disks or their links to the others fail a moment earlier, so that more is in flight."""
    c.hardware.has_lost_power = True
    with ExitStack() as stack:
        if (first := c.rng.choice((None, "disks", "links"))) == "disks":
            for host in c.seconds:
                stack.enter_context(c.hardware.slow(host, 1000))
        elif first == "links":
            stack.enter_context(dropping([f"ip saddr {addresses(*c.seconds)} ip daddr {addresses(*c.site.hosts)}"]))
        if first is not None:
            c.timeline.note(f"the {first} fail first")
            time.sleep(c.rng.uniform(0.05, 0.5))
        cuts = c.hardware.power_off([*c.seconds], c.rng.choice((None, c.rng, c.rng)))
    for name, (kept, lost) in cuts.items():
        how = "torn" if kept and lost else "cut at its last flush" if lost else "whole without a flush"
        c.timeline.note(f"{name} keeps {kept} unflushed bytes, and loses {lost}")
        c.timeline.effects[f"an append-only file is {how}"] += name.endswith(".incr.aof")


def _boot_later(c: Context) -> None:
    def boot(host: Host, seconds: float) -> None:
        time.sleep(seconds)
        c.timeline.note(f"{host} gets power")
        c.hardware.power_on(host)

    c.on_each(boot)


def partition(c: Context) -> bool:
    """Its hosts from the others, or else all from each other. The clients reach every host."""
    others = [host for host in c.site.hosts if host not in c.seconds] or c.site.hosts
    here, there = addresses(*c.seconds), addresses(*others)
    return _drop(c, f"ip saddr {here} ip daddr {there}", f"ip saddr {there} ip daddr {here}")


def drop_packets(c: Context) -> bool:
    """Some of those between hosts: in one direction, on one link, to one port, of new connections, or by chance."""
    others = c.site.others(c.first)
    ends = [addresses(*c.seconds), addresses(*c.rng.choice((others, [c.rng.choice(others)])))]
    ports = (f"tcp dport {port}" for port in (SERVER_PORT, SENTINEL_PORT, RELAY_PORT))
    which = c.rng.choice(("", "", *ports, "tcp flags == syn", "numgen random mod 10 < 3"))
    return _drop(c, "ip saddr {} ip daddr {} {}".format(*c.rng.sample(ends, 2), which))


def _drop(c: Context, *matches: str) -> bool:
    with dropping(matches):
        c.timeline.note(f"dropping {matches}")
        time.sleep(c.seconds[c.first])
    return any(map(c.hardware.is_on, c.seconds))


def addresses(*hosts: Host) -> str:
    return f"{{ {', '.join(host.address for host in hosts)} }}"


def kill(c: Context) -> bool:
    """Its unit restarts the process."""
    which = _draw_processes(c)
    return c.on_each(lambda host, _: _signal(_pids(host, which), signal.SIGKILL))


def freeze(c: Context) -> bool:
    which = _draw_processes(c)

    def hold(host: Host, seconds: float) -> bool:
        frozen_pids = _signal(_pids(host, which), signal.SIGSTOP)
        time.sleep(seconds)
        _signal(frozen_pids, signal.SIGCONT)
        return bool(frozen_pids)

    return c.on_each(hold)


def _draw_processes(c: Context) -> list[str]:
    which = c.rng.sample(("sentinel", "serve", "server"), c.rng.choice((1, 1, 2, 3)))
    c.timeline.note(f"the processes are {which}")
    return which


def _pids(host: Host, which: list[str]) -> list[int]:
    sentinel, serve = host.services["sentinel"], host.services["server"]
    pids = {"sentinel": [sentinel.pid], "serve": [serve.pid], "server": serve.child_pids() or [serve.pid]}
    return [pid for name in which for pid in pids[name]]


def _signal(pids: list[int], number: int) -> list[int]:
    """Returns those that exist. A day has its own PID namespace."""
    reached = []
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)
            reached.append(pid)
    return reached


def slow_disk(c: Context) -> bool:
    c.timeline.note(f"an fsync takes {(fsync_ms := c.rng.choice((100, 300, 1000, 3000)))} ms")

    def hold(host: Host, seconds: float) -> bool:
        with c.hardware.slow(host, fsync_ms):
            time.sleep(seconds)
        return c.hardware.is_on(host)

    return c.on_each(hold)


def full_disk(c: Context) -> bool:
    kinds, leave = c.rng.choice((["server"], ["sentinel"], ["server", "sentinel"])), c.rng.choice((0, 0, 2**16, 2**20))
    c.timeline.note(f"{leave} bytes are left for {kinds}")

    def hold(host: Host, seconds: float) -> bool:
        with c.hardware.lock:
            for kind in kinds:
                c.hardware.volumes[host][kind].fill(leave)
        time.sleep(seconds)
        with c.hardware.lock:
            for kind in kinds:
                c.hardware.volumes[host][kind].free()
        return c.hardware.is_on(host)

    return c.on_each(hold)


# ---------------------------------------------------------------- the operator


def switchover(c: Context) -> bool:
    target = c.rng.choice(((), ("--to", c.rng.choice(c.site.hosts).address)))
    return c.operate("switchover", NAME, f"{c.first.address}:{SENTINEL_PORT}", *target)


def sentinel_failover(c: Context) -> bool:
    return c.send(c.first, SENTINEL_PORT, "SENTINEL", "FAILOVER", NAME)


def restart(c: Context) -> bool:
    c.timeline.note(f"the service is {(kind := c.rng.choice(('server', 'server', 'sentinel')))}")

    def hold(host: Host, seconds: float) -> bool:
        with c.hardware.stopped(host, kind):
            time.sleep(seconds)
        return c.hardware.is_on(host)

    return c.on_each(hold)


def reboot(c: Context) -> bool:
    return c.on_each(lambda host, seconds: _reboot(c, host, seconds))


def _reboot(c: Context, host: Host, seconds: float) -> bool:
    was_on = c.hardware.is_on(host)
    with ExitStack() as stack:
        for kind in reversed(host.services):
            stack.enter_context(c.hardware.stopped(host, kind))
        c.hardware.flush(host)
        c.hardware.power_off([host])
    time.sleep(seconds)
    c.hardware.power_on(host)
    return was_on


def drain_and_reboot(c: Context) -> bool:
    c.follow_ups.append(lambda: c.operate("return", c.first.address))
    return c.operate("drain", c.first.address) and _reboot(c, c.first, c.seconds[c.first])


def pause(c: Context) -> bool:
    is_paused = c.operate("pause", NAME, "--for", f"{1 + round(c.seconds[c.first])}s")
    time.sleep(c.seconds[c.first])
    return is_paused


def rewrite(c: Context) -> bool:
    return c.on_each(lambda host, _: c.send(host, SERVER_PORT, "BGREWRITEAOF"))


def save(c: Context) -> bool:
    return c.on_each(lambda host, _: c.send(host, SERVER_PORT, "BGSAVE"))


def io_threads(c: Context) -> bool:
    """It needs a restart, and stays for the rest of the day."""
    line = f"io-threads {(count := c.rng.choice((1, 2, 2)))}\n"
    c.hardware.has_had_io_threads |= count > 1
    c.timeline.note(line.strip())

    def change(host: Host, _: float) -> bool:
        with c.hardware.stopped(host, "server"), c.hardware.lock, suppress(OSError):
            draft = host.working_conf.with_suffix(".draft")
            draft.write_text(re.sub(r"(?m)^io-threads .*\n", "", host.working_conf.read_text()) + line)
            draft.replace(host.working_conf)
            c.hardware.flush(host)
            return True
        return False

    return c.on_each(change)


def maxmemory(c: Context) -> bool:
    """A limit that is too low is raised again."""
    c.timeline.note(f"maxmemory {(limit := c.rng.choice(('1mb', '8mb', '1gb')))}")

    def hold(host: Host, seconds: float) -> bool:
        c.follow_ups.append(lambda: c.send(host, SERVER_PORT, "CONFIG", "SET", "maxmemory", 0) and _rewrite(c, host))
        is_set = c.send(host, SERVER_PORT, "CONFIG", "SET", "maxmemory", limit)
        time.sleep(seconds)
        return is_set

    return c.on_each(hold)


def _rewrite(c: Context, host: Host) -> bool:
    """A failover may have saved the limit."""
    return "\nmaxmemory " not in host.working_conf.read_text() or c.send(host, SERVER_PORT, "CONFIG", "REWRITE")


STEPS: dict[str, Callable[[Context], bool]] = {
    step.__name__.replace("_", "-"): step
    for step in (
        *(power_failure, replace_disks, partition, drop_packets, kill, freeze, slow_disk, full_disk),
        *(switchover, sentinel_failover, restart, reboot, drain_and_reboot, pause, rewrite, save),
        *(io_threads, maxmemory),
    )
}
