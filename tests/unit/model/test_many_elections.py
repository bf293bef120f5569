"""Many masters fall at once: elections are held together, under one epoch (protocol/failover.md 2.2, defect Q2)."""

from __future__ import annotations

import pytest

from tests.unit.model.given import DOWN_AFTER_MS, MASTER, ME, NAME, P1, P2, R1, Given, Heard, given, master_info
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide.election import BATCH_MS, CANDIDATE_PAUSE_MS, MOST_PATIENCE_MS
from trio_sentinel.model.peers.candidacy import BATCH_WAIT_MS, STAND_JITTER_MS, STAND_STEP_MS
from trio_sentinel.model.values import Address, Channel, PeerLink, ServerLink

SHORTLY_MS = 2 * BATCH_WAIT_MS + STAND_JITTER_MS
"""How long after it is down for all I stand, if it is my turn."""
MASTERS = {name: Address(MASTER.host, MASTER.port + n) for n, name in enumerate((NAME, "other", "third"))}


def crowd(**settings: object) -> Given:
    """Three masters whose peers agree with me, and who vote only when the test says so. I stand first."""
    kit = given(names=tuple(MASTERS), replicas=1, **settings)  # type: ignore[arg-type]
    for run_id in (P1, P2):
        kit.peers[run_id].says = (True, None, 0)
    return kit


def lose(kit: Given, *names: str) -> None:
    """Masters die: their connections are reset, and refused from now on."""
    for name in names:
        kit.servers[MASTERS[name]].reachable = False
        kit.hear(*(i.LinkLost(ServerLink(name, MASTERS[name]), channel, "reset") for channel in Channel))


def agree(kit: Given, *names: str) -> None:
    """P1 says that these masters are down; my own questions wait for the disk."""
    for name in names:
        kit.hear(i.OpinionHeard(PeerLink(P1), name, MASTERS[name], True, None, 0))
    kit.wait(2 * STAND_STEP_MS)


def vote_for_me(kit: Given, name: str, epoch: int) -> Heard:
    """P1 gives me its vote, which makes a majority."""
    return kit.hear(i.OpinionHeard(PeerLink(P1), name, MASTERS[name], True, ME, epoch))


def stood(kit: Given) -> dict[str, int]:
    """For which masters I stood, and under which epoch last."""
    return {event.subject.master: event.epoch for event in kit.log if isinstance(event, e.FailoverStarted)}


def led(kit: Given) -> set[str]:
    """Where I was elected."""
    return {event.subject.master for event in kit.log if isinstance(event, e.LeaderElected)}


def test_masters_that_fall_while_the_disk_is_busy_are_led_under_one_epoch() -> None:
    kit = crowd()
    kit.saving = None
    lose(kit, NAME)
    kit.wait(100)
    lose(kit, "other", "third")
    kit.wait(DOWN_AFTER_MS + 1)
    agree(kit, "other", "third")
    assert stood(kit) == {NAME: 1, "other": 1, "third": 1}
    assert [event.epoch for event in kit.log if isinstance(event, e.EpochRaised)] == [1]
    while kit.asked_to_save:
        kit.save_answered()
    for name in MASTERS:
        vote_for_me(kit, name, 1)
    assert led(kit) == set(MASTERS)


def test_who_falls_while_an_election_is_open_stands_when_it_is_decided() -> None:
    kit = crowd()
    lose(kit, NAME)
    kit.wait(100)
    lose(kit, "other", "third")
    kit.wait(DOWN_AFTER_MS + SHORTLY_MS)
    assert all(kit.engine.state.masters[name].o_down for name in MASTERS)
    assert stood(kit) == {NAME: 1}
    vote_for_me(kit, NAME, 1)
    assert stood(kit) == {NAME: 1, "other": 2, "third": 2}, "under an epoch that nobody has heard of"


def test_who_falls_while_an_election_is_open_stands_when_its_master_is_removed() -> None:
    kit = crowd()
    lose(kit, NAME)
    kit.wait(100)
    lose(kit, "other")
    kit.wait(DOWN_AFTER_MS + SHORTLY_MS)
    kit.ask(lambda n: i.RemoveAsked(n, NAME))
    assert stood(kit) == {NAME: 1, "other": 2}


def test_an_election_without_votes_keeps_others_waiting_for_a_moment_only() -> None:
    kit = crowd()
    lose(kit, NAME)
    kit.wait(100)
    lose(kit, "other", "third")
    while not stood(kit):
        kit.wait(1)
    kit.wait(BATCH_MS - 1)
    assert stood(kit) == {NAME: 1}
    kit.wait(1)
    assert stood(kit) == {NAME: 1, "other": 2, "third": 2}


def second(kit: Given) -> None:
    """P1 asks for my vote, and nothing comes of it: with three sentinels it is the turn of another one now."""
    kit.vote_asked(P1, 1, about=MASTERS["third"])
    kit.vote_asked(P1, 1, about=MASTERS["other"])


def test_who_comes_second_waits_while_the_first_one_asks_for_votes_for_other_masters() -> None:
    kit = crowd(failover_timeout_ms=2000)
    second(kit)
    lose(kit, "other", "third")
    kit.wait(DOWN_AFTER_MS - 100)
    for epoch in range(2, 5):
        kit.vote_asked(P1, epoch, about=MASTERS["third"])
        kit.wait(CANDIDATE_PAUSE_MS - 100)
        assert "other" not in stood(kit)
    kit.wait(101)
    assert "other" in stood(kit), "the first one is gone"


def test_who_comes_second_waits_for_the_first_one_no_longer_than_so() -> None:
    kit = crowd(failover_timeout_ms=1000)
    second(kit)
    lose(kit, "other", "third")
    kit.wait(DOWN_AFTER_MS + 1)
    began_ms = kit.now_ms
    for epoch in range(2, 100):
        if "other" in stood(kit):
            break
        kit.vote_asked(P1, epoch, about=MASTERS["third"])
        kit.wait(100)
    assert MOST_PATIENCE_MS <= kit.now_ms - began_ms <= MOST_PATIENCE_MS + 300


def test_votes_for_healthy_masters_keep_nobody_waiting() -> None:
    """A stranger may ask for them where sentinels do not prove themselves."""
    kit = crowd(failover_timeout_ms=1000)
    second(kit)
    lose(kit, "other")
    kit.wait(DOWN_AFTER_MS - 100)
    kit.vote_asked(P1, 2, about=MASTERS["third"])
    kit.wait(300)
    assert "other" in stood(kit)


def test_who_comes_second_reads_first_what_came_while_it_was_held_up() -> None:
    """A request for my vote may be among it."""
    kit = crowd(failover_timeout_ms=1000)
    second(kit)
    lose(kit, "other")
    kit.wait(DOWN_AFTER_MS + 1)
    assert kit.engine.state.masters["other"].o_down
    kit.stall(300)
    assert "other" not in stood(kit)
    assert kit.vote_asked(P1, 2, about=MASTERS["other"]).has(e.VoteCast)


@pytest.mark.parametrize("late_ms", [15, 50, 300])
def test_who_comes_second_stands_although_all_timers_are_late(late_ms: int) -> None:
    """A busy machine, and the first one is dead: the wait for what is unread must not begin again and again."""
    kit = given(epoch=1, leader_epoch=1)
    kit.agree()
    kit.kill_master()
    kit.wait(DOWN_AFTER_MS - 100)
    began_ms = kit.now_ms
    while not stood(kit):
        kit.stall(kit.engine.next_due_ms() - kit.now_ms + late_ms)
    assert kit.now_ms - began_ms <= 1500


def test_who_fall_together_stand_together() -> None:
    """One after the other they are down for all; the first one waits a moment for the others."""
    kit = crowd()
    for name in MASTERS:
        lose(kit, name)
        kit.wait(2)
    kit.wait(DOWN_AFTER_MS + SHORTLY_MS)
    assert stood(kit) == dict.fromkeys(MASTERS, 1)


def test_who_lost_an_election_waits_although_another_master_has_one() -> None:
    """Somebody else may have won it."""
    kit = crowd()
    lose(kit, NAME)
    while kit.engine.state.masters[NAME].failed_attempts < len(MASTERS):  # then it is my turn again
        kit.wait(10)
        if kit.engine.state.masters[NAME].failover is not None:
            epoch = stood(kit)[NAME]
            for run_id in (P1, P2):
                kit.hear(i.OpinionHeard(PeerLink(run_id), NAME, MASTERS[NAME], True, run_id, epoch))
    before = stood(kit)[NAME]
    for state in (kit.engine.state, kit.fold):
        state.masters[NAME].stand_at_ms = kit.now_ms + 100_000
    lose(kit, "other")
    kit.wait(DOWN_AFTER_MS + SHORTLY_MS)
    assert stood(kit) == {NAME: before, "other": before + 1}


def test_an_epoch_that_others_have_heard_of_is_not_used_for_another_master() -> None:
    kit = crowd()
    lose(kit, NAME)
    kit.wait(DOWN_AFTER_MS + SHORTLY_MS)
    assert vote_for_me(kit, NAME, 1).has(e.LeaderElected)
    assert kit.info(R1, master_info()).has(e.MasterSwitched)
    lose(kit, "other")
    kit.wait(DOWN_AFTER_MS + SHORTLY_MS)
    assert stood(kit) == {NAME: 1, "other": 2}


def test_a_forced_failover_shares_its_epoch_with_no_election() -> None:
    """It asks for no votes, and another sentinel may be elected for that master under the epoch of this moment."""
    kit = crowd()
    kit.saving = None
    lose(kit, NAME)
    kit.wait(DOWN_AFTER_MS + SHORTLY_MS)
    assert stood(kit) == {NAME: 1}
    kit.ask(lambda n: i.FailoverAsked(n, "other", False))
    assert stood(kit) == {NAME: 1, "other": 2}


def test_an_epoch_in_which_i_voted_for_another_is_not_used() -> None:
    """Property 3. Somebody else raised the same number in the same moment."""
    kit = crowd(failover_timeout_ms=2000)
    kit.saving = None
    lose(kit, NAME)
    kit.wait(DOWN_AFTER_MS + 1)
    kit.vote_asked(P1, 1, about=MASTERS["other"])
    lose(kit, "other", "third")
    kit.wait(DOWN_AFTER_MS + 1)
    agree(kit, "third", "other")
    assert stood(kit) == {NAME: 1, "third": 1, "other": 2}


@pytest.mark.parametrize("ok", [True, False])
def test_an_epoch_is_not_used_for_another_master_after_its_save(ok: bool) -> None:
    """Whether it is on disk or was taken back."""
    kit = crowd()
    kit.saving = None
    lose(kit, NAME)
    kit.wait(DOWN_AFTER_MS + 1)
    kit.save_answered(ok=ok)
    kit.saving = True
    lose(kit, "other")
    kit.wait(DOWN_AFTER_MS + 2000)
    assert stood(kit)["other"] > 1
