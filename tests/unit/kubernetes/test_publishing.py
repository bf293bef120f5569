"""A Service leads to the master that has the highest epoch, whatever else happens at the API server."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import trio
import trustme
from attrs import Factory, define
from msgspec.structs import replace

from tests.unit.kubernetes.mock_api import MockApi, mock_api
from trio_sentinel.adapters.kubernetes_api import ApiError
from trio_sentinel.adapters.pods import Pod
from trio_sentinel.kubernetes import publishing
from trio_sentinel.kubernetes.publishing import lead_clients
from trio_sentinel.kubernetes.requests import CLOSED, Outvoted, challenge, publish, withdraw
from trio_sentinel.kubernetes.slices import slice_of
from trio_sentinel.model.diagnosis.location import Location, Outage
from trio_sentinel.model.observe.support import Support
from trio_sentinel.model.values import Address, HostProblemKind

SERVICE = "redis-master"
FIRST = Location(
    name="orders",
    address=Address("redis-0.redis.shop.svc", 6379),
    ip="10.1.0.10",
    run_id="a" * 40,
    config_epoch=3,
    agreed=False,
)
SECOND = replace(FIRST, address=Address("redis-1.redis.shop.svc", 6379), ip="10.1.0.11", run_id="b" * 40)
ALL = Support(voters=3, missing=0, unheard=0, config_epoch=3)


@pytest.fixture
def api(tmp_path: Path) -> Iterator[MockApi]:
    with mock_api(tmp_path, services={"orders": SERVICE}) as api:
        api.add_service()
        yield api


def lead(api: MockApi, location: Location) -> str | None:
    return publish(api.settings, SERVICE, location, "me")


def test_a_service_leads_to_the_master_and_owns_its_slice(api: MockApi) -> None:
    assert lead(api, FIRST) == "redis-0.redis.shop.svc:6379 (10.1.0.10), config-epoch 3"
    slice_ = api.objects["endpointslices", SERVICE]
    assert (slice_["addressType"], api.leads_to()) == ("IPv4", ["10.1.0.10"])
    assert slice_["ports"] == [{"name": "redis", "port": 6379, "protocol": "TCP"}]
    assert slice_["metadata"]["labels"]["kubernetes.io/service-name"] == SERVICE
    (owner,) = slice_["metadata"]["ownerReferences"]
    assert owner["uid"] == api.objects["services", SERVICE]["metadata"]["uid"]
    api.asked.clear()
    assert lead(api, FIRST) is None
    assert all(method == "GET" for method, _ in api.asked)


def test_an_annotation_sends_a_further_port_to_another_port_of_the_master(api: MockApi) -> None:
    ports = [{"name": "redis", "port": 7000}, {"name": "tls", "port": 7001}, {"name": "other", "port": 7002}]
    api.add_service(ports=ports)
    api.objects["services", SERVICE]["metadata"]["annotations"] = {"trio-sentinel/target-port.tls": "6380"}
    lead(api, FIRST)
    found = api.objects["endpointslices", SERVICE]["ports"]
    assert [(one["name"], one["port"]) for one in found] == [("redis", 6379), ("tls", 6380)]


@pytest.mark.parametrize(("declared", "port"), [({6379, 9379}, 9379), ({6379}, 6379), (None, 9379)])
def test_the_relay_is_bypassed_only_for_a_pod_that_is_known_to_lack_it(declared: set[int] | None, port: int) -> None:
    about = {"name": SERVICE, "uid": "1", "annotations": {"trio-sentinel/relay-port": "9379"}}
    pod = declared and Pod("redis-0", "shop", "2", "node", (FIRST.ip,), frozenset(declared))
    found = slice_of({"metadata": about, "spec": {}}, SERVICE, FIRST, pod=pod, by="me", known=None)
    assert [one["port"] for one in found["ports"]] == [port]


def test_a_lower_epoch_never_replaces_a_higher_one(api: MockApi) -> None:
    lead(api, FIRST)
    assert lead(api, replace(SECOND, config_epoch=4)) is not None
    with pytest.raises(Outvoted, match="higher epoch"):
        lead(api, replace(FIRST, agreed=True))
    assert api.leads_to() == ["10.1.0.11"]


@pytest.mark.parametrize("exists", [False, True])
def test_a_sentinel_that_is_overtaken_while_it_writes_looks_again(api: MockApi, exists: bool) -> None:
    if exists:
        lead(api, replace(FIRST, config_epoch=1))
    api.before_write = lambda: lead(api, replace(SECOND, config_epoch=4))
    with pytest.raises(Outvoted, match="higher epoch"):
        lead(api, FIRST)
    assert api.leads_to() == ["10.1.0.11"]


def test_under_one_epoch_only_a_majority_puts_another_master_in_its_place(api: MockApi) -> None:
    lead(api, FIRST)
    with pytest.raises(Outvoted, match="another master with the same epoch"):
        lead(api, SECOND)
    assert lead(api, replace(SECOND, agreed=True)) is not None


def test_a_master_that_was_started_again_elsewhere_is_followed(api: MockApi) -> None:
    lead(api, FIRST)
    assert lead(api, replace(FIRST, ip="10.1.0.99", run_id="c" * 40)) is not None
    assert api.leads_to() == ["10.1.0.99"]


def test_one_process_with_two_addresses_is_not_written_in_turns(api: MockApi) -> None:
    lead(api, FIRST)
    assert lead(api, replace(FIRST, ip="fd00::10")) is None


def test_the_next_master_may_have_the_other_kind_of_address(api: MockApi) -> None:
    lead(api, FIRST)
    assert lead(api, replace(SECOND, ip="fd00::11", config_epoch=4)) is not None
    assert api.objects["endpointslices", SERVICE]["addressType"] == "IPv6"
    assert api.leads_to() == ["fd00::11"]


def test_a_service_that_was_made_anew_gets_its_own_slice(api: MockApi) -> None:
    """Otherwise the slice would go with the old one."""
    lead(api, FIRST)
    api.add_service(ports=[{"port": 6379}])
    assert lead(api, FIRST) is not None
    slice_ = api.objects["endpointslices", SERVICE]
    assert slice_["ports"] == [{"port": 6379, "protocol": "TCP"}]
    assert slice_["metadata"]["ownerReferences"][0]["uid"] == api.objects["services", SERVICE]["metadata"]["uid"]


def test_the_token_is_read_again_each_time(api: MockApi, tmp_path: Path) -> None:
    lead(api, FIRST)
    api.token = "second"
    with pytest.raises(ApiError, match="401"):
        lead(api, FIRST)
    (tmp_path / "token").write_text("second")
    assert lead(api, FIRST) is None


def test_what_is_wrong_is_named(api: MockApi, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    api.refuses = 403
    with pytest.raises(ApiError, match=r"^The Service redis-master cannot be read: 403 it is refused$"):
        lead(api, FIRST)
    api.refuses = 0
    api.add_service(selector={"app": "redis"})
    with pytest.raises(ApiError, match="has a selector"):
        lead(api, FIRST)
    del api.objects["services", SERVICE]
    with pytest.raises(ApiError, match="404"):
        lead(api, FIRST)
    (tmp_path / "token").unlink()
    with pytest.raises(ApiError, match=r"service account cannot be used: .*/token: No such file"):
        lead(api, FIRST)
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(ApiError, match="is not running in a pod"):
        publish(replace(api.settings, api=None), SERVICE, FIRST, "me")


@pytest.mark.parametrize("annotations", [{"trio-sentinel/config-epoch": "x"}, ["x"]])
def test_a_slice_that_somebody_has_spoilt_ends_no_sentinel(api: MockApi, annotations: object) -> None:
    lead(api, FIRST)
    api.objects["endpointslices", SERVICE]["metadata"]["annotations"] = annotations
    with pytest.raises(ApiError, match="is malformed"):
        lead(api, FIRST)


def test_a_service_without_ports_is_led_to_the_port_of_the_master(api: MockApi) -> None:
    api.add_service(ports=None)
    lead(api, FIRST)
    assert api.objects["endpointslices", SERVICE]["ports"] == [{"port": 6379, "protocol": "TCP"}]


def test_an_unknown_certificate_is_refused(api: MockApi, tmp_path: Path) -> None:
    trustme.CA().cert_pem.write_to_path(str(tmp_path / "ca.crt"))
    with pytest.raises(ApiError, match=r"is unavailable: .*certificate verify failed"):
        lead(api, FIRST)
    assert api.asked == []


def test_strict_certificate_checks_of_newer_pythons_are_off(api: MockApi, monkeypatch: pytest.MonkeyPatch) -> None:
    context = ssl.create_default_context(cafile=f"{api.settings.account_dir}/ca.crt")
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    monkeypatch.setattr(ssl, "create_default_context", lambda cafile: context)
    lead(api, FIRST)
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT


@pytest.mark.parametrize(
    ("status", "header", "seconds"),
    [(429, "5", 5), (503, "7", 7), (429, None, 0), (429, "soon", 0), (429, "Fri, 01 Jan 2100 00:00:00 GMT", 120)],
)
def test_retry_after_is_read(api: MockApi, status: int, header: str | None, seconds: int) -> None:
    api.refuses, api.retry_after = status, header
    with pytest.raises(ApiError, match="overloaded") as raised:
        lead(api, FIRST)
    assert raised.value.retry_after_s == seconds


# ---------------------------------------------------------------- IP families

SECOND_SLICE = f"{SERVICE}-dual-stack"


def add_pod(api: MockApi, name: str, *ips: str) -> None:
    spec = {"hostname": name, "subdomain": "redis", "nodeName": "node-a"}
    api.put("pods", name, spec=spec, status={"podIPs": [{"ip": ip} for ip in ips]})


@pytest.fixture(autouse=True)
def no_dns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("trio_sentinel.kubernetes.requests.ask_system_for_all", lambda host: ())


def test_the_endpoint_names_its_pod_unless_that_is_a_successor(api: MockApi) -> None:
    add_pod(api, "redis-0", "10.1.0.99")
    lead(api, FIRST)
    assert "targetRef" not in api.objects["endpointslices", SERVICE]["endpoints"][0]
    add_pod(api, "redis-0", FIRST.ip)
    lead(api, FIRST)
    (endpoint,) = api.objects["endpointslices", SERVICE]["endpoints"]
    assert (endpoint["targetRef"]["name"], endpoint["nodeName"]) == ("redis-0", "node-a")


def test_the_slice_has_the_family_of_the_service(api: MockApi) -> None:
    lead(api, FIRST)
    api.objects["services", SERVICE]["spec"]["ipFamilies"] = ["IPv6"]
    with pytest.raises(ApiError, match=r"is IPv6, but the master .* has no such address"):
        lead(api, FIRST)
    add_pod(api, "redis-0", FIRST.ip, "fd00::10")
    assert lead(api, FIRST) is not None
    assert api.leads_to() == ["fd00::10"]


def test_both_slices_of_a_dual_stack_service_follow_the_master(api: MockApi) -> None:
    def both() -> list[str]:
        return api.leads_to() + api.leads_to(SECOND_SLICE)

    api.add_service(ipFamilies=["IPv6", "IPv4"])
    add_pod(api, "redis-0", FIRST.ip, "fd00::10")
    lead(api, FIRST)
    assert lead(api, replace(FIRST, ip="fd00::10")) is None
    assert both() == ["10.1.0.10", "fd00::10"]
    challenge(api.settings, SERVICE, 3, challenge(api.settings, SERVICE, 3, None))
    assert both() == []
    lead(api, FIRST)
    withdraw(api.settings, SERVICE, Outage(address=FIRST.address, config_epoch=3))
    assert both() == []
    lead(api, FIRST)
    lead(api, replace(SECOND, config_epoch=4))  # it has no IPv6 address
    assert both() == ["10.1.0.11"]


def test_the_endpoint_of_a_newer_master_is_not_withdrawn(api: MockApi) -> None:
    lead(api, replace(SECOND, config_epoch=4))
    assert withdraw(api.settings, SERVICE, Outage(address=FIRST.address, config_epoch=3)) is None
    assert withdraw(api.settings, SERVICE, Outage(address=SECOND.address, config_epoch=0)) == CLOSED


# ---------------------------------------------------------------- the task


@define(eq=False)
class FakeSentinel:
    """As much of a running sentinel as the task uses."""

    id: str = "me"
    masters: tuple[str, ...] = ("orders",)
    location: Location | None = None
    problems: list[str | None] = Factory(list)
    changed: trio.Event = Factory(trio.Event)
    looked: int = 0
    backing: Support = ALL
    down: Outage | None = None
    records: list[tuple[Address, int, int]] = Factory(list)

    def outage(self, name: str) -> Outage | None:
        return self.down

    async def catch_up(self, name: str, address: Address, epoch: int, known_ms: int) -> None:
        self.records.append((address, epoch, known_ms))

    def support(self, name: str) -> Support:
        return self.backing

    def isolate(self) -> None:
        self.backing = replace(ALL, missing=2, unheard=2)
        self.move(None)

    def locate(self, name: str) -> Location | None:
        assert name == "orders"
        self.looked += 1
        return self.location

    async def wait_change(self) -> None:
        await self.changed.wait()

    def move(self, location: Location | None) -> None:
        self.location = location
        self.changed.set()
        self.changed = trio.Event()

    def report_problem(self, what: HostProblemKind, detail: str | None) -> None:
        assert what is HostProblemKind.SERVICE
        if [detail] != self.problems[-1:]:
            self.problems.append(detail)


async def until(is_so: Callable[[], Any]) -> None:
    with trio.fail_after(60):
        while not is_so():
            await trio.sleep(0.01)


async def test_the_service_follows_the_master(api: MockApi, nursery: trio.Nursery) -> None:
    sentinel = FakeSentinel()
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: sentinel.looked > 2)
    assert api.asked == []  # nothing is written before the master is found
    sentinel.move(FIRST)
    await until(lambda: api.leads_to() == ["10.1.0.10"])
    sentinel.move(None)
    sentinel.move(replace(SECOND, config_epoch=4))
    await until(lambda: api.leads_to() == ["10.1.0.11"])
    assert sentinel.problems == [None]


async def test_the_log_names_a_service_for_a_master_that_nobody_knows(api: MockApi, nursery: trio.Nursery) -> None:
    said: list[str] = []
    sentinel = FakeSentinel(masters=())
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: said.append(text))
    await until(lambda: said)
    assert said == ["The Service redis-master is not updated: the master orders is not monitored"]


async def test_an_api_server_that_hangs_delays_nobody_and_gets_the_newest_master(
    api: MockApi, nursery: trio.Nursery, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(publishing, "ATTEMPT_S", 0.2)
    api.hangs = threading.Event()
    sentinel = FakeSentinel(location=FIRST)
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: sentinel.problems)
    assert "did not respond within 0.2 s" in str(sentinel.problems)
    monkeypatch.setattr(publishing, "ATTEMPT_S", 60)
    sentinel.move(replace(SECOND, config_epoch=4))
    api.hangs.set()
    await until(lambda: sentinel.problems[-1] is None)
    assert api.leads_to() == ["10.1.0.11"]


async def test_a_master_that_is_found_again_where_it_was_is_published_if_that_had_failed(
    api: MockApi, nursery: trio.Nursery
) -> None:
    api.refuses = 403
    sentinel = FakeSentinel(location=FIRST)
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: sentinel.problems)
    sentinel.move(None)
    api.refuses, looked = 0, sentinel.looked
    await until(lambda: sentinel.looked > looked + 8)  # the next attempt is due, and there is nothing to write
    sentinel.move(FIRST)
    await until(lambda: api.leads_to() == ["10.1.0.10"])


async def test_a_sentinel_that_is_the_last_to_hear_of_a_failover_has_no_problem(
    api: MockApi, nursery: trio.Nursery
) -> None:
    lead(api, replace(SECOND, config_epoch=4))
    sentinel = FakeSentinel(location=FIRST)
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: len(api.asked) > 5)
    sentinel.move(replace(SECOND, config_epoch=4))
    await until(lambda: sentinel.problems)
    assert sentinel.problems == [None]


async def test_the_model_is_told_how_long_the_slice_has_contradicted_it(api: MockApi, nursery: trio.Nursery) -> None:
    lead(api, replace(SECOND, config_epoch=4))
    sentinel = FakeSentinel(location=FIRST)
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: len(sentinel.records) > 1)
    assert sentinel.records[0] == (SECOND.address, 4, 0)
    assert sentinel.records[1][2] >= 250


async def test_no_request_is_made_before_retry_after(api: MockApi, nursery: trio.Nursery) -> None:
    api.refuses, api.retry_after = 429, "1"
    sentinel, began_s = FakeSentinel(location=FIRST), trio.current_time()
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: sentinel.problems)
    sentinel.move(SECOND)
    await until(lambda: len(api.asked) > 1)
    assert trio.current_time() - began_s >= 1


async def test_the_endpoint_is_not_ready_while_the_master_stays_down(
    api: MockApi, nursery: trio.Nursery, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(publishing, "GONE_S", 0.3)
    sentinel = FakeSentinel(location=FIRST)
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(api.leads_to)
    sentinel.down, began_s = Outage(address=FIRST.address, config_epoch=3), trio.current_time()
    sentinel.move(None)
    await until(lambda: not api.leads_to())
    assert trio.current_time() - began_s >= 0.3
    sentinel.down = None
    sentinel.move(FIRST)
    await until(api.leads_to)


# ---------------------------------------------------------------- in a partition


def test_only_a_challenge_that_stays_unanswered_closes_the_service(api: MockApi) -> None:
    lead(api, FIRST)
    first = challenge(api.settings, SERVICE, 3, None)
    assert lead(api, FIRST) is None  # the majority answers; clients notice nothing, so nothing is logged
    second = challenge(api.settings, SERVICE, 3, first)
    assert challenge(api.settings, SERVICE, 3, first) == second != first  # as another isolated sentinel sees it
    assert api.leads_to() == ["10.1.0.10"]
    assert (challenge(api.settings, SERVICE, 3, second), api.leads_to()) == (CLOSED, [])
    assert lead(api, FIRST) is not None
    assert api.leads_to() == ["10.1.0.10"]


def test_a_slice_with_a_higher_epoch_is_not_challenged(api: MockApi) -> None:
    assert challenge(api.settings, SERVICE, 3, None) is None  # nor one that does not exist
    lead(api, replace(SECOND, config_epoch=4))
    assert challenge(api.settings, SERVICE, 3, None) is None


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(publishing, "WATCH_S", 0.05)
    monkeypatch.setattr(publishing, "LOOK_S", 3600.0)


def is_challenged(api: MockApi) -> bool:
    return "trio-sentinel/challenge" in api.objects["endpointslices", SERVICE]["metadata"]["annotations"]


@pytest.mark.usefixtures("quick")
async def test_an_isolated_sentinel_closes_the_service_until_it_is_back(api: MockApi, nursery: trio.Nursery) -> None:
    said: list[str] = []
    sentinel = FakeSentinel(location=FIRST)
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: said.append(text))
    await until(lambda: said)
    sentinel.isolate()
    await until(lambda: len(said) == 2)
    assert "Closed the Service redis-master: 2 of 3 sentinels can reach neither" in said[1]
    assert api.leads_to() == []
    sentinel.backing = ALL
    sentinel.move(FIRST)
    await until(lambda: api.leads_to() == ["10.1.0.10"])


@pytest.mark.usefixtures("quick")
async def test_the_majority_answers_challenges_while_it_misses_a_peer(api: MockApi, nursery: trio.Nursery) -> None:
    sentinel = FakeSentinel(location=FIRST)
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: sentinel.problems)
    looked = sentinel.looked
    assert await trio.to_thread.run_sync(challenge, api.settings, SERVICE, 3, None)
    await until(lambda: sentinel.looked > looked + 5)
    assert is_challenged(api)  # a healthy deployment makes no additional requests
    sentinel.backing = replace(ALL, missing=1)
    await until(lambda: not is_challenged(api))


@pytest.mark.usefixtures("quick")
async def test_a_sentinel_that_starts_isolated_waits_for_the_regular_check(api: MockApi, nursery: trio.Nursery) -> None:
    """The majority may have forgotten it, and then does not check more often."""
    await trio.to_thread.run_sync(lead, api, FIRST)
    sentinel = FakeSentinel()
    sentinel.isolate()
    nursery.start_soon(lead_clients, sentinel, api.settings, lambda level, text: None)
    await until(lambda: is_challenged(api))
    await trio.sleep(0.6)
    assert api.leads_to() == ["10.1.0.10"]
