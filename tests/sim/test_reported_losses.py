"""Random partitions, power failures and rebuilt hosts. Whichever server has accepted a lost write gets a report.

To search further, set SEEDS=1000..1999.
"""

from __future__ import annotations

import os
from contextlib import suppress
from random import Random

import pytest

from tests.sim.test_durable import report, servers
from tests.sim.test_rebuilt_hosts import Site, switch_over
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observe.history import losses
from trio_sentinel.model.values import Origin
from trio_sentinel.sim import ServerUnreachable

pytestmark = [pytest.mark.slow, pytest.mark.long]

HOSTS = range(3)
FIRST, _, LAST = os.environ.get("SEEDS", "0..19").partition("..")


class Day(Site):
    """One host may be rebuilt, and in durable mode another sentinel may lose its state. A client next to each server
    writes whenever it can."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.is_durable = self.random.random() < 0.7
        super().__init__(int(self.is_durable), authenticates=True)
        self.accepted, self.off, self.blackouts_s = [], set(), []
        self.rebuilt = self.forgetful = None
        self.advance(10)

    def write_for(self, *choices_s: float) -> None:
        until_s = self.now_s + self.random.choice(choices_s)
        while self.now_s < until_s:
            for one in (one for one in servers(self) if one.runs and one.accepts_writes):
                with suppress(ServerUnreachable):
                    self.accepted.append((self.now_s, one.address, self.write(one.address)))
            self.advance(min(0.4, until_s - self.now_s + 0.001))

    def isolate(self, host: int) -> None:
        """Unlike `partition`, this leaves the clients connected."""
        names = [(self.servers[one].host, self._host(self.sentinels[one])) for one in HOSTS]
        links = [(own, far) for own in names[host] for one in HOSTS if one != host for far in names[one]]
        self.cluster.cut.update(links, (link[::-1] for link in links))

    def turn_off(self, *hosts: int) -> None:
        self.power_off(*sorted({*hosts} - self.off))
        self.off.update(hosts)
        if len(self.off) == len(HOSTS):
            self.blackouts_s.append(self.now_s)

    def turn_on(self, host: int) -> None:
        if self.is_durable and host == self.forgetful and self.random.random() < 0.6:
            self.lose_state(self.sentinels[host], self.servers[0])
        self.boot(host, rebuilt=host == self.rebuilt and self.random.random() < 0.6)
        self.off.remove(host)

    def crash(self, host: int) -> None:
        process = self.random.choice((self.servers[host], self.sentinels[host]))
        self.kill(process)
        self.write_for(0, 0.5, 3)
        self.restart(process)

    def ask_for_switchover(self, host: int) -> None:
        self._sentinel(self.sentinels[host]).ask(lambda n: i.SwitchoverAsked(n, self.name, None, 9000, Origin()))

    def step(self, host: int) -> None:
        steps = [self.isolate, self.isolate, lambda _: self.heal(), lambda _: self.turn_off(*HOSTS)]
        steps += [self.turn_on] * 2 if host in self.off else [self.turn_off, self.crash, self.ask_for_switchover]
        self.random.choice(steps)(host)
        self.write_for(0.1, 0.5, 1, 2, 5, 6, 12)

    def play(self) -> Day:
        if self.random.random() < 0.5:
            switch_over(self, self.random.choice((1, 2)))
        first = self.servers.index(self.master)
        hosts = (first, first, *HOSTS)
        self.rebuilt, self.forgetful = self.random.choice(hosts), self.random.choice(HOSTS)
        self.isolate(self.random.choice(hosts))
        self.write_for(0.1, 0.5, 1, 2, 5)
        for _ in range(self.random.randint(1, 7)):
            self.step(self.random.choice(hosts))
        if self.random.random() < 0.7:
            self.heal()
        for host in self.random.sample(sorted(self.off), len(self.off)):
            self.turn_on(host)
            self.write_for(0, 0.5, 3, 12, 25)
        self.heal()
        self.advance(90)
        return self

    def unreported(self) -> list[tuple[float, str]]:
        """When and where lost writes were accepted. A report covers the writes before it, and while the server has not
        come back, also later ones. A report on the last second before a blackout covers any master."""
        reports = (one for one in self.events if isinstance(one.event, e.DataLossAssessed))
        losses = (one for one in reports if one.event.loss.verdict != "none")
        named = {one.event.subject.host: self.now_s if one.event.loss.pending else one.at_s for one in losses}
        return [
            (at_s, address.host)
            for at_s, address, write in self.accepted
            if named.get(address.host, 0) < at_s and not any(one.has(write) for one in servers(self))
            if not (named and any(0 <= off_s - at_s < 2 for off_s in self.blackouts_s))
        ]


@pytest.mark.parametrize("seed", range(int(FIRST), int(LAST or FIRST) + 1))
def test_no_write_is_lost_without_a_report(seed: int) -> None:
    assert Day(seed).play().unreported() == []


@pytest.mark.parametrize("has_bug", [False, True])
def test_a_master_whose_disk_is_gone_is_reported_after_a_blackout(has_bug: bool, monkeypatch) -> None:
    """Only the leader has the ledger. It compares the replicas' files before it has published the promotion."""
    if has_bug:
        monkeypatch.setattr(losses, "_as_of_now", lambda master, one, loss: [loss][: one.address == master.address])
    day = Day(1)
    day.isolate(0)
    day.write_for(0.1)
    day.turn_off(*HOSTS)
    day.heal()
    day.lose_state("s2", day.servers[0])
    day.boot(1, wait_s=5)
    day.boot(2)
    day.boot(0, rebuilt=True, wait_s=60)
    assert day.is_durable and day.is_lost(day.accepted[0][2]) and bool(day.unreported()) is has_bug


def test_a_failed_master_is_reported_although_its_successor_never_had_a_replica() -> None:
    """The successor's flushed file has all of its own data, but the ledger's last entry is the failed master's."""
    day = Day(1)
    servers(day)[1].priority = 200
    day.advance(11)
    day.isolate(0)
    day.write_for(0.5)
    day.advance_until(lambda: any(isinstance(one.event, e.LeaderElected) for one in day.events))
    day.advance(3.5)  # the replicas are detached, and the leader waits for the old master's fence
    day.isolate(1)
    day.advance(3)
    day.turn_off(*HOSTS)
    day.heal()
    for host in HOSTS:
        day.boot(host, wait_s=0.5)
    day.advance(60)
    assert day.is_lost(day.accepted[0][2]) and not day.unreported()


@pytest.mark.parametrize("seed", [5092, 5123])
def test_the_last_sentinel_with_its_state_announces_the_loss_while_an_operator_must_choose(seed: int) -> None:
    """A limit. The master's host is rebuilt and a second sentinel has lost its state, so a majority sees a new
    deployment. No master serves until the operator chooses, so there is nothing to measure the loss against."""
    day = Day(seed).play()
    assert day.unreported() and not any(one.accepts_writes for one in servers(day))
    assert day.copies() == [False, True, True]
    reports = [report(day, name) for name in day.sentinels]
    assert all(one.diagnosis.needs_operator for one in reports)
    assert any({"master-lost-data", "data-conflict"} <= {problem.code for problem in one.problems} for one in reports)
