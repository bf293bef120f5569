"""Clients that misbehave: half requests, random bytes, floods, subscribers that never read, CLIENT KILL and PAUSE.

They connect while faults happen, one after the other. The daemon must go on serving the others.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from trio_sentinel.model.values import Address
from trio_sentinel.sim.full.clients import ClientProcess
from trio_sentinel.sim.full.network import Endpoint
from trio_sentinel.wire.server_commands import command

if TYPE_CHECKING:
    from trio_sentinel.sim.full.cluster import DaemonCluster

BETWEEN_MS: Final = (50, 2500)
STAYS_MS: Final = (1, 8000)
FLOOD: Final = 300
JUNK_BYTES: Final = 400
HOST: Final = "10.66.6.6"


class AttackConnection:
    """One connection. It sends its bytes when there is room for them, and closes after a while."""

    def __init__(
        self, cluster: DaemonCluster, client_process: ClientProcess, target: Address, words: bytes, *, reads: bool
    ) -> None:
        self._words = bytearray(words)
        self._reads = reads
        self._end: Endpoint = cluster.streams.connect(client_process, HOST, target, self)

    def changed(self) -> None:
        """See `full/network.py`."""
        end = self._end
        end.flush(self._words)
        if self._reads:
            end.read(len(end.inbox))
        if end.broken or end.ended:
            end.close()

    def go(self) -> None:
        """Close the connection, also with unread data."""
        self._end.close()


class Attacker:
    """Connects to one sentinel after the other until ``until_ms``."""

    def __init__(self, cluster: DaemonCluster, until_ms: int) -> None:
        self._cluster = cluster
        self._until_ms = until_ms
        self._client_process = ClientProcess(Address(HOST, 1))

    def begin(self) -> None:
        """Plan the next connection."""
        self._cluster.world.after(self._cluster.world.random.randint(*BETWEEN_MS), self._attack)

    def _attack(self) -> None:
        cluster = self._cluster
        world = cluster.world
        if world.now_ms >= self._until_ms:
            return
        sentinel = world.random.choice(cluster.daemons())
        name = world.random.choice(list(ATTACKS))
        words = ATTACKS[name](self)
        if sentinel.password is not None and world.random.random() < 0.7:
            words = command("AUTH", sentinel.password) + words
        attack = AttackConnection(cluster, self._client_process, sentinel.address, words, reads=name not in NEVER_READ)
        world.after(world.random.randint(*STAYS_MS), attack.go)
        cluster.coverage[f"attacker {name}"] += 1
        self.begin()

    # ------------------------------------------------------------ what they say

    def junk(self) -> bytes:
        return self._cluster.world.random.randbytes(JUNK_BYTES)

    def half(self) -> bytes:
        """A request that never ends."""
        whole = command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        return whole[: 1 + self._cluster.world.random.randrange(len(whole) - 1)]

    def flood(self) -> bytes:
        """Many queries in one burst."""
        return command("SENTINEL", "MASTERS") * FLOOD

    def never_reads(self) -> bytes:
        """Subscribes to all channels, and sends more commands than it reads replies."""
        return command("SUBSCRIBE", "+switch-master") + command("PSUBSCRIBE", "*")

    def kills_clients(self) -> bytes:
        """CLIENT KILL: closes all connections, also those of peers and subscribers."""
        return command("CLIENT", "KILL", "TYPE", "normal") + command("CLIENT", "KILL", "TYPE", "pubsub")

    def pauses_clients(self) -> bytes:
        """CLIENT PAUSE: all clients wait."""
        return command("CLIENT", "PAUSE", str(self._cluster.world.random.randrange(1, 1500)))

    def reads_everything(self) -> bytes:
        """Sends all commands that only read, in both protocols."""
        asked = ("INFO",), ("CLIENT", "LIST"), ("SENTINEL", "INFO-CACHE", "mymaster"), ("COMMAND",), ("ROLE",)
        return b"".join(command(*words) for words in (*asked, ("HELLO", "3"), *asked, ("RESET",), *asked))

    def false_peer(self) -> bytes:
        """Sends hellos as if it was a peer, about an unknown master and about a known one."""
        unknown_id = "f" * 40
        return (
            command("SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "10.0.0.1", "6379", "0", "*")
            + command("PUBLISH", "__sentinel__:hello", f"10.66.6.6,26379,{unknown_id},0,nothing,10.0.0.1,6379,0")
            + command("PUBLISH", "__sentinel__:hello", "nonsense")
        )

    def shutdown(self) -> bytes:
        """Stops the daemon in good order."""
        return command("SHUTDOWN") if self._cluster.world.random.random() < 0.3 else command("PING")


ATTACKS: Final[dict[str, Callable[[Attacker], bytes]]] = {
    "junk": Attacker.junk,
    "half": Attacker.half,
    "flood": Attacker.flood,
    "never_reads": Attacker.never_reads,
    "kills_clients": Attacker.kills_clients,
    "pauses_clients": Attacker.pauses_clients,
    "reads_everything": Attacker.reads_everything,
    "false_peer": Attacker.false_peer,
    "shutdown": Attacker.shutdown,
}
NEVER_READ: Final = frozenset({"flood", "never_reads", "half"})
