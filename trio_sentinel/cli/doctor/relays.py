"""Tries the relays that ``serve`` runs next to the servers."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Final, Literal

from trio_sentinel.cli.doctor.direct_writers import direct_writers
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, at_once, open_connection
from trio_sentinel.model.diagnosis.preflight import Finding, Server, finding
from trio_sentinel.model.reasons.reason import Code, because, listed
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.model.values import Address
from trio_sentinel.reports.status import MasterReport
from trio_sentinel.serve.machine import is_local, is_taken
from trio_sentinel.wire import barrier
from trio_sentinel.wire.replies import ErrorText

TIME_WAIT: Final = "06"
"""In the kernel's tables of sockets."""


async def about_relays(master: str, servers: Sequence[Server], extras: ExtraSettings, access: Access) -> list[Finding]:
    """Whether clients of the relay could use each server as their master, and would keep their writes."""
    ports = {one.address: Title.of(one.config).relay_port for one in servers if one.config is not None}
    if not extras.confirmations(master):
        return [finding("problem", master, because(Code.RELAY_NOT_DURABLE))] if any(ports.values()) else []
    is_in_use = any(ports.values()) and not extras.relay.is_off(master)
    direct = await _about_direct_writers(servers, access, has_relay=is_in_use)
    if not any(ports.values()):
        is_exposed = bool(ports) and not extras.detect.wait_for_fence
        return [finding("ok", master, because(Code.NO_FENCE_WAIT)), *direct] if is_exposed else direct

    async def check(server: Server) -> Finding | None:
        if (port := ports[server.address]) is None:
            return finding("warning", server.address, because(Code.NO_RELAY))
        relay = Address(server.address.host, port)
        if not await is_taken(relay):
            return finding("warning", relay, because(Code.RELAY_UNREACHABLE))
        return await _try_master(server.address, relay, access) if server.is_master else None

    found = await at_once(check, [one for one in servers if one.address in ports])
    return [*filter(None, found), *direct, *(why for one in ports for why in _about_local_ports(one))]


def probed_relays(reports: Iterable[MasterReport]) -> list[Finding]:
    """What the sentinels' probes have found. A relay can work from this host, and from no other."""
    levels: dict[str, Literal["problem", "warning"]] = {
        Code.RELAY_UNUSABLE.code: "problem",
        Code.RELAY_SUSPECT.code: "warning",
    }
    reasons = (why for one in reports for why in chain(one.problems, *(replica.problems for replica in one.replicas)))
    worst_last = sorted(reasons, key=lambda why: why.code == Code.RELAY_UNUSABLE.code)
    found = {why.fields["relay"]: why for why in worst_last if why.code in levels}
    return [finding(levels[why.code], relay, why) for relay, why in found.items()]


async def _about_direct_writers(servers: Sequence[Server], access: Access, *, has_relay: bool) -> list[Finding]:
    row = Code.DIRECT_WRITES if has_relay else Code.UNCONFIRMED_WRITES
    found = [(one.address, await direct_writers(one.address, access)) for one in servers if one.is_master]
    return [finding("warning", master, because(row, hosts=listed(hosts))) for master, hosts in found if hosts]


def _about_local_ports(server: Address, proc: Path = Path("/proc")) -> Iterator[Finding]:
    """Each client that closes its connection leaves a socket in TIME_WAIT on the relay's host, which holds a port."""
    with suppress(OSError, ValueError):
        if (proc / "sys/net/ipv4/tcp_tw_reuse").read_text().strip() == "1":
            return
        low, high = map(int, (proc / "sys/net/ipv4/ip_local_port_range").read_text().split())
        to_itself = re.compile(rf" (\w+):\w+ \1:{server.port:04X} {TIME_WAIT} ")
        count = sum(len(to_itself.findall(table.read_text())) for table in proc.glob("net/tcp*"))
        if count > (high - low) // 4 and is_local(server.host):
            yield finding("warning", server, because(Code.RELAY_PORTS, count=count, limit=high - low + 1))


async def _try_master(server: Address, relay: Address, access: Access) -> Finding:
    """The permission is checked in a transaction that never runs, because the command would stall the clients."""
    try:
        async with open_connection(relay, access, resp3=False, longest=FOUND_SERVER) as connection:
            *_, queued = await connection.ask_all([("MULTI",), ("SPUBLISH", barrier.DRAIN_CHANNEL, "")])
    except NoAnswer:
        return finding("problem", relay, because(Code.RELAY_REFUSES, server=server, rules=barrier.RELAY_NEEDS))
    if isinstance(queued, ErrorText) and queued.text.startswith("NOPERM"):
        user = access.user or "default"
        return finding("warning", server, because(Code.RELAY_NOT_DRAINED, user=user, rules=barrier.SENTINEL_NEEDS))
    return finding("ok", relay, because(Code.RELAY_READY))
