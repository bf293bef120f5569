"""`serve` checks the master of its server at the start, and whenever the server may reconnect."""

from __future__ import annotations

import time
from pathlib import Path

import pytest
import trio
from attrs import evolve

from tests.unit.serve.deployment import ACCESS, Deployment, Server
from tests.unit.serve.fakes import OTHER
from tests.unit.serve.test_aof_tail import WRITE, files
from trio_sentinel.model.records.provenance import UNRECORDED, Provenance, ProvenanceNote
from trio_sentinel.model.records.title import TITLE_SETTING, Migration, Stage, Title
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.serve import control_files
from trio_sentinel.serve.control import Exit
from trio_sentinel.serve.data_files import resync_file, stop_file
from trio_sentinel.serve.overwrite_guard import OverwriteGuard, _is_followed
from trio_sentinel.serve.own_server import OwnServer

OURS, REBUILT = Provenance(100, 5, "aaaa", is_settled=True), Provenance(200)
DETACH = f"REPLICAOF {detach_address.UNASSIGNED.host} 0"
LINKED = {"master_link_status": "up", "master_replid": "ours"}


class Site:
    """A replica with keys, and its master."""

    def __init__(self, deployment: Deployment, folder: Path) -> None:
        self.deployment, self.folder = deployment, folder
        self.replica, self.master = deployment.server, deployment.other
        (folder / "files").mkdir()
        self.conf = evolve(files(folder / "files", WRITE), dump=f"{folder}/dump.rdb", aof_file=f"{folder}/a.aof")
        control_files.save_provenance(self.conf, OURS)
        self.replica.info |= {"role": "slave", "master_host": OTHER.host, "master_port": str(OTHER.port)}
        self.replica.info |= {"db0": "keys=1,expires=0", **LINKED}
        self.new_master(OURS, "ours")
        self.guard = OverwriteGuard(self.conf, ACCESS, deployment.write, self.ask_for_rescue)
        self.is_rescued = False

    async def ask_for_rescue(self) -> bool:
        return self.is_rescued

    def new_master(self, provenance: Provenance, replid: str, *, noted_at_s: int = 1000) -> None:
        self.master.is_up = True
        self.master.info |= {"master_replid": replid, "server_time_usec": "1010000000", "uptime_in_seconds": "10"}
        self.master.settings[TITLE_SETTING] = Title(provenance=ProvenanceNote(noted_at_s, provenance)).render()

    async def run(self, nursery: trio.Nursery) -> None:
        assert await self.guard.before_start(OTHER) == OTHER
        nursery.start_soon(self.guard.run, OwnServer(self.conf, ACCESS, self.deployment.write, int(time.time())))
        await trio.sleep(5)

    async def lose_master(self) -> None:
        self.master.is_up, self.replica.info["master_link_status"] = False, "down"
        await trio.sleep(5)

    @property
    def stored(self) -> Provenance | None:
        return control_files.read_provenance(self.conf)

    @property
    def kept(self) -> list[bytes]:
        return [path.read_bytes() for path in self.folder.glob("replaced-*/files/*.incr.aof")]


@pytest.fixture
def site(deployment: Deployment, tmp_path: Path) -> Site:
    return Site(deployment, tmp_path)


@pytest.mark.parametrize("master", [REBUILT, Provenance(100, 4)])
async def test_a_server_starts_detached_from_a_master_with_other_data(site: Site, master, autojump_clock) -> None:
    site.new_master(master, "other")
    assert await site.guard.before_start(OTHER) == detach_address.UNASSIGNED
    assert site.stored == OURS and "stays detached" in site.deployment.log[0]


async def test_a_note_that_config_rewrite_has_saved_for_another_process_is_ignored(site: Site, autojump_clock) -> None:
    site.new_master(REBUILT, "other", noted_at_s=5)
    assert await site.guard.before_start(OTHER) == OTHER


async def test_a_damaged_record_still_protects_the_data(site: Site, autojump_clock) -> None:
    (site.folder / "a.aof.provenance").write_bytes(b"\0\xff")
    site.new_master(REBUILT, "other")
    assert site.stored == UNRECORDED and await site.guard.before_start(OTHER) == detach_address.UNASSIGNED


async def test_a_linked_replica_follows_the_epoch_of_its_master(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    site.new_master(later := Provenance(100, 6, "aaaabbbb"), "ours")
    await trio.sleep(10)
    assert site.stored == site.replica.title.provenance.value == later


async def test_a_note_that_another_writer_of_the_title_has_undone_returns(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    site.replica.settings[TITLE_SETTING] = "{title}"
    await trio.sleep(1)
    assert site.replica.title.provenance.value == OURS


async def test_a_denial_does_not_void_a_record_that_is_still_true(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    site.replica.errors = {"CONFIG": "NOPERM no"}
    await trio.sleep(1)
    assert site.stored == OURS


async def test_an_overloaded_master_gets_one_connection_at_a_time(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    site.master.delay_s, site.replica.info["master_link_status"] = 60, "down"
    open_at_once = set()
    for _ in range(100):
        await trio.sleep(0.1)
        open_at_once.add(len(site.master.streams))
    assert max(open_at_once) == 1


async def test_a_silent_host_is_tried_at_each_look(site: Site, nursery, monkeypatch, autojump_clock) -> None:
    await site.run(nursery)
    attempts = []

    async def hang(host, port):
        attempts.append(host)
        await trio.sleep_forever()

    monkeypatch.setattr(trio, "open_tcp_stream", hang)
    site.replica.info["master_link_status"] = "down"
    await trio.sleep(2.5)
    assert attempts.count(OTHER.host) >= 20


LATER = Provenance(100, 6, "aaaabbbb")


async def test_a_record_that_could_not_be_saved_is_saved_later(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    (obstacle := site.folder / "a.aof.provenance.tmp").mkdir()
    site.new_master(LATER, "ours")
    await trio.sleep(30)
    assert site.stored == OURS and sum("Cannot record" in line for line in site.deployment.log) == 1
    obstacle.rmdir()
    await trio.sleep(1)
    assert site.stored == LATER


@pytest.mark.parametrize("later", [LATER, Provenance(1)], ids=["longer", "shorter"])
async def test_a_full_disk_does_not_keep_the_record_from_changing(site: Site, later, autojump_clock) -> None:
    (site.folder / "a.aof.provenance.tmp").symlink_to("/dev/full")
    control_files.save_provenance(site.conf, later)
    assert site.stored == later


async def attach_to_successor(site: Site, nursery: trio.Nursery) -> None:
    site.new_master(LATER, "successor")
    site.replica.info["master_link_status"] = "down"
    await site.run(nursery)
    assert site.stored == LATER


@pytest.mark.parametrize("has_copied", [False, True])
@pytest.mark.parametrize("is_promoted", [False, True])
async def test_a_server_passes_for_a_copy_only_if_the_data_has_arrived(
    site: Site, nursery, is_promoted, has_copied, autojump_clock
) -> None:
    await attach_to_successor(site, nursery)
    replid = "successor" if has_copied else "ours"
    promoted = {"role": "master", "master_replid": "promoted", "master_replid2": replid} if is_promoted else {}
    site.replica.info |= {"master_port": "0", "master_replid": replid} | promoted
    await trio.sleep(1)
    assert site.stored == (LATER if has_copied else OURS)
    assert (site.guard.note(0).value.promotion(6) == "bbbb") is has_copied


@pytest.mark.parametrize(
    ("progress", "expected"),
    [("none", OURS), ("torn", OURS), ("own write", OURS), ("in memory", OURS), ("appended", LATER), ("idle", LATER)],
)
async def test_files_keep_their_provenance_until_they_have_the_masters_data(
    site: Site, progress, expected, autojump_clock
) -> None:
    async with trio.open_nursery() as nursery:
        await attach_to_successor(site, nursery)
        (newest,) = site.folder.glob("files/*.incr.aof")
        if progress == "own write":
            newest.write_bytes(2 * WRITE)
            await trio.sleep(1)
        if progress == "in memory":
            resync_file(site.conf).touch()
        if progress in ("in memory", "idle"):
            site.replica.info |= LINKED | {"master_replid": "successor"}
            await trio.sleep(5)
        nursery.cancel_scope.cancel()
    newest.write_bytes({"appended": 2 * WRITE, "torn": WRITE[:-3]}.get(progress) or newest.read_bytes())
    await site.guard.before_start(detach_address.UNASSIGNED)
    assert site.stored == expected


@pytest.mark.parametrize("link", [{"master_link_status": "down"}, {"master_last_io_seconds_ago": "9"}], ids=str)
async def test_a_running_replica_is_detached_from_a_rebuilt_master(site: Site, nursery, link, autojump_clock) -> None:
    await site.run(nursery)
    site.master.is_up = False
    site.replica.info |= link
    await trio.sleep(60)
    site.new_master(REBUILT, "other")
    await trio.sleep(0.25)
    assert DETACH in site.replica.commands and site.stored == OURS


async def test_a_replica_reconnects_to_its_own_master_and_keeps_no_links(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    await site.lose_master()
    assert list(site.folder.glob("*.pinned"))
    site.new_master(OURS, "restarted")
    await trio.sleep(5)
    assert DETACH not in site.replica.commands and not list(site.folder.glob("*.pinned")) and not site.kept


@pytest.mark.parametrize(
    ("error", "is_awaited"),
    [("ERR max number of clients reached", True), ("BUSY running a script", True), ("NOPERM no", False)],
)
async def test_a_master_that_cannot_be_read_yet_has_not_passed(site: Site, nursery, error, is_awaited, autojump_clock):
    await site.run(nursery)
    await site.lose_master()
    site.new_master(REBUILT, "other")
    site.master.errors = {"INFO": error}
    await trio.sleep(5)
    assert bool(list(site.folder.glob("*.pinned"))) is is_awaited
    site.master.errors = {}
    await trio.sleep(0.25 if is_awaited else 2)
    assert DETACH in site.replica.commands


async def test_an_empty_replica_is_not_detached(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    for path in site.folder.glob("files/*"):
        path.write_bytes(b"")
    del site.replica.info["db0"]
    await site.lose_master()
    site.new_master(REBUILT, "other")
    await trio.sleep(5)
    site.replica.info |= LINKED | {"master_replid": "other"}
    await trio.sleep(5)
    assert DETACH not in site.replica.commands and site.stored == REBUILT and not site.kept


@pytest.mark.parametrize("has_crashed", [False, True])
async def test_a_replica_that_wins_the_race_leaves_its_files(site: Site, has_crashed, autojump_clock) -> None:
    async with trio.open_nursery() as nursery:
        await site.run(nursery)
        await site.lose_master()
        for path in site.folder.glob("files/*.incr.aof"):
            path.unlink()
        site.replica.info |= LINKED | {"master_replid": "other"}
        site.new_master(REBUILT, "other")
        await trio.sleep(0 if has_crashed else 5)
        nursery.cancel_scope.cancel()
    await OverwriteGuard(site.conf, ACCESS, site.deployment.write, site.ask_for_rescue).before_start(
        detach_address.UNASSIGNED
    )
    assert site.kept == [WRITE] and "Its previous files are in" in site.deployment.log[0]


@pytest.mark.parametrize("is_master_empty", [False, True])
async def test_a_replica_that_wins_the_race_during_the_check_leaves_its_files(
    site: Site, nursery, is_master_empty, monkeypatch, autojump_clock
) -> None:
    await site.run(nursery)
    await site.lose_master()
    answer = Server.answer

    def copy_first(server: Server, words: list[str]):
        if server is site.replica and words == ["INFO"]:
            site.master.info["master_replid"] = "for its first replica"
            server.info |= LINKED | {"master_replid": site.master.info["master_replid"]}
            if is_master_empty:
                server.info.pop("db0", None)
        if words == DETACH.split():
            server.info["master_port"] = "0"
        return answer(server, words)

    monkeypatch.setattr(Server, "answer", copy_first)
    site.new_master(REBUILT, "other")
    await trio.sleep(5)
    assert site.kept == [WRITE]


@pytest.mark.parametrize("has_copied", [False, True])
async def test_an_election_keeps_the_files_from_before_an_unchecked_copy(site, nursery, has_copied, autojump_clock):
    await site.run(nursery)
    await site.lose_master()
    site.replica.info["master_replid"] = "other" if has_copied else "ours"
    await trio.sleep(1)
    site.replica.info |= {"role": "master", "master_port": "0", "master_replid": "promoted"}
    await trio.sleep(1)
    assert site.kept == [WRITE] * has_copied


async def test_an_operator_can_attach_a_detached_server(site: Site, nursery, autojump_clock) -> None:
    site.new_master(REBUILT, "other")
    await site.guard.before_start(OTHER)
    site.replica.info["master_link_status"] = "down"
    nursery.start_soon(site.guard.run, OwnServer(site.conf, ACCESS, site.deployment.write))
    await trio.sleep(30)
    site.replica.info |= LINKED | {"master_replid": "other"}
    await trio.sleep(5)
    assert DETACH not in site.replica.commands and site.stored == REBUILT


async def test_the_source_of_an_import_gets_no_password(site: Site, nursery, autojump_clock) -> None:
    await site.guard.before_start(detach_address.UNASSIGNED)
    site.replica.settings[TITLE_SETTING] = Title(migration=Migration(1, Stage.COPYING, str(OTHER))).render()
    nursery.start_soon(site.guard.run, OwnServer(site.conf, ACCESS, site.deployment.write))
    await trio.sleep(30)
    assert not site.master.commands


async def test_a_master_that_cannot_report_its_provenance_records_none(site: Site, nursery, autojump_clock) -> None:
    await site.guard.before_start(detach_address.UNASSIGNED)
    site.replica.info |= {"role": "master", "master_port": "0"}
    site.replica.errors = {"CONFIG": "NOPERM no"}
    nursery.start_soon(site.guard.run, OwnServer(site.conf, ACCESS, site.deployment.write))
    await trio.sleep(30)
    assert site.stored is None and len(site.deployment.log) == 1


@pytest.mark.parametrize("is_rescued", [False, True])
async def test_only_a_rescue_lets_a_promoted_server_replace_all_data(site: Site, nursery, is_rescued, autojump_clock):
    await site.run(nursery)
    site.is_rescued = is_rescued
    site.replica.info |= {"role": "master", "master_port": "0"}
    await trio.sleep(2)
    assert site.replica.title.provenance.value.replaces is is_rescued


async def test_a_rescue_is_recorded_although_the_first_try_fails(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    site.is_rescued = True
    site.replica.info |= {"role": "master", "master_port": "0"}
    while site.guard.note(0).value == OURS:
        await trio.sleep(0.01)
    site.replica.errors = {"CONFIG SET": "BUSY running a script"}
    await trio.sleep(2)
    site.replica.errors = {}
    await trio.sleep(2)
    recorded = site.stored
    await trio.sleep(2)
    assert recorded.replaces and site.stored == recorded


async def test_a_rescue_does_not_count_for_the_next_process(site: Site, autojump_clock) -> None:
    server = OwnServer(site.conf, ACCESS, site.deployment.write)
    site.is_rescued = True
    await site.guard.before_start(OTHER)
    site.replica.info |= {"role": "master", "master_port": "0"}
    with trio.move_on_after(2):
        await site.guard.run(server)
    assert site.stored.replaces
    control_files.save_provenance(site.conf, OURS)
    await site.guard.before_start(None)
    with trio.move_on_after(2):
        await site.guard.run(server)
    assert site.stored == OURS


@pytest.mark.parametrize(("stopped", "expected"), [("same", OURS), ("later", None), ("missing", None)])
async def test_a_record_is_void_once_an_earlier_release_has_run_the_server(site, stopped, expected, autojump_clock):
    control_files.note_exit(site.conf, Exit(is_clean=True))
    if stopped != "same":
        stop_file(site.conf).unlink()
    if stopped == "later":
        stop_file(site.conf).write_text("99999999999\n")
    for _ in range(2):
        await site.guard.before_start(detach_address.UNASSIGNED)
        assert site.stored == expected


async def test_a_master_that_serve_names_unchecked_is_no_decision_of_an_operator(site, nursery, autojump_clock):
    await site.guard.before_start(None)
    site.master.is_up = False
    assert await site.guard.checked(OTHER) == OTHER
    site.new_master(REBUILT, "other")
    site.replica.info["master_link_status"] = "down"
    nursery.start_soon(site.guard.run, OwnServer(site.conf, ACCESS, site.deployment.write))
    await trio.sleep(1)
    assert DETACH in site.replica.commands


async def test_an_empty_server_that_awaits_an_election_is_no_threat_yet(site: Site, nursery, autojump_clock) -> None:
    await site.run(nursery)
    await site.lose_master()
    site.new_master(REBUILT, "other")
    site.master.info |= {"master_port": "0"}
    del site.master.info["db0"]
    await trio.sleep(5)
    assert DETACH not in site.replica.commands
    del site.master.info["master_port"]
    await trio.sleep(0.25)
    assert DETACH in site.replica.commands


@pytest.mark.parametrize(("lag_s", "follows"), [(2, True), (3, False)])
def test_a_silent_replica_does_not_settle_a_promotion(lag_s: int, follows: bool) -> None:
    assert _is_followed({"slave0": f"ip=10.0.0.2,port=6379,state=online,offset=9,lag={lag_s}"}) is follows
