"""Whether the source is still the master of its deployment.

Its role does not tell: after a failover it stays a master until its sentinels demote it, while the clients write to
its successor. So the evidence comes from its replicas, and from the hellos that its sentinels publish on it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

import trio

from trio_sentinel.cli.importing import servers
from trio_sentinel.cli.importing.output import say
from trio_sentinel.cli.importing.source import Source
from trio_sentinel.cli.importing.waiting import POLL_S
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection, NoAnswer, at_once, open_connection
from trio_sentinel.model.values import Address, Hello
from trio_sentinel.terminal import counted
from trio_sentinel.wire import readings
from trio_sentinel.wire.fields import Fields
from trio_sentinel.wire.server_commands import HELLO_CHANNEL

LISTEN_S: Final = 2.5
"""Each sentinel publishes a hello every 2 s, and its timer adds up to 0.1 s. ``--timeout`` raises this limit."""
HELLO_FIELDS: Final = 8
"""Signatures may follow them."""


class Replicas(NamedTuple):
    """The old replicas that can be fenced, and a warning for each of the others."""

    reached: list[Address]
    warnings: list[str]


async def verify(source: Source, ours: Collection[Address], expected: int, lock: Connection) -> Replicas:
    """Raises Unusable if the source may have been replaced. It had `expected` replicas when the copy began."""
    # The replicas are listed first. One that was promoted before is then named in a hello while we listen.
    old = await source.info()
    listed = source.replicas(old, ours)
    hellos = await _listen(source, lock)
    infos, warnings = await read_replicas(source, listed, old)
    aliases = {source.address, *filter(None, map(servers.master_of, infos.values()))}
    own = set[Address]().union(*await at_once(_resolve, aliases))
    for hello in hellos:
        # In epoch 0 there has been no failover, so any address is one of the source.
        if hello.config_epoch and own.isdisjoint(await _resolve(hello.named)):
            raise Unusable(
                f"The old sentinels advertise {hello.named} as the master, not {source.address}.\n"
                f"{_follow(hello.named)}. If both are the same server, stop the old sentinels instead"
            )
    if len(listed) < expected:
        lost = f"{source.address} had {counted(expected, 'replica')} when the copy began, and now has {len(listed)}"
        if not (listed and hellos):
            raise Unusable(
                f"{lost}, so a failover may have replaced it.\nAsk the old sentinels for their master, and repeat "
                "the command without --finish, and with that address, even if it is the same"
            )
        warnings.append(f"{lost}. A missing one would accept writes after a failover. Stop the old sentinels now")
    return Replicas([*infos], warnings)


async def read_replicas(
    source: Source, addresses: Collection[Address], old: Fields
) -> tuple[Mapping[Address, Fields], list[str]]:
    """The INFOs of the source's replicas, and warnings. Raises Unusable if one has left it for a successor."""

    async def ask(address: Address) -> Fields | str:
        try:
            return await servers.fetch_info(address, source.login)
        except (NoAnswer, servers.Refused) as error:
            return servers.cause(error)

    infos, warnings = {}, []
    for address, info in zip(addresses, await at_once(ask, addresses), strict=True):
        if isinstance(info, str):
            warnings.append(unfenced(address, info))
        elif info.get("master_replid") == old.get("master_replid"):
            infos[address] = info
        elif info.get("master_replid2") == old.get("master_replid"):
            successor = servers.master_of(info) or address
            raise Unusable(f"{source.address} has just been replaced by {successor}.\n{_follow(successor)}")
        else:
            warnings.append(unfenced(address, "it has another replication ID"))
    return infos, warnings


def unfenced(address: Address, why: str) -> str:
    """The warning about a replica without the fence."""
    return f"The old replica {address} would accept writes after a failover. Stop the old sentinels now: {why}"


def _follow(successor: Address) -> str:
    return f"To copy that master, repeat the command without --finish, and with {successor}"


async def _listen(source: Source, lock: Connection) -> list[Hello]:
    """The hello with the highest configuration epoch for each master name; none if the user may not subscribe.
    No hello ends the wait early: the sentinel that knows of a failover may be the one that is late."""
    heard, listen_s = [], max(LISTEN_S, source.login.timeout_s)
    try:
        async with open_connection(source.address, source.login, resp3=False, endless=True) as connection:
            await servers.require(connection, "SUBSCRIBE", HELLO_CHANNEL)
            say(f"Listening for {listen_s:g} s, in case sentinels have replaced {source.address}")
            deadline = trio.current_time() + listen_s
            while trio.current_time() < deadline:
                await lock.ask("PING")  # the server may close idle connections
                with trio.move_on_after(POLL_S):
                    while True:
                        *_, payload = await connection.hear()
                        fields = str(payload).encode(errors="replace").split(b",")[:HELLO_FIELDS]
                        heard.append(readings.hello(b",".join(fields)))
    except servers.Refused:
        say(f"{source.address} denies SUBSCRIBE, so only its replicas can reveal a failover of the old deployment.")
    return [*{one.master: one for one in sorted(filter(None, heard), key=lambda one: one.config_epoch)}.values()]


async def _resolve(address: Address) -> set[Address]:
    """Any client can publish a hello, so the addresses in it are compared, and never sent the password."""
    with suppress(OSError, UnicodeError):
        found = await trio.socket.getaddrinfo(address.host, address.port)
        return {address, *(Address(str(one[4][0]), address.port) for one in found)}
    return {address}
