"""Which replica is promoted: the filters, one order, and why each other one lost (docs/data.md).

The position on the master's timeline comes first. Redis Sentinel's order (priority, offset, run ID) decides between
replicas that have the same data. While the master works, all replicas that receive its stream count as equal.
Among equals, a replica whose version or settings would lose data comes last (``comparison/``).

In a switchover, writers wait until the chosen replica has everything. Among those with the best priority, the replica
that was started last is chosen: in a rolling update, its next restart is the farthest away.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from msgspec import Struct

from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.reasons.reason import Code, Reason, because, length, listed, with_error
from trio_sentinel.model.records.ledger import NO_END, NO_REPLID, Point, Position, Timeline
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.servers import connectivity, identity, overrides, overwrites, relays, role_changes, zones
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.comparison.rules import LAG_BYTES
from trio_sentinel.model.servers.data import evidence, flushing, positions, power_failures
from trio_sentinel.model.servers.problems import denied_commands, refusal
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, Millis, Role

MISSED_PINGS = 5
"""As with Redis Sentinel, a replica is not promoted if it has not answered for this many PING periods."""
WAIT_MS = 20_000
"""How long sentinels wait for a server that may have more data."""
LONG_CUT_OFF_MS = 300_000
"""A replica that has missed more is stale, however long `down-after-milliseconds` is."""
FAR_BEHIND_MS = 10_000
"""What a restarted replica has missed is known only to within this time, the period of the master's INFO."""
FAILED_MS = 60_000
"""A failed promotion counts against a replica for this long."""
MOST_FAILURES = 2
"""After this many failures even a replica with older data is better: the master may never come back."""
SOON_BYTES = LAG_BYTES
"""Writers hardly notice it when a replica that is so far behind another one catches up."""
SHORT_LIFE_MS = 20_000
"""A server that has run no longer than this, and no longer before its last start, may be in a crash loop."""
RECONNECTED_MS = 2000
"""A server that works is connected again after this time."""
REJECTED_MS = 5000
"""A server that has rejected a connection counts as alive for this long. A new one is tried every second."""
OVERDUE_MS = 1000
"""A master that leaves a PING unanswered for longer may have stopped."""
REPOINTED_MS = 5000
"""The leader of a failover has usually repointed all replicas after this time."""
AWAY = frozenset(
    code.value for code in (Code.REPLICA_DOWN, Code.UNCONNECTED, Code.REPLICA_SILENT, Code.LOADING, Code.INFO_TOO_OLD)
)
"""A replica that is refused for one of these reasons may be back in a moment."""
UNPLACED = because(Code.UNKNOWN_DATA)


class Rank(NamedTuple):
    """The criteria in order of importance. The smallest is best, so amounts of data are negative."""

    no_data: bool
    """It has lost or never received the master's data."""
    no_successor: bool
    """It is not among the replicas that are ahead of a restarted master."""
    keeps_failing: bool
    """Its promotion has failed MOST_FAILURES times."""
    outdated: bool
    """By their provenance another one has been through a later failover, and no master vouches for it."""
    position: Position
    """How much of the master's timeline it has."""
    out_of_sync: bool
    """It has missed a part of the master's stream."""
    recorded_out_of_sync: bool
    """The ledger confirms that."""
    stray_master: bool
    """It reports that it is a master, and has nothing in common with the timeline."""
    beyond: int
    """How much it has that the timeline does not cover."""
    failures: int
    """How often its promotion has failed within FAILED_MS."""
    silent: bool
    """It has not answered INFO since the master went down, so it may hang."""
    unsafe: bool
    """It differs from the master in a way that would lose data."""
    unconnectable: bool
    """It accepts no new connections."""
    bad_relay: int
    """How many sentinels cannot use its relay."""
    priority: int
    """``replica-priority``, where Redis Sentinel's order begins."""
    strands: int
    """How many servers are too old to replicate it."""
    other_zone: bool
    """It is outside the master's zone."""
    ran_ms: Millis
    """Its uptime, in a switchover or while the master is loading."""
    offset: int
    """The rest of Redis Sentinel's order: replication offset, then run ID."""
    no_run_id: bool
    run_id: str


class Ranking(Struct, frozen=True):
    """The best replica, if any, and the reason for each other one."""

    best: Address | None
    refused: Mapping[Address, Reason]
    """Why these may not be promoted."""
    behind: Mapping[Address, Reason]
    """Why these come after the best one."""
    preferred: Address | None = None
    """A replica with a better priority than the best one, which was passed over, usually for its replication lag."""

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
    the last INFO does not count, and servers that got another master have closed all connections. The first
    reply after the change may have been in flight, and still have the old role."""
    observed = s.server(master, address)
    if reason.code == Code.SAYS_MASTER.value:
        return observed.info_asked_at_ms <= s.observations.masters[master.name].followed_at_ms
    reconnects = reason.code == Code.UNCONNECTED.value and is_connected_soon(s, observed)
    return reconnects or reason.code == Code.INFO_TOO_OLD.value


def is_connected_soon(s: Situation, observed: ServerObservation) -> bool:
    """Whether a server is connected, or has only just closed the connection, as it does when its role changes."""
    lost_now = s.now_ms - (observed.silent_since_ms or 0) < RECONNECTED_MS
    return observed.command.open or (lost_now and not observed.durability.refuses_connections)


def replicates_elsewhere(s: Situation, master: Master, address: Address) -> Reason | None:
    """A master hands over only to a direct replica. Just after a failover, replicas may still follow the old master."""
    observed, switched_at_ms = s.server(master, address), s.observations.masters[master.name].followed_at_ms
    if (observed.info_at_ms or 0) - switched_at_ms < REPOINTED_MS or master.replicas[address].role is not Role.REPLICA:
        return None
    is_elsewhere = positions.follows_another(s, master, observed)
    return because(Code.FOLLOWS_ANOTHER, leader=observed.replicates_from) if is_elsewhere else None


def disqualified(
    s: Situation,
    master: Master,
    replica: Replica,
    *,
    ordered: bool = False,
    down: bool | None = None,
    rescue: bool = False,
    into: str | None = None,
) -> Reason | None:
    """Why `replica` may not be promoted, or None. `ordered`: by an operator, who may accept that data are lost. `down`:
    as if the master were down, or were not. `rescue`: see ``decide/rescue.py``. `into`: the zone that an operator
    has chosen."""
    down = master.s_down if down is None else down
    observed = s.server(master, replica.address)
    timing = s.state.timing
    ok_ago_ms = s.now_ms - observed.last_ok_at_ms
    info_limit_ms = 5 * timing.ping_period_ms if down else 3 * timing.info_period_ms
    if observed.command.open and observed.foreign_reason:
        return identity.foreign_server(s, master, replica.address)
    if replica.s_down:
        silent = length(ok_ago_ms + observed.uncounted_silence_ms)
        return with_error(because(Code.REPLICA_DOWN, silent=silent), observed.ping_error)
    if not observed.command.open:
        return because(Code.UNCONNECTED)
    if replica.address.host in s.observations.addresses and (twin := _twin(s, master, replica)) is not None:
        return because(Code.NAME_SHARED, twin=twin)
    if is_silent(s, observed):
        return because(Code.REPLICA_SILENT, ago=length(ok_ago_ms), limit=length(MISSED_PINGS * timing.ping_period_ms))
    if (drained := overrides.drain_of(s, replica.address)) is not None:
        assert isinstance(drained.order.what, Drain)
        return because(Code.DRAINED, origin=drained.order.origin, machine=drained.order.what.machine)
    if observed.denied_commands:
        return next(denied_commands(observed.denied_commands, master))
    if observed.denied and (error := observed.missing_command) is not None:
        return refusal(error, master)
    if observed.priority == 0 and not rescue:
        return because(Code.PRIORITY_ZERO)
    if observed.loading:
        return because(Code.LOADING)
    if observed.info_at_ms is None or not observed.identified:
        return because(Code.NO_INFO_YET)
    if observed.data_run_id != observed.run_id:
        return because(Code.DATA_NOT_REPORTED)
    info_ago_ms = s.now_ms - observed.info_at_ms
    if info_ago_ms > info_limit_ms:
        return because(Code.INFO_TOO_OLD, ago=length(info_ago_ms), limit=length(info_limit_ms))
    is_judged = not (down and (ordered or s.confirmations(master)))  # durable mode asks who has every confirmed write
    if is_judged and (unfit := _unfit_data(s, master, replica)) is not None:
        return unfit
    if replica.role is not Role.REPLICA and not down:
        return because(Code.MASTER_AGAIN if s.same_server(replica, master) else Code.SAYS_MASTER, master=master.name)
    if not rescue and (zone := zones.excluded(s, master, replica.address, into)) is not None:
        return because(Code.ZONE_EXCLUDED, zone=zone, master=master.name)
    return None


def _twin(s: Situation, master: Master, replica: Replica) -> Address | None:
    """The server that has answered for a replica whose name has several addresses. For the other servers and for
    clients that name may lead elsewhere."""
    process, shared_names = s.server(master, replica.address).run_id, s.observations.addresses
    others = (one for one in (master.address, *master.replicas) if one.host not in shared_names)
    return next((one for one in others if process is not None and s.server(master, one).run_id == process), None)


def _unfit_data(s: Situation, master: Master, replica: Replica) -> Reason | None:
    """Why only an operator may decide that the data of this replica are good enough."""
    observed, at_master = s.server(master, replica.address), s.server(master)
    if (stale := staleness(s, master, replica)) is not None:
        return stale
    if _locks_us_out(s, at_master):
        linked = observed.master_link_up and not positions.follows_another(s, master, observed)
        # Without any INFO from the master, nothing shows that a lost link ended together with its last write.
        if not (positions.is_in_sync(s, master, replica) and (linked or at_master.wrote_at_ms is not None)):
            if not at_master.refuses_login:
                return because(Code.MASTER_REJECTS, error=at_master.ping_error)
            return because(Code.SYNC_UNKNOWN if linked else Code.MASTER_ALIVE, master=master.name)
    if _lacks_data(s, master, replica):
        return because(Code.NO_DATA, master=master.name)
    return None


def stale_after_ms(master: Master) -> Millis:
    """Redis Sentinel's limit is ten times `down-after-milliseconds`, the last of which follows the master's failure."""
    return min(max(9 * master.settings.down_after_ms, positions.LINK_MARGIN_MS), LONG_CUT_OFF_MS)


def staleness(s: Situation, master: Master, replica: Replica) -> Reason | None:
    """Why a replica has missed too much, whichever role it reports. The limit protects the master's data, so it ends
    when the master is back with less."""
    observed, limit_ms = s.server(master, replica.address), stale_after_ms(master)
    limit_ms = limit_ms if observed.master_link_down_ms > 0 else max(limit_ms, FAR_BEHIND_MS)
    if (missed_ms := positions.missed_ms(s, master, observed)) <= limit_ms:
        return None
    if positions.is_in_sync(s, master, replica) or evidence.is_ahead(s, master, replica):
        return None
    return because(Code.CUT_OFF, since=length(missed_ms), limit=length(limit_ms))


def _locks_us_out(s: Situation, at_master: ServerObservation) -> bool:
    """Whether the master is alive and rejects this sentinel's password, certificate or connection. It may well be
    serving other clients."""
    rejected_at_ms = at_master.rejected_at_ms
    if at_master.ping_error and rejected_at_ms is not None and s.now_ms - rejected_at_ms <= REJECTED_MS:
        return True
    return at_master.refuses_login and at_master.command.open


def _lacks_data(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica is empty because it has not copied the master. An in-sync replica is as empty as the master
    was, and an empty deployment needs a master too."""
    observed = s.server(master, replica.address)
    if observed.keys != 0:
        return False
    if s.server(master).keys == 0 and not any(s.server(master, address).keys for address in master.replicas):
        return False
    if power_failures.is_all_lost(s, master):
        return False
    follows = replica.role is Role.REPLICA and not positions.follows_another(s, master, observed)
    return not (follows and positions.is_in_sync(s, master, replica))


def has_the_only_data(s: Situation, master: Master) -> bool:
    """Whether the master was made a replica, follows no master, and all other servers are empty or stale. A promotion
    would delete what is left, so it must be the master again."""
    observed, replicas = s.server(master), [one for one in master.replicas.values() if not one.s_down]
    if master.role is not Role.REPLICA or observed.master_link_up or not observed.keys or not observed.command.open:
        return False
    leads = any(one.role is Role.MASTER and s.follows(observed, one.address) for one in replicas)
    unfit = (s.server(master, one.address).keys == 0 or staleness(s, master, one) for one in replicas)
    return bool(replicas) and not leads and all(unfit)


def rank(
    s: Situation,
    master: Master,
    *,
    ordered: bool = False,
    rescue: bool = False,
    moved: bool = False,
    down: bool | None = None,
    to: Address | None = None,
    successors: Collection[Address] = (),
) -> Ranking:
    """Choose among the replicas of `master` as they are known now. `ordered`, `rescue`: an operator wants it. `moved`:
    the master works, and hands over. `down`: as if the master were down, or were not. `to`: the replica that an
    operator has named, whose zone is then not excluded. `successors`: those that are ahead of a restarted master."""
    timeline, into = positions.timeline_of(s, master), None if to is None else zones.of_server(s, master, to)
    refused: dict[Address, Reason] = {}
    ranks: dict[Address, Rank] = {}
    strands = comparison.stranded_counts(s, master)
    for replica in master.replicas.values():
        reason = disqualified(s, master, replica, ordered=ordered, down=down, rescue=rescue, into=into)
        if moved and reason is None and (rewriting := flushing.without_a_disk(s, master, replica.address)):
            reason = because(Code.AWAITS_REWRITE, servers=listed([*map(str, rewriting)]))
        if reason is not None:
            refused[replica.address] = reason
        else:
            key = _rank_of(s, master, replica, timeline)._replace(strands=strands[replica.address])
            key = key._replace(no_successor=bool(successors) and replica.address not in successors)
            if moved and s.server(master, replica.address).durability.failed_connections:
                key = key._replace(unconnectable=True)
            ranks[replica.address] = key._replace(priority=0) if rescue else key
    if not ranks:
        return Ranking(None, refused, {})
    for one in overwrites.outdated(s, master, ranks):
        # One that is in sync has the master's latest writes, whatever a detached server has. But a master that reports
        # the replica role vouches for nothing: it may have lost its disk, and copied its predecessor.
        if ranks[one].out_of_sync or master.role is Role.REPLICA:
            ranks[one] = ranks[one]._replace(outdated=True)
    if moved or s.server(master).loading:
        most = max(-key.offset for key in ranks.values())
        ranks = {one: key._replace(ran_ms=_ran_ms(s, s.server(master, one), most, moved)) for one, key in ranks.items()}
    best, *others = sorted(ranks, key=lambda one: (ranks[one], one))
    behind = {one: _why_behind(s, master, timeline, (one, ranks[one]), (best, ranks[best])) for one in others}
    fit = [
        one for one in others if not ((its := ranks[one]).failures or its.unsafe or its.unconnectable or its.bad_relay)
    ]
    better = [one for one in fit if ranks[one].priority < ranks[best].priority]
    return Ranking(best, refused, behind, min(better, key=lambda one: ranks[one].priority, default=None))


def _rank_of(s: Situation, master: Master, replica: Replica, timeline: Timeline) -> Rank:
    observed, in_sync = s.server(master, replica.address), positions.is_in_sync(s, master, replica)
    point = observed.point or Point(NO_REPLID, 0)
    offset = point.offset
    if replica.role is Role.MASTER and observed.replid is not None:
        point = point._replace(offset=NO_END)  # it has all that its own replicas have, whichever INFO is newer
    streaming = in_sync and observed.master_link_up and _is_writing(s, master)  # its offset is out of date
    has_failed = s.now_ms - (replica.failed_at_ms or -FAILED_MS) < FAILED_MS
    failures = replica.failures if has_failed and not role_changes.is_promoted_late(s, master, replica) else 0
    stray = replica.role is Role.MASTER and (observed.replid is None or not timeline.places(point))
    position = timeline.position(None if stray else point)
    return Rank(
        no_data=_lacks_data(s, master, replica),
        no_successor=False,
        keeps_failing=failures >= MOST_FAILURES,
        outdated=False,
        position=(-NO_END,) if streaming else tuple([-offset for offset in position]),
        out_of_sync=not in_sync,
        recorded_out_of_sync=not in_sync and positions.is_recorded_out_of_sync(master, replica),
        stray_master=stray,
        beyond=0 if streaming else -timeline.beyond(point),
        failures=failures,
        silent=master.s_down and (observed.info_at_ms or 0) < (master.s_down_since_ms or 0),
        unsafe=bool(comparison.risks(s, master, replica.address)),
        unconnectable=connectivity.is_unconnectable(s, master, replica.address),
        bad_relay=len(relays.reporters(s, master, replica.address)),
        priority=observed.priority,
        strands=0,
        other_zone=zones.is_elsewhere(s, master, replica.address),
        ran_ms=0,
        offset=-offset,
        no_run_id=replica.run_id is None,
        run_id=(replica.run_id or "").lower(),
    )


def is_silent(s: Situation, observed: ServerObservation) -> bool:
    """Whether a replica has not answered for too long to be promoted."""
    return s.now_ms - observed.last_ok_at_ms > MISSED_PINGS * s.state.timing.ping_period_ms


def _is_writing(s: Situation, master: Master) -> bool:
    """Whether the master's stream is moving. A replica whose packets are dropped reports a link long after that."""
    observed = s.server(master)
    serves = identity.is_ours(observed) and not observed.loading and observed.restart is None
    answers = s.now_ms - (observed.ping_since_ms or s.now_ms) <= OVERDUE_MS
    return serves and answers and master.role is Role.MASTER and not master.s_down


def _ran_ms(s: Situation, observed: ServerObservation, most: int, needs_link: bool) -> Millis:
    """For how long a replica has run that can take over immediately. `most` is the highest offset of any."""
    is_ready = most - observed.repl_offset <= SOON_BYTES and (observed.master_link_up or not needs_link)
    if observed.started_at_ms is None or not is_ready:
        return NO_END
    ran_ms = s.now_ms - observed.started_at_ms
    crashes = observed.before_ran_ms is not None and max(observed.before_ran_ms, ran_ms) < SHORT_LIFE_MS
    return NO_END if crashes else ran_ms


# ---------------------------------------------------------------- reasons


def _why_behind(
    s: Situation, master: Master, timeline: Timeline, other: tuple[Address, Rank], first: tuple[Address, Rank]
) -> Reason:
    """The first place where two ranks differ decides."""
    (address, key), (best_address, best) = other, first
    observed = s.server(master, address)
    differs = (name for name, mine, its in zip(Rank._fields, key, best, strict=True) if mine != its)
    match next(differs, "run_id"):
        case "no_data":
            return because(Code.EMPTY)
        case "no_successor" | "outdated":
            return because(Code.OLDER_DATA)
        case "keeps_failing" | "failures":
            return because(Code.PROMOTION_FAILED)
        case "silent":
            return because(Code.NO_INFO_SINCE_DOWN)
        case "unsafe":
            return because(Code.UNSAFE_CHOICE)
        case "unconnectable":
            return because(Code.UNCONNECTABLE_CHOICE)
        case "bad_relay":
            return because(Code.RELAY_CHOICE)
        case "strands":
            return because(Code.STRANDS_OTHERS)
        case "priority":
            return because(Code.LOWER_PRIORITY, priority=key.priority, best=best.priority)
        case "other_zone":
            zone = zones.of_server(s, master, best_address)
            return because(Code.OTHER_ZONE, zone=zone, master=master.name, address=address)
        case "ran_ms":
            return because(Code.RUNS_LONGER)
        case "no_run_id":
            return because(Code.NO_RUN_ID)
        case "run_id" if master.ledger.entries and not timeline.places(observed.point):
            return because(Code.INCOMPARABLE)
        case "run_id":
            return because(Code.HIGHER_RUN_ID)
        case _ if key.stray_master:
            return because(Code.SAYS_MASTER)
        case _:
            return _why_less(timeline, observed, s.server(master, best_address))


def _why_less(timeline: Timeline, observed: ServerObservation, best: ServerObservation) -> Reason:
    mine, its = observed.point, best.point
    if mine is not None and its is not None and mine.replid == its.replid:
        if mine.offset < its.offset:
            return because(Code.LESS_DATA, offset=mine.offset, best=its.offset)
        if observed.master_link_down_ms == NEVER_SYNCED_MS:
            return because(Code.NEVER_SYNCED)
        return because(Code.OUT_OF_SYNC)
    if mine is None or its is None or not timeline.places(mine):
        return UNPLACED
    if timeline.missing(its, mine):
        return because(Code.OTHER_HISTORY)
    return because(Code.OLDER_DATA)
