"""Each reason that an operator can be given: the situation, where it stands in the status document, and its text.

Each sentence of ``wording.py`` is spelled out in one test only, which is here for most of them. Other tests compare
codes and fields, or build the expected reason with ``because``, so that rewording a row breaks one test.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.unit.model import comparison_situations, durable_situations, test_serving, test_zones
from tests.unit.model.given import (
    DOWN_AFTER_MS,
    MASTER,
    ME,
    NAME,
    P1,
    P2,
    R1,
    R2,
    Given,
    beside,
    given,
    master_info,
    peer_address,
    replica_info,
)
from tests.unit.model.test_conflicts import goes_on, promoted_and_dead
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observations import Stranger
from trio_sentinel.model.peers.silence import UNREACHABLE_MS
from trio_sentinel.model.reasons.reason import Code, Reason, because, lowered, noted, with_error
from trio_sentinel.model.reasons.wording import Note, Phrase
from trio_sentinel.model.records.override_kinds import Drain, Pause
from trio_sentinel.model.settings import Detect, ExtraSettings, GlobalSettings, PeerRules
from trio_sentinel.model.values import (
    MAX_EPOCH,
    Address,
    Channel,
    HostProblem,
    HostProblemKind,
    Origin,
    PeerLink,
    RunId,
    ServerLink,
)
from trio_sentinel.reports.rescue import plan_of_rescue
from trio_sentinel.reports.status import StatusReport, status
from trio_sentinel.reports.switchover import plan_of

SITUATIONS: dict[Code, tuple[str, Callable[[], Given]]] = {
    **comparison_situations.SITUATIONS,
    **durable_situations.SITUATIONS,
    **test_serving.SITUATIONS,
    **test_zones.SITUATIONS,
}
"""What the operator reads, with its place, and what has happened."""


def situation(code: Code, told: str) -> Callable[[Callable[[], Given]], Callable[[], Given]]:
    def keep(make: Callable[[], Given]) -> Callable[[], Given]:
        SITUATIONS[code] = told, make
        return make

    return keep


def report(kit: Given) -> StatusReport:
    return status(kit.engine.state, kit.engine.observations, kit.now_ms)


def reasons(told: StatusReport) -> Iterator[tuple[str, Reason]]:
    """Every reason in the document, after the name of its place."""
    yield from (("sentinel", one) for one in told.sentinel.problems)
    master = next(one for one in told.masters if one.name == NAME)
    yield from (("failover", one) for one in master.failover.reasons)
    if master.failover.awaits is not None:
        yield "awaits", master.failover.awaits
    yield from (("master", one) for one in (*master.problems, *master.zone_risks, *master.not_compared))
    for replica in master.replicas:
        yield from ((replica.address, one.reason) for one in replica.differences if one.severity == "minor")
        yield from ((replica.address, one) for one in (*replica.reasons, *replica.problems))
        if replica.behind is not None:
            yield replica.address, replica.behind
    for sentinel in master.sentinels:
        yield from ((sentinel.address, one) for one in sentinel.reasons)


def of_a_move(kit: Given) -> Iterator[tuple[str, Reason]]:
    """Why the master could not be moved to a server that is none of its replicas."""
    plan = plan_of(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms, Address("10.0.0.9", 6379))
    yield from (("move", reason) for reason in plan.reasons)
    plan = plan_of_rescue(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    yield from (("rescue", reason) for reason in plan.reasons)
    plan = plan_of_rescue(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms, fenced=True)
    yield from (("fenced", reason) for reason in plan.reasons)


PAGE = Path(__file__).resolve().parents[3] / "docs" / "reasons.md"
OF_THE_COMMAND_LINE = PAGE.read_text().partition("## Reasons of the command line")[2]
OF_A_STATUS = [row for row in Code if row.value == row.code and f"\n| `{row.code}` |" not in OF_THE_COMMAND_LINE]


@pytest.mark.long
@pytest.mark.parametrize("code", OF_A_STATUS, ids=lambda code: code.value)
def test_the_operator_reads(code: Code) -> None:
    told, make = SITUATIONS[code]
    kit = make()
    found = [(place, reason) for place, reason in (*reasons(report(kit)), *of_a_move(kit)) if reason.code == code.value]
    assert told in [f"{place}: {reason.text}" for place, reason in found]
    assert all(reason.hint and "{" not in reason.hint for _, reason in found)


# ---------------------------------------------------------------- this sentinel alone


@situation(
    Code.DISK,
    "sentinel: The configuration cannot be saved, so this sentinel cannot vote or start a failover: No "
    "space left on device",
)
def the_disk_is_full() -> Given:
    kit = given()
    kit.saving = False
    kit.vote_asked(P1, 3)
    return kit


def host_lacks(what: HostProblemKind, detail: str = "") -> Given:
    kit = given(notification_script="/opt/notify.sh")
    kit.hear(i.HostChecked((HostProblem(what, detail),)))
    return kit


@situation(
    Code.DISK_SILENT,
    "sentinel: The disk is not responding, so this sentinel cannot vote or start a failover",
)
def the_disk_does_not_answer() -> Given:
    return host_lacks(HostProblemKind.DISK)


@situation(
    Code.DISK_FULL,
    "sentinel: The disk of the configuration file is full. This sentinel still votes, in the space that it has "
    "reserved",
)
def saves_use_the_reserved_space() -> Given:
    return host_lacks(HostProblemKind.DISK_FULL)


@situation(
    Code.REPLACED,
    "sentinel: The configuration file was replaced outside this container, which still sees the old one. "
    "A restart will load the new file and lose the votes and servers saved here",
)
def the_file_was_replaced_outside_of_the_container() -> Given:
    return host_lacks(HostProblemKind.REPLACED)


@situation(
    Code.DESCRIPTORS,
    "sentinel: The sentinel is out of file descriptors, so it cannot open connections or files: Too many open files",
)
def no_file_descriptor_is_left() -> Given:
    return host_lacks(HostProblemKind.DESCRIPTORS, "Too many open files")


@situation(
    Code.SCRIPT,
    "sentinel: The script /opt/notify.sh is missing or not executable, so it will not run on a failover",
)
def a_script_is_gone() -> Given:
    return host_lacks(HostProblemKind.SCRIPT, "/opt/notify.sh")


@situation(
    Code.SERVICE,
    "sentinel: Kubernetes may route clients to a server that is not the master. "
    "The Service redis-master cannot be read: "
    "403 Forbidden",
)
def the_api_server_refuses() -> Given:
    return host_lacks(HostProblemKind.SERVICE, "The Service redis-master cannot be read: 403 Forbidden")


@situation(Code.OPTIONAL_SERVICE, "sentinel: An optional service failed and is being restarted: HTTP (KeyError)")
def the_http_server_raised() -> Given:
    return host_lacks(HostProblemKind.OPTIONAL_SERVICE, "HTTP (KeyError)")


@situation(
    Code.TILT, "sentinel: The clock jumped or the process stalled, so decisions are suspended for a while (TILT)"
)
def the_process_stood_still() -> Given:
    kit = given()
    kit.stall(5000)
    return kit


# ---------------------------------------------------------------- what servers and sentinels answer


@situation(
    Code.WRONG_PASSWORD,
    "master: mymaster rejects this sentinel's credentials, so it is marked as down and may be replaced "
    "although it works: WRONGPASS invalid username-password pair or user is disabled.",
)
def the_master_refuses_the_password() -> Given:
    kit = given()
    kit.hear(i.AccessDenied(ServerLink(NAME, MASTER), "WRONGPASS invalid username-password pair or user is disabled."))
    return kit


@situation(
    Code.PASSWORD_MISSING,
    "10.0.0.2:6379: It rejects this sentinel's credentials: NOAUTH Authentication required",
)
def a_replica_wants_a_password() -> Given:
    kit = given()
    kit.servers[R1].pong = "NOAUTH Authentication required."
    kit.hear(i.AccessDenied(ServerLink(NAME, R1), "NOAUTH Authentication required."))
    kit.wait(DOWN_AFTER_MS + 2000)
    return kit


@situation(
    Code.NOT_PERMITTED,
    "10.0.0.2:6379: It denies this sentinel a command: NOPERM User sentinel has no permissions to run the "
    "'slaveof' command",
)
def a_right_is_missing() -> Given:
    kit = given()
    text = "NOPERM User sentinel has no permissions to run the 'slaveof' command"
    kit.hear(i.AccessDenied(ServerLink(NAME, R1), text))
    return kit


@situation(
    Code.COMMAND_MISSING,
    "10.0.0.2:6379: It does not know a command that a failover needs: ERR unknown command 'CONFIG'",
)
def config_was_renamed() -> Given:
    kit = given()
    kit.hear(i.AccessDenied(ServerLink(NAME, R1), "ERR unknown command 'CONFIG', with args beginning with: "))
    return kit


@situation(Code.UNCONNECTED, "10.0.0.2:6379: There is no connection to it")
def a_replica_refuses_connections() -> Given:
    kit = given()
    kit.lose(R1)
    return kit


@situation(Code.NAME_UNRESOLVED, "redis-3.example:6379: DNS lookup failed for redis-3.example")
def a_name_has_no_address() -> Given:
    kit = given(globals_=GlobalSettings(resolve_hostnames=True))
    kit.info(MASTER, master_info(replicas=(R1, R2, Address("redis-3.example", 6379))))
    return kit


@situation(
    Code.FOREIGN_LOOPBACK,
    "127.0.0.1:6380: It is announced as 127.0.0.1:6380, a loopback address that other hosts cannot reach",
)
def a_replica_is_announced_by_a_loopback_address() -> Given:
    kit = given()
    kit.info(MASTER, master_info(replicas=(R1, R2, Address("127.0.0.1", 6380))))
    return kit


# ---------------------------------------------------------------- enough sentinels


def peers_are_dead(count: int, *, quorum: int = 2) -> Given:
    kit = given(quorum=quorum)
    for run_id in list(kit.peers)[:count]:
        kit.peers[run_id].silent()
    kit.wait(DOWN_AFTER_MS + 2000)
    return kit


@situation(
    Code.NO_MAJORITY,
    "failover: 1 of 3 sentinels can vote, and a failover needs 2. Down: 10.0.1.2:26379 for 7 s, 10.0.1.3:26379 for 7 s",
)
def one_sentinel_of_three_is_left() -> Given:
    return peers_are_dead(2, quorum=1)


P1_IS_DOWN = Phrase.DOWN_FOR(address="10.0.1.2:26379", since="7 s")


@situation(
    Code.NO_QUORUM,
    Note.DOWN.text.format(text="failover: 2 of 3 sentinels could agree, and the quorum is 3", down=P1_IS_DOWN),
)
def fewer_are_left_than_the_quorum() -> Given:
    return peers_are_dead(1, quorum=3)


@situation(Code.QUORUM_TOO_HIGH, "failover: The quorum is 4, and only 3 sentinels are known")
def the_quorum_can_never_be_reached() -> Given:
    return given(quorum=4)


def test_no_lower_quorum_is_advised_while_sentinels_lack_the_secret() -> None:
    """With one, each of them could order a failover without the others."""
    kit = given(quorum=4, peer_rules=PeerRules(proves=True, required=True))
    stranger = Stranger(RunId("f" * 40), Address("10.0.1.9", 26379), NAME)
    kit.engine.observations.strangers[stranger.run_id] = stranger
    reason = next(one for _, one in reasons(report(kit)) if one.code == Code.QUORUM_TOO_HIGH.value)
    assert reason.text.endswith("Not authenticated: 10.0.1.9:26379")
    assert "fingerprint" in reason.hint and "quorum" not in reason.hint


@situation(
    Code.NO_SPARE_SENTINEL,
    Note.DOWN.text.format(
        text="master: 2 of 3 sentinels can vote. If one more fails, no failover is possible", down=P1_IS_DOWN
    ),
)
def one_more_may_not_fail() -> Given:
    return peers_are_dead(1)


@situation(
    Code.SENTINEL_UNPROVEN,
    "10.0.1.2:26379: It has not authenticated with the shared secret, so it is ignored",
)
def a_sentinel_has_no_secret() -> Given:
    kit = given(peer_rules=PeerRules(proves=True, required=True))
    kit.peers[P1].proves = False
    kit.engine.observations.peers[P1].proven = False
    return kit


def test_who_lacks_the_secret_is_not_said_to_be_down() -> None:
    """It may run, and a restart would not help."""
    kit = a_sentinel_has_no_secret()
    kit.peers[P1].silent()
    kit.wait(DOWN_AFTER_MS + 2000)
    reason = next(one for _, one in reasons(report(kit)) if one.code == Code.NO_SPARE_SENTINEL.value)
    no_spare = because(Code.NO_SPARE_LEFT, usable=2, voters=3)
    assert reason.text == noted(no_spare, Note.UNPROVEN, unproven="10.0.1.2:26379").text


@situation(Code.SENTINEL_DOWN, "10.0.1.2:26379: It is down: no valid reply for 7 s")
def a_sentinel_is_dead() -> Given:
    return peers_are_dead(1)


@situation(
    Code.COPIED_ID,
    "master: The sentinels at 10.0.1.1:26379 and 10.0.1.9:26379 have the same id: together they have one vote",
)
def the_file_of_this_sentinel_was_copied() -> Given:
    kit = given()
    kit.hello(ME, at=Address("10.0.1.9", 26379))
    return kit


def test_two_other_sentinels_with_one_id_are_told() -> None:
    kit = given()
    here, there = peer_address(P1), Address("10.0.1.9", 26379)
    for at in (there, here, there):
        assert Code.COPIED_ID.value not in [reason.code for _, reason in reasons(report(kit))]
        kit.hello(P1, at=at)
        kit.wait(1000)
    assert Code.COPIED_ID.value in [reason.code for _, reason in reasons(report(kit))]


@situation(
    Code.OTHER_MASTER, "10.0.1.2:26379: It reports 10.0.0.2:6379 as the master, but this sentinel reports 10.0.0.1:6379"
)
def a_sentinel_names_another_master() -> Given:
    kit = given()
    kit.hello(P1, master=R1)
    return kit


# ---------------------------------------------------------------- the master


@situation(Code.MASTER_SILENT, "master: The master has not answered for 3 s. It will be marked as down after 5 s")
def the_master_hangs() -> Given:
    kit = given()
    kit.wait_until(kit.silence(MASTER) + 3000)
    return kit


@situation(
    Code.MASTER_GONE,
    "master: The master's process is gone: connections have been refused for 400 ms. It is marked as down",
)
def the_process_of_the_master_has_ended() -> Given:
    kit = given(extras=ExtraSettings(detect=Detect(crash_after=0.25)))
    for address in (R1, R2):
        kit.info(address, replica_info(master_link_up=False))
    kit.kill_master()
    kit.wait(400)
    return kit


@situation(Code.HOST_SILENT, "master: The master's host has acknowledged no packet for 600 ms. It is marked as down")
def the_host_of_the_master_is_dead() -> Given:
    kit = given(extras=ExtraSettings(detect=Detect(host_after=0.5)))
    kit.servers[MASTER].acknowledges = False
    kit.wait_until(kit.silence(MASTER) + 600)
    return kit


@pytest.mark.parametrize("error", ["ERR max number of clients reached", "DENIED Valkey is running in protected mode"])
def test_a_server_that_turns_us_away_is_quoted_until_nobody_is_there(error: str) -> None:
    """It says so to each new connection, and closes it."""
    kit = given()
    kit.silence(MASTER)
    kit.hear(i.AccessDenied(ServerLink(NAME, MASTER), error))
    kit.wait(DOWN_AFTER_MS + 2000)
    assert error in next(event.why for event in kit.log if isinstance(event, e.WentDown) and event.address == MASTER)
    assert any(error in reason.text for _, reason in reasons(report(kit)))
    kit.lose(MASTER)
    kit.wait(2000)
    assert not any(error in reason.text for _, reason in reasons(report(kit)))


def test_what_a_server_answers_is_quoted() -> None:
    kit = given()
    for address in (MASTER, R1):
        kit.servers[address].pong = "MISCONF Errors writing to the AOF file: No space left on device"
    kit.wait(DOWN_AFTER_MS + 2000)
    told = [f"{place}: {reason.text}" for place, reason in reasons(report(kit))]
    error = "MISCONF Errors writing to the AOF file: No space left on device"
    assert (
        Note.COUNTS_AS_DOWN.text.format(text=f"master: The master has answered with an error for 6 s: {error}") in told
    )
    assert ("10.0.0.2:6379", with_error(because(Code.REPLICA_DOWN, silent="7 s"), error)) in reasons(report(kit))
    assert error in next(event.why for event in kit.log if isinstance(event, e.WentDown) and event.address == MASTER)


@situation(
    Code.MASTER_IS_REPLICA,
    Note.DOWN_SOON.text.format(text="master: The master has reported the replica role for 12 s", limit="13 s"),
)
def somebody_made_the_master_a_replica() -> Given:
    kit = given()
    kit.info(MASTER, replica_info(R1))
    kit.wait(12_000)
    return kit


@situation(
    Code.MASTER_REBOOTED,
    Note.DOWN_SOON.text.format(text="master: The master restarted 3 s ago and does not answer yet", limit="10 s"),
)
def the_master_was_started_again_and_loads() -> Given:
    kit = given(reboot_down_after_ms=10_000)
    kit.info(MASTER, master_info(run_id="1" * 40))
    kit.servers[MASTER].pong = "LOADING"
    kit.info(MASTER, master_info(run_id="2" * 40))
    kit.wait(3000)
    return kit


@situation(
    Code.MASTER_LOST_DATA,
    Note.COUNTS_AS_DOWN.text.format(
        text="master: The master has restarted, and cannot prove that it has a replica's writes"
    ),
)
def the_master_came_back_without_its_data() -> Given:
    kit = given()
    kit.info(MASTER, master_info(run_id="1" * 40, replid="old", keys=40))
    kit.info(R1, replica_info(replid="old", keys=40))
    kit.info(MASTER, master_info(run_id="2" * 40, replid="new", keys=0))
    kit.wait(200)
    return kit


@situation(
    Code.WRITERS_PAUSED,
    "master: The master answers, but writes have been paused for 13 s (CLIENT PAUSE)",
)
def somebody_has_paused_the_clients_of_the_master() -> Given:
    kit = given()
    kit.hold_writers_back(15_000)
    return kit


@situation(
    Code.NOT_AGREED,
    "failover: 1 of 3 sentinels see the master as down, and the quorum is 2. 10.0.1.2:26379 sees it as up, "
    "10.0.1.3:26379 has not answered for 8 s",
)
def only_this_sentinel_finds_the_master_down() -> Given:
    kit = given()
    kit.peers[P2].silent()
    kit.master_down()
    kit.wait(3000)
    return kit


# ---------------------------------------------------------------- when a failover may begin


@situation(Code.PAUSED, "failover: Automatic failovers are paused for another 29 min, by ops: new kernel")
def an_operator_has_paused_the_master() -> Given:
    kit = given()
    origin = Origin(name="ops", reason="new kernel")
    kit.ask(
        lambda n: i.StandingOrderAsked(
            request=n, what=Pause(master=NAME), length_ms=1_800_000, origin=origin, wall_ms=kit.wall_ms
        )
    )
    kit.wait(1)
    return kit


@situation(Code.DRAINED, "10.0.0.2:6379: It is drained for maintenance, by ops")
def a_machine_is_about_to_stop() -> Given:
    kit = given()
    what, origin = Drain(host=R1.host), Origin(name="ops")
    kit.ask(lambda n: i.StandingOrderAsked(request=n, what=what, length_ms=60_000, origin=origin, wall_ms=kit.wall_ms))
    return kit


@situation(
    Code.RECENT_ATTEMPT,
    "failover: The last attempt was 20 s ago, and another one would fail now. It is retried in 100 s, "
    "or as soon as it can succeed",
)
def the_last_attempt_found_nobody_to_promote() -> Given:
    kit = all_replicas_have_priority_0()
    kit.agree()
    kit.master_down()
    kit.wait(30_300)
    return kit


@situation(
    Code.STUCK_LEADER,
    "master: Sentinel 10.0.1.2:26379 still leads the last failover, and will not vote. "
    "That failover will be ended in 11 s",
)
def a_stock_leader_does_not_end_its_failover() -> Given:
    kit = promoted_and_dead()
    goes_on(kit, 10)
    return kit


def test_a_leader_that_asks_no_more_is_not_said_to_lead() -> None:
    kit = a_stock_leader_does_not_end_its_failover()
    kit.wait(3000)
    assert Code.STUCK_LEADER.value not in {reason.code for _, reason in reasons(report(kit))}


@situation(
    Code.VOTED_FOR_ANOTHER,
    "failover: Sentinel 10.0.1.2:26379 got the vote 3 s ago. If it does not fail over, this sentinel may try in 7 s",
)
def another_sentinel_leads() -> Given:
    kit = given()
    kit.agree()
    kit.muted.add(fx.AskPeer)
    kit.master_down()
    kit.vote_asked(P1, 7)
    kit.muted.clear()
    kit.wait(3000)
    return kit


@situation(Code.ITS_TURN, "failover: This sentinel starts an election in 100 ms, unless another one does so first")
def others_are_before_it() -> Given:
    kit = given(epoch=1, leader_epoch=1)
    kit.agree()
    kit.master_down()
    return kit


@situation(Code.OTHER_ELECTIONS, "failover: Elections for other masters are decided first, for 432 ms at most")
def another_master_died_just_before() -> Given:
    kit = given(names=(NAME, "other"))
    kit.agree()
    for peer in kit.peers.values():
        peer.votes = False
    kit.servers[beside(MASTER, 1)].silent()
    kit.wait(1300)
    kit.kill_master()
    kit.wait(DOWN_AFTER_MS + 50)
    return kit


@situation(
    Code.NO_MORE_EPOCHS,
    "failover: The epoch is the highest possible one, so no sentinel can be elected any more",
)
def the_file_has_the_highest_epoch() -> Given:
    return given(epoch=MAX_EPOCH)


# ---------------------------------------------------------------- replicas


@situation(Code.NO_REPLICA, "failover: No replica of the master is known")
def the_master_is_alone() -> Given:
    return given(replicas=0)


@situation(
    Code.NO_GOOD_REPLICA,
    f"failover: 0 of 2 replicas could be promoted. 10.0.0.2:6379, 10.0.0.3:6379: {lowered(Code.PRIORITY_ZERO.text)}",
)
@situation(Code.PRIORITY_ZERO, "10.0.0.2:6379: Its replica-priority is 0, so it is never promoted")
def all_replicas_have_priority_0() -> Given:
    kit = given()
    for address in (R1, R2):
        kit.info(address, replica_info(priority=0))
    return kit


@situation(Code.REPLICA_DOWN, "10.0.0.2:6379: It is down: no valid reply for 7 s")
def a_replica_is_dead() -> Given:
    kit = given()
    kit.silence(R1)
    kit.wait(DOWN_AFTER_MS + 2000)
    return kit


@situation(Code.REPLICA_SILENT, "10.0.0.2:6379: Its last valid reply to PING was 7 s ago, and the limit is 5 s")
def a_replica_hangs() -> Given:
    kit = given(down_after_ms=60_000)
    kit.silence(R1)
    kit.wait(7000)
    return kit


@situation(Code.INFO_TOO_OLD, "10.0.0.2:6379: Its last INFO reply was 45 s ago, and the limit is 30 s")
def a_replica_does_not_answer_info() -> Given:
    kit = given()
    kit.servers[R1].info = None
    kit.wait(45_000)
    return kit


@situation(
    Code.CUT_OFF, "10.0.0.2:6379: Its data is stale: it has missed 7 min of the master's writes, and the limit is 45 s"
)
def a_replica_has_been_cut_off_for_long() -> Given:
    kit = given()
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=450_000))
    return kit


@situation(Code.LOADING, "10.0.0.2:6379: It is loading its data")
def a_replica_was_started_again() -> Given:
    kit = given()
    kit.servers[R1].pong = "LOADING Redis is loading the dataset in memory"
    kit.wait(1500)
    return kit


@situation(Code.NO_DATA, "10.0.0.2:6379: It has no data: it has restarted empty, or its initial sync is not complete")
def a_new_replica_waits_for_its_copy() -> Given:
    kit = given()
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=-1000, keys=0))
    return kit


@situation(Code.LINK_DOWN, "10.0.0.2:6379: It has had no link to the master for 12 s")
def masterauth_is_wrong() -> Given:
    kit = given()
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=12_000))
    return kit


@situation(Code.SAYS_MASTER, "10.0.0.2:6379: It reports the master role")
def a_replica_takes_itself_for_a_master() -> Given:
    kit = given()
    kit.info(R1, master_info())
    return kit


@situation(Code.FOLLOWS_ANOTHER, "10.0.0.2:6379: It replicates from 10.0.0.3:6379, not the master")
def a_replica_follows_somebody_else() -> Given:
    kit = given()
    kit.info(R1, replica_info(R2))
    return kit


def second_is_behind(**info: object) -> Given:
    kit = given()
    for address in (R1, R2):
        kit.info(address, replica_info(run_id=None))
    kit.info(R2, replica_info(MASTER, **info))
    return kit


@situation(Code.OTHER_HISTORY, "10.0.0.3:6379: Its data diverged from the master's at a failover or restart")
def a_replica_was_cut_off_with_an_old_master() -> Given:
    kit = second_is_behind(replid="old", repl_offset=2000, master_link_up=False, master_link_down_ms=40_000)
    kit.info(MASTER, master_info(replid="new", replid2="old", replid2_until=1001))
    kit.info(R1, replica_info(replid="new"))
    return kit


@situation(Code.OLDER_DATA, "10.0.0.3:6379: Its data is older than the chosen replica's")
def a_replica_has_not_followed_the_new_master_yet() -> Given:
    kit = second_is_behind(replid="old", repl_offset=900, master_link_up=False, master_link_down_ms=40_000)
    kit.info(MASTER, master_info(replid="new", replid2="old", replid2_until=1001))
    kit.info(R1, replica_info(replid="new"))
    return kit


@situation(Code.UNKNOWN_DATA, "10.0.0.3:6379: Its position is unknown: it shares no replication ID with the master")
def a_replica_has_restarted_with_an_unknown_file() -> Given:
    kit = second_is_behind(replid="random", repl_offset=1, master_link_up=False, master_link_down_ms=-1000)
    kit.info(MASTER, master_info(replid="new"))
    kit.info(R1, replica_info(replid="new"))
    return kit


@situation(
    Code.AWAITS_DATA,
    "failover: 10.0.0.1:6379 may have more data than any replica that could be promoted now. The failover waits 20 s "
    "for it",
)
def the_only_replica_has_just_restarted() -> Given:
    kit = given(replicas=1)
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=-1000))
    kit.agree()
    kit.master_down()
    return kit


@situation(
    Code.MASTER_ALIVE,
    "10.0.0.2:6379: It is not in sync, and the master is alive: it only rejects this sentinel's password",
)
def the_password_was_changed_on_a_replica_and_the_sentinels() -> Given:
    kit = given(replicas=1)
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=-1000))
    kit.hear(i.AccessDenied(ServerLink(NAME, MASTER), "WRONGPASS invalid username-password pair"))
    return kit


def test_a_replica_that_lost_its_link_does_not_replace_a_master_that_has_always_refused_the_login() -> None:
    kit = given(replicas=1)
    kit.servers[MASTER].info = None
    kit.servers[R1].info = replica_info(master_link_up=False, master_link_down_ms=60_000)
    kit.restart()
    kit.wait(1000)
    kit.hear(i.AccessDenied(ServerLink(NAME, MASTER), "WRONGPASS invalid username-password pair"))
    assert report(kit).masters[0].replicas[0].reasons[0].code == Code.MASTER_ALIVE.value


@pytest.mark.parametrize(
    "rejection",
    [
        i.LinkLost(ServerLink(NAME, MASTER), Channel.COMMAND, "TLS: certificate has expired"),
        i.AccessDenied(ServerLink(NAME, MASTER), "ERR max number of clients reached"),
    ],
)
def test_a_master_that_rejects_connections_is_alive_too(rejection: i.Input) -> None:
    kit = given(replicas=1)
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=-1000))
    kit.servers[MASTER].silent()
    kit.hear(rejection)
    assert report(kit).masters[0].replicas[0].reasons[0].code == Code.MASTER_ALIVE.value
    kit.wait(6000)
    assert report(kit).masters[0].replicas[0].promotable, "the master has given no further sign of life"


def test_a_linked_replica_is_not_called_out_of_sync_where_that_is_unknown() -> None:
    """The master has restarted with another password, and its new replication ID is not in the ledger."""
    kit = given(replicas=1)
    kit.info(MASTER, master_info(replid="a" * 40, replicas=(R1,)))
    kit.hear(i.AccessDenied(ServerLink(NAME, MASTER), "WRONGPASS invalid username-password pair"))
    kit.info(R1, replica_info(replid="f" * 40))
    (reason,) = report(kit).masters[0].replicas[0].reasons
    assert reason.code == Code.MASTER_ALIVE.value
    assert reason.text.startswith("It is not known whether it is in sync")


@situation(Code.PROMOTION_FAILED, "10.0.0.2:6379: Its promotion failed a moment ago")
def the_chosen_replica_hung() -> Given:
    kit = given(lag_bytes=0)
    kit.elected()
    kit.wait(5000)
    kit.muted.add(fx.AskPeer)
    return kit


@situation(Code.NEVER_SYNCED, "10.0.0.3:6379: It has not synchronised with the master since it was started")
def a_replica_never_synchronised() -> Given:
    return second_is_behind(repl_offset=1000, master_link_up=False, master_link_down_ms=-1000)


@situation(
    Code.LOWER_PRIORITY,
    "10.0.0.3:6379: Its replica-priority is 200, and the chosen replica's is 100: the lowest wins",
)
def a_replica_has_a_higher_number() -> Given:
    return second_is_behind(priority=200)


@situation(
    Code.RUNS_LONGER, "10.0.0.3:6379: Of the replicas that can take over immediately, the chosen one was started last"
)
def a_master_is_moved_to_the_replica_that_was_started_last() -> Given:
    kit = second_is_behind(uptime_ms=90_000, repl_offset=1001)
    kit.info(R1, replica_info(uptime_ms=30_000))
    kit.failover(coordinated=True)
    return kit


@situation(Code.LESS_DATA, "10.0.0.3:6379: Its replication offset is 900, and the chosen replica's is 1000")
def a_replica_has_less_data() -> Given:
    return second_is_behind(repl_offset=900)


@situation(
    Code.HIGHER_RUN_ID,
    "10.0.0.3:6379: It ties with the chosen replica, whose run ID sorts first",
)
def two_replicas_are_equally_good() -> Given:
    return second_is_behind()


@situation(Code.NO_RUN_ID, "10.0.0.3:6379: Its run id is not known yet")
def a_replica_without_a_run_id() -> Given:
    kit = second_is_behind()
    kit.master.replicas[R2].run_id = None
    return kit


# ---------------------------------------------------------------- a running failover


@situation(Code.AWAITS_VOTES, "awaits: 1 of 2 votes received in 400 ms, for epoch 1")
def votes_are_missing() -> Given:
    kit = given()
    kit.agree()
    for peer in kit.peers.values():
        peer.votes = False
    kit.master_down()
    kit.wait(400)
    return kit


@situation(Code.AWAITS_INFO, "awaits: Waiting for a fresh INFO reply from 10.0.0.3:6379")
def the_leader_waits_for_info() -> Given:
    kit = given()
    kit.servers[R2].info = None
    kit.failover()
    return kit


@situation(
    Code.AWAITS_PROMOTION,
    "awaits: 10.0.0.2:6379 was sent the promotion command 2 s ago, and does not report the master role yet",
)
def the_chosen_replica_does_not_become_a_master() -> Given:
    kit = given()
    kit.elected()
    kit.wait(2000)
    return kit


@situation(Code.AWAITS_REPLICAS, "awaits: 10.0.0.2:6379 is the master. Not following it yet: 10.0.0.3:6379")
def the_other_replica_does_not_follow_yet() -> Given:
    kit = given()
    kit.promoted()
    kit.wait(2000)
    return kit


def test_a_running_failover_names_the_replica_that_it_has_chosen() -> None:
    kit = given()
    kit.elected()
    kit.lose(R1)
    assert report(kit).masters[0].replicas[0].promotable is False
    assert report(kit).masters[0].failover.successor == str(R1)


def test_a_replica_whose_config_was_renamed_is_not_chosen_until_its_name_is_told() -> None:
    """Its transaction would fail, and the next attempt would choose it again."""
    kit = config_was_renamed()
    assert report(kit).masters[0].failover.successor == str(R2)
    kit.wait(20_000)
    assert report(kit).masters[0].failover.successor == str(R2)
    kit.set(("rename-command", "CONFIG", "hidden"))
    kit.wait(2000)
    assert report(kit).masters[0].failover.successor == str(R1)


def test_a_missing_right_is_told_until_the_command_works() -> None:
    kit = given()
    kit.servers[R1].info = None
    kit.hear(i.AccessDenied(ServerLink(NAME, R1), "NOPERM User x has no permissions to run the 'info' command"))
    kit.wait(5000)
    assert Code.NOT_PERMITTED.value in [reason.code for _, reason in reasons(report(kit))]
    kit.info(R1, replica_info())
    assert Code.NOT_PERMITTED.value not in [reason.code for _, reason in reasons(report(kit))]


# ---------------------------------------------------------------- an ordered move


@situation(Code.FAILOVER_RUNNING, "move: A failover of this master is running")
def somebody_has_moved_it_just_now() -> Given:
    kit = given()
    kit.failover()
    return kit


@situation(Code.NOT_NEEDED, "rescue: The master answers")
def nothing_is_wrong() -> Given:
    return given()


@situation(Code.UNKNOWN_REPLICA, "move: 10.0.0.9:6379 is not a replica of mymaster")
def the_address_was_misspelt() -> Given:
    return given()


# ---------------------------------------------------------------- the documentation


def test_the_page_explains_every_code_once() -> None:
    table = PAGE.read_text().partition("## Reasons")[2]
    rows = [line.split("|") for line in table.splitlines() if line.startswith("| `")]
    assert [row[1].strip(" `") for row in rows] == [row.code for row in Code if row.value == row.code]
    assert all(row[2].strip() and row[3].strip() for row in rows)


def test_sentinels_that_refuse_connections_are_missing_before_they_are_down() -> None:
    """``down-after-milliseconds`` may be half a minute, and until then a failover would not work either."""
    kit = given()
    for run_id in (P1, P2):
        kit.peers[run_id].reachable = False
        kit.hear(i.LinkLost(PeerLink(run_id), Channel.COMMAND, "refused"))
    kit.wait(UNREACHABLE_MS + 500)
    (master,) = report(kit).masters
    assert not any(peer.s_down for peer in kit.master.peers.values())
    assert [reason.code for reason in master.failover.reasons] == [Code.NO_QUORUM.value, Code.NO_MAJORITY.value]


def test_a_sentinel_without_the_secret_is_not_told_to_rename_commands() -> None:
    kit = given(peer_rules=PeerRules())
    kit.hear(i.AccessDenied(PeerLink(P1), "ERR No proof: no matching shared secret"))
    told = [one for one in reasons(report(kit)) if one[0] == str(peer_address(P1))]
    assert [(one.code, one.text) for _, one in told] == [
        (Code.SENTINEL_UNPROVEN.value, "It failed peer authentication: no matching shared secret")
    ]
    kit.hear(i.LinkOpened(PeerLink(P1), Channel.COMMAND, "10.0.1.1", True))
    assert not any(where == str(peer_address(P1)) for where, _ in reasons(report(kit)))


def test_after_a_promotion_nobody_disagrees_before_it_has_spoken_again() -> None:
    """The last hellos of the others name the old master, and were right."""
    kit = given()
    for run_id in (P1, P2):
        kit.hello(run_id)
    kit.wait(100)
    kit.promoted()
    assert kit.master.current_address == R1
    assert Code.OTHER_MASTER.value not in {reason.code for _, reason in reasons(report(kit))}


def test_a_dead_sentinel_reports_no_other_master() -> None:
    """Its last hello is out of date, and the advice to reconfigure it would be wrong."""
    kit = given()
    kit.hello(P1, master=R1)
    kit.peers[P1].silent()
    kit.wait(DOWN_AFTER_MS + 2000)
    codes = {reason.code for _, reason in reasons(report(kit))}
    assert Code.SENTINEL_DOWN.value in codes
    assert Code.OTHER_MASTER.value not in codes


def test_a_second_master_is_a_problem() -> None:
    """An old master that comes back accepts writes until it follows the new one."""
    kit = given()
    kit.info(R1, master_info())
    (told,) = (reason for where, reason in reasons(report(kit)) if where == "master")
    assert (told.code, told.text.partition(" (")[0]) == (Code.SAYS_MASTER.value, f"{R1} also reports the master role")


def test_a_former_master_that_is_loading_is_no_split_brain() -> None:
    """It accepts no writes."""
    kit = given()
    kit.servers[R1].pong = "LOADING Redis is loading the dataset in memory"
    kit.info(R1, replace(master_info(), loading=True))
    kit.wait(1500)
    assert [reason for where, reason in reasons(report(kit)) if where == "master"] == []


# ---------------------------------------------------------------- addresses that were given to others


def somebody_else_at(address: Address) -> Given:
    """The server there has run for an hour, and has data of its own."""
    kit = given()
    for one in (MASTER, R1, R2):
        known = kit.servers[one].info
        assert known is not None
        kit.info(one, replace(known, replid="1" * 40, run_id=f"{one.host:0<40}", keys=5))
    kit.wait(20_000)
    other = master_info(run_id="5" * 40, replid="2" * 40, keys=7, uptime_ms=3_600_000)
    kit.info(address, other)
    kit.wait(3000)
    return kit


@situation(
    Code.FOREIGN_SERVER,
    "master: The server at 10.0.0.2:6379 does not belong to this master, and is left alone: it is a master with 7 keys "
    "that did not come from this one",
)
def the_address_of_a_replica_was_given_to_somebody_else() -> Given:
    return somebody_else_at(R1)


def test_the_hint_on_a_foreign_server_names_a_port_mapping_before_the_command_that_deletes_data() -> None:
    assert "replica-announce-port" in Code.FOREIGN_SERVER.hint.partition("may be deleted")[0]


@situation(
    Code.FOREIGN_MASTER,
    Note.DOWN_SOON.text.format(text="master: A different server has been at the master's address for 3 s", limit="5 s"),
)
def the_address_of_the_master_was_given_to_somebody_else() -> Given:
    return somebody_else_at(MASTER)


@situation(
    Code.UNUSABLE_ADDRESS,
    "master: The master lists a replica at store-1:6379, which cannot be used: it is a host name, and "
    "resolve-hostnames is off",
)
def a_replica_announces_its_name() -> Given:
    kit = given(replicas=0)
    kit.info(MASTER, master_info(replicas=(Address("store-1", 6379),)))
    return kit
