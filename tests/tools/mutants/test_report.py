"""A report can be continued: what was noticed is counted again, and the rest is tried again."""

from __future__ import annotations

import json
from pathlib import Path

from .__main__ import PACKAGE, again, earlier_results, is_caught, sample
from .report import Result, as_json, table


def test_a_report_is_continued(tmp_path: Path) -> None:
    folder = PACKAGE / "model" / "decide"
    caught, missed = sample([folder], 2, seed=1)
    file = tmp_path / "report.json"
    results = [Result(caught, "tests"), Result(missed, "survived")]
    file.write_text(json.dumps({"mutants": [as_json(one) for one in results]}))
    earlier = earlier_results(file)
    assert [one.key for one in again([folder], earlier)] == [missed.key]
    assert [is_caught(one) for one in earlier] == [True, False]
    assert table(earlier, ["trio_sentinel/model"]) == table(results, ["trio_sentinel/model"])
