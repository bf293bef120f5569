"""The disk of an empty Debian 12 host: systemd, sshd and ``python3.15``, and no ``python3``, server or HAProxy.

The hosts have no route to the internet. So the image has the packages in apt's cache and the wheels in a folder that
pip is configured for, and installing them takes no download time.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from tests.lab.harness.servers import Flavour

ROOT = Path(__file__).parents[3]
CACHE = ROOT / "build/systemd"
IMAGE, VALKEY = CACHE / "image", CACHE / "valkey"
HOST_LOCK = ROOT / "trio_sentinel/provision/requirements.lock"
INSTALLED = "systemd,systemd-sysv,dbus,openssh-server,iproute2,procps"
CACHED = ("python3-venv", "haproxy", "redis-server", "redis-sentinel")
WHEELS, PYTHON = "srv/wheels", "opt/python"


def missing(flavour: Flavour) -> str | None:
    """Why the image cannot be built here; None if it can."""
    if os.geteuid() != 0:
        return "Run this as root"
    if flavour is Flavour.REDIS62:
        return "init needs Redis 7.0 or later"
    if shutil.which("debootstrap") is None and not _is_current():
        return "This needs debootstrap (Debian: apt-get install debootstrap)"
    if shutil.which("micromamba") is None:
        return "This needs micromamba: Debian 12 has neither Python 3.15 nor Valkey 9.1"
    return None


def build(flavour: Flavour, earlier: str | None) -> None:
    """Add what the cache lacks. The `earlier` commit will run on Debian's own Python."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not _is_current():
            _bootstrap()
        if not (link := IMAGE / "usr/local/bin/python3.15").is_symlink():
            _conda(IMAGE / PYTHON, "--relocate-prefix", f"/{PYTHON}", "--always-copy", "python=3.15")
            link.symlink_to(f"/{PYTHON}/bin/python3.15")
        _download_wheels()
        if earlier is not None:
            _download_earlier_wheels(earlier)
        if flavour is Flavour.VALKEY9 and not VALKEY.exists():
            _conda(VALKEY, "valkey-server=9.1")


def _conda(prefix: Path, *words: str) -> None:
    _run("micromamba", "create", "--yes", "--prefix", prefix, "--channel", "conda-forge", *words)


def _is_current() -> bool:
    return all(any(IMAGE.glob(f"var/cache/apt/archives/{name}_*.deb")) for name in CACHED)


def _bootstrap() -> None:
    print(f"Building a Debian image in {IMAGE}; later runs reuse it", flush=True)
    draft = CACHE / "draft"
    shutil.rmtree(draft, ignore_errors=True)
    private = ("unshare", "--mount", "--pid", "--fork")  # whatever debootstrap mounts or starts ends with it
    _run(*private, "debootstrap", "--variant=minbase", f"--include={INSTALLED}", "bookworm", draft)
    for words in (("update",), ("clean",), ("install", "--yes", "--download-only", *CACHED)):
        _run(*private, "chroot", draft, "apt-get", *words)
    _run("chroot", draft, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/.ssh/id_ed25519")
    shutil.copy(draft / "root/.ssh/id_ed25519.pub", draft / "root/.ssh/authorized_keys")
    (draft / "root/.ssh/config").write_text("StrictHostKeyChecking accept-new\nLogLevel error\n")
    (draft / "etc/pip.conf").write_text(f"[global]\nno-index = true\nfind-links = /{WHEELS}\n")
    for name in ("etc/machine-id", "etc/resolv.conf"):
        (draft / name).write_text("")
    shutil.rmtree(IMAGE, ignore_errors=True)
    draft.rename(IMAGE)


def _download_wheels() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    workstation = [*project["build-system"]["requires"], *project["project"]["optional-dependencies"]["init"]]
    stamp = IMAGE / WHEELS / hashlib.sha256(HOST_LOCK.read_bytes() + repr(workstation).encode()).hexdigest()
    if not stamp.exists():
        _download("--requirement", HOST_LOCK)
        _download(*workstation)
        stamp.touch()


def _download_earlier_wheels(commit: str) -> None:
    """Without the lock's markers, because pip would apply them to its own Python."""
    lock = subprocess.check_output(["git", "show", f"{commit}:{HOST_LOCK.relative_to(ROOT)}"], cwd=ROOT, text=True)
    _download("--python-version=3.11", "--no-deps", *re.findall(r"(?m)^\S+==\S+", lock))


def _download(*words: str | Path) -> None:
    _run(sys.executable, "-m", "pip", "download", "--only-binary=:all:", "--dest", IMAGE / WHEELS, *words)


def _run(*words: str | Path) -> None:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(map(str, words))} failed:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
