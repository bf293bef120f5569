"""Fixtures for the tests that replay seeds."""

import pytest

from trio_sentinel.model import saves
from trio_sentinel.sim.fast import saver


@pytest.fixture
def fixed_save_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each save draws a random number, so some seeds reach their faults only with the timing that found them: a
    delay of 50 ms, also for the saves that durable mode never delays."""
    monkeypatch.setattr(saves, "ABOUT_HOLDERS", ())
    monkeypatch.setattr(saver, "join_ms", lambda _: 50)
