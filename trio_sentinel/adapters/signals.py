"""Turns signals into a cancellation, so that a command can undo or finish its current step before it ends."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Final

import trio

_NAMES: Final = ("INT", "TERM", "HUP", "QUIT", "ABRT", "USR1", "USR2", "ALRM", "VTALRM", "PROF", "XCPU", "IO", "PWR")
ENDING: Final = tuple(one for one in signal.Signals if one.name.removeprefix("SIG") in _NAMES)
"""The signals that are sent to a process from outside, end it by default, and can be caught."""


@contextmanager
def interruptible(numbers: Sequence[int] = ENDING) -> Iterator[None]:
    """Any of these signals cancels the block, which then raises KeyboardInterrupt.

    Unlike Trio's own handling of Ctrl-C, that respects shielded scopes, however many signals arrive. A signal that the
    process ignores, as under ``nohup``, stays ignored.
    """
    token = trio.lowlevel.current_trio_token()
    with ExitStack() as handlers, trio.CancelScope() as scope:
        for number in numbers if threading.current_thread() is threading.main_thread() else ():
            if (before := signal.getsignal(number)) not in (signal.SIG_IGN, None):
                handlers.callback(signal.signal, number, before)
                signal.signal(number, lambda *_: token.run_sync_soon(scope.cancel))
        yield
    if scope.cancelled_caught:
        raise KeyboardInterrupt
