"""``trio-sentinel simulate``: many seeds, the run of one seed, a finding made shorter, and a plan of the user's own."""

from __future__ import annotations

import io
import itertools
import re
import shlex
from collections import Counter
from pathlib import Path

import pytest

from tests.sim.properties.defects import DEFECTS
from trio_sentinel.cli import main as cli
from trio_sentinel.model.diagnosis.layout import warnings
from trio_sentinel.model.events import Event, VoteSaved
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.sim import incidents
from trio_sentinel.sim.cli.arguments import CANNOT
from trio_sentinel.sim.cli.command import main
from trio_sentinel.sim.cli.plans import show_results
from trio_sentinel.sim.cli.screen import Screen
from trio_sentinel.sim.cli.seeds import FOUND, show_totals
from trio_sentinel.sim.cli.timelines import EVENT_TEXTS, timeline
from trio_sentinel.sim.incidents import INCIDENTS, IncidentResults, Sample, Task, recommendations
from trio_sentinel.sim.plan import Plan, distribute, parse_zones
from trio_sentinel.sim.search.options import Options, draw, parse
from trio_sentinel.sim.search.report import NEEDS_OPERATOR, NO_FINAL_FAILOVER, NOT_RECOVERED, Report
from trio_sentinel.sim.search.runs import run_options
from trio_sentinel.sim.search.shrinking import shrink
from trio_sentinel.sim.search.soaks import Totals

pytestmark = pytest.mark.slow

QUICK = MasterSettings(quorum=2, down_after_ms=1000, failover_timeout_ms=3000)


# ---------------------------------------------------------------- seeds


def test_options_are_told_in_one_line_and_read_again() -> None:
    for seed in range(100):
        assert parse(draw(seed).text) == draw(seed)


@pytest.mark.parametrize("text", ["", "[1]", '{"seed":1,"moons":2}', "{}"])
def test_other_words_are_no_options(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--replay", text]) == CANNOT
    assert capsys.readouterr().err


def test_a_seed_is_told_with_a_column_for_each_process(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli(["simulate", "--seed", "1", "--plain"]) == 0
    lines = capsys.readouterr().out.splitlines()
    header = next(line for line in lines if line.split()[:1] == ["seconds"])
    names = header.split()[1:]
    assert names[: draw(1).sentinels] == [f"s{n + 1}" for n in range(draw(1).sentinels)]
    assert any("*** repair" in line for line in lines)
    for line in lines:
        if "starts, epoch" in line:
            assert line.index("starts") in {header.index(name) for name in names}
    assert lines[-1] == "OK: seed 1: every property held"


@pytest.mark.long
def test_a_run_with_host_names_is_told_with_short_names_too(capsys: pytest.CaptureFixture[str]) -> None:
    seed = next(seed for seed in range(100) if draw(seed).named)
    assert main(["--seed", str(seed), "--plain"]) == 0
    told = capsys.readouterr().out
    assert main(["--replay", draw(seed).text, "--plain"]) == 0
    assert capsys.readouterr().out == told
    options = Options(seed=1, named=True, weights=(("kill server", 1),), faults_ms=15_000)
    assert main(["--replay", options.text, "--plain"]) == 0
    head, _, rows = capsys.readouterr().out.partition("seconds")
    assert "a1 db1.a.example:6379" in head
    assert re.search(r"kill server: a\d for", rows)
    assert re.search(r"  a\d is a master", rows)
    assert ".example" not in rows


def test_a_wrong_name_is_told_with_the_short_name_of_where_it_leads() -> None:
    options = Options(seed=3, named=True, weights=(("wrong name", 1),), pause_ms=500, faults_ms=10_000)
    rows = list(timeline(run_options(options)))
    assert any(re.search(r"wrong name: a\d resolves to a\d", row) for row in rows)


@pytest.mark.long
def test_host_names_are_left_out_when_the_failure_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    DEFECTS["the quorum alone makes a leader"].plant(monkeypatch)
    report = next(
        report for seed in range(200) if draw(seed).named and (report := run_options(draw(seed))).number == "9"
    )
    shorter = shrink(report, runs=60, seconds=60)
    assert shorter.number == "9"
    assert not shorter.options.named


@pytest.mark.long
def test_a_search_tells_how_much_it_did(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--seeds", "1..2", "--jobs", "1"]) == 0
    assert "every property held in 2 runs" in capsys.readouterr().out


def test_a_search_says_when_it_had_no_time_for_a_run(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--seconds", "0", "--jobs", "2"]) == 0
    assert "before any run finished" in capsys.readouterr().out


def test_a_search_tells_of_how_many_runs_liveness_was_not_demanded(capsys: pytest.CaptureFixture[str]) -> None:
    tally = Totals()
    for seed, reason in enumerate(
        ("needs an operator: none", NOT_RECOVERED, None, "needs an operator: none", NO_FINAL_FAILOVER)
    ):
        tally.add(Report(options=Options(seed=seed), coverage=Counter({"TILT": 1} | ({reason: 1} if reason else {}))))
    show_totals(tally, Screen())
    lines = capsys.readouterr().out.splitlines()
    assert "       2  needs an operator: none" in lines
    assert f"       1  {NOT_RECOVERED}" in lines
    assert f"       1  {NO_FINAL_FAILOVER}" in lines
    assert lines[-1] == "OK: every property held in 5 runs; 4 did not recover (above)"


def test_a_dead_end_is_told_with_its_reason() -> None:
    seen = Counter({"TILT": 2, f"{NEEDS_OPERATOR}nobody eligible": 1})
    assert (
        "no recovery, no final failover (needs an operator: nobody eligible)"
        in Report(options=Options(seed=1), coverage=seen).line
    )
    assert (
        "recovered after 1000 ms, final failover in 700 ms, "
        in Report(options=Options(seed=1), recovery_ms=1000, final_failover_ms=700).line
    )


@pytest.mark.long
def test_a_finding_is_shown_made_shorter_and_can_be_replayed(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    DEFECTS["the quorum alone makes a leader"].plant(monkeypatch)
    assert main(["--seeds", "0", "--jobs", "1"]) == FOUND
    out = capsys.readouterr().out
    assert "! seed 0: property 9" in out
    words = shlex.split(next(line for line in out.splitlines() if "--replay" in line))
    assert words[:2] == ["trio-sentinel", "simulate"]
    assert main(words[2:]) == FOUND
    assert "property 9" in capsys.readouterr().out


@pytest.mark.long
def test_what_is_left_of_a_failure_breaks_the_same_property_with_less(monkeypatch: pytest.MonkeyPatch) -> None:
    DEFECTS["a report of the master being down is counted as a vote"].plant(monkeypatch)
    report = next(report for seed in range(30) if (report := run_options(draw(seed))).broken and report.faults)
    shorter = shrink(report, runs=40, seconds=60)
    assert shorter.number == report.number
    assert run_options(shorter.options).broken == shorter.broken
    before, after = report.options, shorter.options
    assert len(shorter.faults) < len(report.faults) or after.faults_ms < before.faults_ms
    assert (after.sentinels, after.masters, after.replicas) <= (before.sentinels, before.masters, before.replicas)


def test_a_run_without_a_finding_cannot_be_made_shorter() -> None:
    with pytest.raises(ValueError, match="seed 1: no property is violated"):
        shrink(run_options(draw(1)))


# ---------------------------------------------------------------- plans


def _plan(*, sentinels: int = 3, replicas: int = 2, zones: int = 1, **others: object) -> Plan:
    servers_at, sentinels_at = distribute(zones, replicas=replicas, sentinels=sentinels)
    given = {"settings": QUICK, "servers": servers_at, "sentinels": sentinels_at, "min_replicas": 1} | others
    return Plan(**given)  # type: ignore[arg-type]


def _placed(words: str) -> Plan:
    servers_at, sentinels_at = parse_zones(words)
    return Plan(settings=QUICK, servers=servers_at, sentinels=sentinels_at, min_replicas=1)


def test_places_are_written_as_letters() -> None:
    assert parse_zones("ms, rs,rss") == ((0, 1, 2), (0, 1, 2, 2))
    for wrong in ("rs,rs", "mms", "m,r", "mx,s"):
        with pytest.raises(ValueError, match=r"exactly one m|invalid letter"):
            parse_zones(wrong)


def test_a_good_plan_raises_no_doubts() -> None:
    assert list(warnings(_plan(zones=3))) == []


@pytest.mark.parametrize(
    ("plan", "word"),
    [
        (_plan(sentinels=1, settings=MasterSettings(quorum=1)), "one sentinel"),
        (_plan(sentinels=2), "two sentinels"),
        (_plan(sentinels=4, settings=MasterSettings(quorum=3)), "even number"),
        (_plan(settings=MasterSettings(quorum=4)), "can never agree that the master is down"),
        (_plan(settings=MasterSettings(quorum=3)), "more than a majority"),
        (_plan(settings=MasterSettings(quorum=1)), "quorum 1: a single sentinel"),
        (_plan(replicas=0, min_replicas=0), "nothing to promote"),
        (_plan(replicas=1), "one replica"),
        (_plan(min_replicas=0), "min-replicas-to-write is not set"),
        (_plan(min_replicas=2), "when any replica is down, no write is accepted"),
        (_plan(min_replicas=3), "no write is ever accepted"),
        (_placed("m,rsss,r"), "all sentinels are in zone 2"),
        (_placed("mss,rs,r"), "without zone 1 is 1 sentinel left, and a leader needs 2 votes"),
        (_placed("mrrs,s,s"), "all servers are in zone 1"),
        (_plan(latency_ms=(100, 300)), "two round trips"),
        (_plan(settings=MasterSettings(quorum=2, down_after_ms=400, failover_timeout_ms=9000)), "one slow answer"),
        (_plan(settings=MasterSettings(quorum=2, down_after_ms=300_000)), "starts only 300 s after the master fails"),
        (_plan(settings=MasterSettings(quorum=2, down_after_ms=4000, failover_timeout_ms=5000)), "is aborted"),
        (_plan(settings=MasterSettings(quorum=2, failover_timeout_ms=8)), "can be aborted before its answer"),
        (_plan(replicas=3, settings=MasterSettings(quorum=2, parallel_syncs=2)), "all 2 other replicas"),
        (_placed("mrs,rs,s"), "without zone 1 is 1 server left, a master with no replicas"),
        (_placed("ms,rrs,s"), "without zone 2 is 1 server left, a master with no replicas"),
        (_placed("mrs,rs,s"), "zone 1 has the master and 1 replica, enough for"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_questionable_plan_is_questioned(plan: Plan, word: str) -> None:
    assert any(word in warning for warning in warnings(plan))


def test_what_makes_no_difference_is_not_questioned() -> None:
    """Zones that may be lost, replicas that would be left, latency between zones where there is one."""
    assert list(warnings(_placed("mss,rs,rss"))) == []
    assert list(warnings(_plan(zone_latency_ms=500))) == []
    assert list(warnings(_plan(settings=MasterSettings(quorum=2, parallel_syncs=5)))) == []


@pytest.mark.parametrize(
    "wrong",
    [
        {"servers": ()},
        {"sentinels": ()},
        {"sentinels": (0,) * 251},
        {"servers": (0, -1)},
        {"settings": MasterSettings(quorum=0)},
        {"settings": MasterSettings(quorum=1, down_after_ms=0)},
        {"settings": MasterSettings(quorum=1, failover_timeout_ms=0)},
        {"latency_ms": (5, 1)},
        {"zone_latency_ms": -1},
        {"min_replicas": -1},
    ],
    ids=str,
)
def test_what_no_plan_can_be_is_refused(wrong: dict[str, object]) -> None:
    with pytest.raises(ValueError, match=r"must be|numbered"):
        Plan(**{"settings": QUICK, **wrong})  # type: ignore[arg-type]


def _sample(plan: Plan, incident: str, seed: int = 1) -> Sample:
    return incidents.sample(Task(plan, incident, seed))


def test_a_dead_master_is_replaced_within_little_more_than_the_time_of_silence() -> None:
    sample = _sample(_plan(), "power")
    assert sample.recovered_ms is not None
    assert 900 < sample.recovered_ms < 3000
    assert not sample.needs_operator


def test_a_healthy_master_stays() -> None:
    sample = _sample(_plan(), "pause")
    assert not sample.replaced
    assert not sample.false_failover


@pytest.mark.long
@pytest.mark.parametrize(("quorum", "replaced"), [(1, True), (2, False)])
def test_with_quorum_1_one_bad_connection_replaces_a_healthy_master(quorum: int, replaced: bool) -> None:
    """As the warning says: the others vote for every candidate that asks, whatever they see themselves
    (protocol/failover.md 2.2)."""
    settings = MasterSettings(quorum=quorum, down_after_ms=1000, failover_timeout_ms=3000)
    sample = _sample(_plan(settings=settings), "half blind")
    assert sample.false_failover is replaced


@pytest.mark.long
def test_two_sentinels_with_quorum_1_elect_nobody_when_they_are_parted() -> None:
    """Not two masters either: a majority of two is two."""
    settings = MasterSettings(quorum=1, down_after_ms=1000, failover_timeout_ms=3000)
    sample = _sample(_plan(sentinels=2, zones=2, settings=settings), "zone cut off")
    assert not sample.replaced
    assert sample.needs_operator


def test_two_sentinels_of_which_one_is_gone_are_a_dead_end_as_the_warning_says() -> None:
    sample = _sample(_plan(sentinels=2), "degraded")
    assert sample.needs_operator
    assert sample.recovered_ms is None


@pytest.mark.long
def test_the_advice_about_min_replicas_is_worth_following() -> None:
    """A zone of the master and its client alone: what is written there is lost, and much less with the setting."""
    patient = MasterSettings(quorum=2, down_after_ms=15_000, failover_timeout_ms=20_000)
    lost = [_sample(_plan(zones=3, min_replicas=n, settings=patient), "zone cut off").lost for n in (0, 1)]
    assert lost[1] < lost[0] - 50


@pytest.mark.long
def test_a_client_whose_zone_has_no_sentinel_goes_on_writing_to_the_master_that_it_knows() -> None:
    """As one with a connection does: what it writes is lost like that of any other."""
    servers, sentinels = parse_zones("m,rs,rs,s")
    sample = _sample(Plan(settings=QUICK, servers=servers, sentinels=sentinels), "zone cut off")
    assert sample.recovered_ms is not None
    assert sample.lost > 100


def test_a_cut_off_sentinel_stops_nobody_who_knows_the_master() -> None:
    settings = MasterSettings(quorum=1, down_after_ms=1000, failover_timeout_ms=3000)
    assert _sample(_plan(sentinels=1, settings=settings), "sentinel cut off").unavailable_ms < 1000


@pytest.mark.long
def test_what_min_replicas_to_write_does_to_zones_is_as_the_warnings_say() -> None:
    plan = _placed("mrs,rs,s")
    assert _sample(plan, "zone power").needs_operator
    assert _sample(plan, "zone cut off").lost > 500
    assert not _sample(_placed("ms,rs,rs"), "zone power").needs_operator


@pytest.mark.long
def test_a_short_failover_timeout_costs_attempts_as_the_warning_says() -> None:
    servers, sentinels = parse_zones("ms,rs,rs")
    times = {}
    for timeout_ms in (300, 3000):
        settings = MasterSettings(quorum=2, down_after_ms=2400, failover_timeout_ms=timeout_ms)
        plan = Plan(settings=settings, servers=servers, sentinels=sentinels, zone_latency_ms=300, min_replicas=1)
        assert any("aborted before" in warning for warning in warnings(plan)) is (timeout_ms == 300)
        times[timeout_ms] = [_sample(plan, "power", seed).recovered_ms or 10**6 for seed in range(8)]
    costs_ms = [short - usual for short, usual in zip(times[300], times[3000], strict=True)]
    assert max(costs_ms) > 2 * 600, "a retry takes two round trips"
    assert max(times[300]) < 10**6, "the limit doubles, so no failover is prevented"


def _results(plan: Plan, incident: str, runs: int) -> IncidentResults:
    results = IncidentResults(plan)
    for seed in range(runs):
        results.add(_sample(plan, incident, seed))
    return results


@pytest.mark.long
def test_writes_that_are_lost_on_the_return_are_told_with_their_reason() -> None:
    """A restarted sentinel names the old master until it hears better, and the old master takes writes again."""
    results, heedful = _results(_plan(zones=3, min_replicas=0), "degraded", 4), _results(_plan(zones=3), "degraded", 4)
    samples = results.samples["degraded"]
    assert any(sample.lost for sample in samples)
    assert all(sample.lost == sample.lost_on_return for sample in samples)
    (lesson,) = recommendations(results)
    assert "Start the old master last. min-replicas-to-write also helps: try --min-replicas 1" in lesson
    assert list(recommendations(heedful)) == []


def test_other_lost_writes_are_told_with_the_worst_incident() -> None:
    (first, *_) = recommendations(_results(_plan(zones=3, min_replicas=0), "zone cut off", 1))
    assert first.endswith("acknowledged writes were lost. min-replicas-to-write limits this loss: try --min-replicas 1")


@pytest.mark.long
def test_a_failover_that_needs_an_operator_is_never_in_the_table(capsys: pytest.CaptureFixture[str]) -> None:
    """And not the time after which the run stops."""
    show_results(_results(_plan(replicas=0, min_replicas=0), "power", 2), Screen())
    out = capsys.readouterr().out
    assert re.search(r"loses power +never +never +0 / 0\n", out)
    assert "in 2 of 2 runs no client could write until the fault was repaired" in out


@pytest.mark.long
def test_an_order_that_nothing_comes_of_is_told() -> None:
    (lesson,) = recommendations(_results(_plan(replicas=0, min_replicas=0), "planned", 2))
    assert lesson == "an operator requests a failover: in 2 of 2 runs there was no failover"


def test_an_incident_that_is_none_is_refused() -> None:
    with pytest.raises(KeyError, match="is not one of dies, power"):
        incidents.simulate_incident(_plan(), "earthquake")


def test_times_that_are_too_long_are_not_simulated(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    conf = tmp_path / "sentinel.conf"
    conf.write_text("sentinel monitor cache 10.0.0.5 6379 2\nsentinel down-after-milliseconds cache 86400000\n")
    assert main(["--config", str(conf)]) == CANNOT
    shown = capsys.readouterr()
    assert "a failover starts only 86400 s after the master fails" in shown.out
    assert "cannot simulate: down-after-milliseconds plus twice failover-timeout is 24 hours" in shown.err


@pytest.mark.long
def test_the_same_task_gives_the_same_sample() -> None:
    assert _sample(_plan(zones=3), "zone power", 5) == _sample(_plan(zones=3), "zone power", 5)


@pytest.mark.long
def test_a_configuration_is_simulated(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    conf = tmp_path / "sentinel.conf"
    conf.write_text(
        "sentinel monitor cache 10.0.0.5 6379 1\n"
        "sentinel down-after-milliseconds cache 1000\n"
        "sentinel failover-timeout cache 3000\n"
        "sentinel monitor other 10.0.0.6 6379 2\n"
    )
    (tmp_path / "sentinel.toml").write_text("[detect]\ncrash_after = 0.5\n")
    before = conf.read_bytes()
    assert main(["--config", str(conf), "--sentinels", "4", "--zones", "2", "--runs", "1", "--jobs", "1"]) == 0
    out = capsys.readouterr().out
    assert re.search(r"^  quorum +1; a leader needs 3 of 4 votes$", out, re.MULTILINE)
    assert re.search(r"^  down-after-milliseconds +1000$", out, re.MULTILINE)
    assert re.search(r"^  crash_after +0.5 s$", out, re.MULTILINE)
    assert re.search(r"^  the master crashes +0\.[5-9] / 0\.", out, re.MULTILINE)
    assert re.search(r"^  the master hangs +1\.. / 1\.", out, re.MULTILINE)
    assert re.search(r"^  zone 2 +1 replica, 2 sentinels$", out, re.MULTILINE)
    assert "an even number of sentinels" in out
    assert "Other masters in this file are not simulated: other." in out
    for incident in INCIDENTS.values():
        assert incident.title in out
    assert conf.read_bytes() == before


def test_a_configuration_that_cannot_be_used_is_refused(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    conf = tmp_path / "sentinel.conf"
    conf.write_text("sentinel monitor cache 10.0.0.5 6379 2\n")
    assert main(["--config", str(tmp_path / "nowhere.conf")]) == CANNOT
    assert main(["--config", str(conf), "--master", "elsewhere"]) == CANNOT
    assert main(["--config", str(conf), "--zones", "rs"]) == CANNOT
    conf.write_text("sentinel monitor cache\n")
    assert main(["--config", str(conf)]) == CANNOT
    assert len(capsys.readouterr().err.splitlines()) >= 4


@pytest.mark.parametrize("option", ["--replicas", "--sentinels"])
def test_counts_beside_places_are_refused(option: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Places say how many there are; which of the two was meant?"""
    conf = tmp_path / "sentinel.conf"
    conf.write_text("sentinel monitor cache 10.0.0.5 6379 2\n")
    with pytest.raises(SystemExit) as refused:
        main(["--config", str(conf), "--zones", "ms,rs", option, "5"])
    assert refused.value.code == CANNOT
    told = capsys.readouterr().err.splitlines()[-1]
    assert told.startswith(f"trio-sentinel simulate: error: argument {option}: not allowed with --zones ms,rs, which ")


@pytest.mark.long
@pytest.mark.parametrize(
    ("words", "told"),
    [
        ("", "Assuming 2 replicas and 3 sentinels,"),
        ("--replicas 0", "Assuming 3 sentinels,"),
        ("--sentinels 5 --zones 2", "Assuming 2 replicas,"),
        ("--zones ms,rs", None),
        ("--replicas 1 --sentinels 3", None),
    ],
)
def test_what_the_file_does_not_know_is_told_to_be_assumed(
    words: str, told: str | None, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    conf = tmp_path / "sentinel.conf"
    conf.write_text("sentinel monitor cache 10.0.0.5 6379 2\n")
    assert main(["--config", str(conf), "--seconds", "0", "--jobs", "1", *words.split()]) == 0
    out = capsys.readouterr().out
    assert ("Assuming" in out) is (told is not None)
    assert told is None or told in out


@pytest.mark.long
def test_what_the_file_knows_is_not_assumed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    conf = tmp_path / "sentinel.conf"
    conf.write_text(
        "sentinel monitor cache 10.0.0.5 6379 2\n"
        "sentinel known-replica cache 10.0.0.6 6379\n"
        + "".join(f"sentinel known-sentinel cache 10.0.0.{n} 26379 {n:040x}\n" for n in range(1, 5))
    )
    assert main(["--config", str(conf), "--seconds", "0", "--jobs", "1"]) == 0
    out = capsys.readouterr().out
    assert re.search(r"^  zone 1 +1 master, 1 replica, 5 sentinels$", out, re.MULTILINE)
    assert "Assuming" not in out


def test_one_master_is_all_and_nothing_is_left_out(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    conf = tmp_path / "sentinel.conf"
    conf.write_text("sentinel monitor cache 10.0.0.5 6379 2\n")
    assert main(["--config", str(conf), "--zones", "ms,rs", "--runs", "1", "--jobs", "1", "--seconds", "0"]) == 0
    assert "are not simulated" not in capsys.readouterr().out


# ---------------------------------------------------------------- screens


HEADER = ("", "runs", "failover: median", "max")
ROWS = [("the master's machine loses power", "10", "30.1", "30.2"), ("the master hangs", "10", "-", "-")]


def _shown(screen: Screen, capsys: pytest.CaptureFixture[str]) -> list[str]:
    screen.table(HEADER, ROWS)
    screen.note("Failover: from the incident to the first write on the new master, in seconds.")
    screen.warn("one sentinel: when it or its machine is gone, nobody replaces a dead master; run three")
    return capsys.readouterr().out.splitlines()


def test_what_is_too_wide_for_a_terminal_becomes_a_list(capsys: pytest.CaptureFixture[str]) -> None:
    lines = _shown(Screen(40), capsys)
    assert max(map(len, lines)) <= 40
    assert lines[:3] == [
        "  the master's machine loses power",
        "      runs 10, failover: median 30.1,",
        "      max 30.2",
    ]


@pytest.mark.parametrize("width", [None, 100])
def test_where_there_is_room_a_table_is_one(width: int | None, capsys: pytest.CaptureFixture[str]) -> None:
    """A file has room for everything."""
    lines = _shown(Screen(width), capsys)
    assert lines[1] == "  the master's machine loses power    10              30.1  30.2"
    assert len(lines) == 5


@pytest.mark.parametrize("width", [30, 60, 100])
def test_a_coloured_screen_fits_too(width: int) -> None:
    rich = pytest.importorskip("rich.console")
    console = rich.Console(width=width, file=io.StringIO(), force_terminal=False)
    screen = Screen(width, console)
    screen.table(HEADER, ROWS)
    screen.note("Failover: from the incident to the first write on the new master, in seconds.")
    screen.warn("one sentinel: when it or its machine is gone, nobody replaces a dead master; run three")
    lines = console.file.getvalue().splitlines()
    assert max(map(len, lines)) <= width
    assert "…" not in "".join(lines)
    assert any("30.2" in line for line in lines)


def test_every_event_has_a_text_or_is_left_out_on_purpose() -> None:
    left_out = """
        GlobalsChanged CommandRun TimingChanged CrashPointsSet FlushOrdered StandingOrdersRestored
        NameLearnt PeerMoved PeerAddressSpread ServerRebooted ServerIdentified RebootOver
        EpochRaised VoteSaved SelectionBegun ReconfigurationBegun ReconfInProgress HistoryFound InSyncChanged
        HoldersChanged ProcessesChanged PersistenceChanged EmptinessChanged
    """
    assert {event.__name__ for event in set(Event.__args__) - EVENT_TEXTS.keys()} == set(left_out.split())


@pytest.mark.long
def test_details_show_every_event_with_its_fields(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--seed", "1", "--details", "--plain"]) == 0
    out = capsys.readouterr().out
    assert f"Options:   {draw(1).text}\n" in out
    assert "SentinelRestored" in out
    assert len(re.findall(r"VoteSaved", out)) == sum(
        type(recorded.event) is VoteSaved for recorded in run_options(draw(1)).event_log
    )


def test_events_of_one_moment_share_a_row() -> None:
    rows = list(timeline(run_options(Options(seed=1, weights=(("kill server", 1),), faults_ms=1000)), width=500))
    assert any(row.endswith("discovers a2, a3") for row in rows)


def test_the_head_of_a_run_fits_and_breaks_between_names() -> None:
    report = run_options(draw(47, "mixed"))
    lines = list(itertools.takewhile(bool, timeline(report, width=60)))
    assert len(lines) > 3
    assert max(map(len, lines)) <= 60
    assert not any(re.search(r" [a-c]\d$", line) for line in lines)


def test_the_last_rows_are_as_many_as_asked_for() -> None:
    report = run_options(draw(1))
    head = len(list(timeline(report, last=0, width=500)))
    assert [len(list(timeline(report, last=last, width=500))) - head for last in (1, 3)] == [1, 3]
    assert len(list(timeline(report, last=10_000))) == len(list(timeline(report)))
