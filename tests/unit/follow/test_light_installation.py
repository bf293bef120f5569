"""The distribution in ``trio_sentinel/follow/`` has all that `follow_master` needs, and needs few packages."""

import os
import re
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from pathlib import Path

import pytest

from tests.unit.follow.fakes import FakeSentinel, FakeServer

ROOT = Path(__file__).parents[3]
PROGRAM = """
import importlib.abc, sys

class Missing(importlib.abc.MetaPathFinder):
    def find_spec(self, name, path=None, target=None):
        if name.split(".")[0] in ("rich", "trio", "trio_util", "setproctitle"):
            raise ModuleNotFoundError(name)

sys.meta_path.insert(0, Missing())
import asyncio, redis, trio_sentinel
from trio_sentinel import follow_master

async def main():
    async with follow_master(sys.argv[1]) as master, redis.asyncio.Redis.from_pool(master.redis_pool()) as client:
        return await client.incr("orders")

with follow_master(sys.argv[1]) as master:
    assert master.confirmed_client().incr("orders") == 1
    print(redis.Redis.from_pool(master.redis_pool()).incr("orders"), asyncio.run(main()), trio_sentinel.__file__)
try:
    trio_sentinel.open_sentinel
except ModuleNotFoundError as error:
    print(error)
"""


def build(kind: str, source: Path, into: Path) -> Path:
    program = f"from hatchling.build import build_{kind}; import sys; print(build_{kind}(sys.argv[1]))"
    command = [sys.executable, "-P", "-c", program, str(into)]
    built = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)
    assert built.returncode == 0, built.stderr
    return into / built.stdout.split()[-1]


def unpacked_sdist(source: Path, into: Path) -> Path:
    archive = build("sdist", source, into)
    with tarfile.open(archive) as sdist:
        sdist.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has no filters
        sdist.extractall(into)
    return into / archive.name.removesuffix(".tar.gz")


@pytest.mark.long
def test_the_sdist_of_the_whole_has_what_its_makefile_installs(tmp_path: Path) -> None:
    wanted = set(re.findall(r"requirements[\w-]*\.lock", (ROOT / "Makefile").read_text()))
    assert {path.name for path in unpacked_sdist(ROOT, tmp_path).glob("*.lock")} == wanted


@pytest.mark.long
def test_a_program_needs_nothing_of_a_sentinel(tmp_path: Path) -> None:
    source = ROOT / "trio_sentinel" / "follow"
    with zipfile.ZipFile(build("wheel", source, tmp_path)) as wheel:
        from_checkout = sorted(wheel.namelist())
    with zipfile.ZipFile(build("wheel", unpacked_sdist(source, tmp_path), tmp_path)) as wheel:
        assert sorted(wheel.namelist()) == from_checkout
        wheel.extractall(tmp_path / "site")
    with FakeServer() as server, FakeSentinel(server.address) as sentinel:
        command = [sys.executable, "-c", PROGRAM, f"sentinel://{sentinel.address}/orders"]
        places = {**os.environ, "PYTHONPATH": str(tmp_path / "site")}
        done = subprocess.run(command, cwd=tmp_path, env=places, capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == [
        f"1 1 {tmp_path}/site/trio_sentinel/__init__.py",
        "open_sentinel is in the package trio-sentinel, and only trio-sentinel-client is installed here",
    ], done.stderr


@pytest.mark.parametrize("field", ["dynamic", "requires-python", "license", "authors"])
def test_both_distributions_agree(field: str) -> None:
    paths = ROOT / "pyproject.toml", ROOT / "trio_sentinel" / "follow" / "pyproject.toml"
    whole, client = (tomllib.loads(path.read_text()) for path in paths)
    assert whole["project"][field] == client["project"][field]
    sources = (whole["tool"]["hatch"]["version"]["path"], client["tool"]["hatch"]["version"]["path"])
    assert (paths[0].parent / sources[0]).samefile(paths[1].parent / sources[1])
    known = {one for extra in ("client",) for one in whole["project"]["optional-dependencies"][extra]}
    assert set(client["project"]["dependencies"]) <= known | set(whole["project"]["dependencies"])
