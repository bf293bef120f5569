"""How a mutant is tried and judged, on a small product of its own."""

from __future__ import annotations

import gc
import importlib
import os
import signal
import sys
import tempfile
import time
from pathlib import Path

import pytest

from tests.tools.mutants.__main__ import judged
from tests.tools.mutants.changes import Mutant, Place, mutants
from tests.tools.mutants.children import Say, in_children, limit
from tests.tools.mutants.equivalent import equivalent
from tests.tools.mutants.reach import Mentions, Reach
from tests.tools.mutants.report import Result, diff, table
from tests.tools.mutants.trial import Functions, Imported, Plan, needs_import

# The only other threads are those of the test runner, and a child takes none of their locks.
pytestmark = pytest.mark.filterwarnings("ignore:This process .* is multi-threaded:DeprecationWarning")

SOURCE = """
from functools import lru_cache

@lru_cache
def bigger(a, b):
    return a > b

class Base:
    def __init__(self):
        self.x = 1

class A(Base):
    def __init__(self):
        super().__init__()
"""


def one(after: str) -> Mutant:
    """The mistake in SOURCE that reads like this."""
    return next(found for found in mutants("made_for_trial.py", SOURCE.encode()) if found.after.strip() == after)


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "made_for_trial.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "made_for_trial", raising=False)
    return tmp_path


def test_a_function_gets_its_mistake_where_it_stands(folder: Path) -> None:
    product = importlib.import_module("made_for_trial")
    assert not product.bigger(1, 1)
    gc.freeze()  # as after the collection of the tests
    functions = Functions(folder)
    gc.freeze()
    assert functions.replace(one("return a >= b"), folder)
    product.bigger.cache_clear()
    assert product.bigger(1, 1)


def test_a_function_that_would_lose_its_class_is_imported_with_the_mistake() -> None:
    left_out = [found for found in mutants("made_for_trial.py", SOURCE.encode()) if "super()" in found.before]
    assert needs_import(left_out[0], SOURCE.encode())
    assert not needs_import(one("return a >= b"), SOURCE.encode())


def test_a_mistake_in_a_constant_is_there_when_the_product_is_imported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two tests, of which one can notice it, in a session of their own."""
    package = tmp_path / "made_for_import"
    package.mkdir()
    (package / "__init__.py").write_text("LIMIT = 1\n")
    (tmp_path / "test_made.py").write_text(
        "from made_for_import import LIMIT\ndef test_any(): assert LIMIT\ndef test_one(): assert LIMIT == 1\n"
    )
    (tmp_path / "pytest.ini").write_text("[pytest]\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    [more, _] = mutants("made_for_import/__init__.py", b"LIMIT = 1\n")
    plans = [
        Plan(more, ((f"test_made.py::{name}", 0.1),), at_import=True, simulation="fast", seeds=())
        for name in ("test_any", "test_one")
    ]
    arguments = ["--capture=no", "-p", "no:trio_sentinel"]
    ends = {plan.tests[0][0]: judged(plan, end) for plan, end in in_children(Imported(package, arguments), plans, 2)}
    assert {name: one.outcome for name, one in ends.items()} == {
        "test_made.py::test_any": "survived",
        "test_made.py::test_one": "tests",
    }
    assert ends["test_made.py::test_one"].detail == "test_made.py::test_one"


def _deed(work: str, say: Say) -> None:
    say({"test": work})
    match work:
        case "fails":
            say({"failed": work})
        case "spins":
            limit(0.1)
            while True:
                pass
        case "raises":
            raise ValueError(work)


def test_children_tell_how_they_ended() -> None:
    ends = dict(in_children(_deed, ["passes", "fails", "spins", "raises"], jobs=2))
    plan = Plan(one("return a >= b"), (), at_import=False, simulation="fast", seeds=())
    outcomes = {work: judged(plan, end).outcome for work, end in ends.items()}
    assert outcomes == {"passes": "survived", "fails": "tests", "spins": "tests", "raises": "error"}
    assert ends["spins"].status == -signal.SIGPROF


def test_what_a_child_started_ends_with_it(tmp_path: Path) -> None:
    def leaves_another(work: Path, say: Say) -> None:
        if other := os.fork():
            say(other)
        else:
            time.sleep(60)

    [(_, end)] = in_children(leaves_another, [tmp_path], jobs=1)
    until_s = time.monotonic() + 10
    while _runs(end.said[0]) and time.monotonic() < until_s:
        time.sleep(0.01)
    assert not _runs(end.said[0])


def test_a_lost_result_ends_the_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def loses(work: Path, say: Say) -> None:
        for file in work.rglob("mutants-*/*"):
            file.unlink()

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with pytest.raises(FileNotFoundError):
        list(in_children(loses, [tmp_path], jobs=1))


def _runs(pid: int) -> bool:
    """Neither gone nor waiting to be collected."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


def test_the_tests_that_run_the_line_are_chosen(tmp_path: Path) -> None:
    reach = Reach(["quick", "other", "slower"], [0.1, 0.2, 0.3], {"a.py": {3: 0b101, 4: 0b010}}, {"a.py": [9]})
    (tmp_path / "a.py").write_text("LIMIT = 1\nTABLE = {LIMIT: 2}\ndef f():\n    TABLE\n")
    mentions = Mentions(tmp_path, tmp_path)
    assert reach.concerned("a.py", Place("f", ("f", 2), (3, 3)), mentions) == [0, 2]
    assert reach.concerned("a.py", Place("", None, (1, 1), frozenset({"LIMIT"})), mentions) == [1]
    assert not reach.runs_at_import("a.py", Place("f", ("f", 2), (3, 3)))
    assert reach.runs_at_import("a.py", Place("g", ("g", 8), (9, 9)))


def test_what_was_recorded_counts_until_a_source_changes(tmp_path: Path) -> None:
    reach = Reach(["a"], [0.1], {"a.py": {3: 1}}, {"a.py": [1]})
    reach.save(tmp_path / "kept" / "reach.json", "now")
    assert Reach.loaded(tmp_path / "kept" / "reach.json", "now") == reach
    assert Reach.loaded(tmp_path / "kept" / "reach.json", "later") is None


def test_equivalent_mutants_are_found_again() -> None:
    """Each record still fits a mutant of today's source, or it must go."""
    root = Path(__file__).resolve().parents[3]
    known = equivalent()
    files = {key[0] for key in known}
    offered = {found.key for file in files for found in mutants(file, (root / file).read_bytes())}
    assert not set(known) - offered


def test_the_report_shows_a_diff_and_counts_by_folder() -> None:
    survivor = Result(one("return a >= b"), "survived", tests=3)
    caught = Result(one("return a <= b"), "tests", "test_a")
    assert "-    return a > b\n+    return a >= b" in diff(survivor)
    assert table([survivor, caught], ["made"]).splitlines()[-1].split() == "all 2 1 0 1 0 0 50 %".split()
