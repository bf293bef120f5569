"""Code, tests and documents cite the facts in docs/protocol by their place; every cited place exists."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PAGES = ROOT / "docs" / "protocol"

# A citation may go on in the next line, behind the sign of a comment.
GAP = r"[\s#]+"
NUMBER = r"\d+(?:\.\d+)*"
NUMBERS = rf"{NUMBER}(?:(?:,{GAP}and|,|{GAP}and|{GAP}to){GAP}{NUMBER})*"

PLACE = re.compile(rf"\bprotocol/([\w-]+\.md)(?:{GAP}({NUMBERS}))?")
DEFECT = re.compile(r"\bQ(\d+)\b")
RULE = re.compile(rf"\b[Rr]ule{GAP}R(\d+)\b")
PROPERTY = re.compile(rf"\b[Pp]ropert(?:y|ies){GAP}({NUMBERS})")
SECTION = re.compile(rf"\b[Ss]ections?{GAP}({NUMBERS})")
LINK = re.compile(rf"\]\(([\w-]+\.md)\){GAP}({NUMBERS})")
OLD = re.compile(rf"\bcore\.md\b|config-and-events\.md|(?<![\w/-])commands\.md{GAP}\d", re.IGNORECASE)


@cache
def numbers(page: str, line: str) -> frozenset[str]:
    """The numbers in those lines of a page that `line` fits; none when there is no such page."""
    path = PAGES / page
    return frozenset(re.findall(line, path.read_text(), re.MULTILINE)) if path.is_file() else frozenset()


def sections(page: str) -> frozenset[str]:
    return numbers(page, rf"^##+ ({NUMBER})\.? ")


def wrong_places(text: str) -> Iterator[tuple[int, str]]:
    """Where in `text` something is cited that does not exist, and what."""
    for cited in PLACE.finditer(text):
        page, places = cited[1], re.findall(NUMBER, cited[2] or "")
        if not (PAGES / page).is_file():
            yield cited.start(), f"no page protocol/{page}"
        else:
            yield from (
                (cited.start(), f"no section {n} in protocol/{page}") for n in places if n not in sections(page)
            )
    for cited in DEFECT.finditer(text):
        if cited[1] not in numbers("stock-defects.md", r"^\| Q(\d+) \|"):
            yield cited.start(), f"no defect {cited[0]}"
    for cited in RULE.finditer(text):
        if cited[1] not in numbers("stock-defects.md", r"^- \*\*R(\d+)\. "):
            yield cited.start(), f"no rule R{cited[1]}"
    for cited in PROPERTY.finditer(text):
        known = numbers("safety-properties.md", r"^\| (\d+) \|")
        yield from ((cited.start(), f"no property {n}") for n in re.findall(r"\d+", cited[1]) if n not in known)


def old_forms(text: str) -> Iterator[tuple[int, str]]:
    """Citations of texts that are not in this repository."""
    return ((cited.start(), cited[0]) for cited in OLD.finditer(text))


def found(look: Callable[[str], Iterator[tuple[int, str]]]) -> list[str]:
    """What `look` finds in all sources, tests and documents, as file:line: what."""
    files = [path for part in ("trio_sentinel", "tests", "docs") for path in sorted((ROOT / part).rglob("*.*"))]
    texts = ((path, path.read_text()) for path in files if path.suffix in {".py", ".md", ".txt"})
    return [
        f"{path.relative_to(ROOT)}:{text.count(chr(10), 0, at) + 1}: {what}"
        for path, text in texts
        for at, what in look(text)
    ]


def test_every_cited_place_exists() -> None:
    wrong = found(wrong_places)
    assert not wrong, "\n".join(wrong)


@pytest.mark.long
def test_no_citation_has_the_old_form() -> None:
    old = found(old_forms)
    assert not old, "\n".join(old)


@pytest.mark.parametrize("page", sorted(path.name for path in PAGES.glob("*.md")))
def test_a_page_refers_to_its_own_sections(page: str) -> None:
    """'section 3.2' without the name of a page means the same page."""
    named = {n for cited in SECTION.findall((PAGES / page).read_text()) for n in re.findall(NUMBER, cited)}
    assert named <= sections(page)


@pytest.mark.parametrize("page", sorted(path.name for path in PAGES.glob("*.md")))
def test_a_number_behind_a_link_is_a_section_there(page: str) -> None:
    for other, places in LINK.findall((PAGES / page).read_text()):
        assert set(re.findall(NUMBER, places)) <= sections(other), other


# Written in two halves, so that the search does not find them here.
@pytest.mark.parametrize(
    ("text", "wrong"),
    [
        ("protocol" + "/failover.md 3.2, 3.9 and 4", "no section 3.9 in protocol" + "/failover.md"),
        ("protocol" + "/failover.md\n    # 99", "no section 99 in protocol" + "/failover.md"),
        ("protocol" + "/nowhere.md 1", "no page protocol" + "/nowhere.md"),
        ("defect Q" + "99", "no defect Q" + "99"),
        ("rule R" + "9", "no rule R" + "9"),
        ("properties 7 to" + " 99", "no property" + " 99"),
    ],
)
def test_a_wrong_citation_is_found(text: str, wrong: str) -> None:
    assert [what for _, what in wrong_places(text)] == [wrong]
