"""Single events, which can be repeated on one release to measure them."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from typing import NamedTuple

from tests.lab.cluster.release import Release, kill_in, run, wait_until

PARTITION_S = 15


def delete_master(shop: Release) -> None:
    """The master's pod is deleted."""
    shop.delete(shop.master())


def _crash(shop: Release, program: str) -> None:
    def restarts() -> int:
        return int(shop.pods()[master]["status"]["containerStatuses"][0]["restartCount"])

    master = shop.master()
    before = restarts()
    shop.kill(master, program=program)
    wait_until(lambda: restarts() > before, "the container has restarted")


def kill_server(shop: Release) -> None:
    """The master's server process dies."""
    _crash(shop, "valkey-server")


def kill_container(shop: Release) -> None:
    """All processes in the master's container die."""
    _crash(shop, "")


def crash_loop(shop: Release) -> None:
    """The master's process dies whenever it starts, for half a minute."""
    groups = shop.cgroups("memory", shop.master())
    for _ in range(100):
        kill_in(groups, "valkey-server")
        time.sleep(0.3)


def partition(shop: Release) -> None:
    """The master reaches its clients, but no other pod."""
    with shop.partitioned(shop.master()):
        time.sleep(PARTITION_S)


def delete_all(shop: Release) -> None:
    """All pods are deleted at once."""
    shop.delete("--all")


def update_servers(shop: Release) -> None:
    """A rolling update of the servers."""
    shop.restart("server")


def update_sentinels(shop: Release) -> None:
    """A rolling update of the sentinels."""
    shop.restart("sentinel")


def drain(shop: Release) -> None:
    """The master's node is drained (needs --nodes 2)."""
    node = shop.pods()[shop.master()]["spec"]["nodeName"]
    shop.kubectl("drain", node, "--ignore-daemonsets", "--delete-emptydir-data")
    shop.kubectl("uncordon", node)


def stop_api_server(shop: Release) -> None:
    """The API server hangs for 20 seconds, and the master dies."""
    pid = int(run("pgrep", "-x", "kube-apiserver"))  # the cluster has a PID namespace of its own
    groups = shop.cgroups("memory", shop.master())
    os.kill(pid, signal.SIGSTOP)
    try:
        kill_in(groups, "valkey-server")
        time.sleep(20)
    finally:
        os.kill(pid, signal.SIGCONT)


class Event(NamedTuple):
    """What happens, and what `Release.writing` must allow for."""

    happen: Callable[[Release], None]
    may_lose: bool = False
    isolates: bool = False


EVENTS = {
    "delete-master": Event(delete_master),
    "kill-server": Event(kill_server, may_lose=True),
    "kill-container": Event(kill_container, may_lose=True),
    "crash-loop": Event(crash_loop, may_lose=True),
    "partition": Event(partition, may_lose=True, isolates=True),
    "delete-all": Event(delete_all),
    "update-servers": Event(update_servers),
    "update-sentinels": Event(update_sentinels),
    "drain": Event(drain),
    "stop-api-server": Event(stop_api_server, may_lose=True),
}
CLUSTER_WIDE = ("drain", "stop-api-server")
"""These events would disturb other releases."""


def measure(shop: Release, name: str) -> None:
    """Let it happen once while clients write, until the release has recovered."""
    event = EVENTS[name]
    with shop.writing(may_lose=event.may_lose, isolates=event.isolates, after_s=1):
        event.happen(shop)
        shop.settle()
