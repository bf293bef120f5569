"""Each part of durable mode, taken out."""

from __future__ import annotations

from tests.sim.properties.defects.failovers import forced_handovers
from tests.sim.properties.defects.planting import Defect, Patch
from trio_sentinel.model.decide import admin_commands, durable, member_expiry
from trio_sentinel.model.events import PositionsFrozen
from trio_sentinel.model.observe.history import durability
from trio_sentinel.model.servers import host_silence
from trio_sentinel.model.servers.durable import choice, fence, membership
from trio_sentinel.wire import barrier

DURABLE = (("durable", 1), ("stable_ms", 2000), ("faults_ms", 15_000))
LAGS = (("preferred replica lags", 4), ("kill server", 3), ("cut", 4), ("freeze server", 2))
PARTITIONS = (("isolate host", 4), ("partition", 4), ("cut", 4))
HIDDEN = (("master hidden from sentinels", 1),)
RACES = (*DURABLE, ("write_ms", 20), ("latency_ms", (0, 120)), ("pause_ms", 4000))
RELAYED = (*DURABLE, ("relayed", True), ("host_after_ms", 500), ("waits_for_fence", False))
AWAY = (("confirming replica away", 1),)
SURVIVORS = (*DURABLE, ("replicas", 4), ("pause_ms", 15_000))
"""A wrongly promoted server needs a replica. Without one, the next election replaces it, and nothing is lost."""
RESTARTS = (("master restarts with older data", 4), ("older file", 3), ("preferred replica lags", 4))


def _no_detaching(patch: Patch) -> None:
    """Positions are read while the replicas go on replicating."""

    def read(s, master, running):
        yield PositionsFrozen(subject=s.state.subject_of_master(master), servers=(master.address,), at_ms=s.now_ms)

    patch.setattr(durable, "_detach", read)
    patch.setattr(durable, "_still_detached", lambda s, master, running, frozen: choice.reachable(s, master))
    patch.setattr(fence, "closed_at_ms", lambda s, master, detached: master.failover.phase_since_ms + fence.FENCE_MS)
    _anybody_attaches(patch)


def _no_overlap(patch: Patch) -> None:
    """The best of the servers that answer is promoted, however few they are."""
    choose = choice.choose

    def anyway(s, master, detached):
        found = choose(s, master, detached)
        return choice._best(s, master, detached, list(detached)) if found.address is None and detached else found

    patch.setattr(choice, "choose", anyway)


def _priority_first(patch: Patch) -> None:
    """The replica with the best priority is promoted, whatever it has."""

    choose = choice.choose

    def by_priority(s, master, detached):
        found = choose(s, master, detached)
        replicas = [one for one in detached if one != master.address and s.server(master, one).priority]
        best = min(replicas, key=lambda one: s.server(master, one).priority, default=found.address)
        return found if found.address is None else choice.Choice(best)

    patch.setattr(choice, "choose", by_priority)


def _restarts_count(patch: Patch) -> None:
    """A restarted server is taken to have what it confirmed."""

    def count(s, master, observed):
        observed.durability.intact = True

    patch.setattr(durability, "note_intact", count)


def _no_wait(patch: Patch) -> None:
    """The leader does not wait for the fence."""
    patch.setattr(fence, "closed_at_ms", lambda s, master, detached: 0)


def _no_fence(patch: Patch) -> None:
    """The servers are not told to refuse writes."""
    patch.setattr(fence, "settings", lambda replicas: {fence.REQUIRED: "0", **fence.TIMING})


def _restarts_as_master(patch: Patch) -> None:
    """The file of the first master stays as it is."""
    patch.setattr(durable, "_needs_safe_restart", lambda s, master, observed: False)


def _anybody_attaches(patch: Patch) -> None:
    """Every sentinel attaches a detached server to the master that it knows."""
    patch.setattr(membership, "may_attach", lambda s, master, server, to: True)


def _forgotten_at_once(patch: Patch) -> None:
    """A replica is forgotten although no other one has its writes."""
    for module in (member_expiry, admin_commands):
        patch.setattr(module, "may_leave", lambda s, master, address: True)


def _no_barrier(patch: Patch) -> None:
    """The relay needs no replica."""
    patch.setattr(barrier, "confirmations", lambda settings: 0)


def _one_miss(patch: Patch) -> None:
    """The first missed probe marks a master as down."""
    patch.setattr(host_silence, "PROBE_MS", 1000)


DEFECTS: dict[str, Defect] = {
    "durable: servers are not detached": Defect(_no_detaching, ("46", "47"), HIDDEN, RACES),
    "durable: too few servers are read": Defect(_no_overlap, ("46", "47"), AWAY, SURVIVORS),
    "durable: priority comes first": Defect(_priority_first, ("46",), LAGS, DURABLE),
    "durable: a restarted server counts": Defect(_restarts_count, ("46",), (*LAGS, *RESTARTS), DURABLE),
    "durable: no wait for the fence": Defect(_no_wait, ("47",), PARTITIONS, DURABLE),
    "durable: a late handover is forced": Defect(
        forced_handovers,
        ("38", "46"),
        (("late command", 1),),
        (*DURABLE, ("write_ms", 20), ("latency_ms", (20, 60)), ("pause_ms", 15_000), ("faults_ms", 40_000)),
    ),
    "relay: no barrier": Defect(_no_barrier, ("46", "48"), PARTITIONS, RELAYED),
    "relay: one miss is enough": Defect(_one_miss, ("49",), PARTITIONS, RELAYED),
    "durable: no fence": Defect(_no_fence, ("47",), PARTITIONS, DURABLE),
    "durable: the master restarts as one": Defect(_restarts_as_master, ("46", "47"), RESTARTS, DURABLE),
    "durable: a replica is forgotten too soon": Defect(_forgotten_at_once, ("46", "47"), AWAY, SURVIVORS),
}
