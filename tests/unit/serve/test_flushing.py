"""When `serve` reports that an append-only file has every write that its server has acknowledged."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest
import trio
from attrs import evolve

from tests.unit.serve.fake_network import Network, Process
from tests.unit.serve.records import note_start, note_stop
from tests.unit.serve.test_aof_tail import WRITE, files
from trio_sentinel.client.access import Access
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.values import Flushing
from trio_sentinel.serve import control, control_files
from trio_sentinel.serve.data_files import extent_file, flushed_file, incremental_paths, resync_file, stop_file
from trio_sentinel.serve.flushing import OFF_PERIOD_S, watch_flushing, will_acknowledge_early
from trio_sentinel.serve.own_server import OwnServer
from trio_sentinel.serve.pinned_files import Pins
from trio_sentinel.serve.server_conf import FLUSHING
from trio_sentinel.wire import resp

STARTED_S, CHECK_S = 1_700_000_000, 1.1
IDLE = {"loading": 0, "aof_enabled": 1, "aof_rewrite_in_progress": 0, "aof_rewrite_scheduled": 0}


def wait_for_a_later_ctime(directory: Path) -> None:
    """File times advance in ticks of some milliseconds."""
    (probe := directory / "probe").touch()
    began_ns = probe.stat().st_ctime_ns
    while probe.stat().st_ctime_ns < began_ns + 20_000_000:
        probe.touch()
    probe.unlink()


class Server(Process):
    """A replica in sync, with ``appendfsync always``."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory = directory / "appendonlydir"
        self.directory.mkdir()
        self.conf = evolve(files(self.directory, WRITE, WRITE), flushes=True, aof_file=str(directory / "a.aof"))
        (self.directory / "a.aof.1.base.rdb").write_bytes(b"base")
        self.conf = evolve(self.conf, dump=str(directory / "dump.rdb"))
        self.settings = FLUSHING | {TITLE_SETTING: "{title} relay=9379", "repl-diskless-load": "disabled"}
        self.info = IDLE | {"role": "slave", "master_link_status": "up"}
        self.about = "redis_version:8.8.0\r\nio_threads_active:0"
        self.after_info = lambda: None
        self.log, self.synced = [], []

    async def answer(self, session, *words):
        match words:
            case "CONFIG", "GET", *names:
                return resp.bulks([word for name in names for word in (name, self.settings[name])])
            case "CONFIG", "SET", name, value:
                self.settings[name] = value
                return resp.OK
            case "INFO", "server":
                return resp.bulk(f"# Server\r\n{self.about}\r\n")
        assert words == ("INFO", "persistence", "replication")
        reply = resp.bulk("".join(f"{name}:{value}\r\n" for name, value in self.info.items()))
        self.after_info()
        return reply

    def sync(self, path: Path) -> None:
        """Notes each fsync, and whether the record existed then."""
        self.synced.append((path, flushed_file(self.conf).exists()))

    def resynchronise(self) -> None:
        resync_file(self.conf).touch()
        self.info["aof_rewrite_in_progress"] = 1

    def append(self, data: bytes = WRITE) -> None:
        with incremental_paths(self.conf)[-1].open("ab") as file:
            file.write(data)

    def rewrite(self, steps: int = 4) -> None:
        """The first `steps` of the changes that a rewrite makes."""
        base, added = "file a.aof.2.base.rdb seq 2 type b\n", "file a.aof.11.incr.aof seq 11 type i\n"
        manifest, old = self.directory / "a.aof.manifest", (self.directory / "a.aof.manifest").read_text()
        replaced = [*self.directory.glob("a.aof.*.*.*")]
        (self.directory / "a.aof.11.incr.aof").touch()
        if steps > 0:
            manifest.write_text(old + added)
        if steps > 1:
            (self.directory / "a.aof.2.base.rdb").write_bytes(b"new base")
            manifest.write_text(base + old.replace("type b", "type h").replace("type i", "type h") + added)
        for path in replaced if steps > 2 else ():
            path.unlink()
        if steps > 3:
            manifest.write_text(base + added)

    def save_dump(self) -> None:
        """Its own, or a snapshot of its master."""
        (draft := self.directory.with_name("temp.rdb")).write_bytes(b"dump")
        draft.replace(self.conf.dump)
        wait_for_a_later_ctime(self.directory)

    def back_up(self) -> Path:
        backup = shutil.copytree(self.directory, self.directory.with_name("backup"))
        wait_for_a_later_ctime(backup)
        return backup

    async def watch(self, seconds: float = CHECK_S) -> None:
        with trio.move_on_after(seconds):
            await watch_flushing(OwnServer(self.conf, Access(), lambda level, text: self.log.append(text), STARTED_S))

    def restarts_complete(self) -> bool:
        return note_start(self.conf, STARTED_S).flushing.is_file_complete


@pytest.fixture
async def server(tmp_path, nursery, monkeypatch) -> Server:
    server = Server(tmp_path)
    Network(nursery, monkeypatch, {server.conf.here: server})
    monkeypatch.setattr(control_files, "sync", server.sync)
    return server


@pytest.mark.parametrize(
    ("info", "is_complete"),
    [
        ({}, True),
        ({"role": "master", "master_link_status": ""}, True),
        ({"master_link_status": "down"}, False),
        *(({name: 1 - value}, False) for name, value in IDLE.items()),
    ],
    ids=str,
)
async def test_a_file_becomes_complete_when_it_holds_the_current_data(server, autojump_clock, info, is_complete):
    assert note_start(server.conf, 7).flushing == Flushing(7, is_on=True, is_file_complete=False)
    server.info |= info
    await server.watch()
    assert server.restarts_complete() is is_complete


async def test_the_record_reaches_the_disk_after_the_writes_and_so_does_its_removal(server, autojump_clock):
    record = flushed_file(server.conf)
    await server.watch()
    server.settings["appendfsync"] = "no"
    await server.watch()
    writes = [(path, False) for path in incremental_paths(server.conf)]
    granted = [(extent_file(server.conf), False), (record, True), (record.parent, True)]
    assert server.synced == [*writes, *granted, (record.parent, False), (record.parent, False)]


@pytest.mark.parametrize(
    ("info", "is_complete"),
    [
        ({"master_link_status": "down"}, True),
        ({"aof_rewrite_in_progress": 1}, True),
        ({"aof_rewrite_scheduled": 1}, False),
    ],
)
async def test_a_file_stays_complete_unless_a_rewrite_is_outstanding(server, autojump_clock, info, is_complete):
    await server.watch()
    server.info |= info
    await server.watch()
    assert server.restarts_complete() is is_complete


@pytest.mark.parametrize(
    "change",
    [
        {"appendonly": "no"},
        {"appendfsync": "everysec"},
        {"no-appendfsync-on-rewrite": "yes"},
        {"repl-diskless-sync": "no"},
    ],
)
async def test_a_weaker_setting_is_noticed_within_a_second(server, nursery, autojump_clock, change):
    server.settings[TITLE_SETTING] += Title(flushing=Flushing(7, is_file_complete=True)).render()
    nursery.start_soon(server.watch, 60)
    for settings, wait_s, is_on in ((FLUSHING, 0.1, True), (change, 1, False), (FLUSHING, OFF_PERIOD_S, True)):
        server.settings |= settings
        await trio.sleep(wait_s)
        title = Title.of(server.settings)
        assert (server.restarts_complete(), title.flushing, title.relay_port) == (is_on, Flushing(7, is_on, True), 9379)


async def test_flushing_that_is_enabled_later_says_nothing_about_the_file_at_the_start(server, autojump_clock):
    await server.watch()
    assert Title.of(server.settings).flushing == Flushing(STARTED_S, is_on=True, is_file_complete=False)


@pytest.mark.parametrize("trouble", ["a script", "a closed connection", "no files"])
async def test_the_checks_keep_their_pace_after(server, nursery, autojump_clock, trouble):
    await server.watch()
    nursery.start_soon(server.watch, 60)
    await trio.sleep(0.1)
    match trouble:
        case "a script":
            server.errors[""] = "BUSY Redis is busy running a script"
        case "a closed connection":
            server.kill_clients()
        case "no files":
            shutil.rmtree(server.directory)
    await trio.sleep(1)
    assert flushed_file(server.conf).exists()
    server.errors, server.settings["appendfsync"] = {}, "no"
    await trio.sleep(1)
    assert not flushed_file(server.conf).exists()


async def test_settings_that_cannot_be_read_do_not_count(server, autojump_clock):
    await server.watch()
    server.errors["CONFIG"] = "NOPERM no permissions"
    await server.watch(3 * OFF_PERIOD_S)
    assert (server.restarts_complete(), len(server.log)) == (False, 1)


@pytest.mark.parametrize("has_leftover", [False, True])
async def test_a_power_failure_just_after_a_full_resynchronisation_is_detected(server, autojump_clock, has_leftover):
    if has_leftover:
        resync_file(server.conf).touch()
        os.utime(resync_file(server.conf), (0, 0))
    await server.watch()
    assert server.restarts_complete()
    assert server.restarts_complete(), "also after a crash during the start"
    server.resynchronise()
    assert not server.restarts_complete()
    resync_file(server.conf).unlink()
    assert not server.restarts_complete()


async def test_a_full_resynchronisation_that_begins_during_a_check_is_detected(server, autojump_clock):
    server.after_info = server.resynchronise
    await server.watch(0.1)
    assert not server.restarts_complete()


async def test_a_failed_rewrite_does_not_revive_the_record(server, autojump_clock):
    await server.watch()
    server.resynchronise()
    await server.watch()
    resync_file(server.conf).unlink()
    assert not server.restarts_complete()


async def test_a_copy_of_the_files_is_not_complete(server, autojump_clock, tmp_path):
    await server.watch()
    shutil.copytree(server.directory.rename(tmp_path / "backup"), server.directory)
    assert not server.restarts_complete()


async def test_a_start_without_the_files_ends_the_record(server, autojump_clock, tmp_path):
    """The directory may come back outdated, and a new one often gets the inode number of the deleted one."""
    await server.watch()
    moved = server.directory.rename(tmp_path / "moved")
    assert not server.restarts_complete()
    moved.rename(server.directory)
    assert not server.restarts_complete()


@pytest.mark.parametrize(("appendonly", "note"), [(True, Flushing(7, is_file_complete=True)), (False, None)])
async def test_a_start_without_flushing_ends_the_record(server, autojump_clock, appendonly, note):
    await server.watch()
    conf = evolve(server.conf, flushes=False, appendonly=appendonly)
    assert [note_start(conf, 7).flushing, note_start(conf, 8).flushing] == [note, None]
    assert not server.restarts_complete()


@pytest.mark.parametrize("since", ["nothing", "a check", "an exit", "a rewrite", "a rewrite and a check"])
@pytest.mark.parametrize("copy", [shutil.copy, shutil.copy2], ids=["cp", "cp -p"])
async def test_older_files_that_are_copied_over_the_present_ones_are_not_complete(server, autojump_clock, copy, since):
    await server.watch()
    backup = server.back_up()
    server.append()
    if "rewrite" in since:
        server.rewrite()
    if "check" in since:
        await server.watch()
    if "exit" in since:
        note_stop(server.conf)
    shutil.copytree(backup, server.directory, copy_function=copy, dirs_exist_ok=True)
    assert not server.restarts_complete()
    assert not flushed_file(server.conf).exists(), "release 0.4.0 would accept it"


@pytest.mark.parametrize("since", ["a check", "an exit"])
async def test_an_older_incremental_file_alone_is_not_complete(server, autojump_clock, since):
    await server.watch()
    server.append()
    await server.watch() if since == "a check" else note_stop(server.conf)
    incremental_paths(server.conf)[-1].write_bytes(WRITE)
    assert not server.restarts_complete()


async def test_the_files_of_another_server_are_not_complete_although_their_numbers_are_higher(server, autojump_clock):
    await server.watch()
    (server.directory / "a.aof.20.incr.aof").touch()
    (server.directory / "a.aof.manifest").write_text("file a.aof.20.incr.aof seq 20 type i\n")
    assert not server.restarts_complete()


@pytest.mark.parametrize("is_checked", [False, True])
@pytest.mark.parametrize("steps", range(5))
async def test_a_power_failure_at_any_step_of_a_rewrite_leaves_the_files_complete(
    server, autojump_clock, steps, is_checked
):
    await server.watch()
    server.append()
    server.rewrite(steps)
    if is_checked:
        await server.watch()
    server.append()
    assert server.restarts_complete() and server.restarts_complete()


@pytest.mark.parametrize("saw_exit", [False, True])
async def test_a_torn_end_can_be_cut_off(server, autojump_clock, saw_exit):
    await server.watch()
    server.append(WRITE[:5])
    if saw_exit:
        note_stop(server.conf)
    assert server.restarts_complete()
    incremental_paths(server.conf)[-1].write_bytes(WRITE)
    assert server.restarts_complete()


@pytest.mark.parametrize("change", ["chmod -R", "a new link", "a removed link", "pinning"])
async def test_files_stay_complete_after(server, autojump_clock, tmp_path, change):
    link, manifest = tmp_path / "link", server.directory / "a.aof.manifest"
    if change == "a removed link":
        link.hardlink_to(manifest)
    await server.watch()
    wait_for_a_later_ctime(tmp_path)
    if change == "chmod -R":
        for path in tmp_path.rglob("*"):
            path.chmod(0o770)
    elif change == "pinning":
        pins = Pins(server.conf, print)
        await pins.pin()
        await pins.release()
    else:
        link.unlink() if link.exists() else link.hardlink_to(manifest)
    assert server.restarts_complete()


async def test_the_record_is_that_of_release_0_4_0_and_counts_without_an_extent(server, autojump_clock):
    await server.watch()
    assert flushed_file(server.conf).read_text() == f"[{server.directory.stat().st_ino}]"
    extent_file(server.conf).unlink()
    assert server.restarts_complete() and extent_file(server.conf).exists()


@pytest.mark.parametrize("seen", [None, {"loading": 1}, {"master_sync_in_progress": 1}, {"aof_rewrite_in_progress": 1}])
@pytest.mark.parametrize("has_restarted", [False, True])
async def test_a_snapshot_is_detected_although_the_temporary_file_is_lost(server, autojump_clock, seen, has_restarted):
    await server.watch()
    assert not has_restarted or server.restarts_complete()
    server.save_dump()
    if seen is not None:
        server.info |= seen
        await server.watch()
    assert not server.restarts_complete()


@pytest.mark.parametrize("since", ["a check", "a write", "a rewrite", "an exit", "an exit whose record is lost"])
async def test_a_dump_leaves_the_files_complete_after(server, autojump_clock, since):
    await server.watch()
    server.save_dump()
    match since:
        case "a check":
            await server.watch()
        case "a write":
            server.append()
        case "a rewrite":
            server.rewrite()
        case _:
            note_stop(server.conf)
    if "lost" in since:
        stop_file(server.conf).unlink()
    assert server.restarts_complete() and server.restarts_complete()


@pytest.mark.parametrize(("load", "is_complete"), [("disabled", True), ("swapdb", False)])
async def test_a_transfer_leaves_the_files_complete_if_its_end_will_show(server, autojump_clock, load, is_complete):
    await server.watch()
    server.settings["repl-diskless-load"] = load
    server.info |= {"master_link_status": "down", "master_sync_in_progress": 1}
    await server.watch()
    assert server.restarts_complete() is is_complete


@pytest.mark.parametrize(
    ("about", "is_on"),
    [("redis_version:8.8.0", False), ("redis_version:8.0.6", True), ("valkey_version:9.1.0", True)],
)
async def test_io_threads_end_the_flushing_of_servers_that_acknowledge_early(server, autojump_clock, about, is_on):
    await server.watch()
    server.about = f"{about}\r\nio_threads_active:1"
    await server.watch()
    assert (Title.of(server.settings).flushing.is_on, server.restarts_complete()) == (is_on, is_on)


@pytest.mark.parametrize(
    ("version", "threads", "is_early"),
    [("Redis server v=8.8.0", 2, True), ("Redis server v=8.8.0", 1, False), ("Valkey server v=9.1.0", 2, False)],
)
async def test_such_a_server_starts_without_the_record_of_0_4_0(server, tmp_path, version, threads, is_early):
    (program := tmp_path / "any-server").write_text(f"#!/bin/sh\necho {version}\n")
    program.chmod(0o755)
    conf, files = evolve(server.conf, io_threads=threads), control_files.look(server.conf)
    early = await will_acknowledge_early([str(program), "a.conf"], conf, lambda level, text: server.log.append(text))
    before = control.Control(flushed=files.identity)
    after, notes = control.starting(before, files, None, flushes=True, acknowledges_early=early, now_s=7)
    assert notes.flushing == Flushing(7, not is_early, not is_early)
    assert (after.flushed is None, len(server.log)) == (is_early, is_early)
