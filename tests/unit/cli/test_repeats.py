"""A ``switchover`` or ``rescue`` that is repeated moves the master only once."""

from __future__ import annotations

from typing import Any

import pytest
import trio
from trio.testing import MockClock

from trio_sentinel.cli import operator_commands
from trio_sentinel.cli.client.repeats import promote_once
from trio_sentinel.model.reasons.reason import Reason
from trio_sentinel.reports.switchover import SwitchoverReport
from trio_sentinel.wire.replies import ErrorText

OLD = {"ip": "10.0.0.1", "port": "6379", "flags": "master", "role-reported": "master"}
NEW = OLD | {"ip": "10.0.0.2"}
RUNNING = OLD | {"flags": "master,failover_in_progress"}
SILENT = OLD | {"last-ping-sent": "500"}


class Sentinel:
    """Describes the master as `first` for a second and as `then` afterwards, and refuses the first command."""

    def __init__(self, first: dict[str, str], then: dict[str, str], *, has_majority: bool = True) -> None:
        self.first, self.then, self.has_majority, self.sent = first, then, has_majority, 0

    async def ask(self, *_: str) -> object:
        return self.first if trio.current_time() < 1 else self.then

    async def ask_and_wait(self, words: tuple[str, ...], _: float) -> object:
        assert "PLAN" in words
        return {"master": "m", "result": "unchanged"} if self.has_majority else ErrorText("NOQUORUM")

    async def send(self) -> SwitchoverReport:
        self.sent += 1
        if self.sent > 1:
            return SwitchoverReport(master="m", result="moved")
        reason = Reason(code="inprog" if self.first is RUNNING else "err", text="")
        return SwitchoverReport(master="m", result="refused", reasons=(reason,))


def result(sentinel: Any, command: str, *options: str) -> str:
    given = operator_commands.read(command, ["m", *options])
    return trio.run(promote_once, sentinel.send, given, sentinel, 10, clock=MockClock(autojump_threshold=0)).result


@pytest.mark.parametrize("command", ["switchover", "rescue"])
@pytest.mark.parametrize(("then", "expected"), [(NEW, "unchanged"), (OLD, "moved"), (RUNNING, "refused")])
def test_it_is_sent_again_only_if_the_running_one_fails(command: str, then: dict[str, str], expected: str) -> None:
    assert result(Sentinel(RUNNING, then), command) == expected


def test_a_move_to_another_server_does_not_count_for_a_named_target() -> None:
    assert result(Sentinel(RUNNING, NEW), "switchover", "--to", "10.0.0.3") == "moved"


def test_a_rescue_does_not_report_a_master_that_may_not_be_one() -> None:
    assert result(Sentinel(SILENT, OLD), "rescue") == "unchanged"
    assert result(Sentinel(SILENT, SILENT), "rescue") == "refused"
    assert result(Sentinel(SILENT, OLD | {"role-reported": "slave"}), "rescue") == "refused"
    assert result(Sentinel(OLD, OLD, has_majority=False), "rescue") == "refused"
