"""How `trio-sentinel history` calls the sentinels that it has asked."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from trio_sentinel.cli.client.history import _named
from trio_sentinel.cli.history import make_parser
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.reports.merged import SentinelHistory


@pytest.mark.parametrize(
    ("asked", "called"),
    [("127.0.0.1:26379", "10.1.0.1:26379"), ("[::1]:26379", "10.1.0.1:26379"), ("192.0.2.7:26379", "192.0.2.7:26379")],
)
def test_the_sentinel_on_this_machine_has_the_address_that_others_know(asked: str, called: str) -> None:
    history = SentinelHistory(address=asked, id="a", report=HistoryReport())
    assert _named(history, {"a": "10.1.0.1:26379"}).address == called
    assert _named(history, {}).address == asked


def test_a_time_before_all_dates_means_everything() -> None:
    given = make_parser().parse_args(["--since", "999999999d"])
    assert datetime.now(UTC) - given.since < datetime(2000, 1, 1, tzinfo=UTC)
