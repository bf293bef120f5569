"""A sentinel leads a Service to the server that is the master, from its start on and after a failover."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio
from msgspec.structs import replace

from tests.unit.kubernetes.mock_api import MockApi, mock_api
from trio_sentinel import ANY_PORT, Monitor, SentinelConfig, open_sentinel
from trio_sentinel.model.values import Address
from trio_sentinel.testing import LocalDeployment

pytestmark = pytest.mark.real

SERVICE = "redis-master"
LIMIT_S = 60


def where(api: MockApi) -> Address | None:
    """Where the Service leads."""
    known = api.objects.get(("endpointslices", SERVICE))
    return None if known is None else Address(api.leads_to()[0], known["ports"][0]["port"])


@pytest.mark.long
def test_the_service_leads_to_the_master_before_and_after_a_failover(tmp_path: Path) -> None:
    async def follow() -> None:
        master = deployment.master
        config = SentinelConfig(
            masters=[Monitor(deployment.name, *master, quorum=2)],
            state=tmp_path / "state",
            port=ANY_PORT,
            bind=["127.0.0.1"],
            kubernetes=replace(api.settings, services={deployment.name: SERVICE}),
        )
        with trio.fail_after(LIMIT_S):
            async with open_sentinel(config) as sentinel:
                while where(api) != master:
                    await trio.sleep(0.01)
                await trio.to_thread.run_sync(deployment.kill)
                while where(api) in (None, master):
                    await trio.sleep(0.01)
                assert where(api) == sentinel.masters[deployment.name].address

    (tmp_path / "account").mkdir()
    with mock_api(tmp_path / "account") as api, LocalDeployment() as deployment:
        api.add_service()
        trio.run(follow)
