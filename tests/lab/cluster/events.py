"""What happens to the chart in a real cluster: who cannot write for how long, what is lost, and who says that he is the
master.

It runs inside the network of the cluster: ``python events.py EVENT [TIMES]``. Each line is JSON. It needs only the
standard library, ``kubectl`` and the release ``shop``.
"""

from __future__ import annotations

import base64
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[3]))

from tests.lab.cluster.writing import Connection, open_master, write

SHOP = "shop"
NAMESPACE = "default"
LOOK_S = 0.1
BEFORE_S = 3.0


def kubectl(*words: str) -> str:
    """What it prints; a failure ends this program."""
    return subprocess.run(["kubectl", *words], check=True, capture_output=True, text=True).stdout


def pods(component: str = "") -> list[dict[str, Any]]:
    """Those of the release, or of one of its components."""
    labels = f"app.kubernetes.io/instance={SHOP}" + (f",app.kubernetes.io/component={component}" if component else "")
    found: list[dict[str, Any]] = json.loads(kubectl("get", "pods", "--selector", labels, "--output", "json"))["items"]
    return found


def master() -> str:
    """The pod to which the Service leads."""
    return master_in(json.loads(kubectl("get", "endpointslice", f"{SHOP}-master", "--output", "json")))


def master_in(slice_: dict[str, Any]) -> str:
    """The pod that an EndpointSlice names."""
    return str(slice_["metadata"]["annotations"]["trio-sentinel/master"]).partition(".")[0]


def password() -> str:
    """That of the servers; empty without one."""
    with suppress(subprocess.CalledProcessError):
        secret = json.loads(kubectl("get", "secret", SHOP, "--output", "json"))
        return base64.b64decode(secret["data"]["password"]).decode()
    return ""


def settled() -> None:
    """Wait until both replicas have a link to the master, and all servers have been ready for so long that the name
    service knows their present addresses: for that the chart has ``minReadySeconds``."""
    secret = password()
    for _ in range(600):
        with suppress(OSError, subprocess.CalledProcessError, KeyError, ValueError):
            found = pods()
            ready = [one for one in found if all(state["ready"] for state in one["status"]["containerStatuses"])]
            status = json.loads(kubectl("get", "statefulset", f"{SHOP}-server", "--output", "json"))["status"]
            address = next(one["status"]["podIP"] for one in found if one["metadata"]["name"] == master())
            role = Connection(address, 6379, secret).ask("ROLE")
            if len(ready) == len(found) and status.get("availableReplicas") == 3 and len(role[2]) == 2:
                return
        time.sleep(0.5)
    raise SystemExit("it does not settle")


class Masters:
    """Watches which servers say that they are masters, and take writes, and where the Service leads."""

    def __init__(self, secret: str) -> None:
        self.two_s = 0.0
        """For how long there was more than one."""
        self.named: list[str] = []
        """The pods to which the Service led, one after the other."""
        self._secret = secret
        self._over = threading.Event()
        self._addresses: list[str] = []
        self._threads = [threading.Thread(target=task, daemon=True) for task in (self._find, self._ask)]
        for thread in self._threads:
            thread.start()

    def _find(self) -> None:
        while not self._over.is_set():
            with suppress(subprocess.CalledProcessError):
                found = json.loads(kubectl("get", "pods,endpointslices", "--output", "json"))["items"]
                servers = [one for one in found if one["metadata"]["name"].startswith(f"{SHOP}-server-")]
                self._addresses = [one["status"].get("podIP", "") for one in servers if one["kind"] == "Pod"]
                named = next(master_in(one) for one in found if one["metadata"]["name"] == f"{SHOP}-master")
                if self.named[-1:] != [named]:
                    self.named.append(named)
            time.sleep(0.5)

    def _ask(self) -> None:
        connections: dict[str, Connection] = {}
        last, before = time.time(), 0
        while not self._over.is_set():
            count = 0
            for address in filter(None, self._addresses):
                try:
                    if address not in connections:
                        connections[address] = Connection(address, 6379, self._secret)
                    count += isinstance(connections[address].ask("SET", "watched", "1"), str)
                except OSError as error:
                    if not str(error).startswith(("READONLY", "MASTERDOWN")) and address in connections:
                        connections.pop(address).close()
            now = time.time()
            self.two_s += now - last if min(before, count) > 1 else 0.0  # one may take over between two questions
            last, before = now, count
            time.sleep(LOOK_S)

    def end(self) -> float:
        """Stop; how long there was more than one."""
        self._over.set()
        for thread in self._threads:
            thread.join()
        return round(self.two_s, 2)


# ---------------------------------------------------------------- what happens


def delete_master() -> None:
    """Its pod is stopped in order, and another one gets its name."""
    kubectl("delete", "pod", master(), "--wait=false")


def kill_server() -> None:
    """The process of the server dies."""
    _kill(_uid_of(master()), "valkey-server")


def kill_container() -> None:
    """All processes of its container die at the same moment."""
    _kill(_uid_of(master()), "")


def crash_again_and_again() -> None:
    """The process dies, and again whenever it has been started."""
    uid = _uid_of(master())
    for _ in range(100):
        _kill(uid, "valkey-server")
        time.sleep(0.3)


def _uid_of(pod: str) -> str:
    return str(next(one["metadata"]["uid"] for one in pods("server") if one["metadata"]["name"] == pod))


def _kill(uid: str, name: str) -> None:
    """Kill the processes of a pod that have this name; all of them without one."""
    for place in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            groups, what = (place / "cgroup").read_text(), (place / "comm").read_text().strip()
            if uid in groups.replace("_", "-") and what != "pause" and what.startswith(name):
                os.kill(int(place.name), signal.SIGKILL)


def delete_all() -> None:
    """All pods are stopped at once, servers and sentinels."""
    kubectl("delete", "pod", "--wait=false", *(one["metadata"]["name"] for one in pods()))


def update_servers() -> None:
    """A rolling update."""
    _update("server")


def update_sentinels() -> None:
    """A rolling update."""
    _update("sentinel")


def _update(component: str) -> None:
    kubectl("rollout", "restart", f"statefulset/{SHOP}-{component}")
    kubectl("rollout", "status", f"statefulset/{SHOP}-{component}")


def drain() -> None:
    """The node of the master is emptied, and then used again."""
    name = master()
    node = next(one["spec"]["nodeName"] for one in pods("server") if one["metadata"]["name"] == name)
    kubectl("drain", node, "--ignore-daemonsets", "--delete-emptydir-data")
    kubectl("uncordon", node)


def stop_api_server() -> None:
    """It answers nobody for 20 seconds, and meanwhile the server dies."""
    pid = int(subprocess.run(["pgrep", "-x", "kube-apiserver"], check=True, capture_output=True, text=True).stdout)
    uid = _uid_of(master())
    os.kill(pid, signal.SIGSTOP)
    try:
        _kill(uid, "valkey-server")
        time.sleep(20)
    finally:
        os.kill(pid, signal.SIGCONT)


EVENTS: dict[str, tuple[Callable[[], None], float]] = {
    "delete-master": (delete_master, 15),
    "kill-server": (kill_server, 15),
    "kill-container": (kill_container, 20),
    "crash-loop": (crash_again_and_again, 15),
    "delete-all": (delete_all, 60),
    "update-servers": (update_servers, 10),
    "update-sentinels": (update_sentinels, 10),
    "drain": (drain, 10),
    "stop-api-server": (stop_api_server, 15),
}
"""What happens, and how long it is watched after that."""


def measure(name: str) -> dict[str, Any]:
    """Let it happen once while two clients write."""
    happen, after_s = EVENTS[name]
    settled()
    secret, over = password(), threading.Event()
    told: dict[str, Any] = {}

    def client(way: str, target: str) -> None:
        told[way] = write(target, NAMESPACE, secret, over.is_set)

    targets = {"service": f"{SHOP}-master", "sentinels": f"sentinels:mymaster@{SHOP}-sentinel"}
    clients = [threading.Thread(target=client, args=one) for one in targets.items()]
    masters = Masters(secret)
    for thread in clients:
        thread.start()
    time.sleep(BEFORE_S)
    happen()
    time.sleep(after_s)
    over.set()
    for thread in clients:
        thread.join()
    return {
        "event": name,
        "two_masters_s": masters.end(),
        "masters": masters.named,
        **told,
        "load": os.getloadavg()[0],
    }


def wait_first_write() -> None:
    """Return as soon as a client can write through the Service."""
    while True:
        with suppress(OSError):
            open_master(f"{SHOP}-master", NAMESPACE, password()).ask("SET", "first", "write")
            return
        time.sleep(0.2)


if __name__ == "__main__":
    if sys.argv[1] == "first-write":
        wait_first_write()
        sys.exit()
    for _ in range(int((sys.argv[2:] or ["1"])[0])):
        print(json.dumps(measure(sys.argv[1])), flush=True)
