"""``trio-sentinel check`` and the start agree: what would be refused is a problem, what may change is a warning."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from tests.unit.cli.test_cli import run
from trio_sentinel.adapters.network import open_listeners
from trio_sentinel.errors import StartupError
from trio_sentinel.wire.conf.directives import Directives

MASTER = "sentinel monitor m 10.0.0.5 6379 2\n"
SECRET = "5ca1ab1e" * 4


@pytest.fixture
def conf(tmp_path: Path) -> Path:
    (path := tmp_path / "sentinel.conf").write_text("port 14999\nbind 127.0.0.1\n" + MASTER)
    return path


@pytest.mark.long
@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ("bind 127.0.0.1,127.0.0.2", "separated by spaces, not commas"),
        ("bind 127.0.0.1 # only here", "Comments need a line of their own"),
        ("logfile nothere/log", "Can't open the log file"),
        ("unixsocket nothere/sock", "Failed opening Unix socket nothere/sock: No such file or directory"),
        ("tls-port 14998", "No tls-cert-file configured!"),
        ("tls-port 14998\ntls-auth-clients no\ntls-cert-file x.crt\ntls-key-file x.key", "Failed to load certificate"),
    ],
)
def test_what_prevents_a_start_is_a_problem(conf: Path, lines: str, problem: str) -> None:
    conf.write_text(conf.read_text() + lines + "\n")
    status, out, err = run("check", str(conf), cwd=conf.parent)
    assert (status, problem in err, problem in out) == (1, True, True), err
    assert "Check logs" not in err
    status, out, err = run(str(conf), cwd=conf.parent)
    assert status == 1


def test_what_may_be_right_elsewhere_is_a_warning(conf: Path) -> None:
    status, out, err = run("check", str(conf), "--bind", "203.0.113.7")
    assert (status, out.partition("\n")[0]) == (0, f"{conf}: valid, with warnings")
    assert "203.0.113.7: this host does not have that address" in err


def test_a_taken_port_is_only_noted(tmp_path: Path) -> None:
    """Mostly the sentinel of this file has it."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        (path := tmp_path / "sentinel.conf").write_text(f"port {port}\nbind 127.0.0.1\n{MASTER}")
        status, out, err = run("check", str(path))
        assert (status, err) == (0, "")
        assert f"port {port} is in use" in out
        with pytest.raises(StartupError, match="Address already in use"):
            open_listeners(Directives(port=port, bind=("127.0.0.1",)))


@pytest.mark.long
@pytest.mark.parametrize("secret", [SECRET, f"\ufeff{SECRET}\r\n", f'# of the team\n"{SECRET}"\n'])
def test_the_fingerprint_of_a_secret_is_shown_and_never_the_secret(conf: Path, secret: str) -> None:
    conf.with_name("sentinel.toml").write_text('[peers]\nsecret_file = "secret"\n')
    conf.with_name("secret").write_text(secret)
    status, out, err = run("check", str(conf))
    assert (status, err) == (0, "")
    assert "fingerprint must match on all sentinels: 23ee368b5a39" in out
    assert SECRET not in out


@pytest.mark.long
@pytest.mark.parametrize("name", ["sentinel.conf", "sentinel.toml", "users.acl", "more.conf"])
def test_a_byte_order_mark_is_skipped_in_every_file(conf: Path, name: str) -> None:
    texts = {
        "sentinel.conf": conf.read_text() + "aclfile users.acl\ninclude more.conf\n",
        "sentinel.toml": 'log_format = "json"\n',
        "users.acl": "user default on nopass ~* &* +@all\n",
        "more.conf": "timeout 10\n",
    }
    for one, text in texts.items():
        conf.with_name(one).write_text(text, encoding="utf-8-sig" if one == name else "utf-8")
    assert run("check", str(conf), cwd=conf.parent)[::2] == (0, "")
    conf.with_name(name).write_text(texts[name], encoding="utf-16")
    status, _, err = run("check", str(conf), cwd=conf.parent)
    assert (status, "save it as UTF-8" in err) == (1, True), err


def test_lines_may_end_as_on_an_old_mac(conf: Path) -> None:
    """Otherwise a comment at the beginning would be the whole file, and nothing would be monitored."""
    conf.write_bytes(b"# ours\r" + conf.read_bytes().replace(b"\n", b"\r"))
    status, out, _ = run("check", str(conf))
    assert (status, "master m at 10.0.0.5:6379" in out) == (0, True)


def test_it_tells_when_a_crash_counts(conf: Path) -> None:
    conf.with_name("sentinel.toml").write_text("[detect]\ncrash_after = 0.25\n")
    assert "  a master that refuses connections for 0.25 s is marked as down\n" in run("check", str(conf))[1]


def test_a_service_for_a_master_that_nobody_knows_is_a_warning(conf: Path) -> None:
    conf.with_name("sentinel.toml").write_text('[kubernetes]\nservices = {x = "redis-master"}\n')
    status, out, err = run("check", str(conf))
    assert (status, "points the Service redis-master to x" in out) == (0, True)
    assert "the Service redis-master will not be updated: the master x is not monitored" in err
