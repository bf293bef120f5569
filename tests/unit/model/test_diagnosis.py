"""Each master has one cause and one next step, and nothing else on the page contradicts them."""

from __future__ import annotations

import pytest

from tests.sim.test_durable import cut, deployment, report, servers
from tests.unit.model import test_outage
from tests.unit.model.given import DOWN_AFTER_MS, MASTER, P1, R1, R2, given
from tests.unit.model.test_reasons import SITUATIONS
from tests.unit.model.test_standing_orders import pause
from trio_sentinel.cli.client.access import CRITICAL
from trio_sentinel.cli.screens.explain import explain_page
from trio_sentinel.cli.screens.page import text_of
from trio_sentinel.cli.screens.status import status_page, worst
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.reason import because
from trio_sentinel.model.reasons.wording import Code, Step
from trio_sentinel.model.settings import PeerRules
from trio_sentinel.model.values import Channel, PeerLink
from trio_sentinel.reports.cluster import Answer, AskedSentinel, compared
from trio_sentinel.reports.status import OwnReport, StatusReport, status
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import build


def merged(master):
    return compared(StatusReport(sentinel=OwnReport(id=master.sentinels[0].id), masters=(master,)), ())


def diagnosis(kit):
    return test_outage.report(kit).masters[0].diagnosis


@pytest.mark.long
@pytest.mark.parametrize("code", SITUATIONS, ids=lambda code: code.name)
def test_every_situation_has_one_step_and_an_incident_no_other(code: Code) -> None:
    (master,) = test_outage.report(SITUATIONS[code][1]()).masters
    found = master.diagnosis
    if master.state == "ok" and master.failover.possible and not master.degraded:
        assert found is None
    elif master.state != "failover":
        assert found.step and not found.cause.hint
    if found is not None and found.is_incident:
        reasons = (*master.failover.reasons, *master.problems, *(why for one in master.replicas for why in one.reasons))
        page = " ".join(text_of([explain_page(merged(master))]).split())
        assert all(found.step in one.hint for one in reasons if one.hint and one.hint in page)
        assert "Failover is blocked" not in page or found.needs_operator


def test_the_cause_is_the_member_and_not_the_count_of_members() -> None:
    kit = given()
    kit.lose(R1)
    kit.lose(R2)
    kit.wait(6000)
    found = diagnosis(kit)
    assert (found.cause.code, found.outage) == (Code.REPLICA_DOWN.code, False)
    assert [(one.code, one.hint) for one in found.details] == [(Code.NO_GOOD_REPLICA.code, "")]


def test_what_blocks_a_failover_comes_before_other_problems() -> None:
    kit = given()
    kit.lose(R2)
    kit.wait(6000)
    pause(kit)
    assert diagnosis(kit).cause.code == Code.PAUSED.code


def test_a_master_without_replicas_is_an_outage() -> None:
    made = deployment()
    _, *replicas = servers(made)
    for one in replicas:
        made.kill(one.address)
    made.advance(8)
    found = merged(report(made))
    assert text_of([status_page(found)]).splitlines()[0].endswith("REFUSES WRITES, clients cannot write")
    assert (worst(found), found.masters[0].next_command) == (CRITICAL, "systemctl start redis-server")


def test_a_running_replica_is_reconnected_instead_of_started() -> None:
    made = deployment()
    master, *replicas = servers(made)
    made.advance(10)
    for one in replicas:
        cut(made, master.address.host, one.address.host)
    made.advance(4.5)
    assert report(made).next_step.startswith(Step.CHECK_LINK.text.partition("{")[0])
    made.advance(5)
    assert report(made).next_step.startswith(Step.RECONNECT.text.partition("{")[0])


def test_a_server_that_is_loading_is_awaited_and_no_rescue_is_offered() -> None:
    made = deployment()
    master, first, _ = servers(made)
    made.kill(first.address)
    made.kill(master.address)
    for one in (master, first):
        one.restart(made.cluster.new_id(), loading_ms=60_000)
    made.advance(20)
    found = report(made).diagnosis
    assert (found.outage, found.needs_operator, found.command, found.fallback) == (True, False, "", "")


def test_a_failover_that_is_overdue_sends_the_operator_to_the_other_sentinels() -> None:
    """The others agree that the master is down, and give no votes."""
    kit = given()
    for peer in kit.peers.values():
        peer.says = (True, None, 0)
    kit.master_down()
    assert not diagnosis(kit).needs_operator
    kit.wait(31_000)
    assert diagnosis(kit).command == "trio-sentinel status"
    full = AskedSentinel(address="10.0.1.2:26379", answers=True, problems=(because(Code.DISK, cause="full"),))
    (master,) = compared(test_outage.report(kit), [Answer(asked=full)]).masters
    assert master.next_step == Code.DISK.hint, "status does not refer to itself"


def test_an_unreachable_sentinel_is_not_called_unauthenticated() -> None:
    kit = given(peer_rules=PeerRules(proves=True, required=True))
    test_outage.lose_peers(kit, P1)
    kit.wait(7000)
    (master,) = test_outage.report(kit).masters
    assert master.diagnosis.cause.code == Code.SENTINEL_DOWN.code
    assert all("unproven" not in one.fields for one in master.problems)


def test_no_unit_is_guessed_before_a_server_has_answered() -> None:
    """That of the package would start an empty server next to the one of ``init``."""
    made = deployment()
    for one in servers(made):
        made.kill(one.address)
    made.kill("s1")
    made.restart("s1")
    made.advance(20)
    found = report(made).diagnosis
    assert (found.step.startswith("Start "), found.command) == (True, "")


def test_a_lost_host_is_one_cause() -> None:
    cluster = build(draw(1, "init"))
    cluster.world.run_for(8000)
    server, sentinel = [*cluster.servers.values()][2], cluster.sentinels["10.0.0.3"]
    server.kill(with_host=True)
    sentinel.crash(with_host=True)
    cluster.world.run_for(10_000)
    asked = cluster.sentinels["10.0.0.1"]
    (master,) = status(asked.engine.state, asked.engine.observations, asked.clock_ms()).masters
    found = master.diagnosis
    assert (found.cause.fields["address"], found.cause.fields["sentinel"]) == (
        str(server.address),
        str(sentinel.address),
    )
    assert found.step == Step.START_HOST.text.format(hosts="10.0.0.3")
    assert Code.REPLICA_DOWN.code not in [one.code for one in found.details]


def test_a_sentinel_whose_connections_end_with_the_proof_is_not_called_down() -> None:
    kit = given(peer_rules=PeerRules(proves=True, required=True))
    test_outage.lose_peers(kit, P1)
    kit.wait(7000)
    kit.hear(i.LinkOpened(PeerLink(P1), Channel.COMMAND, "10.0.1.1"))
    test_outage.lose_peers(kit, P1)
    assert diagnosis(kit).cause.code == Code.SENTINEL_UNPROVEN.code


def test_the_master_is_started_before_replicas_that_have_exited() -> None:
    """They would not be promoted before the next attempt of stock."""
    found = diagnosis(test_outage.outage(test_outage.lose_replicas))
    assert (str(R1) in found.step, str(MASTER) in found.step) == (False, True)


def test_replicas_that_may_still_run_in_sync_are_brought_back_before_the_master() -> None:
    """It may come back empty."""
    kit = given()
    kit.agree()
    for server in kit.servers.values():
        server.silent()
    kit.wait(DOWN_AFTER_MS + 8000)
    found = diagnosis(kit)
    assert (R1.host in found.step, MASTER.host in found.step) == (True, False)
    assert found.fallback == Step.ELSE_START_MASTER.text.format(address=MASTER)


def test_sentinels_that_reject_the_password_of_the_command_are_not_partitioned() -> None:
    kit = test_outage.outage(pause)
    rejected = AskedSentinel(
        address="10.0.1.2:26379", answers=False, reason=because(Code.CLIENT_WRONG_PASSWORD, variable="X")
    )
    (master,) = compared(test_outage.report(kit), [Answer(asked=rejected)]).masters
    assert master.diagnosis.cause.code == Code.PAUSED.code


def test_a_host_that_has_stopped_refusing_connections_may_be_off() -> None:
    cluster = build(draw(1, "init"))
    cluster.world.run_for(8000)
    server, asked = [*cluster.servers.values()][2], cluster.sentinels["10.0.0.1"]
    server.kill()
    cluster.world.run_for(8000)
    cluster.network.cut |= {(one, "10.0.0.3") for one in cluster.sentinels} | {("10.0.0.3", asked.name)}
    cluster.world.run_for(8000)
    (master,) = status(asked.engine.state, asked.engine.observations, asked.clock_ms()).masters
    assert master.diagnosis.step == Step.START_HOST.text.format(hosts="10.0.0.3")
    # A frozen server completes no TLS handshake, so it looks the same if its sentinel is stopped.
    assert "the server may hang" in master.diagnosis.step
