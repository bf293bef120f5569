"""Whether the servers would let us promote them is known before that is needed."""

from __future__ import annotations

import pytest

from tests.unit.model.given import NAME, R1, R2, Given, given
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.explain import Outlook, outlook
from trio_sentinel.model.reasons.reason import IT, Code, lowered
from trio_sentinel.model.reasons.wording import Phrase
from trio_sentinel.model.values import Address, ServerLink
from trio_sentinel.reports.status import status

SLAVEOF = "NOPERM User default has no permissions to run the 'slaveof' command"
REWRITE = "NOPERM User default has no permissions to run the 'config|rewrite' command"
PERIOD_MS = 600_000


def seen(kit: Given) -> Outlook:
    return outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)


def not_permitted(commands: str, who: str = IT) -> str:
    return Code.FAILOVER_NOT_PERMITTED.text.format(who=who, user="default", commands=commands)


def tries(kit: Given, length_ms: int, address: Address) -> int:
    """How often the server at `address` is asked within this time; it answers as before."""
    count, refused = 0, kit.engine.observations.servers[NAME, address].denied_commands
    for _ in range(length_ms // 1000):
        for effect in kit.wait(1000).effects:
            if isinstance(effect, fx.CheckPermissions) and effect.link.address == address:
                kit.hear(i.OrdersTried(effect.link, refused))
                count += 1
    return count


def test_rights_are_tried_after_the_login_and_then_seldom() -> None:
    kit = given()
    assert tries(kit, 30_000, R1) == 1
    assert tries(kit, PERIOD_MS - 40_000, R1) == 0
    assert tries(kit, PERIOD_MS, R1) == 1


def test_a_replica_that_we_may_not_promote_is_not_chosen_until_we_may() -> None:
    kit = given()
    assert seen(kit).successor == R1
    kit.hear(i.OrdersTried(ServerLink(NAME, R1), (SLAVEOF, REWRITE)))
    assert seen(kit).successor == R2
    (reason,) = seen(kit).replicas[R1].refused
    assert reason.code == Code.NOT_PERMITTED.value
    assert reason.text == "It would reject the failover commands: the user default may not run SLAVEOF, CONFIG REWRITE"
    assert "ACL SETUSER default +multi +exec +slaveof +config|rewrite +client|kill" in reason.hint
    assert tries(kit, 30_000, R1) >= 2, "it is asked with each INFO, so that a new right counts at once"
    kit.hear(i.OrdersTried(ServerLink(NAME, R1), ()))
    assert seen(kit).successor == R1


def test_no_failover_is_possible_where_no_replica_lets_us_promote_it() -> None:
    kit = given()
    for address in kit.master.replicas:
        kit.hear(i.OrdersTried(ServerLink(NAME, address), (SLAVEOF,)))
    (reason,) = seen(kit).reasons
    assert reason.code == Code.NO_GOOD_REPLICA.value
    assert reason.fields["refused"] == f"{R1}, {R2}: {lowered(not_permitted('SLAVEOF'))}"


def test_a_replica_that_cannot_take_over_is_something_wrong() -> None:
    kit = given()

    def is_degraded() -> bool:
        return status(kit.engine.state, kit.engine.observations, kit.now_ms).masters[0].degraded

    assert not is_degraded()
    kit.hear(i.OrdersTried(ServerLink(NAME, R1), (SLAVEOF,)))
    assert is_degraded()


def test_a_master_that_would_not_follow_its_successor_is_a_problem() -> None:
    kit = given()
    kit.hear(i.OrdersTried(kit.master.link(), (SLAVEOF,)))
    (problem,) = seen(kit).problems
    assert problem.text == not_permitted("SLAVEOF", Phrase.THE_MASTER())


@pytest.mark.parametrize(
    ("error", "command"),
    [
        ("NOPERM this user has no permissions to run the 'config' command or its subcommand", "CONFIG REWRITE"),
        ("NOPERM this user has no permissions to run the 'client' command or its subcommand", "CLIENT KILL"),
        (REWRITE, "CONFIG REWRITE"),
    ],
)
def test_the_right_that_is_missing_is_named_for_redis_6_as_well(error: str, command: str) -> None:
    kit = given()
    kit.hear(i.OrdersTried(ServerLink(NAME, R1), (error,)))
    (reason,) = seen(kit).replicas[R1].refused
    assert reason.text == not_permitted(command)


def test_the_newest_word_about_the_orders_counts() -> None:
    kit = given()
    kit.hear(i.AccessDenied(ServerLink(NAME, R1), SLAVEOF))
    assert seen(kit).replicas[R1].problems
    kit.hear(i.OrdersTried(ServerLink(NAME, R1), ()))
    assert not seen(kit).replicas[R1].problems


def test_a_server_of_others_is_not_asked() -> None:
    """They would read of a strange SLAVEOF in their logs."""
    kit = given()
    kit.engine.observations.servers[NAME, R1].foreign_reason = "it belongs to others"
    kit.servers[R1].info = None
    asked = [one.link.address for one in kit.wait(30_000).all(fx.CheckPermissions)]
    assert R2 in asked
    assert R1 not in asked


def test_after_an_order_that_was_refused_in_part_the_orders_are_tried_anew() -> None:
    """A server without MULTI refuses that and EXEC, and carries out all others."""
    kit = given()
    tries(kit, 30_000, R1)
    for command in ("MULTI", "EXEC"):
        kit.hear(i.AccessDenied(ServerLink(NAME, R1), f"ERR unknown command '{command}'"))
    assert tries(kit, 20_000, R1) == 1
    assert seen(kit).successor == R1
    assert not seen(kit).replicas[R1].problems
