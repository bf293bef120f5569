"""``secrets.json``: what ``init`` remembers between runs. It stays on the workstation.

Hosts are updated one at a time, so a rotation must work while some of them have the old files:

- Hosts always accept a spare password for each user, and know only its hash. A rotation starts using the spare.
- Sentinels sign with both peer secrets, and accept either.
- A new certificate authority is cross-signed by the old one.

Retiring the old secret is a second step, once every host and application has the new one.
"""

from __future__ import annotations

import base64
import secrets
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final

from msgspec import Struct, field

from trio_sentinel.provision import certificates
from trio_sentinel.provision.certificates import KeyPair
from trio_sentinel.provision.deployment import AppendFsync, Deployment, Group, Master, Refused, RelayMode
from trio_sentinel.provision.permissions import AUTHORITY, GROUP_USERS, PEERS, REPLICATION

FORMAT: Final = 1


def _token() -> str:
    return secrets.token_hex(24)


class Secret(Struct, kw_only=True):
    """A password, or the peer secret."""

    current: str = field(default_factory=_token)
    spare: str = field(default_factory=_token)
    old: str | None = None

    @property
    def active(self) -> list[str]:
        """Those that may be in use."""
        return [self.current] if self.old is None else [self.current, self.old]

    @property
    def accepted(self) -> list[str]:
        """The passwords that hosts accept."""
        return [*self.active, self.spare]


class Authority(Struct, kw_only=True):
    """The certificate authority."""

    current: KeyPair
    old: str = ""
    cross_signed: str = ""
    """During a rotation: the previous authority's certificate, and its signature of the current one."""

    @property
    def bundle(self) -> str:
        """The content of ca.crt."""
        return self.current.certificate + self.old


class HostRecord(Struct, kw_only=True):
    """What the last run wrote for a host."""

    group: str
    sentinel_port: int
    pair: KeyPair
    digest: str = ""
    serial: int = 0
    """The value of `Vault.serial` when its folder last changed."""


class MasterRecord(Struct, kw_only=True):
    """Where a master's servers were in the last run."""

    group: str
    port: int
    hosts: list[str]
    relay: RelayMode = "disabled"
    relay_port: int = 0
    discovery_port: int | None = None
    """Set if its applications were given that port."""
    advertises_relay: bool = False
    appendfsync: AppendFsync | None = None
    has_fast_resync: bool = False
    """Whether it has `sizing.FAST_RESYNC`, which is decided in its first run."""


class Vault(Struct, kw_only=True):
    """The file."""

    format: int = FORMAT
    id: str = field(default_factory=lambda: secrets.token_hex(8))
    serial: int = 0
    authority: Authority
    secrets: dict[str, Secret] = {}
    """By ``GROUP/USER`` or ``MASTER/USER``."""
    webhook_secret: str = field(default_factory=lambda: "whsec_" + base64.b64encode(secrets.token_bytes(24)).decode())
    hosts: dict[str, HostRecord] = {}
    masters: dict[str, MasterRecord] = {}
    files: list[str] = []
    """What the last run wrote. No other file is ever removed."""

    def secret(self, owner: Group | Master, user: str) -> Secret:
        """The password of a user of a group or master, or a group's peer secret."""
        return self.secrets[f"{owner.name}/{user}"]

    @property
    def rotating(self) -> list[str]:
        """The secrets whose old values are still valid."""
        names = [name for name, secret in self.secrets.items() if secret.old is not None]
        return [*names, AUTHORITY] if self.authority.old else names


def new_vault(now: datetime) -> Vault:
    """The vault of a new deployment, before its first `update`."""
    return Vault(authority=Authority(current=certificates.new_authority(now)))


def update(
    vault: Vault, deployment: Deployment, now: datetime, *, rotate: Sequence[str], retire: bool, renew: bool
) -> None:
    """Add the secrets that `deployment` lacks, drop those that it no longer needs, keep the rest. Raises Refused."""
    vault.secrets = {name: vault.secrets.get(name) or Secret() for name in _secret_names(deployment)}
    if retire:
        _retire(vault)
    for name in dict.fromkeys(name for word in rotate for name in _matching(vault, word)):
        _rotate(vault, name, now)
    before, known, vault.hosts, vault.masters = vault.hosts, vault.masters, {}, {}
    authority, days = vault.authority.current, deployment.certificate_days
    for group in deployment.groups:
        # A client that connects through HAProxy on one host gets the certificate of another.
        names = {*group.hosts, *deployment.certificate_names, "localhost", "127.0.0.1"}
        for host in group.hosts:
            record = before.get(host)
            if record is None or renew or not certificates.is_current(record.pair, authority, names, now, days):
                pair = certificates.issue(authority, host, names, now, days)
                record = HostRecord(group=group.name, sentinel_port=group.sentinel_port, pair=pair)
            vault.hosts[host] = record
        for master in group.masters:
            hosts = [server.host for server in master.servers]
            vault.masters[master.name] = MasterRecord(
                group=group.name,
                port=master.port,
                hosts=hosts,
                relay=master.relay or "disabled",
                relay_port=master.relay_port,
                discovery_port=group.discovery_port if master.discovery else None,
                advertises_relay=master.advertises_relay,
                appendfsync=master.appendfsync,
                has_fast_resync=master.name not in known or known[master.name].has_fast_resync,
            )


def authority_expires_first(vault: Vault, deployment: Deployment, now: datetime) -> bool:
    """Whether a certificate issued now would outlive the authority."""
    return vault.authority.current.expires < now + timedelta(days=deployment.certificate_days)


def _secret_names(deployment: Deployment) -> Iterator[str]:
    for group in deployment.groups:
        yield from (f"{group.name}/{user}" for user in (*GROUP_USERS, PEERS))
        for master in group.masters:
            yield from (f"{master.name}/{user}" for user in (*master.users, REPLICATION))


def refuse_moves(vault: Vault, deployment: Deployment) -> None:
    """Refuse changes after which a master would start without its data, or sentinels would lose each other."""
    if vault.hosts and vault.hosts.keys().isdisjoint(deployment.hosts):
        raise Refused(
            f"This folder is in use by a deployment on other hosts ({', '.join(vault.hosts)}). "
            "Choose another name for a new deployment"
        )
    names = {master.name for group in deployment.groups for master in group.masters}
    for group in deployment.groups:
        for host in group.hosts:
            known = vault.hosts.get(host)
            if known is not None and (known.group, known.sentinel_port) != (group.name, group.sentinel_port):
                raise Refused(
                    f"The sentinel on {host} is in the group {known.group}, on port {known.sentinel_port}. Keep both: "
                    "the other sentinels need its vote"
                )
        for master in group.masters:
            hosts = {server.host for server in master.servers}
            for name, was in vault.masters.items():
                stays = was.port == master.port and not hosts.isdisjoint(was.hosts)
                if name == master.name and not stays:
                    raise Refused(
                        f"The data of {name} is on port {was.port} of {', '.join(was.hosts)}. Keep that port, and "
                        "replace the servers one at a time"
                    )
                if name not in names and stays:
                    raise Refused(
                        f"{master.name} would replace {name} on port {was.port} and start without data. A master "
                        f"cannot be renamed: keep the name {name}, or use another port"
                    )


def _matching(vault: Vault, word: str) -> list[str]:
    known = [*vault.secrets, AUTHORITY]
    found = [name for name in known if word in (name, name.rpartition("/")[2])]
    if not found:
        choices = ", ".join(sorted({name.rpartition("/")[2] for name in known}))
        raise Refused(f"There is no secret {word!r} to rotate. Choose one of: {choices}. For certificates, use --renew")
    return found


def _rotate(vault: Vault, name: str, now: datetime) -> None:
    if name in vault.rotating:
        raise Refused(
            f"{name} is already being rotated. Install the folders on all hosts, update your applications, and "
            "finish with --retire"
        )
    if name == AUTHORITY:
        old, new = vault.authority.current, certificates.new_authority(now)
        signed = certificates.cross_sign(new, old, now)
        vault.authority = Authority(current=new, old=old.certificate, cross_signed=signed)
    else:
        vault.secrets[name] = Secret(current=vault.secrets[name].spare, old=vault.secrets[name].current)


def _retire(vault: Vault) -> None:
    if not vault.rotating:
        raise Refused("There is no old secret to retire. Start a rotation with --rotate USER")
    vault.authority = Authority(current=vault.authority.current)
    for secret in vault.secrets.values():
        secret.old = None
