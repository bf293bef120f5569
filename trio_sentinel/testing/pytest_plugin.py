"""Pytest fixtures for tests of applications. Installing trio-sentinel registers them.

def test_with_real_servers(local_deployment):
    ...

@pytest.mark.simulated_deployment(sentinels=5, replicas=1, seed=7)
def test_on_virtual_time(simulated_deployment):
    ...

Every run of pytest loads this module, so it imports nothing else before a fixture is used.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from trio_sentinel.sim.deployment import Deployment
    from trio_sentinel.testing.local import LocalDeployment

MARKS = (
    "local_deployment(**options): pass trio_sentinel.testing.LocalDeployment options to the fixture",
    "simulated_deployment(**options): pass trio_sentinel.sim.Deployment options to the fixture",
    "deployment(**options): deprecated alias of simulated_deployment",
)


def pytest_configure(config: pytest.Config) -> None:
    """Register the markers."""
    for mark in MARKS:
        config.addinivalue_line("markers", mark)


@pytest.fixture
def local_deployment(request: pytest.FixtureRequest) -> Iterator[LocalDeployment]:
    """A running `LocalDeployment`: a master, two replicas and three sentinels, unless the marker sets other options."""
    from trio_sentinel.testing.local import LocalDeployment

    with LocalDeployment(**_options(request, "local_deployment")) as deployment:
        yield deployment


@pytest.fixture
def simulated_deployment(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Deployment:
    """A `Deployment` in virtual time: a master, two replicas and three sentinels, unless the marker sets other
    options. It follows Trio's fake clock, such as pytest-trio's ``autojump_clock``."""
    from trio_sentinel.sim.deployment import Deployment

    if {"autojump_clock", "mock_clock"} & set(request.fixturenames):
        # Trio runs tasks that wake at the same moment in random order. Its switch for Hypothesis sorts them by age and
        # then shuffles them. A seed would not do, because pytest-trio starts its fixtures in no fixed order.
        monkeypatch.setattr("trio._core._run._ALLOW_DETERMINISTIC_SCHEDULING", True)
        monkeypatch.setattr("trio._core._run._r.shuffle", list.reverse)  # it runs the last one first
    return Deployment(**_options(request, "simulated_deployment"))


@pytest.fixture
def make_deployment() -> Callable[..., Deployment]:
    """Deprecated: use `trio_sentinel.sim.Deployment`."""
    from trio_sentinel import deprecated
    from trio_sentinel.sim.deployment import Deployment

    deprecated.warn("the fixture make_deployment", "trio_sentinel.sim.Deployment")
    return Deployment


@pytest.fixture
def deployment(request: pytest.FixtureRequest) -> Deployment:
    """Deprecated: use `simulated_deployment`."""
    from trio_sentinel import deprecated
    from trio_sentinel.sim.deployment import Deployment

    deprecated.warn("the fixture deployment", "simulated_deployment")
    return Deployment(**_options(request, "deployment"))


def _options(request: pytest.FixtureRequest, name: str) -> dict[str, Any]:
    mark = request.node.get_closest_marker(name)
    if mark is None:
        return {}
    if mark.args:
        raise pytest.UsageError(f"{request.node.nodeid}: the {name!r} marker takes only keyword arguments")
    return dict(mark.kwargs)
