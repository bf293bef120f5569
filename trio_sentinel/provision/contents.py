"""What ``init`` writes: a folder for each host, and the files for operators and applications next to them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from trio_sentinel.provision import config_files, manifest, release, units, urls
from trio_sentinel.provision.config_files import PEER_SECRET, WEBHOOK_SECRET
from trio_sentinel.provision.deployment import Deployment, Group
from trio_sentinel.provision.manifest import (
    CA_FILE,
    CERT_FILE,
    HAPROXY_CONF,
    KEY_FILE,
    PROFILE,
    SENTINEL_ACCOUNT,
    SENTINEL_CONF,
    SERVER_ACCOUNT,
    File,
    Manifest,
    Service,
    digest,
)
from trio_sentinel.provision.permissions import MONITORING, OPERATOR, PEERS
from trio_sentinel.provision.vault import Vault

HOSTS, PASSWORDS, CA_CERTIFICATE = "hosts", "passwords", "ca.crt"
SENTINEL_TOML: Final = "sentinel.toml"


def host_folder(host: str) -> str:
    """Its path in the output. ``scp`` would take a colon for the end of a host name."""
    return f"{HOSTS}/{host.replace(':', '-')}"


def render(deployment: Deployment, vault: Vault) -> dict[str, bytes]:
    """All files except the vault itself, by path. Records in `vault` which hosts' folders have changed."""
    texts = {
        ".gitignore": "# This folder contains passwords and private keys.\n*\n",
        CA_CERTIFICATE: vault.authority.bundle,
        PROFILE: config_files.operator_profile(deployment.groups, vault, CA_CERTIFICATE),
    }
    if _has_webhook(deployment):
        texts[WEBHOOK_SECRET] = f"{vault.webhook_secret}\n"
    release_name, program = release.pack()
    files: dict[str, bytes] = {}
    serial = vault.serial + 1
    for group in deployment.groups:
        handed_out = [f"{group.name}/{OPERATOR}", f"{group.name}/{MONITORING}"]
        handed_out += [f"{master.name}/{user}" for master in group.masters for user in master.users]
        texts |= {f"{PASSWORDS}/{name}": f"{vault.secrets[name].current}\n" for name in handed_out}
        for master in group.masters:
            for user in master.users:
                texts[urls.path_of(master, user)] = urls.render(deployment, group, master, user, vault)
        for host in group.hosts:
            own = {path: (text.encode(), reader) for path, text, reader in _host_files(deployment, group, host, vault)}
            entries = {path: _entry(path, content, reader) for path, (content, reader) in own.items()}
            services = tuple(_services(group, host, entries, release_name))
            plan = Manifest(deployment=vault.id, host=host, files=entries, services=services)
            record = vault.hosts[host]
            if record.digest != digest(as_json(plan)):
                record.digest, record.serial = digest(as_json(plan)), serial
                vault.serial = serial
            folder = {path: content for path, (content, _) in own.items()} | program
            folder[manifest.MANIFEST] = as_json(replace(plan, serial=record.serial))
            files |= {f"{host_folder(host)}/{path}": content for path, content in folder.items()}
    return {path: text.encode() for path, text in texts.items()} | files


def as_json(value: object) -> bytes:
    """Indented, and with sets and keys in a stable order."""
    return msgspec.json.format(msgspec.json.encode(value, order="deterministic")) + b"\n"


def _has_webhook(deployment: Deployment) -> bool:
    return deployment.notify is not None and deployment.notify.webhook is not None


def _host_files(deployment: Deployment, group: Group, host: str, vault: Vault) -> Iterator[tuple[str, str, str | None]]:
    """Each path with its text, and the group that may read it."""
    pair = vault.hosts[host].pair
    yield CA_FILE, vault.authority.bundle, None
    yield CERT_FILE, pair.certificate + vault.authority.cross_signed, None
    yield KEY_FILE, pair.key, manifest.TLS_GROUP
    yield SENTINEL_CONF, config_files.sentinel_conf(group, host, vault), SENTINEL_ACCOUNT
    yield SENTINEL_TOML, config_files.sentinel_toml(deployment, group, host), SENTINEL_ACCOUNT
    yield PEER_SECRET, "".join(f"{one}\n" for one in vault.secret(group, PEERS).active), SENTINEL_ACCOUNT
    if _has_webhook(deployment):
        yield WEBHOOK_SECRET, f"{vault.webhook_secret}\n", SENTINEL_ACCOUNT
    yield PROFILE, config_files.operator_profile([group], vault, CA_FILE), "root"
    yield HAPROXY_CONF, config_files.haproxy_conf(deployment, group, host, vault), manifest.PROXY_ACCOUNT
    for master in group.masters:
        if master.runs_on(host):
            yield manifest.server_conf(master.name), config_files.server_conf(master, host, vault), SERVER_ACCOUNT
            yield manifest.server_acl(master.name), config_files.server_users(group, master, vault), SERVER_ACCOUNT
            yield f"servers/{master.name}/{PROFILE}", config_files.serve_profile(group, master, vault), SERVER_ACCOUNT
    for unit, text in units.TEXTS.items():
        yield f"systemd/{unit}", text, None


def _entry(path: str, content: bytes, reader: str | None) -> File:
    unit = path.removeprefix("systemd/")
    target = f"{manifest.ETC}/{path}" if unit == path else f"{manifest.UNITS}/{unit}"
    return File(target=target, digest=digest(content), group=reader)


def _services(group: Group, host: str, files: Mapping[str, File], release_name: str) -> Iterator[Service]:
    def digests(*paths: str) -> frozenset[str]:
        return frozenset(f"{path} {files[path].digest[:16]}" for path in paths if path in files)

    yield Service(
        kind="sentinel",
        unit=units.SENTINEL_UNIT,
        ports=(group.sentinel_port, group.http_port, *([group.discovery_port] if group.has_discovery else [])),
        reads_at_start=digests(SENTINEL_CONF, SENTINEL_TOML, PEER_SECRET, f"systemd/{units.SENTINEL_UNIT}")
        | {release_name},
        reloads=digests(CERT_FILE, CA_FILE),
    )
    for master in group.masters:
        if master.runs_on(host):
            # `serve` reads its profile once. It can do without a new sentinel, but not with a list of removed ones.
            ports = (master.port, *filter(None, (master.runs_relay and master.relay_port, master.readiness_port)))
            yield Service(
                kind="server",
                unit=units.server_unit(master.name),
                ports=ports,
                master=master.name,
                reads_at_start=digests(f"systemd/{units.SERVER_UNIT}", CA_FILE)
                | {release_name, f"ports {ports}", *map(str, group.sentinels)},
                reloads=digests(CERT_FILE, manifest.server_acl(master.name)),
                settings=files[manifest.server_conf(master.name)].digest,
            )
    yield Service(
        kind="haproxy",
        unit=units.HAPROXY_UNIT,
        ports=tuple(port for master in group.masters for port in (master.write_port, master.read_port)),
        reads_at_start=digests(f"systemd/{units.HAPROXY_UNIT}"),
        reloads=digests(HAPROXY_CONF, CA_FILE),
    )
