"""The comparison of replicas with their master, and what failovers and switchovers make of it."""

from __future__ import annotations

import pytest

from tests.unit.model.comparison_situations import REPLID, differing, info_text, lagging, older, with_users
from tests.unit.model.given import MASTER, NAME, P1, R1, R2, Given, Heard, master_info, replica_info
from tests.unit.model.test_switchover import ORIGIN, error, hand_over, order
from trio_sentinel.cli.screens import page
from trio_sentinel.cli.screens.status import status_page
from trio_sentinel.cli.screens.switchover import switchover_page
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.reason import Code, because, told_of
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.records.profile import read_profile
from trio_sentinel.model.servers.comparison.rules import compare
from trio_sentinel.model.values import Address
from trio_sentinel.reports.cluster import compared
from trio_sentinel.reports.status import MasterReport, status
from trio_sentinel.reports.switchover import SwitchoverReport, plan_of, report_of_move
from trio_sentinel.web import metrics
from trio_sentinel.wire.server_users import read_users

NO_LOSS = "no acknowledged write was lost"


def found(master: bytes, replica: bytes) -> list[str]:
    return [f"{one.severity} {one.reason.code}" for one in compare(read_profile(master), read_profile(replica))]


def report(kit: Given) -> MasterReport:
    return status(kit.engine.state, kit.engine.observations, kit.now_ms).masters[0]


def plan(kit: Given, to: Address | None) -> SwitchoverReport:
    return plan_of(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms, to)


def forced(kit: Given, to: Address) -> Heard:
    return kit.ask(lambda n: i.SwitchoverAsked(n, NAME, to, 10_000, ORIGIN, force=True))


def told(heard: Heard) -> str:
    moved = heard.one(fx.Answer).moved
    assert moved is not None
    return " ".join(page.text_of([switchover_page(report_of_move(NAME, moved))]).split())


@pytest.mark.parametrize(
    ("master", "replica", "follows", "loads"),
    [
        ("redis 7.0.15", "redis 7.0.2", True, True),
        ("redis 7.0.15", "valkey 9.1.2", True, True),
        ("valkey 7.2.5", "redis 7.2.4", True, True),
        ("redis 8.2.0", "redis 8.10.0", True, True),
        ("redis 8.8.0", "redis 8.6.0", False, False),
        ("redis 8.6.0", "redis 7.4.7", False, False),
        ("redis 6.2.0", "redis 6.0.9", False, True),
        ("valkey 8.0.0", "redis 8.0.0", False, True),
        ("valkey 9.1.2", "valkey 8.1.0", False, True),
        ("valkey 9.1.2", "redis 7.0.15", False, False),
        ("redis 7.4.0", "valkey 9.1.2", False, False),
        ("kvrocks 2.14.0", "kvrocks 2.14.0", True, True),
    ],
)
def test_which_versions_can_replicate_which(master: str, replica: str, follows: bool, loads: bool) -> None:
    differences = compare(read_profile(info_text(master)), read_profile(info_text(replica)))
    unsafe = [one.reason for one in differences if one.severity == "unsafe"]
    row = Code.OLDER_VERSION if loads else Code.OLDER_FORMAT
    assert unsafe == ([] if follows else [because(row, its=replica.capitalize(), wanted=master.capitalize())])


def test_a_replica_that_cannot_load_the_masters_data_is_reported_as_such() -> None:
    (difference,) = compare(read_profile(info_text("valkey 9.1.2")), read_profile(info_text("redis 7.0.15")))
    assert difference.reason.text.endswith("cannot load its RDB format")


@pytest.mark.parametrize(
    ("master", "replica", "expected"),
    [
        ((20, "allkeys-lru"), (20, "allkeys-lru"), []),  # a full cache
        ((30, "allkeys-lru"), (25, "allkeys-lru"), ["minor other-setting"]),
        ((20, "allkeys-lru"), (0, "allkeys-lru"), ["minor other-setting"]),
        ((0, "noeviction"), (8, "noeviction"), ["unsafe low-maxmemory"]),
        ((20, "volatile-lru"), (20, "allkeys-lru"), ["unsafe low-maxmemory", "minor other-setting"]),
        ((99, "noeviction"), (99, "allkeys-lru"), ["minor other-setting"]),
    ],
)
def test_memory_is_judged_by_the_data(master: tuple[int, str], replica: tuple[int, str], expected: list[str]) -> None:
    texts = [info_text(maxmemory=mb * 10**6, maxmemory_policy=policy) for mb, policy in (master, replica)]
    assert found(*texts) == expected


def test_a_replica_that_has_more_than_its_master_needs_does_not_differ() -> None:
    assert found(info_text(), info_text(modules="json:2", aof_enabled=1, maxclients=20_000)) == []


@pytest.mark.parametrize("text", [b"", b"\nmaxmemory:\nredis_version:x\n# Modules\r", info_text(modules="a:1")[:-9]])
def test_what_info_lacks_is_no_difference(text: bytes) -> None:
    assert found(info_text(modules="a:1"), text) == []


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (b"user app on sanitize-payload #a1 #b2 +@read ~*", None),
        (b"user app on nopass ~* +@read", None),
        (b"user app on #b2 ~* +@read", "refuse passwords"),
        (b"user app on #a1 ~x +@read", "other permissions"),
    ],
)
def test_users_are_compared_by_password_and_permissions(line: bytes, words: str | None) -> None:
    texts = [
        one.reason.text for one in report(with_users([b"user app on #a1 ~* +@read"], [line])).replicas[0].differences
    ]
    assert texts == [] if words is None else words in texts[0]


def test_a_user_name_cannot_control_the_terminal() -> None:
    assert [*read_users([b"user a\x1b[2J on nopass"])] == ["a\\x1b[2J"]


def test_users_are_read_regularly_and_seldom_where_that_is_denied() -> None:
    asked = [one.link.address for one in with_users(None, []).wait(120_000).all(fx.ReadUsers)]
    assert MASTER not in asked and 3 <= asked.count(R1) <= 4


def test_monitoring_parses_no_profile() -> None:
    kit = differing({})
    kit.wait(60_000)
    assert [one.profile for one in kit.engine.observations.servers.values()] == [None] * 3


def test_minor_differences_do_not_degrade_the_status() -> None:
    assert not report(differing({MASTER: info_text(aof_enabled=1)})).degraded
    assert report(older()).degraded


def test_the_metric_has_a_series_for_each_difference() -> None:
    *_, line = metrics._of_differences([report(older())]).decode().splitlines()
    assert line.endswith(f'replica_address="{R1}",code="older-version",severity="unsafe"}} 1')


def test_the_status_page_names_versions_and_the_risk_beside_other_problems() -> None:
    kit = older()
    kit.peers[P1].silent()
    kit.wait(7000)
    cluster = compared(status(kit.engine.state, kit.engine.observations, kit.now_ms), [])
    above, _, below = page.text_of([status_page(cluster)]).partition("SERVER")
    risk = because(Code.OLDER_VERSION, its="Valkey 8.0.3", wanted="Valkey 8.1.0")
    assert risk.text.lower() in " ".join(above.lower().split()) and "VERSION" in below


def test_a_busy_master_does_not_make_a_replica_lag() -> None:
    """The replica reported its offset nine seconds before the master did."""
    kit = differing({})
    kit.muted.add(fx.PollInfo)
    kit.info(MASTER, master_info(replid=REPLID, written_offset=0))
    kit.wait(1000)
    kit.info(R1, replica_info(replid=REPLID, repl_offset=10**7))
    kit.wait(9000)
    kit.info(MASTER, master_info(replid=REPLID, written_offset=10**8))
    assert report(kit).replicas[0].differences == ()


def test_an_old_replica_without_a_link_is_not_blamed_for_its_password() -> None:
    kit = older()
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=20_000))
    assert "masterauth" not in str(report(kit).replicas[0].problems)


def test_a_replica_in_a_full_resynchronisation_is_said_to_copy() -> None:
    kit = differing({})
    kit.info(R1, replica_info(master_link_up=False, syncing=True))
    assert "is copying" in report(kit).replicas[0].problems[0].text


def test_the_master_behind_a_replicas_address_is_no_second_master() -> None:
    kit = differing({})
    for address in (MASTER, R1):
        kit.info(address, master_info(run_id="7" * 40))
    assert report(kit).problems == ()
    assert "replica-announce-ip" in report(kit).replicas[0].reasons[0].hint


def test_dropped_writes_outlast_a_restart_until_a_full_resynchronisation() -> None:
    kit = differing({R1: info_text(unexpected_error_replies=2)})
    kit.info(MASTER, master_info(full_syncs=2))
    kit.servers[R1].text = info_text()
    kit.info(R1, replica_info(run_id="9" * 40))
    assert plan(kit, R1).result == "refused"
    kit.info(MASTER, master_info(full_syncs=3))
    assert plan(kit, R1).result == "possible"


# ---------------------------------------------------------------- failovers


@pytest.mark.parametrize(("offset", "chosen"), [(1000, R2), (1001, R1)])
def test_a_failover_avoids_an_unsafe_replica_unless_it_has_more_data(offset: int, chosen: Address) -> None:
    kit = older()
    kit.info(R1, replica_info(priority=1, repl_offset=offset))
    selected = kit.elected().one(e.ReplicaSelected)
    assert (selected.address, selected.preferred) == (chosen, None)


def test_the_only_upgraded_replica_is_not_the_first_choice() -> None:
    kit = differing({R1: info_text("valkey 9.1.2")})
    assert plan(kit, None).new_address == report(kit).failover.successor == str(R2)
    assert plan(kit, R1).warnings[0].text.startswith(f"{MASTER}, {R2} could not follow")


# ---------------------------------------------------------------- switchovers


def test_a_switchover_that_would_lose_data_needs_force_and_then_claims_nothing() -> None:
    kit = older()
    refused = order(kit, R1)
    assert "Valkey 8.0.3" in error(refused) and "--force" in error(refused) and not refused.has(e.FailoverStarted)
    forced(kit, R1)
    kit.wait(20)
    text = told(hand_over(kit, R1))
    assert "may have been lost" in text and NO_LOSS not in text


def test_a_switchover_to_an_equal_replica_claims_that_nothing_is_lost() -> None:
    kit = older()
    order(kit, None)
    kit.wait(20)
    assert NO_LOSS in told(hand_over(kit, R2))


def test_a_difference_that_only_the_newest_info_shows_aborts_a_switchover() -> None:
    kit = differing({})
    kit.servers[R2].text = info_text(maxmemory=1000)
    heard = order(kit)
    assert "maxmemory" in error(heard) and not heard.has(e.WritersPaused)


def test_a_write_that_the_replica_rejects_during_the_pause_aborts_a_switchover() -> None:
    kit = differing({})
    kit.muted.add(fx.PauseWriters)
    assert order(kit, R2).has(e.WritersPaused)
    kit.servers[R2].text = info_text(unexpected_error_replies=1)
    heard = kit.wait(1100)
    assert not heard.has(fx.HandOver) and heard.has(fx.UnpauseWriters)
    assert told_of(R2, because(Code.DROPPED_WRITES, count=1)) in error(heard)


def test_a_server_that_cannot_hand_over_is_named_before_anything_is_tried() -> None:
    kit = differing(dict.fromkeys((MASTER, R1, R2), info_text("kvrocks 2.14.0")))
    kit.engine.observations.servers[NAME, MASTER].failover_state = None
    assert "Kvrocks 2.14.0 does not support switchovers" in error(order(kit))


def test_a_drain_does_not_move_the_master_to_an_unsafe_replica() -> None:
    kit = differing({MASTER: info_text("valkey 9.1.2")})
    what = Drain(host=MASTER.host)
    heard = kit.ask(
        lambda n: i.StandingOrderAsked(
            request=n, what=what, length_ms=60_000, origin=ORIGIN, wall_ms=kit.wall_ms, wait_ms=900
        )
    )
    later = kit.wait(1000)
    assert not (heard.has(e.FailoverStarted) or later.has(e.FailoverStarted)) and "Redis 7.0.15" in error(later)


def test_a_replica_with_fewer_keys_at_the_same_offset_is_not_promoted() -> None:
    kit = differing({})
    kit.servers[MASTER].info, kit.servers[R2].info = master_info(keys=9), replica_info(keys=8)
    heard = order(kit)
    heard.effects += kit.wait(20).effects
    assert "8 keys, and the master 9" in error(heard) and heard.has(fx.UnpauseWriters) and not heard.has(fx.HandOver)


def test_writers_are_paused_only_when_the_replica_has_nearly_caught_up() -> None:
    kit = lagging()
    assert because(Code.LAGGING, lag="12 MB").text in plan(kit, R1).warnings[0].text
    assert not order(kit, R1).has(e.WritersPaused)
    kit.servers[R1].info = replica_info(replid=REPLID, repl_offset=11_900_000)
    assert not kit.wait(2000).has(e.WritersPaused)
    kit.servers[R1].info = replica_info(replid=REPLID, repl_offset=12_000_000)
    assert kit.wait(300).has(e.WritersPaused)


def test_a_switchover_that_the_lag_outlasts_says_so() -> None:
    kit = lagging()
    order(kit, R1)
    assert "was still 12 MB behind). Writes were not paused" in error(kit.wait(10_000))
    assert forced(kit, R1).has(e.WritersPaused)


def test_a_burst_just_before_the_pause_holds_writers_for_a_second_only() -> None:
    kit = differing({})
    kit.muted.add(fx.PauseWriters)
    assert order(kit).has(e.WritersPaused)
    kit.servers[MASTER].info = master_info(written_offset=11 * 10**6)
    kit.info(MASTER, kit.servers[MASTER].info)
    heard = kit.wait(1100)
    assert "11 MB behind" in error(heard) and "Writes were paused for 1 s" in error(heard)
    assert not heard.has(fx.HandOver)
