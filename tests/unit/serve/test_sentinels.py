"""How `serve` combines the replies of sentinels that are stale, down, or without their state."""

from __future__ import annotations

import pytest
import trio

from tests.unit.serve.deployment import SENTINELS, Deployment, Sentinel, override
from tests.unit.serve.fakes import CONF, ME, OTHER, THIRD
from trio_sentinel.errors import StartupError
from trio_sentinel.model.values import Address
from trio_sentinel.serve.rules import Standing, Vote, missing_majority
from trio_sentinel.serve.sentinels import MAX_REPLICAS, STOPPING, wait_named
from trio_sentinel.wire.fields import READ_REPLICAS

UNKNOWN, NOPERM = "ERR unknown subcommand", "NOPERM no permissions"
NO_MASTER = {"SENTINEL": "ERR No such master with that name"}


def keys_by_replica(standing: Standing) -> list[tuple[Address, bool | None]]:
    return sorted((one.address, one.has_keys) for one in standing.replicas)


@pytest.mark.parametrize(("name", "value"), [("is_up", False), ("master", THIRD), ("errors", NO_MASTER)])
async def test_the_standing_comes_from_a_sentinel_that_agrees(
    deployment: Deployment, name: str, value: object, autojump_clock
) -> None:
    deployment.sentinels[1].durable = 2
    setattr(deployment.sentinels[0], name, value)
    assert await deployment.client().standing() == Standing(address=ME, durable=2)
    assert await deployment.client(SENTINELS[0]).standing() is None


async def test_a_stock_sentinel_is_recognised(deployment: Deployment, autojump_clock) -> None:
    deployment.report(errors={"SENTINEL ORDERS": UNKNOWN, "SENTINEL EXPLAIN": UNKNOWN})
    assert await deployment.client().standing(thorough=True) == Standing(address=ME, is_stock=True)


async def test_for_an_empty_master_a_refused_list_of_replicas_is_not_an_empty_one(
    deployment: Deployment, autojump_clock
) -> None:
    deployment.report(errors={"SENTINEL REPLICAS": NOPERM})
    assert await deployment.client().standing(thorough=True) is None
    assert await deployment.client().standing() == Standing(address=ME)
    assert "no permissions" in await deployment.client().problems()


@pytest.mark.parametrize("knows_peers", [True, False])
async def test_an_empty_master_finds_the_replicas_of_all_sentinels(
    deployment: Deployment, knows_peers: bool, autojump_clock
) -> None:
    first, second, third = deployment.sentinels
    first.replicas, second.is_up = {OTHER: "slave"}, False
    third.replicas = {OTHER: "s_down,slave", THIRD: "slave", ME: "slave"}
    first.peers = first.peers if knows_peers else {}
    client = deployment.client(SENTINELS[0]) if knows_peers else deployment.client()
    assert keys_by_replica(await client.standing()) == [(OTHER, True)]
    assert keys_by_replica(await client.standing(thorough=True)) == [(THIRD, None), (OTHER, True)]


@pytest.mark.parametrize(
    ("flags", "errors", "asks"),
    [("s_down,slave", {}, True), ("slave", {"INFO": NOPERM}, True), ("slave", {}, False)],
    ids=["perhaps a foreign server", "refused", "not asked"],
)
async def test_a_replica_without_info_may_have_keys(
    deployment: Deployment, flags: str, errors: dict, asks: bool, autojump_clock
) -> None:
    deployment.report(replicas={OTHER: flags})
    deployment.other.errors = errors
    assert keys_by_replica(await deployment.client().standing(ask_replicas=asks)) == [(OTHER, None)]


async def test_replicas_beyond_the_limit_are_still_listed(deployment: Deployment, autojump_clock) -> None:
    replicas = {Address("many", 7000 + number): "slave" for number in range(MAX_REPLICAS + 1)}
    deployment.report(replicas=replicas)
    assert [one.address for one in (await deployment.client().standing()).replicas] == [*replicas]


async def test_only_a_replica_that_is_reported_as_wiped_counts_as_that(deployment: Deployment, autojump_clock) -> None:
    deployment.report(replicas={OTHER: "s_down,slave", THIRD: "s_down,slave"}, wiped=(THIRD,))
    assert [one.wiped for one in (await deployment.client().standing()).replicas] == [False, True]


@pytest.mark.parametrize(
    ("order", "paused", "drained"),
    [
        ("pause", True, False),
        ("pause mymaster", True, False),
        ("pause another", False, False),
        ("drain two", False, True),
        ("drain two:7000", False, True),
        ("drain two:7001", False, False),
    ],
)
async def test_an_override_applies_to_its_target(
    deployment: Deployment, order: str, paused: bool, drained: bool, autojump_clock
) -> None:
    deployment.report(replicas={OTHER: "slave"}, overrides=(override(order),))
    standing = await deployment.client().standing()
    assert (standing.paused, standing.replicas[0].drained) == (paused, drained)


async def test_the_drains_of_an_operator_are_not_taken_for_those_of_serve(
    deployment: Deployment, autojump_clock
) -> None:
    deployment.report(overrides=(override(f"drain {ME}", "maintenance"), override(f"drain {OTHER}", STOPPING)))
    deployment.sentinels[0].is_up = False
    assert await deployment.client().drained_by_serve() == [OTHER]
    assert await deployment.client(SENTINELS[0]).drained_by_serve() == []


@pytest.mark.parametrize("errors", [{}, {"SENTINEL GET": "IDONTKNOW"}, {"SENTINEL MYID": UNKNOWN}], ids=str)
async def test_peers_are_asked_until_there_is_a_majority(
    deployment: Deployment, errors: dict[str, str], autojump_clock
) -> None:
    deployment.report(durable=1, leader_epoch=5, fields={"config-epoch": "4"}, errors=errors)
    deployment.sentinels[1].delay_s = 1
    vote = Vote(master=ME, config_epoch=4, sentinels=3, durable=True, leader_epoch=5)
    assert await deployment.client(SENTINELS[0]).votes(ME) == [vote, vote]


async def test_in_the_default_mode_the_first_vote_is_enough(deployment: Deployment, autojump_clock) -> None:
    deployment.report(delay_s=1, peers={}, replicas={OTHER: "slave"}, errors={"SENTINEL EXPLAIN": UNKNOWN})
    deployment.sentinels[2].delay_s = 0
    assert await deployment.client().votes(ME) == [Vote(master=ME, configured=3, replicas=1)]


async def test_a_sentinel_with_two_addresses_is_configured_once(deployment: Deployment, autojump_clock) -> None:
    deployment.nodes[alias := Address("alias", 26379)] = deployment.sentinels[0]
    assert {one.configured for one in await deployment.client(alias, *SENTINELS).votes(ME)} == {3}


async def test_a_sentinel_with_two_addresses_is_no_majority(deployment: Deployment, autojump_clock) -> None:
    deployment.report(durable=1)
    deployment.nodes[alias := Address("alias", 26379)] = deployment.sentinels[0]
    deployment.sentinels[1].is_up, deployment.sentinels[2].errors = False, NO_MASTER
    assert len(await deployment.client(alias, SENTINELS[0]).votes(ME)) == 1


async def test_a_quick_sentinel_without_its_state_is_no_majority(deployment: Deployment, autojump_clock) -> None:
    deployment.report(durable=1, master=OTHER, delay_s=0.5)
    first = deployment.sentinels[0]
    first.master, first.peers, first.delay_s = ME, {}, 0
    votes = await deployment.client().votes(ME)
    assert [one.master for one in votes] == [ME, OTHER, OTHER] and missing_majority(ME, votes)


async def test_each_sentinel_is_asked_once_and_for_the_epoch_before_the_address(
    deployment: Deployment, autojump_clock
) -> None:
    """In the other order, a failover between the two replies would give the old master the new epoch."""
    deployment.report(durable=1)
    await deployment.client(SENTINELS[0]).votes(OTHER)
    asked = [line.split()[1] for line in deployment.requests("") if "MASTER" in line]
    assert asked == ["MASTER", "GET-MASTER-ADDR-BY-NAME"] * 3


async def test_a_discovery_port_is_refused(deployment: Deployment, autojump_clock) -> None:
    deployment.report(fields={READ_REPLICAS: ""})
    with pytest.raises(StartupError, match="sentinel-0:26379 is a discovery port"):
        await deployment.client(SENTINELS[0]).votes(ME)


@pytest.mark.parametrize(
    ("error", "result", "accepted"),
    [(NOPERM, "", 1), ("INPROG Failover in progress", "INPROG Failover in progress", 0)],
)
async def test_no_second_failover_is_started(
    deployment: Deployment, error: str, result: str, accepted: int, autojump_clock
) -> None:
    deployment.sentinels[0].errors = {"SENTINEL": error}
    assert await deployment.client().order("FAILOVER", "mymaster") == result
    assert len(deployment.requests("FAILOVER")) == accepted


async def test_a_drain_counts_only_if_a_sentinel_accepts_it(deployment: Deployment, autojump_clock) -> None:
    assert await deployment.client().drain(ME)
    assert deployment.requests("DRAIN") == [f"SENTINEL DRAIN {ME} REASON {STOPPING}"]
    deployment.report(errors={"SENTINEL": UNKNOWN})
    assert not await deployment.client().drain(ME)
    deployment.report(is_up=False)
    assert not await deployment.client().drain(ME)


async def test_a_master_that_only_one_sentinel_advertises_is_noticed(deployment: Deployment, autojump_clock) -> None:
    deployment.sentinels[0].is_up, deployment.sentinels[1].master = False, OTHER
    assert await deployment.client().named_by_all() == {ME, OTHER}
    deployment.sentinels[1].errors = {"SENTINEL GET": "IDONTKNOW"}
    assert await deployment.client().named_by_all() == {ME, OTHER}
    deployment.sentinels[1].errors = NO_MASTER
    assert await deployment.client().named_by_all() == {ME}


async def test_a_new_master_ends_the_wait_even_if_it_came_first(deployment: Deployment, autojump_clock) -> None:
    client = deployment.client()
    before = client.told
    with trio.move_on_after(10) as waiting:
        await wait_named(client, other_than=ME)
    assert waiting.cancelled_caught
    deployment.report(master=OTHER)
    await client.changed(before)
    assert await wait_named(client, other_than=ME) == OTHER


async def test_only_the_supervised_server_may_take_long_to_answer(deployment: Deployment, autojump_clock) -> None:
    deployment.server.delay_s = deployment.other.delay_s = 10
    assert await deployment.client().info(CONF.here) == deployment.server.info
    assert await deployment.client().info(OTHER) is None


async def test_a_sentinel_that_closes_the_connection_is_not_taken_for_a_slow_one(
    deployment: Deployment, autojump_clock
) -> None:
    class Dying(Sentinel):
        def reply(self, words: list[str]) -> bytes:
            return b"" if "FAILOVER" in words else super().reply(words)

    deployment.nodes[SENTINELS[0]] = Dying()
    assert await deployment.client().order("FAILOVER", "mymaster") == "" and deployment.requests("FAILOVER")


async def test_a_switchover_gets_all_the_time_that_was_asked_for(deployment: Deployment, autojump_clock) -> None:
    class Slow(Sentinel):
        def reply(self, words: list[str]) -> bytes:
            self.delay_s = 50 if "SWITCHOVER" in words else 0
            return super().reply(words)

    deployment.nodes[SENTINELS[0]] = Slow()
    assert await deployment.client().order("SWITCHOVER", "mymaster", within_s=60) == ""
