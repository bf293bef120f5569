"""The images of the cluster, made without a registry.

Ours has the runtime that the Containerfile builds, and no C library besides it. The servers' images have nothing of
ours, and follow the layout of the official Debian variants: programs and entry point in ``/usr/local/bin``, a user
with ID 999, and ``/data`` as the working directory.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
from pathlib import Path

from tests.lab.cluster.image import Files, Link, make
from trio_sentinel.adapters.system import VERSION

ROOT = Path(__file__).parents[3]
CHART = ROOT / "docs" / "deploy" / "helm"
PYTHON = re.findall(r"library/python:(\d+\.\d+)-", (CHART / "Containerfile").read_text())[0]
"""The version in the chart's image."""
FIRST_RELEASE, LAST_RELEASE = "6f253960", "b1a527cf"
"""The commits with chart 0.1.0, and with the last chart that has no value ``setup``."""
BEFORE_DISCOVERY = "35c06b34"
"""Release 0.3.0, which has the relay but no discovery port."""
BEFORE_PROVENANCE = "5ea1a5d4"
"""Release 0.4.0."""
PATH = "PATH=/usr/local/bin:/bin"
OURS = {"Entrypoint": ["trio-sentinel"], "User": "65532:65532", "Env": [PATH.replace("=", "=/opt/trio-sentinel/bin:")]}
TOOLS = ("sh", "cat", "cp", "cut", "grep", "head", "id", "ls", "mv", "seq", "sleep", "tar", "test", "timeout", "tr")
ENTRY_POINT = """\
#!/bin/sh
# Like the official entry point, for a user other than root.
case $1 in -* | *.conf) set -- {server} "$@" ;; esac
umask 077
exec "$@"
"""


def make_images(place: Path) -> None:
    """Write the archives into ``place/images``. ``fetch.sh`` has filled `place`."""
    images, pause = place / "images", place / "pause"
    shutil.rmtree(images, ignore_errors=True)
    images.mkdir()
    _run("gcc", "-static", "-Os", "-s", "-o", pause, Path(__file__).parent / "node" / "pause.c")
    make(images / "pause.tar", "localhost/pause:1", {"Entrypoint": ["/pause"]}, {"pause": pause})
    ours = {**_tools(place), **_runtime(place, ROOT / "trio_sentinel")}
    make(images / "ours.tar", f"registry.example.com/trio-sentinel-runtime:{VERSION}", OURS, ours)
    servers = {"valkey": ("valkey/valkey:9.1", place / "contents" / "bin")}
    if redis := shutil.which("redis-server"):
        servers["redis"] = ("library/redis:7", Path(redis).parent)
    for kind, (name, programs) in servers.items():
        config = {"Entrypoint": ["docker-entrypoint.sh"], "Cmd": [f"{kind}-server"], "WorkingDir": "/data"}
        make(images / f"{kind}.tar", f"docker.io/{name}", {**config, "Env": [PATH]}, _server(place, kind, programs))


def make_first_release(place: Path) -> Path:
    """The archive of its image, which has the server too."""
    server = _server(place, "valkey", place / "contents" / "bin")
    return _make_release(place, FIRST_RELEASE, "trio-sentinel-valkey:0.1.0", server)


def make_runtime_of(place: Path, commit: str) -> Path:
    """The archive of its image. The tag is the commit, because the version can be the current one."""
    return _make_release(place, commit, f"trio-sentinel-runtime:{commit}", _tools(place))


def chart_of(place: Path, commit: str) -> Path:
    """It exists once the image of that release has been made."""
    return place / commit / CHART.relative_to(ROOT)


def _make_release(place: Path, commit: str, name: str, base: Files) -> Path:
    source, archive = place / commit, place / f"{commit}.tar"
    source.mkdir(exist_ok=True)
    _run("git", "-C", ROOT, "archive", "--output", archive, commit, "trio_sentinel", "docs/deploy/helm")
    _run("tar", "-C", source, "-xf", archive)
    make(archive, f"registry.example.com/{name}", OURS, {**base, **_runtime(place, source / "trio_sentinel")})
    return archive


def _runtime(place: Path, package: Path) -> Files:
    """The runtime with this version of our package. The rest of it is built once."""
    python, script, lock = place / "contents" / "bin" / "python", CHART / "runtime.py", ROOT / "requirements-web.lock"
    runtime = place / f"runtime-{PYTHON}-{hashlib.sha256(script.read_bytes() + lock.read_bytes()).hexdigest()[:12]}"
    draft, packages, compiled = place / "draft", place / "packages", place / "compiled"
    for directory in (draft, packages, compiled):
        shutil.rmtree(directory, ignore_errors=True)
    if not runtime.exists():
        _run(
            python, "-Im", "pip", "install", "-qq", "--target", packages, "--no-compile", "--require-hashes", "-r", lock
        )
        _run(python, "-I", script, packages, draft, PATH=f"{place}/tools/usr/bin:{os.environ['PATH']}")
        draft.rename(runtime)
    shutil.copytree(package, compiled, ignore=shutil.ignore_patterns("__pycache__"))
    _run(python, "-Im", "compileall", "-q", "--invalidation-mode", "unchecked-hash", compiled)
    return {"opt/trio-sentinel": runtime, f"opt/trio-sentinel/lib/python{PYTHON}/site-packages/trio_sentinel": compiled}


def _tools(place: Path) -> Files:
    return {"bin/busybox": place / "tools" / "bin" / "busybox", **{f"bin/{name}": Link("busybox") for name in TOOLS}}


def _server(place: Path, kind: str, directory: Path) -> Files:
    programs = [directory / f"{kind}-{name}" for name in ("server", "cli")]
    libraries = re.findall(r"(?:=> |^\t)(/\S+) \(0x", _run("ldd", *programs), re.MULTILINE)
    return {
        **_tools(place),
        "etc/passwd": f"root:x:0:0::/root:/bin/sh\n{kind}:x:999:999::/home/{kind}:/bin/sh\n",
        "etc/nsswitch.conf": "hosts: files dns\n",
        "usr/local/bin/docker-entrypoint.sh": ENTRY_POINT.format(server=f"{kind}-server"),
        f"usr/local/bin/{kind}-sentinel": Link(f"{kind}-server"),
        **{f"usr/local/bin/{path.name}": path for path in programs},
        **{
            f"{'lib64' if path.name.startswith('ld-') else 'lib/x86_64-linux-gnu'}/{path.name}": path
            for path in map(Path, libraries)
        },
    }


def _run(*words: str | Path, **environment: str) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, env=os.environ | environment).stdout
