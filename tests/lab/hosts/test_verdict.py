"""The verdict on runs that are written down here: what it blames on the sentinels, and what it does not."""

from __future__ import annotations

from tests.lab.harness.writer import Write
from tests.lab.hosts.records import Records, SentinelLook, ServerLook
from tests.lab.hosts.site import Change
from tests.lab.hosts.verdict import Verdict, judge

HOSTS = ("a", "b", "c")
ALL = frozenset(f"{what} {host}" for what in ("server", "sentinel") for host in HOSTS)


def look(at: float, server: str, role: str, *written: int, run: str = "1") -> ServerLook:
    data = bytearray(10)
    for number in written:
        data[number // 8] |= 128 >> number % 8
    return ServerLook(at, at, server, role, run, "", True, bytes(data).rstrip(b"\0"))


def run(
    *servers: ServerLook, changes: tuple[Change, ...] = (), new_master_at: float = 20.0, orders: tuple[float, ...] = ()
) -> Verdict:
    """Host a takes the writes 1 and 2; then b is the master."""
    return judge(
        Records(
            HOSTS,
            HOSTS,
            changes=[Change(0.0, ALL, frozenset()), *changes],
            servers=sorted(servers, key=lambda look: look.at),
            sentinels=[SentinelLook(0.0, "a", "a", 0, True), SentinelLook(new_master_at, "c", "b", 1, True)],
            writes=[Write(1, 10.0, "a", "a", None), Write(2, 10.1, "a", "a", 1)],
            orders=list(orders),
        ),
        "b",
    )


def before(*, b: tuple[int, ...], c: tuple[int, ...]) -> list[ServerLook]:
    return [look(12.0, "a", "master", 1, 2), look(12.0, "b", "slave", *b), look(12.0, "c", "slave", *c)]


def test_nothing_is_lost_when_the_new_master_has_all_writes() -> None:
    verdict = run(*before(b=(1, 2), c=()), look(20.1, "b", "master", 1, 2))
    assert (verdict.acknowledged, verdict.losses) == (2, ())


def test_a_write_that_a_usable_replica_had_was_lost_by_the_choice() -> None:
    (loss,) = run(*before(b=(1,), c=(1, 2)), look(20.1, "b", "master", 1)).losses
    assert loss.avoidable
    assert (loss.numbers, loss.confirmed) == ((2,), 1)
    assert loss.holders == {"a": "the old master", "c": "a usable replica"}


def test_nobody_is_blamed_for_a_write_that_only_the_old_master_had() -> None:
    (loss,) = run(*before(b=(), c=()), look(20.1, "b", "master")).losses
    assert not loss.avoidable
    assert loss.numbers == (1, 2)


def test_nobody_is_blamed_when_the_replica_with_the_write_was_dead_or_alone() -> None:
    looks = [*before(b=(), c=(1, 2)), look(20.1, "b", "master")]
    dead = Change(13.0, ALL - {"server c"}, frozenset())
    (loss,) = run(*looks, changes=(dead,)).losses
    assert not loss.avoidable
    alone = Change(13.0, ALL, frozenset({("a", "c"), ("c", "a"), ("b", "c"), ("c", "b")}))
    (loss,) = run(*looks, changes=(alone,)).losses
    assert not loss.avoidable
    back = Change(19.9, ALL, frozenset())  # too late to be seen before the choice
    (loss,) = run(*looks, changes=(dead, back)).losses
    assert not loss.avoidable


def test_a_master_that_returns_without_its_data_is_found() -> None:
    again = look(15.0, "a", "master", run="2")
    (loss,) = run(*before(b=(1, 2), c=()), again, look(20.1, "b", "master")).losses
    assert loss.avoidable
    assert loss.how == "the master a was restarted without them"


def test_the_last_loss_counts_when_a_promotion_brought_writes_back() -> None:
    looks = [look(15.0, "a", "master", run="2"), look(20.1, "b", "master", 1, 2), look(30.0, "b", "master", run="2")]
    (loss,) = run(*before(b=(1, 2), c=()), *looks).losses
    assert (loss.at, loss.how) == (30.0, "the master b was restarted without them")


def test_a_forced_failover_may_lose_what_its_replica_had_not_read() -> None:
    (loss,) = run(*before(b=(1,), c=(1, 2)), look(20.1, "b", "master", 1), orders=(19.0,)).losses
    assert not loss.avoidable


def test_a_write_to_a_replaced_master_is_told_as_such() -> None:
    looks = [*before(b=(), c=()), look(5.0, "b", "master")]
    (loss,) = run(*looks, new_master_at=5.0).losses
    assert not loss.avoidable
    assert loss.how.startswith("a took them up to 5.1 s after b had replaced it")


def gap(*changes: Change, data: bool = True) -> float:
    """For how much of a silence from 10 to 110 a master was possible."""
    numbers = (1,) if data else ()
    records = Records(
        HOSTS,
        HOSTS,
        changes=[Change(0.0, ALL, frozenset()), *changes],
        servers=[look(1.0, host, "slave", *numbers) for host in HOSTS],
        sentinels=[SentinelLook(0.0, "a", "a", 0, True)],
        writes=[Write(1, 10.0, "a", "a", None), Write(2, 110.0, "a", "a", None)],
    )
    (found,) = judge(records, "a").gaps
    return found.possible_s


def test_the_time_without_a_master_counts_while_one_was_possible() -> None:
    assert gap() == 100
    assert gap(data=False) == 0
    assert gap(Change(20.0, ALL - {"server a"}, frozenset())) == 100
    only_a = frozenset({("b", "c"), ("c", "b")})
    assert gap(Change(20.0, ALL, only_a)) == 100
    two_sentinels_dead = ALL - {"sentinel a", "sentinel b"}
    assert gap(Change(20.0, two_sentinels_dead, frozenset()), Change(40.0, ALL, frozenset())) == 70
    everybody_alone = frozenset((one, other) for one in HOSTS for other in HOSTS if one != other)
    assert gap(Change(20.0, ALL, everybody_alone), Change(90.0, ALL, frozenset())) == 20
