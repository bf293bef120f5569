"""The daemon and its operating system: how many files may be open."""

from __future__ import annotations

import resource
from collections.abc import Iterator

import pytest

from trio_sentinel.adapters.system import (
    LEAST_CLIENTS,
    RESERVED_DESCRIPTORS,
    client_limit,
    fit_descriptors,
    growing_client_limit,
)

FEW = 400


@pytest.fixture
def soft_limit() -> Iterator[None]:
    """At first, FEW files may be open; this process may allow itself more."""
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (FEW, before[1]))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_links_get_their_descriptors_before_clients(soft_limit: None) -> None:
    assert client_limit(10_000, 0) == FEW - RESERVED_DESCRIPTORS
    assert client_limit(10_000, 60) == FEW - RESERVED_DESCRIPTORS - 60
    assert client_limit(100, 60) == 100
    assert client_limit(100, 1000) == LEAST_CLIENTS, "an operator must get in"


def test_the_limit_grows_with_the_number_of_links(soft_limit: None) -> None:
    """Masters may be added while the sentinel runs."""
    limit = growing_client_limit()
    assert limit(300, 10) == 300
    assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == FEW
    assert limit(300, 200) == 300
    assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == 300 + 200 + RESERVED_DESCRIPTORS


@pytest.fixture
def hard_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    """FEW files may be open, and never more."""

    def refuse(which: int, limits: tuple[int, int]) -> None:
        if limits[0] > FEW:
            raise ValueError("not allowed to raise maximum limit")

    monkeypatch.setattr(resource, "getrlimit", lambda which: (FEW, FEW))
    monkeypatch.setattr(resource, "setrlimit", refuse)


def test_limits_are_named_when_they_are_met(hard_limit: None) -> None:
    told: list[str] = []
    limit = growing_client_limit(told.append)
    assert [limit(200, links) for links in (10, 100, 200, 210, 260, 400)] == [200, 200, 168, 158, 108, LEAST_CLIENTS]
    assert len(told) == 3
    assert "leave room for 168 clients" in told[0]
    assert "400 connections, but the open file limit is 400" in told[2]


def test_the_start_counts_the_links_to_servers(hard_limit: None) -> None:
    lines = [text for _, text in fit_descriptors(10_000, 100)]
    assert f"maxclients has been reduced to {FEW - RESERVED_DESCRIPTORS - 100} " in lines[2]
    assert len(lines) == 3
    assert "Some servers are not monitored" in fit_descriptors(10_000, 1000)[-1][1]


def test_a_running_sentinel_survives_a_limit_that_would_forbid_its_start(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resource, "getrlimit", lambda which: (RESERVED_DESCRIPTORS, RESERVED_DESCRIPTORS))

    def refuse(which: int, limits: tuple[int, int]) -> None:
        if limits[0] > RESERVED_DESCRIPTORS:
            raise ValueError("not allowed to raise maximum limit")

    monkeypatch.setattr(resource, "setrlimit", refuse)
    assert growing_client_limit()(100, 10) == LEAST_CLIENTS
