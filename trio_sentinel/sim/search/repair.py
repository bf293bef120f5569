"""Ends all faults simultaneously, and some single faults."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

from msgspec.structs import replace

from trio_sentinel.model import inputs as i
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Cluster, SimSentinel
from trio_sentinel.sim.fast.server import Condition
from trio_sentinel.sim.search.faults.orders import end_work
from trio_sentinel.sim.search.faults.outsiders import cut_over
from trio_sentinel.wire.requests import setting_of

if TYPE_CHECKING:
    from trio_sentinel.sim.search.options import Options

SECOND = "-again"
"""What is added to the name of a master to get its second name."""


def repair_everything(cluster: Cluster, options: Options) -> None:
    """Every process runs, is connected, and has its first settings. What the sentinels decided stays."""
    cluster.note("repair")
    cluster.is_repaired = True
    cluster.network.heal()
    for host in list(cluster.network.names.wrong):
        correct_name(cluster, host)
    for host in list(cluster.network.names.shared):
        end_sharing(cluster, host)
    cluster.network.names.heal()
    for address in tuple(cluster.tenants):
        give_back(cluster, address)
    for writer in cluster.writers.values():
        writer.idle_until_ms = 0
    for server in cluster.servers.values():
        if cluster.coverage["fault slow host disk"]:
            server.hardware = options.hardware
        server.info_lag_ms = 0
        if server.held_at_ms is None:  # else a sentinel has paused it, and relies on that
            server.paused_until_ms = min(server.paused_until_ms, cluster.world.now_ms)
        server.thaw()
        if server.feed is not None:
            server.feed.bring_forward(cluster.world.now_ms + cluster.network.latency_ms[1])
        server.refuses_orders = False
        if not server.up:
            server.restart(cluster.new_id())
        server.condition = Condition.WELL
        server.priority = server.priority or 100
        cut_over(cluster, server)
    for sentinel in cluster.sentinels.values():
        sentinel.disk_fails = sentinel.refuses_questions = False
        sentinel.save_ms = options.save_ms
        sentinel.planned_crash = None
        sentinel.thaw()
        own_identity(sentinel)
        sentinel.start()
        sentinel.ask(lambda n: i.CrashPointsSetAsked(n, False, False))
        own_address(sentinel)
        forget_second_names(sentinel)
    end_work(cluster)
    for name in sorted(cluster.settings):
        _agree_on_address(cluster, name)
        for sentinel in cluster.sentinels.values():
            restore_settings(cluster, sentinel, name)


def _agree_on_address(cluster: Cluster, name: str) -> None:
    """Make every sentinel watch `name` again. MONITOR sets an address without an epoch. When two sentinels have
    different ones, ours settle that, but the hellos of stock ones cannot decide it, so the operator must (defect
    Q25)."""
    monitored = [master for sentinel, master in cluster.watching(name).items() if sentinel.up]
    home = next(address for address, owner in cluster.master_names.items() if owner == name)
    newest = max(monitored, key=lambda m: (m.config_epoch, _is_master(cluster, m.current_address)), default=None)
    address = home if newest is None else newest.current_address
    for sentinel in cluster.sentinels.values():
        master = sentinel.master(name)
        differs = master is not None and master.address != address
        if cluster.has_stock and differs and newest is not None and newest.config_epoch == 0:
            cluster.coverage["an operator settles two addresses without an epoch"] += 1
            sentinel.ask(lambda n: i.RemoveAsked(n, name))
            master = None
        if master is None:
            monitor_again(cluster, sentinel, name, address)


def _is_master(cluster: Cluster, address: Address) -> bool:
    server = cluster.servers.get(address)
    return server is not None and server.master is None


def correct_name(cluster: Cluster, host: str) -> None:
    """A name resolves to the right address again. Connections to the wrong server end."""
    names = cluster.network.names
    place = names.place(names.wrong.pop(host, names.addresses[host]))
    if place != host:
        for sentinel in cluster.each_up():
            sentinel.drop_misdirected(host, place)


def end_sharing(cluster: Cluster, host: str) -> None:
    """A name has one address again. Connections to the other servers end."""
    names = cluster.network.names
    for ip in names.shared.pop(host, ()):
        if ip != names.addresses[host]:
            for sentinel in cluster.each_up():
                sentinel.drop_misdirected(host, names.place(ip))


def own_address(sentinel: SimSentinel) -> None:
    """The operator corrects the mistake: the sentinel announces its own address again."""
    settings = replace(sentinel.engine.state.settings, announce_ip=None)
    if settings != sentinel.engine.state.settings:
        sentinel.ask(lambda n: i.GlobalsSetAsked(n, settings))


def forget_second_names(sentinel: SimSentinel) -> None:
    """The operator corrects the mistake: the second name is removed."""
    for name in list(sentinel.engine.state.masters):
        if name.endswith(SECOND):
            sentinel.ask(functools.partial(i.RemoveAsked, name=name))


def own_identity(sentinel: SimSentinel) -> None:
    """The operator corrects the mistake: the process gets its own id back."""
    if sentinel.disk.my_id != sentinel.own_id:
        sentinel.crash()
        sentinel.disk = replace(sentinel.disk, my_id=sentinel.own_id)
        sentinel.start()


def monitor_again(cluster: Cluster, sentinel: SimSentinel, name: str, address: Address) -> None:
    """SENTINEL MONITOR and SET, as after a REMOVE."""
    if not sentinel.up or address.port == 0:
        return
    settings = cluster.settings[name]
    sentinel.ask(lambda n: i.MonitorAsked(n, name, address, settings.quorum))
    restore_settings(cluster, sentinel, name)


def restore_settings(cluster: Cluster, sentinel: SimSentinel, name: str) -> None:
    """SENTINEL SET, with the settings from the beginning of the run."""
    settings = cluster.settings[name]
    fields = ("quorum", "down_after_ms", "failover_timeout_ms", "parallel_syncs")
    options = tuple([setting_of(field, getattr(settings, field)) for field in fields])
    sentinel.ask(lambda n: i.SetAsked(n, name, options))


def give_back(cluster: Cluster, address: Address) -> None:
    """The machine of another deployment leaves the address."""
    tenant = cluster.tenants.pop(address, None)
    if tenant is not None:
        tenant.kill()
        cluster.servers[address].move_in()
