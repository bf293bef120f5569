"""Each check is counted: as a judgement, or as an abstention with its reason."""

from __future__ import annotations

import re

import pytest

from trio_sentinel.sim.cli.command import main
from trio_sentinel.sim.properties.broken import Broken, Judgements, judging, require, require_unless
from trio_sentinel.sim.search.full_runs import run_full_options
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.runs import run_options


def test_an_exemption_is_counted_and_is_no_judgement() -> None:
    with judging(counts := Judgements()):
        require_unless(None, True, 7, "holds")
        require_unless("an excuse", False, 7, "is not judged")
        with pytest.raises(Broken, match="property 7: is broken"):
            require_unless(None, False, 7, "is broken")
    require(True, 7, "belongs to no run")
    assert (counts.judged, counts.abstained) == ({7: 2}, {(7, "an excuse"): 1})


def test_availability_is_judged_with_our_sentinels_and_not_with_stock_ones() -> None:
    ours, mixed = (
        run_options(Options(seed=1, faults_ms=0, stable_ms=0, down_after_ms=3000, members=members)).judgements
        for members in ((), ("redis 7",))
    )
    assert (ours.judged[35] > 0, ours.abstained[35, "some sentinels are stock"]) == (True, 0)
    assert (mixed.judged[35], mixed.abstained[35, "some sentinels are stock"] > 0) == (0, True)


def test_the_checks_in_the_tasks_of_daemons_are_counted() -> None:
    assert run_full_options(Options(seed=1, faults_ms=0, stable_ms=0)).judgements.judged[7] > 0


@pytest.mark.long
def test_a_search_with_coverage_shows_the_counts(capsys: pytest.CaptureFixture[str]) -> None:
    main(["--seeds", "1..2", "--jobs", "1", "--coverage", "--no-shrink"])
    assert re.search(r"^  replay +[1-9][\d,]* +0$", capsys.readouterr().out, re.MULTILINE)
