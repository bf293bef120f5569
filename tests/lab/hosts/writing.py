"""Clients that write numbered keys to the master that the sentinels name, and remember what was acknowledged."""

from __future__ import annotations

import time
from collections.abc import Iterator

import trio

from tests.lab.hosts.connection import LOST, Connection
from tests.lab.hosts.records import Records, Write
from tests.lab.hosts.site import MASTER, SENTINEL_PORT, SERVER_PORT, Machine, Site

PATIENCE_S = 1.0
PAUSE_S = 0.04
WAIT_MS = 200


async def write(site: Site, home: Machine, numbers: Iterator[int], records: Records) -> None:
    """A client on the host `home`, until cancelled. It asks the sentinel beside it first.

    Like most client libraries it stays with its connection until there is an error, and asks for the role of a new
    one."""
    order = sorted(site.voters, key=lambda machine: machine is not home)
    names = {machine.address: machine.name for machine in site.machines.values()}
    while True:
        for machine in order:
            try:
                address = await _ask_sentinel(home, machine)
                await _write_to(home, address, names[address], numbers, records)
            except LOST:
                await trio.sleep(PAUSE_S)


async def _ask_sentinel(home: Machine, machine: Machine) -> str:
    with trio.fail_after(PATIENCE_S):
        with await Connection.over_tcp(home.host.namespace, machine.address, SENTINEL_PORT) as sentinel:
            (answer,) = await sentinel.ask(["SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER])
    if answer is None:
        raise ConnectionError("this sentinel knows no master")
    return answer[0].decode()


async def _write_to(home: Machine, address: str, server: str, numbers: Iterator[int], records: Records) -> None:
    with trio.fail_after(PATIENCE_S):
        connection = await Connection.over_tcp(home.host.namespace, address, SERVER_PORT)
    with connection:
        with trio.fail_after(PATIENCE_S):
            (role,) = await connection.ask(["ROLE"])
        if role[0] != b"master":
            raise ConnectionError("this is no master")
        while True:
            number = next(numbers)
            # One key for each write, and one that tells quickly which of them a server has.
            key = ["SET", f"write:{number}", number]
            with trio.fail_after(PATIENCE_S):
                await connection.ask(["MULTI"], key, ["SETBIT", "written", number, 1], ["EXEC"])
            write = Write(number, time.time(), home.name, server, None)
            if number % 2:
                records.writes.append(write)
            else:
                await _confirm(connection, write, records)
            await trio.sleep(PAUSE_S)


async def _confirm(connection: Connection, write: Write, records: Records) -> None:
    """Ask how many replicas have it. The write is acknowledged, whatever becomes of this question."""
    replicas = 0
    try:
        with trio.fail_after(PATIENCE_S):
            (replicas,) = await connection.ask(["WAIT", 1, WAIT_MS])
    finally:
        records.writes.append(Write(write.number, write.at, write.client, write.server, replicas))
