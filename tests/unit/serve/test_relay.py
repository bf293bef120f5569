"""What the clients of the relay can depend on."""

from __future__ import annotations

import errno
from functools import partial

import pytest
import trio

from tests.unit.serve.fake_network import Socket, is_ended_by_peer, send_fin
from tests.unit.serve.relayed import CONF, ELSEWHERE, HERE, LOOPBACK, OK, PUBLIC, SENTINELS, Relayed, settle
from trio_sentinel.client.access import Access
from trio_sentinel.model.servers.durable import fence
from trio_sentinel.model.servers.durable.originals import DEFAULTS
from trio_sentinel.runtime.sockets.transport import CHUNK, HIGH_WATER
from trio_sentinel.serve.relay import eager_reactor, tunnels
from trio_sentinel.serve.relay.barriers import NOT_MASTER, TOO_FEW
from trio_sentinel.wire import barrier, relay_probe, resp

LARGE = "".join(map(str, range(120_000)))
"""More than a tunnel and the kernel buffer together."""


@pytest.fixture
async def relay(nursery, monkeypatch) -> Relayed:
    return Relayed(nursery, monkeypatch)


# ---------------------------------------------------------------- no reply without W replicas


@pytest.mark.parametrize(
    ("settings", "w"),
    [*((fence.settings(w), w) for w in (1, 2, 3)), (DEFAULTS, 1), (DEFAULTS | {fence.REQUIRED: "2"}, 2)],
    ids=["W = 1", "W = 2", "W = 3", "no fence yet", "the operator's own fence"],
)
async def test_a_write_is_acknowledged_only_when_w_replicas_have_it(relay, autojump_clock, settings, w):
    relay.master.settings = settings
    client = await relay.client()
    relay.master.replicate_to(w - 1)
    assert await client.ask("SET a 1") + await client.read(after_s=1.1) == b""  # WAIT has timed out once
    relay.master.replicate_to(w)
    assert await client.read() == OK


async def test_a_read_does_not_show_an_unconfirmed_write(relay, autojump_clock):
    reader, _ = await relay.client(), await relay.client_with_held_reply()
    assert await reader.ask("GET held") == b""
    relay.master.replicate_to(2)
    assert await reader.read() == resp.bulk("1")


async def test_a_barrier_releases_only_the_replies_that_came_before_it(relay, autojump_clock):
    other, client = await relay.client(), await relay.client_with_held_reply()
    offset = relay.master.offset
    assert await client.ask("SET a 1") + await client.ask("GET a") + await other.ask("SET b 1") == b""
    relay.master.acknowledge(2, offset)
    assert (await client.read(), await other.read()) == (OK, b"")
    relay.master.acknowledge(2)
    assert (await client.read(), await other.read()) == (OK + resp.bulk("1"), OK)


@pytest.mark.parametrize("before", [0, 1])
async def test_a_raised_w_applies_to_the_very_next_reply(relay, autojump_clock, before):
    relay.master.settings = fence.settings(before)
    relay.master.replicate_to(before)
    client = await relay.client()
    relay.master.settings = fence.settings(before + 1)
    assert await client.ask("SET a 1") == b""
    relay.master.replicate_to(before + 1)
    assert await client.read() == OK


async def test_held_replies_are_released_when_an_operator_lowers_w(relay, autojump_clock):
    client = await relay.client_with_held_reply()
    relay.master.settings = fence.settings(1)
    assert await client.read(after_s=3.5) == OK
    assert relay.counters.replicas == 1


@pytest.mark.parametrize("command", ["CONFIG", "INFO", "SPUBLISH", "WAIT"])
async def test_a_reply_is_kept_while_any_part_of_its_barrier_is_refused(relay, autojump_clock, command):
    client = await relay.client()
    relay.master.errors[command] = "NOPERM no permissions"
    assert await client.ask("SET a 1") + await client.read(after_s=0.4) == b""
    relay.master.errors.clear()
    assert await client.read(after_s=0.2) + await client.ask("SET b 1") == OK * 2


async def test_idle_clients_add_nothing_to_the_replication_stream(relay, autojump_clock):
    await relay.client()
    offset = relay.master.offset
    await trio.sleep(1.5)
    assert (relay.master.offset, relay.log) == (offset, [])
    assert relay.master.subscribers, "a subscription has no time limit"


# ---------------------------------------------------------------- the end of a term

ENDINGS = {
    "demoted": lambda relay: setattr(relay.master, "role", "slave"),
    "promoted again": lambda relay: setattr(relay.master, "replid", "b" * 40),
    "crashed": lambda relay: relay.master.kill_clients(),
    "only the barriers' connection is closed": lambda relay: relay.master.sessions[0].scope.cancel(),
    "replaced": lambda relay: [setattr(one, "master", ELSEWHERE) for one in relay.sentinels.values()],
}


@pytest.mark.parametrize("ending", ENDINGS)
async def test_held_replies_end_with_their_term_and_the_next_one_serves_new_clients(relay, autojump_clock, ending):
    idle, later, first = await relay.client(), await relay.client(), await relay.client_with_held_reply()
    await later.ask("SET a 1")
    ENDINGS[ending](relay)
    await trio.sleep(1.5)
    assert not relay.master.sessions
    assert (relay.counters.dropped, relay.counters.interruptions, relay.counters.replicas) == (2, 1, 0)
    assert (relay.counters.clients, relay.counters.buffered_bytes) == (0, 0)
    relay.master.role, new = "master", relay.connect()
    await new.ask("SET new 1")
    assert "new" not in relay.master.keys
    relay.master.replicate_to(3)
    assert await new.read() == OK
    for client in (idle, later, first):
        assert (await client.read(), client.is_closed) == (b"", True)


async def test_a_connection_that_is_being_opened_ends_with_its_term(relay, autojump_clock):
    client, _ = relay.connect(), await relay.client()
    client.socket.send(b"SET late 1\r\n")
    relay.master.role = "slave"
    send_fin(relay.master.sessions[0].stream.socket)
    assert (await client.read(after_s=0.1), client.is_closed, "late" in relay.master.keys) == (b"", True, False)


async def test_a_request_that_is_buffered_in_the_relay_ends_with_its_term(relay, autojump_clock):
    client = await relay.client()
    relay.master.is_frozen = True
    assert await client.send(resp.bulks(["SET", "large", LARGE]))
    (tunnel,) = (one for one in relay.master.sessions if not hasattr(one, "is_relay"))
    assert not is_ended_by_peer(tunnel.stream.socket)
    relay.master.sessions[0].scope.cancel()
    await settle()
    assert is_ended_by_peer(tunnel.stream.socket), "the relay would still send requests to the server"


async def test_idle_clients_of_a_demoted_master_are_disconnected(relay, autojump_clock):
    client = await relay.client()
    relay.master.role = "slave"
    assert (await client.read(after_s=0.5), client.is_closed) == (b"", True)
    assert relay.log == [f"The relay has disconnected its clients (1): {NOT_MASTER}"]


async def test_a_partitioned_master_keeps_its_clients_until_it_may_be_replaced(nursery, monkeypatch, autojump_clock):
    relay = Relayed(nursery, monkeypatch, given=SENTINELS[:1])
    client = await relay.client_with_held_reply()
    for sentinel in [*relay.sentinels.values()][1:]:
        sentinel.is_frozen = True
    assert (await client.read(after_s=5), client.is_closed) == (b"", False)
    assert (await client.read(after_s=2), client.is_closed) == (b"", True)


async def test_a_master_whose_replicas_confirm_needs_no_sentinel(relay, autojump_clock):
    for sentinel in relay.sentinels.values():
        sentinel.is_frozen = True
    client = await relay.client_with_held_reply()
    await trio.sleep(1)
    relay.master.replicate_to(2)
    assert (await client.read(after_s=3), client.is_closed) == (OK, False)


# ---------------------------------------------------------------- requests that must not reach the server


@pytest.mark.parametrize(
    ("change", "after_s", "why"),
    [
        ({"role": "slave"}, 0, NOT_MASTER),
        ({"lags": (0, 9, 9)}, 2.1, TOO_FEW),
        ({"login": ("relay", "other")}, 0, "WRONGPASS"),
        ({"errors": {"SPUBLISH": "NOPERM no permissions"}}, 0.5, "NOPERM"),
        ({"errors": {"CONFIG": "ERR unknown command 'CONFIG'"}}, 0.5, "unknown command"),
    ],
)
async def test_a_server_that_cannot_confirm_gets_no_request(relay, autojump_clock, change, after_s, why):
    vars(relay.master).update(change)
    client = relay.connect()
    assert await client.ask("SET a 1") + await client.read(after_s) == b""
    assert (client.is_closed, relay.master.keys, relay.counters.clients) == (True, {}, 0)
    (line,) = relay.log
    assert why in line


@pytest.mark.parametrize(("name", "value"), [("role", "slave"), ("lags", (0, 9, 9))])
async def test_clients_that_keep_retrying_cost_an_unready_server_no_new_connections(relay, autojump_clock, name, value):
    before, sessions, clients = getattr(relay.master, name), [], []
    setattr(relay.master, name, value)
    for _ in range(30):
        clients.append(relay.connect())
        await clients[-1].ask("SET a 1")
        await trio.sleep(0.1)
        sessions += relay.master.sessions
    assert (await clients[1].read(), clients[1].is_closed, relay.master.keys) == (b"", True, {})
    assert len(sessions) > 20 and all(one is sessions[0] for one in sessions)
    setattr(relay.master, name, before)
    client = relay.connect()
    assert await client.ask("SET b 1") + await client.read(after_s=0.1) == OK


async def test_a_client_of_an_unready_server_that_freezes_leaves_once_replaced(nursery, monkeypatch, autojump_clock):
    relay = Relayed(nursery, monkeypatch, timeout_s=60)
    relay.master.lags, client = (0, 9, 9), relay.connect()
    assert await client.ask("SET a 1") + await client.read(after_s=0.3) == b""
    relay.master.is_frozen = True
    ENDINGS["replaced"](relay)
    assert (await client.read(after_s=5), client.is_closed) == (b"", True)


@pytest.mark.parametrize(("name", "value"), [("lags", ()), ("errors", {"INFO": "BUSY"})])
async def test_a_new_client_waits_for_a_master_that_is_nearly_ready(relay, autojump_clock, name, value):
    usual, client = getattr(relay.master, name), relay.connect()
    setattr(relay.master, name, value)
    assert await client.ask("SET a 1") + await client.read(after_s=0.5) == b""
    setattr(relay.master, name, usual)
    relay.master.replicate_to(1)
    await trio.sleep(0.3)
    assert not relay.master.keys, "its first barrier is not confirmed yet"
    relay.master.replicate_to(2)
    assert await client.read() == OK


async def test_the_first_client_waits_for_a_busy_master_if_one_sentinel_is_given(nursery, monkeypatch, autojump_clock):
    relay = Relayed(nursery, monkeypatch, given=SENTINELS[:1])
    relay.master.errors["INFO"], client = "BUSY", relay.connect()
    await client.ask("SET a 1")
    assert (await client.read(after_s=1), client.is_closed, relay.log[1:]) == (b"", False, [])


async def test_requests_wait_from_a_second_before_the_fence_closes_and_then_run_once(relay, autojump_clock):
    old, new = await relay.client(), relay.connect()
    relay.master.lags = (0, 2, 2)
    await trio.sleep(0.6)
    assert await old.ask("SET a 1") + await old.ask("GET a") + await new.ask("SET b 1") == b""
    assert [*relay.master.keys] == ["first"]
    relay.master.lags = (0, 1, 2)
    assert (await old.read(after_s=0.3), await new.read()) == (OK + resp.bulk("1"), OK)
    assert [relay.master.commands.count(f"SET {key} 1") for key in ("first", "a", "b")] == [1, 1, 1]


@pytest.mark.parametrize("is_new", [False, True])
@pytest.mark.parametrize("stall_s", [0, 1.1])
async def test_the_request_of_a_client_that_has_given_up_is_not_executed(relay, autojump_clock, is_new, stall_s):
    client = relay.connect() if is_new else await relay.client()
    await relay.client_with_held_reply()
    await trio.sleep(0.9)
    await client.ask("SET abandoned 1")
    send_fin(client.socket)
    await trio.sleep(stall_s)
    assert relay.counters.clients == (1 if stall_s else 2)
    relay.master.replicate_to(2)
    await trio.sleep(0.3)
    assert "abandoned" not in relay.master.keys


@pytest.mark.parametrize(
    ("to", "source", "reply"), [(LOOPBACK, LOOPBACK, OK), (LOOPBACK, "192.0.2.9", b""), (PUBLIC, "192.0.2.9", b"")]
)
async def test_only_a_local_client_reaches_the_server_over_loopback(relay, autojump_clock, to, source, reply):
    assert tuple(relay.listeners) == CONF.bind
    del relay.network.processes[HERE]
    client = relay.connect(to, source)
    assert (await client.ask("SET a 1"), client.is_closed) == (reply, not reply)


# ---------------------------------------------------------------- switchovers


async def test_a_switchover_waits_until_every_executed_write_is_acknowledged(relay, autojump_clock):
    master, client = relay.master, await relay.client_with_held_reply()
    await client.ask("SET second 1")
    await master.announce_switchover()
    await client.ask("SET late 1")
    for _ in range(2):
        assert master.subscribers
        master.acknowledge(2)
        assert await client.read() == OK
    master.replicate_to(2)
    await settle()
    assert not master.subscribers
    await trio.sleep(barrier.DRAIN_S)
    assert "late" not in master.keys
    assert await client.read(after_s=0.5) == OK, "the switchover did not take place"
    assert master.subscribers


async def test_a_switchover_waits_for_a_barrier_that_was_sent_after_the_last_request(relay, autojump_clock):
    await relay.client_with_held_reply()
    await relay.master.announce_switchover()
    for is_waiting in (True, False):
        relay.master.acknowledge(2)
        await settle()
        assert bool(relay.master.subscribers) is is_waiting


async def test_the_relay_subscribes_to_switchovers_as_soon_as_it_may(relay, autojump_clock):
    relay.master.errors["SSUBSCRIBE"] = "NOPERM no permissions"
    await relay.client()
    relay.master.errors.clear()
    await trio.sleep(2.1)
    await relay.master.announce_switchover()
    assert not relay.master.subscribers


# ---------------------------------------------------------------- single connections


@pytest.mark.parametrize("quits", [True, False], ids=["QUIT", "half-close"])
async def test_the_last_replies_of_a_connection_await_their_barriers_too(relay, autojump_clock, quits):
    client = await relay.client_with_held_reply()
    await client.ask("QUIT" if quits else "SET a 1")
    if not quits:
        send_fin(client.socket)
    assert await client.read(after_s=0.9) == b""  # by now, the relay looks for abandoned requests
    for is_last in (False, True):
        relay.master.acknowledge(2)
        assert (await client.read(after_s=0.1), client.is_closed) == (OK, is_last)


async def test_the_server_sees_a_silent_client_come_and_go(relay, autojump_clock):
    await relay.client()
    before, client = len(relay.master.sessions), relay.connect()
    send_fin(relay.connect().socket)  # a TCP health check
    await trio.sleep(tunnels.FIRST_BYTES_S + 0.1)
    assert (len(relay.master.sessions), relay.counters.clients) == (before + 1, 2)
    send_fin(client.socket)
    await settle()
    assert (len(relay.master.sessions), relay.counters.clients, relay.counters.connections) == (before, 1, 2)


async def test_a_client_that_leaves_with_held_replies_disturbs_no_other(relay, autojump_clock):
    other, client = await relay.client(), await relay.client_with_held_reply()
    await client.ask("SET a 1")
    await other.ask("SET b 1")
    client.socket.close()
    relay.master.replicate_to(2)
    assert (await other.read(), relay.counters.clients, relay.counters.buffered_bytes) == (OK, 1, 0)


@pytest.mark.parametrize("total_bytes", [tunnels.TOTAL_BYTES, 3 * CHUNK])
async def test_a_slow_reader_gets_a_large_reply_from_a_small_buffer(relay, autojump_clock, monkeypatch, total_bytes):
    monkeypatch.setattr(tunnels, "TOTAL_BYTES", total_bytes)
    relay.master.keys["large"], other, client = LARGE, await relay.client(), await relay.client()
    await client.send(b"GET large\r\nQUIT\r\n")
    assert 0 < relay.counters.buffered_bytes <= min(total_bytes + CHUNK, HIGH_WATER)
    assert await other.ask("SET a 1") + await other.ask("SET b 1") == OK * 2
    assert await client.read() == resp.bulk(LARGE) + OK
    assert (client.is_closed, relay.counters.buffered_bytes) == (True, 0)


@pytest.mark.parametrize("limit", ["TUNNEL_BYTES", "TOTAL_BYTES"])
async def test_small_replies_count_towards_the_limits_too(relay, autojump_clock, monkeypatch, limit):
    monkeypatch.setattr(tunnels, limit, 3 * len(OK))
    client = await relay.client_with_held_reply()
    for _ in range(9):
        await client.ask("SET a 1")
    assert relay.counters.buffered_bytes <= 4 * len(OK)
    relay.master.replicate_to(2)
    assert await client.read() == OK * 10


async def test_replies_get_their_barrier_even_if_the_reactor_has_no_time_to_spare(relay, autojump_clock, monkeypatch):
    monkeypatch.setattr(eager_reactor, "TURN_S", 0)
    assert await relay.connect().ask("SET a 1") == OK


async def test_a_value_that_looks_like_the_probe_is_forwarded(relay, autojump_clock):
    client, value = await relay.client(), relay_probe.REQUEST.strip()
    await client.send(resp.bulks(["SET", "a", value]).removesuffix(relay_probe.REQUEST))
    await relay.master.announce_switchover()
    await client.send(relay_probe.REQUEST)
    assert await client.read(after_s=1) == OK


async def test_no_part_of_a_large_reply_overtakes_its_barrier(relay, autojump_clock):
    relay.master.keys["large"], client = LARGE, await relay.client_with_held_reply()
    assert await client.ask("GET large") == b""
    for part in (OK, resp.bulk(LARGE)[: relay.counters.buffered_bytes]):
        relay.master.acknowledge(2)
        received = await client.read()
        assert received and part.startswith(received)


async def test_a_confirmed_reply_is_delivered_whole_after_the_end_of_its_term(relay, autojump_clock):
    relay.master.keys["large"], client = LARGE[:220_000], await relay.client()
    await client.send(b"GET large\r\n")
    relay.master.kill_clients()
    assert await client.read() == resp.bulk(LARGE[:220_000])


@pytest.mark.parametrize("since_s", [0, 1.1], ids=["forwarded", "held back"])
async def test_a_large_request_waits_in_its_client_while_the_server_is_busy(relay, autojump_clock, since_s):
    client = await relay.client()
    relay.master.is_frozen = True
    await trio.sleep(since_s)
    rest = await client.send(resp.bulks(["SET", "large", LARGE]))
    assert rest
    relay.master.is_frozen = False
    await trio.sleep(0.2)
    await client.send(rest)
    assert (await client.read(), relay.master.keys["large"] == LARGE) == (OK, True)


# ---------------------------------------------------------------- credentials, probes and metrics


async def probe(relay: Relayed) -> bytes:
    """The answer to a sentinel's second probe. The first one starts the self-test."""
    for after_s in (2.1, 0):
        await (client := relay.connect()).send(relay_probe.REQUEST)
        answer = await client.read(after_s)
        assert client.is_closed
    return answer


async def test_each_rotated_password_is_read_from_the_servers_files(relay, autojump_clock):
    for user, password in (("relay", "second"), (None, "third")):
        await relay.client()
        relay.access, relay.master.login = Access(user=user, password=password), (user or "default", password)
        relay.master.kill_clients()
        await trio.sleep(2.1)
    await relay.client()


@pytest.mark.parametrize("command", ["AUTH", "CONFIG", "INFO", "SPUBLISH", "WAIT", "SSUBSCRIBE"])
async def test_a_replica_reports_that_its_relay_would_be_denied(relay, autojump_clock, command):
    relay.master.role, relay.master.errors[command] = "slave", "WRONGPASS" if command == "AUTH" else "NOPERM"
    assert await probe(relay) == relay_probe.DENIED
    del relay.network.processes[CONF.here]
    assert await probe(relay) == relay_probe.DENIED, "a server that is down proves nothing"
    relay.network.processes[CONF.here], relay.master.errors = relay.master, {"INFO": "LOADING"}
    assert await probe(relay) == relay_probe.USABLE
    assert (len(relay.log), relay.counters.connections, relay.master.offset) == (1, 0, 0)


@pytest.mark.parametrize("is_serving", [False, True])
async def test_a_rotation_of_the_password_causes_no_switchover(relay, autojump_clock, is_serving):
    if is_serving:
        await relay.client()
    else:
        relay.access = Access(user="relay", password="new")
    relay.master.login = ("relay", "new")
    assert await probe(relay) == relay_probe.USABLE


@pytest.mark.parametrize(
    ("is_serving", "error", "is_usable"), [(True, "NOAUTH", True), (False, "NOAUTH", False), (True, "NOPERM", False)]
)
async def test_an_open_connection_makes_up_only_for_a_password(relay, autojump_clock, is_serving, error, is_usable):
    if is_serving:
        await relay.client()
    relay.master.errors["SSUBSCRIBE"] = error
    assert await probe(relay) == (relay_probe.USABLE if is_usable else relay_probe.DENIED)


@pytest.mark.parametrize(("error", "answer"), [("NOPERM", relay_probe.DENIED), ("BUSY", relay_probe.USABLE)])
async def test_the_first_probe_reports_a_denied_barrier(relay, autojump_clock, error, answer):
    client, sentinel = await relay.client(), relay.connect()
    relay.master.errors["WAIT"] = error
    await client.ask("SET a 1")
    await sentinel.send(relay_probe.REQUEST)
    assert await sentinel.read() == answer


@pytest.mark.parametrize(
    ("error", "answer"), [(errno.EADDRNOTAVAIL, relay_probe.DENIED), (errno.ECONNREFUSED, relay_probe.USABLE)]
)
async def test_the_probe_fails_while_the_relay_cannot_connect_its_clients(
    relay, autojump_clock, monkeypatch, error, answer
):
    """A server that refuses connections is down, which is not the relay's fault."""

    async def probe_after_a_failure(*, then) -> bytes:
        with monkeypatch.context() as patch:
            patch.setattr(Socket, "connect_ex", lambda *_: error)
            assert await (client := relay.connect()).ask("SET a 1") == b"" and client.is_closed
        await then()
        await (sentinel := relay.connect()).send(relay_probe.REQUEST)
        return await sentinel.read()

    await relay.client()
    assert await probe_after_a_failure(then=settle) == answer
    assert await probe_after_a_failure(then=relay.client) == relay_probe.USABLE
    assert await probe_after_a_failure(then=partial(trio.sleep, 1.1)) == relay_probe.USABLE


async def test_the_metrics_show_w_and_how_long_the_replicas_took(relay, autojump_clock):
    await relay.client_with_held_reply()
    await trio.sleep(0.2)
    relay.master.replicate_to(2)
    await settle()
    lines = relay.counters.as_text().replace("trio_sentinel_relay_", "").replace("barrier_seconds_", "").splitlines()
    found = {name: float(value) for name, value in (line.split() for line in lines if not line.startswith("#"))}
    expected = {"required_replicas": 2, 'bucket{le="0.1"}': 2, 'bucket{le="0.5"}': 3, "count": 3, "sum": 0.2}
    assert {name: found[name] for name in expected} == pytest.approx(expected, abs=0.01)
