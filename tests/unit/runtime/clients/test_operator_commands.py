"""The operator commands over RESP, and the overrides that other sentinels send."""

from __future__ import annotations

from tests.unit.model.given import R1, given
from tests.unit.model.test_standing_orders import drain
from tests.unit.runtime.clients.port import MY_ID, ClientPort
from tests.unit.wire.test_notifications import ORDER
from trio_sentinel.model.inputs import RollCallAsked, StandingOrderAsked, StandingOrderEndAsked, StandingOrdersHeard
from trio_sentinel.model.records.override_kinds import Drain, Known, Pause
from trio_sentinel.reports.standing import OrdersReport
from trio_sentinel.wire import documents, overrides


def test_a_pause_is_saved_before_it_is_answered() -> None:
    port = ClientPort()
    port.model.slow = True
    client = port.client("10.0.0.9:50001")
    assert client.say(b"SENTINEL PAUSE mymaster 30m REASON kernel\r\n") == b""
    port.model.save()
    assert client.transport.take() == b"$14\r\npause mymaster\r\n"
    (asked,) = port.model.asked
    assert isinstance(asked, StandingOrderAsked)
    assert (asked.what, asked.length_ms) == (Pause(master="mymaster"), 1_800_000)
    assert (asked.origin.address, asked.origin.reason) == ("10.0.0.9:50001", "kernel")


def test_a_pause_can_be_taken_back() -> None:
    port = ClientPort()
    assert port.client().read("SENTINEL", "RESUME", "*") == "pause all masters"
    (asked,) = port.model.asked
    assert isinstance(asked, StandingOrderEndAsked)
    assert asked.what == Pause()


def test_draining_the_last_replica_is_logged_and_keeps_its_reply() -> None:
    kit, port = given(replicas=1), ClientPort()
    drain(kit, R1)
    port.model.state, port.model.observations = kit.engine.state, kit.engine.observations
    port.model.clock_ms = kit.now_ms
    log: list[str] = []
    port.context.warn = log.append
    assert port.client().read("SENTINEL", "DRAIN", R1.host) == f"drain {R1.host}"
    assert [line.startswith("No failover is possible for mymaster") for line in log] == [True]


def test_a_pause_needs_an_end() -> None:
    client = ClientPort().client()
    assert client.say(b"SENTINEL PAUSE mymaster\r\n").startswith(b"-ERR wrong number of arguments")
    assert client.say(b"SENTINEL PAUSE mymaster long\r\n").startswith(b"-ERR Specify a duration")


def test_orders_tell_who_wants_what_until_when() -> None:
    port = ClientPort()
    port.model.monitor("mymaster")
    port.model.state.standing[ORDER.what] = Known(ORDER, 0, port.model.clock_ms + 1)
    client = port.client()
    (order,) = documents.read(OrdersReport, client.read("SENTINEL", "ORDERS")).orders
    assert (order.order, order.origin) == ("pause mymaster", ORDER.origin)
    assert (order.until - order.given_at).total_seconds() == 1800
    port.model.clock_ms += 1
    assert documents.read(OrdersReport, client.read("SENTINEL", "ORDERS")).orders == ()


def test_another_sentinel_tells_its_orders_where_it_says_hello() -> None:
    port = ClientPort()
    client = port.client()
    message = overrides.message(MY_ID, [ORDER], [5000])
    assert client.read("PUBLISH", "__sentinel__:hello", message) == 1
    assert port.model.heard == [StandingOrdersHeard(MY_ID, (ORDER,), (5000,), port.model.wall_ms())]


def test_a_machine_is_drained_and_returned() -> None:
    port = ClientPort()
    client = port.client()
    assert client.read("SENTINEL", "DRAIN", "10.0.0.1") == "drain 10.0.0.1"
    assert client.read("SENTINEL", "RETURN", "[fe80::1]:6379", "REASON", "ready") == "drain [fe80::1]:6379"
    assert [asked.what for asked in port.model.asked] == [Drain(host="10.0.0.1"), Drain(host="fe80::1", port=6379)]
    assert client.say(b"SENTINEL DRAIN ${HOST}\r\n").startswith(b"-ERR Not a valid host")


def test_a_machine_is_awaited_for_as_long_as_the_client_says() -> None:
    port = ClientPort()
    client = port.client()
    assert client.read("SENTINEL", "DRAIN", "10.0.0.1", "TIMEOUT", "20000", "REASON", "new node") == "drain 10.0.0.1"
    (asked,) = port.model.asked
    assert isinstance(asked, StandingOrderAsked)
    assert (asked.wait_ms, asked.origin.reason) == (20_000, "new node")
    assert client.say(b"SENTINEL DRAIN 10.0.0.1 TIMEOUT\r\n").startswith(b"-ERR Unknown or incomplete option 'timeout'")


def test_the_master_itself_is_not_forgotten() -> None:
    port = ClientPort()
    port.model.monitor("mymaster")
    at = str(port.model.state.masters["mymaster"].address).encode()
    assert (
        port.client().say(b"SENTINEL FORGET mymaster " + at + b" EVERYWHERE\r\n").startswith(b"-ERR This is the master")
    )


def test_an_empty_name_is_refused() -> None:
    port = ClientPort()
    for command in (b'PAUSE "" 1h', b'RESUME ""'):
        assert port.client().say(b"SENTINEL %b\r\n" % command) == b"-ERR The master name is empty\r\n"
    for command in (b'DRAIN ""', b'RETURN ""', b'FORGET "" 10.0.0.2:6379 EVERYWHERE', b'FORGET mymaster "" EVERYWHERE'):
        assert port.client().say(b"SENTINEL %b\r\n" % command).startswith(b"-ERR")
    assert not port.model.asked


def test_a_plan_gets_the_answer_of_the_command_and_changes_nothing() -> None:
    port = ClientPort()
    client = port.client()
    for options in (("PLAN",), ("plan", "REASON", "plan"), ("REASON", "plan", "PLAN")):
        assert client.read("SENTINEL", "PAUSE", "*", "30d", *options) == "pause all masters"
    assert client.say(b"SENTINEL PAUSE * 31d PLAN\r\n").startswith(b"-ERR The duration must be between")
    assert {type(one) for one in port.model.asked} == {RollCallAsked}
    client.read("SENTINEL", "PAUSE", "*", "1h", "REASON", "plan")
    assert isinstance(port.model.asked[-1], StandingOrderAsked)


def test_the_end_of_an_override_can_be_planned() -> None:
    port = ClientPort()
    client = port.client()
    assert client.say(b"SENTINEL RESUME mymaster PLAN\r\n") == b"-NOSUCHOVERRIDE There is no such order\r\n"
    port.model.state.standing[ORDER.what] = Known(ORDER, 0, port.model.clock_ms + 1)
    assert client.read("SENTINEL", "RESUME", "mymaster", "PLAN") == "pause mymaster"
    assert {type(one) for one in port.model.asked} == {RollCallAsked}
