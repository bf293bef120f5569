"""A Kubernetes on this machine, in namespaces and cgroups of its own. It ends with this process."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.lab.cluster.images import make_images

HERE = Path(__file__).parent
ROOT = HERE.parents[2]
CHART = ROOT / "docs" / "deploy" / "helm"
PROGRAMS = ("micromamba", "apt-get", "dpkg-deb", "gcc", "nsenter", "unshare", "ip", "nft")


class Unavailable(Exception):
    """There can be no cluster here."""


def hindrance() -> str:
    """Why there can be no cluster here; empty if nothing is known against it."""
    if os.geteuid() != 0:
        return "this is not root"
    if missing := [name for name in PROGRAMS if shutil.which(name) is None]:
        return f"not installed: {', '.join(missing)}"
    return "" if Path("/sys/fs/cgroup/cpu").is_dir() else "the machine has no cgroups of version 1"


class Cluster:
    """Made by `open_cluster`."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment

    def run(self, *words: str | Path) -> str:
        """What a program prints in the network of the cluster. Raises CalledProcessError."""
        words = (HERE / "node" / "inside", *words)
        return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, env=self._environment).stdout

    def install(self, *options: str) -> None:
        """Install the chart as ``shop``, and wait until a client can write through its Service."""
        self.run("helm", "install", "shop", CHART, *options)
        self.run(sys.executable, HERE / "events.py", "first-write")

    def happen(self, event: str, times: int = 1) -> Iterator[dict[str, Any]]:
        """Let something happen while clients write: what `events.measure` tells of each time."""
        words = [HERE / "node" / "inside", sys.executable, HERE / "events.py", event, str(times)]
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, env=self._environment) as process:
            yield from map(json.loads, process.stdout or ())
        if process.returncode:
            raise subprocess.CalledProcessError(process.returncode, words)


@contextmanager
def open_cluster(
    place: Path,
    *,
    nodes: int = 1,
    keep: bool = False,
    shares: int = 20,
    cache: bool = False,
    within_s: float | None = None,
) -> Iterator[Cluster]:
    """A cluster with the images of the chart; its files are in `place`.

    `nodes`: one or two. `keep`: let it run. `shares`: its part of the processors, as if it were so many processes.
    `cache`: its name service gives old addresses for up to 30 seconds. `within_s`: how long fetching and starting may
    take each. Raises Unavailable.
    """
    if why := hindrance():
        raise Unavailable(why)
    place.mkdir(exist_ok=True)
    held, holding = os.pipe()
    environment = {
        **os.environ,
        "CLUSTER_DIR": str(place),
        "CLUSTER_NODES": str(nodes),
        "CLUSTER_SHARES": str(shares),
        "CLUSTER_CACHE": "cache 30" if cache else "",
        "CLUSTER_HELD": "" if keep else str(held),
    }
    try:
        with ThreadPoolExecutor(1) as pool:
            fetched = pool.submit(_prepare, "fetch.sh", environment, within_s)
            make_images(place)
            fetched.result()
        try:
            _prepare("up.sh", environment, within_s, held)
            yield Cluster(environment)
        finally:
            if not keep:
                subprocess.run([HERE / "node" / "down.sh"], check=True, env=environment)
    finally:
        os.close(held)
        os.close(holding)


def _prepare(script: str, environment: Mapping[str, str], within_s: float | None, *descriptors: int) -> None:
    """Run a script of ``node/`` to its end. Raises Unavailable."""
    with subprocess.Popen(
        [HERE / "node" / script],
        env=environment,
        pass_fds=descriptors,
        start_new_session=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        try:
            said, _ = process.communicate(timeout=within_s)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            raise Unavailable(f"this machine needs more than {within_s:g} s for {script}") from None
    if process.returncode:
        raise Unavailable(f"{script} has failed: {said.strip()[-400:]}")
