"""What operators ask for: MONITOR, SET, REMOVE, RESET, FAILOVER and the rest (protocol/sentinel-commands.md 1).

Each function returns the events that follow, or the refusal as data.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, TypeAlias

from msgspec.structs import replace

from trio_sentinel.model.events import (
    CrashPointsSet,
    Event,
    FailoverStarted,
    FlushOrdered,
    GlobalsChanged,
    MasterMonitored,
    MasterRemoved,
    MasterReset,
    PeerForgotten,
    SettingChanged,
    TimingChanged,
)
from trio_sentinel.model.inputs import (
    CrashPointsSetAsked,
    FailoverAsked,
    ForgetAsked,
    GlobalsSetAsked,
    MonitorAsked,
    RemoveAsked,
    ResetAsked,
    SetAsked,
    Setting,
    TimingSetAsked,
)
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.reasons.refusals import Refusal
from trio_sentinel.model.servers import relays
from trio_sentinel.model.servers.durable.membership import may_leave
from trio_sentinel.model.servers.selection import Purpose, ranking_for, select
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.state import FailoverMode, Master
from trio_sentinel.model.values import MAX_EPOCH, Kind, Subject

Verdict: TypeAlias = tuple[Event, ...] | Refusal
Start = Callable[[Situation, Master, FailoverMode], Iterator[Event]]

CHANGE_MS = 2000
"""For this long after a change of master has begun, FAILOVER is answered as if it still ran. In stock a failover takes
at least this long, because it waits twice for an INFO that is sent once a second (protocol/failover.md 5.1); ours often
takes a few milliseconds. One person who asks twice, or two who ask at the same time, want one failover, not one there
and one back."""


def monitor(s: Situation, asked: MonitorAsked) -> Verdict:
    """Watch another master. Its ``leader_epoch`` starts at the current epoch, so that this sentinel cannot vote twice
    in one epoch for a master that is removed and monitored again (defect Q25)."""
    if asked.name in s.state.masters:
        return Refusal.DUPLICATE_MASTER
    timing = s.state.timing
    known = MasterSnapshot(
        name=asked.name,
        address=asked.address,
        settings=MasterSettings(
            quorum=asked.quorum,
            down_after_ms=timing.default_down_after_ms,
            failover_timeout_ms=timing.default_failover_timeout_ms,
        ),
        leader_epoch=s.state.current_epoch,
    )
    others = [name for name, other in s.state.masters.items() if s.state.same_address(other.address, asked.address)]
    subject, same_address_as = subject_of_new(s, known), min(others, default=None)
    return MasterMonitored(
        subject=subject, snapshot=known, at_ms=s.now_ms, same_address_as=same_address_as, origin=asked.origin
    ), FlushOrdered()


def subject_of_new(s: Situation, known: MasterSnapshot) -> Subject:
    """The subject of a master that is about to be monitored."""
    host = s.state.named_host(known.address.host)
    port = known.address.port
    return Subject(
        kind=Kind.MASTER, name=known.name, host=host, port=port, master=known.name, master_host=host, master_port=port
    )


def remove(s: Situation, asked: RemoveAsked, transfer_vote: Callable[[Situation, Master], Iterator[Event]]) -> Verdict:
    """Forget a master, but keep this sentinel's last vote for it: `transfer_vote` is ``agreement.transfer_vote``."""
    master = s.state.masters.get(asked.name)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    return *transfer_vote(s, master), MasterRemoved(subject=s.state.subject_of_master(master), origin=asked.origin)


def reset(s: Situation, asked: ResetAsked) -> Verdict:
    """Forget the replicas and peers of some masters, and a running failover."""
    masters = [s.state.masters[name] for name in asked.names if name in s.state.masters]
    keeps = s.state.peer_rules.required
    return tuple(
        MasterReset(
            subject=s.state.subject_of_master(master),
            at_ms=s.now_ms,
            keeps_peers=keeps,
            kept_replicas=tuple(one for one in master.replicas if not may_leave(s, master, one)),
            origin=asked.origin,
        )
        for master in masters
    )


def forget(s: Situation, asked: ForgetAsked) -> Verdict:
    """SENTINEL FORGET: all of the named sentinels, or none if one of them is not known."""
    master = s.state.masters.get(asked.name)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    if any(run_id not in master.peers for run_id in asked.run_ids):
        return Refusal.NO_SUCH_PEER
    peers, why = master.peers, f"requested {asked.origin}"
    return tuple(
        PeerForgotten(subject=s.state.subject_of_peer(master, run_id, peers[run_id].address), run_id=run_id, why=why)
        for run_id in dict.fromkeys(asked.run_ids)
    )


def change_settings(s: Situation, asked: SetAsked) -> Verdict:
    """SENTINEL SET: one event for each option, in order."""
    master = s.state.masters.get(asked.name)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    subject = s.state.subject_of_master(master)
    settings = master.settings
    events: list[Event] = []
    for option in asked.options:
        before = getattr(settings, option.field, "")
        settings = _changed(settings, option)
        # A password and the new name of a command are secrets, and everybody who may subscribe hears of the event.
        is_secret = option.field in ("auth_pass", "rename_command")
        told = (*option.words[:-1], "******") if is_secret else option.words
        old = "" if is_secret or before is None else str(before)
        events.append(SettingChanged(subject=subject, words=told, settings=settings, before=old, origin=asked.origin))
    return tuple(events)


def _changed(settings: MasterSettings, option: Setting) -> MasterSettings:
    if option.field != "rename_command":
        change: dict[str, Any] = {option.field: option.value}
        return replace(settings, **change)
    assert isinstance(option.value, tuple)
    old, new = option.value
    kept = tuple(pair for pair in settings.renamed_commands if pair[0].lower() != old.lower())
    added = () if old.lower() == new.lower() else ((old, new),)
    return replace(settings, renamed_commands=kept + added)


def change_globals(s: Situation, asked: GlobalsSetAsked) -> Verdict:
    """SENTINEL CONFIG SET."""
    changes = []
    for name in asked.settings.__struct_fields__:
        old, new = getattr(s.state.settings, name), getattr(asked.settings, name)
        if old != new:
            values = "******" if name == "sentinel_pass" else f"{new} (was {old})"
            changes.append(f"{name.replace('_', '-')} {values}")
    return (GlobalsChanged(settings=asked.settings, what=", ".join(changes), origin=asked.origin),)


def change_timing(s: Situation, asked: TimingSetAsked) -> Verdict:
    """SENTINEL DEBUG."""
    return (TimingChanged(timing=replace(s.state.timing, **{asked.name: asked.value_ms})),)


def set_crash_points(s: Situation, asked: CrashPointsSetAsked) -> Verdict:
    """SENTINEL SIMULATE-FAILURE."""
    return (CrashPointsSet(after_election=asked.after_election, after_promotion=asked.after_promotion),)


def _has_just_changed(s: Situation, master: Master) -> bool:
    return master.changing_since_ms is not None and s.now_ms - master.changing_since_ms < CHANGE_MS


def failover(s: Situation, asked: FailoverAsked, start: Start) -> Verdict:
    """SENTINEL FAILOVER: refuse what cannot work, else start immediately (protocol/failover.md 5.1, 5.3)."""
    master = s.state.masters.get(asked.name)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    if asked.coordinated and s.server(master).failover_state is None:
        return Refusal.NO_HANDOVER
    if master.failover is not None or _has_just_changed(s, master) or candidacy.is_led_elsewhere(s, master):
        return Refusal.IN_PROGRESS
    if s.state.current_epoch >= MAX_EPOCH:
        return Refusal.NO_MORE_EPOCHS
    if (best := ranking_for(s, master, Purpose.SWITCHOVER if asked.coordinated else Purpose.FORCED).best) is None:
        return Refusal.NO_GOOD_REPLICA
    durable, works = s.confirmations(master) > 0, not master.s_down and s.server(master).command.open
    if durable and not works and select(s, master, Purpose.FORCED).address is None:
        return Refusal.NO_GOOD_REPLICA
    if works and relays.against_switchover(s, master, best) is not None:
        return Refusal.NO_GOOD_REPLICA
    if s.state.disk_failing:
        return Refusal.NOT_SAVED
    coordinated = asked.coordinated or (durable and works)
    events = start(s, master, FailoverMode.COORDINATED if coordinated else FailoverMode.FORCED)
    return tuple([replace(one, origin=asked.origin) if isinstance(one, FailoverStarted) else one for one in events])
