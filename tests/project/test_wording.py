"""The sentences of reasons are in one table, and no code depends on their words."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from trio_sentinel.model.reasons import wording

SOURCE = Path(__file__).resolve().parents[2] / "trio_sentinel"
PARSERS = {"startswith", "endswith", "removeprefix", "removesuffix", "partition", "rpartition", "split", "replace"}
WORDS = re.compile(r".*\.hint|.*(reason|problem|refusal|refused|foreign|finding|why)\w*\.text")
"""How the source names the words of a reason. ``reply.text`` is a part of the protocol."""
TABLES = ("Code", "Note", "Caution", "Phrase")


@pytest.fixture(scope="module")
def modules() -> dict[str, ast.Module]:
    texts = {str(path.relative_to(SOURCE)): path.read_text() for path in SOURCE.rglob("*.py")}
    return {name: ast.parse(text) for name, text in texts.items() if re.search("diagnosis|reason", text)}


def nodes(modules: dict[str, ast.Module]) -> Iterator[tuple[str, ast.expr]]:
    for name, module in modules.items():
        yield from ((f"{name}:{node.lineno}", node) for node in ast.walk(module) if isinstance(node, ast.expr))


def examined(node: ast.expr) -> list[ast.expr]:
    """The strings that an expression takes apart or compares."""
    if isinstance(node, ast.Attribute) and node.attr in PARSERS:
        return [node.value]
    if isinstance(node, ast.Compare):
        return [node.left, *node.comparators]
    return []


@pytest.mark.long
def test_no_code_parses_a_sentence(modules: dict[str, ast.Module]) -> None:
    found = [
        place
        for place, node in nodes(modules)
        for one in examined(node)
        if isinstance(one, ast.Attribute) and WORDS.fullmatch(ast.unparse(one))
    ]
    assert not found, "read the reason's code or fields instead"


def test_no_reason_is_worded_outside_the_table(modules: dict[str, ast.Module]) -> None:
    found = [
        place
        for place, node in nodes(modules)
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "Reason"
        if any(one.arg == "text" and isinstance(one.value, ast.Constant | ast.JoinedStr) for one in node.keywords)
    ]
    assert not found, "add a row to model/reasons/wording.py"


def rows(node: ast.expr, before: dict[str, ast.expr]) -> Iterator[object]:
    """The rows that an expression may name; `before` has the values of local variables."""
    if isinstance(node, ast.IfExp):
        yield from (*rows(node.body, before), *rows(node.orelse, before))
    elif isinstance(node, ast.Name) and node.id in before:
        yield from rows(before[node.id], {})
    elif isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id in TABLES:
        yield getattr(getattr(wording, node.value.id), node.attr)


@pytest.mark.long
def test_each_rule_supplies_the_fields_of_its_row(modules: dict[str, ast.Module]) -> None:
    """Some rows are needed only in a rare emergency, which is no time for a KeyError. A note may use the fields that
    its reason has, so those are listed."""
    inherited = {
        wording.Note.MAY_BE_REPLACED: {"master", "error"},
        wording.Note.NEXT_LOGIN: {"error"},
        wording.Note.RESUME_NOW: {"name"},
    }
    missing, checked = [], 0
    for name, module in modules.items():
        before: dict[str, ast.expr] = {}
        wanted = (node for node in ast.walk(module) if isinstance(node, ast.Assign | ast.Call))
        for node in sorted(wanted, key=lambda node: (node.lineno, node.col_offset)):
            if isinstance(node, ast.Assign):
                before[ast.unparse(node.targets[0])] = node.value
                continue
            place = {"because": 0, "noted": 1}.get(ast.unparse(node.func))
            for row in rows(node.func if place is None else node.args[place], before):
                words = row.value if place is None else row.text + row.hint
                given = {"who", "text", "hint", *inherited.get(row, ()), *(one.arg for one in node.keywords)}
                missing += [f"{name}:{node.lineno} {one}" for one in re.findall(r"{(\w+)}", words) if one not in given]
                checked += 1
    assert checked > 200
    assert not missing


def test_each_row_is_used(modules: dict[str, ast.Module]) -> None:
    used = {ast.unparse(node) for _, node in nodes(modules) if isinstance(node, ast.Attribute)}
    names = {f"{table}.{name}" for table in TABLES for name in getattr(wording, table).__members__}
    assert not names - used
