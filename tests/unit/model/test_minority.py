"""No operator command reports success from a minority, not even in the first moment of a partition."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, Heard, given, peer_address
from tests.unit.model.test_rescue import dead_end
from tests.unit.model.test_standing_orders import OPS, drain, holds, pause, resume
from tests.unit.model.test_switchover import order
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.peers.silence import UNREACHABLE_MS
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.records.override_kinds import Drain, Forget
from trio_sentinel.model.values import PeerLink
from trio_sentinel.reports.rescue import plan_of_rescue
from trio_sentinel.reports.switchover import plan_of


def override(what: Drain | Forget, wait_ms: int = 0) -> Callable[[Given], Heard]:
    return lambda kit: kit.ask(
        lambda n: i.StandingOrderAsked(
            request=n, what=what, length_ms=60_000, origin=OPS, wall_ms=kit.wall_ms, wait_ms=wait_ms
        )
    )


COMMANDS: dict[str, Callable[[Given], Heard]] = {
    "pause": pause,
    "resume without a pause": resume,
    "drain": lambda kit: drain(kit, R1),
    "drain and wait": override(Drain(host=R1.host), 20_000),
    "forget": override(Forget(master=NAME, replica=R2)),
    "switchover to the master": lambda kit: order(kit, MASTER),
    "dry run": lambda kit: kit.ask(lambda n: i.RollCallAsked(n, (NAME,))),
}


def partitioned(*, peers: int = 2, silent: int = 2, ago_ms: int = 1) -> Given:
    kit = given(peers=peers, down_after_ms=30_000)
    kit.lose(R2)
    kit.wait(31_000)
    for script in list(kit.peers.values())[:silent]:
        script.silent()
    kit.wait(ago_ms)
    return kit


def reply(kit: Given, command: Callable[[Given], Heard]) -> str:
    heard = command(kit)
    heard.effects += kit.wait(UNREACHABLE_MS + 100).effects
    return heard.one(fx.Answer).error or "OK"


@pytest.mark.parametrize("ago_ms", [1, 6000])
@pytest.mark.parametrize("name", COMMANDS)
def test_a_minority_replies_noquorum(name: str, ago_ms: int) -> None:
    minority = because(Code.IN_MINORITY, usable=1, voters=3, sentinels=f"{peer_address(P1)}, {peer_address(P2)}")
    assert reply(partitioned(ago_ms=ago_ms), COMMANDS[name]).startswith(f"NOQUORUM {minority.text}")


def test_the_reply_of_a_minority_names_the_missing_sentinels() -> None:
    assert reply(partitioned(), COMMANDS["drain"]).startswith(
        "NOQUORUM This sentinel is in a minority: it reaches 1 of 3 sentinels, including itself. "
        "No answer from 10.0.1.2:26379, 10.0.1.3:26379"
    )


@pytest.mark.parametrize(("peers", "silent"), [(2, 1), (3, 2), (1, 1)])
def test_half_of_the_sentinels_are_enough(peers: int, silent: int) -> None:
    assert reply(partitioned(peers=peers, silent=silent), COMMANDS["drain and wait"]) == "OK"


def test_a_minority_records_a_pause_and_its_end_but_no_drain() -> None:
    kit = partitioned(ago_ms=6000)
    assert "is recorded here" in reply(kit, pause)
    assert holds(kit)
    assert "is recorded here" in reply(kit, resume)
    assert "is recorded here" not in reply(kit, COMMANDS["drain"])
    assert Drain(host=R1.host) not in kit.engine.state.standing


def test_after_a_partition_the_reply_waits_until_a_peer_has_named_the_master() -> None:
    kit = partitioned(ago_ms=20_000)
    kit.peers[P1].pong = "PONG"
    kit.hear(i.PingAnswered(PeerLink(P1), "PONG"))
    assert not COMMANDS["dry run"](kit).has(fx.Answer)
    assert not kit.wait(1500).has(fx.Answer)
    kit.hello(P1)
    assert kit.wait(100).one(fx.Answer).error is None


def test_a_pause_that_cannot_be_saved_is_not_confirmed_later() -> None:
    kit = partitioned()
    kit.saving = False
    assert "Failed to save" in reply(kit, pause)


def test_the_plans_refuse_before_the_others_are_marked_as_down() -> None:
    kit = dead_end()
    for run_id in (P1, P2):
        kit.peers[run_id].pong = None  # their last opinions are still fresh
    kit.wait(UNREACHABLE_MS + 1100)
    engine = kit.engine
    assert not any(peer.s_down for peer in kit.master.peers.values())
    assert plan_of_rescue(engine.state, engine.observations, kit.master, kit.now_ms).result == "refused"
    kit = partitioned(ago_ms=6000)
    for to in (None, MASTER):
        plan = plan_of(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms, to)
        assert [one.code for one in plan.reasons] == ["no-majority"]
