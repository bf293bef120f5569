"""What ``import`` prints. A lost terminal or a closed pipe must not end a step halfway, so write errors are ignored."""

from __future__ import annotations

import math
import re
from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.terminal import plain_lines, print_error

REPEAT_S: Final = 2.0
"""A progress line in which only numbers have changed is printed this often."""


def say(text: str) -> None:
    """Print a line now: the command may run for minutes."""
    with suppress(OSError):
        print(plain_lines(text), flush=True)


def alert(text: str) -> None:
    """The same on standard error."""
    with suppress(OSError):
        print_error(text)


class Progress:
    """Prints what is awaited, without a line for every poll."""

    def __init__(self) -> None:
        self._words, self._at = "", -math.inf

    def show(self, text: str) -> None:
        words = re.split(r": \d", text)[0]
        if words != self._words or (words != text and trio.current_time() - self._at >= REPEAT_S):
            self._words, self._at = words, trio.current_time()
            say(text)
