"""What an earlier version has stored is understood: its identity, what was set while it ran, and its journal."""

import json
import shutil
import time
from pathlib import Path

import msgspec
import pytest

from tests.unit.serve.records import note_start, was_stop_noted
from trio_sentinel import ANY_PORT, Monitor, SentinelConfig, open_sentinel
from trio_sentinel.adapters import journal_file
from trio_sentinel.cli import main
from trio_sentinel.model.records.title import Title
from trio_sentinel.serve import checkpoints, data_files, server_conf

STORED = sorted(Path(__file__).parent.glob("files-*"))
FORMAT_3, FORMAT_4, FORMAT_5 = (Path(__file__).with_name(f"format-{number}") for number in (3, 4, 5))


def restored(stored: Path, directory: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Path, str]:
    """Copy a sentinel's files to `directory`. Returns its sentinel.conf, and that file's text."""
    monkeypatch.setattr(journal_file, "DAY_MS", 10**12)
    monkeypatch.chdir(directory)
    shutil.copytree(stored, directory, dirs_exist_ok=True)
    path = directory / "sentinel.conf"
    path.write_text(text := path.read_text().replace('dir "/"', f'dir "{directory}"'))
    return path, text


@pytest.mark.parametrize("stored", STORED, ids=lambda path: path.name)
async def test_the_state_of_a_program(stored: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal_file, "DAY_MS", 10**12)  # the journal is not too old in any year
    shutil.copytree(stored / "state", tmp_path / "state")
    master = Monitor("orders", "127.0.0.1", 9, quorum=2, down_after=30.0)  # as the program said it then
    config = SentinelConfig(masters=[master], state=tmp_path / "state", port=ANY_PORT, bind=["127.0.0.1"])
    async with open_sentinel(config) as sentinel:
        assert sentinel.id == "567149769a5a7094f66573ae0b1ef56374738900"
        assert (sentinel.masters["orders"].quorum, sentinel.masters["orders"].down_after_ms) == (4, 7500)
        assert sentinel.masters["users"].quorum == 3
        told = [entry.event for entry in (await sentinel.history()).entries]
    assert told[:4] == ["sentinel-started", "+set", "+set", "+monitor"]


@pytest.mark.parametrize("stored", STORED, ids=lambda path: path.name)
async def test_a_file_that_was_rewritten(stored: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    text = (stored / "sentinel.conf").read_text().replace('dir "/"', f'dir "{tmp_path}"')
    (tmp_path / "sentinel.conf").write_text(text)
    async with open_sentinel(tmp_path / "sentinel.conf") as sentinel:
        assert sentinel.id == "5cf85dd8b144c6c54e1d5dc63689d1afe917db09"
        assert sentinel.masters["orders"].quorum == 4


async def test_replication_ids_and_a_pause_of_format_2(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Written after a switchover and ``SENTINEL PAUSE``. Only the end of the pause is changed here."""
    monkeypatch.setattr(journal_file, "DAY_MS", 10**12)
    monkeypatch.chdir(tmp_path)
    shutil.copytree(Path(__file__).with_name("format-2"), tmp_path, dirs_exist_ok=True)
    path = tmp_path / "sentinel.conf"
    old = path.read_text(encoding="utf-8").replace('dir "/"', f'dir "{tmp_path}"')
    old = old.replace("1798272952560", str(round(time.time() + 3000) * 1000))
    path.write_text(old, encoding="utf-8")
    async with open_sentinel(path) as sentinel:
        assert sentinel.id == "4f7c63a4cdc32dc826b352560cc12596ac6d3369"
        assert sentinel.masters["orders"].config_epoch == 1
        told = [entry.event for entry in (await sentinel.history()).entries]
    assert "+switch-master" in told
    new = path.read_text(encoding="utf-8")
    (ids,) = (line for line in old.splitlines() if "replication ids" in line)
    assert ids in new.splitlines()
    assert '"reason":"new switch, café"},"over":false' in new


async def test_the_ledger_and_a_loss_report_of_format_3(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Written in durable mode, after a frozen master was replaced and had accepted two more writes."""
    path, old = restored(FORMAT_3, tmp_path, monkeypatch)
    async with open_sentinel(path) as sentinel:
        assert sentinel.id == "443af3747dd4ba0b7b16ae7d88dfcf3f154ae872"
        history = await sentinel.history()
    (failover,), (loss,) = history.failovers, history.data_losses
    assert (failover.master, loss.verdict, loss.commands) == ("orders", "lost", 2)
    assert set(old.splitlines()) <= set(path.read_text().splitlines())


def test_a_salvage_of_format_3(capsys: pytest.CaptureFixture[str]) -> None:
    (salvage,) = FORMAT_3.glob("salvage/*")
    assert main(["salvage", str(salvage), "--commands"]) == 0
    assert capsys.readouterr().out.splitlines() == ["SELECT 0", r'SET lost "caf\xc3\xa9"', "INCR count"]


async def test_the_holders_of_format_4(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Written in durable mode, after a switchover and the stop of a replica."""
    path, old = restored(FORMAT_4, tmp_path, monkeypatch)
    async with open_sentinel(path) as sentinel:
        assert sentinel.id.startswith("2cec1158")
        assert [one.master for one in (await sentinel.history()).failovers] == ["orders"]
    kept = {line for line in old.splitlines() if "standing order" not in line}  # it expires
    assert any("superseded" in line for line in kept)
    assert kept <= set(path.read_text().splitlines())


async def test_the_marker_and_the_files_of_serve_of_format_4(tmp_path: Path) -> None:
    """That master's directory. The position is what the earlier version read there."""
    shutil.copytree(FORMAT_4 / "server", tmp_path, dirs_exist_ok=True)
    conf = server_conf.read(["redis-server", "--dir", str(tmp_path), "--appendonly", "yes"], lambda _: [])
    assert data_files.uses_aof(conf) and was_stop_noted(conf)
    assert note_start(conf).render().startswith(" position=1:5439+30,whole ")


async def test_the_journal_of_format_5(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Copied from a running sentinel, so all entries are still in SQLite's write-ahead log. ``history.json`` is what
    that version reported."""
    path, old = restored(FORMAT_5, tmp_path, monkeypatch)
    async with open_sentinel(path) as sentinel:
        assert sentinel.id.startswith("fb5f777a")
        history = msgspec.to_builtins(await sentinel.history())
    then = json.loads((tmp_path / "history.json").read_text())
    expected = [*(one["failover"] for one in then["failovers"]), *then["data_losses"]]
    found = json.loads(json.dumps([*history["failovers"], *history["data_losses"]]))
    assert [{name: new[name] for name in one} for one, new in zip(expected, found, strict=True)] == expected
    assert set(old.splitlines()) <= set(path.read_text().splitlines())


def test_a_tail_salvage_of_format_5(capsys: pytest.CaptureFixture[str]) -> None:
    (salvage,) = FORMAT_5.glob("salvage/*")
    assert main(["salvage", str(salvage), "--commands"]) == 0
    assert capsys.readouterr().out.splitlines() == ["SELECT 0", r'SET lost "caf\xc3\xa9"', "INCR count"]


def test_the_checkpoints_and_the_title_of_format_5(tmp_path: Path) -> None:
    """The directory of a master that was replaced and resynchronised."""
    shutil.copytree(FORMAT_5 / "server", tmp_path, dirs_exist_ok=True)
    conf = server_conf.read(["redis-server", "--dir", str(tmp_path), "--appendonly", "yes"], lambda _: [])
    found = [(one.offset, one.is_master) for one in checkpoints.read_checkpoints(conf)]
    assert found == [(321, True), (2122, True), (9322, False), (10462, False)]
    title = Title.parse(text := "{title} {listen-addr} {server-mode} position=base+119 relay=17391")
    assert title.position is not None
    assert (title.relay_port, title.render()) == (17391, text)
