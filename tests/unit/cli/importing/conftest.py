"""The fixture `both`: an old and a new deployment in memory."""

import pytest

pytest.register_assert_rewrite("tests.unit.cli.importing.deployments")

from tests.unit.cli.importing.deployments import Deployments  # noqa: E402


@pytest.fixture
def both(monkeypatch, capsys):
    return Deployments(monkeypatch, capsys)
