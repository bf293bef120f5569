"""Which quick test runs which line: recorded once with coverage, and kept until a source file changes."""

from __future__ import annotations

import ast
import hashlib
import json
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, Final

import pytest
from attrs import Factory, asdict, define

from .changes import Place, defined
from .checks import run_seed, run_test
from .children import Say, in_children, limit

QUICK_S: Final = 1.0
"""A test that uses more CPU time is not quick. It is measured while its lines are recorded, which takes up to twice as
long, so in truth the limit is between this and a half of it."""
SEEDS: Final = {"fast": 60, "full": 16}
"""This many seeds of each simulation are recorded. Coverage makes a full one ten times slower."""
MOST_SLOW: Final = 3
"""After this many tests that are not quick, the rest of a file is left out: each costs the whole second."""


@define
class Reach:
    """What was recorded. Sets of tests are the bits of a number."""

    tests: list[str] = Factory(list)
    """Their ids, the quickest first."""
    seconds: list[float] = Factory(list)
    lines: dict[str, dict[int, int]] = Factory(dict)
    """For each file and line the tests that run it."""
    at_import: dict[str, list[int]] = Factory(dict)
    """The lines that run before any test does."""
    unfit: list[str] = Factory(list)
    """Tests that fail in this order although nothing is changed."""

    def concerned(self, path: str, place: Place, mentions: Mentions) -> list[int]:
        """The tests that run the statement; for what is defined at import, those that run a line that mentions it."""
        first, last = place.lines
        places = {(path, line) for line in range(first, last + 1)} if place.code else set()
        if place.names:
            places |= mentions.of(place.names)
        elif self.runs_at_import(path, place):
            places |= mentions.of([place.function.rpartition(".")[2]])
        found = 0
        for file, line in places:
            found |= self.lines.get(file, {}).get(line, 0)
        return [number for number in range(found.bit_length()) if found >> number & 1]

    def affordable(self, path: str, place: Place, mentions: Mentions, seconds: float) -> list[tuple[str, float]]:
        """The quickest of them that fit into this time together."""
        found = []
        for number in self.concerned(path, place, mentions):
            seconds -= self.seconds[number]
            if seconds < 0:
                break
            if self.tests[number] not in self.unfit:
                found.append((self.tests[number], self.seconds[number]))
        return found

    def runs_at_import(self, path: str, place: Place) -> bool:
        """Then changing the function afterwards would be too late."""
        first, last = place.lines
        return place.code is None or any(first <= line <= last for line in self.at_import.get(path, ()))

    def save(self, file: Path, stamp: str) -> None:
        """For the next time."""
        lines = {path: {line: hex(tests) for line, tests in of.items()} for path, of in self.lines.items()}
        known = asdict(self) | {"lines": lines}
        file.parent.mkdir(exist_ok=True)
        file.write_text(json.dumps({"stamp": stamp, **known}))

    @classmethod
    def loaded(cls, file: Path, stamp: str) -> Reach | None:
        """What was saved, unless a source file has changed."""
        known = json.loads(file.read_text()) if file.exists() else {}
        if known.pop("stamp", None) != stamp:
            return None
        lines = known.pop("lines")
        return cls(lines={path: {int(n): int(t, 16) for n, t in of.items()} for path, of in lines.items()}, **known)


def stamp(folders: Iterable[Path], but: Path) -> str:
    """Changes with any source file in the `folders`, except those below `but`."""
    digest = hashlib.sha256()
    for path in sorted(path for folder in folders for path in folder.rglob("*.py")):
        if but not in path.parents:
            digest.update(f"{path}\0".encode() + path.read_bytes())
    return digest.hexdigest()


class Mentions:
    """Where the product's functions mention a name, also by way of other definitions: a table made with a constant."""

    def __init__(self, root: Path, package: Path) -> None:
        self._places: dict[str, set[tuple[str, int]]] = defaultdict(set)
        self._definitions: dict[str, set[str]] = defaultdict(set)
        for path in package.rglob("*.py"):
            self._read(ast.parse(path.read_bytes()), str(path.relative_to(root)))

    def of(self, names: Iterable[str]) -> set[tuple[str, int]]:
        """All files and lines."""
        waiting, seen = set(names), set()
        while waiting:
            seen.add(name := waiting.pop())
            waiting |= self._definitions.get(name, set()) - seen
        return set().union(*(self._places.get(name, set()) for name in seen))

    def _read(self, node: ast.AST, file: str) -> None:
        for child in ast.iter_child_nodes(node):
            if isinstance(child, (ast.Assign, ast.AnnAssign)) and child.value is not None:
                used = {one.id for one in ast.walk(child.value) if isinstance(one, ast.Name)}
                for name in used:
                    self._definitions[name] |= defined(child)
            elif isinstance(child, (ast.FunctionDef, ast.AsyncFunctionDef)):
                for one in ast.walk(child):
                    match one:
                        case ast.Name(id=name) | ast.Attribute(attr=name) | ast.keyword(arg=str(name)):
                            self._places[name].add((file, one.lineno))
            else:
                self._read(child, file)


def record(items: Sequence[pytest.Item], coverage: Any, jobs: int, root: Path) -> Reach:
    """Runs every test once, each file in a process of its own. `coverage` was started before the product was imported;
    only tests that pass and are quick are kept."""
    at_import = _lines(coverage, root)
    files: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        files[item.nodeid.partition("::")[0]].append(item)
    waiting = sorted(files.values(), key=len, reverse=True)
    slow: Counter[str] = Counter()
    told: list[dict[str, Any]] = []
    while waiting:
        again = []
        for work, end in in_children(_Recorder(coverage, root), waiting, jobs):
            told += [one for one in end.said if "lines" in one]
            begun = sum("begun" in one for one in end.said)
            file = work[0].nodeid.partition("::")[0]
            slow[file] += 1
            if 0 < begun < len(work) and slow[file] < MOST_SLOW:  # the last one reached its limit
                again.append(work[begun:])
        waiting = again
    return _gathered((one for one in told if one["seconds"] <= QUICK_S), at_import)


def _seconds(told: dict[str, Any]) -> float:
    return float(told["seconds"])


@define
class _Recorder:
    coverage: Any
    root: Path

    def __call__(self, items: list[pytest.Item], say: Say) -> None:
        self.coverage.start()
        for number, item in enumerate(items):
            say({"begun": item.nodeid})
            limit(QUICK_S, wall_s=10 * QUICK_S)
            self.coverage.switch_context(str(number))
            began_s = time.process_time()
            passed = run_test(item, items[number + 1] if number + 1 < len(items) else None)
            seconds = time.process_time() - began_s
            limit(0)
            lines = _lines(self.coverage, self.root, str(number))
            say({"test": item.nodeid, "passed": passed, "seconds": seconds, "lines": lines})


def record_seeds(simulation: str, coverage: Any, jobs: int, package: Path) -> Reach:
    """The same for the first seeds of the simulator: a seed that does not run a line cannot find a mistake in it."""
    shares = [range(1 + number, SEEDS[simulation] + 1, 2 * jobs) for number in range(2 * jobs)]
    at_import, told = _lines(coverage, package.parent), []
    for _, end in in_children(_SeedRecorder(simulation, coverage, package), shares, jobs):
        told += end.said
    return _gathered(told, at_import)


@define
class _SeedRecorder:
    simulation: str
    coverage: Any
    package: Path

    def __call__(self, seeds: range, say: Say) -> None:
        for seed in seeds:
            began_s = time.process_time()
            passed = run_seed(self.package.name, self.simulation, seed)
            seconds = time.process_time() - began_s
            self.coverage.start()
            self.coverage.switch_context(str(seed))
            run_seed(self.package.name, self.simulation, seed)
            self.coverage.stop()
            lines = _lines(self.coverage, self.package.parent, str(seed))
            say({"test": str(seed), "passed": passed, "seconds": seconds, "lines": lines})


def _gathered(told: Iterable[dict[str, Any]], at_import: dict[str, list[int]]) -> Reach:
    passed = sorted((one for one in told if one.get("passed")), key=_seconds)
    reach = Reach([one["test"] for one in passed], [one["seconds"] for one in passed], at_import=at_import)
    for number, one in enumerate(passed):
        for path, lines in one["lines"].items():
            of = reach.lines.setdefault(path, {})
            for line in lines:
                of[line] = of.get(line, 0) | 1 << number
    return reach


def _lines(coverage: Any, root: Path, context: str = "") -> dict[str, list[int]]:
    data = coverage.get_data()
    data.set_query_context(context)
    found = {str(Path(file).relative_to(root)): data.lines(file) for file in data.measured_files()}
    return {file: sorted(lines) for file, lines in found.items() if lines}
