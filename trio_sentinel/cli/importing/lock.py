"""Lets one ``import`` at a time change a deployment. Otherwise one could lift the fence that another relies on.

The lock is the name of a connection to the new master, so it ends with its process. The promotion uses the same
connection, so a command that has lost the lock cannot promote.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import trio

from trio_sentinel.cli.importing.target import Target
from trio_sentinel.cli.importing.waiting import POLL_S
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection, open_connection

CLIENT_NAME: Final = "trio-sentinel-import"
_HOLDER: Final = re.compile(rf"\bid=(\d+) addr=(\S+) .* name={CLIENT_NAME} ")


@asynccontextmanager
async def locked_master(target: Target) -> AsyncIterator[Connection]:
    """A connection to the new master. Raises Unusable if another command has one."""
    async with open_connection(target.master, target.login, endless=True) as master:
        own, _ = await master.ask_all([("CLIENT", "ID"), ("CLIENT", "SETNAME", CLIENT_NAME)])
        deadline = trio.current_time() + master.timeout_s
        while others := await _other_holders(master, own):
            # Of two commands that start together, the one with the later connection yields.
            if (first := min(others)) < own or trio.current_time() > deadline:
                raise Unusable(
                    f"Another import command, from {others[first]}, is changing {target.name}. Wait until it has "
                    f"ended. If its host has failed, send {target.master} the command: CLIENT KILL ID {first}"
                )
            await trio.sleep(POLL_S)
        yield master


async def _other_holders(master: Connection, own: object) -> dict[int, str]:
    """Their addresses by client ID. A user without the permission for CLIENT works without the lock."""
    clients = await master.ask("CLIENT", "LIST", "TYPE", "normal")
    found = _HOLDER.findall(clients) if isinstance(clients, str) and isinstance(own, int) else []
    return {int(client_id): address for client_id, address in found if int(client_id) != own}
