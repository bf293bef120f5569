"""What the installer needs from the operating system: systemd, accounts, links and ports."""

from __future__ import annotations

import socket
import subprocess
from contextlib import suppress
from pathlib import Path

from trio_sentinel.provision import manifest
from trio_sentinel.provision.deployment import Refused


def run(*words: str, stdin: str = "") -> None:
    """Raises Refused if the command fails."""
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Refused(f"{' '.join(words)} failed:\n{done.stdout}{done.stderr}".strip())


def systemctl(verb: str, *units: str) -> None:
    """Raises Refused if it fails."""
    run("systemctl", "--quiet", *verb.split(), *units)


def is_active(unit: str) -> bool:
    """Whether a service is running now."""
    return subprocess.run(["systemctl", "--quiet", "is-active", unit], check=False).returncode == 0


def create_accounts() -> None:
    """Add the system users of the services, unless they exist."""
    accounts = (manifest.SENTINEL_ACCOUNT, manifest.SERVER_ACCOUNT, manifest.PROXY_ACCOUNT)
    lines = [f"g {manifest.TLS_GROUP} -", *(f"u {account} -" for account in accounts)]
    run("systemd-sysusers", "-", stdin="\n".join(lines) + "\n")


def link(path: str, target: str) -> None:
    """Create or replace a symbolic link in one step."""
    temporary = Path(f"{path}.new")
    temporary.parent.mkdir(parents=True, exist_ok=True)
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(target)
    temporary.replace(path)


def can_bind(host: str, port: int = 0) -> bool:
    """Whether `host` is an address or name of this machine, and `port` is free there."""
    with suppress(OSError):
        for family, kind, _, _, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
            with suppress(OSError), socket.socket(family, kind) as sock:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                sock.bind(address)
                return True
    return False
