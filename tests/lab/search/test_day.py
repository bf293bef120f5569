"""What a day reports. Only ``init`` is real: no host boots, nothing connects, and a stub runs the other commands."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from tests.lab.harness.generated import Generated, Host, Programs
from tests.lab.harness.machines import Machine
from tests.lab.harness.waiting import Wrong
from tests.lab.search import day, schedule
from tests.lab.search.summary import Outcome
from tests.lab.search.timeline import TRACEBACK, Timeline

PRODUCT = """
import os, runpy, signal, sys
if sys.argv[1] == {command!r}:
    {fault}
elif sys.argv[1] == "init":
    runpy.run_module("trio_sentinel", run_name="__main__")
"""
CRASH = "raise KeyError('injected')"


@pytest.fixture
def play(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Outcome]:
    """Plays a day that consists of `act`, with a product that runs `fault` for `command`."""
    machines = [Machine(name, "", f"10.0.0.{n}", tmp_path / "day" / name) for n, name in enumerate("abcd", 1)]
    monkeypatch.setattr(Machine, "command", lambda _, *words: [*words])
    monkeypatch.setattr(Host, "boot", Mock())
    monkeypatch.setattr(Generated, "call", Mock(side_effect=OSError))
    monkeypatch.setattr(day, "open_machines", lambda *_: nullcontext(machines))
    monkeypatch.setattr(day, "Hardware", Mock())
    schedule.save(schedule.draw(7, 2, hosts=3), tmp_path / "schedule.json")

    def play(act: Callable[[Generated, Timeline], object], command: str = "", fault: str = CRASH) -> Outcome:
        monkeypatch.setattr(day, "Player", lambda site, _, timeline, __: Mock(play=lambda: act(site, timeline)))
        product = [sys.executable, "-c", PRODUCT.format(command=command, fault=fault)]
        return day.play(tmp_path, Programs("no-server", product), tmp_path / "day")

    return play


@pytest.mark.parametrize("command", ["init", "switchover"])
def test_a_command_that_crashes_is_a_finding(play, command: str) -> None:
    (finding,) = play(lambda site, _: [site.operate("switchover") for _ in range(2)], command).findings
    assert finding.kind == "traceback"
    assert finding.text.startswith(f"`{command}`")
    assert finding.text.endswith("KeyError: 'injected'")


@pytest.mark.parametrize(
    "fault", ["sys.exit('no answer')", "os.kill(os.getpid(), signal.SIGKILL)", "raise KeyboardInterrupt"]
)
def test_a_command_that_fails_or_is_killed_is_no_finding(play, fault: str) -> None:
    assert not play(lambda site, _: site.operate("drain"), "drain", fault).findings


def test_a_hang_hides_no_traceback(play, tmp_path: Path) -> None:
    def hang(site: Generated, timeline: Timeline) -> None:
        timeline.add(site.hosts[0], "sentinel", TRACEBACK)
        raise Wrong("it has not started")

    assert [one.kind for one in play(hang, "history").findings] == ["hang", "traceback", "traceback"]
    assert "KeyError: 'injected'" in (tmp_path / "timeline.txt").read_text()


@pytest.mark.parametrize("has_recovered", [True, False])
def test_a_stale_read_outside_the_guarantee_is_listed(monkeypatch: pytest.MonkeyPatch, has_recovered: bool) -> None:
    monkeypatch.setattr(day, "commands", MagicMock())
    monkeypatch.setattr(day, "Clients", lambda *_: Mock(writes=[], stale_reads=[1]))
    monkeypatch.setattr(day.Player, "_dataset", lambda *_: {})
    site, hardware = MagicMock(hosts=[Mock()]), Mock(has_had_io_threads=False, emptied=lambda _: 2)
    site.operate.return_value = Mock(returncode=1, stdout='{"data_losses": [], "reason": "data-conflict"}')
    outcome = Outcome(day=schedule.Day(seed=1, setup="durable", server="valkey", fsync_ms=[0, 0, 0], rounds=[]))
    player = day.Player(site, hardware, Mock(), outcome)
    if has_recovered:
        player._judge({})
    else:
        player._judge_outage("no master")
    assert not outcome.findings
    assert outcome.excuses[-1].startswith("stale reads outside the guarantee")
