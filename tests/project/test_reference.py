"""The public names are few, and docs/reference.md explains each of them."""

from __future__ import annotations

import inspect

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
