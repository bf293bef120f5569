"""The backoff of a service that raises, and what operators read meanwhile."""

from __future__ import annotations

from itertools import pairwise

import pytest
import trio
import trio.testing

from trio_sentinel.runtime.optional_services import STABLE_S, OptionalServices


async def test_the_delay_doubles_and_is_reset_by_a_stable_run(autojump_clock: trio.testing.MockClock) -> None:
    lines: list[str] = []
    reports: list[str | None] = []
    starts: list[float] = []

    async def serve() -> None:
        starts.append(trio.current_time())
        if len(starts) == 8:
            await trio.sleep(STABLE_S + 40)
        if len(starts) < 9:
            raise KeyError("s3cret")

    await OptionalServices(lambda level, line: lines.append(line), reports.append).run("HTTP", serve)
    assert [after - before for before, after in pairwise(starts)] == [1, 2, 4, 8, 16, 30, 30, STABLE_S + 40 + 1]
    assert reports == ["HTTP (KeyError)", None, "HTTP (KeyError)"]
    assert lines[0] == "Optional service failed: HTTP: KeyError: 's3cret'. Restarting it in 1 s"
    assert lines.count("Traceback (most recent call last):") == 2


async def test_in_the_simulator_an_exception_propagates() -> None:
    services = OptionalServices(lambda level, line: None, lambda failed: None, restarts=False)

    async def serve() -> None:
        raise KeyError

    with pytest.raises(KeyError):
        await services.run("journal", serve)
    with pytest.raises(KeyError):
        services.guarded("journal", {}.pop)("missing")
