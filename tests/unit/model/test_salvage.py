"""When a demotion salvages first, and what the result does to the report of the loss."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, master_info, replica_info
from tests.unit.model.test_divergence import (
    FIRST,
    FORK,
    RESTARTED,
    SECOND,
    after,
    follower,
    healthy,
    old_master,
    replace_master,
)
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.events import PromotionSent
from trio_sentinel.model.records.ledger import NO_END, Point
from trio_sentinel.model.records.loss import SalvagePlan, SalvageResult
from trio_sentinel.model.servers.data import salvage
from trio_sentinel.model.settings import ExtraSettings, Salvage
from trio_sentinel.model.values import Address, InfoReading, ServerLink

ENABLED = ExtraSettings(salvage=Salvage(dir="/salvage"))
LINK = ServerLink(NAME, MASTER)
SAVED = SalvageResult(point=Point("A", FORK + 90), fenced=True, path="/salvage/one", commands=2)


def demotion(kit: Given) -> fx.Repoint:
    """The next command to the old master, which is still a master."""
    kit.servers[MASTER].info = old_master(FORK + 30)
    return next(one for _ in range(40) for one in kit.wait(500).all(fx.Repoint) if one.link == LINK)


def planned() -> tuple[Given, SalvagePlan]:
    kit = replace_master(healthy(ENABLED))
    plan = demotion(kit).salvage
    assert plan is not None
    return kit, plan


def test_a_plan_says_whether_the_fork_is_estimated_from_a_file() -> None:
    kit = healthy(ENABLED)
    kit.info(R1, replica_info(run_id=FIRST, replid="A", keys=9, aof_bytes=100))
    kit.servers[R1].info = master_info(run_id=RESTARTED, replid="B", written_offset=0, keys=9, aof_bytes=110)
    for run_id in (P1, P1, P2):
        kit.hello(run_id, epoch=5, config_epoch=5, master=R1)
    plan = demotion(kit).salvage
    assert plan is not None and plan.is_fork_estimated and not planned()[1].is_fork_estimated


def test_without_the_setting_nothing_is_salvaged() -> None:
    assert demotion(replace_master(healthy())).salvage is None


def test_the_plan_has_the_timeline_of_the_new_master() -> None:
    assert planned()[1].kept == (Point("B", NO_END), Point("A", FORK))


@pytest.mark.parametrize(("offset", "salvaged"), [(FORK, {MASTER}), (FORK + 1, {MASTER, R2})])
def test_the_leader_salvages_the_old_master_and_a_replica_that_is_ahead(offset: int, salvaged: set[Address]) -> None:
    kit = healthy(ENABLED)
    other = kit.servers[R2].info
    assert other is not None
    kit.info(R2, replace(other, repl_offset=offset, priority=0))
    kit.wait(100)
    kit.failover()
    kit.wait(1000)
    assert any(isinstance(one, PromotionSent) for one in kit.log)
    heard = kit.info(R1, master_info(run_id=FIRST, replid="B", replid2="A", replid2_until=FORK + 1))
    assert {one.link.address for one in heard.all(fx.Repoint)} == {MASTER, R2}
    assert {one.link.address for one in heard.all(fx.Repoint) if one.salvage} == salvaged
    plan = heard.all(fx.Repoint)[0].salvage
    assert kit.info(R2, follower("B", 5000, run_id=SECOND)).has(fx.Announce) and kit.master.address == R1
    assert plan is not None and salvage.is_current(kit.engine.state, kit.engine.observations, NAME, plan)


def test_a_server_that_salvages_cannot_reach_is_demoted_without_one() -> None:
    kit, _ = planned()
    failed = i.SalvageEnded(LINK, SalvageResult(problem="refused"), unreachable=True)
    kit.hear(failed)
    assert demotion(kit).salvage is not None
    kit.hear(failed)
    assert demotion(kit).salvage is None
    assert after(kit, follower("A", 900_000), follower("B", 5000)).not_salvaged == "refused"


def _dies(kit: Given) -> None:
    kit.lose(R1)
    kit.wait(6000)


@pytest.mark.parametrize(
    "change",
    [
        _dies,
        lambda kit: kit.vote_asked(P1, 6, about=R1),
        lambda kit: kit.hello(P1, epoch=6, config_epoch=6, master=MASTER),
        lambda kit: kit.info(R1, master_info(run_id=RESTARTED, replid="C", keys=0)),
        lambda kit: kit.ask(lambda n: i.RemoveAsked(n, NAME)),
    ],
    ids=["the master dies", "an election", "another master", "the master restarts", "it is removed"],
)
def test_the_decision_to_demote_lapses(change: Callable[[Given], object]) -> None:
    kit, plan = planned()
    assert salvage.is_current(kit.engine.state, kit.engine.observations, NAME, plan)
    change(kit)
    assert not salvage.is_current(kit.engine.state, kit.engine.observations, NAME, plan)


@pytest.mark.parametrize(
    ("reading", "fork"),
    [
        (old_master(5000), Point("A", FORK)),
        (old_master(5000, replid="C", replid2="A", replid2_until=501), Point("A", 500)),
        (old_master(5000, replid="C", replid2="A", replid2_until=3001), Point("A", FORK)),
        (old_master(5000, replid="C"), None),
    ],
)
def test_the_fork_is_the_last_common_point(reading: InfoReading, fork: Point | None) -> None:
    assert salvage.fork_of(planned()[1], reading) == fork


@pytest.mark.parametrize(
    ("result", "summary", "path"),
    [
        (SAVED, "exactly 2 commands", "/salvage/one"),
        (replace(SAVED, path="", commands=0), "none", ""),
        (replace(SAVED, fenced=False, commands=None), "unknown", "/salvage/one"),
    ],
    ids=["writes", "only hellos", "the pause has lapsed"],
)
def test_the_report_has_what_the_salvage_counted(result: SalvageResult, summary: str, path: str) -> None:
    kit, _ = planned()
    kit.hear(i.SalvageEnded(LINK, result))
    loss = after(kit, follower("B", 5000))
    assert loss.amount.startswith(summary)
    assert loss.salvaged == path


def test_a_former_master_whose_data_cannot_be_placed_is_salvaged_as_a_replica_too() -> None:
    """It has restarted from an append-only file, and replicates from a server that is not the master."""
    kit = replace_master(healthy(ENABLED))
    astray = follower("X", 1, run_id=RESTARTED, master_host=R2.host, aof_bytes=10)
    kit.info(MASTER, astray)
    orders = (one for _ in range(200) for one in kit.wait(500).all(fx.Repoint) if one.link == LINK)
    assert next(orders).salvage is not None
