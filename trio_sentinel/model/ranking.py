"""Which replica is promoted: the filters, one order, and why each other one lost (protocol/failover.md 3.3).

Stock's filters and order are kept, with these rules before them (defect Q8):

1. How much of the master's data a replica has comes first: offsets of different histories say nothing about each other
   (``histories.py``).
2. A replica without data is not promoted, unless an operator orders it: the master would copy it when it returns.
3. A server that says it is a master comes last, and only if the master is down: when an old master has just come back
   and the new one dies, there may never be another candidate. If it goes on from the master's history, somebody has
   promoted it already, and what it has of that history counts like the data of a replica.

And one after stock's priority: when the master is moved on purpose, its writers wait until the chosen replica has
everything, so a few bytes do not matter. The replica that was started last is the best one then. Where servers are
restarted one after the other in a fixed order, as in a rolling update, its next turn is the farthest away.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model import belonging, in_force
from trio_sentinel.model.histories import (
    NO_END,
    Data,
    compare,
    goes_on_from,
    is_older,
    lineage,
    shared,
    was_known_first,
)
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.problems import refusal, refused_orders
from trio_sentinel.model.reasons import Code, Reason, because, hint_about, length
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, Millis, Role

NEVER_SYNCED_MS = -1000
"""`master_link_down_since_seconds:-1` of a replica that never had its link up."""
LONG_CUT_OFF_MS = 300_000
"""Without an order of an operator, no replica is promoted if the master has written for longer without it: the limit of
stock with its default settings. There it is ten times `down-after-milliseconds`, so deployments that want a dead master
to be found soon may end without any."""
LINK_MARGIN_MS = 2000
"""How much earlier than the last answer of the master a link to it may have ended because the master died: INFO tells
whole seconds."""
INFO_STEP_MS = 1000
"""INFO tells whole seconds."""
FAILED_MS = 60_000
"""This long it counts that a replica did not become the master when it was told to."""
MOST_FAILURES = 2
"""After this many failures even a replica with older data is better: the master may never come back."""


class Fitness(enum.IntEnum):
    """What comes before priority and offset; the smallest is best."""

    FOLLOWED = 0  # by the configured master itself
    HAS_LOST_WRITES = 1  # it has writes that the master lost when it was started again
    UP_TO_DATE = 2
    SILENT = 3  # it has not answered INFO since the master went down, so it may hang
    CUT_OFF = 4
    OLDER_DATA = 5
    OTHER_HISTORY = 6
    FAILED = 7  # it was told to become the master again and again, and did not
    SAYS_MASTER = 8
    NO_DATA = 9  # only an operator can have it promoted, and only where nobody has any


class Rank(NamedTuple):
    """The smallest is best."""

    tier: Fitness
    """The fitness, but another history is no worse than an older part of the master's: what both have of that
    counts."""
    failures: int
    """How often it did not become the master when it was told to, lately."""
    lacks: int
    """Of one that has left the master's history: up to which offset it has that, negative."""
    fitness: Fitness
    never_synced: bool
    priority: int
    ran_ms: Millis
    """For how long it has run, if that matters."""
    missing: int
    """Up to which offset it has the master's data, negative."""
    more: int
    """The offset of its own data, negative."""
    no_run_id: bool
    run_id: str


ANY_TIME_MS = 2**62
"""Longer than any process has run."""
SOON_BYTES = 2**24
"""Writers hardly notice it when a replica that is so far behind another one catches up."""
SHORT_LIFE_MS = 20_000
"""A server that has run no longer than this, and no longer before its last start, may crash again and again."""
RECONNECTED_MS = 2000
"""A server that works is connected again after this time."""


class Ranking(Struct, frozen=True):
    """The best replica, if any, and the reason for each other one."""

    best: Address | None
    refused: Mapping[Address, Reason]
    """Why these may not be promoted."""
    behind: Mapping[Address, Reason]
    """Why these come after the best one."""

    @property
    def not_chosen(self) -> Mapping[Address, Reason]:
        """The reason for each but the best one."""
        return {**self.refused, **self.behind}

    @property
    def told(self) -> str:
        """Why these may not be promoted, in one line."""
        return "; ".join(f"{address}: {reason.text}" for address, reason in self.refused.items())


def is_ready_soon(s: Situation, master: Master, address: Address, reason: Reason) -> bool:
    """Whether a replica is refused only because its next INFO or connection has not come yet. After a change of master
    the last INFO does not count, and servers that got another master have closed all connections."""
    lost_at_ms = s.server(master, address).command.lost_at_ms
    lost_now = lost_at_ms is not None and s.now_ms - lost_at_ms < RECONNECTED_MS
    return reason.code == Code.INFO_TOO_OLD.value or (reason.code == Code.UNCONNECTED.value and lost_now)


def disqualified(
    s: Situation,
    master: Master,
    replica: Replica,
    *,
    ordered: bool = False,
    down: bool | None = None,
    rescue: bool = False,
) -> Reason | None:
    """Why `replica` may not be promoted, or None. `ordered`: by an operator, who may accept that data are lost. `down`:
    as if the master were down, or were not. `rescue`: see ``decide/rescue.py``."""
    down = master.s_down if down is None else down
    observed = s.server(master, replica.address)
    timing = s.state.timing
    ok_ago_ms, ok_limit_ms = s.now_ms - observed.last_ok_at_ms, 5 * timing.ping_period_ms
    info_limit_ms = 5 * timing.ping_period_ms if down else 3 * timing.info_period_ms
    if replica.s_down:
        reason = because(Code.REPLICA_DOWN, f"It is down: no good answer for {length(ok_ago_ms)}")
        if not observed.complaint:
            return reason
        text = f"{reason.text}. It answers with an error: {observed.complaint}"
        return replace(reason, text=text, hint=hint_about(observed.complaint))
    if not observed.command.open:
        return because(Code.UNCONNECTED, "There is no connection to it")
    if replica.address.host in s.observations.addresses and (twin := _twin(s, master, replica)) is not None:
        return because(Code.UNCONNECTED, f"There is no connection to it: its name has led to {twin}")
    if ok_ago_ms > ok_limit_ms:
        text = f"Its last good answer to PING came {length(ok_ago_ms)} ago, the limit is {length(ok_limit_ms)}"
        return because(Code.REPLICA_SILENT, text)
    if (foreign := belonging.foreign_server(s, master, replica.address)) is not None:
        return foreign
    if (drained := in_force.drain_of(s, replica.address)) is not None:
        where = str(drained.order.what).partition(" ")[2]
        return because(Code.DRAINED, f"It is about to stop: drained {drained.order.origin}", where=where)
    if observed.refused_orders:
        return next(refused_orders(observed.refused_orders, master))
    if observed.denied and (error := observed.missing_command) is not None:
        return refusal(error, master)
    if observed.priority == 0 and not rescue:
        return because(Code.PRIORITY_ZERO, "Its replica-priority is 0, so it is never promoted")
    if observed.loading:
        return because(Code.LOADING, "It is loading its data")
    if observed.info_at_ms is None or not observed.identified:
        return because(Code.INFO_TOO_OLD, "It has not answered INFO yet")
    if observed.told_by != observed.process:
        return because(Code.INFO_TOO_OLD, "It has not told yet which data it has loaded")
    info_ago_ms = s.now_ms - observed.info_at_ms
    if info_ago_ms > info_limit_ms:
        text = f"Its last INFO came {length(info_ago_ms)} ago, the limit is {length(info_limit_ms)}"
        return because(Code.INFO_TOO_OLD, text)
    if (lacks_ms := _written_without(s, master, observed)) > LONG_CUT_OFF_MS and not (ordered and down):
        text = f"The master has written for {length(lacks_ms)} without it, the limit is {length(LONG_CUT_OFF_MS)}"
        return because(Code.CUT_OFF, text)
    if not (ordered and down) and lacks_data(s, master, replica, observed):
        return because(Code.NO_DATA, "It has no data: its first copy is not complete", master=master.name)
    if replica.role is not Role.REPLICA and not down:
        return because(Code.SAYS_MASTER, "It says that it is a master")
    return None


def _twin(s: Situation, master: Master, replica: Replica) -> Address | None:
    """The server that has answered for a replica whose name has several addresses. For the other servers and for
    clients that name may lead elsewhere."""
    process, shared_names = s.server(master, replica.address).process, s.observations.addresses
    others = (one for one in (master.address, *master.replicas) if one.host not in shared_names)
    return next((one for one in others if process is not None and s.server(master, one).process == process), None)


def _written_without(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    """For how long the master has taken writes since the replica lost its link. The time after the death of the master
    does not count, nor what it needed to load its data."""
    wrote_at_ms = s.server(master).wrote_at_ms
    if observed.master_link_up or wrote_at_ms is None or observed.master_link_down_ms == NEVER_SYNCED_MS:
        return 0
    return max(0, wrote_at_ms - _link_lost_at_ms(observed))


def _link_lost_at_ms(observed: ServerObservation) -> Millis:
    """When a replica without a link to its master had one last."""
    return (observed.info_at_ms or 0) - observed.master_link_down_ms


def lacks_data(s: Situation, master: Master, replica: Replica, observed: ServerObservation) -> bool:
    """Whether a replica has no keys because it has not copied those of the master. One that was linked to the master
    until that died is as empty as the master was. An empty deployment needs a master, too."""
    if observed.keys != 0 or observed.info_at_ms is None:
        return False
    at_master = s.server(master)
    if at_master.keys == 0 and not any(s.server(master, address).keys for address in master.replicas):
        return False
    if replica.role is Role.MASTER:
        return True
    if observed.master_link_up:
        return follows_another(s, master, observed)
    if observed.master_link_down_ms == NEVER_SYNCED_MS:
        return True
    return at_master.keys is not None and not _was_linked(s, master, observed, _last_told(s, master))


def has_the_only_data(s: Situation, master: Master) -> bool:
    """Whether the master was made a replica, follows no master, and no other server has any data. To make one of these
    the master would delete what is left, so it must be the master again."""
    observed, replicas = s.server(master), [one for one in master.replicas.values() if not one.s_down]
    if master.role is not Role.REPLICA or observed.master_link_up or not observed.keys or not observed.command.open:
        return False
    leads = any(one.role is Role.MASTER and s.follows(observed, one.address) for one in replicas)
    return bool(replicas) and not leads and all(s.server(master, one.address).keys == 0 for one in replicas)


def _was_linked(s: Situation, master: Master, observed: ServerObservation, mine: str | None) -> bool:
    """Whether a replica has a link to the master, or had one until that died: then it has the master's data, whatever
    the master last said of its history, which is `mine`. One that still has an older history never got so far: it was
    just told to follow it."""
    at_master = s.server(master)
    kin, its = s.observations.masters[master.name].kin, observed.replid
    if is_older(kin, mine, its):
        return False
    other = its != mine and not goes_on_from(kin, its or "", mine or "")
    if other and _was_demoted(master, at_master):
        return False
    if other and not observed.master_link_up and _has_told_last(master, at_master):
        if not _was_linked_later(at_master, observed):
            return False
    if follows_another(s, master, observed) or observed.master_link_down_ms == NEVER_SYNCED_MS:
        return False
    return observed.master_link_up or _link_lost_at_ms(observed) >= at_master.last_ok_at_ms - LINK_MARGIN_MS


def _was_demoted(master: Master, at_master: ServerObservation) -> bool:
    """Whether somebody has made the master a replica. What it passes on since then are the data of another server."""
    return master.role is Role.REPLICA and (at_master.was_leading or (at_master.replid,) == master.histories[-1:])


def _was_linked_later(at_master: ServerObservation, observed: ServerObservation) -> bool:
    """Whether a replica still had its link to the master after this sentinel had lost its own connection. Then the
    master was started again meanwhile if the two have told different histories."""
    lost_at_ms = at_master.command.lost_at_ms
    if at_master.command.open or lost_at_ms is None or observed.conf_changed_at_ms > lost_at_ms:
        return False
    return _link_lost_at_ms(observed) - INFO_STEP_MS > lost_at_ms


def _has_told_last(master: Master, at_master: ServerObservation) -> bool:
    """Whether the master died with the history that it has told. A process keeps it for as long as it is a master, and
    another process would have needed a new connection."""
    told = at_master.told_as_master and at_master.replid is not None and at_master.told_by == at_master.process
    return told and at_master.identified and master.role is Role.MASTER


def sort_key(
    observed: ServerObservation, run_id: str | None, offset: int | None = None
) -> tuple[bool, int, Millis, int, bool, str]:
    """Smallest is best: synchronised, low priority number, high offset, then the run id."""
    never_synced = observed.master_link_down_ms == NEVER_SYNCED_MS and not observed.keys  # else started with its data
    offset = observed.repl_offset if offset is None else offset
    return never_synced, observed.priority, 0, -offset, run_id is None, (run_id or "").lower()


def rank(s: Situation, master: Master, *, ordered: bool = False, rescue: bool = False, moved: bool = False) -> Ranking:
    """Choose among the replicas of `master` as they are known now. `ordered`, `rescue`: an operator wants it. `moved`:
    the master works, and hands over."""
    refused: dict[Address, Reason] = {}
    eligible: list[tuple[Rank, Address]] = []
    told = _last_told(s, master)  # for all of them: there may be a thousand
    history = _newest_history(s, master, told)
    for replica in master.replicas.values():
        reason = disqualified(s, master, replica, ordered=ordered, rescue=rescue)
        if reason is not None:
            refused[replica.address] = reason
        else:
            observed = s.server(master, replica.address)
            failures = replica.failures if s.now_ms - (replica.failed_at_ms or -FAILED_MS) < FAILED_MS else 0
            fitness, common = _fitness(s, master, replica, observed, told, history)
            if ordered and master.s_down and lacks_data(s, master, replica, observed):  # else refused for that
                fitness = Fitness.NO_DATA
            elif failures >= MOST_FAILURES:
                fitness = Fitness.FAILED
            left = fitness in (Fitness.OLDER_DATA, Fitness.OTHER_HISTORY)
            tier, lacks = (Fitness.OLDER_DATA, -common) if left else (fitness, 0)
            offset = _offset(s, master, replica)
            order = sort_key(observed, replica.run_id, offset if left else common)
            key = Rank(tier, failures, lacks, fitness, *order[:4], -offset, *order[4:])
            eligible.append((key._replace(priority=0) if rescue else key, replica.address))
    if moved:
        eligible = [(key._replace(ran_ms=_ran_ms(s, master, one, eligible)), one) for key, one in eligible]
    eligible.sort()
    if not eligible:
        return Ranking(None, refused, {})
    first = eligible[0]
    for other in eligible[1:]:
        first = other if _is_better(s, master, other, first) else first
    eligible.remove(first)
    eligible.insert(0, first)
    best_key, best = first
    return Ranking(best, refused, {address: _why_behind(key, best_key) for key, address in eligible[1:]})


def _is_better(s: Situation, master: Master, other: tuple[Rank, Address], first: tuple[Rank, Address]) -> bool:
    """Whether a replica has what the first one has, and more, although the history of its data comes later."""
    (rank, one), (first_rank, first_one) = other, first
    here, there = s.server(master, one), s.server(master, first_one)
    fit = rank.fitness in (Fitness.UP_TO_DATE, Fitness.OLDER_DATA, Fitness.OTHER_HISTORY)
    if rank.failures or not fit:
        return False
    if _has_gone_on_unseen(s, master, one, first_one):
        return True
    if first_rank.fitness is Fitness.FOLLOWED:  # it has what its replicas have, though it may have told less
        return here.replid != there.replid and _has_more(s, master, one, first_one)
    kin = s.observations.masters[master.name].kin
    if there.keys == 0 and here.keys and shared(kin, (here.replid or "", 0), (there.replid or "", 0)) < 0:
        return True  # nothing shows that the data were deleted on purpose: the master may have lost its file
    at_master = s.server(master)
    if rank.fitness is first_rank.fitness is Fitness.OTHER_HISTORY and rank.lacks == first_rank.lacks:
        own = goes_on_from(kin, at_master.replid or "", here.replid or "")
        if own and here.replid not in lineage(kin, there.replid or ""):
            return True  # it has writes that the master lost, and the first one those of a fork
    untold = is_older(kin, here.replid, there.replid) and not (  # the master has not told its new history yet
        belonging.is_ours(at_master) and master.role is Role.REPLICA and at_master.replid == there.replid
    )
    restarted = first_rank.fitness is Fitness.HAS_LOST_WRITES or untold
    follows = rank.fitness is Fitness.UP_TO_DATE and master.replicas[one].role is Role.REPLICA
    if follows and restarted and (here.keys or 0) > (there.keys or 0):
        return True  # the master has taken more since its restart than it had lost
    alike = rank.fitness is first_rank.fitness and here.replid == there.replid  # there the priority comes first
    return not alike and _has_more(s, master, one, first_one)


def _has_gone_on_unseen(s: Situation, master: Master, one: Address, other: Address) -> bool:
    """Whether a replica has a history that began while this sentinel did not see the master, and more data than another
    one. A server tells two histories only, so after two restarts or promotions nothing connects it with the known ones.

    Offsets alone would not show that: they begin anew when a master loads an append-only file. And where the other one
    has a link to the master, or the history that it told last, the first one must have had a link, or got its history,
    since then. The same holds where it had a link after the start of the first one."""
    here, there, at_master = s.server(master, one), s.server(master, other), s.server(master)
    most, least = _offset(s, master, master.replicas[one]), _offset(s, master, master.replicas[other])
    if here.replid is None or there.replid is None or most <= least or (here.keys or 0) <= (there.keys or 0):
        return False
    kin = s.observations.masters[master.name].kin
    if shared(kin, (here.replid, most), (there.replid, least)) >= 0 or was_known_first(kin, here.replid, there.replid):
        return False
    told_last = there.replid == at_master.replid and at_master.told_by == at_master.process
    if master.role is not Role.MASTER or not (told_last or _was_linked_after_start_of(s, master, there, here)):
        return True
    linked_at_ms = 0 if here.master_link_down_ms == NEVER_SYNCED_MS else _link_lost_at_ms(here) - INFO_STEP_MS
    later = max(linked_at_ms, here.replid_since_ms) > (at_master.wrote_at_ms or 0)
    return later and not follows_another(s, master, here)


def _was_linked_after_start_of(s: Situation, master: Master, one: ServerObservation, other: ServerObservation) -> bool:
    """Whether a replica has a link to its master, or had one while the other one ran with the data of its file."""
    if one.master_host is None or follows_another(s, master, one) or one.master_link_up:
        return _has_link(s, master, one)
    if one.master_link_down_ms == NEVER_SYNCED_MS or other.master_link_down_ms != NEVER_SYNCED_MS:
        return False
    return (other.started_at_ms or s.now_ms - LINK_MARGIN_MS) <= _link_lost_at_ms(one) + INFO_STEP_MS


def _has_link(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica has said last that it has a link to its master."""
    return observed.master_link_up and observed.master_host is not None and not follows_another(s, master, observed)


def _ran_ms(s: Situation, master: Master, address: Address, eligible: Sequence[tuple[Rank, Address]]) -> Millis:
    """For how long a replica has run that can take over at once."""
    observed, most = s.server(master, address), max(-key.missing for key, _ in eligible)
    if observed.started_at_ms is None or most - observed.repl_offset > SOON_BYTES or not observed.master_link_up:
        return ANY_TIME_MS
    ran_ms = s.now_ms - observed.started_at_ms
    crashes = observed.before_ran_ms is not None and max(observed.before_ran_ms, ran_ms) < SHORT_LIFE_MS
    return ANY_TIME_MS if crashes else ran_ms


def _has_more(s: Situation, master: Master, one: Address, other: Address) -> bool:
    """Whether a replica has all data of another one, and more. What they have of the master's history may not tell it,
    where the master has died soon after its promotion."""
    here, there = s.server(master, one).replid, s.server(master, other).replid
    most, least = _offset(s, master, master.replicas[one]), _offset(s, master, master.replicas[other])
    if here is None or there is None or most <= least:
        return False
    return shared(s.observations.masters[master.name].kin, (here, most), (there, least)) >= least


def _offset(s: Situation, master: Master, replica: Replica) -> int:
    """How much a replica has read, or written if it says that it is a master."""
    observed = s.server(master, replica.address)
    if replica.role is Role.REPLICA:
        return observed.repl_offset
    return max(observed.written_offset or 0, observed.replid2_until - 1)


def _fitness(
    s: Situation, master: Master, replica: Replica, observed: ServerObservation, told: str | None, history: str | None
) -> tuple[Fitness, int]:
    """How fit a replica is, and up to which offset it has the master's data. `history`: the newest one of the
    master."""
    at_master, kin = s.server(master), s.observations.masters[master.name].kin
    offset = _offset(s, master, replica)
    data = compare(kin, at_master, history, observed, offset)
    common = offset
    if history is not None and observed.replid is not None:
        common = shared(kin, (history, NO_END), (observed.replid, offset))
    if replica.role is not Role.REPLICA:
        if _is_followed_by_master(s, master, replica):
            return Fitness.FOLLOWED, common
        return (Fitness.UP_TO_DATE if data is Data.LATER else Fitness.SAYS_MASTER), common
    never_led = master.role is Role.REPLICA and not _was_demoted(master, at_master)
    left = data in (Data.EARLIER, Data.BEFORE_RESTART)  # the master has another history since
    if never_led or (not left and _was_linked(s, master, observed, told)):
        data, common = Data.SAME, offset  # where the master was a replica all the time, nobody knows the right history
    if data is Data.OTHER:
        return Fitness.OTHER_HISTORY, common
    if data is Data.EARLIER:
        return Fitness.OLDER_DATA, common
    if _written_without(s, master, observed) > 10 * master.settings.down_after_ms:
        return Fitness.CUT_OFF, offset
    fell_at_ms = master.s_down_since_ms if master.s_down else None
    silent = fell_at_ms is not None and (observed.info_at_ms or 0) < fell_at_ms
    if silent:
        return Fitness.SILENT, offset
    return (Fitness.HAS_LOST_WRITES, offset) if data is Data.BEFORE_RESTART else (Fitness.UP_TO_DATE, common)


def _is_followed_by_master(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether the configured master is a replica of this server, as after an old file was written back. Any other
    choice would make a second master."""
    at_master = s.server(master)
    return master.role is Role.REPLICA and at_master.master_link_up and s.follows(at_master, replica.address)


def _last_told(s: Situation, master: Master) -> str | None:
    """The last history that the master has told. If it has told none since its promotion, a replica with a link to it
    does, or else it goes on from the history of the master before it, unless it had other data."""
    at_master, kin = s.server(master), s.observations.masters[master.name].kin
    told = at_master.replid
    if at_master.told_as_master:
        return told
    if _was_demoted(master, at_master) and kin.led is not None:
        return told if goes_on_from(kin, told or "", kin.led) else kin.led  # it may have copied other data since
    known = [s.server(master, one.address) for one in master.replicas.values() if one.role is Role.REPLICA]
    linked = [one.replid for one in known if _has_link(s, master, one)]
    for history in linked:  # after a full copy it does not tell from which one that goes on
        if history not in (None, told) and not is_older(kin, told, history):
            return history
    return kin.led if kin.led is not None and (told is None or goes_on_from(kin, kin.led, told)) else told


def _newest_history(s: Situation, master: Master, told: str | None) -> str | None:
    """The newest known history of the master. It may have begun one since it was last heard, by its promotion or a
    restart. Then the replicas that were linked to it tell that, and where its last process only said that it loads its
    data, they alone know what these are."""
    kin, at_master = s.observations.masters[master.name].kin, s.server(master)
    newest = told
    for replica in master.replicas.values():
        observed = s.server(master, replica.address)
        if replica.role is not Role.REPLICA or observed.replid is None or observed.master_host is None:
            continue
        if follows_another(s, master, observed):
            continue
        linked = observed.master_link_down_ms != NEVER_SYNCED_MS
        if told is not None:
            linked = _was_linked(s, master, observed, told)
        unheard = newest == told and at_master.told_by != at_master.process
        if linked and (newest is None or unheard or goes_on_from(kin, observed.replid, newest)):
            newest = observed.replid
    return newest


def follows_another(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica says that it replicates from somebody else than its master."""
    if observed.master_host is None:
        return False
    if s.state.settings.resolve_hostnames and s.awaits_ip(observed.master_host):
        return False  # it may be the right one
    return not s.follows(observed, master.address)


def _why_behind(key: Rank, best: Rank) -> Reason:
    """The first place where two ranks differ decides."""
    if key.fitness is not best.fitness:
        return because(*_WHY_UNFIT[key.fitness])
    if key.failures != best.failures:
        return because(*_WHY_UNFIT[Fitness.FAILED])
    if key.lacks != best.lacks:
        return because(Code.LESS_DATA, "The chosen one has more of the master's data")
    if key.never_synced != best.never_synced:
        return because(Code.NEVER_SYNCED, "It never finished a synchronisation")
    if key.priority != best.priority:
        text = f"Its replica-priority is {key.priority}, and that of the chosen one {best.priority}"
        return because(Code.LOWER_PRIORITY, f"{text}: the lowest comes first")
    if key.ran_ms != best.ran_ms:
        return because(Code.RUNS_LONGER, "Of those that can take over at once, the chosen one was started last")
    if (key.missing, key.more) != (best.missing, best.more):
        its, chosen = (key.missing, best.missing) if key.missing != best.missing else (key.more, best.more)
        text = f"Its replication offset is {-its}, and that of the chosen one {-chosen}"
        return because(Code.LESS_DATA, text)
    if key.no_run_id != best.no_run_id:
        return because(Code.NO_RUN_ID, "Its run id is not known yet")
    return because(Code.HIGHER_RUN_ID, "It is as good as the chosen one, whose run id comes first in the alphabet")


_WHY_UNFIT: dict[Fitness, tuple[Code, str]] = {
    Fitness.FOLLOWED: (Code.OLDER_DATA, "The configured master follows it, but the chosen one has more data"),
    Fitness.HAS_LOST_WRITES: (Code.OLDER_DATA, "The chosen one is followed by the configured master"),
    Fitness.UP_TO_DATE: (Code.OLDER_DATA, "The chosen one has more data, or is followed by the configured master"),
    Fitness.SILENT: (Code.INFO_TOO_OLD, "It has not answered INFO since the master went down"),
    Fitness.FAILED: (Code.PROMOTION_FAILED, "It was told to become the master just now, and did not"),
    Fitness.CUT_OFF: (Code.CUT_OFF, "It has had no link to the master for a long time"),
    Fitness.OLDER_DATA: (
        Code.OLDER_DATA,
        "It has not followed the master since that was promoted or started again, so its data are older",
    ),
    Fitness.OTHER_HISTORY: (Code.OTHER_HISTORY, "Its data are of another history than those of the master"),
    Fitness.SAYS_MASTER: (Code.SAYS_MASTER, "It says that it is a master"),
    Fitness.NO_DATA: (Code.LESS_DATA, "It has no data: its first copy is not complete"),
}
