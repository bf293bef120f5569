"""What an orchestrator changes: fewer members than before, and durable mode turned off."""

from __future__ import annotations

from msgspec.structs import replace

from tests.sim.test_durable import assert_recovers, deployment, master, servers
from trio_sentinel.model.settings import Expected
from trio_sentinel.sim import Deployment


def configure(made: Deployment, *names: str, **tables) -> None:
    """Restart these sentinels with other tables in sentinel.toml, one at a time."""
    made.cluster.extras = replace(made.cluster.extras, **tables)
    for name in names:
        made.kill(name)
        made.restart(name)
        made.advance(2)


def known(made: Deployment, name: str = "s1") -> tuple[int, int]:
    """The number of sentinels and of servers."""
    found = made._sentinel(name).engine.state.masters[made.name]
    return found.voters, 1 + len(found.replicas)


def test_members_that_were_scaled_away_are_forgotten_and_no_longer_block_a_failover() -> None:
    made = deployment(replicas=4, sentinels=5, quorum=2, down_after_s=5)
    for gone in ("s4", "s5", *made.servers[3:]):
        made.kill(gone)
    configure(made, "s3", "s2", "s1", expected=Expected(sentinels=3, servers=3))
    made.advance(15)
    assert [known(made, name) for name in ("s1", "s2", "s3")] == [(3, 3)] * 3
    old = master(made)
    made.kill("s3")
    made.kill(old.address)
    made.advance_until(lambda: master(made) is not old)
    assert_recovers(made)


def test_nobody_is_forgotten_while_an_expected_member_is_missing() -> None:
    made = Deployment(replicas=4, sentinels=5, down_after_s=5)
    configure(made, "s1", expected=Expected(sentinels=3, servers=3))
    made.kill("s5")
    for gone in made.servers[2:]:
        made.kill(gone)
    made.advance(2)  # the others are not marked as down yet when s5 is
    made.kill("s4")
    made.kill("s3")
    made.advance(60)
    assert known(made) == (5, 5)


def test_the_fence_is_removed_when_the_last_sentinel_leaves_durable_mode() -> None:
    made = deployment()
    configure(made, "s3", "s2", durable={made.name: 0})
    for _ in range(40):
        made.advance(1)
        assert {one.min_replicas for one in servers(made)} == {1}
    configure(made, "s1")
    made.advance(15)
    assert {one.min_replicas for one in servers(made)} == {0}


def test_an_operators_own_minimum_of_replicas_is_no_fence() -> None:
    made = Deployment()
    master(made).configure({"min-replicas-to-write": "1"})
    configure(made, "s3", "s2", "s1", durable={made.name: 0})
    made.advance(40)
    assert master(made).min_replicas == 1
