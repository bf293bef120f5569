"""What is reported of a server that had data which the master does not have."""

from __future__ import annotations

from copy import copy

import pytest
from msgspec.structs import replace

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, given, master_info, replica_info
from trio_sentinel.model import events as e
from trio_sentinel.model.inputs import SalvageEnded, SettingHeard
from trio_sentinel.model.records.loss import Loss, SalvageResult
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers.data import divergence, file_starts
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.model.values import Address, InfoReading, ServerLink

OLD, RESTARTED, FIRST, SECOND = (digit * 40 for digit in "1234")
FORK = 1000


def old_master(offset: int, **changes: object) -> InfoReading:
    return master_info(**({"run_id": OLD, "replid": "A", "written_offset": offset, "keys": 9} | changes))


def follower(replid: str, offset: int, **changes: object) -> InfoReading:
    """A replica of R1, linked if it has R1's replication ID."""
    known = {"run_id": OLD, "replid": replid, "repl_offset": offset, "keys": 9, "master_link_up": replid == "B"}
    return replica_info(R1, **(known | changes))


def healthy(extras: ExtraSettings | None = None, **changes: object) -> Given:
    kit = given(extras=extras)
    kit.hello(P1)
    kit.info(MASTER, old_master(FORK, replicas=(R1, R2), **changes))
    kit.info(R1, replica_info(run_id=FIRST, replid="A", keys=9))
    kit.info(R2, replica_info(run_id=SECOND, replid="A", keys=9))
    kit.info(MASTER, old_master(FORK, replicas=(R1, R2), **changes))
    return kit


def replace_master(kit: Given) -> Given:
    """Another sentinel has promoted R1 at the offset FORK."""
    kit.servers[R1].info = master_info(run_id=FIRST, replid="B", replid2="A", replid2_until=FORK + 1, keys=9)
    for run_id in (P1, P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    kit.wait(100)
    return kit


def losses(kit: Given, server: Address = MASTER) -> list[Loss]:
    found = (one for one in kit.log if isinstance(one, e.DataLossAssessed))
    return [one.loss for one in found if one.subject.host == server.host]


def after(kit: Given, *readings: InfoReading, server: Address = MASTER) -> Loss:
    """The only report after a server has sent these INFOs, a second apart. With an append-only file it repeats the last
    one, because the report waits for its title."""
    for reading in (*readings, *[readings[-1]] * (4 if any(one.aof_bytes is not None for one in readings) else 0)):
        kit.wait(1000)
        kit.info(server, reading)
    (loss,) = losses(kit, server)
    return loss


def test_a_demoted_master_is_reported_with_the_exact_amount_when_it_is_resynchronised() -> None:
    kit = replace_master(healthy())
    kit.info(MASTER, old_master(50_000))
    kit.info(MASTER, follower("A", 118_000))
    demoted_at_ms = kit.now_ms
    kit.info(MASTER, follower("A", 1))  # the full resynchronisation has begun
    assert not losses(kit)
    loss = after(kit, follower("B", 5000))
    assert (loss.verdict, loss.bytes, loss.exact, loss.replid, loss.epoch) == ("possible", 117_000, True, "A", 0)
    assert loss.since_ms is not None and loss.since_ms < demoted_at_ms == loss.until_ms
    assert loss.summary == "writes lost: possibly none, at most 117,000 bytes"
    assert loss.where == divergence.NO_SALVAGE


def test_a_report_begins_with_confirmed_writes_once_a_client_has_sent_wait() -> None:
    kit = healthy()
    for has_waits in (True, False):  # the server restarts, or its statistics are reset
        kit.hear(SettingHeard(ServerLink(NAME, MASTER), "statistics", has_waits=has_waits))
    loss = after(replace_master(kit), old_master(50_000), follower("A", 118_000), follower("B", 5000))
    assert loss.summary == "confirmed writes may be affected. Writes lost: possibly none, at most 117,000 bytes"


@pytest.mark.parametrize(
    ("removed_keys", "deletions", "amount"),
    [
        (500, 500, "possibly none, at most 500 deletions"),
        (500, 499, "exactly 500 commands"),
        (0, 500, "exactly 500 commands"),
    ],
)
def test_salvaged_deletions_are_a_loss_if_no_key_has_expired(removed_keys: int, deletions: int, amount: str) -> None:
    kit = replace_master(healthy())
    kit.info(MASTER, follower("A", 18_000, removed_keys=removed_keys))
    kit.hear(SalvageEnded(ServerLink(NAME, MASTER), SalvageResult(commands=500, deletions=deletions)))
    assert after(kit, follower("B", 5000)).amount == amount


def test_salvaged_commands_are_no_proven_loss_if_the_file_of_the_master_may_have_them() -> None:
    kit = healthy(aof_bytes=6000)
    kit.info(MASTER, old_master(1, run_id=RESTARTED, replid="B", aof_bytes=16_000, replicas=(R1, R2)))
    kit.info(R2, replica_info(run_id=SECOND, replid="A", repl_offset=FORK + 13_000, master_link_up=False, keys=9))
    kit.hear(SalvageEnded(ServerLink(NAME, R2), SalvageResult(path="/salvage/1", commands=7)))
    kit.info(R1, replica_info(run_id=FIRST, replid="B", repl_offset=1, keys=9))
    copied = replica_info(run_id=SECOND, replid="B", repl_offset=1, keys=9)
    loss = after(kit, *[copied] * 12, server=R2)
    assert (loss.verdict, loss.commands, loss.salvaged) == ("unknown", None, "/salvage/1")


@pytest.mark.parametrize(("complete", "reports"), [(1, []), (0, [("unknown", None)])])
def test_the_id_that_a_salvage_gives_a_replica_does_not_hide_an_estimated_fork(complete: int, reports: list) -> None:
    kit = healthy(aof_bytes=6000)
    restarted = old_master(1, run_id=RESTARTED, replid="B", aof_bytes=16_000, replicas=(R1, R2))
    kit.info(MASTER, restarted)
    kit.hear(SettingHeard(ServerLink(NAME, MASTER), "proc-title-template", f"flushes=1,complete={complete},started=0"))
    behind = replica_info(run_id=SECOND, replid="A", repl_offset=FORK + 13_000, master_link_up=False, keys=9)
    kit.info(R2, behind)
    kit.hear(SalvageEnded(ServerLink(NAME, R2), SalvageResult(path="/salvage/1", commands=19)))
    kit.info(R2, replace(behind, replid="C", replid2="A", replid2_until=FORK + 13_001))
    kit.info(R1, replica_info(run_id=FIRST, replid="B", repl_offset=1, keys=9))
    kit.info(R2, replica_info(run_id=SECOND, replid="B", repl_offset=1, keys=9))
    kit.wait(20_000)
    assert [(one.verdict, one.commands) for one in losses(kit, R2)] == reports


def test_the_report_of_a_restarted_server_leads_to_the_salvage_of_serve() -> None:
    loss = after(replace_master(healthy()), follower("B", 5000, run_id=RESTARTED))
    assert loss.where.endswith(f"on {MASTER.host}. Run trio-sentinel salvage there")


def test_a_sentinel_that_missed_the_demotion_gives_no_amount() -> None:
    loss = after(replace_master(healthy()), old_master(50_000), follower("B", 5000))
    assert loss.amount == f"unknown, because {divergence.UNSEEN}"


def test_a_sentinel_that_saw_only_the_before_and_after_does_not_say_none() -> None:
    assert after(replace_master(healthy()), follower("B", 5000)).verdict == "unknown"


def test_the_estimated_position_of_a_file_does_not_prove_that_nothing_was_lost() -> None:
    """The file of the new master has grown under a replication ID that this sentinel has missed."""
    kit = healthy()
    kit.info(R1, replica_info(run_id=FIRST, replid="A", keys=9, aof_bytes=100))
    kit.servers[R1].info = master_info(run_id=RESTARTED, replid="B", written_offset=0, keys=9, aof_bytes=9000)
    for run_id in (P1, P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    kit.wait(30_000)
    kit.info(MASTER, follower("A", FORK + 5000))
    reported = len(losses(kit))
    kit.info(MASTER, follower("B", 5000))
    kit.wait(5000)
    assert [one.amount for one in losses(kit)[reported:]] == [f"unknown, because {divergence.UNPLACED}"]


def test_a_partial_resynchronisation_of_the_same_process_proves_that_nothing_was_lost() -> None:
    loss = after(replace_master(healthy()), follower("B", 5000, replid2="A", replid2_until=FORK + 1))
    assert (loss.verdict, loss.amount) == ("none", "none")


@pytest.mark.parametrize(
    "readings",
    [
        [follower("B", 5000, run_id=RESTARTED, replid2="A", replid2_until=FORK + 1)],
        [follower("A", FORK, run_id=RESTARTED), follower("B", 5000, run_id=RESTARTED, replid2="A", replid2_until=1001)],
        [follower("X", 1, run_id=RESTARTED, aof_bytes=10), follower("B", 5000, run_id=RESTARTED)],
    ],
    ids=["from a dump", "from a dump, seen before its link", "from an append-only file"],
)
def test_what_a_master_had_in_memory_before_a_restart_is_unknown(readings: list[InfoReading]) -> None:
    assert after(replace_master(healthy()), *readings).amount == f"unknown, because {divergence.RESTARTED}"


@pytest.mark.parametrize("changes", [None, (7, 3), (7, 400)])
def test_the_counters_of_info_prove_neither_a_loss_nor_that_there_was_none(changes: tuple[int, int] | None) -> None:
    kit = replace_master(healthy(changes=changes and (7, 3)))
    loss = after(kit, follower("A", FORK + 40_000, changes=changes), follower("B", 5000))
    assert (loss.verdict, loss.bytes) == ("possible", 40_000)


def test_what_an_append_only_file_has_grown_by_is_a_sign_of_a_loss() -> None:
    kit = replace_master(healthy(changes=(7, 3), aof_bytes=100))
    again = old_master(0, run_id=RESTARTED, replid="C", changes=(9, 0), aof_bytes=70_100, uptime_ms=0)
    kit.info(MASTER, old_master(FORK + 80_000, changes=(7, 3), aof_bytes=100))  # hellos and messages
    loss = after(kit, again, follower("B", 5000, run_id=RESTARTED))
    assert (loss.verdict, loss.suspected) == ("unknown", True)


def test_the_growth_of_a_replicas_file_may_have_come_from_the_new_master() -> None:
    kit = healthy()
    kit.info(R2, replica_info(run_id=SECOND, replid="A", keys=9, aof_bytes=100))
    kit.servers[R2].info = None
    replace_master(kit)
    again = {"run_id": RESTARTED, "aof_bytes": 70_100, "uptime_ms": 0}
    kit.info(R2, follower("C", 1, master_link_down_ms=-1000, **again))
    kit.info(R2, follower("B", 80_000, **again))
    assert not losses(kit, R2)


@pytest.mark.parametrize("in_masters_file", [40_000, 10_000])
def test_the_report_on_the_masters_file_covers_a_replica_whose_stream_is_longer(in_masters_file: int) -> None:
    """Each WAIT puts a request for acknowledgements into the stream, and into no file."""
    kit = healthy(aof_bytes=100)
    replica = {"run_id": FIRST, "replid": "A", "keys": 9, "priority": 0, "repl_offset": FORK, "aof_bytes": 100}
    kit.info(R1, replica_info(**replica))
    kit.wait(100)
    kit.servers[R1].info = replica_info(
        **(replica | {"repl_offset": FORK + 70_000, "aof_bytes": 100 + 40_000, "master_link_up": False})
    )
    again = old_master(0, run_id=RESTARTED, replid="C", aof_bytes=100 + in_masters_file, uptime_ms=0, replicas=(R1, R2))
    kit.info(MASTER, again)
    kit.wait(1000)
    kit.servers[R1].info = replica_info(**(replica | {"replid": "C"}))
    kit.wait(40_000)
    assert [one.why for one in losses(kit)] == [file_starts.MAY_BE_CUT]
    assert not losses(kit, R1)


def test_a_master_without_a_backlog_does_not_count_its_writes() -> None:
    kit = given()
    kit.hello(P1)
    kit.info(MASTER, old_master(FORK))
    assert after(replace_master(kit), follower("A", FORK), follower("B", 5000)).verdict == "unknown"


def test_a_dead_master_is_reported_once_as_unknown_and_again_when_it_is_back() -> None:
    kit = healthy()
    kit.master_down()
    replace_master(kit).wait(60_000)
    (first,) = losses(kit)
    assert (first.pending, first.amount) == (True, f"unknown, because {divergence.IS_DOWN}")
    kit.servers[MASTER].info = follower("A", 900_000)
    kit.find(MASTER)
    kit.info(MASTER, follower("B", 5000))
    assert [(one.pending, one.verdict) for one in losses(kit)] == [(True, "unknown"), (False, "possible")]


def test_a_replica_is_reported_only_if_it_was_ahead() -> None:
    ahead, behind = replace_master(healthy()), replace_master(healthy())
    loss = after(ahead, follower("A", 61_000, run_id=SECOND), follower("B", 5000, run_id=SECOND), server=R2)
    assert (loss.verdict, loss.bytes, loss.exact) == ("possible", 60_000, True)
    behind.info(R2, follower("B", 5000, run_id=SECOND))
    assert not losses(behind, R2)


def test_the_report_waits_for_a_sentinel_that_learns_of_the_failover_late() -> None:
    kit = healthy()
    kit.info(MASTER, follower("A", 118_000))
    kit.info(MASTER, follower("B", 5000))
    assert not losses(kit)
    assert after(replace_master(kit), follower("B", 5000)).bytes == 117_000


@pytest.mark.parametrize(
    ("now", "amount"),
    [
        ({"replid2": "A", "replid2_until": 501}, f"unknown, because {divergence.RESTARTED}"),
        ({"keys": 0}, f"unknown, because {divergence.RESTARTED_EMPTY}"),
        ({"aof_bytes": 77}, f"unknown, because {file_starts.MAY_BE_CUT}"),
    ],
)
def test_a_master_that_restarts_with_less_and_stays_is_reported(now: dict[str, object], amount: str) -> None:
    kit = given(replicas=0)
    kit.info(MASTER, old_master(90_000, uptime_ms=60_000))
    assert after(kit, old_master(500, run_id=RESTARTED, replid="C", **now)).amount.startswith(amount)


@pytest.mark.parametrize(
    ("noted_at_s", "expected"), [(5000, (file_starts.RESTORED, "unknown")), (1000, (file_starts.MAY_BE_CUT, "at-risk"))]
)
def test_a_restore_is_reported_as_one_unless_the_note_is_of_an_earlier_process(noted_at_s: int, expected) -> None:
    kit = given(replicas=0)
    kit.info(MASTER, old_master(90_000, uptime_ms=60_000))
    kit.info(MASTER, again := old_master(500, run_id=RESTARTED, replid="C", aof_bytes=77))
    (observed,) = kit.engine.observations.masters.values()
    start = observed.servers[MASTER].file_start
    assert start is not None
    observed.servers[MASTER].started_at_s = 5000
    kit.hear(SettingHeard(ServerLink(NAME, MASTER), "proc-title-template", f"{{title}} restored={noted_at_s}"))
    loss = after(kit, again)
    assert (loss.why, loss.confirmed) == expected


def test_a_restore_has_one_report_even_if_the_last_process_had_two_ids() -> None:
    kit = given(replicas=0)
    kit.info(MASTER, old_master(90_000, uptime_ms=60_000))
    (observed,) = kit.engine.observations.masters.values()
    server = observed.servers[MASTER]
    server.holdings["before its first replica"] = copy(server.holdings["A"])
    kit.info(MASTER, again := old_master(500, run_id=RESTARTED, replid="C", aof_bytes=77))
    server.file_start.notes = Title(restored_start_s=5000)
    assert after(kit, again).why == file_starts.RESTORED


def test_a_master_that_changes_its_id_for_its_first_replica_has_lost_nothing() -> None:
    kit = given()
    kit.info(MASTER, old_master(0))
    kit.info(MASTER, old_master(0, replid="C", replicas=(R1,)))
    assert not losses(kit)


def test_the_amount_is_exact_if_a_salvage_promoted_the_replica_between_two_infos() -> None:
    kit = healthy()
    kit.info(R2, replica_info(run_id=SECOND, replid="A", repl_offset=50_000, keys=9))
    demoted = follower("C", 50_000, run_id=SECOND, replid2="A", replid2_until=50_001)
    loss = after(replace_master(kit), demoted, follower("B", 5000, run_id=SECOND), server=R2)
    assert (loss.verdict, loss.bytes, loss.exact) == ("possible", 49_000, True)


def test_an_unknown_loss_has_no_amount_and_no_end() -> None:
    loss = after(replace_master(healthy()), old_master(FORK + 200), follower("B", 5000, run_id=RESTARTED))
    assert (loss.verdict, loss.bytes, loss.until_ms) == ("unknown", None, None)
    assert not any(map(str.isdigit, loss.summary))


def test_messages_in_which_a_salvage_found_no_write_are_no_loss() -> None:
    kit = replace_master(healthy())
    kit.info(MASTER, old_master(900_000))
    kit.hear(SalvageEnded(ServerLink(NAME, MASTER), SalvageResult(commands=0)))
    assert after(kit, follower("B", 5000)).verdict == "unknown"


def test_the_offset_of_a_master_without_a_backlog_does_not_show_that_it_lost_nothing() -> None:
    kit = healthy()
    fork = {"run_id": SECOND, "replid": "C", "replid2": "A", "replid2_until": FORK + 1, "keys": 10}
    kit.info(R2, master_info(written_offset=FORK, **fork))
    kit.info(R2, replica_info(repl_offset=FORK, master_link_up=False, **fork))
    loss = after(kit, replica_info(run_id=SECOND, replid="A", repl_offset=FORK + 900, keys=9), server=R2)
    assert loss.verdict == "unknown"
