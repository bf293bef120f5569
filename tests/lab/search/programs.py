"""Installs what the search runs, or says what is missing."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.lab.harness.machines import hosts_missing
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.servers import Flavour, redis7_missing
from tests.lab.search.schedule import Server

DEBIAN = {"ip": "iproute2", "nft": "nftables", "mkfs.ext4": "e2fsprogs", "cc": "gcc libc6-dev", "haproxy": "haproxy"}
CONDA = {"redis-8": ("redis8", "redis-server=8"), "valkey": ("valkey9", "valkey-server=9")}
"""The folder in ``build/``, and the package. The Valkey of the other tests has no TLS."""
_NO_SERVICES = Path("/usr/sbin/policy-rc.d")


class Missing(Exception):
    """The search cannot run here."""


def prepare_machine() -> None:
    """Raises Missing."""
    if os.geteuid() != 0:
        raise Missing("it needs root, for network namespaces and file systems of its own")
    _install([name for program, names in DEBIAN.items() if not shutil.which(program) for name in names.split()])
    if not Path("/dev/loop-control").exists():
        raise Missing("this machine has no loop devices (modprobe loop; a container needs --privileged)")
    if why := hosts_missing():
        raise Missing(why)
    if subprocess.run(["unshare", "--net", "nft", "add table bridge t"], capture_output=True, check=False).returncode:
        raise Missing("the kernel has no nftables for bridges")


def server_program(server: Server) -> str:
    """Raises Missing."""
    if server == "redis-7.0":
        _install([name for name in ("redis-server", "redis-sentinel") if not shutil.which(name)])
        if why := redis7_missing():
            raise Missing(f"{why}; or choose another with --server")
        return Flavour.REDIS70.binary
    folder, package = CONDA[server]
    program = REPOSITORY / "build" / folder / "bin" / package.partition("=")[0]
    if not program.exists() and shutil.which("micromamba"):
        print(f"Installing {package} into {program.parents[1]} ...", flush=True)
        words = ["micromamba", "create", "-y", "-q", "-p", program.parents[1], "-c", "conda-forge", package]
        subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=False)
    if not program.exists():
        raise Missing(f"{server} needs micromamba, or a build with TLS at {program}; or choose another with --server")
    return str(program)


def commit_id(name: str) -> str:
    """It stays the same when a branch moves. Raises Missing."""
    words = ["git", "rev-parse", "--verify", "--short=12", "--end-of-options", f"{name}^{{commit}}"]
    done = subprocess.run(words, cwd=REPOSITORY, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Missing(f"git cannot read the commit {name}: {done.stderr.strip()}")
    return done.stdout.strip()


def product(folder: Path, commit: str | None) -> list[str]:
    """The command line of a copy in `folder`, so that the checkout may change during a search. Raises Missing."""
    if commit is None:
        shutil.copytree(REPOSITORY / "trio_sentinel", folder / "trio_sentinel")
    else:
        done = subprocess.run(
            ["git", "archive", commit, "trio_sentinel"], cwd=REPOSITORY, capture_output=True, check=False
        )
        if done.returncode:
            raise Missing(f"git cannot read the commit {commit}: {done.stderr.decode().strip()}")
        subprocess.run(["tar", "-x", "-C", folder], input=done.stdout, check=True)
    subprocess.run([sys.executable, "-m", "compileall", "-q", folder], check=True)
    return ["env", f"PYTHONPATH={folder}", sys.executable, "-P", "-m", "trio_sentinel"]


def _install(packages: list[str]) -> None:
    """Debian would start their services, unless a policy forbids it."""
    if not packages:
        return
    if not shutil.which("apt-get"):
        raise Missing(f"install what Debian calls {', '.join(packages)}")
    print(f"Installing {', '.join(packages)} ...", flush=True)
    if is_own_policy := not _NO_SERVICES.exists():
        _NO_SERVICES.write_text("#!/bin/sh\nexit 101\n")
        _NO_SERVICES.chmod(0o755)
    try:
        for words in (["update"], ["install", "-y", "--no-install-recommends", *packages]):
            command = ["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq", *words]
            if subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=False).returncode:
                raise Missing(f"apt-get could not install {', '.join(packages)}")
    finally:
        if is_own_policy:
            _NO_SERVICES.unlink()
