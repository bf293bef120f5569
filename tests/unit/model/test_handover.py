"""Coordinated failovers: writers are paused, the replica catches up, the master hands over, and writers go on; or
everything is as before."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.unit.model.given import MASTER, ME, NAME, P1, P2, R1, R2, Given, Heard, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.state import FailoverMode, SendingPromotion, WaitingForPromotion
from trio_sentinel.model.values import ServerLink


def coordinated(
    *, behind: bool = False, linked: bool = True, failover_timeout_ms: int = 10_000, pauses: bool | None = True
) -> Given:
    """SENTINEL FAILOVER COORDINATED was accepted and the peers will vote for me; the replica may be `behind`, or not
    `linked` to its master yet."""
    kit = given(failover_timeout_ms=failover_timeout_ms)
    for script in kit.peers.values():
        script.votes = True
    kit.servers[MASTER].pauses = pauses
    kit.servers[R1].info = replica_info(repl_offset=999 if behind else 1000, master_link_up=linked)
    kit.servers[R2].info = replica_info(repl_offset=998, master_link_up=linked)
    kit.wait(11_000)
    kit.failover(coordinated=True)
    return kit


def wait_for(kit: Given, kind: type, *, at_most_ms: int = 3000) -> Heard:
    """Let time pass until an event of a kind."""
    for _ in range(at_most_ms):
        heard = kit.wait(1)
        if heard.has(kind):
            return heard
    raise AssertionError(f"no {kind.__name__}")


def test_a_replica_that_has_what_the_paused_master_wrote_takes_over_at_once() -> None:
    kit = coordinated(behind=True)
    kit.wait(500)
    assert kit.master.failover is not None
    assert isinstance(kit.master.failover.phase, SendingPromotion), "writes would be lost"
    kit.servers[R1].info = replica_info(repl_offset=1000)
    heard = kit.wait(50)
    assert heard.one(e.PromotionSent).caught_up
    order = heard.one(fx.HandOver)
    assert (order.link.address, order.at_once) == (MASTER, True)


def test_the_candidate_is_asked_for_acknowledgements_while_writes_are_paused() -> None:
    kit = coordinated(behind=True, linked=False)
    assert not kit.wait(100).has(fx.RequestAcks)
    heard = kit.info(R1, replica_info(repl_offset=999))
    assert heard.one(fx.RequestAcks) == fx.RequestAcks(ServerLink(NAME, R1), heard.one(fx.PauseWriters).pause_ms)


def test_an_offset_in_another_history_does_not_count() -> None:
    """The replica has not noticed yet that the master was started again with an older file."""
    kit = coordinated(behind=True)
    kit.servers[MASTER].info = master_info(replid="new")
    kit.wait(100)
    kit.servers[R1].info = replica_info(repl_offset=5000, replid="old")
    assert not kit.wait(100).has(fx.HandOver)
    kit.servers[R1].info = replica_info(repl_offset=1000, replid="new")
    assert kit.wait(100).one(fx.HandOver).at_once


def test_an_offset_from_before_the_pause_does_not_count() -> None:
    """An INFO may be on its way when the order to pause is sent, and a write behind it."""
    kit = coordinated(pauses=None)
    kit.servers[MASTER].info = None
    kit.wait(300)
    kit.info(MASTER, master_info(written_offset=900))
    assert not kit.wait(100).has(fx.HandOver)
    kit.servers[MASTER].info = None
    kit.hear(i.PauseAnswered(ServerLink(NAME, MASTER), True))
    assert not kit.wait(100).has(fx.HandOver)
    heard = kit.info(MASTER, master_info(written_offset=1000))
    heard.effects += kit.wait(50).effects
    assert heard.one(fx.HandOver).at_once


def test_a_master_that_does_not_pause_its_writers_decides_itself_when_it_hands_over() -> None:
    kit = coordinated(pauses=False)
    heard = kit.wait(500)
    kit_sent = [event for event in kit.log if isinstance(event, e.PromotionSent)]
    assert [sent.caught_up for sent in kit_sent] == [False]
    assert not any(order.at_once for order in heard.all(fx.HandOver))


def test_a_replica_that_does_not_catch_up_in_a_second_leaves_it_to_the_master() -> None:
    kit = coordinated(behind=True)
    kit.wait(100)
    paused_at_ms = next(event.at_ms for event in kit.log if isinstance(event, e.WritersPaused))
    assert not kit.wait_until(paused_at_ms + 999).has(fx.HandOver)
    assert not kit.wait(1).one(fx.HandOver).at_once


def test_a_connection_that_breaks_during_the_pause_proves_nothing() -> None:
    kit = coordinated(behind=True)
    kit.wait(100)
    kit.lose(MASTER)
    kit.servers[R1].info = replica_info(repl_offset=1000)
    heard = kit.find(MASTER)
    heard.effects += kit.wait(1000).effects
    assert not heard.one(fx.HandOver).at_once


def test_a_master_that_gives_the_handover_up_goes_on_as_before() -> None:
    kit = coordinated()
    kit.wait(100)
    assert kit.master.failover is not None and isinstance(kit.master.failover.phase, WaitingForPromotion)
    assert not kit.wait(900).has(e.FailoverAborted)
    heard = wait_for(kit, e.FailoverAborted)
    assert heard.one(e.FailoverAborted).reason is e.Abort.MASTER_TIMEOUT
    assert heard.one(fx.UnpauseWriters) == fx.UnpauseWriters(ServerLink(NAME, MASTER), abort_handover=True)


def test_a_master_that_became_a_replica_of_another_server_hands_nothing_over() -> None:
    """It refuses the order. Nobody could replace it until the time for the handover is over."""
    kit = coordinated(failover_timeout_ms=180_000)
    kit.wait(100)
    kit.servers[MASTER].info = replica_info(R2)
    assert wait_for(kit, e.FailoverAborted).one(e.FailoverAborted).reason is e.Abort.MASTER_TIMEOUT


def test_nothing_is_ordered_from_a_master_that_is_a_replica_by_then() -> None:
    kit = coordinated(linked=False, failover_timeout_ms=180_000)
    kit.wait(500)
    heard = kit.info(MASTER, replica_info(R2))
    assert heard.has(e.FailoverAborted) and not heard.has(fx.HandOver)


@pytest.mark.parametrize("linked", [True, False], ids=["ordered", "not ordered yet"])
def test_a_master_that_dies_before_it_hands_over_is_replaced(linked: bool) -> None:
    kit = coordinated(linked=linked, failover_timeout_ms=180_000)
    kit.servers[MASTER].info = master_info(failover_state="waiting-for-sync")
    kit.wait(100)
    kit.agree()
    kit.master_down()
    kit.wait(1000)
    assert kit.master.failover is not None and kit.master.failover.mode is FailoverMode.AUTOMATIC


@pytest.mark.long
def test_a_handover_that_may_be_done_is_not_called_off() -> None:
    """The candidate fell silent: it may be master already. Two masters are worse than a pause that runs out."""
    kit = coordinated()
    kit.wait(100)
    kit.servers[R1].silent()
    kit.servers[MASTER].info = replica_info(R1)
    heard = wait_for(kit, e.FailoverAborted, at_most_ms=12_000)
    assert heard.one(e.FailoverAborted).reason is e.Abort.REPLICA_TIMEOUT
    assert not heard.has(fx.UnpauseWriters)


def test_old_info_of_the_candidate_does_not_abort_a_handover() -> None:
    """It fell silent a moment ago and is not called down yet, but may be master already."""
    kit = coordinated(failover_timeout_ms=4000)
    kit.wait(100)
    kit.servers[R1].silent()
    kit.servers[MASTER].info = replica_info(R1)
    heard = wait_for(kit, e.FailoverAborted, at_most_ms=5000)
    assert not kit.master.replicas[R1].s_down
    assert not heard.has(fx.UnpauseWriters)


def test_writers_go_on_when_the_replica_drops_out_before_the_order() -> None:
    kit = coordinated(behind=True, failover_timeout_ms=4000)
    kit.wait(100)
    kit.servers[R1].info = replica_info(master_link_up=False, repl_offset=999)
    heard = wait_for(kit, e.FailoverAborted, at_most_ms=5000)
    assert heard.one(e.FailoverAborted).reason is e.Abort.MASTER_TIMEOUT
    assert heard.one(fx.UnpauseWriters) == fx.UnpauseWriters(ServerLink(NAME, MASTER), abort_handover=False)


def test_the_old_master_is_sent_no_hello_before_its_clients_are_released() -> None:
    """Writes are paused there: a PUBLISH would block, and with it the KillClients and UNPAUSE behind it, for the whole
    length of the pause."""
    kit = given(replicas=2, failover_timeout_ms=10_000)
    kit.servers[MASTER].info = master_info(failover_state="no-failover")
    kit.wait(11_000)
    kit.agree(P1, P2)
    heard = kit.failover(coordinated=True)
    kit.servers[MASTER].info = master_info(failover_state="waiting-for-sync")
    heard.effects += kit.wait(3_000).effects
    kit.servers[R1].info = master_info()
    kit.servers[MASTER].info = replica_info(R1)
    kit.saving = None
    heard.effects += kit.wait(200).effects
    kit.wait(3_000)
    heard.effects += kit.save_answered().effects
    to_master = [
        effect
        for effect in heard.effects
        if isinstance(effect, fx.HandOver | fx.KillClients | fx.SayHello) and effect.link.__class__ is ServerLink
    ]
    words = [type(effect) for effect in to_master if getattr(effect.link, "address", None) == MASTER]
    assert fx.HandOver in words
    after = words[words.index(fx.HandOver) :]
    assert after[1] is fx.KillClients, after


def test_a_healthy_master_is_sent_no_hello_for_three_seconds_after_a_vote_for_another() -> None:
    kit = given(replicas=1)
    kit.vote_asked(P1, 1)
    assert kit.master.voted_for == P1 != ME
    heard = kit.wait(2_999)
    assert not [said for said in heard.all(fx.SayHello) if getattr(said.link, "address", None) == MASTER]
    heard = kit.wait(1)
    assert [said for said in heard.all(fx.SayHello) if getattr(said.link, "address", None) == MASTER]


FORGET: dict[str, Callable[[int], i.Request]] = {
    "RESET": lambda n: i.ResetAsked(n, (NAME,)),
    "REMOVE": lambda n: i.RemoveAsked(n, NAME),
}


@pytest.mark.parametrize("word", FORGET)
def test_writers_go_on_when_an_operator_makes_us_forget_the_failover(word: str) -> None:
    """They would wait until the pause runs out: six seconds."""
    kit = coordinated(behind=True)
    kit.wait(100)
    kit.saving = None
    heard = kit.ask(FORGET[word])
    assert heard.one(e.FailoverAborted).reason is e.Abort.BY_OPERATOR
    told = [effect for effect in heard.effects if getattr(effect, "link", None) == ServerLink(NAME, MASTER)]
    assert told[0] == fx.UnpauseWriters(ServerLink(NAME, MASTER), abort_handover=False)
    assert isinstance(told[1], fx.CloseLink), "what is ordered over a closed link is lost"


@pytest.mark.parametrize("word", FORGET)
def test_handover_that_is_forgotten_is_called_off(word: str) -> None:
    kit = coordinated()
    kit.wait(100)
    assert kit.master.failover is not None and isinstance(kit.master.failover.phase, WaitingForPromotion)
    assert kit.ask(FORGET[word]).one(fx.UnpauseWriters).abort_handover


def test_a_master_may_be_removed_while_its_pause_waits_for_the_disk() -> None:
    kit = coordinated(linked=False)
    kit.wait(500)
    kit.saving = None
    kit.hello(P1, epoch=9)
    assert kit.info(R1, replica_info()).has(e.WritersPaused)
    heard = kit.ask(FORGET["REMOVE"])
    assert heard.has(fx.UnpauseWriters)
    while kit.asked_to_save:
        assert not kit.save_answered().has(fx.PauseWriters)


def test_pause_that_waits_for_the_disk_is_dropped_when_the_writers_are_released() -> None:
    """Releasing waits for nothing, so the order to pause would be sent after it, and nothing would end that pause."""
    kit = coordinated(linked=False)
    kit.wait(500)
    kit.saving = None
    kit.hello(P1, epoch=9)
    heard = kit.info(R1, replica_info())
    assert heard.has(e.WritersPaused) and not heard.has(fx.PauseWriters)
    heard = kit.ask(FORGET["RESET"])
    while kit.asked_to_save:
        heard.effects += kit.save_answered().effects
    assert heard.has(fx.UnpauseWriters)
    assert not heard.has(fx.PauseWriters)
    kit.saving = True
    assert any(effect.link.address == MASTER for effect in kit.wait(11_000).all(fx.PollInfo)), "its INFO is not awaited"


def test_pause_whose_save_fails_at_the_end_of_the_handover_is_not_sent_any_more() -> None:
    """The answer of the disk releases it and ends the failover at once. A pause that is sent then lasts six seconds."""
    kit = coordinated(linked=False)
    kit.wait(500)
    kit.saving = None
    kit.hello(P1, epoch=9)
    assert kit.info(R1, replica_info()).has(e.WritersPaused)
    for _ in range(6):  # the process is held up, and no timer ends the handover before the disk answers
        kit.now_ms += 1900
        kit.hear(i.PubSubHeard(kit.master.link()))
    kit.now_ms += 1900
    heard = kit.save_answered(ok=False)
    assert heard.has(fx.UnpauseWriters)
    assert not heard.has(fx.PauseWriters)
