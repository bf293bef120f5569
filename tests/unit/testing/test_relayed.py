"""Sentinel clients and `follow_master` in a local deployment with relays."""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
import redis

from tests.lab.harness.waiting import wait_until
from trio_sentinel import OutcomeUnknown, WriteRefused, follow_master
from trio_sentinel.testing import CLIENT, LocalDeployment
from trio_sentinel.testing.network import Network

pytestmark = [pytest.mark.real, pytest.mark.local_deployment(durable=1, relay=True), pytest.mark.long]


def test_a_relay_needs_durable_mode() -> None:
    with pytest.raises(ValueError, match="relay=True needs durable"):
        LocalDeployment(relay=True)


def test_no_outgoing_connection_can_take_a_second_port(tmp_path: Path) -> None:
    with Network().entrance("server", tmp_path) as entrance, socket.socket() as outgoing:
        entrance.add_second("127.0.0.7")
        with pytest.raises(OSError, match="in use"):
            outgoing.bind(("127.0.0.7", entrance.second.address.port))


def test_replicas_can_be_read_before_and_after_a_switchover(local_deployment: LocalDeployment) -> None:
    here = local_deployment
    with redis.Redis(*here.sentinels[0]) as sentinel:
        assert {(one["ip"], one["port"]) for one in sentinel.sentinel_sentinels(here.name)} == {*here.sentinels[1:]}
    for sentinels, role in ((here.sentinels, "master"), (here.read_sentinels, "slave")):
        with redis.Sentinel(sentinels).slave_for(here.name) as reader:
            assert reader.info("replication")["role"] == role
    with follow_master(here.url) as master:
        reader = redis.Redis(connection_pool=master.replica_pool())
        assert reader.info("replication")["master_port"] == here.master.port != master.address().port
        new = here.switchover()
        wait_until(lambda: reader.info("replication").get("master_port") == new.port, "it reads from a new replica")


def test_no_client_loses_an_acknowledged_write(local_deployment: LocalDeployment) -> None:
    here, done = local_deployment, threading.Event()
    acknowledged: dict[str, list[bytes]] = {"plain": [], "following": [], "confirmed": []}

    def write(name: str, add: Callable[[str, int], object]) -> None:
        number = 0
        while not done.wait(0.01):
            with suppress(redis.RedisError, OutcomeUnknown, WriteRefused):
                add(name, number := number + 1)
                acknowledged[name].append(b"%d" % number)

    def wait_all_write() -> None:
        before = {name: len(numbers) for name, numbers in acknowledged.items()}
        wait_until(lambda: all(len(acknowledged[name]) > count + 5 for name, count in before.items()), "all write")

    with (
        follow_master(here.url) as master,
        master.confirmed_client() as confirmed,
        redis.Sentinel(here.sentinels, socket_timeout=2).master_for(here.name) as plain,
        ThreadPoolExecutor() as pool,
    ):
        clients = (plain, redis.Redis(connection_pool=master.redis_pool()), confirmed)
        writers = [pool.submit(write, name, one.sadd) for name, one in zip(acknowledged, clients, strict=True)]
        try:
            wait_all_write()
            old = here.switchover()
            wait_all_write()
            here.partition([old, here.sentinels[0], CLIENT])
            here.wait_master(other_than=old)
            here.heal()
            wait_all_write()
        finally:
            done.set()
        for writer, (name, numbers) in zip(writers, acknowledged.items(), strict=True):
            writer.result()
            with redis.Redis(*here.master) as server:
                assert set(numbers) - server.smembers(name) == set(), name


def test_a_killed_member_closes_its_second_port_and_opens_it_again(local_deployment: LocalDeployment) -> None:
    here = local_deployment
    first = here.sentinels[0]
    assert here.kill(first) == first
    with pytest.raises(redis.ConnectionError):
        redis.Redis(*first, retry=None).ping()
    here.restart(first)
    with redis.Sentinel([first], socket_timeout=2).master_for(here.name) as client:
        wait_until(lambda: client.set("kept", 1), "the restarted sentinel reports the relay")
        old = here.kill()
        here.wait_master(other_than=old)
        here.restart(old)
        assert wait_until(lambda: client.get("kept"), "the new relay answers") == b"1"


def test_serve_refuses_a_discovery_port(local_deployment: LocalDeployment, tmp_path: Path) -> None:
    (conf := tmp_path / "server.conf").write_text(f"port 0\ndir {tmp_path}\n")
    words = ["serve", local_deployment.name, "--sentinels", ",".join(map(str, local_deployment.sentinels))]
    command = [sys.executable, "-m", "trio_sentinel", *words, "--", "true", str(conf)]
    assert "is a discovery port" in subprocess.run(command, capture_output=True, text=True, check=False).stderr
