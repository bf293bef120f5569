"""What Prometheus reads."""

from __future__ import annotations

import re
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import trio
from prometheus_client.parser import text_string_to_metric_families

from tests.unit.web.http import open_port
from trio_sentinel.model.values import RunId
from trio_sentinel.reports.history import JournalEntry
from trio_sentinel.web import metrics
from trio_sentinel.web.metrics import Counters

PAGE = Path(__file__).parents[3] / "docs" / "metrics.md"
ROW = re.compile(r"^- `((?:redis|trio_sentinel)_\w+)([{\w,}]*)`", re.MULTILINE)
NAME = 'odd"\\name'


async def test_prometheus_reads_every_metric_of_the_page(tmp_path: Path) -> None:
    """Names and labels; those of redis_exporter must not change, because dashboards are made for them."""
    odd = f"sentinel monitor '{NAME}' 127.0.0.1 9 1"
    async with open_port(tmp_path, odd) as port:
        answer = await port.ask("/metrics")
    assert answer.headers["content-type"] == metrics.CONTENT_TYPE
    families = list(text_string_to_metric_families(answer.body.decode()))
    described = {name: set(re.findall(r"\w+", labels)) for name, labels in ROW.findall(PAGE.read_text())}
    counted = {f"{family.name}_total" if family.type == "counter" else family.name: family for family in families}
    assert counted.keys() == described.keys()
    for name, family in counted.items():
        for sample in family.samples:
            assert sample.labels.keys() - {"le"} == described[name], name
    watched = {sample.labels["master_name"] for sample in counted["redis_sentinel_master_status"].samples}
    assert watched == {"mymaster", NAME}


def test_a_failover_is_counted_once_with_its_phases() -> None:
    at = datetime(2026, 1, 1, tzinfo=UTC)
    number = 0

    def entry(event: str, **fields: Any) -> JournalEntry:
        nonlocal number
        number += 1
        here = {"host": "10.0.0.1", "port": 6379, "instance_type": "master"}
        later = at + timedelta(seconds=number)
        return JournalEntry(id=number, at=later, event=event, master="m", fields={**here, **fields})

    switch = {"old_host": "10.0.0.1", "old_port": 6379, "new_host": "10.0.0.2", "new_port": 6379, "config_epoch": 1}
    counters = Counters(RunId("a" * 40))
    counters.receive([entry("+sdown"), entry("+odown", sentinels_down=2, quorum=2)])
    counters.receive([entry("+try-failover", epoch=1, mode="automatic"), entry("+elected-leader")])
    counters.receive([entry("+selected-slave"), entry("+promoted-slave"), entry("+failover-end")])
    assert counters.failovers("m", "switched") == 0
    counters.receive([entry("+switch-master", **switch), entry("+sdown")])
    assert (counters.failovers("m", "switched"), counters.failovers("m", "given-up")) == (1, 0)
    counts = {
        sample.labels["phase"]: sample.value
        for family in counters.collect()
        for sample in family.samples
        if sample.name == "trio_sentinel_failover_phase_seconds_count"
    }
    assert counts == dict.fromkeys(metrics.PHASES, 1)
    counters.keep(set())
    assert counters.failovers("m", "switched") == 0


@pytest.mark.skipif(shutil.which("promtool") is None, reason="promtool is not installed")
async def test_promtool_finds_nothing_wrong_but_a_name_of_redis_exporter(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        text = (await port.ask("/metrics")).body
    done = await trio.run_process(["promtool", "check", "metrics"], stdin=text, capture_stderr=True, check=False)
    name = "redis_sentinel_master_setting_down_after_milliseconds"
    assert done.stderr.decode() == f'{name} use base unit "seconds" instead of "milliseconds"\n'
