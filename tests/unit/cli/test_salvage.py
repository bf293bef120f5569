"""``trio-sentinel salvage``."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.unit.adapters.test_salvage_dir import directory, record, save
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.cli import salvage_owner, salvage_search
from trio_sentinel.cli.salvage import salvage
from trio_sentinel.wire.replication_stream import encoded

STREAM = stream("SET a 1,SELECT 0,PUBLISH hello x,SELECT 2,INCR b,INCR b") + encoded((b"DEL", b"\x1b[2J\xff"))
Capture = pytest.CaptureFixture[bytes]


@pytest.fixture(autouse=True)
def own_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("ETC", "SENTINEL_STATE", "SERVER_STATE", "CHART_VOLUME", "PROCESSES"):
        monkeypatch.setattr(salvage_search, name, f"{tmp_path}{getattr(salvage_search, name)}")


def run(capture: Capture, *words: object) -> tuple[int, str]:
    status = salvage([*map(str, words)])
    return status, b"".join(capture.readouterr()).decode("latin-1")


def test_the_list_is_found_by_the_configuration(tmp_path: Path, capsysbinary: Capture) -> None:
    conf = tmp_path / "sentinel.conf"
    conf.touch()
    assert "not enabled" in run(capsysbinary, conf)[1]
    conf.with_suffix(".toml").write_text('[salvage]\ndir = "kept"')
    status, text = run(capsysbinary, conf)
    assert status == 0 and text.startswith(f"Nothing was salvaged to:\n  {tmp_path}/kept\n")
    path = save(directory(tmp_path / "kept"), record(master="m\x1b"), STREAM)
    _, text = run(capsysbinary, conf.with_suffix(".toml"))
    assert f"m\\x1b  [::1]:6379  4 commands, {len(STREAM)} bytes\n  {path}\n" in text
    (found,) = json.loads(run(capsysbinary, conf, "--json")[1])
    assert (found["path"], found["commands"]) == (str(path), 4)


def test_keys_and_commands_are_safe_for_a_terminal(tmp_path: Path, capsysbinary: Capture) -> None:
    path = save(directory(tmp_path), record(databases=(2,)), STREAM)
    assert run(capsysbinary, path, "--keys")[1].split()[3:] == '2 1 a 2 2 b 2 1 "\\x1b[2J\\xff"'.split()
    assert run(capsysbinary, path, "--commands") == (0, 'SELECT 2\nSET a 1\nINCR b\nINCR b\nDEL "\\x1b[2J\\xff"\n')


def test_the_first_database_is_not_guessed_among_several(tmp_path: Path, capsysbinary: Capture) -> None:
    path = save(directory(tmp_path), record(databases=(0, 2)), STREAM)
    status, text = run(capsysbinary, path, "--pipe")
    assert status == 1 and "--db N" in text and "SET" not in text
    assert run(capsysbinary, path, "--pipe", "--db", 5)[1].startswith(stream("SELECT 5,SET a 1,SELECT 2").decode())


def test_a_replay_can_leave_deletions_out(tmp_path: Path, capsysbinary: Capture) -> None:
    path = save(
        directory(tmp_path), record(), stream("DEL a,MULTI,UNLINK b,INCR b,INCR c,EXEC,MULTI,HDEL h f,DEL d,EXEC")
    )
    replayed = stream("MULTI,SELECT 0,INCR b,INCR c,EXEC").decode()
    assert run(capsysbinary, path, "--pipe", "--deletions", "skip") == (0, replayed)
    assert "UNLINK" in run(capsysbinary, path, "--pipe")[1]


@pytest.mark.parametrize(
    ("removed_keys", "commands", "is_refused"),
    [(None, "DEL a", True), (0, "DEL a", False), (1, "INCR b,DEL a", True), (1, "INCR b", False)],
)
def test_what_may_be_expiry_is_replayed_only_on_request(tmp_path, capsysbinary, removed_keys, commands, is_refused):
    path = save(directory(tmp_path), replace(record(), removed_keys=removed_keys), stream(f"PING,{commands}"))
    status, text = run(capsysbinary, path, "--pipe")
    replayed = (0, stream(f"SELECT 0,{commands}").decode())
    assert (status == 1 and "--deletions skip or keep" in text) if is_refused else (status, text) == replayed
    assert run(capsysbinary, path, "--pipe", "--deletions", "keep") == replayed


def test_nothing_of_a_damaged_stream_is_written(tmp_path: Path, capsysbinary: Capture) -> None:
    path = save(directory(tmp_path), record(), STREAM[:-3])
    status, text = run(capsysbinary, path, "--pipe")
    assert status == 1 and "is damaged" in text and "SET" not in text
    assert "a damaged stream" in run(capsysbinary, tmp_path)[1]


@pytest.mark.parametrize("cut", range(1, len(stream("REPLCONF GETACK *"))))
def test_an_old_stream_that_begins_inside_a_command_is_read_from_the_next(tmp_path, capsysbinary, cut: int) -> None:
    path = save(directory(tmp_path), record(), stream("REPLCONF GETACK *")[cut:] + STREAM)
    (path / "salvage.json").write_text((path / "salvage.json").read_text().replace("crc32", "absent"))
    assert "SET a 1" in run(capsysbinary, path, "--commands")[1]
    assert "begins inside a command" in run(capsysbinary, path)[1]
    assert run(capsysbinary, path, "--pipe")[0] == 1


def test_a_stream_from_an_estimated_fork_is_replayed_only_on_request(tmp_path: Path, capsysbinary: Capture) -> None:
    path = save(directory(tmp_path), replace(record(), is_fork_estimated=True), stream("INCR a"))
    status, text = run(capsysbinary, path, "--pipe")
    assert status == 1 and "the master may have all of it" in text
    assert run(capsysbinary, path, "--pipe", "--overlap", "keep") == (0, stream("SELECT 0,INCR a").decode())
    assert run(capsysbinary, path, "--pipe", "--overlap", "skip", "--once") == (
        0,
        "No write is left to replay. To include skipped ones, use keep instead of skip\n",
    )


@pytest.mark.parametrize("left", ["SET a 1", "SET a 1,SET b 3"])
def test_damage_that_leaves_valid_commands_is_noticed(tmp_path: Path, capsysbinary: Capture, left: str) -> None:
    path = save(directory(tmp_path), record(), stream("SET a 1,SET b 2"))
    (path / "stream.resp").write_bytes(stream(left))
    status, text = run(capsysbinary, path, "--pipe")
    assert status == 1 and "checksum" in text and "SET" not in text
    text = run(capsysbinary, path, "--commands")[1]
    assert "checksum" in text and "SET a 1" in text


@pytest.mark.parametrize("flush", ["flushall", "FLUSHDB ASYNC", "SWAPDB 0 1", "FUNCTION flush"])
def test_a_flush_is_replayed_only_on_request(tmp_path: Path, capsysbinary: Capture, flush: str) -> None:
    path = save(directory(tmp_path), record(), stream(f"{flush},INCR a"))
    status, text = run(capsysbinary, path, "--pipe", "--deletions", "skip")
    assert status == 1 and "would erase" in text and "INCR" not in text
    assert "would erase" in run(capsysbinary, path, "--commands")[1]
    assert run(capsysbinary, path, "--pipe", "--flushes", "skip") == (0, stream("SELECT 0,INCR a").decode())
    assert run(capsysbinary, path, "--pipe", "--flushes", "keep") == (0, stream(f"SELECT 0,{flush},INCR a").decode())


def test_every_salvage_of_the_host_is_listed_once(tmp_path: Path, capsysbinary: Capture) -> None:
    homes = ["var/lib/trio-sentinel", "var/lib/trio-sentinel-server/a", "var/lib/trio-sentinel-server/b", "data"]
    homes += ["etc/trio-sentinel", "absolute", "relative"]
    paths = [str(save(directory(tmp_path / home / "salvage"), record(), STREAM)) for home in homes]
    (tmp_path / "etc/trio-sentinel/sentinel.toml").write_text('[salvage]\ndir = "salvage"')
    for pid, value in enumerate([f"\0{tmp_path}/absolute/salvage", "=relative/salvage", "=data/salvage"]):
        (process := tmp_path / f"proc/{pid}").mkdir(parents=True)
        (process / "cwd").symlink_to(tmp_path)
        (process / "cmdline").write_text(f"trio-sentinel\0serve\0m\0--salvage-dir{value}\0--\0redis-server\0")
    (conf := tmp_path / "sentinel.conf").write_text("sentinel monitor m ::1 6379 2\n")
    for words in ([], [conf]):
        assert sorted(one["path"] for one in json.loads(run(capsysbinary, *words, "--json")[1])) == sorted(paths)
    conf.write_text("sentinel monitor m ::1 1 2\n")
    text = run(capsysbinary, conf, "--json")[1]
    assert text.startswith("[]") and "Left out 7 salvages" in text
    assert paths[0] in run(capsysbinary, conf)[1]


MONITOR = "port 26380\nsentinel monitor m 127.0.0.1 7000 1\n"
REPLICA = "sentinel known-replica m 127.0.0.1 7100\n"


def is_listed(tmp_path: Path, capture: Capture, conf: str, *processes: str) -> bool:
    """Whether the JSON list for this configuration has the salvage of m's server on 127.0.0.1:7100."""
    save(directory(tmp_path / "data/salvage"), replace(record(), server="127.0.0.1:7100"), STREAM)
    for pid, words in enumerate(processes):
        (process := tmp_path / f"proc/{pid}").mkdir(parents=True, exist_ok=True)
        (process / "cwd").symlink_to(tmp_path)
        (process / "cmdline").write_text(f"trio-sentinel {words} ".replace(" ", "\0"))
    (tmp_path / "sentinel.conf").write_text(conf)
    return "data/salvage" in run(capture, tmp_path / "sentinel.conf", "--json")[1]


@pytest.mark.parametrize(
    ("monitored", "is_own"),
    [
        ("m 127.0.0.1", True),
        ("m localhost", True),
        ("m 192.0.2.1", True),
        ("m 192.0.2.2", False),
        ("m 127.0.0.2", False),
        ("other 127.0.0.1", False),
    ],
)
def test_the_host_of_a_salvage_must_match_too(tmp_path, capsysbinary, monkeypatch, monitored, is_own) -> None:
    monkeypatch.setattr(salvage_owner, "is_local", lambda host: host != "192.0.2.2")
    conf = f"sentinel resolve-hostnames yes\nsentinel monitor {monitored} 7100 1\n"
    assert is_listed(tmp_path, capsysbinary, conf) is is_own


@pytest.mark.parametrize(
    ("sentinels", "is_own"),
    [
        (["127.0.0.1:1,127.0.0.1:26380"], True),
        (["127.0.0.9:26381"], True),
        (["127.0.0.1:26379"], False),
        (["127.0.0.2:26380"], False),
        (["127.0.0.1:26380", "127.0.0.1:26379"], False),
    ],
    ids=["this one", "a peer", "another port", "another host", "a shared directory"],
)
def test_a_server_that_the_file_lacks_is_known_by_its_sentinels(tmp_path, capsysbinary, sentinels, is_own) -> None:
    conf = f"{MONITOR}bind 127.0.0.1\nsentinel known-sentinel m 127.0.0.9 26381 {'b' * 40}\n"
    serves = (f"serve m --sentinels {one} --salvage-dir data/salvage -- redis-server" for one in sentinels)
    assert is_listed(tmp_path, capsysbinary, conf, *serves) is is_own


@pytest.mark.parametrize("port", [26380, 26379])
@pytest.mark.parametrize("named_by", ["default", "toml", "environment", "process"])
def test_a_replica_is_known_by_the_state_of_that_sentinel(tmp_path, capsysbinary, monkeypatch, named_by, port) -> None:
    (state := tmp_path / ("var/lib/trio-sentinel" if named_by == "default" else "state")).mkdir(parents=True)
    (state / "sentinel.conf").write_text(f"{MONITOR}{REPLICA}port {port}\n")
    (tmp_path / "sentinel.toml").write_text('state_dir = "state"' if named_by == "toml" else "")
    monkeypatch.setenv("TRIO_SENTINEL_STATE_DIR", str(state) if named_by == "environment" else "")
    (tmp_path / "proc/0/fd").mkdir(parents=True)
    (tmp_path / "proc/0/fd/3").symlink_to(state if named_by == "process" else "/dev/null")
    assert is_listed(tmp_path, capsysbinary, MONITOR, "*:26380 [sentinel]") is (port == 26380)


@pytest.mark.parametrize(
    "name", ["old-files", "logs-2026-01-files", "before-upgrade-20270101-snapshot", "my-old-20270101-1-files"]
)
def test_a_folder_of_the_operator_is_no_damaged_salvage(tmp_path: Path, capsysbinary: Capture, name: str) -> None:
    save(directory(tmp_path), record(), STREAM)
    (tmp_path / name).mkdir()
    assert run(capsysbinary, tmp_path)[0] == 0


@pytest.mark.parametrize("change", [{"replid": None}, {"master": ""}, {"server": f"{'h' * 99}:1"}])
def test_every_form_of_a_name_is_recognised_without_its_record(tmp_path, capsysbinary, change) -> None:
    (save(directory(tmp_path), replace(record(), **change), STREAM) / "salvage.json").unlink()
    assert run(capsysbinary, tmp_path)[0] == 1


@pytest.mark.parametrize("level", [0, 2])
def test_an_unreadable_directory_is_named(tmp_path, capsysbinary, monkeypatch, level: int) -> None:
    closed = save(directory(tmp_path / "var/lib/trio-sentinel-server/a/salvage"), record(), STREAM).parents[level]

    def iterdir(path: Path, original=Path.iterdir):  # file modes do not stop root
        if path == closed:
            raise PermissionError(13, "Permission denied")
        return original(path)

    monkeypatch.setattr(Path, "iterdir", iterdir)
    status, text = run(capsysbinary)
    assert status == 1 and f"Cannot read {closed}: " in text and "Nothing" not in text
    assert str(save(directory(tmp_path / "data/salvage"), record(), STREAM)) in run(capsysbinary)[1]


def test_a_salvage_with_a_damaged_record_is_named(tmp_path: Path, capsysbinary: Capture) -> None:
    path = save(directory(tmp_path), record(), STREAM)
    (path / "salvage.json").write_text("{")
    for given in (tmp_path, path):
        status, text = run(capsysbinary, given)
        assert status == 1 and f"{path} has no valid" in text and "Nothing" not in text


def test_a_snapshot_comes_with_instructions(tmp_path: Path, capsysbinary: Capture) -> None:
    path = save(directory(tmp_path), replace(record(), kind="snapshot"))
    status, text = run(capsysbinary, path, "--pipe")
    assert status == 1 and "temporary" in text


@pytest.mark.parametrize("words", [["missing"], [".", "--keys"]])
def test_a_wrong_path_is_an_error(tmp_path: Path, capsysbinary: Capture, words: list[str]) -> None:
    assert run(capsysbinary, tmp_path / words[0], *words[1:])[0] == 1
