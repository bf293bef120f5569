"""The fixture ``lab``, as in ``tests/real``."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.harness.lab import Lab, open_lab


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    """A fresh lab. After the test no sentinel may have written a traceback or ended by itself."""
    with open_lab(tmp_path) as opened:
        yield opened
        complaints = opened.complaints()
    assert not complaints, "\n".join(complaints)
