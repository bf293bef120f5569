"""Tests a folder's configuration before it is installed, so that a mistake stops no running service.

A trial server runs in a copy of the server's unit with its drop-ins, so it has the same user, sandbox and limits. Only
its port, its data directory and the paths of the folder's files differ.
"""

from __future__ import annotations

import grp
import json
import shutil
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import trio

from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address
from trio_sentinel.provision import manifest, units
from trio_sentinel.provision.atomic import write_file
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import system
from trio_sentinel.provision.install.live import Live, cause_of
from trio_sentinel.provision.install.record import Copy
from trio_sentinel.provision.manifest import Manifest
from trio_sentinel.provision.server_settings import Settings, lines_of

UNIT: Final = "trio-sentinel-trial@.service"
RUNTIME_UNITS: Final = Path("/run/systemd/system")
DROP_INS: Final = ("/usr/lib/systemd/system", RUNTIME_UNITS, manifest.UNITS, f"{manifest.UNITS}.control")
"""Where they can be; the later one wins."""
SCRATCH: Final = Path("/run/trio-sentinel-trial")
TRIAL_S: Final = 30.0
OVERRIDES: Final = f"""\
[Service]
ExecStart=
ExecStart=-{SCRATCH}/data-server {SCRATCH}/server.conf
ExecStartPre=
ExecStartPost=
ExecStop=
ExecStopPost=
Restart=no
RuntimeMaxSec={4 * TRIAL_S:g}
TimeoutStopSec=5
RuntimeDirectoryPreserve=yes
ReadWritePaths={SCRATCH}/data
StandardOutput=append:{SCRATCH}/log
StandardError=inherit
"""
"""The operator's hooks and runtime directories belong to the server that is running."""


def check_files(files: Mapping[str, Copy], *, has_haproxy: bool) -> None:
    """Raises Refused if HAProxy rejects these files, or this release's sentinel rejects them or its state."""
    state = manifest.SENTINEL_STATE if Path(manifest.SENTINEL_STATE).exists() else str(SCRATCH)
    etc = f"{SCRATCH}{manifest.ETC}"
    try:
        for target, file in files.items():
            path = Path(f"{SCRATCH}{target}")
            path.parent.mkdir(parents=True, exist_ok=True)
            write_file(path, file.content.replace(f"{manifest.ETC}/".encode(), f"{etc}/".encode()), mode=0o600)
        program = (sys.executable, "-P", "-m", "trio_sentinel")
        system.run(*program, "check", f"{etc}/{manifest.SENTINEL_CONF}", "--state-dir", state)
        if has_haproxy:
            system.run(manifest.HAPROXY_PROGRAM, "-c", "-f", f"{etc}/{manifest.HAPROXY_CONF}")
    except Refused as error:
        raise Refused(f"A service would not start, so nothing was changed. {error}") from None
    finally:
        shutil.rmtree(SCRATCH, ignore_errors=True)


async def try_server(program: str, folder: Path, plan: Manifest, master: str, live: Live) -> Settings:
    """The settings with which the server would run. Raises Refused if it would not."""
    unit, began = UNIT.replace("@", f"@{master}"), time.time()
    address = Address(plan.host, system.free_port())
    conf = trial_conf((folder / manifest.server_conf(master)).read_bytes(), plan, address.port)
    with _installed(unit, program, folder, plan, master):
        result = await _run(unit, conf, address, live)
        if isinstance(result, Settings):
            return result
        # A server that could open its log file has written the error there.
        result = result or await _run(unit, conf + b'logfile ""\n', address, live)
        error = "It starts only without its logfile" if isinstance(result, Settings) else result
        error = error or system.log_of(unit, began)
    raise Refused(
        f"{program} does not work with the configuration of {master}, so nothing was changed:\n{error}\n"
        f"Check server_config and users in the inventory. The service can write only to {manifest.SERVER_STATE}/"
        f"{master}. The server must be Valkey or Redis 7.0 or later, with TLS"
    )


def trial_conf(conf: bytes, plan: Manifest, port: int) -> bytes:
    """A server's configuration, changed so that it takes no port, data or socket from the server that is running."""
    for path, file in plan.files.items():
        conf = conf.replace(f" {file.target}\n".encode(), f" {SCRATCH}/files/{path}\n".encode())
    socket = next((words[-1] for words in reversed(lines_of(conf)) if words[0] == "unixsocket"), "")
    lines = [
        f"tls-port {port}",
        f"dir {SCRATCH}/data",
        f"unixsocket {json.dumps(socket and f'{socket}.trial', ensure_ascii=False)}",
        'pidfile ""',
        f"replicaof {detach_address.UNASSIGNED.host} {detach_address.UNASSIGNED.port}",
    ]
    return conf + "".join(f"{line}\n" for line in lines).encode()


async def _run(unit: str, conf: bytes, address: Address, live: Live) -> Settings | str:
    """The settings, or else what went wrong, as far as the server has printed it."""
    _write(SCRATCH / "server.conf", conf, manifest.SERVER_ACCOUNT)
    _write(SCRATCH / "log", b"", "root")
    system.systemctl("start", unit)
    deadline = trio.current_time() + TRIAL_S
    try:
        while system.is_active(unit):
            try:
                return await live.read_settings(address)
            except NoAnswer as error:
                if trio.current_time() > deadline:
                    return f"It starts, but the installer cannot use it at {cause_of(error)}"
            await trio.sleep(0.1)
    finally:
        system.systemctl("stop", unit)
    return "\n".join((SCRATCH / "log").read_text(errors="replace").strip().splitlines()[-5:])


@contextmanager
def _installed(unit: str, program: str, folder: Path, plan: Manifest, master: str) -> Iterator[None]:
    _remove()  # what a killed installer has left
    try:
        (SCRATCH / "data").mkdir(parents=True)
        shutil.chown(SCRATCH / "data", manifest.SERVER_ACCOUNT)
        (SCRATCH / "data-server").symlink_to(program)
        for path, file in plan.files.items():
            _write(SCRATCH / "files" / path, (folder / path).read_bytes(), file.group)
        _write(RUNTIME_UNITS / UNIT, (folder / "systemd" / units.SERVER_UNIT).read_bytes(), None)
        for name in (units.SERVER_UNIT, units.server_unit(master)):
            for drop_in in (one for base in DROP_INS for one in Path(base, f"{name}.d").glob("*.conf")):
                _write(RUNTIME_UNITS / f"{UNIT}.d" / drop_in.name, drop_in.read_bytes(), "root")
        _write(RUNTIME_UNITS / f"{UNIT}.d/zzz-trial.conf", OVERRIDES.encode(), None)
        system.systemctl("daemon-reload")
        system.systemctl("stop", unit)
        yield
    finally:
        _remove()
        system.systemctl("daemon-reload")


def _write(path: Path, content: bytes, group: str | None) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    write_file(path, content, mode=0o640 if group else 0o644, owner=(0, grp.getgrnam(group or "root").gr_gid))


def _remove() -> None:
    (RUNTIME_UNITS / UNIT).unlink(missing_ok=True)
    for directory in (SCRATCH, RUNTIME_UNITS / f"{UNIT}.d"):
        shutil.rmtree(directory, ignore_errors=True)
