"""For `test_reasons.py`: what operators read in durable mode. These situations need servers that replicate."""

from __future__ import annotations

from types import SimpleNamespace
from unittest import mock

import pytest
from msgspec.structs import replace

from tests.sim.test_durable import (
    cut,
    deployment,
    report,
    servers,
    until_detached,
    with_a_lagging_replica,
    with_a_tool,
    with_files,
)
from tests.sim.test_flushing import with_replicas_that_lack_files, with_rewritten_replicas
from tests.sim.test_lost_hosts import lose, rescue
from tests.sim.test_migrations import failed_over_during_cutover
from tests.sim.test_rebuilt_hosts import two_hosts_are_rebuilt
from tests.sim.test_relays import with_a_firewall
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.records.override_kinds import DiskFault, Drain
from trio_sentinel.model.records.title import TITLE_SETTING, SlowDisk
from trio_sentinel.model.servers.data.restores import NotRestored
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.state import SelectingReplica
from trio_sentinel.model.values import Origin, ServerLink
from trio_sentinel.sim.fast.server import FakeServer
from trio_sentinel.wire.server_users import read_users

SITUATIONS = {}


def situation(code, told):
    """The function returns the deployment, or that and the sentinel that is asked."""

    def keep(make):
        def kit():
            made = make()
            made, name = made if isinstance(made, tuple) else (made, "s1")
            one = made._sentinel(name)
            return SimpleNamespace(engine=one.engine, now_ms=one.clock_ms(), master=one.master(made.name))

        SITUATIONS[code] = told, kit

    return keep


def after_death(*numbers, wait_s=5):
    made = deployment()
    for number in numbers:
        made.kill(made.servers[number])
    made.advance(wait_s)
    return made


@situation(
    Code.MISSING_REPLICA,
    "failover: Confirmed writes may be only on 192.0.2.2:6379: 2 servers with intact data must answer, and 1 can",
)
def a_replica_is_down():
    return after_death(1, 0)


@situation(
    Code.UNFENCED_REPLICA,
    "failover: An unreachable master could still confirm writes with 192.0.2.2:6379, so only a crashed master can be "
    "replaced",
)
def a_replica_has_been_down_for_a_while():
    return after_death(1)


@situation(
    Code.COPYING,
    "failover: Only 192.0.2.2:6379 has every confirmed write, and it may not be promoted. 192.0.2.3:6379 is copying "
    "from it",
)
def the_furthest_replica_has_priority_zero():
    made, first, confirming, lagging = with_a_lagging_replica()
    confirming.priority, confirming.backlog_writes, lagging.resync_ms = 0, 1, (30_000, 30_000)
    made.kill(first.address)
    made.advance(7)
    return made


@situation(
    Code.NO_MARKER,
    "master: The sentinels cannot write the position marker on 192.0.2.1:6379, so restarted servers cannot be "
    "compared: NOPERM no",
)
def eval_is_forbidden():
    made = deployment()
    made._sentinel("s1").feed(i.MarkerWritten(ServerLink(made.name, made.servers[0]), "NOPERM no"))
    return made


@situation(Code.NOT_RESTORED, "master: The backup on 192.0.2.1:6379 was not restored, because failover was not paused")
def a_restore_was_skipped():
    made = deployment()
    title = f"{{title}} unrestored={NotRestored.UNPAUSED.note}"
    made._sentinel("s1").feed(i.SettingHeard(ServerLink(made.name, made.servers[0]), "proc-title-template", title))
    return made


@situation(
    Code.CUTOVER_UNVERIFIED,
    "master: A cutover from 10.88.0.1:6379 was not finished. That server may be fenced, and the master may lack its "
    "last writes",
)
def the_master_died_during_a_cutover():
    return failed_over_during_cutover()


def with_info(text: bytes, users: bytes = b"user default on nopass ~* +@all"):
    made = deployment()
    observed = made._sentinel("s1").engine.observations.servers[made.name, made.servers[0]]
    observed.info_text, observed.profile, observed.users = text + b"\naof_enabled:1", None, read_users([users])
    return made


@situation(
    Code.SKIPS_TRANSACTIONS,
    "master: After a restart, 192.0.2.1:6379 would lack every transaction in the append-only file, including the "
    "position marker: the default user may not write",
)
def the_default_user_is_off():
    return with_info(b"\nredis_version:7.0.15", b"user default off resetchannels -@all")


@situation(
    Code.EVICTS_MARKER,
    "master: maxmemory-policy allkeys-lfu evicts the position marker, and nothing reads it from the files. After a "
    "crash of several servers, the choice between them can lose confirmed writes",
)
def a_cache_runs_on_redis_6():
    return with_info(b"\nredis_version:6.2.6\nmaxmemory:1000000\nmaxmemory_policy:allkeys-lfu")


@situation(
    Code.AWAITS_POSITION,
    "failover: The writes on 192.0.2.3:6379 are being counted, to compare them with a file. The failover waits at most "
    "2 s",
)
def serve_cannot_report_a_position():
    made = with_files()
    servers(made)[2].tail_is_counted = False
    with mock.patch.object(FakeServer, "write_marker"):
        made.advance(2.5)
        for one in made.servers[:2]:
            made.kill(one)
        for one in made.servers[:2]:
            made.restart(one)
    made.advance_until(lambda: detach_address.mark(1) == servers(made)[2].master)
    made.advance(1)
    return made


situation(
    Code.AWAITS_REWRITE,
    "failover: New writes might reach no disk until the append-only files of 192.0.2.2:6379, 192.0.2.3:6379 are "
    "rewritten",
)(with_replicas_that_lack_files)
situation(
    Code.UNCOMPARED_FILES,
    "failover: A rewrite hides which append-only file has the last confirmed writes, so 192.0.2.1:6379 must answer too",
)(with_rewritten_replicas)


@situation(
    Code.ACKNOWLEDGES_EARLY,
    "master: With io-threads, Redis on 192.0.2.3:6379 can acknowledge a write before it has flushed it, so a power "
    "failure can lose confirmed writes",
)
def one_server_has_io_threads():
    made = with_files(flushes=True)
    observed = made._sentinel("s1").engine.observations.servers[made.name, made.servers[2]]
    observed.info_text, observed.profile = b"\nredis_version:8.8.0\nio_threads_active:1\naof_enabled:1", None
    assert report(made).promise == "last-seconds"
    return made


@situation(
    Code.NOT_FLUSHING,
    "master: Flushing is off on 192.0.2.3:6379, unlike on the other servers, so a power failure can lose confirmed "
    "writes",
)
def one_server_stops_flushing():
    made = with_files(flushes=True)
    servers(made)[2].disk.period_ms = 1000
    made.advance(11)
    return made


@situation(
    Code.STREAM_READER,
    "master: A tool at 192.0.2.99 reads the master's stream and counts for WAIT, so a confirmed write may be on no "
    "replica",
)
def a_migration_tool_is_connected():
    made = deployment()
    with pytest.MonkeyPatch.context() as patch:
        with_a_tool(made, patch)
    return made


@situation(
    Code.DIVERGED,
    "failover: The data of 192.0.2.2:6379, 192.0.2.3:6379 has diverged or cannot be compared, and each may have "
    "confirmed writes",
)
def both_replicas_were_promoted_by_hand():
    made = after_death(0, wait_s=0)
    for server in servers(made)[1:]:
        server.follow(None)
        server.propagate(100)
        server.limits.syncs += 1  # without a replica, it could have confirmed nothing
    made.advance(5)
    return made


@situation(
    Code.UNPROMOTABLE,
    "failover: Only 192.0.2.2:6379 is known to have every confirmed write, and it may not be promoted",
)
def every_replica_has_priority_zero():
    made, first, confirming, lagging = with_a_lagging_replica()
    confirming.priority = lagging.priority = 0
    made.kill(first.address)
    made.advance(5)
    return made


@situation(
    Code.UNSETTLED,
    Note.COUNTS_AS_DOWN.text.format(
        text="master: The master has restarted, no replica can connect to it, or a failover has left servers detached"
    ),
)
def the_master_restarts_while_two_sentinels_are_down():
    made = after_death(0, wait_s=0)
    made.kill("s2")
    made.kill("s3")
    made.restart(made.servers[0])
    made.advance(5)
    return made


@situation(
    Code.NOT_WRITABLE, "master: The master refuses writes: it has 0 of the 1 replicas that durable mode requires"
)
def both_replicas_are_down():
    return after_death(1, 2)


@situation(
    Code.NO_SPARE_REPLICA,
    "master: The master has only as many replicas as durable mode requires (1). Losing any server stops writes",
)
def one_replica_is_left():
    return after_death(2)


@situation(Code.NO_FENCE, "master: The sentinels cannot fence 192.0.2.2:6379, so a split brain is possible: NOPERM no")
def config_set_is_forbidden():
    made = deployment()
    link = ServerLink(made.name, made.servers[1])
    made._sentinel("s1").feed(i.SettingHeard(link, "min-replicas-to-write", "0"))
    made._sentinel("s1").feed(i.SettingHeard(link, error="NOPERM no"))
    return made


@situation(
    Code.NO_CONFIG_FILE,
    "master: No configuration file at 192.0.2.1:6379: a master that restarts there is not fenced, and can lose "
    "confirmed writes",
)
def the_master_has_only_a_command_line():
    made = deployment()
    made._sentinel("s1").engine.observations.servers[made.name, made.servers[0]].durability.has_config_file = False
    return made


@situation(
    Code.NOT_DURABLE,
    "master: Not in durable mode: 198.51.100.3:26379. As the leader of a failover, such a sentinel can lose confirmed "
    "writes",
)
def one_sentinel_is_stock():
    made = deployment(stock=(None, None, "redis 7"))
    made.advance(15)
    return made


@situation(Code.DETACHED, "192.0.2.2:6379: It was detached for a failover, and replicates nothing")
def a_replica_is_detached():
    made = deployment()
    servers(made)[1].follow(detach_address.mark(5))
    made.kill(made.servers[2])
    made.kill("s2")
    made.kill("s3")
    sentinel = made._sentinel("s1")
    made.advance_until(
        lambda: detach_address.is_detached(sentinel.engine.observations.servers[made.name, made.servers[1]])
    )
    return made


@situation(Code.AWAITS_DETACH, "awaits: The servers are being detached, so that their positions can be compared")
def the_leader_detaches_over_slow_links():
    made = deployment(latency_ms=(20, 20))
    made.kill(made.servers[0])

    def leaders():
        running = {name: made._sentinel(name).master(made.name).failover for name in made.sentinels}
        return [name for name, one in running.items() if one is not None and isinstance(one.phase, SelectingReplica)]

    made.advance_until(leaders)
    return made, leaders()[0]


@situation(Code.AWAITS_FENCE, "awaits: The old master may accept writes for another 3 s")
def the_leader_waits_for_the_fence():
    made = deployment()
    cut(made, *(one.address.host for one in servers(made)[:2]))
    leader = until_detached(made)
    made.advance(0.5)
    return made, leader


@situation(Code.RELAY_UNUSABLE, "master: The relay is unusable: 3 of 3 sentinels cannot connect to 192.0.2.1:9379")
def the_relays_port_is_closed():
    return with_a_firewall(lambda sentinel, server: True)


@situation(
    Code.RELAY_SUSPECT,
    "master: The relay is suspect: 1 of 3 sentinels cannot use 192.0.2.1:9379, which is below the quorum",
)
def one_sentinel_cannot_use_the_relay():
    return with_a_firewall(lambda sentinel, server: sentinel == server == 0)


@situation(
    Code.NO_NEW_CONNECTIONS,
    "master: It accepts no new connections from some sentinels, so clients and replicas may fail to connect too",
)
def a_firewall_spares_only_open_connections():
    made = deployment()
    made.cluster.network.block_new_connections(servers(made)[0].address.host, made.cluster.sentinels)
    made.advance(45)
    return made, "s2"


@situation(
    Code.DATA_CONFLICT,
    "master: 192.0.2.3:6379 is not attached, because that would erase its data, and the master's data belongs to "
    "another deployment",
)
def the_only_copy_has_returned():
    return two_hosts_are_rebuilt(), "s3"


def after_a_rescue():
    made = with_files(flushes=True, down_after_s=3)
    lose(made, 1, 2)
    assert rescue(made, "s1") is None
    made.advance(3)
    return made


situation(Code.HOSTS_LOST, "master: Lost sentinels were removed, and only 1 of 3 are left")(after_a_rescue)
situation(
    Code.UNCONFIRMED,
    "master: The master accepts writes without confirmation, and loses them if it fails. That was requested by "
    "the program",
)(after_a_rescue)


@situation(
    Code.SOLE_HOLDER, "failover: Only 192.0.2.3:6379 has the writes since the rescue, so no other server can replace it"
)
def the_last_host_is_rescued():
    made = with_files(flushes=True, down_after_s=3)
    lose(made, 0, 1)
    rescue(made, "s3")
    made.advance(3)
    return made, "s3"


@situation(Code.DATA_DISK_FULL, "master: The data disk of 192.0.2.3:6379 is full")
def a_disk_is_full():
    made = deployment()
    sentinel, origin = made._sentinel("s1"), Origin(reason=DiskFault.FULL)
    drain = {"what": Drain(host=made.servers[2].host, port=6379), "length_ms": 60_000, "origin": origin}
    sentinel.ask(lambda n: i.StandingOrderAsked(request=n, wall_ms=sentinel.wall_ms(), **drain))
    made.advance(1)
    return made


@situation(
    Code.SLOW_DISK,
    "master: The data disk of 192.0.2.3:6379 is slow: an fsync takes 400 ms, and each write that it stores waits "
    "for one",
)
def a_disk_is_slow():
    made = with_files(flushes=True)
    observed = made._sentinel("s1").engine.observations.servers[made.name, made.servers[2]]
    title = replace(observed.notes, slow_disk=SlowDisk(observed.started_at_s, 400))
    observed.durability.settings[TITLE_SETTING] = title.render()
    return made


@situation(
    Code.NOT_YET_LOST, "fenced: These sentinels are not marked as down yet: 198.51.100.2:26379, 198.51.100.3:26379"
)
def two_sentinels_have_just_died():
    made = deployment(down_after_s=30)
    lose(made, 1, 2)
    return made
