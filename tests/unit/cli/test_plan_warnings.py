"""``check`` warns of a configuration that is correct and will not do what its operator wants."""

from __future__ import annotations

import pytest

from tests.unit.wire.conf.test_errors import load
from trio_sentinel.cli.check import warnings_of
from trio_sentinel.model.reasons.wording import Caution

PEER = "sentinel known-sentinel m 10.0.0.{} 26379 " + "b" * 39 + "{}\n"


def warned(text: str) -> list[str]:
    return list(warnings_of(load(text.encode()), {"here": "127.0.0.1", "there": "10.0.0.5"}.get))


@pytest.mark.parametrize(
    ("text", "part"),
    [
        ("sentinel monitor m 10.0.0.1 1 514\n", "a quorum of 514 is never reached"),
        ("sentinel monitor m 10.0.0.1 1 4\n" + PEER.format(2, 2) + PEER.format(3, 3), "set it to 2"),
        ("sentinel monitor m 127.0.0.1 1 2\n", "127.0.0.1 is a loopback address, so sentinels on other hosts"),
        ("sentinel monitor m ::1 1 2\n", Caution.LOOPBACK(master="m", host="::1")),
        ("sentinel resolve-hostnames yes\nsentinel monitor m here 1 2\n", Caution.LOOPBACK(master="m", host="here")),
        ("sentinel resolve-hostnames yes\nsentinel monitor m nowhere 1 1\n", "DNS lookup failed for nowhere;"),
        ("sentinel monitor m 10.0.0.1 0 1\n", "cannot connect to port 0"),
        ("sentinel monitor m 10.0.0.1 1 2x\n", "the quorum is read as 2"),
        ("sentinel monitor m 10.0.0.1 1 1\nsentinel down-after-milliseconds m 5\n", "5000 was probably meant"),
        (
            "sentinel monitor m 10.0.0.1 1 1\nsentinel down-after-milliseconds m 5s\n",
            "5000 was probably meant",
        ),
        (
            "sentinel monitor m 10.0.0.1 1 1\nsentinel failover-timeout m 180\n",
            Caution.SECONDS_MEANT(master="m", setting="failover-timeout", ms=180, meant=180000),
        ),
        ("requirepass new\nuser default on nopass ~* &* +@all\n", "requirepass has no effect"),
        ("requirepass new\naclfile users.acl\n", "requirepass is ignored"),
    ],
)
def test_what_will_not_work_is_a_warning(text: str, part: str) -> None:
    (warning,) = warned(text)
    assert part in warning


@pytest.mark.parametrize(
    "text",
    [
        "sentinel monitor m 127.0.0.1 1 1\n",
        "sentinel monitor m 10.0.0.1 1 2\n",
        "sentinel monitor m 10.0.0.1 1 3\n" + PEER.format(2, 2) + PEER.format(3, 3),
        "sentinel resolve-hostnames yes\nsentinel monitor m there 1 2\n",
        "",
    ],
)
def test_a_good_plan_has_no_warnings(text: str) -> None:
    assert warned(text) == []
