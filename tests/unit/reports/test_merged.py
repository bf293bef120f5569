"""Several sentinels saw the same thing: one history comes of it."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from trio_sentinel.reports.failovers import TOO_FEW_VOTES
from trio_sentinel.reports.history import FailoverRecord, HistoryReport, JournalEntry, PhaseTime
from trio_sentinel.reports.merged import SAME, SentinelHistory, merged

THEN = datetime(2026, 12, 17, 3, 12, tzinfo=UTC)
PHASES = (PhaseTime(name="election", ms=3),)
LED = FailoverRecord(id=1, master="mm", started_at=THEN, epoch=7, leader="a", result="switched", phases=PHASES)


def history(name: str, *records: FailoverRecord, entries: tuple[JournalEntry, ...] = ()) -> SentinelHistory:
    return SentinelHistory(address=f"{name}:26379", id=name, report=HistoryReport(failovers=records, entries=entries))


def test_a_failover_is_told_once_and_by_its_leader() -> None:
    seen = replace(LED, phases=(), cause="another one led it", new_address="10.0.0.2:6379")
    lost = replace(LED, leader="c", result="given-up")
    whole = merged([history("c", lost, seen), history("b", seen), history("a", LED)])
    (told,) = whole.failovers
    assert told.failover == replace(LED, new_address="10.0.0.2:6379")  # what the leader does not know, another does
    assert (set(told.sentinels), told.leader_address) == ({"a:26379", "b:26379", "c:26379"}, "a:26379")


def test_another_epoch_is_another_failover() -> None:
    later = replace(LED, epoch=8, started_at=THEN + timedelta(hours=1))
    assert [one.failover for one in merged([history("a", later, LED)]).failovers] == [LED, later]
    assert len(merged([history("a", later, LED)], since=later.started_at).failovers) == 1


def test_an_event_that_all_saw_has_one_line() -> None:
    down = JournalEntry(id=1, at=THEN, event="+odown", text="+odown master mm 10.0.0.1 6379 #quorum 2/2")
    other = replace(down, at=THEN + timedelta(seconds=1), text="+odown master mm 10.0.0.1 6379 #quorum 3/2")
    again = replace(down, at=THEN + 2 * SAME)
    whole = merged([history("a", entries=(down, again)), history("b", entries=(other,))])
    assert [(one.entry, one.sentinels) for one in whole.entries] == [
        (down, ("a:26379", "b:26379")),
        (again, ("a:26379",)),
    ]


def test_an_order_that_one_person_gave_to_all_has_one_line() -> None:
    """Each connection has a port of its own."""
    text = "ACL SETUSER changed the user ops: passwords 1 new (was 1), requested by {} (user default, 10.0.0.9:{})"
    told = [
        history(name, entries=(JournalEntry(id=1, at=THEN, event="command-run", text=text.format(who, port)),))
        for name, who, port in (("a", "alice", 5001), ("b", "alice", 5002), ("c", "bob", 5003))
    ]
    assert [one.sentinels for one in merged(told).entries] == [("a:26379", "b:26379"), ("c:26379",)]


def test_what_happened_last_comes_last_although_a_clock_was_ahead_before() -> None:
    year = timedelta(days=365)
    ahead = JournalEntry(id=1, at=THEN + year, event="+set")
    later = JournalEntry(id=2, at=THEN + timedelta(hours=1), event="+reset")
    elsewhere = JournalEntry(id=1, at=THEN, event="+tilt")
    whole = merged([history("a", entries=(ahead, later)), history("b", entries=(elsewhere,))])
    assert [one.entry for one in whole.entries] == [elsewhere, ahead, later]
    first = replace(LED, epoch=6, started_at=THEN + year)
    assert [one.failover for one in merged([history("a", first, LED)]).failovers] == [first, LED]


def test_an_election_that_nobody_won_belongs_to_the_failover_that_followed() -> None:
    second = timedelta(seconds=1)
    split = replace(LED, epoch=5, result="given-up", given_up_because=TOO_FEW_VOTES, phases=(), ended_at=THEN + second)
    again = replace(split, epoch=6, leader="b", started_at=THEN + second, ended_at=THEN + 2 * second)
    won = replace(LED, started_at=THEN + 2 * second)
    (told,) = merged([history("a", split, won), history("b", again)]).failovers
    assert (told.failover, told.elections) == (won, (split, again))
    for other in (
        replace(won, started_at=THEN + second + 2 * SAME),  # so late that somebody should know why
        replace(won, master="another"),
        replace(won, result="given-up", given_up_because=TOO_FEW_VOTES),
    ):
        assert len(merged([history("a", split, other)]).failovers) == 2
    fault = replace(split, given_up_because="no replica could be promoted")
    assert len(merged([history("a", fault, won)]).failovers) == 2


def test_a_journal_that_cannot_be_read_is_no_quiet_year() -> None:
    """Otherwise "No failover." would be a lie."""
    silent = SentinelHistory(address="a:26379", id="a", report=HistoryReport(problem="the disk is full", lost=2000))
    assert merged([silent, history("b")]).gaps == (
        "a:26379 has no history from before its last start. Its journal is unavailable: the disk is full",
        "a:26379 has lost 2,000 journal entries that could not be written",
    )


def test_only_a_leader_that_missed_the_start_of_the_outage_takes_it_from_another_sentinel() -> None:
    minute = timedelta(minutes=1)
    led = replace(LED, ended_at=THEN + timedelta(seconds=1), failing_ms=0, began_earlier=True)
    seen = replace(led, started_at=THEN - minute, failing_ms=5000, began_earlier=False, phases=())

    def downtime(leader: FailoverRecord, other: FailoverRecord) -> tuple[int, bool]:
        (one,) = merged([history("a", leader), history("b", other)]).failovers
        return sum(part.ms for part in one.failover.gap()), one.failover.began_earlier

    informed_late = replace(seen, ended_at=THEN + minute)
    slow_clock = replace(seen, started_at=seen.started_at - minute, ended_at=seen.ended_at - minute)
    assert {downtime(led, other) for other in (seen, informed_late, slow_clock)} == {(66_000, False)}
    assert downtime(led, replace(seen, began_earlier=True)) == (66_000, True)
    assert downtime(replace(led, began_earlier=False), seen) == (1000, False)
