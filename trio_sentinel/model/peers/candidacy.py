"""When a sentinel starts an election: its rank among the candidates, and how long it waits after an attempt.

How long to wait follows from what is known, and not from `failover-timeout` as in stock:

1. Candidates start elections in a sequence that all of them know. Those that do not answer are skipped,
   and those that still see the master as up get less time.
2. After an election that no candidate can have won, the losers retry in that order. If a candidate may have won it,
   they first give that one the time to announce the new master.
3. A sentinel that got votes is left to work for as long as an election may take, or until it no longer answers. While
   it keeps asking for the vote, it also gets the time that a slow server needs for a change of role.
4. An attempt with no replica to promote, or without enough voters, only produces events. So it comes last, and
   as rarely as in stock. As soon as one could succeed, it is made.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.peers import silence
from trio_sentinel.model.servers import role_changes, selection
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Failover, FailoverMode, Master, WaitingForVotes
from trio_sentinel.model.values import Millis, RunId

STAND_STEP_MS: Final = 100
"""Candidates start their elections in sequence, each at least this long after the previous one, and at least the
duration of a vote. So the later ones vote instead of splitting the vote."""
SHORT_STEP_MS: Final = 30
"""The minimum step when all ahead of this sentinel have just reported that the master is up. A master that hangs is
marked as down by one sentinel after the other, so they may not start an election for a whole period of PINGs."""
STAND_JITTER_MS: Final = 10
"""Random jitter, because two candidates that reach different sentinels may compute the same rank. The first candidate
gets none: a tie occasionally costs it RETRY_MS, whereas jitter would delay every failover."""
MOST_STAND_STEP_MS: Final = 1000
"""The step does not grow beyond this, because the first candidate may have died just now."""
VOTE_ROUND_TRIPS: Final = 3
"""A vote takes this many times what the slowest answer to this sentinel's query took, and a save on either side. With a
fixed step, all candidates would start an election before a vote arrives where machines or disks are slow."""
CROWD_STEP_MS: Final = 20
"""The step grows by this much for each other master that is down: the first candidate has that many elections to
win."""
MOST_CROWD_STEP_MS: Final = 2000
BATCH_WAIT_MS: Final = 8
"""The first candidate waits this long for each other master that has just gone down, so that their elections share an
epoch ..."""
MOST_BATCH_WAIT_MS: Final = 800
"""... but no longer than this, and only until all sentinels see all of them as down."""

RETRY_MS: Final = 50
"""After an election that no candidate can have won, the first loser retries this soon."""
MOST_RETRY_STEP_MS: Final = 2000
"""The other losers follow at intervals of one vote's duration, doubled with each further lost election, up to
this limit."""
TELLING_MS: Final = 500
"""A sentinel that may have won an election unnoticed by this one is expected to announce its new master within the
duration of a vote plus this ..."""
MOST_TELLING_MS: Final = 3000
"""... or at the latest after this."""
GONE_MS: Final = 3000
"""How long to wait for a peer that got this sentinel's vote and no longer answers: others may still reach it."""
PROMOTION_RETRY_MS: Final = (0, 1000, 15_000)
"""When to start another election after an attempt that promoted no replica: immediately, for the next replica; then a
little later; and then so late that the others come first, who may reach what this sentinel cannot."""


# ---------------------------------------------------------------- whose turn it is


def is_candidate(master: Master) -> bool:
    """Whether this sentinel is a candidate for `master` and the election is not decided yet."""
    running = master.failover
    return running is not None and running.mode is FailoverMode.AUTOMATIC and isinstance(running.phase, WaitingForVotes)


def stand_step_ms(s: Situation, master: Master) -> Millis:
    """How far apart candidates stand, whatever they have all waited for. Any closer, and they would split the vote."""
    return max(STAND_STEP_MS, min(_vote_ms(s, master), s.limit_ms(master, MOST_STAND_STEP_MS)))


def stand_delay_ms(s: Situation, master: Master) -> Millis:
    """How long this sentinel waits for those ahead of it, once a master is objectively down.

    It is the same for all masters, and the steps are longer where many are down: one sentinel then takes one epoch
    after the other. Several would take epochs from each other, and stock members that have seen a higher one do not
    vote under a lower.
    """
    if not master.peers:
        return 0
    others = max(0, len(s.fallen()) - 1)
    step_ms = stand_step_ms(s, master) + min(CROWD_STEP_MS * others, MOST_CROWD_STEP_MS)
    batch_ms = min(BATCH_WAIT_MS * others, MOST_BATCH_WAIT_MS)
    before = turn(s, master)
    return batch_ms + (before * step_ms + s.rng.below(STAND_JITTER_MS) if before else 0)


def passes_over_at_ms(s: Situation, master: Master) -> Millis:
    """When this sentinel starts an election before its turn, because all ahead of it have just reported that the master
    is up; NEVER_MS if it does not. Only for the first attempt, and not where several masters fall: one sentinel takes
    all of those."""
    since_ms = master.o_down_since_ms
    if since_ms is None or (master.attempt_at_ms or 0) >= (master.s_down_since_ms or 0) or len(s.fallen()) > 1:
        return NEVER_MS
    before = _peers_ahead(s, master)
    if not all(_says_up(s, master, run_id) for run_id in before):
        return NEVER_MS
    return since_ms + len(before) * max(SHORT_STEP_MS, _vote_ms(s, master))


def turn(s: Situation, master: Master) -> int:
    """How many candidates are ahead of this sentinel. A candidate that sees no replica to promote comes last."""
    last = 0 if selection.sees_a_successor(s, master) else 1 + len(master.peers)
    return last + place(s, master)


def has_only_heard_of(s: Situation, master: Master) -> bool:
    """Whether this sentinel has missed the last failover, and has never seen its result. What it knows of the replicas
    is then about the replaced master, which it would prefer. After a loss of its state, it knows no other server."""
    has_seen = master.ledger.has_reached(master.config_epoch) or s.server(master).wrote_at_ms is not None
    return master.leader_epoch < master.config_epoch and not (has_seen or s.confirmations(master))


def place(s: Situation, master: Master) -> int:
    """How many sentinels that answer come before this one."""
    return len(_peers_ahead(s, master))


def _peers_ahead(s: Situation, master: Master) -> list[RunId]:
    """The responsive sentinels that precede this one, sorted by id. The sequence rotates with each fruitless election
    for this master, so that a slow sentinel does not stay first."""
    ids = sorted([s.state.my_id, *master.peers])
    moved = master.leader_epoch if master.leader_epoch > master.config_epoch else 0
    first = -moved % len(ids)
    order = ids[first:] + ids[:first]
    return [run_id for run_id in order[: order.index(s.state.my_id)] if silence.answers(s, run_id)]


def _says_up(s: Situation, master: Master, run_id: RunId) -> bool:
    """Whether a peer has answered that the master is up, since this sentinel marked it as down."""
    opinion = s.opinion(master, run_id)
    return not opinion.master_down and opinion.answered_at_ms >= (master.s_down_since_ms or s.now_ms)


def _vote_ms(s: Situation, master: Master) -> Millis:
    """The estimated duration of a vote. It is based on the response times of the peers that agree that the
    master is down: their machines and the network are equally busy for votes, and their disks may be as slow
    as this sentinel's."""
    opinions = [s.opinion(master, run_id) for run_id in master.peers]
    answer_ms = max(
        (
            opinion.answered_at_ms - opinion.asking.sent_at_ms
            for opinion in opinions
            if opinion.master_down and opinion.asking.sent_at_ms is not None and not opinion.asking.in_flight
        ),
        default=0,
    )
    return VOTE_ROUND_TRIPS * answer_ms + 2 * s.observations.save_ms


# ---------------------------------------------------------------- after an attempt


def next_attempt_at_ms(s: Situation, master: Master) -> Millis:
    """When the last attempt, by this sentinel or by the one that got its vote, stops blocking another one. After this
    sentinel's own attempt, ``stand_at_ms`` says when it may start the next election."""
    attempt_at_ms = master.attempt_at_ms
    if attempt_at_ms is None:
        return 0
    wait_ms = 0 if could_succeed(s, master) else 2 * master.settings.failover_timeout_ms
    if (leader := _other_leader(s, master)) is not None:
        patience_ms = _patience_ms(s, master, leader, attempt_at_ms)
        wait_ms = max(wait_ms, patience_ms + _after(s, master, leader) * stand_step_ms(s, master))
    return attempt_at_ms + wait_ms


def _other_leader(s: Situation, master: Master) -> RunId | None:
    """The peer that has this sentinel's last vote, or is known to have won that election without it."""
    if master.voted_for != s.state.my_id:
        return master.voted_for
    opinions = s.observations.masters[master.name].opinions.values()
    votes = [one.voted_for for one in opinions if one.vote_epoch == master.leader_epoch > master.config_epoch]
    return next((one for one in master.peers if votes.count(one) >= master.votes_needed), None)


def _patience_ms(s: Situation, master: Master, leader: RunId, voted_at_ms: Millis) -> Millis:
    """How long after this sentinel's vote `leader` is left to work. A second leader would promote a second replica."""
    patience_ms = s.election_ms(master) if silence.answers(s, leader) else GONE_MS
    asked_at_ms = s.opinion(master, leader).asked_for_vote_at_ms if leader in master.peers else 0
    at_work_ms = asked_at_ms + s.limit_ms(master, GONE_MS) - voted_at_ms
    return max(patience_ms, min(at_work_ms, s.election_ms(master) + role_changes.longest_ms(s, master)))


def is_led_elsewhere(s: Situation, master: Master) -> bool:
    """Whether the leader of the last election is a peer that is at work, and could succeed. A second one would undo
    its steps, and promote again."""
    leader = _other_leader(s, master)
    if leader is None or leader not in master.peers or master.leader_epoch <= master.config_epoch:
        return False
    asked_at_ms = max(master.attempt_at_ms or 0, s.opinion(master, leader).asked_for_vote_at_ms)
    is_at_work = s.now_ms < min(asked_at_ms + s.limit_ms(master, GONE_MS), next_attempt_at_ms(s, master))
    return is_at_work and silence.answers(s, leader) and could_succeed(s, master)


def least_patience_ms(s: Situation, master: Master) -> Millis:
    """The earliest time at which this sentinel stops waiting for the peer that got its vote; 0 if no peer did."""
    if master.attempt_at_ms is None or master.voted_for in (None, s.state.my_id):
        return 0
    return master.attempt_at_ms + min(s.election_ms(master), GONE_MS)


def could_succeed(s: Situation, master: Master) -> bool:
    """Whether this sentinel could be elected now, and promote a replica."""
    up = 1 + sum(1 for peer in master.peers.values() if not peer.s_down)
    return up >= master.votes_needed and selection.sees_a_successor(s, master)


def _after(s: Situation, master: Master, candidate: RunId) -> int:
    """This sentinel's rank among those that voted for a candidate, so that they do not all start an election at the
    same time if the candidate fails."""
    ids = sorted([s.state.my_id, *master.peers])
    first = ids.index(candidate) + 1 if candidate in ids else 0
    return (ids.index(s.state.my_id) - first) % len(ids)


def after_lost_election_ms(s: Situation, master: Master, failover: Failover, votes: int, most_votes: int) -> Millis:
    """When this sentinel retries after losing an election, in which another candidate got `votes`, and at most
    `most_votes` with the unknown ones."""
    vote_ms = _vote_ms(s, master)
    step_ms = min(max(RETRY_MS, vote_ms) << min(master.failed_attempts, 5), s.limit_ms(master, MOST_RETRY_STEP_MS))
    known_at_ms = s.now_ms
    if votes >= master.votes_needed:
        known_at_ms += s.election_ms(master)  # it leads: as if it had this sentinel's vote
    elif most_votes >= master.votes_needed:
        known_at_ms += min(TELLING_MS + vote_ms, s.limit_ms(master, MOST_TELLING_MS))
    return known_at_ms + RETRY_MS + turn(s, master) * step_ms + s.rng.below(STAND_JITTER_MS)


def after_failed_promotion_ms(s: Situation, master: Master, *, tried: bool) -> Millis:
    """When this sentinel starts another election after it won one and could promote no replica. `tried`: a replica was
    sent the command."""
    failures = sum(replica.failures for replica in master.replicas.values()) if tried else 1 + master.failed_attempts
    return s.now_ms + PROMOTION_RETRY_MS[min(failures, len(PROMOTION_RETRY_MS) - 1)]
