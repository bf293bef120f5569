"""SENTINEL over a session: the requests to the model, and the replies made from its state
(protocol/sentinel-commands.md 1)."""

from __future__ import annotations

import re
from collections.abc import Callable

import hiredis
import msgspec
import pytest

from tests.unit.runtime.clients.port import MY_ID, Client, ClientPort, request
from trio_sentinel.model.inputs import (
    FailoverAsked,
    GlobalsSetAsked,
    MonitorAsked,
    RemoveAsked,
    ResetAsked,
    SetAsked,
    SwitchoverAsked,
)
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address, Origin, ServerLink
from trio_sentinel.reports.status import StatusReport, report_on
from trio_sentinel.runtime.clients.commands import HANDLERS
from trio_sentinel.wire import documents
from trio_sentinel.wire.answers import PendingScript
from trio_sentinel.wire.commands import COMMANDS, every
from trio_sentinel.wire.requests import setting_of

UNKNOWN_OPTION = "ERR Unknown option or number of arguments for SENTINEL SET 'foo'"
WHO = Origin(user="default", address="127.0.0.1:50001")


def port_with_master() -> tuple[ClientPort, Client]:
    port = ClientPort()
    port.model.monitor("m1")
    return port, port.client()


def test_every_command_of_the_table_has_a_handler() -> None:
    containers = {"acl", "client", "sentinel"}
    assert {command.name for command in every(COMMANDS)} - containers == set(HANDLERS)


def test_commands_that_read_the_state() -> None:
    _, client = port_with_master()
    assert client.read("SENTINEL", "MYID") == MY_ID
    assert client.read("ROLE") == ["sentinel", ["m1"]]
    assert client.read("SENTINEL", "get-master-addr-by-name", "m1") == ["127.0.0.1", "6379"]
    assert client.read("SENTINEL", "get-primary-addr-by-name", "no") is None
    (flat,) = client.read("SENTINEL", "MASTERS")
    assert flat[:4] == ["name", "m1", "ip", "127.0.0.1"]
    assert len(flat) == 40
    assert client.read("SENTINEL", "PRIMARIES") == [flat]
    assert client.read("SENTINEL", "PRIMARY", "m1") == flat
    assert client.read("SENTINEL", "REPLICAS", "m1") == []
    assert client.read("SENTINEL", "SENTINELS", "m1") == []
    assert "PAUSE <primary-name> <length> [REASON <reason>] [PLAN]" in client.read("SENTINEL", "HELP")
    assert str(client.read("SENTINEL", "CKQUORUM", "m1")).startswith("NOQUORUM 1 usable")
    client.do("HELLO", "3")
    (described,) = client.read("SENTINEL", "MASTERS")
    assert described["num-slaves"] == "0"
    assert len(described) == 20


def test_explain_answers_the_status_document_of_one_master() -> None:
    port, client = port_with_master()
    link = port.model.state.masters["m1"].link()
    port.model.observations.servers["m1", link.address] = ServerObservation(
        link=link, last_ok_at_ms=0, last_pong_at_ms=0, ping_since_ms=None
    )
    flat = client.read("SENTINEL", "EXPLAIN", "m1")
    client.do("HELLO", "3")
    told = client.read("SENTINEL", "EXPLAIN", "m1")
    model, master = port.model, port.model.state.masters["m1"]
    report = report_on(model.state, model.observations, master, model.clock_ms, version=told["sentinel"]["version"])
    assert told == msgspec.json.decode(msgspec.json.encode(report))
    assert documents.read(StatusReport, told) == documents.read(StatusReport, flat) == report


@pytest.mark.parametrize(
    "sub", ["EXPLAIN", "MASTER", "PRIMARY", "REPLICAS", "SLAVES", "SENTINELS", "CKQUORUM", "REMOVE", "FAILOVER"]
)
def test_unknown_masters_are_errors(sub: str) -> None:
    _, client = port_with_master()
    assert str(client.read("SENTINEL", sub, "nobody")) == "ERR No such master with that name"
    assert str(client.read("SENTINEL", "SET", "nobody", "foo", "\n")) == "ERR No such master with that name"


def test_the_requests_that_reach_the_model() -> None:
    port, client = port_with_master()
    port.model.monitor("other")
    assert client.do("SENTINEL", "MONITOR", "m2", "::1", "7", "3") == b"+OK\r\n"
    assert str(client.read("SENTINEL", "MONITOR", "m2", "::1", "7", "3")) == "ERR Duplicate master name."
    assert client.do("SENTINEL", "RESET", "m?") == b":2\r\n"
    assert client.do("SENTINEL", "RESET", "M*") == b":0\r\n"
    assert client.do("SENTINEL", "REMOVE", "m2") == b"+OK\r\n"
    assert client.do("SENTINEL", "SET", "m1", "quorum", "5", "foo", "1").startswith(b"-ERR Unknown option")
    assert client.do("SENTINEL", "FAILOVER", "m1", "COORDINATED").startswith(b"-NOGOODPRIMARY")
    assert port.model.asked == [
        MonitorAsked(1, "m2", Address("::1", 7), 3, WHO),
        MonitorAsked(2, "m2", Address("::1", 7), 3, WHO),
        ResetAsked(3, ("m1", "m2"), WHO),
        ResetAsked(4, (), WHO),
        RemoveAsked(5, "m2", WHO),
        SetAsked(6, "m1", (setting_of("quorum", 5),), UNKNOWN_OPTION, WHO),
        FailoverAsked(7, "m1", True, WHO),
    ]


def test_switchover_answers_when_it_is_over_with_a_document() -> None:
    port, client = port_with_master()
    client.do("CLIENT", "SETNAME", "alice@ops1")
    port.model.slow = True
    words = ("SENTINEL", "SWITCHOVER", "m1", "TO", "10.0.0.2", "6379", "TIMEOUT", "5000", "REASON", "new kernel")
    assert client.do(*words) == b""
    origin = Origin(user="default", name="alice@ops1", address=client.transport.remote, reason="new kernel")
    assert port.model.asked == [SwitchoverAsked(1, "m1", Address("10.0.0.2", 6379), 5000, origin)]
    port.model.save()
    told = dict(zip(*[iter(hiredis_reply(client.transport.take()))] * 2, strict=True))
    assert (told["result"], told["new_address"], told["paused_ms"]) == ("moved", "10.0.0.2:6379", 20)


def test_a_plan_changes_nothing() -> None:
    port, client = port_with_master()
    link = port.model.state.masters["m1"].link()
    port.model.observations.servers["m1", link.address] = ServerObservation(
        link=link, last_ok_at_ms=0, last_pong_at_ms=0, ping_since_ms=None
    )
    client.do("HELLO", "3")
    told = client.read("SENTINEL", "SWITCHOVER", "m1", "PLAN")
    assert told["result"] == "refused"
    assert [reason["code"] for reason in told["reasons"]][:2] == ["master-silent", "no-good-replica"]
    assert [type(one).__name__ for one in port.model.asked] == ["RollCallAsked"]


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["TO", "10.0.0.2"], "Unknown or incomplete option 'to'"),
        (["TO", "10.0.0.2", "x"], "value is not an integer"),
        (["TO", "10.0.0.2", "70000"], "Invalid port number"),
        (["TIMEOUT", "1999"], "TIMEOUT must be between 2000 and 600000 ms"),
        (["REASON", "x" * 301], "REASON has more than 300 characters"),
        (["REASON", "a\x07"], "control characters are not allowed"),
        (["NOW"], "Unknown or incomplete option 'now'"),
    ],
)
def test_bad_words_of_switchover_are_refused(words: list[str], error: str) -> None:
    port, client = port_with_master()
    assert error in str(client.read("SENTINEL", "SWITCHOVER", "m1", *words))
    assert port.model.asked == []


def hiredis_reply(data: bytes) -> list[object]:
    """One reply as a list."""
    reader = hiredis.Reader(encoding="utf-8")
    reader.feed(data)
    reply = reader.gets()
    assert isinstance(reply, list)
    return reply


def test_failover_has_three_or_four_words() -> None:
    _, client = port_with_master()
    text = "ERR wrong number of arguments for 'sentinel|failover' command"
    assert str(client.read("SENTINEL", "FAILOVER", "nobody", "COORDINATED", "x")) == text
    assert str(client.read("SENTINEL", "FAILOVER", "nobody", "x")) == "ERR No such master with that name"
    assert str(client.read("SENTINEL", "FAILOVER", "m1", "x")) == "ERR Unknown failover option specified"


def test_monitor_looks_up_names_only_when_configured() -> None:
    port, client = port_with_master()
    refused = b"-ERR Invalid IP address or hostname specified\r\n"
    assert client.do("SENTINEL", "MONITOR", "m2", "db.example", "7", "3") == refused
    assert port.model.lookups == []
    port.model.state.settings = GlobalSettings(resolve_hostnames=True)
    asked = request("SENTINEL", "MONITOR", "m2", "db.example", "7", "3") + request("SENTINEL", "MASTER", "m2")
    assert client.say(asked) == b""
    assert not client.is_read()  # the second command needs the result of the first
    host, found = port.model.lookups.pop()
    assert host == "db.example"
    found("10.0.0.9")
    assert client.is_read()
    assert client.transport.take().startswith(b"+OK\r\n*40\r\n")
    assert port.model.asked == [MonitorAsked(1, "m2", Address("db.example", 7), 3, WHO)]


@pytest.mark.parametrize(
    ("ip", "port_number", "reply"),
    [
        (None, "7", b"-ERR Invalid IP address or hostname specified\r\n"),
        ("10.0.0.9", "70000", b"-ERR Invalid port number.\r\n"),
    ],
)
def test_monitor_refuses_after_the_look_up(ip: str | None, port_number: str, reply: bytes) -> None:
    port, client = port_with_master()
    port.model.state.settings = GlobalSettings(resolve_hostnames=True)
    client.say(request("PING") + request("SENTINEL", "MONITOR", "m2", "db.example", port_number, "3") + request("PING"))
    port.model.lookups.pop()[1](ip)
    assert client.transport.take() == reply + b"+PONG\r\n"
    assert port.model.asked == []


def test_a_client_that_leaves_during_the_look_up_changes_nothing() -> None:
    port, client = port_with_master()
    port.model.state.settings = GlobalSettings(resolve_hostnames=True)
    client.do("SENTINEL", "MONITOR", "m2", "db.example", "7", "3")
    client.handler.lost("reset")
    port.model.lookups.pop()[1]("10.0.0.9")
    assert port.model.asked == []


@pytest.mark.parametrize("slow", [False, True])
def test_debug_answers_once_for_many_pairs(slow: bool) -> None:
    """7.9."""
    port, client = port_with_master()
    port.model.slow = slow

    def ask(*words: str) -> bytes:
        first = client.do("SENTINEL", "DEBUG", *words)
        port.model.save()
        return first + client.transport.take()

    assert ask("ping-period", "7", "info-period", "8") == b"+OK\r\n"
    assert (port.model.state.timing.ping_period_ms, port.model.state.timing.info_period_ms) == (7, 8)
    assert (
        ask("ping-period", "9", "ping-period", "0") == b"-ERR Invalid argument '0' for SENTINEL DEBUG 'ping-period'\r\n"
    )
    assert port.model.state.timing.ping_period_ms == 9
    assert ask("nope").startswith(b"-ERR Unknown option")
    assert ask().startswith(b"*26\r\n")


def test_simulate_failure_clears_earlier_flags() -> None:
    """7.8."""
    _, client = port_with_master()
    assert client.do("SENTINEL", "SIMULATE-FAILURE", "crash-after-election") == b"+OK\r\n"
    assert b"failure_flags:1" in client.do("INFO", "sentinel")
    assert client.do("SENTINEL", "SIMULATE-FAILURE", "foo").startswith(b"-ERR Unknown failure simulation")
    assert b"failure_flags:0" in client.do("INFO", "sentinel")
    assert client.read("SENTINEL", "SIMULATE-FAILURE", "help") == ["crash-after-election", "crash-after-promotion"]


def test_config_set_changes_the_log_level_and_saves() -> None:
    """7.11."""
    port, client = port_with_master()
    assert client.do("SENTINEL", "CONFIG", "SET", "loglevel", "Debug", "announce-port", "5") == b"+OK\r\n"
    assert port.loglevel == "debug"
    assert port.model.asked == [GlobalsSetAsked(1, GlobalSettings(announce_port=5), WHO)]
    assert client.read("SENTINEL", "CONFIG", "GET", "loglevel", "*-port") == ["loglevel", "debug", "announce-port", "5"]
    assert client.do("SENTINEL", "CONFIG", "SET", "loglevel", "notice", "announce-port", "x").startswith(b"-ERR")
    assert client.do("SENTINEL", "CONFIG", "SET", "announce-port", "6") == b"+OK\r\n"
    assert port.loglevel == "debug"


def test_the_log_tells_who_changed_what_the_model_does_not_tell() -> None:
    port, client = port_with_master()
    client.do("SENTINEL", "CONFIG", "SET", "loglevel", "debug")
    client.do("SENTINEL", "CONFIG", "SET", "loglevel", "debug")
    client.do("SENTINEL", "DEBUG", "ping-period", "7", "info-period", "0")
    client.do("SENTINEL", "SIMULATE-FAILURE", "crash-after-election")
    client.do("SENTINEL", "SIMULATE-FAILURE", "foo")
    client.do("SHUTDOWN")
    by = f", requested {WHO}"
    assert port.log == [
        f"SENTINEL CONFIG SET loglevel debug (was notice){by}",
        f"SENTINEL DEBUG PING-PERIOD 7 (was 1000){by}",
        f"SENTINEL SIMULATE-FAILURE crash-after-election{by}",
        f"SHUTDOWN{by}",
    ]


def test_deny_scripts_reconfig_refuses_new_scripts() -> None:
    port, client = port_with_master()
    words = ("SENTINEL", "SET", "m1", "notification-script", "/bin/true")
    assert client.do(*words).startswith(b"-ERR Reconfiguration of scripts path is denied")
    port.model.state.settings = GlobalSettings(deny_scripts_reconfig=False)
    assert client.do(*words) == b"+OK\r\n"
    assert client.do(*words[:-1], "/no").startswith(b"-ERR Notification script seems")


def test_info_cache_shows_the_master_first_and_skips_unknown_names() -> None:
    port, client = port_with_master()
    home = Address("127.0.0.1", 6379)
    now = port.model.clock_ms
    assert client.read("SENTINEL", "INFO-CACHE", "m1", "no", "m1") == ["m1", [[0, None]]]
    port.model.observations.servers[("m1", home)] = ServerObservation(
        link=ServerLink("m1", home),
        last_ok_at_ms=0,
        last_pong_at_ms=0,
        ping_since_ms=None,
        info_at_ms=now - 30,
        info_text=b"# Server\r\nx:\xff",
    )
    assert client.do("SENTINEL", "INFO-CACHE", "m1").endswith(b"*2\r\n:30\r\n$13\r\n# Server\r\nx:\xff\r\n")


def test_pending_scripts() -> None:
    port, client = port_with_master()
    port.scripts.jobs = (
        PendingScript(argv=("/a", "b"), running=True, pid=7, age_ms=5, runs=1),
        PendingScript(argv=("/c",), running=False, pid=0, age_ms=900, runs=2),
    )
    assert client.read("SENTINEL", "PENDING-SCRIPTS") == [
        ["argv", ["/a", "b"], "flags", "running", "pid", "7", "run-time", "5", "retry-num", "1"],
        ["argv", ["/c"], "flags", "scheduled", "pid", "0", "run-delay", "900", "retry-num", "2"],
    ]


def test_info_shows_the_rates_of_the_last_seconds() -> None:
    port = ClientPort()
    client = port.client()
    assert "instantaneous_ops_per_sec:0\r\n" in client.read("INFO", "stats")
    port.context.clients.sweep(port.model.now_ms())
    for _ in range(20):
        client.do("PING")
    client.say(b"*1\r\n$4\r\nPI")  # bytes are counted when they arrive, commands when they run
    port.model.clock_ms += 2000
    port.context.clients.sweep(port.model.now_ms())
    client.say(b"NG\r\n")
    text = client.read("INFO", "stats")
    assert "instantaneous_ops_per_sec:10\r\n" in text
    assert "instantaneous_input_kbps:0.14\r\n" in text


def test_info_names_sections_and_counts() -> None:
    """5.1."""
    _, client = port_with_master()
    client.do("PING")
    text = client.read("INFO")
    titles = [line for line in text.split("\r\n") if line.startswith("#")]
    assert titles == ["# Server", "# Clients", "# Stats", "# CPU", "# Sentinel"]
    fields = dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)
    assert fields["server_mode"] == "sentinel"
    assert fields["connected_clients"] == "1"
    assert fields["total_commands_processed"] == "1"
    assert fields["uptime_in_seconds"] == "1000"
    assert fields["listener0"] == "name=tcp,bind=127.0.0.1,port=26379"
    assert client.do("INFO", "replication") == b"$0\r\n\r\n"
    client.do("HELLO", "3")
    assert client.do("INFO", "server").startswith(b"$")


def test_shutdown_has_no_reply() -> None:
    port, client = port_with_master()
    assert client.say(request("SHUTDOWN", "SAVE", "NOW") + request("PING")) == b""
    assert not client.is_open()
    (reason,) = port.shutdowns
    assert re.fullmatch(r"User requested shutdown\.\.\. \(user request from 'id=\d+ addr=\S+ laddr=\S+ .*'\)", reason)
    assert str(port.client().read("SHUTDOWN", "ABORT")) == "ERR No shutdown in progress."


def refused(*words: str) -> Callable[[Client], str]:
    return lambda client: str(client.read(*words))


@pytest.mark.parametrize("words", [("SHUTDOWN", "foo"), ("SHUTDOWN", "SAVE", "NOSAVE"), ("SHUTDOWN", "ABORT", "NOW")])
def test_shutdown_syntax(words: tuple[str, ...]) -> None:
    port, client = port_with_master()
    assert refused(*words)(client) == "ERR syntax error"
    assert port.shutdowns == []
