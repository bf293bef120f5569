"""Load balancers get a notice before a master becomes a replica."""

from __future__ import annotations

import pytest

from tests.unit.model.given import NAME, P1, P2, R1, Given, given, master_info, replica_info
from tests.unit.model.test_handover import wait_for
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide.notices import LONGEST_MS
from trio_sentinel.model.settings import Balancers, ExtraSettings, PeerRules
from trio_sentinel.model.values import Notice, Proof, RunId
from trio_sentinel.wire import notices, readings


def catching_up(notice_s: float = 0.1) -> Given:
    """A coordinated failover has paused the writers, and its replica is one byte behind."""
    kit = given(extras=ExtraSettings(balancers=Balancers(notice=notice_s)), failover_timeout_ms=10_000)
    for script in kit.peers.values():
        script.votes = True
    kit.servers[R1].info = replica_info(repl_offset=999)
    kit.wait(11_000)
    kit.failover(coordinated=True)
    kit.wait(100)
    assert any(isinstance(event, e.WritersPaused) for event in kit.log)
    assert not kit.master.is_handing_over(kit.now_ms), "clients stay while the switchover can still be refused"
    kit.servers[R1].info = replica_info(repl_offset=1000)
    return kit


def test_the_master_hands_over_only_after_the_load_balancers_have_had_their_time() -> None:
    kit = catching_up()
    heard = wait_for(kit, e.HandoverAnnounced)
    assert {one.link.run_id for one in heard.all(fx.SendNotice)} == {P1, P2}
    assert kit.master.is_handing_over(kit.now_ms)
    assert not (heard.has(fx.HandOver) or kit.wait(99).has(fx.HandOver))
    assert kit.wait(1).one(fx.HandOver).at_once
    kit.servers[R1].info = master_info()
    wait_for(kit, e.PromotionPublished)
    assert not kit.master.is_handing_over(kit.now_ms)


def test_without_the_setting_there_is_no_notice() -> None:
    heard = catching_up(0).wait(50)
    assert heard.has(fx.HandOver) and not heard.has(fx.SendNotice)


def test_an_aborted_handover_withdraws_its_notice() -> None:
    kit = catching_up()
    wait_for(kit, e.HandoverAnnounced)
    heard = wait_for(kit, e.FailoverAborted)
    assert [one.notice.length_ms for one in heard.all(fx.SendNotice)] == [0, 0]
    assert not kit.master.is_handing_over(kit.now_ms)


def test_a_notice_ends_by_itself_and_only_its_sender_withdraws_it() -> None:
    kit = given()
    assert not kit.hear(i.NoticeHeard(Notice(P1, NAME, 0, 10**9))).has(fx.SendNotice)
    kit.hear(i.NoticeHeard(Notice(P2, NAME, 0, 0)))
    assert kit.master.is_handing_over(kit.now_ms + LONGEST_MS - 1)
    assert not kit.master.is_handing_over(kit.now_ms + LONGEST_MS)
    kit.hear(i.NoticeHeard(Notice(P1, NAME, 0, 0)))
    assert not kit.master.is_handing_over(kit.now_ms)


@pytest.mark.parametrize(
    ("notice", "proof", "counts"),
    [
        (Notice(P1, NAME, 3, 1000), Proof.LIVE, True),
        (Notice(P1, NAME, 3, 1000), Proof.NONE, False),
        (Notice(P1, NAME, 2, 1000), Proof.LIVE, False),
        (Notice(P1, "other", 3, 1000), Proof.LIVE, False),
        (Notice(RunId("f" * 40), NAME, 3, 1000), Proof.LIVE, False),
    ],
)
def test_only_a_peers_notice_about_the_current_master_counts(notice: Notice, proof: Proof, counts: bool) -> None:
    kit = given(epoch=3, config_epoch=3, peer_rules=PeerRules(proves=True, required=True))
    kit.hear(i.NoticeHeard(notice, proof))
    assert kit.master.is_handing_over(kit.now_ms) == counts


def test_a_notice_is_read_as_it_was_sent_and_is_no_hello() -> None:
    notice = Notice(P1, "a,\udcff", 3, 1000)
    payload = notices.message(notice)
    assert notices.in_message(payload) == notice
    assert (readings.hello(payload), readings.bad_hello(payload), notices.in_message(payload[:-1])) == (None,) * 3
