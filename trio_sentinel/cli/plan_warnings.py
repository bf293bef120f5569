"""What a sentinel would run with, and what would still not work as its operator probably wants."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterator
from typing import Final

from trio_sentinel.adapters.users import warning_of_password
from trio_sentinel.model.decide.topology import MAX_PEERS
from trio_sentinel.model.diagnosis.hosts import fault_of
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import is_ip
from trio_sentinel.wire.conf import Configuration

LEAST_DOWN_AFTER_MS: Final = 100
LEAST_FAILOVER_TIMEOUT_MS: Final = 1000
"""With less than this, people have probably written seconds."""


def warnings_of(configuration: Configuration, resolve: Callable[[str], str | None]) -> Iterator[str]:
    """One text for each; `resolve` gives the address of a host name, or None."""
    yield from configuration.warnings
    if (about_password := warning_of_password(configuration.directives)) is not None:
        yield about_password
    yield from announced_badly(configuration)
    for master in configuration.snapshot.masters:
        yield from _quorum(master)
        if not any("the time is read as" in warning for warning in configuration.warnings):  # that says it, too
            yield from _times(master)
        yield from _address(master, resolve)


def _quorum(master: MasterSnapshot) -> Iterator[str]:
    quorum, known = master.settings.quorum, len(master.peers) + 1
    if quorum > MAX_PEERS + 1:
        yield f"{master.name}: a quorum of {quorum} is never reached: at most {MAX_PEERS + 1} sentinels watch a master"
    elif master.peers and quorum > known:
        yield (
            f"{master.name}: a quorum of {quorum} is not reached, because only {known} sentinels are known, this one "
            f"included; set it to {known // 2 + 1}, or start more sentinels"
        )


def _times(master: MasterSnapshot) -> Iterator[str]:
    for name, ms, least_ms in (
        ("down-after-milliseconds", master.settings.down_after_ms, LEAST_DOWN_AFTER_MS),
        ("failover-timeout", master.settings.failover_timeout_ms, LEAST_FAILOVER_TIMEOUT_MS),
    ):
        if ms < least_ms:
            yield f"{master.name}: {name} is {ms} milliseconds; {ms * 1000} was probably meant"


def _address(master: MasterSnapshot, resolve: Callable[[str], str | None]) -> Iterator[str]:
    host = master.address.host
    ip = host if is_ip(host) else resolve(host)
    if master.address.port == 0:
        yield f"{master.name}: port 0 is never connected to"
    if ip is None:
        yield f"{master.name}: the name {host} has no address now; the sentinel will ask for it again"
    elif ipaddress.ip_address(ip).is_loopback and master.settings.quorum > 1:
        yield (
            f"{master.name}: {host} is another master for sentinels on other machines, so they never agree with this "
            "one; use an address that all machines reach, unless everything runs on this one"
        )


def announced_badly(configuration: Configuration) -> Iterator[str]:
    """What it would announce of itself so that no other sentinel finds it."""
    settings, directives = configuration.snapshot.settings, configuration.directives
    host = settings.announced_ip
    if host and (fault := fault_of(host, names=settings.resolve_hostnames)) is not None:
        yield (
            f"no other sentinel finds this one at 'sentinel announce-ip {host}': {fault}; write the IP address that "
            "the others reach, or 'sentinel resolve-hostnames yes' on all"
        )
    if directives.tls_replication and not directives.tls_port:
        port = settings.announce_port or directives.port
        yield (
            f"'tls-replication yes' makes the other sentinels speak TLS to port {port}, which has none: add a line "
            "'tls-port'"
        )
