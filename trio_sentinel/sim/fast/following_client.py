"""A client that follows a master by the rules of `follow_master`, under the faults of a run.

It has random numbers of its own, so that the runs of old seeds stay as they are: messages about a switch get lost,
connections to sentinels freeze, and it was given one sentinel and an address where there is none.
"""

from __future__ import annotations

import random
from typing import TYPE_CHECKING, Final

from attrs import Factory, define

from trio_sentinel.follow.rules import Answer, AskRole, AskSentinel, Disconnect, Follower
from trio_sentinel.model.events import Event, MasterSwitched
from trio_sentinel.model.values import Address
from trio_sentinel.sim.properties.broken import require

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster
    from trio_sentinel.sim.fast.sentinel import SimSentinel

TICK_MS: Final = 100
GONE: Final = Address("10.9.8.7", 26379)
ASK_EVERY_S: Final = 3.0
TIMEOUT_S: Final = 1.0
LOST_SHARE: Final = 0.3
"""Of the messages about a switch."""
FREEZE_SHARE: Final = 0.1
"""Of the questions on a connection that did not freeze lately."""
CALM_MS: Final = 20_000
BEHIND_MS: Final = 9000
"""A switch of which no message came is noticed at the next question. If that connection freezes, it takes one more."""


@define(eq=False)
class FollowingClient:
    """Writes to the master `name`. Property 34 is checked whenever it writes."""

    cluster: Cluster
    name: str
    host: str
    follower: Follower
    dice: random.Random
    server: Address | None = None
    """Where its open connection leads."""
    known: set[Address] = Factory(set)
    """The sentinels that it ever asked."""
    frozen: set[Address] = Factory(set)
    """Sentinels whose connection is frozen until it is ended."""
    calm_until_ms: int = 0
    misled_since_ms: dict[Address, int] = Factory(dict)
    """Since when each sentinel can be reached and names another server than `server`."""
    all_since_ms: int | None = None
    """Since when this is so for all sentinels that can be reached."""

    def tick(self) -> None:
        """Do what is due, write, and plan the next time."""
        self.cluster.world.after(TICK_MS, self.tick)
        self._obey()
        if self.server is None:
            self.server = self.follower.address
            self.misled_since_ms, self.all_since_ms = {}, None
        if self.server is not None:
            self._check(self.server)

    def _obey(self) -> None:
        now = self._now()
        for order in self.follower.orders(now):
            match order:
                case AskSentinel(address):
                    self._ask(address)
                case Disconnect(address):
                    self.frozen.discard(address)
                case AskRole(address):
                    self.cluster.world.after(2, self._role, address)
        if self.server != self.follower.named:
            self.server = None  # the connection is closed

    def _now(self) -> float:
        return self.cluster.world.now_ms / 1000

    # ---------------------------------------------------------------- sentinels

    def _ask(self, address: Address) -> None:
        now_ms = self.cluster.world.now_ms
        self.known.add(address)
        if now_ms >= self.calm_until_ms and self.dice.random() < FREEZE_SHARE:
            self.calm_until_ms = now_ms + CALM_MS
            self.frozen.add(address)
        self.cluster.world.after(1, self._answer, address)

    def _answer(self, address: Address) -> None:
        answer = self._said(address)
        if answer is not None and address not in self.frozen:
            self.cluster.world.after(1, self._heard, address, answer)

    def _heard(self, address: Address, answer: Answer) -> None:
        self.follower.heard(address, answer, self._now())
        self._obey()

    def _said(self, address: Address) -> Answer | None:
        """What a sentinel says now; None if it cannot be reached."""
        sentinel = self._sentinel(address)
        if sentinel is None:
            return None
        state = sentinel.engine.state
        master = state.masters.get(self.name)
        if master is None:
            return Answer(str(state.my_id), None)
        peers = {str(run_id): peer.address for run_id, peer in master.peers.items()}
        return Answer(str(state.my_id), master.current_address, master.config_epoch, peers, tuple(master.replicas))

    def _named(self, address: Address) -> Address | None:
        """Which master a sentinel names now; None if it cannot be reached."""
        sentinel = self._sentinel(address)
        master = None if sentinel is None else sentinel.master(self.name)
        return None if master is None else master.current_address

    def _sentinel(self, address: Address) -> SimSentinel | None:
        sentinel = self.cluster.sentinels.get(address.host)
        reached = sentinel is not None and sentinel.runs and self.cluster.network.connects(self.host, address.host)
        return sentinel if reached else None

    def hear_event(self, sentinel: SimSentinel, event: Event) -> None:
        """A sentinel publishes that the master moved, and the message may get lost."""
        if isinstance(event, MasterSwitched) and event.subject.master == self.name:
            heard = self._sentinel(sentinel.address) is not None and sentinel.address not in self.frozen
            if heard and self.dice.random() >= LOST_SHARE:
                self.cluster.world.after(1, self._told, sentinel.address, event.old)

    def _told(self, address: Address, old: Address) -> None:
        self.follower.switched(address, old)
        self._obey()

    # ---------------------------------------------------------------- servers

    def _role(self, address: Address) -> None:
        server, network = self.cluster.servers.get(address), self.cluster.network
        problem: str | None = "no answer"
        if server is not None and server.runs and network.reaches(self.host, address.host):
            problem = None if server.master is None else "it is a replica"
        self.follower.role_told(address, problem, self._now())

    def _check(self, server: Address) -> None:
        """Property 34."""
        now_ms = self.cluster.world.now_ms
        known = [one.address for one in self.cluster.sentinels.values() if one.address in self.known]
        said = {address: self._named(address) for address in known}
        reached = {address: named for address, named in said.items() if named is not None}
        misled = [address for address, named in reached.items() if named != server]
        self.misled_since_ms = {address: self.misled_since_ms.get(address, now_ms) for address in misled}
        if not misled or len(misled) < len(reached):
            self.all_since_ms = None
            return
        if self.all_since_ms is None:
            self.all_since_ms = now_ms
        behind_ms = now_ms - max(self.all_since_ms, min(self.misled_since_ms.values()))
        text = f"a client writes to {server} for {behind_ms} ms, although its reachable sentinels report another master"
        require(behind_ms <= BEHIND_MS, 34, text)


def add_following_client(cluster: Cluster, name: str, seed: int, host: str) -> FollowingClient:
    """A client that was given the first sentinel, and an address where there is none."""
    first = next(iter(cluster.sentinels.values())).address
    follower = Follower([GONE, first], ask_every=ASK_EVERY_S, timeout=TIMEOUT_S)
    client = FollowingClient(cluster, name, host, follower, random.Random(seed))
    cluster.subscribers.append(client.hear_event)
    client.tick()
    return client
