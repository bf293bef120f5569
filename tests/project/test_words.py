"""What may not stand in the repository."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]

# Written in two halves, so that this file does not find itself.
BANNED = [
    "pypi" + ".org",
    "python" + "hosted",
    "debian" + ".org",
    "npm" + "js",
    "/work" + "/main",
    "/work" + "/shared",
    "/tmp" + "/w/",
]


def _files() -> list[Path]:
    """The files of the repository; outside a checkout, those of the source tree."""
    if (ROOT / ".git").exists():
        listed = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=False)
        if listed.returncode == 0:
            return [ROOT / name for name in listed.stdout.decode().split("\0") if name]
    return [path for part in ("trio_sentinel", "tests", "docs") for path in (ROOT / part).rglob("*.*")]


@pytest.mark.parametrize("word", BANNED)
def test_banned_word_is_nowhere(word: str) -> None:
    found = [
        str(path.relative_to(ROOT))
        for path in _files()
        if path.is_file() and path.suffix != ".pyc" and word.encode() in path.read_bytes()
    ]
    assert not found


PARAPHRASES = {
    r"switch(?:es|ed)? (?:it )?(?:on|off)": "enable, disable",
    r"started again": "restarted",
    r"cut off": "partitioned",
    r"under way": "in flight",
    r"in force": "active",
    r"proves? (?:itself|themselves)": "authenticate",
    r"common secret": "shared secret",
    r"strangers?": "unauthenticated peer",
    r"standing orders?": "override",
    r"(?:gives?|takes?|gets?) (?:no |an |the )?orders?": "command, request",
    r"(?:finds?|found|calls?|called) (?:it |the master |a server )?down": "mark as down",
    r"rights": "permissions",
    r"name service": "DNS",
    r"messages? to people": "notification",
    r"given up": "aborted",
    r"tried again": "retried",
    r"planted": "injected",
    r"for ever": "forever",
    r"beside": "next to",
    r"(?:its|their|whose) data are": "data is",
    r"what was tried": "the limit, without the story",
}
"""Paraphrases that hide a page from someone who searches for the usual term, and what to write instead."""
NOT_PROSE = re.compile(r"^```.*?^```|^ {4}[^\n]*|`[^`]*`|\]\([^)]*\)", re.DOTALL | re.MULTILINE)
"""Examples, quoted output, names and link targets."""
MANUAL = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")])


def paraphrases(text: str) -> list[str]:
    prose = " ".join(NOT_PROSE.sub(" | ", text).lower().split())
    return [
        f"'{found}': write {term}"
        for words, term in PARAPHRASES.items()
        for found in re.findall(rf"\b{words}\b", prose)
    ]


@pytest.mark.parametrize("page", MANUAL, ids=lambda page: str(page.relative_to(ROOT)))
def test_the_manual_uses_the_usual_terms(page: Path) -> None:
    assert paraphrases(page.read_text()) == []


def test_a_paraphrase_is_found_in_prose_only() -> None:
    assert paraphrases("The master is cut\noff.") == ["'cut off': write partitioned"]
    assert paraphrases("It prints `cut off`:\n\n    the master is cut off\n") == []


@pytest.mark.parametrize(
    "term", ["split brain", "data loss", "downtime", "maintenance", "migrat", "troubleshooting", "fencing", "backup"]
)
def test_a_heading_has_the_term_that_operators_search_for(term: str) -> None:
    pages = "".join(page.read_text() for page in ROOT.glob("docs/*.md"))
    assert re.search(rf"^#+ .*{term}", pages, re.IGNORECASE | re.MULTILINE)
