"""The error for a broken property, and the count of how often each property was judged."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NoReturn

from attrs import Factory, define

SHARED_ID = "two processes have had the same id"
REMOVED = "an operator has removed the master"
MISDIRECTED = "a name has resolved to another server"
"""Reasons to abstain that several checks have."""


class Broken(AssertionError):
    """A property is broken. ``number`` is its number in protocol/safety-properties.md, or a word for a property without
    a number."""

    def __init__(self, number: int | str, what: str) -> None:
        super().__init__(f"property {number}: {what}")
        self.number = number


@define(eq=False)
class Judgements:
    """What the checks of one run did."""

    judged: Counter[int | str] = Factory(Counter)
    """How often each property was judged."""
    abstained: Counter[tuple[int | str, str]] = Factory(Counter)
    """How often a check had a case before it and did not judge it, by property and reason."""
    broken: set[int | str] = Factory(set)
    """The properties that did not hold."""
    on_broken: Callable[[Broken], None] | None = None
    """Gets a broken property in place of the caller of `require`, so that the run continues."""
    has_continued: bool = False
    """Whether the run has continued after a broken property."""


_CURRENT: ContextVar[Judgements | None] = ContextVar("judgements", default=None)


@contextmanager
def judging(judgements: Judgements) -> Iterator[None]:
    """Count all checks within the block in `judgements`."""
    token = _CURRENT.set(judgements)
    try:
        yield
    finally:
        _CURRENT.reset(token)


def require(fact: bool, number: int | str, what: str) -> None:
    """Judge a property. Raises Broken unless `fact` holds, or the run is to continue."""
    judgements = _CURRENT.get()
    if judgements is not None:
        judgements.judged[number] += 1
    if fact:
        return
    if judgements is not None:
        judgements.broken.add(number)
    if judgements is None or judgements.on_broken is None:
        raise Broken(number, what)
    judgements.has_continued = True
    judgements.on_broken(Broken(number, what))


def required[T](value: T | None, number: int | str, what: str) -> T:
    """Return `value`. Raise Broken if it is None."""
    if value is None:
        fail(number, what)
    passed(number)
    return value


def passed(*numbers: int | str) -> None:
    """Count that these properties were judged, and hold."""
    for number in numbers:
        require(True, number, "")


def fail(number: int | str, what: str) -> NoReturn:
    """Raise Broken, also in a run that continues after other findings: the check itself cannot continue."""
    require(False, number, what)
    raise Broken(number, what)


def abstain(number: int | str, why: str) -> None:
    """Count a case that a property covers, and that its check does not judge."""
    if (judgements := _CURRENT.get()) is not None:
        judgements.abstained[number, why] += 1


def require_unless(exemption: str | None, fact: bool, number: int | str, what: str) -> None:
    """Judge a property, or abstain if it does not hold and there is an `exemption`."""
    if fact or exemption is None:
        require(fact, number, what)
    else:
        abstain(number, exemption)


def has_continued() -> bool:
    """Whether this run has continued after a broken property. What a check assumes may be false then."""
    judgements = _CURRENT.get()
    return judgements is not None and judgements.has_continued
