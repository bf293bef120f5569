"""Opinions, epochs and votes: objectively down, and who leads (protocol/monitoring.md 7.2, protocol/failover.md 1, 2).

The property that matters most: one vote for each master and epoch, and a vote counts only in the epoch it was given
for. Stock compares a peer's vote with the *current* epoch, so that votes of a newer epoch are added to an older
self vote and two sentinels lead under one epoch (defect Q1). ``votes_for_me`` compares with the attempt's own epoch.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator

from trio_sentinel.model.events import (
    Abort,
    AgreedDown,
    EpochRaised,
    Event,
    FailoverAborted,
    FailoverHeld,
    FailoverReleased,
    FailoverStarted,
    LeaderElected,
    NoLongerAgreed,
    SelectionBegun,
    VoteCast,
)
from trio_sentinel.model.observations import NEVER_MS, Opinion
from trio_sentinel.model.peers import candidacy, silence, trust
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.servers import role_changes, selection
from trio_sentinel.model.servers.data.ranking import WAIT_MS
from trio_sentinel.model.servers.data.waits import longest_wait
from trio_sentinel.model.servers.durable import choice, membership
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Failover, FailoverMode, Master, Switchover, WaitingForVotes
from trio_sentinel.model.values import MAX_EPOCH, Address, Epoch, Millis, RunId

CANDIDATE_PAUSE_MS = 1500
"""After this time without a vote for another candidate this sentinel considers it gone, and starts elections for the
masters it left. That candidate asks for votes again when those that it asked for are decided, or after BATCH_MS."""
MOST_PATIENCE_MS = 5000
"""The longest wait for that candidate, for each master: it may not see that this master is down."""
BATCH_MS = 1000
"""How long this sentinel's undecided elections keep further ones from starting, at most."""
RIVALS_MS = 300
"""How long a forced failover waits at most to hear of another one that was ordered at the same moment."""
FOUND_MS = 500
"""A dead master that a replica has found again is given this long to answer this sentinel, too."""
REFUSAL_MS = 3000
"""A peer that withholds its vote for this long will not grant it. If another candidate had won, this sentinel would
know its new master."""


def agreed(s: Situation, master: Master) -> int:
    """How many sentinels report that the master is down, including this one (protocol/monitoring.md 7.2)."""
    return 1 + _count_peers(s, master, lambda opinion: opinion.master_down)


def _count_peers(s: Situation, master: Master, says: Callable[[Opinion], bool]) -> int:
    """How many peers say so, and said it lately. A process that is known under two ids counts once: when sentinels
    exchange their addresses, the id of a dead one may remain at the address of a living one."""
    places = set()
    for run_id, peer in master.peers.items():
        opinion = s.opinion(master, run_id)
        if says(opinion) and s.fresh(opinion):
            places.add(s.state.address_key(peer.address))
    return len(places)


def finds_down(s: Situation, master: Master, run_id: RunId) -> bool | None:
    """What a peer says of the master; None if it has not said anything lately, which counts as no."""
    opinion = s.opinion(master, run_id)
    return opinion.master_down if s.fresh(opinion) else None


def check_objectively_down(s: Situation, master: Master) -> Iterator[Event]:
    """AgreedDown and NoLongerAgreed."""
    count = agreed(s, master) if master.s_down else 0
    down = master.s_down and count >= master.settings.quorum
    if down == master.o_down:
        return
    subject = s.state.subject_of_master(master)
    if not down:
        yield NoLongerAgreed(subject=subject)
        return
    yield AgreedDown(
        subject=subject,
        agreed=count,
        quorum=master.settings.quorum,
        stand_at_ms=s.now_ms + candidacy.stand_delay_ms(s, master),
        at_ms=s.now_ms,
    )


def check_held(s: Situation, master: Master) -> Iterator[Event]:
    """Tell that a master is down, and is not replaced because an operator wants it so; and the end of that. Then those
    who waited must not all stand at the same moment."""
    if not master.o_down:
        return
    paused = pause_of(s, master)
    if (paused is not None) == master.held:
        return
    subject = s.state.subject_of_master(master)
    if paused is not None:
        yield FailoverHeld(subject=subject, order=paused.order, left_ms=paused.ends_at_ms - s.now_ms)
    else:
        yield FailoverReleased(subject=subject, stand_at_ms=s.now_ms + candidacy.stand_delay_ms(s, master))


def election_due_ms(s: Situation, master: Master) -> Millis | None:
    """When an automatic attempt may start, if at all (protocol/failover.md 3.1, property 11). Sooner after a vote for
    another sentinel: then it is time to look again."""
    if not master.o_down or master.failover is not None or master.stand_at_ms is None:
        return None
    if (at_work_until_ms := candidacy.least_patience_ms(s, master)) > s.now_ms:
        return at_work_until_ms  # where many masters die together, the rest would take most of the time
    at_ms = max(until_ms for _, until_ms in blockers(s, master))
    return at_ms if at_ms < NEVER_MS else None


def _turn_at_ms(s: Situation, master: Master) -> Millis:
    """When this sentinel's turn comes. Those ahead of it may be arbitrarily busy: their requests for votes must be read
    first, and while one of them keeps asking for votes for other masters, it will come to this one."""
    stand_at_ms, voted_at_ms = master.stand_at_ms or 0, s.observations.voted_at_ms
    if master.peers and candidacy.has_only_heard_of(s, master):
        return stand_at_ms + WAIT_MS + s.election_ms(master)  # a peer that knows more may first wait for a server
    if role_changes.late_promotion_ms(s, master) > (master.attempt_at_ms or 0):
        return s.now_ms  # the pause after failed promotions has lost its reason
    sees_a_successor, place = selection.sees_a_successor(s, master), candidacy.place(s, master)
    if sees_a_successor and place > 0:
        stand_at_ms = min(stand_at_ms, candidacy.passes_over_at_ms(s, master))
    if (found_at_ms := s.server(master).found_at_ms) is not None:
        stand_at_ms = max(stand_at_ms, found_at_ms + FOUND_MS)
    if master.peers and not sees_a_successor:
        return stand_at_ms + s.election_ms(master)  # it would win for nothing, and keep the others waiting
    if sees_a_successor and place == 0:
        may_be_sooner = stand_at_ms > s.now_ms and not master.failed_attempts
        return s.now_ms if may_be_sooner and _is_batch_complete(s) else stand_at_ms
    patient_until_ms = s.observations.held_up_until_ms
    if voted_at_ms is not None:
        patient_until_ms = max(patient_until_ms, voted_at_ms + CANDIDATE_PAUSE_MS)
    return max(stand_at_ms, min(patient_until_ms, stand_at_ms + MOST_PATIENCE_MS))


def _is_batch_complete(s: Situation) -> bool:
    """Whether there is no need to wait for masters that failed at the same moment: all of them are down for all, or
    elections of this sentinel begin right now and others may still join them."""
    if s.candidacies and s.observations.unsaved_epoch == s.state.current_epoch:
        return True
    fallen, masters = s.fallen(), s.state.masters
    return len(fallen) > 1 and all((other := masters.get(name)) is None or other.o_down for name in fallen)


def blockers(s: Situation, master: Master) -> Iterator[tuple[Code, Millis]]:
    """What keeps this sentinel from an automatic attempt, though the master may be down for all, and until when.
    NEVER_MS: until something else has changed."""
    if s.state.disk_failing:
        yield Code.DISK, NEVER_MS
    if s.state.current_epoch >= MAX_EPOCH:
        yield Code.NO_MORE_EPOCHS, NEVER_MS  # received from a peer or client (defect Q6): voting and monitoring go on
    if (paused := pause_of(s, master)) is not None:
        yield Code.PAUSED, paused.ends_at_ms
    if s.confirmations(master):
        if choice.blocker(s, master) is not None:
            yield Code.MISSING_REPLICA, NEVER_MS
        yield Code.ITS_TURN, max(membership.informed_at_ms(s, master), master.reinstated_until_ms)
    elif (wait := longest_wait(s, master)) is not None:
        # The wait ends for all candidates together, so they take their turns from then on.
        turn_at_ms = wait[1] + candidacy.place(s, master) * candidacy.stand_step_ms(s, master)
        yield Code.AWAITS_DATA if s.now_ms < wait[1] else Code.ITS_TURN, turn_at_ms
    yield Code.NOT_AGREED, _partitioned_until_ms(s, master)
    yield Code.ITS_TURN, _turn_at_ms(s, master)
    yield Code.OTHER_ELECTIONS, _batch_until_ms(s)
    if (until_ms := candidacy.next_attempt_at_ms(s, master)) > 0:
        voted = master.voted_for not in (None, s.state.my_id) and candidacy.could_succeed(s, master)
        yield Code.VOTED_FOR_ANOTHER if voted else Code.RECENT_ATTEMPT, until_ms


def _partitioned_until_ms(s: Situation, master: Master) -> Millis:
    """Until when this sentinel's view that the master is down is ignored: while others report that it works, and this
    sentinel has not heard from it since it became the master or since startup. So it has not died. Those who chose it
    reach it, and this sentinel does not.

    With a quorum below the majority this sentinel could still have it replaced, by a server that another sentinel
    cannot reach. So the master would go back and forth for as long as the network is broken, and lose writes each time.
    """
    if not master.o_down or s.server(master).info_at_ms is not None or agreed(s, master) >= master.votes_needed:
        return 0
    said = [finds_down(s, master, run_id) for run_id in master.peers if silence.answers(s, run_id)]
    if False in said:
        return NEVER_MS
    return (master.s_down_since_ms or 0) + s.state.timing.ask_period_ms if None in said else 0


def _batch_until_ms(s: Situation) -> Millis:
    """Until when this sentinel's undecided elections keep further ones from starting. Usually they are decided long
    before, and the engine immediately checks those that are waiting.

    Where many masters fall at once, all that become ready meanwhile stand together and under one epoch. With an epoch
    for each, candidates overtake each other: stock members that have seen a higher one do not vote under a lower.
    """
    asked = (s.state.masters[name].failover for name in s.candidacies)
    return max((BATCH_MS + one.phase_since_ms for one in asked if one is not None and one.asks_for_votes), default=0)


def check_candidacy(s: Situation, master: Master) -> Iterator[Event]:
    """Stand for election when it is time."""
    at_ms = election_due_ms(s, master)
    if at_ms is not None and s.now_ms >= at_ms:
        yield from start_attempt(s, master, FailoverMode.AUTOMATIC)


def start_attempt(s: Situation, master: Master, mode: FailoverMode, order: Switchover | None = None) -> Iterator[Event]:
    """A new epoch, the attempt, and this sentinel's own vote in it; all saved before being announced (defect Q4)."""
    subject = s.state.subject_of_master(master)
    epoch = s.state.current_epoch
    if mode is not FailoverMode.AUTOMATIC or not _may_share_epoch(s, master):
        epoch += 1
        yield EpochRaised(epoch=epoch, subject=subject)
    yield FailoverStarted(
        subject=subject,
        epoch=epoch,
        mode=mode,
        attempt_at_ms=s.now_ms,
        order=order,
        at_ms=s.now_ms,
    )
    yield VoteCast(subject=subject, candidate=s.state.my_id, epoch=epoch, attempt_at_ms=None)


def _may_share_epoch(s: Situation, master: Master) -> bool:
    """Whether the current epoch is one that this sentinel just raised for an election of another master, and that no
    peer has heard of yet: votes are kept for each master, so it is as good as a new one, unless it was voted in
    here."""
    epoch = s.state.current_epoch
    return (
        s.observations.unsaved_epoch == epoch
        and master.leader_epoch < epoch
        and not _voted_under_another_name(s, master, epoch, s.state.my_id)
    )


def vote(s: Situation, master: Master, epoch: Epoch, candidate: RunId) -> Iterator[Event]:
    """The vote rule (protocol/failover.md 2.2): whoever asks first under a new epoch gets it, whether or not the master
    is down.

    An epoch is new if it is above those of this sentinel's last vote for this master and of its configuration. Stock
    refuses everything below its current epoch, which any election for another master raises: where many masters fail
    together, candidates then take the votes from each other although they stand for different masters.

    A candidate's delay before its own next attempt starts here too, so that a leader at work is not overtaken.
    """
    subject = s.state.subject_of_master(master)
    yield from trust.raised(s.state, epoch, subject, s.now_ms)
    if (
        trust.credible_epoch(s.state, epoch, s.now_ms) == epoch
        and s.state.first_epoch <= epoch
        and master.leader_epoch < epoch
        and master.config_epoch < epoch
        and not _voted_under_another_name(s, master, epoch, candidate)
    ):
        attempt_at_ms = None if candidate == s.state.my_id else s.now_ms
        yield VoteCast(subject=subject, candidate=candidate, epoch=epoch, attempt_at_ms=attempt_at_ms)


def means_another(s: Situation, master: Master, asked: Address, candidate: RunId) -> bool:
    """Whether a candidate that asks about `asked` means another master than the one known at that address: see its
    hellos.

    Candidates ask by address (protocol/monitoring.md 7.3). A name that leads to the wrong place for a moment would get
    a candidate the votes of another deployment, in addition to those that were given in its own.
    """
    if s.state.names_same_server(master.address, asked):
        return False
    meant = [name for name in s.state.masters if _names(s.observations.opinions.get((name, candidate)), asked)]
    return bool(meant) and master.name not in meant


def _names(opinion: Opinion | None, address: Address) -> bool:
    said = None if opinion is None else opinion.known_hello
    return said is not None and (said.master_host.lower(), said.master_port) == (address.host.lower(), address.port)


def _voted_under_another_name(s: Situation, master: Master, epoch: Epoch, candidate: RunId) -> bool:
    """Whether the same servers, monitored under a second name, got this sentinel's vote for another candidate in this
    epoch, or its vote in a later one: how it voted before that is no longer known.

    Candidates ask by address (protocol/monitoring.md 7.3). After a switch of one name the other is still at the old
    address, and would answer for the same deployment with a vote of its own (Q19, property 3).
    """
    return any(
        (other.leader_epoch > epoch or (other.leader_epoch == epoch and other.voted_for != candidate))
        and _is_namesake(s, master, other)
        for other in s.state.masters.values()
    )


def _is_namesake(s: Situation, master: Master, other: Master) -> bool:
    """Whether servers of `master` are watched under the name of `other`, too."""
    servers, theirs = (master.address, *master.replicas), (other.address, *other.replicas)
    return other is not master and any(s.state.same_address(one, two) for one in servers for two in theirs)


def transfer_vote(s: Situation, master: Master) -> Iterator[Event]:
    """`master` is about to be removed. Its last vote goes to the other names of its servers: it may have been told, or
    will be once it is on disk, and the file will know this name no more."""
    if master.voted_for is None:
        return
    for other in s.state.masters.values():
        if other.leader_epoch < master.leader_epoch and _is_namesake(s, master, other):
            yield VoteCast(
                subject=s.state.subject_of_master(other),
                candidate=master.voted_for,
                epoch=master.leader_epoch,
                attempt_at_ms=None,
            )


def votes_for_me(s: Situation, master: Master, failover: Failover) -> int:
    """The fresh votes of known peers for this sentinel in the epoch of this attempt, and its own if it voted for itself
    (property 7)."""
    me = s.state.my_id
    own = int(master.voted_for == me and master.leader_epoch == failover.epoch)
    return own + _count_peers(s, master, lambda said: said.voted_for == me and said.vote_epoch == failover.epoch)


def election_deadline_ms(s: Situation, master: Master) -> Millis:
    """When an attempt that has not won is aborted (protocol/failover.md 3.2)."""
    assert master.attempt_at_ms is not None
    deadline_ms = master.attempt_at_ms + s.election_ms(master)
    order = None if master.failover is None else master.failover.order
    return deadline_ms if order is None else min(deadline_ms, order.until_ms)


def check_election(s: Situation, master: Master) -> Iterator[Event]:
    """Count the votes of a running attempt."""
    failover = master.failover
    if failover is None or not isinstance(failover.phase, WaitingForVotes):
        return
    subject = s.state.subject_of_master(master)
    if not failover.phase.vote_saved:
        if s.state.disk_failing:
            yield _not_elected(s, master, failover, s.now_ms)
        return
    votes = votes_for_me(s, master, failover)
    if failover.mode is FailoverMode.AUTOMATIC and pause_of(s, master) is not None:
        yield _not_elected(s, master, failover, s.now_ms)
        return
    forced = failover.mode is FailoverMode.FORCED and not (failover.order is not None and failover.order.rescue)
    forced = forced and not s.confirmations(master)
    if forced:
        if any(_awaited_rivals(s, master, failover)):
            return
        if _is_outvoted(s, master, failover, votes):
            retry_at_ms = candidacy.after_lost_election_ms(s, master, failover, *_most_votes(s, master, failover))
            yield _not_elected(s, master, failover, retry_at_ms)
            return
    if forced or votes >= master.votes_needed:
        yield LeaderElected(subject=subject, votes=votes, voters=master.voters, at_ms=s.now_ms)
        yield SelectionBegun(subject=subject)
    elif master.leader_epoch > failover.epoch:
        yield _not_elected(s, master, failover, s.now_ms)  # since voted for another: do not overtake that one
    elif votes + _undecided(s, master, failover) < master.votes_needed or s.now_ms > election_deadline_ms(s, master):
        retry_at_ms = candidacy.after_lost_election_ms(s, master, failover, *_most_votes(s, master, failover))
        yield _not_elected(s, master, failover, retry_at_ms, timed_out=_misses_slow_votes(s, master, failover))


def _misses_slow_votes(s: Situation, master: Master, failover: Failover) -> bool:
    """Whether the votes that have not come could have elected this sentinel, and are from peers that were alive when
    asked. A dead one must not lengthen the next election, but a slow save also gets a peer marked as down."""
    silent_since = ((one, s.peer(one).silent_since_ms or NEVER_MS) for one in _unheard(s, master, failover))
    slow = [one for one, at_ms in silent_since if not master.peers[one].s_down or at_ms > failover.phase_since_ms]
    return votes_for_me(s, master, failover) + len(slow) >= master.votes_needed


def _awaited_rivals(s: Situation, master: Master, failover: Failover) -> Iterator[Millis]:
    """Until when a forced failover waits for the peers that answer. It needs no votes, but another operator may have
    ordered one at the same moment, at another sentinel, and then both have taken the same epoch."""
    until_ms = failover.phase_since_ms + RIVALS_MS
    for run_id in master.peers if s.now_ms < until_ms else ():
        opinion = s.opinion(master, run_id)
        heard = opinion.vote_epoch >= failover.epoch or (
            opinion.answered_at_ms >= failover.phase_since_ms and not opinion.asking.in_flight
        )
        if not heard and s.peer(run_id).command.open and silence.answers(s, run_id):
            yield until_ms


def _is_outvoted(s: Situation, master: Master, failover: Failover, votes: int) -> bool:
    """Whether another candidate of this epoch is ahead: it has more votes, or as many and the lower id."""
    ballots = Counter(_votes_for_others(s, master, failover))
    return any((-count, run_id) < (-votes, s.state.my_id) for run_id, count in ballots.items())


def _votes_for_others(s: Situation, master: Master, failover: Failover) -> Iterator[RunId]:
    """The known votes under this epoch that another candidate got."""
    for run_id in master.peers:
        opinion = s.opinion(master, run_id)
        if opinion.vote_epoch == failover.epoch and opinion.voted_for not in (None, s.state.my_id):
            yield opinion.voted_for


def _not_elected(
    s: Situation, master: Master, failover: Failover, retry_at_ms: Millis, *, timed_out: bool = False
) -> Event:
    """A request is retried only if its votes were late, or if it met another candidate: two operators may have
    requested a switchover concurrently. A forced failover that has lost leaves the winner its time, like an automatic
    one."""
    met_another = master.leader_epoch > failover.epoch or any(_votes_for_others(s, master, failover))
    tries_again = (
        failover.mode is FailoverMode.AUTOMATIC
        or (failover.mode is FailoverMode.FORCED and met_another)
        or (failover.order is not None and (met_another or timed_out))
    )
    return FailoverAborted(
        subject=s.state.subject_of_master(master),
        reason=Abort.NOT_ELECTED,
        retry_at_ms=retry_at_ms if tries_again else None,
        why=_missing_votes(s, master, failover) if failover.order is not None else "",
        timed_out=timed_out,
        at_ms=s.now_ms,
    )


def _missing_votes(s: Situation, master: Master, failover: Failover) -> str:
    """For the operator who ordered the move."""
    if s.state.disk_failing:
        return "this sentinel cannot save its own vote: check its disk"
    silent = [master.peers[run_id].address for run_id in _unheard(s, master, failover)]
    return f"no vote from {', '.join(map(str, silent))}" if silent else ""


def _undecided(s: Situation, master: Master, failover: Failover) -> int:
    """How many peers may still vote for this sentinel under this epoch."""
    unheard = _unheard(s, master, failover)
    return sum(s.now_ms < silence.gives_up_at_ms(s, master, one, failover.phase_since_ms) for one in unheard)


def _unheard(s: Situation, master: Master, failover: Failover) -> Iterator[RunId]:
    """The peers whose vote under this epoch is unknown."""
    for run_id in master.peers:
        opinion = s.opinion(master, run_id)
        if opinion.vote_epoch < failover.epoch and not _refuses(opinion, failover):
            yield run_id


def _refuses(opinion: Opinion, failover: Failover) -> bool:
    """Whether a peer that sees the master as down still gives no vote after several requests: it cannot save one, or
    has seen a higher epoch."""
    was_asked = opinion.asked_about is not None and opinion.asked_about[1] == failover.epoch
    has_answered = was_asked and not opinion.asking.in_flight  # a slow peer may still be answering an older question
    return opinion.master_down and has_answered and opinion.answered_at_ms - failover.phase_since_ms >= REFUSAL_MS


def _most_votes(s: Situation, master: Master, failover: Failover) -> tuple[int, int]:
    """How many votes another candidate has under this epoch, and how many it may have with the unknown ones."""
    known = max(Counter(_votes_for_others(s, master, failover)).values(), default=0)
    return known, known + len([*_unheard(s, master, failover)])


def due(s: Situation, master: Master) -> Iterator[Millis]:
    """When an opinion grows too old, when an election may start, when an attempt is aborted."""
    if (at_ms := election_due_ms(s, master)) is not None:
        yield at_ms
    running = master.failover
    if running is not None and isinstance(running.phase, WaitingForVotes) and running.phase.vote_saved:
        yield election_deadline_ms(s, master) + 1
        for run_id in master.peers:
            if s.now_ms < (at_ms := silence.gives_up_at_ms(s, master, run_id, running.phase_since_ms)) < NEVER_MS:
                yield at_ms
        if running.mode is FailoverMode.FORCED:
            yield from _awaited_rivals(s, master, running)
    if master.o_down:
        yield from silence.due(s, master)
        validity_ms = 5 * s.state.timing.ask_period_ms
        for run_id in master.peers:
            opinion = s.opinion(master, run_id)
            if s.fresh(opinion):
                yield opinion.answered_at_ms + validity_ms + 1
