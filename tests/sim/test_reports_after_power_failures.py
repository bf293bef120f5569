"""What ``status``, ``explain`` and ``history`` report after power failures."""

from __future__ import annotations

import io
import re

import pytest
from msgspec.structs import replace
from rich.console import Console

from tests.sim.test_durable import happened, report, servers, with_files
from tests.sim.test_flushing import blackout, has_master, reports
from tests.sim.test_relays import with_relays
from trio_sentinel.cli.screens.status import status_page
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.values import Origin
from trio_sentinel.reports.cluster import ClusterReport
from trio_sentinel.reports.failovers import failovers
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.reports.journal import entry_of
from trio_sentinel.reports.merged import SentinelHistory, merged
from trio_sentinel.reports.status import OwnReport
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast import salvage
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.wire.notifications import TABLE

pytestmark = [pytest.mark.slow, pytest.mark.long]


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


def page(made, name: str) -> str:
    console = Console(file=io.StringIO(), width=200)
    console.print(status_page(ClusterReport(sentinel=OwnReport(id="a"), masters=(report(made, name),))))
    return console.file.getvalue()


def power_off(made, host: int) -> None:
    made.kill(made.servers[host], power=True)
    made.kill(made.sentinels[host], power=True)


def boot(made, host: int) -> None:
    made.restart(made.servers[host])
    made.restart(made.sentinels[host])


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


def test_a_change_of_master_does_not_shorten_the_silence_of_a_dead_server() -> None:
    made = with_files(flushes=True, down_after_s=20)
    made.kill(made.servers[0], power=True)
    made.advance(50)
    (dead,) = (one for one in report(made).replicas if one.address == str(made.servers[0]))
    (reason,) = (one for one in dead.reasons if "no valid reply" in one.text)
    assert int(reason.fields["silent"].removesuffix(" s")) >= 49, reason.text
    made.restart(made.servers[0])
    made.advance(20)
    made.kill(made.servers[0], power=True)
    made.advance(25)
    assert re.search(r"no valid reply for 2[56] s", page(made, "s1"))


@pytest.mark.parametrize("seed", range(6))
def test_history_keeps_the_downtime_if_the_master_returns_and_needs_an_election(seed) -> None:
    made = with_files(flushes=True, down_after_s=5, seed=seed)
    for host in (0, 1):
        power_off(made, host)
    made.advance(60)
    made.restart(made.servers[0])
    made.advance(20)
    boot(made, 1)
    made.advance(15)
    assert 78 < downtime_s(history(made)) < 90


def test_history_does_not_join_two_outages_if_the_master_worked_between_them() -> None:
    made = with_files(flushes=True, down_after_s=5)
    for name in ("s1", "s2"):
        made.kill(name)
    made.freeze(made.servers[0])
    made.advance(30)
    made.thaw(made.servers[0])
    made.advance(3)
    for name in ("s1", "s2"):
        made.restart(name)
    made.kill(made.servers[0], power=True)
    made.advance(20)
    assert 4 < downtime_s(history(made, "s3")) < 10


@pytest.mark.parametrize("dead", [0, 1])
def test_the_relay_of_a_host_that_has_not_answered_is_unknown(dead) -> None:
    made = with_relays()
    for host in (dead, 2):
        power_off(made, host)
    boot(made, 2)
    for seconds in (2, 20):
        made.advance(seconds)
        assert re.search(rf"{made.servers[dead]} +(master|replica) .* unknown", page(made, "s3"))


def test_a_running_failover_is_shown_with_its_own_duration() -> None:
    made = with_files(flushes=True, down_after_s=20, latency_ms=(20, 40))
    made.kill(made.servers[0], power=True)
    made.advance(19)

    def leaders() -> list[str]:
        return [name for name in made.sentinels if report(made, name).state == "failover"]

    made.advance_until(leaders)
    assert re.search(r"FAILOVER RUNNING for \d+ ms", page(made, leaders()[0]))


def test_after_a_blackout_in_a_switchover_the_old_masters_report_stands_for_the_new_masters_write() -> None:
    made = Deployment(down_after_s=5)
    old, *replicas = servers(made)
    for server in (old, *replicas):
        server.disk.mode, server.disk.period_ms = Persistence.AOF, 1000
    made.start_writing(0.05)
    made.advance(12)
    made.failover(coordinated=True)
    while not (promoted := [one for one in replicas if one.accepts_writes]):
        made.advance(0.001)
    write = promoted[0].write()
    blackout(made)
    old.configured_master, promoted[0].configured_master = None, old.address  # no file has the new roles
    for host in range(3):
        boot(made, host)
        made.advance(15)
    assert made.master == old.address and made.is_lost(write)
    assert reports(made) == {("unknown", "at-risk")}


@pytest.mark.parametrize("restarted", [2, 3])
@pytest.mark.parametrize("returns", ["before the failover", "after the failover"])
def test_a_replaced_master_gets_a_report_although_sentinels_have_restarted(restarted, returns) -> None:
    made = with_files(flushes=True, down_after_s=5)
    old = made.master
    made.kill(old, power=True)
    for sentinel in made.sentinels[:restarted]:
        made.kill(sentinel)
        made.restart(sentinel)
    if returns == "after the failover":
        made.wait_master(other_than=old)
        made.advance(25)
        assert {one.loss.pending for one in happened(made, e.DataLossAssessed)} == {True}
    made.restart(old)
    made.advance(40)
    final = [one for one in happened(made, e.DataLossAssessed) if not one.loss.pending]
    assert final and all(one.subject.host == old.host for one in final)


def test_a_master_that_never_answered_is_reported_before_the_sentinels_can_restart_again() -> None:
    made = with_files(flushes=True, down_after_s=5)
    old = made.master
    made.kill(old, power=True)
    for sentinel in made.sentinels:
        made.kill(sentinel)
        made.restart(sentinel)
    made.wait_master(other_than=old)
    made.advance(1)
    assert happened(made, e.DataLossAssessed)


def test_a_silent_master_is_reported_at_its_failover_although_its_connections_are_open() -> None:
    made = Deployment(down_after_s=5)
    old = made.master
    made.write(old)
    made.freeze(old)
    made.wait_master(other_than=old)
    made.advance(1)
    assert happened(made, e.DataLossAssessed)


def test_a_rescue_is_reported_although_the_sentinels_last_saw_an_empty_master() -> None:
    made = Deployment(durable=1, down_after_s=3)
    old, survivor, other = servers(made)
    made.advance(12)
    for name in made.sentinels:
        made.kill(name)
    made.kill(survivor.address, power=True)
    write = old.write()
    for server in (old, other):
        made.kill(server.address, power=True)
    for place in (survivor.address, *made.sentinels):
        made.restart(place)
    made.advance(15)
    made._sentinel("s2").ask(lambda n: i.SwitchoverAsked(n, made.name, None, 10_000, Origin(), rescue=True))
    assert reports(made) == {("unknown", "unknown")}
    assert made.is_lost(write)


def test_a_master_that_boots_late_after_a_clean_shutdown_raises_no_lasting_alarm() -> None:
    made = Deployment(down_after_s=3)
    for server in servers(made):
        server.disk.mode = Persistence.RDB
    old = made.master
    made.write(old)
    made.advance(12)
    for process in (*made.cluster.sentinels.values(), *servers(made)):
        process.shut_down()
        made.advance(0.1)
    for host in (1, 2):
        boot(made, host)
    made.wait_master(other_than=old)
    made.advance(10)
    boot(made, 0)
    made.advance(25)
    assert {one.loss.suspected for one in happened(made, e.DataLossAssessed) if not one.loss.pending} == {False}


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


@pytest.mark.parametrize(
    "off_s",
    [{0: 1, 2: 3}, {1: 1, 2: 7, 0: 34}, {0: 13, 1: 33}],
    ids=["a replica is promoted for a salvage", "the master returns late", "a promotion comes to nothing"],
)
def test_a_salvage_after_a_power_failure_raises_no_doubt_about_confirmed_writes(off_s, monkeypatch) -> None:
    monkeypatch.setattr(salvage, "COPY_MS", (3000,))
    made = with_files(flushes=True, down_after_s=3, seed=1)
    made.cluster.extras, made.cluster.is_recommended = replace(made.cluster.extras, salvage=Salvage(dir="x")), True
    for name in made.sentinels:
        made.kill(name)
        made.restart(name)
        made.advance(4)
    for host in off_s:
        power_off(made, host)
    for (host, at_s), before_s in zip(off_s.items(), (0, *off_s.values()), strict=False):
        made.advance(at_s - before_s)
        boot(made, host)
    made.advance(15)
    assert {confirmed for _, confirmed in reports(made)} == {"kept"}
    assert made.cluster.read_until_ms, "nothing was salvaged"
