"""One mutant against the tests that concern it, then against the simulator. Runs in a child; no file is changed."""

from __future__ import annotations

import gc
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any, Final

import pytest
from attrs import define, frozen

from .changes import Mutant
from .checks import run_seed, run_test, same_examples
from .children import Say, in_children, limit

MOST_SEED_S: Final = 20.0
"""A simulated seed takes a fraction of a second; a mutant with which it takes this long hangs."""


@frozen
class Plan:
    """What is done with one mutant."""

    mutant: Mutant
    tests: tuple[tuple[str, float], ...]
    """Their ids and CPU seconds."""
    at_import: bool
    """The change must be there when the product is imported."""
    simulation: str
    """Of the simulator."""
    seeds: tuple[int, ...]


def needs_import(mutant: Mutant, source: bytes) -> bool:
    """Whether a function cannot receive the changed code, because it uses other variables from around it."""
    name = mutant.place.code
    old, new = _code(source, name), _code(mutant.applied(source), name)
    return old is None or new is None or old.co_freevars != new.co_freevars


class Functions:
    """All functions of the product by file, name and first line, also those that a decorator keeps for itself."""

    def __init__(self, package: Path) -> None:
        self._of: dict[tuple[str, str, int], list[FunctionType]] = defaultdict(list)
        gc.unfreeze()  # `conftest.py` has frozen all objects, which hides them from `get_objects`
        for one in gc.get_objects():
            if isinstance(one, FunctionType) and one.__code__.co_filename.startswith(f"{package}/"):
                code = one.__code__
                self._of[code.co_filename, code.co_qualname, code.co_firstlineno].append(one)

    def replace(self, mutant: Mutant, root: Path) -> int:
        """Gives the function its mistake where it stands; returns how many there were. None is there before its module
        is imported, which then brings the mistake along."""
        file = root / mutant.path
        code = _code(mutant.applied(file.read_bytes()), mutant.place.code, str(file))
        assert code is not None
        known = self._of.get((str(file), code.co_qualname, code.co_firstlineno), [])
        for function in known:
            function.__code__ = code
        return len(known)


def _code(source: bytes, name: tuple[str, int] | None, file: str = "") -> CodeType | None:
    """Of the function with this name and first line."""
    codes = _codes(compile(source, file, "exec", dont_inherit=True))
    return next((one for one in codes if (one.co_qualname, one.co_firstlineno) == name), None)


def _codes(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _codes(constant)


class _Changed(SourceFileLoader):
    mutant: Mutant

    def get_code(self, fullname: str) -> CodeType:
        source = self.mutant.applied(Path(self.path).read_bytes())
        return compile(source, self.path, "exec", dont_inherit=True)


@define
class _Finder:
    """Imports the one module with the mistake in it."""

    mutant: Mutant
    file: str

    def find_spec(self, name: str, path: Sequence[str] | None, target: Any = None) -> ModuleSpec | None:
        if not self.file.endswith((f"/{name.rpartition('.')[2]}.py", "/__init__.py")):
            return None
        spec = PathFinder.find_spec(name, path)
        if spec is None or spec.origin != self.file:
            return None
        spec.loader = _Changed(name, self.file)
        spec.loader.mutant = self.mutant
        return spec


@frozen
class Patched:
    """Tries a plan in a fork of a session that has imported and collected everything."""

    items: dict[str, pytest.Item]
    functions: Functions
    package: Path

    def __call__(self, plan: Plan, say: Say) -> None:
        _overlay(plan.mutant, self.package)
        self.functions.replace(plan.mutant, self.package.parent)
        if _tested(plan, self.items, say):
            _simulated(plan, self.package.name, say)


@frozen
class Imported:
    """Tries a plan in a fork that has not imported the product yet, for mistakes in what runs at import."""

    package: Path
    arguments: list[str]

    def __call__(self, plan: Plan, say: Say) -> None:
        _overlay(plan.mutant, self.package)
        session = _Session(plan, say)
        if plan.tests:
            say({"test": "the import"})
            limit(60)
            files = dict.fromkeys(name.partition("::")[0] for name, _ in plan.tests)
            # pytest rewrites the assertions of plugins, also of ours, and would import them without the mistake.
            status = pytest.main([*self.arguments, "--assert=plain", *files], plugins=[session])
            if session.survived is None:
                say({"failed": f"the import (pytest: {status})"})
        if session.survived or not plan.tests:
            _simulated(plan, self.package.name, say)
        file = str(self.package.parent / plan.mutant.path)
        for module in [one for one in sys.modules.values() if getattr(one, "__file__", None) == file]:
            if not isinstance(module.__loader__, _Changed):
                raise RuntimeError(f"{module.__name__} was imported without the mistake")


@define
class _Session:
    """The tests of one plan in a session of their own."""

    plan: Plan
    say: Say
    survived: bool | None = None

    def pytest_collection(self) -> None:
        same_examples()

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if not session.testsfailed:  # else a module could not be imported
            self.survived = _tested(self.plan, {item.nodeid: item for item in session.items}, self.say)
        return True


def unfit(items: dict[str, pytest.Item], tests: Sequence[str]) -> list[str]:
    """The tests that fail in this order, in a fork, with nothing changed. They would catch every mutant."""
    found = []
    while tests:
        [(_, end)] = in_children(partial(_unchanged, items), [tests], 1)
        found += [one["failed"] for one in end.said if "failed" in one]
        if end.status == 0:
            break
        begun = [one["test"] for one in end.said if "test" in one]  # the last one reached a limit, or broke the process
        found, tests = [*found, *begun[-1:]], tests[max(1, len(begun)) :]
    return found


def _unchanged(items: dict[str, pytest.Item], tests: Sequence[str], say: Say) -> None:
    for number, name in enumerate(tests):
        say({"test": name})
        limit(MOST_SEED_S)
        if not run_test(items[name], items[tests[number + 1]] if number + 1 < len(tests) else None):
            say({"failed": name})


def _overlay(mutant: Mutant, package: Path) -> None:
    sys.meta_path.insert(0, _Finder(mutant, str(package.parent / mutant.path)))


def _tested(plan: Plan, items: dict[str, pytest.Item], say: Say) -> bool:
    known = [(items[name], seconds) for name, seconds in plan.tests if name in items]
    for number, (item, seconds) in enumerate(known):
        say({"test": item.nodeid})
        limit(2 + 5 * seconds)
        if not run_test(item, known[number + 1][0] if number + 1 < len(known) else None):
            say({"failed": item.nodeid})
            return False
    limit(0)
    return True


def _simulated(plan: Plan, package: str, say: Say) -> None:
    for seed in plan.seeds:
        say({"simulator": f"{plan.simulation} simulation, seed {seed}"})
        limit(MOST_SEED_S)
        if not run_seed(package, plan.simulation, seed):
            say({"failed": f"{plan.simulation} simulation, seed {seed}"})
            return
    limit(0)
