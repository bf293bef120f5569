"""The command line, RESP and the library accept and refuse the same input."""

from __future__ import annotations

import shlex
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from tests.unit.library.test_embedding import config
from trio_sentinel import Address, CommandRefused, Sentinel, open_sentinel
from trio_sentinel.cli import main, operator_commands
from trio_sentinel.model.effects import Answer
from trio_sentinel.model.inputs import RollCallAsked, StandingOrderAsked, StandingOrderEndAsked, SwitchoverAsked
from trio_sentinel.model.values import Origin
from trio_sentinel.wire import resp
from trio_sentinel.wire.operator import value_types as types
from trio_sentinel.wire.operator.commands import WITH_ACTION
from trio_sentinel.wire.operator.declaration import Argument, OperatorCommand

ACCEPTED = "reached the model"
LONG, WIDE = "x" * (types.MAX_REASON + 1), "\N{ROCKET}" * types.MAX_REASON
REPLICA = Address("10.0.0.2", 6379)

CASES: list[tuple[str, str, Callable[[Sentinel], Awaitable[object]], str]] = [
    ("pause orders --for 30m", "PAUSE orders 1800", lambda s: s.pause("orders", 1800), ACCEPTED),
    ("pause --all --for 1d", "PAUSE * 24h", lambda s: s.pause(None, 86_400), ACCEPTED),
    ("pause orders --for 1h30m", "PAUSE orders '1.5 hours'", lambda s: s.pause("orders", 5400), ACCEPTED),
    ("pause orders --for 10min", "PAUSE orders 600000ms", lambda s: s.pause("orders", 600), ACCEPTED),
    ("pause * --for 90s", "PAUSE * 90s", lambda s: s.pause("*", 90), ACCEPTED),
    ("pause '' --for 1h", "PAUSE '' 1h", lambda s: s.pause("", 3600), "The master name is empty"),
    ("pause a\x07 --for 1h", "PAUSE a\x07 1h", lambda s: s.pause("a\x07", 3600), "control characters"),
    (
        f"pause orders --for 1h --reason {WIDE}",
        f"PAUSE orders 1h REASON {WIDE}",
        lambda s: s.pause("orders", 3600, reason=WIDE),
        "too long for a line",
    ),
    (
        "forget orders 10.0.0.9:1 --reason 'a\nb'",
        "FORGET orders 10.0.0.9:1 EVERYWHERE REASON 'a\nb'",
        lambda s: s.forget("orders", "10.0.0.9:1", reason="a\nb"),
        "No replica and no other sentinel",
    ),
    ("forget orders ''", "FORGET orders '' EVERYWHERE", lambda s: s.forget("orders", ""), "sentinel is empty"),
    ("resume ''", "RESUME ''", lambda s: s.resume(""), "The master name is empty"),
    ("drain 127.0.0.1:9 --timeout 60", "DRAIN 127.0.0.1:9 TIMEOUT 60000", lambda s: s.drain("127.0.0.1:9"), ACCEPTED),
    ("drain ${HOST}", "DRAIN ${HOST}", lambda s: s.drain("${HOST}"), "Not a valid host"),
    ("drain ''", "DRAIN ''", lambda s: s.drain(""), "The host is empty"),
    ("return 127.0.0.1", "RETURN 127.0.0.1", lambda s: s.end_drain("127.0.0.1"), ACCEPTED),
    ("return 10.0.0.1:65536", "RETURN 10.0.0.1:65536", lambda s: s.end_drain("10.0.0.1:65536"), "Invalid port"),
    ("switchover orders", "SWITCHOVER orders", lambda s: s.switchover("orders"), ACCEPTED),
    (
        "switchover orders --reason 'a\tb' --timeout 2 --to 10.0.0.2:6379",
        "SWITCHOVER orders reason 'a\tb' timeout 2000 to 10.0.0.2 6379",
        lambda s: s.switchover("orders", to=REPLICA, within=2, reason="a\tb"),
        ACCEPTED,
    ),
    (
        "switchover orders --timeout 1.999",
        "SWITCHOVER orders TIMEOUT 1999",
        lambda s: s.switchover("orders", within=1.999),
        "TIMEOUT must be between",
    ),
    (
        "switchover orders --timeout 601",
        "SWITCHOVER orders TIMEOUT 601000",
        lambda s: s.switchover("orders", within=601),
        "TIMEOUT must be between",
    ),
    (
        "switchover orders --to a\x07:1",
        "SWITCHOVER orders TO a\x07 1",
        lambda s: s.switchover("orders", to=Address("a\x07", 1)),
        "control characters",
    ),
    ("rescue orders --reason why", "RESCUE orders REASON why", lambda s: s.rescue("orders", reason="why"), ACCEPTED),
    ("rescue ''", "RESCUE ''", lambda s: s.rescue(""), "The master name is empty"),
    (
        f"rescue orders --reason {LONG}",
        f"RESCUE orders REASON {LONG}",
        lambda s: s.rescue("orders", reason=LONG),
        "REASON has more than",
    ),
]


def test_each_command_has_a_case() -> None:
    assert {typed.split()[0] for typed, *_ in CASES} == set(WITH_ACTION)


@pytest.mark.parametrize(("typed", "sent", "call", "result"), CASES, ids=[ascii(case[0][:40]) for case in CASES])
async def test_all_three_make_the_same_request_or_get_the_same_error(
    typed: str,
    sent: str,
    call: Callable[[Sentinel], Awaitable[object]],
    result: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    requests: list[object] = []

    def record(_: object, make: Callable[[int], Any], reply: Callable[[Answer], None]) -> None:
        asked = make(0)
        if isinstance(asked, RollCallAsked):  # the command line tries host names with a dry run
            reply(Answer(0, None))
            return
        assert isinstance(asked, SwitchoverAsked | StandingOrderAsked | StandingOrderEndAsked)
        asked = replace(asked, origin=Origin(reason=asked.origin.reason))
        requests.append(asked if isinstance(asked, SwitchoverAsked) else replace(asked, wall_ms=0))
        reply(Answer(0, f"ERR {ACCEPTED}"))

    def command_line(where: str) -> str:
        try:
            assert main([*shlex.split(typed), where, "--json"]) != 0
        except SystemExit as ended:
            assert ended.code == 3  # noqa: PT017 - either way of ending is right
        return "".join(capsys.readouterr())

    async with open_sentinel(config(tmp_path)) as sentinel:
        monkeypatch.setattr(type(sentinel._running.bridge), "ask", record)
        with pytest.raises(CommandRefused, match=result) as refused:
            await call(sentinel)
        async with await trio.open_tcp_stream("127.0.0.1", sentinel.ports[0]) as client:
            await client.send_all(resp.bulks(["SENTINEL", *shlex.split(sent)]))
            assert await client.receive_some() == resp.error(str(refused.value))
        assert refused.value.text in await trio.to_thread.run_sync(command_line, f"127.0.0.1:{sentinel.ports[0]}")
    assert requests == (requests[:1] * 3 if result == ACCEPTED else [])
    assert bool(requests) == (result == ACCEPTED)


WORDS = st.text("ab.1*$ \n\x07\u00e9", max_size=4) | st.sampled_from(["plan", "REASON", "EVERYWHERE", LONG])


def values_of(argument: Argument) -> st.SearchStrategy[tuple[Any, str]]:
    """Good and bad values, each with its spelling on the command line."""
    match argument.type:
        case types.Flag():
            return st.just((True, ""))
        case types.Timeout():
            return st.integers(-1, 700_000).map(lambda ms: (ms, str(ms / 1000)))
        case types.Duration():
            return st.integers(1, 10**7).map(lambda seconds: (seconds * 1000, f"{seconds}s"))
        case types.Server():
            return st.builds(Address, WORDS.filter(bool), st.integers(0, 70_000)).map(lambda to: (to, str(to)))
    return WORDS.map(lambda word: (word, word))


@pytest.mark.long
@pytest.mark.parametrize("command", WITH_ACTION.values(), ids=WITH_ACTION)
@given(data=st.data())
def test_all_three_read_any_values_alike(command: OperatorCommand, data: st.DataObject) -> None:
    values, typed = {}, []
    for one in command.arguments:
        if not one.token or one.cli_default is not None or data.draw(st.booleans()):
            values[one.name], text = data.draw(values_of(one))
            typed.append(one.flag if isinstance(one.type, types.Flag) else f"{one.flag}={text}" if one.flag else text)

    def read_by(read: Callable[[], Any]) -> object:
        try:
            found = read()
        except CommandRefused, SystemExit:
            return None
        return {one.name: found[one.name] for one in command.arguments}

    argv = tuple(map(resp.encode, ("SENTINEL", *command.words(values))))
    library = read_by(lambda: command.check(**values))
    assert read_by(lambda: vars(operator_commands.read(command.name, typed))) == library
    if values.get("timeout_ms") != 0:  # `words` leaves out a default, and DRAIN does not wait by default
        assert read_by(lambda: command.parse(argv)) == library
