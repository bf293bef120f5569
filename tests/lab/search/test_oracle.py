"""The oracle objects to each kind of harm, and to nothing else."""

from __future__ import annotations

import pytest

from tests.lab.search.oracle import (
    BEGUN,
    ENDED,
    Evidence,
    Write,
    differing_keys,
    excuses,
    has_split_brain,
    is_field_expiry_fault,
    judge,
    judge_copies,
)

ADMITS = {"server": "a:6379", "verdict": "unknown", "confirmed": "unknown", "exact": False, "commands": None}
DENIES = ADMITS | {"verdict": "none", "confirmed": "kept"}
ONLY_UNCONFIRMED = ADMITS | {"verdict": "lost", "confirmed": "kept"}
ONLY_ONE = ADMITS | {"verdict": "lost", "exact": True, "commands": 1}


def write(number: int, server: str = "a", *, confirmed: bool = True) -> Write:
    return Write(number, 0, ENDED, server, number, number + 0.5, confirmed)


def data(begun: str = "1", ended: str | None = None) -> dict:
    """Each digit is one application of the write with that number."""
    hashes = {BEGUN: begun, ENDED: begun if ended is None else ended}
    return {(0, key): ({one: str(digits.count(one)) for one in digits}, -1) for key, digits in hashes.items()}


@pytest.mark.parametrize(
    ("seen", "kinds"),
    [
        (Evidence(data=data("123"), writes=[write(2)], earlier_writes=[write(1)]), []),
        (Evidence(data=data(), writes=[write(2)], reports=[ADMITS]), ["lost"]),
        (Evidence(data={}, writes=[write(2)]), ["lost", "unreported"]),
        (Evidence(data=data(), writes=[write(2)], reports=[ADMITS], is_guaranteed=False), []),
        (Evidence(data=data(), writes=[write(2)], reports=[ONLY_UNCONFIRMED], is_guaranteed=False), ["unreported"]),
        (Evidence(data=data(), writes=[write(2, confirmed=False)], reports=[ONLY_UNCONFIRMED]), []),
        (Evidence(data=data(), writes=[write(2, confirmed=False)], reports=[DENIES]), ["unreported"]),
        (Evidence(data=data(), earlier_writes=[write(2)], reports=[ADMITS], is_guaranteed=False), ["erased"]),
        (Evidence(data=data(), writes=[write(2, "b")], reports=[ADMITS], is_guaranteed=False), ["unreported"]),
        (Evidence(data=data(), writes=[write(2, None)], reports=[ADMITS], is_guaranteed=False), []),
        (Evidence(data=data(), writes=[write(2)], reports=[ONLY_ONE], is_guaranteed=False), []),
        (Evidence(data=data(), writes=[write(2), write(3)], reports=[ONLY_ONE], is_guaranteed=False), ["unreported"]),
        (Evidence(data=data(), stale_reads=[1]), ["stale-read"]),
        (Evidence(data=data("12", "1")), ["half-applied"]),
        (Evidence(data=data("11")), ["repeated"]),
    ],
)
def test_the_findings_of_a_round(seen: Evidence, kinds: list[str]) -> None:
    assert [one.kind for one in judge(seen)] == kinds


@pytest.mark.parametrize(
    ("copies", "kinds"), [(["1", "2"], []), (["1", "13"], ["lost"]), (["2", ""], ["erased"]), ([], ["erased", "lost"])]
)
def test_servers_that_wait_for_an_operator_have_every_write_between_them(copies: list[str], kinds: list[str]) -> None:
    found = judge_copies([*map(data, copies)], [write(1)], [write(2), write(4, confirmed=False)], [])
    assert [one.kind for one in found] == kinds


def test_servers_differ_by_a_value_an_expiry_time_or_a_key() -> None:
    one = {(0, "same"): ("x", -1), (0, "time"): ("x", 5), (0, "value"): ("x", -1)}
    other = one | {(0, "time"): ("x", 6), (0, "value"): ("y", -1), (1, "same"): ("x", -1)}
    assert differing_keys(one, other) == [(0, "time"), (0, "value"), (1, "same")]


def test_only_the_hashes_of_a_redis_with_expiring_fields_may_differ() -> None:
    hashes, expiring = [(0, "hash:1")], {"hexpire": 1}
    assert is_field_expiry_fault(hashes, "redis-8", expiring)
    assert not is_field_expiry_fault(hashes, "valkey", expiring)
    assert not is_field_expiry_fault(hashes, "redis-8", {"hexpire": 0, "hset": 1})
    assert not is_field_expiry_fault([*hashes, (0, ENDED)], "redis-8", expiring)


@pytest.mark.parametrize(("servers", "expected"), [("aab", False), ("aba", True)])
def test_a_split_brain_needs_a_write_between_two_of_another_master(servers: str, expected: bool) -> None:
    writes = [write(number, server) for number, server in enumerate(servers)]
    assert has_split_brain(writes, [one for one in writes if one.server == "a"]) is expected


@pytest.mark.parametrize(
    ("confirmed", "all_off_at_s", "is_reported"),
    [("at-risk", [3], True), ("unknown", [3], False), ("at-risk", [], False), ("at-risk", [1, 5], False)],
)
def test_only_the_last_second_before_a_blackout_may_be_reported_for_another_master(
    confirmed: str, all_off_at_s: list[float], is_reported: bool
) -> None:
    writes, reports = [write(2, "b", confirmed=False)], [ADMITS | {"confirmed": confirmed}]
    findings = judge(Evidence(data=data(), writes=writes, reports=reports, all_off_at_s=all_off_at_s))
    assert [one.kind for one in findings] == ([] if is_reported else ["unreported"])
    listed = excuses(Evidence(data=data(), writes=writes, reports=reports, all_off_at_s=all_off_at_s))
    assert ["at-risk" in one for one in listed] == [True] * is_reported


def test_a_loss_that_is_reported_for_its_own_server_needs_no_excuse() -> None:
    reports = [ADMITS | {"confirmed": "at-risk"}]
    assert not [*excuses(Evidence(data=data(), writes=[write(2)], reports=reports, all_off_at_s=[3]))]


@pytest.mark.parametrize("is_guaranteed", [True, False])
def test_a_stale_read_is_either_found_or_excused(is_guaranteed: bool) -> None:
    seen = Evidence(data=data(), stale_reads=[1], is_guaranteed=is_guaranteed)
    assert (len([*judge(seen)]), len([*excuses(seen)])) == (is_guaranteed, not is_guaranteed)
