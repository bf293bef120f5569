"""A master that refuses connections because its process is gone, and what looks like it and is not."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, NAME, P1, R1, R2, R3, Given, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.settings import Detect, ExtraSettings
from trio_sentinel.model.situation import MANY_MASTERS
from trio_sentinel.model.values import Channel, ServerLink

CRASH_AFTER_MS = 250
LINK = ServerLink(NAME, MASTER)


def watching(*, many_masters: int = MANY_MASTERS, linked: bool = False, **options: int) -> Given:
    """The replicas say after the end of the master that they have lost it, unless they are still `linked`."""
    extras = ExtraSettings(detect=Detect(crash_after=CRASH_AFTER_MS / 1000))
    kit = given(extras=extras, many_masters=many_masters, **options)
    tell(kit, linked=linked)
    return kit


def tell(kit: Given, *, linked: bool) -> None:
    """What the replicas say of their link to the master from now on."""
    for address in (R1, R2):
        kit.servers[address].info = replica_info(master_link_up=linked)


def is_down(kit: Given) -> bool:
    return kit.master.s_down


@pytest.mark.parametrize("many_masters", [1, MANY_MASTERS])
def test_a_master_whose_process_is_gone_is_replaced_long_before_it_was_silent_for_long(many_masters: int) -> None:
    kit = watching(many_masters=many_masters)
    kit.agree()
    kit.kill_master()
    kit.wait(CRASH_AFTER_MS - 1)
    assert not is_down(kit)
    heard = kit.wait(60)
    assert heard.one(e.WentDown).why.startswith("its process is gone: connections have been refused for 2")
    assert heard.one(e.WentDown).crashed
    assert heard.has(e.AgreedDown)
    kit.wait(200)
    assert any(isinstance(event, e.PromotionSent) for event in kit.log)


def test_what_a_master_answered_before_its_end_is_not_the_reason() -> None:
    kit = watching()
    kit.hear(i.AccessDenied(LINK, "NOAUTH Authentication required."))
    kit.kill_master()
    assert kit.wait(CRASH_AFTER_MS + 60).one(e.WentDown).why.startswith("its process is gone")


def test_without_the_setting_only_silence_counts() -> None:
    kit = given()
    tell(kit, linked=False)
    kit.kill_master()
    assert not kit.wait(kit.master.settings.down_after_ms - 100).has(e.WentDown)


def test_a_master_that_is_refused_to_fewer_sentinels_than_the_quorum_is_not_replaced() -> None:
    kit = watching()
    kit.kill_master()
    assert kit.wait(4000).has(e.WentDown)
    assert not any(isinstance(event, e.AgreedDown) for event in kit.log)


def test_a_process_that_is_started_again_sooner_is_not_down() -> None:
    kit = watching()
    kit.agree()
    kit.kill_master()
    kit.wait(CRASH_AFTER_MS - 5)
    kit.find(MASTER)
    assert not any(isinstance(event, e.WentDown) for event in kit.log)
    kit.kill_master()  # and the time begins anew
    assert not kit.wait(CRASH_AFTER_MS - 5).has(e.WentDown)


def test_a_connection_that_is_not_refused_but_fails_proves_nothing() -> None:
    """A timeout, a network that cannot be reached, a TLS error."""
    kit = watching()
    kit.servers[MASTER].refuses = False
    kit.kill_master()
    assert not kit.wait(4000).has(e.WentDown)


def test_an_attempt_that_hangs_proves_nothing() -> None:
    """The process is gone, and then its machine."""
    kit = watching()
    kit.kill_master()
    kit.wait(100)
    kit.muted.add(fx.OpenLink)
    assert not kit.wait(4000).has(e.WentDown)


def test_a_firewall_that_keeps_out_new_connections_only_is_no_end_of_the_process() -> None:
    kit = watching()
    kit.servers[MASTER].reachable = False
    kit.hear(i.LinkLost(LINK, Channel.COMMAND, "reset"))
    assert not kit.wait(4000).has(e.WentDown)


@pytest.mark.parametrize(("priority", "is_early"), [(100, False), (0, True)])
def test_no_early_failover_may_end_at_a_replica_that_accepts_no_new_connection(priority: int, is_early: bool) -> None:
    kit = watching()
    kit.servers[R2].info = replica_info(master_link_up=False, priority=priority)
    kit.servers[R2].accepts_connections = False
    kit.kill_master()
    assert kit.wait(1000).has(e.WentDown) is is_early
    kit.servers[R2].accepts_connections = True
    kit.wait(3000)
    assert is_down(kit)


@pytest.mark.parametrize("accepts", [True, False])
def test_an_overloaded_sentinel_tries_the_connections_too(accepts: bool) -> None:
    kit = watching()
    kit.servers[R2].accepts_connections = accepts
    kit.engine._s.pace.overloaded_until_ms = kit.now_ms + 10_000
    kit.kill_master()
    assert kit.wait(CRASH_AFTER_MS + 60).has(e.WentDown) is accepts


def test_a_replica_that_has_stopped_answering_counts_for_as_long_as_it_could_be_promoted() -> None:
    kit = watching(down_after_ms=30_000)
    kit.wait(1000)
    script = kit.servers[R2]
    script.accepts_connections, script.info, script.pong = False, None, None
    kit.kill_master()
    assert not kit.wait(3900).has(e.WentDown)
    assert kit.wait(2200).one(e.WentDown).crashed


def test_a_sentinel_that_has_just_lost_a_replica_does_not_decide_early() -> None:
    """The sentinel on that replica's host may still reach it, and choose it."""
    kit = watching()
    kit.lose(R1)
    kit.kill_master()
    assert not kit.wait(1000).has(e.WentDown)
    kit.find(R1)
    kit.wait(1000)
    assert is_down(kit)


def test_a_master_to_which_a_replica_has_its_link_lives() -> None:
    kit = watching(linked=True)
    kit.kill_master()
    assert not kit.wait(2000).has(e.WentDown)
    tell(kit, linked=False)
    assert kit.wait(1000).has(e.WentDown)


def test_replicas_that_still_connect_to_a_new_master_have_not_lost_it() -> None:
    """A firewall keeps this sentinel out, and the replicas have just been told to follow the new master."""
    kit = watching()
    for address in (MASTER, R2):
        kit.servers[address].info = replica_info(R1, master_link_up=False)
    kit.servers[R1].info = master_info()
    assert kit.hello(config_epoch=1, master=R1).has(e.MasterSwitched)
    kit.lose(R1)
    assert not kit.wait(4000).has(e.WentDown)


def test_a_replica_that_follows_another_server_says_nothing_about_the_master() -> None:
    kit = watching()
    kit.servers[R1].info = replica_info(R2)
    kit.kill_master()
    assert kit.wait(CRASH_AFTER_MS + 10).has(e.WentDown)


def test_a_replica_that_still_follows_the_former_master_is_no_witness_for_the_others() -> None:
    """A firewall keeps this sentinel out of the new master, to which two replicas have just turned."""
    kit = watching(replicas=3)
    for address in (MASTER, R2):
        kit.servers[address].info = replica_info(R1, master_link_up=False)
    kit.servers[R1].info = master_info()
    kit.servers[R3].info = replica_info(MASTER, master_link_up=True)
    assert kit.hello(config_epoch=1, master=R1).has(e.MasterSwitched)
    kit.lose(R1)
    assert not kit.wait(4000).has(e.WentDown)


def test_replicas_that_have_not_answered_are_waited_for() -> None:
    kit = watching()
    for address in (R1, R2):
        kit.servers[address].info = None
    kit.kill_master()
    assert not kit.wait(2000).has(e.WentDown)
    assert kit.info(R1, replica_info(master_link_up=False)) and kit.wait(5).has(e.WentDown)


def test_who_has_never_reached_the_master_waits_as_usual() -> None:
    """It may have the wrong address."""
    kit = watching()
    kit.kill_master()
    kit.restart()
    assert not kit.wait(4000).has(e.WentDown)


def test_a_refusal_that_was_heard_too_late_proves_nothing() -> None:
    """This process was held up, and the master may have been started again meanwhile."""
    kit = watching()
    kit.kill_master()
    kit.muted.add(fx.OpenLink)
    kit.wait(CRASH_AFTER_MS + 10)
    kit.now_ms += 1500
    kit.muted.clear()
    kit.servers[MASTER].reachable = True
    heard = kit.hear(i.LinkLost(LINK, Channel.COMMAND, "refused", refused=True))
    assert not heard.has(e.WentDown)
    assert not kit.wait(1000).has(e.WentDown)


def test_a_master_that_is_down_is_back_when_it_answers_and_not_sooner() -> None:
    """A port-forward accepts connections while nobody is behind it."""
    kit = watching()
    kit.kill_master()
    kit.wait(400)
    server = kit.servers[MASTER]
    server.reachable, server.pong, server.info, server.takes_hellos = True, None, None, False
    assert not kit.wait(1000).has(e.CameBack)
    server.pong = "PONG"
    assert kit.wait(1500).has(e.CameBack)


def test_while_all_is_well_no_replica_is_asked_more_often() -> None:
    one, other = given(), watching(linked=True)
    assert len(one.wait(30_000).all(fx.PollInfo)) == len(other.wait(30_000).all(fx.PollInfo))


def test_a_refused_replica_or_sentinel_is_down_as_late_as_usual() -> None:
    kit = watching()
    kit.lose(R1)
    kit.peers[P1].reachable = False
    assert not kit.wait(4000).has(e.WentDown)


def test_a_process_that_accepted_any_connection_meanwhile_is_not_gone() -> None:
    """It was started again at once, and ended once more just before the attempt that decides."""
    kit = watching()
    kit.kill_master()
    kit.wait(CRASH_AFTER_MS - 50)
    kit.hear(i.LinkOpened(LINK, Channel.PUBSUB, "10.0.1.1"), i.LinkLost(LINK, Channel.PUBSUB, "reset"))
    assert not kit.wait(110).has(e.WentDown)


def test_refusals_at_one_of_several_addresses_of_a_name_show_nothing_before_the_master_answered_there() -> None:
    kit = watching()
    observations = kit.engine.observations
    observations.servers[NAME, MASTER].accepted_ip = None
    observations.addresses[MASTER.host] = (MASTER.host, MASTER.host)
    kit.kill_master()
    assert not kit.wait(CRASH_AFTER_MS + 200).has(e.WentDown)
