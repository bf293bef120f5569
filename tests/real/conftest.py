"""The fixture ``lab``, the marks of the real scenarios, and what a failure report shows."""

from __future__ import annotations

import gc
import warnings
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.harness.lab import Kind, Lab, open_lab
from tests.lab.harness.servers import redis7_missing


def pytest_runtest_setup(item: pytest.Item) -> None:
    missing = redis7_missing()
    if missing is not None and item.get_closest_marker("needs_redis7") is not None:
        pytest.skip(missing)
    if item.get_closest_marker("ours_only") is not None and Kind.OURS.runs_as is not Kind.OURS:
        pytest.skip(f"a {Kind.OURS.runs_as.value} sentinel stands in for ours and has this defect")


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    """A fresh lab. After the test no sentinel may have written a traceback or ended by itself."""
    with open_lab(tmp_path) as opened:
        yield opened
        complaints = opened.complaints()
    assert not complaints, "\n".join(complaints)


@pytest.fixture
def refused_clients() -> Iterator[None]:
    """Client libraries can leave a socket open when its TLS handshake is refused. Its warning must not fail whichever
    test is running when it is collected."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", ResourceWarning)
        yield
        gc.collect()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any]:
    outcome = yield
    report = outcome.get_result()
    opened = getattr(item, "funcargs", {}).get("lab")
    if report.when == "call" and report.failed and isinstance(opened, Lab):
        report.sections.extend(opened.records())
