"""``import --finish`` never cuts over from a master that the old sentinels have replaced."""

import pytest

from tests.unit.cli.importing.deployments import DONE, INTERRUPTED, REFUSED, WARNED, copying


@pytest.fixture(autouse=True)
def _copying(both):
    copying(both)


def test_the_import_continues_from_the_successor(both):
    both.has_writer = False
    both.fail_over()
    both.acknowledged |= both.olds[1].write()
    both.refuses("--finish", "advertise old1:6379")
    both.refuses("--finish", "State: source moved", source="old1")
    both.old.stop()
    both.expect(DONE, source="old1")
    both.expect(DONE, "--finish", source="old1")
    both.assert_moved()


@pytest.mark.parametrize(
    ("hellos", "status"),
    [
        ([], DONE),
        ([(1, "behind-nat", 0)], DONE),
        ([(1, "alias", 1)], DONE),
        ([(1, "old", 2), (2, "old1", 1)], DONE),
        ([(1, "old1", 2), (2, "old", 1)], REFUSED),
        ([(0, "old", 1), (2.1, "old1", 2)], REFUSED),
    ],
)
def test_the_hello_with_the_highest_epoch_decides(both, hellos, status):
    both.hellos, both.dns = hellos, {"alias": "old"}
    both.expect(status, "--finish --timeout 1")


def test_the_replicas_know_the_advertised_address_of_a_master_behind_a_tunnel(both):
    both.hellos, both.olds[1].reports = [(1, "inside", 1)], {"master_host": "inside"}
    both.expect(DONE, "--finish")


@pytest.mark.parametrize("punctual", [[], [(1, "old", 0), (3, "old", 0)]])
def test_a_late_hello_is_awaited_for_the_timeout(both, punctual):
    both.hellos = [*punctual, (7.9, "other", 1)]
    both.refuses("--finish --timeout 8", "advertise other:6379")


def test_the_lock_outlasts_the_wait_for_hellos_on_a_server_that_closes_idle_connections(both):
    both.new.settings["timeout"] = "1"
    both.expect(DONE, "--finish --timeout 8")


@pytest.mark.parametrize("step", ["SUBSCRIBE", "old1: CONFIG SET"])
def test_the_replicas_reveal_a_failover_without_hellos(both, step):
    both.old.deny("SUBSCRIBE")
    both.before(step, both.fail_over)
    both.expect(REFUSED, "--finish", "has just been replaced by old1:6379")
    assert "denies SUBSCRIBE" in both.said and not both.fenced and not both.new.is_writable


def test_a_replica_that_is_promoted_during_the_wait_for_hellos_is_noticed(both):
    both.after(2.5, both.fail_over)
    both.expect(REFUSED, "--finish", "has just been replaced by old1:6379")


@pytest.mark.parametrize(("left", "hellos"), [(0, [(1, "old", 0)]), (1, [])])
def test_lost_replicas_count_as_a_failover_until_the_copy_is_repeated(both, left, hellos):
    both.hellos = hellos
    for server in both.olds[1 + left :]:
        server.stop()
    both.refuses("--finish", f"had 2 replicas when the copy began, and now has {left}")
    both.expect(WARNED, "", "has lost replicas")
    both.expect(DONE, "--finish")


def test_an_undone_cutover_remembers_the_number_of_replicas(both):
    both.once_fenced(both.interrupt, both.olds[1].stop, both.olds[2].stop)
    both.expect(INTERRUPTED, "--finish", "old1:6379 may still refuse writes")
    both.refuses("--finish", "had 2 replicas")


@pytest.mark.parametrize(
    "fault",
    [
        lambda replica: replica.stop(),
        lambda replica: replica.deny("INFO"),
        lambda replica: replica.deny("CONFIG SET"),
        lambda replica: replica.reports.update(master_replid="of another deployment"),
    ],
)
def test_a_replica_without_the_fence_is_reported(both, fault):
    fault(both.olds[2])
    both.expect(WARNED, "--finish", "would accept writes after a failover")
    both.assert_moved()
    assert both.fenced == both.olds[:2]


def test_a_replica_without_the_fence_is_also_reported_after_a_signal_during_the_promotion(both):
    both.olds[2].deny("CONFIG SET")
    both.before("REPLICAOF NO ONE", both.interrupt)
    both.expect(INTERRUPTED, "--finish", "old2:6379 would accept writes after a failover")
