"""The Helm chart in a real Kubernetes, which starts for this one test and leaves nothing behind.
``make lab ARGS=cluster`` lets more happen to it, and measures."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.cluster.cluster import Cluster, Unavailable, open_cluster

pytestmark = [pytest.mark.real, pytest.mark.long]

PREPARED_S = 240.0
"""On a machine that needs longer to fetch Kubernetes or to start it, this test would hold up all others."""


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    if not os.environ.get("WITH_CLUSTER"):
        pytest.skip("Kubernetes is downloaded and started only with WITH_CLUSTER=1")
    with tempfile.TemporaryDirectory(prefix="trio-sentinel-cluster-", dir="/tmp") as place:
        try:
            with open_cluster(Path(place), shares=4, within_s=PREPARED_S) as opened:
                yield opened
        except Unavailable as why:
            pytest.skip(f"Kubernetes cannot run here: {why}")


@pytest.mark.timeout(900)
def test_no_write_is_lost_while_all_servers_of_the_chart_are_replaced(cluster: Cluster) -> None:
    # A busy machine must not be taken for a dead master.
    results = list(cluster.play("update-servers", "--set", "sentinel.downAfterMilliseconds=60000"))
    assert [one["name"] for one in results] == ["install", "update-servers", "uninstall"], results
    assert not any(one["is_wrong"] for one in results), results
    found = results[1]
    for client in (found["clients"]["service"], found["clients"]["sentinels"]):
        assert client["acknowledged"] > 0
        assert client["lost"] == 0, found
    assert found["two_masters_s"] == 0, found
    assert found["masters"][0] != found["masters"][-1], found
