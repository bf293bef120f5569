"""Applying a change and rolling it back, with a fake systemd and fake servers."""

from __future__ import annotations

import itertools
import os
import signal
from contextlib import nullcontext, suppress
from pathlib import Path

import pytest
import trio
from attrs import define, field
from msgspec.structs import replace

from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import record, servers, services, system
from trio_sentinel.provision.install.__main__ import until_signal
from trio_sentinel.provision.install.installer import apply_or_roll_back
from trio_sentinel.provision.install.record import Copy, Installed, read_record
from trio_sentinel.provision.manifest import Service

SERVER = Service(
    kind="server", unit="server", ports=(1,), master="shop", reads_at_start=frozenset(), reloads=frozenset()
)


@define
class Host:
    """Its server exits if it starts with the configuration ``bad``. It stands for `Live` too."""

    conf: Path
    runs_with: str = ""
    starts: int = 0
    stays_down: bool = False
    refusal: str = ""
    masters: list[str] = field(factory=list)

    def systemctl(self, verb: str, *units: str) -> None:
        if verb == "stop":
            self.runs_with = ""
        if verb == "start":
            self.starts, self.runs_with = self.starts + 1, self.conf.read_text()

    async def release(self, server: Service) -> str:
        return self.refusal

    async def has_unsafe_successor(self, server: Service) -> bool:
        return False

    async def why_not_in_sync(self, server: Service) -> str:
        self.runs_with = "" if self.runs_with == "bad" and self.stays_down else self.runs_with
        self.starts += self.runs_with == "bad"  # systemd restarts it
        return "Connection refused" if self.runs_with in ("bad", "") else ""

    async def install(self, text: str) -> None:
        installed = read_record() or Installed()
        installed.keep_previous()
        file = Copy(content=text.encode(), mode=0o600, owner=(os.getuid(), os.getgid()))
        installed.replace_files({str(self.conf): file}, {})
        applier = services.Services(record=installed, live=self, timeout_s=5, force=False)
        await apply_or_roll_back(applier, [replace(SERVER, reads_at_start=frozenset({text}))])


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, autojump_clock: object) -> Host:
    fake = Host(tmp_path / "server.conf")
    monkeypatch.setattr(record, "RECORD", tmp_path / "installed.json")
    monkeypatch.setattr(record, "LINKS", ())
    monkeypatch.setattr(servers, "write_working_conf", lambda master: None)
    monkeypatch.setattr(system, "systemctl", fake.systemctl)
    monkeypatch.setattr(system, "is_active", lambda unit: bool(fake.runs_with))
    monkeypatch.setattr(system, "invocation_of", lambda unit: str(fake.starts))
    monkeypatch.setattr(system, "replaced_programs", lambda unit: [])
    monkeypatch.setattr(system, "log_of", lambda unit, since: "its last words")
    return fake


async def test_a_server_that_exits_gets_its_previous_files_back(host: Host) -> None:
    await host.install("first")
    await host.install("second")
    with pytest.raises(Refused, match=r"its last words\nThe change was rolled back"):
        await host.install("bad")
    assert (host.conf.read_text(), host.runs_with) == ("second", "second")


async def test_a_refusal_is_passed_on_and_its_files_do_not_count_as_the_previous_ones(host: Host) -> None:
    await host.install("first")
    host.refusal = "The replica is drained"
    with pytest.raises(Refused, match="The replica is drained\nserver was not restarted"):
        await host.install("bad")
    host.refusal = ""
    with pytest.raises(Refused, match="rolled back"):
        await host.install("bad")
    assert host.runs_with == "first"


async def test_a_rollback_that_does_not_help_says_so(host: Host) -> None:
    await host.install("first")
    host.conf.write_text("bad")
    host.stays_down = True
    with pytest.raises(Refused, match="the host has not recovered"):
        await host.install("bad")


async def test_a_first_installation_that_fails_shows_the_log(host: Host) -> None:
    with pytest.raises(Refused, match=r"its last words$"):
        await host.install("bad")


async def test_files_that_never_worked_are_not_restored(host: Host) -> None:
    for _ in range(2):
        with pytest.raises(Refused, match=r"its last words$"):
            await host.install("bad")


class Killed(BaseException):
    """Stands for SIGKILL."""


async def is_killed(host: Host, text: str, step: int) -> bool:
    """Install `text`, and end after that many writes and commands. False if there are fewer."""
    steps = itertools.count()

    def fatal(function):
        def call(*words, **options) -> None:
            function(*words, **options)
            if next(steps) == step:
                raise Killed

        return call

    with pytest.MonkeyPatch.context() as patch, suppress(Killed, Refused):
        patch.setattr(system, "systemctl", fatal(system.systemctl))
        patch.setattr(record, "write_file", fatal(record.write_file))
        await host.install(text)
    return next(steps) > step


@pytest.mark.long
@pytest.mark.parametrize("reboots", [False, True])
@pytest.mark.parametrize(("killed", "then"), [("new", "new"), ("new", "old"), ("bad", "bad"), ("bad", "old")])
async def test_the_next_run_completes_or_undoes_one_that_was_killed_at_any_step(
    host: Host, monkeypatch: pytest.MonkeyPatch, killed: str, then: str, reboots: bool
) -> None:
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)
    for step in itertools.count():
        await host.install("old")
        if not await is_killed(host, killed, step):
            break
        if reboots:
            host.systemctl("start")
        with pytest.raises(Refused, match="rolled back") if then == "bad" else nullcontext():
            await host.install(then)
        assert host.runs_with == host.conf.read_text() == then.replace("bad", "old"), step


async def test_a_repeated_run_changes_nothing(host: Host) -> None:
    await host.install("first")
    before = host.starts, host.conf.stat().st_ino, read_record()
    await host.install("first")
    assert (host.starts, host.conf.stat().st_ino, read_record()) == before


async def test_a_sentinel_that_reached_no_majority_is_checked_again(host: Host, monkeypatch) -> None:
    async def alone(self: Host, sentinel: Service) -> str:
        return "no majority"

    monkeypatch.setattr(Host, "why_no_majority", alone, raising=False)
    monkeypatch.setitem(globals(), "SERVER", replace(SERVER, kind="sentinel"))
    await host.install("first")
    for _ in range(2):
        with pytest.raises(Refused, match="no majority"):
            await host.install("second")
    assert host.starts == 2


async def test_a_lost_connection_does_not_prevent_a_rollback(host: Host, monkeypatch) -> None:
    def fail(*words: object, **options: object) -> None:
        raise BrokenPipeError

    await host.install("first")
    with monkeypatch.context() as patch:
        patch.setattr("sys.stdout.write", fail)
        with pytest.raises(Refused, match="rolled back"):
            await host.install("bad")


async def test_a_signal_takes_effect_at_the_next_wait() -> None:
    done = []

    async def work() -> None:
        signal.raise_signal(signal.SIGTERM)
        done.append("start")
        await trio.sleep_forever()

    with pytest.raises(KeyboardInterrupt):
        await until_signal(work)
    assert done == ["start"]
