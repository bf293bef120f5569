"""Fixtures for the tests that replay seeds."""

import pytest

from trio_sentinel.model import saves
from trio_sentinel.sim.fast import saver


@pytest.fixture
def fixed_save_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each save draws a random number, so some seeds reach their faults only if saves are delayed by 50 ms."""
    monkeypatch.setattr(saves, "ABOUT_HOLDERS", ())
    monkeypatch.setattr(saver, "join_ms", lambda _: 50)
