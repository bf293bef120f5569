"""Whose data a server has, told by its replication ids and offsets."""

from __future__ import annotations

import pytest

from trio_sentinel.model.histories import Data, compare, is_older, note_origin, shared
from trio_sentinel.model.observations import Former, Kin, ServerObservation
from trio_sentinel.model.values import Address, InfoReading, Role, ServerLink


def server(replid: str | None) -> ServerObservation:
    link = ServerLink("m", Address("10.0.0.1", 6379))
    found = ServerObservation(link=link, last_ok_at_ms=0, last_pong_at_ms=0, ping_since_ms=None)
    found.info_at_ms = 0
    found.replid = replid
    return found


def family(*origins: tuple[str, str, int]) -> Kin:
    """What INFO has told: this history goes on from that one, which ended before this offset."""
    kin = Kin()
    for history, origin, until in origins:
        note_origin(kin, server(None), InfoReading(replid=history, replid2=origin, replid2_until=until))
    return kin


KIN = family(("new", "old", 100), ("newest", "new", 300), ("aside", "old", 60), ("old", "oldest", 20))


@pytest.mark.parametrize(
    ("other", "offset", "data"),
    [
        ("new", 500, Data.SAME),
        ("old", 99, Data.EARLIER),
        ("old", 100, Data.OTHER),  # one write more than the master had when it was promoted
        ("oldest", 19, Data.EARLIER),
        ("newest", 400, Data.LATER),
        ("aside", 70, Data.OTHER),
        ("aside", 59, Data.EARLIER),  # it has written nothing yet
        ("foreign", 50, Data.OTHER),
        (None, 50, Data.UNKNOWN),
    ],
)
def test_data_beside_those_of_a_promoted_master(other: str | None, offset: int, data: Data) -> None:
    assert compare(KIN, server("new"), "new", server(other), offset) is data


def test_a_master_that_tells_no_history_is_compared_with_nobody() -> None:
    assert compare(KIN, server(None), None, server("old"), 5) is Data.UNKNOWN


@pytest.mark.parametrize(
    ("one", "other", "offset"),
    [
        (("new", 500), ("new", 400), 400),
        (("newest", 500), ("aside", 400), 59),
        (("aside", 50), ("newest", 400), 50),
        (("newest", 500), ("oldest", 400), 19),
        (("new", 500), ("foreign", 500), -1),
    ],
)
def test_two_servers_have_the_same_data_up_to_where_their_histories_parted(
    one: tuple[str, int], other: tuple[str, int], offset: int
) -> None:
    assert shared(KIN, one, other) == shared(KIN, other, one) == offset


def test_histories_that_go_on_from_each_other_do_no_harm() -> None:
    """Somebody answers with an INFO of his own."""
    kin = family(("a", "b", 10), ("b", "a", 10))
    assert shared(kin, ("a", 5), ("c", 5)) == -1


def test_a_replica_that_went_over_early_does_not_tell_where_the_new_history_began() -> None:
    for order in ((50, 100), (100, 50)):
        assert family(*(("new", "old", until) for until in order)).origins == {"new": ("old", 99)}


def test_a_master_that_was_started_twice_has_what_it_had() -> None:
    """It names a history that nobody has heard of."""
    kin, before = Kin(), server("old")
    before.told_by = "1" * 40
    reading = InfoReading(role=Role.MASTER, run_id="2" * 40, replid="new", replid2="between", replid2_until=31)
    note_origin(kin, before, reading)
    assert shared(kin, ("new", 40), ("old", 100)) == 30


def test_a_server_that_got_an_older_file_back_does_not_turn_histories_round() -> None:
    """It had copied the new history, and its file is from before that."""
    kin, before = family(("new", "old", 100)), server("old")
    note_origin(kin, server(None), InfoReading(replid="old"))
    before.told_by, before.replid = "1" * 40, "new"
    reading = InfoReading(role=Role.MASTER, run_id="2" * 40, replid="newest", replid2="old", replid2_until=31)
    note_origin(kin, before, reading)
    assert kin.origins == {"new": ("old", 99), "old": None, "newest": ("old", 30)}


@pytest.mark.parametrize(("keys", "data"), [(39, Data.EARLIER), (40, Data.BEFORE_RESTART), (None, Data.BEFORE_RESTART)])
def test_who_has_fewer_keys_than_a_restarted_master_has_nothing_that_it_lost(keys: int | None, data: Data) -> None:
    master, replica = server("new"), server("old")
    master.former, master.keys, replica.keys = Former("old", 0), 40, keys
    assert compare(Kin(), master, "new", replica, 500) is data


def test_a_history_is_not_older_than_the_one_from_which_it_goes_on_although_it_was_told_first() -> None:
    kin = family(("promoted", "mine", 50), ("mine", "first", 10))
    assert not is_older(kin, "mine", "promoted")
    assert is_older(kin, "promoted", "mine")
