"""Most hosts are lost for good, and an operator says so."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.sim.test_durable import happened, report, servers, with_files
from tests.sim.test_rebuilt_hosts import Site
from tests.sim.test_reports_after_power_failures import boot, power_off
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide.rescue import is_offered
from trio_sentinel.model.values import Origin
from trio_sentinel.reports.rivals import View, with_rivals
from trio_sentinel.serve import provenance
from trio_sentinel.sim import Deployment, deployment

pytestmark = pytest.mark.slow


def rescue(made: Deployment, name: str, *, fenced: bool = True) -> str | None:
    """The error, if any."""
    sentinel, answers = made._sentinel(name), []
    wall_ms = sentinel.wall_ms()
    asked = lambda n: i.SwitchoverAsked(n, made.name, None, 10_000, Origin(), True, fenced=fenced, wall_ms=wall_ms)  # noqa: E731
    sentinel.ask(asked, answers.append)
    made.advance_until(lambda: answers)
    return answers[0].error


def lose(made: Deployment, *hosts: int) -> None:
    for host in hosts:
        power_off(made, host)
    made.advance(10)


@pytest.mark.parametrize(("lost", "survivor"), [((0, 1), 2), ((1, 2), 0)])
def test_the_last_host_accepts_writes_and_status_shows_the_way_back(lost: tuple[int, int], survivor: int) -> None:
    made = with_files(flushes=True, down_after_s=3)
    name = made.sentinels[survivor]
    lose(made, *lost)
    before = report(made, name)
    assert (before.writable, before.diagnosis.last_resort_command) == (
        False,
        "trio-sentinel rescue mymaster --fenced --plan",
    )
    assert "--fenced" in rescue(made, name, fenced=False)
    assert rescue(made, name) is None
    made.advance(3)
    made.write(made.servers[survivor])
    after = report(made, name)
    assert (after.writable, after.quorum, after.promise, after.diagnosis.cause.code) == (True, 2, None, "hosts-lost")
    assert "unconfirmed-writes" in {one.code for one in after.problems}


@pytest.mark.parametrize("seed", range(3))
def test_hosts_that_return_against_the_operators_word_copy_the_survivor(seed: int) -> None:
    made = with_files(flushes=True, down_after_s=3, seed=seed)
    lose(made, 0, 1)
    assert rescue(made, "s3") is None
    made.advance(3)
    written = made.write(made.servers[2])
    made.advance(30)
    for host in (0, 1):
        boot(made, host)
    made.advance(60)
    assert [made.role(one) for one in made.servers] == ["replica", "replica", "master"]
    assert not made.is_lost(written)


def test_the_way_back_does_not_erase_a_survivor_that_has_replaced_a_lost_host(monkeypatch) -> None:
    monkeypatch.setattr(deployment, "SENTINEL_HOST", deployment.SERVER_HOST)
    made = with_files(flushes=True, down_after_s=3)
    lose(made, 0, 1)
    assert rescue(made, "s3") is None
    made.advance(3)
    state = made._sentinel("s3").engine.state
    what, known = next((what, one) for what, one in state.standing.items() if one.order.place)
    earlier = replace(what, sentinel="a" * 40)
    state.standing[earlier] = replace(
        known, order=replace(known.order, what=earlier, place=made._sentinel("s3").address)
    )
    assert "Set up 192.0.2.1, 192.0.2.2 again" in report(made, "s3").diagnosis.step


def test_a_surviving_hosts_server_that_starts_after_the_rescue_is_attached() -> None:
    made = Deployment(sentinels=5, replicas=4, durable=2, down_after_s=3)
    made.kill(made.servers[0])
    lose(made, 2, 3, 4)
    assert rescue(made, "s1") is None
    made.advance(10)
    made.restart(made.servers[0])
    made.advance(25)
    found = report(made, "s1")
    links = [one.link for one in found.replicas if one.state == "ok"]
    assert (found.state, found.writable, links) == ("ok", True, ["up"])


def test_a_rescued_master_that_stops_is_started_and_rescued_again() -> None:
    made = with_files(flushes=True, down_after_s=3)
    lose(made, 0, 1)
    assert rescue(made, "s3") is None
    made.advance(3)
    made.kill(made.servers[2])
    made.advance(10)
    assert report(made, "s3").diagnosis.step.startswith(f"Start {made.servers[2]}")
    made.restart(made.servers[2])
    made.advance(10)
    assert report(made, "s3").diagnosis.command.startswith("trio-sentinel rescue")


def test_a_majority_that_is_present_forgets_no_sentinel() -> None:
    made = with_files(flushes=True, down_after_s=3)
    for place in (made.sentinels[2], *made.servers[:2]):
        made.kill(place)
    made.advance(15)
    assert rescue(made, "s1") is None
    made.advance(5)
    assert (report(made, "s1").writable, len(report(made, "s1").sentinels)) == (True, 3)


def test_a_majority_below_the_quorum_is_offered_a_rescue() -> None:
    made = with_files(flushes=True, down_after_s=3, quorum=3)
    lose(made, 0)
    assert report(made, "s3").diagnosis.fallback_command == "trio-sentinel rescue mymaster --fenced --plan"
    assert rescue(made, "s3") is None
    made.advance(5)
    assert report(made, "s3").writable


@pytest.mark.parametrize("durable", [0, 1])
def test_a_promoted_survivor_does_not_take_its_former_link_for_a_sign_of_life(durable: int) -> None:
    made = Deployment(durable=durable, down_after_s=3)
    made.failover(coordinated=bool(durable))
    made.advance(15)
    (survivor,) = (number for number, one in enumerate(made.servers) if made.role(one) == "master")
    lose(made, *{0, 1, 2} - {survivor})
    assert rescue(made, made.sentinels[survivor]) is None


def test_a_removed_sentinel_whose_address_is_taken_again_is_not_reported_as_lost() -> None:
    made = Deployment(sentinels=5, replicas=4, down_after_s=3)
    lose(made, 2, 3, 4)
    assert rescue(made, "s1") is None
    made.advance(3)
    state, taken = made._sentinel("s1").engine.state, made._sentinel("s2").address
    for what, known in [*state.standing.items()]:
        state.standing[what] = replace(known, order=replace(known.order, place=taken))
    assert "hosts-lost" not in {one.code for one in report(made, "s1").problems}


def test_a_survivor_whose_server_is_stopped_is_told_to_start_it() -> None:
    made = with_files(flushes=True, down_after_s=3)
    made.kill(made.servers[2])
    lose(made, 0, 1)
    assert f"Start {made.servers[2]}" in report(made, "s3").diagnosis.last_resort
    made.restart(made.servers[2])
    made.advance(10)
    assert rescue(made, "s3") is None


def test_no_report_denies_the_loss_of_writes_that_only_two_destroyed_disks_had() -> None:
    made = with_files(flushes=True, down_after_s=3)
    made.freeze(made.servers[2])
    made.partition([made.servers[2]])
    made.advance(1)
    written = made.write(made.servers[0])
    for host in (0, 1):
        power_off(made, host)
        made.cluster.servers[made.servers[host]].delete_files()
    made.kill(made.servers[2])
    made.heal()
    made.restart(made.servers[2])
    for host in (0, 1):
        boot(made, host)
    made.advance(60)
    losses = [one.event.loss for one in made.events if isinstance(one.event, e.DataLossAssessed)]
    assert made.is_lost(written)
    assert {one.confirmed for one in losses if one.verdict != "none"} == {"unknown"}


def test_a_rescue_after_the_survivors_reboot_reports_that_confirmed_writes_may_be_lost() -> None:
    made = with_files(flushes=True, down_after_s=3)
    lose(made, 0, 1, 2)
    boot(made, 2)
    made.advance(20)
    assert rescue(made, "s3") is None
    made.advance(20)
    losses = [one.event.loss for one in made.events if isinstance(one.event, e.DataLossAssessed)]
    assert {one.summary.partition(".")[0] for one in losses} == {"confirmed writes may be affected"}


def test_a_master_that_stays_reports_the_writes_of_a_successor_on_the_lost_hosts() -> None:
    made = with_files(flushes=True, down_after_s=3)
    made.partition([made.servers[0], made.sentinels[0]])
    made.advance(20)
    (successor,) = (one for one in made.servers[1:] if made.role(one) == "master")
    made.write(successor)
    lose(made, 1, 2)
    made.heal()
    seen = len(made.events)
    assert rescue(made, "s1") is None
    losses = [one.event for one in made.events[seen:] if isinstance(one.event, e.DataLossAssessed)]
    (its,) = (one.loss for one in losses if one.subject.host == successor.host)
    assert its.summary.startswith("confirmed writes may be affected")


def test_two_of_five_hosts_keep_their_master_while_a_ping_is_on_its_way() -> None:
    made = Deployment(sentinels=5, replicas=4, durable=2, latency_ms=(40, 60))
    lose(made, 2, 3, 4)
    watcher = made._sentinel("s1")
    made.advance_until(
        lambda: watcher.engine.observations.servers[made.name, made.servers[0]].ping_since_ms is not None
    )
    assert rescue(made, "s1") is None
    made.advance(3)
    assert (report(made, "s2").writable, made.role(made.servers[0])) == (True, "master")


def test_hosts_whose_servers_answer_are_not_lost(monkeypatch) -> None:
    monkeypatch.setattr(deployment, "SENTINEL_HOST", deployment.SERVER_HOST)
    made = with_files(flushes=True, down_after_s=3)
    for place in (*made.sentinels[:2], made.servers[0]):
        made.kill(place)
    made.advance(10)
    assert report(made, "s3").diagnosis.last_resort == ""
    assert "cannot be off" in rescue(made, "s3")


def test_a_replica_that_still_hears_the_master_shows_that_it_runs() -> None:
    made = with_files(flushes=True, down_after_s=3)
    alone = made._sentinel("s3").address.host
    others = [made._sentinel(name).address.host for name in ("s1", "s2")] + [one.host for one in made.servers[:2]]
    made.cluster.cut.update(pair for host in others for pair in ((alone, host), (host, alone)))
    made.advance(10)
    assert "cannot be off" in rescue(made, "s3")


def test_a_sentinel_that_knows_no_others_does_not_decide_alone() -> None:
    made = Deployment()
    for name in made.sentinels[:2]:
        made.kill(name)
    made._sentinel("s3").ask(lambda n: i.ResetAsked(n, (made.name,)))
    made.advance(15)
    lose(made, 0, 1)
    assert rescue(made, "s3") is not None
    assert made.role(made.servers[2]) != "master"


@pytest.mark.parametrize("durable", [1, 0], ids=["durable", "available"])
def test_a_mistaken_rescue_ends_with_one_master_and_erases_neither_side(durable: int) -> None:
    site = Site(durable)
    site.partition([site.servers[2], site.sentinels[2]])
    site.advance(20)
    site.failover("s1")
    site.advance(20)
    assert rescue(site, "s3") is None
    site.advance(10)
    views = [View(site._sentinel(one).engine.state.my_id, one, report(site, one)) for one in ("s1", "s3")]
    assert with_rivals(views[0].report, views).diagnosis.step.startswith("Repair the network")
    site.heal()
    site.advance(60)
    assert [one.accepts_writes for one in servers(site)].count(True) == 1
    assert "data-conflict" in site.problems()
    fences = (dict(one.settings)["min-replicas-to-write"] for one in happened(site, e.FenceSet))
    assert [*fences].count("0") == durable


@pytest.mark.xfail(raises=AssertionError, reason="a master without replicas has no entry in the ledger")
def test_a_server_that_loses_power_before_serve_records_its_rescue_is_not_overwritten_in_silence(monkeypatch) -> None:
    monkeypatch.setattr(provenance, "rescued", lambda claim, _: claim)
    site = Site(1)
    site.power_off(0, 1)
    site.advance(20)
    assert rescue(site, "s3") is None
    site.advance_until(lambda: servers(site)[2].accepts_writes)
    written = site.write(site.servers[2])
    site.power_off(2)
    site.boot(0)
    site.boot(1, wait_s=40)
    before = len(happened(site, e.DataLossAssessed))
    site.boot(2, wait_s=40)
    reported = " ".join(str(one.subject) for one in happened(site, e.DataLossAssessed)[before:])
    assert servers(site)[2].has_on_disk(written) or f"slave {site.servers[2]}" in reported


@pytest.mark.xfail(raises=AssertionError, reason="a master whose link is closed is taken for one on a missing host")
def test_a_rescue_is_accepted_while_the_sentinel_reconnects_to_the_surviving_master(monkeypatch) -> None:
    monkeypatch.setattr(deployment, "SENTINEL_HOST", deployment.SERVER_HOST)
    made = Deployment(durable=2, sentinels=5, replicas=4, quorum=3, down_after_s=3)
    lose(made, 2, 3, 4)
    engine = made._sentinel("s1").engine
    command = engine.observations.servers[made.name, made.servers[0]].command
    assert is_offered(engine._s, engine.state.masters[made.name], fenced=True)
    command.open = False
    assert is_offered(engine._s, engine.state.masters[made.name], fenced=True)
