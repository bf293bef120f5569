"""An operator who follows the next step of any sentinel does no harm, and gets a master back."""

from __future__ import annotations

import pytest
from attrs import evolve
from msgspec.structs import replace

from tests.tools.on_call.shift import options_of, work
from trio_sentinel.model.diagnosis import advice, outage
from trio_sentinel.model.diagnosis.causes import diagnosis
from trio_sentinel.model.diagnosis.steps import NextStep
from trio_sentinel.model.events import ReplicaSelected
from trio_sentinel.model.reasons.wording import Code, Step
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.search.faults.injector import FaultInjector


def partitions(seed: int):
    return evolve(options_of(seed), weights=(("isolate host", 1),), lasting=0.9, faults_ms=20_000, pause_ms=8000)


def finds(beginning: str, options=options_of) -> bool:
    """Stops at the first seed that shows it."""
    return any(one.startswith(beginning) for seed in range(200) for one in work(options(seed)).findings)


@pytest.mark.parametrize("options", [options_of, partitions])
@pytest.mark.long
def test_the_next_steps_are_safe_and_end_the_outage(options) -> None:
    assert [one for seed in range(10) for one in work(options(seed)).findings] == []


@pytest.mark.long
def test_a_drained_replica_is_promoted_if_the_restarted_servers_may_lack_its_writes() -> None:
    options = options_of(9910067)
    cluster = Cluster(World(options.seed), options.latency_ms)
    assert work(options, cluster).findings == []
    first, second, *_, last = (one.event for one in cluster.event_log if isinstance(one.event, ReplicaSelected))
    drained = second.address
    assert "drained" in dict(first.not_chosen)[drained]
    assert [why for _, why in second.not_chosen] == ["It may lack confirmed writes"]
    assert last.address != drained


@pytest.mark.long
def test_the_advice_to_lift_the_fence_causes_a_split_brain(monkeypatch) -> None:
    diagnose = outage.diagnose

    def lift_the_fence(s, master, blockers, problems):
        found = diagnose(s, master, blockers, problems)
        if found is None or found.cause.code != Code.NOT_WRITABLE.code:
            return found
        command = f"redis-cli -h {master.address.host} -p 6379 CONFIG SET min-replicas-to-write 0"
        step = NextStep("Accept unconfirmed writes", f"trio-sentinel pause {master.name} && {command}")
        return replace(diagnosis(found.cause, step), outage=True)

    monkeypatch.setattr(outage, "diagnose", lift_the_fence)
    monkeypatch.setattr(advice, "reaches_majority", lambda *_: True)
    assert finds("property 47", partitions)


def with_the_last_copy_lost(monkeypatch):
    """One replica lags, the other loses its disk, and the master's host is beyond repair. Only a rescue ends that."""
    options = evolve(options_of(1), faults_ms=10_000)
    cluster = Cluster(World(options.seed), options.latency_ms)

    def lose() -> None:
        master, confirming, _ = cluster.servers.values()
        master.kill(with_host=True)
        confirming.kill()
        confirming.restart(cluster.new_id(), empty=True)

    def begin(_) -> None:
        master, _, lagging = cluster.servers.values()
        cluster.cut.add((master.address.host, lagging.address.host))
        cluster.world.after(1000, lose)

    monkeypatch.setattr(FaultInjector, "begin", begin)
    return work(options, cluster, lost=["10.0.0.1"])


@pytest.mark.long
def test_a_rescue_must_announce_its_loss(monkeypatch) -> None:
    shift = with_the_last_copy_lost(monkeypatch)
    assert (shift.findings, shift.announced > 0) == ([], True)
    monkeypatch.setattr(Step.ELSE_RESCUE, "text", "Otherwise promote a server")
    (finding,) = with_the_last_copy_lost(monkeypatch).findings
    assert finding.startswith("unannounced loss")


@pytest.mark.long
def test_without_the_fallback_a_lost_host_leaves_no_master(monkeypatch) -> None:
    monkeypatch.setattr(Step.ELSE_RESCUE, "command", "")
    assert with_the_last_copy_lost(monkeypatch).findings[0].startswith("no master")


@pytest.mark.long
def test_a_disk_that_is_beyond_repair_does_not_hide_a_host_that_can_be_started(monkeypatch) -> None:
    options = evolve(options_of(1), faults_ms=1000, write_ms=2000)
    cluster = Cluster(World(options.seed), options.latency_ms)

    def begin(_) -> None:
        off, unable, _ = cluster.sentinels.values()
        unable.disk_fails = True
        next(iter(cluster.servers.values())).kill(with_host=True)
        off.crash(with_host=True)
        off.host_up = False
        cluster.world.run_for(20_000)

    monkeypatch.setattr(FaultInjector, "begin", begin)
    assert work(options, cluster, lost=["10.0.0.2"]).findings == []
