"""The ready-made alert rules and the Grafana dashboard read what /metrics has."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.unit.web.http import open_port

DEPLOY = Path(__file__).resolve().parents[3] / "docs" / "deploy"


@pytest.mark.parametrize("file", ["alerts.yaml", "grafana.json"])
async def test_ready_made_files_name_only_metrics_that_exist(tmp_path: Path, file: str) -> None:
    async with open_port(tmp_path) as port:
        text = (await port.ask("/metrics")).body.decode()
    given = set()
    for name, kind in re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE):
        given |= {f"{name}_{end}" for end in ("bucket", "sum", "count")} if kind == "histogram" else {name}
    named = set(re.findall(r"\b(?:redis|trio)_\w+", (DEPLOY / file).read_text())) - {"redis_exporter"}
    assert len(named) >= 8
    assert named - given == set()
