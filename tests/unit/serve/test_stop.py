"""What a server does between SIGTERM and its shutdown, when others stop at the same time."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio
from attrs import evolve
from trio.testing import MockClock

from tests.unit.serve.fakes import CONF, FOLLOWER, ME, OTHER, THIRD, FakeSentinels
from trio_sentinel.model.values import Address
from trio_sentinel.serve.rules import Replica, Standing
from trio_sentinel.serve.stop import INSIST_S, LINGER_S, TOGETHER_S, Shutdown, end_drain, step_down
from trio_sentinel.serve.stop_fence import pause_if_master

LINKED = {CONF.here: {"role": "slave", "master_link_status": "up"}}
APPENDING = {"role": "master", "loading": "0", "aof_enabled": "1", "aof_last_write_status": "ok"}
PAUSE = "CLIENT PAUSE 10000 WRITE"


def as_replica() -> FakeSentinels:
    sentinels = FakeSentinels(now=Standing(address=OTHER, replicas=(evolve(FOLLOWER, address=ME),)), infos=LINKED)
    sentinels.name_master(OTHER)
    return sentinels


async def seconds(sentinels: FakeSentinels) -> float:
    began = trio.current_time()
    await step_down(sentinels, CONF, sentinels.write)
    return trio.current_time() - began


async def stop_until_named(sentinels: FakeSentinels, after_s: float) -> None:
    """The server begins to stop, and the sentinels advertise it as the master only later."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(seconds, sentinels)
        await trio.sleep(after_s)
        sentinels.now = Standing(address=ME, replicas=(FOLLOWER,))
        sentinels.name_master(ME)


async def test_a_replica_is_drained_and_outlasts_a_master_that_stops_too(autojump_clock: MockClock) -> None:
    sentinels = as_replica()
    assert TOGETHER_S <= await seconds(sentinels) < 2
    assert (sentinels.drained, sentinels.orders) == ([ME], [])


@pytest.mark.parametrize(
    ("durable", "other", "stays"),
    [
        (1, {"full_sync": True}, True),
        (1, {"loading": True}, True),
        (0, {"full_sync": True}, False),
        (1, {"full_sync": True, "drained": True}, False),
        (1, {"answers": False}, False),
        (1, {"unlinked_s": 60}, False),
    ],
)
async def test_the_last_replica_in_sync_stays_until_another_has_caught_up(
    autojump_clock: MockClock, durable: int, other: dict, stays: bool
) -> None:
    sentinels, me = as_replica(), evolve(FOLLOWER, address=ME)
    sentinels.now = Standing(address=OTHER, durable=durable, replicas=(me, Replica(address=THIRD, **other)))

    async def catch_up() -> None:
        await trio.sleep(15)
        sentinels.now = evolve(sentinels.now, replicas=(me, evolve(FOLLOWER, address=THIRD)))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(catch_up)
        assert await seconds(sentinels) == pytest.approx(15 if stays else TOGETHER_S, abs=0.9)
    assert len(sentinels.log) == stays


async def test_without_sentinels_a_replica_stays_while_it_has_its_link(autojump_clock: MockClock) -> None:
    sentinels = as_replica()
    sentinels.now = None
    assert LINGER_S <= await seconds(sentinels) < LINGER_S + 1
    sentinels.infos = {}
    assert await seconds(sentinels) == 0


async def test_a_replica_that_is_promoted_while_it_stops_switches_over(autojump_clock: MockClock) -> None:
    sentinels = as_replica()
    sentinels.now = evolve(sentinels.now, failing_over=True)
    sentinels.obey = lambda _: sentinels.name_master(THIRD) or ""
    await stop_until_named(sentinels, after_s=3)
    assert sentinels.told.named == THIRD


async def test_a_master_waits_for_the_sentinels_while_one_of_them_answers(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(now=None, named_by_a_minority=ME)
    sentinels.name_master(None)
    sentinels.obey = lambda _: sentinels.name_master(OTHER) or ""
    await stop_until_named(sentinels, after_s=5)
    assert sentinels.told.named == OTHER


async def test_a_master_stops_soon_if_no_sentinel_answers(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(now=None)
    sentinels.name_master(None)
    assert await seconds(sentinels) == 2


async def test_a_master_is_drained_after_its_switchover(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    sentinels.obey = lambda _: sentinels.name_master(OTHER) or ""
    await seconds(sentinels)
    assert sentinels.drained == [ME]


async def test_a_master_whose_replicas_are_stopping_pauses_writes_immediately(autojump_clock: MockClock) -> None:
    replicas = (evolve(FOLLOWER, drained=True),)
    sentinels = FakeSentinels(now=Standing(address=ME, replicas=replicas), infos={CONF.here: {"role": "master"}})
    assert await seconds(sentinels) == 0
    await pause_if_master(sentinels, CONF)
    assert (sentinels.orders, sentinels.commands) == ([], [PAUSE])


async def test_sigterm_is_repeated_when_the_first_rewrite_has_ended(tmp_path: Path, autojump_clock: MockClock) -> None:
    conf, signals = evolve(CONF, aof_dir=str(tmp_path)), []
    await trio.Path(tmp_path, "temp-appendonly.aof.incr").touch()
    info = {"aof_enabled": "1", "aof_last_write_status": "ok", "aof_rewrite_in_progress": "1"}
    sentinels = FakeSentinels(infos={conf.here: info})
    shutdown = Shutdown(sentinels, conf, sentinels.write)
    await shutdown.prepare()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(shutdown.insist, lambda: signals.append(trio.current_time()))
        await trio.sleep(60)
        assert (signals, len(sentinels.log), shutdown.is_appending) == ([], 1, False)
        info["aof_rewrite_in_progress"] = "0"
        await trio.sleep(1)
        assert (len(signals), shutdown.is_appending) == (1, True)
        await trio.sleep(INSIST_S)
        assert len(signals) == 2 and "has not stopped" in sentinels.log[-1]
        nursery.cancel_scope.cancel()


async def test_a_server_whose_append_only_file_was_disabled_saves_a_last_dump() -> None:
    conf = evolve(CONF, appendonly=True, skips_last_dump=True)
    for enabled, commands in (("1", []), ("0", ["CONFIG SET shutdown-on-sigterm default"])):
        sentinels = FakeSentinels(infos={conf.here: {"aof_enabled": enabled, "loading": "0"}})
        await Shutdown(sentinels, conf, sentinels.write).prepare()
        assert sentinels.commands == commands


@pytest.mark.parametrize(
    ("settings", "loading"), [({}, "1"), ({"appendonly": False}, "0"), ({"skips_last_dump": False}, "0")]
)
async def test_no_other_server_is_made_to_save_a_dump(settings: dict, loading: str) -> None:
    conf = evolve(CONF, **{"appendonly": True, "skips_last_dump": True} | settings)
    sentinels = FakeSentinels(infos={conf.here: {"aof_enabled": "0", "loading": loading}})
    await Shutdown(sentinels, conf, sentinels.write).prepare()
    assert not sentinels.commands


@pytest.mark.parametrize(
    ("change", "claims"),
    [
        ({}, {"is_appending", "is_master"}),
        ({"aof_last_write_status": "err"}, {"is_master"}),
        ({"aof_enabled": "0"}, {"is_master"}),
        ({"aof_enabled": "0", "loading": "1"}, set()),
        ({"role": "slave", "master_link_status": "up"}, {"is_appending", "is_in_sync"}),
        ({"role": "slave", "master_link_status": "down"}, {"is_appending"}),
    ],
)
async def test_a_stop_claims_only_what_the_server_last_reported(change: dict, claims: set[str]) -> None:
    sentinels = FakeSentinels(infos={CONF.here: APPENDING | change})
    shutdown = Shutdown(sentinels, CONF, sentinels.write)

    def claimed() -> set[str]:
        return {name for name in ("is_appending", "is_master", "is_in_sync") if getattr(shutdown, name)}

    assert not claimed()
    await shutdown.prepare()
    assert (claimed(), sentinels.commands) == (claims, [] if "role" in change else [PAUSE])
    shutdown.sentinels = Unanswering()
    await shutdown.prepare()
    assert not claimed()


class Unanswering(FakeSentinels):
    """With a server that does not answer."""

    async def info(self, server: Address) -> None:
        await trio.lowlevel.checkpoint()


async def test_a_replica_that_does_not_answer_is_of_no_use_to_its_master(autojump_clock: MockClock) -> None:
    replicas = (evolve(FOLLOWER, address=ME), Replica(address=THIRD, full_sync=True))
    sentinels = Unanswering(now=Standing(address=OTHER, durable=1, replicas=replicas))
    sentinels.name_master(OTHER)
    with trio.fail_after(TOGETHER_S / 2):
        await seconds(sentinels)


@pytest.mark.parametrize("kind", [Unanswering, FakeSentinels], ids=["saves its dump", "waits for replicas"])
async def test_a_server_that_is_shutting_down_gets_no_further_signal(kind: type, autojump_clock: MockClock) -> None:
    sentinels = kind(infos={CONF.here: {"shutdown_in_milliseconds": "9000"}})
    with trio.move_on_after(3 * INSIST_S):
        await Shutdown(sentinels, CONF, sentinels.write).insist(pytest.fail)


async def test_a_master_that_ignores_sigterm_is_paused_again_in_time(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(infos={CONF.here: APPENDING})
    with trio.move_on_after(12):
        await Shutdown(sentinels, CONF, sentinels.write).insist(lambda: sentinels.commands.append("SIGTERM"))
    assert (sentinels.commands, len(sentinels.log)) == ([PAUSE, "SIGTERM"] * 2, 1)


@pytest.mark.parametrize("is_before_signal", [True, False])
async def test_a_master_without_its_first_file_stays_paused_and_claims_no_clean_stop(
    is_before_signal: bool, tmp_path: Path, autojump_clock: MockClock
) -> None:
    await trio.Path(tmp_path, "temp-appendonly.aof.incr").touch()
    info = APPENDING | {"aof_rewrite_in_progress": str(int(is_before_signal))}
    sentinels = FakeSentinels(infos={CONF.here: info})
    await (shutdown := Shutdown(sentinels, evolve(CONF, aof_dir=str(tmp_path)), sentinels.write)).prepare()
    assert shutdown.is_appending is not is_before_signal
    info["aof_rewrite_in_progress"], sentinels.commands = "1", []
    with trio.move_on_after(2 * INSIST_S):
        await shutdown.insist(pytest.fail)
    assert (shutdown.is_appending, set(sentinels.commands)) == (False, {PAUSE})


@pytest.mark.parametrize(("role", "stays_s"), [("master", LINGER_S), ("slave", 0)])
async def test_a_replica_that_was_just_promoted_stays_for_sentinels_that_have_gone(
    role: str, stays_s: float, autojump_clock: MockClock
) -> None:
    class Leaving(FakeSentinels):
        async def standing(self, **_: bool) -> Standing | None:
            return None if self.drained else self.now

    sentinels = Leaving(now=as_replica().now, infos={CONF.here: {"role": role}})
    sentinels.name_master(OTHER)
    await trio.sleep(60)
    assert await seconds(sentinels) == pytest.approx(stays_s, abs=0.9)


async def test_a_stop_neither_replaces_an_operators_drain_nor_drains_another_server(autojump_clock: MockClock) -> None:
    sentinels, replicas = as_replica(), (evolve(FOLLOWER, address=THIRD), evolve(FOLLOWER, address=ME, drained=True))
    sentinels.now = evolve(sentinels.now, replicas=replicas)
    await trio.sleep(60)
    assert await seconds(sentinels) >= TOGETHER_S
    assert not sentinels.drained


async def test_a_server_ends_only_its_own_drain(autojump_clock: MockClock) -> None:
    class Draining(FakeSentinels):
        async def drained_by_serve(self) -> list[Address]:
            return [OTHER, ME]

    await end_drain(sentinels := Draining(), CONF)
    assert sentinels.orders == [f"RETURN {ME} REASON the server has stopped"]
