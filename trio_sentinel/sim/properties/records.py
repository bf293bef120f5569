"""What the checkers remember: about one process (`ReplayedSentinel`), about one identity with all its restarts
(`IdentityHistory`), and about the whole quorum (`History`): every vote, every leader, and the address of each epoch
(properties 3, 8 and 22)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeAlias

from attrs import Factory, define, frozen

from trio_sentinel.model.replay import NOT_YET
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.state import FailoverMode, Master, SentinelState
from trio_sentinel.model.values import Address, Epoch, Hello, RunId
from trio_sentinel.sim.properties.broken import SHARED_ID, abstain, require
from trio_sentinel.sim.properties.operator_requests import Key, OperatorRequests, line_of
from trio_sentinel.sim.properties.server_commands import Explained

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster
    from trio_sentinel.sim.fast.sentinel import SimSentinel

MasterEpoch: TypeAlias = tuple[str, Epoch]


@frozen
class Leader:
    """A sentinel that was elected, or made leader by an operator."""

    run_id: RunId
    mode: FailoverMode
    votes: int
    votes_are_real: bool = True
    """False for a stock leader that counted votes of another epoch (defect Q1)."""


@define(eq=False)
class ReplayedSentinel:
    """One process: the state that results from its events, and what it sent."""

    my_id: RunId
    state: SentinelState = Factory(lambda: SentinelState(my_id=NOT_YET))
    events: int = 0
    compared: int = 0
    hellos: dict[str, Hello] = Factory(dict)
    """The last one about each master."""
    explained: Explained = Factory(Explained)
    """Commands to servers that the events explain."""
    addresses: dict[str, set[Address]] = Factory(dict)
    """By master: the configured addresses since the start of the process."""
    voted_at_ms: dict[str, int | None] = Factory(dict)
    """By master: when the last vote was given, on the clock of the sentinel. None for a vote from a removed name."""
    requests: OperatorRequests = Factory(OperatorRequests)
    """Requests that are not answered yet."""

    def master(self, event: Any) -> Master:
        master: Master = self.state.masters[event.subject.master]
        return master


@define(eq=False)
class IdentityHistory:
    """What one identity has sent, with all its restarts."""

    current_epoch: Epoch = 0
    attempts: set[MasterEpoch] = Factory(set)
    promoted: dict[MasterEpoch, Address] = Factory(dict)
    sent_configurations: dict[str, tuple[Epoch, Address]] = Factory(dict)
    """By master: the configuration in the last hello."""
    told_raw: dict[str, tuple[Epoch, Epoch, str, int]] = Factory(dict)
    removed: set[str] = Factory(set)
    """Masters that were removed once. They start with epoch 0 when they are monitored again, and older messages may
    still arrive."""
    acknowledged: dict[Key, Any] = Factory(dict)
    """What operators were promised and have not changed since."""


class History:
    """What all sentinels did, ours and stock, with the properties that concern them together."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.identities: dict[RunId, IdentityHistory] = defaultdict(IdentityHistory)
        self.ballots: dict[MasterEpoch, dict[RunId, RunId]] = {}
        """Every vote that was sent: (master, epoch) -> voter -> candidate."""
        self.leaders: dict[MasterEpoch, list[Leader]] = {}
        self.configurations: dict[MasterEpoch, tuple[Address, str]] = {}
        self.cast_as: dict[tuple[RunId, Epoch, RunId], set[str]] = {}
        """The masters of the votes that a voter cast in an epoch for a candidate."""
        self.kept_as: dict[tuple[str, Epoch, RunId], list[str]] = {}
        """The names under which a voter keeps a vote that it sent."""
        self.contested: set[MasterEpoch] = set()
        """Epochs that may have more than one leader: a forced one, or leaders whose voters did not know each other."""
        self.contested_by_stock: set[str] = set()
        """Masters with an epoch that has two addresses because of a stock sentinel. Sentinels may never agree about
        them."""
        self.forgotten_by_stock: set[str] = set()
        """Masters whose handover a stock sentinel was told to forget. The servers may complete it, and no sentinel
        knows."""
        self.repeated: Counter[MasterEpoch] = Counter()
        """How many times a stock sentinel voted a second time."""
        self.duplicate_ids: set[RunId] = set()
        """Identities that two processes had concurrently, because an operator copied a file. Their votes are not
        checked."""
        self.duplicate_votes: dict[MasterEpoch, set[tuple[str, RunId]]] = {}
        """Their votes, by process. Each process may vote, and peers may know it by its former identity."""

    def shared_id(self, run_id: RunId) -> str | None:
        """The reason to abstain if two processes have had this id."""
        return SHARED_ID if run_id in self.duplicate_ids else None

    # ------------------------------------------------------------ votes

    def note_vote(self, sentinel: SimSentinel, name: str, epoch: Epoch, voter: RunId, candidate: RunId) -> None:
        """Property 3: each voter has one vote for each master and epoch, in all replies together."""
        if voter in self.duplicate_ids:
            self.note_duplicate_vote(sentinel, (name, epoch), candidate)
            return
        ballots = self.ballots.setdefault((name, epoch), {})
        given = ballots.setdefault(voter, candidate)
        require(given == candidate, 3, f"{sentinel.name} voted twice in epoch {epoch} of {name}")

    def note_duplicate_vote(self, sentinel: SimSentinel, key: MasterEpoch, candidate: RunId) -> None:
        """A vote of a process that shares its id with another one. It is stored for the process."""
        abstain(3, SHARED_ID)
        self.duplicate_votes.setdefault(key, set()).add((sentinel.name, candidate))

    def votes_for(self, candidate: RunId, key: MasterEpoch) -> int:
        """How many votes `candidate` got, with the second votes of stock sentinels."""
        votes = [chosen for chosen in self.ballots.get(key, {}).values() if chosen == candidate]
        duplicate_ids = [chosen for _, chosen in self.duplicate_votes.get(key, ()) if chosen == candidate]
        return len(votes) + len(duplicate_ids) + self.repeated[key]

    # ------------------------------------------------------------ leaders

    def note_leader(self, key: MasterEpoch, leader: Leader) -> None:
        """Property 8: remember a leader, and compare it with the others of its epoch."""
        for other in self.leaders.get(key, []):
            if other.run_id != leader.run_id:
                self._two_leaders(*key, leader, other)
        self.leaders.setdefault(key, []).append(leader)

    def _two_leaders(self, name: str, epoch: Epoch, one: Leader, other: Leader) -> None:
        """Two leaders are a violation when they have more votes together than there are voters."""
        self.contested.add((name, epoch))
        if FailoverMode.FORCED in (one.mode, other.mode):
            self.cluster.coverage["a forced leader and another leader in one epoch"] += 1
            abstain(8, "an operator forced one of two leaders")
            return
        if not (one.votes_are_real and other.votes_are_real):
            self.cluster.coverage["two leaders in one epoch, one of them stock (Q1)"] += 1
            abstain(8, "a stock leader counted votes of another epoch")
            return
        voters = len(self.cluster.identities) + self.repeated[name, epoch]
        voters += len(self.duplicate_votes.get((name, epoch), ()))
        allowed = one.votes + other.votes <= voters
        require(allowed, 8, f"two leaders of {name} in epoch {epoch}: {one.votes} and {other.votes} of {voters} votes")
        self.cluster.coverage["two leaders whose voters did not know each other"] += 1

    def note_contested_by_stock(self, name: str, epoch: Epoch, how: str) -> None:
        """Remember that a stock sentinel gave an epoch a second leader or address, and `how`."""
        self.contested.add((name, epoch))
        self.contested_by_stock.add(name)
        self.cluster.coverage[how] += 1

    # ------------------------------------------------------------ configurations

    def note_address(self, sentinel: SimSentinel, name: str, epoch: Epoch, address: Address) -> None:
        """Property 22: all hellos with one configuration epoch have the same address."""
        if epoch > 0 and (name, epoch) not in self.contested and not self._led_by_duplicate(name, epoch):
            first, who = self.configurations.setdefault((name, epoch), (address, sentinel.name))
            text = f"{who} reports {first} for {name}, {sentinel.name} reports {address}, both in epoch {epoch}"
            require(first == address, 22, text)
        elif epoch > 0:
            abstain(22, "the epoch may have more than one leader")

    def _led_by_duplicate(self, name: str, epoch: Epoch) -> bool:
        """Whether one of the leaders shared its identity with another process."""
        return any(one.run_id in self.duplicate_ids for one in self.leaders.get((name, epoch), ()))


Rules: TypeAlias = dict[type, Callable[[History, Any, ReplayedSentinel, Any], None]]
"""The check for each kind of event, with the replayed state before it, and of effect, before it is carried out."""


def kept_line(sentinel: SimSentinel, name: str) -> MasterSnapshot | None:
    """The master `name` in the sentinel's file, as it is after the worst power failure."""
    return line_of(sentinel.kept, name)


def past_world_ms(sentinel: SimSentinel, clock_ms: int) -> int:
    """When the clock of a sentinel showed `clock_ms`. Its own `world_ms` is for timers, and never in the past."""
    return sentinel.world.now_ms - (sentinel.clock_ms() - clock_ms) * 1_000_000 // (1_000_000 + sentinel.clock_ppm)
