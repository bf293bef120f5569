"""What is due when: PING, INFO, hellos, connections (protocol/monitoring.md 2.2, 2.4, 4; Q7, Q9, Q23, R3)."""

from __future__ import annotations

from itertools import pairwise

import pytest

from tests.unit.model.given import (
    DOWN_AFTER_MS,
    HERE,
    MASTER,
    ME,
    NAME,
    P1,
    R1,
    R2,
    START_MS,
    Given,
    Heard,
    Server,
    beside,
    given,
    master_info,
    peer_address,
    replica_info,
)
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observe import pace
from trio_sentinel.model.observe.pace import CROWD
from trio_sentinel.model.observe.probes import hellos
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address, Channel, Hello, LinkId, PeerLink, ServerLink

TO_MASTER = ServerLink(NAME, MASTER)
TO_R1 = ServerLink(NAME, R1)


def sent(heard: Heard, kind: type[fx.SendPing | fx.PollInfo | fx.SayHello], link: object) -> int:
    return sum(1 for effect in heard.all(kind) if effect.link == link)


def run_late(kit: Given) -> Heard:
    """The next timer is so late that this process seems to have too little time."""
    return kit.stall(kit.engine.next_due_ms() - kit.now_ms + pace.LATE_TIMER_MS + 1)


# ---------------------------------------------------------------- connections


def test_servers_get_two_connections_and_peers_one() -> None:
    kit = given(settled=False)
    opened = {(observed.command.open, observed.pubsub.open) for observed in kit.engine.observations.servers.values()}
    assert not opened - {(True, True), (False, False)}
    kit.wait(100)
    assert {(s.command.open, s.pubsub.open) for s in kit.engine.observations.servers.values()} == {(True, True)}
    assert {s.command.open for s in kit.engine.observations.peers.values()} == {True}


def test_new_connection_begins_with_a_ping() -> None:
    kit = given()
    heard = kit.hear(i.LinkLost(TO_R1, Channel.COMMAND, "reset"))
    assert sent(heard, fx.SendPing, TO_R1) == 1


def test_reply_that_comes_after_the_loss_of_its_connection_causes_no_pings() -> None:
    """Nobody could send them while the next attempt hangs."""
    kit = given()
    kit.muted.add(fx.OpenLink)
    kit.hear(i.LinkLost(TO_R1, Channel.COMMAND, "reset"), i.PingAnswered(TO_R1, "PONG"))
    assert sent(kit.wait(2 * DOWN_AFTER_MS), fx.SendPing, TO_R1) == 0


def test_refused_connection_is_tried_again_no_more_than_ten_times_a_second_and_at_least_once() -> None:
    kit = given()
    kit.lose(R1)
    soon = [dial for dial in kit.wait(1000).all(fx.OpenLink) if (dial.link, dial.channel) == (TO_R1, Channel.COMMAND)]
    assert 1 <= len(soon) <= 10
    kit.wait(20_000)
    later = [
        dial for dial in kit.wait(10_000).all(fx.OpenLink) if (dial.link, dial.channel) == (TO_R1, Channel.COMMAND)
    ]
    assert 9 <= len(later) <= 11


def test_port_zero_is_never_dialled() -> None:
    kit = given(address=Address("10.0.0.1", 0), replicas=0, settled=False)
    assert not [dial for dial in kit.wait(5000).all(fx.OpenLink) if isinstance(dial.link, ServerLink)]


def test_open_connection_without_a_reply_is_closed_after_half_down_after_but_not_in_its_first_fifteen_seconds() -> None:
    kit = given(down_after_ms=60_000)
    since_ms = kit.silence(R1)
    command = kit.engine.observations.servers[NAME, R1].command
    assert command.wanted_at_ms is not None
    heard = kit.wait_until(since_ms + 30_000)
    assert (TO_R1, Channel.COMMAND) not in {(close.link, close.channel) for close in heard.all(fx.CloseLink)}
    heard = kit.wait(1001)
    assert (TO_R1, Channel.COMMAND) in {(close.link, close.channel) for close in heard.all(fx.CloseLink)}


def test_young_connection_is_not_closed_although_nothing_is_answered() -> None:
    kit = given()
    kit.silence(R1)
    opened_ms = kit.engine.observations.servers[NAME, R1].command.wanted_at_ms
    assert opened_ms is not None
    commands = [c for c in kit.wait_until(opened_ms + 15_000).all(fx.CloseLink) if c.channel is Channel.COMMAND]
    assert not commands
    assert [c for c in kit.wait(1001).all(fx.CloseLink) if c.channel is Channel.COMMAND]


def test_young_connection_is_replaced_once_before_the_master_is_marked_as_down() -> None:
    """After a partition of four seconds, the reply over the old one comes after six."""
    kit = given(down_after_ms=5000)
    kit.silence(MASTER)
    observed = kit.engine.observations.servers[NAME, MASTER]
    kit.wait(1500)
    since_ms = observed.ping_since_ms
    assert not kit.wait_until(since_ms + 4499).has(fx.CloseLink)
    assert kit.wait(1).has(fx.CloseLink)
    assert not kit.wait_until(since_ms + 5000).has(e.WentDown)
    assert kit.wait(1).has(e.WentDown)
    opened_ms = observed.command.wanted_at_ms
    commands = [c for c in kit.wait_until(opened_ms + 15_000).all(fx.CloseLink) if c.channel is Channel.COMMAND]
    assert not commands
    assert [c for c in kit.wait(1001).all(fx.CloseLink) if c.channel is Channel.COMMAND]


def test_connection_that_answers_anything_at_all_is_kept() -> None:
    kit = given(down_after_ms=20_000)
    kit.servers[R1].pong = "NOAUTH Authentication required."
    heard = kit.wait(60_000)
    assert not [c for c in heard.all(fx.CloseLink) if (c.link, c.channel) == (TO_R1, Channel.COMMAND)]


def test_silent_pubsub_connection_is_closed_after_three_hello_periods_but_not_in_its_first_fifteen_seconds() -> None:
    kit = given()
    opened_ms = kit.engine.observations.servers[NAME, R1].pubsub.wanted_at_ms
    assert opened_ms is not None
    assert not [c for c in kit.wait_until(opened_ms + 15_000).all(fx.CloseLink) if c.channel is Channel.PUBSUB]
    assert [c for c in kit.wait(1001).all(fx.CloseLink) if c.channel is Channel.PUBSUB]


def test_pubsub_connection_on_which_something_is_heard_is_kept() -> None:
    kit = given()
    for _ in range(30):
        for address in (MASTER, R1, R2):
            kit.hear(i.PubSubHeard(ServerLink(NAME, address)))
        assert not kit.wait(1000).has(fx.CloseLink)


@pytest.mark.parametrize(
    ("link", "channel"),
    [(TO_MASTER, Channel.COMMAND), (TO_MASTER, Channel.PUBSUB), (PeerLink(P1), Channel.COMMAND)],
)
def test_attempts_that_hang_are_made_anew_every_fifteen_seconds(link: LinkId, channel: Channel) -> None:
    """Where packets are dropped nobody refuses a connection, and the system repeats them ever more seldom: a server
    that came back would be found up to a minute late."""
    kit = given()
    kit.muted.add(fx.OpenLink)
    began_ms, dialled_ms = kit.now_ms, list[int]()
    heard = kit.hear(i.LinkLost(link, channel, "reset"))
    while kit.now_ms < began_ms + 62_000:
        if any((dial.link, dial.channel) == (link, channel) for dial in heard.all(fx.OpenLink)):
            dialled_ms.append(kit.now_ms - began_ms)
        heard = kit.wait(100, look=False)
    assert [round(at_ms, -3) for at_ms in dialled_ms] == [0, 15_000, 30_000, 45_000, 60_000]


# ---------------------------------------------------------------- PING


def test_answered_pings_go_out_once_a_second_to_all_servers() -> None:
    heard = given().wait(10_000)
    for link in (TO_MASTER, TO_R1):
        assert 9 <= sent(heard, fx.SendPing, link) <= 11, link


def test_unanswered_pings_go_out_twice_a_second() -> None:
    kit = given(down_after_ms=60_000)
    kit.silence(R1)
    assert 18 <= sent(kit.wait(10_000), fx.SendPing, TO_R1) <= 21


def test_few_masters_are_pinged_four_times_a_second_while_they_answer() -> None:
    kit = given(pings_a_second=500, down_after_ms=60_000)
    heard = kit.wait(10_000)
    assert 39 <= sent(heard, fx.SendPing, TO_MASTER) <= 41
    assert 9 <= sent(heard, fx.SendPing, TO_R1) <= 11
    kit.silence(MASTER)
    assert 18 <= sent(kit.wait(10_000), fx.SendPing, TO_MASTER) <= 21


def test_other_sentinels_get_pings_with_the_hellos_and_more_of_them_when_a_master_is_down() -> None:
    kit = given(pings_a_second=500, down_after_ms=5000)
    assert 4 <= sent(kit.wait(10_000), fx.SendPing, PeerLink(P1)) <= 6
    kit.master_down()
    assert 3 <= sent(kit.wait(1000), fx.SendPing, PeerLink(P1)) <= 5


def test_quick_pings_are_given_up_where_there_are_too_many_links() -> None:
    names = (NAME, *(f"m{n}" for n in range(99)))
    heard = given(pings_a_second=100, names=names, many_masters=1000).wait(10_000)
    assert 9 <= sent(heard, fx.SendPing, TO_MASTER) + sent(heard, fx.SayHello, TO_MASTER) <= 11


@pytest.mark.parametrize("pings_a_second", [0, 500])
def test_answer_that_comes_late_is_followed_by_the_next_ping(pings_a_second: int) -> None:
    """Nothing is lost by looking at a link less often when it answers: a late answer makes the next PING due."""
    kit = given(pings_a_second=pings_a_second, down_after_ms=60_000)
    kit.silence(MASTER)
    kit.wait(10_000)
    kit.servers[MASTER].pong = "PONG"
    heard = kit.hear(i.PingAnswered(TO_MASTER, "PONG"))
    soon = kit.wait(200 if pings_a_second else 1000)
    assert sent(heard, fx.SendPing, TO_MASTER) + sent(soon, fx.SendPing, TO_MASTER) >= 1


@pytest.mark.parametrize("pings_a_second", [0, 500])
def test_silence_counts_from_the_first_unanswered_ping_to_the_millisecond(pings_a_second: int) -> None:
    kit = given(pings_a_second=pings_a_second)
    since_ms = kit.silence(MASTER)
    assert not kit.wait_until(since_ms + DOWN_AFTER_MS).has(e.WentDown)
    assert kit.wait(1).one(e.WentDown).at_ms == since_ms + DOWN_AFTER_MS + 1


@pytest.mark.long
def test_probes_of_one_link_leave_together() -> None:
    """PUBLISH is sent with every second PING, INFO with every tenth: one write."""
    kit = given()
    kit.wait(12_000)
    kinds: dict[tuple[str, ...], int] = {}
    for _ in range(20_000):
        probes = [x for x in kit.wait(1).effects if isinstance(x, fx.SendPing | fx.SayHello | fx.PollInfo)]
        if said := tuple(sorted(type(x).__name__ for x in probes if x.link == TO_R1)):
            kinds[said] = kinds.get(said, 0) + 1
    assert kinds == {("SendPing",): 10, ("SayHello", "SendPing"): 8, ("PollInfo", "SayHello", "SendPing"): 2}


def test_links_of_many_masters_are_spread_over_the_second() -> None:
    kit = given(names=(NAME, *(f"m{n}" for n in range(99))), peers=0, replicas=0, many_masters=100)
    kit.wait(3000)
    moments: dict[int, int] = {}
    for _ in range(1000):
        heard = kit.wait(1)
        probed: set[LinkId] = {ping.link for ping in heard.all(fx.SendPing)}
        if probed := probed | {hello.link for hello in heard.all(fx.SayHello)}:
            moments[kit.now_ms] = len(probed)
    assert sum(moments.values()) == 100
    assert len(moments) == 10
    assert max(moments.values()) <= 20


def test_with_many_masters_a_hello_to_a_server_takes_the_place_of_a_ping() -> None:
    """A master is still asked once a second, a replica every two seconds, and by PING with each INFO."""
    kit = given(many_masters=1, down_after_ms=5000)
    kit.wait(5000)
    heard = kit.wait(20_000)
    assert [(sent(heard, fx.SendPing, link), sent(heard, fx.SayHello, link)) for link in (TO_MASTER, TO_R1)] == [
        (12, 10),
        (2, 10),
    ]
    since_ms = kit.now_ms
    observed = kit.engine.observations.servers[NAME, R1]
    assert since_ms - observed.last_ok_at_ms <= 2000, "its reply counts as a PONG"


def test_where_pings_are_frequent_a_hello_takes_the_place_of_only_one() -> None:
    kit = given(many_masters=1, pings_a_second=500, down_after_ms=5000)
    kit.wait(5000)
    heard = kit.wait(10_000)
    assert (sent(heard, fx.SendPing, TO_MASTER), sent(heard, fx.SayHello, TO_MASTER)) == (35, 5)
    assert (sent(heard, fx.SendPing, TO_R1), sent(heard, fx.SayHello, TO_R1)) == (1, 5)


@pytest.mark.parametrize("address", [MASTER, R1])
def test_silence_counts_from_an_unanswered_hello_that_took_the_place_of_a_ping(address: Address) -> None:
    kit = given(many_masters=1, down_after_ms=5000)
    observed = kit.engine.observations.servers[NAME, address]
    kit.wait(5000)
    while not kit.wait(1).has(fx.SayHello) or observed.greeting.sent_at_ms != kit.now_ms:
        pass
    kit.wait(1999)
    kit.servers[address].silent()
    kit.wait(1)
    since_ms = observed.ping_since_ms
    assert since_ms == observed.greeting.sent_at_ms == kit.now_ms
    assert sent(kit.wait(1000), fx.SendPing, ServerLink(NAME, address)) >= 1, "now it is asked by PING"
    assert not kit.wait_until(since_ms + 5000).has(e.WentDown)
    assert kit.wait(1).has(e.WentDown)


@pytest.mark.parametrize("short_of_time", [False, True])
@pytest.mark.parametrize("address", [MASTER, R1])
def test_a_server_that_takes_hellos_and_refuses_pings_is_down(address: Address, short_of_time: bool) -> None:
    """So does one that cannot save. As a master, it would take no writes."""
    kit = given(many_masters=1, down_after_ms=5000, quorum=3)
    kit.wait(5000)
    kit.servers[address].pong = "MISCONF Redis is configured to save RDB snapshots, but it is currently unable to"
    end_ms = kit.now_ms + 10_000 + 5000 + 1000
    while kit.now_ms < end_ms:
        if short_of_time:
            run_late(kit)
        kit.wait(100)
    assert [event.address for event in kit.log if isinstance(event, e.WentDown)] == [address]


def test_a_reboot_is_over_in_time_however_little_time_there_is() -> None:
    """Only a PONG ends it."""
    kit = given(many_masters=1, down_after_ms=5000, reboot_down_after_ms=2500)
    kit.info(MASTER, master_info(run_id="1" * 40))
    for n in range(60):
        run_late(kit)
        kit.wait(100)
        if n == 10:
            kit.info(MASTER, master_info(run_id="2" * 40))
    assert any(isinstance(event, e.ServerRebooted) for event in kit.log)
    assert kit.master.rebooting_since_ms is None
    assert not any(isinstance(event, e.WentDown) for event in kit.log)


def test_a_server_that_refuses_hellos_gets_pings() -> None:
    kit = given(many_masters=1, down_after_ms=5000)
    kit.wait(5000)
    kit.servers[R1].takes_hellos = False
    pings, since_ms = 0, kit.now_ms
    while kit.now_ms < since_ms + 10_000:
        heard = kit.wait(10)
        pings += sent(heard, fx.SendPing, TO_R1)
        if sent(heard, fx.SayHello, TO_R1):
            pings += sent(kit.hear(i.HelloAccepted(TO_R1, NAME, False)), fx.SendPing, TO_R1)
    assert 9 <= pings <= 12


def test_short_down_after_quickens_the_pings() -> None:
    assert 48 <= sent(given(down_after_ms=200).wait(10_000), fx.SendPing, TO_R1) <= 52


def test_dead_connection_does_not_collect_probes() -> None:
    """Property 32."""
    kit = given(down_after_ms=10_000_000)
    kit.silence(R1)
    kit.wait(300_000)
    assert kit.engine.observations.servers[NAME, R1].pending <= 100


# ---------------------------------------------------------------- INFO


def test_info_is_asked_every_ten_seconds() -> None:
    heard = given().wait(60_000)
    for link in (TO_MASTER, TO_R1):
        assert 5 <= sent(heard, fx.PollInfo, link) <= 6, link


def test_info_of_replicas_is_asked_every_second_while_the_master_is_down_but_of_the_master_not() -> None:
    kit = given(quorum=3)
    kit.silence(MASTER)
    kit.servers[MASTER].info = master_info()
    kit.wait(DOWN_AFTER_MS + 1)
    assert kit.master.s_down
    heard = kit.wait(10_000)
    assert 9 <= sent(heard, fx.PollInfo, TO_R1) <= 11
    assert sent(heard, fx.PollInfo, TO_MASTER) <= 2, "one for each new connection"


def test_info_is_asked_every_second_of_a_replica_without_its_link() -> None:
    kit = given()
    kit.info(R1, replica_info(master_link_down_ms=1000, master_link_up=False))
    heard = kit.wait(10_000)
    assert 9 <= sent(heard, fx.PollInfo, TO_R1) <= 11
    assert sent(heard, fx.PollInfo, ServerLink(NAME, R2)) <= 1


def test_q9_unanswered_info_is_not_repeated_over_the_same_connection() -> None:
    kit = given(down_after_ms=10_000_000)
    kit.servers[R1].info = None
    assert sent(kit.wait(60_000), fx.PollInfo, TO_R1) == 1


def test_q9_info_answered_with_an_error_is_repeated_once_a_second() -> None:
    kit = given()
    kit.servers[R1].info = None
    asked = 0
    for _ in range(100):
        heard = kit.wait(100)
        if sent(heard, fx.PollInfo, TO_R1):
            asked += sent(heard, fx.PollInfo, TO_R1)
            kit.hear(i.InfoHeard(TO_R1, None, b""))
    assert asked <= 11


def test_a_server_with_a_long_info_is_asked_less_often_and_the_others_as_before() -> None:
    """Both replicas say that they have lost their master, so they are asked every second."""
    kit = given(down_after_ms=10_000_000)
    for replica in (R1, R2):
        kit.servers[replica].info = replica_info(master_link_down_ms=1000)
    kit.wait(11_000)
    kit.hear(i.InfoHeard(TO_R1, replica_info(master_link_down_ms=1000), b"", 16_000_000))
    heard = kit.wait(10_000)
    assert sent(heard, fx.PollInfo, TO_R1) == 0
    assert sent(heard, fx.PollInfo, ServerLink(NAME, R2)) >= 9
    assert sent(kit.wait(10_000), fx.PollInfo, TO_R1) >= 7


def test_answer_to_info_that_is_lost_with_its_connection_is_asked_for_again() -> None:
    kit = given()
    kit.servers[R1].info = None
    kit.wait(11_000)
    kit.servers[R1].info = replica_info()
    heard = kit.hear(i.LinkLost(TO_R1, Channel.COMMAND, "reset"))
    assert sent(heard, fx.PollInfo, TO_R1) == 1


# ---------------------------------------------------------------- hellos


def test_a_master_that_says_it_is_a_replica_is_asked_each_second() -> None:
    """As soon as it has copied the data of another one, that one may be the master that is meant."""
    kit = given()
    kit.info(MASTER, replica_info(R1, master_link_up=False))
    assert sent(kit.wait(3000), fx.PollInfo, TO_MASTER) == 3


def test_hello_goes_to_everybody_every_two_seconds() -> None:
    heard = given().wait(20_000)
    for link in (TO_MASTER, TO_R1, PeerLink(P1)):
        assert 9 <= sent(heard, fx.SayHello, link) <= 11, link


def test_hello_that_is_accepted_late_is_followed_in_time() -> None:
    """Whatever was looked at there while it was on its way."""
    kit = given()
    kit.servers[R1].takes_hellos = False
    while not sent(kit.wait(1), fx.SayHello, TO_R1):
        pass
    kit.info(R1, replica_info())
    kit.wait(300)
    kit.hear(i.HelloAccepted(TO_R1, NAME, True))
    assert sent(kit.wait(1700), fx.SayHello, TO_R1) == 1


def test_where_a_hello_was_never_answered_orders_come_first_while_the_master_is_down() -> None:
    """Somebody has paused the writes of the only replica: nothing behind a hello is carried out there."""
    kit = given(replicas=1)
    kit.servers[R1].takes_hellos = False
    kit.wait(3000)
    kit.lose(MASTER)
    kit.wait(DOWN_AFTER_MS + 1000)
    assert kit.master.s_down
    kit.lose(R1)
    assert sent(kit.find(R1), fx.SayHello, TO_R1) == 0
    assert sent(kit.wait(2000), fx.SayHello, TO_R1) == 0
    assert sent(kit.wait(2000), fx.SayHello, TO_R1) == 1


def test_hello_says_who_i_am_and_where_the_master_is() -> None:
    kit = given(epoch=7, config_epoch=5)
    hello = kit.wait(3000).all(fx.SayHello)[0].hello
    assert str(hello) == f",{HERE.port},{ME},7,{NAME},{MASTER.host},{MASTER.port},5"


def test_hello_names_hosts_only_when_they_are_announced() -> None:
    named = Address("redis-a", 6379)
    for announced, host in ((True, "redis-a"), (False, MASTER.host)):
        settings = GlobalSettings(resolve_hostnames=True, announce_hostnames=announced)
        kit = given(address=named, globals_=settings, settled=False, replicas=0)
        kit.hear(i.NameResolved("redis-a", MASTER.host))
        kit.servers[named] = Server(info=master_info())
        assert kit.wait(3000).all(fx.SayHello)[-1].hello.master_host == host


def test_nothing_is_said_about_a_master_whose_address_is_not_known() -> None:
    """Stock takes an empty address for a new one (defect Q5)."""
    named = Address("redis-a", 6379)
    kit = given(address=named, globals_=GlobalSettings(resolve_hostnames=True), settled=False, replicas=0)
    assert not kit.wait(10_000).has(fx.SayHello)
    kit.hear(i.NameResolved("redis-a", MASTER.host))
    assert {said.hello.master_host for said in kit.wait(2000).all(fx.SayHello)} == {MASTER.host}


def test_a_link_follows_its_name_to_another_address() -> None:
    """A connection is begun with what the name meant last, while the resolver is asked anew. If that place was given to
    another server meanwhile, it would be taken for this one for as long as it answers."""
    named = Address("redis-a", 6379)
    kit = given(address=named, globals_=GlobalSettings(resolve_hostnames=True), settled=False, replicas=0)
    kit.hear(i.NameResolved("redis-a", "10.0.0.1"))
    kit.servers[named] = Server(info=master_info())
    kit.wait(3000)
    assert not kit.hear(i.NameResolved("redis-a", "10.0.0.1")).has(fx.CloseLink)
    heard = kit.hear(i.NameResolved("redis-a", "10.0.0.7"))
    assert {closed.channel for closed in heard.all(fx.CloseLink)} == set(Channel)
    assert {opened.channel for opened in heard.all(fx.OpenLink)} == set(Channel)
    assert not heard.has(fx.ResolveName), "a name with several addresses would be asked for ever"
    assert kit.wait(3000).has(fx.SayHello)


def test_two_names_of_one_process_are_asked_again() -> None:
    """The resolver was wrong when we connected and is right now; nothing else would make us ask again."""
    a, b = Address("redis-a", 6379), Address("redis-b", 6379)
    kit = given(address=a, globals_=GlobalSettings(resolve_hostnames=True), settled=False, replicas=0)
    kit.hear(i.NameResolved(a.host, "10.0.0.1"))
    kit.servers[a] = Server(info=master_info(run_id="1" * 40, replicas=(b,)))
    kit.wait(3000)
    kit.servers[b] = Server(info=master_info(run_id="1" * 40))
    kit.hear(i.NameResolved(b.host, "10.0.0.1"))
    kit.wait(3000)
    heard = kit.wait(15_000)
    assert {asked.host for asked in heard.all(fx.ResolveName)} == {a.host, b.host}
    assert len(heard.all(fx.ResolveName)) <= 8, "with the INFO replies, not more often"


def named_pair() -> tuple[Given, Address, Address]:
    """A master and a replica that are known by names, and what the replica says follows the master by its name."""
    a, b = Address("redis-a", 6379), Address("redis-b", 6379)
    kit = given(address=a, globals_=GlobalSettings(resolve_hostnames=True), settled=False, replicas=0)
    kit.hear(i.NameResolved(a.host, "10.0.0.1"))
    kit.servers[a] = Server(info=master_info(run_id="1" * 40, replicas=(b,)))
    kit.servers[b] = Server(info=replica_info(a, run_id="2" * 40))
    kit.wait(3000)
    kit.hear(i.NameResolved(b.host, "10.0.0.2"))
    kit.wait(3000)
    return kit, a, b


def test_a_master_whose_replica_finds_nobody_under_its_name_is_asked_for_again() -> None:
    """The name led us to another server that lives, and leads the replica to the right one."""
    kit, a, b = named_pair()
    assert not kit.wait(15_000).has(fx.ResolveName), "all is well"
    misdirected = replica_info(a, run_id="2" * 40, master_link_up=False)
    heard = kit.info(b, misdirected)
    assert [asked.host for asked in heard.all(fx.ResolveName)] == [a.host]
    heard = kit.hear(i.NameResolved(a.host, "10.0.0.9"))
    assert {closed.link for closed in heard.all(fx.CloseLink)} == {ServerLink(NAME, a)}


def test_a_master_that_knows_none_of_the_replicas_linked_to_it_is_asked_for_again() -> None:
    """They are connected to where its name leads now, and we to where it led when it was wrong."""
    kit, a, b = named_pair()
    assert not kit.info(a, master_info(run_id="1" * 40, replicas=(b,))).has(fx.ResolveName)
    stranger = master_info(run_id="1" * 40)
    assert [asked.host for asked in kit.info(a, stranger).all(fx.ResolveName)] == [a.host]
    kit.info(b, replica_info(a, run_id="2" * 40, announced=False))
    assert not kit.info(a, stranger).has(fx.ResolveName), "it would not be listed"
    kit.info(b, replica_info(Address("redis-c", 6379), run_id="2" * 40))
    assert not kit.info(a, stranger).has(fx.ResolveName), "linked to somebody else"


def test_a_master_that_says_it_is_a_replica_is_asked_for_again() -> None:
    """It may be another server: its name led to a replica of another master for a moment."""
    kit, a, _ = named_pair()
    other = replica_info(Address("10.0.0.8", 6379), run_id="1" * 40)
    assert {asked.host for asked in kit.info(a, other).all(fx.ResolveName)} == {a.host}


def test_a_name_that_was_taken_for_another_is_asked_again_when_it_is_told() -> None:
    """Nobody is connected to it any more, so nobody would."""
    kit, a, b = named_pair()
    kit.hear(i.NameResolved("redis-c", "10.0.0.1"))
    follows_c = replica_info(Address("redis-c", 6379), run_id="2" * 40)
    assert [asked.host for asked in kit.info(b, follows_c).all(fx.ResolveName)] == ["redis-c", a.host]
    kit.hear(i.NameResolved("redis-c", "10.0.0.3"))
    assert not kit.info(b, follows_c).has(fx.ResolveName)
    assert not kit.info(b, replica_info(a, run_id="2" * 40)).has(fx.ResolveName)


def test_a_replica_without_a_link_to_somebody_else_makes_no_name_doubtful() -> None:
    kit, _, b = named_pair()
    elsewhere = replica_info(Address("redis-c", 6379), run_id="2" * 40, master_link_up=False)
    asked = kit.info(b, elsewhere).all(fx.ResolveName)
    assert {one.host for one in asked} == {"redis-c"}


def test_q9_unanswered_hello_is_not_repeated_over_the_same_connection() -> None:
    kit = given(down_after_ms=10_000_000)
    kit.servers[R1].takes_hellos = False
    assert sent(kit.wait(60_000), fx.SayHello, TO_R1) <= 1


def test_q9_refused_hello_is_repeated_no_more_than_once_a_second() -> None:
    kit = given()
    kit.servers[R1].takes_hellos = False
    said = 0
    for _ in range(100):
        heard = kit.wait(100)
        if sent(heard, fx.SayHello, TO_R1):
            said += sent(heard, fx.SayHello, TO_R1)
            kit.hear(i.HelloAccepted(TO_R1, NAME, False))
    assert 4 <= said <= 11


def test_r3_no_hello_goes_to_a_server_that_hands_over_and_pings_go_on() -> None:
    kit = given()
    kit.info(R1, replica_info(failover_state="waiting-for-sync"))
    heard = kit.wait(10_000)
    assert sent(heard, fx.SayHello, TO_R1) == 0
    assert sent(heard, fx.SendPing, TO_R1) >= 9


@pytest.mark.parametrize("many_masters", [1, 1000])
def test_r3_server_that_keeps_hellos_back_is_not_down(many_masters: int) -> None:
    kit = given(down_after_ms=3000, many_masters=many_masters)
    heard = kit.hold_writers_back(30_000)
    assert not heard.has(e.WentDown)
    assert sent(heard, fx.SayHello, TO_MASTER) >= 5, "and it is tried again and again"
    assert not heard.has(fx.UnpauseWriters), "somebody is at work there"


def test_who_voted_for_a_leader_that_died_during_a_move_ends_the_pause_of_the_writers() -> None:
    kit = given(down_after_ms=3000)
    kit.vote_asked(P1, 1)
    heard = kit.hold_writers_back(15_000)
    assert heard.all(fx.UnpauseWriters)[0].link == TO_MASTER
    kit.servers[MASTER].takes_hellos = True
    kit.muted.clear()
    kit.wait(5000)
    assert not kit.wait(10_000).has(fx.UnpauseWriters)


def test_a_voter_that_starts_a_failover_itself_leaves_the_pause_to_the_leader() -> None:
    kit = given(down_after_ms=3000)
    kit.hold_writers_back(8000)
    kit.vote_asked(P1, 1)
    heard = kit.failover()
    heard.effects += kit.hold_writers_back(1000).effects
    assert not heard.has(fx.UnpauseWriters)


def test_nobody_ends_the_pause_of_a_master_that_is_down() -> None:
    """A leader that was just elected may be at work there."""
    kit = given(down_after_ms=3000)
    kit.vote_asked(P1, 1)
    kit.hold_writers_back(6000)
    observed = kit.engine.observations.servers[NAME, MASTER]
    assert hellos.is_left_paused(kit.engine._s, kit.master, observed)
    kit.servers[MASTER].silent()
    kit.muted.clear()
    assert kit.wait(10_000).has(e.WentDown)
    assert not hellos.is_left_paused(kit.engine._s, kit.master, observed)


def test_server_that_hangs_is_down_on_time_whatever_was_said_to_it() -> None:
    kit = given(down_after_ms=3000)
    kit.servers[MASTER].silent()
    while kit.engine.observations.servers[NAME, MASTER].ping_since_ms is None:
        kit.wait(1)
    since_ms = kit.engine.observations.servers[NAME, MASTER].ping_since_ms
    assert since_ms is not None
    assert not kit.wait_until(since_ms + 3000).has(e.WentDown)
    heard = kit.wait(1)
    assert heard.has(e.WentDown)
    heard = kit.wait(13_000)
    assert len([closed for closed in heard.all(fx.CloseLink) if closed.link == TO_MASTER]) <= 2


def test_with_many_masters_peers_are_reminded_of_a_healthy_one_each_ten_seconds_and_told_at_once_what_is_new() -> None:
    kit = given(many_masters=1)
    kit.wait(20_000)
    to_peer = PeerLink(P1)
    assert sent(kit.wait(50_000), fx.SayHello, to_peer) == 5
    assert sent(kit.hello(master=R1, config_epoch=1), fx.SayHello, to_peer) == 1
    assert sent(kit.wait(4000), fx.SayHello, to_peer) == 2, "it may have to resolve a name first"
    kit.wait(20_000)
    heard = kit.hear(i.LinkLost(to_peer, Channel.COMMAND, "it is started again, maybe without its file"))
    assert sent(heard, fx.SayHello, to_peer) + sent(kit.wait(4000), fx.SayHello, to_peer) >= 2
    kit.master_down()
    assert sent(kit.wait(10_000), fx.SayHello, to_peer) >= 4


def test_q3_no_hello_goes_out_while_the_disk_fails() -> None:
    kit = given()
    kit.saving = False
    kit.vote_asked(P1, 5)
    assert not kit.wait(10_000).has(fx.SayHello)
    kit.saving = True
    assert kit.wait(5000).has(fx.SayHello)


# ---------------------------------------------------------------- counting and looking


def test_nothing_is_pending_where_everything_was_answered() -> None:
    """Otherwise a healthy server would get no more probes after some minutes."""
    kit = given(quorum=3)
    kit.wait(20_000)
    kit.master_down()
    assert kit.wait(5000).has(fx.AskPeer)
    links = (*kit.engine.observations.servers.values(), *kit.engine.observations.peers.values())
    assert {observed.pending for observed in links} == {0}


def test_q23_pending_commands_are_forgotten_with_their_connection() -> None:
    kit = given(down_after_ms=60_000)
    kit.silence(R1)
    kit.wait(10_000)
    assert kit.engine.observations.servers[NAME, R1].pending > 5
    kit.hear(i.LinkLost(TO_R1, Channel.COMMAND, "reset"))
    assert kit.engine.observations.servers[NAME, R1].pending <= 3


@pytest.mark.parametrize("masters", [1, 5])
def test_engine_is_not_woken_without_need(masters: int) -> None:
    """A healthy master costs a few looks a second, not one each tick."""
    kit: Given = given(names=(NAME, *(f"m{n}" for n in range(masters - 1))))
    looks, end_ms = 0, kit.now_ms + 10_000
    while kit.engine.next_due_ms() < end_ms:
        kit.wait_until(kit.engine.next_due_ms())
        looks += 1
    assert looks <= 10 * 15 * masters


def test_peer_of_many_masters_is_seen_down_though_a_hundred_hellos_wait() -> None:
    """Hellos about many masters may fill a silent link sooner than the next PING is due there."""
    kit = given(peers=1)
    observed = kit.engine.observations.peers[P1]
    while observed.ping_since_ms is not None or kit.now_ms - observed.last_ok_at_ms > 100:
        kit.wait(1)
    kit.peers[P1].silent()
    observed.pending = 150
    kit.wait(2000 + DOWN_AFTER_MS)
    assert kit.master.peers[P1].s_down


def test_shared_link_to_a_silent_peer_is_seen_down_by_all_masters() -> None:
    """Whatever is queued there by many masters, a PING must still go out."""
    names = (NAME, *(f"m{n}" for n in range(149)))
    kit = given(names=names, peers=1, replicas=0)
    kit.wait(5000)
    kit.peers[P1].silent()
    kit.wait(DOWN_AFTER_MS + 3000)
    assert all(master.peers[P1].s_down for master in kit.engine.state.masters.values())
    assert kit.now_ms > START_MS


# ---------------------------------------------------------------- what may wait


def test_hellos_on_servers_may_wait_only_while_each_sentinel_tells_us_the_same() -> None:
    """A new master that only a server tells of must be heard of at once."""
    kit = given(peers=2, many_masters=1)

    def say(*, to_us: tuple[bool, ...]) -> bool:
        for _ in range(11):
            for run_id, direct in zip(kit.master.peers, to_us, strict=True):
                hello = Hello(
                    host=peer_address(run_id).host,
                    port=peer_address(run_id).port,
                    run_id=run_id,
                    current_epoch=0,
                    master=NAME,
                    master_host=MASTER.host,
                    master_port=MASTER.port,
                    config_epoch=0,
                )
                kit.hear(i.HelloHeard(hello), *([i.HelloHeard(hello, direct=True)] if direct else []))
            kit.wait(2000)
        return kit.engine.may_gather(NAME)

    assert not kit.engine.may_gather("another")
    assert [say(to_us=(True, True)), say(to_us=(True, False)), say(to_us=(True, True))] == [True, False, True]
    kit.wait(60_000)
    assert kit.engine.may_gather(NAME), "sentinels that say nothing anywhere"
    kit.ask(lambda n: i.TimingSetAsked(n, "publish_period_ms", 500))
    assert not kit.engine.may_gather(NAME), "a connection is silent after three periods"


def test_replies_are_read_at_once_where_a_master_is_in_trouble_or_would_be_down_soon() -> None:
    kit = given(down_after_ms=2000)
    found = [set(kit.engine.urgent_masters)]
    for down_after_ms in (999, 1000):
        kit.set(("down-after-milliseconds", str(down_after_ms)))
        found.append(set(kit.engine.urgent_masters))
    kit.master_down()
    found.append(set(kit.engine.urgent_masters))
    assert found == [set(), {NAME}, set(), {NAME}]


def test_what_has_come_from_a_silent_server_is_to_be_heard_before_it_is_found_down() -> None:
    kit = given(down_after_ms=2000)
    since_ms = kit.silence(R1)
    kit.wait_until(since_ms + 2000)
    assert TO_R1 in kit.engine.judged_links(since_ms + 2001)
    assert ServerLink(NAME, R2) not in kit.engine.judged_links(since_ms + 2001), "it answers"
    assert kit.wait(2).has(e.WentDown)


def test_what_has_come_from_peers_is_to_be_heard_before_an_election_is_given_up() -> None:
    """Their votes may be among it."""
    kit = given(failover_timeout_ms=1000)
    kit.peers[P1].says = (True, None, 0)
    kit.master_down()
    kit.wait(100)
    assert kit.engine.state.masters[NAME].failover is not None
    kit.wait_until(kit.engine.next_due_ms())
    judged: list[LinkId] = []
    while type(kit.log[-1]) is not e.FailoverAborted:
        due_ms = kit.engine.next_due_ms()
        judged = kit.engine.judged_links(due_ms)
        kit.wait_until(due_ms)
    assert {PeerLink(run_id) for run_id in kit.peers} <= set(judged)


def test_what_has_come_on_pubsub_is_to_be_heard_before_the_connection_is_given_up() -> None:
    kit = given()
    kit.wait(20_000)
    judged: list[LinkId] = []
    closed = False
    while not closed:  # everybody but R1 sends back what we say there
        kit.hear(*(i.PubSubHeard(ServerLink(NAME, address)) for address in (MASTER, R2)))
        judged = kit.engine.judged_links(kit.now_ms + 1000)
        closed = kit.wait(1000).has(fx.CloseLink)
    assert {link for link in judged if isinstance(link, ServerLink)} == {TO_R1}


# ---------------------------------------------------------------- short of time


def test_where_many_masters_fall_those_that_answer_are_asked_less_often_for_a_moment() -> None:
    names = tuple(f"m{n}" for n in range(2 * CROWD))
    kit = given(names=names, replicas=0, peers=1, down_after_ms=5000)

    def probes() -> tuple[int, int]:
        link = ServerLink(names[-1], beside(MASTER, len(names) - 1))
        heard = kit.wait(8000, look=False)
        return sent(heard, fx.SendPing, link), sent(heard, fx.SayHello, link)

    usual = probes()
    for number in range(CROWD):
        kit.servers[beside(MASTER, number)].silent()
    kit.wait(5000)
    while not kit.log or type(kit.log[-1]) is not e.WentDown:
        kit.wait(10)
    few = probes()
    assert sum(usual) >= 8
    assert sum(few) <= 6
    assert sum(probes()) >= 8


def test_late_timers_show_that_there_is_too_little_time() -> None:
    kit = given()
    kit.stall(kit.engine.next_due_ms() - kit.now_ms + pace.LATE_TIMER_MS)
    assert sent(kit.wait(4000), fx.SendPing, TO_R1) == 4
    run_late(kit)
    assert sent(kit.wait(4000), fx.SendPing, TO_R1) < 4


def test_with_many_masters_and_too_little_time_servers_that_answer_get_only_hellos() -> None:
    kit = given(many_masters=1, down_after_ms=5000)
    kit.wait(5000)
    run_late(kit)
    kit.wait(100)
    heard = kit.wait(pace.OVERLOAD_MS - 200)
    for link in (TO_MASTER, TO_R1):
        assert (sent(heard, fx.SendPing, link), sent(heard, fx.SayHello, link)) in ((0, 0), (0, 1)), link
    assert sent(kit.wait(4000), fx.SendPing, TO_MASTER) >= 2


def test_while_many_masters_are_down_fewer_infos_are_asked() -> None:
    """Where time is short for another reason they get them all: an INFO brings the PING that a server refuses which
    cannot save."""
    kit = given(many_masters=1, down_after_ms=5000, quorum=3)

    def infos(length_ms: int) -> int:
        number, end_ms = 0, kit.now_ms + length_ms
        while kit.now_ms < end_ms:
            number += sent(run_late(kit), fx.PollInfo, TO_R1) + sent(kit.wait(1000), fx.PollInfo, TO_R1)
        return number

    kit.wait(5000)
    assert infos(40_000) >= 4
    kit.silence(MASTER)
    kit.wait(10_000)
    assert kit.master.s_down
    assert infos(20_000) <= 14  # one a second otherwise


def test_a_server_that_accepts_one_connection_too_few_is_not_flooded_with_attempts() -> None:
    """One with too many clients accepts each and closes it."""
    kit = given()
    kit.wait(5000)
    attempts = []
    for _ in range(200):
        heard = kit.hear(i.LinkLost(TO_R1, Channel.PUBSUB, "reset")), kit.wait(100)
        attempts.append(sum(dial.link == TO_R1 for one in heard for dial in one.all(fx.OpenLink)))
    assert sum(attempts[:10]) >= 4
    assert 5 <= sum(attempts[100:]) <= 10


def test_a_dead_server_is_tried_less_often_when_time_is_short_and_one_lost_just_now_is_not() -> None:
    """It may be the only one to promote."""
    kit = given(many_masters=1, down_after_ms=5000)

    def dials(length_ms: int) -> int:
        heard = [kit.wait(100) for _ in range(length_ms // 100)]
        return sum(dial.link == TO_R1 for one in heard for dial in one.all(fx.OpenLink))

    run_late(kit)
    kit.lose(R1)
    assert dials(2000) >= 5
    kit.wait(10_000)
    usual = dials(8000)
    few = 0
    for _ in range(4):
        run_late(kit)
        few += dials(2000)
    assert usual == 8
    assert few <= 5


def test_a_dead_master_is_not_tried_more_often_after_it_was_replaced() -> None:
    kit = given()
    kit.lose(MASTER)
    kit.wait(10_000)
    kit.hello(P1, master=R1, config_epoch=1)
    assert kit.master.address == R1
    heard = [kit.wait(100) for _ in range(50)]
    assert sum(dial.link == TO_MASTER for one in heard for dial in one.all(fx.OpenLink)) <= 6


def test_replicas_of_a_failed_master_get_pings_however_little_time_there_is() -> None:
    """Only one that has answered a PING lately is promoted."""
    kit = given(many_masters=1, down_after_ms=5000, quorum=3)
    since_ms = kit.silence(MASTER)
    pings = []
    while kit.now_ms < since_ms + 15_000:
        stalled = run_late(kit)
        if sent(stalled, fx.SendPing, TO_R1) + sent(kit.wait(100), fx.SendPing, TO_R1) and kit.master.s_down:
            pings.append(kit.now_ms)
    assert len(pings) >= 4
    assert max(later - before for before, later in pairwise(pings)) <= 2500


def test_a_dead_server_is_tried_over_one_connection_and_gets_both_when_it_is_back() -> None:
    kit = given()
    kit.lose(R1)
    tried = [dial.channel for dial in kit.wait(5000).all(fx.OpenLink) if dial.link == TO_R1]
    assert len(tried) >= 5
    assert set(tried) == {Channel.COMMAND}
    kit.find(R1)
    observed = kit.engine.observations.servers[NAME, R1]
    assert (observed.command.open, observed.pubsub.open) == (True, True)
