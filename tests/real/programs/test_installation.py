"""A plain installation, without extras and outside the checkout. pip downloads the dependencies."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.harness.lab import MASTER, Kind, Lab, Monitor
from tests.lab.harness.processes import REPOSITORY
from trio_sentinel.cli.first_words import all_commands

pytestmark = [pytest.mark.real, pytest.mark.long]


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Installs a requirement into an empty environment. The lab's sentinels and `run` then use that."""
    monkeypatch.delenv("PYTHONPATH", raising=False)
    monkeypatch.chdir(tmp_path)

    def install(requirement: object) -> None:
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", "plain"], check=True)
        subprocess.run([sys.executable, "-m", "pip", "--python", "plain", "install", "-q", requirement], check=True)
        monkeypatch.setenv("PATH", str(tmp_path / "plain/bin"), prepend=os.pathsep)
        monkeypatch.setattr(Kind, "command", lambda _, conf: [str(tmp_path / "plain/bin/trio-sentinel"), str(conf)])

    return install


def wheel() -> Path:
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", Path.cwd()]
    subprocess.run(build, cwd=REPOSITORY, check=True)
    return next(Path.cwd().glob("*.whl"))


def git_url() -> str:
    if not (REPOSITORY / ".git").exists():
        pytest.skip("this is not a git checkout")
    return f"git+{REPOSITORY.as_uri()}"


def run(line: str) -> tuple[int, str]:
    words = ["trio-sentinel", *line.split()]
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert "Traceback" not in done.stderr, done.stderr
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize("source", [wheel, git_url])
def test_it_replaces_a_killed_master(lab: Lab, install, source) -> None:
    install(source())
    servers = lab.trio_of_servers()
    sentinels = lab.quorum([Kind.OURS] * 3, Monitor(servers[0].port))
    servers[0].ask("SET", "order", "1")
    lab.wait_until(lambda: all(one.ask("EXISTS", "order") for one in servers), "the replicas have the write")
    servers[0].kill()
    master, _ = lab.wait_agreement(sentinels, servers)
    assert master is not servers[0]
    assert master.ask("INCR", "order") == 2
    status, history = run(f"history 127.0.0.1:{sentinels[0].port}")
    assert status == 0 and MASTER in history


def test_every_command_starts_or_names_its_extra(install) -> None:
    install(wheel())
    for command in all_commands():
        assert run(f"{command} --help")[0] == 0, command
    Path("sentinel.conf").write_text("port 0\nunixsocket sentinel.sock\n")
    Path("web.toml").write_text('[http]\nlisten = "127.0.0.1:9"\n')
    for line in ("check sentinel.conf", "export sentinel.conf", "completion bash", "simulate --seeds 1..1"):
        assert run(line)[0] == 0, line
    Path("sentinel.toml").write_text('[notify]\nurls = ["json://127.0.0.1:9"]\n')
    for line, extra in {
        "demo": "demo",
        "init shop 10.0.0.1 10.0.0.2 10.0.0.3 --setup durable": "init",
        "simulate --full --seeds 1..1": "simulate",
        "sentinel.conf --extras web.toml": "web",
        "notify-test sentinel.conf": "notify",
    }.items():
        status, output = run(line)
        assert status and f"[{extra}]" in output, f"{line}: {output}"
