"""What docs/frameworks.md shows goes on after a failover, with the real packages and their own defaults."""

import contextlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from trio_sentinel.testing import LocalDeployment

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[3]
PAGE = (ROOT / "docs/frameworks.md").read_text()
LIMIT_S = 90
READ_URL = "&replicas=yes&max_lag=5&or_master=yes"

CELERY = """
from tasks import add
assert add.delay(2, 3).get(timeout=80) == 5
moved()
assert add.delay(3, 4).get(timeout=80) == 7
"""
DJANGO = """
import django.conf, settings
locations = [os.environ["FOLLOW_URL"], os.environ["READ_URL"]]
settings.CACHES["reading"] = {**settings.CACHES["default"], "LOCATION": locations}
django.conf.settings.configure(CACHES=settings.CACHES)
from django.core.cache import caches
cache = caches["default"]
cache.set("greeting", "hello")
assert cache.get("greeting") == "hello"
moved()
cache.set("greeting", "good evening")
assert cache.get("greeting") == "good evening"
while caches["reading"].get("greeting") != "good evening":
    time.sleep(0.05)
"""
RQ = """
from jobs import queue
def run(*words):
    job = queue.enqueue("operator.add", *words)
    while job.get_status(refresh=True) != "finished":
        time.sleep(0.05)
    return job.return_value()
assert run(2, 3) == 5
moved()
assert run(3, 4) == 7
"""
FASTAPI = """
from fastapi.testclient import TestClient
from shop import app
with TestClient(app) as client:
    assert client.post("/orders").json() == 1
    moved()
    assert client.post("/orders").json() in (1, 2)
"""
BEGIN = """
import os, sys, time
def moved():
    print("begun", flush=True)
    sys.stdin.readline()
"""
WORKERS = {
    "celery": ["-m", "celery", "-A", "tasks", "worker", "--concurrency=1", "--without-gossip", "--loglevel=INFO"],
    "rq": ["-m", "rq.cli", "worker", "--connection-class", "trio_sentinel.follow.pools.Redis", "--url", "URL"],
}


def write_programs(folder: Path) -> None:
    """The files of the page."""
    for name, text in re.findall(r"^```python\n# (\w+\.py)\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE):
        (folder / name).write_text(text)


PROGRAMS = {"celery": CELERY, "django": DJANGO, "rq": RQ, "fastapi": FASTAPI}


@pytest.mark.parametrize("name", PROGRAMS)
@pytest.mark.long
def test_it_goes_on_at_the_new_master(name: str, local_deployment: LocalDeployment, tmp_path: Path) -> None:
    assert READ_URL in PAGE
    write_programs(tmp_path)
    url = f"sentinel://{','.join(map(str, local_deployment.sentinels))}/mymaster?timeout=10"
    environment = {**os.environ, "FOLLOW_URL": url, "READ_URL": url + READ_URL, "PYTHONPATH": str(ROOT)}
    log = (tmp_path / "log").open("w")
    options = {"cwd": tmp_path, "env": environment, "stderr": log, "text": True}
    running = []
    if name in WORKERS:
        words = [url if word == "URL" else word for word in WORKERS[name]]
        running.append(subprocess.Popen([sys.executable, *words], stdout=log, start_new_session=True, **options))
    words = [sys.executable, "-c", BEGIN + PROGRAMS[name]]
    user = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True, **options)
    running.append(user)
    try:
        assert user.stdout.readline() == "begun\n", (tmp_path / "log").read_text()
        local_deployment.wait_master(other_than=local_deployment.kill())
        _, _ = user.communicate("\n", timeout=LIMIT_S)
        assert user.returncode == 0, (tmp_path / "log").read_text()
    finally:
        for process in running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        log.close()
