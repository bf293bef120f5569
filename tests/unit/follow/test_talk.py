"""What a client makes of the bytes of a sentinel."""

from __future__ import annotations

import pytest

from trio_sentinel.follow.rules import Answer
from trio_sentinel.follow.talk import Refused, SentinelTalk, Switched
from trio_sentinel.model.values import Address
from trio_sentinel.wire import resp

SUBSCRIBED = resp.push([resp.bulk("subscribe"), resp.bulk("+switch-master"), resp.integer(1)], 3)
GREETED = resp.mapping([(resp.bulk("proto"), resp.integer(3))], 3) + SUBSCRIBED


def answers(host: str, port: str, replicas: bytes = b"*0\r\n") -> bytes:
    """The five replies to a question, with an address that clients may get from anybody."""
    peer = resp.fields([("name", "x"), ("ip", host), ("port", port), ("runid", "id2")], 3)
    master = resp.fields([("name", "orders"), ("config-epoch", 7)], 3)
    return resp.bulk("id1") + resp.array([peer]) + master + resp.bulks([host, port]) + replicas


def talk_about(*names: str) -> SentinelTalk:
    """A connection on which these masters were asked for."""
    talk = SentinelTalk()
    for name in names:
        talk.question(name)
    return talk


def test_answers_and_switches_are_read_in_any_pieces() -> None:
    told = resp.push([resp.bulk("message"), resp.bulk("+switch-master"), resp.bulk("orders 10.0.0.1 1 10.0.0.2 2")], 3)
    data = GREETED + answers("10.0.0.1", "1") + told + answers("10.0.0.2", "2")
    first, second = (Address(f"10.0.0.{number}", number) for number in (1, 2))
    expected = [
        Answer("id1", first, 7, {"id2": first}),
        Switched("orders", first),
        Answer("id1", second, 7, {"id2": second}),
    ]
    assert talk_about("orders", "users").feed(data) == expected
    talk = talk_about("orders", "users")
    assert [heard for at in range(len(data)) for heard in talk.feed(data[at : at + 1])] == expected


def test_a_sentinel_that_withholds_the_master_still_leads_to_its_peers() -> None:
    peer, withheld = resp.fields([("ip", "10.0.0.2"), ("port", 29379), ("runid", "id2")], 3), resp.error("IDONTKNOW")
    [heard] = talk_about("orders").feed(GREETED + resp.bulk("id1") + resp.array([peer]) + withheld * 3)
    assert heard == Answer("id1", None, peers={"id2": Address("10.0.0.2", 29379)}, withheld="IDONTKNOW")


def test_an_answer_has_the_replicas_or_why_they_are_withheld() -> None:
    replica = resp.fields([("name", "x"), ("ip", "10.0.0.2"), ("port", 6379), ("runid", "")], 3)
    for reply, replicas, withheld in (
        (resp.array([replica]), (Address("10.0.0.2", 6379),), ""),
        (resp.error("NOPERM no permissions"), (), "NOPERM no permissions"),
    ):
        talk = SentinelTalk()
        assert b"REPLICAS" in talk.question("orders")
        [heard] = talk.feed(GREETED + answers("10.0.0.1", "1", reply))
        assert isinstance(heard, Answer)
        assert (heard.replicas, heard.withheld) == (replicas, withheld)


@pytest.mark.parametrize(("host", "port"), [("10.0.0.1", "99999"), ("10.0.0.1", "-1"), ("", "1"), ("10.0.0.1", "x")])
def test_nobody_is_led_to_an_impossible_address(host: str, port: str) -> None:
    assert talk_about("orders").feed(GREETED + answers(host, port)) == [Answer("id1", None, 7)]


def test_a_refused_login_is_told_in_the_words_of_the_sentinel() -> None:
    with pytest.raises(Refused, match="WRONGPASS"):
        SentinelTalk(password="x").feed(resp.error("WRONGPASS invalid username-password pair"))


def test_on_the_discovery_port_a_replica_is_known_by_its_host() -> None:
    """Once it is promoted, it is advertised with the port of its relay."""
    master = resp.fields([("name", "orders"), ("config-epoch", 7), ("read-replicas", "10.0.0.2:6379")], 3)
    replies = resp.bulk("id1") + resp.array([]) + master + resp.bulks(["10.0.0.1", "7379"]) + resp.array([])
    [heard] = talk_about("orders").feed(GREETED + replies)
    assert isinstance(heard, Answer)
    assert heard.may_know(Address("10.0.0.2", 7379))
    assert not heard.may_know(Address("10.0.0.9", 7379))


@pytest.mark.parametrize(("count", "may_know"), [(0, False), (1, True)])
def test_a_sentinel_may_know_a_replica_that_it_counts_but_does_not_list(count: int, may_know: bool) -> None:
    master = resp.fields([("name", "orders"), ("num-slaves", count)], 3)
    replies = resp.bulk("id1") + resp.array([]) + master + resp.bulks(["10.0.0.1", "6379"]) + resp.array([])
    [heard] = talk_about("orders").feed(GREETED + replies)
    assert heard.may_know(Address("10.0.0.2", 6379)) == may_know
