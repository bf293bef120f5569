"""An exception in an optional service changes nothing about a failover, and the service works again afterwards."""

from __future__ import annotations

import http.client
import logging
import pkgutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import trio
from msgspec.structs import replace

from tests.lab.harness.lab import LOOPBACK, MASTER, Lab
from tests.unit.kubernetes.mock_api import mock_api
from tests.unit.notify.test_delivery import receiver
from trio_sentinel import ANY_PORT, Address, Monitor, Sentinel, SentinelConfig, open_sentinel
from trio_sentinel.adapters.journal_file import JournalFile
from trio_sentinel.runtime import journal, optional_services
from trio_sentinel.wire.conf.extras import Http, Notify

pytestmark = pytest.mark.real

LIMIT_S = 120
IN_THEIR_TASKS = {
    "notifications": "notify.notices.Notices.take",
    "HTTP": "web.server.Server._end",  # in the thread of the server
    "Kubernetes": "kubernetes.publishing.publish",
    "scripts": "runtime.scripts.ScriptRunner._look_again_at",
    "journal": "adapters.journal_file.JournalFile.write",
}
ON_THE_DECISION_PATH = {"scripts": "runtime.scripts.ScriptRunner.enqueue", "journal": "runtime.journal.entry_of"}
AT_THE_EDGES = {
    "notifications to the webhook": "notify.delivery.as_json",
    "HTTP": "web.start._note_failed_login",  # in a callback on the loop that monitors
    "journal": "adapters.journal_file.JournalFile.entries",  # in the task of a client's request
}


async def until(condition: Callable[[], object]) -> None:
    while not condition():
        await trio.sleep(0.01)


def failed_services(sentinel: Sentinel) -> str:
    return "".join(one.text for one in sentinel.status().sentinel.problems if one.code == "optional-service")


def http_status(port: int | None, path: str) -> int:
    connection = http.client.HTTPConnection(LOOPBACK, port, timeout=LIMIT_S)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    finally:
        connection.close()


def record_journal_writes(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The texts that reach the file. `history` also shows those that are only in memory."""
    texts, original = [], JournalFile.write

    def write(file, entries, records) -> None:
        original(file, entries, records)
        texts.extend(entry.text for entry in entries)

    monkeypatch.setattr(JournalFile, "write", write)
    return texts


@pytest.mark.long
@pytest.mark.parametrize(
    "faults", [IN_THEIR_TASKS, ON_THE_DECISION_PATH, AT_THE_EDGES], ids=["tasks", "decision path", "edges"]
)
async def test_a_failover_goes_on_and_each_service_is_restarted(
    faults: dict[str, str], lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    broken = False
    caplog.set_level(logging.INFO)
    written = record_journal_writes(monkeypatch)

    def inject(path: str) -> None:
        original = pkgutil.resolve_name(path)

        def call(*arguments: Any, **options: Any) -> Any:
            if broken:
                raise ZeroDivisionError("injected")
            return original(*arguments, **options)

        monkeypatch.setattr(path, call)

    for place in faults.values():
        inject(f"trio_sentinel.{place}")
    monkeypatch.setattr(optional_services, "FIRST_DELAY_S", 0.05)
    monkeypatch.setattr(optional_services, "MAX_DELAY_S", 0.2)
    monkeypatch.setattr("trio_sentinel.web.server.SWEEP_S", 0.05)
    monkeypatch.setattr(journal, "JOIN_S", 0.01)
    monkeypatch.setattr("trio_sentinel.notify.delivery.LOOK_S", 0.01)
    monkeypatch.setattr("trio_sentinel.notify.delivery.QUIET_S", 0.02)
    script, ran = tmp_path / "script", tmp_path / "ran"
    script.write_text(f'#!/bin/sh\necho "$2" >> {ran}\n')
    script.chmod(0o755)
    ran.touch()
    (tmp_path / "account").mkdir()
    master = lab.server()
    replica = lab.server(replica_of=master)
    with mock_api(tmp_path / "account") as api, receiver() as (port, got), trio.fail_after(LIMIT_S):
        api.add_service()
        config = SentinelConfig(
            masters=[Monitor(MASTER, LOOPBACK, master.port, quorum=1, notification_script=script)],
            state=tmp_path / "state",
            port=ANY_PORT,
            bind=[LOOPBACK],
            http=Http(listen=f"{LOOPBACK}:0"),
            notify=Notify(webhook=f"http://{LOOPBACK}:{port}/", events=("failover", "change")),
            kubernetes=replace(api.settings, services={MASTER: "redis-master"}),
        )
        async with open_sentinel(config) as sentinel:
            await sentinel.wait_ready()
            assert await trio.to_thread.run_sync(http_status, sentinel.http_port, "/liveness") == 200
            await until(lambda: ("endpointslices", "redis-master") in api.objects)
            broken = True
            master.kill()
            request = await trio.open_tcp_stream(LOOPBACK, sentinel.http_port)
            await request.send_all(b"GET / HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer wrong\r\n\r\n")
            await sentinel.set(MASTER, down_after=0.3)
            address = await sentinel.wait_master(MASTER, other_than=Address(LOOPBACK, master.port))
            assert address == Address(LOOPBACK, replica.port)
            await sentinel.set(MASTER, down_after=30.0)
            await sentinel.history()
            await until(lambda: all(f"{name} (" in failed_services(sentinel) for name in faults))
            for name in faults:
                assert f"Optional service failed: {name}: ZeroDivisionError: injected" in caplog.text
            assert "have recovered" not in caplog.text
            assert all(one.code != "optional-service" for one in sentinel.status().masters[0].failover.reasons)

            broken = False
            await request.aclose()
            async with await trio.open_tcp_stream(LOOPBACK, sentinel.ports[0]) as client:
                await client.send_all(f"SENTINEL SET {MASTER} parallel-syncs 7\r\n".encode())
                assert await client.receive_some() == b"+OK\r\n"
            await until(lambda: any(b"parallel-syncs" in body for _, body in got))
            await until(lambda: "parallel-syncs" in ran.read_text())
            await until(lambda: any("parallel-syncs" in text for text in written))
            await until(lambda: api.objects["endpointslices", "redis-master"]["ports"][0]["port"] == replica.port)
            assert await trio.to_thread.run_sync(http_status, sentinel.http_port, "/metrics") == 200
        async with open_sentinel(config) as sentinel:
            assert any("parallel-syncs" in entry.text for entry in (await sentinel.history()).entries)
