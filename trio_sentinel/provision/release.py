"""Packs this installation of trio-sentinel for the hosts, so that they run the same code as the workstation."""

from __future__ import annotations

import base64
import hashlib
import io
import zipfile
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from typing import Final

from trio_sentinel.adapters.system import VERSION
from trio_sentinel.provision.manifest import RELEASES, digest

PACKAGE: Final = Path(__file__).parents[1]
DIST_INFO: Final = f"trio_sentinel-{VERSION}.dist-info"
WHEEL: Final = f"trio_sentinel-{VERSION}-py3-none-any.whl"
REQUIREMENTS: Final = "requirements.lock"
LICENSE: Final = "licenses/LICENSE"
METADATA: Final = {
    "METADATA": f"Metadata-Version: 2.4\nName: trio-sentinel\nVersion: {VERSION}\nRequires-Python: >=3.15\n"
    "License-Expression: BSD-3-Clause\nLicense-File: LICENSE\n",
    "WHEEL": "Wheel-Version: 1.0\nGenerator: trio-sentinel\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    "entry_points.txt": "[console_scripts]\ntrio-sentinel = trio_sentinel.__main__:main\n",
}


def pack() -> tuple[str, dict[str, bytes]]:
    """The name of the release, which changes with the code, and the files that install it."""
    here = Path(__file__).parent
    sources, requirements = _sources(), (here / REQUIREMENTS).read_bytes()
    name = f"{VERSION}-{digest(_record(sources) + requirements)[:12]}"
    script = (here / "install.sh").read_text().replace("@RELEASE@", f"{RELEASES}/{name}")
    wheel = _wheel(sources)
    script = script.replace("@WHEEL@", WHEEL).replace("@DIGEST@", digest(requirements + wheel))
    return name, {"install.sh": script.encode(), REQUIREMENTS: requirements, WHEEL: wheel}


def _sources() -> dict[str, bytes]:
    paths = (path for path in sorted(PACKAGE.rglob("*")) if path.is_file())
    names = {path.relative_to(PACKAGE.parent): path for path in paths}
    found = {
        name.as_posix(): path.read_bytes()
        for name, path in names.items()
        if not any(part == "__pycache__" or part.startswith(".") for part in name.parts)
    }
    metadata = METADATA | {LICENSE: _license()}
    return found | {f"{DIST_INFO}/{name}": text.encode() for name, text in metadata.items()}


def _license() -> str:
    """From the installed distribution, or else from the checkout that this code runs in. Raises OSError."""
    with suppress(PackageNotFoundError):
        if text := distribution("trio-sentinel").read_text(LICENSE):
            return text
    return (PACKAGE.parent / "LICENSE").read_text()


def _record(sources: dict[str, bytes]) -> bytes:
    lines = [
        f"{name},sha256={base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip('=')},{len(data)}\n"
        for name, data in sources.items()
    ]
    return "".join([*lines, f"{DIST_INFO}/RECORD,,\n"]).encode()


def _wheel(sources: dict[str, bytes]) -> bytes:
    """Without dates, so that the same code gives the same bytes."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, data in (*sources.items(), (f"{DIST_INFO}/RECORD", _record(sources))):
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return buffer.getvalue()
