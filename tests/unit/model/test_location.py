"""A Service leads only to a server that has said itself that it is the master, and of which nothing else is heard."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, ME, NAME, P1, P2, R1, R2, Given, given, master_info, replica_info
from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.diagnosis.location import Location, locate, outage_of
from trio_sentinel.model.values import Address, Channel, ServerLink

FIRST, SECOND, THIRD = "1" * 40, "2" * 40, "3" * 40


def located(kit: Given) -> Location | None:
    return locate(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)


def identified() -> Given:
    kit = given()
    kit.hello(P1)
    kit.info(MASTER, master_info(run_id=FIRST, replid="old", keys=40))
    for address in (R1, R2):
        kit.info(address, replica_info(run_id=SECOND if address == R1 else None, replid="old", keys=40))
    return kit


def test_the_master_is_found_once_its_process_is_known() -> None:
    assert located(given()) is None
    found = located(identified())
    assert found is not None
    assert (found.ip, found.run_id, found.config_epoch) == (MASTER.host, FIRST, 0)


def test_a_server_without_a_connection_is_nowhere_until_it_has_said_again_who_it_is() -> None:
    kit = identified()
    kit.servers[MASTER].info = None
    kit.hear(i.LinkLost(ServerLink(NAME, MASTER), Channel.COMMAND, "closed"))
    assert located(kit) is None
    kit.wait(1000)
    assert kit.engine.observations.servers[NAME, MASTER].command.open
    assert located(kit) is None
    kit.info(MASTER, master_info(run_id=FIRST, replid="old", keys=40))
    assert located(kit) is not None


def test_a_master_that_was_started_again_waits_until_its_replicas_have_told_what_they_have() -> None:
    kit = identified()
    kit.wait(100)
    kit.servers[R1].info = kit.servers[R2].info = None
    kit.info(MASTER, master_info(run_id=THIRD, replid="new", keys=0))
    assert located(kit) is None
    kit.info(R2, replica_info(replid="old", keys=0, master_link_up=False))
    assert located(kit) is None
    kit.info(R1, replica_info(run_id=SECOND, replid="old", keys=40, master_link_up=False))
    assert located(kit) is None  # the replica has what it lost, and takes its place
    kit.info(R1, replica_info(run_id=SECOND, replid="old", keys=0, master_link_up=False))
    assert located(kit) is not None


def test_the_promoted_replica_is_told_with_its_own_epoch() -> None:
    """Not sooner: another address under the old epoch would be a lie."""
    kit = given()
    kit.hello(P1)
    kit.info(MASTER, master_info(run_id=FIRST))
    kit.info(R1, replica_info(run_id=SECOND))
    kit.wait(1)
    kit.elected()
    assert located(kit) is None
    kit.saving = None
    kit.info(R1, master_info(run_id=SECOND))
    assert located(kit) is None
    while kit.asked_to_save:
        kit.save_answered()
    found = located(kit)
    assert found is not None
    assert (found.address, found.run_id, found.config_epoch) == (R1, SECOND, kit.master.config_epoch)
    assert found.config_epoch > 0


def test_after_the_hello_of_another_sentinel_the_new_master_must_say_so_itself() -> None:
    kit = identified()
    kit.servers[R1].info = None
    kit.hello(P1, epoch=5, config_epoch=5, master=R1)
    assert located(kit) is None
    kit.info(R1, replica_info(run_id=SECOND))
    assert located(kit) is None  # it was read before the promotion
    kit.info(R1, master_info(run_id=SECOND))
    found = located(kit)
    assert found is not None
    assert (found.ip, found.config_epoch) == (R1.host, 5)


def test_it_is_known_whether_most_sentinels_name_the_master() -> None:
    kit = identified()
    assert len(kit.master.peers) == 2, ME
    assert located(kit).agreed
    kit.hello(P1, master=Address("192.0.2.1", MASTER.port))  # perhaps another address of the same server
    assert not located(kit).agreed
    kit.hello(P2)
    assert located(kit).agreed


def test_a_sentinel_in_a_minority_locates_no_master() -> None:
    kit = identified()
    kit.hello(P1, master=R1)
    assert located(kit) is None


def test_an_outage_needs_a_majority_and_not_only_the_quorum() -> None:
    kit = given(quorum=1, replicas=0)
    kit.master_down()
    assert kit.master.o_down
    assert outage_of(situation_at(kit.engine.state, kit.engine.observations, kit.now_ms), kit.master) is None
    kit.agree(P1)
    kit.wait(1100)
    assert outage_of(situation_at(kit.engine.state, kit.engine.observations, kit.now_ms), kit.master) is not None


def caught_up(kit: Given, address: Address, epoch: int = 5, known_ms: int = 4000) -> int:
    kit.ask(lambda request: i.CatchUpAsked(request=request, name=NAME, address=address, epoch=epoch, known_ms=known_ms))
    assert kit.master.address == MASTER
    return kit.master.config_epoch


@pytest.mark.parametrize(("address", "epoch"), [(MASTER, 5), (R1, 6), (Address("10.9.9.9", 6379), 0)])
def test_sentinels_without_their_state_continue_from_an_external_record(address: Address, epoch: int) -> None:
    kit = identified()
    assert caught_up(kit, address, known_ms=3999) == 0  # the hello may be older than that failover
    assert caught_up(kit, address, epoch=2**62) == 0
    assert caught_up(kit, address) == epoch


def test_a_record_is_not_outranked_while_it_may_be_right() -> None:
    assert caught_up(given(peers=0), R1) == 0  # alone, and below the quorum
    kit = identified()
    kit.info(R1, master_info(run_id=SECOND))
    assert caught_up(kit, R1) == 0
    kit = given(epoch=5)
    kit.hello(P1)
    assert caught_up(kit, R1) == 0  # the silent peer may have won that election
    kit.hello(P2)
    kit.vote_asked(P2, 6)
    assert caught_up(kit, R1) == 0  # or may be winning the next one
    kit.wait(60_000)
    kit.hello(P1)
    kit.hello(P2)
    assert caught_up(kit, R1) == 7
