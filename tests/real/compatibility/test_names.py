"""A program that was written for an earlier version finds all names and arguments that it uses."""

import re
from pathlib import Path

import pytest

from tests.real.compatibility import record

RECORDS = sorted(Path(__file__).parent.glob("names-*.txt"))
CALLED_BY_US = {
    "trio_sentinel.BlockingMaster.after_fork",
    "trio_sentinel.FollowedMaster.run",
    "trio_sentinel.reports.status.Master",  # the model's own class, which that module imports
    "trio_sentinel.wire.conf.extras.paths_as_text",  # a helper that this module imported
}
"""Public by their names only."""


def read(lines: list[str]) -> dict[str, list[str]]:
    return {name: words.split() for name, _, words in (line.partition(": ") for line in lines)}


def problem(old: list[str], new: list[str]) -> str:
    """Why a call that was right is wrong now."""
    names = [re.sub(r"[][*]", "", word) for word in new]
    takes_all = {word.strip("*") for word in new if word.startswith("*") and not word.startswith("**")}
    for place, word in enumerate(old):
        name = re.sub(r"[][*]", "", word)
        if name not in names:
            return f"{name} is gone"
        if "*" not in word and names.index(name) != place and not takes_all:
            return f"{name} is at another place"
        if word.startswith("[") and not new[names.index(name)].startswith("["):
            return f"{name} must be given"
    added = [word for word in new if re.sub(r"[][*]", "", word) not in {re.sub(r"[][*]", "", one) for one in old}]
    needed = [word for word in added if not word.startswith("[") and not re.match(r"\*\*?\w", word)]
    return f"{needed} must be given" if needed else ""


@pytest.mark.parametrize("path", RECORDS, ids=lambda path: path.stem)
def test_every_name_takes_what_it_took(path: Path) -> None:
    """A name that is replaced stays, and warns: see ``trio_sentinel/deprecated.py``."""
    old, new = read(path.read_text().splitlines()), read(list(record.lines()))
    gone = sorted(old.keys() - new.keys() - CALLED_BY_US)
    changed = {name: problem(words, new[name]) for name, words in old.items() if name in new.keys() - CALLED_BY_US}
    assert (gone, {name: told for name, told in changed.items() if told}) == ([], {})
