"""The faults. Each gets a settled deployment and its master's host, and repairs what it has broken."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from attrs import frozen

from tests.lab.harness.generated import NAME, SETTLE_S, Generated, Host
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT
from tests.lab.harness.waiting import wait_until
from tests.lab.harness.writer import Writer
from tests.lab.size.site import STOCK, UNSERVED

OFF_S, PARTITION_S, UNSYNCED_S = 2.0, 15.0, 0.5


@frozen
class Scene:
    site: Generated
    setup: str
    master: Host
    writer: Writer

    def wait_writes(self) -> None:
        seen = len(self.writer.writes)
        wait_until(lambda: self.writer.more_than(seen + 50), "writes resume", seconds=SETTLE_S, pause=0.2)

    def crash_server(self, host: Host) -> None:
        if self.setup in UNSERVED:
            host.services["server"].send_signal(signal.SIGKILL)
        else:
            host.crash_server()


def switchover(scene: Scene) -> None:
    if scene.setup == STOCK:
        scene.site.call(scene.master, SENTINEL_PORT, "SENTINEL", "FAILOVER", NAME)
    else:
        wait_until(lambda: scene.site.operate("switchover", NAME).returncode == 0, "a switchover", pause=1)
    wait_until(lambda: scene.site.info(scene.master)["role"] != "master", "the master has moved", seconds=SETTLE_S)


def crash(scene: Scene) -> None:
    scene.crash_server(scene.master)
    scene.wait_writes()


def dead_host(scene: Scene) -> None:
    scene.master.power_off()
    scene.wait_writes()
    scene.master.boot()


def dead_host_during_resync(scene: Scene) -> None:
    replica = scene.site.others(scene.master)[0]
    syncs = scene.site.info(scene.master)["sync_full"]
    scene.crash_server(replica)

    def is_sending() -> bool:
        info = scene.site.info(scene.master)
        return info["sync_full"] != syncs and info["rdb_bgsave_in_progress"] == "1"

    wait_until(is_sending, "the replica resynchronises", seconds=SETTLE_S, pause=0.1)
    dead_host(scene)


def partition(scene: Scene) -> None:
    scene.site.partition(scene.master)
    time.sleep(PARTITION_S)
    scene.site.heal(scene.master)


def _shut_down(host: Host) -> None:
    for kind in ("server", "sentinel"):
        host.services[kind].end()
    host.power_off()


def rolling_restart(scene: Scene) -> None:
    """The master's host is the first."""
    for host in (scene.master, *scene.site.others(scene.master)):
        _shut_down(host)
        time.sleep(OFF_S)
        host.boot()
        scene.site.wait_settled()


def reboot(scene: Scene) -> None:
    hosts = scene.site.hosts
    with ThreadPoolExecutor(len(hosts)) as pool:
        list(pool.map(_shut_down, hosts))
    time.sleep(OFF_S)
    for host in hosts:
        host.boot()


def power_failure(scene: Scene) -> None:
    hosts = scene.site.hosts
    unflushed = [
        one for one in hosts if "always" not in scene.site.call(one, SERVER_PORT, "CONFIG", "GET", "appendfsync")
    ]
    synced = {file: file.stat().st_size for host in unflushed for file in host.data.glob("appendonlydir/*.incr.aof")}
    time.sleep(UNSYNCED_S)
    with ThreadPoolExecutor(len(hosts)) as pool:
        list(pool.map(Host.power_off, hosts))
    time.sleep(OFF_S)
    for file, size in synced.items():
        with suppress(FileNotFoundError):
            os.truncate(file, size)
    for host in hosts:
        host.boot()


FAULTS: dict[Callable[[Scene], None], str] = {
    switchover: "An operator moves the master to another host",
    crash: "The master's process crashes, and is restarted after 1 s",
    dead_host: "The master's host dies",
    dead_host_during_resync: "The master's host dies while a replica resynchronises",
    partition: f"The master is partitioned from the other hosts for {PARTITION_S:g} s, but not from the client",
    rolling_restart: "The three hosts reboot one after the other",
    reboot: "All hosts reboot together",
    power_failure: f"All hosts lose power before the last {UNSYNCED_S:g} s of writes is on disk",
}
