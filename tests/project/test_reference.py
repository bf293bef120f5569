"""The public names are few, and docs/reference.md explains each of them."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from typing import Any

import pytest

import trio_sentinel.sim
import trio_sentinel.testing
from tests.project import generated, reference
from trio_sentinel.cli.first_words import all_commands


def test_the_page_is_that_of_the_docstrings() -> None:
    """If not: ``python -m tests.project.reference``."""
    assert reference.PAGE.read_text() == reference.page()


@pytest.mark.parametrize("name", generated.PAGES)
def test_a_generated_page_is_up_to_date(name: str) -> None:
    """If not: ``python -m tests.project.reference``."""
    assert (generated.DOCS / name).read_text() == generated.page(name)


def test_every_command_is_in_the_reference() -> None:
    """Commands without an argument parser are described by hand."""
    page = (generated.DOCS / "commands.md").read_text()
    assert [name for name in all_commands() if f"\n    trio-sentinel {name} " not in page] == []


def test_every_public_name_is_explained_once() -> None:
    """A new one belongs there, too: what is not on the page is not for programs."""
    explained = [name for names in reference.SECTIONS.values() for name in names.split()]
    assert sorted(explained) == sorted(trio_sentinel.__all__) == dir(trio_sentinel)


def test_names_for_tests_and_simulations_are_explained_too() -> None:
    explained = {word for names in reference.OTHERS.values() for word in names.split()}
    assert {*trio_sentinel.sim.__all__, *trio_sentinel.testing.__all__} <= explained


def test_a_sentinel_has_no_public_member_without_a_word_on_it() -> None:
    members = {name: value for name, value in inspect.getmembers(trio_sentinel.Sentinel) if not name.startswith("_")}
    assert [name for name, value in members.items() if not value.__doc__] == []
    assert not [name for name in vars(trio_sentinel.Sentinel).get("__annotations__", {}) if not name.startswith("_")]


PUBLIC = {
    name: getattr(package, name)
    for package in (trio_sentinel, trio_sentinel.sim, trio_sentinel.testing)
    for name in package.__all__
}
EXAMPLES = {"name": "m", "host": "::1", "port": 1, "quorum": 1, "listen": "[::1]:1", "settings": {"quorum": 1}}


def shown_calls() -> Iterator[tuple[Any, inspect.Signature]]:
    """Each signature as a reader finds it on the page, with what it claims to describe."""
    owner = None
    pattern = r"^(?:### |- \*\*)`(\w+)`|^(?:```py\n| *- `(?:await )?)(\w+)(\([^`]*)`"
    for title, name, rest in re.findall(pattern, reference.PAGE.read_text(), re.MULTILINE):
        if title:
            owner = PUBLIC.get(title)
            continue
        real = getattr(owner, name, None) or PUBLIC[name]
        names = dict(vars(inspect.getmodule(real)))
        exec(f"def shown{rest.strip()}: ...", names)
        yield real, inspect.signature(names["shown"])


def test_everything_can_be_called_as_it_is_shown() -> None:
    calls = dict(shown_calls())
    assert {trio_sentinel.Monitor, trio_sentinel.Detect, trio_sentinel.Sentinel.switchover} <= calls.keys()
    for real, shown in calls.items():
        ours = list(shown.parameters.values())
        theirs = [one for one in inspect.signature(real).parameters.values() if one.name != "self"]
        assert [(one.name, one.kind) for one in ours] == [(one.name, one.kind) for one in theirs], real
        assert all(one.annotation is not one.empty for one in ours), real
        assert inspect.isclass(real) or shown.return_annotation is not shown.empty, real
        if real.__name__ in reference.CONSTRUCTED and inspect.isclass(real):
            required = {one.name: EXAMPLES.get(one.name, "text") for one in ours if one.default is one.empty}
            call = shown.bind(**required)
            call.apply_defaults()
            assert repr(real(*call.args, **call.kwargs)) == repr(real(**required))
        else:
            assert [one.default for one in ours] == [one.default for one in theirs], real
