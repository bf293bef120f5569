"""Log lines that belong to no event: votes of peers, delays, names that cannot be resolved."""

from __future__ import annotations

import time

from attrs import define
from msgspec.structs import replace

from trio_sentinel.model.decide.topology import MAX_REPLICAS
from trio_sentinel.model.events import AgreedDown, VoteCast, WentDown
from trio_sentinel.model.inputs import AccessDenied, HelloHeard, InfoHeard, LinkLost, NameResolved, OpinionHeard
from trio_sentinel.model.observations import Observations, Opinion, ServerObservation
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master, Replica, SentinelState
from trio_sentinel.model.values import Address, Channel, Hello, InfoReading, Level, Millis, PeerLink, RunId, ServerLink
from trio_sentinel.runtime.diagnostics import MAX_NAMES, Diagnostics

SETTINGS = MasterSettings(quorum=2, failover_timeout_ms=60_000)
ME, PEER, OTHER = RunId("a" * 40), RunId("b" * 40), RunId("c" * 40)
WHERE = Address("10.0.0.1", 6379)


class Noon:
    """A clock that stands: 1000 ms after the start, at noon of a day in local time."""

    def now_ms(self) -> Millis:
        return 1000

    def wall_ms(self) -> Millis:
        return int(time.mktime((2026, 11, 2, 12, 0, 0, 0, 0, -1))) * 1000

    def trio_time(self, at_ms: Millis) -> float:
        return at_ms / 1000


@define(eq=False)
class Scene:
    """The diagnostics about one master `m`, and the lines that they log."""

    state: SentinelState
    observations: Observations
    diagnostics: Diagnostics
    lines: list[str]

    def about(self, perceived: object) -> None:
        self.diagnostics.about[type(perceived)](perceived)


def scene() -> Scene:
    state = SentinelState(my_id=ME, masters={"m": Master(name="m", address=WHERE, settings=SETTINGS)})
    observations = Observations()
    observations.opinions["m", PEER] = Opinion(master="m", run_id=PEER, answered_at_ms=0)
    lines: list[str] = []

    def log(level: Level, text: str) -> None:
        lines.append(text)

    return Scene(state, observations, Diagnostics(state, observations, Noon(), log), lines)


def test_a_vote_is_logged_when_its_epoch_is_new() -> None:
    it = scene()
    heard = OpinionHeard(PeerLink(PEER), "m", WHERE, True, OTHER, 7)
    it.about(heard)
    assert it.lines == [f"{PEER} voted for {OTHER} 7"]
    it.observations.opinions["m", PEER].vote_epoch = 7
    it.about(heard)
    it.about(replace(heard, leader=None, leader_epoch=0))
    it.about(replace(heard, address=Address("10.0.0.2", 1), leader_epoch=8))
    it.about(replace(heard, down=None, leader_epoch=8))
    it.about(replace(heard, master="gone", leader_epoch=8))
    assert len(it.lines) == 1


def test_a_delayed_failover_is_logged_once_with_its_time() -> None:
    it = scene()
    master = it.state.masters["m"]
    subject = it.state.subject_of_master(master)
    voted = VoteCast(subject=subject, candidate=PEER, epoch=1, attempt_at_ms=500)
    down = AgreedDown(subject=subject, agreed=2, quorum=2, stand_at_ms=1000, at_ms=1000)
    master.attempt_at_ms = 500
    it.diagnostics.hear((voted,))
    assert it.lines == []  # the master is not down, so there is no failover to delay
    master.o_down = True
    it.diagnostics.hear((down, voted))
    it.diagnostics.hear((voted,))
    assert it.lines == ["Next failover delay: I will not start a failover before Mon Nov  2 12:01:59 2026"]
    master.attempt_at_ms = -500_000
    it.diagnostics.hear((down,))
    assert len(it.lines) == 1  # long enough ago


def test_a_name_that_cannot_be_resolved_is_logged_once_until_it_can() -> None:
    it = scene()
    for ip in (None, None, "10.0.0.9", None):
        it.about(NameResolved("db", ip))
    assert it.lines == ["Failed to resolve hostname 'db'"] * 2
    for number in range(3 * MAX_NAMES):
        it.about(NameResolved(f"n{number}", None))
    assert len(it.diagnostics._unresolved) <= MAX_NAMES


def test_an_ignored_hello_with_a_host_name_is_logged() -> None:
    it = scene()
    hello = Hello(
        host="peer.example",
        port=26379,
        run_id=PEER,
        current_epoch=0,
        master="m",
        master_host="10.0.0.1",
        master_port=6379,
        config_epoch=0,
    )
    it.about(HelloHeard(replace(hello, host="10.0.0.3")))
    it.about(HelloHeard(replace(hello, master="not-mine")))
    assert it.lines == []
    it.about(HelloHeard(hello))
    assert it.lines == ["Failed to resolve hostname 'peer.example'"]


def test_a_source_address_that_cannot_be_used_is_logged() -> None:
    it = scene()
    reason = "Can't bind socket: Cannot assign requested address"
    it.about(LinkLost(ServerLink("m", WHERE), Channel.COMMAND, reason))
    it.about(LinkLost(ServerLink("m", Address("10.0.0.2", 6380)), Channel.PUBSUB, reason))
    it.about(LinkLost(ServerLink("m", WHERE), Channel.COMMAND, "Connection refused"))
    it.about(LinkLost(PeerLink(PEER), Channel.COMMAND, reason))  # forgotten meanwhile
    assert it.lines == [
        f"-cmd-link-reconnection master m 10.0.0.1 6379 #{reason}",
        f"-pubsub-link-reconnection slave 10.0.0.2:6380 10.0.0.2 6380 @ m 10.0.0.1 6379 #{reason}",
    ]


def test_a_refused_login_is_logged_once_and_a_forbidden_command_once() -> None:
    it = scene()
    link = ServerLink("m", WHERE)
    seen = it.observations.servers["m", WHERE] = ServerObservation(
        link=link, last_ok_at_ms=0, last_pong_at_ms=0, ping_since_ms=None
    )
    for text in (
        "WRONGPASS invalid username-password pair.",
        "NOAUTH Authentication required.",
        "NOPERM this user has no permissions to run the 'info' command",
        "NOPERM this user has no permissions to run the 'info' command",
    ):
        it.about(AccessDenied(link, text))
        seen.denied += (text,)
    login, command = it.lines
    who = "master m 10.0.0.1 6379"
    why = "WRONGPASS invalid username-password pair. Set the right password: SENTINEL SET m auth-pass"
    assert login.startswith(f"{who} rejects this sentinel's credentials: {why}")
    why = "NOPERM this user has no permissions to run the 'info' command. On that server: ACL SETUSER default +info"
    assert command.startswith(f"{who} denies this sentinel a command: {why}")
    it.about(AccessDenied(ServerLink("gone", WHERE), "NOAUTH x"))
    assert len(it.lines) == 2


def test_a_server_with_a_long_info_is_named_once() -> None:
    it = scene()
    long = InfoHeard(ServerLink("m", WHERE), None, b"x" * 1000, 5_000_000)
    it.about(replace(long, size=1000))
    assert it.lines == []
    for _ in range(3):
        it.about(long)
    (line,) = it.lines
    assert line.startswith("The INFO of master m 10.0.0.1 6379 has 5000000 bytes. Only the first 1000 are read")


def test_replicas_that_are_not_watched_are_told_once() -> None:
    it = scene()
    known = [Address("10.0.0.2", port) for port in range(1, MAX_REPLICAS + 1)]
    it.state.masters["m"].replicas.update({one: Replica(address=one, role_since_ms=0) for one in known})
    full = InfoHeard(ServerLink("m", WHERE), InfoReading(replicas=tuple(known)), b"")
    it.about(full)
    assert it.lines == []
    for _ in range(3):
        it.about(replace(full, reading=InfoReading(replicas=(*known, Address("10.0.0.3", 1)))))
    (line,) = it.lines
    assert line.startswith("master m 10.0.0.1 6379 has more than 1024 replicas. The others are not monitored.")


def test_a_master_whose_process_is_gone_is_told_with_the_reason() -> None:
    it, subject = scene(), SentinelState(my_id=ME).subject_of_master(Master(name="m", address=WHERE, settings=SETTINGS))
    gone = "its process is gone: connections have been refused for 251 ms"
    for why, crashed in (("", False), ("it reports that it is a replica", False), (gone, True)):
        it.diagnostics.hear(
            (WentDown(subject=subject, address=WHERE, run_id=None, why=why, crashed=crashed, at_ms=1000),)
        )
    assert it.lines == ["master m 10.0.0.1 6379 is down: its process is gone: connections have been refused for 251 ms"]
