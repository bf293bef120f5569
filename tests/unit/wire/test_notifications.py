"""Every event has its row, and each row has the texts of redis-sentinel (protocol/events.md 4)."""

from __future__ import annotations

from typing import get_args

import pytest
from msgspec.structs import replace

from trio_sentinel.model import events as e
from trio_sentinel.model.records.override_kinds import Known, Pause, StandingOrder
from trio_sentinel.model.servers.problems import disk_problem, host_problem
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.state import FailoverMode
from trio_sentinel.model.values import Address, HostProblem, HostProblemKind, Kind, Level, Origin, Role, RunId, Subject
from trio_sentinel.wire.notifications import (
    MAX_TEXT,
    TABLE,
    Notification,
    cut,
    notification,
    notifications_of,
)

D, V, N, W = Level.DEBUG, Level.VERBOSE, Level.NOTICE, Level.WARNING
ONE, TWO, THREE = Address("127.0.0.1", 43001), Address("127.0.0.1", 43002), Address("127.0.0.1", 43003)
ID = RunId("96f93c93b1933a90bb544ed2cab041b5b7cca08a")
MASTER_TEXT = "master mymaster 127.0.0.1 43001"
REPLICA_TEXT = "slave 127.0.0.1:43002 127.0.0.1 43002 @ mymaster 127.0.0.1 43001"
PEER_TEXT = f"sentinel {ID} 127.0.0.1 43011 @ mymaster 127.0.0.1 43001"


def subject(kind: Kind = Kind.MASTER, name: str = "mymaster", at: Address = ONE, of: Address = ONE) -> Subject:
    return Subject(
        kind=kind,
        name=name,
        host=at.host,
        port=at.port,
        master="mymaster",
        master_host=of.host,
        master_port=of.port,
    )


MASTER = subject()
REPLICA = subject(Kind.REPLICA, str(TWO), TWO)
PEER = subject(Kind.PEER, ID, Address("127.0.0.1", 43011))


def switched(by: Subject | None) -> e.MasterSwitched:
    return e.MasterSwitched(
        subject=MASTER,
        old=ONE,
        new=THREE,
        announced_old_host="old.example",
        announced_new_host="127.0.0.1",
        by=by,
        replicas=(TWO, ONE),
        replica_subjects=(subject(Kind.REPLICA, str(TWO), TWO, THREE), subject(Kind.REPLICA, str(ONE), ONE, THREE)),
        config_epoch=1,
        at_ms=0,
    )


SWITCH_LINES = [
    (W, "+switch-master", "mymaster old.example 43001 127.0.0.1 43003"),
    (N, "+slave", "slave 127.0.0.1:43002 127.0.0.1 43002 @ mymaster 127.0.0.1 43003"),
    (N, "+slave", "slave 127.0.0.1:43001 127.0.0.1 43001 @ mymaster 127.0.0.1 43003"),
]
SNAPSHOT = MasterSnapshot(name="mymaster", address=ONE, settings=MasterSettings(quorum=2))
ORDER = StandingOrder(
    what=Pause(master="mymaster"),
    given_at_ms=0,
    by=ID,
    until_ms=1_800_000,
    length_ms=1_800_000,
    origin=Origin(name="ops", address="10.0.0.9:5001", reason="new kernel"),
)
LONE_WARNING = "WARNING: Sentinel was not able to save the new configuration on disk!!!: "
NO_SCRIPT = HostProblem(HostProblemKind.SCRIPT, "/opt/notify.sh")


def consequence(reason: str) -> str:
    """The line that follows those of stock."""
    problem = disk_problem(reason)
    return f"{problem.text}. {problem.hint}"


def role(who: Subject, said: Role) -> e.RoleReported:
    return e.RoleReported(subject=who, address=ONE, role=said, at_ms=0)


def started(mode: FailoverMode) -> e.FailoverStarted:
    return e.FailoverStarted(subject=MASTER, epoch=1, mode=mode, attempt_at_ms=0, at_ms=0)


def aborted(reason: e.Abort) -> e.FailoverAborted:
    return e.FailoverAborted(subject=MASTER, reason=reason, at_ms=0)


ALICE = Origin(user="ops", name="alice@ops1", address="10.0.0.9:5")


def sent(best_effort: bool) -> e.ReconfSent:
    return e.ReconfSent(subject=REPLICA, address=TWO, best_effort=best_effort, at_ms=0)


def changed(*words: str) -> e.SettingChanged:
    return e.SettingChanged(subject=MASTER, words=words, settings=SNAPSHOT.settings)


def down(who: Subject) -> e.WentDown:
    return e.WentDown(subject=who, address=None, run_id=None, at_ms=0)


Line = tuple[Level, str | None, str]

CASES: list[tuple[e.Event, list[Line]]] = [
    (
        e.MasterMonitored(subject=MASTER, snapshot=SNAPSHOT, at_ms=0),
        [(W, "+monitor", "master mymaster 127.0.0.1 43001 quorum 2")],
    ),
    (
        e.MasterMonitored(subject=MASTER, snapshot=SNAPSHOT, at_ms=0, same_address_as="another"),
        [
            (W, "+monitor", "master mymaster 127.0.0.1 43001 quorum 2"),
            (
                W,
                None,
                "WARNING: another and mymaster have the same address. Queries from other sentinels only match another",
            ),
        ],
    ),
    (e.MasterRemoved(subject=MASTER), [(W, "-monitor", MASTER_TEXT)]),
    (
        e.MasterRemoved(subject=MASTER, origin=ALICE),
        [(W, "-monitor", MASTER_TEXT), (N, None, "mymaster: requested by alice@ops1 (user ops, 10.0.0.9:5)")],
    ),
    (
        replace(changed("quorum", "3"), before="2", origin=ALICE),
        [
            (W, "+set", f"{MASTER_TEXT} quorum 3"),
            (N, None, "mymaster: requested by alice@ops1 (user ops, 10.0.0.9:5); quorum was 2"),
        ],
    ),
    (
        e.CommandRun(what="SHUTDOWN", origin=ALICE),
        [(N, None, "SHUTDOWN, requested by alice@ops1 (user ops, 10.0.0.9:5)")],
    ),
    (e.MasterReset(subject=MASTER, at_ms=0), [(W, "+reset-master", MASTER_TEXT)]),
    (changed("Quorum", "3"), [(W, "+set", f"{MASTER_TEXT} Quorum 3")]),
    (changed("auth-pass", ""), [(W, "+set", f"{MASTER_TEXT} auth-pass ")]),
    (changed("rename-command", "CONFIG", "******"), [(W, "+set", f"{MASTER_TEXT} rename-command CONFIG ******")]),
    (
        e.DiskFailed(reason="No space left"),
        [(W, None, f"{LONE_WARNING}No space left"), (W, None, consequence("No space left"))],
    ),
    (e.DiskRecovered(), [(N, None, "The configuration can be saved again")]),
    (
        e.HostProblemFound(problem=NO_SCRIPT),
        [(W, None, f"{host_problem(NO_SCRIPT).text}. {host_problem(NO_SCRIPT).hint}")],
    ),
    (
        e.HostProblemOver(problem=NO_SCRIPT),
        [(N, None, "The script /opt/notify.sh can be executed again, or is no longer needed")],
    ),
    (
        e.HostProblemOver(problem=HostProblem(HostProblemKind.DESCRIPTORS, "")),
        [(N, None, "File descriptors are available again")],
    ),
    (e.HostProblemOver(problem=HostProblem(HostProblemKind.DISK, "")), [(N, None, "The disk is responding again")]),
    (
        e.HostProblemOver(problem=HostProblem(HostProblemKind.REPLACED, "")),
        [(N, None, "The configuration file is back in place for the next start")],
    ),
    (
        e.DiskFailed(reason="Could not create tmp config file (Permission denied)"),
        [
            (W, None, "Could not create tmp config file (Permission denied)"),
            (W, None, f"{LONE_WARNING}Permission denied"),
            (W, None, consequence("Could not create tmp config file (Permission denied)")),
        ],
    ),
    (
        e.DiskFailed(reason="Failed after writing (12) bytes to tmp config file (No space left on device)"),
        [
            (W, None, "Failed after writing (12) bytes to tmp config file (No space left on device)"),
            (W, None, f"{LONE_WARNING}No space left on device"),
            (W, None, consequence("Failed after writing (12) bytes to tmp config file (No space left on device)")),
        ],
    ),
    (
        e.StandingOrderTaken(known=Known(ORDER, 0, 1_800_000), at_ms=0),
        [(W, "+standing-order", "pause mymaster for 30 min by ops (10.0.0.9:5001): new kernel")],
    ),
    (
        e.StandingOrderEnded(known=Known(replace(ORDER, over=True, origin=Origin(name="ops")), 0, 1_800_000)),
        [(W, "-standing-order", "pause mymaster taken back by ops")],
    ),
    (e.StandingOrderExpired(order=ORDER), [(W, "-standing-order", "pause mymaster is over")]),
    (e.StandingOrderExpired(order=replace(ORDER, over=True)), []),
    (
        e.FailoverHeld(subject=MASTER, order=replace(ORDER, what=Pause(), origin=Origin()), left_ms=90_000),
        [(W, "+failover-held", f"{MASTER_TEXT} #is down and not replaced for 90 s: pause all masters by the program")],
    ),
    (e.FailoverReleased(subject=MASTER, stand_at_ms=0), [(W, "-failover-held", MASTER_TEXT)]),
    (e.ReplicaFound(subject=REPLICA, address=TWO, at_ms=0), [(N, "+slave", REPLICA_TEXT)]),
    (e.PeerFound(subject=PEER, run_id=ID, address=TWO, at_ms=0), [(N, "+sentinel", PEER_TEXT)]),
    (
        e.PeerMoved(subject=MASTER, run_id=ID, address=Address("x", 43213), announced_host="127.0.0.1", at_ms=0),
        [(N, "+sentinel-address-switch", f"{MASTER_TEXT} ip 127.0.0.1 port 43213 for {ID}")],
    ),
    (
        e.PeerAddressSpread(subject=PEER, run_id=ID, address=TWO, count=2),
        [(N, "+sentinel-address-update", f"{PEER_TEXT} 2 additional matching instances")],
    ),
    (e.PeerAddressSpread(subject=PEER, run_id=ID, address=TWO, count=0), []),
    (e.PeerEvicted(subject=PEER, run_id=ID), [(N, "+sentinel-invalid-addr", PEER_TEXT)]),
    (
        e.PeerForgotten(subject=PEER, run_id=ID, why="it is gone"),
        [(N, None, f"Forgot {PEER_TEXT}: it is gone")],
    ),
    (
        e.ServerRebooted(subject=MASTER, address=ONE, run_id="a", waiting=True, at_ms=0),
        [(N, "+reboot", MASTER_TEXT)],
    ),
    (role(MASTER, Role.MASTER), [(V, "+role-change", f"{MASTER_TEXT} new reported role is master")]),
    (role(MASTER, Role.REPLICA), [(V, "-role-change", f"{MASTER_TEXT} new reported role is slave")]),
    (role(REPLICA, Role.REPLICA), [(V, "+role-change", f"{REPLICA_TEXT} new reported role is slave")]),
    (role(REPLICA, Role.MASTER), [(V, "-role-change", f"{REPLICA_TEXT} new reported role is master")]),
    (e.ServerDetached(subject=REPLICA, address=TWO, epoch=1), [(N, "+detach", REPLICA_TEXT)]),
    (e.ServerAttached(subject=REPLICA, address=TWO, to=TWO, epoch=1), [(N, "+attach", REPLICA_TEXT)]),
    (e.CopyOrdered(subject=REPLICA, address=TWO, source=TWO, epoch=1), [(N, "+attach", REPLICA_TEXT)]),
    (
        e.FenceFailed(subject=REPLICA, address=TWO, error="ERR no"),
        [(W, None, f"Durable mode: CONFIG failed on {REPLICA_TEXT}: ERR no")],
    ),
    (e.ProcessesChanged(subject=MASTER, processes=()), []),
    (e.PersistenceChanged(subject=MASTER, memory_only=(TWO,)), []),
    (e.EmptinessChanged(subject=MASTER, is_empty=True), []),
    (e.HoldersChanged(subject=MASTER, superseded=(TWO,), readers=()), []),
    (e.MasterReinstated(subject=MASTER, epoch=1, retry_at_ms=0), [(W, "+reinstate-master", MASTER_TEXT)]),
    (e.ReplicaConverted(subject=REPLICA, address=TWO), [(N, "+convert-to-slave", REPLICA_TEXT)]),
    (e.ReplicaReconnected(subject=REPLICA, address=TWO), [(N, "+reconnect-slave", REPLICA_TEXT)]),
    (e.ReplicaRepointed(subject=REPLICA, address=TWO), [(N, "+fix-slave-config", REPLICA_TEXT)]),
    (switched(None), SWITCH_LINES),  # type: ignore[list-item]
    (switched(PEER), [(W, "+config-update-from", PEER_TEXT), *SWITCH_LINES]),
    (down(PEER), [(W, "+sdown", PEER_TEXT)]),
    (e.CameBack(subject=REPLICA, address=None, run_id=None), [(W, "-sdown", REPLICA_TEXT)]),
    (
        e.AgreedDown(subject=MASTER, agreed=3, quorum=2, stand_at_ms=0, at_ms=0),
        [(W, "+odown", f"{MASTER_TEXT} #quorum 3/2")],
    ),
    (e.NoLongerAgreed(subject=MASTER), [(W, "-odown", MASTER_TEXT)]),
    (e.TiltEntered(at_ms=0), [(W, "+tilt", "#tilt mode entered")]),
    (e.TiltExited(), [(W, "-tilt", "#tilt mode exited")]),
    (e.EpochRaised(epoch=7, subject=None), [(W, "+new-epoch", "7")]),
    (
        e.VoteCast(subject=MASTER, candidate=ID, epoch=7, attempt_at_ms=None),
        [(W, "+vote-for-leader", f"{ID} 7")],
    ),
    (started(FailoverMode.AUTOMATIC), [(W, "+try-failover", MASTER_TEXT)]),
    (
        started(FailoverMode.FORCED),
        [(N, None, "Executing user requested FAILOVER of 'mymaster'"), (W, "+try-failover", MASTER_TEXT)],
    ),
    (
        e.LeaderElected(subject=MASTER, votes=2, voters=3, at_ms=0),
        [(W, "+elected-leader", MASTER_TEXT)],
    ),
    (e.SelectionBegun(subject=MASTER), [(W, "+failover-state-select-slave", MASTER_TEXT)]),
    (aborted(e.Abort.NOT_ELECTED), [(W, "-failover-abort-not-elected", MASTER_TEXT)]),
    (aborted(e.Abort.NO_GOOD_REPLICA), [(W, "-failover-abort-no-good-slave", MASTER_TEXT)]),
    (aborted(e.Abort.REPLICA_TIMEOUT), [(W, "-failover-abort-slave-timeout", MASTER_TEXT)]),
    (aborted(e.Abort.MASTER_TIMEOUT), [(W, "-failover-abort-master-timeout", MASTER_TEXT)]),
    (aborted(e.Abort.BY_OPERATOR), [(W, None, "Failover of 'mymaster' aborted by SENTINEL RESET or REMOVE")]),
    (
        e.ReplicaSelected(subject=REPLICA, address=TWO, not_chosen=(), at_ms=0),
        [(W, "+selected-slave", REPLICA_TEXT), (N, "+failover-state-send-slaveof-noone", REPLICA_TEXT)],
    ),
    (
        e.PromotionSent(subject=REPLICA, address=TWO, handover_ms=None, at_ms=0),
        [(N, "+failover-state-wait-promotion", REPLICA_TEXT)],
    ),
    (e.PromotionSeen(subject=REPLICA, address=TWO, epoch=1, at_ms=0), []),
    (
        e.PromotionPublished(subject=MASTER, replica=REPLICA, at_ms=0),
        [(W, "+promoted-slave", REPLICA_TEXT)],
    ),
    (e.ReconfigurationBegun(subject=MASTER), [(W, "+failover-state-reconf-slaves", MASTER_TEXT)]),
    (sent(False), [(N, "+slave-reconf-sent", REPLICA_TEXT)]),
    (sent(True), [(N, "+slave-reconf-sent-be", REPLICA_TEXT)]),
    (e.ReconfInProgress(subject=REPLICA, address=TWO), [(N, "+slave-reconf-inprog", REPLICA_TEXT)]),
    (e.ReconfDone(subject=REPLICA, address=TWO), [(N, "+slave-reconf-done", REPLICA_TEXT)]),
    (
        e.ReconfTimedOut(subject=REPLICA, address=TWO),
        [(N, "-slave-reconf-sent-timeout", REPLICA_TEXT), (N, "+slave-reconf-sent", REPLICA_TEXT)],
    ),
    (e.FailoverEnded(subject=MASTER, timed_out=False, at_ms=0), [(W, "+failover-end", MASTER_TEXT)]),
    (
        e.FailoverEnded(subject=MASTER, timed_out=True, at_ms=0),
        [(W, "+failover-end-for-timeout", MASTER_TEXT), (W, "+failover-end", MASTER_TEXT)],
    ),
]


@pytest.mark.parametrize(("event", "lines"), CASES, ids=lambda value: type(value).__name__)
def test_an_event_is_told_in_the_words_of_stock(event: e.Event, lines: list[Line]) -> None:
    assert [(b.level, b.channel, b.payload) for b in notifications_of(event)] == lines


def test_a_pause_of_a_day_is_logged_with_a_warning() -> None:
    order = replace(ORDER, length_ms=90_000_000)
    _, warning = notifications_of(e.StandingOrderTaken(known=Known(order, 0, order.length_ms), at_ms=0))
    assert warning.level is W
    assert "trio-sentinel resume mymaster" in warning.payload


def test_every_event_has_a_row() -> None:
    assert set(TABLE) == set(get_args(e.Event))


STOCK_CHANNELS = """
+monitor -monitor +set +reset-master +slave +sentinel +sentinel-address-switch +sentinel-address-update
+sentinel-invalid-addr +sdown -sdown +odown -odown +reboot +role-change -role-change +convert-to-slave
+fix-slave-config +tilt -tilt +new-epoch +try-failover +vote-for-leader +elected-leader
-failover-abort-not-elected +failover-state-select-slave -failover-abort-no-good-slave +selected-slave
+failover-state-send-slaveof-noone +failover-state-wait-promotion -failover-abort-slave-timeout
-failover-abort-master-timeout +promoted-slave +failover-state-reconf-slaves +slave-reconf-sent
+slave-reconf-inprog +slave-reconf-done -slave-reconf-sent-timeout +failover-end-for-timeout
+slave-reconf-sent-be +failover-end +switch-master +config-update-from
"""


OWN_CHANNELS = {
    "+standing-order",
    "-standing-order",
    "+failover-held",
    "-failover-held",
    "+detach",
    "+attach",
    "+reconnect-slave",
    "+reinstate-master",
}


def test_the_cases_cover_every_event_name_that_is_no_script_or_link_line() -> None:
    told = {channel for _, lines in CASES for _, channel, _ in lines if channel is not None}
    assert told == {*STOCK_CHANNELS.split(), *OWN_CHANNELS}


def test_scripts_run_for_each_warning_with_an_instance_and_for_nothing_else() -> None:
    for event, _ in CASES:
        for told in notifications_of(event):
            unscripted = told.channel in (None, "+tilt", "-tilt", "+standing-order", "-standing-order")
            assert told.scripted == (told.level is W and not unscripted), told


def test_a_text_is_cut_at_1023_bytes_with_its_instance_text() -> None:
    long = changed("auth-user", "x" * 2000)
    (told,) = notifications_of(long)
    assert told.payload == (f"{MASTER_TEXT} auth-user " + "x" * 2000)[:MAX_TEXT]


def test_a_cut_counts_bytes_and_keeps_those_that_are_no_text() -> None:
    raw = b"\xff" * 10 + "é".encode() * 1000
    text = raw.decode("utf-8", "surrogateescape")
    assert cut(text).encode("utf-8", "surrogateescape") == raw[:MAX_TEXT]


def test_debug_is_only_logged() -> None:
    assert not notification(D, "+script-child", "1").published
    assert notification(V, "+role-change", "x").published
    assert not Notification(W, None, "x", False).published
    assert Notification(W, None, "x", False).line == "x"
    assert notification(N, "+slave", "x").line == "+slave x"
