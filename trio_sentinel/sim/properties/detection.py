"""Subjectively and objectively down, and nothing of it in TILT: properties 12, 25, 26, 43 and 49."""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING, Any, Final

from trio_sentinel.model import events as e
from trio_sentinel.model.servers.host_silence import PROBE_MS
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, PeerLink, Role, is_ip
from trio_sentinel.sim.properties.broken import MISDIRECTED, abstain, require, require_unless
from trio_sentinel.sim.properties.failovers import INFO_MS
from trio_sentinel.sim.properties.records import History, ReplayedSentinel, Rules

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import SimSentinel

UNKNOWN_REPLICA: Final = "the server at a replica's address has another master, or data that the master has not shown"


def _went_down(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.WentDown) -> None:
    """Properties 25 and 26: not in TILT, not twice in a row, and not soon after a PONG."""
    require(replayed.state.tilt_since_ms is None, 25, f"{sentinel.name} marks {event.subject} as down in TILT")
    master = replayed.master(event)
    instance = _instance(master, event)
    require(not instance.s_down, 26, f"{sentinel.name} marks {event.subject} as down twice")
    if event.run_id is None and instance is master:
        if event.crashed:
            _is_gone(history, sentinel, master)
            return
        if event.host_silent:
            silent_ms = PROBE_MS * sentinel.host_misses.get(master.link(), 0)
            is_enough = silent_ms >= (history.cluster.extras.detect.host_after_ms or 0) > 0
            require(is_enough, 49, f"{sentinel.name} marks {master.name} as down after {silent_ms} ms of missed probes")
            return
    link = PeerLink(event.run_id) if event.run_id is not None else master.link(event.address)
    heard_ms = sentinel.pongs.get(link)
    if heard_ms is not None:
        silent_ms = sentinel.clock_ms() - heard_ms
        late = silent_ms >= master.settings.down_after_ms
        why = None if late else _down_despite_pong(history, sentinel, master, event)
        require_unless(why, late, 26, f"{sentinel.name} marks {event.subject} as down {silent_ms} ms after a PONG")


def _down_despite_pong(history: History, sentinel: SimSentinel, master: Master, event: e.WentDown) -> str | None:
    if event.run_id is not None:
        return None
    if event.address is not None and event.address != master.address:
        return UNKNOWN_REPLICA if _may_be_foreign(history, sentinel, master, event.address) else None
    if _is_misdirected(sentinel, master.address) or _is_elsewhere(sentinel, master):
        return MISDIRECTED
    # Without `why`, the sentinel claims silence, and no state of the master excuses a wrong claim.
    return _answers_in_vain(history, sentinel, master) if event.why else None


def _answers_in_vain(history: History, sentinel: SimSentinel, master: Master) -> str | None:
    """Why a master may be marked as down although it answers PING. A restart or a loading reply stays a reason if the
    master fails again: the sentinel cannot know of that yet."""
    cluster = history.cluster
    place = sentinel.place_of(master.address)
    server = cluster.servers.get(place)
    if (shown := sentinel.following.get(master.link())) is not None and shown.whom[0] is Role.REPLICA:
        return "the master reports that it is a replica"
    if cluster.extras.confirmations(master.name) and _was_unsettled(history, master):
        return "in durable mode, a server has not replicated from the master"
    if (server is not None and server.life > 1) or place in cluster.tenants:
        return "the master is another process, and may have lost data"
    if master.address.host in cluster.network.names.misdirected:
        return MISDIRECTED
    if master.link(master.address) in sentinel.loading:
        return "the master is loading"
    if sentinel.engine.observations.servers[master.name, master.address].foreign_reason:
        if history.duplicate_ids or _looks_foreign(history, sentinel, master):
            return "an unknown sentinel monitors the master, or a known one under another name"
    return None


def _is_misdirected(sentinel: SimSentinel, address: Address) -> bool:
    """Whether a name leads this sentinel to another server."""
    return not is_ip(address.host) and sentinel.place_of(address) != address


def _may_be_foreign(history: History, sentinel: SimSentinel, master: Master, replica: Address) -> bool:
    """Whether the sentinel reports a server as foreign that is anything but a replica with the master's replication
    ID. A switch that follows from the same input has reset that report."""
    cluster, shown = history.cluster, sentinel.following.get(master.link(replica))
    if _is_misdirected(sentinel, replica) or replica in cluster.tenants:
        return True
    observed, live = sentinel.engine.observations.servers.get((master.name, replica)), sentinel.master(master.name)
    if live is not None and live.address == master.address and not (observed and observed.foreign_reason):
        return False
    server, leader = cluster.servers.get(replica), cluster.servers.get(master.address)
    if server is None or leader is None or cluster.network.names.misdirected & {replica.host, master.address.host}:
        return True
    if (of_master := sentinel.following.get(master.link())) is None or of_master.whom[0] is not Role.MASTER:
        return True  # no INFO has shown this sentinel the master's replication ID yet
    if _has_just_switched(sentinel, master):
        return True  # the verdict is from before the switch, and the INFO that corrects it needs a round trip
    return server.replid != leader.replid or (shown is not None and shown.whom != (Role.REPLICA, *master.address))


def _has_just_switched(sentinel: SimSentinel, master: Master) -> bool:
    cluster = sentinel.cluster
    since_ms = cluster.world.now_ms - 2 * cluster.network.latency_ms[1]
    recent = takewhile(lambda one: one.at_ms >= since_ms, reversed(cluster.event_log))
    own = (one.event for one in recent if one.who == sentinel.name)
    return any(isinstance(one, e.MasterSwitched) and one.subject.master == master.name for one in own)


def _was_unsettled(history: History, master: Master) -> bool:
    """Whether a server has had another master since it may last have been asked for INFO, or the master has no
    replica."""
    cluster = history.cluster
    if master.address in cluster.servers and not cluster.servers[master.address].good_replicas():
        return True
    servers = (cluster.servers[address] for address, home in cluster.master_names.items() if home == master.name)
    return any(
        one.master != (None if one.address == master.address else master.address)
        or any(cluster.world.now_ms - at_ms <= INFO_MS for at_ms, _ in one.history)
        for one in servers
    )


def _looks_foreign(history: History, sentinel: SimSentinel, master: Master) -> bool:
    """Whether an unknown sentinel watches the master, or a known one under another name. It looks just the same when
    another deployment has got its address."""
    others = {one.own_id for one in history.cluster.sentinels.values() if one is not sentinel}
    renamed = any(
        isinstance(one.event, e.MasterMonitored)
        and one.event.subject.master != master.name
        and one.event.snapshot.address == master.address
        for one in history.cluster.event_log
    )
    verdict_ms = history.cluster.world.now_ms - 2 * master.settings.down_after_ms
    lately = (one.event for one in history.cluster.event_log if one.who == sentinel.name and one.at_ms >= verdict_ms)
    was_unknown = not others.issubset(master.peers) or any(isinstance(event, e.PeerFound) for event in lately)
    return renamed or was_unknown


def _is_gone(history: History, sentinel: SimSentinel, master: Master) -> None:
    """Property 43. Its clock may be two percent too fast."""
    cluster = history.cluster
    if cluster.network.names.wrong:
        abstain(43, MISDIRECTED)  # refusals are counted for each server, not for each name
        return
    least_ms = (cluster.extras.detect.crash_after_ms or 0) * 49 // 50
    refusals = cluster.network.refusals.get((sentinel.address.host, sentinel.place_of(master.address)))
    for_ms = 0 if refusals is None else refusals.last_ms - refusals.since_ms
    who = f"{sentinel.name} marks {master.name} as down"
    require(for_ms >= least_ms > 0, 43, f"{who} as a crash, after connections were refused for only {for_ms} ms")
    if refusals is not None and refusals.lives:
        linked = [one for one in master.replicas if _is_linked(history, sentinel, master, one, refusals.since_ms)]
        require(not linked, 43, f"{who} as a crash, although {linked} are still connected to it")


def _is_linked(history: History, sentinel: SimSentinel, master: Master, replica: Address, since_ms: int) -> bool:
    """Whether a replica that this sentinel reaches well has had its link to the master all the time since then."""
    server, network = history.cluster.servers.get(replica), history.cluster.network
    if server is None or not server.runs or not server.obeys or server.info_lag_ms:
        return False
    if server.linked_at_ms >= since_ms:
        return False  # the process did end, and something keeps this sentinel from the next one
    here = sentinel.engine.observations.servers[master.name, replica].command.open
    here = here and not master.replicas[replica].s_down  # its answers may still be on a line that was slow
    return here and server.link_up and server.master == master.address and network.is_clear(sentinel.name, replica.host)


def _is_elsewhere(sentinel: SimSentinel, master: Master) -> bool:
    """Whether the name of the master has led to another server since its last good answer. The PONGs of that server
    do not count."""
    if master.address.host not in sentinel.network.names.misdirected:
        return False
    observed, now_ms = sentinel.engine.observations.servers[master.name, master.address], sentinel.clock_ms()
    return (
        observed.dns_changed_at_ms is not None and now_ms - observed.dns_changed_at_ms >= master.settings.down_after_ms
    )


def _came_back(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.CameBack) -> None:
    require(replayed.state.tilt_since_ms is None, 25, f"{sentinel.name} marks {event.subject} as up in TILT")
    was_down = _instance(replayed.master(event), event).s_down
    require(was_down, 26, f"{sentinel.name} marks {event.subject} as up twice")


def _agreed_down(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.AgreedDown) -> None:
    """Property 12."""
    master = replayed.master(event)
    require(master.s_down, 12, f"{sentinel.name}: {master.name} is O_DOWN without S_DOWN")
    require(not master.o_down, 12, f"{sentinel.name}: {master.name} becomes O_DOWN twice")
    require(event.agreed >= master.settings.quorum, 12, f"{sentinel.name}: O_DOWN with {event.agreed} reports")
    real = down_reports(sentinel, replayed.state, master)
    require(event.agreed <= real, 12, f"{sentinel.name} counts {event.agreed} reports, but got {real}")


def down_reports(sentinel: SimSentinel, state: SentinelState, master: Master) -> int:
    """How many sentinels reported a master down lately, this one included."""
    limit_ms = 5 * state.timing.ask_period_ms
    heard = sentinel.down_reports.get((master.name, master.address), {})
    return 1 + sum(1 for heard_ms in heard.values() if sentinel.clock_ms() - heard_ms <= limit_ms)


def _instance(master: Master, event: e.WentDown | e.CameBack) -> Any:
    if event.run_id is not None:
        return master.peers[event.run_id]
    return master if event.address is None or event.address == master.address else master.replicas[event.address]


RULES: Final[Rules] = {
    e.WentDown: _went_down,
    e.CameBack: _came_back,
    e.AgreedDown: _agreed_down,
}
