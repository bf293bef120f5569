"""What an orchestrator changes: fewer members than before, and durable mode turned off."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.sim.test_durable import assert_recovers, deployment, happened, master, override, servers, with_files
from trio_sentinel.model import events as e
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.servers.durable import fence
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


@pytest.mark.long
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


def with_own_settings(*values: int) -> tuple[Deployment, list[dict[str, str]]]:
    """Durable mode is enabled on servers that have these values. Also returns their settings from before."""
    made = Deployment()
    for one in servers(made):
        one.configure(dict(zip(fence.settings(0), map(str, values), strict=True)))
        one.rewrite_config()
    before = [one.settings for one in servers(made)]
    configure(made, "s1", "s2", "s3", durable={made.name: 1})
    made.advance(15)
    assert {(one.min_replicas, one.max_lag_s, one.ping_ms) for one in servers(made)} == {(1, 2, 1000)}
    return made, before


def turn_off(made: Deployment) -> None:
    configure(made, "s1", "s2", "s3", durable={made.name: 0})
    made.advance(40)


def restart_every_server(made: Deployment) -> None:
    for address in made.servers:
        made.kill(address)
        made.restart(address)
        made.advance(20)


def raise_w(made: Deployment) -> None:
    configure(made, "s1", "s2", "s3", durable={made.name: 2})
    made.advance(40)
    assert master(made).min_replicas == 2


def lift_during_a_pause(made: Deployment) -> None:
    override(made, Pause(master=made.name), length_ms=20_000)
    made.advance(1)
    master(made).configure({fence.REQUIRED: "0"})
    made.advance(40)


@pytest.mark.long
@pytest.mark.parametrize("meanwhile", [lambda made: None, restart_every_server, raise_w, lift_during_a_pause])
@pytest.mark.parametrize("own", [(0, 10, 10), (1, 10, 10), (2, 1, 5)])
def test_the_operators_own_settings_return_with_the_default_mode(own: tuple[int, ...], meanwhile) -> None:
    made, before = with_own_settings(*own)
    meanwhile(made)
    turn_off(made)
    assert [one.settings for one in servers(made)] == before
    assert [one.saved_settings for one in servers(made)] == before
    assert master(made).configured_master is None, "it restarts as the master"


@pytest.mark.long
@pytest.mark.parametrize(("before", "after"), [(0, 1), (1, 0)])
def test_a_change_of_the_fence_keeps_what_was_added_to_the_title_since_it_was_read(before: int, after: int) -> None:
    made = Deployment(durable=before)
    override(made, Pause(master=made.name), length_ms=40_000)
    made.advance(1)
    configure(made, "s1", "s2", "s3", durable={made.name: after})
    made.advance(32.5)
    for one in servers(made):
        assert one.min_replicas == before
        one.template += " before-import="
    made.advance(3)
    assert {(one.min_replicas, "before-import=" in one.template) for one in servers(made)} == {(after, True)}


def test_the_position_marker_is_removed_with_the_fence() -> None:
    made = with_files()
    assert all(one.data.marker is not None for one in servers(made))
    turn_off(made)
    assert all(one.data.marker is None for one in servers(made))


def test_own_settings_that_look_like_a_fence_return_and_stay() -> None:
    made, _ = with_own_settings(2, 2, 1)
    turn_off(made)
    count = len(happened(made, e.FenceSet))
    turn_off(made)
    assert {(one.min_replicas, one.max_lag_s, one.ping_ms) for one in servers(made)} == {(2, 2, 1000)}
    assert len(happened(made, e.FenceSet)) == count


def test_settings_that_the_operator_has_changed_since_are_not_overwritten() -> None:
    made, before = with_own_settings(1, 10, 10)
    configure(made, "s1", "s2", "s3", durable={})
    changes = {fence.REQUIRED: "2", "min-replicas-max-lag": "7", "repl-ping-replica-period": "3"}
    master(made).configure(changes)
    turn_off(made)
    assert master(made).settings == before[0] | changes


def test_a_fence_without_a_note_is_replaced_by_the_defaults() -> None:
    made, _ = with_own_settings(1, 10, 10)
    for one in servers(made):
        one.template = "{title}"
    turn_off(made)
    assert {(one.min_replicas, one.max_lag_s, one.ping_ms) for one in servers(made)} == {(0, 10, 10_000)}


def test_an_operators_own_minimum_of_replicas_is_no_fence() -> None:
    made = Deployment()
    master(made).configure({"min-replicas-to-write": "1"})
    configure(made, "s3", "s2", "s1", durable={made.name: 0})
    made.advance(40)
    assert master(made).min_replicas == 1
