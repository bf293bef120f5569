"""A Kubernetes on this machine, in namespaces and cgroups of its own. It ends with this process."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.lab.cluster.images import PYTHON, make_images

HERE = Path(__file__).parent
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

    def load(self, image: Path) -> None:
        """Make an image available on the first node."""
        self.run("ctr", "--namespace", "k8s.io", "images", "import", image)

    def play(self, *words: str) -> Iterator[dict[str, Any]]:
        """Run ``play.py`` with these arguments, and yield its results."""
        command = [HERE / "node" / "inside", sys.executable, HERE / "play.py", *words]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=self._environment) as process:
            yield from map(json.loads, process.stdout or ())
        if process.returncode:
            raise subprocess.CalledProcessError(process.returncode, command)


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
    """A cluster with the images of the chart; its files are in `place`. One that was kept there is used again.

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
        _prepare(["fetch.sh", PYTHON], environment, within_s)
        make_images(place)
        cluster = Cluster(environment)
        if _is_running(place):
            for image in (place / "images").iterdir():
                cluster.load(image)
            yield cluster
            return
        try:
            _prepare(["up.sh"], environment, within_s, held)
            yield cluster
        finally:
            if not keep:
                subprocess.run([HERE / "node" / "down.sh"], check=True, env=environment)
    finally:
        os.close(held)
        os.close(holding)


def _is_running(place: Path) -> bool:
    """Whether an earlier run has kept its cluster."""
    try:
        pid = (place / "run" / "pid").read_text().strip()
        return f"CLUSTER_DIR={place}\0".encode() in Path("/proc", pid, "environ").read_bytes()
    except OSError:
        return False


def _prepare(words: list[str], environment: Mapping[str, str], within_s: float | None, *descriptors: int) -> None:
    """Run a script of ``node/`` to its end. Raises Unavailable."""
    script, *arguments = words
    with subprocess.Popen(
        [HERE / "node" / script, *arguments],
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
