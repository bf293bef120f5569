"""``host_after``: a silent host is marked as down in half a second, and a busy server is not."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, P1, P2, R1, Given, given
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.observe.support import support_of
from trio_sentinel.model.servers.durable import choice
from trio_sentinel.model.settings import Detect, ExtraSettings


def watching() -> Given:
    return given(extras=ExtraSettings(detect=Detect(host_after=0.5)))


def test_five_misses_mark_the_master_as_down_and_a_pong_ends_that() -> None:
    kit = watching()
    kit.servers[MASTER].acknowledges = False
    since_ms = kit.silence(MASTER)
    assert not kit.wait_until(since_ms + 499).has(e.WentDown)
    down = kit.wait(3).one(e.WentDown)
    assert (down.host_silent, down.why[:18]) == (True, "its host is silent")
    assert MASTER not in choice.reachable(kit.engine._s, kit.master)
    assert not kit.wait(6000).has(e.CameBack)
    kit.servers[MASTER].pong = "PONG"
    assert kit.wait(20_000).has(e.CameBack)


def test_a_busy_server_has_all_of_down_after_milliseconds() -> None:
    kit = watching()
    heard = kit.wait_until(kit.silence(MASTER) + kit.master.settings.down_after_ms)
    assert heard.has(fx.ProbeHost)
    assert not heard.has(e.WentDown)
    assert not kit.wait(2).one(e.WentDown).host_silent


def test_only_misses_in_a_row_count() -> None:
    kit = watching()
    kit.silence(MASTER)
    for acknowledges, length_ms in [(False, 400), (True, 100)] * 4:
        kit.servers[MASTER].acknowledges = acknowledges
        assert not kit.wait(length_ms).has(e.WentDown)


def test_a_sentinel_that_gets_no_cpu_needs_as_many_probes() -> None:
    kit = watching()
    kit.servers[MASTER].acknowledges = False
    kit.silence(MASTER)
    assert not any(kit.stall(700).has(e.WentDown) for _ in range(4))


@pytest.mark.parametrize(
    ("kit", "address"), [(given, MASTER), (watching, R1)], ids=["without the setting", "a replica"]
)
def test_no_host_is_probed(kit, address) -> None:
    kit = kit()
    kit.silence(address)
    assert not kit.wait(3000).has(fx.ProbeHost)


@pytest.mark.parametrize("acknowledges", [False, True])
def test_a_partitioned_sentinel_knows_that_it_is_in_a_minority(acknowledges: bool) -> None:
    kit = watching()
    kit.wait(10)
    for peer in (P1, P2):
        kit.hello(peer)
        kit.peers[peer].silent()
        kit.peers[peer].acknowledges = acknowledges
    kit.wait(1600)
    assert support_of(kit.engine._s, kit.master).in_minority is not acknowledges
