"""When the relay gives up a master whose barriers are late."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
import trio

from tests.unit.serve.fake_network import Network
from tests.unit.serve.relayed import CONF, ELSEWHERE, SENTINELS, Sentinel, settle
from trio_sentinel.client.access import Access
from trio_sentinel.serve.relay import replacement as module
from trio_sentinel.serve.relay.replacement import ISOLATED, REPLACED, Contact, Quorum, Replacement


def silent(seconds, name=None):
    return Contact(name, silent_s=seconds, host_silent_s=seconds)


HERE, BUSY = silent(0, "here"), Contact(silent_s=5, host_silent_s=0)
SWITCHED = [Contact(name, names_another=True) for name in "ab"]


@pytest.mark.parametrize(
    ("quorum", "contacts", "verdict"),
    [
        pytest.param(Quorum(3, 5), [HERE, silent(0), silent(99)], "", id="one dead sentinel"),
        pytest.param(Quorum(4, 5), [HERE, silent(0), silent(99), silent(99)], "", id="half cannot elect"),
        pytest.param(Quorum(3, 5), [HERE, silent(5.5), silent(5.5)], "", id="a short partition"),
        pytest.param(Quorum(3, 5), [HERE, silent(6), silent(6)], ISOLATED, id="a partition"),
        pytest.param(Quorum(3, 30), [HERE, silent(20), silent(20)], "", id="patient sentinels"),
        pytest.param(Quorum(3, 5), [HERE, HERE, silent(6), silent(6)], ISOLATED, id="two addresses of one"),
        pytest.param(Quorum(3, 5, 0.5), [HERE, silent(2), silent(2)], ISOLATED, id="host detection"),
        pytest.param(Quorum(3, 5, 0.5), [HERE, BUSY, BUSY], "", id="busy sentinels on living hosts"),
        pytest.param(Quorum(3, 5), [HERE, silent(0), SWITCHED[0]], "", id="one is outdated"),
        pytest.param(Quorum(3), [HERE, silent(1.5), silent(1.5)], "", id="unknown settings"),
        pytest.param(Quorum(3, 5), [HERE, silent(6), SWITCHED[0]], ISOLATED, id="one has switched, one is silent"),
        pytest.param(Quorum(3, 5), [HERE, *SWITCHED], REPLACED, id="a failover"),
    ],
)
def test_the_verdict(quorum, contacts, verdict):
    assert quorum.verdict(contacts) == verdict


@pytest.mark.parametrize(
    ("change", "host_after_ms", "verdict", "after_s"),
    [
        pytest.param({}, 500, None, 6.5, id="only the replicas are slow"),
        pytest.param({"master": ELSEWHERE}, None, REPLACED, 0.25, id="a failover"),
        pytest.param({"master": ELSEWHERE, "errors": {"SENTINEL MYID": "ERR"}}, None, REPLACED, 0.25, id="without IDs"),
        pytest.param({"id": str(SENTINELS[0])}, None, ISOLATED, 0.25, id="three addresses of one"),
        pytest.param(None, None, ISOLATED, 5.5, id="a partition"),
        pytest.param(None, 2000, ISOLATED, 2.5, id="host detection"),
        pytest.param({"is_frozen": True}, 500, ISOLATED, 5.5, id="busy sentinels on living hosts"),
        pytest.param({"errors": {"SENTINEL GET": "ERR No such master"}}, None, ISOLATED, 5.5, id="no address"),
        pytest.param({"errors": {"HELLO": "WRONGPASS"}}, None, None, 6.5, id="a rotated password"),
    ],
)
async def test_the_peers_of_the_given_sentinel_decide(
    nursery, monkeypatch, autojump_clock, change, host_after_ms, verdict, after_s
):
    """The barriers have been late for half a second when the wait begins."""
    monkeypatch.setattr(module, "explained_masters", lambda reply: [SimpleNamespace(host_after_ms=host_after_ms)])
    network = Network(nursery, monkeypatch, {one: Sentinel(one) for one in SENTINELS})
    replacement, found = Replacement("mymaster", CONF, SENTINELS[:1], Access()), None
    nursery.start_soon(replacement.read_settings)
    await settle()
    for peer in SENTINELS[1:]:
        if change is None:
            del network.processes[peer]
        else:
            vars(network.processes[peer]).update(change)
    with trio.move_on_after(6.5):
        found = await replacement.wait()
    assert (found, trio.current_time()) == (verdict, pytest.approx(after_s, abs=0.3))


async def test_a_dns_failure_does_not_make_the_master_look_replaced(nursery, monkeypatch, autojump_clock):
    Network(nursery, monkeypatch, {one: Sentinel(one) for one in SENTINELS})
    replacement = Replacement("mymaster", CONF, SENTINELS, Access())
    nursery.start_soon(replacement.read_settings)
    await settle()
    monkeypatch.setattr(module, "is_here", AsyncMock(return_value=False))
    with trio.move_on_after(1):
        pytest.fail(await replacement.wait())
