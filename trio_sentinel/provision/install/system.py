"""What the installer needs from the operating system: systemd, accounts, links and ports."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from trio_sentinel.adapters.processes import deleted_program
from trio_sentinel.provision import manifest
from trio_sentinel.provision.deployment import Refused

LOG_LINES: Final = 12


def run(*words: str, stdin: str = "") -> str:
    """The output of a command. Raises Refused if it fails."""
    done = _run(words, stdin)
    if done.returncode:
        raise Refused(f"{' '.join(words)} failed:\n{done.stdout}{done.stderr}".strip())
    return done.stdout


def _run(words: Sequence[str], stdin: str = "") -> subprocess.CompletedProcess[str]:
    """In its own session: if Ctrl-C or a hangup killed ``systemctl``, that would look like a failed service."""
    return subprocess.run(
        words, input=stdin, capture_output=True, text=True, errors="replace", check=False, start_new_session=True
    )


def systemctl(verb: str, *units: str) -> None:
    """Raises Refused if it fails."""
    run("systemctl", "--quiet", *verb.split(), *units)


def is_active(unit: str) -> bool:
    """Whether a service is running now."""
    return _run(["systemctl", "--quiet", "is-active", unit]).returncode == 0


def invocation_of(unit: str) -> str:
    """An ID that changes with each start of a service."""
    return _property(unit, "InvocationID")


def _property(unit: str, name: str) -> str:
    return run("systemctl", "show", "--value", "--property", name, unit).strip()


def log_of(unit: str, since: float) -> str:
    """The last lines that a service has logged since a Unix time."""
    try:
        run("journalctl", "--sync")
        lines = run("journalctl", "--quiet", "--output=cat", "--unit", unit, f"--since=@{since:.6f}").splitlines()
    except Refused as error:
        return str(error)
    return "\n".join(f"  {line}" for line in lines[-LOG_LINES:])


def replaced_programs(unit: str) -> list[str]:
    """The programs that a service runs, and that a package upgrade has replaced since."""
    found = set()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has just ended
            if f"/{unit}\n".encode() in (process / "cgroup").read_bytes():
                found.add(deleted_program(int(process.name)))
    return sorted(filter(None, found))


def create_accounts() -> None:
    """Add the system users of the services, unless they exist."""
    accounts = (manifest.SENTINEL_ACCOUNT, manifest.SERVER_ACCOUNT, manifest.PROXY_ACCOUNT)
    lines = [f"g {manifest.TLS_GROUP} -", *(f"u {account} -" for account in accounts)]
    run("systemd-sysusers", "-", stdin="\n".join(lines) + "\n")


def link(path: str, target: str) -> None:
    """Create or replace a symbolic link in one step."""
    if Path(path).is_symlink() and Path(path).readlink() == Path(target):
        return
    temporary = Path(f"{path}.new")
    temporary.parent.mkdir(parents=True, exist_ok=True)
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(target)
    temporary.replace(path)


def free_port() -> int:
    """A TCP port that is not in use now."""
    with socket.socket() as sock:
        sock.bind(("", 0))
        return int(sock.getsockname()[1])


def can_bind(host: str, port: int = 0) -> bool:
    """Whether `host` is an address or name of this machine, and `port` is free there."""
    with suppress(OSError):
        for family, kind, _, _, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
            with suppress(OSError), socket.socket(family, kind) as sock:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                sock.bind(address)
                return True
    return False
