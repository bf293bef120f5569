"""Each lost write gets the class that its story deserves. The sentinels do nothing here: the tests send their
commands."""

from __future__ import annotations

import pytest

from trio_sentinel.sim.fast.cluster import FakeServer, simple_cluster
from trio_sentinel.sim.fast.server import Condition
from trio_sentinel.sim.meter.losses import CAME_BACK, DIVERGED, LossClass, Verdict
from trio_sentinel.sim.meter.records import Origin
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.report import Report, fill

DEAD, UNREACHABLE, REPLACED, AVOIDABLE = LossClass
LONG_MS = 10_000


class Scene:
    """A master with two replicas that all have five writes."""

    def __init__(self) -> None:
        self.cluster = simple_cluster(1)
        for sentinel in self.cluster.sentinels.values():
            sentinel.freeze(None)
        self.master, self.one, self.other = self.cluster.servers.values()
        self.meter = self.cluster.add_meter()
        self.write(self.master, 5)

    def wait(self, length_ms: int = LONG_MS) -> None:
        self.cluster.world.run_for(length_ms)

    def write(self, server: FakeServer, count: int) -> None:
        for _ in range(count):
            write = server.write()
            assert write is not None
            self.meter.acknowledged(write)
            self.wait(20)

    def cut_replication(self, *replicas: FakeServer) -> None:
        self.cluster.cut.update((self.master.address.host, replica.address.host) for replica in replicas)

    def hide(self, server: FakeServer, sentinels: int) -> None:
        self.cluster.cut.update((host, server.address.host) for host in list(self.cluster.sentinels)[:sentinels])

    def fail_over(self, new: FakeServer, *replicas: FakeServer) -> None:
        new.obey_replicaof(None)
        for replica in replicas:
            replica.obey_replicaof(new.address)
        self.wait()

    def restart(self, server: FakeServer, *, empty: bool = False) -> None:
        if server.up:
            server.kill()
        server.restart(self.cluster.new_id(), empty=empty)

    def leave_one_behind(self) -> None:
        """The master dies after three writes that `other` has and `one` lacks."""
        self.cut_replication(self.one)
        self.write(self.master, 3)
        self.wait(2000)
        self.master.kill()

    def lost(self) -> list[tuple[LossClass, int]]:
        return [(loss.verdict.kind, loss.count) for loss in self.meter.losses() if loss.verdict is not None]

    def verdict(self) -> Verdict:
        (loss,) = self.meter.losses()
        assert loss.verdict is not None
        return loss.verdict


@pytest.fixture
def scene() -> Scene:
    return Scene()


def test_a_failover_to_a_complete_replica_loses_nothing(scene: Scene) -> None:
    scene.leave_one_behind()
    scene.fail_over(scene.other, scene.one)
    assert scene.lost() == []


def test_a_write_without_an_acknowledgement_is_not_lost(scene: Scene) -> None:
    scene.cut_replication(scene.one, scene.other)
    assert scene.master.write() is not None
    scene.master.kill()
    scene.fail_over(scene.one, scene.other)
    assert scene.lost() == []


def test_only_the_dead_master_had_it_although_it_comes_back_and_is_overwritten(scene: Scene) -> None:
    scene.cut_replication(scene.other)
    scene.leave_one_behind()
    scene.fail_over(scene.one, scene.other)
    scene.write(scene.one, 1)
    scene.cluster.cut.clear()
    scene.restart(scene.master)
    scene.master.obey_replicaof(scene.one.address)
    scene.wait()
    assert scene.lost() == [(DEAD, 3)]
    assert scene.verdict().remarks == (CAME_BACK,)


def test_only_the_restarted_master_had_it(scene: Scene) -> None:
    scene.one.kill()
    scene.other.kill()
    for server in scene.cluster.servers.values():
        scene.restart(server, empty=True)
    scene.wait()
    assert scene.lost() == [(DEAD, 5)]


@pytest.mark.parametrize("how", ["dead", "frozen", "partitioned"])
def test_only_an_unreachable_replica_had_it(scene: Scene, how: str) -> None:
    scene.leave_one_behind()
    if how == "dead":
        scene.other.kill()
    elif how == "frozen":
        scene.other.frozen = True
    else:
        scene.hide(scene.other, 2)
    scene.fail_over(scene.one)
    assert scene.lost() == [(UNREACHABLE, 3)]


def test_the_promotion_of_a_replica_that_lacks_it_is_avoidable(scene: Scene) -> None:
    scene.leave_one_behind()
    scene.hide(scene.other, 1)  # a majority still reaches it
    promoted_ms = scene.cluster.world.now_ms
    scene.fail_over(scene.one, scene.other)
    assert scene.lost() == [(AVOIDABLE, 3)]
    verdict = scene.verdict()
    assert (verdict.at_ms, verdict.winner, verdict.holders) == (promoted_ms, scene.one.address, (scene.other.address,))
    assert verdict.explanation == "a failover promoted a server that lacked it"


def test_a_choice_between_diverged_servers_is_noted_and_excuses_nothing(scene: Scene) -> None:
    scene.cut_replication(scene.one, scene.other)
    scene.restart(scene.master, empty=True)
    scene.write(scene.master, 2)
    scene.fail_over(scene.one, scene.other)
    assert scene.lost() == [(AVOIDABLE, 2)]
    assert DIVERGED in scene.verdict().remarks


def test_dead_sentinels_do_not_count_for_the_majority(scene: Scene) -> None:
    scene.leave_one_behind()
    scene.hide(scene.other, 2)
    for sentinel in scene.cluster.each_up()[:2]:
        sentinel.crash()
    scene.fail_over(scene.one)
    assert scene.lost() == [(AVOIDABLE, 3)]


@pytest.mark.parametrize(
    ("field", "value", "remark"),
    [
        ("priority", 0, "had priority 0"),
        ("condition", Condition.LOADING, "was loading"),
        ("refuses_orders", True, "refused commands"),
    ],
)
def test_a_reason_not_to_promote_is_noted_and_excuses_nothing(
    scene: Scene, field: str, value: object, remark: str
) -> None:
    scene.leave_one_behind()
    setattr(scene.other, field, value)
    scene.fail_over(scene.one)
    assert (scene.verdict().kind, scene.verdict().remarks) == (AVOIDABLE, (remark,))


def test_later_failovers_do_not_hide_an_avoidable_one(scene: Scene) -> None:
    scene.leave_one_behind()
    promoted_ms = scene.cluster.world.now_ms
    scene.fail_over(scene.one, scene.other)
    scene.one.kill()
    scene.fail_over(scene.other)
    assert (scene.verdict().kind, scene.verdict().at_ms) == (AVOIDABLE, promoted_ms)


def test_the_first_promotion_that_lacks_a_write_decides_its_class(scene: Scene) -> None:
    scene.cut_replication(scene.other)
    scene.leave_one_behind()
    scene.fail_over(scene.one, scene.other)
    scene.restart(scene.master)
    scene.one.kill()
    scene.fail_over(scene.other)
    assert scene.lost() == [(DEAD, 3)]


def test_an_overwrite_that_a_later_resync_undoes_gives_nothing_up(scene: Scene) -> None:
    scene.hide(scene.master, 3)
    scene.one.follow(None)
    scene.restart(scene.one, empty=True)
    for source in (scene.one, scene.master):
        scene.other.follow(source.address)
        scene.wait()
    scene.other.kill()
    for server in (scene.master, scene.other):
        scene.restart(server, empty=True)
    assert scene.lost() == [(DEAD, 5)]


def test_replicas_that_copy_a_restarted_master_are_an_avoidable_loss(scene: Scene) -> None:
    scene.restart(scene.master, empty=True)
    scene.wait()
    scene.master.kill()
    scene.fail_over(scene.one, scene.other)
    assert scene.lost() == [(AVOIDABLE, 5)]
    assert scene.verdict().cause == "overwritten by a resync from a restarted master"


def test_a_write_that_a_reachable_replica_still_has_at_the_end_is_an_avoidable_loss(scene: Scene) -> None:
    scene.restart(scene.master, empty=True)
    assert scene.lost() == [(AVOIDABLE, 5)]


def test_a_restore_by_an_operator_is_named_and_counted(scene: Scene) -> None:
    backup = scene.master.copy()
    scene.write(scene.master, 2)
    scene.master.kill()
    scene.master.put_back(backup)
    scene.restart(scene.master)
    scene.wait()
    assert scene.lost() == [(AVOIDABLE, 2)]
    assert Origin.RESTORE.value in scene.verdict().cause


def test_an_operators_own_commands_are_named_and_counted(scene: Scene) -> None:
    scene.leave_one_behind()
    scene.one.follow(None)
    scene.other.follow(scene.one.address)
    scene.write(scene.one, 1)
    scene.wait()
    assert scene.lost() == [(AVOIDABLE, 3)]
    assert scene.verdict().cause.startswith(Origin.REPLICAOF.value)


def test_a_forced_failover_loses_writes_before_and_after_the_promotion(scene: Scene) -> None:
    scene.cut_replication(scene.one, scene.other)
    scene.write(scene.master, 2)
    scene.meter.failover_begins("mymaster", Origin.FORCED)
    scene.fail_over(scene.one, scene.other)
    for server in (scene.master, scene.one, scene.master):
        scene.write(server, 2)
    scene.cluster.cut.clear()
    scene.master.obey_replicaof(scene.one.address)
    scene.wait()
    assert scene.lost() == [(AVOIDABLE, 2), (REPLACED, 4)]
    before, after = scene.meter.losses()
    assert after.others == 2
    assert (
        "(2 more were accepted by another server meanwhile), accepted by 10.0.0.1:6379, missing from 10.0.0.2"
        in after.text()
    )
    assert "lost at 0.140 s in favour of 10.0.0.2:6379: an operator's forced failover" in list(before.details())[1]


def test_a_promotion_that_nobody_used_replaces_no_master(scene: Scene) -> None:
    """The first failover is aborted. The second one chooses the same server, which is far behind by then."""
    scene.one.obey_replicaof(None)
    scene.write(scene.master, 3)
    scene.master.kill()
    scene.fail_over(scene.one, scene.other)
    assert scene.lost() == [(AVOIDABLE, 3)]


def test_going_back_to_an_older_master_is_avoidable(scene: Scene) -> None:
    scene.master.kill()
    scene.fail_over(scene.one, scene.other)
    scene.write(scene.one, 3)
    scene.restart(scene.master)
    for server in (scene.one, scene.other):
        server.obey_replicaof(scene.master.address)
    scene.wait()
    assert scene.lost() == [(AVOIDABLE, 3)]
    assert scene.verdict().cause == "overwritten by a resync from an older master"


def test_a_split_brain_counts_while_the_replaced_master_is_reachable(scene: Scene) -> None:
    scene.hide(scene.master, 3)
    scene.fail_over(scene.one, scene.other)
    assert scene.meter.split_brain_ms == 0
    scene.cluster.cut.clear()
    scene.wait(3000)
    scene.master.obey_replicaof(scene.one.address)
    scene.wait()
    assert 2500 <= scene.meter.split_brain_ms <= 3000


def test_only_commands_to_foreign_servers_are_counted(scene: Scene) -> None:
    foreign = scene.cluster.add_server("10.77.0.1", master_name="theirs")
    scene.one.obey_replicaof(None)
    foreign.follow(scene.one.address)  # by its own operator
    foreign.obey_replicaof(scene.master.address)
    foreign.pause(100)
    report = Report(options=Options(seed=1))
    fill(report, scene.cluster)
    assert report.foreign_commands == {"REPLICAOF to 10.77.0.1:6379": 1, "CLIENT PAUSE to 10.77.0.1:6379": 1}


def test_writes_that_a_later_promotion_brings_back_are_not_given_up_until_they_are_lost_again(scene: Scene) -> None:
    replid, times_ms = scene.master.replid, []
    scene.leave_one_behind()
    for promoted in (scene.one, scene.other, scene.one):
        scene.fail_over(promoted)
        scene.write(promoted, 1)
        times_ms.append(scene.cluster.world.now_ms - 1)
    assert [len(scene.meter.given_up("mymaster", None, replid, by_ms=at_ms)) for at_ms in times_ms] == [3, 0, 3]
