"""Looks at everything that a configuration names: the servers and the other sentinels of each master."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence
from itertools import chain, islice
from pathlib import Path
from typing import Final, TypeAlias

import trio
from msgspec.structs import replace

from trio_sentinel.adapters.lookup import asking_until
from trio_sentinel.adapters.tls import make_contexts
from trio_sentinel.cli.check import Checked
from trio_sentinel.cli.client.cluster import MAX_ASKED
from trio_sentinel.cli.doctor.disks import about_disks
from trio_sentinel.cli.doctor.files import about_files
from trio_sentinel.cli.doctor.inventory import about_inventory
from trio_sentinel.cli.doctor.relays import about_relays, probed_relays
from trio_sentinel.cli.doctor.sentinels import (
    SILENT,
    about_itself,
    ask_own,
    ask_peer,
    fence_problems,
    foreign_servers,
    is_running,
    own_problems,
)
from trio_sentinel.cli.doctor.servers import ask_server, hear_hellos, refused_logins, stream_rate
from trio_sentinel.cli.doctor.trust import Trust
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import at_once
from trio_sentinel.errors import StartupError
from trio_sentinel.model.diagnosis import preflight
from trio_sentinel.model.diagnosis.preflight import Finding, Login, Server, finding
from trio_sentinel.model.reasons.reason import Code, Reason, because
from trio_sentinel.model.settings import MasterSettings, Zones
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, Hello, Role, RunId, canonical_ip
from trio_sentinel.reports.status import is_importing

MAX_SERVERS: Final = 200
"""Servers of one master."""
MAX_LOGINS: Final = 5
"""Different logins in their masterauth; each is tried at each server."""
AT_ONCE: Final = 20
"""Masters that are looked at together."""
Reader: TypeAlias = Callable[[Address], Login | None]
"""Returns a second login at a server, for what the sentinel's user may not read."""


async def examine(checked: Checked, timeout_s: float, reader: Reader = lambda server: None) -> list[Finding]:
    """What is found at the servers and the other sentinels of every master."""
    directives, snapshot = checked.configuration.directives, checked.configuration.snapshot
    try:
        contexts = make_contexts(directives)
    except StartupError as error:
        return [Finding(level="problem", about=checked.path, code="tls", text=error.lines[0])]
    tls = None if contexts is None else contexts.client
    user, password = snapshot.settings.peer_login(directives.requirepass or None)
    peers = Access(user=user, password=password, tls=tls, timeout_s=timeout_s)
    answer = await is_running(directives, snapshot.my_id, peers)
    limit = trio.CapacityLimiter(AT_ONCE)

    async def look(master: MasterSnapshot) -> list[Finding]:
        async with limit:
            return await _about_master(checked, master, peers, answer, reader)

    found = await at_once(look, snapshot.masters)
    return [*about_itself(directives, snapshot.my_id, answer), *chain.from_iterable(found)]


async def _about_master(
    checked: Checked, master: MasterSnapshot, peers: Access, answer: bool | Reason, reader: Reader
) -> list[Finding]:
    settings, snapshot, trust = master.settings, checked.configuration.snapshot, Trust(checked.proofs)
    login = replace(peers, user=settings.auth_user, password=settings.auth_pass)
    directives = checked.configuration.directives
    master, report = await ask_own(directives, master, peers) if answer is True else (master, None)
    own = () if report is None else report.masters
    for one in own:
        if one.empty and is_importing(one) and one.diagnosis is not None:
            # The checks would log in at the old servers with our passwords, and advise undoing the import's settings.
            hint = f"The other checks are skipped during an import. {one.next_step}: {one.next_command}"
            reason = replace(one.diagnosis.cause, hint=hint)
            return [*own_problems(directives, report), finding("problem", master.name, reason)]
    foreign = foreign_servers(own)
    salvage = checked.extras.salvage is not None

    async def ask(address: Address) -> Server:
        second = reader(address)
        reading = None if second is None else replace(peers, user=second[0], password=second[1])
        return await ask_server(address, settings=settings, access=login, reader=reading, salvage=salvage)

    known, mirrors = preflight.without_mirrors(await _all_servers(master, ask, foreign))
    logins = list(dict.fromkeys(filter(None, map(preflight.login_of, known))))[:MAX_LOGINS]
    refused = await refused_logins([server.address for server in known], logins, login)
    reached = [server.address for server in known if server.unreachable is None]
    hellos, rate = await _listen(known, settings, login, trust)
    ready = [server.address for server in known if server.unreachable is None and not server.reading.loading]
    replicas = [server.address for server in known if server.reading.role is Role.REPLICA]
    durable = checked.extras.confirmations(master.name)
    has_overlap = not durable or len(known) - len(reached) < durable  # the master's failure must leave all but W
    version = next((server.profile.version for server in known if server.is_master), None)
    accepted = [one for one in logins if (master.address, one) not in refused]
    found = [*own_problems(directives, report)]
    found += [
        one
        for server in known
        for one in preflight.about_server(
            master,
            server,
            is_spare=server.address != master.address and bool(set(replicas) - {server.address}) and has_overlap,
            is_master_ready=master.address in ready,
            master_version=version,
            has_login=preflight.login_of(server) in accepted,
        )
    ]
    found += [finding("warning", at, why) for at, why in foreign.items()]
    found += [finding("problem", at, because(Code.MASTER_AGAIN, master=master.name)) for at in mirrors]
    found += preflight.about_features(master, known, salvage=salvage)
    found += preflight.about_differences(master, known)
    found += preflight.about_masterauth(master, known, refused)
    found += preflight.about_data(master, known, durable=durable > 0)
    found += preflight.about_limits(known, durable=durable > 0)
    found += preflight.about_silent_links(known)
    found += preflight.about_backlog(master, known, rate)
    found += preflight.about_output_buffers(master, known, rate)
    found += await about_files(master.name, known, durable=durable > 0)
    found += await about_inventory(Path(checked.path).parent, master.name, known, login)
    found += preflight.about_durable_mode(master, known, durable) if durable else ()
    found += await about_disks(master.name, known) if durable else ()
    found += await about_relays(master.name, known, checked.extras, login)
    found += preflight.about_ids(master, snapshot.my_id, hellos, running=bool(answer))  # also if it does not let us in
    others = _peers(master, snapshot.my_id, hellos)
    hangs = isinstance(answer, Reason) and answer.code == SILENT  # then it is unreachable for all
    running = bool(answer) and not hangs
    asked = await at_once(
        lambda peer: ask_peer(master.name, peer, snapshot.my_id, peers, trust, running=running, durable=durable),
        others.items(),
    )
    told = {one.about for one in found if one.code == Code.NO_FENCE.value}
    reports = [*chain(own, *(theirs for _, theirs in asked))]
    found += probed_relays(reports)
    unfenced = fence_problems(reports)
    found += [
        finding("problem", at, one) for one in unfenced if (at := one.fields.get("address", master.name)) not in told
    ]
    poor = {one.about for one in found if one.level != "ok"}
    found += [
        finding("ok", server.address, because(Code.SERVER_READY if server.is_master else Code.REPLICA_READY))
        for server in known
        if str(server.address) not in poor
    ]
    myself = next((Address(one.host, one.port) for one in hellos if one.run_id == snapshot.my_id), None)
    if checked.extras.zones != Zones() or any(server.reading.zone for server in known):
        sentinels = [myself, *others.values()]
        hosts = {one.host for one in (*(server.address for server in known), *sentinels) if one is not None}
        ips = await trio.to_thread.run_sync(_resolve, hosts, peers.timeout_s)
        found += preflight.about_zones(master, known, sentinels, checked.extras, ips.__getitem__)
    return found + [one for one, _ in asked]


async def _listen(
    servers: Sequence[Server], settings: MasterSettings, login: Access, trust: Trust
) -> tuple[Sequence[Hello], float]:
    """The sentinels' hellos, and the growth of the master's stream meanwhile."""
    reached = [server for server in servers if server.unreachable is None]
    rates = [0.0]

    async def measure(address: Address) -> None:
        rates.append(await stream_rate(address, settings, login))

    async with trio.open_nursery() as nursery:
        for server in reached:
            if server.is_master:
                nursery.start_soon(measure, server.address)
        hellos = await hear_hellos(reached[0].address, settings, login, trust.hello) if reached else ()
    return hellos, max(rates)


def _resolve(hosts: Collection[str], timeout_s: float) -> dict[str, str]:
    """The IP address of each host; empty if it is not found in time. Blocks."""
    ask = asking_until(timeout_s)
    return {host: canonical_ip(host) or ask(host) or "" for host in hosts}


async def _all_servers(
    master: MasterSnapshot, ask: Callable[[Address], Awaitable[Server]], foreign: Collection[Address]
) -> list[Server]:
    """The master of the file, the replicas that are known there, and those that any of them names, without `foreign`
    ones."""
    found: dict[Address, Server] = {}
    wanted = [address for address in (master.address, *master.replicas) if address not in foreign]

    for _ in range(3):  # from a replica to its master, and from there to the other replicas
        asked = await at_once(ask, wanted)
        found |= {server.address: server for server in asked}
        told = [server.reading for server in found.values()]
        named = [address for reading in told for address in reading.replicas if address.port]  # 0: a tool
        named += [
            Address(reading.master_host, reading.master_port)
            for reading in told
            if reading.master_host is not None and reading.master_port  # 0: it is detached
        ]
        wanted = [address for address in dict.fromkeys(named) if address not in {*found, *foreign}][
            : MAX_SERVERS - len(found)
        ]
        if not wanted:
            break
    return list(found.values())


def _peers(master: MasterSnapshot, my_id: RunId | None, hellos: Sequence[Hello]) -> dict[RunId, Address]:
    """The other sentinels: those that say hello now, and those that are known from before, which come first. Anybody
    may announce thousands."""
    said = {hello.run_id: Address(hello.host, hello.port) for hello in hellos if hello.master == master.name}
    found = ((run_id, address) for run_id, address in (dict(master.peers) | said).items() if run_id != my_id)
    return dict(islice(found, MAX_ASKED))
