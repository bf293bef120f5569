"""A master whose process is gone is replaced although it was not silent for long, with real servers."""

from __future__ import annotations

import time
from collections.abc import Sequence

import pytest

from tests.lab.harness.lab import DataServer, Flavour, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.servers import DEFAULT

pytestmark = [pytest.mark.real, pytest.mark.ours_only, pytest.mark.long]

NEVER_MS = 3_600_000
"""With this `down-after-milliseconds` no test ends because of silence."""
OURS = [Kind.OURS, Kind.OURS, Kind.OURS]


def quorum(lab: Lab, master: DataServer, kinds: Sequence[Kind], crash_after: float) -> list[Sentinel]:
    """Sentinels that know each other; ours have the setting."""
    watch = Monitor(master.port, down_after_ms=NEVER_MS)
    sentinels = [lab.sentinel(kind, watch, start=False) for kind in kinds]
    for one in sentinels:
        if one.kind is Kind.OURS:
            (one.conf_path.parent / "sentinel.toml").write_text(f"[detect]\ncrash_after = {crash_after}\n")
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=2)
    lab.forget_events()
    return sentinels


@pytest.mark.parametrize(
    ("flavour", "kinds"),
    [
        pytest.param(DEFAULT, OURS, id="default", marks=pytest.mark.any_server),
        pytest.param(Flavour.REDIS70, OURS, id="redis-7.0", marks=pytest.mark.needs_redis7),
        pytest.param(Flavour.VALKEY9, [Kind.OURS, Kind.OURS, Kind.VALKEY], id="with-one-stock-sentinel"),
    ],
)
def test_a_killed_master_is_replaced_long_before_it_was_silent_for_long(
    lab: Lab, flavour: Flavour, kinds: list[Kind]
) -> None:
    servers = lab.trio_of_servers(flavour)
    sentinels = quorum(lab, servers[0], kinds, 0.25)
    servers[0].kill()
    new, _ = lab.wait_agreement(sentinels, servers)
    assert new is not servers[0]
    logs = [one.log() for one in sentinels]  # one that was slower follows the others without finding it out
    assert any("its process is gone: connections have been refused for" in log for log in logs)


def test_a_master_that_its_supervisor_starts_again_at_once_stays(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    sentinels = quorum(lab, servers[0], OURS, 60)
    servers[0].kill()
    lab.start(servers[0])
    for one in sentinels:
        lab.wait_event(one, "+reboot")
    lab.wait_acquainted(sentinels, replicas=2)
    assert not [one for one in sentinels if one.events.named("+sdown")]


def test_a_master_that_listens_on_another_port_lives(lab: Lab) -> None:
    """Nobody can connect any more, but its replicas still have their links."""
    servers = lab.trio_of_servers()
    sentinels = quorum(lab, servers[0], OURS, 0.1)
    master = servers[0].client
    master.execute_command("CONFIG", "SET", "port", lab.ports.claim())
    for kind in ("pubsub", "normal"):
        master.execute_command("CLIENT", "KILL", "TYPE", kind)
    time.sleep(1.5)  # on a slow machine this shows less, and is right all the same
    assert not [one for one in sentinels if one.events.named("+sdown")]
