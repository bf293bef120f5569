"""A sentinel whose file names a replica: somebody wrote the first file back, or copied a wrong address."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, R3, Given, Server, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observations import NEVER_SYNCED_MS, Claim
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers.identity import CLAIM_MS
from trio_sentinel.model.servers.imports import FIRST_LINK_MS
from trio_sentinel.model.values import Hello, Origin, Proof, RunId, ServerLink
from trio_sentinel.reports.status import is_importing, status

PROMOTED = {"run_id": "1" * 40, "replid": "1" * 40, "replid2": "2" * 40, "replid2_until": 500}


def old_file(*, config_epoch: int = 0, peers: int = 0) -> Given:
    """A sentinel that was started with the address of a server that is a replica of R1 now."""
    kit = given(settled=False, replicas=0, peers=peers, config_epoch=config_epoch, epoch=config_epoch)
    kit.servers[R1] = Server(info=master_info(replicas=(MASTER,), **PROMOTED))
    kit.servers[MASTER].info = None
    kit.wait(5000)
    return kit


FOLLOWS_R1 = replica_info(R1, replid="1" * 40)


def test_the_master_of_a_replica_that_the_first_file_names_is_meant() -> None:
    kit = old_file()
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    kit.info(MASTER, FOLLOWS_R1)
    switched = kit.wait(1500).one(e.MasterSwitched)
    assert (switched.old, switched.new, switched.config_epoch) == (MASTER, R1, 0)
    assert kit.master.replicas.keys() == {MASTER}
    assert not kit.wait(60_000).has(fx.Repoint)


def test_a_master_that_was_made_a_replica_is_not_left_for_that() -> None:
    """Somebody did that by hand, or a failover of others did: then their hello says so."""
    kit = given()
    assert not kit.info(MASTER, replica_info(R1)).has(e.MasterSwitched)


def test_it_is_left_where_most_sentinels_name_the_new_master_and_nobody_tells_of_an_epoch() -> None:
    """They were started after a handover whose leader died. Those that were not could never agree with them."""
    kit = old_file(peers=2)
    kit.engine.observations.servers[NAME, MASTER].was_leading = True
    kit.hello(P1, master=R1)
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)
    kit.hello(P2, master=R1)
    assert kit.info(MASTER, FOLLOWS_R1).one(e.MasterSwitched).new == R1


def test_no_epoch_is_taken_for_a_server_that_replicates_from_the_master_that_a_peer_has_found() -> None:
    """All sentinels have lost their files, and one is a moment ahead. The others must not outvote it."""
    kit = old_file(peers=2)
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    kit.info(MASTER, FOLLOWS_R1)
    kit.wait(100)
    kit.engine.observations.servers[NAME, R1].foreign_reason = "its data is unknown here"
    kit.hello(P2)
    assert not kit.hello(P1, master=R1).has(e.ConfigEpochAdopted)
    kit.wait(1500)
    assert kit.master.address == R1


def test_it_is_not_left_under_an_epoch_that_others_know_while_no_sentinel_is_known_after_a_reset() -> None:
    kit = old_file(config_epoch=4)
    kit.engine.observations.servers[NAME, MASTER].was_leading = True
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)


def test_it_is_left_where_the_only_other_sentinel_has_done_so() -> None:
    """Neither of two can replace a master without the other."""
    kit = old_file(peers=1)
    kit.engine.observations.servers[NAME, MASTER].was_leading = True
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)
    kit.hello(P1, master=R1)
    assert kit.info(MASTER, FOLLOWS_R1).one(e.MasterSwitched).new == R1


@pytest.mark.parametrize(
    "changes",
    [
        {"master_link_up": False},
        {"master_host": "redis-b"},
        {"master_port": 0},
        {"master_host": MASTER.host},
    ],
    ids=str,
)
def test_a_replica_that_has_no_master_itself_leads_nowhere(changes: dict[str, object]) -> None:
    kit = old_file()
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    assert not kit.info(MASTER, replace(FOLLOWS_R1, **changes)).has(e.MasterSwitched)


def test_a_replica_with_other_data_than_those_that_are_known_is_not_followed() -> None:
    """The address in the old file belongs to another deployment now."""
    kit = old_file()
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    kit.info(MASTER, replace(FOLLOWS_R1, master_link_up=False, replicas=(R2,)))
    kit.servers[R2] = Server(info=replica_info(MASTER, replid="2" * 40))
    kit.info(R2, replica_info(MASTER, replid="2" * 40))
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)


def test_under_an_epoch_that_others_know_the_replica_needs_a_witness() -> None:
    """Otherwise two addresses would be told under one epoch."""
    kit = old_file(config_epoch=3, peers=2)
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)
    kit.hello(P1, epoch=3, config_epoch=3, master=R2)
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)
    kit.hello(P2, epoch=3, config_epoch=3, master=R1)
    assert kit.info(MASTER, FOLLOWS_R1).one(e.MasterSwitched).config_epoch == 3


def test_the_master_that_the_configured_server_follows_is_never_passed_over() -> None:
    """All sentinels got an old file back, so nobody tells them of the healthy master. An election finds it."""
    kit = given(config_epoch=3, epoch=3, replicas=3)
    kit.agree()
    kit.info(R1, master_info(replid="1" * 40, replicas=(MASTER, R2, R3)))
    for address in (R2, R3):
        kit.info(address, replica_info(R1, replid="1" * 40, repl_offset=10**6))
    kit.info(MASTER, FOLLOWS_R1)
    heard = kit.wait(40_000)
    assert heard.all(e.PromotionSent)[0].address == R1


def test_replicas_that_follow_each_other_in_a_ring_end_the_search() -> None:
    kit = old_file()
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    ring = {MASTER: R1, R1: R2, R2: MASTER}
    for address, leader in ring.items():
        kit.servers[address] = Server(info=replica_info(leader, replid="1" * 40))
    kit.info(MASTER, kit.servers[MASTER].info)
    assert len(kit.wait(100_000).all(e.MasterSwitched)) < 3


def test_the_master_of_others_is_not_followed() -> None:
    """The address in the old file belongs to a replica of another deployment now, and its sentinels say so there."""
    kit = old_file()
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    theirs = Hello(
        host="10.7.0.3",
        port=26379,
        run_id=P1,
        current_epoch=1,
        master="other",
        master_host=R1.host,
        master_port=R1.port,
        config_epoch=1,
    )
    kit.hear(i.HelloHeard(theirs, server=ServerLink(NAME, MASTER)))
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)


def test_what_a_sentinel_of_others_said_long_ago_keeps_nobody_from_the_master() -> None:
    kit = old_file()
    observed = kit.engine.observations.servers[NAME, MASTER]
    observed.was_leading, observed.claim = False, Claim(R3, "other", kit.now_ms)
    assert not kit.info(MASTER, FOLLOWS_R1).has(e.MasterSwitched)
    assert kit.wait(CLAIM_MS + 10_000).one(e.MasterSwitched).new == R1


def test_a_majority_that_has_replaced_my_master_and_lost_its_files_is_followed_under_a_new_epoch() -> None:
    """They take this sentinel for a stranger, and would never agree that its master is down."""
    kit = given(config_epoch=3, epoch=3)
    kit.info(R1, master_info(replid="1" * 40))
    kit.info(MASTER, FOLLOWS_R1)
    kit.hello(P1, master=R1)
    assert not kit.wait(30_000).has(e.MasterSwitched), "it may not have heard of my epoch then"
    kit.hello(P1, master=R1)
    switched = kit.info(MASTER, FOLLOWS_R1).one(e.MasterSwitched)
    assert (switched.new, switched.config_epoch) == (R1, 4)


def test_a_master_that_waits_for_its_link_is_left_when_it_has_one() -> None:
    kit = given(settled=False, replicas=0, quorum=1)
    kit.servers[MASTER].info = replace(FOLLOWS_R1, master_link_up=False)
    kit.servers[R1] = Server(info=master_info(**PROMOTED))
    kit.restart()
    kit.wait(60_000)
    kit.info(MASTER, FOLLOWS_R1)
    assert kit.wait(10_000).one(e.MasterSwitched).new == R1


# ---------------------------------------------------------------- migration


OLD_SERVICE = R3
COMMANDS = (fx.Repoint, fx.Promote, fx.SayHello, fx.CheckPermissions)


@pytest.mark.parametrize(
    ("replicas", "source"),
    [((R2,), PROMOTED), ((), {"run_id": "1" * 40, "replid": "1" * 40})],
    ids=["replica", "alone"],
)
def test_the_source_of_a_migration_is_not_adopted_however_long_the_copying_takes(replicas, source) -> None:
    kit = given(settled=False, replicas=0, peers=0, quorum=1)
    kit.servers[OLD_SERVICE] = Server(info=master_info(replicas=(MASTER,), **source))
    kit.servers[R2] = Server(info=replica_info(replid="1" * 40))
    kit.servers[MASTER].info = replica_info(OLD_SERVICE, replid="1" * 40, replicas=replicas)
    kit.restart()
    heard = kit.wait(120_000)
    kit.info(MASTER, master_info(replid="3" * 40, replid2="1" * 40, replid2_until=1001, replicas=replicas))
    heard.effects += kit.wait(60_000).effects
    assert not [event for event in kit.log if isinstance(event, e.MasterSwitched | e.WentDown)]
    assert not [one for one in heard.effects if isinstance(one, COMMANDS) and one.link.address == OLD_SERVICE]
    assert kit.master.replicas.keys() == set(replicas)


def test_the_server_that_is_only_being_checked_is_never_saved_as_a_replica() -> None:
    """Redis Sentinel would make it one."""
    kit = old_file()
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    kit.servers[R1].reachable = False
    assert kit.info(MASTER, FOLLOWS_R1).one(e.ReplicaFound).upstream
    assert kit.disk.masters[0].replicas == ()


def in_use(keys: int, peers: int = 2) -> Given:
    """A deployment whose master has written under a replication ID of its own."""
    kit = given(peers=peers)
    have(kit, keys)
    kit.wait(30_000)
    return kit


def have(kit: Given, keys: int) -> None:
    kit.info(MASTER, master_info(run_id="a" * 40, replid="e" * 40, keys=keys, replicas=(R1, R2)))
    for replica in (R1, R2):
        kit.info(replica, replica_info(run_id=str(replica.host[-1]) * 40, replid="e" * 40, keys=keys))


def redirect(kit: Given, **changes: object) -> bool:
    """Let the master copy the old service; whether it is marked as down then."""
    fields = {"run_id": "a" * 40, "replid": "1" * 40, "keys": 9, "replicas": (R1, R2), **changes}
    kit.info(MASTER, replica_info(OLD_SERVICE, **fields))
    return kit.wait(60_000).has(e.WentDown)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("keys", [0, 1])
def test_only_a_master_that_was_empty_keeps_copying_an_outside_server(keys: int, restarts: bool) -> None:
    kit = in_use(keys)
    if restarts:
        kit.servers[MASTER].info = replica_info(OLD_SERVICE, run_id="a" * 40, replid="1" * 40, keys=9)
        kit.restart()
    assert redirect(kit) == bool(keys)


@pytest.mark.parametrize(("empty_ms", "is_replaced"), [(5000, True), (40_000, False)])
def test_a_master_that_is_empty_only_for_a_moment_is_still_replaced(empty_ms: int, is_replaced: bool) -> None:
    kit = in_use(1)
    have(kit, 0)
    kit.wait(empty_ms)
    assert redirect(kit) == is_replaced


def test_keys_that_only_a_replica_has_reported_count_too() -> None:
    kit = in_use(0)
    kit.info(MASTER, replica_info(OLD_SERVICE, run_id="a" * 40, replid="1" * 40, keys=9))
    kit.info(R1, replace(kit.servers[R1].info, keys=1))
    assert redirect(kit)


def test_an_emptied_master_may_copy_the_same_server_again_and_loses_nothing() -> None:
    kit = in_use(0)
    redirect(kit)
    for replid, fork in (("e" * 39 + "1", 1001), ("e" * 39 + "2", 9001)):
        forked = {"replid": replid, "replid2": "1" * 40, "replid2_until": fork, "keys": 0}
        kit.info(MASTER, master_info(run_id="a" * 40, written_offset=fork + 5000, replicas=(R1, R2), **forked))
        assert not kit.wait(30_000).has(e.DataLossAssessed)
        assert not redirect(kit, repl_offset=9000)


def test_an_empty_master_that_restarts_with_an_outdated_replicaof_is_replaced() -> None:
    assert redirect(in_use(0), run_id="b" * 40, master_link_up=False, keys=0)


@pytest.mark.parametrize("sentinel_restarts", [False, True])
def test_a_master_that_never_had_a_link_imports_only_if_it_was_seen_to_lead(sentinel_restarts: bool) -> None:
    """After a power failure of all hosts, no sentinel has seen the master restart with an outdated ``replicaof``."""
    kit = in_use(0)
    unlinked = {"master_link_up": False, "master_link_down_ms": NEVER_SYNCED_MS, "replid": "e" * 40, "keys": 0}
    if sentinel_restarts:
        unlinked["run_id"] = "b" * 40
        kit.servers[MASTER].info = replica_info(OLD_SERVICE, **unlinked)
        kit.restart()
    assert redirect(kit, **unlinked) == sentinel_restarts


def test_no_empty_replica_takes_over_while_the_master_loads_its_copy() -> None:
    assert not redirect(in_use(0), loading=True, master_link_up=False, replid="e" * 40, keys=0)


@pytest.mark.parametrize(
    ("link", "is_replaced"),
    [({}, True), ({"syncing": True}, False), ({"master_link_down_ms": 1000, "replid": "1" * 40, "keys": 9}, False)],
    ids=["dead source", "long snapshot", "lost link"],
)
def test_an_import_that_never_begins_ends_with_a_failover(link: dict[str, object], is_replaced: bool) -> None:
    kit = in_use(0)
    unlinked = {"master_link_up": False, "master_link_down_ms": NEVER_SYNCED_MS, "replid": "e" * 40, "keys": 0}
    assert not redirect(kit, **unlinked | link)
    assert kit.wait(FIRST_LINK_MS).has(e.WentDown) == is_replaced
    if link:
        assert not redirect(kit, **unlinked | link | {"syncing": False}), "a snapshot that fails is tried again"


@pytest.mark.parametrize(("peers", "is_down"), [(2, False), (0, False), (2, True)])
def test_the_replicated_hellos_of_the_old_sentinels_are_ignored(peers: int, is_down: bool) -> None:
    kit = in_use(0, peers)
    redirect(kit)
    if is_down:
        kit.lose(MASTER)
    kit.wait(60_000)
    assert kit.master.s_down == is_down
    if peers:
        kit.hello(P1)
    hello = Hello(
        host="10.9.9.9",
        port=26379,
        run_id=RunId("9" * 40),
        current_epoch=7,
        master=NAME,
        master_host=OLD_SERVICE.host,
        master_port=OLD_SERVICE.port,
        config_epoch=7,
    )
    heard_on = R1 if is_down else MASTER
    kit.info(heard_on, kit.servers[heard_on].info)  # a hello counts only on a server that was identified since
    kit.hear(i.HelloHeard(hello, Proof.NONE, server=ServerLink(NAME, heard_on)))
    assert (kit.master.address, len(kit.master.peers)) == (MASTER, peers)


@pytest.mark.parametrize(("linked", "option"), [(True, "--finish"), (False, "--abort")])
def test_the_only_advice_during_an_import_is_how_to_end_it(linked: bool, option: str) -> None:
    kit = in_use(0)
    redirect(kit, master_link_up=linked)
    (master,) = status(kit.engine.state, kit.engine.observations, kit.now_ms).masters
    assert is_importing(master)
    assert master.next_command == f"trio-sentinel import {NAME} {OLD_SERVICE} {option}"
    assert master.diagnosis is not None and not any(one.hint for one in master.diagnosis.details)


@pytest.mark.parametrize(("silent_s", "option"), [(11, "--finish"), (13, "--check")])
def test_no_cutover_is_advised_once_the_source_has_missed_a_ping(silent_s: int, option: str) -> None:
    """If its host has died, the link counts as up until ``repl-timeout``."""
    kit = in_use(0)
    kit.servers[MASTER].text = b"# Replication\r\nmaster_last_io_seconds_ago:%d\r\n" % silent_s
    redirect(kit)
    (master,) = status(kit.engine.state, kit.engine.observations, kit.now_ms).masters
    assert is_importing(master)
    assert master.next_command.endswith(option)


@pytest.mark.parametrize("rescue", [False, True])
def test_no_command_changes_the_master_during_an_import(rescue: bool) -> None:
    kit = in_use(0)
    redirect(kit)
    heard = kit.ask(lambda n: i.SwitchoverAsked(n, NAME, None, 10_000, Origin(), rescue=rescue))
    assert not heard.events
    assert "during an import" in str(heard.one(fx.Answer).error)


def started_during_import(config_epoch: int = 0) -> Given:
    kit = old_file(config_epoch=config_epoch)
    kit.engine.observations.servers[NAME, MASTER].was_leading = False
    kit.info(MASTER, replica_info(OLD_SERVICE, replid="1" * 40, keys=9, replicas=(R2,)))
    return kit


def test_a_sentinel_without_state_does_not_mark_an_importing_master_as_down() -> None:
    kit = started_during_import(config_epoch=1)
    kit.hear(i.SettingHeard(kit.master.link(), TITLE_SETTING, " before-import="))
    kit.wait(60_000)
    assert not kit.master.s_down


@pytest.mark.parametrize("title", [None, " before-import=", f" migration=0,copying,{OLD_SERVICE},2,", ""])
def test_a_sentinel_without_state_learns_of_an_import_from_the_title(title: str | None) -> None:
    kit = started_during_import()
    if title is not None:
        kit.hear(i.SettingHeard(kit.master.link(), TITLE_SETTING, title))
    hello = Hello(
        host="10.9.9.9",
        port=26379,
        run_id=RunId("9" * 40),
        current_epoch=7,
        master=NAME,
        master_host=OLD_SERVICE.host,
        master_port=OLD_SERVICE.port,
        config_epoch=7,
    )
    heard = kit.hear(i.HelloHeard(hello, server=kit.master.link()))
    assert heard.has(e.PeerFound) == heard.has(e.MasterSwitched) == (title == ""), "without a note, its file is old"
