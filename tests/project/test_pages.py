"""The pages name files, functions and pages that exist."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from tests.tools.figures import pages as figures
from tests.tools.figures.__main__ import sections
from tests.tools.figures.readme import with_figures

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "trio_sentinel"
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("tests/*.md")])
CODE = re.compile(r"`((?:[\w.]+/)*\w+\.py)(?:: (\w+))?`")
LINK = re.compile(r"\]\((?!https?:)([^)#\s]*)(?:#([^)\s]*))?(?: \"[^\"]*\")?\)")


@cache
def names_in(path: Path) -> frozenset[str]:
    """The functions, methods, classes and tables that a module defines."""
    found: set[str] = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            found.add(node.name)
        elif isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
            found.add(node.target.id)
        elif isinstance(node, ast.Assign):
            found.update(target.id for target in node.targets if isinstance(target, ast.Name))
    return frozenset(found)


def missing_code(text: str) -> list[str]:
    """What `text` names as a file of ours, or as something in one, and is not there."""
    missing = []
    for path, name in CODE.findall(text):
        file = next((base / path for base in (PACKAGE, ROOT, ROOT / "tests") if (base / path).is_file()), None)
        if file is None or (name and name not in names_in(file)):
            missing.append(f"{path}: {name}" if name else path)
    return missing


@cache
def anchors(page: Path) -> frozenset[str]:
    """The headings of a page as links name them."""
    headings = re.findall(r"^#+ (.*)$", page.read_text(), re.MULTILINE)
    return frozenset(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_a_page_names_code_that_exists(page: Path) -> None:
    assert missing_code(page.read_text()) == []


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_a_page_links_to_what_exists(page: Path) -> None:
    broken = []
    for target, anchor in LINK.findall(page.read_text()):
        path = (page.parent / target).resolve() if target else page
        if not path.exists() or (anchor and path.suffix == ".md" and anchor not in anchors(path)):
            broken.append(f"{target}#{anchor}" if anchor else target)
    assert broken == []


def test_the_index_lists_every_page() -> None:
    listed = {target for target, _ in LINK.findall((ROOT / "docs/README.md").read_text())}
    assert {page.name for page in ROOT.glob("docs/*.md")} - listed == {"README.md"}


def test_every_table_of_figures_is_generated_and_the_readme_has_the_same_figures() -> None:
    written = figures.blocks(figures.PERFORMANCE.read_text())
    assert list(written) == list(sections(0))
    assert all(text.startswith("| ") for text in written.values())
    readme = figures.README.read_text()
    assert list(figures.blocks(readme)) == ["faults"]
    assert with_figures(readme, figures.PERFORMANCE.read_text()) == readme


def test_writing_a_table_leaves_the_rest_of_the_page() -> None:
    page = "a\n<!-- figures: one -->\nold\n<!-- end -->\nb\n<!-- figures: two -->\nother\n<!-- end -->\n"
    assert figures.with_block(page, "one", "new") == page.replace("old\n", "\nnew\n\n")


def test_each_decision_has_a_number_of_its_own() -> None:
    """Other pages cite decisions by their number."""
    numbers = [page.name[:4] for page in sorted((ROOT / "docs/decisions").glob("*.md"))]
    assert numbers == [f"{number:04}" for number in range(1, len(numbers) + 1)]


def test_a_wrong_name_is_found() -> None:
    assert missing_code("`model/servers/data/ranking.py: disqualified` and `model/servers/data/ranking.py`") == []
    assert missing_code("`model/servers/data/ranking.py: nobody`") == ["model/servers/data/ranking.py: nobody"]
    assert missing_code("`model/rankings.py`") == ["model/rankings.py"]


@pytest.mark.parametrize("name", ["alerts.yaml", "helm/templates/metrics.yaml"])
def test_each_alert_names_its_procedure(name: str) -> None:
    _, *alerts = (ROOT / "docs/deploy" / name).read_text().split("- alert: ")
    for alert in alerts:
        ((page, anchor),) = re.findall(r"runbook: (\S+)#(\S+)", alert)
        assert anchor in anchors(ROOT / page), alert
