"""Why a failover would work now, or would not: reasons as data, from the same rules that decide."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model import views
from trio_sentinel.model.data import positions
from trio_sentinel.model.data.ranking import UNPLACED, Ranking, awaited, has_the_only_data, rank
from trio_sentinel.model.decide import agreement, conflicts, departures, failover, liveness, rescue
from trio_sentinel.model.diagnosis import advice
from trio_sentinel.model.diagnosis.problems import locked_out, refusals
from trio_sentinel.model.diagnosis.reasons import NO_VOTES, Code, Reason, because, can_vote, hint_about, length, told_of
from trio_sentinel.model.identity import belonging, trust
from trio_sentinel.model.observations import MOVES_KEPT, NEVER_MS, NEVER_SYNCED_MS, Observations, Opinion, Unusable
from trio_sentinel.model.operator.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Failover,
    FailoverMode,
    Master,
    Peer,
    ReconfiguringReplicas,
    Replica,
    SelectingReplica,
    SendingPromotion,
    SentinelState,
    WaitingForPromotion,
    WaitingForVotes,
)
from trio_sentinel.model.timing import candidacy
from trio_sentinel.model.values import Address, Millis, Role, RunId, is_loopback
from trio_sentinel.model.views import QuorumView

PLAN_RESCUE = "trio-sentinel rescue --plan"
MAX_NAMED = 5
"""At most this many instances are named in one sentence."""
COMPARE_SECRETS = "Give all of them the same secret. trio-sentinel check FILE shows its fingerprint, on each machine"
START_THEM = "Start those that are down, or repair the network to them"
THEY_RUN = "It runs: look at the network between these machines, and for a firewall"
RECENT_MS = 30_000
"""How long it is reported that two sentinels were heard with one id."""
IN_PASSING = frozenset(
    code.value for code in (Code.SCRIPT, Code.SERVICE, Code.REPLACED, Code.WRONG_PASSWORD, Code.PASSWORD_MISSING)
) | {Code.OPTIONAL_SERVICE.value}
"""Problems of this sentinel that do not keep it from a failover. A master that refuses its login even causes one."""


Leaving = Mapping[Address | RunId, tuple[Address, Millis]]
"""See `departures.expected`."""


class ReplicaOutlook(Struct, frozen=True, kw_only=True):
    """Whether one replica could become the master."""

    refused: tuple[Reason, ...]
    """Why it could not be promoted; empty if it could."""
    behind: Reason | None
    """Why another one would be chosen first."""
    problems: tuple[Reason, ...]
    """What is wrong with it although it could be promoted."""


class Outlook(Struct, frozen=True, kw_only=True):
    """What would become of an automatic failover of one master now."""

    own: tuple[Reason, ...]
    """Why this sentinel alone could not do its part."""

    reasons: tuple[Reason, ...]
    """What stands in the way; empty if it would work."""
    problems: tuple[Reason, ...]
    """What is wrong although it would work."""
    awaits: Reason | None
    """What a running failover waits for."""
    successor: Address | None
    """The replica that would be promoted, or the one that a running failover has chosen."""
    led_elsewhere: bool
    """Whether this sentinel could not lead it, and enough others are there."""
    replicas: Mapping[Address, ReplicaOutlook]
    sentinels: Mapping[RunId, tuple[Reason, ...]]
    """Why each other sentinel could not vote, or what is wrong with what it says."""


SAME_CAUSE = (Code.CUT_OFF.value, Code.LINK_DOWN.value)
"""Where the first one is told, the second one adds nothing."""
UNCONNECTED_MS = 3000
"""A sentinel that is started again is connected sooner."""


class _NoDice:
    """An explanation draws no random numbers."""

    def below(self, limit: int) -> int:
        raise AssertionError("an explanation must not depend on chance")


def situation_at(state: SentinelState, observations: Observations, now_ms: Millis) -> Situation:
    """For those who only want to know what the rules say."""
    return Situation(state=state, observations=observations, rng=_NoDice(), now_ms=now_ms)


def outlook(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> Outlook:
    """Look at one master, without changing anything."""
    s = situation_at(state, observations, now_ms)
    if master.o_down:
        s.candidacies = dict.fromkeys(name for name, other in state.masters.items() if candidacy.stands(other))
    moved = master.failover is not None and master.failover.mode is FailoverMode.COORDINATED
    ranking = rank(s, master, moved=moved)
    missing = sum(_is_missing(s, peer) and not peer.s_down for peer in master.peers.values())
    quorum = views.ckquorum(state, master, observations, missing=missing)
    own, leaving = quorum.problems, departures.expected(s, master)
    led_elsewhere = not can_vote(own) and quorum.quorum_reached and quorum.majority_reached
    harmless = IN_PASSING | NO_VOTES if led_elsewhere else IN_PASSING
    in_the_way = [problem for problem in own if problem.code not in harmless]
    reasons = () if master.failover is not None else (*in_the_way, *_in_the_way(s, master, ranking, quorum))
    return Outlook(
        own=own,
        reasons=reasons,
        problems=(*(problem for problem in own if problem.code in harmless), *_problems(s, master, quorum)),
        awaits=None if master.failover is None else _awaited(s, master, master.failover),
        successor=(master.failover and master.failover.promoted) or ranking.best,
        led_elsewhere=led_elsewhere,
        replicas={one.address: _of_replica(s, master, one, ranking, leaving) for one in master.replicas.values()},
        sentinels={run_id: tuple(_of_peer(s, master, peer, quorum, leaving)) for run_id, peer in master.peers.items()},
    )


def down_ms(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> Millis | None:
    """For how long a master that is down has given no good answer; None if it is not down."""
    if not master.s_down:
        return None
    failing_ms = liveness.failing_ms(situation_at(state, observations, now_ms), master)
    return max(failing_ms, now_ms - (master.s_down_since_ms or now_ms))


def next_attempt_at_ms(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> Millis:
    """From when on no earlier attempt keeps this sentinel from another one."""
    return candidacy.next_attempt_at_ms(situation_at(state, observations, now_ms), master)


def shown(state: SentinelState, address: Address) -> str:
    """An address as it is announced, or as it was given while its name has no address."""
    return str(Address(state.named_host(address.host), address.port))


def _listed(texts: list[str], separator: str = ", ") -> str:
    more = len(texts) - MAX_NAMED
    return separator.join(texts[:MAX_NAMED]) + (f" and {more} more" if more > 0 else "")


# ---------------------------------------------------------------- what stands in the way of a failover


def _in_the_way(s: Situation, master: Master, ranking: Ranking, quorum: QuorumView) -> Iterator[Reason]:
    if not (master.replicas or master.peers) and (reason := locked_out(s.server(master), master)) is not None:
        yield reason  # the rest follows from it
        return
    if master.s_down and not master.o_down and quorum.quorum_reached:  # else that is the reason
        yield _not_agreed(s, master)
    yield from _too_few_sentinels(s, master, quorum)
    if not master.replicas:
        reason = rescue.no_replica(master)
        unusable = [one for one in advice.announced_badly(s, master) if one.run_id is None]
        yield replace(reason, hint=advice.address_to_correct(unusable[0])) if unusable else reason
    elif ranking.best is None:
        alike: dict[str, list[str]] = {}  # often there is one reason for all of them
        for address, reason in ranking.refused.items():
            alike.setdefault(told_of("", reason), []).append(shown(s.state, address))
        told = _listed([f"{_listed(addresses)}{text}" for text, addresses in alike.items()], "; ")
        text = f"0 of {len(master.replicas)} replicas could be promoted. {told}"
        if rescue.are_all_replicas(s, master):
            text = f"All servers are replicas, and nobody is the master. {text}"
        reason = because(Code.NO_GOOD_REPLICA, text, master=master.name)
        if alive := next((one for one in ranking.refused.values() if one.code == Code.MASTER_ALIVE.value), None):
            reason = replace(reason, hint=alive.hint)
        elif rescue.is_needed(s, master):
            hint = f"Put a replica in order, or take the best data that there are: {PLAN_RESCUE} {master.name}"
            reason = replace(reason, hint=hint)
        elif has_the_only_data(s, master):
            reason = replace(reason, hint=advice.replace_replica(s, master))
        yield reason
    may_begin = quorum.quorum_reached and quorum.majority_reached and ranking.best is not None
    yield from _too_early(s, master, may_begin=may_begin)


def _not_agreed(s: Situation, master: Master) -> Reason:
    """Why the word of too few sentinels does not count."""
    said = []
    for run_id, peer in master.peers.items():
        down = agreement.finds_down(s, master, run_id)
        if not down:
            silent = f"has not answered for {length(s.now_ms - s.opinion(master, run_id).answered_at_ms)}"
            said.append(f"{shown(s.state, peer.address)} {silent if down is None else 'says that it is up'}")
    text = f"{agreement.agreed(s, master)} of {master.voters} sentinels find the master down"
    if master.o_down:
        text = f"{text}, and {master.votes_needed} must, because this one has not reached it yet"
    else:
        text = f"{text}, and the quorum is {master.settings.quorum}"
    return because(Code.NOT_AGREED, f"{text}. {_listed(said)}" if said else text)


def _unproven(s: Situation, master: Master) -> list[str]:
    """Who says that it is a sentinel of `master`, and would count if it proved it."""
    strangers = [one for one in s.observations.strangers.values() if one.master == master.name]
    return [str(one.address) for one in strangers if one.run_id not in master.peers]


def _too_few_sentinels(s: Situation, master: Master, found: QuorumView) -> Iterator[Reason]:
    """`views.ckquorum`, told."""
    quorum, majority = master.settings.quorum, master.voters // 2 + 1
    if quorum > master.voters:
        known = "1 sentinel is" if master.voters == 1 else f"{master.voters} sentinels are"
        text = f"The quorum is {quorum}, and only {known} known"
        if unproven := _unproven(s, master):  # with a lower quorum, each could order a failover without the others
            text = f"{text}. Without a proof of our secret: {_listed(unproven)}"
            yield Reason(code=Code.QUORUM_TOO_HIGH.value, text=text, hint=COMPARE_SECRETS)
        else:
            how = advice.lower_quorum(s, master, found, ". If there are no others, lower the quorum on all")
            yield because(Code.QUORUM_TOO_HIGH, text, how=how)
    elif not found.quorum_reached:
        text = f"{found.usable} of {master.voters} sentinels could agree, and the quorum is {quorum}"
        how = advice.lower_quorum(s, master, found, ", or lower the quorum on all")
        yield because(Code.NO_QUORUM, text + _missing(s, master), how=how)
    if not found.majority_reached:
        text = f"{found.usable} of {master.voters} sentinels can vote, and {majority} must"
        were_named = not found.quorum_reached and quorum <= master.voters
        yield because(Code.NO_MAJORITY, text if were_named else text + _missing(s, master))


def _missing(s: Situation, master: Master) -> str:
    down, unproven = [], []
    for run_id, peer in master.peers.items():
        where, observed = shown(s.state, peer.address), s.peer(run_id)
        if not trust.may_answer(s.state, run_id, peer.address, proven=observed.proven):
            unproven.append(where)  # it may run
        elif _is_missing(s, peer):
            down.append(f"{where} for {length(s.now_ms - observed.last_ok_at_ms)}")
    text = f". Down: {_listed(down)}" if down else ""
    return f"{text}. Without a proof of our secret: {_listed(unproven)}" if unproven else text


def _is_missing(s: Situation, peer: Peer) -> bool:
    """Whether a peer is down, or has had no connection for so long that it will hardly vote."""
    observed = s.peer(peer.run_id)
    since_ms = None if observed.command.open else observed.silent_since_ms
    return peer.s_down or (since_ms is not None and s.now_ms - since_ms > UNCONNECTED_MS)


def _too_early(s: Situation, master: Master, *, may_begin: bool) -> Iterator[Reason]:
    """`agreement.blockers`, told: those that would last until this master was found down if it died now. Whose turn
    it is does not matter while nobody can begin."""
    down_after_ms = master.settings.down_after_ms
    down_after_ms = min(down_after_ms, s.state.extras.detect.crash_after_ms or down_after_ms)
    begins_ms = s.now_ms if master.s_down else s.now_ms + down_after_ms
    for code, until_ms in agreement.blockers(s, master):
        if code is not Code.DISK and until_ms > begins_ms:  # a problem of this sentinel that is told already
            if code is Code.PAUSED:
                yield _paused(s, master)
            elif code is Code.AWAITS_DATA and (better := awaited(s, master)) is not None:
                text = f"{shown(s.state, better[0])} may have more data than any replica that could be promoted now"
                yield because(
                    code, f"{text}. The failover waits {length(until_ms - s.now_ms)} for it", master=master.name
                )
            elif code is Code.NOT_AGREED:
                yield _not_agreed(s, master)
            elif may_begin or code is not Code.ITS_TURN:
                yield because(code, _when(s, master, code, until_ms))


def _paused(s: Situation, master: Master) -> Reason:
    paused = pause_of(s, master)
    assert paused is not None
    order, left = paused.order, length(paused.ends_at_ms - s.now_ms)
    text = f"Automatic failovers are paused for another {left}, {order.origin}"
    when = "To have it replaced now" if master.s_down else "When the work is done"
    return because(Code.PAUSED, text, when=when, name=order.what.master or "--all")


def _when(s: Situation, master: Master, code: Code, until_ms: Millis) -> str:
    if until_ms == NEVER_MS:
        return "The epoch is the highest possible one, so no sentinel can be elected any more"
    left, ago = length(until_ms - s.now_ms), length(s.now_ms - (master.attempt_at_ms or 0))
    match code:
        case Code.VOTED_FOR_ANOTHER:
            peer = master.peers.get(master.voted_for or RunId(""))
            other = master.voted_for if peer is None else shown(s.state, peer.address)
            return f"Sentinel {other} got the vote {ago} ago. If nothing comes of it, this one may begin in {left}"
        case Code.RECENT_ATTEMPT:
            text = f"The last attempt was {ago} ago, and another one would lead to nothing now"
            return f"{text}. It is tried again in {left}, and at once when that has changed"
        case Code.OTHER_ELECTIONS:
            return f"Elections for other masters are decided first, for {left} at most"
        case _:
            return f"This sentinel begins in {left}, unless another one begins before"


# ---------------------------------------------------------------- what a running failover waits for


def _awaited(s: Situation, master: Master, running: Failover) -> Reason | None:
    for_ms = length(s.now_ms - running.phase_since_ms)
    match running.phase:
        case WaitingForVotes(vote_saved):
            if not vote_saved:
                return because(Code.AWAITS_VOTES, "Its own vote must be saved before others are asked for theirs")
            votes = agreement.votes_for_me(s, master, running)
            text = f"{votes} of {master.votes_needed} votes came in {for_ms}, for epoch {running.epoch}"
            return because(Code.AWAITS_VOTES, text)
        case SelectingReplica():
            missing = [shown(s.state, address) for address in failover.awaited_info(s, master, running)]
            return because(Code.AWAITS_INFO, f"The newest INFO is missing of {_listed(missing)}") if missing else None
        case SendingPromotion(candidate):
            text = f"{shown(s.state, candidate)} is chosen, and gets its order when it is connected and has all data"
            return because(Code.AWAITS_PROMOTION, text)
        case WaitingForPromotion(candidate):
            text = f"{shown(s.state, candidate)} was ordered {for_ms} ago to become the master, and does not say so yet"
            return because(Code.AWAITS_PROMOTION, text)
        case ReconfiguringReplicas(promoted):
            left = [shown(s.state, address) for address in failover.awaited_replicas(s, master, promoted)]
            text = f"{shown(s.state, promoted)} is the master. Not following it yet: {_listed(left)}"
            return because(Code.AWAITS_REPLICAS, text) if left else None
        case _:
            return None


# ---------------------------------------------------------------- what is wrong all the same


def _problems(s: Situation, master: Master, found: QuorumView) -> Iterator[Reason]:
    observed = s.server(master)
    doubts = [*liveness.doubts(s, master)]
    is_gone = any(code is Code.MASTER_GONE for code, _, _ in doubts)
    for code, since_ms, limit_ms in doubts:
        if (is_gone and code is Code.MASTER_SILENT) or code is Code.LOADING:
            continue  # it follows from the other one, or is reported below
        quiet_ms = (2 if observed.command.open else 1) * s.state.timing.ping_period_ms
        if code in (Code.MASTER_GONE, Code.MASTER_LOST_DATA) or s.now_ms - since_ms > quiet_ms:
            how = advice.replace_replica(s, master) if code is Code.MASTER_IS_REPLICA else ""
            reason = because(
                code, _doubt(code, s.now_ms - since_ms, limit_ms, observed.complaint), how=how, master=master.name
            )
            if observed.refuses_login:
                reason = replace(reason, hint="")  # the network is not to blame
            elif code is Code.MASTER_SILENT and observed.complaint:
                reason = replace(reason, hint=hint_about(observed.complaint))
            yield reason
    if positions.copies_outside_server(s, master):
        text = f"The master replicates from {observed.leader}, which is not monitored. It accepts no writes"
        how = "In a migration, cut over with REPLICAOF NO ONE on the master. Otherwise monitor that address instead"
        yield because(Code.MASTER_IS_REPLICA, text, how=how)
    if observed.loading and observed.command.open:
        text = "The master is loading its data. Nobody can read or write before that is done"
        hint = f"Wait: no promotable replica is in sync. To risk data loss instead: SENTINEL FAILOVER {master.name}"
        if any(code is Code.LOADING for code, _, _ in doubts):
            hint = "An in-sync replica takes over after down-after-milliseconds, unless failovers are paused"
        yield Reason(code=Code.LOADING.value, text=text, hint=hint)
    if (held_since_ms := observed.greeting.held_since_ms) is not None and not master.s_down:
        text = (
            f"The master answers, but has held its writers back for {length(s.now_ms - held_since_ms)} (CLIENT PAUSE)"
        )
        yield because(Code.WRITERS_PAUSED, text)
    if not observed.refuses_login:  # else that is told already, and the rest only follows from it
        for reason in refusals(observed, master):
            yield replace(reason, text=f"The master{reason.text.removeprefix('It')}")
    for replica in master.replicas.values() if master.failover is None else ():
        foreign = belonging.foreign_server(s, master, replica.address)
        if foreign is not None and s.server(master, replica.address).command.open:
            text = f"The server at {shown(s.state, replica.address)}{foreign.text.removeprefix('It')}"
            yield replace(foreign, text=text)
            continue
        if replica.role is Role.MASTER and not replica.s_down:
            text = f"{shown(s.state, replica.address)} is a master, too, by its own word: what is written there is lost"
            yield because(Code.SAYS_MASTER, text)
        yield from _unseen(s, master, replica)
    yield from _stuck_leaders(s, master)
    yield from _unresolved(s, master.address)
    yield from (_why_unusable(one) for one in advice.announced_badly(s, master))
    if is_loopback(s.state.ip(master.address.host)):
        elsewhere = [peer.address for peer in master.peers.values() if _is_elsewhere(s, peer.address)]
        if elsewhere:
            text = f"{master.address} is another machine for sentinel {shown(s.state, elsewhere[0])}"
            yield because(Code.FOREIGN_LOOPBACK, text, how="monitor the master under another one, on all sentinels")
    for address, heard_at_ms in s.observations.copies.items():
        if s.now_ms - heard_at_ms < RECENT_MS:
            port = s.state.settings.announce_port or s.state.own_port
            here = Address(s.state.settings.announced_ip or observed.local_host or "this machine", port)
            text = f"The sentinels at {here} and {address} have the same id: together they have one vote"
            yield because(Code.COPIED_ID, text)
    if found.usable == master.votes_needed:
        one = "one" if found.usable == master.voters else "one more"
        text = f"{found.usable} of {master.voters} sentinels can vote. If {one} fails, no failover is possible"
        missing = _missing(s, master)
        yield because(Code.NO_SPARE_SENTINEL, text + missing, how=_how_to_spare(s, master, found, missing))


def _stuck_leaders(s: Situation, master: Master) -> Iterator[Reason]:
    """`conflicts.end_stuck_failover`, told. A leader that ends its failover by itself asks no more once the master is
    down."""
    lately_ms = max(master.s_down_since_ms or 0, s.now_ms - 3 * s.state.timing.ask_period_ms)
    for run_id, peer in master.peers.items():
        if conflicts.still_led_at_ms(s, master, run_id) > lately_ms:
            left_ms = conflicts.freed_after_ms(s, master) - s.now_ms
            when = f"in {length(left_ms)}" if left_ms > 0 else "as soon as a majority is heard"
            text = f"Sentinel {shown(s.state, peer.address)} still leads the last failover, and gives no vote"
            yield because(Code.STUCK_LEADER, f"{text}. It is made to end it {when}", master=master.name)


def _why_unusable(one: Unusable) -> Reason:
    who = f"Sentinel {one.run_id[:8]} says that it is at" if one.run_id is not None else "The master lists a replica at"
    text = f"{who} {one.host}, which cannot be used: {one.fault}"
    return because(Code.UNUSABLE_ADDRESS, text, how=advice.address_to_correct(one))


def _how_to_spare(s: Situation, master: Master, found: QuorumView, missing: str) -> str:
    if master.voters < 3:
        return "Run at least three sentinels, on three machines"
    if missing:
        down = [run_id for run_id, peer in master.peers.items() if _is_missing(s, peer)]
        if any(one.run_id in down for one in s.observations.strangers.values()):
            return COMPARE_SECRETS
        return THEY_RUN if all(advice.is_heard(s, master, one) for one in down) else START_THEM
    lower = advice.lower_quorum(s, master, found, "Lower the quorum on all")
    if master.settings.quorum > master.voters // 2 + 1 and lower:
        return lower
    return "Put the one in order that cannot vote"


def _unseen(s: Situation, master: Master, replica: Replica) -> Iterator[Reason]:
    """A server that has refused our login since the last switch may be the old master, which nobody could stop."""
    observed = s.server(master, replica.address)
    if observed.refuses_login and observed.info_at_ms is None and not s.server(master).refuses_login:
        for reason in refusals(observed, master):
            text = f"{shown(s.state, replica.address)} refuses the login of this Sentinel"
            more = "If it was the master before, it may still take writes, and they are lost"
            yield replace(reason, text=f"{text}. {more}")


def _doubt(code: Code, for_ms: Millis, limit_ms: Millis, complaint: str) -> str:
    follows = f"It counts as down after {length(limit_ms)}" if for_ms <= limit_ms else "It counts as down"
    match code:
        case Code.MASTER_SILENT if complaint:
            return f"The master has answered with an error for {length(for_ms)}: {complaint}. {follows}"
        case Code.MASTER_SILENT:
            return f"The master has not answered for {length(for_ms)}. {follows}"
        case Code.MASTER_GONE:
            return f"The process of the master is gone: connections have been refused for {length(for_ms)}. {follows}"
        case Code.FOREIGN_MASTER:
            return f"Another server has been at the address of the master for {length(for_ms)}. {follows}"
        case Code.MASTER_IS_REPLICA:
            return f"The master has said for {length(for_ms)} that it is a replica. {follows}"
        case Code.MASTER_LOST_DATA:
            return "The master has restarted, and cannot prove that it has a replica's writes. It counts as down"
        case _:
            return f"The master was started again {length(for_ms)} ago and does not answer yet. {follows}"


def _unresolved(s: Situation, address: Address) -> Iterator[Reason]:
    if s.state.ip(address.host) == "":
        yield because(Code.NAME_UNRESOLVED, f"The name {address.host} has no address")
    elif address.host in s.observations.unresolvable:
        text = f"The name {address.host} has no address any more. This Sentinel still uses {s.state.ip(address.host)}"
        yield because(Code.NAME_UNRESOLVED, text)


def _is_elsewhere(s: Situation, address: Address) -> bool:
    return not is_loopback(s.state.ip(address.host) or "127.0.0.1")


def _is_here(s: Situation, master: Master) -> bool:
    """Whether the master is on this machine."""
    return s.server(master).local_host == s.state.ip(master.address.host)


def _of_place(s: Situation, master: Master, address: Address, how: str) -> Iterator[Reason]:
    """What is wrong with the address of a replica or sentinel. A loopback address means this machine: that is right if
    the master is here, too."""
    ip = s.state.ip(address.host)
    yield from _unresolved(s, address)
    if ip and is_loopback(ip) and _is_elsewhere(s, master.address) and not _is_here(s, master):
        text = f"It is announced as {address}, which means this machine here and another one elsewhere"
        yield because(Code.FOREIGN_LOOPBACK, text, how=how)


def _is_leaving(s: Situation, leaving: Leaving, key: Address | RunId) -> str:
    """That somebody who is down will be forgotten, if that is so."""
    if key not in leaving:
        return ""
    successor, at_ms = leaving[key]
    when = f"in {length(at_ms - s.now_ms)}" if at_ms > s.now_ms else "soon"
    return f". {shown(s.state, successor)} came in its place, so it is forgotten {when}"


def _of_replica(s: Situation, master: Master, replica: Replica, ranking: Ranking, leaving: Leaving) -> ReplicaOutlook:
    address = replica.address
    causes = (
        *refusals(s.server(master, address), master),
        *_of_place(s, master, address, "replica-announce-ip there"),
        *_of_replication(s, master, replica),
        *_of_data(s, master, replica),
    )
    refused = ranking.refused.get(address)
    if refused is not None:
        if s.server(master, address).refuses_login:
            refused = replace(refused, hint="")  # the login has the right one
        if replica.s_down and (told := _is_leaving(s, leaving, address)):
            refused = replace(refused, text=refused.text + told, hint="")
        more = [one for one in causes if one != refused and (refused.code, one.code) != SAME_CAUSE]
        return ReplicaOutlook(refused=(refused, *more), behind=None, problems=())
    return ReplicaOutlook(refused=(), behind=ranking.behind.get(address), problems=causes)


def _of_data(s: Situation, master: Master, replica: Replica) -> Iterator[Reason]:
    """While the master is down, it matters that a replica cannot be placed on its timeline."""
    observed = s.server(master, replica.address)
    if master.s_down and master.ledger.entries and observed.keys and not replica.s_down:
        if not positions.timeline_of(s, master).places(observed.point):
            yield UNPLACED


def _of_replication(s: Situation, master: Master, replica: Replica) -> Iterator[Reason]:
    observed = s.server(master, replica.address)
    if observed.info_at_ms is None or replica.s_down or master.s_down or replica.role is not Role.REPLICA:
        return
    if observed.loading or s.server(master).loading:
        return  # before that is done there is no link
    if positions.follows_another(s, master, observed):
        other = observed.leader
        yield because(Code.FOLLOWS_ANOTHER, f"It follows {other}, not the master")
    elif not observed.master_link_up:
        for_ms = observed.master_link_down_ms
        text = "It has never had a link to the master"
        if for_ms != NEVER_SYNCED_MS:
            text = f"It has had no link to the master for {length(for_ms)}"
        yield because(Code.LINK_DOWN, text)


def _of_peer(s: Situation, master: Master, peer: Peer, found: QuorumView, leaving: Leaving) -> Iterator[Reason]:
    observed, opinion = s.peer(peer.run_id), s.opinion(master, peer.run_id)
    if not trust.may_answer(s.state, peer.run_id, peer.address, proven=observed.proven):
        text = "It has not proven that it has our secret, so nothing that it says counts"
        yield because(Code.SENTINEL_UNPROVEN, text)
    elif peer.s_down:
        text = f"It is down: no good answer for {length(s.now_ms - observed.last_ok_at_ms)}"
        reason = because(Code.SENTINEL_DOWN, text, how=advice.forget(master, peer.run_id, found))
        if advice.is_heard(s, master, peer.run_id):
            reason = replace(reason, text=f"{text}, but its hellos still come", hint=THEY_RUN)
        if observed.complaint:
            text = f"{text}. It answers with an error: {observed.complaint}"
            reason = replace(reason, text=text, hint=hint_about(observed.complaint))
        told = _is_leaving(s, leaving, peer.run_id)
        yield replace(reason, text=text + told, hint="") if told else reason
    elif not observed.command.open:
        yield because(Code.UNCONNECTED, "There is no connection to it")
    if len(observed.moved_at_ms) == MOVES_KEPT and s.now_ms - observed.moved_at_ms[0] < RECENT_MS:
        yield because(Code.COPIED_ID, "Its hellos come from two addresses in turn: two sentinels have this id")
    yield from refusals(observed, None)
    yield from _of_place(s, master, peer.address, "sentinel announce-ip in its file")
    named = master_named_by(master, opinion)
    if named is not None and not s.state.same_address(named, master.current_address):
        text = f"It names {named} as the master, and this sentinel {shown(s.state, master.current_address)}"
        yield because(Code.OTHER_MASTER, text, master=master.name)


def master_named_by(master: Master, opinion: Opinion) -> Address | None:
    """Which address a sentinel named in its last hello; None if it has said none since the last change of master."""
    said = opinion.known_hello
    if said is None or opinion.hello_at_ms < (master.changing_since_ms or 0):
        return None
    return said.named
