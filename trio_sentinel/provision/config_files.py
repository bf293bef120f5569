"""The text of the configuration files: sentinel, servers, HAProxy and client profiles."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import asdict, replace

from trio_sentinel import haproxy
from trio_sentinel.client import profile
from trio_sentinel.model.settings import Detect
from trio_sentinel.model.values import Address, is_ip
from trio_sentinel.provision import flushing, permissions, sizing
from trio_sentinel.provision.deployment import Deployment, Group, Master
from trio_sentinel.provision.manifest import CA_FILE, CERT_FILE, ETC, KEY_FILE, SENTINEL_STATE, SERVER_STATE, server_acl
from trio_sentinel.provision.permissions import GROUP_USERS, HAPROXY, OPERATOR, REPLICATION, SENTINEL, user_line
from trio_sentinel.provision.vault import Vault

HEADER: Final = "# Written by `trio-sentinel init`. To change it, edit the inventory and run that command again.\n"
PEER_SECRET, WEBHOOK_SECRET = "peers.secret", "webhook.secret"
FAILOVER_TIMEOUT_MS: Final = 60_000
REGROUP_S: Final = 5
"""After a stall, the sentinels need this long to hear from each other again."""
SALVAGE_MB: Final = 1024


def sentinel_conf(group: Group, host: str, vault: Vault) -> str:
    """The same on all hosts of a group, except for the address."""
    password = vault.secret(group, SENTINEL).current
    lines = [*_listening(host, group.sentinel_port), "dir /", f"sentinel announce-ip {host}"]
    if not all(map(is_ip, group.hosts)):
        lines += ["sentinel resolve-hostnames yes", "sentinel announce-hostnames yes"]
    lines += [f"sentinel sentinel-user {SENTINEL}", f"sentinel sentinel-pass {password}", ""]
    lines += [permissions.DEFAULT_ON_SENTINELS]
    lines += [
        user_line(user, vault.secret(group, user).accepted, permissions.ON_SENTINELS[user]) for user in GROUP_USERS
    ]
    # A user of several masters can log in at their sentinels with any of its passwords.
    shared: dict[str, list[str]] = {}
    for master in group.masters:
        for user in (REPLICATION, *master.users):
            shared.setdefault(user, []).extend(vault.secret(master, user).accepted)
    for user, passwords in shared.items():
        lines.append(user_line(user, passwords, permissions.ON_SENTINELS.get(user, permissions.APP_ON_SENTINELS)))
    for master in group.masters:
        lines += [
            "",
            "# The sentinel uses this address only at its first start. The current master is in its state.",
            f"sentinel monitor {master.name} {master.servers[0].host} {master.port} {group.quorum}",
            f"sentinel auth-user {master.name} {SENTINEL}",
            f"sentinel auth-pass {master.name} {password}",
            f"sentinel down-after-milliseconds {master.name} {master.down_after_ms}",
            f"sentinel failover-timeout {master.name} {max(FAILOVER_TIMEOUT_MS, 2 * master.down_after_ms)}",
        ]
    return HEADER + _text(lines)


def sentinel_toml(deployment: Deployment, group: Group, host: str) -> str:
    """The settings that only trio-sentinel has."""
    tables: dict[str, Mapping[str, object]] = {
        "peers": {"secret_file": PEER_SECRET, "require": True},
        "durable": {master.name: master.durable for master in group.masters},  # 0 removes an earlier fence
        "detect": {key: value for key, value in asdict(deployment.detect).items() if value != getattr(Detect(), key)},
        "balancers": {"notice": haproxy.NOTICE_S},
        "salvage": {"dir": f"{SENTINEL_STATE}/salvage", "max_mb": SALVAGE_MB},
        "http": {"listen": str(Address(host if is_ip(host) else "::", group.http_port)), "tls": True},
        "zones": {"exclude": group.exclude_zones} if group.exclude_zones else {},
        "zones.hosts": group.zones,
    }
    if group.has_discovery:
        tables["relay"] = {"sentinel_port": group.discovery_port}
    unused = {one.name: 0 for one in group.masters if one.durable and one.relay == "standby"}  # so not monitored
    tables["relay.ports"] = unused | {one.name: one.relay_port for one in group.masters if one.advertises_relay}
    if (notify := deployment.notify) is not None:
        webhook = {} if notify.webhook is None else {"webhook": notify.webhook, "secret_file": WEBHOOK_SECRET}
        tables["notify"] = {"events": notify.events, "urls": notify.urls, **webhook}
    lines = [f"state_dir = {_toml(SENTINEL_STATE)}"]
    for name, table in tables.items():
        if table:
            lines += ["", f"[{name}]"]
            lines += [f"{key if key.isidentifier() else _toml(key)} = {_toml(value)}" for key, value in table.items()]
    return HEADER + _text(lines)


def server_conf(master: Master, host: str, vault: Vault) -> str:
    """For Redis and Valkey alike. It names no master: ``serve`` adds that at each start."""
    lines = [
        *_listening(host, master.port),
        f"replica-announce-ip {host}",
        f"dir {SERVER_STATE}/{master.name}",
        f"aclfile {ETC}/{server_acl(master.name)}",
        f"masteruser {REPLICATION}",
        f"masterauth {vault.secret(master, REPLICATION).current}",
        "appendonly yes",
        *flushing.lines_for(master),
        *(sizing.FAST_RESYNC if vault.masters[master.name].has_fast_resync else ()),
        *sizing.defaults_for(master.server_config),
    ]
    if master.server_config:
        lines += ["", "# server_config in the inventory", *master.server_config]
    return HEADER + _text(lines)


def server_users(group: Group, master: Master, vault: Vault) -> str:
    """The ACL file of a master's servers. That format has no comments."""
    lines = [permissions.DEFAULT_ON_SERVERS]
    for user, own in {**permissions.ON_SERVERS, **master.users}.items():
        rules = f"{own} {permissions.WITH_RELAY.get(user, '')}" if master.runs_relay else own
        lines.append(user_line(user, vault.secret(group if user in GROUP_USERS else master, user).accepted, rules))
    return _text(lines)


def haproxy_conf(deployment: Deployment, group: Group, host: str, vault: Vault) -> str:
    """Each proxy asks its own host's sentinel first, which spreads the health checks."""
    nearest_first = sorted(group.hosts, key=lambda one: one != host)
    addresses = (*group.hosts, *deployment.certificate_names)
    may_use_ipv6 = any(":" in one for one in addresses) or not all(map(is_ip, group.hosts))
    services = [
        haproxy.Service(
            name=master.name,
            servers=master.servers,
            sentinels=[Address(one, group.http_port) for one in nearest_first],
            write_port=master.write_port,
            read_port=master.read_port,
            bind="::" if may_use_ipv6 else "",
            user=HAPROXY,
            password=vault.secret(group, HAPROXY).current,
            ca_file=f"{ETC}/{CA_FILE}",
            holds_connections=master.setup == "available",
            relay_port=master.relay_port if master.relay == "enabled" else None,
            relay_grace_s=master.down_after_ms // 1000 + REGROUP_S,
        )
        for master in group.masters
    ]
    return HEADER + haproxy.render_haproxy(services)


def operator_profile(groups: Sequence[Group], vault: Vault, cacert: str) -> str:
    """The client profile for people."""
    return profile.render_profile(
        [_profile(group, OPERATOR, vault.secret(group, OPERATOR).current, cacert) for group in groups]
    )


def serve_profile(group: Group, master: Master, vault: Vault) -> str:
    """The client profile with which ``serve`` logs in at the sentinels. It has its ports too, because all masters share
    one unit file."""
    password = vault.secret(master, REPLICATION).current
    login = _profile(group, REPLICATION, password, f"{ETC}/{CA_FILE}")
    relay_port = master.relay_port if master.runs_relay else None
    return profile.render_profile([replace(login, relay_port=relay_port, readiness_port=master.readiness_port)])


def _profile(group: Group, user: str, password: str, cacert: str) -> profile.Group:
    return profile.Group(
        name=group.name,
        sentinels=tuple(map(str, group.sentinels)),
        masters=tuple(master.name for master in group.masters),
        user=user,
        password=password,
        tls=True,
        cacert=cacert,
    )


def _listening(host: str, port: int) -> list[str]:
    """Only TLS. A host's own name often resolves to a loopback address there, so it cannot be used in ``bind``."""
    return [
        f"bind {host} 127.0.0.1" if is_ip(host) else "bind * -::*",
        "port 0",
        f"tls-port {port}",
        f"tls-cert-file {ETC}/{CERT_FILE}",
        f"tls-key-file {ETC}/{KEY_FILE}",
        f"tls-ca-cert-file {ETC}/{CA_FILE}",
        "tls-replication yes",
        "tls-auth-clients no",
    ]


def _toml(value: object) -> str:
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")


def _text(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)
