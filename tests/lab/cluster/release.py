"""One installation named ``shop``, in a namespace of its own: what an operator does to it, and what can break."""

from __future__ import annotations

import base64
import json
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from tests.lab.cluster.images import CHART
from tests.lab.cluster.writing import Clients, watch_masters, write
from tests.lab.harness.waiting import Wrong

PATIENCE_S = 240
VOLUMES = 10
BEFORE_S = 2.0
PROXY_PORT = 8001
"""Of the API server, in the cluster's network; see ``node/process-1.sh``."""


def run(*words: str | Path, stdin: str | None = None) -> str:
    """The output of a program. Raises Wrong."""
    done = subprocess.run(words, check=False, capture_output=True, text=True, input=stdin)
    if done.returncode:
        raise Wrong(f"{' '.join(map(str, words))}: {done.stdout}{done.stderr}")
    return done.stdout


def expect(condition: object, what: str) -> None:
    """Raises Wrong."""
    if not condition:
        raise Wrong(f"expected that {what}")


def wait_until(condition: Callable[[], object], what: str) -> None:
    """Errors count as not yet. Raises Wrong."""
    until_s, last = time.monotonic() + PATIENCE_S, ""
    while time.monotonic() < until_s:
        try:
            if condition():
                return
        except (OSError, LookupError, Wrong) as error:
            last = f": {error}"
        time.sleep(0.7)
    raise Wrong(f"waited {PATIENCE_S} s until {what}{last}")


class Release:
    """`setup` and `values` are given to every ``helm install``, but `setup` only to the current chart."""

    ways: tuple[str, ...] = ("service", "sentinels")

    def __init__(self, namespace: str, setup: str = "", values: str = "") -> None:
        self.namespace = namespace
        self.setup = setup
        self.clients = Clients(f"{namespace}.svc.cluster.local")
        self.results: list[dict[str, Any]] = []
        """Those of `writing`."""
        self.place = Path(os.environ["CLUSTER_DIR"])
        self.files = self.place / "run" / "volumes" / namespace
        self._values = values

    # ------------------------------------------------------------ its life

    def prepare(self) -> None:
        """Create the namespace, with the strictest Pod Security Standard, and volumes that both nodes can use."""
        labels = {"pod-security.kubernetes.io/enforce": "restricted", "lab": self.namespace}
        items = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.namespace, "labels": labels}}]
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        for number in range(VOLUMES):
            (path := self.files / str(number)).mkdir(parents=True)
            spec = {
                "storageClassName": "local",
                "capacity": {"storage": "10Gi"},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
            }
            about = {"name": f"{self.namespace}-{number}", "labels": {"lab": self.namespace}}
            items.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": about, "spec": spec})
        self.kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))

    def install(self, *values: str, chart: Path = CHART) -> None:
        """Install the chart, and wait until it has settled."""
        setup = f"setup={self.setup}" if chart == CHART else ""
        self.helm("install", "shop", chart, *_set("minReadySeconds=0", setup, *values, self._values))
        with suppress(Wrong):
            self.clients.password = self.secret("password")
        self.settle()

    def upgrade(self, *values: str) -> None:
        """``helm upgrade --reuse-values``, without waiting."""
        self.helm("upgrade", "shop", CHART, "--reuse-values", *_set(*values))

    def change(self, *values: str) -> None:
        """An upgrade, until its rollout has finished."""
        self.upgrade(*values)
        self.settle()

    def follow_notes(self) -> None:
        """From now on, a plain Sentinel client writes too, at the address in the notes."""
        self.clients.notes = self.helm("get", "notes", "shop")
        self.ways = (*Release.ways, "notes")
        self.settle()

    def expect_refusal(self, *values: str, saying: str) -> str:
        """The upgrade must be refused, with this text in its message. Returns the message as one line."""
        try:
            self.upgrade(*values)
        except Wrong as refusal:
            message = " ".join(str(refusal).partition("Error:")[2].split())
            expect(saying in message, f"the refusal has {saying!r}: {refusal}")
            return message
        raise Wrong(f"not refused: {values}")

    def save_logs(self) -> Path:
        """Keep what is needed to understand a failure."""
        (logs := self.place / "logs" / self.namespace).mkdir(parents=True, exist_ok=True)
        (logs / "pods").write_text(self.kubectl("get", "pods,events", "--output", "wide"))
        for name in self.pods():
            with suppress(Wrong):
                (logs / name).write_text(self.kubectl("logs", name))
        return logs

    def remove(self) -> None:
        """Delete everything but the volumes, which `remove_released_volumes` finds later."""
        self.kubectl("delete", "statefulsets", "--all")
        self.delete("--all", "--grace-period=1")
        self.kubectl("delete", "namespaces", "--selector", f"lab={self.namespace}", "--wait=false")

    # ------------------------------------------------------------ looking

    def kubectl(self, *words: str | Path, stdin: str | None = None) -> str:
        """Its output. Raises Wrong."""
        return run("kubectl", "--namespace", self.namespace, *words, stdin=stdin)

    def helm(self, *words: str | Path) -> str:
        """Its output. Raises Wrong."""
        return run("helm", "--namespace", self.namespace, *words)

    def get(self, *words: str) -> Any:
        """An object of the API server."""
        return json.loads(self.kubectl("get", *words, "--output", "json"))

    def _listed(self, group: str, kind: str) -> dict[str, Any]:
        with closing(HTTPConnection("127.0.0.1", PROXY_PORT, timeout=PATIENCE_S)) as api:
            api.request("GET", f"/{group}/namespaces/{self.namespace}/{kind}")
            return {one["metadata"]["name"]: one for one in json.load(api.getresponse())["items"]}

    def pods(self, component: str = "") -> dict[str, Any]:
        """By name."""
        return {
            name: one for name, one in self._listed("api/v1", "pods").items() if name.startswith(f"shop-{component}")
        }

    def secret(self, key: str) -> str:
        """A value of the Secret ``shop``."""
        return base64.b64decode(self.get("secret", "shop")["data"][key]).decode()

    def master(self) -> str:
        """The pod that a sentinel names."""
        return self.clients.named_master().partition(".")[0]

    def ask(self, *words: object) -> Any:
        """Send a command to the master."""
        with closing(self.clients.by_sentinels()) as connection:
            return connection.ask(*words)

    def command(self, *words: str) -> str:
        """Run ``trio-sentinel`` in a sentinel's pod. Raises Wrong."""
        tls = ("--tls", "--cacert=/tls/ca.crt", "--cert=/tls/tls.crt", "--key=/tls/tls.key") if self.clients.tls else ()
        return self.kubectl("exec", "shop-sentinel-0", "--", "trio-sentinel", *words, *tls)

    def volume(self, claim: str) -> Path:
        """The directory behind a PersistentVolumeClaim."""
        return Path(self.get("pv", self.get("pvc", claim)["spec"]["volumeName"])["spec"]["local"]["path"])

    def is_settled(self) -> bool:
        """Whether all pods are current and ready, and every sentinel sees exactly these as healthy."""
        sets = self._listed("apis/apps/v1", "statefulsets")
        for one in sets.values():
            counts = {one["status"].get(f"{kind}eplicas") for kind in ("r", "updatedR", "availableR")}
            if (
                counts != {one["spec"]["replicas"]}
                or one["status"]["observedGeneration"] != one["metadata"]["generation"]
            ):
                return False
        for pod in self.pods("sentinel").values():
            with closing(self.clients.sentinel(pod["status"]["podIP"])) as sentinel:
                for kind, name in (("REPLICAS", "shop-server"), ("SENTINELS", "shop-sentinel")):
                    members = [
                        dict(zip(one[::2], one[1::2], strict=True))
                        for one in sentinel.ask("SENTINEL", kind, "mymaster")
                    ]
                    if len(members) != sets[name]["spec"]["replicas"] - 1:
                        return False
                    if any(
                        "s_down" in one["flags"]
                        or "disconnected" in one["flags"]
                        or one.get("master-link-status") == "err"
                        for one in members
                    ):
                        return False
        for way in self.ways:
            with closing(getattr(self.clients, f"by_{way}")()) as master:
                master.ask("SET", "settled", "yes")
        return len(self.ask("ROLE")[2]) == sets["shop-server"]["spec"]["replicas"] - 1

    def settle(self) -> None:
        """Wait for `is_settled`."""
        wait_until(self.is_settled, "the release has settled")

    def expect_healthy(self) -> None:
        """``trio-sentinel status`` must come to report no problem."""
        wait_until(lambda: self.command("status"), "status is ok")

    def expect_fence(self, confirmations: int) -> None:
        """Every server must come to need that many replicas for a write. Without durable mode it is 0."""

        def fence(pod: Any) -> int:
            with closing(self.clients.server(pod["status"]["podIP"])) as server:
                return int(server.ask("CONFIG", "GET", "min-replicas-to-write")[1])

        wait_until(lambda: set(map(fence, self.pods("server").values())) == {confirmations}, f"W is {confirmations}")

    def wait_gone(self, component: str = "") -> None:
        """Wait until there are no such pods."""
        wait_until(lambda: not self.pods(component), "the pods are gone")

    @contextmanager
    def writing(
        self,
        name: str = "",
        *,
        may_lose: bool = False,
        isolates: bool = False,
        may_split: bool = False,
        after_s: float = 2.0,
    ) -> Iterator[None]:
        """Clients write while the block runs. `may_lose`: a failure is not announced, so writes that no replica has
        confirmed may be lost. `isolates`: the master outlives its replacement, and only durable mode fences it.
        `may_split`: it does not wait for that."""
        over = threading.Event()
        with ThreadPoolExecutor() as pool:
            writers = {way: pool.submit(write, getattr(self.clients, f"by_{way}"), over) for way in self.ways}
            two_masters = pool.submit(watch_masters, self.clients, over)
            try:
                time.sleep(BEFORE_S)
                before = self.master()
                yield
                time.sleep(after_s)
            finally:
                over.set()
        found = {way: writer.result() for way, writer in writers.items()}
        counted = "confirmed_lost" if may_lose else "lost"
        is_split = two_masters.result() and not (may_split or (isolates and self.setup == "available"))
        is_wrong = is_split or any(one[counted] or not one["acknowledged"] for one in found.values())
        self.results.append(
            {
                "step": name,
                "clients": found,
                "two_masters_s": two_masters.result(),
                "masters": [before, self.master()],
                "is_wrong": bool(is_wrong),
            }
        )

    # ------------------------------------------------------------ acting

    def move_to(self, number: int) -> None:
        """Make that server the master."""
        if self.master() != (name := f"shop-server-{number}"):
            target = f"{name}.shop-server.{self.clients.domain}:6379"
            wait_until(lambda: self.master() == name or self.command("switchover", "mymaster", "--to", target), name)
            self.settle()

    def restart(self, *components: str) -> None:
        """Start a rolling update."""
        self.kubectl("rollout", "restart", *(f"statefulset/shop-{one}" for one in components))

    def delete(self, *names: str) -> None:
        """Delete pods, and wait until they are gone. kubectl's own wait can miss that, and has no deadline."""
        old = {one["metadata"]["uid"] for name, one in self.pods().items() if name in names or "--all" in names}
        self.kubectl("delete", "pods", *names, "--wait=false")
        wait_until(lambda: old.isdisjoint(one["metadata"]["uid"] for one in self.pods().values()), "the pods are gone")

    def cgroups(self, controller: str, *names: str) -> list[Path]:
        """Those of these pods."""
        pods, root = self.pods(), Path("/sys/fs/cgroup", controller)
        return [next(root.glob(f"**/pod{pods[name]['metadata']['uid']}")) for name in names]

    def kill(self, *names: str, program: str = "") -> None:
        """SIGKILL for all processes of these pods at once, or for those of one program."""
        kill_in(self.cgroups("memory", *names), program)

    @contextmanager
    def frozen(self, *names: str) -> Iterator[None]:
        """As if the node of these pods had stopped."""
        states = [group / "freezer.state" for group in self.cgroups("freezer", *names)]
        try:
            for state in states:
                state.write_text("FROZEN")
            yield
        finally:
            for state in states:
                state.write_text("THAWED")

    @contextmanager
    def partitioned(self, name: str, *, from_clients: bool = False) -> Iterator[None]:
        """A pod reaches no other pod. The clients, which run on the node, still reach it unless `from_clients`."""
        address, table = self.pods()[name]["status"]["podIP"], f"ip cut-{self.namespace}"
        rules = "".join(f"add rule {table} pods ip {side} {address} drop;" for side in ("saddr", "daddr"))
        if from_clients:
            rules += f"add chain {table} node {{ type filter hook input priority -10; }};"
            rules += f"add rule {table} node ip saddr {address} drop;"
        run("nft", f"add table {table}; add chain {table} pods {{ type filter hook forward priority -10; }}; {rules}")
        try:
            yield
        finally:
            run("nft", f"delete table {table}")


def kill_in(groups: list[Path], program: str = "", number: int = signal.SIGKILL) -> None:
    """Signal the processes in the containers of these cgroups."""
    victims = []
    for pid in (pid for group in groups for one in group.glob("*/cgroup.procs") for pid in one.read_text().split()):
        with suppress(OSError):
            if (name := Path("/proc", pid, "comm").read_text().strip()) != "pause" and name.startswith(program):
                victims.append(int(pid))
    for victim in victims:
        with suppress(OSError):
            os.kill(victim, number)


def remove_released_volumes() -> None:
    """Delete the volumes of releases that are gone, with their files."""
    volumes = json.loads(run("kubectl", "get", "persistentvolumes", "--output", "json"))["items"]
    if released := [one for one in volumes if one["status"]["phase"] == "Released"]:
        run(
            "kubectl",
            "delete",
            "pv",
            "--ignore-not-found",
            "--wait=false",
            *(one["metadata"]["name"] for one in released),
        )
        for one in released:
            shutil.rmtree(one["spec"]["local"]["path"], ignore_errors=True)


def _set(*values: str) -> list[str]:
    return [word for value in values if value for word in ("--set", value)]
