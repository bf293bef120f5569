"""Fold events into state: at start-up from the file, in tests, and to explain a failover."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from msgspec.structs import replace

from trio_sentinel.model.decide.admin_commands import subject_of_new
from trio_sentinel.model.events import Event, MasterMonitored, SentinelRestored
from trio_sentinel.model.evolve import evolve
from trio_sentinel.model.settings import ExtraSettings, PeerRules, Timing
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.state import Master, ReconfiguringReplicas, SentinelState, UpdatingConfig
from trio_sentinel.model.values import Address, Epoch, Millis, RunId

NOT_YET = RunId("0" * 40)
"""The identity of a state into which no SentinelRestored was folded."""


def replay(events: Iterable[Event]) -> SentinelState:
    """The state that `events`, complete and in order, lead to."""
    state = SentinelState(my_id=NOT_YET)
    for event in events:
        evolve(state, event)
    return state


def master_events(s: Situation, snapshot: Snapshot, now_ms: Millis) -> Iterator[Event]:
    """What rebuilds the masters of a configuration file, after SentinelRestored was applied. A master among its own
    replicas, and ourselves among the peers, are mistakes in the file and left out."""
    names: dict[tuple[str, int], str] = {}
    for line in snapshot.masters:
        place = s.state.address_key(line.address)
        known = replace(
            line,
            replicas=tuple(address for address in line.replicas if address != line.address),
            peers=tuple(peer for peer in line.peers if peer[0] != s.state.my_id),
        )
        yield MasterMonitored(
            subject=subject_of_new(s, known), snapshot=known, at_ms=now_ms, same_address_as=names.get(place)
        )
        names[place] = min(line.name, names.get(place, line.name))


def restored(
    snapshot: Snapshot,
    my_id: RunId,
    own_port: int,
    timing: Timing,
    peer_rules: PeerRules,
    extras: ExtraSettings,
    own_hosts: tuple[str, ...] = (),
) -> SentinelRestored:
    """What rebuilds the process-wide part. The epoch is raised to every epoch the file names
    (protocol/failover.md 1)."""
    epochs = [snapshot.current_epoch]
    for known in snapshot.masters:
        epochs += (known.config_epoch, known.leader_epoch)
    return SentinelRestored(
        my_id=my_id,
        own_port=own_port,
        own_hosts=own_hosts,
        current_epoch=max(epochs),
        settings=snapshot.settings,
        timing=timing,
        peer_rules=peer_rules,
        extras=extras,
    )


def snapshot_of(state: SentinelState, unchanged: Mapping[str, MasterSnapshot] | None = None) -> Snapshot:
    """What must be on disk now (protocol/failover.md 7): from the promotion on, the promoted replica is written as the
    master. Masters that are in `unchanged` are taken from there."""
    made = unchanged or {}
    return Snapshot(
        my_id=state.my_id,
        current_epoch=state.current_epoch,
        settings=state.settings,
        masters=tuple(made.get(name) or _master_snapshot(master) for name, master in state.masters.items()),
        orders=tuple([known.order for known in state.standing.values()]),
    )


def _master_snapshot(master: Master) -> MasterSnapshot:
    address, config_epoch = _configuration_to_save(master)
    members = (replica.address for replica in master.replicas.values() if not replica.upstream)
    return MasterSnapshot(
        name=master.name,
        address=address,
        settings=master.settings,
        config_epoch=config_epoch,
        leader_epoch=master.leader_epoch,
        replicas=tuple(master.address if replica == address else replica for replica in members),
        peers=tuple((run_id, peer.address) for run_id, peer in master.peers.items()),
        histories=master.histories,
        ledger=master.ledger,
    )


def _configuration_to_save(master: Master) -> tuple[Address, Epoch]:
    """From the promotion on, the promoted replica under the epoch of the failover: saved before it is announced."""
    if master.failover is not None:
        match master.failover.phase:
            case ReconfiguringReplicas(promoted, _) | UpdatingConfig(promoted):
                return promoted, master.failover.epoch
            case _:
                pass
    return master.address, master.config_epoch
