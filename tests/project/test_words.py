"""What may not stand in the repository."""

from __future__ import annotations

import ast
import io
import re
import subprocess
import textwrap
import tokenize
from collections.abc import Iterator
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


SOURCE_PARAPHRASES = PARAPHRASES | {
    r"(?<![-/])(?-i:I)(?![-/])|my|me|mine|myself": "this sentinel",
    r"(?<!all )at once": "immediately, concurrently",
    r"roll calls?": "majority check",
    r"(?:an|operator's|operators') orders?(?! of| that| in which)": "command, request, override",
    r"(?:sends?|sent|refuses?|refused|obeys?|obeyed) (?:no |the |its )?orders?": "command",
    r"somebody|nobody": "the client, no sentinel, or whichever is meant",
    r"cut lines?": "network partition",
}
"""Docstrings, comments and private names follow the manual, and are not written in the first person."""
SOURCE_PATTERNS = {
    re.compile(rf"\b(?:{words})\b".replace(" ", r"\s"), re.IGNORECASE): term
    for words, term in SOURCE_PARAPHRASES.items()
}
PACKAGE = ROOT / "trio_sentinel"
SOURCES = sorted(path for path in PACKAGE.iterdir() if path.suffix == ".py" or (path / "__init__.py").exists())


def _prose(source: str) -> Iterator[tuple[int, str]]:
    """Docstrings, blocks of comments and the words of private names, each with the number of its first line."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str):
            yield node.lineno, node.value.value
    comments: list[str] = []
    first = 0
    for token in tokenize.generate_tokens(io.StringIO(source).readline):
        line = token.start[0]
        if token.type == tokenize.NAME and token.string.startswith("_"):
            yield line, re.sub(r"_|(?<=[a-z])(?=[A-Z])", " ", token.string)
        elif token.type == tokenize.COMMENT:
            if line != first + len(comments):
                yield first, "\n".join(comments)
                first, comments = line, []
            comments.append(token.string.lstrip("# "))
    yield first, "\n".join(comments)


def source_paraphrases(source: str) -> list[tuple[int, str]]:
    lines: list[int] = []
    texts: list[str] = []
    for first, text in _prose(source):
        prose = re.sub(r"`[^`]*`", lambda quoted: "|" + "\n" * quoted[0].count("\n"), text) + " |"
        for line, part in enumerate(prose.split("\n"), first):
            lines.append(line)
            texts.append(" ".join(part.split()))
    whole = "\n".join(texts)
    return sorted(
        (lines[whole.count("\n", 0, found.start())], f"'{' '.join(found[0].split())}': write {term}")
        for pattern, term in SOURCE_PATTERNS.items()
        for found in pattern.finditer(whole)
    )


@pytest.mark.long
@pytest.mark.parametrize("part", SOURCES, ids=lambda part: part.name)
def test_the_source_uses_the_usual_terms(part: Path) -> None:
    found = [
        f"{path.relative_to(ROOT)}:{line}: {advice}"
        for path in (sorted(part.rglob("*.py")) if part.is_dir() else [part])
        for line, advice in source_paraphrases(path.read_text())
    ]
    if found:
        pytest.fail("\n".join(found), pytrace=False)


def test_a_paraphrase_is_found_in_docstrings_comments_and_private_names_only() -> None:
    source = """
        '''The master is
        cut off.'''
        LIMIT = 1
        '''Of my peers.'''
        # The failover is under
        # way.
        def _is_in_force(in_force): return "a stranger"
        class _RollCall: ...  # no I/O for a `stranger`
    """
    assert source_paraphrases(textwrap.dedent(source)) == [
        (3, "'cut off': write partitioned"),
        (5, "'my': write this sentinel"),
        (6, "'under way': write in flight"),
        (8, "'in force': write active"),
        (9, "'Roll Call': write majority check"),
    ]
