"""Finds out whether the sentinels could have replaced this master, while its barriers are late.

Busy servers and a partition look alike to a barrier. The sentinels tell them apart: a failover needs a majority of
them, so there is none while enough still answer and report this master. Only availability depends on this: no reply is
released without its barrier.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

import trio
from attrs import Factory, define

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SENTINEL, WRONG_LOGIN, Connection, NoAnswer, at_once, open_connection
from trio_sentinel.follow.rules import MAX_SENTINELS
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.values import Address
from trio_sentinel.serve.machine import is_here, is_taken
from trio_sentinel.serve.relay.barriers import LATE_S
from trio_sentinel.serve.sentinels import explained_masters
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import address_of, fields_of, instances_of, master_address, number

REPLACED: Final = "the sentinels report another master"
ISOLATED: Final = "a majority of the sentinels is unreachable, and may have replaced this master"
TICK_S: Final = 0.25
PING_S: Final = 1.0
"""A sentinel counts a master's silence from its next PING, which it sends at most this much later."""
LEAST_S: Final = 2.0
"""The sentinels have this long to answer whatever their settings are, and while those are unknown."""
REFRESH_S: Final = 30.0


@define
class Contact:
    """What one address of a sentinel has said since the barriers became late."""

    id: str | None = None
    names_another: bool = False
    silent_s: float = LATE_S
    host_silent_s: float = LATE_S
    """Both are counted in ticks, so time in which this process does not run is no silence of others."""


@define
class Quorum:
    """The sentinels' settings, as one of them last reported them."""

    voters: int
    down_after_s: float = 0
    host_after_s: float | None = None

    def verdict(self, contacts: Sequence[Contact]) -> str:
        """Why the term must end; empty if it need not."""
        if is_majority(len({one.id for one in contacts if one.names_another}), self.voters):
            return REPLACED
        supporters = {one.id or index for index, one in enumerate(contacts) if self._supports(one)}
        return ISOLATED if is_majority(self.voters - len(supporters), self.voters) else ""

    def _supports(self, one: Contact) -> bool:
        is_host_silent = self.host_after_s is not None and _has_expired(one.host_silent_s, self.host_after_s)
        return not (one.names_another or is_host_silent or _has_expired(one.silent_s, self.down_after_s))


def _has_expired(silent_s: float, limit_s: float) -> bool:
    return silent_s >= max(LEAST_S, limit_s + PING_S)


@define(eq=False)
class Replacement:
    """For the master `name`, whose server has `conf`."""

    _name: str
    _conf: ServerConf
    _given: Sequence[Address]
    _access: Access
    _quorum: Quorum = Factory(lambda self: Quorum(len(self._given)), takes_self=True)
    _peers: dict[Address, list[Address]] = Factory(dict)
    """Those that each given sentinel last reported."""
    _own: set[Address] = Factory(set)
    """Addresses of this server. They are kept, because DNS may fail together with the network."""

    async def read_settings(self) -> None:
        """Keep them current until cancelled: in a partition it is too late to ask."""
        while True:
            is_known = any(await at_once(self._read_settings, self._given))
            await trio.sleep(REFRESH_S if is_known else LEAST_S)

    async def _read_settings(self, sentinel: Address) -> bool:
        with suppress(NoAnswer):
            async with open_connection(sentinel, self._access, longest=FOUND_SENTINEL) as connection:
                await self._ask(connection, Contact())
                peers, status = await self._query(connection, "SENTINELS", "EXPLAIN")
                self._peers[sentinel] = [*map(address_of, instances_of(peers))]
                for report in explained_masters(status):
                    self._quorum.host_after_s = report.host_after_ms and report.host_after_ms / 1000
                return True
        return False

    async def wait(self) -> str:
        """Return, with the reason, once this master may have been replaced."""
        contacts, why, waited_s = dict[Address, Contact](), "", 0.0
        async with trio.open_nursery() as nursery:
            while not why:
                for sentinel in (*self._given, *(one for peers in self._peers.values() for one in peers)):
                    if sentinel not in contacts and len(contacts) < MAX_SENTINELS:
                        contacts[sentinel] = Contact()
                        nursery.start_soon(self._poll, sentinel, contacts[sentinel])
                        nursery.start_soon(self._poll_host, sentinel, contacts[sentinel])
                # In the first term, a sentinel may have counted its peers, but not named them yet.
                if len(contacts) >= self._quorum.voters or waited_s >= LEAST_S:
                    why = self._quorum.verdict([*contacts.values()])
                await trio.sleep(0 if why else TICK_S)
                waited_s += TICK_S
                for contact in contacts.values():
                    contact.silent_s += TICK_S
                    contact.host_silent_s += TICK_S
            nursery.cancel_scope.cancel()
        return why

    async def _poll(self, sentinel: Address, contact: Contact) -> None:
        while True:
            try:
                async with open_connection(sentinel, self._access, endless=True, longest=FOUND_SENTINEL) as connection:
                    my_id = await connection.ask("SENTINEL", "MYID")
                    contact.id = my_id if isinstance(my_id, str) else str(sentinel)
                    while True:
                        await self._ask(connection, contact)
                        await trio.sleep(TICK_S)
            except NoAnswer as error:
                if error.reason.code in WRONG_LOGIN:  # its password was rotated, but there is no partition
                    contact.silent_s = contact.host_silent_s = 0
            await trio.sleep(TICK_S)

    async def _poll_host(self, sentinel: Address, contact: Contact) -> None:
        """The kernel of a busy sentinel still accepts connections, and ``host_after`` does not apply to it."""
        while self._quorum.host_after_s is not None:
            if contact.host_silent_s > LATE_S and await is_taken(sentinel):
                contact.host_silent_s = 0
            await trio.sleep(TICK_S)

    async def _ask(self, connection: Connection, contact: Contact) -> None:
        address, described = await self._query(connection, "GET-MASTER-ADDR-BY-NAME", "MASTER")
        if (named := master_address(address, described)) is None:
            return
        if named in self._own or await is_here(named, self._conf):
            self._own.add(named)
            self._quorum.voters = 1 + number(fields_of(described), "num-other-sentinels")
            self._quorum.down_after_s = number(fields_of(described), "down-after-milliseconds") / 1000
        contact.names_another, contact.silent_s, contact.host_silent_s = named not in self._own, 0, 0

    async def _query(self, connection: Connection, *subcommands: str) -> list[Any]:
        return await connection.ask_all([("SENTINEL", word, self._name) for word in subcommands])
