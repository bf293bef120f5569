"""No advice makes a second master: orders are named only where it was checked that they help."""

from __future__ import annotations

from tests.unit.model.given import MASTER, NAME, P1, R1, Given, given, master_info, peer_address, replica_info
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observations import Stranger
from trio_sentinel.model.reasons.reason import Reason
from trio_sentinel.model.reasons.wording import Phrase
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.reports.status import status


def reasons(kit: Given) -> dict[str, Reason]:
    told = status(kit.engine.state, kit.engine.observations, kit.now_ms).masters[0]
    of_sentinels = [reason for sentinel in told.sentinels for reason in sentinel.reasons]
    return {one.code: one for one in (*told.failover.reasons, *told.problems, *of_sentinels)}


def cut_off() -> Given:
    """No other sentinel and no master answers: all are dead, or this one is cut off."""
    kit = given()
    for peer in kit.peers.values():
        peer.silent()
    kit.master_down()
    kit.wait(20_000)
    return kit


def test_who_may_be_cut_off_is_told_no_order() -> None:
    told = reasons(cut_off())
    assert {"no-majority", "no-quorum", "sentinel-down"} <= told.keys()
    hints = " ".join(reason.hint for reason in told.values())
    assert not any(word in hints for word in ("SENTINEL FAILOVER", "quorum 1", "SENTINEL SET", "FORGET", "NO ONE"))


def test_a_dead_sentinel_can_be_forgotten_while_a_majority_is_here() -> None:
    kit = given()
    kit.peers[P1].silent()
    kit.wait(20_000)
    assert f"trio-sentinel forget {NAME} {P1}" in reasons(kit)["sentinel-down"].hint


def test_a_sentinel_whose_hellos_still_come_is_not_to_be_started_but_reached() -> None:
    """Only the line to it is cut."""
    kit = given()
    kit.peers[P1].silent()
    for _ in range(10):
        kit.wait(2000)
        kit.hello(P1)
    told = reasons(kit)
    assert "its hello messages still arrive" in told["sentinel-down"].text
    for code in ("sentinel-down", "no-spare-sentinel"):
        assert "Start" not in told[code].hint
        assert "forget" not in told[code].hint
        assert "network" in told[code].hint
    kit.wait(20_000)
    assert "Start" in reasons(kit)["no-spare-sentinel"].hint


def test_a_sentinel_with_another_secret_is_not_to_be_started() -> None:
    """It runs, and says hello without a proof."""
    kit = given()
    kit.peers[P1].silent()
    kit.wait(20_000)
    stranger = Stranger(run_id=P1, address=peer_address(P1), master=NAME)
    kit.engine.observations.strangers[P1] = stranger
    assert "same shared secret" in reasons(kit)["no-spare-sentinel"].hint


def test_a_lower_quorum_is_named_where_a_majority_is_known_and_nobody_is_missing() -> None:
    kit = given(quorum=5)
    assert f"SENTINEL SET {NAME} quorum 2" in reasons(kit)["quorum-too-high"].hint
    kit.hear(i.BadHelloHeard(RunId("f" * 40), NAME, "$POD_IP"))
    told = reasons(kit)
    assert "SENTINEL SET" not in told["quorum-too-high"].hint
    assert told["unusable-address"].fields["fault"] == Phrase.VARIABLE_IN_HOST()
    assert "announce-ip" in told["unusable-address"].hint


def test_one_sentinel_of_which_no_other_is_known_is_not_told_to_decide_alone() -> None:
    assert "SENTINEL SET" not in reasons(given(quorum=3, peers=0))["quorum-too-high"].hint


def test_a_replica_that_announces_a_name_is_not_missing_but_unusable() -> None:
    kit = given(replicas=0)
    kit.info(MASTER, master_info(replicas=(Address("store-1", 6379),)))
    assert "resolve-hostnames yes" in reasons(kit)["no-replica"].hint


def test_a_replica_that_follows_a_living_master_is_never_to_become_one() -> None:
    kit = given(config_epoch=2, epoch=2)
    kit.info(MASTER, replica_info(R1))
    kit.wait(11_000)
    hint = reasons(kit)["master-is-replica"].hint
    assert "REPLICAOF" not in hint
    assert str(R1) in hint
