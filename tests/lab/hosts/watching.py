"""Looks at every server and every sentinel, several times a second."""

from __future__ import annotations

import time

import trio

from tests.lab.harness.machines import Machine
from tests.lab.harness.sentinels import MASTER
from tests.lab.hosts.connection import LOST, Connection
from tests.lab.hosts.records import Records, SentinelLook, ServerLook
from tests.lab.hosts.site import Site

PAUSE_S = 0.15
PATIENCE_S = 1.0


async def watch(site: Site, records: Records, pause_s: float = PAUSE_S) -> None:
    """Look at everybody, until cancelled."""
    names = {machine.address: machine.name for machine in site.machines.values()}
    async with trio.open_nursery() as nursery:
        for machine in site.machines.values():
            nursery.start_soon(_watch_server, machine, names, records, pause_s)
        for machine in site.voters:
            nursery.start_soon(_watch_sentinel, machine, names, records, pause_s)


async def _watch_server(machine: Machine, names: dict[str, str], records: Records, pause_s: float) -> None:
    while True:
        answered = False
        try:
            with trio.fail_after(PATIENCE_S):
                connection = await Connection.over_unix(machine.server.socket_path)
            with connection:
                while True:
                    records.servers.append(await _look(connection, machine.name, names))
                    answered = True
                    await trio.sleep(pause_s)
        except LOST as error:
            if answered:  # a new role closes connections, too
                continue
            role = "loading" if "LOADING" in str(error) else "silent"
            records.servers.append(ServerLook(time.time(), time.time(), machine.name, role))
            await trio.sleep(pause_s)


async def _look(connection: Connection, name: str, names: dict[str, str]) -> ServerLook:
    asked_at = time.time()
    with trio.fail_after(PATIENCE_S):  # in one transaction, so that role and data belong together
        requests = (["MULTI"], ["INFO", "SERVER"], ["INFO", "REPLICATION"], ["GET", "written"], ["EXEC"])
        (server, replication, written) = (await connection.ask(*requests))[-1]
    info = dict(line.split(":", 1) for line in (server + replication).decode().splitlines() if ":" in line)
    return ServerLook(
        asked_at,
        time.time(),
        name,
        info["role"],
        info["run_id"],
        names.get(host := info.get("master_host", ""), host),
        info.get("master_link_status") == "up",
        written or b"",
    )


async def _watch_sentinel(machine: Machine, names: dict[str, str], records: Records, pause_s: float) -> None:
    while True:
        try:
            with trio.fail_after(PATIENCE_S):
                connection = await Connection.over_unix(machine.sentinel.socket_path)
            with connection:
                while True:
                    with trio.fail_after(PATIENCE_S):
                        requests = (["SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER], ["SENTINEL", "MASTER", MASTER])
                        (address, _), flat = await connection.ask(*requests)
                    told = {name.decode(): value.decode() for name, value in zip(flat[::2], flat[1::2], strict=True)}
                    named, epoch = names[address.decode()], int(told["config-epoch"])
                    look = SentinelLook(time.time(), machine.name, named, epoch, told["flags"] == "master")
                    records.sentinels.append(look)
                    await trio.sleep(pause_s)
        except LOST:
            await trio.sleep(pause_s)


def agreement(site: Site, records: Records, since: float) -> str | None:
    """The master that all sentinels name and all servers obey, by looks that are newer than `since`."""
    sentinels = {look.sentinel: look for look in records.sentinels[-100:] if look.at > since}
    servers = {look.server: look for look in records.servers[-100:] if look.asked_at > since}
    if (len(sentinels), len(servers)) != (len(site.voters), len(site.machines)):
        return None
    if len({look.master for look in sentinels.values()}) != 1 or not all(look.healthy for look in sentinels.values()):
        return None
    master = next(iter(sentinels.values())).master
    if master not in servers or servers[master].role != "master":
        return None
    following = {master}
    for _ in servers:  # a replica may follow another one
        following |= {name for name, look in servers.items() if look.link_up and look.follows in following}
    return master if len(following) == len(servers) else None
