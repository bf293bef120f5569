"""Applies a host's folder: checks first, then the files, then one service after the other.

It never writes to the sentinel's state directory, and removes no data. Each service is recorded once it runs with the
new files, so a second run continues where the first one stopped.
"""

from __future__ import annotations

import grp
import shutil
import sys
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import trio
from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.adapters.state_dir import OPERATOR, STATE
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.provision import manifest
from trio_sentinel.provision.atomic import write_file
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import servers, system
from trio_sentinel.provision.install.live import Live, monitored, with_masters
from trio_sentinel.provision.manifest import ETC, SENTINEL_CONF, SENTINEL_STATE, Manifest, Service

RECORD: Final = Path(ETC, "installed.json")
PEERS_S: Final = 60.0
"""How long to wait for other hosts."""
POLL_S: Final = 0.5
SEE_LOG: Final = "Do not continue with the next host yet. See:\njournalctl --unit {}\ntrio-sentinel status"
NOT_RESTARTED: Final = (
    "{} still runs with its old configuration, because a restart would interrupt writes. Repair what "
    "'trio-sentinel status' reports and run this again, or add --force"
)

say = partial(print, flush=True)


class Installed(Struct, kw_only=True):
    """`RECORD`: what earlier runs have done on this host."""

    deployment: str = ""
    host: str = ""
    serial: int = 0
    files: list[str] = []
    services: dict[str, Service] = {}
    """By unit, as each was last applied."""

    def save(self) -> None:
        """Write it to `RECORD`."""
        RECORD.parent.mkdir(exist_ok=True)
        write_file(RECORD, msgspec.json.encode(self, order="deterministic"), mode=0o600)


async def install(folder: Path, *, server: str | None, timeout_s: float, force: bool) -> None:
    """Raises Refused and OSError."""
    plan, record = read_folder(folder), _read_record()
    if not system.can_bind(plan.host):
        raise Refused(f"This folder is for {plan.host}, which is not an address of this host. Copy the right folder")
    if not force:
        _refuse_existing_sentinel(record)
        refuse_mismatch(plan, record)
    record = replace(record or Installed(), deployment=plan.deployment, host=plan.host, serial=plan.serial)
    services = [one for one in plan.services if one.kind != "haproxy" or Path(manifest.HAPROXY_PROGRAM).exists()]
    program = servers.find_program(server) if any(one.kind == "server" for one in services) else ""
    services = [
        replace(one, reads_at_start=one.reads_at_start | {program}) if one.kind == "server" else one for one in services
    ]
    for service in services:
        if service.kind == "server" and service != record.services.get(service.unit):
            await servers.try_configuration(program, folder, service.master)
    await _free_ports(plan.host, services, record)

    live = Live.of(folder, plan.host)
    record.save()
    for unit in [unit for unit in record.services if all(unit != one.unit for one in services)]:
        _disable(unit, record)
    await _install_files(folder, plan, record, live, program)
    for service in services:
        await _apply(service, record, live, timeout_s, force=force)
    if len(services) < len(plan.services):
        say("HAProxy is not installed. For clients without Sentinel support, install it and run this again.")
    for release in Path(manifest.RELEASES).iterdir():
        if release.is_dir() and not release.samefile(sys.prefix):
            shutil.rmtree(release)
    await _conclude(services, live, timeout_s)


def stop() -> None:
    """Stop and disable all services. A master hands over first. Raises Refused."""
    record = _read_record()
    if record is None:
        raise Refused("Nothing is installed on this host")
    for service in sorted(record.services.values(), key=lambda one: one.kind == "sentinel"):
        _disable(service.unit, record)
    say(f"The data stays in {manifest.SERVER_STATE}, and the secrets in {ETC}.")


def read_folder(folder: Path) -> Manifest:
    """The manifest, if the folder has exactly the files that it describes. Raises Refused."""
    try:
        plan = msgspec.json.decode((folder / manifest.MANIFEST).read_bytes(), type=Manifest)
        edited = [
            path for path, one in plan.files.items() if manifest.digest((folder / path).read_bytes()) != one.digest
        ]
    except (OSError, msgspec.DecodeError) as error:
        raise Refused(f"The folder is incomplete. Copy it again: {error}") from None
    if edited:
        raise Refused(
            f"{edited[0]} is not the file that init wrote. Make changes in the inventory, run init, and copy the "
            "folder again"
        )
    return plan


def refuse_mismatch(plan: Manifest, record: Installed | None) -> None:
    """Raises Refused if the folder would cut this host off from the others."""
    if record is None:
        return
    if (record.deployment, record.host) != (plan.deployment, plan.host):
        raise Refused(
            "This host belongs to another deployment, or this folder was generated with other secrets. Run init "
            "with the original secrets.json. To replace the secrets on all hosts, with downtime, add --force"
        )
    if record.serial > plan.serial:
        raise Refused("This folder is older than the one that is installed. Copy the current one, or add --force")


def _read_record() -> Installed | None:
    try:
        return msgspec.json.decode(RECORD.read_bytes(), type=Installed)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError as error:
        raise Refused(f"{RECORD} is damaged: {error}. Remove it, and add --force") from None


def _refuse_existing_sentinel(record: Installed | None) -> None:
    for path in () if record else (Path(ETC, SENTINEL_CONF), Path(SENTINEL_STATE, STATE)):
        if path.exists():
            raise Refused(
                f"This host already has a sentinel that install.sh did not install: {path}. "
                "Nothing was changed. init sets up new deployments; it does not convert existing ones"
            )


async def _free_ports(host: str, services: Sequence[Service], record: Installed) -> None:
    """Check the ports that our services do not hold yet."""
    ours = {port for one in record.services.values() for port in one.ports}
    wanted = {port for one in services for port in one.ports}
    taken = sorted(port for port in wanted - ours if not all(system.can_bind(at, port) for at in (host, "127.0.0.1")))
    if taken == [servers.PACKAGED_PORT] and (unit := await servers.unused_packaged_unit()) is not None:
        system.systemctl("disable --now", unit)
        say(f"Disabled {unit}, which its package had started on port {taken[0]}. It had no data and no clients.")
    elif taken:
        raise Refused(
            f"Ports in use on this host: {', '.join(map(str, taken))} (see: ss -ltnp). Nothing was changed. "
            "Stop those services, or choose other ports in the inventory"
        )


async def _install_files(folder: Path, plan: Manifest, record: Installed, live: Live, program: str) -> None:
    system.create_accounts()
    for path, file in plan.files.items():
        content = (folder / path).read_bytes()
        if path == SENTINEL_CONF:
            content = (await with_known_masters(content.decode(), live)).encode()
        elif path == manifest.HAPROXY_CONF and not system.can_bind("::"):
            content = ipv4_only(content.decode()).encode()
        target = Path(file.target)
        target.parent.mkdir(parents=True, exist_ok=True)
        group = grp.getgrnam(file.group or "root").gr_gid
        write_file(target, content, mode=0o644 if file.group is None else 0o640, owner=(0, group))
    targets = [file.target for file in plan.files.values()]
    for old in set(record.files) - set(targets):
        Path(old).unlink(missing_ok=True)
    record.files = targets
    record.save()
    system.link(manifest.PROGRAM, f"{sys.prefix}/bin/trio-sentinel")
    if program:
        system.link(manifest.SERVER_PROGRAM, program)
    system.systemctl("daemon-reload")


def ipv4_only(haproxy_conf: str) -> str:
    """The same for a kernel without IPv6, where HAProxy would not start. ``init`` cannot know that of a named host."""
    return haproxy_conf.replace("bind [::]:", "bind :")


async def with_known_masters(conf: str, live: Live) -> str:
    """A sentinel takes a changed address in ``sentinel monitor`` as a command, so each master keeps the one that it had
    on this host. For a new master, the running sentinels know better than the inventory."""
    merged_last = Path(SENTINEL_STATE, OPERATOR)
    known = monitored(merged_last.read_text()) if merged_last.exists() else {}
    if monitored(conf).keys() - known.keys():
        known = await live.current_masters() | known
    return with_masters(conf, known)


def action_for(service: Service, applied: Service | None, *, active: bool) -> str | None:
    """The least that brings a service up to date: ``start``, ``restart``, ``reload`` or nothing."""
    if not active:
        return "start"
    if applied is None or not applied.reads_at_start <= service.reads_at_start:
        return "restart"
    return "reload" if applied.reloads != service.reloads else None


async def _apply(service: Service, record: Installed, live: Live, timeout_s: float, *, force: bool) -> None:
    unit = service.unit
    action = action_for(service, record.services.get(unit), active=system.is_active(unit))
    system.systemctl("enable --no-reload", unit)
    if action == "reload" and not await _reload(service, live):
        action = "restart"
    if action == "restart" and service.kind == "server" and not force:
        released = partial(live.release, service.master, service.ports[0])
        await _wait(released, min(timeout_s, PEERS_S), "the other servers can take over", NOT_RESTARTED.format(unit))
    if action in ("start", "restart"):
        say(f"{action.capitalize()}ing {unit}")
        record.services[unit] = replace(service, reads_at_start=frozenset({"interrupted"}))
        record.save()
        system.systemctl("stop", unit)
        if service.kind == "server":
            servers.write_working_conf(service.master)
        system.systemctl("start", unit)
    record.services[unit] = service
    record.save()
    if action == "restart" and service.kind == "sentinel":
        has_majority = partial(live.has_majority, service.ports[1])
        await _wait(has_majority, min(timeout_s, PEERS_S), "the sentinel reaches a majority", SEE_LOG.format(unit))
    elif action == "restart" and service.kind == "server":
        await _wait_in_sync(service, live, timeout_s)


async def _reload(service: Service, live: Live) -> bool:
    say(f"Reloading {service.unit}")
    if service.kind != "server":
        system.systemctl("reload", service.unit)
        return True
    try:
        await live.reload_server(service.ports[0], Path(ETC, manifest.server_acl(service.master)).read_text())
    except (NoAnswer, Refused) as error:
        say(f"The server could not be reloaded: {str(error).splitlines()[0]}")
        return False
    return True


def _disable(unit: str, record: Installed) -> None:
    say(f"Stopping {unit}")
    system.systemctl("disable --now", unit)
    del record.services[unit]
    record.save()


async def _conclude(services: Sequence[Service], live: Live, timeout_s: float) -> None:
    """A server can only be expected to replicate once all hosts are installed."""
    missing = {str(one) for master in live.masters for one in await live.missing_sentinels(master)}
    if missing:
        say(f"Done. These sentinels are not installed yet, or are down: {', '.join(sorted(missing))}")
        return
    for service in services:
        if service.kind == "server":
            await _wait_in_sync(service, live, timeout_s)
    say("Done. Check the deployment with: trio-sentinel status")


async def _wait_in_sync(server: Service, live: Live, timeout_s: float) -> None:
    in_sync = partial(live.is_in_sync, server.master, server.ports[0])
    await _wait(in_sync, timeout_s, f"{server.master} is replicating", SEE_LOG.format(server.unit))


async def _wait(is_ready: Callable[[], Awaitable[bool]], seconds: float, goal: str, advice: str) -> None:
    if await is_ready():
        return
    say(f"Waiting until {goal}")
    with trio.move_on_after(seconds):
        while True:
            await trio.sleep(POLL_S)
            if await is_ready():
                return
    raise Refused(f"Timed out after {seconds:g} s. {advice}")
