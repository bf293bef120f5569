"""``host_after``: a silent host is marked as down in half a second, and a busy server is not."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, given
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observations import Contact
from trio_sentinel.model.observe.support import support_of
from trio_sentinel.model.peers import silence
from trio_sentinel.model.servers import role_changes
from trio_sentinel.model.servers.durable import choice, fence
from trio_sentinel.model.settings import Detect, ExtraSettings
from trio_sentinel.model.values import Channel, ServerLink

LINK = ServerLink(NAME, MASTER)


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
    assert silence.answers(kit.engine._s, P1) is acknowledges


def after_misses(count: int) -> Given:
    kit = watching()
    kit.servers[MASTER].acknowledges = False
    kit.wait_until(kit.silence(MASTER) + 100 * count + 50)
    return kit


def test_the_misses_before_a_pong_do_not_count_for_the_next_ping() -> None:
    kit = after_misses(4)
    assert not kit.hear(i.PingAnswered(LINK, "PONG"), i.HostProbed(LINK, is_miss=True)).has(e.WentDown)
    kit.servers[MASTER].acknowledges = True
    assert not kit.wait_until(kit.silence(MASTER) + 1000).has(e.WentDown)


@pytest.mark.parametrize(("misses", "is_down"), [(4, False), (5, True)])
def test_a_new_connection_voids_the_misses_but_not_the_verdict(misses: int, is_down: bool) -> None:
    kit = after_misses(misses)
    kit.hear(i.LinkLost(LINK, Channel.COMMAND, "reset"), i.LinkOpened(LINK, Channel.COMMAND, "127.0.0.1"))
    kit.wait(300)
    assert kit.master.s_down is is_down


def test_the_result_for_a_server_that_was_removed_meanwhile_is_ignored() -> None:
    assert not watching().hear(i.HostProbed(ServerLink("removed", MASTER), is_miss=True)).has(e.WentDown)


def test_each_series_of_misses_begins_with_new_connection_attempts() -> None:
    kit, firsts = after_misses(0), []
    for kit.servers[MASTER].acknowledges in (False, False, True, False, False):
        firsts.append(kit.wait(100).one(fx.ProbeHost).is_first)
    assert firsts == [True, False, False, True, False]


@pytest.mark.parametrize(
    "event",
    [lambda kit: kit.wait(500), lambda kit: kit.lose(MASTER), lambda kit: kit.stall(2500)],
    ids=["the verdict", "no connection", "TILT"],
)
def test_the_probes_end(event) -> None:
    event(kit := after_misses(1))
    assert not kit.wait(300).has(fx.ProbeHost)


@pytest.mark.parametrize(("misses", "is_busy"), [(4, True), (5, False)])
def test_a_change_of_role_does_not_explain_a_silent_host(misses: int, is_busy: bool) -> None:
    kit = after_misses(misses)
    observed = kit.engine._s.server(kit.master)
    observed.role_change_at_ms = kit.now_ms
    assert role_changes.is_busy(kit.engine._s, kit.master, observed) is is_busy


@pytest.mark.parametrize(
    ("detect", "closed_at_ms"),
    [(Detect(), 6000), (Detect(host_after=0.5), 6000), (Detect(host_after=0.5, wait_for_fence=False), 0)],
)
def test_only_the_setting_skips_the_fence_because_a_silent_host_may_be_partitioned(detect, closed_at_ms) -> None:
    kit = given(extras=ExtraSettings(detect=detect))
    kit.servers[MASTER].acknowledges = False
    kit.wait_until(kit.silence(MASTER) + 600)
    for replica, until_ms in ((R1, 1000), (R2, 2000)):
        kit.engine._s.server(kit.master, replica).durability.contact = Contact(MASTER, until_ms, linked=False)
    assert fence.closed_at_ms(kit.engine._s, kit.master, [R1, R2]) == closed_at_ms
