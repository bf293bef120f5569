"""Two rebuilt hosts have begun a new deployment, and the host of the old master returns much later."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.sim.test_durable import report, servers
from tests.sim.test_rebuilt_hosts import BOTH_SETUPS, Site, switch_over
from trio_sentinel.model.servers import overwrites
from trio_sentinel.reports.cluster import Answer, AskedSentinel, compared
from trio_sentinel.reports.rivals import left_behind
from trio_sentinel.reports.status import MasterReport, status

pytestmark = pytest.mark.slow


def old_master_returns(durable: int, *, switchovers: int = 0):
    """Also returns a write that only the new deployment has."""
    site = Site(durable, authenticates=True)
    switch_over(site, 2)
    site.power_off(0, 1, 2)
    site.boot(0, rebuilt=True)
    site.boot(1, rebuilt=True, wait_s=30)
    written = site.write(site.servers[0])
    for number in range(switchovers):
        switch_over(site, 1 - number % 2)
    site.advance(60)
    site.boot(2, wait_s=30)
    return site, written


def merged_status(site: Site, first: int) -> MasterReport:
    sentinels = [site._sentinel(name) for name in site.sentinels]
    reports = [status(one.engine.state, one.engine.observations, one.clock_ms()) for one in sentinels]
    own = reports.pop(first)
    answers = [
        Answer(
            asked=AskedSentinel(address=one.sentinel.address, id=one.sentinel.id, answers=True),
            masters={site.name: one.masters[0].address},
            reports={site.name: one.masters[0]},
        )
        for one in reports
    ]
    return compared(own, answers).masters[0]


@BOTH_SETUPS
@pytest.mark.parametrize("switchovers", [0, 1])
def test_status_shows_the_new_master_and_the_conflict_whichever_sentinel_is_asked(durable, switchovers) -> None:
    site, _ = old_master_returns(durable, switchovers=switchovers)
    for first in range(3):
        found = merged_status(site, first)
        assert (found.address, found.state, found.degraded) == (str(site.servers[switchovers]), "ok", True)
        assert "have begun a new deployment" in found.diagnosis.cause.text
        assert not any("partition" in one.text for one in found.problems)


def test_no_reinstallation_is_advised_unless_a_majority_of_strangers_has_a_foreign_master() -> None:
    site, _ = old_master_returns(0)
    new, old = report(site, "s1"), report(site, "s3")

    def is_advised(new: MasterReport, old: MasterReport) -> bool:
        return bool(dict(left_behind({"new": new, "old": old})))

    assert is_advised(new, old)
    assert not is_advised(replace(new, sentinels=(*new.sentinels, old.sentinels[0])), old), "it has missed failovers"
    assert not is_advised(replace(new, sentinels=new.sentinels[:1]), old), "one sentinel has lost its state"
    assert not is_advised(new, replace(old, replicas=tuple(replace(one, reasons=()) for one in old.replicas)))


@pytest.mark.parametrize("has_bug", [False, True])
def test_the_new_data_stays_if_a_reboot_makes_the_sentinels_meet(has_bug, monkeypatch) -> None:
    """The higher epoch wins, and the old master is accepted with the very INFO after which its title is requested."""
    if has_bug:
        monkeypatch.setattr(overwrites, "_may_have_unread_provenance", lambda observed: False)
    site, written = old_master_returns(0)
    site.kill(site.servers[2])
    site.restart(site.servers[2])
    site.advance(50)
    site.power_off(1)
    site.boot(1, wait_s=60)
    assert servers(site)[0].has_on_disk(written) is not has_bug
    assert site.copies()[2]


@pytest.mark.parametrize("first", range(3))
def test_both_datasets_stay_if_all_sentinels_restart_after_they_have_met(first) -> None:
    """A sentinel that has just started has read no title."""
    site, written = old_master_returns(0)
    site.kill(site.servers[2])
    site.restart(site.servers[2])
    site.advance(50)
    site.power_off(1)
    site.boot(1, wait_s=20)
    for sentinel in site.sentinels:
        site.kill(sentinel)
    for sentinel in (*site.sentinels[first:], *site.sentinels[:first]):
        site.restart(sentinel)
    site.advance(60)
    assert servers(site)[0].has_on_disk(written) and site.copies()[2]
