"""Whose a server is: by its data, its process and its company, never by its address."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.model.given import MASTER, NAME, P1, P2, P3, R1, R2, R3, Given, beside, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.values import Address, Channel, Hello, InfoReading, Role, ServerLink

OURS, OLDER, OTHERS, NEW = (letter * 40 for letter in "1234")
THEIR_MASTER, THEIR_REPLICA = Address("10.7.0.1", 6379), Address("10.7.0.2", 6379)
THEIR_SENTINEL = Address("10.7.0.3", 26379)
HOUR_MS = 3_600_000
ORDERS = (fx.Repoint, fx.Promote, fx.SayHello)


def healthy(**more: object) -> Given:
    """A master and two replicas with one history."""
    kit = given(failover_timeout_ms=15_000, **more)  # type: ignore[arg-type]
    for address in (MASTER, R1, R2):
        known = kit.servers[address].info
        assert known is not None
        mine = {"replid": OURS, "replid2": OLDER, "keys": 5, "uptime_ms": HOUR_MS, "run_id": f"{address.host:0<40}"}
        role = master_info(replicas=(R1, R2), **mine) if address == MASTER else replica_info(**mine)
        kit.info(address, role)
    kit.wait(21_000)
    return kit


def replaced(kit: Given, address: Address, reading: InfoReading, *, gone_ms: int = 3000) -> None:
    """Another process answers at `address` after a while."""
    kit.lose(address)
    kit.wait(gone_ms)
    kit.servers[address].info = reading
    kit.find(address)


def orders(kit: Given, address: Address, length_ms: int = 60_000) -> list[type[fx.Effect]]:
    """What the server at `address` is told."""
    heard = kit.wait(length_ms)
    return [
        type(one) for one in heard.effects if isinstance(one, ORDERS) and getattr(one, "link", None) == (NAME, address)
    ]


def stranger(**changes: object) -> InfoReading:
    return master_info(run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=1000, **changes)


STRANGERS = {
    "a master with data": (stranger(), "it is a master with 1 key that did not come from this one"),
    "a master with a replica": (
        stranger(replicas=(THEIR_REPLICA,)),
        "it has replicas that do not belong to this master: 10.7.0.2:6379",
    ),
    "a copy of our data with replicas of its own": (
        stranger(replid2=OURS, replicas=(THEIR_REPLICA,)),
        "it has replicas that do not belong to this master: 10.7.0.2:6379",
    ),
    "a replica of others": (
        replica_info(THEIR_MASTER, run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS),
        "it replicates from 10.7.0.1:6379, and has 1 key that did not come from this master",
    ),
    "an empty replica of others": (
        replica_info(THEIR_MASTER, run_id="5" * 40, replid=OTHERS, keys=0, uptime_ms=1000),
        "it replicates from 10.7.0.1:6379",
    ),
    "a replica of the server that had our master's address": (
        replica_info(run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS, master_link_up=False),
        "it replicates from 10.0.0.1:6379, and has 1 key that did not come from this master",
    ),
}


@pytest.mark.parametrize("reading", [one for one, _ in STRANGERS.values()], ids=list(STRANGERS))
def test_server_of_others_at_the_address_of_a_replica_gets_no_order(reading: InfoReading) -> None:
    kit = healthy()
    replaced(kit, R1, reading)
    assert orders(kit, R1) == []


@pytest.mark.parametrize(("reading", "why"), STRANGERS.values(), ids=list(STRANGERS))
def test_it_is_named_with_what_shows_whose_it_is(reading: InfoReading, why: str) -> None:
    kit = healthy()
    replaced(kit, R1, reading)
    kit.wait(11_000)
    assert kit.engine.observations.servers[NAME, R1].foreign_reason == why


OWN = {
    "empty": master_info(run_id="5" * 40, replid=NEW, keys=0, uptime_ms=1000),
    "restarted from its snapshot": master_info(run_id="5" * 40, replid=NEW, replid2=OURS, keys=5, uptime_ms=1000),
    "promoted by somebody": master_info(run_id="10.0.0.2".ljust(40, "0"), replid=NEW, replid2=OURS, keys=5),
    "with an older part of our history": master_info(run_id="5" * 40, replid=OLDER, keys=5, uptime_ms=HOUR_MS),
    "the same process after an hour alone": master_info(run_id="10.0.0.2".ljust(40, "0"), replid=NEW, keys=5),
    "too old to tell": master_info(run_id="5" * 40),
    "a replica of nobody": replica_info(THEIR_MASTER, run_id="5" * 40, replid=NEW, keys=0, master_link_up=False),
    "a replica of ours": replica_info(R2, run_id="5" * 40, replid=OURS, keys=5),
}


@pytest.mark.parametrize("reading", OWN.values(), ids=list(OWN))
def test_server_that_is_ours_is_brought_back(reading: InfoReading) -> None:
    kit = healthy()
    replaced(kit, R1, reading)
    assert fx.Repoint in orders(kit, R1)


def test_former_master_comes_back_with_data_and_without_history() -> None:
    """Started again from an append-only file, a server has a new replication id, and no old one."""
    kit = healthy()
    kit.hello(P1, epoch=1, master=R1, config_epoch=1)
    ours = {"replid": NEW, "replid2": OURS, "keys": 5}
    kit.info(R1, master_info(run_id="10.0.0.2".ljust(40, "0"), replicas=(R2,), **ours))
    kit.info(R2, replica_info(R1, **ours))
    replaced(kit, MASTER, stranger())
    assert fx.Repoint in orders(kit, MASTER)


def test_server_that_ran_beside_the_former_master_is_not_that_one_started_again() -> None:
    kit = healthy()
    kit.hello(P1, epoch=1, master=R1, config_epoch=1)
    kit.info(R1, master_info(run_id="10.0.0.2".ljust(40, "0"), replid=NEW, replid2=OURS, keys=5, replicas=(R2,)))
    replaced(kit, MASTER, master_info(run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS))
    assert orders(kit, MASTER) == []


def test_failover_neither_promotes_nor_takes_a_server_of_others() -> None:
    kit = healthy()
    replaced(kit, R1, replica_info(THEIR_MASTER, run_id="5" * 40, replid=OTHERS, keys=9, repl_offset=10**9))
    kit.wait(11_000)
    heard = kit.elected()
    assert heard.one(e.PromotionSent).address == R2
    heard = kit.info(R2, master_info(replid=NEW, replid2=OURS, keys=5, role=Role.MASTER))
    assert heard.has(e.MasterSwitched), "nobody waits for the server of others"
    assert orders(kit, R1) == []


def theirs(name: str, at: Address, *, on: Address | None = None) -> i.HelloHeard:
    """What a sentinel of others says about their master, on a server or to this sentinel."""
    hello = Hello(
        host=THEIR_SENTINEL.host,
        port=THEIR_SENTINEL.port,
        run_id=P3,
        current_epoch=9,
        master=name,
        master_host=at.host,
        master_port=at.port,
        config_epoch=9,
    )
    return i.HelloHeard(hello, direct=on is None, server=None if on is None else ServerLink(NAME, on))


@pytest.mark.parametrize("name", ["other", NAME])
def test_master_that_a_foreign_sentinel_announces_is_left_alone_and_so_are_our_epochs(name: str) -> None:
    """Two deployments whose masters have one name would become one, and the higher epoch would decide whose data are
    left."""
    kit = healthy()
    replaced(kit, R1, master_info(run_id="5" * 40, replid=OTHERS, keys=0, uptime_ms=1000))
    for _ in range(20):
        heard = kit.hear(theirs(name, R1, on=R1))
        assert not heard.events
        assert fx.Repoint not in orders(kit, R1, 2000)
    assert kit.master.address == MASTER
    assert P3 not in kit.master.peers
    assert (
        kit.engine.observations.servers[NAME, R1].foreign_reason
        == f'the sentinel 10.7.0.3:26379 reports it as the master "{name}"'
    )


def test_sentinel_of_others_is_not_believed_because_we_have_an_address_that_one_of_theirs_had() -> None:
    kit = healthy()
    assert not kit.hear(theirs(NAME, THEIR_MASTER)).events
    assert kit.hear(theirs(NAME, MASTER)).has(e.PeerFound), "it watches the same master"


def test_sentinel_of_others_is_not_believed_because_our_replica_has_the_address_of_their_master() -> None:
    kit = healthy()
    kit.info(R1, replica_info(run_id="10.0.0.2".ljust(40, "0"), replid=OURS, replid2=OLDER, keys=5))
    assert not kit.hear(theirs(NAME, R1, on=R1)).events
    kit.info(R1, master_info(run_id="10.0.0.2".ljust(40, "0"), replid=NEW, replid2=OURS, keys=5))
    assert kit.hear(theirs(NAME, R1, on=R1)).has(e.MasterSwitched), "it has promoted the replica"


@pytest.mark.parametrize("address", [MASTER, R1])
def test_hellos_over_a_new_connection_wait_until_it_is_known_who_is_there(address: Address) -> None:
    """The other connection may still be one to the server that had the address before."""
    kit = healthy()
    link = ServerLink(NAME, address)
    kit.hear(i.LinkLost(link, Channel.PUBSUB, "reset"))
    kit.wait(200)
    assert not kit.hear(theirs(NAME, MASTER, on=address)).events
    kit.wait(11_000)
    assert kit.hear(theirs(NAME, MASTER, on=address)).has(e.PeerFound)


def test_stranger_that_names_another_master_is_not_believed_while_ours_works_and_members_name_it() -> None:
    kit = healthy()
    kit.hello(P1)
    kit.info(R1, replica_info(run_id="10.0.0.2".ljust(40, "0"), replid=OURS, replid2=OLDER, keys=5))
    assert not kit.hear(theirs(NAME, THEIR_MASTER, on=R1)).events
    kit.info(MASTER, replica_info(THEIR_MASTER, run_id="10.0.0.1".ljust(40, "0"), replid=OURS, keys=5))
    assert kit.hear(theirs(NAME, THEIR_MASTER, on=R1)).has(e.MasterSwitched), "somebody has replaced it"


def test_stranger_that_has_promoted_one_of_our_servers_is_one_of_us() -> None:
    """Those whom we know have lost the files in which it was. The old master is back."""
    kit = healthy()
    kit.hello(P1)
    kit.info(R2, replica_info(run_id="10.0.0.3".ljust(40, "0"), replid=OURS, replid2=OLDER, keys=5))
    assert not kit.hear(theirs(NAME, R1, on=R2)).events
    kit.info(R1, master_info(run_id="10.0.0.2".ljust(40, "0"), replid=NEW, replid2=OURS, keys=5))
    assert not kit.hear(theirs(NAME, R1, on=R1)).events, "the address of their master may be ours now"
    heard = kit.hear(theirs(NAME, R1, on=R2))
    assert heard.has(e.PeerFound)
    assert heard.has(e.MasterSwitched)


def test_sentinel_that_was_started_again_hears_the_members_that_it_knows_first() -> None:
    """The address of its master may have gone to others meanwhile."""
    kit = healthy()
    kit.restart()
    kit.wait(1000)
    assert not kit.hear(theirs(NAME, THEIR_MASTER, on=MASTER)).events
    for _ in range(2):
        kit.hello(P1, epoch=1, config_epoch=1, master=R1)
    assert not kit.hear(theirs(NAME, THEIR_MASTER, on=MASTER)).events, "it is not known yet who the new master is"
    kit.lose(R1)
    kit.wait(10_000)
    assert kit.hear(theirs(NAME, THEIR_MASTER, on=MASTER)).has(e.PeerFound), "no member is left"
    assert kit.info(MASTER, replica_info(THEIR_MASTER, run_id=kit.master.replicas[MASTER].run_id)).has(e.MasterSwitched)


def off_while(kit: Given, reading: InfoReading) -> None:
    """This sentinel was off while somebody else got the address of its master."""
    kit.servers[MASTER].info = reading
    kit.restart()


THEIRS = {
    "a master": master_info(run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS, replicas=(THEIR_REPLICA,)),
    "a replica": replica_info(THEIR_MASTER, run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS),
}


@pytest.mark.parametrize("reading", THEIRS.values(), ids=list(THEIRS))
def test_sentinel_that_was_off_learns_nothing_from_others_at_the_address_of_its_master(reading: InfoReading) -> None:
    kit = healthy()
    off_while(kit, reading)
    for _ in range(3):
        assert not kit.hear(theirs(NAME, MASTER, on=MASTER), theirs(NAME, MASTER), theirs(NAME, MASTER, on=R1)).events
        assert not [one for one in kit.wait(2000).effects if isinstance(one, ORDERS) and one.link == (NAME, MASTER)]
    assert THEIR_REPLICA not in kit.master.replicas
    kit.hello(P1, epoch=1, config_epoch=1, master=R1)
    ours = {"replid": NEW, "replid2": OURS, "keys": 5}
    kit.info(R1, master_info(run_id="10.0.0.2".ljust(40, "0"), replicas=(R2,), **ours))
    assert kit.master.address == R1
    assert orders(kit, MASTER) == []


def test_sentinel_that_was_off_knows_its_data_after_a_switch_that_it_hears_of_first() -> None:
    """The master of its file is gone, another address belongs to a replica of others, and no hello came before."""
    kit = healthy()
    kit.servers[MASTER].reachable = kit.servers[R1].reachable = False
    kit.servers[R2].info = replica_info(THEIR_MASTER, run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS)
    kit.restart()
    assert kit.hello(P1, epoch=1, config_epoch=1, master=R1).has(e.MasterSwitched)
    kit.wait(12_000)
    assert not kit.hear(theirs(NAME, THEIR_MASTER, on=R2)).events


def test_word_of_a_foreign_sentinel_does_not_count_against_the_next_server_at_that_address() -> None:
    """Ours is back, and was started twice meanwhile."""
    kit = healthy()
    off_while(kit, THEIRS["a master"])
    kit.hear(theirs("other", MASTER, on=MASTER))
    for address in (R1, R2):
        kit.servers[address].info = replica_info(run_id=f"{address.host:0<40}", replid=NEW, keys=5)
    replaced(kit, MASTER, master_info(run_id="6" * 40, replid=NEW, keys=5, uptime_ms=1000), gone_ms=500)
    assert not kit.wait(15_000).has(e.WentDown)
    assert not kit.engine.observations.servers[NAME, MASTER].foreign_reason


def test_sentinel_that_was_off_calls_a_server_foreign_that_only_a_foreign_sentinel_watches() -> None:
    kit = healthy()
    off_while(kit, THEIRS["a master"])
    for _ in range(7):
        kit.hear(theirs("other", MASTER, on=MASTER))
        kit.wait(2000)
    why = 'it has different data, and the sentinel 10.7.0.3:26379 monitors it for the master "other"'
    assert kit.engine.observations.servers[NAME, MASTER].foreign_reason == why
    kit.ask(lambda n: i.ResetAsked(n, (NAME,)))
    kit.wait(3000)
    assert THEIR_REPLICA in kit.master.replicas, "an operator has the last word"


def all_restarted(kit: Given, *, replicas: bool) -> None:
    """The power was off: the servers have loaded their data, and begun new histories."""
    started = {"replid": NEW, "keys": 5, "uptime_ms": 1000}
    for address in (R1, R2) if replicas else ():
        kit.servers[address].info = replica_info(run_id=f"{address.port}{address.host:0<36}", **started)
    off_while(kit, master_info(run_id="5" * 40, replicas=(R1, R2, R3), **started))


def test_master_with_a_new_history_is_ours_as_soon_as_its_members_say_so() -> None:
    kit = healthy()
    all_restarted(kit, replicas=True)
    kit.wait(1000)
    assert R3 not in kit.master.replicas
    for _ in range(2):
        kit.hello(P1)
    kit.wait(1000)
    assert R3 in kit.master.replicas
    assert kit.disk is not None
    assert kit.disk.masters[0].ledger.newest == NEW


def test_master_with_a_new_history_is_ours_if_nobody_says_anything() -> None:
    kit = healthy()
    for address in (R1, R2):
        kit.servers[address].reachable = False
    all_restarted(kit, replicas=False)
    heard = kit.wait(12_000)
    assert R3 in kit.master.replicas
    assert MASTER not in {event.address for event in heard.all(e.WentDown)}


def test_restart_beside_an_unchanged_master_writes_nothing() -> None:
    kit = healthy()
    assert kit.disk is not None
    assert kit.disk.masters[0].histories == (OLDER, OURS)
    heard = kit.restart()
    heard.effects += kit.wait(60_000).effects
    assert not heard.has(fx.SaveConfig)


@pytest.mark.parametrize(
    "reading",
    [
        replica_info(R2, run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS),
        master_info(run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS),
    ],
)
def test_sentinel_that_was_started_again_takes_no_server_with_other_data_for_a_former_member(
    reading: InfoReading,
) -> None:
    """Others have got the addresses of our servers while it was off. One of these addresses had a master of ours."""
    kit = healthy()
    kit.servers[R1].info = reading
    kit.restart()
    kit.hear(i.FormerMasters(((NAME, R1),)))
    mine = {"replid": OURS, "keys": 5, "uptime_ms": HOUR_MS}
    kit.info(MASTER, master_info(run_id="10.0.0.1".ljust(40, "0"), replicas=(R2,), **mine))
    assert orders(kit, R1) == []


def test_somebody_may_fill_a_server_of_his_own_that_was_started_from_a_copy_of_our_data() -> None:
    kit = healthy()
    for peer in kit.master.peers:
        kit.hello(peer)
    copy = {"run_id": "5" * 40, "replid": NEW, "replid2": OURS, "uptime_ms": 1000}
    replaced(kit, R1, master_info(keys=0, **copy))
    for _ in range(2):
        for peer in kit.master.peers:
            kit.hello(peer)
        assert fx.Repoint not in orders(kit, R1, 3000)
    kit.info(R1, master_info(keys=1, replicas=(THEIR_REPLICA,), **copy))
    assert orders(kit, R1) == []


@pytest.mark.parametrize(
    ("first", "second", "is_ours"),
    [
        pytest.param({}, {}, True, id="its own dump"),
        pytest.param({}, {"replid2": "7" * 40}, False, id="another dump"),
        pytest.param({}, {"uptime_ms": HOUR_MS}, False, id="a copy that ran elsewhere"),
        pytest.param({}, {"replicas": (THEIR_REPLICA,)}, False, id="it has foreign replicas"),
        pytest.param({"replicas": (THEIR_REPLICA,)}, {}, False, id="it had foreign replicas"),
        pytest.param({"replid2": None, "keys": 0}, {}, False, id="it began empty"),
    ],
)
def test_a_server_that_restarts_twice_as_a_master_is_ours_only_by_an_unbroken_chain(first, second, is_ours) -> None:
    kit = healthy()
    once = {"run_id": "5" * 40, "replid": NEW, "replid2": OURS, "keys": 5, "uptime_ms": 1000} | first
    replaced(kit, R1, master_info(**once | {"replicas": ()}))
    kit.info(R1, master_info(**once))
    twice = {"run_id": "6" * 40, "replid": OTHERS, "replid2": NEW, "keys": 5, "uptime_ms": 1000} | second
    replaced(kit, R1, master_info(**twice))
    assert (fx.Repoint in orders(kit, R1)) == is_ours


def test_no_hello_is_said_at_the_address_of_the_master_before_it_is_known_who_is_there() -> None:
    kit = healthy()
    kit.lose(MASTER)
    kit.wait(3000)
    theirs = replica_info(THEIR_MASTER, run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS)
    kit.servers[MASTER].info = theirs
    heard = kit.find(MASTER)
    assert kit.engine.observations.servers[NAME, MASTER].foreign_reason
    assert not [one for one in heard.effects if isinstance(one, fx.SayHello) and one.link == (NAME, MASTER)]


def test_operator_who_orders_it_to_follow_has_the_last_word() -> None:
    kit = healthy()
    replaced(kit, R1, stranger())
    kit.wait(11_000)
    assert kit.engine.observations.servers[NAME, R1].foreign_reason
    kit.info(R1, replica_info(run_id="5" * 40, replid=OURS, keys=5))
    assert not kit.engine.observations.servers[NAME, R1].foreign_reason


def test_master_that_was_started_again_is_believed_whatever_its_data_are() -> None:
    kit = healthy()
    replaced(kit, MASTER, stranger(replicas=(R1, R2, THEIR_REPLICA)))
    kit.wait(11_000)
    assert THEIR_REPLICA in kit.master.replicas


def test_other_server_at_the_address_of_the_master_has_no_word_and_is_replaced() -> None:
    kit = healthy()
    kit.agree()
    other = master_info(run_id="5" * 40, replid=OTHERS, keys=1, uptime_ms=HOUR_MS, replicas=(THEIR_REPLICA,))
    replaced(kit, MASTER, other, gone_ms=1000)
    heard = kit.wait(7000)
    assert "another server is at its address" in heard.one(e.WentDown).why
    assert heard.one(e.PromotionSent).address == R1
    assert THEIR_REPLICA not in kit.master.replicas


def test_master_of_another_name_is_not_taken_for_this_one_started_again() -> None:
    """The name of a master leads to one that was started a moment ago, and that this sentinel watches as well."""
    kit = healthy(names=(NAME, "theirs"))
    theirs, there = stranger(replicas=(THEIR_REPLICA,)), ServerLink("theirs", beside(MASTER, 1))
    kit.hear(i.InfoHeard(there, master_info(run_id="4" * 40, replid=NEW, keys=1), b""))
    kit.hear(i.InfoHeard(there, theirs, b""))
    replaced(kit, MASTER, theirs, gone_ms=1000)
    assert kit.engine.observations.servers[NAME, MASTER].foreign_reason == 'it belongs to the master "theirs"'
    assert THEIR_REPLICA not in kit.master.replicas


def test_master_of_another_name_is_not_taken_for_the_one_that_the_others_have_promoted() -> None:
    """Their hellos have only its name, which leads to that master here."""
    kit = healthy(names=(NAME, "theirs"))
    theirs, there = stranger(replicas=(THEIR_REPLICA,)), ServerLink("theirs", beside(MASTER, 1))
    kit.hear(i.InfoHeard(there, master_info(run_id="4" * 40, replid=NEW, keys=1), b""))
    kit.hear(i.InfoHeard(there, theirs, b""))
    kit.hello(P1)
    replaced(kit, R1, theirs, gone_ms=1000)
    for run_id in (P1, P2, P1, P2):
        kit.hello(run_id, epoch=1, config_epoch=1, master=R1)
        kit.wait(3000)
    assert kit.engine.observations.servers[NAME, R1].foreign_reason == 'it belongs to the master "theirs"'
    assert THEIR_REPLICA not in kit.master.replicas


def test_server_that_an_operator_moves_from_one_master_to_another_is_welcome() -> None:
    kit = healthy(names=(NAME, "theirs"))
    kit.hear(i.InfoHeard(ServerLink("theirs", beside(MASTER, 1)), stranger(replicas=(R2,)), b""))
    moves = replica_info(run_id="6" * 40, replid=OTHERS, keys=1, uptime_ms=1000, master_link_up=False)
    replaced(kit, R2, moves)
    assert kit.engine.observations.servers[NAME, R2].foreign_reason == ""


@pytest.mark.parametrize("known_before", [True, False])
def test_two_names_for_one_deployment_take_no_server_from_each_other(known_before: bool) -> None:
    """The second name may have been given while the master was dead, which returns without its data."""
    kit, again = healthy(names=(NAME, "again")), ServerLink("again", beside(MASTER, 1))
    if known_before:
        kit.hear(i.InfoHeard(again, master_info(run_id="4" * 40, replid=OURS, keys=5), b""))
    kit.hear(i.InfoHeard(again, stranger(), b""))
    replaced(kit, MASTER, stranger(), gone_ms=1000)
    assert kit.engine.observations.servers[NAME, MASTER].foreign_reason == ""


def test_two_names_for_one_deployment_that_was_started_again_are_known_by_their_address() -> None:
    """All processes are new, and the second name has heard of them first."""
    kit, again = healthy(), ServerLink("again", MASTER)
    kit.lose(MASTER)
    kit.ask(lambda n: i.MonitorAsked(n, "again", MASTER, 2))
    kit.hear(i.InfoHeard(again, master_info(run_id="4" * 40, replid=NEW, keys=1), b""))
    kit.hear(i.InfoHeard(again, stranger(), b""))
    kit.servers[MASTER].info = stranger()
    kit.find(MASTER)
    assert kit.engine.observations.servers[NAME, MASTER].foreign_reason == ""


def test_what_this_sentinel_has_promoted_is_ours_although_it_knows_nothing_else() -> None:
    """It was started again while the master was dead. The master returns with a new history, and is still the
    configured one until the end of the failover."""
    kit = given(replicas=2)
    kit.servers[MASTER].reachable = False
    kit.restart()
    kit.agree()
    kit.wait(6000)
    promoted = master_info(run_id=kit.master.replicas[R1].run_id, replid="new", replid2="old", replid2_until=5, keys=65)
    assert kit.info(R1, promoted).has(e.PromotionSeen)
    kit.find(MASTER)
    kit.info(MASTER, master_info(run_id="9" * 40, replid="other"))
    kit.info(R1, promoted)
    assert not kit.engine.observations.servers[NAME, R1].foreign_reason
    kit.info(R2, replica_info(R1, replid="new"))
    assert kit.master.address == R1
    assert not kit.wait(2000).has(e.WentDown)


def test_empty_server_at_the_address_of_a_replica_is_not_taken_in_a_hurry() -> None:
    """It may be the new master of others, which gets its data in a moment."""
    kit = healthy()
    for peer in kit.master.peers:
        kit.hello(peer)
    replaced(kit, R1, master_info(run_id="5" * 40, replid=NEW, keys=0, uptime_ms=1000))
    for peer in kit.master.peers:
        kit.hello(peer)
    assert fx.Repoint not in orders(kit, R1, 6000)
    kit.info(R1, stranger())
    assert orders(kit, R1) == []


def test_what_was_learnt_from_the_master_of_an_old_file_counts_for_nothing() -> None:
    """The first file came back, and its address belongs to others now. Another sentinel names the master."""
    kit = given(replicas=0, failover_timeout_ms=15_000)
    kit.info(MASTER, stranger())
    kit.servers[R1] = type(kit.servers[MASTER])(info=master_info(run_id="6" * 40, replid=OURS, keys=5))
    kit.hello(P1, epoch=3, config_epoch=3, master=R1)
    assert kit.master.address == R1
    assert fx.Repoint not in orders(kit, MASTER)


def test_a_replica_that_somebody_promoted_is_ours_although_this_sentinel_never_heard_the_master() -> None:
    """A leader that dies before it tells of its choice leaves a master that nobody knows: the only one there may be."""
    kit = healthy()
    kit.lose(MASTER)
    kit.restart()
    mine = {"keys": 5, "uptime_ms": HOUR_MS, "run_id": f"{R1.host:0<40}"}
    kit.info(R1, replica_info(master_link_up=False, replid=OURS, **mine))
    kit.info(R1, master_info(replid=NEW, replid2=OURS, replid2_until=100, **mine))
    assert kit.engine.observations.servers[NAME, R1].was_master
    assert kit.engine.observations.servers[NAME, R1].foreign_reason == ""


EXCHANGED = {
    "of others": stranger(),
    "with a dump, which may be old": OWN["restarted from its snapshot"],
    "empty": master_info(run_id="5" * 40, replid=OTHERS, keys=0, uptime_ms=1000),
}


@pytest.mark.parametrize("reading", EXCHANGED.values(), ids=list(EXCHANGED))
def test_another_master_at_the_address_of_the_chosen_replica_is_no_promotion(reading: InfoReading) -> None:
    """All our servers would copy it."""
    kit = healthy()
    assert kit.elected().one(e.PromotionSent).address == R1
    heard = kit.info(R1, reading)
    assert not heard.has(e.PromotionSeen)
    assert "has a new run ID" in heard.one(e.FailoverAborted).why
    heard.events += kit.wait(2000).events
    assert heard.one(e.PromotionSent).address == R2


def test_old_news_do_not_make_a_server_of_others_ours() -> None:
    """The hello comes from a sentinel that was off as well, and the address in it has gone to others since."""
    kit = healthy()
    kit.hello(P1)
    replaced(kit, R1, THEIRS["a master"])
    kit.hello(P1, epoch=1, config_epoch=1, master=R1)
    kit.wait(3000)
    assert THEIR_REPLICA not in kit.master.replicas
    kit.hello(P1, epoch=2, config_epoch=2, master=MASTER)
    assert orders(kit, R1) == []


def test_master_of_a_newer_configuration_with_unknown_data_is_believed_if_nobody_claims_it() -> None:
    """This sentinel has missed more changes than a server tells."""
    kit = healthy()
    kit.hello(P1)
    replaced(kit, R1, stranger(replicas=(R2, R3)))
    kit.hello(P1, epoch=1, config_epoch=1, master=R1)
    assert R1 not in {event.address for event in kit.wait(21_000).all(e.WentDown)}
    assert R3 in kit.master.replicas


def test_replica_of_our_master_is_ours_whoever_follows_it() -> None:
    kit = healthy()
    replaced(kit, R1, replica_info(run_id="5" * 40, replid=NEW, keys=5, uptime_ms=1000, replicas=(THEIR_REPLICA,)))
    assert kit.engine.observations.servers[NAME, R1].foreign_reason == ""


def test_replica_of_a_living_master_of_others_is_foreign_before_ours_was_heard() -> None:
    kit = given(settled=False)
    kit.lose(MASTER)
    kit.wait(100)
    kit.info(R1, THEIRS["a replica"])
    assert "it replicates from 10.7.0.1:6379" in kit.engine.observations.servers[NAME, R1].foreign_reason


def test_master_is_not_down_for_what_was_heard_over_an_earlier_connection() -> None:
    """Somebody else had its address for a moment. After RESET the next INFO would come a second later."""
    kit = healthy()
    ours = kit.servers[MASTER].info
    replaced(kit, MASTER, THEIRS["a master"], gone_ms=0)
    kit.wait(3500)
    assert kit.engine.observations.servers[NAME, MASTER].foreign_reason
    kit.servers[MASTER].info = ours
    kit.ask(lambda n: i.ResetAsked(n, (NAME,)))
    assert not kit.wait(100).has(e.WentDown)
    assert kit.engine.observations.servers[NAME, MASTER].foreign_reason == ""


def test_order_to_a_replica_that_does_not_follow_is_not_repeated_to_somebody_else() -> None:
    kit = healthy(replicas=3)
    kit.elected()
    promoted = master_info(run_id="10.0.0.2".ljust(40, "0"), replid=NEW, replid2=OURS, keys=5)
    assert kit.info(R1, promoted).one(e.ReconfSent).address == R2
    replaced(kit, R2, stranger(), gone_ms=1000)
    assert orders(kit, R2) == []
    assert not next(event for event in kit.log if isinstance(event, e.ReconfTimedOut)).repeated


def test_stranger_whom_our_replica_follows_is_believed_when_the_members_have_fallen_silent() -> None:
    """All have lost their files, and this sentinel was cut off with the old master meanwhile."""
    kit = healthy()
    kit.hello(P1)
    mine = {"run_id": "10.0.0.2".ljust(40, "0"), "keys": 5}
    kit.wait(20_000)
    kit.info(R1, replica_info(replid=OURS, **mine))
    assert not kit.hear(theirs(NAME, R3, on=R1)).events
    kit.hello(P1)
    kit.info(R1, replica_info(R3, replid=NEW, **mine))
    assert not kit.hear(theirs(NAME, R3, on=R1)).events
    kit.wait(9000)
    kit.info(R1, replica_info(R3, replid=NEW, **mine))
    assert kit.hear(theirs(NAME, R3, on=R1)).has(e.MasterSwitched)


def with_append_only_files() -> Given:
    kit = healthy()
    kit.info(R1, replace(kit.servers[R1].info, aof_bytes=5000))
    kit.info(MASTER, replace(kit.servers[MASTER].info, written_offset=1600))
    return kit


@pytest.mark.parametrize(
    ("gone_ms", "aof_bytes", "ours"),
    [
        (0, 200, False),
        (0, 5600, True),
        (0, 900_000, False),
        (60_000, 5000, True),
        (60_000, 5600, True),
        (60_000, 5601, False),
        (60_000, 200, False),
        (0, None, False),
    ],
)
def test_replica_that_restarts_as_a_master_is_recognised_by_its_append_only_file(gone_ms, aof_bytes, ours) -> None:
    """Its file has grown by no more than the master has sent."""
    kit = with_append_only_files()
    replaced(kit, R1, stranger(aof_bytes=aof_bytes), gone_ms=gone_ms)
    assert (fx.Repoint in orders(kit, R1)) is ours


def test_a_foreign_append_only_file_stays_foreign_whatever_happens_later() -> None:
    kit = with_append_only_files()
    kit.info(MASTER, replace(kit.servers[MASTER].info, replicas=(R2,)))
    replaced(kit, R1, stranger(aof_bytes=900_000), gone_ms=0)
    kit.info(MASTER, replace(kit.servers[MASTER].info, written_offset=10**7))
    kit.wait(11_000)
    kit.master_down()
    kit.lose(R1)
    kit.find(R1)
    kit.wait(11_000)
    assert kit.engine.observations.servers[NAME, R1].foreign_reason


@pytest.mark.parametrize(("gone_ms", "ours"), [(0, True), (60_000, False)])
def test_replica_whose_file_was_being_rewritten_must_be_back_within_moments(gone_ms: int, ours: bool) -> None:
    kit = with_append_only_files()
    kit.info(R1, replace(kit.servers[R1].info, aof_rewriting=True))
    replaced(kit, R1, stranger(aof_bytes=200), gone_ms=gone_ms)
    assert (fx.Repoint in orders(kit, R1)) is ours


def test_foreign_server_is_down_for_clients_that_read_from_replicas() -> None:
    kit = healthy()
    replaced(kit, R1, stranger(), gone_ms=6000)
    kit.wait(30_000)
    assert kit.master.replicas[R1].s_down
    assert not [event for event in kit.log if isinstance(event, e.CameBack)], "not for a moment"
    kit.info(R1, replica_info(run_id="5" * 40, replid=OURS, keys=5))
    assert not kit.master.replicas[R1].s_down


def test_hello_alone_does_not_replace_a_working_master_with_an_unknown_server() -> None:
    """A tool that copies another deployment copies its hellos too, and this sentinel has no peer that knows better."""
    kit = healthy(peers=0, quorum=1)
    assert not kit.hear(theirs(NAME, THEIR_MASTER, on=MASTER), theirs(NAME, THEIR_MASTER, on=R1)).events


def test_client_that_fetches_a_backup_is_no_replica() -> None:
    kit = healthy()
    assert not kit.info(MASTER, replace(kit.servers[MASTER].info, replicas=(R1, R2, Address(R3.host, 0)))).events
