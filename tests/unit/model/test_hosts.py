"""What is wrong with an announced address."""

from __future__ import annotations

import pytest

from trio_sentinel.model.reasons.hosts import fault_of, shown
from trio_sentinel.model.reasons.wording import Phrase


@pytest.mark.parametrize(
    ("host", "fault"),
    [
        ("10.0.0.3", None),
        ("fd00::1", None),
        ("redis-1.redis.svc", None),
        ("3com", None),
        ("", "it is empty"),
        (" 10.0.0.3", "it contains whitespace"),
        ("0.0.0.0", "it is a wildcard address"),
        ("::", Phrase.NO_MACHINE()),
        ("$POD_IP", "it contains an unexpanded variable"),
        ("${POD_IP}", Phrase.VARIABLE_IN_HOST()),
        ("10.0.0.1:26379", "it contains a port, which is a separate setting"),
        ("[fd00::1]:26379", Phrase.PORT_IN_HOST()),
        ("10.0.0.300", "it is neither an IP address nor a host name"),
        ("a host", Phrase.NO_HOST()),
    ],
)
def test_the_fault_is_named(host: str, fault: str | None) -> None:
    assert fault_of(host) == fault


def test_a_name_is_a_fault_only_where_names_are_not_resolved() -> None:
    assert fault_of("redis-1", names=False) == Phrase.NAMES_OFF()


def test_what_others_chose_is_printed_safely() -> None:
    assert [shown(text) for text in ("10.0.0.1", " x", "a\x1b[2J", "x" * 500)] == [
        "10.0.0.1",
        "' x'",
        r"'a\x1b[2J'",
        "x" * 64,
    ]
