"""Strangers take no place from those who matter: operators, other sentinels, and clients that know a password."""

from __future__ import annotations

import itertools

from tests.unit.runtime.clients.port import Client, ClientPort
from trio_sentinel.model.state import Peer
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.runtime.clients.client_slots import FEW, LOGIN_MS, MIN_LOGINS
from trio_sentinel.runtime.clients.registry import PEERS_MS
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire.conf.directives import Directives

STRANGER = "10.0.0.9:1"
OK = b"+OK\r\n"


def full_port(password: bytes | None = None) -> tuple[ClientPort, list[Client]]:
    """A port whose places are all taken by one host."""
    port = ClientPort(directives=Directives(maxclients=40), password=password)
    return port, [port.client(f"10.0.0.9:{number}") for number in range(40)]


def is_served(client: Client) -> bool:
    """Whether it was admitted, and is still connected."""
    return isinstance(client.handler, Session) and client.is_open()


def test_a_newcomer_gets_the_place_of_who_has_not_logged_in_for_longest() -> None:
    port = ClientPort(directives=Directives(maxclients=40), password=b"secret")
    friend = port.client(STRANGER)
    assert friend.do("AUTH", "secret") == OK
    strangers = [port.client(STRANGER) for _ in range(1000)]
    assert [is_served(one) for one in strangers] == [False] * (1000 - MIN_LOGINS) + [True] * MIN_LOGINS
    newcomer = port.client(STRANGER)
    assert newcomer.do("AUTH", "secret") == OK
    assert is_served(friend)


def test_who_must_log_in_has_a_minute_for_it() -> None:
    port = ClientPort(password=b"secret")
    stranger, friend = port.client(), port.client()
    assert friend.do("AUTH", "secret") == OK
    port.model.clock_ms += LOGIN_MS - 1
    port.context.clients.sweep(port.model.clock_ms)
    assert is_served(stranger)
    port.model.clock_ms += 1
    port.context.clients.sweep(port.model.clock_ms)
    assert (is_served(stranger), is_served(friend)) == (False, True)


def test_who_is_logged_out_has_a_minute_again() -> None:
    """The default user gets a password while clients are connected that never needed one."""
    port = ClientPort(password=b"secret")
    client, admin = port.client(), port.client()
    assert admin.do("AUTH", "secret") == OK
    assert admin.do("ACL", "SETUSER", "default", "nopass") == OK
    port.model.clock_ms += LOGIN_MS
    port.context.clients.sweep(port.model.clock_ms)
    assert client.do("PING") == b"+PONG\r\n"
    assert admin.do("ACL", "SETUSER", "default", "resetpass", ">secret") == OK
    assert client.do("PING").startswith(b"-NOAUTH")
    port.model.clock_ms += LOGIN_MS - 1
    port.context.clients.sweep(port.model.clock_ms)
    assert client.do("AUTH", "secret") == OK


def test_an_operator_on_this_host_gets_in_when_all_places_are_taken() -> None:
    port, strangers = full_port()
    strangers[0].do("SUBSCRIBE", "x")
    strangers[1].do("PING")
    assert not is_served(port.client(STRANGER))
    for _ in range(100):
        assert is_served(port.client("127.0.0.1:5"))
    assert [is_served(one) for one in strangers] == [True, True] + [False] * FEW + [True] * (38 - FEW)


def test_a_known_peer_gets_in_when_all_places_are_taken() -> None:
    port, _ = full_port()
    assert not is_served(port.client("10.0.0.2:7"))
    run_id = RunId("c" * 40)
    port.model.monitor("mymaster").peers[run_id] = Peer(run_id=run_id, address=Address("10.0.0.2", 26379))
    port.model.clock_ms += PEERS_MS
    assert is_served(port.client("10.0.0.2:7"))


def test_the_place_is_taken_from_the_host_with_most_connections() -> None:
    port = ClientPort(directives=Directives(maxclients=10))
    friends = [port.client(f"10.0.1.{number}:1") for number in range(4)]
    strangers = [port.client(STRANGER) for _ in range(6)]
    for one in strangers:
        port.model.clock_ms += 1
        port.context.clients.sweep(port.model.clock_ms)  # the time that is noted for frequent requests
        one.do("PING")
    for _ in range(3):
        port.client("127.0.0.1:5")
    assert all(map(is_served, friends))
    assert [is_served(one) for one in strangers] == [False] * 3 + [True] * 3


def test_new_links_get_the_places_of_idle_clients() -> None:
    """Otherwise the servers that are dialled last would stay without a file descriptor, and look down for ever."""
    port, strangers = full_port()
    clients = port.context.clients
    strangers[0].do("SUBSCRIBE", "x")
    clients.count_capacity = lambda: 25
    clients.recount()
    assert [is_served(one) for one in strangers] == [True] + [False] * 15 + [True] * 24
    clients.recount()
    assert len(clients) == 25


def test_where_all_hosts_have_one_client_an_idle_one_loses_its_place() -> None:
    """The other sentinels are the first that connect, and their votes must not be lost."""
    port = ClientPort(directives=Directives(maxclients=10))
    clients = [port.client(f"10.0.1.{number}:1") for number in range(10)]
    for one in clients[:5] + clients[6:]:
        one.do("PING")
    assert is_served(port.client("127.0.0.1:5"))
    assert [is_served(one) for one in clients] == [True] * 5 + [False] + [True] * 4


def test_the_places_for_clients_are_counted_once_a_second() -> None:
    """Counting looks at all masters."""
    port = ClientPort()
    clients, counts = port.context.clients, itertools.count()
    clients.count_capacity = lambda: next(counts)
    for tenth in range(30):
        clients.sweep(port.model.clock_ms + 100 * tenth)
    assert next(counts) == 3
