"""The clients: how they are built from the manual and started, and what became of their writes and jobs."""

from __future__ import annotations

import itertools
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import NamedTuple

from tests.lab.harness.generated import Generated, Host, Service
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.processes import REPOSITORY

GOPATH = REPOSITORY / "build" / "libraries"
BUILD = GOPATH / "src" / "writer"
PAGES = ("frameworks.md", "client-libraries.md")
NPM_PACKAGES = ("ioredis@6.2.0", "redis@6.4.0")
APPLICATION = "tests.lab.libraries.application"
_PYTHON, _NODE = (sys.executable, "-m", APPLICATION), ("node", str(BUILD / "writer.mjs"))
WRITERS = {
    "follow_master": _PYTHON,
    "redis-py": _PYTHON,
    "ioredis": _NODE,
    "node-redis": _NODE,
    "go-redis": (str(BUILD / "writer"),),
    "Celery-sentinel": _PYTHON,
    "Celery-follow": _PYTHON,
    "RQ-follow": _PYTHON,
}
_CELERY = f"celery -A {APPLICATION} worker --concurrency 1"
WORKERS = {
    "Celery-sentinel": _CELERY,
    "Celery-follow": _CELERY,
    "RQ-follow": "rq.cli worker --connection-class trio_sentinel.follow.pools.Redis --url {FOLLOW_URL}",
}


def build(names: Collection[str]) -> str | None:
    """Write the manual's files to `BUILD`, and add what these clients need. Returns what is missing, if anything."""
    BUILD.mkdir(parents=True, exist_ok=True)
    for page in PAGES:
        manual = (REPOSITORY / "docs" / page).read_text()
        for name, text in re.findall(r"(?ms)^```\w+\n(?:#|//) ([\w-]+\.\w+)\n(.*?)^```$", manual):
            (BUILD / name).write_text(text)
    for path in Path(__file__).parent.glob("writer.*"):
        shutil.copy(path, BUILD)
    steps = {}
    if any(WRITERS[name] == _NODE for name in names):
        steps["Node.js and npm"] = ["npm", "install", "--silent", "--prefix", ".", *NPM_PACKAGES]
    if "go-redis" in names:
        steps["Go, and Debian's golang-github-redis-go-redis-dev"] = ["go", "build"]
    (BUILD / "go.mod").write_text("module writer\n")  # without it, Go does not resolve the "/v9" of an import
    packages = os.environ.get("GOPATH", "/usr/share/gocode")
    environment = {**os.environ, "GOPATH": f"{GOPATH}{os.pathsep}{packages}", "GO111MODULE": "off"}
    for needed, words in steps.items():
        if not shutil.which(words[0]) or subprocess.run(words, cwd=BUILD, env=environment, check=False).returncode:
            return f"This needs {needed}. See --help."
    return None


class Outcome(NamedTuple):
    pause_s: float
    acknowledged: int
    lost: int
    repeated: int
    exits: int

    def __str__(self) -> str:
        counts = {"lost": self.lost, "repeated": self.repeated, "exit": self.exits}
        return ", ".join([f"{self.pause_s:.1f} s", *(f"{count} {what}" for what, count in counts.items() if count)])


def _notes(service: Service, what: str) -> list[tuple[str, float]]:
    return [(item, float(at)) for item, at in re.findall(rf"{what} (item-\d+) ([\d.]+)\n", service.output())]


def _outcome(service: Service, what: str, expected: set[str], found: list[str], span: tuple[float, float]) -> Outcome:
    times = sorted([*span, *(at for _, at in _notes(service, what) if span[0] < at < span[1])])
    pause_s = max(later - earlier for earlier, later in itertools.pairwise(times))
    repeated = sum(count > 1 for count in Counter(found).values())
    return Outcome(pause_s, len(expected), len(expected - set(found)), repeated, len(service.exits))


class Writer(NamedTuple):
    name: str
    service: Service
    key: str

    def has_worked(self, since_s: float) -> bool:
        return sum(at > since_s for _, at in _notes(self.service, "written")) > 2

    def outcome(self, site: Generated, master: Host, span: tuple[float, float]) -> Outcome:
        written = {item for item, _ in _notes(self.service, "written")}
        kept = site.call(master, SERVER_PORT, "LRANGE", self.key, 0, -1, user="app")
        return _outcome(self.service, "written", written, [re.findall(r"item-\d+", one)[0] for one in kept], span)


class Worker(NamedTuple):
    name: str
    service: Service
    producer: Service

    def has_worked(self, since_s: float) -> bool:
        """Whether it has finished jobs that were queued since then, and so has no older ones before it."""
        queued = {item for item, at in _notes(self.producer, "queued") if at > since_s}
        return len(queued & dict(_notes(self.service, "finished")).keys()) > 2

    def outcome(self, site: Generated, master: Host, span: tuple[float, float]) -> Outcome:
        queued = {item for item, at in _notes(self.producer, "queued") if at < span[1]}
        return _outcome(self.service, "finished", queued, [item for item, _ in _notes(self.service, "finished")], span)


def start(site: Generated, name: str, variables: dict[str, str], label: str) -> Iterator[Writer | Worker]:
    """That client, and its worker if it has one. The names of their logs begin with `label`."""

    def run(role: str, *words: str) -> Service:
        service = Service(site.outside, f"{label}-{name}-{role}", words)
        service.environment |= variables | {"CLIENT": name, "C_FORCE_ROOT": "1"}
        service.environment["PYTHONPATH"] += f"{os.pathsep}{BUILD}"
        service.start()
        return service

    writer = run("writer", *WRITERS[name])
    yield Writer(name + ", producer" * (name in WORKERS), writer, "rq:queue:" * (name == "RQ-follow") + name)
    if name in WORKERS:
        words = WORKERS[name].format_map(variables).split()
        yield Worker(f"{name}, worker", run("worker", sys.executable, "-m", *words), writer)
