"""What all tests share: the order of the run, and a plain word at its end on what was left out."""

from __future__ import annotations

import gc
import os
import re
import signal
import sys
from collections import Counter

import hypothesis
import pytest
import trio

# No test fails because the machine is busy, or because of the examples that one run happens to draw.
hypothesis.settings.register_profile("no deadline", deadline=None, derandomize=True)
hypothesis.settings.register_profile("quick", deadline=None, max_examples=25)  # `make quick` tries others
hypothesis.settings.load_profile("no deadline")
os.environ["TRIO_SENTINEL_PROFILE"] = "none"  # no test may reach the sentinels in the developer's own profile

OLDER = re.compile(r"redis[-_]?[67]", re.IGNORECASE)


def pytest_configure() -> None:
    """A shell that runs the tests in the background makes them ignore SIGINT. What they start would ignore it as well,
    and a test of Ctrl-C would wait for ever."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_itemcollected(item: pytest.Item) -> None:
    """`make test` uses the bundled Valkey. The variants of its tests for older servers belong to `make long`."""
    if item.get_closest_marker("needs_redis7") or (item.get_closest_marker("real") and OLDER.search(item.name)):
        item.add_marker("long")


@pytest.hookimpl(trylast=True)  # after pytest has grouped the tests by their fixtures
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Tests without servers first: they show a broken rule before any server is started. Among the others the slow
    ones come first, so that the run does not end with one process working alone."""

    def place(item: pytest.Item) -> int:
        if item.get_closest_marker("real") is None:
            return 0
        return 2 if item.get_closest_marker("slow") is None else 1

    items.sort(key=place)


def pytest_collection_finish() -> None:
    """The simulator allocates quickly, and each full garbage collection would walk through all collected tests."""
    # Hypothesis keeps its generator in a thread-local dictionary, and would warn if that were already frozen.
    hypothesis.find(hypothesis.strategies.none(), lambda _: True)
    gc.freeze()
    gc.set_threshold(50_000)


def pytest_sessionfinish() -> None:
    """A sentinel that stops lets its scripts run on. Unless they are reaped, Python warns of them when it exits."""

    async def poll(script: trio.Process) -> None:
        script.poll()

    for script in getattr(sys.modules.get("trio_sentinel.adapters.processes"), "_abandoned", ()):
        trio.run(poll, script)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """One line for each cause of skipped tests, such as a missing program. ``-rs`` lists the tests."""
    causes = Counter(one.longrepr[2].removeprefix("Skipped: ") for one in terminalreporter.stats.get("skipped", []))
    for cause, count in sorted(causes.items()):
        terminalreporter.write_line(f"{count:4} skipped: {cause}")
