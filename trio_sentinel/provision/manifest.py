"""``manifest.json`` in a host's folder tells the installer what to do. This module also has the paths on a host."""

from __future__ import annotations

import hashlib
from typing import Final, Literal

from msgspec import Struct

MANIFEST: Final = "manifest.json"
ETC: Final = "/etc/trio-sentinel"
UNITS: Final = "/etc/systemd/system"
SENTINEL_STATE: Final = "/var/lib/trio-sentinel"
SERVER_STATE: Final = "/var/lib/trio-sentinel-server"
RELEASES: Final = "/opt/trio-sentinel/releases"
PROGRAM: Final = "/usr/local/bin/trio-sentinel"
SERVER_PROGRAM: Final = "/opt/trio-sentinel/data-server"
"""A link to redis-server or valkey-server, whichever the installer finds."""
HAPROXY_PROGRAM: Final = "/usr/sbin/haproxy"

SENTINEL_ACCOUNT, SERVER_ACCOUNT, PROXY_ACCOUNT = "trio-sentinel", "trio-sentinel-server", "trio-sentinel-haproxy"
TLS_GROUP: Final = "trio-sentinel-tls"
"""Its members can read the host's private key."""

SENTINEL_CONF, PROFILE, HAPROXY_CONF = "sentinel.conf", "profile.toml", "haproxy.cfg"
CA_FILE, CERT_FILE, KEY_FILE = "tls/ca.crt", "tls/host.crt", "tls/host.key"


def server_conf(master: str) -> str:
    """The generated configuration of a server, relative to the folder and to `ETC`."""
    return f"servers/{master}/server.conf"


def server_acl(master: str) -> str:
    """Its ACL file."""
    return f"servers/{master}/users.acl"


def server_settings(master: str) -> str:
    """Its settings with their defaults, which the installer adds in `ETC`."""
    return f"servers/{master}/settings.json"


def working_conf(master: str) -> str:
    """The copy of `server_conf` that the server runs with. The sentinels make it rewrite that file."""
    return f"{SERVER_STATE}/{master}/server.conf"


def digest(content: bytes) -> str:
    """What the manifest records of a file."""
    return hashlib.sha256(content).hexdigest()


class File(Struct, frozen=True, kw_only=True):
    """A file to install. It belongs to root."""

    target: str
    digest: str
    group: str | None
    """Only this group can read it; None for a public file."""


class Service(Struct, frozen=True, kw_only=True):
    """A systemd service."""

    kind: Literal["sentinel", "server", "haproxy"]
    unit: str
    ports: tuple[int, ...]
    """A sentinel's second port is its HTTP port."""
    master: str = ""
    """The name of a server's master."""
    reads_at_start: frozenset[str]
    """Digests and values that the process reads once. It is restarted when one of them is gone from the manifest."""
    reloads: frozenset[str]
    """Digests of the files that it can reload."""
    settings: str = ""
    """The digest of a server's configuration. The installer finds out which of its lines need a restart."""


class Manifest(Struct, frozen=True, kw_only=True):
    """The file."""

    deployment: str
    serial: int = 0
    """Higher in a newer folder."""
    host: str
    files: dict[str, File]
    """By their paths in the folder."""
    services: tuple[Service, ...]
    """In the order in which they are started."""
