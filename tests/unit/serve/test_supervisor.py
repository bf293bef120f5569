"""Whole runs of `serve` with a fake process: the role of a server, and what its title claims about its files."""

from __future__ import annotations

import math
import signal
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
import trio
from attrs import evolve

from tests.unit.serve.deployment import ACCESS, DETACHED, LINKED, SENTINEL_ACCESS, Deployment, override
from tests.unit.serve.fakes import ME, OTHER
from tests.unit.serve.records import was_stop_as_master, was_stop_in_sync
from tests.unit.serve.test_aof_tail import FIRST, WRITE, files, marked
from tests.unit.serve.test_data_files import dump
from trio_sentinel.adapters.salvage_dir import salvages_in
from trio_sentinel.errors import StartupError
from trio_sentinel.follow.known import Told
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.values import Address, Marker
from trio_sentinel.serve import data_files, server_conf, supervisor
from trio_sentinel.serve.checkpoints import read_checkpoints
from trio_sentinel.serve.machine import read_files
from trio_sentinel.serve.sentinels import STOPPING, Sentinels
from trio_sentinel.serve.supervisor import Plan, Supervisor

PAUSE = (override("pause mymaster"),)


class Process:
    """The server's process. A stop signal ends it with `stops_with`, unless that is None."""

    def __init__(self, words: Sequence[str], deployment: Deployment) -> None:
        self.words, self.conf, self._server = words, server_conf.read(words, read_files), deployment.server
        self.title = Title.parse(self.conf.title)
        self.signals: list[int] = []
        self.stops_with: int | None = 0
        self._code, self._exited = None, trio.Event()
        self._server.is_up = True

    @property
    def master(self) -> Address | None:
        _, found, rest = " ".join(self.words).rpartition("--replicaof ")
        return Address(rest.split()[0], int(rest.split()[1])) if found else None

    def exit(self, code: int) -> None:
        self._code, self._server.is_up = code, False
        self._server.disconnect_clients()
        self._exited.set()

    def send_signal(self, number: int) -> None:
        self.signals.append(number)
        if number in (signal.SIGTERM, signal.SIGINT) and self.stops_with is not None:
            self.exit(self.stops_with)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def poll(self) -> int | None:
        return self._code

    async def wait(self) -> int | None:
        await self._exited.wait()
        return self._code


class Host:
    """Runs `serve` again and again on one directory, whose append-only file has one write after a marker."""

    def __init__(self, deployment: Deployment, nursery: trio.Nursery, directory: Path) -> None:
        self.deployment, self.nursery, self.directory = deployment, nursery, directory
        self.signals, self.received = trio.open_memory_channel[int](math.inf)
        self.process: Process | None = None
        self.load_error = ""
        deployment.server.is_up = False
        self.write(marked(FIRST) + WRITE)

    def write(self, *parts: bytes) -> None:
        (self.directory / "appendonlydir").mkdir(exist_ok=True)
        files(self.directory / "appendonlydir", *parts)

    async def start(self, options: str = "", **changes: Any) -> Process | None:
        """Returns the server's process, unless `serve` is still waiting or has refused to start it."""
        own = f"--replica-announce-ip one --appendfilename a.aof --appendonly yes {options}"
        words = ["redis-server", str(self.directory / "redis.conf"), "--dir", str(self.directory), *own.split()]
        self.conf = server_conf.read(words, read_files)
        plan = Plan(
            words=words,
            conf=self.conf,
            settings=self.deployment.settings,
            sentinels=SENTINEL_ACCESS,
            servers=ACCESS,
            failover_timeout_s=60,
            handover_timeout_s=5,
        )
        self.process, self._power, self._ended = None, trio.CancelScope(), trio.Event()
        self.nursery.start_soon(self._run, evolve(plan, **changes))
        await trio.sleep(0.01)
        return self.process

    async def _run(self, plan: Plan) -> None:
        with self._power:
            self._status = await Supervisor(plan, self.deployment.write).run()
        self._ended.set()

    async def status(self) -> int:
        await self._ended.wait()
        return self._status

    async def signal(self, number: int = signal.SIGTERM) -> None:
        self.signals.send_nowait(number)
        await trio.sleep(0.01)

    async def stop(self) -> int:
        await self.signal()
        return await self.status()

    async def lose_power(self) -> None:
        self._power.cancel()
        await self._ended.wait()
        self.deployment.server.is_up = False

    async def start_server(self, words: Sequence[str], stdin: bytes | None) -> Process:
        self.process = Process(words, self.deployment)
        return self.process

    async def why_unloadable(self, words: Sequence[str], stdin: None, conf: server_conf.ServerConf, *_: object) -> str:
        assert conf.dump != self.conf.dump and conf.aof_file != self.conf.aof_file
        return self.load_error


@pytest.fixture
def host(deployment: Deployment, nursery: trio.Nursery, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    """The sentinels advertise its server as the master."""
    host = Host(deployment, nursery, tmp_path)
    monkeypatch.setattr(trio, "open_signal_receiver", lambda *_: nullcontext(host.received))
    monkeypatch.setattr(supervisor, "start_server", host.start_server)
    monkeypatch.setattr(supervisor, "why_unloadable", host.why_unloadable)
    monkeypatch.setattr(supervisor, "is_first_process", lambda: False)
    return host


@pytest.fixture
def replica(host: Host, deployment: Deployment) -> Host:
    """The same host, with a replica that has just copied its master."""
    deployment.report(master=OTHER)
    deployment.server.info["role"] = "slave"
    (host.directory / "a.aof.stopped").write_text("1\n")
    return host


async def test_a_replica_starts_with_its_position_and_its_relay(
    replica: Host, deployment: Deployment, autojump_clock
) -> None:
    process = await replica.start(relay_port=7001)
    assert (process.master, process.title.position[:2], process.title.relay_port) == (OTHER, (FIRST, len(WRITE)), 7001)
    assert deployment.log == [f"Starting the server as replica of {OTHER}"]


async def test_a_durable_master_starts_detached_with_its_position(
    host: Host, deployment: Deployment, autojump_clock
) -> None:
    deployment.report(durable=1, replicas={OTHER: "slave"}, fields={"config-epoch": "4"})
    process = await host.start()
    assert (process.master, process.title.position[:2]) == (detach_address.mark(4), (FIRST, len(WRITE)))


async def test_serve_never_promotes_a_server_that_awaits_its_first_election(host: Host, autojump_clock) -> None:
    host.deployment.report(durable=1, replicas={OTHER: "slave"})
    host.deployment.server.info |= DETACHED | {"master_host": server_conf.DETACHED.host}
    assert (await host.start("--replicaof two 7000")).master == server_conf.DETACHED
    assert host.deployment.server.info["role"] == "slave"


async def test_a_master_that_rejects_the_password_is_reported(replica: Host, autojump_clock) -> None:
    replica.deployment.other.errors["PING"] = "NOAUTH Authentication required."
    await replica.start()
    assert "rejects this server's masterauth" in replica.deployment.log[-1]


async def test_a_master_warns_if_it_ignores_a_newer_append_only_file(host: Host, autojump_clock) -> None:
    await host.start("--appendonly no")
    assert "'appendonly no' ignores it" in host.deployment.log[0]


async def test_a_second_serve_leaves_a_running_master_alone(host: Host, deployment: Deployment, autojump_clock) -> None:
    deployment.report(replicas={OTHER: "slave"})
    deployment.server.is_up = True
    assert await host.start() is None
    assert await host.status() == 1 and not deployment.requests("FAILOVER")


async def test_a_stop_during_the_wait_for_a_replica_starts_no_master(
    host: Host, deployment: Deployment, autojump_clock
) -> None:
    deployment.report(replicas={OTHER: "slave"})
    await host.start()
    await host.signal(signal.SIGHUP)
    with trio.fail_after(1):
        assert await host.stop() == 0 and host.process is None


async def test_the_server_does_not_start_if_its_dump_cannot_be_converted(
    host: Host, tmp_path: Path, autojump_clock
) -> None:
    (tmp_path / "dump.rdb").write_bytes(dump())
    (tmp_path / "new.aof.tmp").mkdir()
    assert await host.start("--appendfilename new.aof") is None and await host.status() == 1


async def test_a_user_that_is_declared_twice_does_not_prevent_the_start(
    host: Host, tmp_path: Path, autojump_clock
) -> None:
    (tmp_path / "redis.conf").write_text("# Generated by CONFIG REWRITE\nuser app on\n")
    await host.start("--user app on")
    assert "user app" not in (tmp_path / "redis.conf").read_text()


async def test_a_master_with_a_replicaof_line_is_promoted(host: Host, deployment: Deployment, autojump_clock) -> None:
    deployment.server.info |= DETACHED | {"master_host": server_conf.DETACHED.host}
    assert (await host.start("--replicaof two 7000")).master == server_conf.DETACHED
    assert deployment.server.info["role"] == "master"


@pytest.mark.parametrize(("name", "value"), [("is_up", False), ("errors", {"REPLICAOF": "LOADING"})])
async def test_a_master_that_is_replaced_during_its_start_is_demoted(
    host: Host, deployment: Deployment, name: str, value: object, autojump_clock
) -> None:
    server = deployment.server
    assert (await host.start()).master is None
    setattr(server, name, value)
    deployment.views[0].tell(Told(named=None))
    await trio.sleep(1)
    deployment.report(master=OTHER)
    await trio.sleep(1)
    server.is_up, server.errors = True, {}
    await trio.sleep(1)
    assert [one for one in server.commands if one.startswith("REPLICAOF")] == ["REPLICAOF two 7000"]


async def test_the_signal_file_applies_until_the_master_has_loaded(
    host: Host, deployment: Deployment, autojump_clock
) -> None:
    (path := host.directory / "force-master.signal").touch()
    deployment.report(replicas={OTHER: "slave"})
    deployment.server.info["loading"] = "1"
    process = await host.start()
    assert process.master is None and process.title.restored_start_s is None and path.exists()
    deployment.server.info["loading"] = "0"
    await trio.sleep(1)
    assert not path.exists()


async def test_the_signal_file_of_a_replica_never_applies(replica: Host, autojump_clock) -> None:
    (path := replica.directory / "force-master.signal").touch()
    assert (await replica.start()).master == OTHER and not path.exists()


@pytest.mark.parametrize(("master", "salvages"), [(ME, 0), (OTHER, 1)])
async def test_files_are_salvaged_before_a_resynchronisation(
    host: Host, master: Address, salvages: int, autojump_clock
) -> None:
    host.deployment.report(master=master)
    (kept := host.directory / "salvage").mkdir()
    await host.start(salvage=Salvage(dir=str(kept)))
    assert len(salvages_in(kept)) == salvages and read_checkpoints(host.conf)


async def test_a_slow_server_reports_its_position_when_it_is_detached(
    replica: Host, deployment: Deployment, autojump_clock
) -> None:
    await replica.start()
    deployment.server.info |= DETACHED
    deployment.server.delay_s = 3
    deployment.server.disconnect_clients()
    await trio.sleep(10)
    assert deployment.server.title.applied.tail_bytes == len(WRITE)


@pytest.mark.parametrize(
    ("is_requested", "code", "info", "is_clean"),
    [
        (True, 0, {}, True),
        (True, 1, {}, False),
        (True, 0, {"aof_last_write_status": "err"}, False),
        (False, 0, {}, True),
        (False, -signal.SIGKILL, {}, False),
    ],
    ids=["stop", "failed stop", "full disk", "SHUTDOWN", "crash"],
)
async def test_only_a_complete_shutdown_is_reported_as_clean(
    replica: Host, is_requested: bool, code: int, info: dict[str, str], is_clean: bool, autojump_clock
) -> None:
    process = await replica.start()
    replica.deployment.server.info |= info
    process.stops_with = code
    if is_requested:
        await replica.signal()
    else:
        process.exit(code)
    assert await replica.status() == (137 if code < 0 else code)
    assert not was_stop_in_sync(replica.conf) and not was_stop_as_master(replica.conf)
    title = (await replica.start()).title
    assert title.position.is_whole and (title.clean_start_s is not None) is is_clean


async def test_after_a_power_failure_even_a_clean_stop_does_not_vouch_for_the_file(
    replica: Host, autojump_clock
) -> None:
    await replica.start()
    for end in (replica.lose_power, replica.stop):
        await end()
        title = (await replica.start()).title
        assert not title.position.is_whole and title.clean_start_s is None


@pytest.mark.parametrize("master", [ME, OTHER])
@pytest.mark.parametrize("whole", [WRITE, marked(FIRST)])
async def test_no_server_loads_half_a_transaction(host: Host, master: Address, whole: bytes, autojump_clock) -> None:
    host.deployment.report(master=master)
    host.write(whole + marked(FIRST)[:-1])
    assert await host.start() is not None
    assert data_files.incremental_paths(host.conf)[-1].read_bytes() == whole


async def test_a_file_that_ended_with_zeros_is_not_whole_although_its_server_has_exited(
    replica: Host, autojump_clock
) -> None:
    await replica.start()
    await replica.stop()
    replica.write(marked(FIRST) + WRITE + WRITE + bytes(9))
    title = (await replica.start()).title
    assert (title.position.tail_bytes, title.position.is_whole) == (2 * len(WRITE), False)


@pytest.mark.parametrize("link", ["up", "down"])
async def test_a_stop_records_whether_the_replica_was_in_sync(replica: Host, link: str, autojump_clock) -> None:
    replica.deployment.server.info |= LINKED | {"master_link_status": link}
    await replica.start()
    await replica.stop()
    assert was_stop_in_sync(replica.conf) is (link == "up")
    assert not was_stop_as_master(replica.conf)


async def test_a_flushed_file_is_complete_after_a_power_failure(
    replica: Host, deployment: Deployment, autojump_clock
) -> None:
    deployment.server.settings |= server_conf.FLUSHING
    deployment.server.info |= LINKED | {"aof_rewrite_in_progress": "0"}
    assert not (await replica.start("--appendfsync always")).title.flushing.is_file_complete
    await replica.lose_power()
    assert (await replica.start("--appendfsync always")).title.flushing.is_file_complete


@pytest.mark.parametrize(
    ("content", "carried"), [(b"", Marker(FIRST, len(WRITE))), (marked(FIRST), None)], ids=["rewritten", "marked again"]
)
async def test_a_count_outlasts_a_rewrite_until_the_next_marker(
    replica: Host, content: bytes, carried: Marker, autojump_clock
) -> None:
    replica.deployment.report(durable=1)
    await replica.start()
    await trio.sleep(1.5)
    data_files.log_paths(replica.conf)[0].unlink()
    replica.write(content)
    await replica.stop()
    assert (await replica.start()).title.carried == carried


async def test_a_server_that_begins_to_flush_gets_a_note(replica: Host, autojump_clock) -> None:
    replica.deployment.server.settings |= server_conf.FLUSHING
    await replica.start()
    assert replica.deployment.server.title.flushing.is_on


async def test_a_server_starts_although_the_sentinels_have_just_gone(
    replica: Host, monkeypatch, autojump_clock
) -> None:
    monkeypatch.setattr(Sentinels, "standing", AsyncMock(return_value=None))
    await replica.start()
    await trio.sleep(1.5)
    assert data_files.carried_files(replica.conf)[0].exists(), "they may be in durable mode"


async def test_a_backup_that_cannot_be_tried_is_rejected(host: Host, monkeypatch, autojump_clock) -> None:
    monkeypatch.setattr(supervisor, "why_unloadable", AsyncMock(side_effect=StartupError("Cannot start")))
    (host.directory / "restore.rdb").write_bytes(dump())
    assert (await host.start()).title.unrestored and (host.directory / "restore.rdb.ignored").exists()


async def test_a_master_that_crashes_is_replaced_immediately(
    host: Host, deployment: Deployment, autojump_clock
) -> None:
    process = await host.start()
    deployment.report(replicas={OTHER: "slave"}, durable=1)
    process.exit(1)
    assert await host.status() == 1 and deployment.requests("FAILOVER")


@pytest.mark.parametrize("end", ["switchover", "timeout", "second signal"])
async def test_a_master_gets_its_stop_signal_after_the_switchover(
    host: Host, deployment: Deployment, end: str, autojump_clock
) -> None:
    process = await host.start()
    deployment.report(replicas={OTHER: "slave"})
    await host.signal(signal.SIGHUP)
    await host.signal(signal.SIGINT)
    await host.signal(signal.SIGUSR1)
    await trio.sleep(3)
    assert deployment.requests("SWITCHOVER") and process.poll() is None
    if end == "switchover":
        deployment.report(master=OTHER)
    elif end == "second signal":
        await host.signal()
    await trio.sleep(3 if end == "timeout" else 1)
    assert process.signals == [signal.SIGHUP, signal.SIGUSR1, signal.SIGINT]


async def test_a_master_without_a_successor_pauses_writes_and_is_never_killed(host: Host, autojump_clock) -> None:
    process = await host.start()
    process.stops_with = None
    await host.signal(signal.SIGINT)
    assert "CLIENT PAUSE 10000 WRITE" in host.deployment.server.commands
    await trio.sleep(6)
    await host.signal()
    assert process.signals == [signal.SIGINT, signal.SIGTERM, signal.SIGTERM], "a second SIGINT skips the last save"


async def test_the_drain_of_a_stop_ends_at_the_exit_and_at_the_start(
    replica: Host, deployment: Deployment, autojump_clock
) -> None:
    deployment.report(overrides=(override(f"drain {ME}", STOPPING),))
    await replica.start()
    await replica.stop()
    assert len(deployment.requests(f"RETURN {ME}")) == 2


async def test_the_append_only_file_is_loaded_until_a_dump_has_its_writes(
    host: Host, deployment: Deployment, autojump_clock
) -> None:
    server, path = deployment.server, host.directory / "dump.rdb"
    path.write_bytes(dump(-3600))
    await host.start()
    await host.stop()
    server.info["loading"] = "1"
    assert (await host.start("--appendonly no")).conf.appendonly
    await host.lose_power()
    assert (await host.start("--appendonly no")).conf.appendonly and "appendonly" not in server.settings
    host.write(marked(FIRST) + 2 * WRITE)
    server.errors = {"INFO": "BUSY Redis is busy running a script"}
    await trio.sleep(0.5)
    server.info["loading"], server.errors = "0", {"CONFIG SET": "BUSY Redis is busy running a script"}
    await trio.sleep(1)
    server.errors = {}
    await trio.sleep(1)
    assert server.settings["appendonly"] == "no"
    path.write_bytes(dump(-60))
    await host.stop()
    assert data_files.needs_conversion(evolve(host.conf, appendonly=True)), "only the dump has the last writes"
    assert not (await host.start("--appendonly no")).conf.appendonly


async def test_an_append_only_file_that_cannot_be_disabled_is_loaded_again(
    host: Host, deployment: Deployment, autojump_clock
) -> None:
    await host.start()
    await host.stop()
    deployment.server.errors["CONFIG SET"] = "NOPERM no permissions"
    await host.start("--appendonly no")
    assert "stays enabled" in deployment.log[-1]
    host.write(marked(FIRST) + 2 * WRITE)
    await host.stop()
    assert (await host.start("--appendonly no")).conf.appendonly


async def test_a_backup_is_never_reported_as_the_data_of_a_clean_stop(
    host: Host, deployment: Deployment, autojump_clock
) -> None:
    deployment.report(durable=1, replicas={OTHER: "slave"}, overrides=PAUSE)
    deployment.server.info["loading"] = "1"
    (host.directory / "restore.rdb").write_bytes(dump())
    for _ in range(2):
        process = await host.start()
        assert process.master is None and process.title.restored_start_s and process.title.clean_start_s is None
        await host.stop()


@pytest.mark.parametrize(("is_stopped", "has_backup"), [(True, True), (True, False), (False, True)])
async def test_a_durable_master_skips_the_election_only_if_it_stopped_for_a_rejected_backup(
    host: Host, is_stopped: bool, has_backup: bool, autojump_clock
) -> None:
    await host.start()
    await (host.stop() if is_stopped else host.lose_power())
    host.deployment.report(durable=1, replicas={OTHER: "slave"}, overrides=PAUSE)
    host.load_error = "Wrong RDB checksum"
    if has_backup:
        (host.directory / "restore.rdb").write_bytes(dump())
    assert (await host.start()).master == (None if is_stopped and has_backup else detach_address.mark(0))


async def test_a_rejected_backup_is_reported_until_it_is_removed(
    replica: Host, deployment: Deployment, autojump_clock
) -> None:
    (backup := replica.directory / "restore.rdb").write_bytes(dump())
    server = deployment.server
    server.settings["proc-title-template"] = (await replica.start()).title.source
    await trio.sleep(3)
    backup.with_name("restore.rdb.ignored").rename(backup)
    await trio.sleep(3)
    assert server.title.unrestored
    backup.unlink()
    await trio.sleep(3)
    assert server.title.unrestored is None and server.title.position
