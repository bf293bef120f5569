"""Applies a host's folder: checks first, then the files, then one service after the other.

It never writes to the sentinel's state directory, and removes no data. If a service does not run with the new files,
the previous ones are applied in the same way.
"""

from __future__ import annotations

import grp
import shutil
import socket
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

import msgspec
import trio
from msgspec.structs import replace

from trio_sentinel.adapters.state_dir import OPERATOR, STATE
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.files import exists
from trio_sentinel.model.reasons.reason import size
from trio_sentinel.model.values import Address
from trio_sentinel.provision import manifest
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import servers, system
from trio_sentinel.provision.install.live import Live, monitored, with_masters
from trio_sentinel.provision.install.record import Copy, Installed, read_record
from trio_sentinel.provision.install.services import Failed, Services, disable, say
from trio_sentinel.provision.install.trial import check_files, try_server
from trio_sentinel.provision.manifest import ETC, SENTINEL_CONF, SENTINEL_STATE, Manifest, Service
from trio_sentinel.provision.server_settings import Settings
from trio_sentinel.wire.fields import number

OTHER_SECRETS: Final = (
    "This host belongs to another deployment, or this folder was generated with other secrets. Nothing was changed. "
    "Copy the right folder, or run init with the original secrets.json. If that is lost, replace the secrets, with "
    "downtime: run install.sh --stop on all hosts, then install.sh --force on each"
)


async def install(folder: Path, *, server: str | None, timeout_s: float, force: bool) -> None:
    """Raises Refused and OSError."""
    plan, found = read_folder(folder), read_record()
    refuse_other_release(plan, Path(sys.prefix).name)
    _refuse_other_host(plan.host)
    if not force:
        _refuse_existing_sentinel(found)
        refuse_mismatch(plan, found)
    record, live = found or Installed(), Live.of(folder, plan.host)
    wanted = [one for one in plan.services if one.kind != "haproxy" or exists(manifest.HAPROXY_PROGRAM)]
    program = servers.find_program(server) if any(one.kind == "server" for one in wanted) else ""
    system.create_accounts()
    settings = {one.master: await try_server(program, folder, plan, one.master, live) for one in wanted if one.master}
    wanted = [as_tried(one, folder, program, settings[one.master]) if one.master else one for one in wanted]
    for service in () if force else (one for one in wanted if one.master):
        with suppress(NoAnswer):
            refuse_full_memory(settings[service.master], await live.info(Address(plan.host, service.ports[0])))
    files = await _files(folder, plan, settings, live)
    has_haproxy = any(one.kind == "haproxy" for one in wanted)
    await trio.to_thread.run_sync(lambda: check_files(files, has_haproxy=has_haproxy))
    await trio.lowlevel.checkpoint()  # Ctrl-C during the checks must end the run before it changes anything
    await _free_ports(plan.host, wanted, record)

    if record.previous is not None:
        say("Continuing after a run that did not finish")
    if record.deployment != plan.deployment:
        _disable_all(record)  # with other secrets, there is no switchover, no peer to wait for, and no way back
    record.keep_previous()
    record.deployment, record.host, record.serial = plan.deployment, plan.host, plan.serial
    record.save()
    services = Services(record=record, live=live, timeout_s=timeout_s, force=force)
    services.disable_others(wanted)
    links = {manifest.PROGRAM: f"{sys.prefix}/bin/trio-sentinel"} | (
        {manifest.SERVER_PROGRAM: program} if program else {}
    )
    record.replace_files(files, links)
    missing = await apply_or_roll_back(services, wanted)
    if len(wanted) < len(plan.services):
        say("HAProxy is not installed. For clients without Sentinel support, install it and run this again.")
    for release in Path(manifest.RELEASES).iterdir():
        if release.is_dir() and not release.samefile(sys.prefix):
            (release / "complete").unlink(missing_ok=True)  # first, or install.sh could reuse half of a release
            shutil.rmtree(release)
    if missing:
        say("Done. These sentinels cannot be used yet, which is expected until their hosts are installed:")
        say("\n".join(f"  {one}" for one in missing))
    else:
        say("Done. Check the deployment with: trio-sentinel status")


async def apply_or_roll_back(services: Services, wanted: Sequence[Service]) -> list[str]:
    """Returns the sentinels that are missing. A server can only be expected to replicate once there are none."""
    live, record = services.live, services.record
    try:
        for service in wanted:
            await services.apply(service)
        missing = sorted({one for master in live.masters for one in await live.missing_sentinels(master)})
        for service in () if missing else (one for one in wanted if one.kind == "server"):
            await services.wait_in_sync(service)
    except Failed as failure:
        await _roll_back(services, failure)
    record.finish()
    return missing


async def _roll_back(services: Services, failure: Failed) -> NoReturn:
    record, previous = services.record, services.record.previous
    if previous is None:
        raise failure
    say(f"{str(failure).splitlines()[0].removesuffix(':')}. Restoring the previous files")
    services.disable_others(previous.services.values())
    record.serial = previous.serial
    record.replace_files(previous.files, previous.links)
    try:
        for service in sorted(previous.services.values(), key=lambda one: one.kind != "sentinel"):
            await services.apply(service)
        for service in (one for one in previous.services.values() if one.kind == "server"):
            await services.wait_in_sync(service)
    except Refused as error:
        raise Refused(f"{failure}\nThe previous files were restored, but the host has not recovered. {error}") from None
    record.finish()
    raise Refused(
        f"{failure}\nThe change was rolled back: this host runs with its previous files. Correct or revert the "
        "change in the inventory, run init, and install all hosts"
    )


def stop() -> None:
    """Stop and disable all services. A master hands over first. Raises Refused."""
    record = read_record()
    if record is None:
        raise Refused("Nothing is installed on this host")
    _disable_all(record)
    say(f"The data stays in {manifest.SERVER_STATE}, and the secrets in {ETC}.")


def _disable_all(record: Installed) -> None:
    record.previous = None
    for service in sorted(record.services.values(), key=lambda one: one.kind == "sentinel"):
        disable(service.unit, record)


def as_tried(server: Service, folder: Path, program: str, settings: Settings) -> Service:
    """With what only this host knows: the program, and the lines of the configuration that need a restart."""
    lines = settings.read_at_start((folder / manifest.server_conf(server.master)).read_bytes())
    return replace(server, reads_at_start=server.reads_at_start | {program, str(Path(program).resolve()), lines})


def refuse_full_memory(wanted: Settings, info: Mapping[str, str]) -> None:
    """Raises Refused if the new settings would make the server with this INFO refuse writes."""
    limit, used = number(wanted.values, "maxmemory"), number(info, "used_memory")
    is_new = (number(info, "maxmemory"), info.get("maxmemory_policy")) != (limit, "noeviction")
    if is_new and 0 < limit < used and wanted.values.get("maxmemory-policy") == "noeviction":
        raise Refused(
            f"The server uses {size(used)}. With maxmemory at {size(limit)} and no eviction, it would refuse writes, "
            "so nothing was changed. Raise maxmemory or set a maxmemory-policy in server_config, or add --force"
        )


def _refuse_other_host(host: str) -> None:
    try:
        socket.getaddrinfo(host, None)
    except socket.gaierror as error:
        raise Refused(f"This folder is for {host}, and the DNS lookup of that name failed: {error.strerror}") from None
    if not system.can_bind(host):
        raise Refused(
            f"This folder is for {host}, which is not an address of this host. Copy the right folder, or wait until "
            "the network is up"
        )


def read_folder(folder: Path) -> Manifest:
    """The manifest, if the folder has exactly the files that it describes. Raises Refused and OSError."""
    try:
        plan = msgspec.json.decode((folder / manifest.MANIFEST).read_bytes(), type=Manifest)
        edited = [
            path for path, one in plan.files.items() if manifest.digest((folder / path).read_bytes()) != one.digest
        ]
    except (FileNotFoundError, msgspec.DecodeError) as error:
        raise Refused(f"The folder is incomplete. Copy it again: {error}") from None
    if edited:
        raise Refused(
            f"{edited[0]} is not the file that init wrote. Make changes in the inventory, run init, and copy the "
            "folder again"
        )
    return plan


def refuse_other_release(plan: Manifest, running: str) -> None:
    """Raises Refused unless `plan` is for this release. Otherwise the services would be recorded as upgraded, and not
    be restarted once the right release arrives."""
    if not any(running in one.reads_at_start for one in plan.services):
        raise Refused(f"The folder is incomplete. Copy it again: install.sh does not match {manifest.MANIFEST}")


def refuse_mismatch(plan: Manifest, record: Installed | None) -> None:
    """Raises Refused if the folder would cut this host off from the others."""
    if record is None:
        return
    if record.deployment != plan.deployment:
        raise Refused(OTHER_SECRETS)
    if record.host != plan.host:
        raise Refused(
            f"This host was installed as {record.host}, and this folder is for {plan.host}. Nothing was changed. "
            "If its address has changed, remove it, uninstall it, and add it as a new host (docs/getting-started.md)"
        )
    if record.serial > plan.serial:
        raise Refused("This folder is older than the one that is installed. Copy the current one, or add --force")


def _refuse_existing_sentinel(record: Installed | None) -> None:
    for path in () if record else (Path(ETC, SENTINEL_CONF), Path(SENTINEL_STATE, STATE)):
        if exists(path):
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


async def _files(folder: Path, plan: Manifest, settings: Mapping[str, Settings], live: Live) -> dict[str, Copy]:
    """What to install, by target."""

    def for_group(group: str | None, content: bytes) -> Copy:
        return Copy(content=content, mode=0o640 if group else 0o644, owner=(0, grp.getgrnam(group or "root").gr_gid))

    files = {}
    for path, file in plan.files.items():
        content = (folder / path).read_bytes()
        if path == SENTINEL_CONF:
            content = (await with_known_masters(content.decode(), live)).encode()
        elif path == manifest.HAPROXY_CONF and not system.can_bind("::"):
            content = ipv4_only(content.decode()).encode()
        files[file.target] = for_group(file.group, content)
    for master, one in settings.items():
        files[f"{ETC}/{manifest.server_settings(master)}"] = for_group(
            manifest.SENTINEL_ACCOUNT, msgspec.json.encode(one)
        )
    return files


def ipv4_only(haproxy_conf: str) -> str:
    """The same for a kernel without IPv6, where HAProxy would not start. ``init`` cannot know that of a named host."""
    return haproxy_conf.replace("bind [::]:", "bind :")


async def with_known_masters(conf: str, live: Live) -> str:
    """A sentinel takes a changed address in ``sentinel monitor`` as a command, so each master keeps the one that it had
    on this host. For a new master, the running sentinels know better than the inventory."""
    merged_last = Path(SENTINEL_STATE, OPERATOR)
    known = monitored(merged_last.read_text(errors="replace")) if exists(merged_last) else {}
    if monitored(conf).keys() - known.keys():
        known = await live.current_masters() | known
    return with_masters(conf, known)
