"""Whom a client follows, from what it hears."""

from __future__ import annotations

import pytest

from trio_sentinel.follow.rules import MAX_SENTINELS, Answer, AskRole, AskSentinel, Disconnect, Follower
from trio_sentinel.model.values import Address

OLD, NEW = Address("10.0.0.1", 6379), Address("10.0.0.2", 6379)
SENTINELS = tuple(Address(f"10.0.1.{number}", 26379) for number in (1, 2, 3))
DISCOVERED, MOCK = Address("10.9.9.9", 26379), Address("10.9.9.9", 7000)
ASK_EVERY, TIMEOUT = 3.0, 1.0


def answer(number: int, address: Address | None, epoch: int = 0) -> Answer:
    """What sentinel `number` says; it knows the two others."""
    peers = {f"id{other}": where for other, where in enumerate(SENTINELS) if other != number}
    return Answer(f"id{number}", address, epoch, peers)


def told(follower: Follower) -> tuple[Address | None, Address | None]:
    """Where open connections may stay, and where new ones go."""
    return follower.named, follower.address


def following(*epochs: int) -> Follower:
    """A follower that was told of OLD with these epochs, and that OLD is a master."""
    follower = Follower(SENTINELS, ask_every=ASK_EVERY, timeout=TIMEOUT)
    follower.orders(0.0)
    for number, epoch in enumerate(epochs):
        follower.heard(SENTINELS[number], answer(number, OLD, epoch), 0.0)
    assert AskRole(OLD) in follower.orders(0.0)
    assert told(follower) == (OLD, None), "before the server says that it is a master"
    follower.role_told(OLD, None, 0.0)
    assert told(follower) == (OLD, OLD)
    return follower


def test_a_higher_epoch_moves_the_client_at_once() -> None:
    follower = following(1, 1, 1)
    follower.switched(SENTINELS[0], OLD)
    assert told(follower) == (None, None), "nothing is written to the old master while it is asked where the new one is"
    assert follower.orders(0.1) == [AskSentinel(SENTINELS[0])]
    follower.heard(SENTINELS[1], answer(1, OLD, 1), 0.2)
    assert told(follower) == (None, None), "another sentinel does not know it yet"
    follower.heard(SENTINELS[0], answer(0, NEW, 2), 1.0)
    assert told(follower) == (NEW, None)
    assert AskRole(NEW) in follower.orders(1.0)
    follower.role_told(OLD, None, 1.0)
    assert follower.address is None, "another server has answered"
    follower.role_told(NEW, None, 1.0)
    assert follower.address == NEW


def test_a_sentinel_that_was_cut_off_cannot_lead_back() -> None:
    follower = following(1, 1, 1)
    for number in (0, 1):
        follower.heard(SENTINELS[number], answer(number, NEW, 2), 1.0)
    follower.role_told(NEW, None, 1.0)
    follower.heard(SENTINELS[2], answer(2, OLD, 1), 1.1)
    assert follower.address == NEW
    for number in (0, 1):  # only the one with old knowledge can be reached now
        follower.lost(SENTINELS[number], "gone", 2.0)
    assert told(follower) == (None, None), "nobody names NEW, and OLD is not the master"


def test_a_majority_that_was_cut_off_cannot_lead_back() -> None:
    """Two of three name the old master, and the third one, which knows better, starts again."""
    follower = following(1, 1, 1)
    for number in range(3):
        follower.heard(SENTINELS[number], answer(number, NEW, 2), 1.0)
    follower.role_told(NEW, None, 1.0)
    follower.lost(SENTINELS[2], "starts again", 2.0)
    for number in (0, 1):
        follower.heard(SENTINELS[number], answer(number, OLD, 1), 2.0)
    assert OLD not in told(follower)


def test_a_switch_closes_connections_once_though_every_sentinel_tells_of_it() -> None:
    follower = following(1, 1, 1)
    follower.switched(SENTINELS[0], OLD)
    follower.orders(0.1)
    follower.heard(SENTINELS[0], answer(0, NEW, 2), 1.0)
    follower.role_told(NEW, None, 1.0)
    for later in SENTINELS[1:]:
        follower.switched(later, OLD)
        assert told(follower) == (NEW, NEW)


def test_connections_stay_while_no_sentinel_can_be_reached_and_new_ones_wait() -> None:
    follower = following(1, 1, 1)
    for sentinel in SENTINELS:
        follower.lost(sentinel, "Connection refused", 1.0)
    assert told(follower) == (OLD, None)
    assert "Connection refused" in follower.problems()
    follower.heard(SENTINELS[0], answer(0, OLD, 1), 2.0)
    assert follower.address == OLD


def test_at_the_start_one_sentinel_is_not_believed_before_the_others_had_their_time() -> None:
    follower = Follower(SENTINELS, ask_every=ASK_EVERY, timeout=TIMEOUT)
    assert follower.orders(0.0) == [AskSentinel(sentinel) for sentinel in SENTINELS]
    follower.heard(SENTINELS[0], answer(0, OLD), 0.0)
    assert follower.named is None
    assert {Disconnect(SENTINELS[1]), Disconnect(SENTINELS[2]), AskRole(OLD)} < set(follower.orders(TIMEOUT))
    assert follower.named == OLD


def test_a_silent_feed_is_asked_and_a_frozen_connection_is_ended() -> None:
    follower = following(1, 1, 1)
    assert follower.due_at() == ASK_EVERY
    assert follower.orders(ASK_EVERY) == [AskSentinel(sentinel) for sentinel in SENTINELS]
    follower.heard(SENTINELS[0], answer(0, NEW, 2), ASK_EVERY)  # its +switch-master was lost
    assert follower.named == NEW
    late = ASK_EVERY + TIMEOUT
    assert {Disconnect(SENTINELS[1]), Disconnect(SENTINELS[2])} < set(follower.orders(late))


def test_a_switch_that_is_told_while_an_answer_is_on_its_way_is_asked_about_again() -> None:
    follower = following(1, 1, 1)
    follower.orders(ASK_EVERY)
    follower.switched(SENTINELS[0], OLD)
    follower.heard(SENTINELS[0], answer(0, OLD, 1), ASK_EVERY)
    assert follower.orders(ASK_EVERY) == [AskSentinel(SENTINELS[0])]


def test_a_master_that_fails_is_handed_out_again_after_it_has_proven_itself() -> None:
    follower = following(1, 1, 1)
    follower.doubted(NEW, 1.0)
    assert follower.address == OLD, "somebody else was doubted"
    follower.doubted(OLD, 1.0)
    assert told(follower) == (OLD, None)
    assert AskRole(OLD) in follower.orders(1.0)
    follower.role_told(OLD, "Connection refused", 1.0)
    assert follower.orders(1.0) == []
    assert AskRole(OLD) in follower.orders(follower.due_at())
    follower.role_told(OLD, None, 1.5)
    assert follower.address == OLD


def test_sentinels_that_nobody_gave_are_asked_too_within_a_limit() -> None:
    given = Address("sentinel-1", 26379)
    follower = Follower([given], ask_every=ASK_EVERY, timeout=TIMEOUT)
    follower.orders(0.0)
    peers = {f"id{number}": Address(f"10.0.2.{number}", 26379) for number in range(1, 200)}
    follower.heard(given, Answer("id0", OLD, 1, peers), 0.0)
    asked = follower.orders(0.0)
    assert len([order for order in asked if isinstance(order, AskSentinel)]) == MAX_SENTINELS - 1


def test_a_silent_sentinel_is_asked_for_a_while_though_nobody_names_it_any_more() -> None:
    """The one that named it was reset, and is the next to be gone."""
    given, other = SENTINELS[:2]
    follower = Follower([given], ask_every=ASK_EVERY, timeout=TIMEOUT)
    follower.orders(0.0)
    follower.heard(given, Answer("id0", OLD, 1, {"id1": other}), 0.0)
    follower.lost(other, "starts again", 1.0)
    follower.heard(given, Answer("id0", OLD, 1), 2.0)
    assert AskSentinel(other) in follower.orders(10.0)
    follower.lost(other, "gone", 62.0)
    follower.heard(given, Answer("id0", OLD, 1), 62.0)
    assert follower.orders(70.0) == [Disconnect(other), AskSentinel(given)]


def test_a_sentinel_with_two_addresses_counts_once() -> None:
    by_name, by_number, other = Address("sentinel-1", 26379), Address("10.0.1.1", 26379), Address("10.0.1.2", 26379)
    follower = Follower([by_name, by_number], ask_every=ASK_EVERY, timeout=TIMEOUT)
    follower.orders(0.0)
    for sentinel in (by_name, by_number):
        follower.heard(sentinel, Answer("id0", OLD, 1, {"id1": other}), 0.0)
    assert follower.orders(0.0) == [Disconnect(by_number), AskSentinel(other)]


def test_an_operator_may_configure_all_sentinels_anew() -> None:
    follower = following(5, 5, 5)
    for number in (0, 1):
        follower.heard(SENTINELS[number], answer(number, NEW, 0), 1.0)
    assert follower.named == OLD, "one still names it"
    follower.heard(SENTINELS[2], answer(2, NEW, 0), 1.0)
    assert follower.named == NEW


def test_a_sentinel_that_is_gone_for_good_does_not_keep_the_old_configuration() -> None:
    """Two of three were set up anew, and the third one no longer exists."""
    follower = following(5, 5, 5)
    follower.lost(SENTINELS[2], "refused", 1.0)
    anew = [Answer(f"new{number}", NEW, 0) for number in (0, 1)]
    for now in (2.0, 30.0):
        for number in (0, 1):
            follower.heard(SENTINELS[number], anew[number], now)
        assert follower.address is None, "the third one may know better"
    for number in (0, 1):
        follower.heard(SENTINELS[number], anew[number], 63.0)
    assert follower.named == NEW


def with_a_discovered_sentinel(withheld: str = "") -> Follower:
    """A follower of OLD. Its only configured sentinel knows the replica NEW, unless it withholds that."""
    follower = Follower(SENTINELS[:1], ask_every=ASK_EVERY, timeout=TIMEOUT)
    follower.orders(0.0)
    follower.heard(SENTINELS[0], Answer("id0", OLD, 1, {"id9": DISCOVERED}, () if withheld else (NEW,), withheld), 0.0)
    assert AskSentinel(DISCOVERED) in follower.orders(0.0)
    follower.heard(DISCOVERED, Answer("id9", OLD, 1), 0.0)
    assert AskRole(OLD) in follower.orders(0.0)
    follower.role_told(OLD, None, 0.0)
    return follower


def test_a_discovered_sentinel_does_not_lead_to_an_unknown_server() -> None:
    follower = with_a_discovered_sentinel()
    follower.heard(DISCOVERED, Answer("id9", MOCK, 500), 1.0)
    assert AskRole(MOCK) not in follower.orders(1.0)
    assert (follower.address, follower.epoch) == (OLD, 1)
    follower.heard(SENTINELS[0], Answer("id0", NEW, 2), 2.0)
    assert follower.named == NEW, "its epoch does not outrank a real failover"


def test_a_discovered_sentinel_adds_no_unknown_replica() -> None:
    follower = with_a_discovered_sentinel()
    follower.heard(DISCOVERED, Answer("id9", OLD, 1, replicas=(MOCK,)), 1.0)
    assert follower.replicas() == ({NEW}, "")


@pytest.mark.parametrize("withheld", ["", "NOPERM"])
def test_a_discovered_sentinel_may_be_the_first_to_report_a_failover(withheld: str) -> None:
    follower = with_a_discovered_sentinel(withheld)
    follower.heard(DISCOVERED, Answer("id9", NEW, 2), 1.0)
    assert follower.named == NEW


def test_discovered_sentinels_replace_the_configured_ones() -> None:
    follower, added = with_a_discovered_sentinel(), Address("10.0.0.3", 6379)
    follower.lost(SENTINELS[0], "gone", 1.0)
    follower.heard(DISCOVERED, Answer("id9", added, 2), 1.0)
    assert follower.named == added
    follower.heard(SENTINELS[0], Answer("id0", OLD, 1, replicas=(NEW,)), 2.0)
    assert follower.named == added, "it has returned with an outdated file"
