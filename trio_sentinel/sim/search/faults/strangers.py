"""Unauthenticated peers: processes that can write to a server or reach a sentinel's port, and do not know the secret.

Once there is one, it speaks until the end of the run. So the bounds for the recovery and for the last failover hold
with it, too. Everything that it makes up can be recognised (`properties/strangers.py`).
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from trio_sentinel.model.values import Address, Hello, RunId
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.properties.strangers import HOST, MADE_UP_EPOCH
from trio_sentinel.sim.search.faults.context import Faults, hello_from

GAPS_MS: Final = (100, 3000)
MANY: Final = 40
ANNOUNCED: Final = 5
EPOCHS: Final = (MADE_UP_EPOCH, 2**62, 2**63 - 1)


class Stranger:
    """One of them."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng

    def speak(self) -> None:
        """Do one thing now, and the next one later."""
        self._cluster.world.after(self._rng.randint(*GAPS_MS), self.speak)
        name = self._rng.choice(sorted(self._cluster.settings))
        self._rng.choice(DEEDS)(self, name)

    def _known_id(self) -> RunId:
        """The id of a real sentinel: everybody can read it in its hellos."""
        return self._rng.choice([one.engine.state.my_id for one in self._cluster.sentinels.values()])

    def _publish(self, hello: Hello) -> None:
        servers = [server for server in self._cluster.servers.values() if server.runs]
        if servers:
            self._rng.choice(servers).publish_for_client(hello)

    def announce_master(self, name: str) -> None:
        """A hello in the name of a real sentinel: it has moved, and there is another master."""
        epoch = self._rng.choice(EPOCHS)
        self._publish(hello_from(Address(HOST, 26379), self._known_id(), epoch, name, Address(HOST, 6379), epoch))

    def announce_sentinels(self, name: str) -> None:
        """Many sentinels that never vote."""
        master = self._cluster.sentinels[min(self._cluster.sentinels)].master(name)
        if master is None:
            return
        for number in range(MANY):
            self._publish(hello_from(Address(HOST, number + 1), RunId(f"{number:040x}"), 0, name, master.address, 0))

    def ask_for_vote(self, name: str) -> None:
        """A question to one sentinel, under the next epoch or one of the highest. The candidate may be a real one."""
        sentinel = self._rng.choice(list(self._cluster.sentinels.values()))
        master = sentinel.master(name)
        epoch = self._rng.choice((sentinel.engine.state.current_epoch + 1, *EPOCHS))
        candidate = self._rng.choice((RunId("e" * 40), self._known_id()))
        if master is not None and sentinel.up:
            sentinel.hear_stranger(master.address, epoch, candidate)

    def repeat(self, name: str) -> None:
        """A hello that was signed once, long ago."""
        recorded = self._cluster.network.recorded
        servers = [server for server in self._cluster.servers.values() if server.runs]
        if recorded and servers:
            self._rng.choice(servers).repeat_for_client(self._rng.choice(recorded))

    def announce_replicas(self, name: str) -> None:
        """REPLCONF and PSYNC: a master lists replicas at addresses where nothing answers."""
        masters = [server for server in self._cluster.servers.values() if server.master is None]
        if masters:
            guests = [Address(HOST, 7000 + self._rng.randrange(ANNOUNCED)) for _ in range(2)]
            self._rng.choice(masters).guests = tuple(dict.fromkeys(guests))


DEEDS: Final[tuple[Callable[[Stranger, str], None], ...]] = (
    Stranger.announce_master,
    Stranger.announce_sentinels,
    Stranger.ask_for_vote,
    Stranger.ask_for_vote,
    Stranger.repeat,
    Stranger.announce_replicas,
)


def arrive(faults: Faults) -> str:
    """One more unauthenticated peer. Only where all sentinels authenticate: others would believe it."""
    if not faults.cluster.network.proven:
        return ""
    Stranger(faults.cluster, random.Random(faults.rng.random())).speak()
    return "an unauthenticated peer sends forged messages until the end"
