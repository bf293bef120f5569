"""Finds and reads ``sentinel.toml``, and the secret that it names."""

from __future__ import annotations

import os
import posixpath
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from trio_sentinel.adapters import disk
from trio_sentinel.adapters.system import EXTRAS
from trio_sentinel.wire.conf import extras

if TYPE_CHECKING:
    from trio_sentinel.wire.conf.peers import PeerProofs

PATHS: Final = {
    "journal": "path",
    "peers": "secret_file",
    "notify": "secret_file",
    "kubernetes": "account_dir",
    "salvage": "dir",
}
"""The settings that name a file or a directory, by their tables."""


def load_extras(configuration: str | None, path: str | None = None) -> extras.Extras:
    """The settings in the file at `path`, or in EXTRAS next to the `configuration` if it is there. Paths in the file
    begin where it is. Raises ConfigError or StartupError."""
    if path is None and configuration is not None:
        beside = posixpath.join(posixpath.dirname(configuration), EXTRAS)
        path = beside if os.path.lexists(beside) else None
    if path is None:
        return extras.Extras()
    found = extras.load_extras(disk.read_configuration(path), path=path)
    place = posixpath.dirname(path)
    if found.state_dir is not None:
        found = replace(found, state_dir=posixpath.join(place, found.state_dir))
    for table, name in PATHS.items():
        settings = getattr(found, table)
        if settings is not None and (path := getattr(settings, name)) is not None:
            found = replace(found, **{table: replace(settings, **{name: posixpath.join(place, path)})})
    return found


def load_proofs(peers: extras.Peers | None) -> PeerProofs | None:
    """How sentinels authenticate; None when they do not. Raises ConfigError or StartupError."""
    if peers is None:
        return None
    from trio_sentinel.wire.conf.peers import peer_proofs  # imported only when needed, for a quick start

    path = str(peers.secret_file)
    return peer_proofs(disk.read_configuration(path), require=peers.require, admit=peers.admit, path=path)
