"""Queries and commands to the sentinels of one master, and to its servers."""

from __future__ import annotations

import math
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, closing
from functools import partial
from itertools import islice
from typing import Any, Final

import trio
from attrs import evolve
from msgspec import ValidationError
from msgspec.structs import replace

from trio_sentinel.client.access import PASSWORD_VARIABLES, Access
from trio_sentinel.client.connection import FOUND_SERVER, WRONG_LOGIN, NoAnswer, at_once, denial, open_connection
from trio_sentinel.errors import StartupError
from trio_sentinel.follow import hub
from trio_sentinel.follow.known import Known, Told
from trio_sentinel.follow.rules import MAX_SENTINELS
from trio_sentinel.follow.settings import Settings
from trio_sentinel.model.observations import is_login_error
from trio_sentinel.model.reasons.reason import Code, Reason
from trio_sentinel.model.values import Address
from trio_sentinel.reports.standing import OrderReport, OrdersReport
from trio_sentinel.reports.status import MasterReport, StatusReport
from trio_sentinel.serve.rules import (
    ALIVE_MS,
    Replica,
    Standing,
    Vote,
    lacks_witnesses,
    missing_majority,
    replica_of_info,
    replica_of_sentinel,
    standing_of,
)
from trio_sentinel.wire import documents
from trio_sentinel.wire.fields import (
    READ_REPLICAS,
    Fields,
    address_of,
    fields_of,
    flags_of,
    info_fields,
    instances_of,
    master_address,
    number,
)
from trio_sentinel.wire.replies import ErrorText

MAX_REPLICAS: Final = 16
"""At most this many are asked for INFO."""
DRAWS: Final = 3
"""A load balancer picks a sentinel at random, so it gets this many connections for each. Nearly always, all answer."""
STOPPING: Final = "serve is stopping this server"
"""The reason of the drains that `serve` sets, by which it recognises them."""
LATE: Final = "the reply is late"
"""In place of an error: the sentinel has the command, and may still be saving it."""
OWN_SERVER_S: Final = 30.0
"""How long the supervised server may take to answer. While an fsync blocks it, it would not handle a signal either."""


class Sentinels:
    """Made by `open_sentinels`."""

    def __init__(
        self, known: Known, sentinels: Access, servers: Access, here: Address | None = None, count: int = 0
    ) -> None:
        self.name = known.settings.name
        self._known = known
        self._sentinels = sentinels
        self._servers = servers
        self._here = here
        self._count = count
        self._waiting: set[trio.Event] = set()
        self._places = list(known.settings.sentinels)
        """Those that do not answer are at the end."""

    @property
    def told(self) -> Told:
        """Their combined view."""
        return self._known.told

    async def changed(self, told: Told) -> None:
        """Wait until that view differs from `told`."""
        news, token = trio.Event(), trio.lowlevel.current_trio_token()
        self._waiting.add(news)
        try:
            with self._known.ringing(lambda: token.run_sync_soon(news.set)):
                if self.told is told:
                    await news.wait()
        finally:
            self._waiting.remove(news)

    def close(self) -> None:
        """End the combined view."""
        hub.leave(self._known)

    def _note_answer(self, took_s: float) -> None:
        """A sentinel has answered over a new connection. The combined view has one time limit for connecting and
        asking, so on a slow network it would stay empty forever. Then it is built again with enough time."""
        settings = self._known.settings
        if self.told.named is None and 2 * took_s > settings.answer_timeout:
            self.close()
            self._known = Known(evolve(settings, answer_timeout=4 * took_s))
            hub.join(self._known)
            for news in self._waiting:
                news.set()

    async def standing(
        self, *, thorough: bool = False, ask_replicas: bool = True, connect_s: float = math.inf
    ) -> Standing | None:
        """What is known about the master and its replicas, from a sentinel that agrees with the majority; None if none
        answers. `thorough` adds the replicas that only other sentinels know: one may have lost its state. A replica
        has at most `connect_s` to accept a connection."""
        questions = (["MASTER", self.name], ["REPLICAS", self.name], ["ORDERS"], ["EXPLAIN", self.name])
        for sentinel in tuple(self._places):
            answers = await self._ask(sentinel, *(["SENTINEL", *words] for words in questions))
            if answers is None or any(isinstance(one, ErrorText) for one in answers[: 2 if thorough else 1]):
                continue
            master = fields_of(answers[0])
            if address_of(master) != self.told.named:
                continue
            listed: dict[Address, Fields] = {address_of(one): one for one in instances_of(answers[1])}
            if thorough:
                listed = await self._replicas_known_to_others(sentinel) | listed
                listed.pop(address_of(master), None)
            asked = list(listed.values())[: MAX_REPLICAS if ask_replicas else 0]
            found = await at_once(partial(self._look_at, connect_s=connect_s), asked)
            found += map(replica_of_sentinel, list(listed.values())[len(asked) :])
            overrides = _overrides(answers[2])
            drains = {one.order.removeprefix("drain ") for one in overrides if one.kind == "drain"}
            reports = [one for report in explained_masters(answers[3]) for one in report.replicas]
            wiped = {one.address for one in reports if one.wiped}
            lagging = {one.address for one in reports if one.lagging}
            found = [evolve(one, wiped=f"{one.address}" in wiped, lagging=f"{one.address}" in lagging) for one in found]
            return standing_of(
                master,
                (evolve(one, drained=not drains.isdisjoint((one.address.host, str(one.address)))) for one in found),
                paused=any(one.kind == "pause" and one.master in (None, self.name) for one in overrides),
                is_stock=isinstance(answers[2], ErrorText),
                durable=_confirmations(answers[3]),
            )
        return None

    async def votes(self, master: Address) -> list[Vote]:
        """Ask the given sentinels and their peers which master they advertise. One with two addresses counts once, and
        an address that leads to several is asked repeatedly. Stops as soon as the answers settle that `master` may
        be accepted. Raises StartupError."""
        # The epoch comes before the address, so that an old address never has a new epoch.
        subcommands = ("MASTER", "GET-MASTER-ADDR-BY-NAME", "SENTINELS", "EXPLAIN")
        questions = [["SENTINEL", "MYID"], *(["SENTINEL", word, self.name] for word in subcommands)]
        found: dict[str, Vote] = {}
        asked, discovery_ports = set(self._places), list[Address]()
        ids: dict[Address, str] = {}

        def counted() -> list[Vote]:
            configured = max(self._count, len({ids.get(place, place) for place in self._places}))
            return [evolve(vote, configured=configured) for vote in found.values()]

        async def poll(sentinel: Address) -> None:
            answers = await self._ask(sentinel, *questions)
            if answers is None or (advertised := master_address(answers[2], answers[1])) is None:
                return
            my_id, fields, peers = answers[0], fields_of(answers[1]), instances_of(answers[3])
            if READ_REPLICAS in fields:  # this server would replicate from a relay, even from its own
                discovery_ports.append(sentinel)
            ids[sentinel] = str(sentinel if isinstance(my_id, ErrorText) else my_id)
            reports = explained_masters(answers[4])
            listed = (Address.read(replica.address, 0) for report in reports for replica in report.replicas)
            vote = found[ids[sentinel]] = Vote(
                master=advertised,
                config_epoch=number(fields, "config-epoch"),
                sentinels=1 + number(fields, "num-other-sentinels"),
                replicas=number(fields, "num-slaves"),
                members=frozenset(filter(None, listed)),
                durable=_confirmations(answers[4]),
                leader_epoch=max((one.leader_epoch for one in reports), default=0),
            )
            # A sentinel that has lost its state must not cut the others short.
            if vote.knows_of_data and missing_majority(master, counted()) is None and not lacks_witnesses(counted()):
                nursery.cancel_scope.cancel()
                return
            for peer in map(address_of, peers):
                if peer not in asked and len(asked) < MAX_SENTINELS:
                    asked.add(peer)
                    nursery.start_soon(poll, peer)

        async with trio.open_nursery() as nursery:
            for sentinel in self._draws():
                nursery.start_soon(poll, sentinel)
        if discovery_ports:
            raise StartupError(f"{discovery_ports[0]} is a discovery port. Give serve the sentinels' usual port")
        return counted()

    async def rescued(self) -> set[Address]:
        """The servers that a rescue has made the master. Only its leader reports that, so all sentinels are asked."""
        answers = await at_once(lambda one: self._ask(one, ["SENTINEL", "EXPLAIN", self.name]), self._draws())
        reports = (report for answer in answers if answer is not None for report in explained_masters(answer[0]))
        return {*filter(None, (Address.read(one.rescued, 0) for one in reports if one.rescued))}

    def _draws(self) -> list[Address]:
        """The addresses to connect to, so that each sentinel is asked."""
        return self._places * (DRAWS * self._count if self._count > len(self._places) else 1)

    async def _replicas_known_to_others(self, sentinel: Address) -> dict[Address, Fields]:
        (peers,) = await self._ask(sentinel, ["SENTINEL", "SENTINELS", self.name]) or [None]
        reachable = (address_of(one) for one in instances_of(peers) if "s_down" not in flags_of(one))
        others = {*self._places, *islice(reachable, MAX_SENTINELS)} - {sentinel}
        answers = await at_once(lambda one: self._ask(one, ["SENTINEL", "REPLICAS", self.name]), others)
        return {address_of(one): one for answer in answers if answer is not None for one in instances_of(answer[0])}

    async def _look_at(self, fields: Fields, connect_s: float) -> Replica:
        """Ask the replica itself, because the sentinel's information is seconds old. One that the sentinel marks as
        down may be a foreign server, and is not asked."""
        known, reply, is_kept_out = replica_of_sentinel(fields), None, True
        if "s_down" in flags_of(fields):
            return known

        def note_accepted() -> None:
            nonlocal is_kept_out
            is_kept_out, connecting.deadline = False, math.inf

        with trio.move_on_at(trio.current_time() + connect_s) as connecting:
            try:
                reply = await self.tell(known.address, "INFO", on_accepted=note_accepted)
            except NoAnswer as error:
                is_kept_out = is_kept_out and error.reason.code != Code.NO_NAME.code
        is_reached = known.away_s is None
        if isinstance(reply, str):
            return evolve(replica_of_info(known.address, info_fields(reply), time.time()), is_reached=is_reached)
        is_running = is_reached and number(fields, "last-ok-ping-reply") <= ALIVE_MS
        return evolve(known, is_unconnectable=is_running and is_kept_out)

    async def problems(self) -> str:
        """Why the sentinels do not report on the master, and what to do about it."""
        places = list(self._known.settings.sentinels)
        alike: dict[Reason, list[str]] = {}
        for sentinel, reason in zip(places, await at_once(self._problem_of, places), strict=True):
            if reason is not None:
                alike.setdefault(reason, []).append(str(sentinel))
        found = (f"{', '.join(where)}: {_explained(reason)}" for reason, where in alike.items())
        return "; ".join(found) or self.told.problems

    async def _problem_of(self, sentinel: Address) -> Reason | None:
        try:
            replies = await self._query(sentinel, [["SENTINEL", word, self.name] for word in ("MASTER", "REPLICAS")])
        except NoAnswer as error:
            return error.reason
        return next(filter(None, (denial(one) for one in replies if isinstance(one, ErrorText))), None)

    async def rejects_login(self, server: Address) -> bool:
        """Whether a server rejects the credentials in this server's configuration."""
        try:
            reply = await self.tell(server, "PING")
        except NoAnswer as error:
            return error.reason.code in WRONG_LOGIN
        return isinstance(reply, ErrorText) and is_login_error(reply.text)

    async def info(self, server: Address) -> dict[str, str] | None:
        """INFO of a server; None if it does not answer."""
        try:
            reply = await self.tell(server, "INFO")
        except NoAnswer:
            return None
        return info_fields(reply) if isinstance(reply, str) else None

    async def tell(self, server: Address, *words: str, on_accepted: Callable[[], None] = lambda: None) -> Any:
        """Send a command to a server; its reply, which may be an ErrorText. Raises NoAnswer."""
        access = replace(self._servers, timeout_s=OWN_SERVER_S) if server == self._here else self._servers
        opening = open_connection(server, access, resp3=False, longest=FOUND_SERVER, on_accepted=on_accepted)
        async with opening as connection:
            return await connection.ask(*words)

    async def order(self, *words: str, within_s: float = 5.0) -> str:
        """Send ``SENTINEL words...`` to one sentinel after another, until one accepts it or is busy with a failover.
        Returns the last error, or an empty string on success. After `LATE` no other sentinel gets the command, because
        two failovers would compete."""
        problem = "no sentinel is responding"
        for sentinel in tuple(self._places):
            is_sent = False
            try:
                async with open_connection(sentinel, self._sentinels, endless=True) as connection:
                    is_sent = True
                    reply = await connection.ask_and_wait(["SENTINEL", *words], within_s)
            except NoAnswer as error:
                self._places.sort(key=sentinel.__eq__)
                if is_sent and error.is_timeout:
                    return LATE
                continue
            if not isinstance(reply, ErrorText):
                return ""
            problem = reply.text
            if problem.startswith("INPROG"):
                break
        return problem

    async def drain(self, server: Address, reason: str = STOPPING) -> bool:
        """Keep a server from being promoted. Returns whether that may be in effect."""
        problem = await self.order("DRAIN", str(server), "REASON", reason, within_s=self._sentinels.timeout_s)
        return problem in ("", LATE)

    async def drained_by_serve(self) -> list[Address]:
        """The servers that are drained because they are stopping."""
        return [address for address, reason in (await self.drains()).items() if reason == STOPPING]

    async def drains(self) -> dict[Address, str]:
        """The reason for each drain of a single server."""
        for sentinel in tuple(self._places):
            if (answers := await self._ask(sentinel, ["SENTINEL", "ORDERS"])) is not None:
                drains = (one for one in _overrides(answers[0]) if one.kind == "drain")
                found = ((Address.read(one.order.removeprefix("drain "), 0), one.origin.reason) for one in drains)
                return {address: reason for address, reason in found if address is not None and address.port}
        return {}

    async def named_by_all(self) -> set[Address]:
        """The master addresses that the reachable sentinels advertise."""
        questions = [["SENTINEL", word, self.name] for word in ("GET-MASTER-ADDR-BY-NAME", "MASTER")]
        answers = await at_once(lambda sentinel: self._ask(sentinel, *questions), self._places)
        named = [master_address(*answer) for answer in answers if answer is not None]
        return {address for address in named if address is not None}

    async def _ask(self, sentinel: Address, *questions: Sequence[str]) -> list[Any] | None:
        try:
            return await self._query(sentinel, questions)
        except NoAnswer:
            self._places.sort(key=sentinel.__eq__)
            return None

    async def _query(self, sentinel: Address, questions: Sequence[Sequence[str]]) -> list[Any]:
        """Raises NoAnswer."""
        began = trio.current_time()
        async with open_connection(sentinel, self._sentinels) as connection:
            answers = await connection.ask_all(questions)
        self._note_answer(trio.current_time() - began)
        return answers


async def wait_named(sentinels: Sentinels, *, other_than: Address | None = None) -> Address:
    """Wait until the sentinels advertise a master other than `other_than`."""
    while (told := sentinels.told).named is None or told.named == other_than:
        await sentinels.changed(told)
    return told.named


def _confirmations(reply: Any) -> int:
    """W by the reply to SENTINEL EXPLAIN; 0 without durable mode."""
    return max((one.durable for one in explained_masters(reply)), default=0)


def explained_masters(reply: Any) -> tuple[MasterReport, ...]:
    """The masters in a reply to SENTINEL EXPLAIN."""
    try:
        return () if isinstance(reply, ErrorText) else documents.read(StatusReport, reply).masters
    except ValidationError:
        return ()


def _overrides(reply: Any) -> tuple[OrderReport, ...]:
    """The overrides in a reply to SENTINEL ORDERS."""
    try:
        return () if isinstance(reply, ErrorText) else documents.read(OrdersReport, reply).orders
    except ValidationError:
        return ()


def _explained(reason: Reason) -> str:
    if reason.code == Code.WRONG_PASSWORD.value:
        return (
            "WRONGPASS: the sentinels reject the password that serve was given (--password-file or "
            f"{PASSWORD_VARIABLES[0]}). If it was changed, restore the old one, or give the sentinels the new one"
        )
    return f"{reason.text}. {reason.hint}" if reason.hint else reason.text


@asynccontextmanager
async def open_sentinels(
    settings: Settings, sentinels: Access, servers: Access, here: Address | None = None, count: int = 0
) -> AsyncIterator[Sentinels]:
    """Stay connected to the sentinels while the block runs. `here` is the supervised server. `count`: how many
    sentinels there are, if that is more than their addresses."""
    known = Known(settings)
    hub.join(known)
    with closing(Sentinels(known, sentinels, servers, here, count)) as opened:
        yield opened
