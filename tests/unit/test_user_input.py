"""Files that were named by mistake, misplaced passwords, and text that a terminal would obey."""

from __future__ import annotations

import io
import json
import os
import threading
from pathlib import Path

import pytest

from trio_sentinel import files, follow_master
from trio_sentinel.cli import main
from trio_sentinel.notify.delivery import receivers_of
from trio_sentinel.terminal import plain_json
from trio_sentinel.wire.conf.extras import Notify

MONITOR = "sentinel monitor m 127.0.0.1 1 1\n"
HIDDEN = "\x1b\x85\x9b\u2028\u202e\U000e0041"


@pytest.fixture(autouse=True)
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(files, "MAX_BYTES", 1 << 20)
    monkeypatch.setattr(files, "WRITER_S", 0.01)


def refusal(capsys: pytest.CaptureFixture[str], *words: str) -> str:
    try:
        status = main(words)
    except SystemExit as error:
        status = error.code
    assert status
    return "".join(capsys.readouterr())


@pytest.mark.parametrize("kind", ["huge", "endless", "pipe"])
@pytest.mark.parametrize(
    ("conf", "toml", "command"),
    [
        ("", "", "check wrong"),
        ("", "", "simulate --config wrong"),
        ("", "", "status --password-file wrong"),
        ("", "", "check sentinel.conf --extras wrong"),
        ("include wrong", "", "check sentinel.conf"),
        ("include wrong", "", "simulate --config sentinel.conf"),
        ("aclfile wrong", "", "check sentinel.conf"),
        ("", 'peers.secret_file = "wrong"', "check sentinel.conf"),
        ("tls-replication yes\ntls-cert-file wrong\ntls-key-file k\ntls-ca-cert-file c", "", "check sentinel.conf"),
    ],
)
def test_a_wrong_file_is_refused_by_name(
    kind: str, conf: str, toml: str, command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    Path("sentinel.conf").write_text(f"port 0\nunixsocket s\n{MONITOR}{conf}\n")
    Path("sentinel.toml").write_text(toml)
    if kind == "huge":
        Path("wrong").write_bytes(bytes(files.MAX_BYTES + 1))
    elif kind == "endless":
        Path("wrong").symlink_to("/dev/zero")
    else:
        os.mkfifo("wrong")
    said = refusal(capsys, *command.split())
    assert "wrong" in said
    assert any(cause in said for cause in ("than the limit", "no process writes", "not a regular file"))


def test_endless_standard_input_is_refused(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    Path("sentinel.conf").write_text(MONITOR)
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(bytes(files.MAX_BYTES + 1))))
    assert "stdin: It has more than the limit" in refusal(capsys, "check", "sentinel.conf", "-")


def test_a_pipe_with_a_slow_writer_is_read() -> None:
    os.mkfifo("pipe")
    writer = os.open("pipe", os.O_RDWR)
    threading.Timer(0.1, lambda: (os.write(writer, b"secret"), os.close(writer))).start()
    assert files.read_small("pipe") == b"secret"


@pytest.mark.parametrize(
    "command",
    [
        "status -a hunter2",
        "status --password=hunter2",
        "ping redis://:hunter2@127.0.0.1:1",
        "switchover m default:hunter2@127.0.0.1:1",
        "sentinel://127.0.0.1/m?sentinel_password=hunter2",
        "check sentinel.conf --password hunter2",
        "check sentinel.conf --requirepass=hunter2",
    ],
)
def test_a_misplaced_password_is_not_quoted(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    Path("sentinel.conf").write_text(MONITOR)
    assert "hunter2" not in refusal(capsys, *command.split())


@pytest.mark.parametrize(
    "arguments",
    [("m", ["redis://:hunter2@a:1"]), ("m", ["me:hunter2@a"]), ("m", "sentinel://:hunter2@a"), (":hunter2@a/m",)],
)
def test_follow_master_does_not_quote_a_misplaced_url(arguments: tuple) -> None:
    with pytest.raises(ValueError, match="sentinel") as raised:
        follow_master(*arguments)
    assert "hunter2" not in str(raised.value)


def test_a_malformed_notification_url_is_not_named() -> None:
    (receiver,) = receivers_of(Notify(urls=("mailto:me:hunter2@a?click=https://b",)))
    assert receiver.name == "url 1"


@pytest.mark.parametrize("line", ["bad{}directive 1", "include a{}b", "sentinel monitor a{}b 127.0.0.1 1 0"])
def test_errors_about_a_file_are_plain_text(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    Path("sentinel.conf").write_text(line.format(HIDDEN))
    assert not set(HIDDEN) & set(refusal(capsys, "check", "sentinel.conf"))


def test_json_for_a_terminal_has_the_same_meaning() -> None:
    text = f"Zürich\\{HIDDEN}"
    shown = plain_json(json.dumps(text, ensure_ascii=False))
    assert shown.isprintable()
    assert "ü" in shown
    assert json.loads(shown) == text


def test_a_file_that_is_no_acl_file_gets_a_short_error(capsys: pytest.CaptureFixture[str]) -> None:
    Path("sentinel.conf").write_text(f"port 0\nunixsocket s\n{MONITOR}aclfile commands\n")
    Path("commands").write_text("SET a 1\n" * 1000)
    said = refusal(capsys, "check", "sentinel.conf")
    assert "commands:21: too many errors" in said
    assert "commands:22" not in said
