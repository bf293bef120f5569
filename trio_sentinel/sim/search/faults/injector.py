"""Chooses a fault at random moments and lets it happen."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import TYPE_CHECKING

from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.search.faults import (
    addresses,
    confirmations,
    hosts,
    network,
    operators,
    orders,
    restarts,
    sentinels,
    servers,
    strangers,
    switchovers,
)
from trio_sentinel.sim.search.faults.context import Faults, NobodyUp

if TYPE_CHECKING:
    from trio_sentinel.sim.search.options import Options


class FaultInjector:
    """Injects faults into one cluster for as long as the options say."""

    def __init__(self, cluster: Cluster, options: Options) -> None:
        self._faults = Faults(cluster, options)
        self._cluster = cluster
        self._options = options
        self._end_ms = cluster.world.now_ms + options.faults_ms
        self._names = [name for name, _ in options.weights]
        self._shares = [share for _, share in options.weights]
        self._count = 0

    def begin(self) -> None:
        """Plan the first fault."""
        self._cluster.world.after(self._pause_ms(), self._inject)

    def _pause_ms(self) -> int:
        return 1 + int(self._faults.rng.expovariate(1 / self._options.pause_ms))

    def _inject(self) -> None:
        """One fault. Each has its own random numbers, so the others stay the same when one is left out."""
        if self._cluster.world.now_ms >= self._end_ms:
            return
        self._count += 1
        self._faults.rng = random.Random(f"{self._options.seed} fault {self._count}")
        self._cluster.world.after(self._pause_ms(), self._inject)
        if self._count in self._options.skipped_faults:
            return
        name = self._faults.rng.choices(self._names, self._shares)[0]
        try:
            what = FAULT_ACTIONS[name](self._faults)
        except NobodyUp:
            return
        if what:
            self._cluster.faults.append(self._count)
            self._cluster.note(f"{self._count}. {name}: {what}")
            self._cluster.coverage[f"fault {name}"] += 1


FAULT_ACTIONS: dict[str, Callable[[Faults], str]] = {
    "kill server": servers.kill_server,
    "power off server": lambda faults: servers.kill_server(faults, with_host=True),
    "freeze server": servers.freeze_server,
    "server answers errors": servers.reply_errors,
    "server loses data": lambda faults: servers.kill_server(faults, empty=True),
    "pause writes": servers.pause_writes,
    "priorities": servers.change_priority,
    "replica follows another": servers.follow_another,
    "info lag": servers.delay_info,
    "crash sentinel": sentinels.crash_sentinel,
    "power off sentinel": lambda faults: sentinels.crash_sentinel(faults, with_host=True),
    "crash sentinel at a point": sentinels.plan_crash,
    "freeze sentinel": sentinels.freeze_sentinel,
    "failing disk": sentinels.fail_disk,
    "slow disk": sentinels.slow_disk,
    "wall clock step": sentinels.step_wall_clock,
    "copied file": sentinels.copy_file,
    "new identity": sentinels.new_identity,
    "one-way cut": lambda faults: network.cut(faults, both_ways=False),
    "cut": lambda faults: network.cut(faults, both_ways=True),
    "isolate host": network.isolate,
    "partition": network.partition,
    "slow link": network.slow_link,
    "operator failover": operators.failover,
    "operator coordinated": lambda faults: operators.failover(faults, coordinated=True),
    "operator set": operators.change_setting,
    "operator reset": operators.reset,
    "operator remove": operators.remove,
    "operator crash points": operators.set_crash_points,
    "orders refused": servers.refuse_orders,
    "announced elsewhere": operators.announce_elsewhere,
    "second name": operators.monitor_second_name,
    "bad hello": operators.send_bad_hello,
    "torn write": sentinels.plan_power_failure,
    "second operator failover": operators.second_failover,
    "slow names": network.slow_names,
    "names fail": network.fail_names,
    "wrong name": network.wrong_name,
    "lossy link": network.lossy_link,
    "hanging attempts": network.hang_attempts,
    "questions refused": sentinels.refuse_questions,
    "death in synchronisation": servers.die_in_synchronisation,
    "operator forgets handover": operators.forget_handover,
    "stranger": strangers.arrive,
    "zone cut off": network.cut_off_zone,
    "older file": servers.lose_last_writes,
    "address of others": addresses.lend_address,
    "address of others, unseen": addresses.lend_address_unseen,
    "quick restart": servers.restart_soon,
    "refused connections": network.refuse_connections,
    "full listen queue": network.fill_listen_queue,
    "name with several addresses": addresses.share_name,
    "first file": sentinels.write_first_file,
    "old copy": servers.restore_old_copy,
    "older files": servers.copy_older_files,
    "operator switchover": switchovers.switchover,
    "late command": switchovers.delay_command,
    "operator pause": orders.pause,
    "operator forget": orders.forget,
    "operator drain": orders.drain,
    "operator rescue": orders.rescue,
    "operator stop": orders.stop,
    "operator interferes": orders.interfere,
    "cold start": restarts.cold_start,
    "restored backup": restarts.restore_backup,
    "replica restarts as master": restarts.restart_as_master,
    "master restarts with older data": restarts.restart_with_older_data,
    "preferred replica lags": restarts.lag_preferred_replica,
    "long load": restarts.load_for_long,
    "confirming replica away": confirmations.lose_confirming_replica,
    "master hidden from sentinels": confirmations.hide_master,
    "brief partition": confirmations.isolate_master_briefly,
    "process crash": hosts.crash_processes,
    "reboot": hosts.reboot,
    "power failure": hosts.cut_power,
    "host death": hosts.die,
    "rebuilt host": hosts.rebuild,
    "slow host disk": hosts.slow_down_disks,
    "rewrite": hosts.rewrite_files,
    "idle clients": confirmations.rest_clients,
    "partitioned switchover": switchovers.partition_at_a_step,
}
"""The function of each fault. It returns a text for the reader of the run, or an empty one when nothing happened."""
