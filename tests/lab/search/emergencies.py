"""Faults that do not end by themselves. Each records its damage, which only the operator (``on_call.py``) repairs."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import ExitStack

from tests.lab.harness.generated import NAME, Host
from tests.lab.harness.machines import SERVER_PORT, dropping
from tests.lab.search.steps import Context, addresses, cut_power


def _lose(c: Context, hosts: list[Host]) -> None:
    c.timeline.note(f"lost for good: {hosts}")
    c.hardware.power_off(hosts)
    c.hardware.has_lost_power = True
    c.damage.lost.update(hosts)


def _majority(c: Context) -> list[Host]:
    """With the step's first host."""
    return [c.first, *c.rng.sample(c.site.others(c.first), len(c.site.hosts) // 2)]


def _hold(c: Context, repair: str, host: Host, damage: object) -> None:
    """`damage` is a context manager, whose end is that repair."""
    c.damage.repairs.setdefault((repair, host), ExitStack()).enter_context(damage)


def most_hosts_lost(c: Context) -> bool:
    """A survivor may have lagged before, and may lose its power with them."""
    lost = _majority(c)
    survivors = [host for host in c.site.hosts if host not in lost]
    with ExitStack() as stack:
        if (before := c.rng.choice((None, None, "stopped", "partitioned"))) == "stopped":
            stack.enter_context(c.hardware.stopped(survivors[0], "server"))
        elif before == "partitioned":
            stack.enter_context(dropping([f"ip saddr {addresses(*lost)} ip daddr {addresses(survivors[0])}"]))
        c.timeline.note(f"{survivors[0]} is {before or 'well'} at first")
        time.sleep(c.rng.uniform(1, 8) * bool(before))
        _lose(c, lost)
    if c.rng.random() < 0.3:
        c.timeline.note(f"{survivors} lose their power too")
        c.hardware.power_off(survivors, c.rng)
        for host in survivors:
            c.hardware.power_on(host)
    return True


def one_lost_host_returns_empty(c: Context) -> bool:
    """Most hosts are lost, and automation rebuilds some of them before a person looks."""
    _lose(c, lost := _majority(c))
    time.sleep(c.seconds[c.first] / 3)
    c.damage.rebuild(c.rng.choice(lost))
    return True


def most_hosts_stay_off(c: Context) -> bool:
    c.seconds.update(dict.fromkeys(_majority(c), 0.0))
    cut_power(c)
    for host in c.seconds:
        c.damage.repairs.setdefault(("power", host), ExitStack()).callback(c.hardware.power_on, host)
    return True


def lasting_partition(c: Context) -> bool:
    """No host reaches another. That looks like `most_hosts_lost` to each of them."""
    everybody = addresses(*c.site.hosts)
    _hold(c, "network", c.first, dropping([f"ip saddr {everybody} ip daddr {everybody}"]))
    return True


def services_stay_stopped(c: Context) -> bool:
    kind = c.rng.choice(("server", "sentinel"))
    for host in _majority(c):
        _hold(c, kind, host, c.hardware.stopped(host, kind))
    return True


def disks_stay_full(c: Context) -> bool:
    for host in _majority(c):
        (volume := c.hardware.volumes[host]["server"]).fill(0)
        c.damage.repairs.setdefault(("disk", host), ExitStack()).callback(volume.free)
    return True


def master_lost_in_pause(c: Context) -> bool:
    is_paused = c.operate("pause", NAME, "--for", "1h")
    _lose(c, [c.site.wait_settled()])
    return is_paused


def master_lost_without_candidate(c: Context) -> bool:
    master = c.site.wait_settled()
    for host in c.site.others(master):
        c.send(host, SERVER_PORT, "CONFIG", "SET", "replica-priority", 0)
        c.follow_ups.append(lambda host=host: c.send(host, SERVER_PORT, "CONFIG", "SET", "replica-priority", 100))
    _lose(c, [master])
    return True


EMERGENCIES: dict[str, Callable[[Context], bool]] = {
    step.__name__.replace("_", "-"): step
    for step in (
        *(most_hosts_lost, one_lost_host_returns_empty, most_hosts_stay_off, lasting_partition),
        *(services_stay_stopped, disks_stay_full, master_lost_in_pause, master_lost_without_candidate),
    )
}
