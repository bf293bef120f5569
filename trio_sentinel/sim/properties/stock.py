"""Which properties a stock sentinel must keep, and which properties of the whole quorum it can break.

**Our sentinels** must keep every property, whichever other sentinels there are. Two properties are about the whole
quorum: one leader (8) and one address (22) for each epoch. They are not checked for an epoch in which a stock sentinel
was *seen* to do one of these (numbers of protocol/stock-defects.md 1):

* Q1: it was elected with votes of another epoch;
* Q3, Q19, Q25: it voted a second time in an epoch, or restarted with an old address. That happens when a write of its
  file failed before a crash, after REMOVE, or when it knows a master by two names;
* Q5: it adopted an epoch from a hello without the address. Either the address was unusable, or it was that of the old
  master while the sentinel reconfigured replicas;
* it promoted a replica in an older epoch than it had received and sent since (no number);
* it got a RESET between its promotion and its switch, so it returned to the old address (no number).

The recovery and the final failover (29 to 31) are checked when at least one sentinel is ours, there was no such epoch,
no stock sentinel's wall clock was set back since its start (Q21), and the timeouts suit stock sentinels
(``Cluster.is_liveness_exempt``). The final failover waits while too many are in TILT (``Cluster.can_agree``).

**A stock sentinel** must keep these properties of protocol/safety-properties.md: 1 to 4 (until a write of its file
fails, Q3; for one master until it is removed, Q25; not for the epoch of a manual attempt, Q4), 9 (with its own count of
the votes), 11, 12, 13 (one promotion in each attempt), 17, 20 and 21 (except for Q5), and 25.

It need not keep 7 (Q1), 10 (Q4), 15 (Q3), 16 (Q8), 19 (Q13), 23, 24, 29 (Q2, Q14), 30 in an epoch with two addresses,
and 32 (Q9). It has no events to replay.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from attrs import Factory, define

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.state import FailoverMode
from trio_sentinel.model.values import Address, Epoch, LinkId, Millis, RunId
from trio_sentinel.sim.properties.broken import abstain, require, require_unless, required
from trio_sentinel.sim.properties.checker import Checker
from trio_sentinel.sim.properties.messages import newest_epoch
from trio_sentinel.sim.properties.operator_requests import line_of
from trio_sentinel.sim.properties.records import Leader

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.stock_sentinel import StockSentinel

FORGETFUL = "a stock sentinel may have forgotten what it sent"


@define(eq=False)
class Attempt:
    """The last attempt of a process for one master."""

    epoch: Epoch
    mode: FailoverMode
    promoted: Address | None = None


@define(eq=False)
class Record:
    """What one stock identity has sent, with all its restarts."""

    current_epoch: Epoch = 0
    may_forget: bool = False
    """A write of its file has failed, so it may forget what it sent (Q3)."""
    manual: set[Epoch] = Factory(set)
    """Epochs of attempts that an operator ordered. Stock sends them before it saves them (Q4)."""
    removed: set[str] = Factory(set)
    """Masters that were removed once (Q25), or for which it voted under a second name (Q19)."""
    voted: dict[str, Epoch] = Factory(dict)


@define(eq=False)
class ProcessRecord:
    """What one stock process did since its start."""

    sent: dict[tuple[str, LinkId], tuple[Epoch, Epoch, Address]] = Factory(dict)
    """By master and link: the last hello. Some links get it later, when their connection is open."""
    not_before_ms: dict[str, Millis] = Factory(dict)
    attempts: dict[str, Attempt] = Factory(dict)
    in_tilt: bool = False


class StockChecker:
    """The checks for stock sentinels. What concerns the whole quorum is stored in the history of all sentinels."""

    def __init__(self, whole: Checker) -> None:
        self.whole = whole
        self.history = whole.history
        self.records: dict[RunId, Record] = {}
        self.processes: dict[StockSentinel, ProcessRecord] = {}

    def _record(self, sentinel: StockSentinel) -> Record:
        record = self.records.setdefault(sentinel.engine.state.my_id, Record())
        record.may_forget = record.may_forget or sentinel.lost_writes > 0
        return record

    def _trusted(self, sentinel: StockSentinel, record: Record, name: str) -> bool:
        """Whether it still has to remember what it sent about a master."""
        duplicate = sentinel.engine.state.my_id in self.history.duplicate_ids
        return not (record.may_forget or duplicate or name in record.removed)

    # ------------------------------------------------------------ start and end of a process

    def started(self, sentinel: StockSentinel) -> None:
        """A process starts with its file: properties 1 and 4."""
        disk = sentinel.disk
        assert disk.my_id is not None
        record = self.records.setdefault(disk.my_id, Record())
        record.may_forget = record.may_forget or sentinel.lost_writes > 0
        self.processes[sentinel] = ProcessRecord()
        if record.may_forget or disk.my_id in self.history.duplicate_ids:
            for number in (1, 4):
                abstain(number, FORGETFUL)
            return
        kept = newest_epoch(disk) >= record.current_epoch or record.current_epoch in record.manual
        require(kept, 1, f"{sentinel.name} restarted with a lower epoch than {record.current_epoch}, which it had sent")
        record.current_epoch = newest_epoch(disk)
        # It may have crashed after the save of a REMOVE and before the event.
        record.removed |= record.voted.keys() - {line.name for line in disk.masters}
        for line in disk.masters:
            voted = line.leader_epoch >= record.voted.get(line.name, 0) or line.name in record.removed
            require(voted, 4, f"{sentinel.name} restarted without its vote for {line.name}")

    def ended(self, sentinel: StockSentinel) -> None:
        """A process ends, or the run is over. Its file may have an epoch of which it has not spoken yet."""
        self._note_wrong_epochs(sentinel)

    # ------------------------------------------------------------ events

    def events(self, sentinel: StockSentinel, events: tuple[e.Event, ...]) -> None:
        """The events of one turn, in order."""
        record = self._record(sentinel)
        for event in events:
            self.whole.add_to_hash(sentinel, event)
            rule = RULES.get(type(event))
            if rule is not None:
                rule(self, sentinel, record, event)

    def _tilt(self, sentinel: StockSentinel, record: Record, event: e.TiltEntered | e.TiltExited) -> None:
        self.processes[sentinel].in_tilt = isinstance(event, e.TiltEntered)

    def _decided(self, sentinel: StockSentinel, record: Record, event: Any) -> None:
        """Property 25."""
        require(not self.processes[sentinel].in_tilt, 25, f"{sentinel.name}: {type(event).__name__} in TILT")

    def _agreed(self, sentinel: StockSentinel, record: Record, event: e.AgreedDown) -> None:
        """Property 12."""
        self._decided(sentinel, record, event)
        require(event.agreed >= event.quorum, 12, f"{sentinel.name}: O_DOWN with {event.agreed} reports")

    def _voted(self, sentinel: StockSentinel, record: Record, event: e.VoteCast) -> None:
        """Property 2."""
        name = event.subject.master
        if self._trusted(sentinel, record, name):
            fresh = event.epoch > record.voted.get(name, 0)
            require(fresh, 2, f"{sentinel.name} votes again in epoch {event.epoch} of {name}")
        else:
            abstain(2, FORGETFUL)
        record.voted[name] = max(event.epoch, record.voted.get(name, 0))
        if event.attempt_at_ms is not None:
            self.processes[sentinel].not_before_ms[name] = event.attempt_at_ms
        if event.candidate == sentinel.engine.state.my_id:
            self._ballot(sentinel, record, name, event.epoch, event.candidate)

    def _ballot(self, sentinel: StockSentinel, record: Record, name: str, epoch: Epoch, candidate: RunId) -> None:
        """Property 3. When stock may have forgotten its first vote, the epoch is marked instead."""
        voter = sentinel.engine.state.my_id
        if voter in self.history.duplicate_ids:
            self.history.note_duplicate_vote(sentinel, (name, epoch), candidate)
            return
        ballots = self.history.ballots.setdefault((name, epoch), {})
        if ballots.setdefault(voter, candidate) == candidate:
            return
        trusted = self._trusted(sentinel, record, name)
        require_unless(
            None if trusted else FORGETFUL, False, 3, f"{sentinel.name} voted twice in epoch {epoch} of {name}"
        )
        self.history.note_contested_by_stock(name, epoch, "a stock sentinel votes twice in one epoch (Q3, Q25)")
        self.history.repeated[name, epoch] += 1

    def _started(self, sentinel: StockSentinel, record: Record, event: e.FailoverStarted) -> None:
        """Property 11."""
        name = event.subject.master
        if event.mode is FailoverMode.AUTOMATIC:
            self._decided(sentinel, record, event)
            before_ms = self.processes[sentinel].not_before_ms.get(name)
            wait_ms = 2 * sentinel.engine.state.masters[name].settings.failover_timeout_ms
            patient = before_ms is None or event.at_ms - before_ms >= wait_ms
            require(patient, 11, f"{sentinel.name} starts another attempt for {name} too soon")
        else:
            record.manual.add(event.epoch)
        self.processes[sentinel].not_before_ms[name] = event.attempt_at_ms
        self.processes[sentinel].attempts[name] = Attempt(event.epoch, event.mode)

    def _elected(self, sentinel: StockSentinel, record: Record, event: e.LeaderElected) -> None:
        """Properties 8 and 9. An election with votes of another epoch (Q1) marks the epoch instead."""
        name, attempt = event.subject.master, self.processes[sentinel].attempts[event.subject.master]
        master = sentinel.engine.state.masters[name]
        if attempt.mode is not FailoverMode.FORCED:
            needed = max(event.voters // 2 + 1, master.settings.quorum)
            require(event.votes >= needed, 9, f"{sentinel.name} leads with {event.votes} votes and needs {needed}")
        history, key = self.history, (name, attempt.epoch)
        my_id = sentinel.engine.state.my_id
        real = event.votes <= history.votes_for(my_id, key)
        if not real:
            history.note_contested_by_stock(*key, "a stock sentinel leads with votes of another epoch (Q1)")
        history.note_leader(key, Leader(my_id, attempt.mode, event.votes, real))
        history.cluster.leader_elected(sentinel, master, attempt.mode)

    def _promoted(self, sentinel: StockSentinel, record: Record, event: e.PromotionSent) -> None:
        """Property 13."""
        self._decided(sentinel, record, event)
        attempts = self.processes[sentinel].attempts
        attempt = required(attempts.get(event.subject.master), 13, f"{sentinel.name} promotes without an attempt")
        again = attempt.promoted not in (None, event.address)
        require(not again, 13, f"{sentinel.name} promotes a second replica in one attempt")
        attempt.promoted = event.address

    def _aborted(self, sentinel: StockSentinel, record: Record, event: e.FailoverAborted) -> None:
        self.whole.cluster.coverage[f"a stock sentinel aborts: {event.reason.value}"] += 1
        self.processes[sentinel].attempts.pop(event.subject.master, None)

    def _switched(self, sentinel: StockSentinel, record: Record, event: e.MasterSwitched) -> None:
        """Property 21."""
        name = event.subject.master
        if event.by is None:
            attempt = self.processes[sentinel].attempts.get(name)
            done = attempt is not None and attempt.promoted == event.new
            require(done, 21, f"{sentinel.name} switches {name} without a promotion of its own")
        self._forgotten(sentinel, record, event)

    def _forgotten(self, sentinel: StockSentinel, record: Record, event: Any) -> None:
        self.processes[sentinel].not_before_ms.pop(event.subject.master, None)
        self.processes[sentinel].attempts.pop(event.subject.master, None)

    def _promotion_seen(self, sentinel: StockSentinel, record: Record, event: e.PromotionSeen) -> None:
        """The configuration gets the epoch of the attempt, even if a higher one has arrived since
        (protocol/monitoring.md 5.3 B)."""
        name = event.subject.master
        sent = (epochs[1] for (about, _), epochs in self.processes[sentinel].sent.items() if about == name)
        if max(sent, default=0) > event.epoch:
            self.history.note_contested_by_stock(
                name, event.epoch, "a stock sentinel promotes under an older epoch than it has sent"
            )

    def _reset(self, sentinel: StockSentinel, record: Record, event: e.MasterReset) -> None:
        """A RESET between promotion and switch brings the old address back, and the new epoch stays."""
        name = event.subject.master
        attempt, master = self.processes[sentinel].attempts.get(name), sentinel.master(name)
        if attempt is not None and master is not None and master.config_epoch == attempt.epoch:
            if attempt.promoted not in (None, master.address):
                self.history.note_contested_by_stock(
                    name, attempt.epoch, "a stock sentinel is reset between its promotion and its switch"
                )
        self._forgotten(sentinel, record, event)

    def _removed(self, sentinel: StockSentinel, record: Record, event: e.MasterRemoved) -> None:
        record.removed.add(event.subject.master)
        self._forgotten(sentinel, record, event)

    # ------------------------------------------------------------ what it sends

    def effect(self, sentinel: StockSentinel, effect: fx.Effect) -> None:
        """Check one effect before it is carried out."""
        self._note_wrong_epochs(sentinel)
        if isinstance(effect, fx.SayHello):
            self._hello(sentinel, effect)
        elif isinstance(effect, fx.Repoint):
            there = Address(effect.host, effect.port)
            require(there != effect.link.address, 14, f"{sentinel.name} tells {there} to replicate from itself")

    def _note_wrong_epochs(self, sentinel: StockSentinel) -> None:
        for key in sentinel.stock_engine.wrong_epochs - self.history.contested:
            self.history.note_contested_by_stock(*key, "a stock sentinel adopts an epoch without its address (Q5)")

    def _hello(self, sentinel: StockSentinel, effect: fx.SayHello) -> None:
        """Properties 1, 20, 21 and 22."""
        hello, record = effect.hello, self._record(sentinel)
        name, address = hello.master, hello.named
        epochs = hello.current_epoch, hello.config_epoch
        before = self.processes[sentinel].sent.get((name, effect.link), (*epochs, address))
        if self._trusted(sentinel, record, name):
            require(epochs[0] >= before[0], 1, f"{sentinel.name}: its epoch decreases from {before[0]} to {epochs[0]}")
            # A promotion replaces an epoch that was adopted without its address (Q5).
            risen = epochs[1] >= before[1] or name in self.history.contested_by_stock
            require(risen, 20, f"{sentinel.name}: the configuration epoch of {name} decreases to {epochs[1]}")
            if name in self.history.contested_by_stock and epochs[1] <= before[1] and address != before[2]:
                self.history.note_contested_by_stock(
                    name, epochs[1], "a stock sentinel sends two addresses after an epoch without its address"
                )
            kept = epochs[1] != before[1] or address == before[2] or (name, epochs[1]) in self.history.contested
            require(kept, 21, f"{sentinel.name} sends two addresses of {name} in epoch {epochs[1]}")
        else:
            for number in (1, 20, 21):
                abstain(number, FORGETFUL)
        record.current_epoch = max(record.current_epoch, hello.current_epoch)
        self.processes[sentinel].sent[name, effect.link] = (*epochs, address)
        known, _ = self.history.configurations.get((name, epochs[1]), (address, ""))
        if known != address and not self._trusted(sentinel, record, name):
            self.history.note_contested_by_stock(
                name, epochs[1], "a stock sentinel restarted with an old configuration (Q3, Q25)"
            )
        self.history.note_address(sentinel, name, epochs[1], address)

    def opinion_sent(
        self, sentinel: StockSentinel, asked: fx.AskPeer, answer: fx.AnswerOpinion, *, in_tilt: bool
    ) -> None:
        """Properties 3, 4 and 25."""
        require(not (in_tilt and answer.down), 25, f"{sentinel.name} reports a master down in TILT")
        if answer.leader is None:
            return
        record = self._record(sentinel)
        masters = sentinel.engine.state.masters.values()
        if next((master.name for master in masters if master.address == asked.address), None) != asked.master:
            record.removed.add(asked.master)
        if self._trusted(sentinel, record, asked.master):
            line = line_of(sentinel.disk, asked.master)
            kept = line is None or line.leader_epoch >= answer.leader_epoch
            require(kept, 4, f"{sentinel.name} sends a vote in epoch {answer.leader_epoch} before saving it")
        else:
            abstain(4, FORGETFUL)
        self._ballot(sentinel, record, asked.master, answer.leader_epoch, answer.leader)


RULES: dict[type[e.Event], Callable[[StockChecker, Any, Record, Any], None]] = {
    e.TiltEntered: StockChecker._tilt,
    e.TiltExited: StockChecker._tilt,
    e.WentDown: StockChecker._decided,
    e.CameBack: StockChecker._decided,
    e.AgreedDown: StockChecker._agreed,
    e.VoteCast: StockChecker._voted,
    e.FailoverStarted: StockChecker._started,
    e.LeaderElected: StockChecker._elected,
    e.PromotionSent: StockChecker._promoted,
    e.PromotionSeen: StockChecker._promotion_seen,
    e.ReplicaConverted: StockChecker._decided,
    e.ReplicaRepointed: StockChecker._decided,
    e.FailoverAborted: StockChecker._aborted,
    e.MasterSwitched: StockChecker._switched,
    e.MasterReset: StockChecker._reset,
    e.MasterRemoved: StockChecker._removed,
}
