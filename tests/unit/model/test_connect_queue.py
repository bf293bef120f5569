"""A start with many masters: who is connected to first, and from when on silence counts
(model/connect_queue.py)."""

from __future__ import annotations

from tests.unit.model.given import DOWN_AFTER_MS, MASTER, NAME, R1, Given, beside, given
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.connect_queue import AT_ONCE, HANGS_MS
from trio_sentinel.model.decide.liveness import ANSWER_MS
from trio_sentinel.model.values import Address, Channel, PeerLink, ServerLink

MANY = tuple(f"m{number:03}" for number in range(AT_ONCE + 36))
MASTERS = {beside(MASTER, number) for number in range(len(MANY))}


def dialled(effects: list[fx.OpenLink]) -> list[Address]:
    """The addresses of command connections, in order."""
    return [one.address for one in effects if one.channel is Channel.COMMAND]


def slow() -> tuple[Given, list[fx.OpenLink]]:
    """A start at which nothing is connected unless the test says so, and the connections that are under way."""
    kit = given(names=MANY, settled=False, replicas=1, peers=1)
    kit.muted.add(fx.OpenLink)
    return kit, kit.restart().all(fx.OpenLink)


def test_every_master_is_connected_to_before_any_replica_or_sentinel() -> None:
    kit = given(names=MANY, settled=False)
    first = dialled(kit.restart().all(fx.OpenLink))
    assert set(first[: len(MANY)]) == MASTERS
    assert len(first) > len(MANY)


def test_only_some_connections_are_under_way_at_a_time() -> None:
    kit, begun = slow()
    assert len(dialled(begun)) == AT_ONCE
    one = begun[0]
    more = kit.hear(i.LinkOpened(one.link, Channel.COMMAND, "10.0.1.1")).all(fx.OpenLink)
    assert len(dialled(more)) == 1
    assert kit.hear(i.LinkLost(begun[1].link, Channel.COMMAND, "refused")).has(fx.OpenLink)


def test_attempts_that_hang_hold_up_the_others_for_a_moment_only() -> None:
    kit, begun = slow()
    assert set(dialled(begun)) < MASTERS
    more = kit.wait(HANGS_MS + 1).all(fx.OpenLink)
    assert set(dialled(begun + more)) > MASTERS


def test_a_master_that_nobody_has_tried_to_reach_is_not_down() -> None:
    kit, begun = slow()
    for _ in range(3 * DOWN_AFTER_MS // 400):  # each time this process gets a little time, it connects to one more
        one = begun.pop(0)
        kit.now_ms += 400
        heard = kit.hear(i.LinkOpened(one.link, Channel.COMMAND, "10.0.1.1"))
        begun += heard.all(fx.OpenLink)
        assert not heard.has(e.WentDown)
    assert not any(master.s_down for master in kit.engine.state.masters.values())


def test_a_master_that_never_answers_is_down_when_its_time_is_over_after_the_first_attempt() -> None:
    kit, _ = slow()
    kit.wait(HANGS_MS + 1)
    assert not kit.wait(DOWN_AFTER_MS - HANGS_MS - 1).has(e.WentDown)
    kit.wait(HANGS_MS + 1)
    assert all(master.s_down for master in kit.engine.state.masters.values())


def test_masters_that_answer_get_only_pings_until_all_were_tried() -> None:
    kit, begun = slow()
    one = begun[0].link
    heard = kit.hear(i.LinkOpened(one, Channel.COMMAND, "10.0.1.1"))
    assert [effect.link for effect in heard.all(fx.SendPing)] == [one]
    assert not heard.has(fx.PollInfo)
    assert not heard.has(fx.SayHello)
    assert fx.PollInfo(one) in kit.wait(4 * HANGS_MS).all(fx.PollInfo)


def test_who_answers_the_first_ping_over_a_new_connection_is_not_down() -> None:
    """This process was busy, and could try again only at the end of the time."""
    kit = given()
    lost_ms = kit.now_ms
    kit.muted.add(fx.OpenLink)
    link = ServerLink(NAME, MASTER)
    kit.hear(i.LinkLost(link, Channel.COMMAND, "reset"))
    kit.wait(DOWN_AFTER_MS - 1, look=False)
    kit.muted.add(fx.SendPing)
    kit.hear(i.LinkOpened(link, Channel.COMMAND, "10.0.1.1"))
    assert not kit.wait_until(lost_ms + DOWN_AFTER_MS + ANSWER_MS - 1).has(e.WentDown)
    kit.hear(i.PingAnswered(link, "PONG"))
    assert not kit.wait(DOWN_AFTER_MS - 1).has(e.WentDown)


def test_who_does_not_answer_over_a_new_connection_is_down_soon() -> None:
    kit = given()
    kit.muted |= {fx.OpenLink, fx.SendPing}
    for link in (ServerLink(NAME, R1), PeerLink(next(iter(kit.peers)))):
        kit.hear(i.LinkLost(link, Channel.COMMAND, "reset"))
    kit.wait(DOWN_AFTER_MS - 1, look=False)
    for link in (ServerLink(NAME, R1), PeerLink(next(iter(kit.peers)))):
        kit.hear(i.LinkOpened(link, Channel.COMMAND, "10.0.1.1"))
    assert len(kit.wait(ANSWER_MS + 1).all(e.WentDown)) == 2
