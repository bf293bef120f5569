"""How far a replica is behind, from what it and its master say."""

import pytest

from trio_sentinel.follow.replicas import Lags, Replication, replication_of
from trio_sentinel.model.values import Address

FIRST, SECOND = Address("10.0.0.2", 6379), Address("10.0.0.3", 6379)


def seconds(lags: Lags) -> dict[Address, float]:
    return dict(lags.seconds())


def test_the_lag_is_the_time_since_the_master_had_as_much() -> None:
    lags = Lags()
    for now, offset in ((0.0, 100), (1.0, 200), (2.0, 300)):
        lags.master_told(offset, now)
    lags.replica_told(FIRST, Replication(True, 300), 2.5)
    lags.replica_told(SECOND, Replication(True, 150), 2.5)
    assert seconds(lags) == {FIRST: 0.0, SECOND: 1.5}
    lags.replica_told(SECOND, Replication(True, 150), 9.0)
    assert seconds(lags)[SECOND] == 8.0, "it stands still"
    lags.lost(SECOND)
    assert seconds(lags) == {FIRST: 0.0}


def test_without_a_link_the_lag_is_the_time_since_it_was_lost() -> None:
    lags = Lags()
    lags.master_told(100, 0.0)
    lags.replica_told(FIRST, Replication(True, 100, link_down_s=7.0), 1.0)
    lags.replica_told(SECOND, Replication(True, 0, link_down_s=None), 1.0)
    assert seconds(lags) == {FIRST: 7.0}, "the other one never had any data"


def test_a_master_that_begins_anew_says_nothing_of_what_was_before() -> None:
    lags = Lags()
    lags.master_told(5000, 0.0)
    lags.master_told(10, 1.0)
    lags.replica_told(FIRST, Replication(True, 10), 2.0)
    assert seconds(lags) == {FIRST: 0.0}
    lags.replica_told(SECOND, Replication(False, 10), 2.0)
    assert SECOND not in seconds(lags), "it is a master"


@pytest.mark.parametrize(
    ("info", "expected"),
    [
        ("role:master\r\nmaster_repl_offset:42\r\n", Replication(False, 42)),
        (
            "role:slave\r\nmaster_link_status:up\r\nslave_repl_offset:7\r\nmaster_repl_offset:9\r\n",
            Replication(True, 7),
        ),
        (
            "role:slave\r\nmaster_link_status:down\r\nslave_repl_offset:7\r\nmaster_link_down_since_seconds:3\r\n",
            Replication(True, 7, 3.0),
        ),
        ("role:slave\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds:-1\r\n", Replication(True, -1, None)),
        ("what?", Replication(False, -1)),
    ],
)
def test_info_is_read(info: str, expected: Replication) -> None:
    assert replication_of(info) == expected
