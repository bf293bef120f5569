"""Only a new deployment gets a master without an election, and a sentinel without state cannot tell that it is new."""

from __future__ import annotations

import itertools

import pytest
import trio

from tests.unit.serve.deployment import SENTINELS, Deployment
from tests.unit.serve.fakes import CONF, ME, OTHER
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address
from trio_sentinel.serve.start import find_master

WAITS, DETACHED = "waits", "detached"
BALANCER = Address("sentinels", 26379)


async def role(deployment: Deployment, *given: Address, count: int = 0):
    with trio.move_on_after(60):
        return await find_master(deployment.client(*given, count=count), CONF, 1, deployment.write, starting=True)
    return WAITS


def balance(deployment: Deployment, monkeypatch) -> None:
    """`BALANCER` leads to each running sentinel in turn."""
    turns = itertools.cycle([place for place in SENTINELS if deployment.nodes[place].is_up])

    async def connect(host: str, port: int):
        return await deployment.connect(*(next(turns) if (host, port) == BALANCER else (host, port)))

    monkeypatch.setattr(trio, "open_tcp_stream", connect)


@pytest.mark.parametrize("durable", [0, 1])
@pytest.mark.parametrize("is_balanced", [False, True])
@pytest.mark.parametrize(("running", "expected"), [(1, WAITS), (2, None), (3, None)])
async def test_the_first_start_needs_a_majority_of_the_configured_sentinels(
    deployment: Deployment, autojump_clock, monkeypatch, durable, is_balanced, running, expected
) -> None:
    deployment.report(durable=durable, peers={})
    for sentinel in deployment.sentinels[running:]:
        sentinel.is_up = False
    balance(deployment, monkeypatch)
    assert await (role(deployment, BALANCER, count=3) if is_balanced else role(deployment)) == expected
    assert expected is None or "first start of the master: 1 of the required 2 answer" in deployment.log[0]


@pytest.mark.parametrize("is_balanced", [False, True])
@pytest.mark.parametrize(
    ("durable", "evidence", "expected"),
    [
        (1, {"replicas": {OTHER: "s_down,slave"}}, DETACHED),
        (1, {"fields": {"config-epoch": "3"}}, DETACHED),
        (0, {"replicas": {OTHER: "s_down,slave"}}, WAITS),
    ],
)
async def test_one_sentinel_that_knows_of_data_outweighs_two_without_state(
    deployment: Deployment, autojump_clock, monkeypatch, is_balanced, durable, evidence, expected
) -> None:
    deployment.report(durable=durable, peers={}, master=ME)
    for name, value in {**evidence, "delay_s": 0.5}.items():
        setattr(deployment.sentinels[2], name, value)
    balance(deployment, monkeypatch)
    found = await (role(deployment, BALANCER, count=3) if is_balanced else role(deployment))
    assert (DETACHED if isinstance(found, Address) and detach_address.is_mark(found) else found) == expected


@pytest.mark.parametrize(
    ("durable", "third", "expected"),
    [
        (1, "down", WAITS),
        (1, "slow", OTHER),
        (1, "forgotten", OTHER),
        (1, "only its sentinel down", OTHER),
        (0, "down", OTHER),
    ],
)
async def test_an_empty_replica_needs_enough_sentinels_that_remember_their_votes(
    deployment: Deployment, autojump_clock, durable, third, expected
) -> None:
    deployment.report(durable=durable, master=OTHER, replicas={ME: "s_down,slave"})
    deployment.other.info["min_slaves_good_slaves"] = "1" if third == "only its sentinel down" else "0"
    old, rebuilt, missing = deployment.sentinels
    missing.is_up, missing.delay_s = third == "slow", 0.5
    for sentinel in (old, rebuilt) if third == "forgotten" else (rebuilt,):
        del sentinel.peers[SENTINELS[2]]
    assert await role(deployment) == expected
    assert expected == OTHER or "trio-sentinel forget mymaster" in deployment.log[0]


@pytest.mark.parametrize("durable", [0, 1])
async def test_a_rebuilt_master_follows_its_successor_although_its_sentinel_has_not_met_the_others(
    deployment: Deployment, autojump_clock, monkeypatch, durable
) -> None:
    deployment.report(durable=durable, peers={})
    for sentinel in deployment.sentinels[1:]:
        sentinel.master, sentinel.replicas, sentinel.fields = OTHER, {ME: "s_down,slave"}, {"config-epoch": "1"}
    balance(deployment, monkeypatch)
    assert await role(deployment, BALANCER, count=3) == OTHER
    assert not deployment.requests("FAILOVER")
