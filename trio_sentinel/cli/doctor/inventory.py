"""Compares the servers with the settings that the installer of ``init`` has recorded on this host."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, at_once, open_connection
from trio_sentinel.model.diagnosis.preflight import Finding, Server, finding
from trio_sentinel.model.reasons.reason import Code, because, listed
from trio_sentinel.model.reasons.wording import Phrase
from trio_sentinel.provision import server_settings
from trio_sentinel.wire.fields import fields_of

MAX_VALUE: Final = 100


async def about_inventory(directory: Path, master: str, servers: Sequence[Server], access: Access) -> list[Finding]:
    """What ``CONFIG SET`` has changed, or a host has not installed yet. `directory` has the sentinel's file."""
    try:
        wanted = server_settings.load(directory, master)
    except (OSError, msgspec.DecodeError) as error:
        cause = error.strerror if isinstance(error, OSError) else error
        return [finding("warning", master, because(Code.INVENTORY_UNREADABLE, error=cause))]
    if wanted is None:
        return []

    async def compare(server: Server) -> Finding | None:
        try:
            async with open_connection(server.address, access, resp3=False, longest=FOUND_SERVER) as connection:
                running = fields_of(await connection.ask("CONFIG", "GET", "*"))
        except NoAnswer:
            return None  # reported elsewhere
        changed = [
            Phrase.OTHER_VALUE(name=name, its=repr(running[name][:MAX_VALUE]), wanted=repr(value))
            for name, value in wanted.differences(running).items()
        ]
        reason = because(Code.NOT_AS_INVENTORY, settings=listed(changed, "; "))
        return finding("warning", server.address, reason) if changed else None

    comparable = [one for one in servers if server_settings.release_of(one.profile.version) == wanted.release]
    return [one for one in await at_once(compare, comparable) if one is not None]
