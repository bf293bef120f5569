"""The commands that give standing orders, at a deployment of real servers and sentinels, one of which is gone."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from types import SimpleNamespace
from typing import Any

import pytest
import trio

from tests.lab.harness.waiting import wait_until
from trio_sentinel.adapters import lookup
from trio_sentinel.cli import main, operator_commands, switchover
from trio_sentinel.cli.client import names, overrides
from trio_sentinel.client.connection import Connection, NoAnswer
from trio_sentinel.model.values import Address
from trio_sentinel.testing import LocalDeployment
from trio_sentinel.wire.operator.value_types import MAX_REASON
from trio_sentinel.wire.replies import ErrorText

pytestmark = pytest.mark.real


@pytest.fixture(scope="module")
def deployment() -> Iterator[LocalDeployment]:
    with LocalDeployment(down_after=0.5) as deployment:
        yield deployment


def run(capsys: pytest.CaptureFixture[str], *words: str) -> tuple[int, Any]:
    status = main([*words, "--json"])
    return status, json.loads(capsys.readouterr().out)


def at(deployment: LocalDeployment, number: int) -> str:
    return str(deployment.sentinels[number])


@pytest.mark.parametrize(
    "words",
    [
        ("pause", "", "--for", "1h"),
        ("resume", ""),
        ("drain", ""),
        ("return", ""),
        ("forget", "mymaster", ""),
        ("switchover", "mymaster", "--to", ""),
        ("rescue", ""),
    ],
    ids=lambda words: words[0],
)
def test_an_unset_variable_is_refused(
    words: tuple[str, ...], deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="3"):
        main([*words, at(deployment, 0)])
    assert "is empty" in capsys.readouterr().err


@pytest.mark.parametrize("options", [("--for", "31d"), ("--for", "1h", "--reason", "\N{ROCKET}" * MAX_REASON)])
def test_the_plan_refuses_what_the_command_refuses(
    options: tuple[str, ...], deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    words = ["pause", "mymaster", at(deployment, 0), *options]
    planned = main([*words, "--plan"]), capsys.readouterr()
    assert planned == (main(words), capsys.readouterr())
    assert planned[0] == 3


def test_a_long_pause_names_its_last_day_and_has_its_reason_on_one_line(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    _, done = run(capsys, "pause", "mymaster", at(deployment, 0), "--for", "2d", "--reason", "new\nkernel\n")
    run(capsys, "resume", "mymaster", at(deployment, 0))
    assert re.search(r"until \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC", done["text"])
    assert done["orders"][0]["origin"]["reason"] == "new kernel"


def test_a_pause_holds_everywhere_until_it_is_ended_anywhere(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    plan = run(capsys, "pause", "mymaster", at(deployment, 0), "--for", "30m", "--plan")
    assert (plan[0], plan[1]["orders"]) == (0, [])
    status, done = run(capsys, "pause", "mymaster", at(deployment, 0), "--for", "30m", "--reason", "new switch")
    assert status == 0
    (order,) = done["orders"]
    assert all(one["knows"] for one in order["others"])
    for number in range(3):
        _, report = run(capsys, "status", at(deployment, number), "--only")
        (reason,) = report["masters"][0]["failover"]["reasons"]
        assert reason["code"] == "paused"
        assert "new switch" in reason["text"]
    assert run(capsys, "resume", "mymaster", at(deployment, 2))[0] == 0
    _, report = run(capsys, "status", at(deployment, 1), "--only")
    assert report["masters"][0]["failover"]["possible"]
    assert "not paused" in run(capsys, "resume", "mymaster", at(deployment, 1))[1]["text"]


def test_a_resume_ends_the_pause_or_says_what_does(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    where = at(deployment, 0)
    run(capsys, "pause", "--all", where, "--for", "5m")
    run(capsys, "pause", "mymaster", where, "--for", "5m")
    for _ in range(2):
        status, told = run(capsys, "resume", "mymaster", where)
        assert (status, "still paused" in told["text"], "resume --all" in told["text"]) == (1, True, True)
    run(capsys, "pause", "mymaster", where, "--for", "5m")
    assert run(capsys, "resume", "--all", where)[0] == 0
    assert "not paused" in run(capsys, "resume", "mymaster", where)[1]["text"]


def test_a_short_pause_names_the_longer_one_that_stays(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    where = at(deployment, 0)
    run(capsys, "pause", "mymaster", where, "--for", "2h", "--reason", "new switch")
    for more in (("--plan",), ()):
        status, done = run(capsys, "pause", "mymaster", where, "--for", "3s", *more)
        assert (status, "already paused" in done["text"], "new switch" in done["text"]) == (0, True, True)
    assert "new switch" in run(capsys, "resume", "mymaster", where)[1]["text"]


def test_status_takes_the_name_of_a_master(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lookup, "ask_system", lambda host: None)
    _, report = run(capsys, "status", "mymaster", at(deployment, 0), "--only")
    assert ([one["name"] for one in report["masters"]], report["asked"]) == (["mymaster"], [])


@pytest.mark.parametrize("command", ["pause", "resume", "forget", "switchover", "rescue"])
def test_a_wrong_name_is_answered_with_the_right_ones(
    command: str, deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    more = {"pause": ("--for", "5m"), "forget": ("10.0.0.1:1",)}.get(command, ())
    assert main([command, "mymastr", *more, at(deployment, 0)]) > 0
    told = capsys.readouterr()
    assert "It monitors mymaster" in told.out + told.err


def test_nobody_forgets_who_answers(deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]) -> None:
    replica = next(one for one in deployment.servers if one != deployment.master)
    for more in ((), ("--plan",)):
        status, refused = run(capsys, "forget", "mymaster", str(replica), at(deployment, 0), *more)
        assert status == 3
        assert refused["error"]["text"]


def test_a_plan_to_drain_promises_what_would_happen(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    """All servers are on this machine, so the master can leave its port, and not the machine."""
    where = at(deployment, 0)
    status, planned = run(capsys, "drain", str(deployment.master), where, "--plan")
    assert (status, planned["problems"]) == (0, [])
    assert planned["text"].endswith("masters that would move: mymaster")
    status, planned = run(capsys, "drain", "127.0.0.1", where, "--plan")
    assert (status, planned["problems"][0]["code"]) == (1, "master-there")
    assert planned["text"].endswith("masters that would move: none")
    assert run(capsys, "drain", "10.0.0.77", where, "--plan")[0] == 3


@pytest.mark.parametrize("refusal", ["NOSUCHHOST In any words", "ERR No server is known there"], ids=["code", "0.1.0"])
def test_a_machine_can_be_given_by_name(refusal: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Where the sentinels know its address only."""

    async def ask(_: Any, *words: str) -> None:
        if words[1] not in ("10.0.0.2", "10.0.0.2:6379", "[fd00::2]:6379"):
            raise NoAnswer(Address("10.0.0.1", 26379), overrides.refusal_of(ErrorText(refusal)))

    async def known_as(word: str) -> str:
        return await names.machine(SimpleNamespace(where=Address("10.0.0.1", 26379)), word)  # type: ignore[arg-type]

    found = {"shop2": ("10.0.0.2",), "shop6": ("fd00::9", "fd00::2"), "localhost": ("127.0.0.1",)}
    monkeypatch.setattr(names, "ask_system_for_all", lambda host: found.get(host, ()))
    monkeypatch.setattr(overrides, "ask", ask)
    assert trio.run(known_as, "shop2") == "10.0.0.2"
    assert trio.run(known_as, "shop2:6379") == "10.0.0.2:6379"
    assert trio.run(known_as, "shop6:6379") == "[fd00::2]:6379"
    for unknown in ("localhost", "shop3", "10.0.0.3"):
        with pytest.raises(NoAnswer):
            trio.run(known_as, unknown)


def test_a_machine_is_ready_again_however_its_address_is_written(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    where, server = at(deployment, 0), next(one for one in deployment.servers if one != deployment.master)
    assert run(capsys, "drain", str(server), where)[0] == 0
    assert f"Active drains: {server}" in run(capsys, "return", str(deployment.master), where)[1]["text"]
    assert "is back" in run(capsys, "return", f"[{server.host}]:{server.port}", where)[1]["text"]


@pytest.mark.parametrize(("minority", "status", "asked"), [({0}, 0, 2), ({0, 1}, 1, 2), (set(), 0, 1)])
def test_the_next_sentinel_is_asked_after_one_in_a_minority(
    minority: set[int],
    status: int,
    asked: int,
    deployment: LocalDeployment,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ask, places = Connection.ask_and_wait, set()

    async def partitioned(self: Connection, words: Sequence[str], seconds: float) -> Any:
        if "PLAN" in words:
            places.add(self.where)
            if str(self.where) in {at(deployment, number) for number in minority}:
                return ErrorText("NOQUORUM This sentinel is in a minority")
        return await ask(self, words, seconds)

    monkeypatch.setattr(Connection, "ask_and_wait", partitioned)
    for words in (("drain", str(deployment.master)), ("resume", "mymaster"), ("switchover", "mymaster")):
        places.clear()
        assert (run(capsys, *words, at(deployment, 0), at(deployment, 1), "--plan")[0], len(places)) == (status, asked)


def test_asking_the_sentinel_on_the_host_of_a_replica_prints_a_note(capsys: pytest.CaptureFixture[str]) -> None:
    async def ask(*words: str) -> Any:
        return [["ip", "10.0.0.3"]] if "REPLICAS" in words else ["10.0.0.1", "6379"]

    async def ask_all(questions: Any) -> list[Any]:
        return [await ask(*words) for words in questions]

    def note(*words: str) -> str:
        connection = SimpleNamespace(ask=ask, ask_all=ask_all, where=Address("10.0.0.3", 26379))
        given = operator_commands.read("switchover", ["mymaster", *words])
        trio.run(switchover._note_possible_target, given, connection)  # type: ignore[arg-type]
        return capsys.readouterr().err

    assert "switchover mymaster --to 10.0.0.3" in note("10.0.0.3")
    for clear in (["10.0.0.3:26379"], ["10.0.0.1"], ["10.0.0.3", "10.0.0.2"], ["10.0.0.3", "--to", "10.0.0.2"]):
        assert note(*clear) == ""


@pytest.mark.parametrize(
    "words",
    [
        ("pause", "mymaster"),
        ("pause", "--for", "30m"),
        ("pause", "mymaster", "--for", "soon"),
        ("pause", "mymaster", "--all", "--for", "30m"),
        ("resume", "127.0.0.1:1"),
        ("forget", "127.0.0.1:1", "127.0.0.1:2"),
        ("forget", "mymaster"),
        ("switchover",),
    ],
)
def test_what_is_missing_is_named(words: tuple[str, ...], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        main(words)
    assert ended.value.code == 3
    told = capsys.readouterr().err
    assert f"Try: trio-sentinel {words[0]} --help" in told
    assert "required: HOST" not in told, "there is a usual sentinel"


@pytest.mark.parametrize("more", [("--plan",), ()])
def test_a_replica_that_this_sentinel_has_not_found_yet_is_waited_for(
    more: tuple[str, ...],
    deployment: LocalDeployment,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """`status` shows it as soon as one of them knows it."""
    replica = next(one for one in deployment.servers if one != deployment.master)
    ask, asked = Connection.ask_and_wait, []

    async def ask_for_another_one_first(self: Connection, words: Sequence[str], seconds: float) -> Any:
        asked.append(words)
        there = len(asked) > 2
        return await ask(self, [word if there or word != str(replica.port) else "1" for word in words], seconds)

    monkeypatch.setattr(Connection, "ask_and_wait", ask_for_another_one_first)
    monkeypatch.setattr(switchover, "LOOK_AGAIN_S", 0.01)
    status, report = run(capsys, "switchover", "mymaster", at(deployment, 0), "--to", str(replica), *more)
    assert (status, report["result"], len(asked)) == (0, "possible" if more else "moved", 3)


@pytest.mark.parametrize(("seconds", "warns"), [("45000", False), ("90000", True)])
def test_status_warns_of_a_pause_of_days(
    seconds: str, warns: bool, deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(capsys, "pause", "mymaster", "--for", f"{seconds}s", at(deployment, 0))[0] in (0, 1)
    main(["status", at(deployment, 0)])
    shown = " ".join(capsys.readouterr().out.split())
    run(capsys, "resume", "mymaster", at(deployment, 0))
    assert "Active overrides" in shown
    assert ("WARNING: it lasts" in shown) == warns


@pytest.mark.long
@pytest.mark.parametrize("durable", [0, 1])
def test_forget_says_if_a_holder_stays_listed_in_an_outage(durable: int, capsys: pytest.CaptureFixture[str]) -> None:
    with LocalDeployment(durable=durable) as made:
        master, replica, _ = made.servers
        assert run(capsys, "pause", "mymaster", "--for", "1h", at(made, 0))[0] == 0
        made.kill(master)
        made.kill(replica)
        words = ("forget", "mymaster", str(replica), at(made, 0))
        wait_until(lambda: run(capsys, *words, "--plan")[0] == 0, "the replica is marked as down")
        assert ("is still listed" in run(capsys, *words)[1]["text"]) == bool(durable)


def test_a_repeated_drain_keeps_its_reason(deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]) -> None:
    words = (str(next(one for one in deployment.servers if one != deployment.master)), at(deployment, 0))
    first, second = (run(capsys, "drain", *words, *more)[1] for more in (("--reason", "kernel"), ()))
    run(capsys, "return", *words)
    assert first["orders"][0]["origin"] == second["orders"][0]["origin"]


@pytest.mark.long
def test_forgetting_a_sentinel_by_its_address_can_be_repeated(capsys: pytest.CaptureFixture[str]) -> None:
    with LocalDeployment(down_after=0.5) as made:
        words = ("forget", "mymaster", at(made, 2), at(made, 0))
        made.kill(made.sentinels[2])
        wait_until(lambda: run(capsys, *words)[0] == 0, "the sentinel is forgotten")
        assert run(capsys, *words)[0] == 0


def test_a_rescue_succeeds_if_there_is_a_master(
    deployment: LocalDeployment, capsys: pytest.CaptureFixture[str]
) -> None:
    status, report = run(capsys, "rescue", "mymaster", at(deployment, 0))
    assert (status, report["result"], report["new_address"]) == (0, "unchanged", str(deployment.master))
