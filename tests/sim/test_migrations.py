"""What the sentinels do and report when an import is disturbed."""

from __future__ import annotations

import pytest

from tests.sim.test_durable import happened, override, report, servers
from trio_sentinel.model import events as e
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.search.faults.outsiders import OLD_KEYS, OLD_SERVICE, foreign_server
from trio_sentinel.sim.search.faults.sentinels import give_new_file


def importing(durable: int = 0) -> Deployment:
    made = Deployment(durable=durable)
    made.cluster.outsiders[OLD_SERVICE] = foreign_server(made.cluster, OLD_SERVICE, OLD_KEYS)
    record(made, 1, "copying")
    servers(made)[0].obey_replicaof(OLD_SERVICE)
    made.advance(15)
    return made


def record(made: Deployment, serial: int, stage: str) -> None:
    for server in servers(made):
        server.template = f"{{title}} migration={serial},{stage},{OLD_SERVICE},0,"


def failed_over_during_cutover(durable: int = 0) -> Deployment:
    """The master dies before a sentinel has read the new stage."""
    made = importing(durable)
    record(made, 2, "cutover")
    made.wait_master(other_than=made.kill())
    made.advance(11)
    return made


def is_unverified(made: Deployment) -> bool:
    return any(one.code == "cutover-unverified" for one in report(made).problems)


@pytest.mark.parametrize("durable", [0, 1])
def test_a_cutover_that_a_failover_has_ended_is_reported_until_the_next_step(durable: int) -> None:
    made = failed_over_during_cutover(durable)
    assert is_unverified(made)
    record(made, 3, "aborted")
    made.advance(11)
    assert not is_unverified(made)


def test_a_restarted_sentinel_reports_an_unverified_cutover() -> None:
    made = failed_over_during_cutover()
    made.kill("s1")
    made.restart("s1")
    made.advance(11)
    assert is_unverified(made)


@pytest.mark.parametrize("durable", [0, 1])
def test_a_finished_cutover_is_not_reported_as_unverified_before_its_record_is_read(durable: int) -> None:
    made = importing(durable)
    record(made, 2, "cutover")
    made.advance(11)
    record(made, 3, "finished")
    servers(made)[0].obey_replicaof(None)
    for _ in range(1200):
        made.advance(0.001)
        assert not is_unverified(made)


def test_a_finished_cutover_is_no_problem_even_if_a_replica_has_missed_its_end() -> None:
    made = importing()
    record(made, 2, "cutover")
    made.advance(11)
    first = servers(made)[0]
    first.template = first.template.replace("2,cutover", "3,finished")
    first.obey_replicaof(None)
    made.advance(2)
    assert not report(made).problems


def test_a_drained_master_moves_only_after_the_import() -> None:
    made = importing()
    first = servers(made)[0]
    override(made, Drain(host=first.address.host))
    made.advance(6)
    assert not happened(made, e.FailoverStarted)
    first.obey_replicaof(None)
    made.wait_master(other_than=first.address)


def test_sentinels_that_all_lose_their_state_in_a_switchover_name_the_server_to_monitor() -> None:
    """This is a limit. A migration by hand gives the same INFO, and a failover would end it unnoticed."""
    made = Deployment()
    old, new, _ = servers(made)
    made.write(old.address)
    made.advance(1)
    for sentinel in made.cluster.sentinels.values():
        sentinel.crash()
        give_new_file(made.cluster, sentinel, None)
    new.obey_replicaof(None)
    old.obey_replicaof(new.address)
    made.advance(2)
    for name in made.sentinels:
        made.restart(name)
    made.advance(60)
    assert not happened(made, e.FailoverStarted)
    assert report(made).next_step.startswith(f"If this is not a migration, monitor {new.address} instead")
