"""The sentinels' reports of data loss, against what the simulated servers really dropped."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Any

import pytest

from trio_sentinel.model.events import DataLossAssessed
from trio_sentinel.sim.fast.data import Dataset
from trio_sentinel.sim.fast.node import Node
from trio_sentinel.sim.fast.replication import Start
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import run_options


def lacks(new: Dataset, old: Dataset) -> bool:
    """Whether `new` lacks a write of `old`."""
    mine, theirs = ({**one.lineage, one.branch: one.offset} for one in (old, new))
    return max((min(end, theirs[branch]) for branch, end in mine.items() if branch in theirs), default=0) < old.offset


def compare(monkeypatch: pytest.MonkeyPatch, seeds: Iterable[int]) -> Counter[str]:
    """Raises for a wrong report; returns how many of each kind were compared."""
    dropped: dict[tuple[str, str], list[tuple[bool, int | None]]] = defaultdict(list)
    begin = Node._begin

    def spy(node: Any, start: Start) -> None:
        former = node.feed.source.stream.former
        if start.full:
            size = node.stream.offset - former[1] if former is not None and former[0] == node.replid else None
            dropped[node.address.host, node.replid].append((lacks(start.data, node.data), size))
        begin(node, start)

    monkeypatch.setattr(Node, "_begin", spy)
    compared = Counter[str]()
    for seed in seeds:
        dropped.clear()
        for recorded in run_options(draw(seed)).event_log:
            event = recorded.event
            if not isinstance(event, DataLossAssessed) or not event.loss.exact:
                continue
            loss = event.loss
            for had_writes, size in dropped[event.subject.host, loss.replid][-1:]:
                assert loss.verdict != ("none" if had_writes else "lost"), (seed, event)
                assert size is None or max(0, size) == loss.bytes, (seed, event, size)
                compared[loss.verdict] += 1
    return compared


@pytest.mark.slow
@pytest.mark.long
def test_exact_reports_agree_with_the_ground_truth(monkeypatch: pytest.MonkeyPatch) -> None:
    compared = compare(monkeypatch, (*range(1, 41), 78))
    assert compared["lost"] + compared["possible"] and compared["none"]
