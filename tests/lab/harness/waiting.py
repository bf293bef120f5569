"""Waiting for a condition, and the error when it never holds."""

from __future__ import annotations

import time
from collections.abc import Callable

from tests.lab.harness.processes import NO_ANSWER

LIMIT_SECONDS = 60.0


class Wrong(AssertionError):
    """Something happened that must not, or something did not happen in time."""


class NotYet(Exception):
    """A condition does not hold; the message says what was seen instead."""


def check(holds: object, seen: object) -> None:
    """For use inside a condition: what was `seen` if it does not hold."""
    if not holds:
        raise NotYet(str(seen))


def wait_until[T](
    condition: Callable[[], T | None],
    what: str,
    *,
    seconds: float = LIMIT_SECONDS,
    pause: float = 0.05,
    longest_pause: float = 0.3,
    errors: tuple[type[Exception], ...] = NO_ANSWER,
    describe: Callable[[], str] = str,
) -> T:
    """Wait until `condition` returns something true, and return that. Raises `Wrong` after `seconds`.

    `NotYet` and `errors` from the condition mean "not yet". The pause grows, so that polling does not slow down the
    processes under test. `describe` adds their state to the error message.
    """
    deadline = time.monotonic() + seconds
    while True:
        seen = "the condition gave something false"
        try:
            if result := condition():
                return result
        except NotYet as not_yet:
            seen = str(not_yet)
        except errors as error:
            seen = repr(error)
        if time.monotonic() > deadline:
            raise Wrong(f"waited {seconds:g} s in vain until {what}\nlast seen: {seen}\n{describe()}")
        time.sleep(pause)
        pause = max(pause, min(pause * 1.2, longest_pause))
