"""A hello on a server's channel moves the master only if the servers confirm it."""

import pytest

from tests.unit.model.given import (
    MASTER,
    NAME,
    P1,
    P3,
    R1,
    R2,
    given,
    hello_of,
    master_info,
    peer_address,
    replica_info,
)
from tests.unit.model.test_restarts import NEW, comes_back, replaced
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observe.probes.hellos import CONFIRMATION_GAP_MS
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address, ServerLink

MOCK = Address("10.9.9.9", 7000)
ALIAS = Address("alias", 6379)
NAMES = GlobalSettings(resolve_hostnames=True, announce_hostnames=True)


def hello(named, *, by=P1, epoch=50, on=R2):
    said = hello_of(by, peer_address(by), NAME, named, epoch, epoch)
    return i.HelloHeard(said, direct=on is None, server=on and ServerLink(NAME, on))


def with_an_invented_sentinel():
    kit = given()
    assert kit.hear(hello(MASTER, by=P3, epoch=0)).has(e.PeerFound)
    return kit


@pytest.mark.parametrize("is_down", [False, True])
@pytest.mark.parametrize("named", [MOCK, R1])
def test_no_number_of_sentinels_moves_the_master_through_the_channel(named, is_down) -> None:
    kit = with_an_invented_sentinel()
    if is_down:
        kit.master_down()
    for _ in range(10):
        heard = kit.hear(hello(named, by=P3), hello(named, by=P1), hello(named, by=P1, epoch=0))
        opened = [*heard.all(fx.OpenLink), *kit.wait(1000).all(fx.OpenLink)]
        assert MOCK not in [one.address for one in opened]
    assert (kit.master.address, kit.master.config_epoch) == (MASTER, 0)


def test_an_invented_sentinel_does_not_replace_a_working_master_through_the_port_either() -> None:
    kit = with_an_invented_sentinel()
    assert not kit.hear(hello(MOCK, by=P3, on=None)).has(e.MasterSwitched)


def test_a_forged_epoch_does_not_keep_a_dead_master() -> None:
    kit = given()
    kit.master_down()
    assert not kit.hear(hello(MASTER)).has(e.ConfigEpochAdopted)


def test_a_promotion_is_confirmed_in_one_round_trip() -> None:
    kit = given()
    kit.wait(CONFIRMATION_GAP_MS)
    kit.servers[R1].info = master_info(run_id=kit.master.replicas[R1].run_id)
    kit.hear(hello(R1))
    kit.wait(10)
    assert (kit.master.address, kit.master.config_epoch) == (R1, 50)


def test_a_member_confirms_an_unknown_master_by_following_it() -> None:
    kit = given()
    kit.info(R2, replica_info(MOCK, run_id=kit.master.replicas[R2].run_id))
    assert kit.hear(hello(MOCK)).has(e.MasterSwitched)


def test_a_flood_of_hints_causes_few_requests() -> None:
    kit, asked = given(), 0
    for _ in range(100):
        asked += len(kit.hear(hello(MOCK)).all(fx.PollInfo)) + len(kit.wait(10).all(fx.PollInfo))
    assert 0 < asked <= 3 * (1 + 1000 // CONFIRMATION_GAP_MS)


def test_another_name_of_the_master_is_not_adopted() -> None:
    known = Address("redis-a", 6379)
    kit = given(address=known, globals_=NAMES, settled=False)
    kit.hear(i.NameResolved(known.host, MASTER.host), i.NameResolved(ALIAS.host, MASTER.host))
    kit.wait(2000)
    heard = kit.hear(hello(ALIAS))
    assert ALIAS not in [one.address for one in (*heard.all(fx.OpenLink), *kit.wait(3000).all(fx.OpenLink))]
    assert (kit.master.address, kit.master.config_epoch) == (known, 0)


def test_a_promoted_replica_keeps_its_known_address() -> None:
    kit = given(globals_=NAMES)
    kit.hear(i.NameResolved(ALIAS.host, R1.host))
    kit.info(R1, master_info(run_id=kit.master.replicas[R1].run_id))
    assert kit.hear(hello(ALIAS)).one(e.MasterSwitched).new == R1


@pytest.mark.parametrize("syncing", [False, True])
def test_a_replica_without_a_link_confirms_only_while_it_receives_a_snapshot(syncing) -> None:
    kit = given()
    kit.info(R2, replica_info(MOCK, run_id=kit.master.replicas[R2].run_id, master_link_up=False, syncing=syncing))
    assert kit.hear(hello(MOCK)).has(e.MasterSwitched) is syncing


def test_a_former_master_is_confirmed_although_a_restart_has_erased_its_promotion() -> None:
    """It looks like one that was never demoted. To refuse it would undo a real failback, and lose its writes."""
    kit = replaced()
    kit.hello(P1, epoch=6, config_epoch=5, master=R1)  # delays the demotion
    comes_back(kit, run_id=NEW, replid="newest")
    assert kit.hear(hello(MASTER)).has(e.MasterSwitched)


def test_a_forged_epoch_does_not_undo_a_forced_failover() -> None:
    kit = given()
    kit.failover()
    kit.wait(200)
    kit.info(R1, master_info())
    assert kit.master.current_address == R1
    kit.hear(hello(MASTER))
    assert kit.master.current_address == R1
