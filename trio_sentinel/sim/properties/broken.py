"""The error for a broken property."""

from __future__ import annotations

from typing import TypeVar

T = TypeVar("T")


class Broken(AssertionError):
    """A property is broken. ``number`` is its number in protocol/safety-properties.md, or a word for a property without
    a number."""

    def __init__(self, number: int | str, what: str) -> None:
        super().__init__(f"property {number}: {what}")
        self.number = number


def require(fact: bool, number: int | str, what: str) -> None:
    """Raise Broken unless `fact` holds."""
    if not fact:
        raise Broken(number, what)


def required(value: T | None, number: int | str, what: str) -> T:
    """Return `value`. Raise Broken if it is None."""
    if value is None:
        raise Broken(number, what)
    return value
