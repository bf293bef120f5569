"""The state in a directory of its own: what is written, and what a crash or a changed file does to it."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from trio_sentinel.adapters import disk, state_dir
from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.wire.conf import Configuration, Rewriter, frame, rewrite_configuration

ME = RunId("a" * 40)


@pytest.fixture
def conf(tmp_path: Path) -> Iterator[Path]:
    """The operator's file, which must never change."""
    path = tmp_path / "etc" / "sentinel.conf"
    path.parent.mkdir()
    (tmp_path / "state").mkdir()
    path.write_text("# ours\nport 7\ninclude more.conf\nsentinel monitor m 127.0.0.1 1 2\ndir /\n")
    (path.parent / "more.conf").write_text("loglevel debug\nsentinel parallel-syncs m 3\n")
    path.write_text(path.read_text().replace("more.conf", str(path.parent / "more.conf")))
    yield path
    assert sorted(os.listdir(path.parent)) == ["more.conf", "sentinel.conf"]


def start(conf: Path, *options: str) -> Configuration:
    merged = state_dir.load(str(conf), str(state(conf)), options=options)
    state_dir.save(merged)
    return merged.configuration


def written(directory: Path) -> dict[str, tuple[int, int]]:
    """Which files are there, and when each was written last."""
    return {path.name: (path.stat().st_ino, path.stat().st_mtime_ns) for path in directory.iterdir()}


def state(conf: Path) -> Path:
    return conf.parent.parent / "state"


def run(configuration: Configuration, epoch: int) -> None:
    """What a running sentinel saves."""
    assert configuration.path is not None
    snapshot = replace(configuration.snapshot, my_id=ME, current_epoch=epoch)
    old = disk.read_file(configuration.path)
    disk.save_file(configuration.path, rewrite_configuration(old, configuration, snapshot))


def test_the_first_start_writes_one_complete_file(conf: Path) -> None:
    before = conf.read_bytes()
    configuration = start(conf, "--timeout", "9")
    assert configuration.path == str(state(conf) / "sentinel.conf")
    text = (state(conf) / "sentinel.conf").read_text()
    assert text.encode() == frame.framed((state(conf) / "operator.conf").read_bytes())
    assert {"# ours", "port 7", "loglevel debug", "timeout 9", "sentinel parallel-syncs m 3"} <= set(text.splitlines())
    assert not [line for line in text.splitlines() if line.startswith("include")]
    assert {stat.S_IMODE(path.stat().st_mode) for path in state(conf).iterdir()} == {0o600}
    assert conf.read_bytes() == before


def test_the_state_of_an_unchanged_file_counts_as_it_is(conf: Path) -> None:
    run(start(conf), 5)
    files = written(state(conf))
    again = start(conf)
    assert (again.snapshot.my_id, again.snapshot.current_epoch) == (ME, 5)
    assert written(state(conf)) == files


def test_changes_of_the_file_its_includes_and_the_options_are_merged(conf: Path) -> None:
    run(start(conf, "--timeout", "9"), 5)
    (conf.parent / "more.conf").write_text("loglevel warning\nsentinel parallel-syncs m 4\n")
    conf.write_text(conf.read_text().replace("port 7", "# another\nport 8"))
    again = start(conf, "--timeout", "10")
    known = again.directives
    assert (known.loglevel, known.port, known.timeout) == ("warning", 8, 10)
    assert again.snapshot.masters[0].settings.parallel_syncs == 4
    assert (again.snapshot.my_id, again.snapshot.current_epoch) == (ME, 5)
    assert "# another" in (state(conf) / "sentinel.conf").read_text()
    assert start(conf, "--timeout", "10") == again


@pytest.mark.parametrize("allowed", [0, 1])
def test_a_crash_between_the_two_files_loses_no_change(
    conf: Path, monkeypatch: pytest.MonkeyPatch, allowed: int
) -> None:
    run(start(conf), 5)
    conf.write_text(conf.read_text().replace("port 7", "port 8"))
    save, left = disk.save_file, [allowed]

    def save_some(path: str, content: bytes) -> disk.SaveMethod:
        if not left[0]:
            raise OSError(errno.ENOSPC, "No space left on device")
        left[0] -= 1
        return save(path, content)

    with monkeypatch.context() as patch:
        patch.setattr(disk, "save_file", save_some)
        with pytest.raises(StartupError, match=r"Cannot save the state in .*state: No space left on device"):
            start(conf)
    again = start(conf)
    assert (again.directives.port, again.snapshot.current_epoch) == (8, 5)


def test_a_script_that_is_gone_prevents_no_start(conf: Path, tmp_path: Path) -> None:
    script = tmp_path / "notify"
    script.write_text("#!/bin/sh\n")
    script.chmod(0o700)
    plain = conf.read_text()
    conf.write_text(f"{plain}sentinel notification-script m {script}\n")
    start(conf)
    script.unlink()
    with pytest.raises(ConfigError, match="Notification script"):
        start(conf)
    conf.write_text(plain)
    assert start(conf).snapshot.masters[0].settings.notification_script is None


def test_a_directory_belongs_to_one_sentinel(conf: Path) -> None:
    first = state_dir.claim(str(state(conf)))
    with pytest.raises(StartupError, match="Another sentinel is using the state directory"):
        state_dir.claim(str(state(conf)))
    os.close(first)
    os.close(state_dir.claim(str(state(conf))))
    with pytest.raises(StartupError, match=r"none: No such file or directory\. The state directory must exist"):
        state_dir.claim(str(state(conf) / "none"))


def test_a_missing_directory_and_that_of_the_file_itself_are_refused(conf: Path) -> None:
    merged = state_dir.load(str(conf), str(conf.parent / "none"))
    with pytest.raises(StartupError, match=r"none: No such file or directory\. The state directory must exist"):
        state_dir.save(merged)
    for path in (conf, state(conf) / "operator.conf"):
        with pytest.raises(StartupError, match="must be outside of the state directory"):
            state_dir.load(str(path), str(path.parent))


DAMAGE = {
    "garbage": lambda whole: whole + b"\xff\x01 garbage\n",
    "empty": lambda whole: b"",
    "zeroed": lambda whole: bytes(len(whole)),
    "zeroed line": lambda whole: whole.replace(b"port 7", bytes(6)),
    "cut in a number": lambda whole: whole[: whole.index(b"epoch 57") + 7],
    "cut after a line": lambda whole: whole[: whole.index(b"sentinel leader-epoch")],
}


@pytest.mark.parametrize(
    ("name", "damage"), [*(("sentinel.conf", one) for one in DAMAGE), ("operator.conf", "garbage")]
)
def test_a_corrupt_file_is_refused_with_advice_that_works(conf: Path, name: str, damage: str) -> None:
    run(start(conf), 57)
    path = state(conf) / name
    path.write_bytes(DAMAGE[damage](path.read_bytes()))
    files = written(state(conf))
    with pytest.raises(ConfigError) as caught:
        start(conf)
    assert f"mv {path} {path}.corrupt" in caught.value.hint
    assert written(state(conf)) == files
    path.rename(f"{path}.corrupt")
    again = start(conf).snapshot
    assert (again.my_id, again.current_epoch) == ((ME, 57) if name == "operator.conf" else (None, 0))


@pytest.mark.parametrize("has_run", [False, True])
def test_a_failed_save_of_a_new_state_is_not_taken_for_corruption(
    conf: Path, monkeypatch: pytest.MonkeyPatch, has_run: bool
) -> None:
    if has_run:
        Path(start(conf).path).unlink()

    def fail(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", fail)
        with pytest.raises(StartupError):
            start(conf)
    assert start(conf).directives.port == 7


def test_zeros_that_an_interrupted_save_has_appended_are_no_corruption(conf: Path) -> None:
    run(start(conf), 57)
    with open(state(conf) / "sentinel.conf", "ab") as file:
        file.write(bytes(512) + b"7\n#>sentinel current-epoch 58\n")
    assert start(conf).snapshot.current_epoch == 57


def test_a_bad_line_in_a_configuration_that_holds_the_state_points_to_the_manual(conf: Path) -> None:
    run(disk.load_file(str(conf)), 57)
    conf.write_bytes(DAMAGE["garbage"](conf.read_bytes()))
    with pytest.raises(ConfigError) as caught:
        disk.load_file(str(conf))
    assert "docs/troubleshooting.md" in caught.value.hint


@pytest.mark.parametrize("rewrite", [rewrite_configuration, Rewriter().rewrite], ids=["in full", "by patching"])
def test_a_state_that_has_lost_its_last_lines_is_refused(conf: Path, rewrite) -> None:
    configuration, path = start(conf), state(conf) / "sentinel.conf"
    for count in range(3):  # each new replica is appended
        master = replace(configuration.snapshot.masters[0], replicas=(Address("::1", 2), Address("::1", 3))[:count])
        path.write_bytes(rewrite(path.read_bytes(), configuration, replace(configuration.snapshot, masters=(master,))))
    lines = path.read_bytes().splitlines(keepends=True)
    for kept in range(len(lines)):
        path.write_bytes(b"".join(lines[:kept]))
        with pytest.raises(ConfigError, match="incomplete"):
            start(conf)


def test_a_state_without_an_end_marker_is_loaded_and_gets_one_when_there_is_space(conf: Path, monkeypatch) -> None:
    run(start(conf), 57)
    path = state(conf) / "sentinel.conf"
    path.write_bytes(frame.unframed(whole := path.read_bytes()))
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
        assert start(conf).snapshot.current_epoch == 57
    assert start(conf).snapshot.current_epoch == 57
    assert path.read_bytes() == whole


def test_lines_that_another_release_has_appended_after_the_end_marker_count(conf: Path) -> None:
    run(start(conf), 57)
    with open(path := state(conf) / "sentinel.conf", "ab") as file:
        file.write(b"sentinel known-replica m 127.0.0.1 2\n")
    assert start(conf).snapshot.masters[0].replicas == (Address("127.0.0.1", 2),)
    assert path.read_bytes().endswith(b" 2\n" + frame.LAST)
