"""Durable mode with ``appendfsync always``: the choice, the waits, the reports and the promise."""

from __future__ import annotations

from unittest import mock

import pytest

from tests.sim.test_durable import (
    assert_recovers,
    cut,
    deployment,
    happened,
    lose_power,
    report,
    servers,
    start,
    with_files,
)
from trio_sentinel.model import events as e
from trio_sentinel.model.servers.durable import completeness
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.server import FakeServer
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.wire.notifications import TABLE
from trio_sentinel.wire.server_users import read_users

pytestmark = pytest.mark.slow


def blackout(made) -> None:
    for place in (*made.servers, *made.sentinels):
        made.kill(place, power=True)


def has_master(made) -> bool:
    return any(one.accepts_writes for one in servers(made))


def logged_choice(made) -> str:
    event = happened(made, e.ReplicaSelected | e.MasterReinstated)[-1]
    return str(TABLE[type(event)](event)[-1])


def reports(made) -> set[tuple[str, str]]:
    made.advance(12)
    return {(one.loss.verdict, one.loss.confirmed) for one in happened(made, e.DataLossAssessed)}


def resynchronise(made, *replicas) -> None:
    """Afterwards they confirm writes, and need another 20 s to store them."""
    for one in replicas:
        made.kill(one.address)
        made.restart(one.address)
        one.hardware = Hardware(data_bytes=20_000_000, disk_bytes_per_s=1_000_000)
    made.advance_until(lambda: all(one.rewrites_aof for one in replicas), 90)
    for one in replicas:
        one.hardware = Hardware()
    made.advance(3)


def with_rewritten_replicas():
    made = with_files(flushes=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(FakeServer, "write_marker", lambda *_, **__: None)
        made.advance(0.5)
        for one in servers(made)[1:]:
            one.rewrite_aof()
        blackout(made)
    start(made, *servers(made)[1:])
    made.advance(20)
    return made


@pytest.mark.parametrize("rewritten", [(1, 2), (0,)], ids=["replicas", "master"])
def test_an_idle_master_gets_a_marker_after_a_rewrite_and_then_no_more(rewritten) -> None:
    made = with_files(flushes=True)
    first = servers(made)[0]
    with mock.patch.object(FakeServer, "write", return_value=None):
        made.advance(5)
        before = first.data.markers
        for number in rewritten:
            servers(made)[number].rewrite_aof()
        made.advance(15)
        after = first.data.markers
        made.advance(30)
        assert before < after == first.data.markers
        blackout(made)
    start(made, *servers(made)[1:])
    made.advance_until(lambda: has_master(made), 30)


def with_replicas_that_lack_files():
    made = with_files(flushes=True)
    resynchronise(made, *servers(made)[1:])
    made.kill(made.servers[0])
    made.advance(10)
    return made


@pytest.mark.long
def test_status_promises_what_the_weakest_server_keeps() -> None:
    made = with_files(flushes=True)
    assert report(made).promise == "flushed"
    servers(made)[2].disk.period_ms = 1000
    made.advance(11)
    assert report(made).promise == "last-seconds"
    assert report(with_files(flushes=True, served=False)).promise == "memory"
    assert (report(deployment()).promise, report(deployment(durable_replicas=0)).promise) == ("memory", None)


def test_one_replica_without_serve_weakens_the_promise() -> None:
    made = with_files()
    servers(made)[2].tail_is_counted = False
    made.advance(11)
    assert report(made).promise == "memory"


def test_status_warns_only_while_the_servers_differ_and_blocks_no_failover() -> None:
    made = with_files(flushes=True)
    assert not report(made).problems
    for server, codes in zip(servers(made), (["not-flushing"], ["not-flushing"], []), strict=True):
        server.disk.period_ms = 1000
        made.advance(11)
        assert [one.code for one in report(made).problems] == codes
        assert not report(made).failover.reasons


@pytest.mark.parametrize("flushes", [True, False])
def test_a_file_whose_transactions_would_be_skipped_promises_nothing(flushes: bool) -> None:
    made = with_files(flushes=flushes)
    observed = made._sentinel("s1").engine.observations.servers[made.name, made.servers[1]]
    observed.info_text, observed.profile = b"\nredis_version:7.0.15\naof_enabled:1", None
    observed.users = read_users([b"user default off resetchannels -@all"])
    assert report(made).promise == "memory"


@pytest.mark.long
@pytest.mark.parametrize(("missing", "verdict"), [(0, "unknown"), (2, "none")])
def test_two_of_three_flushed_files_are_enough_without_a_wait(missing: int, verdict: str) -> None:
    made = with_files(flushes=True)
    blackout(made)
    start(made, *(one for at, one in enumerate(servers(made)) if at != missing))
    assert made.advance_until(lambda: has_master(made)) < 9
    assert_recovers(made)
    assert "is proven" in logged_choice(made)
    assert reports(made) == {(verdict, "kept")}


def test_after_a_proven_failover_no_text_suggests_that_confirmed_writes_are_missing() -> None:
    made = with_files(flushes=True)
    blackout(made)
    start(made, *servers(made)[1:])
    made.advance_until(lambda: has_master(made))
    made.advance(1)
    (reason,) = (one for one in report(made).failover.reasons if one.code == "missing-replica")
    assert reason.text.startswith("If the master failed now, the failover would wait for 192.0.2.1:6379")
    made.advance(12)
    assert happened(made, e.DataLossAssessed)[-1].loss.amount.endswith("the old master may have had later writes")


@pytest.mark.long
def test_without_flushing_that_choice_is_logged_as_a_guess() -> None:
    made = with_files()
    blackout(made)
    start(made, *servers(made)[1:])
    assert made.advance_until(lambda: has_master(made)) >= 10
    assert "is guessed. It can lack at most the last second on 192.0.2.1:6379" in logged_choice(made)


@pytest.mark.long
def test_the_master_is_awaited_if_the_confirming_replica_had_no_file_yet() -> None:
    made = with_files(flushes=True)
    first, confirming, lagging = servers(made)
    resynchronise(made, confirming)
    cut(made, first.address.host, lagging.address.host)
    made.advance(1)
    blackout(made)
    made.cluster.cut.clear()
    start(made, confirming, lagging)
    made.advance(60)
    assert not has_master(made)
    made.restart(first.address)
    assert_recovers(made)


@pytest.mark.long
def test_the_master_is_awaited_if_the_other_files_cannot_be_compared() -> None:
    made = with_rewritten_replicas()
    assert not has_master(made)
    made.restart(made.servers[0])
    assert_recovers(made)
    assert "is proven" in logged_choice(made)


@pytest.mark.long
def test_no_write_is_confirmed_between_two_servers_that_have_no_file_yet() -> None:
    made = with_replicas_that_lack_files()
    made.advance_until(lambda: has_master(made))
    made.advance(0.5)
    blackout(made)
    start(made, *servers(made))
    assert_recovers(made)


@pytest.mark.long
def test_one_server_without_a_file_delays_no_failover() -> None:
    made = with_files(flushes=True)
    resynchronise(made, rewriting := servers(made)[1])
    made.kill(made.servers[0])
    made.advance_until(lambda: has_master(made))
    assert rewriting.rewrites_aof
    assert_recovers(made)


def test_the_checker_finds_a_wrong_proof_even_where_the_loss_is_excused(monkeypatch) -> None:
    monkeypatch.setattr(completeness, "compare", lambda copies, *_: completeness.Comparison([copies[0].address]))
    made = with_files()
    lose_power(made, servers(made)[2])
    start(made, *servers(made))
    with pytest.raises(Broken, match="was proven"):
        made.advance(10)
