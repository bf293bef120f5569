"""Which server has every confirmed write, or why that cannot be known (docs/durable-internals.md, "The rule").

With W as the number of replicas that must confirm a write, a confirmed write is on W + 1 servers (``membership.py``).
A leader first detaches all but at most W servers from replication (``decide/durable.py``, ``detach_address.py``). The
rest can confirm nothing more, and at least one detached server has each confirmed write. Only then does it choose:

``choose`` has the steps in order. They rest on ``rule.py`` (whether enough servers answer), ``fence.py`` (whether the
old master has stopped) and ``completeness.py`` (who has the highest position).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.reasons.reason import Code, Reason, because, length, listed, size
from trio_sentinel.model.reasons.wording import Phrase
from trio_sentinel.model.servers import connectivity, host_silence, identity, zones
from trio_sentinel.model.servers.data import flushing, positions, restarts
from trio_sentinel.model.servers.data.ranking import Ranking, rank
from trio_sentinel.model.servers.durable import (
    completeness,
    copies,
    detach_address,
    fence,
    holders,
    lockout,
    markers,
    membership,
    rule,
)
from trio_sentinel.model.servers.overrides import unconfirmed
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis

SILENT_MS: Final = 1000
"""A server that leaves a PING unanswered for longer is not expected to accept a command."""


class Choice(Struct, frozen=True):
    """The server that becomes the master, which may be the present one, or else the reason against any."""

    address: Address | None
    refusal: Reason | None = None
    not_chosen: Mapping[Address, Reason] = {}
    preferred: Address | None = None
    source: Address | None = None
    """A server that must not be promoted, from which the chosen one has to copy confirmed writes first."""
    ranking: Ranking = Ranking(None, {}, {})
    """The order of the replicas, where that alone has decided (``servers/selection.py``)."""
    forgettable: tuple[Address, ...] = ()
    """The replicas whose removal would end the refusal, and lose no write."""
    doubt: str | None = None
    """Empty if it is proven that no other server has a confirmed write that this one lacks. Else what it can lack."""


def reachable(s: Situation, master: Master) -> list[Address]:
    """The servers that a leader could detach now."""
    found, silent_ms = [], s.limit_ms(master, SILENT_MS)
    for address in membership.members(master):
        observed = s.server(master, address)
        answers = observed.silent_since_ms is None or s.now_ms - observed.silent_since_ms <= silent_ms
        answers = answers and not host_silence.is_silent(s, observed)
        obeys = not (observed.loading or observed.denied_commands or observed.ping_error)
        if answers and obeys and identity.is_ours(observed) and observed.data is not None:
            found.append(address)
    return found


def expected(s: Situation, master: Master, *, master_lost: bool = False) -> Choice:
    """What a leader would choose now. `master_lost`: as if the master did not answer."""
    return choose(s, master, [one for one in reachable(s, master) if not (master_lost and one == master.address)])


def choose(s: Situation, master: Master, detached: Collection[Address]) -> Choice:
    """The choice among servers whose positions no longer change. Refusals that need an operator come before waits, so
    that a wait which is announced does end by itself."""
    replicas, known = s.confirmations(master), holders.conditions(s, master, detached)
    counted = holders.counted(known, replicas)
    assert replicas > 0
    assert master.address in known, "the master is never superseded"

    # 0. After a rescue without replicas, the master alone has its writes, and no fence would stop it.
    if unconfirmed(s, master) and (own := known[master.address]) is not rule.Holder.DAMAGED:
        refusal = because(Code.SOLE_HOLDER, address=master.address)
        return Choice(None, refusal) if own is rule.Holder.MISSING else Choice(master.address)

    # 1. Each confirmed write must have reached a server that answers.
    are_enough = rule.may_choose(counted, replicas, waited=holders.may_be_given_up(s, master, known))
    if not (detached and are_enough and membership.is_informed(s, master)):
        return Choice(None, holders.too_few(s, master, known))

    # 2. More than W others could be a master and its replicas, whatever data they have.
    away = [one for one in membership.everyone(s, master) if one not in detached]
    if len(away) > replicas and not fence.have_masters_stopped(s, master, detached):
        return _unfenced(s, master, away)

    # 3. Whoever is promoted overwrites the others, so it must have the confirmed writes of all of them.
    complete, rivals, at_most_bytes = copies.compare(s, master, detached, known)
    if not complete:
        return Choice(None, because(Code.DIVERGED, servers=_listed(detached), master=master.name))
    assert set(complete) <= set(detached), "an attached server can still confirm writes"
    best = _best(s, master, detached, complete)
    if best.address is None:
        return best
    assert (best.source or best.address) in complete

    # 4. With flushing, nothing is guessed that a missing server could settle. Only detached servers are counted.
    missing = [one for one, its in known.items() if its is rule.Holder.MISSING]
    are_counted = all(detach_address.is_detached(s.server(master, one)) for one in detached)
    if rivals and missing and are_counted and flushing.is_in_use(s, master):
        uncounted = [one.address for one in rivals if one.range is None or one.range.bytes != 0]
        rewritten = _listed(uncounted or [one.address for one in rivals])
        refusal = because(Code.UNCOMPARED_FILES, rewritten=rewritten, servers=_listed(missing), master=master.name)
        return Choice(None, refusal)

    # 5. A short wait can save the last second: a missing holder may have it, or a server that is being measured.
    left_ms = holders.awaited_until_ms(s, master, known) - s.now_ms
    if not rule.may_choose(counted, replicas, waited=left_ms <= 0):
        return Choice(None, holders.awaited(s, master, known, left_ms))
    if measured := _measured(s, master, rivals):
        left = length(max(measured.values()) - s.now_ms)
        return Choice(None, because(Code.AWAITS_POSITION, servers=_listed(measured), left=left))

    # 6. With flushing, each new write must reach a disk.
    if are_counted and (rewriting := flushing.without_a_disk(s, master, best.address)):
        return Choice(None, because(Code.AWAITS_REWRITE, servers=_listed(rewriting)))
    overlap = Phrase.BYTES_OF_WRITES(size=size(at_most_bytes)) if at_most_bytes else Phrase.SINCE_MARKER()
    doubts = [overlap] if rivals else []
    if not rule.may_choose(counted, replicas, waited=False):
        doubts += [Phrase.LAST_SECOND(servers=_listed(missing))]
    return replace(best, doubt=", and ".join(doubts))


def _measured(s: Situation, master: Master, rivals: Sequence[completeness.Copy]) -> dict[Address, Millis]:
    """Until when running servers may be counted. That can decide only against a file with writes after its marker."""
    until_ms = {one.address: markers.measured_until_ms(s, master, s.server(master, one.address)) for one in rivals}
    can_decide = any(one.is_file and one.range and one.range.low[-1] > 0 for one in rivals)
    return {one: at_ms for one, at_ms in until_ms.items() if can_decide and at_ms > s.now_ms}


def _unfenced(s: Situation, master: Master, away: list[Address]) -> Choice:
    """A superseded replica has no write of its own, so forgetting it loses nothing."""
    refusal = because(
        Code.UNFENCED_REPLICA, servers=_listed([one for one in away if one != master.address]), master=master.name
    )
    retired = tuple(one for one in away if not membership.may_have_followed(s, master, one))
    return Choice(None, refusal, forgettable=retired if len(away) - len(retired) <= s.confirmations(master) else ())


def _listed(servers: Collection[Address]) -> str:
    return listed([*map(str, servers)])


def _best(s: Situation, master: Master, detached: Collection[Address], complete: Sequence[Address]) -> Choice:
    """The usual ranking decides between complete replicas. A drained one is better than no master."""
    ranking = rank(s, master, down=True)
    drained = [one for one, why in ranking.refused.items() if why.code == Code.DRAINED.code]
    ranked = [*filter(None, [ranking.best]), *ranking.behind]
    ranked.sort(key=lambda one: lockout.is_reached_only_locally(s, master, s.server(master, one)))
    ranked.sort(key=lambda one: connectivity.is_unconnectable(s, master, one))
    ranked += [one for one in drained if _is_eligible(s, master, one)]
    ranked.sort(key=lambda one: flushing.may_lack_file(s.server(master, one)))
    ranked.sort(key=lambda one: lockout.has_locked_out(s, s.server(master, one)))
    best = next((one for one in ranked if one in complete), None)
    if master.address in complete and (best is None or _is_master_better(s, master, best)):
        return Choice(master.address)
    if best is None:
        return _copy(s, master, [one for one in (*ranked, master.address) if one in detached], complete)
    lacking = {one: because(Code.LACKS_CONFIRMED) for one in ranked if one not in complete}
    not_chosen = {one: why for one, why in {**lacking, **ranking.not_chosen}.items() if one != best}
    return Choice(best, None, not_chosen, ranking.preferred if best == ranking.best else None)


def _copy(s: Situation, master: Master, eligible: list[Address], complete: Sequence[Address]) -> Choice:
    """Only servers that must not be promoted have every confirmed write, so an eligible one copies from them. An
    election would interrupt that."""
    servers = _listed(complete)
    if not eligible:
        return Choice(None, because(Code.UNPROMOTABLE, servers=servers, master=master.name))
    for observed in (s.server(master, one) for one in eligible):
        sources = (one for one in complete if s.server(master, one).durability.as_master)
        if not observed.master_link_up and any(s.follows(observed, one) for one in sources):
            return Choice(None, because(Code.COPYING, servers=servers, address=observed.address, master=master.name))
    return Choice(eligible[0], source=complete[0])


def _is_eligible(s: Situation, master: Master, replica: Address) -> bool:
    return s.server(master, replica).priority != 0 and zones.excluded(s, master, replica, None) is None


def _is_master_better(s: Situation, master: Master, replica: Address) -> bool:
    """Whether a complete master stays: it has more than a complete replica, or as much, and the replica's data is no
    easier to continue from. If no other sentinel reaches it, as behind a firewall, the replicas may not either."""
    known = s.server(master).durability
    if (is_locked := lockout.has_locked_out(s, s.server(master))) != lockout.has_locked_out(
        s, s.server(master, replica)
    ):
        return not is_locked
    if master.peers and known.reached_by_peer_at_ms < known.seen_at_ms <= s.now_ms - membership.INFORMED_MS:
        return False
    if markers.is_from_file(master, s.server(master, replica)):
        return True
    observed, timeline = s.server(master), positions.timeline_of(s, master)
    mine, its = timeline.position(observed.point), timeline.position(s.server(master, replica).point)
    return mine > its or (mine == its and observed.durability.intact)


def most_advanced(s: Situation, master: Master, replica: Address | None) -> Address | None:
    """For a rescue, which waits for no missing server. `replica` is the best one by the usual ranking."""
    answering = reachable(s, master)
    complete = copies.compare(s, master, answering, holders.conditions(s, master, answering)).complete
    if complete and replica not in complete:
        return complete[0]
    observed, timeline = s.server(master), positions.timeline_of(s, master)
    if complete or master.address not in answering:
        return replica
    if replica is None:
        return master.address
    other = s.server(master, replica)
    if observed.keys != 0 and other.keys == 0:
        return master.address
    if observed.keys != 0 and not timeline.places(observed.point):
        return replica if positions.is_in_sync(s, master, master.replicas[replica]) else master.address
    return master.address if timeline.position(observed.point) > timeline.position(other.point) else replica


def blocker(s: Situation, master: Master) -> Reason | None:
    """Why an election would be in vain. After a restart of the master it is held anyway: its replicas must be detached
    before they copy it."""
    refusal = expected(s, master).refusal
    if refusal is not None and restarts.serves_unverified(s, master):
        return None
    return refusal
