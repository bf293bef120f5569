"""Which mistakes are made, and which are not."""

from __future__ import annotations

import ast
from pathlib import Path
from textwrap import dedent

import pytest

from tests.tools.mutants.changes import mutants

PACKAGE = Path(__file__).resolve().parents[3] / "trio_sentinel"


def changed(text: str) -> list[str]:
    """The changed lines of a function with this body."""
    source = f"def f(a, b, c):\n    {text}\n"
    return [one.after.strip() for one in mutants("f.py", source.encode())]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("x = a < b", ["x = a <= b", "x = a >= b"]),
        ("x = a is  not b", ["x = a is b"]),
        ("x = a and b", ["x = a or b", "x = b", "x = a"]),
        ("x = (a or b) and c", ["x = (a or b) or c", "x = c", "x = (a or b)", "x = (a and b) and c"]),
        ("x = not a", ["x = a"]),
        ("if a: b", ["if True: b"]),
        ("x = [a for a in b if a]", ["x = [a for a in b if True]"]),
        ("x = 1 if a else c", ["x = 1 if not a else c", "x = 2 if a else c", "x = 0 if a else c"]),
        ("a(b)", ["pass"]),
        ("a.b = c", ["pass"]),
        ("x = a(b, c)", ["x = a(c, b)"]),
        ("x = a(one=b, two=c)", ["x = a(one=c, two=b)"]),
        ("x = max(a, b)", ["x = min(a, b)", "x = b", "x = a"]),
        ("x = max(a, b, c)", ["x = max(b, c)", "x = max(a, c)", "x = max(a, b)"]),
        ("x = a in (b, c)", ["x = a in (c,)", "x = a in (b,)"]),
        ("for x in (a, *b): c", ["for x in (*b,): c", "for x in (a,): c"]),
        ("x = {y for y in [a, b]}", ["x = {y for y in [b]}", "x = {y for y in [a]}"]),
        ("x = 0", ["x = 1"]),
        ("x = 5", ["x = 6", "x = 4"]),
        ("x = 30_000", ["x = 60000"]),
        ("x = True", ["x = False"]),
        ("x = 'é', a - b", ["x = 'é', a + b"]),
    ],
)
def test_a_mistake_is_one_small_change(text: str, expected: list[str]) -> None:
    found = changed(text)
    assert all(one in found for one in expected), found


@pytest.mark.parametrize(
    "text",
    ['"""1"""', "x: Literal[1] = a", "assert a > 1", "x = f'{a + 1}'", "x = 'a' + b", "x = a", "import b", "return"],
)
def test_what_cannot_matter_is_left_alone(text: str) -> None:
    assert changed(text) == []


def test_definitions_that_only_tools_read_are_left_alone() -> None:
    source = """
        from typing import TYPE_CHECKING, TypeAlias
        __all__ = ["a"] * 1
        Whole: TypeAlias = int | 1
        if TYPE_CHECKING:
            x = 1
        @frozen(slots=True)
        class A:
            def __repr__(self) -> str:
                return "a" * 2
    """
    assert mutants("a.py", dedent(source).encode()) == []


@pytest.mark.parametrize(
    ("promised", "value", "other"),
    [("bool", "a(b)", "not a(b)"), ("A | None", "a", "None"), ("tuple[int, ...]", "a", "()"), ("int", "a", "a + 1")],
)
def test_another_value_of_the_promised_type_is_returned(promised: str, value: str, other: str) -> None:
    source = f"def f(a, b) -> {promised}:\n    if b:\n        return {value}\n"
    found = [one.after.strip() for one in mutants("f.py", source.encode()) if one.kind == "return value"]
    assert found == [f"return {other}"]


def test_a_place_names_its_function_and_what_is_evaluated_at_import() -> None:
    source = "LIMIT = 1\nclass A:\n    x: int = 2\n    @b\n    def f(self, y=3):\n        return lambda: 4\n"
    places = {one.line: one.place for one in mutants("a.py", source.encode())}
    assert places[1].code is None and places[1].names == {"LIMIT"}
    assert places[3].code is None and places[3].names == {"A", "x"}
    assert places[5].code is None and places[5].names == {"A", "f"}
    assert places[6].code == ("A.f", 4) and places[6].function == "A.f"


def test_a_change_in_a_with_statement_is_tried_with_the_tests_of_its_line() -> None:
    assert {one.place.lines for one in mutants("a.py", b"def f(a):\n    with a(1):\n        pass\n")} == {(2, 2)}


def test_a_key_survives_lines_that_are_added_above() -> None:
    source = b"def f(a):\n    return a > 1\n"
    moved = b"import b\n\n\n" + source
    assert [one.key for one in mutants("a.py", source)] == [one.key for one in mutants("a.py", moved)]


def test_every_mistake_in_the_product_is_python_and_a_change() -> None:
    """In the ten shortest files with mistakes; each is parsed as a whole."""
    files = sorted(PACKAGE.joinpath("model").rglob("[!_]*.py"), key=lambda path: path.stat().st_size)
    seen = 0
    for path in files[:10]:
        source = path.read_bytes()
        before = ast.dump(ast.parse(source))
        for one in mutants(path.name, source):
            assert ast.dump(ast.parse(one.applied(source))) != before, one
            seen += 1
    assert seen
