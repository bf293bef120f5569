"""Schedule files: what is written, what is refused, and the flags of ``simulate``."""

import re
from pathlib import Path

import pytest
from attrs import evolve

from trio_sentinel.sim.cli import command, schedules
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import SET_UPS, Kind, Role
from trio_sentinel.sim.days.recording import RECORDED, Recorder, record
from trio_sentinel.sim.days.saved import SavedDay, as_text, parse
from trio_sentinel.sim.days.side import Side
from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS
from trio_sentinel.sim.search.options import Options

PAGE = Path(__file__).parents[3] / "docs/simulate.md"


def table(kind: str = "crash", role: str = "the master", *lines: str) -> str:
    return "\n".join(("[[faults]]", f'kind = "{kind}"', f'role = "{role}"', *lines, ""))


@pytest.fixture
def simulate(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def run(words: str, content: str | None = None) -> tuple[int, str]:
        if content is not None:
            Path("day.toml").write_text(content)
        return command.main(["--plain", *words.split()]), " ".join("".join(capsys.readouterr()).split())

    return run


@pytest.mark.long
@pytest.mark.parametrize("set_up", SET_UPS)
def test_a_drawn_day_is_saved_completely(set_up) -> None:
    for day in (day_of(seed, set_up) for seed in range(30)):
        faults = (one if Role.REPLICA in (one.role, one.stays_off) else evolve(one, replica=0) for one in day.faults)
        read = parse(as_text(SavedDay(day=day, set_up=set_up)).encode())
        assert read == SavedDay(day=evolve(day, faults=tuple(faults)), set_up=set_up)


def test_defaults_are_not_written() -> None:
    assert as_text(parse(f"[options]\nquorum = 2\n{table()}".encode())) == table()


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, "cannot read day.toml"),
        ("", "'faults' is missing"),
        ("faults = []", "'faults' is empty"),
        ("kind = crash", "invalid TOML"),
        (table("crush"), "'faults[0].kind' cannot be 'crush'. Use one of these values: crash, reboot"),
        (table() + "length = 5", "unknown key 'faults[0].length'; known: kind, role, after_ms, length_ms"),
        (table() + "after_ms = -1", "'faults[0].after_ms' must be >= 0"),
        (table() + 'set_up = "durable"', "Move 'set_up' above"),
        (table("rewrite") + "length_ms = 5", "'faults[0].length_ms' does not apply to 'rewrite'"),
        (table("stall"), "'faults[0].length_ms' is missing"),
        (table("crash", "a lone sentinel"), "there is no lone sentinel 0"),
        (table("rewrite", "a lone sentinel"), "for a host without a server"),
        (table() + "[options]\nsentinels = 0", "options.sentinels cannot be 0"),
        (table() + "[hardware]\ndisk_bytes_per_s = 0", "'disk_bytes_per_s' must be > 0"),
    ],
)
def test_a_mistake_is_named(simulate, content, message) -> None:
    status, text = simulate("--schedule day.toml", content)
    assert status == 2
    assert message in text


def test_an_existing_file_is_kept(simulate) -> None:
    assert simulate("--seed 1 --save day.toml", "mine")[0] == 2
    assert Path("day.toml").read_text() == "mine"


@pytest.mark.long
def test_the_manual_lists_all_faults_and_its_example_holds(simulate) -> None:
    page = PAGE.read_text()
    assert all(f"`{one.value}`" in page for one in (*Kind, *Role))
    status, text = simulate("--schedule day.toml --variants 3", re.findall(r"```toml\n(.*?)```", page, re.DOTALL)[0])
    assert status == 0
    assert "*** power failure (all hosts)" in text


@pytest.mark.slow
def test_an_unmet_requirement_fails(simulate) -> None:
    status, text = simulate("--schedule day.toml --variants 0..1", f'requires = ["no failover"]\n{table()}')
    assert status == 1
    assert "fails in 2 of 2 variants" in text


@pytest.mark.long
def test_saving_names_the_faults_that_it_leaves_out(simulate) -> None:
    assert FAULT_ACTIONS.keys() >= RECORDED
    options = Options(seed=1, weights=(("freeze server", 1), ("info lag", 1)), pause_ms=500, faults_ms=4000)
    saved, left_out = record(options)
    assert ({one.kind for one in saved.day.faults}, left_out) == ({Kind.STALL}, ["info lag"])
    _, text = simulate("--save day.toml --replay " + options.text.replace(" ", r"\u0020"))
    assert "left out info lag" in text
    assert parse(Path("day.toml").read_bytes()) == saved


@pytest.mark.long
@pytest.mark.parametrize("source", ["--profile init", "--paired-days durable"])
def test_a_seed_is_saved_with_its_appendfsync(simulate, source, monkeypatch) -> None:
    monkeypatch.setattr(schedules, "DEFAULT_VARIANTS", (0, 0))
    simulate(f"{source} --seed 1 --appendfsync everysec --save day.toml")
    saved = parse(Path("day.toml").read_bytes())
    assert (saved.set_up, saved.day.options.dump_ms) == ("durable", 1000)


@pytest.mark.slow
def test_recording_a_schedule_gives_the_same_faults() -> None:
    times = "after_ms = 1000", "length_ms = 400"
    tables = (
        table("crash", "a replica", *times, "replica = 1", "loading_ms = 100", "loses_writes = 2"),
        table("stopped server", "a replica", *times, "loses_files = true", "loses_replicaof = true"),
        table("power failure", "a replica", *times, "replica = 1"),
        table("reboot", "a replica", *times, 'only = "server"'),
        table("crash", "the master", *times, 'only = "sentinel"'),
        table("stall", "a lone sentinel", *times),
        table("partition", "a lone sentinel", *times),
        table("partition", "the master", *times, 'drops = "incoming"'),
    )
    day = parse("".join(("is_exact = true\n[options]\nsentinels = 4\n", *tables)).encode()).day
    recorded = []

    def watch(side: Side) -> bool:
        recorder = Recorder(side.cluster)
        recorder.watch(iter([9000]))
        recorded.extend(recorder.faults(0))
        return True

    assert Side(day, "default").play(watch).report.broken is None
    assert tuple(recorded) == day.faults
