"""Zones: which replica is preferred, which is excluded, and what the loss of a zone would take with it."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.sim.test_durable import happened, override, with_a_lagging_replica
from tests.unit.model.given import MASTER, ME, NAME, P1, P2, R1, R2, R3, given, peer_address, replica_info
from trio_sentinel.errors import ConfigError
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis import preflight, zone_loss
from trio_sentinel.model.events import PromotionSent
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.servers import zones
from trio_sentinel.model.settings import ExtraSettings, MasterSettings, Zones
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, InfoReading, Origin, Role
from trio_sentinel.reports.rescue import plan_of_rescue
from trio_sentinel.reports.status import status
from trio_sentinel.reports.switchover import plan_of
from trio_sentinel.sim.properties import standing
from trio_sentinel.wire import readings
from trio_sentinel.wire.conf.extras import load_extras


def placed(servers, sentinels="", exclude="", lag_bytes=0):
    """A letter is the zone of a server, the master first, or of a sentinel. A dash is no zone."""
    zoned = [*zip((MASTER, R1, R2, R3), servers, strict=False)]
    zoned += zip(map(peer_address, (ME, P1, P2)), sentinels, strict=False)
    settings = Zones(hosts={address.host: zone for address, zone in zoned if zone != "-"}, exclude=tuple(exclude))
    return given(replicas=len(servers) - 1, lag_bytes=lag_bytes, extras=ExtraSettings(zones=settings))


def report(kit):
    return status(kit.engine.state, kit.engine.observations, kit.now_ms).masters[0]


def switchover(kit, to=None, zone=None):
    for peer in kit.peers.values():
        peer.votes = True
    return kit.ask(lambda number: i.SwitchoverAsked(number, NAME, to, 10_000, Origin(), zone=zone))


def plan(kit, zone):
    return plan_of(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms, None, zone)


SITUATIONS = {
    Code.OTHER_ZONE: (
        f"{R1}: The chosen replica is in the master's zone, a, and this one is not",
        lambda: placed("aba"),
    ),
    Code.ZONE_EXCLUDED: (
        f"{R1}: It is in the excluded zone b",
        lambda: placed("abc", exclude="b"),
    ),
    Code.ZONE_HAS_MAJORITY: (
        (
            "master: The zone a has the master and 2 of 3 sentinels. If it is lost, too few remain for the 2 votes "
            "that a failover needs"
        ),
        lambda: placed("abc", "aab"),
    ),
    Code.ZONE_HAS_REPLICAS: (
        "master: The zone a has the master and all its replicas. If it is lost, no replica is left to promote",
        lambda: placed("aaa", "abc"),
    ),
    Code.ZONE_UNKNOWN: (f"master: The zone of {R2} is not known, so no zone rule applies there", lambda: placed("ab-")),
}


@pytest.mark.parametrize(
    ("servers", "exclude", "lag_bytes", "promoted"),
    [
        ("aba", "", 0, R2),
        ("aab", "", 0, R1),
        ("a-a", "", 0, R2),
        ("aba", "", 1, R1),  # it has more data
        ("abc", "b", 1, R2),
        ("bab", "ab", 1, R2),  # an excluded zone may keep the master that it has
    ],
)
def test_a_failover_promotes(servers, exclude, lag_bytes, promoted):
    assert placed(servers, exclude=exclude, lag_bytes=lag_bytes).elected().one(e.ReplicaSelected).address == promoted


def test_replica_priority_comes_before_the_zone():
    kit = placed("aba")
    kit.info(R1, replace(kit.servers[R1].info, priority=1))
    assert report(kit).failover.successor == str(R1)


def test_a_zone_is_read_from_info_unless_the_file_has_one():
    kit = given(lag_bytes=0, extras=ExtraSettings(zones=Zones(hosts={R1.host: "b"})))
    for address, server in kit.servers.items():
        kit.info(address, replace(server.info, zone="a"))
    assert [one.zone for one in report(kit).replicas] == ["b", "a"]
    assert kit.elected().one(e.ReplicaSelected).address == R2


@pytest.mark.parametrize(("line", "zone"), [(b"availability_zone:eu-1a", "eu-1a"), (b"availability_zone:", None)])
def test_valkey_reports_its_zone(line, zone):
    assert readings.info(b"# Server\r\n" + line + b"\r\n\r\n# Replication\r\nrole:master\r\n").zone == zone


def test_only_an_operator_promotes_in_an_excluded_zone():
    kit = placed("abb", exclude="b")
    assert not report(kit).failover.possible
    kit.agree(P1, P2)
    kit.master_down()
    assert not kit.wait(30_000).has(e.ReplicaSelected)
    rescue = plan_of_rescue(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    assert (rescue.result, rescue.new_address) == ("possible", str(R1))


@pytest.mark.parametrize(("exclude", "waits"), [("", True), ("b", False)])
def test_a_failover_does_not_wait_for_a_replica_in_an_excluded_zone(exclude, waits):
    kit = placed("aba", exclude=exclude)
    for address, offset in ((R1, 2000), (R2, 1000)):
        kit.info(address, replica_info(replid="1" * 40, repl_offset=offset))
    kit.lose(R1)
    kit.agree()
    kit.master_down()
    kit.wait(1000)
    assert [one.address for one in kit.log if isinstance(one, e.ReplicaSelected)] == ([] if waits else [R2])


@pytest.mark.long
@pytest.mark.parametrize("exclude", [(), ("b",)])
def test_durable_mode_falls_back_on_a_drained_replica_unless_its_zone_is_excluded(exclude, monkeypatch):
    monkeypatch.setattr(standing, "is_drained", lambda *_: False)  # this is the exception to safety property 41
    made, first, confirming, lagging = with_a_lagging_replica()
    for name in ("s1", "s2", "s3"):
        state = made._sentinel(name).engine.state
        state.extras = replace(state.extras, zones=Zones(hosts={confirming.address.host: "b"}, exclude=exclude))
    override(made, Drain(host=confirming.address.host))
    made.kill(first.address)
    made.advance(8)
    promoted = [event.address for event in happened(made, PromotionSent)]
    assert promoted[0] == (lagging.address if exclude else confirming.address)


def test_zones_in_the_file_and_on_a_host_go_by_resolved_names():
    def ip_of(host):
        return {"db1": "10.0.0.1", "alias": "10.0.0.1"}.get(host, "")

    sentinel, one, other = Address("alias", 26379), Address("db1", 6379), Address("db1", 6380)
    assert zones.of_sentinel(Zones(hosts={"10.0.0.1": "b"}), sentinel, ip_of, {one: "a"}) == "b"
    assert zones.of_sentinel(Zones(), sentinel, ip_of, {one: "a", other: "a"}) == "a"
    assert zones.of_sentinel(Zones(), sentinel, ip_of, {one: "a", other: "b"}) is None


def test_without_zones_no_zone_is_missing():
    assert report(placed("---")).zone_risks == ()


def test_a_change_of_zone_is_manual_only_if_all_other_zones_are_excluded():
    placement = zone_loss.Placement(
        master="a", replicas={R1: "b", R2: "c"}, sentinels="", quorum=2, confirmations=0, settings=Zones(exclude=("b",))
    )
    assert not placement.is_manual and replace(placement, replicas={R1: "b", R2: "a"}).is_manual


def test_an_excluded_zone_is_no_fault():
    assert not report(placed("aab", exclude="b")).degraded


@pytest.mark.parametrize("target", [{"zone": "b"}, {"to": R3}])
def test_a_switchover_can_go_to_an_excluded_zone(target):
    kit = placed("aabb", exclude="b")
    kit.info(R2, replica_info(priority=0))
    assert plan(kit, "b").new_address == str(R3)
    switchover(kit, **target)
    kit.wait(2000)
    assert [one.address for one in kit.log if isinstance(one, e.ReplicaSelected)] == [R3]


def test_a_switchover_to_the_zone_of_the_master_changes_nothing():
    kit = placed("aab")
    assert plan(kit, "a").result == "unchanged"
    assert switchover(kit, zone="a").one(fx.Answer).moved.new == MASTER


def test_a_switchover_to_a_zone_says_why_it_is_refused():
    kit = placed("aab")
    assert "Known zones: a, b" in plan(kit, "c").reasons[0].hint
    assert "No replica of mymaster is in the zone c" in switchover(kit, zone="c").one(fx.Answer).error
    kit.info(R2, replica_info(priority=0))
    assert [one.code for one in plan(kit, "b").reasons] == ["priority-zero"]


@pytest.mark.parametrize(
    ("servers", "sentinels", "confirmations", "found"),
    [
        ("abc", "abc", 1, []),
        ("abc", "bbc", 0, []),
        ("abc", "aac", 0, [Code.ZONE_HAS_MAJORITY]),
        ("aab", "abc", 0, []),
        ("aab", "abc", 1, [Code.ZONE_CONFIRMS]),
        ("aabb", "abc", 2, []),
        ("aaa", "aaa", 1, [Code.ZONE_HAS_MAJORITY, Code.ZONE_HAS_REPLICAS]),
    ],
)
def test_the_loss_of_the_zone_of_the_master(servers, sentinels, confirmations, found):
    replicas = dict(zip((R1, R2, R3), servers[1:], strict=False))
    placement = zone_loss.Placement(
        master=servers[0],
        replicas=replicas,
        sentinels=sentinels,
        quorum=2,
        confirmations=confirmations,
        settings=Zones(),
    )
    assert [one.code for one in zone_loss.risks(placement)] == [one.code for one in found]


@pytest.mark.parametrize(("exclude", "level"), [((), "warning"), (("a", "b"), "ok")])
def test_doctor_takes_the_zone_of_a_sentinel_from_the_server_next_to_it(exclude, level):
    roles = {MASTER: (Role.MASTER, "a"), R1: (Role.REPLICA, "a"), R2: (Role.REPLICA, "b")}
    servers = [
        preflight.Server(address=address, refused={}, config={}, reading=InfoReading(role=role, zone=zone))
        for address, (role, zone) in roles.items()
    ]
    master = MasterSnapshot(name=NAME, address=MASTER, settings=MasterSettings(quorum=2))
    ips = {f"db{number}": one.host for number, one in enumerate(roles)}
    sentinels, extras = [Address(name, 26379) for name in ips], ExtraSettings(zones=Zones(exclude=exclude))
    found = preflight.about_zones(master, servers, sentinels, extras, lambda host: ips.get(host, host))
    assert [(one.level, one.code) for one in found] == [(level, "zone-has-majority")]


def test_hosts_are_written_as_people_write_them():
    text = b'[zones.hosts]\nDB1 = "a"\n"db1:6380" = "b"\n"FD00:0::1" = "c"\n"[fd00::2]:6379" = "d"\n"10.0.0.5" = "e"\n'
    found = load_extras(text, path="sentinel.toml").zones
    addresses = [("db1", 6379), ("Db1", 6380), ("fd00::1", 1), ("fd00::2", 6379), ("fd00::2", 1)]
    assert [found.of(Address(*one)) for one in addresses] == ["a", "b", "c", "d", None]
    assert found.of(Address("db5", 6379), ip="10.0.0.5") == "e"


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ('exclude = ["B"]\nhosts = {db1 = "a", db2 = "b"}', "'exclude' lists the zone 'B', but the hosts are in a, b"),
        ('hosts = {"db 1" = "a"}', "'db 1' in 'hosts' is neither a host nor HOST:PORT"),
        ('hosts = {db1 = ""}', "must not be empty"),
        ('hosts = {10.0.0.1 = "a"}', "in quotes"),
    ],
)
def test_a_bad_table_is_refused_with_the_cause(text, error):
    with pytest.raises(ConfigError) as raised:
        load_extras(f"[zones]\n{text}".encode(), path="sentinel.toml")
    assert error in f"{raised.value} {raised.value.hint}"
