"""The overrides as a document: who set them, until when they hold, and which sentinels know them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.decide.overrides import give
from trio_sentinel.model.decide.switchover import switchover_blockers
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.events import StandingOrderTaken
from trio_sentinel.model.inputs import StandingOrderAsked
from trio_sentinel.model.observations import Observations
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.records.override_kinds import MAX_LENGTH_MS, Drain, Known, Pause
from trio_sentinel.model.servers.data.ranking import is_ready_soon
from trio_sentinel.model.servers.overrides import drain_of, is_on
from trio_sentinel.model.servers.selection import Purpose, ranking_for
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Peer, SentinelState
from trio_sentinel.model.values import Millis, Origin
from trio_sentinel.reports.history import Moment


class Hearer(Struct, frozen=True, kw_only=True):
    """Another sentinel that should receive an override."""

    address: str
    knows: bool
    down: bool = False
    """If so, it receives the override on its return."""


class OrderReport(Struct, frozen=True, kw_only=True):
    """One override, such as a pause or a drain."""

    order: str
    """For example ``pause mymaster``."""
    kind: str
    master: str | None = None
    """None unless it applies to one master."""
    given_at: Moment
    until: Moment
    origin: Origin
    others: tuple[Hearer, ...] = ()
    """The other affected sentinels."""
    binding: bool = True
    """True if the sentinels unaware of it cannot elect a leader."""
    awaits: tuple[Reason, ...] = ()
    """For a drain: the masters still on the host, and why."""

    @property
    def is_known(self) -> bool:
        """Whether all live sentinels have acknowledged it."""
        return all(one.knows or one.down for one in self.others)


class OrdersReport(Struct, frozen=True, kw_only=True):
    """All active overrides."""

    orders: tuple[OrderReport, ...] = ()


def orders_of(
    state: SentinelState, observations: Observations, now_ms: Millis, masters: Iterable[Master] | None = None
) -> tuple[OrderReport, ...]:
    """The active overrides; with `masters`, only those that concern one of them."""
    if not state.standing:
        return ()
    wanted = None if masters is None else {master.name for master in masters}
    return tuple(
        _report(state, observations, known, now_ms)
        for known in state.standing.values()
        if not known.order.over and known.ends_at_ms > now_ms and _concerns(known, wanted)
    )


def _concerns(known: Known, wanted: set[str] | None) -> bool:
    name = known.order.what.master
    return wanted is None or name is None or name in wanted


def _report(state: SentinelState, observations: Observations, known: Known, now_ms: Millis) -> OrderReport:
    order = known.order
    what = order.what
    masters = [master for name, master in state.masters.items() if what.master in (None, name)]
    peers = {run_id: peer for master in masters for run_id, peer in master.peers.items()}
    return OrderReport(
        order=str(what),
        kind=str(what.__struct_config__.tag),
        master=what.master,
        given_at=_moment(order.given_at_ms),
        until=_moment(order.until_ms),
        origin=order.origin,
        others=tuple(
            Hearer(address=shown(state, peer.address), knows=_knows(observations, peer, known), down=peer.s_down)
            for peer in peers.values()
        ),
        binding=not isinstance(what, Pause) or all(_binds(observations, master, known) for master in masters),
        awaits=tuple(_still_there(state, observations, now_ms, what)) if isinstance(what, Drain) else (),
    )


def _still_there(state: SentinelState, observations: Observations, now_ms: Millis, what: Drain) -> Iterator[Reason]:
    """The masters that have not left a machine."""
    for name, reason in _masters_there(situation_at(state, observations, now_ms), what):
        if reason is None:
            yield because(Code.MASTER_THERE, master=name)
        else:
            row = Code.MASTER_THERE if reason.code == Code.FAILOVER_RUNNING.value else Code.MASTER_STAYS
            yield replace(because(row, master=name, why=reason.text), hint=reason.hint)


def _masters_there(s: Situation, what: Drain) -> Iterator[tuple[str, Reason | None]]:
    """The masters on a machine that is about to stop, and why each of them cannot leave now."""
    for master in s.state.masters.values():
        if is_on(s, master.current_address, what):
            yield master.name, next(switchover_blockers(s, master, None), None)


class DrainPlan(Struct, frozen=True, kw_only=True):
    """What would happen if a machine were drained now."""

    moving: tuple[str, ...] = ()
    """The masters that would leave it."""
    staying: tuple[Reason, ...] = ()
    """The others there, and why."""
    warnings: tuple[Reason, ...] = ()
    """What would no longer work while the host is stopped, such as a failover."""


def plan_of_drain(
    state: SentinelState, observations: Observations, now_ms: Millis, what: Drain
) -> DrainPlan | Refusal | Refused:
    """What the rules say if this override were active."""
    asked = StandingOrderAsked(request=0, what=what, length_ms=MAX_LENGTH_MS, origin=Origin(), wall_ms=0)
    given = give(situation_at(state, observations, now_ms), asked)
    if isinstance(given, Refusal | Refused):
        return given
    (known,) = [event.known for event in given if isinstance(event, StandingOrderTaken)]
    drained = replace(state, standing={**state.standing, what: known})
    s, moving, staying = situation_at(drained, observations, now_ms), [], []
    for name, reason in _masters_there(s, what):
        if reason is None or reason.code == Code.FAILOVER_RUNNING.value:
            moving.append(name)
        else:
            staying.append(replace(because(Code.MASTER_WOULD_STAY, master=name, why=reason.text), hint=reason.hint))
    return DrainPlan(moving=tuple(moving), staying=tuple(staying), warnings=tuple(drain_warnings(s, what)))


def drain_warnings(s: Situation, what: Drain) -> Iterator[Reason]:
    """What does not work while the host is stopped, for a drain that is active in `s`. There is one reason for all
    masters that lose the same thing."""
    found: dict[Code, list[str]] = {}
    for master in s.state.masters.values():
        for loss in _lost_with(s, master, what):
            found.setdefault(loss, []).append(master.name)
    return (because(loss, masters=listed(names), machine=what.machine) for loss, names in found.items())


def _lost_with(s: Situation, master: Master, what: Drain) -> Iterator[Code]:
    """What `master` loses with the drained host."""
    if any(is_on(s, address, what) for address in (master.address, *master.replicas)):
        successor = int(is_on(s, master.address, what))  # one replica becomes the master
        refused = ranking_for(s, master, Purpose.AUTOMATIC).refused
        left = [one for one in master.replicas.values() if not (one.s_down or drain_of(s, one.address))]
        usable = [one.address for one in left]
        usable = [one for one in usable if one not in refused or is_ready_soon(s, master, one, refused[one])]
        if len(usable) == successor:
            yield Code.LAST_REPLICA
        if 0 <= len(left) - successor < s.confirmations(master):
            yield Code.LAST_CONFIRMER
    own = s.state.settings.announced_ip or s.server(master).local_host or ""
    hosts = [own, *(master.peers[run_id].address.host for run_id in reach.reachable(s, master))]
    stopping = 0 if what.port else sum(s.state.same_host(host, what.host) for host in hosts)
    if stopping and len(hosts) - stopping < master.votes_needed:
        yield Code.LAST_VOTER


def _knows(observations: Observations, peer: Peer, known: Known) -> bool:
    observed = observations.peers.get(peer.run_id)
    return observed is not None and observed.knows is not None and known.order in observed.knows


def _binds(observations: Observations, master: Master, known: Known) -> bool:
    """Whether the sentinels that do not know the pause of a master are too few to elect a leader."""
    return sum(not _knows(observations, peer, known) for peer in master.peers.values()) < master.votes_needed


def _moment(wall_ms: Millis) -> datetime:
    return datetime.fromtimestamp(wall_ms / 1000, UTC)
