"""While there is no master, the status names the command that ends the outage."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, given, master_info, peer_address, replica_info
from tests.unit.model.test_rescue import dead_end, rescue
from tests.unit.model.test_standing_orders import OPS, drain, pause, resume
from trio_sentinel.cli.screens.page import text_of
from trio_sentinel.cli.screens.status import status_page
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.outage import step
from trio_sentinel.model.reasons.wording import Step
from trio_sentinel.model.records.override_kinds import Drain, Pause
from trio_sentinel.model.values import Address, Channel, PeerLink, ServerLink
from trio_sentinel.provision.manifest import working_conf
from trio_sentinel.provision.units import server_unit
from trio_sentinel.reports.cluster import compared
from trio_sentinel.reports.status import StatusReport, report_on


def report(kit: Given) -> StatusReport:
    return report_on(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)


def command(kit: Given) -> str:
    return report(kit).masters[0].next_command


def outage(*before: Callable[[Given], object], **settings: int) -> Given:
    kit = given(**settings)  # type: ignore[arg-type]
    for prepare in before:
        prepare(kit)
    kit.agree()
    kit.master_down()
    kit.wait(6000)
    return kit


def drain_both(kit: Given) -> None:
    drain(kit, R2)
    drain(kit, R1)


def lose_peers(kit: Given, *run_ids: str) -> None:
    for run_id in run_ids or (P1, P2):
        kit.peers[run_id].reachable = False  # type: ignore[index]
        kit.hear(i.LinkLost(PeerLink(run_id), Channel.COMMAND, "reset"))  # type: ignore[arg-type]


def lose_replicas(kit: Given) -> None:
    kit.lose(R1)
    kit.lose(R2)


@pytest.mark.parametrize(
    ("causes", "expected"),
    [
        ((pause,), f"trio-sentinel resume {NAME}"),
        ((pause, lambda kit: pause(kit, what=Pause())), "trio-sentinel resume --all"),
        ((drain_both,), f"trio-sentinel return {R1.host}"),
        ((drain_both, pause), f"trio-sentinel return {R1.host} && trio-sentinel resume {NAME}"),
        ((lose_peers,), ""),
        ((drain_both, lose_peers), ""),
        ((lose_replicas,), "systemctl start redis-server"),
        ((pause, lose_replicas), "systemctl start redis-server"),
    ],
)
def test_each_cause_has_its_command(causes: tuple[Callable[[Given], object], ...], expected: str) -> None:
    assert command(outage(*causes)) == expected


def test_a_server_that_init_installed_is_started_by_its_own_unit() -> None:
    """The package's unit would start an empty server on its port."""

    def installed(kit: Given) -> None:
        kit.servers[R1].text = f"valkey_version:9.1.0\r\nconfig_file:{working_conf(NAME)}\r\n".encode()
        kit.info(R1, kit.servers[R1].info)

    assert f"{command(outage(installed, lose_replicas))}.service" == f"systemctl start {server_unit(NAME)}"


def test_the_commands_end_the_outage() -> None:
    kit = outage(drain_both, pause)
    kit.ask(lambda n: i.StandingOrderEndAsked(request=n, what=Drain(host=R1.host), origin=OPS, wall_ms=0))
    resume(kit)
    kit.wait(2000)
    assert any(isinstance(event, e.PromotionSent) for event in kit.log)
    assert report(kit).masters[0].next_step == Step.WAIT.text


def test_a_rescue_is_offered_only_with_a_majority() -> None:
    kit = dead_end()
    assert command(kit) == f"trio-sentinel rescue {NAME}"
    lose_peers(kit)
    kit.wait(3500)
    assert command(kit) == ""
    assert str(peer_address(P1)) in report(kit).masters[0].next_step
    assert not rescue(kit).has(e.FailoverStarted)


def test_a_sentinel_is_started_if_a_majority_is_not_enough_for_the_quorum() -> None:
    assert command(outage(lambda kit: lose_peers(kit, P1), quorum=3)) == "systemctl start trio-sentinel"


def test_a_quorum_that_cannot_be_reached_is_lowered() -> None:
    assert command(outage(quorum=4)) == f"redis-cli -h 10.0.1.1 -p 26379 SENTINEL SET {NAME} quorum 2"


def test_a_master_that_rejects_the_password_is_not_restarted() -> None:
    kit = given(replicas=0)
    kit.servers[MASTER].pong = "NOAUTH Authentication required."
    kit.hear(i.AccessDenied(ServerLink(NAME, MASTER), "NOAUTH Authentication required."))
    kit.wait(7000)
    assert command(kit).endswith(f"SENTINEL SET {NAME} auth-pass PASSWORD")


def test_a_lone_server_that_replicates_from_a_dead_one_is_detached() -> None:
    kit = given(replicas=0)
    kit.agree()
    kit.info(MASTER, replica_info(Address("10.0.0.9", 6379), master_link_up=False))
    kit.wait(20_000)
    assert command(kit) == f"redis-cli -h {MASTER.host} -p 6379 REPLICAOF NO ONE"


def test_a_working_master_needs_no_step_unless_its_writes_are_paused() -> None:
    kit = given()
    pause(kit)
    assert report(kit).masters[0].next_step == ""
    kit.hold_writers_back(8000)
    assert command(kit).endswith("CLIENT UNPAUSE")


def test_a_master_that_loads_during_a_pause_is_waited_for() -> None:
    """That is how a backup is restored. Ending the pause would promote a replica, and undo the restore."""
    kit = given(reboot_down_after_ms=3000)
    pause(kit)
    kit.info(MASTER, master_info(run_id="1" * 40))
    kit.servers[MASTER].pong = "LOADING Redis is loading the dataset in memory"
    kit.info(MASTER, master_info(run_id="2" * 40))
    kit.wait(10_000)
    assert kit.master.s_down
    assert (report(kit).masters[0].next_step, command(kit)) == (Step.WAIT_FOR_LOAD.text, "")


def test_a_name_is_quoted_for_the_shell() -> None:
    assert step(Step.RESUME, master="a;b").command == "trio-sentinel resume 'a;b'"


def test_the_terminal_shows_the_command_for_the_same_sentinel_and_the_overrides() -> None:
    found = replace(compared(report(outage(drain_both, pause)), ()), where="10.0.1.1:26379")
    text = text_of([status_page(found)])
    assert f"return {R1.host} 10.0.1.1:26379 && trio-sentinel resume {NAME} 10.0.1.1:26379" in text
    assert f"drain {R2.host}, until 1970-01-01 00:17:40 UTC, set by ops: new kernel" in text
    assert f"To end it: trio-sentinel resume {NAME}" in text
