"""The log tells what keeps a failover from working, also before one is needed: once, while it lasts."""

from __future__ import annotations

from typing import Any, cast

import pytest
from attrs import frozen

from tests.unit.model.given import MASTER, R1, R2, Given, given, master_info, replica_info
from trio_sentinel.model.observations import Observations
from trio_sentinel.model.state import SentinelState
from trio_sentinel.model.values import Level
from trio_sentinel.runtime import health_warnings
from trio_sentinel.runtime.health_warnings import HealthWarnings


@frozen
class ModelOf:
    kit: Given

    @property
    def state(self) -> SentinelState:
        return self.kit.engine.state

    @property
    def observations(self) -> Observations:
        return self.kit.engine.observations

    def now_ms(self) -> int:
        return self.kit.now_ms


def forewarnings(kit: Given) -> tuple[HealthWarnings, list[str]]:
    lines: list[str] = []

    def log(level: Level, text: str) -> None:
        lines.append(text)

    return HealthWarnings(cast(Any, ModelOf(kit)), log), lines


async def test_a_reason_is_told_once_while_it_lasts_and_again_when_it_returns() -> None:
    kit = given()
    ahead, lines = forewarnings(kit)
    await ahead.look()
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=12_000))
    await ahead.look()
    assert lines == []  # it may be over in a moment
    for _ in range(3):
        await ahead.look()
    told = (
        "mymaster: 10.0.0.2:6379: it has had no link to the master for 12 s. "
        "Check the replica's log, its masterauth, and its network path to the master"
    )
    assert lines == [told]
    kit.info(R1, replica_info())
    await ahead.look()
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=12_000))
    await ahead.look()
    await ahead.look()
    assert lines == [told, told]


async def test_an_old_master_that_is_back_has_time_to_become_a_replica() -> None:
    kit = given(replicas=1)
    ahead, lines = forewarnings(kit)
    kit.info(R1, master_info())
    for _ in range(4):
        await ahead.look()
    assert lines == []
    await ahead.look()
    await ahead.look()
    assert [line[:40] for line in lines] == ["mymaster: 0 of 1 replicas could be promo"]


async def test_why_a_dead_master_is_not_replaced_is_told_once() -> None:
    kit = given()
    ahead, lines = forewarnings(kit)
    for address in (R1, R2, MASTER):
        kit.silence(address)
    kit.wait(20_000)
    for _ in range(3):
        await ahead.look()
    assert kit.master.s_down
    assert [line[:40] for line in lines] == [
        "mymaster: 1 of 3 sentinels see the maste",
        "mymaster: 0 of 2 replicas could be promo",
    ]  # that each is down, events have told


async def test_what_stands_in_the_way_is_told_again_when_the_master_dies() -> None:
    kit = given()
    ahead, lines = forewarnings(kit)
    for peer in kit.peers.values():
        peer.silent()
    kit.wait(20_000)
    for _ in range(3):
        await ahead.look()
    kit.master_down()
    kit.wait(20_000)
    for _ in range(3):
        await ahead.look()
    told = [line.partition("Down: ")[2].partition(",")[0] for line in lines if "could agree" in line]
    assert told == ["10.0.1.2:26379 for 20 s", "10.0.1.2:26379 for 45 s"]


async def test_a_reason_is_confirmed_before_its_master_has_another_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    kit = given()
    ahead, lines = forewarnings(kit)
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=12_000))
    await ahead.look()
    monkeypatch.setattr(health_warnings, "AT_ONCE", 0)
    await ahead.look()
    assert len(lines) == 1
