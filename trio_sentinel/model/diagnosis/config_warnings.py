"""The rules of ``check``: settings that are valid, and would not work as the operator probably wants."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterator
from typing import Final

from trio_sentinel.model.decide.topology import MAX_PEERS
from trio_sentinel.model.diagnosis.quorum import Fit, fit
from trio_sentinel.model.majorities import majority
from trio_sentinel.model.reasons.hosts import fault_of
from trio_sentinel.model.reasons.wording import Caution
from trio_sentinel.model.settings import ExtraSettings, GlobalSettings
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.values import Address, is_ip

LEAST_DOWN_AFTER_MS: Final = 100
LEAST_FAILOVER_TIMEOUT_MS: Final = 1000
"""With less than this, people have probably written seconds."""


def about_announcement(settings: GlobalSettings, *, port: int, tls_port: int, tls_replication: bool) -> Iterator[str]:
    """What a sentinel would announce of itself so that no other one finds it."""
    host = settings.announced_ip
    if host and (fault := fault_of(host, names=settings.resolve_hostnames)) is not None:
        yield Caution.ANNOUNCE_IP(host=host, fault=fault)
    if tls_replication and not tls_port:
        yield Caution.NO_TLS_PORT(port=settings.announce_port or port)


def about_master(master: MasterSnapshot, resolve: Callable[[str], str | None], *, times: bool) -> Iterator[str]:
    """`resolve` gives the address of a host name, or None. `times`: whether to warn of times that look like seconds."""
    yield from _quorum(master)
    if times:
        yield from _times(master)
    yield from _address(master, resolve)


def about_durable_mode(snapshot: Snapshot, extras: ExtraSettings) -> Iterator[str]:
    """Where the table ``[durable]`` has no effect, or would stop writes. A new file lists no replicas yet."""
    for name in sorted(extras.durable.keys() - {"*", *(master.name for master in snapshot.masters)}):
        yield Caution.DURABLE_UNKNOWN(master=name)
    for master in snapshot.masters:
        needed, known = extras.confirmations(master.name), len(master.replicas)
        if 0 < known <= needed:
            caution = Caution.DURABLE_NO_SPARE if known == needed else Caution.DURABLE_TOO_FEW
            yield caution(master=master.name, needed=needed, known=known)
    if extras.detect.host_after is not None and extras.detect.wait_for_fence:
        if any(extras.confirmations(master.name) for master in snapshot.masters):
            yield Caution.HOST_AFTER_WITH_WAIT()


def about_relay(
    snapshot: Snapshot, extras: ExtraSettings, own_port: int, resolve: Callable[[str], str | None]
) -> Iterator[str]:
    """Where the table ``[relay]`` has no effect, or makes the discovery port leave out a master or a sentinel."""

    def reported(member: Address) -> Address:
        is_kept = is_ip(member.host) or snapshot.settings.announce_hostnames
        return member if is_kept else member._replace(host=resolve(member.host) or member.host)

    relay = extras.relay
    for name in sorted(relay.ports.keys() - {"*", *(master.name for master in snapshot.masters)}):
        yield Caution.RELAY_UNKNOWN(master=name)
    if relay.sentinel_port is None:
        return
    for master in snapshot.masters:
        ports = {one: relay.port_of(master.name, one) for one in map(reported, (master.address, *master.replicas))}
        relays = [Address(server.host, port) for server, port in ports.items() if port is not None]
        if not extras.confirmations(master.name):
            if relays:
                yield Caution.RELAY_NOT_DURABLE(master=master.name)
        elif missing := [server for server, port in ports.items() if port is None]:
            yield Caution.RELAY_MISSING(master=master.name, server=missing[0])
        if len({*relays, *ports}) < len(relays) + len(ports):
            yield Caution.RELAY_SHARED(master=master.name)
    for peer in sorted({reported(address) for master in snapshot.masters for _, address in master.peers}):
        if peer.port and relay.discovery_port_of(peer, own_port) is None:
            yield Caution.DISCOVERY_PEER(peer=peer)


def _quorum(master: MasterSnapshot) -> Iterator[str]:
    quorum, known = master.settings.quorum, len(master.peers) + 1
    if fit(quorum, MAX_PEERS + 1) is Fit.TOO_HIGH:
        yield Caution.QUORUM_ABOVE_LIMIT(master=master.name, quorum=quorum, limit=MAX_PEERS + 1)
    elif master.peers and fit(quorum, known) is Fit.TOO_HIGH:
        yield Caution.QUORUM_ABOVE_KNOWN(master=master.name, quorum=quorum, known=known, majority=majority(known))


def _times(master: MasterSnapshot) -> Iterator[str]:
    for name, ms, least_ms in (
        ("down-after-milliseconds", master.settings.down_after_ms, LEAST_DOWN_AFTER_MS),
        ("failover-timeout", master.settings.failover_timeout_ms, LEAST_FAILOVER_TIMEOUT_MS),
    ):
        if ms < least_ms:
            yield Caution.SECONDS_MEANT(master=master.name, setting=name, ms=ms, meant=ms * 1000)


def _address(master: MasterSnapshot, resolve: Callable[[str], str | None]) -> Iterator[str]:
    host = master.address.host
    ip = host if is_ip(host) else resolve(host)
    if master.address.port == 0:
        yield Caution.PORT_ZERO(master=master.name)
    if ip is None:
        yield Caution.NAME_UNRESOLVED(master=master.name, host=host)
    elif ipaddress.ip_address(ip).is_loopback and master.settings.quorum > 1:
        yield Caution.LOOPBACK(master=master.name, host=host)
