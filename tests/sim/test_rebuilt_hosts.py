"""Hosts that come back with empty or older disks. Each of the two defences must keep the data alone."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.sim.test_durable import report, servers
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.records import provenance
from trio_sentinel.model.records.ledger import Ledger
from trio_sentinel.model.servers import overwrites
from trio_sentinel.model.servers.data import file_starts
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Origin, RunId
from trio_sentinel.serve import rules
from trio_sentinel.serve.provenance import Claim
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast import guard, serve
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.persistence import Persistence

pytestmark = pytest.mark.slow
BOTH_SETUPS = pytest.mark.parametrize("durable", [1, 0], ids=["durable", "available"])


class Site(Deployment):
    """Host n has server n and sentinel n. All servers run under serve, and flush."""

    def __init__(self, durable: int, *, authenticates: bool = False) -> None:
        self.authenticates = authenticates
        super().__init__(durable=durable)
        self.written = self.write(self.master)
        self.advance(3)

    def _add_server(self, number, master, min_replicas):
        self.cluster.network.proven = self.authenticates
        self.cluster.server_class = serve.ServedServer
        server = super()._add_server(number, master, min_replicas)
        server.cluster, server.disk.mode = self.cluster, Persistence.AOF
        return server

    def power_off(self, *hosts: int) -> None:
        for host in hosts:
            self.kill(self.servers[host], power=True)
            self.kill(self.sentinels[host], power=True)

    def boot(self, host: int, *, rebuilt: bool = False, wait_s: float = 0) -> None:
        if rebuilt:
            self.lose_state(self.sentinels[host], self.servers[0])
        self.restart(self.sentinels[host])
        self.restart(self.servers[host], empty=rebuilt)
        self.advance(wait_s)

    def lose_state(self, name: str, configured_master) -> None:
        sentinel = self._sentinel(name)
        first = MasterSnapshot(name=self.name, address=configured_master, settings=self.settings)
        self.replace_state(sentinel, replace(sentinel.disk, current_epoch=0, masters=(first,)))

    def replace_state(self, sentinel, state) -> None:
        """With a new ID, or the checker would object that the sentinel has forgotten its votes."""
        sentinel.own_id = self.cluster.new_id()
        self.cluster.identities.add(sentinel.own_id)
        sentinel.disk = replace(state, my_id=sentinel.own_id)

    def copies(self) -> list[bool]:
        return [one.has_on_disk(self.written) for one in servers(self)]

    def problems(self) -> list[str]:
        return [one.code for one in report(self, "s3").problems]


def step_until(site: Site, condition) -> None:
    """Stops in the first millisecond in which it holds."""
    for _ in range(10_000):
        if condition():
            return
        site.advance(0.001)
    raise TimeoutError


def trust_any_sentinel(monkeypatch) -> None:
    """The injected bug: the server that one sentinel names starts as the master."""

    def next_step(standing, *_, **__):
        return rules.Start(master=None if isinstance(standing, rules.Standing) else standing)

    monkeypatch.setattr(serve, "next_step", next_step)


def allow_any_overwrite(monkeypatch) -> None:
    for module in (provenance, guard):
        monkeypatch.setattr(module, "conflict", lambda own, master: None)


def first_host_is_rebuilt(durable: int, *, third_returns: bool = True) -> Site:
    site = Site(durable)
    site.power_off(0, 1, 2)
    site.boot(0, rebuilt=True, wait_s=30)
    site.boot(1, wait_s=15)
    if third_returns:
        site.boot(2, wait_s=90)
    return site


def two_hosts_are_rebuilt(durable: int = 1) -> Site:
    site = Site(durable)
    site.power_off(0, 1, 2)
    site.boot(0, rebuilt=True)
    site.boot(1, rebuilt=True, wait_s=30)
    site.write(site.servers[0])
    site.boot(2, wait_s=90)
    return site


@BOTH_SETUPS
@pytest.mark.parametrize("bug", [None, allow_any_overwrite])
def test_a_rebuilt_master_copies_the_others(durable, bug, monkeypatch) -> None:
    if bug is not None:
        bug(monkeypatch)
    assert first_host_is_rebuilt(durable).copies() == [True] * 3


@BOTH_SETUPS
def test_an_empty_master_that_starts_by_mistake_overwrites_nobody(durable, monkeypatch) -> None:
    trust_any_sentinel(monkeypatch)
    assert first_host_is_rebuilt(durable).copies()[1:] == [True, True]


@BOTH_SETUPS
def test_without_either_defence_an_intact_replica_copies_the_empty_master(durable, monkeypatch) -> None:
    trust_any_sentinel(monkeypatch)
    allow_any_overwrite(monkeypatch)
    assert first_host_is_rebuilt(durable, third_returns=False).copies() == [False, False, True]


@BOTH_SETUPS
def test_the_only_copy_is_kept_until_the_operator_discards_it(durable) -> None:
    site = two_hosts_are_rebuilt(durable)
    first, _, third = servers(site)
    assert site.copies() == [False, False, True] and "data-conflict" in site.problems()
    assert first.accepts_writes
    third.follow(first.address)
    site.advance(15)
    assert third.link_up and "data-conflict" not in site.problems()


@BOTH_SETUPS
def test_the_conflict_is_the_cause_that_status_gives_while_the_new_master_is_empty(durable) -> None:
    site = Site(durable)
    site.power_off(0, 1, 2)
    site.boot(0, rebuilt=True)
    site.boot(1, rebuilt=True, wait_s=30)
    site.boot(2, wait_s=30)
    found = report(site, "s3").diagnosis
    assert found.cause.code == "data-conflict"
    keys = servers(site)[2].data.keys - durable  # without the position marker
    assert f"is {keys:,} there, and 0 on the master" in found.step


@BOTH_SETUPS
def test_a_running_replica_does_not_reconnect_to_a_new_deployment(durable) -> None:
    site = Site(durable)
    site.power_off(0, 1)
    site.kill("s3")
    site.boot(0, rebuilt=True)
    site.boot(1, rebuilt=True, wait_s=60)
    assert servers(site)[0].accepts_writes and site.copies() == [False, False, True]


def switch_over(site: Site, *hosts: int) -> None:
    for to in (site.servers[host] for host in hosts):
        site._sentinel("s1").ask(lambda n, to=to: i.SwitchoverAsked(n, site.name, to, 9000, Origin()))
        site.advance(15)


@pytest.mark.parametrize("is_checked", [True, False])
def test_older_copies_of_two_disks_do_not_overwrite_the_third(is_checked: bool, monkeypatch) -> None:
    if not is_checked:
        allow_any_overwrite(monkeypatch)
    site = Site(0)  # durable mode would wait for the third
    old = [(one, one.copy(), one.guard.claim) for one in servers(site)[:2]]
    states = [(one, one.disk) for one in map(site._sentinel, ("s1", "s2"))]
    switch_over(site, 1, 2, 0)
    site.written = site.write(site.master)
    site.advance(3)
    site.power_off(0, 1, 2)
    for server, copy, claim in old:
        server.put_back(copy)
        server.guard.claim = claim
    for sentinel, state in states:
        site.replace_state(sentinel, state)
    site.boot(0)
    site.boot(1, wait_s=30)
    site.boot(2, wait_s=60)
    switch_over(site, 1, 0, 1, 0)  # the older copies catch up with its epoch
    assert site.copies()[2] is is_checked


@pytest.mark.parametrize("changed", [1, 2])
def test_a_rescue_overwrites_the_servers_that_it_has_passed_over(changed: int) -> None:
    site = Site(1)
    site.power_off(0, 1, 2)
    servers(site)[changed].guard.claim = Claim(stored=provenance.Provenance(7), reported=None)
    for host in (1, 2):
        servers(site)[host].priority = 0
        site.boot(host)
    site.advance(30)
    answers = []
    ask = site._sentinel("s3").ask
    ask(lambda n: i.SwitchoverAsked(n, site.name, None, 9000, Origin(), rescue=True), answers.append)
    site.advance(30)
    assert [one.error for one in answers] == [None]
    assert any(one.accepts_writes for one in servers(site))


def test_a_rescue_also_overwrites_the_servers_that_return_later() -> None:
    site = Site(1)
    site.kill(site.servers[2], power=True)
    site.advance(15)
    switch_over(site, 1)
    for host in (0, 1):
        site.kill(site.servers[host], power=True)
    site.restart(site.servers[2])
    site.advance(30)
    site._sentinel("s1").ask(lambda n: i.SwitchoverAsked(n, site.name, None, 9000, Origin(), rescue=True))
    site.advance(15)
    assert site.master == site.servers[2]
    site.power_off(0, 1, 2)  # so that no sentinel remembers the rescue
    for host in (2, 0, 1):
        site.boot(host, wait_s=20)
    assert sum(one.link_up for one in servers(site)) == 2


@BOTH_SETUPS
@pytest.mark.parametrize("is_sentinel_late", [False, True])
def test_the_only_copy_is_kept_if_its_host_had_the_master(durable, is_sentinel_late) -> None:
    site = Site(durable)
    switch_over(site, 2)
    site.power_off(0, 1, 2)
    site.boot(0, rebuilt=True)
    site.boot(1, rebuilt=True, wait_s=30)
    site.write(site.servers[0])
    if is_sentinel_late:
        site.restart(site.servers[2])
        site.advance(3)
    site.boot(2, wait_s=120)
    assert site.copies()[2]


@pytest.mark.parametrize("has_bug", [False, True])
def test_a_replica_that_was_partitioned_right_after_a_switchover_may_succeed_that_master(has_bug, monkeypatch) -> None:
    """It has all the data, but has not read the new provenance."""
    if has_bug:
        monkeypatch.setattr("trio_sentinel.serve.provenance.FOLLOWING_LAG_S", 60)
    site = Site(1)
    old, _, new = servers(site)
    site.power_off(1)
    site.advance(15)
    site._sentinel("s1").ask(lambda n: i.SwitchoverAsked(n, site.name, new.address, 9000, Origin()))
    while not (old.master == new.address and old.link_up):
        site.advance(0.001)
    site.cluster.cut.add((old.address.host, new.address.host))
    site.advance(8)
    assert old.data.contains(new.data)
    assert (provenance.conflict(new.guard.reported, old.guard.reported) is not None) is has_bug


def test_the_masters_flushed_file_is_enough_next_to_a_replica_that_crashed_in_a_resynchronisation() -> None:
    site = Site(1)
    master, replica, _ = servers(site)
    site.power_off(2)
    replica.hardware = Hardware(data_bytes=10**8)
    site.kill(replica.address)
    site.restart(replica.address)
    site.advance_until(lambda: replica.rewrites_aof)
    for step in (site.kill, site.restart):
        step(master.address)
        step(replica.address)
    site.advance(60)
    assert master.accepts_writes


@pytest.mark.parametrize("rebuilt", [(0,), (0, 2)], ids=["the third host stays dead", "two are rebuilt"])
def test_rebuilt_sentinels_that_authenticate_meet_the_survivor_without_a_master(rebuilt) -> None:
    site = Site(0, authenticates=True)
    site.power_off(0, 2)
    site.advance(20)
    for host in rebuilt:
        site.boot(host, rebuilt=True)
    site.advance(60)
    assert servers(site)[1].accepts_writes and site.copies()[:2] == [True, True]


@BOTH_SETUPS
def test_a_rebuilt_host_joins_although_the_first_master_stays_dead(durable) -> None:
    site = Site(durable, authenticates=True)
    switch_over(site, 2)
    site.power_off(0, 1)
    site.advance(20)
    site.boot(1, rebuilt=True, wait_s=60)
    assert site._sentinel("s2").master(site.name).address == site.servers[2]
    if durable:  # the two hosts may have replaced the master before they lost power
        lost = site._sentinel("s1")
        assert not servers(site)[2].accepts_writes
        assert report(site, "s3").diagnosis.fallback_command == f"trio-sentinel forget {site.name} {lost.address}"
        site._sentinel("s3").ask(lambda n: i.ForgetAsked(n, site.name, (lost.own_id,)))
        site.advance(30)
    assert servers(site)[2].accepts_writes and site.copies()[1]


def test_a_sentinel_of_another_deployment_at_a_peers_address_keeps_its_master() -> None:
    site = Site(0, authenticates=True)
    switch_over(site, 1)
    site.kill("s3")
    site.advance(15)
    theirs = site.cluster.add_server("192.0.2.11", None, master_name=site.name)
    theirs.cluster = site.cluster
    site.lose_state("s3", theirs.address)
    site.restart("s3")
    site.advance(20)
    site.kill(theirs.address)
    site.advance(30)
    known = site._sentinel("s3").master(site.name)
    assert (known.address, known.voters) == (theirs.address, 1)


def before_a_failover_that_the_first_host_misses() -> Site:
    """The third server will be promoted, and the second will need long to save its copy of that."""
    site = Site(1, authenticates=True)
    old, replica, _ = servers(site)
    replica.priority = 200
    site.advance(11)
    replica.hardware = Hardware(data_bytes=10**8)
    site.partition([old.address, "s1"])
    site.kill(replica.address)
    site.restart(replica.address)
    return site


def lose_the_successor_after_a_write(site: Site) -> None:
    _, replica, new = servers(site)
    site.advance_until(lambda: new.accepts_writes and replica.link_up, 40)
    site._relay = True
    site.written = site.write(new.address)
    site.kill(new.address, power=True)
    site.kill(replica.address)


def test_a_delayed_report_does_not_prove_that_its_sender_has_promoted_nobody() -> None:
    site = before_a_failover_that_the_first_host_misses()

    def leaders() -> list[str]:
        return [one.sentinel for one in site.events if isinstance(one.event, e.LeaderElected)]

    site.advance_until(leaders)
    leader, voter = ("s2", "s3") if leaders()[0] == "s2" else ("s3", "s2")
    site.advance(0.1)
    site.kill(voter)
    lose_the_successor_after_a_write(site)
    site.kill(leader, power=True)
    site.kill(site.servers[0])
    for one in (*site.servers[:2], voter):
        site.restart(one)
    site.cluster.cut.difference_update([link for link in site.cluster.cut if site._host(leader) not in link])
    site.advance(8)
    site.heal()
    site.advance(40)
    site.restart(leader)
    site.restart(site.servers[2])
    site.advance(40)
    assert site.copies() == [True] * 3


def test_a_sentinel_that_has_lost_its_votes_is_no_witness() -> None:
    site = before_a_failover_that_the_first_host_misses()
    lose_the_successor_after_a_write(site)
    site.kill("s3", power=True)
    site.kill("s2")
    site.heal()
    site.lose_state("s2", site.servers[0])
    site.restart("s2")
    site.advance(12)
    site.kill(site.servers[0])
    site.restart(site.servers[0])
    site.advance(3)
    site.boot(1, wait_s=50)
    site.boot(2, wait_s=50)
    assert site.copies() == [True] * 3


def test_a_dead_leaders_delayed_report_is_no_witness_although_a_rebuilt_sentinel_repeats_its_epoch() -> None:
    site = Site(1, authenticates=True)
    servers(site)[1].priority = 200
    site.advance(11)
    site.partition([site.servers[0], "s1"])
    lose_the_successor_after_a_write(site)
    site.kill(site.servers[0])
    site.restart(site.servers[0])
    site.kill("s3", power=True)
    site.kill("s2")
    site.heal()
    site.boot(1, rebuilt=True, wait_s=50)
    site.boot(2, wait_s=50)
    assert site.copies() == [True] * 3


def rebuild_a_host_next_to_a_replaced_master(first: int, rebuilt: int, *, first_forgets=False, followed_s=20) -> Site:
    """The master on the host `first` has missed its failover to the third host, which is off."""
    site = Site(1, authenticates=True)
    switch_over(site, *[first] * bool(first))
    servers(site)[rebuilt].priority = 200
    site.advance(11)
    site.partition([site.servers[first], f"s{first + 1}"])
    site.advance_until(lambda: servers(site)[2].accepts_writes, 40)
    site.advance(followed_s)
    site.written = site.write(site.servers[2])
    site.advance(1)
    site.power_off(rebuilt, 2)
    if first_forgets:
        site.kill(site.sentinels[first])
        site.lose_state(site.sentinels[first], site.servers[0])
        site.restart(site.sentinels[first])
    site.heal()
    site.boot(rebuilt, rebuilt=True, wait_s=60)
    return site


@pytest.mark.parametrize(("first", "rebuilt"), [(0, 1), (1, 0)])
def test_a_rebuilt_host_does_not_let_a_replaced_master_confirm_writes(first, rebuilt) -> None:
    site = rebuild_a_host_next_to_a_replaced_master(first, rebuilt)
    assert not any(one.accepts_writes for one in servers(site))
    site.power_off(rebuilt)  # its sentinel now has state, but is still no witness
    site.boot(rebuilt, wait_s=60)
    assert not any(one.accepts_writes for one in servers(site))
    site.boot(2, wait_s=60)
    assert site.copies() == [True] * 3 and any(one.accepts_writes for one in servers(site))


@pytest.mark.parametrize("first_back", [1, 2], ids=["the replica's host", "the new master's host"])
@pytest.mark.parametrize("has_failed_over", [True, False])
def test_a_sentinel_without_state_does_not_let_its_server_revive_a_replaced_master(first_back, has_failed_over) -> None:
    """The promotion is too new for the check before an overwrite. All servers keep their disks."""
    site = Site(1, authenticates=True)
    servers(site)[1].priority = 200
    site.advance(11)
    if has_failed_over:
        site.partition([site.servers[0], "s1"])
        site.advance_until(lambda: servers(site)[2].accepts_writes, 40)
        site.advance(1)
        site.written = site.write(site.servers[2])
        site.advance(1)
    site.power_off(1, 2)
    site.heal()
    site.advance(10)
    site.lose_state(site.sentinels[first_back], site.servers[0])
    site.boot(first_back, wait_s=60)
    assert not any(one.accepts_writes for one in servers(site))
    assert report(site, "s1").diagnosis.fallback_command.startswith("trio-sentinel forget")
    site.boot(3 - first_back, wait_s=60)
    assert site.copies() == [True] * 3 and any(one.accepts_writes for one in servers(site))


@pytest.mark.parametrize("dead", [0, 2], ids=["the master's host", "a replica's host"])
def test_two_hosts_recover_from_a_power_failure_although_one_sentinel_has_lost_its_state(dead) -> None:
    site = Site(1, authenticates=True)
    site.power_off(0, 1, 2)
    site.lose_state("s2", site.servers[0])
    site.boot(2 - dead)
    site.boot(1, wait_s=90)
    assert site.copies() == [True] * 3 and any(one.accepts_writes for one in servers(site))


@pytest.mark.parametrize("stateless", [(0, 1), (0, 1, 2)], ids=["two sentinels", "all sentinels"])
def test_sentinels_without_state_do_not_make_a_former_replica_the_first_master(stateless) -> None:
    site = Site(1, authenticates=True)
    switch_over(site, 2)
    site.power_off(0)
    site.advance(10)
    site.written = site.write(site.servers[2])
    site.advance(1)
    site.power_off(1, 2)
    for host in stateless:
        site.lose_state(site.sentinels[host], site.servers[0])
        site.boot(host)
    site.advance(90)
    assert site.copies() == [False, True, True] and not servers(site)[0].up
    if 2 not in stateless:
        site.boot(2, wait_s=90)
        assert site.copies() == [True] * 3 and any(one.accepts_writes for one in servers(site))


def assert_that_both_copies_stay(site: Site, bring_back, successor) -> None:
    old = servers(site)[0]
    assert old.accepts_writes
    site._relay = True
    revived = site.write(old.address)
    bring_back()
    site.advance(60)
    assert old.has_on_disk(revived) and successor.has_on_disk(site.written)
    assert report(site, "s1").diagnosis.cause.code == "data-conflict"


def test_two_sentinels_without_state_revive_a_replaced_master_but_both_copies_stay() -> None:
    """A limit: no running sentinel remembers the failover, so the old master looks like a server that they adopt."""
    site = rebuild_a_host_next_to_a_replaced_master(0, 1, first_forgets=True)
    assert_that_both_copies_stay(site, lambda: site.boot(2), servers(site)[2])


def test_a_master_of_less_than_five_seconds_copies_the_revived_one() -> None:
    """The same limit: so young a promotion looks like a failed one, which must not keep a server detached."""
    site = rebuild_a_host_next_to_a_replaced_master(0, 1, first_forgets=True, followed_s=1)
    assert site.copies() == [False, False, True]
    site.boot(2, wait_s=60)
    assert site.copies() == [False] * 3


def lose_the_leader_whose_voter_knows_only_its_vote():
    """Returns the site, the new master, which is off, and the leader's host, which is off too."""
    site = Site(1, authenticates=True)
    old, new, replica = servers(site)
    replica.priority = 200
    site.advance(11)
    site.partition([old.address, "s1"])

    def leaders() -> list[str]:
        return [one.sentinel for one in site.events if isinstance(one.event, e.LeaderElected)]

    site.advance_until(leaders)
    if leaders()[0] == "s2":
        new, replica = replica, new
    rebuilt = servers(site).index(replica)
    new.priority, replica.priority = 100, 200
    site.advance_until(lambda: any(isinstance(one.event, e.ReplicaSelected) for one in site.events))
    site.kill(site.sentinels[3 - rebuilt])
    site.advance_until(lambda: new.accepts_writes, 40)
    site.advance(10)
    site.written = site.write(new.address)
    site.advance(1)
    site.kill(new.address, power=True)
    site.power_off(rebuilt)
    site.heal()
    site.restart(site.sentinels[3 - rebuilt])
    return site, new, rebuilt


def test_a_rebuilt_host_does_not_revive_a_master_while_a_sentinel_knows_only_its_vote() -> None:
    site, new, rebuilt = lose_the_leader_whose_voter_knows_only_its_vote()
    site.boot(rebuilt, rebuilt=True, wait_s=40)
    assert not servers(site)[0].accepts_writes
    site.restart(new.address)
    site.advance(60)
    assert site.copies() == [True] * 3


def test_an_added_server_revives_a_replaced_master_but_both_copies_stay() -> None:
    """A limit: adding a server is also the way on for a master whose replicas are lost for good."""
    site, new, rebuilt = lose_the_leader_whose_voter_knows_only_its_vote()
    site.lose_state(site.sentinels[rebuilt], site.servers[0])
    site.restart(site.sentinels[rebuilt])
    added = site.cluster.add_server("192.0.2.11", master_name=site.name)
    added.cluster, added.disk.mode = site.cluster, Persistence.AOF
    added.kill()
    added.restart(site.cluster.new_id(), empty=True)
    site.advance(40)
    assert_that_both_copies_stay(site, lambda: site.restart(new.address), new)


def most_sentinels_forget_the_master(*, authenticates: bool) -> Site:
    """The master on the third host has a write of its own, and stays down. Only its sentinel knows that it exists."""
    site = Site(0, authenticates=authenticates)
    switch_over(site, 2)
    site.power_off(0, 1)
    site.written = site.write(site.servers[2])
    site.advance(3)
    site.power_off(2)
    for name in site.sentinels[:2]:
        site.lose_state(name, site.servers[0])
    site.boot(0)
    site.boot(1, wait_s=10)
    site.restart("s3")
    return site


def reports_on_the_third_host(site: Site) -> set[tuple[str, str, bool]]:
    reports = [(one.sentinel, one.event) for one in site.events if isinstance(one.event, e.DataLossAssessed)]
    return {
        (by, one.loss.verdict, one.loss.suspected) for by, one in reports if one.subject.host == site.servers[2].host
    }


def write_to_the_successor(site: Site, *, wait_s: float = 2) -> int:
    """The first server has failed. Returns the host of the next master, which has given a write to its replica."""
    new = site.servers.index(site.wait_master(other_than=site.servers[0]))
    site.advance(12)
    site.written = site.write(site.servers[new])
    site.advance(wait_s)
    return new


def let_any_sentinel_lead(monkeypatch) -> None:
    """As if those that have seen the last failover could not."""
    monkeypatch.setattr(candidacy, "has_only_heard_of", lambda *_: False)


def test_a_leader_without_state_reports_the_master_that_it_replaces(monkeypatch) -> None:
    let_any_sentinel_lead(monkeypatch)
    site = most_sentinels_forget_the_master(authenticates=True)
    site.advance(10)
    *_, leader = (one.sentinel for one in site.events if isinstance(one.event, e.LeaderElected))
    assert leader != "s3" and (leader, "unknown", True) in reports_on_the_third_host(site)
    losses = (one.event.loss for one in site.events if isinstance(one.event, e.DataLossAssessed))
    assert ("unknown-1", 1) in {(one.replid, one.epoch) for one in losses}


@pytest.mark.xfail(raises=AssertionError, reason="only a leader recalls a master, and this one has never heard of it")
def test_a_master_is_reported_although_a_failover_of_another_one_displaces_it() -> None:
    site = most_sentinels_forget_the_master(authenticates=False)
    site.failover("s1")
    site.advance(10)
    site.restart(site.servers[2])
    site.advance(30)
    assert site.is_lost(site.written)
    assert reports_on_the_third_host(site)


def crash_just_after_catching_up(partition_s: float) -> Site:
    """A partition begins between a replica's link and the check of serve. When it heals, the replica catches up, and
    crashes. Then the master's host is rebuilt, and only that replica has the last write."""
    site = Site(1)
    site.failover("s1", coordinated=True)
    other, *replicas = servers(site)
    step_until(site, lambda: any(one.link_up and one.master != other.address for one in replicas))
    master, ahead = sorted(replicas, key=lambda one: one.master is not None)
    site.cluster.cut.add((master.address.host, ahead.address.host))
    site.advance(3)
    for name in site.sentinels:  # they would close the silent link
        site.kill(name)
    site.advance(partition_s - 3)
    site.written = master.write()
    site.kill(other.address)
    site.cluster.cut.clear()
    step_until(site, lambda: ahead.has_on_disk(site.written))
    site.kill(ahead.address)
    site.kill(master.address, power=True)
    for one in (ahead, other, master):
        site.restart(one.address, empty=one is master)
    for name in site.sentinels:
        site.restart(name)
    site.advance(60)
    return site


@pytest.mark.xfail(raises=AssertionError, reason="a replica can have a master's data without its provenance")
def test_a_replica_follows_one_that_has_more_data_but_never_read_the_provenance_of_their_master() -> None:
    """If the crash precedes the next check, the promotion looks like a branch to the other replica."""
    for partition_s in (6.5, 6.75, 6.25, 7):  # serve checks once a second
        site = crash_just_after_catching_up(partition_s)
        assert "data-conflict" not in site.problems()


@pytest.mark.parametrize("has_bug", [False, True])
@pytest.mark.parametrize("has_ledger", [True, False])
def test_a_replaced_master_comes_after_a_replica_of_its_successor(has_ledger, has_bug, monkeypatch) -> None:
    """All hosts lose power just after a partition has healed. The leader is on the old master's host, and has never
    reached the successor, whose disk is gone."""
    let_any_sentinel_lead(monkeypatch)
    if has_bug:
        monkeypatch.setattr(overwrites, "outdated", lambda *_: set())
    site = Site(0)
    old = servers(site)[0]
    old.priority = 10  # so that it wins a tie
    site.partition([old.address, "s1"])
    new = site.servers.index(site.wait_master(other_than=old.address))
    site.advance(12)
    site.written = site.write(site.servers[new])
    site.advance(1)
    site.kill(old.address, power=True)
    site.kill(site.servers[new], power=True)
    site.heal()
    site.advance_until(lambda: site.master_address("s1") != old.address)
    site.advance(0.1)
    site.power_off(3 - new)
    site.kill("s1", power=True)
    site.kill(site.sentinels[new], power=True)
    if not has_ledger:
        leader = site._sentinel("s1")
        leader.disk = replace(leader.disk, masters=(replace(leader.disk.masters[0], ledger=Ledger(), histories=()),))
    site.boot(3 - new, wait_s=2)
    site.boot(0, wait_s=30)
    site.boot(new, rebuilt=True, wait_s=30)
    assert [one.sentinel for one in site.events if isinstance(one.event, e.ReplicaSelected)][1] == "s1"
    assert all(site.copies()) is not has_bug


@pytest.mark.parametrize("has_bug", [False, True])
def test_a_sentinel_that_has_only_heard_of_the_master_lets_a_peer_lead(has_bug, monkeypatch) -> None:
    """It has lost its state, and hears of a dead master. The only other server that it knows is the replaced one."""
    if has_bug:
        let_any_sentinel_lead(monkeypatch)
    site = Site(0, authenticates=True)
    old = site.servers[0]
    site.partition([old, "s1"])
    new = write_to_the_successor(site, wait_s=1)
    site.kill(old, power=True)
    site.heal()
    site.advance_until(lambda: site.master_address("s1") != old)
    site.advance(1)
    site.power_off(1, 2)
    site.kill("s1", power=True)
    site.lose_state(site.sentinels[3 - new], old)
    rebuilt = site._sentinel(site.sentinels[3 - new])
    site.cluster.identities.add(first := RunId("0" * 39 + "1"))  # so that its turn comes first
    rebuilt.own_id, rebuilt.disk = first, replace(rebuilt.disk, my_id=first)
    site.boot(3 - new, wait_s=0.1)
    site.boot(0, wait_s=60)
    site.boot(new, wait_s=40)
    assert all(site.copies()) is not has_bug


@pytest.mark.parametrize("has_bug", [False, True])
def test_two_uninformed_sentinels_do_not_replace_a_master_that_boots_last(has_bug, monkeypatch) -> None:
    """One has missed the failover, and the other has lost its state. To them, the master seems to have lost data."""
    if has_bug:
        let_any_sentinel_lead(monkeypatch)
    site = Site(0, authenticates=True)
    old = site.servers[0]
    site.partition([old, "s1"])
    new = write_to_the_successor(site)
    site.power_off(0, 1, 2)
    site.heal()
    site.lose_state(site.sentinels[3 - new], old)
    site.boot(3 - new)
    site.boot(0, wait_s=29)
    site.boot(new, wait_s=60)
    assert all(site.copies()) is not has_bug


@pytest.mark.parametrize("has_replica", [False, True])
def test_the_master_does_not_wait_for_a_replaced_one_that_has_booted_first(has_replica) -> None:
    """That host has missed the failover, so its own sentinel lets it start as the master. A rebuilt host copies it."""
    site = Site(0, authenticates=True)
    site.power_off(0)
    new = write_to_the_successor(site)
    site.power_off(1, 2)
    if has_replica:
        site.boot(3 - new, rebuilt=True)
    site.boot(0, wait_s=30)
    assert servers(site)[0].accepts_writes and (servers(site)[3 - new].master == site.servers[0]) is has_replica
    site.boot(new, wait_s=35)
    site.boot(3 - new, wait_s=30)
    assert all(site.copies())


def test_a_replaced_master_is_not_preferred_because_its_rebuilt_successor_has_copied_it() -> None:
    site = Site(0, authenticates=True)
    site.power_off(0)
    new = write_to_the_successor(site)
    site.power_off(1, 2)
    site.boot(0)
    site.boot(new, rebuilt=True, wait_s=4)
    assert servers(site)[new].master == site.servers[0]
    site.boot(3 - new, wait_s=60)
    assert all(site.copies())


@pytest.mark.parametrize("returns", [False, True], ids=["never", "late"])
@pytest.mark.parametrize("is_master", [False, True], ids=["its replica", "the master"])
def test_a_replaced_master_is_promoted_while_the_only_newer_copy_is_away(is_master, returns) -> None:
    """A limit: a host that is late looks like one that is gone, and a wait for that one would never end."""
    site = Site(0, authenticates=True)
    site.kill(site.servers[0])
    new = write_to_the_successor(site)
    away = new if is_master else 3 - new
    site.power_off(0, 1, 2)
    site.boot(0)
    site.restart(site.sentinels[3 - away])
    site.restart(site.servers[3 - away], empty=True)
    site.advance(40)
    revived = site.write(site.servers[0])
    if returns:
        site.boot(away)
    site.advance(60)
    assert servers(site)[0].accepts_writes and servers(site)[0].has_on_disk(revived) and site.copies()[away]
    assert (report(site, "s1").diagnosis.cause.code == "data-conflict") is returns


@pytest.mark.parametrize("has_the_write", [0, 2], ids=["the replaced master", "the replica"])
def test_either_of_two_lagging_files_may_be_the_longer_one(has_the_write) -> None:
    """No replica has followed the last master, whose disk is gone. The two other files have the same provenance and no
    offset, and the leader's last INFO of them is the same on both days. So one of the days loses a write."""
    site = Site(0)
    old = site.servers[0]
    for one in servers(site):
        one.disk.period_ms = 1000
    if has_the_write == 0:
        site.kill(site.servers[2])
        site.advance(3)
        site.written = site.write(old)
        site.advance(1)
    else:
        site.advance(0.1)
        site.written = site.write(old)
        site.advance(0.05)
        site.kill(site.servers[2])
        site.kill(old, power=True)
    site.partition([old, "s1"])
    new = site.wait_master(other_than=old)
    site.advance(12)
    site.kill(old, power=True)
    site.kill(new, power=True)
    site.heal()
    site.advance_until(lambda: site.master_address("s1") == new)
    site.advance(0.1)
    for name in site.sentinels:
        site.kill(name, power=True)
    assert [host for host in (0, 2) if site.copies()[host]] == [has_the_write]
    known = dict(site._sentinel("s3").disk.masters[0].ledger.out_of_sync)
    assert known[old].offset < known[site.servers[2]].offset
    site.boot(0, wait_s=2)
    site.boot(2, wait_s=40)
    site.boot(1, rebuilt=True, wait_s=30)
    *_, last = (one for one in site.events if isinstance(one.event, e.ReplicaSelected))
    assert (last.sentinel, last.event.address) == ("s3", site.servers[2])
    assert site.is_lost(site.written) is (has_the_write == 0)
    reports = [one.event.loss for one in site.events if isinstance(one.event, e.DataLossAssessed)]
    assert any(one.why == file_starts.OF_A_FLUSHED_REPLICA for one in reports)


def test_a_replaced_master_is_reported_again_if_a_power_failure_erases_the_first_report() -> None:
    """The sentinels have saved the new master, but their journals are not flushed yet."""
    site = Site(0)
    old = site.servers[0]
    site.partition([old, "s1"])
    site.wait_master(other_than=old)
    site.advance(0.3)
    site.power_off(0, 1, 2)
    site.heal()
    erased = len(site.events)
    site.boot(1, wait_s=20)
    site.boot(0)
    site.boot(2, wait_s=60)
    reports = [one.event for one in site.events[erased:] if isinstance(one.event, e.DataLossAssessed)]
    assert old.host in {one.subject.host for one in reports}


@BOTH_SETUPS
def test_a_failed_master_is_in_the_ledger_only_until_it_is_in_sync(durable) -> None:
    site = Site(durable)
    old = site.servers[0]

    def failed() -> list[list]:
        return [[one for one, _ in site._sentinel(name).disk.masters[0].ledger.failed] for name in site.sentinels]

    site.partition([old])
    site.wait_master(other_than=old)
    site.advance(5)
    assert [old] in failed()
    site.heal()
    site.advance(30)
    assert failed() == [[]] * 3


@BOTH_SETUPS
def test_a_report_that_the_journal_has_is_not_made_again(durable) -> None:
    site = Site(durable)
    site.partition([site.servers[0]])
    site.wait_master(other_than=site.servers[0])
    site.advance(10)
    assert any(isinstance(one.event, e.DataLossAssessed) for one in site.events)
    before = len(site.events)
    for name in site.sentinels:
        site.kill(name, power=True)
        site.restart(name)
    site.advance(30)
    assert not any(isinstance(one.event, e.DataLossAssessed) for one in site.events[before:])


def test_a_master_that_starts_from_a_copy_waits_for_the_third_host() -> None:
    """A limit. This copy lacks nothing, but an older one would look the same."""
    site = Site(1)
    master = servers(site)[0]
    site.power_off(2)
    site.kill(master.address)
    master.put_back(master.copy())
    site.kill(site.servers[1], power=True)
    for host in (0, 1):
        site.restart(site.servers[host])
    site.advance(60)
    found = report(site, "s1").diagnosis
    assert not any(one.accepts_writes for one in servers(site) if one.runs)
    assert (found.cause.code, found.cause.fields["servers"]) == ("missing-replica", str(site.servers[2]))
    site.boot(2, wait_s=30)
    assert any(one.accepts_writes for one in servers(site)) and site.copies() == [True] * 3
