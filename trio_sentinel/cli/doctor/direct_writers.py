"""Finds applications that write to a durable master on its own port, without WAIT.

``CLIENT LIST`` shows only each client's last command, so it is sampled. The relay's clients come from the address that
they are connected to, and so do applications on the master's own host, which are therefore not found.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SENTINEL, NoAnswer, open_connection
from trio_sentinel.model.values import Address

SAMPLES, PAUSE_S = 10, 0.05
WRITES: Final = re.compile(
    r"(json\.|h|hm|m|p|l|get)?set(nx|ex|range|bit)?|(json\.|h|x|get)?del|unlink|append|rename(nx)?|h?p?expire(at)?"
    r"|.*(incr|decr|push|pop|add|rem|move|trim|store|insert).*|xack|xreadgroup|exec|eval|evalsha|fcall"
)
"""The usual write commands, and those that usually contain one. The sentinels' user may not ask the server for them."""


async def direct_writers(master: Address, access: Access) -> list[str]:
    """Their hosts; none if the server does not list its clients."""
    lists = []
    with suppress(NoAnswer):
        async with open_connection(master, access, resp3=False, longest=FOUND_SENTINEL) as connection:
            for _ in range(SAMPLES):
                if not isinstance(reply := await connection.ask("CLIENT", "LIST", "TYPE", "normal"), str):
                    break
                lists.append(reply)
                await trio.sleep(PAUSE_S)
    return writers_in(lists, access.user)


def writers_in(lists: Iterable[str], sentinel_user: str | None) -> list[str]:
    """The same from replies to CLIENT LIST. A host on which any client sends WAIT is taken to confirm its writes."""
    writing, waiting = set[str](), set[str]()
    for line in (line for text in lists for line in text.splitlines()):
        client = dict(word.partition("=")[::2] for word in line.split())
        host, server = (client.get(name, "").rpartition(":")[0] for name in ("addr", "laddr"))
        is_sentinel = client.get("name", "").startswith("sentinel-") or client.get("user") == sentinel_user != "default"
        if client.get("cmd", "").startswith("wait"):
            waiting.add(host)
        elif host != server and not is_sentinel and WRITES.fullmatch(client.get("cmd", "")):
            writing.add(host)
    return sorted(writing - waiting)
