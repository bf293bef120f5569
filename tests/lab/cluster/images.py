"""The images of the cluster, made without a registry: from the Python, the packages and the Valkey that run the tests.

So they have exactly the versions of ``requirements-dev.lock``, and nothing is fetched for them.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import sysconfig
from importlib import metadata
from pathlib import Path

from tests.lab.cluster.image import make
from trio_sentinel.adapters.bundled_server import bundled_server

ROOT = Path(__file__).parents[3]
PAUSE = "localhost/pause:1"
CHART = "registry.example.com/trio-sentinel-valkey:0.1.0"
"""The default of the chart."""
SETTINGS = {
    "Entrypoint": ["trio-sentinel"],
    "User": "65532:65532",
    "Env": ["PATH=/usr/local/bin", "PYTHONPATH=/opt/trio-sentinel", "LD_LIBRARY_PATH=/lib64"],
}
PROGRAM = """\
#!/usr/local/bin/python3
import sys
from trio_sentinel.__main__ import main
sys.exit(main())
"""
NOT_NEEDED = (
    *("site-packages", "dist-packages", "config-*", "ensurepip", "idlelib", "lib2to3", "pydoc_data", "test", "tests"),
    *("_tests", "tkinter", "_tkinter*", "turtledemo", "*.opt-?.pyc"),
)
"""Large parts of Python that no server uses."""


def make_images(place: Path) -> None:
    """Write the archives into ``place/images``."""
    images = place / "images"
    images.mkdir(exist_ok=True)
    source, pause = Path(__file__).parent / "node" / "pause.c", place / "pause"
    subprocess.run(["gcc", "-static", "-Os", "-s", "-o", pause, source], check=True)
    make(images / "pause.tar", PAUSE, {"Entrypoint": ["/pause"]}, {"pause": pause})
    make(images / "chart.tar", CHART, SETTINGS, _files(), NOT_NEEDED)


def _files() -> dict[str, Path | str]:
    """Everything that the pods of the chart need."""
    stdlib = Path(sysconfig.get_path("stdlib"))
    programs = {"python3": Path(sys.executable).resolve(), "valkey-server": bundled_server().resolve()}
    if other := shutil.which("redis-server"):  # unlike the first one, it knows TLS
        programs["redis-server"] = Path(other).resolve()
    packages = {"trio_sentinel": ROOT / "trio_sentinel"}
    for name in re.findall(r"^([a-z0-9-]+)==", (ROOT / "requirements-web.lock").read_text(), re.MULTILINE):
        packages |= _package(name)
    return {
        "etc/passwd": "root:x:0:0::/:/bin/false\nnobody:x:65534:65534::/:/bin/false\n",
        "etc/nsswitch.conf": "hosts: files dns\n",
        "usr/local/bin/trio-sentinel": PROGRAM,
        **{f"usr/local/bin/{name}": path for name, path in programs.items()},
        f"usr/local/lib/{stdlib.name}": stdlib,
        **{f"opt/trio-sentinel/{name}": path for name, path in packages.items()},
        **{
            f"lib64/{path.name}": path
            for path in _libraries([*programs.values(), stdlib / "lib-dynload", *packages.values()])
        },
    }


def _package(name: str) -> dict[str, Path]:
    """The files and folders of an installed package; none if the lock file has it for other systems."""
    try:
        files = metadata.distribution(name).files or ()
    except metadata.PackageNotFoundError:
        return {}
    tops = {
        file.parts[0]: Path(str(file.locate())).parents[len(file.parts) - 2] for file in files if len(file.parts) > 1
    }
    single = {file.name: Path(str(file.locate())) for file in files if len(file.parts) == 1}
    return {top: path for top, path in (tops | single).items() if top not in ("..", "__pycache__")}


def _libraries(places: list[Path]) -> set[Path]:
    """The libraries of the system to which programs and packages are linked."""
    found = [path for place in places for path in (place.rglob("*.so") if place.is_dir() else [place])]
    programs = [path for path in found if "tkinter" not in path.name]
    told = subprocess.run(["ldd", *programs], check=False, capture_output=True, text=True).stdout
    return {Path(found) for found in re.findall(r"(?:=> |^\t)(/\S+) \(0x", told, re.MULTILINE)}
