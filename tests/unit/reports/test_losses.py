"""A loss on its way from the model to people: the journal, `history`, `status`, metrics and notifications."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from functools import cache, partial
from pathlib import Path

from msgspec.structs import replace

from tests.unit.cli.test_history_page import shown
from tests.unit.reports.journals import journal, merged_history
from tests.unit.reports.test_failovers import MASTER, after_a_crash
from trio_sentinel.adapters.journal_file import JournalFile
from trio_sentinel.cli.screens.history import history_page
from trio_sentinel.cli.screens.status import status_page, worst
from trio_sentinel.model.values import RunId
from trio_sentinel.notify.messages import Notice
from trio_sentinel.notify.notices import Notices
from trio_sentinel.reports.cluster import ClusterReport
from trio_sentinel.reports.history import DataLoss, FailoverRecord, JournalEntry
from trio_sentinel.reports.losses import best_losses, loss_in
from trio_sentinel.reports.merged import MergedHistory, SeenFailover
from trio_sentinel.reports.status import MasterReport, report_of_master, status
from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.sim.fast.stream import WRITE_BYTES
from trio_sentinel.web.metrics import Counters, LossCounts

WRITES = 2000
NOW = datetime(2026, 1, 1, tzinfo=UTC)
LOSS = DataLoss(master="m", server="a:1", at=NOW, verdict="lost", summary="", replid="A", bytes=10)


@cache
def after_a_partition() -> Cluster:
    """The master was partitioned from everybody, accepted WRITES writes, and was resynchronised."""
    cluster = simple_cluster(1, down_after_ms=2000)
    cluster.world.run_for(15_000)
    others = ("10.0.0.2", "10.0.0.3", "10.0.1.1", "10.0.1.2", "10.0.1.3")
    cluster.network.cut |= {pair for host in others for pair in ((MASTER.host, host), (host, MASTER.host))}
    cluster.world.run_for(20_000)
    assert all(cluster.servers[MASTER].write() for _ in range(WRITES))
    cluster.network.heal()
    cluster.world.run_for(40_000)
    return cluster


def history(cluster: Cluster) -> str:
    return shown(history_page(merged_history(cluster), 3, (), limit=20))


def notices(cluster: Cluster) -> list[Notice]:
    def look(sentinel: SimSentinel, name: str) -> MasterReport:
        state = sentinel.engine.state
        return report_of_master(state, sentinel.engine.observations, state.masters[name], cluster.world.now_ms)

    found = []
    for one in cluster.each_up():
        reader = Notices(one.engine.state.my_id, ("loss",), partial(look, one))
        for entry in journal(cluster, one):
            reader.read(entry, 0)
        found += reader.take(0)
    return found


def test_history_shows_the_amount_and_the_times_once_with_the_failover() -> None:
    text = history(after_a_partition())
    assert text.count("data loss") == 1
    assert f"writes lost: possibly none, at most {WRITES * WRITE_BYTES // 1000}," in text
    assert "bytes written between 1970" in text


def test_history_says_unknown_while_the_old_master_is_dead() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000))
    assert "writes lost: unknown, because the server has not come back" in history(cluster)
    assert not notices(cluster)


def test_a_discarded_stream_that_no_salvage_has_counted_is_a_warning() -> None:
    found = notices(after_a_partition())
    assert {(one.level, one.title) for one in found} == {
        ("warning", "mymaster: writes may have been lost on 10.0.0.1:6379")
    }
    assert any(one.data_loss is not None and one.data_loss.exact for one in found)


def test_the_best_report_wins_and_keeps_what_others_add() -> None:
    pending = replace(LOSS, verdict="unknown", pending=True, since=NOW - timedelta(seconds=9))
    exact, saved = replace(LOSS, bytes=30, exact=True, not_salvaged="disk full"), replace(LOSS, salvaged="/there")
    (best,) = best_losses([pending, exact, saved])
    assert (best.bytes, best.since, best.salvaged, best.not_salvaged) == (30, pending.since, "/there", None)
    assert len(best_losses([LOSS, replace(LOSS, server="b:1"), replace(LOSS, replid="B")])) == 3


def test_a_report_without_a_replication_id_joins_one_about_the_same_epoch() -> None:
    unknown = replace(LOSS, verdict="unknown", replid="unknown-1", epoch=1, bytes=None)
    assert [(one.verdict, one.replid) for one in best_losses([unknown, replace(LOSS, epoch=1)])] == [("lost", "A")]
    assert len(best_losses([unknown, replace(LOSS, epoch=0)])) == 2


def test_metrics_count_the_same_bytes_once() -> None:
    counts = LossCounts()
    for loss in (LOSS, replace(LOSS, server="b:1", bytes=25), replace(LOSS, replid="B", verdict="possible")):
        counts.add(loss)
    assert (counts.bytes, counts.reports) == (35, {"lost": 2, "possible": 1})
    cluster, counters = after_a_partition(), Counters(RunId("a" * 40))
    counters.receive(entry for one in cluster.each_up() for entry in journal(cluster, one))
    assert counters.losses["mymaster"].bytes // 1000 == WRITES * WRITE_BYTES // 1000


def test_the_journal_file_finds_losses_among_other_entries(tmp_path: Path) -> None:
    cluster = after_a_partition()
    entries = journal(cluster, cluster.each_up()[0])
    store = JournalFile(path=str(tmp_path / "journal"), max_bytes=10**8, max_age_ms=10**15)
    store.open()
    try:
        store.write(entries, ())
        assert store.data_losses("mymaster", 10) == [one for one in entries if loss_in(one)] != []
        assert store.data_losses("other", 10) == []
    finally:
        store.close()


def test_status_shows_a_loss_for_a_day_and_keeps_its_exit_status() -> None:
    cluster = after_a_partition()
    engine = cluster.each_up()[0].engine

    def report(age: timedelta) -> ClusterReport:
        loss = replace(LOSS, at=datetime.now(UTC) - age, summary="10 bytes lost", salvaged="/there")
        told = status(engine.state, engine.observations, cluster.world.now_ms, data_losses=lambda name: (loss,))
        return ClusterReport(sentinel=told.sentinel, masters=told.masters)

    recent, old = report(timedelta(hours=23)), report(timedelta(hours=25))
    assert "a:1 data loss 10 bytes lost salvaged /there" in shown(status_page(recent))
    assert "data loss" not in shown(status_page(old))
    assert worst(recent) == 0


def test_a_proof_about_confirmed_writes_joins_the_best_amount_unless_a_file_may_be_cut() -> None:
    exact = replace(LOSS, exact=True, amount="exactly 3 commands")
    proven = replace(LOSS, verdict="unknown", confirmed="kept", amount="unknown")
    (best,) = best_losses([exact, proven])
    assert best.summary == "writes lost: exactly 3 commands. None of them was confirmed by WAIT"
    (best,) = best_losses([exact, replace(proven, uses_wait=True)])
    assert best.summary == "no confirmed write was lost. Unconfirmed writes lost: exactly 3 commands"
    assert best_losses([proven, replace(proven, confirmed="at-risk")])[0].confirmed == "at-risk"


def test_an_entry_of_an_earlier_release_keeps_its_text() -> None:
    fields = {"host": "a", "port": 1, "verdict": "lost", "summary": "9 bytes", "replid": "A", "exact": True}
    entry = JournalEntry(id=1, at=NOW, event="data-loss", master="m", fields={**fields, "pending": False})
    (loss,) = best_losses(filter(None, [loss_in(entry)]))
    assert (loss.summary, loss.confirmed) == ("9 bytes", "unknown")


def test_none_never_replaces_at_risk() -> None:
    cut = replace(LOSS, verdict="unknown", confirmed="at-risk", bytes=None)
    clean = replace(LOSS, verdict="none", confirmed="kept", bytes=None, exact=True)
    assert best_losses([cut, clean]) == best_losses([clean, cut]) == (cut,)


def test_status_omits_reports_that_nothing_was_lost() -> None:
    cluster = after_a_partition()
    engine = cluster.each_up()[0].engine
    loss = replace(LOSS, server=str(MASTER), at=datetime.now(UTC), verdict="none", summary="none")
    told = status(engine.state, engine.observations, cluster.world.now_ms, data_losses=lambda name: (loss,))
    assert "data loss" not in shown(status_page(ClusterReport(sentinel=told.sentinel, masters=told.masters)))


def test_a_loss_that_fits_a_reinstatement_and_a_failover_is_shown_once() -> None:
    moved = FailoverRecord(
        id=2, master="m", started_at=NOW, epoch=4, result="switched", old_address="a:1", new_address="b:1"
    )
    kept = replace(moved, id=1, epoch=3, reinstated=True, new_address="a:1")
    seen = tuple(SeenFailover(failover=one, sentinels=("s:1",), leader_address=None) for one in (kept, moved))
    loss = replace(LOSS, epoch=1, summary="3 commands")
    for one, is_with_failover in ((loss, True), (replace(loss, confirmed="at-risk"), False)):
        text = shown(history_page(MergedHistory(failovers=seen, entries=(), data_losses=(one,)), 3, (), limit=20))
        assert text.count("3 commands") == 1
        assert (text.index("3 commands") > text.index("a:1 -> b:1")) is is_with_failover


def test_a_leader_that_is_not_among_the_answers_is_not_called_removed() -> None:
    record = FailoverRecord(id=1, master="m", started_at=NOW, epoch=4, result="switched", leader="b" * 40)
    seen = SeenFailover(failover=record, sentinels=("s:1",), leader_address=None)
    text = shown(history_page(MergedHistory(failovers=(seen,), entries=()), 3, (), limit=20))
    assert "led by the sentinel with ID bbbbbbbb in epoch 4" in text
