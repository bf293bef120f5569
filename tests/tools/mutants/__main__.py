"""``python -m tests.tools.mutants``: a sample of small mistakes in the product, and which of them nothing notices.

Without options: 60 mistakes from a fresh seed, in all folders of `SIMULATIONS`. Only what prevents a trial
makes the exit status 1; a survivor is something to read, not a failure.
"""

from __future__ import annotations

import argparse
import importlib
import json
import multiprocessing
import os
import random
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

import pytest
from attrs import frozen

from .changes import Mutant, mutants
from .checks import same_examples
from .children import End, Say, in_children
from .equivalent import equivalent
from .reach import Mentions, Reach, record, record_seeds, stamp
from .report import Result, as_json, diff, from_json, table
from .trial import Functions, Imported, Patched, Plan, needs_import, unfit

ROOT: Final = Path(__file__).resolve().parents[3]
PACKAGE: Final = ROOT / "trio_sentinel"
KEPT: Final = ROOT / ".mutants"
SIMULATIONS: Final = {"model": "fast", "wire": "full", "runtime": "full", "serve": "fast", "cli/importing": "fast"}
"""The folders with mistakes, and the simulation for each: the fast one has no runtime. Only seeds that reach the
changed line are run, so the relay and `import`, which no simulation runs, depend on tests alone."""
ARGUMENTS: Final = [
    "-m",
    "not real and not slow and not long",
    f"--ignore={Path(__file__).parent.relative_to(ROOT)}",
    "--timeout=0",
    "--capture=no",
    "--quiet",
    "--no-header",
    "--no-summary",
    "-W",
    "ignore::pytest.PytestAssertRewriteWarning",
    "-p",
    "no:xdist",
]


def main() -> int:
    """Do what the command line says; returns the exit status."""
    options = _options()
    earlier = [] if options.again is None else earlier_results(options.again)
    chosen = again(options.paths, earlier) if earlier else sample(options.paths, options.sample, options.seed)
    if options.list:
        print("\n".join(diff(Result(one, "")) for one in chosen))
        return 0
    print(f"{len(chosen)} mutants, seed {options.seed}", flush=True)
    os.chdir(ROOT)
    with tempfile.TemporaryDirectory(prefix="mutants-") as folder:
        # What tests leave behind would be taken for findings by hypothesis, and fill the disk.
        os.environ["HYPOTHESIS_STORAGE_DIRECTORY"] = folder
        os.environ["PYTEST_DEBUG_TEMPROOT"] = tempfile.tempdir = folder
        for name in ("hypothesis", "trio"):  # forks need not import them again
            importlib.import_module(name)
        reach = _recorded(options, chosen)
        retried = {one.key for one in chosen}
        caught = [one for one in earlier if is_caught(one) and one.mutant.key not in retried]
        return 1 if reach is None else _try_all(options, chosen, reach, caught)


def _recorded(options: argparse.Namespace, chosen: list[Mutant]) -> dict[str, Reach] | None:
    """For the tests, and for the seeds of each simulation. None when the tests could not be collected."""
    source = stamp([PACKAGE, ROOT / "tests"], but=Path(__file__).parent) + " ".join(options.tests)
    names = ["tests", *dict.fromkeys(map(_simulation, chosen) if options.sim_seconds else ())]
    known = {name: None if options.record else Reach.loaded(KEPT / f"{name}.json", source) for name in names}
    missing = [name for name, reach in known.items() if reach is None]
    if missing:
        # In a process of its own: this one must stay without the product, for the mistakes in what runs at import.
        process = multiprocessing.get_context("fork").Process(target=_record, args=(missing, source, options))
        process.start()
        process.join()
        known |= {name: Reach.loaded(KEPT / f"{name}.json", source) for name in missing}
    found = {name: reach for name, reach in known.items() if reach is not None}
    return found if len(found) == len(names) else None


def _record(missing: list[str], source: str, options: argparse.Namespace) -> None:
    os.environ["COVERAGE_CORE"] = "ctrace"  # the only one that tells tests apart on every Python
    from coverage import Coverage

    coverage = Coverage(data_file=None, config_file=False, source=[str(PACKAGE)], messages=False)
    coverage.start()

    def recorded(session: pytest.Session) -> None:
        coverage.stop()
        for name in missing:
            began_s = time.monotonic()
            if name == "tests":
                reach = record(session.items, coverage, options.jobs, ROOT)
                reach.unfit = unfit({item.nodeid: item for item in session.items}, reach.tests)
            else:
                reach = record_seeds(name, coverage, options.jobs, PACKAGE)
            reach.save(KEPT / f"{name}.json", source)
            print(f"{name}: the lines of {len(reach.tests)} recorded in {time.monotonic() - began_s:.0f} s", flush=True)

    pytest.main([*ARGUMENTS, *options.tests], plugins=[Collected(recorded)])


def _try_all(options: argparse.Namespace, chosen: list[Mutant], reach: dict[str, Reach], earlier: list[Result]) -> int:
    excused, mentions = equivalent(), Mentions(ROOT, PACKAGE)
    results = [Result(one, "equivalent", excused[one.key]) for one in chosen if one.key in excused]
    plans = [_plan(one, reach, mentions, options) for one in chosen if one.key not in excused]
    began_s = time.monotonic()

    def tried(action: Callable[[Plan, Say], None], at_import: bool) -> None:
        for plan, end in in_children(action, [one for one in plans if one.at_import is at_import], options.jobs):
            results.append(result := judged(plan, end))
            if result.outcome in ("survived", "error"):
                print(f"\n{len(results)}. {result.outcome}: {diff(result)}", flush=True)

    def patched(session: pytest.Session) -> None:
        tried(Patched({item.nodeid: item for item in session.items}, Functions(PACKAGE), PACKAGE), at_import=False)

    try:
        tried(Imported(PACKAGE, ARGUMENTS), at_import=True)
        pytest.main([*ARGUMENTS, *options.tests], plugins=[Collected(patched)])
    finally:  # also what was found before Ctrl-C
        seconds = time.monotonic() - began_s
        print(f"\n{table([*earlier, *results], [str((PACKAGE / name).relative_to(ROOT)) for name in SIMULATIONS])}")
        print(f"{seconds:.0f} s, {seconds / max(1, len(results)):.1f} s a mutant")
        if options.json:
            known = {"seed": options.seed, "seconds": round(seconds), "mutants": [*map(as_json, [*earlier, *results])]}
            options.json.write_text(json.dumps(known, indent=1) + "\n")
    return int(len(results) < len(chosen) or any(one.outcome == "error" for one in results))


@frozen
class Collected:
    """A pytest session that does something else with its tests than running them once."""

    action: Callable[[pytest.Session], None]

    def pytest_collection(self) -> None:
        """After `conftest.py`, before the tests are imported."""
        same_examples()

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Everything is collected."""
        if not session.testsfailed:
            self.action(session)
        return True


def _simulation(mutant: Mutant) -> str:
    path = Path(mutant.path).relative_to(PACKAGE.name)
    return next((name for folder, name in SIMULATIONS.items() if path.is_relative_to(folder)), "full")


def _plan(mutant: Mutant, reach: dict[str, Reach], mentions: Mentions, options: argparse.Namespace) -> Plan:
    simulation = _simulation(mutant)
    tests = reach["tests"].affordable(mutant.path, mutant.place, mentions, options.test_seconds)
    seeds = reach.get(simulation, Reach()).affordable(mutant.path, mutant.place, mentions, options.sim_seconds)
    at_import = reach["tests"].runs_at_import(mutant.path, mutant.place) or needs_import(
        mutant, (ROOT / mutant.path).read_bytes()
    )
    return Plan(mutant, tuple(tests), at_import, simulation, tuple(int(seed) for seed, _ in seeds))


def sample(paths: Sequence[Path], size: int, seed: int) -> list[Mutant]:
    """`size` mistakes in the files and folders; 0 means all."""
    files = sorted({file for path in paths for file in (path.rglob("*.py") if path.is_dir() else [path])})
    offered = [one for file in files for one in mutants(str(file.relative_to(ROOT)), file.read_bytes())]
    return random.Random(seed).sample(offered, min(size or len(offered), len(offered)))


def earlier_results(file: Path) -> list[Result]:
    """Those in a report that `--json` wrote."""
    return [from_json(one) for one in json.loads(file.read_text())["mutants"]]


def is_caught(result: Result) -> bool:
    """Whether a test or the simulator noticed it."""
    return result.outcome in ("tests", "simulator")


def again(paths: Sequence[Path], earlier: Sequence[Result]) -> list[Mutant]:
    """The mistakes that nothing noticed in an earlier run, as far as their lines are still there."""
    missed = {one.mutant.key for one in earlier if not is_caught(one)}
    return [one for one in sample(paths, 0, 0) if one.key in missed]  # equal lines of a function share a key


def judged(plan: Plan, end: End) -> Result:
    """What the words of a child and its end mean."""
    last = end.said[-1] if end.said else {}
    outcome, detail = "tests", ""
    if any("simulator" in one for one in end.said):
        outcome = "simulator"
    if "failed" in last:
        detail = last["failed"]
    elif end.status < 0:  # it reached a limit, or broke the process
        detail = f"{last.get('test') or last.get('simulator')} (signal {-end.status})"
    elif "error" in last:
        outcome, detail = "error", last["error"]
    else:
        outcome = "survived"
    return Result(plan.mutant, outcome, detail, len(plan.tests), len(plan.seeds), end.cpu_s)


def _options() -> argparse.Namespace:
    words = argparse.ArgumentParser(prog="python -m tests.tools.mutants", description=__doc__.partition("\n")[0])
    default = [PACKAGE / name for name in SIMULATIONS]
    words.add_argument("paths", nargs="*", type=lambda text: Path(text).resolve(), default=default, metavar="PATH")
    words.add_argument("--sample", type=int, default=60, help="how many mutants; 0 for all (default: 60)")
    words.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6), help="of the sample")
    words.add_argument("--jobs", type=int, default=2, help="processes (default: 2)")
    words.add_argument("--tests", nargs="+", default=[], metavar="PATH", help="only these tests, for a quick start")
    words.add_argument("--test-seconds", type=float, default=15, help="CPU time for the tests of one (default: 15)")
    words.add_argument("--sim-seconds", type=float, default=8, help="the same for the simulator; 0 leaves it out")
    words.add_argument("--json", type=Path, metavar="FILE", help="write all results there, too")
    words.add_argument("--again", type=Path, metavar="FILE", help="only those that nothing noticed in this report")
    words.add_argument("--list", action="store_true", help="only show the mutants")
    words.add_argument("--record", action="store_true", help="record anew which test runs which line")
    return words.parse_args()


if __name__ == "__main__":
    sys.exit(main())
