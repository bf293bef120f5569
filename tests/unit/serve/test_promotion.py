"""When a starting master is promoted, and when its signal file is removed."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import trio
from attrs import define, evolve
from trio.testing import MockClock

from tests.unit.serve.fakes import CONF, ME, OTHER, FakeSentinels
from trio_sentinel.client.connection import CLOSED, NoAnswer
from trio_sentinel.model.values import Address
from trio_sentinel.serve.data_files import SIGNAL_FILE, exists
from trio_sentinel.serve.promotion import PATIENCE_S, become_master
from trio_sentinel.serve.server_conf import DETACHED, ServerConf
from trio_sentinel.wire.replies import ErrorText


@define
class Starting(FakeSentinels):
    """With a server that has just started."""

    leader: Address | None = DETACHED
    loading: bool = False
    answers: bool = True
    refusal: str = ""

    async def info(self, server: Address) -> Any:
        await trio.lowlevel.checkpoint()
        info = {"role": "master", "loading": str(int(self.loading))}
        if self.leader is not None:
            info |= {"role": "slave", "master_host": self.leader.host, "master_port": str(self.leader.port)}
        return info if self.answers else None

    async def tell(self, server: Address, *words: str) -> Any:
        if self.refusal == CLOSED.text:
            raise NoAnswer(server, CLOSED)
        if self.refusal:
            return ErrorText(self.refusal)
        self.leader = None
        return await FakeSentinels.tell(self, server, *words)


@pytest.fixture
def conf(tmp_path: Path) -> ServerConf:
    (tmp_path / SIGNAL_FILE).touch()
    return evolve(CONF, dump=str(tmp_path / "dump.rdb"), has_replicaof=True)


def finishes(sentinels: Starting, conf: ServerConf) -> bool:
    """Whether the start is complete within three times the only time limit."""

    async def run() -> bool:
        with trio.move_on_after(3 * PATIENCE_S) as scope:
            await become_master(sentinels, conf, sentinels.write)  # type: ignore[arg-type]
        return not scope.cancelled_caught

    return trio.run(run, clock=MockClock(autojump_threshold=0.01 if sentinels.told.named == OTHER else 0))


@pytest.mark.parametrize("has_line", [True, False])
def test_the_signal_file_stays_until_the_master_has_loaded_its_data(conf: ServerConf, has_line: bool) -> None:
    conf = evolve(conf, has_replicaof=has_line)
    sentinels = Starting(loading=True, leader=DETACHED if has_line else None)
    assert not finishes(sentinels, conf)
    assert exists(conf, SIGNAL_FILE)
    assert sentinels.commands == sentinels.log == []
    sentinels.loading = False
    assert finishes(sentinels, conf)
    assert sentinels.commands == ["REPLICAOF NO ONE"] * has_line
    assert not exists(conf, SIGNAL_FILE)


def test_a_master_that_was_replaced_meanwhile_is_not_promoted(conf: ServerConf) -> None:
    sentinels = Starting()
    sentinels.name_master(OTHER)
    assert finishes(sentinels, conf)
    assert not sentinels.commands
    assert not exists(conf, SIGNAL_FILE)


@pytest.mark.parametrize(
    "leader",
    [OTHER, Address(DETACHED.host, 7000), Address("127.0.0.5", 0)],
    ids=["attached", "locally", "in an election"],
)
def test_a_server_that_a_sentinel_has_reconfigured_is_not_promoted(conf: ServerConf, leader: Address) -> None:
    sentinels = Starting(leader=leader)
    assert not finishes(sentinels, conf)
    assert not sentinels.commands


@pytest.mark.parametrize("refusal", ["NOPERM", CLOSED.text])
def test_a_refused_promotion_is_reported_once(conf: ServerConf, refusal: str) -> None:
    sentinels = Starting(refusal=refusal)
    assert not finishes(sentinels, conf)
    (line,) = sentinels.log
    assert refusal in line
    assert SIGNAL_FILE in line
    assert "+replicaof" in line
    assert exists(conf, SIGNAL_FILE)


def test_a_running_master_that_cannot_be_queried_does_not_keep_the_signal_file(conf: ServerConf) -> None:
    assert finishes(Starting(answers=False), evolve(conf, has_replicaof=False))
    assert not exists(conf, SIGNAL_FILE)


def test_a_server_is_promoted_only_while_the_sentinels_advertise_it() -> None:
    sentinels, conf = Starting(), evolve(CONF, has_replicaof=True)
    sentinels.name_master(None)
    assert not finishes(sentinels, conf)
    assert not sentinels.commands
    sentinels.name_master(ME)
    assert finishes(sentinels, conf)
    assert sentinels.commands == ["REPLICAOF NO ONE"]


async def test_the_signal_file_outlasts_a_short_silence_during_a_long_load(
    conf: ServerConf, nursery: trio.Nursery, autojump_clock: MockClock
) -> None:
    sentinels = Starting(loading=True, leader=None)
    nursery.start_soon(become_master, sentinels, evolve(conf, has_replicaof=False), sentinels.write)
    for sentinels.answers in (False, True, False):
        await trio.sleep(PATIENCE_S - 1)
    assert exists(conf, SIGNAL_FILE)
