"""An image of one layer, for ``ctr images import``."""

from __future__ import annotations

import hashlib
import io
import json
import tarfile
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

KIND = "application/vnd.oci.image"


class Link(NamedTuple):
    """A symbolic link in an image."""

    target: str


Files = Mapping[str, Path | Link | str]
"""By their place in the image: a file or directory to copy, a link, or the text of an executable file."""


def make(out: Path, name: str, config: Mapping[str, Any], files: Files) -> None:
    """Write the image to `out`. `config` has its entry point, user and environment."""

    def as_root(about: tarfile.TarInfo) -> tarfile.TarInfo:
        about.uid, about.gid, about.uname, about.gname = 0, 0, "", ""
        return about

    with tempfile.TemporaryFile(dir=out.parent) as layer:
        with tarfile.open(fileobj=layer, mode="w", dereference=True) as content:
            for place, source in files.items():
                if isinstance(source, Path):
                    content.add(source, place, filter=as_root)
                elif isinstance(source, Link):
                    link = tarfile.TarInfo(place)
                    link.type, link.linkname = tarfile.SYMTYPE, source.target
                    content.addfile(link)
                else:
                    _add(content, place, source.encode(), mode=0o755)
        size = layer.tell()
        layer.seek(0)
        digest = hashlib.file_digest(layer, "sha256").hexdigest()
        layer.seek(0)
        with tarfile.open(out, "w") as image:
            about = tarfile.TarInfo(f"blobs/sha256/{digest}")
            about.size = size
            image.addfile(about, layer)
            _describe(image, name, config, {"digest": f"sha256:{digest}", "size": size})


def _describe(image: tarfile.TarFile, name: str, config: Mapping[str, Any], layer: dict[str, object]) -> None:
    """What an image has besides its layer."""
    settings = {
        "architecture": "amd64",
        "os": "linux",
        "config": config,
        "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]},
    }
    manifest = {
        "schemaVersion": 2,
        "config": {"mediaType": f"{KIND}.config.v1+json", **_add_blob(image, settings)},
        "layers": [{"mediaType": f"{KIND}.layer.v1.tar", **layer}],
    }
    names = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name.rsplit(":", 1)[1]}
    entry = {"mediaType": f"{KIND}.manifest.v1+json", **_add_blob(image, manifest), "annotations": names}
    _add(image, "oci-layout", b'{"imageLayoutVersion": "1.0.0"}')
    _add(image, "index.json", json.dumps({"schemaVersion": 2, "manifests": [entry]}).encode())


def _add_blob(image: tarfile.TarFile, document: object) -> dict[str, object]:
    content = json.dumps(document).encode()
    digest = hashlib.sha256(content).hexdigest()
    _add(image, f"blobs/sha256/{digest}", content)
    return {"digest": f"sha256:{digest}", "size": len(content)}


def _add(archive: tarfile.TarFile, place: str, content: bytes, mode: int = 0o644) -> None:
    about = tarfile.TarInfo(place)
    about.size, about.mode = len(content), mode
    archive.addfile(about, io.BytesIO(content))
