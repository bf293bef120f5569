"""A virtual environment for one run of the tests with other versions of the packages."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def with_versions(python: str, which: str, extras: str) -> Iterator[Path]:
    """The folder of a new environment with this package and its `extras`, removed at the end. `which` is how uv chooses
    the versions: ``highest`` or ``lowest-direct``."""
    folder = Path(tempfile.mkdtemp(prefix=f"trio-sentinel-{which}-"))
    try:
        print(f"Installing the {which.partition('-')[0]} versions ...", flush=True)
        subprocess.run([python, "-m", "venv", folder], check=True)
        own = folder / "bin/python"
        subprocess.run([own, "-m", "pip", "--disable-pip-version-check", "--quiet", "install", "uv"], check=True)
        install = [own, "-m", "uv", "pip", "install", "--quiet", "--python", own, "--resolution", which]
        subprocess.run([*install, "--group", "build", "--editable", f".[{extras}]"], check=True)
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)
