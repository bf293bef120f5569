"""Mutants that were judged to change nothing that anybody could notice: `equivalent.toml`, with the reasons."""

from __future__ import annotations

import tomllib
from pathlib import Path
from typing import Final, TypeAlias

FILE: Final = Path(__file__).with_name("equivalent.toml")
Key: TypeAlias = tuple[str, str, str, str]


def equivalent(file: Path = FILE) -> dict[Key, str]:
    """The reason for each, by what `Mutant.key` gives."""
    known = tomllib.loads(file.read_text()).get("mutant", [])
    return {
        (one["file"], one["function"], " ".join(one["before"].split()), " ".join(one["after"].split())): one["reason"]
        for one in known
    }
