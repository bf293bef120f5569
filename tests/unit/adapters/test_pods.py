"""A pod is found at its present address, and at that of the name service where the API server does not help."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.unit.kubernetes.mock_api import MockApi, mock_api
from trio_sentinel.adapters import pods
from trio_sentinel.adapters.pods import PodName, PodNames, pod_named

HOST = "redis-0.redis.shop.svc.cluster.local"
STALE, FRESH = "10.1.0.1", "10.1.0.2"


@pytest.fixture
def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[MockApi]:
    monkeypatch.setattr(pods, "ask_system_for_all", lambda host: (STALE,))
    with mock_api(tmp_path) as api:
        add_pod(api)
        yield api


def add_pod(api: MockApi, *, subdomain: str = "redis", **status: object) -> None:
    status = status or {"podIPs": [{"ip": FRESH}, {"ip": "fd00::2"}]}
    api.put("pods", "redis-0", spec={"hostname": "redis-0", "subdomain": subdomain}, status=status)


@pytest.mark.parametrize(
    ("host", "name"),
    [
        (HOST, PodName("redis-0", "redis", "shop")),
        ("Redis-0.redis.shop.svc", PodName("redis-0", "redis", "shop")),
        ("redis.shop.svc.cluster.local", None),
        ("a.b.example.com", None),
        ("..shop.svc", None),
        ("a/b.redis.shop.svc", None),
    ],
)
def test_names_of_pods(host: str, name: PodName | None) -> None:
    assert pod_named(host) == name


def test_the_api_server_knows_the_new_address(api: MockApi) -> None:
    assert PodNames(api.settings).ask(HOST) == (FRESH, "fd00::2")


def test_other_names_are_not_asked_there(api: MockApi) -> None:
    names = PodNames(api.settings)
    assert names.ask("db.example.com") == names.ask("redis-0.redis.other.svc") == (STALE,)
    assert api.asked == []


def test_a_pod_that_is_not_meant_or_not_told_is_looked_up_as_usual(api: MockApi) -> None:
    names = PodNames(api.settings)
    add_pod(api, subdomain="other")
    assert names.ask(HOST) == (STALE,)
    add_pod(api, phase="Pending")
    assert names.ask(HOST) == (STALE,)
    api.refuses = 403
    assert names.ask(HOST) == (STALE,)
    api.refuses = 0
    add_pod(api)
    assert names.ask(HOST)[0] == FRESH


def test_an_api_server_that_does_not_answer_is_left_alone_for_a_while(
    api: MockApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    now_s = 1000.0
    monkeypatch.setattr(pods.time, "monotonic", lambda: now_s)
    (Path(api.settings.account_dir) / "token").rename(Path(api.settings.account_dir) / "gone")
    names = PodNames(api.settings)
    assert names.ask(HOST) == (STALE,)
    (Path(api.settings.account_dir) / "gone").rename(Path(api.settings.account_dir) / "token")
    assert names.ask(HOST) == (STALE,)
    now_s += pods.SKIPPED_S
    assert names.ask(HOST)[0] == FRESH
