"""What the answers of servers mean for the next failover."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Iterable
from pathlib import Path

import pytest
import trio
from attrs import evolve
from msgspec.structs import replace

from trio_sentinel.cli import main
from trio_sentinel.cli.doctor.sentinels import about_itself, is_running
from trio_sentinel.cli.doctor.servers import ORDERS
from trio_sentinel.client.access import Access
from trio_sentinel.model.diagnosis import preflight
from trio_sentinel.model.diagnosis.preflight import Finding, Server
from trio_sentinel.model.reasons.reason import Code, Reason
from trio_sentinel.model.records.profile import Profile, Version
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, Hello, InfoReading, Role, RunId
from trio_sentinel.wire.conf import Directives
from trio_sentinel.wire.resp import RequestReader
from trio_sentinel.wire.server_commands import promote

A, B, C = (Address(f"10.0.0.{number}", 6379) for number in (1, 2, 3))
MM = MasterSnapshot(name="mm", address=A, settings=MasterSettings(quorum=2))
CONFIG = {"masterauth": "pw", "min-replicas-to-write": "1", "save": "3600 1", "appendonly": "no"}
MASTER = Server(address=A, refused={}, reading=InfoReading(role=Role.MASTER), config=CONFIG)
REPLICA = Server(address=B, refused={}, reading=InfoReading(role=Role.REPLICA, master_link_up=True), config=CONFIG)
GOOD = (MASTER, REPLICA, evolve(REPLICA, address=C))


def codes(findings: Iterable[Finding]) -> list[str]:
    return [finding.code for finding in findings]


@pytest.mark.parametrize(
    ("profile", "found"),
    [
        (Profile(maxmemory=10**9, used_memory=10**9, eviction_policy="noeviction"), [("problem", "maxmemory")]),
        (Profile(maxmemory=10**9, used_memory=95 * 10**7, eviction_policy="volatile-ttl"), [("warning", "maxmemory")]),
        (Profile(maxmemory=10**9, used_memory=10**9, eviction_policy="allkeys-lru"), []),
        (Profile(maxclients=100, connections=95), [("warning", "maxclients")]),
        (Profile(maxclients=100, connections=50, maxmemory=0, used_memory=10**9, eviction_policy="noeviction"), []),
    ],
)
def test_a_master_near_a_limit_is_reported(profile: Profile, found: list[tuple[str, str]]) -> None:
    servers = [evolve(MASTER, profile=profile), evolve(REPLICA, profile=profile)]
    assert [(one.level, one.code) for one in preflight.about_limits(servers)] == found


def test_a_replica_that_the_master_does_not_hear_is_a_problem() -> None:
    reading = InfoReading(role=Role.MASTER, replicas=(B, C), heard_ago_ms=(1000, 9000), good_replicas=1)
    servers = [evolve(MASTER, reading=reading, config={"min-replicas-to-write": "2"}), *GOOD[1:]]
    assert [(one.about, one.code) for one in preflight.about_silent_links(servers)] == [(str(C), "link-silent")]
    assert codes(preflight.about_limits(servers)) == ["not-writable"]


def test_good_servers_give_no_findings() -> None:
    assert codes(preflight.about_data(MM, GOOD)) == []
    assert [codes(preflight.about_server(MM, server)) for server in GOOD] == [[], [], []]
    assert codes(preflight.about_masterauth(MM, GOOD, {})) == []


@pytest.mark.parametrize(
    ("server", "code"),
    [
        (evolve(MASTER, unreachable=Reason(code="wrong-password", text="wrong")), "wrong-password"),
        (evolve(MASTER, refused={"CONFIG REWRITE": "NOPERM no"}), "not-permitted"),
        (evolve(MASTER, refused={"SLAVEOF": "ERR unknown command"}), "command-missing"),
        (evolve(MASTER, config=None), "no-config-get"),
        (
            evolve(REPLICA, refused={"PING": "LOADING"}, reading=InfoReading(role=Role.REPLICA, loading=True)),
            "loading",
        ),
        (evolve(REPLICA, reading=InfoReading(role=Role.REPLICA, master_link_up=False)), "link-down"),
    ],
)
def test_what_one_server_lacks(server: Server, code: str) -> None:
    assert codes(preflight.about_server(MM, server)) == [code]


def test_all_missing_rights_of_a_server_are_told_with_the_command_that_gives_them() -> None:
    (told,) = preflight.about_server(MM, evolve(MASTER, refused=dict.fromkeys(("CLIENT KILL", "PUBLISH"), "NOPERM no")))
    assert told.text == "The sentinel may not use CLIENT KILL, PUBLISH, which a failover needs"
    assert told.hint.endswith("ACL SETUSER default +client|kill +publish &__sentinel__:hello")


def test_a_failover_works_without_a_spare_replica() -> None:
    dead = evolve(REPLICA, unreachable=Reason(code="refused", text="refused"))
    assert [one.level for one in preflight.about_server(MM, dead)] == ["problem"]
    assert [one.level for one in preflight.about_server(MM, dead, is_spare=True)] == ["warning"]


def test_a_replica_that_is_monitored_as_the_master_is_named() -> None:
    assert codes(preflight.about_data(replace(MM, address=B), GOOD)) == ["master-is-replica"]


def test_every_command_of_a_promotion_is_tried() -> None:
    reader = RequestReader(1024)
    reader.feed(promote(None).data)
    sent = {argv[0].decode() for argv in iter(lambda: reader.next(False), None)}
    assert sent - {"MULTI", "EXEC", "INFO"} <= {order[0] for order in ORDERS}


def test_what_would_stop_writes_or_lose_data() -> None:
    assert codes(preflight.about_data(MM, (MASTER,))) == ["no-replica"]
    never = [evolve(one, reading=replace(one.reading, priority=0)) for one in GOOD]
    assert codes(preflight.about_data(MM, never)) == ["priority-zero"]
    assert codes(preflight.about_data(MM, (*never[:2], GOOD[2]))) == []
    assert codes(preflight.about_data(MM, GOOD[1:])) == ["no-master", "writes-stop", "writes-stop"]
    assert codes(preflight.about_data(MM, (MASTER, evolve(MASTER, address=B), GOOD[2]))) == ["two-masters"]
    loading = evolve(MASTER, address=B, reading=replace(MASTER.reading, loading=True))
    assert codes(preflight.about_data(MM, (MASTER, loading, GOOD[2]))) == [], "it accepts no writes"
    assert codes(preflight.about_data(MM, (evolve(MASTER, config=CONFIG | {"save": ""}), *GOOD[1:]))) == [
        "no-persistence"
    ]


@pytest.mark.parametrize("setting", [{"repl-diskless-sync-delay": "0"}, {"repl-diskless-sync": "no"}])
def test_a_resynchronisation_without_delay_is_a_warning_on_any_server(setting: dict[str, str]) -> None:
    (found,) = preflight.about_data(MM, (MASTER, evolve(REPLICA, config=CONFIG | setting), GOOD[2]))
    assert (found.level, found.code, str(B) in found.text, "serve" in found.hint) == (
        "warning",
        "no-sync-delay",
        True,
        True,
    )


def test_a_backlog_for_less_than_ten_seconds_of_writes_is_a_warning() -> None:
    sizes = (64_000_000, 1_000_000, 64_000_000)
    servers = [evolve(one, reading=replace(one.reading, backlog_bytes=n)) for one, n in zip(GOOD, sizes, strict=True)]
    assert codes(preflight.about_backlog(MM, servers, 100_000)) == codes(preflight.about_backlog(MM, servers, 0)) == []
    (found,) = preflight.about_backlog(MM, servers, 2_000_000)
    assert f"2.0 MB of writes a second, the replication backlog lasts only 0.5 s on {B}." in found.text
    assert (found.level, "at least 39mb" in found.hint) == ("warning", True)


@pytest.mark.parametrize(
    ("limits", "snapshot_s", "needed"),
    [
        ("268435456 67108864 60", 10, None),
        ("268435456 67108864 60", 42, 481),  # over the soft limit for 62 s
        ("268435456 0 0", 42, None),
        ("268435456 0 0", 50, 573),
        ("0 0 0", 3600, None),
    ],
)
def test_a_resynchronisation_that_would_overflow_the_buffer_is_a_warning(limits, snapshot_s, needed) -> None:
    config = {"client-output-buffer-limit": f"normal 1 1 1 slave {limits} pubsub 1 1 1"}
    servers = [evolve(MASTER, config=config), evolve(REPLICA, config=None, snapshot_s=snapshot_s)]
    hints = [one.hint.split()[3] for one in preflight.about_output_buffers(MM, servers, 3_000_000)]
    assert hints == ([f"{needed}mb"] if needed else [])


def test_the_master_under_another_address_is_no_second_master() -> None:
    master = evolve(MASTER, reading=InfoReading(role=Role.MASTER, run_id="1" * 40))
    assert preflight.without_mirrors([master, REPLICA, evolve(master, address=C)]) == ([master, REPLICA], [C])


def test_a_missing_permission_of_switchovers_is_a_warning_and_a_missing_command_is_none() -> None:
    servers = [
        evolve(MASTER, denied={"FAILOVER": "NOPERM no"}),
        evolve(REPLICA, denied={"FAILOVER": "ERR unknown command"}),
    ]
    (found,) = preflight.about_features(MM, servers, salvage=False)
    assert (found.level, found.about, "+failover" in found.hint) == ("warning", str(A), True)


def test_an_old_replica_without_a_link_is_not_blamed_for_its_password() -> None:
    old = Profile(version=Version("Redis", (7, 0), 15))
    server = evolve(REPLICA, reading=InfoReading(role=Role.REPLICA, master_link_up=False), profile=old)
    (found,) = preflight.about_server(MM, server, master_version=Version("Valkey", (9, 1), 2))
    assert "version" in found.hint and "masterauth" not in found.hint


def test_a_detached_server_is_not_blamed_for_its_password() -> None:
    reading = InfoReading(role=Role.REPLICA, master_link_up=False, master_host="127.0.0.7", master_port=0)
    detached = [evolve(one, reading=reading) for one in GOOD]
    assert codes(preflight.about_server(MM, detached[1])) == ["detached"]
    (found,) = preflight.about_data(MM, detached, durable=True)
    assert (found.code, found.hint.endswith("trio-sentinel explain mm")) == ("no-master", True)


def test_a_replica_whose_password_works_is_not_blamed_for_it() -> None:
    reading = InfoReading(role=Role.REPLICA, master_link_up=False, master_host=A.host, master_port=A.port)
    (found,) = preflight.about_server(MM, evolve(REPLICA, reading=reading), has_login=True)
    assert (str(A) in found.text, "network" in found.hint, "masterauth" in found.hint) == (True, True, False)


def test_replicas_that_refuse_the_login_of_doctor_may_still_replicate() -> None:
    master = evolve(MASTER, reading=InfoReading(role=Role.MASTER, has_config_file=True, good_replicas=2))
    locked = [evolve(one, unreachable=Reason(code="wrong-password", text="wrong")) for one in GOOD[1:]]
    assert codes(preflight.about_durable_mode(MM, [master, *locked], 1)) == []
    alone = evolve(master, reading=replace(master.reading, good_replicas=0))
    assert codes(preflight.about_durable_mode(MM, [alone, *locked], 1)) == ["not-writable"]


@pytest.mark.parametrize(("note", "found"), [("", ["no-marker"]), (" position=base+0", []), (" relay=9379", [])])
def test_eviction_of_the_marker_is_announced_unless_serve_reads_the_files(note: str, found: list[str]) -> None:
    cache = Profile(maxmemory=10**9, eviction_policy="allkeys-lfu", appendonly=True)
    servers = [
        evolve(
            one,
            profile=cache,
            reading=replace(one.reading, has_config_file=True, good_replicas=2),
            config={"proc-title-template": "{title}" + note * (one is not MASTER)},
        )
        for one in GOOD
    ]
    assert codes(preflight.about_durable_mode(MM, servers, 1)) == found


def about_files(**changes) -> list[preflight.Finding]:
    reading = replace(MASTER.reading, has_config_file=True, good_replicas=2)
    server = evolve(MASTER, **{"reading": reading, "profile": Profile(appendonly=True), "config": {}} | changes)
    return list(preflight.about_durable_mode(MM, [server], 1))


@pytest.mark.parametrize("name", ["replica-read-only", "replica-ignore-maxmemory"])
def test_a_server_that_would_write_as_a_replica_is_announced(name: str) -> None:
    (found,) = about_files(config={name: "no"})
    assert (found.level, found.code) == ("warning", "own-writes") and f"{name} no" in found.text
    assert not about_files(config={name: "yes"}) + about_files(config={name: "no"}, profile=Profile(appendonly=False))


@pytest.mark.parametrize("appendonly", [True, False])
def test_expiring_hash_fields_are_at_risk_with_any_persistence(appendonly: bool) -> None:
    servers = [evolve(one, has_expiring_fields=True, profile=Profile(appendonly=appendonly)) for one in GOOD]
    assert codes(preflight.about_data(MM, servers)) == ["field-expiry"]


def test_a_masterauth_that_another_server_refuses() -> None:
    found = list(preflight.about_masterauth(MM, GOOD, {(C, (None, "pw")): "wrong"}))
    assert [finding.about for finding in found] == [str(A), str(B)]


def test_copies_of_an_id_are_found() -> None:
    def hello(host: str, run_id: str) -> Hello:
        return Hello(
            host=host,
            port=26379,
            run_id=RunId(run_id),
            current_epoch=1,
            master="mm",
            master_host=A.host,
            master_port=A.port,
            config_epoch=1,
        )

    two = [hello("10.0.0.1", "a"), hello("10.0.0.2", "a"), hello("10.0.0.3", "b")]
    assert codes(preflight.about_ids(MM, None, two, running=False)) == ["copied-id"]
    assert codes(preflight.about_ids(MM, RunId("b"), two[1:], running=True)) == []
    assert codes(preflight.about_ids(MM, RunId("b"), two[1:], running=False)) == ["copied-id"]


@pytest.mark.parametrize(("refusal", "code"), [("NOAUTH x", "password-missing"), ("NOPERM x", "not-permitted")])
def test_a_sentinel_that_refuses_the_login_is_no_copy(refusal: str, code: str) -> None:
    """Otherwise people would be told to remove its identity."""
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def answer() -> None:
            client, _ = listener.accept()
            with client:
                while client.recv(65536):
                    client.sendall(f"-{refusal}\r\n".encode())

        threading.Thread(target=answer, daemon=True).start()
        directives = Directives(port=listener.getsockname()[1], bind=("127.0.0.1",))
        found = trio.run(is_running, directives, RunId("b"), Access(user=None, password=None, tls=None, timeout_s=9))
    assert isinstance(found, Reason)
    (told,) = about_itself(directives, RunId("b"), found)
    assert (told.code, told.level) == (code, "warning")


def test_a_sentinel_that_hangs_or_does_not_run_is_told() -> None:
    """Its servers and the others may be in order all the same."""
    access = Access(user=None, password=None, tls=None, timeout_s=0.2)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        directives = Directives(port=listener.getsockname()[1], bind=("127.0.0.1",))
        (told,) = about_itself(directives, RunId("b"), trio.run(is_running, directives, RunId("b"), access))
    assert (told.code, told.level) == ("timeout", "problem")
    answer = trio.run(is_running, directives, RunId("b"), access)
    assert [one.code for one in about_itself(directives, RunId("b"), answer)] == ["not-running"]
    assert [*about_itself(directives, None, answer)] == [], "it never ran"


def test_what_concerns_several_masters_is_told_once(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """They have the same sentinels. Nobody listens on port 1."""
    lines = [f"sentinel monitor {name} 127.0.0.1 1 1" for name in ("one", "two")]
    lines += [f"sentinel known-sentinel {name} 127.0.0.1 1 {'a' * 40}" for name in ("one", "two")]
    (file := tmp_path / "sentinel.conf").write_text("\n".join(lines) + "\n")
    assert main(["doctor", "--json", str(file)]) == 2
    found = json.loads(capsys.readouterr().out)["findings"]
    assert [one["text"] for one in found if one["about"] == "127.0.0.1:1"] == [
        f"{Code.REFUSED.text}. This is the master",
        f"Cannot query this peer. {Code.REFUSED.text}",
    ]
