"""A server is who it is, not where it is."""

from __future__ import annotations

import time

import pytest

from tests.lab.harness.lab import Kind, Lab, Monitor

pytestmark = pytest.mark.real

OURS = [Kind.OURS, Kind.OURS, Kind.OURS]
NO_HURRY_S = 7.0
"""Longer than sentinels wait here before they order a server to follow."""


@pytest.mark.long
def test_server_of_others_at_the_address_of_a_replica_keeps_its_data_until_an_operator_says_otherwise(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    sentinels = lab.quorum(OURS, Monitor(servers[0].port))
    for one in sentinels:
        one.set_pace(publish_period=1000, info_period=1000)
    given_away = servers[1]
    given_away.kill()
    for data in given_away.conf_path.parent.glob("*.rdb"):
        data.unlink()
    lines = given_away.conf_path.read_text().splitlines()
    given_away.conf_path.write_text("\n".join(line for line in lines if not line.startswith("replicaof")) + "\n")
    lab.start(given_away)
    given_away.ask("set", "key", "precious")

    def named() -> bool:
        return all(
            "does not belong to this master" in str(one.ask("sentinel", "explain", "mymaster")) for one in sentinels
        )

    lab.wait_until(named, "all sentinels name the server of others")
    time.sleep(NO_HURRY_S)
    assert given_away.ask("get", "key") in ("precious", b"precious")
    assert given_away.role == "master"

    given_away.ask("replicaof", "127.0.0.1", servers[0].port)
    lab.wait_until(lambda: given_away.follows(servers[0]), "the server follows the master")
    lab.wait_until(lambda: not named(), "it belongs to us now")
