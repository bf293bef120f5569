"""Whether enough sentinels can agree and vote, and what to do if they cannot."""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model.decide import election
from trio_sentinel.model.decide.member_expiry import full_size
from trio_sentinel.model.diagnosis import advice
from trio_sentinel.model.diagnosis.members import is_unproven
from trio_sentinel.model.diagnosis.quorum import Fit, fit
from trio_sentinel.model.diagnosis.steps import own_host, shown
from trio_sentinel.model.majorities import majority
from trio_sentinel.model.peers import reach, silence
from trio_sentinel.model.reasons.reason import (
    Code,
    Reason,
    because,
    length,
    listed,
    noted,
)
from trio_sentinel.model.reasons.wording import Note, Phrase
from trio_sentinel.model.servers.overrides import has_lost_sentinels, vacant_places
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Master,
)
from trio_sentinel.model.views import QuorumView


def not_agreed(s: Situation, master: Master) -> Reason:
    """Too few sentinels see the master as down, and what the others report."""
    opinions = []
    for run_id, peer in master.peers.items():
        if not (down := election.finds_down(s, master, run_id)):
            since = length(s.now_ms - s.opinion(master, run_id).answered_at_ms)
            phrase = Phrase.NO_OPINION if down is None else Phrase.SAYS_UP
            opinions.append(phrase(address=shown(s.state, peer.address), since=since))
    reason = because(
        Code.NEVER_REACHED if master.o_down else Code.NOT_AGREED,
        agreed=election.agreed(s, master),
        voters=master.voters,
        needed=master.votes_needed,
        quorum=master.settings.quorum,
    )
    return noted(reason, Note.OPINIONS, opinions=listed(opinions)) if opinions else reason


def too_few(s: Situation, master: Master, found: QuorumView) -> Iterator[Reason]:
    """The reasons for the result of `views.ckquorum`."""
    quorum, voters = master.settings.quorum, master.voters
    too_high = fit(quorum, voters) is Fit.TOO_HIGH
    if too_high:
        reason = because(Code.ALONE if voters == 1 else Code.QUORUM_TOO_HIGH, quorum=quorum, voters=voters)
        if unproven := _unauthenticated_peers(s, master):  # with a lower quorum, each could start a failover on its own
            yield noted(noted(reason, Note.UNPROVEN, unproven=listed(unproven)), Note.COMPARE_SECRETS)
        else:
            yield advice.lower_quorum(reason, Note.ELSE_LOWER_QUORUM, s, master, found)
    elif not found.quorum_reached:
        reason = because(Code.NO_QUORUM, usable=found.usable, voters=voters, quorum=quorum)
        yield advice.lower_quorum(_with_missing(reason, s, master), Note.OR_LOWER_QUORUM, s, master, found)
    if not found.majority_reached:
        reason = because(Code.NO_MAJORITY, usable=found.usable, voters=voters, needed=majority(voters))
        yield _with_missing(reason, s, master) if found.quorum_reached or too_high else reason  # else named above


def no_spare(s: Situation, master: Master, found: QuorumView) -> Iterator[Reason]:
    """Whether the loss of one more sentinel would prevent a failover."""
    if found.usable != master.votes_needed:
        return
    row = Code.NO_SPARE_SENTINEL if found.usable == master.voters else Code.NO_SPARE_LEFT
    reason = _with_missing(because(row, usable=found.usable, voters=master.voters), s, master)
    down = [run_id for run_id, peer in master.peers.items() if silence.is_missing(s, peer)]
    if master.voters < 3:
        yield noted(reason, Note.RUN_THREE)
    elif any(one.run_id in down for one in s.observations.strangers.values()):
        yield noted(reason, Note.COMPARE_SECRETS)
    elif down or "unproven" in reason.fields:
        yield noted(reason, Note.THEY_RUN if all(reach.is_heard(s, master, one) for one in down) else Note.START_THEM)
    elif fit(master.settings.quorum, master.voters) is Fit.ABOVE_MAJORITY:
        yield advice.lower_quorum(reason, Note.LOWER_QUORUM, s, master, found)
    else:
        yield reason


def lost_hosts(s: Situation, master: Master) -> Iterator[Reason]:
    """That sentinels which an operator has removed are not replaced yet. The step erases disks, so it names no host
    that runs: that may be the survivor, which has itself replaced a removed sentinel."""
    if master.voters >= (size := full_size(master)) or not has_lost_sentinels(s, master):
        return
    servers = (s.server(master, one) for one in (master.address, *master.replicas))
    running = [own_host(s, master), *(one.address.host for one in servers if one.command.open)]
    places = [one.host for one in vacant_places(s.state, master)]
    hosts = {s.state.named_host(one) for one in places if not any(s.state.same_host(one, its) for its in running)}
    if hosts:
        yield because(Code.HOSTS_LOST, voters=master.voters, size=size, hosts=listed(sorted(hosts)))


def _unauthenticated_peers(s: Situation, master: Master) -> list[str]:
    """The peers that claim to be sentinels of `master`, and would count if they authenticated."""
    strangers = [one for one in s.observations.strangers.values() if one.master == master.name]
    return [str(one.address) for one in strangers if one.run_id not in master.peers and not one.is_foreign]


def _with_missing(reason: Reason, s: Situation, master: Master) -> Reason:
    down, unproven = [], []
    for run_id, peer in master.peers.items():
        where, observed = shown(s.state, peer.address), s.peer(run_id)
        if is_unproven(s, peer):
            unproven.append(where)  # it may run
        elif silence.is_missing(s, peer):
            down.append(Phrase.DOWN_FOR(address=where, since=length(s.now_ms - observed.last_ok_at_ms)))
    if down:
        reason = noted(reason, Note.DOWN, down=listed(down))
    return noted(reason, Note.UNPROVEN, unproven=listed(unproven)) if unproven else reason
