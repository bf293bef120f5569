"""The lock files fit ``pyproject.toml`` and each other; ``make lock`` writes them anew."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from packaging.requirements import Requirement

from tests.tools.fresh import differences, versions

ROOT = Path(__file__).parents[2]
LOCKS = {
    "requirements.lock": (),
    "requirements-demo.lock": ("demo",),
    "requirements-dev.lock": ("dev",),
    "requirements-web.lock": ("web",),
    "trio_sentinel/provision/requirements.lock": ("web", "notify"),
}


def wanted(project: dict[str, Any], extras: tuple[str, ...]) -> Iterator[Requirement]:
    """What an installation with these extras asks for. An extra may name other extras of this package."""
    for text in [*project["dependencies"], *(t for extra in extras for t in project["optional-dependencies"][extra])]:
        requirement = Requirement(text)
        if requirement.name == project["name"]:
            yield from wanted({**project, "dependencies": []}, tuple(requirement.extras))
        else:
            yield requirement


@pytest.mark.parametrize("name", LOCKS)
def test_a_lock_file_has_a_fitting_version_of_everything_that_is_asked_for(name: str) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    locked = versions((ROOT / name).read_text())
    missing = [
        str(requirement)
        for requirement in wanted(project, LOCKS[name])
        if not any(requirement.specifier.contains(version) for version in locked.get(requirement.name, ()))
    ]
    assert not missing, f"{name} is out of date (make lock): {missing}"


@pytest.mark.parametrize("name", sorted(LOCKS.keys() - {"requirements-dev.lock"}))
def test_the_lock_files_agree(name: str) -> None:
    everything, part = versions((ROOT / "requirements-dev.lock").read_text()), versions((ROOT / name).read_text())
    assert part
    assert {package: everything.get(package) for package in part} == part


@pytest.mark.parametrize("name", LOCKS)
def test_a_lock_file_names_no_place_and_has_a_hash_for_each_version(name: str) -> None:
    text = (ROOT / name).read_text()
    assert "://" not in text
    assert text.count("==") <= text.count("--hash=sha256:")


def test_versions_that_differ_from_the_lock_are_named() -> None:
    lock = "trio==0.35.0 \\\n    --hash=sha256:0\nold==1 ; python_version < '3.12'\nold==2 ; python_version >= '3.12'\n"
    assert list(differences(lock, "Trio==0.35.0\nold==2\n")) == []
    assert list(differences(lock, "trio==0.36.0\nnew_one==1\n")) == [
        "  new-one (not in the lock) -> 1",
        "  trio 0.35.0 -> 0.36.0",
    ]
