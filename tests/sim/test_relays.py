"""The sentinels monitor the relays, in whole simulated deployments."""

from __future__ import annotations

import io
import operator
import re

import pytest
from msgspec.structs import replace
from rich.console import Console

from tests.sim.test_durable import assert_recovers, cut, deployment, happened, override, report, servers
from trio_sentinel.cli.doctor.relays import probed_relays
from trio_sentinel.cli.screens.status import status_page
from trio_sentinel.errors import CommandRefused
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.settings import Relay
from trio_sentinel.model.values import Origin, RelayAnswer
from trio_sentinel.reports.cluster import ClusterReport
from trio_sentinel.reports.status import OwnReport
from trio_sentinel.sim import Deployment
from trio_sentinel.web import metrics

USABLE, OTHER, DENIED, SILENT, UNREACHABLE = RelayAnswer
DOWN_AFTER_S = 5


def set_relays(made: Deployment, *answers: RelayAnswer) -> None:
    for server, answer in zip(servers(made), answers, strict=False):
        server.relay_faults = {made._host(one): answer for one in made.sentinels}


def with_relays(
    *answers: RelayAnswer, seed: int = 0, down_after_s: float = DOWN_AFTER_S, latency_ms=(1, 20)
) -> Deployment:
    made = deployment(down_after_s=down_after_s, seed=seed, latency_ms=latency_ms)
    set_relays(made, *answers)
    for server in servers(made):
        server.template += " relay=9379"
    made.advance(15)
    return made


def with_a_firewall(is_closed) -> Deployment:
    """`is_closed` gets the numbers of a sentinel and of a server."""
    made = with_relays()
    for number, server in enumerate(servers(made)):
        closed = (one for index, one in enumerate(made.sentinels) if is_closed(index, number))
        server.relay_faults = {made._host(one): UNREACHABLE for one in closed}
    made.advance(30)
    return made


def switchover(made: Deployment, sentinel: str, to: int, **options) -> str | None:
    answers = []
    ask = made._sentinel(sentinel).ask
    ask(lambda n: i.SwitchoverAsked(n, made.name, made.servers[to], 10_000, Origin(), **options), answers.append)
    made.advance_until(lambda: answers)
    return answers[0].error


@pytest.mark.long
@pytest.mark.parametrize("answer", [DENIED, SILENT, UNREACHABLE, OTHER])
@pytest.mark.parametrize("seed", range(3))
def test_a_master_with_an_unusable_relay_hands_over_once_and_loses_nothing(answer, seed) -> None:
    made = with_relays(USABLE, DENIED, seed=seed)
    set_relays(made, answer)
    took_s = made.advance_until(lambda: made.master_address() == made.servers[2])
    assert DOWN_AFTER_S <= took_s <= DOWN_AFTER_S + 2
    made.advance(30)
    assert len(happened(made, e.FailoverStarted)) == 1
    assert not made.cluster.network.meter.losses()
    assert [one.relay.state for one in (report(made), *report(made).replicas)] == ["ok", "unusable", "unusable"]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
def test_the_sentinels_take_turns_even_if_a_probe_takes_longer_than_down_after(seed) -> None:
    made = with_relays(seed=seed, down_after_s=0.5)
    set_relays(made, SILENT)
    made.advance(5.5)
    assert made.master_address() != made.servers[0]
    assert len(happened(made, e.FailoverStarted)) == 1


@pytest.mark.long
@pytest.mark.parametrize(("as_replica", "most"), [(OTHER, 0), (USABLE, 3)])
def test_a_fault_that_follows_the_master_moves_it_ever_more_rarely(as_replica, most) -> None:
    made, counts = with_relays(*[as_replica] * 3), []
    for _ in range(240):
        set_relays(made, *(as_replica if one.master else SILENT for one in servers(made)))
        made.advance(1)
        counts.append(len(happened(made, e.PromotionSent)))
    assert counts[-1] - counts[120] <= most


@pytest.mark.long
def test_a_relay_that_has_served_as_master_is_no_worse_for_its_earlier_faults() -> None:
    made = with_relays()
    for _ in range(10):
        old = made.master_address()
        set_relays(made, *(SILENT if one == old else USABLE for one in made.servers))
        assert made.advance_until(lambda old=old: made.master_address() != old) <= DOWN_AFTER_S + 2
        set_relays(made, USABLE, USABLE, USABLE)
        made.advance(6)


def test_the_page_and_the_metrics_show_the_same_report() -> None:
    found = report(with_relays(USABLE, DENIED))
    text = b"".join(metrics._of_durable_mode([found])).decode()
    assert 'durable_replicas{master_name="mymaster"} 1' in text
    assert re.findall(r'role="(\w+)",address="192.0.2.(.):6379"} (.)', text) == [
        ("master", "1", "1"),
        ("replica", "2", "0"),
        ("replica", "3", "1"),
    ]
    console = Console(file=io.StringIO(), width=200)
    console.print(status_page(ClusterReport(sentinel=OwnReport(id="a"), masters=(found,))))
    assert re.search(r"(?s)degraded.*by the relay on port 9379.*replica .* unusable ", console.file.getvalue())


@pytest.mark.long
def test_nothing_moves_while_all_are_broken_nor_when_they_recover_together() -> None:
    made = with_relays()
    set_relays(made, SILENT, SILENT, SILENT)
    made.advance(60)
    found = report(made).diagnosis
    assert (found.cause.code, found.outage) == ("relay-unusable", True)
    set_relays(made, USABLE, USABLE, USABLE)
    made.advance(10)
    assert report(made).diagnosis is None
    assert not happened(made, e.FailoverStarted)


@pytest.mark.long
@pytest.mark.parametrize(
    "is_closed",
    [lambda sentinel, server: sentinel != server, lambda sentinel, server: sentinel == server == 0],
    ids=["each reaches only its own", "one is cut off"],
)
def test_no_sentinel_acts_on_its_own_view(is_closed) -> None:
    made = with_a_firewall(is_closed)
    assert report(made).degraded
    assert not happened(made, e.FailoverStarted)


@pytest.mark.long
def test_a_short_fault_an_older_relay_and_a_pause_cause_no_switchover() -> None:
    made = with_relays(OTHER)
    for answer, seconds in ((OTHER, 30), (USABLE, 11), (DENIED, DOWN_AFTER_S - 2), (USABLE, 5)):
        set_relays(made, answer)
        made.advance(seconds)
    override(made, Pause())
    set_relays(made, SILENT)
    made.advance(30)
    assert report(made).relay.state == "unusable"
    assert not happened(made, e.FailoverStarted)


def test_a_switchover_to_a_closed_port_is_refused_even_on_that_host() -> None:
    made = with_a_firewall(lambda sentinel, server: server not in (0, sentinel))
    assert "cannot connect to 192.0.2.2:9379" in switchover(made, "s2", 1)
    with pytest.raises(CommandRefused):
        made.failover("s2")
    assert switchover(made, "s2", 1, force=True) is None


@pytest.mark.long
@pytest.mark.parametrize("broken", [1, 2])
def test_a_failover_prefers_a_usable_relay_to_a_priority(broken: int) -> None:
    made = with_a_firewall(lambda sentinel, server: server == broken)
    servers(made)[broken].priority = 1
    made.freeze(made.servers[0])
    made.advance(30)
    assert [one.address for one in happened(made, e.PromotionSent)] == [made.servers[3 - broken]]


@pytest.mark.long
def test_the_data_comes_before_the_relay_and_a_switchover_follows() -> None:
    made = with_relays(USABLE, UNREACHABLE)
    made.freeze(made.servers[2])
    made.cluster.cut.add((made.servers[0].host, made.servers[2].host))
    made.advance(1)
    made.kill(made.servers[0], power=True)
    made.thaw(made.servers[2])
    made.advance(40)
    assert [one.address for one in happened(made, e.PromotionSent)] == [*made.servers[1:]]
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("refuses_again", [False, True])
def test_a_minority_disconnects_no_client_for_the_refusals_of_an_earlier_outage(
    monkeypatch, refuses_again, restarts
) -> None:
    """The relay holds requests back, so none is refused, and disconnecting it would drop the replies that it holds."""
    made = with_relays()
    master, *replicas = servers(made)
    monkeypatch.setattr(type(master), "write", lambda _: None)  # no client's write reaches it
    master.limits.fence_errors = master.limits.readonly_errors = 7  # the latter makes the fake report its counters
    made.advance(11)
    for peer in ("s2", "s3"):
        made.kill(peer)
    for replica in replicas:
        cut(made, master.address.host, replica.address.host)
    made.advance(20)
    if restarts:
        made.kill("s1")
        made.restart("s1")
    made.advance(10)
    master.limits.fence_errors += refuses_again
    made.advance(11)
    observed = made._sentinel("s1").engine.observations.servers[made.name, master.address]
    assert bool(observed.durability.clients_dropped_at_ms) is refuses_again


@pytest.mark.long
def test_a_slow_network_neither_fails_a_good_relay_nor_keeps_a_bad_one() -> None:
    made = with_relays(latency_ms=(250, 350))
    made.advance(60)
    assert not happened(made, e.FailoverStarted)
    set_relays(made, SILENT)
    made.advance(60)
    assert len(happened(made, e.PromotionSent)) == 1
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize("who", ["s1", "s2"])
def test_a_missing_verdict_does_not_make_a_closed_relay_usable(who: str) -> None:
    made = with_a_firewall(lambda sentinel, server: sentinel != server)
    made.kill(who)
    made.advance(20)
    made.restart(who)
    made.advance(30)
    assert not happened(made, e.FailoverStarted)


@pytest.mark.long
def test_only_a_good_answer_ends_a_verdict() -> None:
    made = with_a_firewall(lambda sentinel, server: sentinel != server)
    for one in ("s1", "s3"):
        cut(made, made._host(one), made.servers[1].host)
    made.advance(8)
    made.heal()
    for _ in range(20):
        made.advance(0.5)
        assert report(made).replicas[0].relay.state == "unusable"
    assert not happened(made, e.FailoverStarted)


def test_a_relay_is_not_blamed_for_its_silent_host() -> None:
    made = with_relays(down_after_s=30)
    for one in made.sentinels:
        cut(made, made._host(one), made.servers[1].host)
    made.advance(10)
    assert [one.relay.state for one in report(made).replicas] == ["unknown", "ok"]


def test_a_switchover_between_unusable_relays_warns_and_clears_no_verdict() -> None:
    made, answers = with_relays(SILENT, SILENT, SILENT), []
    made._sentinel("s1").ask(lambda n: i.SwitchoverAsked(n, made.name, None, 10_000, Origin()), answers.append)
    made.advance_until(lambda: answers)
    assert [one.code for one in answers[0].moved.warnings] == ["relay-unusable"]
    made.advance(1)
    assert {one.relay.state for one in (report(made), *report(made).replicas)} == {"unusable"}


@pytest.mark.long
def test_doctor_reports_the_verdicts_of_the_sentinels() -> None:
    suspect = report(with_a_firewall(lambda sentinel, server: sentinel == 0))
    found = probed_relays([report(with_relays(SILENT, DENIED, SILENT)), suspect])
    assert [(one.level, one.code, one.about) for one in found] == [
        ("problem", "relay-unusable", f"192.0.2.{number}:9379") for number in (1, 2, 3)
    ]


def test_the_silence_of_the_master_does_not_count_against_its_relay() -> None:
    made = with_relays(down_after_s=10)
    set_relays(made, DENIED)
    made.advance(4)
    for one in made.sentinels:
        cut(made, made._host(one), made.servers[0].host)
    set_relays(made, USABLE)
    made.advance(7)
    made.heal()
    made.advance(20)
    assert not happened(made, e.FailoverStarted)


def test_no_switchover_begins_in_the_silence_of_a_frozen_master() -> None:
    made = with_relays(down_after_s=10)
    set_relays(made, SILENT)
    made.advance(8)
    made.freeze(made.servers[0])
    made.advance(9)
    assert not happened(made, e.FailoverStarted)


def test_every_relay_finds_the_configured_w_on_its_server() -> None:
    assert {one.min_replicas for one in servers(deployment(durable_replicas=2))} == {2}


@pytest.mark.parametrize(("closed", "has_clients", "state"), [(3, True, "unknown"), (3, False, "unusable")])
def test_relays_that_are_open_only_to_clients_are_no_outage(closed, has_clients, state) -> None:
    made = with_a_firewall(lambda sentinel, server: server < closed and sentinel != server)
    servers(made)[0].has_relay_clients = has_clients
    made.advance(5)
    found = report(made, "s2")
    assert (found.relay.state, found.diagnosis is None) == (state, has_clients)


def closed_from_the_start(is_closed, ports: dict[str, int] | None = None) -> Deployment:
    """As `with_a_firewall`, but no probe has ever passed it. `ports` is the key of ``[relay]``."""
    made = deployment(down_after_s=DOWN_AFTER_S)
    for number, server in enumerate(servers(made)):
        closed = (one for index, one in enumerate(made.sentinels) if is_closed(index, number))
        server.relay_faults = {made._host(one): UNREACHABLE for one in closed}
        server.template += " relay=9379"
    for one in made.sentinels:
        state = made._sentinel(one).engine.state
        state.extras = replace(state.extras, relay=Relay(ports=ports or {}))
    made.advance(30)
    return made


@pytest.mark.parametrize("is_named", [False, True])
@pytest.mark.parametrize("is_closed", [lambda *_: True, operator.ne], ids=["to all", "to other hosts"])
def test_a_port_that_was_never_open_is_an_outage_only_if_the_settings_name_it(is_closed, is_named) -> None:
    made = closed_from_the_start(is_closed, {"*": 9379} if is_named else None)
    for found in (report(made, one) for one in made.sentinels):
        assert (found.diagnosis is not None, found.degraded, found.relay.state == "unusable") == (is_named,) * 3
    assert not happened(made, e.FailoverStarted)


def test_one_open_relay_shows_that_the_others_should_be_open_too() -> None:
    made = closed_from_the_start(lambda sentinel, server: server not in (0, sentinel))
    assert "cannot connect to 192.0.2.2:9379" in switchover(made, "s2", 1)
    assert closed_from_the_start(lambda sentinel, server: server == 0).master_address() != made.servers[0]
