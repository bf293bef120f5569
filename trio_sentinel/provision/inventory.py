"""Reads and validates an inventory. Names end up in paths, units and configuration files, so only plain ones pass."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Annotated, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from trio_sentinel.haproxy import CHECK_PORT, HTTP_PORT
from trio_sentinel.model.reasons.hosts import fault_of
from trio_sentinel.model.settings import Detect
from trio_sentinel.model.values import Address, canonical_ip, is_loopback
from trio_sentinel.provision import permissions, sizing
from trio_sentinel.provision.deployment import (
    CRASH_AFTER_S,
    DETECT,
    AppendFsync,
    Deployment,
    Group,
    Master,
    Refused,
    RelayMode,
    Setup,
)
from trio_sentinel.wire.conf.extras import Notify, unusable_urls
from trio_sentinel.wire.lexer import Unbalanced, split_line
from trio_sentinel.wire.toml_files import Invalid, as_struct, parse_toml

Port = Annotated[int, Meta(ge=1024, le=65535)]
"""The services do not run as root."""

NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")
HOST_NAME: Final = re.compile(r"(?=.{1,253}\Z)[a-z0-9][a-z0-9-]{0,62}(\.[a-z0-9][a-z0-9-]{0,62})*")
DEFAULT_GROUP: Final = "main"
MIN_HOSTS: Final = 3
MAX_HOSTS: Final = 100
"""In one group. The files of each host list all the others."""
WRITE_PORT_OFFSET, READ_PORT_OFFSET, RELAY_PORT_OFFSET = 1000, 2000, 3000
MANAGED: Final = re.compile(
    r"(tls-)?port|tls-(cert-file|key-file|ca-cert-file|replication|auth-clients)|aclfile|user|requirepass|dir|daemonize"
    r"|supervised|(master|primary)(user|auth)|(replica|slave)(of|-announce-ip|-announce-port)"
)
"""Directives of the servers that the generated files depend on."""
SERVER_CONFIG: Final = (
    'Write settings of the servers as: server_config = ["maxmemory 2gb", "maxmemory-policy allkeys-lru"]'
)


class HostEntry(Struct, kw_only=True):
    """An item of ``hosts``. A string is short for a table with only an address."""

    address: str
    zone: str | None = None
    group: str = DEFAULT_GROUP


class MasterEntry(Struct, kw_only=True):
    """A table ``[masters.NAME]``."""

    group: str | None = None
    servers: tuple[str, ...] | None = None
    port: Port = 6379
    write_port: Port | None = None
    read_port: Port | None = None
    setup: Setup | None = None
    relay: RelayMode | None = None
    relay_port: Port | None = None
    discovery: bool | None = None
    readiness_port: Port | None = None
    durable: Annotated[int, Meta(ge=0)] | None = None
    appendfsync: AppendFsync | None = None
    down_after_ms: Annotated[int, Meta(ge=1000, le=3_600_000)] = 5000
    server_config: tuple[str, ...] = ()
    users: dict[str, str] = {}


class Inventory(Struct, kw_only=True):
    """The file."""

    hosts: tuple[str | HostEntry, ...] = ()
    masters: dict[str, MasterEntry] = {}
    sentinel_port: Port = 26379
    discovery_port: Port | None = None
    http_port: Port = HTTP_PORT
    exclude_zones: tuple[str, ...] = ()
    certificate_days: Annotated[int, Meta(ge=1, le=3650)] = 730
    certificate_names: tuple[str, ...] = ()
    notify: Notify | None = None
    detect: Detect = DETECT


def confirmations_for(setup: Setup | None, servers: int) -> int:
    """The default of ``durable``. Five servers survive the loss of two only if two replicas have each write. Without
    a set-up it stays 1, because applications that send ``WAIT 1`` would not be protected by a higher number."""
    if setup == "available":
        return 0
    return 2 if setup == "durable" and servers >= 5 else 1


def simple_inventory(name: str, hosts: Sequence[str], durable: int | None = None) -> bytes:
    """The inventory of one master with a server on each host. It states `durable`, so that adding hosts does not change
    what applications must wait for. With None it has no set-up, as versions up to 0.2.0 wrote it."""
    choice = 'setup = "available"\n' if durable == 0 else f'setup = "durable"\ndurable = {durable}\n'
    return (
        f"# After a change, run: trio-sentinel init {name}.toml\n"
        "# All settings are in docs/inventory.md. Secrets are in the folder next to this file.\n"
        f"hosts = {json.dumps(list(hosts))}\n\n"
        f"[masters.{json.dumps(name) if '.' in name else name}]\n"
        f"{'' if durable is None else choice}"
    ).encode()


def read_inventory(content: bytes, path: str) -> Deployment:
    """The deployment in `content`, which is the file `path`. Raises Refused."""
    try:
        table = parse_toml(content, example='hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]')
        return deployment_of(as_struct(table, Inventory))
    except Invalid as error:
        name = error.key.rpartition(".")[2]
        is_for_servers = name == "server_config" or name not in MasterEntry.__struct_fields__
        hint = f". {SERVER_CONFIG}" if error.key.startswith("masters.") and is_for_servers and not error.hint else ""
        if error.key in MasterEntry.__struct_fields__:
            hint = f". Move '{error.key}' into the table [masters.NAME]"
        elif name in Detect.__struct_fields__ and not error.key.startswith("detect."):
            hint = f". Move '{name}' into a table [detect]"
        raise Refused(f"{path}: {error}{hint}") from None
    except Refused as error:
        raise Refused(f"{path}: {error}") from None


def deployment_of(inventory: Inventory) -> Deployment:
    """Validate an inventory and fill in its defaults. Raises Refused."""
    hosts = [HostEntry(address=one) if isinstance(one, str) else one for one in inventory.hosts]
    for host in hosts:
        host.address = checked_host(host.address)
        check_name("group", host.group)
        if host.zone is not None:
            check_name("zone", host.zone)
    _refuse_duplicates("The address", [host.address for host in hosts])
    _refuse_duplicates("The master", [name.lower() for name in inventory.masters])
    if not hosts or not inventory.masters:
        raise Refused("An inventory needs a list of hosts and at least one table [masters.NAME]")
    for zone in set(inventory.exclude_zones) - {host.zone for host in hosts}:
        raise Refused(f"exclude_zones lists {zone!r}, but no host is in that zone")
    if inventory.notify is not None and inventory.notify.secret_file is not None:
        raise Refused("Remove notify.secret_file: init generates the secret of the webhook")
    for fault in unusable_urls(inventory.notify):
        raise Refused(fault)
    owners = {name: _group_of(name, entry, hosts) for name, entry in inventory.masters.items()}
    groups = [
        _group(name, inventory, [host for host in hosts if host.group == name], owners)
        for name in dict.fromkeys(host.group for host in hosts)
    ]
    return Deployment(
        groups=tuple(groups),
        certificate_days=inventory.certificate_days,
        certificate_names=tuple(map(checked_host, inventory.certificate_names)),
        notify=inventory.notify,
        detect=replace(inventory.detect, crash_after=inventory.detect.crash_after or CRASH_AFTER_S),
    )


def check_name(kind: str, name: str) -> None:
    """Raises Refused unless `name` is safe in every generated file."""
    if NAME.fullmatch(name) is None:
        raise Refused(
            f"{name!r} cannot be the name of a {kind}. Use up to 63 ASCII letters, digits, '-', '_' and '.', and "
            "start with a letter or digit"
        )


def checked_host(text: str) -> str:
    """The canonical form of an IP address or host name. Raises Refused."""
    ip = canonical_ip(text.removeprefix("[").removesuffix("]"))
    ip = ip.removeprefix("::ffff:") if "." in ip else ip
    host = ip or text.lower().removesuffix(".")
    if host == "localhost" or is_loopback(ip):
        raise Refused(f"{text} is a loopback address. Use the address at which the other hosts reach this one")
    if not ip and Address.read(text) is not None:
        raise Refused(f"{text!r} has a port. Give only the address; ports are settings of the inventory")
    if fault_of(host) is not None or "%" in host or not (ip or HOST_NAME.fullmatch(host)):
        raise Refused(f"{text!r} is not the IP address or name of a host")
    return host


def _refuse_duplicates(what: str, values: Iterable[str]) -> None:
    for value, count in Counter(values).items():
        if count > 1:
            raise Refused(f"{what} {value} is listed more than once")


def _group_of(name: str, entry: MasterEntry, hosts: Sequence[HostEntry]) -> str:
    check_name("master", name)
    groups = list(dict.fromkeys(host.group for host in hosts))
    if entry.group is None and len(groups) == 1:
        return groups[0]
    if entry.group is None or entry.group not in groups:
        raise Refused(f"Set masters.{name}.group to one of the hosts' groups: {', '.join(groups)}")
    return entry.group


def _group(name: str, inventory: Inventory, hosts: Sequence[HostEntry], owners: dict[str, str]) -> Group:
    addresses = tuple(host.address for host in hosts)
    where = "" if len(hosts) == len(inventory.hosts) else f" in the group {name}"
    if len(hosts) > MAX_HOSTS:
        raise Refused(
            f"At most {MAX_HOSTS} hosts are allowed{where}, not {len(hosts):,}: each runs a sentinel that connects to "
            "all the others. Split them into groups (see 'hosts' in docs/inventory.md)"
        )
    if len(hosts) < MIN_HOSTS:
        raise Refused(
            f"At least three hosts are needed{where}, not {len(hosts)}: when one fails, the others must still be a "
            "majority. The third one can be small and run only a sentinel (see 'servers' in docs/inventory.md)"
        )
    masters = [_master(one, entry, addresses) for one, entry in inventory.masters.items() if owners[one] == name]
    if not masters:
        raise Refused(f'The group {name} has no master. Add a table [masters.NAME] with group = "{name}"')
    zones = {host.address: host.zone for host in hosts if host.zone is not None}
    group = Group(
        name=name,
        hosts=addresses,
        masters=tuple(masters),
        sentinel_port=inventory.sentinel_port,
        discovery_port=inventory.discovery_port or inventory.sentinel_port + RELAY_PORT_OFFSET,
        http_port=inventory.http_port,
        zones=zones,
        exclude_zones=tuple(zone for zone in inventory.exclude_zones if zone in zones.values()),
    )
    refuse_port_clashes(group)
    return group


def refuse_port_clashes(group: Group) -> None:
    """Raises Refused if two services of a host would listen on one port."""
    for host in group.hosts:
        taken: dict[int, str] = {}
        for port, setting in _ports(group, host):
            if taken.setdefault(port, setting) != setting:
                raise Refused(f"{taken[port]} and {setting} are both {port} on {host}. Change one of them")


def _ports(group: Group, host: str) -> Iterator[tuple[int, str]]:
    yield CHECK_PORT, "HAProxy's port for health checks"
    yield group.sentinel_port, "sentinel_port"
    if group.has_discovery:
        yield group.discovery_port, "discovery_port"
    yield group.http_port, "http_port"
    for master in group.masters:
        if master.runs_on(host):
            yield master.port, f"masters.{master.name}.port"
            if master.runs_relay:
                yield master.relay_port, f"masters.{master.name}.relay_port"
            if master.readiness_port is not None:
                yield master.readiness_port, f"masters.{master.name}.readiness_port"
        yield master.write_port, f"masters.{master.name}.write_port"
        yield master.read_port, f"masters.{master.name}.read_port"


def _master(name: str, entry: MasterEntry, hosts: Sequence[str]) -> Master:
    key = f"masters.{name}"
    servers = hosts if entry.servers is None else [checked_host(one) for one in entry.servers]
    _refuse_duplicates(f"In {key}.servers, the address", servers)
    for stranger in set(servers) - set(hosts):
        raise Refused(f"{key}.servers lists {stranger}, which is not one of the hosts of its group")
    if len(servers) < 2:
        raise Refused(f"{key}.servers needs at least two hosts: a master and a replica")
    durable = _confirmations(name, entry, len(servers))
    if entry.relay == "enabled" and not durable:
        raise Refused(f'{key}.relay is "enabled", which needs setup = "durable". Remove that line')
    for line in entry.server_config:
        _check_setting(line, f"{key}.server_config")
    for user, rules in entry.users.items():
        _check_user(user, rules, f"{key}.users")
    write_port = entry.write_port or entry.port + WRITE_PORT_OFFSET
    read_port = entry.read_port or entry.port + READ_PORT_OFFSET
    if max(write_port, read_port) > 65535:
        raise Refused(f"Set {key}.write_port and read_port: their defaults would be above 65535")
    return Master(
        name=name,
        servers=tuple(Address(host, entry.port) for host in servers),
        port=entry.port,
        write_port=write_port,
        read_port=read_port,
        durable=durable,
        is_setup_chosen=entry.setup is not None or not durable,
        down_after_ms=entry.down_after_ms,
        server_config=entry.server_config,
        users={permissions.APP: permissions.APP_ON_SERVERS, **entry.users},
        appendfsync=entry.appendfsync,
        relay=entry.relay,
        discovery=entry.discovery,
        relay_port=entry.relay_port or entry.port + RELAY_PORT_OFFSET,
        readiness_port=entry.readiness_port,
    )


def _confirmations(name: str, entry: MasterEntry, servers: int) -> int:
    key = f"masters.{name}"
    durable = confirmations_for(entry.setup, servers) if entry.durable is None else entry.durable
    if entry.setup is not None and (entry.setup == "durable") != (durable > 0):
        raise Refused(f'{key}.setup is "{entry.setup}", which contradicts durable = {durable}. Remove that line')
    if durable and servers < durable + 2:
        fewer = f"durable = {servers - 2}" if servers > 2 else 'setup = "available"'
        raise Refused(
            f"{name} has {servers} servers. With durable = {durable} it needs {durable + 2}, or writes stop when one "
            f"fails. Add a server, or set {key}.{fewer}"
        )
    return durable


def _check_setting(line: str, key: str) -> None:
    try:
        words = split_line(line.encode()) if line.isprintable() else None
    except Unbalanced:
        words = None
    if words is None:
        raise Refused(f"Each item of {key} must be one line with balanced quotes, unlike {line!r}")
    directive, _, value = b" ".join(words).decode(errors="replace").lower().partition(" ")
    if MANAGED.fullmatch(directive):
        raise Refused(f"Remove '{directive}' from {key}: init manages that setting")
    if directive == "maxmemory" and sizing.memory_bytes(value) is None:  # other settings are derived from it
        raise Refused(f"In {key}, maxmemory needs a whole number and a unit, such as 1536mb or 2gb, unlike {line!r}")


def _check_user(user: str, rules: str, key: str) -> None:
    check_name("user", user)
    if user in permissions.RESERVED:
        raise Refused(f"{key}: the name {user} is reserved. Choose another one")
    sets_login = any(rule[0] in "<>#!" or rule.lower() in permissions.LOGIN_RULES for rule in rules.split())
    if sets_login or not rules.isprintable():
        raise Refused(f'{key}.{user} must be one line of permissions, such as "~* +@read". init sets the password')
