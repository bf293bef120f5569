"""What ``status``, ``explain`` and ``history`` report after power failures."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
import trio

from tests.sim.test_durable import report, with_files
from tests.sim.test_flushing import blackout, has_master, reports
from trio_sentinel.cli.client import cluster
from trio_sentinel.reports.failovers import failovers
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.reports.journal import entry_of
from trio_sentinel.reports.merged import SentinelHistory, merged
from trio_sentinel.reports.status import status
from trio_sentinel.wire.notifications import TABLE

pytestmark = pytest.mark.slow


def history(made, *names: str):
    """The merged failovers of these sentinels, or of all."""
    histories = []
    for name in names or made.sentinels:
        entries = [
            entry_of(one.event, TABLE[type(one.event)](one.event), number=n, wall_ms=round(one.at_s * 1000), epoch=0)
            for n, one in enumerate(made.events)
            if one.sentinel == name
        ]
        my_id = made._sentinel(name).engine.state.my_id
        found = HistoryReport(failovers=failovers(filter(None, entries), my_id))
        histories.append(SentinelHistory(address=name, id=my_id, report=found))
    return [one.failover for one in merged(histories).failovers]


def downtime_s(records) -> float:
    return sum(part.ms for record in records for part in record.gap()) / 1000


def power_off(made, host: int) -> None:
    made.kill(made.servers[host], power=True)
    made.kill(made.sentinels[host], power=True)


def boot(made, host: int) -> None:
    made.restart(made.servers[host])
    made.restart(made.sentinels[host])


@pytest.mark.xfail(raises=AssertionError, reason="a peer that was not reached since the start counts as unproven")
def test_an_unreachable_sentinel_is_not_reported_as_unauthenticated() -> None:
    made = with_files(flushes=True)
    blackout(made)
    made.cluster.network.proven = True
    for host in (1, 2):
        boot(made, host)
    made.advance(20)
    asked = made._sentinel("s2")
    found = status(asked.engine.state, asked.engine.observations, asked.clock_ms())
    unproven = cluster._unproven(found)
    assert len(unproven) == 1, "it must still get no password"
    others = {run_id: where for run_id, where in cluster._others(found, ()).items() if run_id in unproven}
    (answer,) = trio.run(cluster._ask_others, (), others, SimpleNamespace(password="secret"), unproven, None)
    assert "has not authenticated" not in answer.asked.reason.text


@pytest.mark.xfail(raises=AssertionError, reason="merging prefers the leader's record to one that starts earlier")
def test_history_keeps_the_downtime_if_the_leader_has_just_started() -> None:
    made = with_files(flushes=True, down_after_s=5)
    for host in (0, 1):
        power_off(made, host)
    made.advance(60)
    for host in (0, 1):
        boot(made, host)
    made.advance(15)
    assert downtime_s(history(made, "s3")) > 55
    assert downtime_s(history(made)) > 55


@pytest.mark.xfail(raises=AssertionError, reason="a reply of the master ends the outage, even as a replica")
def test_history_keeps_the_downtime_if_the_master_returns_as_a_replica() -> None:
    made = with_files(flushes=True, down_after_s=5)
    blackout(made)
    boot(made, 2)
    made.advance(60)
    assert not has_master(made)
    boot(made, 0)
    made.advance(15)
    assert has_master(made)
    assert downtime_s(history(made, "s3")) > 55


@pytest.mark.xfail(raises=AssertionError, reason="the silence is read from a clock that each failover restarts")
def test_a_change_of_master_does_not_shorten_the_silence_of_a_dead_server() -> None:
    made = with_files(flushes=True, down_after_s=20)
    made.kill(made.servers[0], power=True)
    made.advance(50)
    (dead,) = (one for one in report(made).replicas if one.address == str(made.servers[0]))
    (reason,) = (one for one in dead.reasons if "no valid reply" in one.text)
    assert int(reason.fields["silent"].removesuffix(" s")) >= 49, reason.text


@pytest.mark.xfail(raises=AssertionError, reason="the loss report does not use the proof of the choice")
def test_a_restarted_replica_that_flushes_puts_no_confirmed_write_at_risk() -> None:
    made = with_files(flushes=True, down_after_s=5)
    power_off(made, 1)
    made.advance(3)
    power_off(made, 0)
    made.advance(45)
    boot(made, 1)
    made.advance(20)
    assert has_master(made)
    assert {confirmed for _, confirmed in reports(made)} == {"kept"}
