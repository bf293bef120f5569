"""The steps of a failover in the fast simulation, and what may happen to each of them.

The steps are the messages that decide something, and the saves. Each has a number. A trial takes a copy of the same
deployment, and does something to one step or to some of them. All else stays as it was, so nothing is random.
"""

from __future__ import annotations

import enum
import pickle
from typing import Any, Final

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address, Role
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.fast.crash_points import SAVE_BEGINS
from trio_sentinel.sim.fast.network import Connection, Delivery, Direction, Network
from trio_sentinel.sim.properties.broken import require

MESSAGE_MS: Final = (1, 1)
SAVE_MS: Final = 5


class Fate(enum.Enum):
    """What happens to a step."""

    LATE = "40 ms late"
    VERY_LATE = "400 ms late"
    LOST = "lost"
    """With its connection. A save cannot be lost; it fails."""
    OVERTAKEN = "7 s late"
    """Longer than voters wait for a leader in durable mode. Only there is it tried."""
    LAST = "the last one of its sender"


DELAYS_MS: Final = {Fate.LATE: 40, Fate.VERY_LATE: 400, Fate.OVERTAKEN: 7000}
Fates = dict[int, Fate]


class Steps:
    """Counts the steps of one trial."""

    def __init__(self) -> None:
        self.names: list[str] = []
        self.fates: Fates | None = None
        """By the number of the step. None: nothing is counted yet."""

    def take(self, name: str, sender: Any) -> Fate | None:
        """The next step. Its sender ends behind it if that is its fate."""
        if self.fates is None:
            return None
        fate = self.fates.get(len(self.names))
        self.names.append(name)
        if fate is Fate.LAST:
            sender.world.after(0, sender.crash if isinstance(sender, SimSentinel) else sender.kill)
        return fate


class SteppedNetwork(Network):
    """A network whose important messages are steps. Order within a connection is kept, as TCP does."""

    steps: Steps
    durable: bool = False
    """Then the commands that detach and attach are steps. The INFO of the master is not: it comes too often."""

    def send(self, connection: Connection, item: Any, *, back: bool = False) -> None:
        """See `Network`."""
        word = _word(item, durable=self.durable)
        if word is not None:
            sender, receiver = (connection.far, connection.owner) if back else (connection.owner, connection.far)
            fate = self.steps.take(f"{word} {_name(sender)}>{_name(receiver)}", sender)
            if fate is Fate.LOST:
                self.hang_up(connection)
                return
            if fate in DELAYS_MS:
                line = connection.back if back else connection.out
                line.packet = None
                line.free_at_ms = max(line.free_at_ms, self.world.now_ms + DELAYS_MS[fate])
        super().send(connection, item, back=back)

    def _hand_over(self, connection: Connection, line: Direction, item: Any) -> Delivery:
        held = connection.far.master if isinstance(item, fx.Promote | fx.Repoint) else None
        delivery = super()._hand_over(connection, line, item)
        if held is not None and detach_address.is_mark(held) and connection.far.master != held and connection.owner.up:
            late = f"{_name(connection.owner)} moved {_name(connection.far)}, which a newer leader had detached"
            require(_may_move(connection.owner, item.link.master, held), 46, late)
        return delivery


def _may_move(sentinel: SimSentinel, name: str, held: Address) -> bool:
    """Whether a sentinel has stood in the epoch in which a server was detached, or knows its result or a later one."""
    state, epoch = sentinel.engine.state, int(held.host.rpartition(".")[2])
    master = state.masters[name]
    stood = master.leader_epoch == epoch and master.voted_for == state.my_id
    return stood or master.config_epoch >= epoch or master.leader_epoch > epoch


def _word(item: Any, *, durable: bool) -> str | None:
    match item:
        case fx.AskPeer():
            return "question"
        case i.OpinionHeard():
            return "answer"
        case fx.Promote():
            return "promotion"
        case fx.Repoint() if durable:
            return "attach" if item.port else "detach"
        case i.InfoHeard() if item.reading is not None and item.reading.role is Role.MASTER and not durable:
            return "role"
        case fx.SayHello() if item.hello.config_epoch > 0:
            return "hello"
        case _:
            return None


def _name(process: Any) -> str:
    """`s1`, `s2` ... are the sentinels, and `a1` is the first master."""
    number = process.address.host.rpartition(".")[2]
    return f"{'s' if isinstance(process, SimSentinel) else 'a'}{number}"


class SteppedSentinel(SimSentinel):
    """A sentinel whose saves are steps."""

    def dies_at(self, point: str) -> bool:
        """Called when a save begins, among others."""
        if point == SAVE_BEGINS:
            assert isinstance(self.network, SteppedNetwork)
            fate = self.network.steps.take(f"save {_name(self)}", self)
            self.disk_fails = fate is Fate.LOST
            length_ms = SAVE_MS + (DELAYS_MS.get(fate, 0) if fate is not None else 0)
            self.save_ms = length_ms, length_ms
        return super().dies_at(point)


class SteppedCluster(Cluster):
    """A deployment that can be copied, with steps."""

    network_class = SteppedNetwork
    sentinel_class = SteppedSentinel
    network: SteppedNetwork


class NoHash:
    """Replaces the hash of events and effects, which cannot be pickled."""

    def update(self, data: bytes) -> None:
        """Forget it."""


def frozen(cluster: Cluster) -> bytes:
    """A copy of a deployment, from which each trial begins."""
    cluster.event_log.clear()
    return pickle.dumps(cluster, pickle.HIGHEST_PROTOCOL)


def servers(cluster: Cluster) -> list[FakeServer]:
    """Its servers; the first one was the master at the beginning."""
    return list(cluster.servers.values())
