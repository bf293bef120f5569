"""Which role a server starts in, and which replica could replace it. Pure: no I/O, and times are arguments.

1. The sentinels decide which server is the master. Every other one starts as its replica, whatever its files say.
   In durable mode that takes a majority of them, because one alone may have missed a failover. If one of them has
   voted in a newer election, the server starts detached.
2. The master may have less data on its disk than a replica has, and would overwrite that replica. So it compares
   positions as the sentinels do (``model/records/ledger.py``), and waits until a better replica has taken over. In
   durable mode it starts detached instead, and an election compares it with the others.
3. The first start of a deployment has nothing to compare. But a sentinel that has lost its state knows of no data
   either, so a majority of the configured sentinels must answer, and none of them may know of any. In
   durable mode, the server's own files must not show an earlier change of master either.
4. A replica lifts the fence of a durable master that has too few, although that may have been replaced. So it attaches
   only if enough sentinels remember their votes, and no election is open. Otherwise it waits, or starts detached.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from attrs import evolve, frozen

from trio_sentinel.model.majorities import is_majority, majority
from trio_sentinel.model.records.ledger import Fork, Point, Timeline, note_fork
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address
from trio_sentinel.serve.saved import Saved
from trio_sentinel.wire.fields import Fields, address_of, flags_of, number

SLACK_S: Final = 3.0
"""Servers count whole seconds, and a sentinel sends a PING each second."""
ALIVE_MS: Final = 5000
"""A sentinel may promote a replica that has answered it this recently."""
FORCED_MS: Final = 3000
"""After this time every stock sentinel knows of a forced failover."""
MAJORITY_S: Final = 5.0
"""Without a majority for this long, a server starts detached: sentinels with new addresses find each other only on a
running server."""
AWAY_S: Final = 10.0
"""How long a master waits for a replica that stopped together with it."""


@frozen(kw_only=True)
class Replica:
    """What is known of a server that follows the master, or did."""

    address: Address
    answers: bool = True
    """Whether this comes from its own INFO, and not from a sentinel."""
    is_reached: bool = True
    """Whether the sentinel has a connection to it too, and so could choose it."""
    is_unconnectable: bool = False
    """Whether it answers the sentinel, but has not accepted a new connection from this host."""
    is_master: bool = False
    follows: Address | None = None
    """The master that its own INFO names."""
    linked: bool = False
    """Whether it has a connection to that."""
    heard_at_s: float | None = None
    """When that connection last carried anything, by this host's clock."""
    unlinked_s: int | None = None
    """For how long it has had none; None when it has not had one since its own start."""
    priority: int = 100
    point: Point | None = None
    replid2: tuple[str, int] | None = None
    """With `second_repl_offset`."""
    has_keys: bool | None = None
    """None: unknown."""
    loading: bool = False
    full_sync: bool = False
    """Whether it is receiving or loading a snapshot of its master, or is known to wait for one."""
    reported_offset: int = 0
    """Its offset when a sentinel last asked, if it does not answer itself."""
    drained: bool = False
    loading_left_s: int = 0
    """How long it will at least go on loading, at its present speed."""
    wiped: bool = False
    """Whether a sentinel reports that it had no file, and has lost power."""
    lagging: bool = False
    """Whether a sentinel reports that it lacks more than the writes that were in flight."""
    away_s: float | None = None
    """If the sentinel does not reach it: for how long."""

    @property
    def is_eligible(self) -> bool:
        """Whether its role and the operator allow a promotion."""
        return self.priority > 0 and not (self.is_master or self.drained)


def replica_of_info(address: Address, info: Fields, now_s: float | None = None) -> Replica:
    """What a server's INFO reports. `now_s` is the time of day at which it arrived."""
    unlinked_s = number(info, "master_link_down_since_seconds", -1)
    linked = info.get("master_link_status") == "up"
    # Before Redis 6 the time of a server that was never linked is that since 1970.
    was_linked = 0 <= unlinked_s <= number(info, "uptime_in_seconds") + 1
    until = number(info, "second_repl_offset", -1)
    return Replica(
        address=address,
        is_master=info.get("role") == "master",
        follows=Address(str(info["master_host"]), number(info, "master_port")) if "master_host" in info else None,
        linked=linked,
        heard_at_s=now_s - number(info, "master_last_io_seconds_ago") if linked and now_s is not None else None,
        unlinked_s=unlinked_s if was_linked and not linked else None,
        priority=number(info, "slave_priority", 100),
        point=Point(str(info.get("master_replid", "")), number(info, "slave_repl_offset")),
        replid2=(str(info.get("master_replid2")), until) if until > 0 else None,
        loading=info.get("loading") == "1",
        loading_left_s=_loading_left_s(info),
        full_sync=info.get("master_sync_in_progress") == "1",
        has_keys=any(name.startswith("db") and name[2:].isdecimal() for name in info),
    )


def _loading_left_s(info: Fields) -> int:
    elapsed_s = number(info, "server_time_usec") // 1_000_000 - number(info, "loading_start_time")
    return at_least_left_s(number(info, "loading_eta_seconds"), elapsed_s)


def at_least_left_s(estimate_s: int, elapsed_s: int) -> int:
    """A server extrapolates from whole seconds, so a load that began a moment ago can seem a hundred times slower."""
    return estimate_s * (elapsed_s - 1) // elapsed_s if elapsed_s > 0 else 0


def replica_of_sentinel(fields: Fields) -> Replica:
    """What a sentinel reports of a replica."""
    away = not {"s_down", "disconnected"}.isdisjoint(flags_of(fields))
    linked = not away and fields.get("master-link-status") == "ok"
    unlinked_ms = number(fields, "master-link-down-time")
    return Replica(
        address=address_of(fields),
        answers=False,
        linked=linked,
        unlinked_s=unlinked_ms // 1000 if unlinked_ms > 0 and not (linked or away) else None,
        priority=number(fields, "slave-priority", 100),
        reported_offset=number(fields, "slave-repl-offset"),
        away_s=number(fields, "last-ok-ping-reply") / 1000 if away else None,
    )


@frozen(kw_only=True)
class Standing:
    """A sentinel's view of the master, with what the replicas report themselves."""

    address: Address
    silent_s: float = 0.0
    """How long ago the master last answered the sentinel."""
    down_after_ms: int = 30_000
    failing_over: bool = False
    paused: bool = False
    """Whether an operator has paused failover."""
    is_stock: bool = False
    """Whether the sentinel carries out a forced failover without consulting the others."""
    replicas: tuple[Replica, ...] = ()
    durable: int = 0
    """W in durable mode."""
    config_epoch: int = 0


def standing_of(
    master: Fields, replicas: Iterable[Replica], *, paused: bool = False, is_stock: bool = False, durable: int = 0
) -> Standing:
    """`master` is the answer to SENTINEL MASTER."""
    return Standing(
        address=address_of(master),
        silent_s=number(master, "last-ok-ping-reply") / 1000,
        down_after_ms=number(master, "down-after-milliseconds", 30_000),
        failing_over="failover_in_progress" in str(master.get("flags")),
        paused=paused,
        is_stock=is_stock,
        replicas=tuple(replicas),
        durable=durable,
        config_epoch=number(master, "config-epoch"),
    )


def relief_awaited(standing: Standing, me: Collection[Address]) -> list[Address]:
    """The replicas that a stopping one waits for: without it, the master has too few until they have caught up. `me`
    are its own addresses. One that is drained is about to stop too."""
    others = [one for one in standing.replicas if one.address not in me and not (one.drained or one.is_master)]
    missing = standing.durable - sum(one.linked for one in others)
    starting = (one for one in others if one.answers and not one.linked)
    coming = [one.address for one in starting if one.loading or one.full_sync or one.unlinked_s is None]
    return coming if 0 < missing <= len(coming) else []


class Lead(enum.IntEnum):
    """What a replica has beyond the files of the master."""

    NONE = 0
    POSSIBLE = 1
    """It may have more. The master waits for a limited time."""
    CERTAIN = 2
    """It has more or is loading it, or the master has nothing. Only an operator can let the master start."""


def lead_of(standing: Standing, replica: Replica, saved: Saved) -> Lead:
    """Compare a replica with what the master has on its disk."""
    in_sync, mine = is_in_sync(standing, replica), Point(saved.history, saved.offset)
    if not saved.any:
        return _lead_over_nothing(standing, replica, mine)
    if replica.is_master:
        # A promotion leaves a second replication ID. A server without one was started as the master by a sentinel that
        # had missed a failover, and would be promoted if this one stayed away.
        return Lead.NONE if replica.replid2 is None else Lead.POSSIBLE
    if replica.priority == 0 or (saved.is_log and _is_restart_safer(standing, replica, saved)):
        return Lead.NONE
    if replica.point is not None and not replica.loading and not saved.is_log:
        forks: dict[str, Fork] = {}
        if replica.replid2 is not None:
            note_fork(forks, replica.point.replid, *replica.replid2)
        timeline = Timeline([mine.replid, replica.point.replid] if in_sync else [mine.replid], forks)
        return Lead.CERTAIN if timeline.position(replica.point) > timeline.position(mine) else Lead.NONE
    if not saved.is_log and replica.loading and replica.full_sync:
        return Lead.CERTAIN  # until it has loaded the master's snapshot, and can be compared
    if in_sync and saved.history and replica.reported_offset > saved.offset:
        return Lead.CERTAIN
    left_with_it = replica.away_s is not None and replica.away_s <= standing.silent_s + SLACK_S
    return Lead.POSSIBLE if in_sync or (not saved.is_log and (replica.loading or left_with_it)) else Lead.NONE


def _is_restart_safer(standing: Standing, replica: Replica, saved: Saved) -> bool:
    """An append-only file lacks writes only after a power failure. So it is not worth waiting for a failover that is
    paused, or that would lose more: the file may have grown while a link was slow or silent, and a new master that
    accepts no connections is soon replaced in turn. Unless paused, it still waits for a failover that the asked
    sentinel leads."""
    was_silent = replica.heard_at_s is not None and saved.written_at_s > replica.heard_at_s + SLACK_S
    has_missed_writes = replica.lagging or was_silent
    would_lose = has_missed_writes or any(one.is_unconnectable for one in standing.replicas if one.is_eligible)
    return standing.paused or (would_lose and not standing.failing_over)


def _lead_over_nothing(standing: Standing, replica: Replica, mine: Point) -> Lead:
    """The same for a master without keys."""
    its = None if replica.loading or replica.is_master else replica.point
    if its is not None and mine.replid and its.replid == mine.replid and its.offset <= mine.offset:
        return Lead.NONE  # the keys were deleted on purpose
    if replica.wiped and not (replica.answers or standing.paused):
        return Lead.POSSIBLE  # if it is only partitioned
    if replica.has_keys is not False or replica.loading:
        return Lead.CERTAIN
    could_take_over = is_in_sync(standing, replica) and not standing.paused
    return Lead.POSSIBLE if replica.is_master or could_take_over else Lead.NONE


def history_of(info: Fields) -> dict[str, int]:
    """Up to which offset the server with this INFO has each replication ID that it reports."""
    ends = {
        info.get("master_replid2"): number(info, "second_repl_offset") - 1,
        info.get("master_replid"): number(info, "master_repl_offset", -1),
    }
    return {str(replid): end for replid, end in ends.items() if replid and end >= 0}


def master_has(info: Fields, saved: Saved) -> bool:
    """Whether the master with this INFO is known to have all the data in a server's files."""
    return saved.offset <= history_of(info).get(saved.history, -1)


def is_in_sync(standing: Standing, replica: Replica) -> bool:
    """Whether a replica had its link to the master until that ended. A link to another server shows nothing: that one
    may be a replaced master."""
    if any(one.address == replica.follows for one in standing.replicas):
        return False
    return replica.linked or (replica.unlinked_s is not None and replica.unlinked_s <= standing.silent_s + SLACK_S)


def with_waiting_replicas(standing: Standing, master_info: Fields) -> Standing:
    """Only the master knows that a replica waits for its snapshot, behind a sync delay or another child process. It may
    list that one under another address, so each replica without a link counts. A backup tool is listed with port 0."""
    listed = (text for name, text in master_info.items() if name.removeprefix("slave").isdecimal())
    if all(",state=online" in text or ",port=0," in text for text in listed):
        return standing
    return evolve(standing, replicas=tuple(evolve(one, full_sync=not one.linked) for one in standing.replicas))


def can_take_over(replica: Replica) -> bool:
    """Whether a replica can take the place of a master that runs, now or in a moment: one that was just started has no
    link yet. One that has had none for long, and is not resynchronising, is not worth a wait without writes."""
    is_coming = replica.full_sync or replica.loading or (replica.unlinked_s or 0) <= SLACK_S
    return replica.is_eligible and (replica.linked or (replica.answers and is_coming))


def has_only_copy(standing: Standing) -> bool:
    """Whether a stopping master's new writes would reach no replica that can take over. Durable mode has its own fence,
    and a failover in flight is about to save the server's settings."""
    is_replicated = any(can_take_over(one) and one.linked for one in standing.replicas)
    return not (is_replicated or standing.durable or standing.failing_over)


def may_force(standing: Standing, ahead: Iterable[Replica]) -> bool:
    """Whether a forced failover may be requested for a master that is dead. It waits for no better replica and
    accepts an empty one, so an eligible in-sync one must be there, or all of them with data. Where one is in flight,
    Redis Sentinels that find the master dead by themselves could promote another replica in the same epoch."""
    if standing.failing_over or standing.paused:
        return False
    complete = all(one.has_keys and one.is_reached and not one.loading for one in standing.replicas)
    if any(one.has_keys is False for one in standing.replicas):
        ahead = [one for one in ahead if one.answers]  # a sentinel reports a dead one as linked until it marks it down
    if not complete and not any(is_in_sync(standing, one) and one.is_eligible and not one.loading for one in ahead):
        return False
    return not standing.is_stock or standing.down_after_ms - standing.silent_s * 1000 > FORCED_MS


@frozen(kw_only=True)
class Vote:
    """The master that one sentinel advertises."""

    master: Address
    config_epoch: int = 0
    sentinels: int = 1
    """How many sentinels it knows, including itself."""
    configured: int = 1
    """How many sentinels ``serve`` was given. Unlike a sentinel's state, that number survives the loss of a disk."""
    replicas: int = 0
    """How many replicas it knows."""
    members: frozenset[Address] = frozenset()
    """Their addresses. Redis Sentinel is not asked for them."""
    durable: int = 0
    """W in durable mode."""
    leader_epoch: int = 0
    """The last epoch in which it has voted for a leader."""

    @property
    def knows_of_data(self) -> bool:
        """Whether it has seen a replica or a failover, so that the deployment is not new."""
        return self.replicas > 0 or self.config_epoch > 0


@frozen(kw_only=True)
class Start:
    """Start the server."""

    master: Address | None
    """The server to replicate from, or the address that marks a detached server. None: it is the master."""
    blocked_by_pause: bool = False
    """Whether it needs an election, which a pause prevents."""
    lost_data: bool = False
    """Whether it is an empty master in a deployment that has had a failover."""
    waited_s: float | None = None
    """The time limit that ended its wait for a replica."""


@frozen(kw_only=True)
class AwaitMajority:
    """Ask again, because too few sentinels advertise the master."""

    agreeing: int
    needed: int
    since_s: float | None = None
    """When the time limit began, if there is one. The next step needs it."""
    is_first_start: bool = False
    needs_witness: bool = False
    has_had_other_masters: bool = False


@frozen(kw_only=True)
class AwaitReplica:
    """Ask again, because a replica should take over."""

    replica: Replica
    lead: Lead
    since_s: float
    """When the time limit began. The next step needs it."""
    requests_failover: bool


def missing_majority(master: Address, votes: Sequence[Vote], *, is_first_start: bool = False) -> AwaitMajority | None:
    """What keeps a server from accepting `master`; None if nothing does. A vote counts only if no other master has a
    higher config epoch. Outside durable mode, only the first start needs a majority."""
    if votes and not (is_first_start or any(one.durable for one in votes)):
        return None
    needed = majority(max([len(votes), *(max(one.sentinels, one.configured) for one in votes)]))
    rival_epoch = max((one.config_epoch for one in votes if one.master != master), default=0)
    agreeing = sum(one.master == master and one.config_epoch >= rival_epoch for one in votes)
    if agreeing >= needed:
        return None
    return AwaitMajority(agreeing=agreeing, needed=needed, is_first_start=is_first_start)


def _is_first_start(standing: Standing | Address, saved: Saved, votes: Sequence[Vote]) -> bool:
    """Whether this server would become the master without a comparison, because no sentinel knows another one. In the
    default mode, a master with data of its own needs none."""
    if not isinstance(standing, Standing) or standing.replicas or any(one.knows_of_data for one in votes):
        return False
    return bool(standing.durable) or not saved.any


def successor_of(master: Address, votes: Sequence[Vote]) -> Address | None:
    """The master that has replaced `master`, if a sentinel advertises one under a higher config epoch."""
    epoch = max((one.config_epoch for one in votes if one.master == master), default=0)
    newest = max(votes, key=lambda one: one.config_epoch, default=None)
    return newest.master if newest is not None and newest.config_epoch > epoch else None


def may_be_replaced(votes: Sequence[Vote]) -> bool:
    """Whether an election is newer than the advertised master. Its leader may have promoted another server without
    having announced it. Every majority has one of that leader's voters."""
    config_epoch = max((one.config_epoch for one in votes), default=0)
    return any(one.durable and one.leader_epoch > config_epoch for one in votes)


def lacks_witnesses(votes: Sequence[Vote]) -> bool:
    """Whether a majority may have replaced a durable master, although none of these sentinels knows it. One that has
    lost its state is a witness again once it has met all the others, which have then told it their master.
    Only sentinels that one of these has met are counted, or a first installation would wait for its last host."""
    known = max((min(one.sentinels, one.configured) for one in votes if one.durable), default=0)
    return is_majority(known - sum(one.sentinels >= known for one in votes), known)


def known_members(votes: Sequence[Vote], *, is_master_up: bool) -> list[Address]:
    """The replicas that these sentinels would attach if they were detached. That takes an election. While the master
    is up, only a sentinel that monitors such a server sees a reason for one, and a new sentinel monitors none."""
    counts = Counter(address for one in votes for address in one.members)
    return [address for address, count in counts.items() if not is_master_up or is_majority(count, len(votes))]


def next_step(
    standing: Standing | Address,
    saved: Saved,
    *,
    votes: Sequence[Vote] | None,
    forced: bool = False,
    continues: bool = False,
    has_had_other_masters: bool = False,
    lifts_fence: bool = False,
    is_master_up: bool = False,
    is_member: bool = False,
    now_s: float,
    since_s: float | None,
    timeout_s: float,
) -> Start | AwaitMajority | AwaitReplica:
    """One round of the choice of a role.

    Args:
        standing: the master's address if it is another server.
        votes: one for each sentinel that answers. None if the server has exited, and only its replacement matters.
        forced: whether an operator has told this master to start.
        continues: whether it was stopped cleanly as the master, for a restore that was not done.
        has_had_other_masters: whether its data may have, by ``provenance.py``.
        lifts_fence: whether the master is not known to have W replicas without it.
        is_master_up: whether the master answers in that role. This and the next matter only if it `lifts_fence`.
        is_member: whether it is one of the `known_members`.
        since_s: that of the last step.
        timeout_s: how long to wait for a replica that only may have more data.
    """
    if forced and isinstance(standing, Standing):
        return Start(master=None)
    named = standing.address if isinstance(standing, Standing) else standing
    is_first_start = _is_first_start(standing, saved, votes or ())
    if votes is not None and (missing := missing_majority(named, votes, is_first_start=is_first_start)) is not None:
        is_known = isinstance(standing, Standing) or saved.any  # no sentinel would find a new server that is detached
        if is_first_start or not (is_known and any(one.durable for one in votes)):
            return missing
        since_s = now_s if since_s is None else since_s
        return (
            Start(master=detach_address.UNASSIGNED)
            if now_s - since_s >= MAJORITY_S
            else evolve(missing, since_s=since_s)
        )
    if not isinstance(standing, Standing):
        if lifts_fence and lacks_witnesses(votes or ()):
            if saved.any and is_member and not is_master_up:  # a failover needs its data
                return Start(master=detach_address.UNASSIGNED)
            return AwaitMajority(agreeing=0, needed=0, needs_witness=True)
        # The leader may have detached this server. Attached again, it would let the replaced master confirm writes.
        is_doubtful = (saved.any or (lifts_fence and is_member)) and may_be_replaced(votes or ())
        return Start(master=detach_address.UNASSIGNED if is_doubtful else named)
    if votes is not None and standing.durable and is_first_start and saved.any and has_had_other_masters:
        # It must not start detached either: the sentinels know no other server, so they would elect this one.
        return AwaitMajority(agreeing=0, needed=0, has_had_other_masters=True)
    if votes is not None and standing.durable and not is_first_start:
        if continues and standing.paused and not (standing.failing_over or may_be_replaced(votes)):
            # The pause blocks an election, which would have nothing to compare: the files have every write of the last
            # master, and a majority has voted for no leader since.
            return Start(master=None)
        return Start(master=detach_address.mark(standing.config_epoch), blocked_by_pause=standing.paused)
    if votes and not (saved.any or standing.replicas) and any(one.replicas for one in votes):
        return AwaitMajority(agreeing=0, needed=0)  # `standing` is from a sentinel that has lost its state
    leads = {one: lead for one in standing.replicas if (lead := lead_of(standing, one, saved))}
    if not leads:
        is_alone = votes is not None and not standing.replicas
        return Start(master=None, lost_data=is_alone and not saved.any and standing.config_epoch > 0)
    better = max(leads, key=lambda one: (leads[one], bool(one.has_keys)))
    if since_s is None or leads[better] is Lead.CERTAIN:
        since_s = now_s
    limit_s = timeout_s if better.away_s is None else min(timeout_s, AWAY_S)
    # A wait for replicas that will still be loading at its end would only delay this server's own load.
    if leads[better] is Lead.POSSIBLE and now_s - since_s + min(one.loading_left_s for one in leads) >= limit_s:
        return Start(master=None, waited_s=limit_s)
    return AwaitReplica(
        replica=better, lead=leads[better], since_s=since_s, requests_failover=may_force(standing, leads)
    )
